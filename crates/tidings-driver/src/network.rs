//! Carries a node's gossip over a network of your own; see [`Builder::network`](crate::Builder::network).
//!
//! [`BoundSockets`] uses sockets that you have bound, and [`MemoryNetwork`] connects the nodes of a test. For anything
//! else, implement [`Network`].

pub(crate) mod erased;
pub(crate) mod host;
mod keepalive;
mod memory;
pub(crate) mod retransmission;
pub(crate) mod source;
pub(crate) mod stream;

use std::future::{self, Future};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

pub use host::BoundSockets;
pub use memory::{MemoryHost, MemoryListener, MemoryNetwork};
pub use stream::NetworkStream;

use crate::network::source::Source;
pub use crate::runtime::DatagramSocket;

/// One node's access to a network: it accepts and opens streams and, if it can, carries datagrams.
///
/// Members are identified by socket addresses, which need a meaning only within the network. The node's runtime resolves
/// host names, and supplies timers and tasks. The node sets all deadlines, so every future may be dropped before it
/// completes.
pub trait Network: Send + Sync + 'static {
    /// Receives the streams that peers open. The node drops it when it stops.
    type Listener: Send + 'static;

    /// The address on which the node listens, unless [`Builder::listen`](crate::Builder::listen) gives another.
    fn local_addr(&self) -> SocketAddr;

    /// The address at which peers reach this node, if the network does not use the machine's interfaces. `auto`,
    /// `interface:NAME` and `network:NETWORK` then [advertise](crate::Builder::advertise) it. Default: `None`.
    fn host_ip(&self) -> Option<IpAddr> {
        None
    }

    /// Whether the network encrypts its streams and verifies a certificate of each peer, as mutual TLS does.
    ///
    /// If so, every stream must [name its peer](NetworkStream::with_names), the node needs a
    /// [`tls_name`](crate::Builder::tls_name), and **it uses no datagrams**: they prove no identity, so they would admit
    /// strangers. If not, no stream may name its peer. The node refuses streams that break these rules.
    ///
    /// Without certificates, the node needs a key, TLS or [`allow_plaintext`](crate::Builder::allow_plaintext), unless
    /// all its addresses are loopback addresses. It then uses its user's key.
    fn has_certificates(&self) -> bool;

    /// Whether nobody outside this process can reach the network, so that its nodes need no key. Default: `false`.
    #[doc(hidden)]
    fn is_simulated(&self) -> bool {
        false
    }

    /// Starts listening on `address`, and returns the listener and its address. Port 0 stands for any port.
    ///
    /// # Errors
    ///
    /// Returns an error if the network cannot listen there. The node then does not start.
    fn bind(&self, address: SocketAddr) -> impl Future<Output = io::Result<(Self::Listener, SocketAddr)>> + Send;

    /// Waits for the next stream that a peer opens, and returns it with the peer's address. The node limits the streams
    /// from each IP address.
    ///
    /// The node makes one call at a time. Run handshakes in other tasks, or one silent peer would hold up all others.
    ///
    /// # Errors
    ///
    /// The node logs an error, and calls again after a pause of up to a second.
    fn accept(
        &self,
        listener: &mut Self::Listener,
    ) -> impl Future<Output = io::Result<(NetworkStream, SocketAddr)>> + Send;

    /// Opens a stream to a peer. The node writes first, so the peer need not see the stream before its first bytes.
    ///
    /// # Errors
    ///
    /// The error's kind tells the node what to conclude:
    ///
    /// | kind | meaning |
    /// |---|---|
    /// | `ConnectionRefused` | the peer's host is up and its process is gone, so it is declared dead sooner |
    /// | `TimedOut`, `HostUnreachable`, `NetworkUnreachable`, `NetworkDown` | the peer was not reached |
    /// | `ConnectionReset`, `ConnectionAborted`, `BrokenPipe`, `UnexpectedEof`, `Other` | the connection broke |
    /// | `InvalidData` | one side refused the other's certificate |
    /// | any other | a local problem, which does not count against the peer |
    fn connect(&self, to: &Destination) -> impl Future<Output = io::Result<NetworkStream>> + Send;

    /// Returns a socket for datagrams at the listener's `address`. Default: an error, and the node keeps a few streams
    /// open instead.
    ///
    /// # Errors
    ///
    /// Returns an error of kind [`Unsupported`](io::ErrorKind::Unsupported) if the network has no datagrams.
    fn bind_datagrams(&self, address: SocketAddr) -> impl Future<Output = io::Result<Box<dyn DatagramSocket>>> + Send {
        let _ = address;
        future::ready(Err(io::ErrorKind::Unsupported.into()))
    }
}

/// The peer to which [`Network::connect`] opens a stream.
#[derive(Clone, Debug)]
pub struct Destination {
    /// The peer's address.
    pub address: SocketAddr,
    /// The name that the peer's certificate must contain. `None` for a seed, whose name is not known yet.
    pub tls_name: Option<String>,
    /// How long the node waits for the stream.
    pub connect_timeout: Duration,
    /// How late written bytes may arrive. If you can, break a stream whose bytes stay unacknowledged for longer, or the
    /// peer may take old reports for recent ones. For a [`MemberStream`](crate::MemberStream), this is a day.
    pub delivery_timeout: Duration,
    pub(crate) source: Source,
    /// The connection is for a program's stream, not for gossip.
    pub(crate) is_member_stream: bool,
}

impl Destination {
    /// Creates a destination without a name and with the default timeouts, for calling a network yourself.
    #[must_use]
    pub fn new(address: SocketAddr) -> Destination {
        let timeouts = tidings_core::ExchangeTimeouts::default();
        Destination {
            address,
            tls_name: None,
            connect_timeout: timeouts.connect,
            delivery_timeout: timeouts.packet,
            source: Source::default(),
            is_member_stream: false,
        }
    }
}
