//! The encryption keys of a running node: where they come from, and how they change. The core has the cryptography.

mod file;
mod list;
mod user;

use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError, RwLock};

use tidings_core::Keys;
use tidings_core::internal::streams::KeyTag;
use tidings_core::internal::{Credentials, Link};
use tidings_core::rand_core::{TryCryptoRng, TryRng, utils};

pub use list::ClusterKeys;
pub(crate) use user::UserKey;

use crate::error::key::KeyError;
use crate::error::plaintext::Caller;
use file::KeyFile;

pub(crate) const DATAGRAM_OVERHEAD: usize = Keys::DATAGRAM_OVERHEAD;

/// Where a node gets its first keys.
pub(crate) enum KeySource {
    File(PathBuf),
    Memory(ClusterKeys),
    /// The caller has given no key.
    User(&'static UserKey, &'static Caller),
}

/// The keys of a running node.
pub(crate) struct Keyring {
    /// `None`: the keys came from memory.
    file: Option<KeyFile>,
    /// With the user's key, what to say of a refusal.
    advice: Option<String>,
    /// Part of the authenticated data, so that nodes of different clusters reject each other even with the same key.
    cluster_id: String,
    random: RandomSeed,
    current: RwLock<Keys>,
    /// Held during a reload, so that the keys in use are those that were published last.
    pub(crate) reloading: Mutex<()>,
}

/// The signature of [`Runtime::random_seed`](crate::Runtime::random_seed).
type RandomSeed = fn() -> io::Result<[u8; 32]>;

impl Keyring {
    /// Reads the key file, if that is the source.
    pub(crate) fn new(
        source: KeySource,
        allows_world_readable: bool,
        cluster_id: String,
        random: RandomSeed,
    ) -> Result<Keyring, KeyError> {
        let (keys, file, advice) = match source {
            KeySource::File(path) => {
                let file = KeyFile { path, allows_world_readable };
                (file.read()?, Some(file), None)
            }
            KeySource::Memory(keys) => (keys.0, None, None),
            KeySource::User(user, Caller { key, plaintext, .. }) => {
                let advice = format!(
                    "This node was given no key, so it admits {user}. To admit others, give all nodes the same key with \
                     {key}, or let every user of this host join with {plaintext}"
                );
                (user.keys.clone(), None, Some(advice))
            }
        };
        Ok(Keyring { file, advice, cluster_id, random, current: RwLock::new(keys), reloading: Mutex::default() })
    }

    /// Returns the ways to admit a refused peer, if this is the user's key.
    pub(crate) fn advice(&self) -> Option<&str> {
        self.advice.as_deref()
    }

    /// Returns the key-value in which the node publishes the ids of its keys.
    pub(crate) fn published(&self) -> (String, String) {
        (Keys::PUBLISHED_AS.to_owned(), self.current().ids())
    }

    /// Returns whether connections that the node opens are encrypted.
    pub(crate) fn encrypts(&self) -> bool {
        self.current().encrypts()
    }

    /// Returns whether the node accepts connections without a key.
    pub(crate) fn accepts_plaintext(&self) -> bool {
        self.current().accepts_plaintext()
    }

    /// Returns whether the node accepts a connection with this key, or with none.
    pub(crate) fn accepts(&self, key: Option<KeyTag>) -> bool {
        self.current().accepts(key)
    }

    /// Returns the `given` keys, or else those in the key file, without using them yet.
    pub(crate) fn load(&self, given: Option<ClusterKeys>) -> Result<Keys, KeyError> {
        match given {
            Some(keys) => Ok(keys.0),
            None => self.file.as_ref().ok_or(KeyError::NotConfigured)?.read(),
        }
    }

    /// Uses `keys` for all further connections and datagrams. Returns what that means for the open connections.
    pub(crate) fn replace(&self, keys: Keys) -> Credentials {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        let old = std::mem::replace(&mut *current, keys);
        Credentials::of_keys(Some(&old), &current)
    }

    /// Makes a new link use the current keys.
    pub(crate) fn protect(&self, link: &mut Link) -> io::Result<()> {
        link.use_keys(&self.current(), &self.cluster_id, &mut RuntimeRandom(self.random))
    }

    /// See [`Keys::seal`].
    pub(crate) fn seal(&self, payload: &[u8], datagram: &mut Vec<u8>) -> io::Result<()> {
        self.current().seal(&self.cluster_id, payload, &mut RuntimeRandom(self.random), datagram)
    }

    /// See [`Keys::open`].
    pub(crate) fn open<'a>(&self, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        self.current().open(&self.cluster_id, datagram)
    }

    fn current(&self) -> Keys {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The runtime's random source, for nonces and ephemeral keys.
struct RuntimeRandom(RandomSeed);

impl TryRng for RuntimeRandom {
    type Error = io::Error;

    fn try_next_u32(&mut self) -> io::Result<u32> {
        utils::next_word_via_fill(self)
    }

    fn try_next_u64(&mut self) -> io::Result<u64> {
        utils::next_word_via_fill(self)
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> io::Result<()> {
        for part in bytes.chunks_mut(32) {
            part.copy_from_slice(&(self.0)()?[..part.len()]);
        }
        Ok(())
    }
}

impl TryCryptoRng for RuntimeRandom {}
