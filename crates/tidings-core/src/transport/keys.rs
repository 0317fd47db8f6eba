//! The keys that a node uses and accepts.
//!
//! Protocol: `key-ids`.

mod datagram;
mod error;
mod text;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use blake2::Blake2sMac256;
use blake2::digest::{FixedOutput, KeyInit, Mac};
use zeroize::Zeroizing;

pub use error::{KeysError, RotationError};

use super::lease::Credentials;
use super::link::KeyTag;

/// The maximum number of keys. It bounds the work for an incoming connection, on which every key may be tried.
const MAX_KEYS: usize = 8;

/// The keys that a node accepts, up to 8. The node uses the first one on the connections that it opens.
///
/// The text format is that of a key file: one key per line, or several separated by commas. A key is 32 random bytes,
/// as 64 hexadecimal digits or in base64, with or without quotes. `#` begins a comment. The word `plaintext` stands for
/// connections without encryption, while a cluster gets its first key.
///
/// ```
/// use tidings_core::Keys;
///
/// let keys: Keys = "plaintext\nAAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8= # an example".parse()?;
/// assert!(keys.ids().starts_with("plaintext "));
/// # Ok::<(), tidings_core::KeysError>(())
/// ```
///
/// To rotate the key of a running cluster, take three steps, each on all nodes before the next: `old, new`, then
/// `new, old`, then `new`. For a cluster's first key, `plaintext` takes the place of `old`.
///
/// The value holds only keys that are derived from the given ones, and wipes them when its last clone is dropped.
/// `Debug` shows the ids. Wiping the text or the bytes that it was made from is up to you.
#[derive(Clone)]
pub struct Keys(Arc<[Entry]>);

#[derive(Clone)]
enum Entry {
    /// Connections without encryption.
    Plaintext,
    /// In a box, so that moving the entry leaves no copy of the key behind.
    Key(Box<Key>),
}

/// The subkeys and the id derived from a cluster key. The key itself is not kept.
#[derive(Clone)]
pub(super) struct Key {
    /// The pre-shared key of connections.
    pub(super) connections: Zeroizing<[u8; 32]>,
    /// Encrypts datagrams.
    datagrams: Zeroizing<[u8; 32]>,
    /// Derives the nonces of datagrams.
    nonces: Zeroizing<[u8; 32]>,
    /// A public identifier that reveals nothing about the key.
    id: String,
    /// A longer one, which decides whether a stream's key is still accepted.
    pub(super) tag: KeyTag,
}

impl Key {
    fn new(secret: &[u8; 32]) -> Box<Key> {
        let mut id = [0; 32];
        derive(secret, "tidings key id", &mut id);
        let [.., a, b, c, d, e, f, g, h] = id;
        let tag = KeyTag(u64::from_le_bytes([a, b, c, d, e, f, g, h]));
        let id = base16ct::lower::encode_string(&id[..4]);
        let blank = Zeroizing::default;
        let mut key = Box::new(Key { connections: blank(), datagrams: blank(), nonces: blank(), id, tag });
        derive(secret, "tidings connections", &mut key.connections);
        derive(secret, "tidings datagrams", &mut key.datagrams);
        derive(secret, "tidings nonces", &mut key.nonces);
        key
    }
}

/// Derives a key for one purpose.
///
/// Protocol: `key-derivation`.
fn derive(secret: &[u8; 32], purpose: &str, derived: &mut [u8; 32]) {
    FixedOutput::finalize_into(Blake2sMac256::new(secret.into()).chain_update(purpose), derived.into());
}

impl Entry {
    /// Creates the entry for a key. Rejects a key whose bytes are all equal, because it cannot be random.
    fn of(secret: &[u8; 32]) -> Result<Entry, &'static str> {
        if secret.iter().all(|byte| *byte == secret[0]) {
            return Err("is not a random key; 'openssl rand -hex 32' makes one");
        }
        Ok(Entry::Key(Key::new(secret)))
    }

    fn id(&self) -> &str {
        match self {
            Entry::Plaintext => PLAINTEXT_ID,
            Entry::Key(key) => &key.id,
        }
    }
}

const PLAINTEXT_ID: &str = "plaintext";

impl FromStr for Keys {
    type Err = KeysError;

    fn from_str(text: &str) -> Result<Keys, KeysError> {
        text::parse(text)
    }
}

impl Keys {
    /// The key-value in which a node publishes its [`ids`](Keys::ids).
    pub const PUBLISHED_AS: &str = "cluster.key";

    /// Creates the list from keys of 32 random bytes each.
    ///
    /// # Errors
    ///
    /// Returns an error if there are no keys or more than 8, if one is repeated, or if all bytes of one are the same.
    pub fn from_bytes<'a>(keys: impl IntoIterator<Item = &'a [u8; 32]>) -> Result<Keys, KeysError> {
        Keys::collect((1..).zip(keys.into_iter().map(Entry::of)))
    }

    /// Validates and collects entries. Each comes with the line number or position to report in an error.
    fn collect(numbered: impl Iterator<Item = (usize, Result<Entry, &'static str>)>) -> Result<Keys, KeysError> {
        let mut entries: Vec<Entry> = Vec::new();
        for (number, entry) in numbered {
            let entry = entry.map_err(|fault| KeysError::Invalid { line: number, fault })?;
            if entries.iter().any(|other| other.id() == entry.id()) {
                return Err(KeysError::Invalid { line: number, fault: "repeats an earlier key" });
            }
            if entries.len() == MAX_KEYS {
                return Err(KeysError::Invalid { line: number, fault: "is one too many; a node holds at most 8 keys" });
            }
            entries.push(entry);
        }
        let keys = Keys(entries.into());
        if keys.accepted().next().is_some() { Ok(keys) } else { Err(KeysError::Empty) }
    }

    /// Returns the ids of the keys, separated by spaces, as a node publishes them under `cluster.key`. An id reveals
    /// nothing about its key.
    #[must_use]
    pub fn ids(&self) -> String {
        self.0.iter().map(Entry::id).collect::<Vec<_>>().join(" ")
    }

    /// Returns the key for outgoing connections and datagrams, or `None` if those are sent in plaintext.
    pub(super) fn used(&self) -> Option<&Key> {
        match self.0.first()? {
            Entry::Plaintext => None,
            Entry::Key(key) => Some(&**key),
        }
    }

    /// The keys that peers may use.
    pub(super) fn accepted(&self) -> impl Iterator<Item = &Key> {
        self.0.iter().filter_map(|entry| match entry {
            Entry::Plaintext => None,
            Entry::Key(key) => Some(&**key),
        })
    }

    /// Whether the node encrypts what it sends. It does unless the first entry is `plaintext`.
    #[must_use]
    pub fn encrypts(&self) -> bool {
        self.used().is_some()
    }

    /// Whether the node admits peers without a key.
    #[must_use]
    pub fn accepts_plaintext(&self) -> bool {
        self.0.iter().any(|entry| matches!(entry, Entry::Plaintext))
    }

    /// Whether the node accepts a connection with this key, or with none.
    #[doc(hidden)]
    #[must_use]
    pub fn accepts(&self, key: Option<KeyTag>) -> bool {
        key.map_or_else(|| self.accepts_plaintext(), |tag| self.accepted().any(|key| key.tag == tag))
    }

    /// Returns whether a node with these keys and a peer that publishes the ids `theirs` can connect in both
    /// directions. A peer that publishes no ids uses plaintext.
    #[must_use]
    pub fn reaches(&self, theirs: Option<&str>) -> bool {
        let mut theirs = theirs.unwrap_or(PLAINTEXT_ID).split(' ').peekable();
        let Some(used_by_them) = theirs.peek().copied() else { return false };
        let mut ours = self.0.iter().map(Entry::id);
        ours.clone().next().is_some_and(|used| theirs.any(|accepted| accepted == used))
            && ours.any(|accepted| accepted == used_by_them)
    }
}

impl Credentials {
    /// Returns what a change of keys means for the open connections. A node without `old` keys accepts plaintext.
    #[must_use]
    pub fn of_keys(old: Option<&Keys>, new: &Keys) -> Credentials {
        let is_kept = |key: &Key| new.accepted().any(|other| other.connections == key.connections);
        let keeps_keys = old.is_none_or(|old| old.accepted().all(is_kept));
        let drops_plaintext = old.is_none_or(Keys::accepts_plaintext) && !new.accepts_plaintext();
        if keeps_keys && !drops_plaintext { Credentials::Renewed } else { Credentials::Withdrawn }
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Keys").field(&self.ids()).finish()
    }
}
