//! A node together with its connections and keys: bytes in, bytes out.

mod connection;
mod io;
#[cfg_attr(not(feature = "key"), path = "endpoint/disabled.rs")]
mod key;
pub(crate) mod limits;
mod map;
mod plaintext;
mod polling;
pub(crate) mod test_network;

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, VecDeque};
use core::any::Any;
use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;

use litemap::LiteMap;
use rand_core::CryptoRng;

pub use io::{Channels, ConnectionId, EndpointConfig, Output, Warning};

use crate::basics::error::{ConfigError, within};
use crate::basics::identity::PeerIdentity;
use crate::basics::time::Instant;
use crate::config::Config;
use crate::config::reach::Reach;
use crate::exchange::{Outcome, Rejected, Transmit, Via};
use crate::node::{Carriers, Node, NodeIo};
use crate::pacer::{Bucket, Handshake};
use crate::transport::datagrams::{DATAGRAM_INTERVAL, Datagram};
use crate::transport::lease::Lease;
use crate::transport::link::Link;
use crate::wire::DecodeError;
use connection::{Connection, Context, Stage};
use key::Encryption;
use limits::LimitWarnings;
use map::EndpointMap;
use polling::{Polling, Starvation};
use test_network::TestRandom;

/// The datagrams of this much time may arrive at once, as after a stall.
const DATAGRAM_BURST: Duration = Duration::from_millis(100);

/// One member of a cluster, for any event loop: it takes the time and bytes, and says what to do with the sockets. The
/// [crate's documentation](crate) shows the loop.
///
/// An endpoint is a [`Node`] with its connections. It encrypts, frames, enforces all deadlines and
/// limits, keeps and reuses connections, and detects killed processes and its own lateness.
///
/// Calls that name a connection which has been closed do nothing, so late results of I/O need no special care.
///
/// # Time
///
/// Pass the time of one monotonic clock to all calls. If it steps back, the endpoint stands still for 2 s, then counts on
/// from the new time, and reports [`Warning::ClockSteppedBack`].
///
/// Any input or command may bring the next deadline forward, so set your timer anew each time that you have drained the
/// outputs. If timers run late, the node takes itself for CPU-starved, and reports [`Warning::CpuStarved`].
///
/// A loop that runs at a fixed rate, as in a game, serves the timers late. The node would take itself for CPU-starved, find
/// dead members later, and report [`Warning::FixedRate`]. In such a loop, turn off [`Config::detect_lateness`].
pub struct Endpoint {
    node: Node,
    encryption: Encryption,
    channels: Channels,
    max_datagram_bytes: usize,
    connections: LiteMap<ConnectionId, Connection>,
    /// The connections that may be able to take a step.
    ready: BTreeSet<ConnectionId>,
    /// The outputs about connections, and the warnings. All others wait in the node.
    outputs: VecDeque<Output>,
    polling: Polling,
    starvation: Starvation,
    limit_warnings: LimitWarnings,
    map: Option<Box<EndpointMap>>,
    datagrams_read: Bucket,
    datagrams_refused: u64,
}

impl Endpoint {
    /// Creates a member that knows only its seeds.
    ///
    /// `random` supplies the node's seed, every nonce and every ephemeral key. In production, pass the system's source:
    /// `rand_core::UnwrapErr(getrandom::SysRng)`, from getrandom 0.4 with its feature `sys_rng`. In a test,
    /// [`TestNetwork::random`](crate::TestNetwork::random) or another seeded generator makes the run repeat byte for byte.
    /// Using a seed twice with a real key breaks the encryption.
    ///
    /// # Errors
    /// Returns the first setting that is out of range. Addresses off loopback need keys, secured streams or
    /// [`allow_plaintext`](EndpointConfig::allow_plaintext), unless `random` is from a `TestNetwork`.
    pub fn new(
        mut config: EndpointConfig,
        now: Instant,
        random: impl CryptoRng + Send + 'static,
    ) -> Result<Endpoint, ConfigError> {
        within("max_datagram_bytes", config.max_datagram_bytes, EndpointConfig::DATAGRAM_BYTES)?;

        let reach = config.reach();
        config.node.reach = reach;
        // An endpoint that is meant for a test network stays confined until it is added to one.
        if !(&random as &dyn Any).is::<TestRandom>() {
            plaintext::check_addresses(&config.node)?;
        }

        let mut random: Box<dyn CryptoRng + Send> = Box::new(random);
        let mut seed = [0; 32];
        random.fill_bytes(&mut seed);
        let encryption = Encryption::new(random);
        let carriers = carriers(config.channels, config.max_datagram_bytes, &encryption);
        let mut node = Node::new(Config { reach: Reach::Anywhere, ..config.node }, carriers, now, seed)?;
        node.set_reach(reach);

        let endpoint = Endpoint {
            node,
            encryption,
            channels: config.channels,
            max_datagram_bytes: config.max_datagram_bytes,
            connections: LiteMap::new(),
            ready: BTreeSet::new(),
            outputs: VecDeque::new(),
            polling: Polling::default(),
            starvation: Starvation::default(),
            limit_warnings: LimitWarnings::default(),
            map: None,
            datagrams_read: Bucket::default(),
            datagrams_refused: 0,
        };
        #[cfg(feature = "key")]
        if let Some(keys) = config.keys {
            return endpoint.with_first_keys(now, keys);
        }
        Ok(endpoint)
    }

    // ---- inputs ----

    /// Runs the timers that are due. Call it at the time that [`Endpoint::poll_timeout`] returned; earlier calls do no
    /// harm. If sockets are ready too, read them first.
    ///
    /// A call that comes late tells the node that it is CPU-starved; see [`Config::detect_lateness`](crate::Config::detect_lateness).
    pub fn handle_timeout(&mut self, now: Instant) {
        let time = self.node.caller_clock_mut().observe_timer(now);
        if self.node.next_due().is_some_and(|due| due <= time) {
            self.node.handle_timeout(now);
        }
        if let Some(interval) = self.polling.note(time, self.node.stats().timers_late) {
            self.warn(Warning::FixedRate(interval));
        }
        self.outputs.extend(self.limit_warnings.check(&self.node, now));

        for (id, connection) in &self.connections {
            if connection.deadline().is_some_and(|due| due <= time) {
                self.ready.insert(*id);
            }
        }
        self.settle(now);
    }

    /// Handles a datagram, which it decrypts in place. Receive into a buffer of 65,536 bytes: the sender's
    /// `max_datagram_bytes` decides the size, not this node's.
    ///
    /// Datagrams beyond 10,000 a second, or 1,000 at once, are dropped unread. Peers then turn to connections.
    pub fn handle_datagram(&mut self, now: Instant, from: SocketAddr, datagram: &mut [u8]) {
        if self.channels == Channels::StreamsAndDatagrams
            && self.admit_datagram(now)
            && let Some(payload) = self.encryption.open(self.node.config(), datagram)
        {
            let from = canonical(from);
            if let Some(rejected @ Rejected::Malformed(DecodeError::TooLong { .. })) =
                self.node.handle_datagram(now, from, payload)
            {
                self.outputs.push_back(Output::Warning { peer: from.into(), reason: Warning::Packet(rejected) });
            }
            self.settle(now);
        } else {
            self.datagrams_refused += 1;
        }
    }

    /// Registers a connection that a peer has opened; start reading from it. Returns `None` if a limit is reached, or
    /// if the peer is off loopback and [may not be](EndpointConfig::allow_plaintext). Drop the connection then.
    #[must_use]
    pub fn accept(&mut self, now: Instant, from: SocketAddr) -> Option<ConnectionId> {
        let from = canonical(from);
        let exchange = self.node.accept(now, from.ip())?;
        let id = ConnectionId::of(exchange);
        let link = Link::accepted(self.node.config().limits.decode.max_packet_bytes);
        self.connections.insert(id, Connection::new(Via::Accepted(exchange), from.into(), link));
        self.handle_connected(now, id);
        Some(id)
    }

    /// Reports that an [`Output::Connect`] has succeeded; start reading from the connection. Further calls do nothing.
    pub fn handle_connected(&mut self, now: Instant, connection: ConnectionId) {
        let has_handshake = self.carriers().handshake != Handshake::None;
        let is_secured = self.channels == Channels::SecuredStreams;
        self.update(now, connection, |connection, cx, encryption| {
            if connection.stage != Stage::Connecting {
                return;
            }
            if has_handshake && let Via::Dialled(exchange) = connection.via() {
                cx.node.handle_established(now, exchange);
            }
            if is_secured {
                connection.stage = Stage::Securing;
            } else {
                begin(connection, cx, encryption);
            }
        });
    }

    /// With [`Channels::SecuredStreams`], reports that your own handshake is complete, and what it proves about the peer.
    /// Call it once, after [`Endpoint::accept`] or [`Endpoint::handle_connected`]. From then on, pass the decrypted bytes
    /// to [`Endpoint::handle_read`].
    ///
    /// With other channels, or with [`PeerIdentity::Plaintext`], the connection is closed with a [`Warning::Misuse`].
    pub fn handle_secured(&mut self, now: Instant, connection: ConnectionId, identity: PeerIdentity) {
        self.update(now, connection, |connection, cx, encryption| {
            if connection.stage != Stage::Securing {
                connection.misuse(
                    cx,
                    "handle_secured needs SecuredStreams, and comes once, after accept or handle_connected",
                );
            } else if identity == PeerIdentity::Plaintext {
                connection.misuse(
                    cx,
                    "a secured stream is not Plaintext; pass Anonymous to admit a peer without a certificate",
                );
            } else {
                connection.identity = identity;
                begin(connection, cx, encryption);
            }
        });
    }

    /// Handles the result of one read, of any size. As with `read`, **no bytes mean the end of the stream**; stop reading
    /// then. Until then, always keep reading, without a timeout: a connection may be idle for minutes, and its end
    /// reveals a killed process.
    pub fn handle_read(&mut self, now: Instant, connection: ConnectionId, bytes: &[u8]) {
        self.update(now, connection, |connection, cx, _| connection.read(cx, bytes));
    }

    /// Reports that all bytes of an [`Output::Write`] are written. The connection makes no progress until then.
    pub fn handle_written(&mut self, now: Instant, connection: ConnectionId) {
        self.update(now, connection, |connection, _, _| connection.is_writing = false);
    }

    /// Reports that connecting, reading or writing has failed. [`Output::Close`] follows.
    ///
    /// With std, `Outcome::from_io_error` gives the `outcome`. Otherwise, pass [`Outcome::Refused`] only if the peer's host
    /// has refused the connection, because that counts as evidence of a killed process. Pass [`Outcome::Cancelled`] to
    /// close a connection for a reason of your own, such as an expired certificate.
    pub fn handle_failed(&mut self, now: Instant, connection: ConnectionId, outcome: Outcome) {
        self.update(now, connection, |connection, cx, _| connection.break_off(cx, outcome));
    }

    // ---- outputs ----

    /// Returns the next thing to do. After any input or command, call it until it returns `None` before you wait. You may
    /// pass inputs between two calls.
    pub fn poll_output(&mut self, now: Instant) -> Option<Output> {
        loop {
            if let Some(output) = self.poll_node(now) {
                return Some(output);
            }
            let map = self.map.as_mut()?;
            if !map.advance(&mut self.node, now) {
                return map.poll_output();
            }
        }
    }

    fn poll_node(&mut self, now: Instant) -> Option<Output> {
        self.settle(now);
        if let Some(step) = self.node.caller_clock_mut().take_step() {
            self.starvation.note_clock_step(self.node.caller_clock().latest());
            self.warn(Warning::ClockSteppedBack(step));
        }
        if self
            .starvation
            .note(self.node.last_input(), self.node.knowledge().health.status(self.node.last_input()).busy_since())
        {
            self.warn(Warning::CpuStarved);
        }

        if let Some(Datagram { to, payload }) = self.node.poll_datagram() {
            return Some(Output::Datagram { to, bytes: self.encryption.seal(self.node.config(), payload) });
        }
        while let Some(output) = self.outputs.pop_front() {
            if !self.limit_warnings.repeats(&self.node, &output) {
                return Some(output);
            }
        }
        if let Some(event) = self.node.poll_event() {
            if let Some(map) = &mut self.map {
                map.handle_event(&mut self.node, now, &event);
            }
            return Some(Output::Event(event));
        }

        loop {
            let response = self.node.poll_response()?;
            if !self.map.as_mut().is_some_and(|map| map.take_response(&response)) {
                return Some(Output::Response(response));
            }
        }
    }

    /// When to call [`Endpoint::handle_timeout`] next. Ask again each time that you have drained the outputs.
    ///
    /// The time has a resolution of nanoseconds. **Round it up** for a coarser timer or clock. A virtual clock that is set
    /// to the millisecond before it would never reach it.
    ///
    /// ```
    /// # fn wait(endpoint: &tidings_core::Endpoint) {
    /// let wake_at_millis = endpoint.poll_timeout().as_nanos().div_ceil(1_000_000);
    /// # }
    /// ```
    #[must_use]
    pub fn poll_timeout(&self) -> Instant {
        let of_connections = self.connections.values().filter_map(Connection::deadline);
        let of_map = self.map.as_ref().map(|map| map.poll_timeout());
        let deadline = of_connections.chain(self.node.next_due()).chain(of_map).min();
        self.node.caller_clock().timer_for(deadline.unwrap_or(Instant::FAR_FUTURE))
    }

    // ---- the node ----

    /// The node, for reading members, key-values and counters.
    #[must_use]
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// The node, for commands such as [`set`](Node::set), [`send`](Node::send), [`receive`](Node::receive) and
    /// [`leave`](Node::leave). Drain [`Endpoint::poll_output`] afterwards.
    ///
    /// With an encryption key, the key-value `cluster.key` belongs to the endpoint: setting or deleting it returns
    /// `Ok`, and changes nothing. With the [shared map](Endpoint::enable_shared_map), writes of its keys are refused.
    pub fn node_mut(&mut self) -> &mut Node {
        &mut self.node
    }

    /// The number of datagrams that were dropped because no key decrypts them, too many came, or datagrams are off.
    #[must_use]
    pub fn datagrams_refused(&self) -> u64 {
        self.datagrams_refused
    }

    // ---- wiring ----

    /// Counts a datagram against the rate limit, and returns whether it may be read.
    fn admit_datagram(&mut self, now: Instant) -> bool {
        self.node.caller_clock_mut().observe(now);
        let now = self.node.caller_clock().latest();
        let is_admitted = self.datagrams_read.opens_at(DATAGRAM_BURST) <= now;
        if is_admitted {
            self.datagrams_read.add(now, DATAGRAM_INTERVAL, DATAGRAM_BURST + DATAGRAM_INTERVAL);
        }
        is_admitted
    }

    /// Queues a warning that concerns no peer.
    fn warn(&mut self, reason: Warning) {
        self.outputs.push_back(Output::Warning { peer: self.node.id().gossip_advertise_addr().clone(), reason });
    }

    fn carriers(&self) -> Carriers {
        carriers(self.channels, self.max_datagram_bytes, &self.encryption)
    }

    /// Applies an input to a connection, unless the connection is closed.
    fn update(
        &mut self,
        now: Instant,
        id: ConnectionId,
        input: impl FnOnce(&mut Connection, &mut Context<'_>, &mut Encryption),
    ) {
        // A command may have made the node give up the connection.
        self.settle(now);
        if let Some(connection) = self.connections.get_mut(&id) {
            input(
                connection,
                &mut Context { now, node: &mut self.node, outputs: &mut self.outputs },
                &mut self.encryption,
            );
            self.ready.insert(id);
            self.settle(now);
        }
    }

    /// Lets the node and the connections act on each other until neither has more to do.
    fn settle(&mut self, now: Instant) {
        loop {
            if let Some(map) = &mut self.map {
                map.read_messages(&mut self.node, now);
            }

            // These records are for logs, which an endpoint does not keep. Unread, they would fill the node's queue.
            while self.node.poll_carried().is_some() {}

            while let Some(transmit) = self.node.poll_transmit() {
                self.dial(transmit);
            }

            while let Some(abort) = self.node.poll_abort() {
                let id = ConnectionId::of(abort.exchange);
                if let Some(connection) = self.connections.get_mut(&id) {
                    connection
                        .abort(&mut Context { now, node: &mut self.node, outputs: &mut self.outputs }, abort.deadline);
                }
                self.remove(id);
            }

            let Some(id) = self.ready.pop_first() else { return };
            let Some(connection) = self.connections.get_mut(&id) else { continue };
            if connection.step(&mut Context { now, node: &mut self.node, outputs: &mut self.outputs }) {
                self.ready.insert(id);
            } else if connection.stage == Stage::Closed {
                self.remove(id);
            }
        }
    }

    /// Opens an exchange on its kept connection, or on a new one.
    fn dial(&mut self, Transmit { exchange, to, tls_name, packet, .. }: Transmit) {
        let id = ConnectionId::of(exchange);
        if let Some(kept) = self.connections.get_mut(&id) {
            kept.opening = Some(packet);
            self.ready.insert(id);
            return;
        }
        debug_assert!(!self.node.is_kept(exchange), "the node has been told of every connection that was closed");
        let link = Link::dialled(self.node.config().limits.decode.max_packet_bytes);
        let mut connection = Connection::new(Via::Dialled(exchange), to.clone(), link);
        connection.opening = Some(packet);
        self.connections.insert(id, connection);
        self.outputs.push_back(Output::Connect { connection: id, to, tls_name });
    }

    fn remove(&mut self, connection: ConnectionId) {
        if self.connections.remove(&connection).is_some() {
            self.outputs.push_back(Output::Close { connection });
        }
    }
}

/// Returns what a connection costs and what a datagram holds. Both depend on the keys.
fn carriers(channels: Channels, max_datagram_bytes: usize, encryption: &Encryption) -> Carriers {
    let has_datagrams = channels == Channels::StreamsAndDatagrams;
    Carriers {
        handshake: if channels == Channels::SecuredStreams { Handshake::Tls } else { encryption.handshake() },
        max_datagram_bytes: if has_datagrams { max_datagram_bytes - encryption.datagram_overhead() } else { 0 },
    }
}

/// Starts the link, with the keys of this moment. A dial that fails thus costs no cryptography.
fn begin(connection: &mut Connection, cx: &Context<'_>, encryption: &mut Encryption) {
    encryption.protect(cx.node.config(), &mut connection.link);
    connection.lease = Lease::default();
    connection.stage = Stage::Open;
}

/// On a socket of both IP versions, an IPv4 peer has a mapped address. Returns the real one.
fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint")
            .field("id", self.node.id())
            .field("channels", &self.channels)
            .field("connections", &self.connections.len())
            .finish_non_exhaustive()
    }
}
