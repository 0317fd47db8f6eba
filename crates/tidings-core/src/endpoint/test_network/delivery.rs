//! Turns the outputs of endpoints into inputs of others, and checks what [`Output`] promises to a driver.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::mem;
use core::net::{Ipv6Addr, SocketAddr};
use core::time::Duration;

use bytes::Bytes;

use super::TestNetwork;
use super::pauses::{Backlog, Held};
use crate::basics::id::Address;
use crate::basics::identity::{CertificateNames, PeerIdentity};
use crate::basics::time::Instant;
use crate::endpoint::{Channels, ConnectionId, Endpoint, Output};
use crate::exchange::Outcome;
use crate::transport::datagrams::Recipient;

/// The wait before a connection repeats a lost packet.
const RETRANSMISSION: Duration = Duration::from_millis(200);
/// The network of the hosts that advertise a name.
const NAMED_HOSTS: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0, 0, 0, 0, 0);

/// An input on its way to a host.
#[derive(Clone, Debug)]
pub struct Flight {
    at: Instant,
    /// The same as `to` if the input does not cross the network.
    from: usize,
    /// The host that gets the input.
    pub to: usize,
    /// What it gets.
    pub input: Input,
}

/// Something that is about to happen to an endpoint.
#[derive(Clone, Debug)]
pub enum Input {
    /// A datagram arrives.
    Datagram(Bytes),
    /// Its dial arrives at this host, if the address has one.
    Dialled(ConnectionId, Option<usize>),
    /// Bytes arrive, or none at the end of the stream.
    Read(ConnectionId, Bytes),
    /// Its write is complete.
    Written(ConnectionId),
}

impl Flight {
    pub(super) fn is_read_of(&self, host: usize, connection: ConnectionId) -> bool {
        self.to == host && matches!(self.input, Input::Read(id, _) if id == connection)
    }
}

pub(super) struct Host {
    pub(super) endpoint: Endpoint,
    /// `false` after a crash.
    pub(super) has_process: bool,
    /// `Some` while the process is paused.
    pub(super) backlog: Option<Backlog>,
    /// When the endpoint's timer is due, in the network's time. `None` while its outputs have yet to be drained.
    pub(super) timer: Option<Instant>,
    /// How far the host's clock is behind the network's.
    pub(super) lag: Duration,
    /// What peers learn from a secured stream.
    pub(super) identity: PeerIdentity,
    pub(super) outputs: Vec<Output>,
    pub(super) sockets: BTreeMap<ConnectionId, Socket>,
    used_ids: BTreeSet<ConnectionId>,
    source: SocketAddr,
}

#[derive(Default)]
pub(super) struct Socket {
    /// The peer's socket, while that is open.
    pub(super) far_end: Option<(usize, ConnectionId)>,
    is_writing: bool,
    is_finished: bool,
}

impl Host {
    pub(super) fn new(number: usize, endpoint: Endpoint) -> Host {
        let id = endpoint.node().id();
        let address = id.gossip_advertise_addr();
        let assigned = Ipv6Addr::from_bits(NAMED_HOSTS.to_bits() + ((number as u128) << 64) + 1);
        let names = id.tls_name().map(|name| match name.parse() {
            Ok(ip) => CertificateNames::new(Vec::new(), vec![ip]),
            Err(_) => CertificateNames::new(vec![name.into()], Vec::new()),
        });

        Host {
            source: address.to_socket_addr().unwrap_or((assigned, address.port()).into()),
            identity: names.map(Arc::new).map_or(PeerIdentity::Anonymous, PeerIdentity::RequiredCertificate),
            endpoint,
            has_process: true,
            backlog: None,
            timer: None,
            lag: Duration::ZERO,
            outputs: Vec::new(),
            sockets: BTreeMap::new(),
            used_ids: BTreeSet::new(),
        }
    }

    /// Whether the process runs its code: it has not crashed, and is not paused.
    pub(super) fn is_awake(&self) -> bool {
        self.has_process && self.backlog.is_none()
    }

    /// Opens a socket that the endpoint has yet to accept. Its id counts down, where those of endpoints count up.
    pub(super) fn open_unaccepted(&mut self) -> ConnectionId {
        let connection = ConnectionId(u64::MAX - self.used_ids.len() as u64);
        self.open(connection);
        connection
    }

    pub(super) fn open(&mut self, connection: ConnectionId) {
        assert!(
            self.used_ids.insert(connection),
            "{connection} is used again; restart an endpoint with TestNetwork::add"
        );
        self.sockets.insert(connection, Socket::default());
    }

    pub(super) fn socket(&mut self, connection: ConnectionId) -> &mut Socket {
        self.sockets.get_mut(&connection).expect("the connection is open, and was opened on this network")
    }
}

impl TestNetwork {
    pub(super) fn find(&self, address: &Address) -> Option<usize> {
        self.hosts.iter().position(|host| host.endpoint.node().id().gossip_advertise_addr() == address)
    }

    pub(super) fn next_timer(&self) -> Instant {
        let timers = self.hosts.iter().filter(|host| host.is_awake()).filter_map(|host| host.timer);
        timers.min().unwrap_or(Instant::FAR_FUTURE).max(self.now)
    }

    // ---- outputs ----

    /// Drains the endpoints that have had an input or a command.
    pub(super) fn collect(&mut self) {
        for host in 0..self.hosts.len() {
            if self.hosts[host].is_awake() && self.hosts[host].timer.is_none() {
                let now = self.clock(host);
                while let Some(output) = self[host].poll_output(now) {
                    self.carry_out(host, output);
                }
                self.hosts[host].timer = Some(self[host].poll_timeout() + self.hosts[host].lag);
            }
        }
    }

    fn carry_out(&mut self, host: usize, output: Output) {
        match output {
            Output::Datagram { to, bytes } => {
                assert_eq!(self[host].channels, Channels::StreamsAndDatagrams);
                assert!(bytes.len() <= self[host].max_datagram_bytes, "a datagram of {} bytes", bytes.len());
                let peer = match to {
                    Recipient::Node(address) => self.find(&address),
                    Recipient::Source(source) => self.hosts.iter().position(|peer| peer.source == source),
                };
                if let Some(peer) = peer {
                    self.send(host, peer, Input::Datagram(bytes));
                }
            }
            Output::Connect { connection, to, .. } => {
                self.hosts[host].open(connection);
                let peer = self.find(&to);
                self.send(peer.unwrap_or(host), host, Input::Dialled(connection, peer));
            }
            Output::Write { connection, bytes } => {
                let socket = self.hosts[host].socket(connection);
                assert!(!socket.is_writing && !socket.is_finished && !bytes.is_empty());
                socket.is_writing = true;
                if let Some((peer, id)) = socket.far_end {
                    self.send(host, peer, Input::Read(id, bytes));
                }
                self.send(host, host, Input::Written(connection));
            }
            Output::Finish { connection } => {
                let socket = self.hosts[host].socket(connection);
                assert!(!socket.is_writing && !socket.is_finished);
                socket.is_finished = true;
                if let Some((peer, id)) = socket.far_end {
                    self.send(host, peer, Input::Read(id, Bytes::new()));
                }
            }
            Output::Close { connection } => self.close(host, connection),
            other => self.hosts[host].outputs.push(other),
        }
    }

    pub(super) fn close(&mut self, host: usize, connection: ConnectionId) {
        let socket = self.hosts[host].sockets.remove(&connection).expect("one Close for each connection");
        let Some((peer, id)) = socket.far_end else { return };
        self.hosts[peer].socket(id).far_end = None;
        if !socket.is_finished {
            self.send(host, peer, Input::Read(id, Bytes::new()));
        }
    }

    // ---- on the way ----

    fn send(&mut self, from: usize, to: usize, input: Input) {
        let mut at = self.now;
        if from != to {
            let (least, most) = self.latency.clone().into_inner();
            at += least + self.random.within(most - least);
        }
        if let Input::Read(id, _) = input
            && let Some(previous) = self.flights.iter().rfind(|flight| flight.is_read_of(to, id))
        {
            at = at.max(previous.at);
        }
        self.schedule(Flight { at, from, to, input });
    }

    fn schedule(&mut self, flight: Flight) {
        self.flights.insert(self.flights.partition_point(|other| other.at <= flight.at), flight);
    }

    /// Delivers or loses the next flight, and returns whether one was due by `latest`.
    pub(super) fn land(&mut self, latest: Instant) -> bool {
        if self.flights.front().is_some_and(|flight| flight.at > latest) {
            return false;
        }
        let Some(flight) = self.flights.pop_front() else { return false };
        self.now = self.now.max(flight.at);

        // A dial stands for a whole handshake, which needs both directions.
        let is_cut = self.cuts.contains(&(flight.from, flight.to))
            || (matches!(flight.input, Input::Dialled(..)) && self.cuts.contains(&(flight.to, flight.from)));
        let draw = f64::from(self.random.number()) / (f64::from(u32::MAX) + 1.0);
        if flight.from != flight.to && (is_cut || draw < self.loss) {
            self.repeat(flight, is_cut);
        } else {
            self.deliver(flight);
        }
        true
    }

    /// Sends a lost packet of a connection again, ahead of the bytes that follow it.
    fn repeat(&mut self, mut lost: Flight, is_cut: bool) {
        let (Input::Dialled(id, _) | Input::Read(id, _)) = lost.input else { return };
        let Some(socket) = self.hosts[lost.to].sockets.get(&id) else { return };
        let mut following: VecDeque<Flight>;
        (following, self.flights) = mem::take(&mut self.flights).into_iter().partition(|it| it.is_read_of(lost.to, id));

        // As with `TCP_USER_TIMEOUT`, bytes that their sender has given up do not arrive after a partition.
        if is_cut
            && socket.far_end.is_none()
            && let Input::Read(_, bytes) = &mut lost.input
        {
            bytes.clear();
            following.clear();
        }
        for flight in [lost].into_iter().chain(following) {
            self.schedule(Flight { at: flight.at.max(self.now + RETRANSMISSION), ..flight });
        }
    }

    // ---- inputs ----

    pub(super) fn hand_over(&mut self, flight: Flight) {
        if let Some(backlog) = &mut self.hosts[flight.to].backlog {
            return backlog.push(Held::Flight(flight));
        }

        let Flight { from, to, input, .. } = flight;
        let (now, source) = (self.clock(to), self.hosts[from].source);
        match input {
            _ if !self.hosts[to].has_process => {}
            Input::Datagram(bytes) => self[to].handle_datagram(now, source, &mut bytes.to_vec()),
            Input::Dialled(_, Some(peer)) if self.hosts[peer].backlog.as_ref().is_some_and(Backlog::ignores_dials) => {}
            Input::Dialled(id, Some(peer)) if self.hosts[peer].has_process => self.connect(to, id, peer),
            Input::Dialled(id, _) => self[to].handle_failed(now, id, Outcome::Refused),
            Input::Read(id, bytes) => self[to].handle_read(now, id, &bytes),
            Input::Written(id) => {
                if let Some(socket) = self.hosts[to].sockets.get_mut(&id) {
                    socket.is_writing = false;
                }
                self[to].handle_written(now, id);
            }
        }
    }

    fn connect(&mut self, dialler: usize, dialled: ConnectionId, acceptor: usize) {
        let now = self.clock(dialler);
        self[dialler].handle_connected(now, dialled);
        let Some(accepted) = self.accept_or_hold(acceptor, self.hosts[dialler].source) else {
            return self.send(acceptor, dialler, Input::Read(dialled, Bytes::new()));
        };
        if !self.hosts[dialler].sockets.contains_key(&dialled) {
            return self.send(dialler, acceptor, Input::Read(accepted, Bytes::new()));
        }

        self.hosts[dialler].socket(dialled).far_end = Some((acceptor, accepted));
        self.hosts[acceptor].socket(accepted).far_end = Some((dialler, dialled));
        if self.hosts[acceptor].is_awake() {
            self.secure((dialler, dialled), (acceptor, accepted));
        }
    }

    /// Completes the handshake of a connection, on each side that has secured streams.
    pub(super) fn secure(&mut self, dialler: (usize, ConnectionId), acceptor: (usize, ConnectionId)) {
        for ((host, id), (peer, _)) in [(dialler, acceptor), (acceptor, dialler)] {
            if self[host].channels != Channels::SecuredStreams {
                continue;
            }
            let (now, identity) = (self.clock(host), self.hosts[peer].identity.clone());
            match &mut self.hosts[host].backlog {
                Some(backlog) => backlog.push(Held::Secured(id, identity)),
                None => self[host].handle_secured(now, id, identity),
            }
        }
    }
}
