//! The handshake and the records of a connection with a cluster key.
//!
//! A connection begins with the `NNpsk0` handshake of the [Noise protocol
//! framework](https://noiseprotocol.org/noise.html). It proves to each side that the other has the key, without sending
//! it. It also derives session keys with forward secrecy: the cluster key does not decrypt a recorded connection.
//!
//! Noise is used because it needs one round trip and no certificates, and rustls does not support pre-shared keys.
//!
//! Protocol: `noise-handshake`.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use rand_core::TryCryptoRng;
use snow::params::{CipherChoice, DHChoice, HashChoice};
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::types::{Cipher, Dh, Hash, Random};
use snow::{Builder, HandshakeState, TransportState};
use zeroize::Zeroizing;

use super::error::foreign;
use super::records::{HEADER_LEN, record_len};
use super::{Buffer, GREETING, KeyTag, Layer, Link, LinkError};
use crate::transport::keys::{Key, Keys};
use crate::wire::frame::{self, FrameError};

const PATTERN: &str = "Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s";
/// The length of an authentication tag.
pub(super) const TAG_LEN: usize = 16;
/// The length of a handshake message: an ephemeral public key and a tag.
const HANDSHAKE_LEN: usize = 32 + TAG_LEN;
/// The acceptor's first byte if it has the dialler's key. Otherwise it sends [`REFUSED`].
const WELCOME: u8 = 1;
const REFUSED: u8 = 0;
const MAX_PLAINTEXT_LEN: usize = u16::MAX as usize - TAG_LEN;

/// The private key that one side uses for one handshake. It is boxed, so that moving it leaves no copy behind.
type Ephemeral = Box<Zeroizing<[u8; 32]>>;

impl Link {
    /// Makes a new link begin with a handshake, in which both sides prove that they have one of `keys` and the same
    /// `cluster_id`. The link's ephemeral key comes from `random`. Call this before anything else.
    ///
    /// # Errors
    /// Returns the error of `random`. The link has failed then, so it never falls back to plaintext.
    pub fn use_keys<R>(&mut self, keys: &Keys, cluster_id: &str, random: &mut R) -> Result<(), R::Error>
    where
        R: TryCryptoRng + ?Sized,
    {
        let mut ephemeral = Ephemeral::default();
        if let Err(error) = random.try_fill_bytes(ephemeral.as_mut_slice()) {
            self.fail(LinkError::HandshakeEnded);
            return Err(error);
        }
        if !self.is_dialler {
            let acceptor = Acceptor { keys: keys.clone(), cluster_id: cluster_id.into(), ephemeral };
            self.layer = Layer::Greeting(Greeting::Acceptor(acceptor));
        } else if let Some(key) = keys.used() {
            self.layer = greet(key, cluster_id, ephemeral, &mut self.outgoing).unwrap_or_else(Layer::Failed);
        }
        Ok(())
    }
}

/// A handshake that waits for the peer's message.
pub(super) enum Greeting {
    Dialler(Box<HandshakeState>, KeyTag),
    Acceptor(Acceptor),
}

impl Greeting {
    /// Reads the peer's message if it is complete, and returns the link's next layer.
    pub(super) fn read(self, incoming: &mut Buffer, outgoing: &mut Vec<u8>) -> Result<Layer, LinkError> {
        match self {
            Greeting::Dialler(noise, key) => read_verdict(noise, key, incoming),
            Greeting::Acceptor(acceptor) => acceptor.read_hello(incoming, outgoing),
        }
    }
}

fn greet(key: &Key, cluster_id: &str, ephemeral: Ephemeral, outgoing: &mut Vec<u8>) -> Result<Layer, LinkError> {
    let mut noise = builder(key, cluster_id, ephemeral).and_then(Builder::build_initiator).map_err(corrupt)?;
    write_message(&mut noise, &GREETING, outgoing)?;
    Ok(Layer::Greeting(Greeting::Dialler(Box::new(noise), key.tag)))
}

/// Reads whether the acceptor has the dialler's key, and returns the next layer: still the greeting if bytes are
/// missing.
fn read_verdict(mut noise: Box<HandshakeState>, key: KeyTag, incoming: &mut Buffer) -> Result<Layer, LinkError> {
    if incoming.bytes().first().is_some_and(|verdict| *verdict != WELCOME)
        && let Some(error) = mismatch(incoming.bytes(), LinkError::KeyRefused)
    {
        return Err(error);
    }
    let Some(message) = incoming.bytes().get(1..=HANDSHAKE_LEN) else {
        return Ok(Layer::Greeting(Greeting::Dialler(noise, key)));
    };
    noise.read_message(message, &mut []).map_err(corrupt)?;
    incoming.consume(1 + HANDSHAKE_LEN);
    sealed(*noise, key)
}

/// Returns the error for a peer whose first bytes are no handshake: `of_node`, unless they show another protocol. Returns
/// `None` while they are too few to tell.
fn mismatch(bytes: &[u8], of_node: LinkError) -> Option<LinkError> {
    // A refusal is a zero, and so is the first byte of a frame's length.
    if bytes.first() == Some(&0) {
        return Some(of_node);
    }

    let start = *bytes.first_chunk()?;
    let is_text = start.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
    let other = is_text.then_some("the peer speaks another protocol, and this is gossip");
    Some(foreign(start).filter(|_| start != GREETING).or(other).map_or(of_node, LinkError::Foreign))
}

pub(super) struct Acceptor {
    keys: Keys,
    cluster_id: String,
    ephemeral: Ephemeral,
}

impl Acceptor {
    /// Tries each accepted key on the dialler's first message, writes the verdict, and returns the next layer: still
    /// the greeting if bytes are missing. A peer that begins no handshake gets plaintext, if the keys allow that.
    fn read_hello(self, incoming: &mut Buffer, outgoing: &mut Vec<u8>) -> Result<Layer, LinkError> {
        if incoming.bytes().first().is_some_and(|first| *first != GREETING[0]) {
            if self.keys.accepts_plaintext() {
                return Ok(Layer::Plaintext);
            }
            if let Some(error) = mismatch(incoming.bytes(), LinkError::KeyMissing) {
                return Err(error);
            }
        }
        let Some(hello) = incoming.bytes().get(..GREETING.len() + HANDSHAKE_LEN) else {
            return Ok(Layer::Greeting(Greeting::Acceptor(self)));
        };
        let Some((mut noise, key)) = self.keys.accepted().find_map(|key| Some((self.try_key(key, hello)?, key.tag)))
        else {
            outgoing.push(REFUSED);
            return Err(LinkError::KeyUnknown);
        };
        incoming.consume(hello.len());
        write_message(&mut noise, &[WELCOME], outgoing)?;
        sealed(noise, key)
    }

    fn try_key(&self, key: &Key, hello: &[u8]) -> Option<HandshakeState> {
        let message = hello.strip_prefix(&GREETING)?;
        let mut noise = builder(key, &self.cluster_id, self.ephemeral.clone()).ok()?.build_responder().ok()?;
        noise.read_message(message, &mut []).ok()?;
        Some(noise)
    }
}

/// The cluster id is authenticated, so that nodes of different clusters reject each other even with the same key.
fn builder<'a>(key: &'a Key, cluster_id: &'a str, ephemeral: Ephemeral) -> Result<Builder<'a>, snow::Error> {
    let builder = Builder::with_resolver(PATTERN.parse()?, Box::new(Resolver(ephemeral)));
    builder.prologue(cluster_id.as_bytes())?.psk(0, &key.connections)
}

fn write_message(noise: &mut HandshakeState, prefix: &[u8], outgoing: &mut Vec<u8>) -> Result<(), LinkError> {
    let mut message = [0; HANDSHAKE_LEN];
    noise.write_message(&[], &mut message).map_err(corrupt)?;
    outgoing.extend_from_slice(prefix);
    outgoing.extend_from_slice(&message);
    Ok(())
}

fn sealed(noise: HandshakeState, key: KeyTag) -> Result<Layer, LinkError> {
    Ok(Layer::Sealed(Box::new(Session { noise: noise.into_transport_mode().map_err(corrupt)?, key })))
}

fn corrupt(_: snow::Error) -> LinkError {
    LinkError::Corrupt
}

/// The encryption of a connection after its handshake. A record is a Noise message behind its length.
pub(super) struct Session {
    noise: TransportState,
    key: KeyTag,
}

impl Session {
    pub(super) fn key(&self) -> KeyTag {
        self.key
    }

    /// Encrypts `content` into `message`, which is longer by a tag.
    pub(super) fn seal(&mut self, content: &[u8], message: &mut [u8]) -> Result<(), LinkError> {
        self.noise.write_message(content, message).map(drop).map_err(corrupt)
    }

    /// Decrypts `message` into `content`, and returns the length of that.
    pub(super) fn open(&mut self, message: &[u8], content: &mut [u8]) -> Result<usize, LinkError> {
        self.noise.read_message(message, content).map_err(corrupt)
    }

    /// Decrypts complete records until `decrypted` holds something.
    ///
    /// A record holds at most one frame. So its header shows a packet that exceeds `limit`, before it takes any memory.
    pub(super) fn decrypt(
        &mut self,
        incoming: &mut Buffer,
        decrypted: &mut Buffer,
        limit: usize,
    ) -> Result<(), LinkError> {
        while decrypted.bytes().is_empty() {
            let len = record_len(incoming.bytes());
            let packet_len = len.saturating_sub(HEADER_LEN + TAG_LEN + frame::HEADER_LEN);
            if packet_len > limit {
                return Err(LinkError::Frame(FrameError::TooLong { len: packet_len, limit }));
            }

            let Some(message) = incoming.bytes().get(HEADER_LEN..len) else { break };
            let count = self.open(message, decrypted.space(message.len()))?;
            decrypted.advance(count);
            incoming.consume(len);
        }
        Ok(())
    }

    /// Appends `bytes` to `outgoing`, as records.
    pub(super) fn encrypt(&mut self, bytes: &[u8], outgoing: &mut Vec<u8>) -> Result<(), LinkError> {
        outgoing.reserve(bytes.len() + bytes.len().div_ceil(MAX_PLAINTEXT_LEN) * (HEADER_LEN + TAG_LEN));
        for content in bytes.chunks(MAX_PLAINTEXT_LEN) {
            let len = u16::try_from(content.len() + TAG_LEN).map_err(|_| LinkError::Corrupt)?;
            outgoing.extend_from_slice(&len.to_be_bytes());
            let start = outgoing.len();
            outgoing.resize(start + usize::from(len), 0);
            self.seal(content, &mut outgoing[start..])?;
        }
        Ok(())
    }
}

/// Gives snow its usual algorithms, and the ephemeral key in place of a random source, which snow would have to own.
struct Resolver(Ephemeral);

impl CryptoResolver for Resolver {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(Drawn(Some(self.0.clone()))))
    }

    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        DefaultResolver.resolve_dh(choice)
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        DefaultResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        DefaultResolver.resolve_cipher(choice)
    }
}

/// Random bytes that were drawn in advance. They are handed out once.
struct Drawn(Option<Ephemeral>);

impl Random for Drawn {
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), snow::Error> {
        let drawn = self.0.take().ok_or(snow::Error::Rng)?;
        bytes.copy_from_slice(drawn.get(..bytes.len()).ok_or(snow::Error::Rng)?);
        Ok(())
    }
}
