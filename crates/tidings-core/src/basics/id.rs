//! The identity of a node.

#[cfg(feature = "serde")]
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::slice::SliceIndex;

use indexmap::Equivalent;

mod address;
mod dial_rule;
pub(crate) mod encoded;
pub(crate) mod hash;
mod host;
mod run;
mod text;

pub use address::{Address, HostNameError, ParseAddressError};
pub use dial_rule::{DialRule, ParseDialRuleError};
use encoded::Offsets;
pub use run::Run;
#[cfg(feature = "record")]
pub(crate) use text::is_refused;
pub(crate) use text::{is_plain, refused_char};

/// The identity of one run of a node: its name, generation, address and optional certificate name.
///
/// All four parts together form the identity, as in aiocluster. A restarted node keeps its `name` and gets a higher
/// `generation_id`. Ids are cheap to clone, and are ordered by name, then by generation.
#[derive(Clone)]
pub struct NodeId(Arc<Parts>);

/// The contents of an id. Each node keeps one for every member, so the name and `tls_name` are stored only in `field`.
struct Parts {
    generation_id: u64,
    gossip_advertise_addr: Address,
    /// The id encoded as a protobuf field. Ids are sent far more often than they are created, and two ids are equal
    /// exactly if these bytes are.
    field: Box<[u8]>,
    places: Offsets,
}

impl NodeId {
    /// Creates an id without a certificate name.
    #[must_use]
    pub fn new(name: impl Into<String>, generation_id: u64, gossip_advertise_addr: Address) -> NodeId {
        NodeId::with_tls_name(name, generation_id, gossip_advertise_addr, None)
    }

    /// Creates an id with the name in the node's certificate. `None` and `Some("")` both mean that there is none.
    #[must_use]
    pub fn with_tls_name(
        name: impl Into<String>,
        generation_id: u64,
        gossip_advertise_addr: Address,
        tls_name: Option<String>,
    ) -> NodeId {
        let name = name.into();
        let tls_name = tls_name.unwrap_or_default();
        NodeId::of(name.as_bytes(), generation_id, gossip_advertise_addr, tls_name.as_bytes(), None)
    }

    /// Creates an id from UTF-8 bytes. An empty `tls_name` means that there is none. For `written`, see
    /// [`encoded::encode`].
    pub(crate) fn of(
        name: &[u8],
        generation_id: u64,
        gossip_advertise_addr: Address,
        tls_name: &[u8],
        written: Option<&[u8]>,
    ) -> NodeId {
        let (field, places) = encoded::encode(name, generation_id, &gossip_advertise_addr, tls_name, written);
        NodeId(Arc::new(Parts { generation_id, gossip_advertise_addr, field, places }))
    }

    /// Returns the id's wire encoding.
    pub(crate) fn encoded(&self) -> &[u8] {
        self.0.field.get(self.0.places.id()).unwrap_or_default()
    }

    /// Returns the wire encoding preceded by its field key, which is the same in all messages, and its length.
    pub(crate) fn encoded_field(&self) -> &[u8] {
        &self.0.field
    }

    /// Returns an estimate of the id's memory in bytes, which is the same on every machine.
    pub(crate) fn bytes(&self) -> usize {
        const PARTS: usize = 112;
        PARTS + self.0.gossip_advertise_addr.host_bytes().len() + self.0.field.len()
    }

    /// The node's name, which stays the same across restarts.
    #[must_use]
    pub fn name(&self) -> &str {
        self.text(self.0.places.name())
    }

    /// The generation, which increases with every start of the node.
    #[must_use]
    pub fn generation_id(&self) -> u64 {
        self.0.generation_id
    }

    /// The address where other nodes reach this one.
    #[must_use]
    pub fn gossip_advertise_addr(&self) -> &Address {
        &self.0.gossip_advertise_addr
    }

    /// The name in the node's certificate, if it has one.
    #[must_use]
    pub fn tls_name(&self) -> Option<&str> {
        let name = self.text(self.0.places.tls_name());
        if name.is_empty() { None } else { Some(name) }
    }

    /// Returns the string at `place` in the encoded field.
    fn text(&self, place: impl SliceIndex<[u8], Output = [u8]>) -> &str {
        core::str::from_utf8(self.bytes_at(place)).unwrap_or_default()
    }

    fn bytes_at(&self, place: impl SliceIndex<[u8], Output = [u8]>) -> &[u8] {
        self.0.field.get(place).unwrap_or_default()
    }
}

impl NodeId {
    #[inline]
    pub(crate) fn name_bytes(&self) -> &[u8] {
        self.bytes_at(self.0.places.name())
    }

    /// Compares two ids by name only.
    pub(crate) fn cmp_name(&self, other: &NodeId) -> Ordering {
        // Strings have the same order as their bytes.
        self.name_bytes().cmp(other.name_bytes())
    }
}

impl PartialEq for NodeId {
    fn eq(&self, other: &NodeId) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.field == other.0.field
    }
}

impl Eq for NodeId {}

impl Hash for NodeId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(self.encoded());
    }
}

/// An encoded id, for looking it up in a map without building a `NodeId`.
pub(crate) struct EncodedId<'a>(pub(crate) &'a [u8]);

impl Hash for EncodedId<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        // Must match the hash of `NodeId`.
        state.write(self.0);
    }
}

impl Equivalent<NodeId> for EncodedId<'_> {
    fn equivalent(&self, id: &NodeId) -> bool {
        self.0 == id.encoded()
    }
}

impl Ord for NodeId {
    fn cmp(&self, other: &NodeId) -> Ordering {
        if Arc::ptr_eq(&self.0, &other.0) {
            return Ordering::Equal;
        }
        let a = &*self.0;
        let b = &*other.0;
        self.cmp_name(other)
            .then_with(|| a.generation_id.cmp(&b.generation_id))
            .then_with(|| a.gossip_advertise_addr.cmp(&b.gossip_advertise_addr))
            .then_with(|| self.bytes_at(a.places.tls_name()).cmp(other.bytes_at(b.places.tls_name())))
    }
}

impl PartialOrd for NodeId {
    fn partial_cmp(&self, other: &NodeId) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// `name-generation-host:port`, as in aiocluster.
impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.name(), self.generation_id(), self.gossip_advertise_addr())
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The form of an id in human-readable formats, with named fields.
#[cfg(feature = "serde")]
#[derive(serde::Serialize, serde::Deserialize)]
struct Named<'a> {
    name: Cow<'a, str>,
    generation_id: u64,
    address: Cow<'a, Address>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tls_name: Option<Cow<'a, str>>,
}

#[cfg(feature = "serde")]
impl serde::Serialize for NodeId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let name = self.name();
        let generation_id = self.generation_id();
        let address = self.gossip_advertise_addr();
        let tls_name = self.tls_name();
        if serializer.is_human_readable() {
            let name = name.into();
            let address = Cow::Borrowed(address);
            let tls_name = tls_name.map(Cow::from);
            Named { name, generation_id, address, tls_name }.serialize(serializer)
        } else {
            (name, generation_id, address, tls_name).serialize(serializer)
        }
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for NodeId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<NodeId, D::Error> {
        if deserializer.is_human_readable() {
            let Named { name, generation_id, address, tls_name } = Named::deserialize(deserializer)?;
            Ok(NodeId::with_tls_name(name, generation_id, address.into_owned(), tls_name.map(Cow::into_owned)))
        } else {
            let (name, generation_id, address, tls_name) =
                <(String, u64, Address, Option<String>)>::deserialize(deserializer)?;
            Ok(NodeId::with_tls_name(name, generation_id, address, tls_name))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn generations_of_one_name_sort_together() {
        let id = |name, generation| NodeId::new(name, generation, Address::new("h", 1));
        assert!(id("a", 9) < id("b", 1));
        assert!(id("a", 1) < id("a", 2));
    }

    #[test]
    fn ids_are_equal_when_all_four_parts_match() {
        let id = |name: &str, generation, host: &str, tls: &str| {
            NodeId::with_tls_name(name, generation, Address::new(host, 1), Some(tls.into()))
        };
        let ids =
            [id("a", 1, "h", ""), id("a", 1, "h", "t"), id("a", 1, "i", ""), id("a", 2, "h", ""), id("b", 1, "h", "")];
        for (left, a) in ids.iter().enumerate() {
            for (right, b) in ids.iter().enumerate() {
                assert_eq!((a == b, a.cmp(b)), (left == right, left.cmp(&right)), "{a} and {b}");
            }
            assert_eq!(
                *a,
                NodeId::with_tls_name(
                    a.name(),
                    a.generation_id(),
                    a.gossip_advertise_addr().clone(),
                    a.tls_name().map(Into::into)
                )
            );
        }
    }

    #[test]
    fn an_empty_tls_name_is_none() {
        let id = NodeId::with_tls_name("a", 1, Address::new("h", 1), Some(String::new()));
        assert_eq!(id.tls_name(), None);
        assert_eq!(id.to_string(), "a-1-h:1");
    }
}
