//! How a node's connections are protected.

#[cfg_attr(not(feature = "key"), path = "encryption/key/disabled.rs")]
pub(crate) mod key;
#[cfg_attr(not(feature = "tls-no-provider"), path = "encryption/tls/disabled.rs")]
pub(crate) mod tls;

use std::fmt;
use std::io;
use std::time::Duration;

use futures_io::{AsyncRead, AsyncWrite};
use tidings_core::{Handshake, PeerIdentity, Transmit};

use crate::encryption::key::{DATAGRAM_OVERHEAD, Keyring, PUBLISHED};
use crate::encryption::tls::Endpoint;
use crate::transport::connection::{Failure, Stream};

/// What encrypts the connections that a node opens; see [`Cluster::encryption`](crate::Cluster::encryption).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Encryption {
    /// Nothing: whoever can read the traffic reads all key-values, and whoever can dial a member can join.
    None,
    /// The cluster's key.
    Key,
    /// TLS.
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

/// The result of a handshake.
pub(crate) struct Greeted {
    pub(crate) stream: Stream,
    pub(crate) identity: PeerIdentity,
    /// The time until the first of the peer's certificates expires, if it has any.
    pub(crate) valid_for: Option<Duration>,
}

impl Greeted {
    /// A handshake that names no peer.
    fn anybody(stream: Stream) -> Greeted {
        Greeted { stream, identity: PeerIdentity::Plaintext, valid_for: None }
    }
}

/// What encrypts a node's connections and says who its peers are.
pub(crate) enum Protection {
    /// Nothing: traffic is in the clear.
    None,
    Tls(Box<Endpoint>),
    Key(Keyring),
}

impl Protection {
    /// Runs the handshake with the peer that was dialled for `transmit`. If one side refuses the other, the connection may be
    /// returned, for the peer to read the reason.
    pub(crate) async fn connect<S>(&self, stream: S, transmit: &Transmit) -> Result<Greeted, (Failure, Option<Stream>)>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        match self {
            Protection::None => Ok(Greeted::anybody(Box::new(stream))),
            Protection::Tls(tls) => tls.connect(stream, &transmit.to, transmit.tls_name.as_deref()).await,
            // Who has the key may speak as any member.
            Protection::Key(keys) => match keys.connect(stream).await {
                Ok(stream) => Ok(Greeted::anybody(stream)),
                Err(failure) => Err((failure, None)),
            },
        }
    }

    /// The same with the peer that opened this connection.
    pub(crate) async fn accept<S>(&self, stream: S) -> Result<Greeted, (Failure, Option<Stream>)>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        match self {
            Protection::None => Ok(Greeted::anybody(Box::new(stream))),
            Protection::Tls(tls) => tls.accept(stream).await,
            Protection::Key(keys) => Ok(Greeted::anybody(keys.accept(stream).await?)),
        }
    }

    /// How many bytes encryption adds to a datagram; `None`: it encrypts connections only, so there are no datagrams.
    pub(crate) fn datagram_overhead(&self) -> Option<usize> {
        match self {
            Protection::None => Some(0),
            Protection::Key(_) => Some(DATAGRAM_OVERHEAD),
            Protection::Tls(_) => None,
        }
    }

    /// Makes the datagram for a payload.
    pub(crate) fn seal(&self, payload: &[u8], datagram: &mut Vec<u8>) -> io::Result<()> {
        datagram.clear();
        match self {
            Protection::None => datagram.extend_from_slice(payload),
            Protection::Key(keys) => keys.seal(payload, datagram)?,
            Protection::Tls(_) => return Err(io::ErrorKind::Unsupported.into()),
        }
        Ok(())
    }

    /// The payload of a datagram; `None`: its sender has none of the keys that this node accepts.
    pub(crate) fn open<'a>(&self, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        match self {
            Protection::None => Some(datagram),
            Protection::Key(keys) => keys.open(datagram),
            Protection::Tls(_) => None,
        }
    }

    /// Whether both sides say goodbye on a connection. If one of them has closed its socket before, the other's goodbye is
    /// answered with a reset.
    pub(crate) fn has_goodbyes(&self) -> bool {
        matches!(self, Protection::Tls(_))
    }

    /// How many TLS handshakes were full, and how many resumed a session.
    pub(crate) fn handshakes(&self) -> [u64; 2] {
        match self {
            Protection::Tls(tls) => tls.handshakes(),
            _ => [0, 0],
        }
    }

    pub(crate) fn encryption(&self) -> Encryption {
        match self {
            Protection::Tls(_) => Encryption::Tls,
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

    /// Whether peers are accepted that have neither the key nor a certificate.
    pub(crate) fn is_open(&self) -> bool {
        match self {
            Protection::None => true,
            Protection::Key(keys) => keys.accepts_plaintext(),
            Protection::Tls(tls) => tls.accepts_anybody(),
        }
    }

    /// The key-value that tells others how the node is protected.
    pub(crate) fn published(&self) -> Option<(String, String)> {
        match self {
            Protection::Key(keys) => Some((PUBLISHED.to_owned(), keys.published())),
            _ => None,
        }
    }

    pub(crate) fn tls(&self) -> Option<&Endpoint> {
        match self {
            Protection::Tls(tls) => Some(tls),
            _ => None,
        }
    }

    #[cfg(feature = "key")]
    pub(crate) fn key(&self) -> Option<&Keyring> {
        match self {
            Protection::Key(keys) => Some(keys),
            _ => None,
        }
    }
}
