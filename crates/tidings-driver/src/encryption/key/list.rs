//! The keys that a node uses and accepts.

use std::fmt;
use std::str::FromStr;

use tidings_core::Keys;

use crate::error::key::KeyError;

/// The keys that a node accepts, up to 8. The node uses the first one on the connections that it opens.
///
/// The text format is that of a key file: one key per line, or several separated by commas. A key is 32 random bytes,
/// as 64 hexadecimal digits or in base64, with or without quotes. `#` begins a comment. The word `plaintext` stands for
/// connections without encryption, while a cluster gets its first key.
///
/// ```
/// use tidings_driver::ClusterKeys;
///
/// let keys: ClusterKeys = "plaintext\nAAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8= # an example".parse()?;
/// assert!(keys.ids().starts_with("plaintext "));
/// # Ok::<(), tidings_driver::KeyError>(())
/// ```
///
/// The value holds only keys that are derived from the given ones, and wipes them when its last clone is dropped.
/// `Debug` shows the ids. Wiping the text or the bytes that it was made from is up to you.
#[derive(Clone)]
pub struct ClusterKeys(pub(super) Keys);

impl FromStr for ClusterKeys {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<ClusterKeys, KeyError> {
        Ok(ClusterKeys(text.parse()?))
    }
}

impl ClusterKeys {
    /// Creates the list from keys of 32 random bytes each.
    ///
    /// # Errors
    ///
    /// Returns an error if there are no keys or more than 8, if one is repeated, or if all bytes of one are the same.
    pub fn from_bytes<'a>(keys: impl IntoIterator<Item = &'a [u8; 32]>) -> Result<ClusterKeys, KeyError> {
        Ok(ClusterKeys(Keys::from_bytes(keys)?))
    }

    /// Returns the ids of the keys, separated by spaces, as a node publishes them under `cluster.key`. An id reveals
    /// nothing about its key.
    #[must_use]
    pub fn ids(&self) -> String {
        self.0.ids()
    }
}

impl fmt::Debug for ClusterKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClusterKeys").field(&self.ids()).finish()
    }
}
