//! The simulated world: hosts, links, a clock and the queue of events.

mod clock;
mod connection;
mod costs;
mod datagram;
mod event;
mod exchange;
pub(crate) mod forgery;
pub(crate) mod host;
mod introduce;
mod late_openings;
mod listeners;
mod machine;
mod middlebox;
mod processor;
mod protection;
mod record;
mod refusal;
pub(crate) mod stranger;
mod tcp;
#[cfg(test)]
mod tests;
pub(crate) mod trace;
mod user;
mod work;

use std::collections::BTreeMap;
use std::fmt;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use tidings_core::internal::{NodeIo, Transmit};
use tidings_core::wire::aiocluster::NodeDigest;
use tidings_core::{Address, EndpointConfig, Event, Instant, Node, NodeId, Outcome, Response, invariants};

use self::connection::{Connections, Dial};
use self::event::SimEvent;
use self::host::{Host, Middlebox, Process, Program};
use self::late_openings::LateOpenings;
use self::processor::Processor;
use self::stranger::Actor;
use self::trace::{Note, Trace};
use crate::net::queue::Queue;
use crate::net::{LinkConfig, Network, Side};
use crate::random::Random;

pub(crate) use datagram::Post;
pub use introduce::Introduction;
use listeners::Listeners;
pub use listeners::Listens;
pub(crate) use tcp::Tcp;
pub use work::QuotaId;

/// A stall under a quota that lasts longer than this counts as a pause of the process.
const PAUSE: Duration = Duration::from_secs(1);

/// The total traffic on all links, without length prefixes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The number of packets sent, including lost ones.
    pub packets: u64,
    /// The number of bytes sent.
    pub bytes: u64,
    /// The size of the largest packet in bytes.
    pub max_packet_bytes: u64,
}

/// The largest datagram payload that still fits in the default size after encryption.
const MAX_DATAGRAM_BYTES: usize = EndpointConfig::DEFAULT_DATAGRAM_BYTES - protection::KEY_DATAGRAM_OVERHEAD;

/// Several [`Node`]s on separate hosts, with links between them and a virtual clock.
///
/// Add nodes, let time pass with [`World::step`] or [`World::run_until`], and inject faults. The same seed and the
/// same calls always produce the same [`World::trace_hash`], on any machine.
///
/// ```
/// use std::time::Duration;
/// use tidings_core::{Config, Instant, NodeId};
/// use tidings_sim::{LinkConfig, World, address};
///
/// let mut world = World::new(7, LinkConfig::default());
/// for index in 0..3 {
///     let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
///     config.seeds = vec![address(0)];
///     world.add(config)?;
/// }
/// world.run_until(Instant::from_secs(10));
/// assert!((0..3).all(|index| world.node(index).is_some_and(|node| node.live_nodes().len() == 3)));
///
/// world.crash(2);
/// world.run_until(Instant::from_secs(60));
/// assert_eq!(world.node(0).map(|node| node.live_nodes().len()), Some(2));
/// # Ok::<(), tidings_core::ConfigError>(())
/// ```
pub struct World {
    now: Instant,
    hosts: Vec<Host>,
    listeners: Listeners,
    network: Network,
    connections: Connections,
    queue: Queue<SimEvent>,
    random: Random,
    trace: Trace,
    traffic: Traffic,
    news: Vec<(usize, Event)>,
    responses: Vec<(usize, Response)>,
    /// The first violation of the limit on work per packet.
    too_dear: Option<invariants::Violation>,
    max_datagram_bytes: usize,
    middleboxes: BTreeMap<usize, Middlebox>,
    nat_dropped_at: Option<Instant>,
    /// Whether hosts have processors and TCP; see [`World::use_realistic_hosts`].
    is_realistic: bool,
    has_key: bool,
    pub(crate) late_openings: LateOpenings,
    processors: Vec<Processor>,
    /// The node whose user got the processor in the last step.
    user: Option<usize>,
}

/// The address of the node with this index.
#[must_use]
pub fn address(index: usize) -> Address {
    Address::new(ip(index).to_string(), 7000)
}

fn ip(index: usize) -> IpAddr {
    let [.., high, middle, low] = (index as u64 + 1).to_be_bytes();
    IpAddr::V4(Ipv4Addr::new(10, high, middle, low))
}

impl World {
    /// Creates an empty world. `links` applies to every link; use [`World::network`] to change it later.
    #[must_use]
    pub fn new(seed: u64, links: LinkConfig) -> World {
        let mut random = Random::from_seed(seed);
        World {
            now: Instant::ZERO,
            hosts: Vec::new(),
            listeners: Listeners::default(),
            network: Network::new(links, random.fork()),
            connections: Connections::default(),
            queue: Queue::default(),
            random,
            trace: Trace::new(),
            traffic: Traffic::default(),
            news: Vec::new(),
            responses: Vec::new(),
            too_dear: None,
            max_datagram_bytes: MAX_DATAGRAM_BYTES,
            middleboxes: BTreeMap::new(),
            nat_dropped_at: None,
            is_realistic: false,
            has_key: false,
            late_openings: LateOpenings::default(),
            processors: Vec::new(),
            user: None,
        }
    }

    /// Writes a line for everything that happens from now on. This does not affect the run.
    pub(crate) fn write_trace_to(&mut self, sink: Box<dyn Write + Send>) {
        self.trace.write_to(sink);
    }

    // ---- state ----

    /// The current time of the world.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.now
    }

    /// The number of hosts so far, including those that are gone. Their indexes start at 0.
    #[must_use]
    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    /// Whether there are no hosts.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }

    /// The node with this index, if its process is running or paused.
    #[must_use]
    pub fn node(&self, index: usize) -> Option<&Node> {
        let host = self.hosts.get(index)?;
        host.node().map(|node| &**node).filter(|_| matches!(host.process, Process::Running | Process::Paused))
    }

    /// The node with this index in its current state, or in its last state if its process has ended.
    #[must_use]
    #[doc(hidden)]
    pub fn last_node(&self, index: usize) -> Option<&Node> {
        self.hosts.get(index)?.node().map(|node| &**node)
    }

    /// The state of the process with this index.
    #[must_use]
    pub fn process(&self, index: usize) -> Option<Process> {
        self.hosts.get(index).map(|host| host.process)
    }

    /// The indexes of the running nodes.
    pub fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.hosts.len()).filter(|index| self.hosts[*index].is_running() && self.hosts[*index].node().is_some())
    }

    /// The last digest entry that a stranger received about a node, or `None` if there is none or the host is not a
    /// stranger.
    #[must_use]
    #[doc(hidden)]
    pub fn heard(&self, stranger: usize, node: &NodeId) -> Option<&NodeDigest> {
        self.hosts.get(stranger)?.stranger()?.heard(node)
    }

    /// The number of a node's keys that a stranger has accepted; see [`Holding::Taken`](stranger::Holding).
    #[must_use]
    #[doc(hidden)]
    pub fn keys_taken(&self, stranger: usize, node: &NodeId) -> usize {
        let stranger = self.hosts.get(stranger).and_then(Host::stranger);
        stranger.and_then(|stranger| stranger.taken(node)).map_or(0, |taken| taken.keys.len())
    }

    /// The number of digests and deltas in which a stranger has lied.
    #[must_use]
    #[doc(hidden)]
    pub fn lies_told(&self, stranger: usize) -> u64 {
        self.hosts.get(stranger).and_then(Host::stranger).map_or(0, Actor::lies_told)
    }

    /// The time on the node's own clock.
    #[must_use]
    pub fn local_now(&self, index: usize) -> Instant {
        self.hosts.get(index).map_or(self.now, |host| host.clock.read(self.now))
    }

    /// Returns when a node's process last resumed after a pause.
    pub(crate) fn resumed_at(&self, index: usize) -> Instant {
        self.hosts.get(index).map_or(Instant::ZERO, |host| host.resumed_at)
    }

    /// The links.
    pub fn network(&mut self) -> &mut Network {
        &mut self.network
    }

    /// The total traffic on all links so far.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        self.traffic
    }

    /// The number of bytes that a host has sent so far.
    #[must_use]
    pub fn bytes_sent(&self, index: usize) -> u64 {
        self.hosts.get(index).map_or(0, |host| host.bytes_sent)
    }

    /// The number of bytes that a host has put on the wire so far, with the headers of IP, UDP and TCP, handshakes and
    /// encryption. Meant for [realistic hosts](World::use_realistic_hosts).
    #[must_use]
    #[doc(hidden)]
    pub fn wire_bytes(&self, index: usize) -> u64 {
        self.hosts.get(index).map_or(0, |host| host.spent.wire_bytes)
    }

    /// A hash of everything that has happened: every step of every node, with all packets, and what the nodes
    /// show in their snapshots and counters.
    #[must_use]
    pub fn trace_hash(&self) -> u64 {
        self.trace.hash()
    }

    /// Adds a node's counters to the trace hash, and its snapshot too if `with_members`.
    pub(crate) fn note_view(&mut self, index: usize, with_members: bool) {
        let now = self.local_now(index);
        let Some(node) = self.hosts.get(index).and_then(Host::node) else { return };
        self.trace.note(self.now, index, Note::Shows { what: node.stats() });
        if with_members {
            self.trace.note(self.now, index, Note::Shows { what: &node.snapshot(now) });
        }
    }

    /// Returns the first violation of the limit on work per packet, if any.
    pub(crate) fn too_dear(&self) -> Option<&invariants::Violation> {
        self.too_dear.as_ref()
    }

    /// The number of connections that are open on at least one side.
    #[must_use]
    #[doc(hidden)]
    pub fn connections(&self) -> usize {
        self.connections.len()
    }

    /// Takes all events that the nodes have emitted since the last call, in order.
    pub fn take_events(&mut self) -> Vec<(usize, Event)> {
        std::mem::take(&mut self.news)
    }

    // ---- time ----

    /// Processes the next event, unless it is later than `until`, and returns the node that it affected. Returns
    /// `None` once the time has reached `until`.
    pub fn step(&mut self, until: Instant) -> Option<usize> {
        while let Some((at, event)) = self.queue.pop(until) {
            self.now = self.now.max(at);
            if let Some(node) = self.happen(event) {
                return Some(node);
            }
        }
        self.now = self.now.max(until);
        None
    }

    /// Processes all events up to `until`.
    pub fn run_until(&mut self, until: Instant) {
        while self.step(until).is_some() {}
    }

    // ---- events ----

    /// Dispatches an event. Returns the node that handled it, or `None` if no process did.
    fn happen(&mut self, event: SimEvent) -> Option<usize> {
        let node = match event {
            SimEvent::Timer { node, .. } | SimEvent::User(node) => node,
            SimEvent::Connect(id) => return self.reach_host(id),
            SimEvent::Work(processor) => return self.work(processor),
            SimEvent::Tcp { connection, side, event } => return self.tcp(connection, side, event).and(None),
            SimEvent::Idle { connection, since } => {
                self.cut_idle(connection, since);
                return None;
            }
            SimEvent::Accept(id) => self.connections.get_mut(id)?.end(Side::Acceptor).node,
            SimEvent::Connected(id) | SimEvent::Refused(id) => self.connections.get_mut(id)?.end(Side::Dialler).node,
            SimEvent::Packet(ref arrival) => arrival.node,
            SimEvent::Datagram(ref post) => post.node,
            SimEvent::PeerClosed { connection, side }
            | SimEvent::GivenUp { connection, side }
            | SimEvent::Handshake { connection, side } => self.connections.get_mut(connection)?.end(side).node,
        };
        let host = self.hosts.get_mut(node)?;
        match host.process {
            Process::Crashed | Process::Gone => {}
            _ if self.is_realistic => self.hand_over(node, event),
            Process::Paused => host.backlog.push_back(event),
            Process::Running => return self.handle(node, event),
        }
        None
    }

    /// Makes a running process handle an input. Returns `node`, unless the input was stale.
    fn handle(&mut self, node: usize, event: SimEvent) -> Option<usize> {
        // Any input can be the first after a stall, and it moves the overdue timer.
        let host = &mut self.hosts[node];
        if self.is_realistic && host.armed.is_some_and(|due| self.now > due + PAUSE) {
            host.resumed_at = self.now;
        }
        let has_happened = match event {
            SimEvent::Timer { setting, .. } => self.wake(node, setting),
            SimEvent::Connect(_) | SimEvent::Work(_) | SimEvent::Tcp { .. } | SimEvent::Idle { .. } => None,
            SimEvent::User(_) => {
                self.user = Some(node);
                self.spend(node, costs::CALL);
                Some(())
            }
            SimEvent::Connected(id) if self.shakes_hands(node) => self.greet(id),
            SimEvent::Handshake { connection, side } => self.read_handshake(connection, side),
            SimEvent::Accept(id) => self.accept(id),
            SimEvent::Connected(id) => self.connected(id),
            SimEvent::Refused(id) => self.close(id, Side::Dialler, Outcome::Refused),
            SimEvent::Packet(arrival) => self.receive_packet(&arrival),
            SimEvent::Datagram(post) => self.receive_datagram(&post),
            SimEvent::PeerClosed { connection, side } => self.close(connection, side, Outcome::Failed),
            SimEvent::GivenUp { connection, side } => self.close(connection, side, Outcome::TimedOut),
        };
        has_happened.map(|()| {
            self.drain(node);
            node
        })
    }

    fn wake(&mut self, node: usize, setting: u64) -> Option<()> {
        let host = &mut self.hosts[node];
        if host.setting != setting {
            return None;
        }
        host.armed = None;
        self.trace.note(self.now, node, Note::Timer);
        let now = host.clock.read(self.now);
        match &mut host.program {
            Program::Node(node) => node.handle_timeout(now),
            Program::Stranger(stranger) => {
                if let Some((to, syn)) = stranger.handle_timeout(now) {
                    self.open(node, &to, Dial { exchange: None, syn, expects: None });
                }
            }
            Program::Nothing => {}
        }
        self.spend(node, costs::CALL);
        Some(())
    }

    /// Sends a node's pending packets, collects its events and responses, and sets its timer.
    fn drain(&mut self, index: usize) {
        while let Some(transmit) = self.hosts[index].node_mut().and_then(|node| node.poll_transmit()) {
            let Transmit { exchange, to, tls_name, packet, .. } = transmit;
            if self.hosts[index].node().is_some_and(|node| node.is_kept(exchange)) {
                self.reuse(index, exchange, packet);
            } else {
                self.open(index, &to, Dial { exchange: Some(exchange), syn: packet, expects: tls_name });
            }
        }
        while let Some(datagram) = self.hosts[index].node_mut().and_then(|node| node.poll_datagram()) {
            self.post(index, datagram.to, datagram.payload);
        }
        while let Some(abort) = self.hosts[index].node_mut().and_then(|node| node.poll_abort()) {
            self.abort(index, abort.exchange);
        }
        while let Some(event) = self.hosts[index].node_mut().and_then(|node| node.poll_event()) {
            self.trace.note(self.now, index, Note::Told { event: &event.kind });
            self.news.push((index, event));
        }
        while let Some(response) = self.hosts[index].node_mut().and_then(|node| node.poll_response()) {
            self.trace.note(self.now, index, Note::Responded { response: &response });
            self.responses.push((index, response));
        }
        self.arm(index);
    }

    /// Dials the host that is reached at `to`.
    fn open(&mut self, from: usize, to: &Address, dial: Dial) {
        match self.listeners.at(to, &mut self.random).filter(|to| *to < self.hosts.len()) {
            Some(to) => self.dial(from, to, dial),
            // No host has the address. Only a host can refuse, and a refusal is evidence of a killed process.
            None => {
                let outcome = if to.to_socket_addr().is_some() { Outcome::Unreachable } else { Outcome::Unresolved };
                let host = &mut self.hosts[from];
                let now = host.clock.read(self.now);
                if let (Some(node), Some(exchange)) = (host.node_mut(), dial.exchange) {
                    node.handle_closed(now, exchange, outcome);
                }
            }
        }
    }

    fn arm(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        if !host.is_running() {
            return;
        }
        let deadline = match &host.program {
            Program::Node(node) => node.poll_timeout(),
            Program::Stranger(stranger) => stranger.poll_timeout(),
            Program::Nothing => None,
        };
        let deadline = deadline.map(|local| host.clock.when(local).max(self.now) + host.timers_late_by);
        if deadline != host.armed {
            host.armed = deadline;
            host.setting += 1;
            if let Some(at) = deadline {
                self.queue.push(at, SimEvent::Timer { node: index, setting: host.setting });
            }
        }
    }
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (now, hosts, hash) = (self.now, self.hosts.len(), self.trace_hash());
        write!(f, "World {{ now: {now:?}, hosts: {hosts}, trace_hash: {hash:016x} }}")
    }
}
