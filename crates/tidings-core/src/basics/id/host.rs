//! The host part of an address.

use alloc::sync::Arc;
use core::cmp::Ordering;
use core::hash::{Hash, Hasher};

/// The maximum length of a host that is stored inline. It covers any IPv4 address and most names.
const MAX_INLINE_LEN: usize = 22;

/// A host name or an IP address, as a string.
///
/// Each node keeps one for every member, so short ones are stored without an allocation.
#[derive(Clone)]
pub(super) enum Host {
    Short { len: u8, bytes: [u8; MAX_INLINE_LEN] },
    Long(Arc<str>),
}

impl Host {
    /// Creates a host from UTF-8 bytes.
    pub(super) fn new(text: &[u8]) -> Host {
        let mut bytes = [0; MAX_INLINE_LEN];
        match (bytes.get_mut(..text.len()), u8::try_from(text.len())) {
            (Some(place), Ok(len)) => {
                place.copy_from_slice(text);
                Host::Short { len, bytes }
            }
            _ => Host::Long(Arc::from(core::str::from_utf8(text).unwrap_or_default())),
        }
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        match self {
            Host::Short { len, bytes } => bytes.get(..usize::from(*len)).unwrap_or_default(),
            Host::Long(text) => text.as_bytes(),
        }
    }

    pub(super) fn as_str(&self) -> &str {
        match self {
            // The bytes came from a string, so they are valid UTF-8.
            Host::Short { .. } => core::str::from_utf8(self.as_bytes()).unwrap_or_default(),
            Host::Long(text) => text,
        }
    }
}

impl PartialEq for Host {
    fn eq(&self, other: &Host) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl Eq for Host {}

impl Hash for Host {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_bytes().hash(state);
    }
}

/// Orders hosts as strings, which is the same as by their bytes.
impl Ord for Host {
    fn cmp(&self, other: &Host) -> Ordering {
        self.as_bytes().cmp(other.as_bytes())
    }
}

impl PartialOrd for Host {
    fn partial_cmp(&self, other: &Host) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for Host {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.as_str().serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for Host {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Host, D::Error> {
        Ok(Host::new(alloc::string::String::deserialize(deserializer)?.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inline_and_heap_hosts_preserve_text_and_ordering() {
        let texts = ["", "10.0.0.7", "K\u{f6}ln", "a.name.of.22.bytes.xxx", "a.name.of.22.bytes.xxxx", "fe80::1"];
        for left in texts {
            assert_eq!(Host::new(left.as_bytes()).as_str(), left);
            assert_eq!(matches!(Host::new(left.as_bytes()), Host::Long(_)), left.len() > MAX_INLINE_LEN, "{left}");
            for right in texts {
                assert_eq!(
                    Host::new(left.as_bytes()).cmp(&Host::new(right.as_bytes())),
                    left.cmp(right),
                    "{left} and {right}"
                );
                assert_eq!(
                    Host::new(left.as_bytes()) == Host::new(right.as_bytes()),
                    left == right,
                    "{left} and {right}"
                );
            }
        }
        assert_eq!(size_of::<Host>(), 24);
    }
}
