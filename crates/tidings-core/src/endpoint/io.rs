//! The settings and outputs of an endpoint.

use alloc::string::String;
use core::fmt;
use core::ops::RangeInclusive;
use core::time::Duration;

use bytes::Bytes;

use crate::basics::id::Address;
use crate::config::Config;
use crate::config::reach::STAYS_ON_LOOPBACK;
use crate::exchange::{ExchangeId, Outcome, Rejected};
use crate::members::KeptOut;
use crate::messages::Response;
use crate::shared_map::{CopiesId, SharedChange};
use crate::status::event::Event;
use crate::transport::datagrams::Recipient;
#[cfg(feature = "key")]
use crate::transport::keys::Keys;
use crate::transport::link::LinkError;

/// The settings of an [`Endpoint`](crate::Endpoint). Call [`EndpointConfig::new`], then assign to the fields.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct EndpointConfig {
    /// The settings of the protocol.
    pub node: Config,
    /// The encryption keys. They apply to all connections and datagrams. Default: none.
    #[cfg(feature = "key")]
    pub keys: Option<Keys>,
    /// Whether the endpoint may leave loopback without `keys` and without [`Channels::SecuredStreams`]. Anybody who reaches
    /// it can then join, read and write, so also give the cluster a `cluster_id` of its own. Default: `false`.
    ///
    /// Without any of the three, the endpoint's own address and its seeds must be loopback addresses or `localhost`. It
    /// dials no others, drops what comes from others, and reports both with [`Warning::OffLoopback`]. On a
    /// [`TestNetwork`](crate::TestNetwork), an endpoint needs none of the three.
    pub allow_plaintext: bool,
    /// What your network offers. Default: [`Channels::StreamsAndDatagrams`].
    pub channels: Channels,
    /// The size of the longest datagram to send, with encryption and without the headers of IP and UDP: 256 to 65,507
    /// bytes. It does not limit what peers send. Default: 1,200.
    pub max_datagram_bytes: usize,
}

impl EndpointConfig {
    /// The default of `max_datagram_bytes`. With the headers, it fits the 1,280 bytes that every IPv6 path carries.
    pub const DEFAULT_DATAGRAM_BYTES: usize = 1_200;
    /// The `TCP_MAXSEG` that a driver should give its sockets, so that their packets fit 1,280 bytes too.
    pub const MAX_SEGMENT_BYTES: u32 = 1_200;
    /// The range of `max_datagram_bytes`. It ends at the longest UDP payload over IPv4.
    pub const DATAGRAM_BYTES: RangeInclusive<usize> = 256..=65_507;

    /// Creates the settings for a node on TCP and UDP, without a key and so only on loopback.
    #[must_use]
    pub fn new(node: Config) -> EndpointConfig {
        EndpointConfig {
            node,
            #[cfg(feature = "key")]
            keys: None,
            allow_plaintext: false,
            channels: Channels::StreamsAndDatagrams,
            max_datagram_bytes: EndpointConfig::DEFAULT_DATAGRAM_BYTES,
        }
    }
}

/// What the network below an [`Endpoint`](crate::Endpoint) offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Channels {
    /// Streams and datagrams at the same address, such as TCP and UDP on one port.
    StreamsAndDatagrams,
    /// Only streams.
    Streams,
    /// Streams that you secure with certificates, as TLS and QUIC do. Report each peer's identity with
    /// [`Endpoint::handle_secured`](crate::Endpoint::handle_secured).
    ///
    /// The endpoint sends no datagrams and ignores those that arrive: a datagram has no identity, so it would admit
    /// strangers.
    ///
    /// The endpoint cannot know when a certificate expires or a CA is removed. Close the connections that rely on it with
    /// [`Endpoint::handle_failed`](crate::Endpoint::handle_failed) and [`Outcome::Cancelled`], or their peers keep access.
    SecuredStreams,
}

/// Identifies a connection of an [`Endpoint`](crate::Endpoint). The numbers begin at 1, have gaps, and are never used
/// again, so they can serve as the tokens of an event loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

impl ConnectionId {
    pub(super) fn of(exchange: ExchangeId) -> ConnectionId {
        ConnectionId(exchange.number())
    }
}

impl fmt::Display for ConnectionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection {}", self.0)
    }
}

/// Something to do or to know, from [`Endpoint::poll_output`](crate::Endpoint::poll_output). A driver must carry out the
/// first five variants. It may ignore the others, and any that later versions add.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Output {
    /// Send a datagram from the socket on which the node receives. If that fails or would block, drop it.
    Datagram {
        /// Where to send it.
        to: Recipient,
        /// What to send.
        bytes: Bytes,
    },
    /// Open a connection, then call [`handle_connected`](crate::Endpoint::handle_connected) or
    /// [`handle_failed`](crate::Endpoint::handle_failed). Set no timeout: if it takes too long, [`Output::Close`] follows.
    Connect {
        /// The new connection.
        connection: ConnectionId,
        /// Where to connect. If the host is a name, resolve it without blocking, and skip the addresses that
        /// [`Config::allows_dial_to`] refuses. If that leaves none, report [`Outcome::Skipped`]. Take the others in turn.
        /// While one is silent, dial a further one every 150 ms, and not its neighbour: a whole zone may be down.
        to: Address,
        /// With [`Channels::SecuredStreams`], the name that the peer's certificate must contain. `None` for a seed, whose
        /// name is not known yet.
        tls_name: Option<String>,
    },
    /// Write and flush all these bytes, then call [`handle_written`](crate::Endpoint::handle_written). Until then, the
    /// connection gets no other `Write` and no `Finish`.
    Write {
        /// The connection.
        connection: ConnectionId,
        /// What to write. Never empty.
        bytes: Bytes,
    },
    /// Shut down the sending side, and keep reading. Ignore errors. [`Output::Close`] follows within a second.
    Finish {
        /// The connection.
        connection: ConnectionId,
    },
    /// Drop the connection at once, even if it is still connecting or writing. Every connection ends with exactly one
    /// `Close`, also one that has failed.
    Close {
        /// The connection.
        connection: ConnectionId,
    },
    /// The cluster has changed.
    Event(Event),
    /// A message was delivered or lost, or a query has an answer or has ended.
    Response(Response),
    /// Something has happened that an operator should see, such as a refused key or a wrong clock. There is at most one
    /// warning per connection, but anybody can connect, so limit the rate at which you log them.
    ///
    /// A limit of this node is reported once, and again only after it has not been reached for ten minutes.
    Warning {
        /// The address that was dialled, or from which the peer connected. In a [`Warning::KeptOut`], the
        /// owner's. In a warning that concerns no single peer, this node's own.
        peer: Address,
        /// What went wrong.
        reason: Warning,
    },
    /// A key of the shared map has changed, here or elsewhere. Saved and fetched values are reported too. Keys come in no
    /// particular order, and intermediate values may be skipped.
    SharedChange(SharedChange),
    /// The shared map is fetched and its values are reported. It can be written from now on.
    SharedMapOpened,
    /// A request of [`ask_for_shared_copies`](crate::Endpoint::ask_for_shared_copies) has all its copies.
    SharedCopied(CopiesId),
}

/// The reason in an [`Output::Warning`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Warning {
    /// One side refused the other's key, or the peer's bytes are not packets.
    Link(LinkError),
    /// The node rejected a packet.
    Packet(Rejected),
    /// A connection to a seed has failed, and no other member is live. The node keeps trying.
    ///
    /// A driver that ignores [`Output::Connect`] gets this warning too: the endpoint cannot tell that from a silent seed.
    Seed(Outcome),
    /// The driver has a bug, which the text describes.
    Misuse(&'static str),
    /// A seed keeps leading back to this node, which knows no member and is not synced. Once all seeds have done so 20
    /// times in a row, which takes about 3 s, the node begins a cluster. If you know it sooner, call
    /// [`Node::set_first`](crate::Node::set_first).
    OwnSeed,
    /// The time that you pass has stepped back by about this much, or one call passed a time this far ahead. The node
    /// counts on from the new time.
    ClockSteppedBack(Duration),
    /// Timers keep running late, and [`handle_timeout`](crate::Endpoint::handle_timeout) is called at about this interval.
    /// See [Time](crate::Endpoint#time). It is reported once.
    FixedRate(Duration),
    /// Timers run late, so the node counts as [CPU-starved](crate::Node::busy_since) and finds dead members slowly. Either
    /// the process lacks processor time, or the driver does not follow [`poll_timeout`](crate::Endpoint::poll_timeout).
    /// It is reported once.
    CpuStarved,
    /// A member's key-values exceed a limit of this node. A node that is joining does not become synced without them.
    /// [`Node::kept_out`](crate::Node::kept_out) lists all such members.
    KeptOut(KeptOut),
    /// The node has ignored a member because it knows [`max_nodes`](crate::Limits::max_nodes) already.
    TooManyNodes,
    /// The node has ignored a member whose name, host or `tls_name` exceeds
    /// [`max_name_bytes`](crate::DecodeLimits::max_name_bytes).
    NameTooLong,
    /// The node has refused to dial or hear an address, because it [has to stay](EndpointConfig::allow_plaintext) on loopback.
    OffLoopback,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Warning::Link(error) => error.fmt(f),
            Warning::Packet(rejected) => rejected.fmt(f),
            Warning::Seed(
                outcome @ (Outcome::Refused
                | Outcome::Unresolved
                | Outcome::Skipped
                | Outcome::TlsRefused
                | Outcome::KeyRefused),
            ) => {
                write!(f, "the connection to the seed has failed: {outcome}")
            }
            Warning::Seed(outcome) => write!(
                f,
                "the connection to the seed has failed: {outcome}; UDP alone cannot join, so check that this driver \
                 carries out Output::Connect, and that the seed is running and accepts connections"
            ),
            Warning::OwnSeed => f.write_str(
                "the seed leads back to this node; dial its other addresses, or call set_first if it has none",
            ),
            Warning::Misuse(problem) => f.write_str(problem),
            Warning::ClockSteppedBack(step) => {
                write!(f, "the time has stepped back by {step:.0?}; pass the time of one monotonic clock to all calls")
            }
            Warning::FixedRate(interval) => write!(
                f,
                "handle_timeout is called every {interval:.0?} and timers run late, so dead members are found slowly; \
                 call it at the time of poll_timeout, or set detect_lateness to false in the Config"
            ),
            Warning::CpuStarved => f.write_str(
                "timers run late, so dead members are found slowly; either this process lacks processor time, or its \
                 driver keeps an outdated timer and must ask poll_timeout again each time it has drained the outputs",
            ),
            Warning::KeptOut(kept_out) => write!(f, "{kept_out}; raise that limit, or have the members publish less"),
            Warning::TooManyNodes => f.write_str(
                "members are ignored, because their number exceeds this node's limits.max_nodes; raise that limit",
            ),
            Warning::NameTooLong => f.write_str(
                "a member is ignored, because its name, host or tls_name exceeds this node's \
                 limits.decode.max_name_bytes; raise that limit, or shorten the name",
            ),
            Warning::OffLoopback => write!(f, "an address off loopback is ignored: {STAYS_ON_LOOPBACK}"),
        }
    }
}
