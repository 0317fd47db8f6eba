//! Encryption with a shared cluster key. Only peers that have the key can take part in the cluster.
//!
//! A connection begins with the `NNpsk0` handshake of the [Noise protocol
//! framework](https://noiseprotocol.org/noise.html). It proves to each side that the other has the key, without sending
//! it. It also derives session keys with forward secrecy: the cluster key does not decrypt a recorded connection.
//!
//! Noise is used because it needs one round trip and no certificates, and rustls does not support pre-shared keys.

mod datagram;
mod error;
mod file;
mod refusal;
mod ring;
mod stream;
mod text;

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use futures_io::{AsyncRead, AsyncWrite};
use futures_lite::io::BufReader;
use futures_lite::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use snow::Builder;
use snow::resolvers::{BoxedCryptoResolver, CryptoResolver, DefaultResolver, FallbackResolver};
use snow::types::{Cipher, Dh, Hash, Random};

use tidings_core::{Lifetime, NodeId};

pub use error::KeyError;
pub use ring::ClusterKeys;

pub(crate) use datagram::OVERHEAD as DATAGRAM_OVERHEAD;
pub(crate) use refusal::Refusal;

use crate::node::Shared;
use crate::transport::connection::{Failure, Stream};
use file::KeyFile;
use ring::Key;
use stream::Sealed;

/// The key under which a node publishes the ids of its accepted keys. The id of the key in use comes first.
pub(crate) const PUBLISHED: &str = "cluster.key";

/// The first bytes of an encrypted connection. No plaintext frame starts with them, because as a length they are far
/// over the limit.
pub(crate) const GREETING: [u8; 4] = *b"tdk1";
const PATTERN: &str = "Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s";
/// The length of a handshake message: an ephemeral public key and an authentication tag.
const HANDSHAKE: usize = 32 + 16;
/// The accepting side's first byte if the dialler's key is accepted. Otherwise it sends [`REFUSED`].
const WELCOME: u8 = 1;
const REFUSED: u8 = 0;
/// The size of the read buffer, which fits a handshake or a typical packet.
const BUFFER: usize = 1_024;

/// Where a node gets its first keys.
pub(crate) enum KeySource {
    File(PathBuf),
    Memory(ClusterKeys),
}

/// The check to make before new keys are applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// This node and each live member must still reach each other.
    Members,
    Nothing,
}

/// The keys of a running node.
pub(crate) struct Keyring {
    /// `None`: the keys came from memory.
    file: Option<KeyFile>,
    /// Part of the authenticated data, so that nodes of different clusters reject each other even with the same key.
    cluster_id: String,
    random: RandomSeed,
    current: RwLock<Arc<ClusterKeys>>,
    /// Held during a reload, so that the keys in use are those that were published last.
    reloading: Mutex<()>,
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
        let (keys, file) = match source {
            KeySource::File(path) => {
                let file = KeyFile { path, allows_world_readable };
                (file.read()?, Some(file))
            }
            KeySource::Memory(keys) => (keys, None),
        };
        Ok(Keyring { file, cluster_id, random, current: RwLock::new(Arc::new(keys)), reloading: Mutex::default() })
    }

    /// Returns the key ids that the node publishes under [`PUBLISHED`].
    pub(crate) fn published(&self) -> String {
        self.current().ids()
    }

    /// Returns whether connections that the node opens are encrypted.
    pub(crate) fn encrypts(&self) -> bool {
        self.current().used().is_some()
    }

    /// Returns whether the node accepts connections without a key.
    pub(crate) fn accepts_plaintext(&self) -> bool {
        self.current().accepts_plaintext()
    }

    /// Switches to `keys`, or to the keys in the file if `keys` is `None`, and publishes their ids. Returns the live
    /// members that the change cuts off. After an error, the old keys stay in use.
    pub(crate) fn change(
        &self,
        shared: &Shared,
        keys: Option<ClusterKeys>,
        check: Check,
    ) -> Result<Vec<String>, KeyError> {
        let _alone = self.reloading.lock().unwrap_or_else(PoisonError::into_inner);
        let keys = match keys {
            Some(keys) => keys,
            None => self.file.as_ref().ok_or(KeyError::NotConfigured)?.read()?,
        };
        let members = shared.read(|node, _| {
            let others = node.live_nodes().into_iter().filter(|id| id != node.id());
            let reaches = |id: &NodeId| keys.reaches(node.node_state(id).and_then(|state| state.get(PUBLISHED)));
            others.filter(|id| !reaches(id)).map(|id| id.name().to_owned()).collect::<Vec<_>>()
        });
        if check == Check::Members && !members.is_empty() {
            return Err(KeyError::CutsOff { members });
        }
        let published = keys.ids();
        shared
            .with_node(|node, now| node.set(now, PUBLISHED, &published, Lifetime::Forever))
            .map_err(KeyError::Publish)?;
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(keys);
        shared.leases.revoke();
        Ok(members)
    }

    /// Performs the dialler's side of the handshake, in which both sides prove that they have the key.
    pub(crate) async fn connect<S>(&self, stream: S) -> Result<Stream, Failure>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let keys = self.current();
        let Some(key) = keys.used() else { return Ok(Box::new(stream)) };
        let mut stream = BufReader::with_capacity(BUFFER, stream);
        let mut noise = self.handshake(key).and_then(Builder::build_initiator).map_err(broken)?;
        let mut hello = [0; GREETING.len() + HANDSHAKE];
        hello[..GREETING.len()].copy_from_slice(&GREETING);
        noise.write_message(&[], &mut hello[GREETING.len()..]).map_err(broken)?;

        let mut answer = [0; HANDSHAKE];
        let answered = async {
            stream.write_all(&hello).await?;
            stream.flush().await?;
            let mut verdict = [REFUSED];
            stream.read_exact(&mut verdict).await?;
            if verdict == [WELCOME] {
                stream.read_exact(&mut answer).await?;
            }
            Ok(verdict == [WELCOME])
        };
        if !answered.await.map_err(ended)? {
            return Err(Failure::Key(Refusal::ByPeer));
        }
        noise.read_message(&answer, &mut []).map_err(broken)?;
        Ok(Box::new(Sealed::new(stream, noise.into_transport_mode().map_err(broken)?)))
    }

    /// Performs the accepting side of the handshake. If the peer's key is unknown, the error includes the stream, which
    /// must stay open for the peer to read the refusal.
    pub(crate) async fn accept<S>(&self, stream: S) -> Result<Stream, (Failure, Option<Stream>)>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let alone = |failure| (failure, None);
        let keys = self.current();
        let mut stream = BufReader::with_capacity(BUFFER, stream);
        let first = stream.fill_buf().await.map_err(|error| alone(error.into()))?.first().copied();
        match first {
            None => return Err(alone(Failure::Closed)),
            Some(first) if first == GREETING[0] => {}
            Some(_) if keys.accepts_plaintext() => return Ok(Box::new(stream)),
            Some(_) => return Err(alone(Failure::Key(Refusal::Plaintext))),
        }
        let mut hello = [0; GREETING.len() + HANDSHAKE];
        stream.read_exact(&mut hello).await.map_err(|error| alone(ended(error)))?;
        let proved = keys.accepted().find_map(|key| {
            let mut noise = self.handshake(key).and_then(Builder::build_responder).ok()?;
            noise.read_message(hello.strip_prefix(&GREETING)?, &mut []).ok()?;
            Some(noise)
        });
        let Some(mut noise) = proved else {
            let told = stream.write_all(&[REFUSED]).await;
            let stream = told.is_ok().then(|| Box::new(stream) as Stream);
            return Err((Failure::Key(Refusal::UnknownKey), stream));
        };
        let mut answer = [WELCOME; 1 + HANDSHAKE];
        let sealed = async {
            noise.write_message(&[], &mut answer[1..]).map_err(broken)?;
            stream.write_all(&answer).await.map_err(ended)?;
            Ok(Sealed::new(stream, noise.into_transport_mode().map_err(broken)?))
        };
        Ok(Box::new(sealed.await.map_err(alone)?))
    }

    fn current(&self) -> Arc<ClusterKeys> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn handshake<'a>(&'a self, key: &'a Key) -> Result<Builder<'a>, snow::Error> {
        let random: BoxedCryptoResolver = Box::new(RuntimeRandom(self.random));
        let resolver = FallbackResolver::new(random, Box::new(DefaultResolver));
        let builder = Builder::with_resolver(PATTERN.parse()?, Box::new(resolver));
        builder.prologue(self.cluster_id.as_bytes())?.psk(0, &key.connections)
    }
}

fn ended(error: io::Error) -> Failure {
    Failure::Key(Refusal::Ended(error))
}

fn broken(error: snow::Error) -> Failure {
    Failure::Broken(io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Supplies the runtime's random numbers to Noise, for ephemeral keys.
struct RuntimeRandom(RandomSeed);

impl CryptoResolver for RuntimeRandom {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(RuntimeRandom(self.0)))
    }

    fn resolve_dh(&self, _: &snow::params::DHChoice) -> Option<Box<dyn Dh>> {
        None
    }

    fn resolve_hash(&self, _: &snow::params::HashChoice) -> Option<Box<dyn Hash>> {
        None
    }

    fn resolve_cipher(&self, _: &snow::params::CipherChoice) -> Option<Box<dyn Cipher>> {
        None
    }
}

impl Random for RuntimeRandom {
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), snow::Error> {
        for part in bytes.chunks_mut(32) {
            let random = (self.0)().map_err(|_| snow::Error::Rng)?;
            part.copy_from_slice(&random[..part.len()]);
        }
        Ok(())
    }
}
