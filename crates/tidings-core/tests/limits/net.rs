//! A driver and a network for endpoints, which measure each endpoint's heap. `TestNetwork` cannot, because its
//! endpoints free each other's packets.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use allocation_counter::{measure, opt_out};
use chacha20::ChaCha8Rng;
use tidings_core::rand_core::SeedableRng;
use tidings_core::{
    Config, ConnectionId, Endpoint, EndpointConfig, Instant, Keys, Lifetime, Limit, Node, NodeId, Outcome, Output,
    Recipient, Warning,
};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
const LATENCY: Duration = Duration::from_millis(2);
/// The most bytes of one read, as of one TCP segment.
const SEGMENT: usize = 1_200;

fn address(host: usize) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, u8::try_from(host + 1).unwrap()], 7000))
}

/// Returns the settings of a member whose seed is host 0.
pub(crate) fn named(host: usize, name: &str) -> EndpointConfig {
    let mut config = EndpointConfig::new(Config::new(NodeId::new(name, 1, address(host).into())));
    config.node.seeds = vec![address(0).into()];
    config.allow_plaintext = true;
    config
}

pub(crate) fn usual(host: usize) -> EndpointConfig {
    named(host, &format!("n{host}"))
}

/// Returns the settings of a member with the smallest packets.
pub(crate) fn small(host: usize) -> EndpointConfig {
    let mut config = usual(host);
    config.node.max_payload_size = 4_096;
    config.node.limits.decode.max_packet_bytes = 8_192;
    config
}

enum Arrival {
    Datagram(usize, Vec<u8>),
    /// This host's dial reaches that one.
    Dial(ConnectionId, usize),
    Read(ConnectionId, Vec<u8>),
    Written(ConnectionId),
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Reach {
    Full,
    /// Only answers arrive, as behind a NAT.
    Outbound,
    /// No packet arrives or leaves.
    None,
}

pub(crate) struct Host {
    endpoint: Endpoint,
    /// The peer's socket, for each connection whose peer has one.
    sockets: BTreeMap<ConnectionId, Option<(usize, ConnectionId)>>,
    timer: Instant,
    heap: i64,
    /// The driver's mistake of setting its timer only after it has fired.
    pub(crate) keeps_timer: bool,
    pub(crate) reach: Reach,
    pub(crate) peak_heap: usize,
    pub(crate) most_connections: usize,
    pub(crate) warnings: Vec<Warning>,
    /// The length of each write of a peer to this host, with framing and encryption.
    pub(crate) writes: Vec<usize>,
}

impl Host {
    pub(crate) fn node(&self) -> &Node {
        self.endpoint.node()
    }

    /// Returns how many key-values of the member `owner` this host holds, without `cluster.key`.
    pub(crate) fn keys_of(&self, owner: &Host) -> usize {
        let state = self.node().node_state(owner.node().id());
        state.map_or(0, |state| state.iter().filter(|(key, _)| *key != "cluster.key").count())
    }

    /// Returns the owner and the limit of the only warning.
    #[track_caller]
    pub(crate) fn kept_out(&self) -> (&str, Limit) {
        let [Warning::KeptOut(kept_out)] = &self.warnings[..] else { panic!("{:?}", self.warnings) };
        (kept_out.owner.name(), kept_out.limit)
    }

    /// Returns how many frames have exceeded this host's limit.
    pub(crate) fn rejected_frames(&self) -> usize {
        self.writes.iter().filter(|len| **len > self.node().config().limits.decode.max_packet_bytes).count()
    }

    pub(crate) fn heap(&self) -> usize {
        self.heap.try_into().unwrap()
    }

    fn measure(&mut self, call: impl FnOnce(&mut Endpoint)) {
        let used = measure(|| call(&mut self.endpoint));
        self.peak_heap = self.peak_heap.max(self.heap() + usize::try_from(used.bytes_max).unwrap());
        self.heap += used.bytes_current;
    }
}

pub(crate) struct Net {
    seed: u64,
    keys: Option<Keys>,
    /// Always a whole millisecond.
    pub(crate) now: Instant,
    pub(crate) hosts: Vec<Host>,
    /// In the order of arrival, with the receiving host.
    flights: VecDeque<(Instant, usize, Arrival)>,
    /// The bytes of all datagrams and writes.
    pub(crate) traffic: usize,
}

impl Net {
    pub(crate) fn new(seed: u64) -> Net {
        Net { seed, keys: None, now: Instant::ZERO, hosts: Vec::new(), flights: VecDeque::new(), traffic: 0 }
    }

    /// Returns a network whose members have a key. That makes an unoptimised test much slower.
    pub(crate) fn encrypted(seed: u64) -> Net {
        Net { keys: Some(format!("{:064}", 1).parse().unwrap()), ..Net::new(seed) }
    }

    pub(crate) fn add(&mut self, mut config: EndpointConfig) {
        config.keys.clone_from(&self.keys);
        let random = ChaCha8Rng::seed_from_u64(self.seed << 8 | self.hosts.len() as u64);
        let mut endpoint = None;
        let heap = measure(|| endpoint = Some(Endpoint::new(config.clone(), self.now, random).unwrap())).bytes_current;
        self.hosts.push(Host {
            endpoint: endpoint.unwrap(),
            sockets: BTreeMap::new(),
            timer: self.now,
            heap: heap + i64::try_from(size_of::<Endpoint>()).unwrap(),
            keeps_timer: false,
            reach: Reach::Full,
            peak_heap: 0,
            most_connections: 0,
            warnings: Vec::new(),
            writes: Vec::new(),
        });
    }

    pub(crate) fn command(&mut self, host: usize, command: impl FnOnce(&mut Node, Instant)) {
        self.call(host, |endpoint, now| command(endpoint.node_mut(), now));
    }

    pub(crate) fn set(&mut self, host: usize, key: &str, len: usize) {
        let value = "v".repeat(len);
        self.command(host, |node, now| _ = node.set(now, key, &value, Lifetime::Forever).unwrap());
    }

    /// Sets `count` values of `len` bytes.
    pub(crate) fn fill(&mut self, host: usize, count: usize, len: usize) {
        (0..count).for_each(|key| self.set(host, &format!("key{key}"), len));
    }

    pub(crate) fn run_for(&mut self, time: Duration) {
        self.run_until(time, |_| false);
    }

    /// Returns how long it took until `is_met`, or `None` if that was not within `limit`.
    pub(crate) fn run_until(&mut self, limit: Duration, is_met: impl Fn(&Net) -> bool) -> Option<Duration> {
        let start = self.now;
        while !is_met(self) {
            let (timer, host) = self.hosts.iter().zip(0..).map(|(it, host)| (it.timer, host)).min().unwrap();
            let next = self.flights.front().map_or(timer, |(at, ..)| timer.min(*at));
            self.now = next.clamp(self.now, start + limit);
            if next > self.now {
                return None;
            }

            if next < timer || self.flights.front().is_some_and(|(at, ..)| *at == timer) {
                let (_, host, arrival) = self.flights.pop_front().unwrap();
                self.deliver(host, arrival);
            } else {
                self.hosts[host].timer = Instant::FAR_FUTURE;
                self.call(host, Endpoint::handle_timeout);
            }
        }
        Some(self.now.saturating_duration_since(start))
    }

    /// Gives an endpoint an input, carries out its outputs, and sets its timer.
    fn call(&mut self, host: usize, input: impl FnOnce(&mut Endpoint, Instant)) {
        let now = self.now;
        let mut outputs = Vec::new();
        self.hosts[host].measure(|endpoint| {
            input(endpoint, now);
            // A driver holds the bytes of all connections while it writes them.
            let mut writes = Vec::new();
            while let Some(output) = endpoint.poll_output(now) {
                opt_out(|| outputs.extend(detach(&output)));
                writes.extend(matches!(output, Output::Write { .. }).then_some(output));
            }
        });
        outputs.into_iter().for_each(|output| self.carry_out(host, output));

        let host = &mut self.hosts[host];
        host.most_connections = host.most_connections.max(host.sockets.len());
        if !host.keeps_timer || host.timer == Instant::FAR_FUTURE {
            host.timer = Instant::from_nanos(host.endpoint.poll_timeout().as_nanos().next_multiple_of(1_000_000));
        }
    }

    fn carry_out(&mut self, host: usize, output: Detached) {
        match output {
            Detached::Datagram { to, is_answer, bytes } => {
                self.traffic += bytes.len();
                if let Some(peer) = self.route(host, to, is_answer) {
                    self.send(peer, Arrival::Datagram(host, bytes));
                }
            }
            Detached::Connect(id, to) => {
                self.hosts[host].sockets.insert(id, None);
                if let Some(peer) = self.route(host, to, false) {
                    self.send(host, Arrival::Dial(id, peer));
                }
            }
            Detached::Write(id, bytes) => {
                self.traffic += bytes.len();
                self.flights.push_front((self.now, host, Arrival::Written(id)));
                if let Some((peer, far_id)) = self.far_end(host, id) {
                    self.hosts[peer].writes.push(bytes.len());
                    bytes.chunks(SEGMENT).for_each(|bytes| self.send(peer, Arrival::Read(far_id, bytes.to_vec())));
                }
            }
            Detached::End { id, closes } => {
                if let Some((peer, far_id)) = self.far_end(host, id) {
                    self.send(peer, Arrival::Read(far_id, Vec::new()));
                }
                if closes {
                    self.hosts[host].sockets.remove(&id);
                }
            }
            Detached::Warning(warning) => self.hosts[host].warnings.push(warning),
        }
    }

    fn route(&self, from: usize, to: SocketAddr, is_answer: bool) -> Option<usize> {
        let peer = (0..self.hosts.len()).find(|peer| address(*peer) == to)?;
        let is_open = self.hosts[peer].reach == Reach::Full || is_answer;
        (is_open && self.is_linked(from, peer)).then_some(peer)
    }

    fn far_end(&self, host: usize, id: ConnectionId) -> Option<(usize, ConnectionId)> {
        self.hosts[host].sockets[&id].filter(|(peer, _)| self.is_linked(host, *peer))
    }

    fn is_linked(&self, one: usize, other: usize) -> bool {
        self.hosts[one].reach != Reach::None && self.hosts[other].reach != Reach::None
    }

    fn send(&mut self, to: usize, arrival: Arrival) {
        self.flights.push_back((self.now + LATENCY, to, arrival));
    }

    fn deliver(&mut self, host: usize, arrival: Arrival) {
        match arrival {
            Arrival::Datagram(from, mut bytes) => {
                self.call(host, |endpoint, now| endpoint.handle_datagram(now, address(from), &mut bytes));
            }
            Arrival::Read(id, bytes) => self.call(host, |endpoint, now| endpoint.handle_read(now, id, &bytes)),
            Arrival::Written(id) => self.call(host, |endpoint, now| endpoint.handle_written(now, id)),
            Arrival::Dial(id, _) if !self.hosts[host].sockets.contains_key(&id) => {}
            Arrival::Dial(id, peer) => {
                let mut accepted = None;
                self.call(peer, |endpoint, now| accepted = endpoint.accept(now, address(host)));
                let Some(far_id) = accepted else {
                    return self.call(host, |endpoint, now| endpoint.handle_failed(now, id, Outcome::Failed));
                };
                self.hosts[peer].sockets.insert(far_id, Some((host, id)));
                self.hosts[host].sockets.insert(id, Some((peer, far_id)));
                self.call(host, |endpoint, now| endpoint.handle_connected(now, id));
            }
        }
    }
}

/// An output that shares no bytes with its endpoint.
enum Detached {
    Datagram { to: SocketAddr, is_answer: bool, bytes: Vec<u8> },
    Connect(ConnectionId, SocketAddr),
    Write(ConnectionId, Vec<u8>),
    End { id: ConnectionId, closes: bool },
    Warning(Warning),
}

fn detach(output: &Output) -> Option<Detached> {
    Some(match output {
        Output::Datagram { to, bytes } => {
            let is_answer = matches!(to, Recipient::Source(_));
            Detached::Datagram { to: to.to_socket_addr()?, is_answer, bytes: bytes.to_vec() }
        }
        Output::Connect { connection, to, .. } => Detached::Connect(*connection, to.to_socket_addr()?),
        Output::Write { connection, bytes } => Detached::Write(*connection, bytes.to_vec()),
        Output::Finish { connection } => Detached::End { id: *connection, closes: false },
        Output::Close { connection } => Detached::End { id: *connection, closes: true },
        Output::Warning { reason, .. } => Detached::Warning(reason.clone()),
        _ => return None,
    })
}
