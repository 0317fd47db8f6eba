//! Encrypts and authenticates a node's traffic, with an encryption key or with TLS.

#[cfg_attr(not(feature = "key"), path = "encryption/key/disabled.rs")]
pub(crate) mod key;
#[cfg_attr(not(feature = "tls-no-provider"), path = "encryption/tls/disabled.rs")]
pub(crate) mod tls;

use std::fmt;
use std::io;
use std::time::Duration;

use tidings_core::internal::streams::KeyTag;
use tidings_core::internal::{Handshake, Link};
use tidings_core::{Address, PeerIdentity};

use crate::encryption::key::{DATAGRAM_OVERHEAD, Keyring};
use crate::encryption::tls::{Endpoint, PeerChain};
use crate::error::failure::Failure;
use crate::network::NetworkStream;
use crate::network::stream::{Established, Stream};

/// The kind of encryption on the connections that a node opens; see
/// [`Cluster::encryption`](crate::Cluster::encryption).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Encryption {
    /// No encryption: anyone who can read the traffic sees all key-values, and anyone who can dial a member can join.
    None,
    /// The encryption key, or [that of the node's user](crate::Builder::allow_plaintext).
    Key,
    /// TLS, or a [network with certificates](crate::network::Network::has_certificates).
    Tls,
}

impl fmt::Display for Encryption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Encryption::None => "none",
            Encryption::Key => "key",
            Encryption::Tls => "tls",
        })
    }
}

/// The mechanism that encrypts a node's traffic and authenticates its peers.
pub(crate) enum Protection {
    /// Traffic is not encrypted.
    None,
    /// The node's TLS state. This `Endpoint` is unrelated to the core's type of that name.
    Tls(Box<Endpoint>),
    Key(Keyring),
    /// The user's network verifies certificates. A key applies in addition.
    Network(Option<Keyring>),
}

/// What the peer of a stream has shown in its handshake.
pub(crate) struct Credential {
    /// `None`: the connection has no encryption key.
    key: Option<KeyTag>,
    chain: Option<PeerChain>,
}

impl Protection {
    /// Prepares a connection for carrying a program's bytes, and returns what its peer has shown.
    pub(crate) fn adopt(&self, stream: &mut Stream, link: &Link) -> Credential {
        Credential { key: link.key(), chain: self.tls().and_then(|tls| tls.adopt(stream)) }
    }

    /// Returns whether the node still accepts the key, or trusts the CA, on which `credential` relies.
    pub(crate) fn still_admits(&self, credential: &mut Credential) -> bool {
        self.key().is_none_or(|keys| keys.accepts(credential.key))
            && self.tls().zip(credential.chain.as_mut()).is_none_or(|(tls, chain)| tls.still_trusts(chain))
    }

    /// Runs any TLS handshake with the peer that was dialled at `to`. After a refusal, the error may include the
    /// stream, which must stay open for the peer to read the reason.
    pub(crate) async fn connect(
        &self,
        stream: NetworkStream,
        to: &Address,
        tls_name: Option<&str>,
    ) -> Result<Established, (Failure, Option<Stream>)> {
        let established = self.check_identity(stream).map_err(|failure| (failure, None))?;
        match self.tls() {
            Some(tls) => tls.connect(established.stream, to, tls_name).await,
            None => Ok(established),
        }
    }

    /// Like [`connect`](Protection::connect), for an accepted connection.
    pub(crate) async fn accept(&self, stream: NetworkStream) -> Result<Established, (Failure, Option<Stream>)> {
        let established = self.check_identity(stream).map_err(|failure| (failure, None))?;
        match self.tls() {
            Some(tls) => tls.accept(established.stream).await,
            None => Ok(established),
        }
    }

    /// Checks that a stream names its peer exactly if the network has declared certificates. A network that has not
    /// declared them may have datagrams, which would bypass them unnoticed.
    fn check_identity(&self, NetworkStream(established): NetworkStream) -> Result<Established, Failure> {
        let is_named = established.identity != PeerIdentity::Plaintext;
        let needs_name = matches!(self, Protection::Network(_));
        let problem = if needs_name && !is_named {
            "the network has certificates, but this stream names no peer"
        } else if is_named && !needs_name {
            "the stream names its peer, but Network::has_certificates returns false; make it return true"
        } else if established.valid_for == Some(Duration::ZERO) {
            "the peer's certificate has expired"
        } else {
            return Ok(established);
        };
        Err(Failure::Identity(problem.to_owned()))
    }

    /// Makes a new link use the encryption key, if there is one. The key proves membership, not identity: its holder
    /// may claim to be any member.
    pub(crate) fn protect(&self, link: &mut Link) -> io::Result<()> {
        self.key().map_or(Ok(()), |keys| keys.protect(link))
    }

    /// Returns the number of bytes that encryption adds to a datagram, or `None` with TLS, which rules out datagrams.
    pub(crate) fn datagram_overhead(&self) -> Option<usize> {
        match self {
            Protection::None => Some(0),
            Protection::Key(_) => Some(DATAGRAM_OVERHEAD),
            Protection::Tls(_) | Protection::Network(_) => None,
        }
    }

    /// Replaces the contents of `datagram` with `payload`, encrypted if the node uses a key.
    pub(crate) fn seal(&self, payload: &[u8], datagram: &mut Vec<u8>) -> io::Result<()> {
        datagram.clear();
        match self {
            Protection::None => datagram.extend_from_slice(payload),
            Protection::Key(keys) => keys.seal(payload, datagram)?,
            Protection::Tls(_) | Protection::Network(_) => return Err(io::ErrorKind::Unsupported.into()),
        }
        Ok(())
    }

    /// Decrypts a datagram in place and returns its payload. Returns `None` if the sender used none of the accepted
    /// keys.
    pub(crate) fn open<'a>(&self, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        match self {
            Protection::None => Some(datagram),
            Protection::Key(keys) => keys.open(datagram),
            Protection::Tls(_) | Protection::Network(_) => None,
        }
    }

    /// Returns whether both sides send a close notification, as TLS does. The socket must then stay open until the
    /// peer's arrives, or the system answers it with a reset.
    pub(crate) fn has_close_notify(&self) -> bool {
        matches!(self, Protection::Tls(_) | Protection::Network(_))
    }

    /// Returns the numbers of full and of resumed TLS handshakes.
    pub(crate) fn handshakes(&self) -> [u64; 2] {
        match self {
            Protection::Tls(tls) => tls.handshakes(),
            _ => [0, 0],
        }
    }

    pub(crate) fn encryption(&self) -> Encryption {
        match self {
            Protection::Tls(_) | Protection::Network(_) => Encryption::Tls,
            Protection::Key(keys) if keys.encrypts() => Encryption::Key,
            Protection::None | Protection::Key(_) => Encryption::None,
        }
    }

    /// The handshake with which this node's own connections begin.
    pub(crate) fn handshake(&self) -> Handshake {
        match self.encryption() {
            Encryption::None => Handshake::None,
            Encryption::Key => Handshake::Key,
            Encryption::Tls => Handshake::Tls,
        }
    }

    /// Returns whether the node accepts peers that have neither the key nor a certificate.
    pub(crate) fn is_open(&self) -> bool {
        match self {
            Protection::None => true,
            Protection::Key(keys) => keys.accepts_plaintext(),
            Protection::Tls(tls) => tls.accepts_anybody(),
            Protection::Network(_) => false,
        }
    }

    /// Returns the key-value that publishes the node's key ids, if it was given an encryption key.
    pub(crate) fn published(&self) -> Option<(String, String)> {
        self.given_key().map(Keyring::published)
    }

    /// Returns the key of that key-value. Users cannot change it, since peers check a key rotation against it.
    pub(crate) fn reserved_key(&self) -> Option<&'static str> {
        #[cfg(feature = "key")]
        if self.given_key().is_some() {
            return Some(tidings_core::Keys::PUBLISHED_AS);
        }
        None
    }

    pub(crate) fn tls(&self) -> Option<&Endpoint> {
        match self {
            Protection::Tls(tls) => Some(tls),
            _ => None,
        }
    }

    /// Like [`key`](Protection::key), but leaves out the user's key, which is neither published nor changed.
    pub(crate) fn given_key(&self) -> Option<&Keyring> {
        self.key().filter(|keys| keys.advice().is_none())
    }

    /// Describes `failure`. If it concerns the user's key, the text ends with the ways out.
    pub(crate) fn explain(&self, failure: &Failure) -> String {
        match self.key().and_then(Keyring::advice).filter(|_| failure.concerns_key()) {
            Some(advice) => format!("{failure}. {advice}"),
            None => failure.to_string(),
        }
    }

    pub(crate) fn key(&self) -> Option<&Keyring> {
        match self {
            Protection::Key(keys) | Protection::Network(Some(keys)) => Some(keys),
            _ => None,
        }
    }
}
