//! Endpoints on a network without delay, which checks what `Output` promises to a driver. The fuzzer uses it too.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use chacha20::ChaCha8Rng;
use tidings_core::rand_core::SeedableRng;
use tidings_core::{
    Bytes, CertificateNames, Channels, Config, ConnectionId, Endpoint, EndpointConfig, EventKind, Instant, Keys,
    NodeId, Outcome, Output, PeerIdentity, Warning,
};

/// Builds keys from a list of numbers, in which `-` stands for plaintext.
pub(crate) fn keys(entries: &str) -> Keys {
    let lines =
        entries.split(' ').map(|entry| if entry == "-" { "plaintext\n".into() } else { format!("{entry:0>64}\n") });
    lines.collect::<String>().parse().expect("keys")
}

pub(crate) fn random(seed: u64) -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(seed)
}

pub(crate) fn address(member: usize) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, u8::try_from(member + 1).expect("few members")], 7000))
}

pub(crate) fn certificate(name: &str) -> PeerIdentity {
    PeerIdentity::RequiredCertificate(Arc::new(CertificateNames::new(vec![name.into()], Vec::new())))
}

/// Something that is about to happen to a member.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Input {
    Datagram(SocketAddr, Bytes),
    /// A dial arrives at this other member, if the address has one.
    Dialled(ConnectionId, Option<usize>),
    Read(ConnectionId, Bytes),
    Written(ConnectionId),
}

pub(crate) struct Member {
    pub(crate) endpoint: Endpoint,
    /// What others learn from a secured stream.
    pub(crate) identity: PeerIdentity,
    pub(crate) events: Vec<EventKind>,
    pub(crate) warnings: Vec<Warning>,
    pub(crate) other_outputs: Vec<Output>,
    pub(crate) connections: BTreeMap<ConnectionId, Socket>,
    used_ids: BTreeSet<ConnectionId>,
    channels: Channels,
    /// How far the member's clock is behind the network's.
    pub(crate) lag: Duration,
    is_killed: bool,
}

#[derive(Default)]
pub(crate) struct Socket {
    far_end: Option<(usize, ConnectionId)>,
    is_writing: bool,
    is_finished: bool,
}

impl Member {
    fn open(&mut self, id: ConnectionId, far_end: Option<(usize, ConnectionId)>) {
        assert!(self.used_ids.insert(id), "{id} is used again");
        self.connections.insert(id, Socket { far_end, ..Socket::default() });
    }
}

pub(crate) struct Net {
    pub(crate) now: Instant,
    pub(crate) members: Vec<Member>,
    pub(crate) pending: VecDeque<(usize, Input)>,
    /// All datagrams and writes, in order.
    pub(crate) sent: Vec<Bytes>,
    /// The sizes of reads, which repeat.
    pub(crate) cuts: VecDeque<usize>,
    seed: u64,
}

impl Net {
    pub(crate) fn new(seed: u64) -> Net {
        Net {
            now: Instant::ZERO,
            members: Vec::new(),
            pending: VecDeque::new(),
            sent: Vec::new(),
            cuts: [usize::MAX].into(),
            seed,
        }
    }

    /// Adds the member `nINDEX`, whose seed is the first member.
    pub(crate) fn add(&mut self, channels: Channels, keys: Option<Keys>) {
        let index = self.members.len();
        let name = format!("n{index}");
        let id = NodeId::with_tls_name(name.as_str(), 1, address(index).into(), Some(name.clone()));
        let mut config = EndpointConfig::new(Config::new(id));
        config.node.seeds = vec![address(0).into()];
        config.channels = channels;
        config.keys = keys;
        self.members.push(Member {
            endpoint: Endpoint::new(config, self.now, random(self.seed * 256 + index as u64)).expect("valid settings"),
            identity: certificate(&name),
            events: Vec::new(),
            warnings: Vec::new(),
            other_outputs: Vec::new(),
            connections: BTreeMap::new(),
            used_ids: BTreeSet::new(),
            channels,
            lag: Duration::ZERO,
            is_killed: false,
        });
    }

    /// Returns a cluster of three that has formed.
    pub(crate) fn formed(seed: u64, channels: Channels, keys: Option<Keys>) -> Net {
        let mut net = Net::new(seed);
        for _ in 0..3 {
            net.add(channels, keys.clone());
        }
        net.run(15.0);
        assert_eq!(net.live(), [3, 3, 3], "{channels:?}");
        net
    }

    /// How many live members each member lists.
    pub(crate) fn live(&self) -> Vec<usize> {
        self.members.iter().map(|member| member.endpoint.node().live_nodes().len()).collect()
    }

    /// The time on a member's clock.
    pub(crate) fn clock(&self, index: usize) -> Instant {
        self.now - self.members[index].lag
    }

    pub(crate) fn kill(&mut self, index: usize) {
        self.members[index].is_killed = true;
        for socket in std::mem::take(&mut self.members[index].connections).into_values() {
            self.send(socket.far_end, Bytes::new());
        }
    }

    /// Connects to a member from outside.
    pub(crate) fn accept(&mut self, index: usize) -> Option<ConnectionId> {
        let now = self.clock(index);
        let id = self.members[index].endpoint.accept(now, address(99))?;
        self.members[index].open(id, None);
        Some(id)
    }

    pub(crate) fn run(&mut self, seconds: f64) {
        let end = self.now + Duration::from_secs_f64(seconds);
        loop {
            self.collect();
            while let Some((index, input)) = self.pending.pop_front() {
                self.deliver(index, input);
            }
            if self.now >= end {
                return;
            }
            self.tick(end);
        }
    }

    /// Advances to the next timer, or to `latest`.
    pub(crate) fn tick(&mut self, latest: Instant) {
        let running = self.members.iter().filter(|member| !member.is_killed);
        self.now =
            running.map(|member| member.endpoint.poll_timeout() + member.lag).fold(latest, Instant::min).max(self.now);
        for member in self.members.iter_mut().filter(|member| !member.is_killed) {
            member.endpoint.handle_timeout(self.now - member.lag);
        }
        self.collect();
    }

    pub(crate) fn deliver(&mut self, index: usize, input: Input) {
        let now = self.clock(index);
        let member = &mut self.members[index];
        match input {
            _ if member.is_killed => {}
            Input::Datagram(from, bytes) => member.endpoint.handle_datagram(now, from, &mut bytes.to_vec()),
            Input::Dialled(id, to) => self.connect(index, id, to),
            Input::Read(id, mut bytes) => loop {
                self.cuts.rotate_left(1);
                member.endpoint.handle_read(now, id, &bytes.split_to(self.cuts[0].min(bytes.len())));
                if bytes.is_empty() {
                    break;
                }
            },
            Input::Written(id) => {
                if let Some(socket) = member.connections.get_mut(&id) {
                    socket.is_writing = false;
                }
                member.endpoint.handle_written(now, id);
            }
        }
        self.collect();
    }

    fn connect(&mut self, from: usize, dialled: ConnectionId, to: Option<usize>) {
        let now = self.clock(from);
        let Some(to) = to.filter(|to| !self.members[*to].is_killed) else {
            return self.members[from].endpoint.handle_failed(now, dialled, Outcome::Refused);
        };
        self.members[from].endpoint.handle_connected(now, dialled);
        let now = self.clock(to);
        let Some(accepted) = self.members[to].endpoint.accept(now, address(from)) else {
            return self.send(Some((from, dialled)), Bytes::new());
        };
        self.members[to].open(accepted, Some((from, dialled)));
        if let Some(socket) = self.members[from].connections.get_mut(&dialled) {
            socket.far_end = Some((to, accepted));
        }
        for (this, id, other) in [(from, dialled, to), (to, accepted, from)] {
            if self.members[this].channels == Channels::SecuredStreams {
                let identity = self.members[other].identity.clone();
                let now = self.clock(this);
                self.members[this].endpoint.handle_secured(now, id, identity);
            }
        }
    }

    /// Turns all outputs into pending inputs.
    pub(crate) fn collect(&mut self) {
        for index in 0..self.members.len() {
            let now = self.clock(index);
            while !self.members[index].is_killed
                && let Some(output) = self.members[index].endpoint.poll_output(now)
            {
                self.carry_out(index, output);
            }
        }
    }

    fn carry_out(&mut self, index: usize, output: Output) {
        let member = &mut self.members[index];
        match output {
            Output::Datagram { to, bytes } => {
                assert_eq!(member.channels, Channels::StreamsAndDatagrams);
                assert!(bytes.len() <= EndpointConfig::DEFAULT_DATAGRAM_BYTES, "a datagram of {} bytes", bytes.len());
                self.sent.push(bytes.clone());
                if let Some(to) = self.find(to.to_socket_addr()) {
                    self.pending.push_back((to, Input::Datagram(address(index), bytes)));
                }
            }
            Output::Connect { connection, to, .. } => {
                member.open(connection, None);
                self.pending.push_back((index, Input::Dialled(connection, self.find(to.to_socket_addr()))));
            }
            Output::Write { connection, bytes } => {
                let socket = member.connections.get_mut(&connection).expect("an open connection");
                assert!(!socket.is_writing && !socket.is_finished && !bytes.is_empty());
                socket.is_writing = true;
                let far_end = socket.far_end;
                self.sent.push(bytes.clone());
                self.send(far_end, bytes);
                self.pending.push_back((index, Input::Written(connection)));
            }
            Output::Finish { connection } => {
                let socket = member.connections.get_mut(&connection).expect("an open connection");
                assert!(!socket.is_writing && !socket.is_finished);
                socket.is_finished = true;
                let far_end = socket.far_end.take();
                self.send(far_end, Bytes::new());
            }
            Output::Close { connection } => {
                let socket = member.connections.remove(&connection).expect("one Close for each connection");
                self.send(socket.far_end, Bytes::new());
            }
            Output::Event(event) => member.events.push(event.kind),
            Output::Warning { reason, .. } => member.warnings.push(reason),
            other => member.other_outputs.push(other),
        }
    }

    fn send(&mut self, far_end: Option<(usize, ConnectionId)>, bytes: Bytes) {
        if let Some((index, id)) = far_end {
            self.pending.push_back((index, Input::Read(id, bytes)));
        }
    }

    fn find(&self, to: Option<SocketAddr>) -> Option<usize> {
        (0..self.members.len()).find(|index| Some(address(*index)) == to)
    }
}
