//! Simulates TCP: connections are established, refused and reset, and data arrives completely and in order, but late
//! if packets are lost.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind, IoSlice};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::task::Waker;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tidings_core::Instant;

use super::engine::{Carrier, Engine, SimEvent, Waiting};
use super::udp::Bound;
use crate::net::{Delivery, Side};

/// The maximum number of bytes that have been sent but not yet read by the peer.
const WINDOW: usize = 256 << 10;
/// The maximum number of connections that wait to be accepted.
const BACKLOG: usize = 4_096;
/// The start of the ephemeral port range.
const FIRST_FREE_PORT: u16 = 49_152;
/// The size of the IP and TCP headers.
const HEADERS: usize = 40;
const LONGEST_PAUSE: Duration = Duration::from_secs(120);

/// A machine of the simulation.
pub(super) struct Host {
    pub(super) name: String,
    pub(super) ip: Ipv4Addr,
    listeners: BTreeMap<u64, Listening>,
    /// The UDP sockets.
    pub(super) sockets: BTreeMap<u64, Bound>,
    last_port: u16,
    /// Each of the host's tasks holds a clone.
    pub(super) process: Rc<()>,
}

impl Host {
    /// Whether the host has any task.
    pub(super) fn is_running(&self) -> bool {
        Rc::strong_count(&self.process) > 1
    }

    /// Returns the next ephemeral port.
    pub(super) fn next_port(&mut self) -> u16 {
        self.last_port = self.last_port.checked_add(1).unwrap_or(FIRST_FREE_PORT);
        self.last_port
    }
}

/// A virtual address.
pub(super) struct Balancer {
    pub(super) backends: Vec<usize>,
    pub(super) is_round_robin: bool,
}

struct Listening {
    address: SocketAddr,
    backlog: VecDeque<u64>,
    acceptors: Waiting,
}

impl Listening {
    fn takes(&self, address: SocketAddr) -> bool {
        let ip = self.address.ip();
        self.address.port() == address.port() && (ip == address.ip() || ip.is_unspecified())
    }
}

/// A TCP connection. The dialler's end comes first.
pub(super) struct Connection {
    ends: [End; 2],
    /// The number of packets in transit or awaiting retransmission.
    flights: usize,
}

impl Connection {
    fn end(&mut self, side: Side) -> &mut End {
        &mut self.ends[side as usize]
    }
}

struct End {
    /// `None` if no host has the dialled address.
    host: Option<usize>,
    address: SocketAddr,
    /// Whether a process holds this end, or is about to accept it.
    is_open: bool,
    is_connected: bool,
    /// Whether the kernel has dropped this end after a reset or an error, and so retransmits nothing.
    is_forgotten: bool,
    /// The sequence number of the last packet sent. `is_shut` is set once the stream has ended.
    sent: u64,
    is_shut: bool,
    /// Bytes sent that the peer's process has not read.
    outstanding: usize,
    /// The sequence number of the last packet received in order. `early` holds the packets after a gap.
    received: u64,
    early: BTreeMap<u64, Bytes>,
    unread: VecDeque<Bytes>,
    has_ended: bool,
    error: Option<ErrorKind>,
    /// The tasks that wait for any change of this end.
    waiting: Waiting,
}

impl End {
    fn new(host: Option<usize>, address: SocketAddr) -> End {
        End {
            host,
            address,
            is_open: false,
            is_connected: false,
            is_forgotten: false,
            sent: 0,
            is_shut: false,
            outstanding: 0,
            received: 0,
            early: BTreeMap::new(),
            unread: VecDeque::new(),
            has_ended: false,
            error: None,
            waiting: Waiting::default(),
        }
    }
}

/// A packet of a connection.
#[derive(Clone, Debug)]
pub(super) struct Flight {
    connection: u64,
    from: Side,
    parcel: Parcel,
    /// The number of times that the packet has been lost.
    losses: u32,
}

#[derive(Clone, Debug)]
enum Parcel {
    Syn,
    SynAck,
    Refused,
    /// Stream data. Empty `bytes` mark the end of the stream.
    Data {
        sequence: u64,
        bytes: Bytes,
    },
    Reset,
}

impl Parcel {
    fn bytes(&self) -> &[u8] {
        match self {
            Parcel::Data { bytes, .. } => bytes,
            Parcel::Syn | Parcel::SynAck | Parcel::Refused | Parcel::Reset => &[],
        }
    }

    /// Returns the retransmission delay after this many earlier losses, as on Linux, or `None` to give up.
    fn pause(&self, losses: u32) -> Option<Duration> {
        let (first, most) = match self {
            Parcel::Syn | Parcel::SynAck | Parcel::Refused => (Duration::from_secs(1), 7),
            Parcel::Data { .. } => (Duration::from_millis(200), 16),
            Parcel::Reset => return None,
        };
        (losses < most).then(|| (first * (1 << losses)).min(LONGEST_PAUSE))
    }
}

/// Names and addresses.
impl Engine {
    pub(super) fn add_host(&mut self, name: &str) -> usize {
        let index = self.hosts.len();
        // 10.0.0.1 and so on.
        let ip = Ipv4Addr::from_bits(0x0a00_0001 + u32::try_from(index).unwrap_or(0));
        let (name, listeners, sockets) = (name.to_owned(), BTreeMap::new(), BTreeMap::new());
        self.hosts.push(Host { name, ip, listeners, sockets, last_port: FIRST_FREE_PORT, process: Rc::default() });
        index
    }

    /// Gives a host an address that no host has had, and returns it.
    pub(super) fn change_address(&mut self, host: usize) -> IpAddr {
        let ip = &mut self.hosts[host].ip;
        // From 10.0.0.2 to 10.1.0.2, and so on.
        *ip = Ipv4Addr::from_bits(ip.to_bits() + (1 << 16));
        (*ip).into()
    }

    pub(super) fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        if let Ok(ip) = name.parse() {
            return Ok(vec![ip]);
        }
        if name == "localhost" {
            return Ok(vec![Ipv4Addr::LOCALHOST.into()]);
        }
        if let Some(hosts) = self.names.get(name) {
            return Ok(hosts.iter().map(|host| self.hosts[*host].ip.into()).collect());
        }
        let host = self.hosts.iter().find(|host| host.name == name);
        let unknown = || io::Error::new(ErrorKind::NotFound, format!("the simulation has no host {name:?}"));
        host.map(|host| vec![host.ip.into()]).ok_or_else(unknown)
    }

    /// Returns the address of the current host.
    pub(super) fn own_ip(&self) -> IpAddr {
        self.hosts[self.host].ip.into()
    }

    /// Returns the host at `ip`. A loopback address means the current host.
    fn host_at(&self, ip: IpAddr) -> Option<usize> {
        if ip.is_loopback() { Some(self.host) } else { self.host_with(ip) }
    }

    /// Returns the address of the next backend if `to` is that of a balancer.
    fn balanced(&mut self, to: SocketAddr) -> Option<SocketAddr> {
        let host = self.host_with(to.ip())?;
        let balancer = self.balancers.get_mut(&host).filter(|balancer| !balancer.backends.is_empty())?;
        let steps = if balancer.is_round_robin { 1 } else { self.random.index(balancer.backends.len()) };
        balancer.backends.rotate_left(steps);
        Some((self.hosts[balancer.backends[0]].ip, to.port()).into())
    }

    pub(super) fn host_with(&self, ip: IpAddr) -> Option<usize> {
        self.hosts.iter().position(|host| host.ip == ip)
    }
}

/// Listeners.
impl Engine {
    pub(super) fn listen(&mut self, mut address: SocketAddr) -> io::Result<(u64, SocketAddr)> {
        let id = self.next_id();
        let host = &mut self.hosts[self.host];
        let ip = address.ip();
        if !ip.is_unspecified() && !ip.is_loopback() && ip != host.ip {
            let what = format!("{ip} is not an address of host {:?}, which has {}", host.name, host.ip);
            return Err(io::Error::new(ErrorKind::AddrNotAvailable, what));
        }
        if address.port() == 0 {
            address.set_port(host.next_port());
        }
        let collides = |other: &Listening| {
            other.takes(address) || other.address.port() == address.port() && address.ip().is_unspecified()
        };
        if host.listeners.values().any(collides) {
            return Err(ErrorKind::AddrInUse.into());
        }
        host.listeners.insert(id, Listening { address, backlog: VecDeque::new(), acceptors: Waiting::default() });
        Ok((id, address))
    }

    /// Takes the next pending connection of a listener, with the peer's address. Returns `None` if there is none yet.
    pub(super) fn accept(&mut self, listener: u64, waker: &Waker) -> Option<io::Result<(u64, SocketAddr)>> {
        let Some(listening) = self.hosts.iter_mut().find_map(|host| host.listeners.get_mut(&listener)) else {
            return Some(Err(ErrorKind::NotConnected.into()));
        };
        match listening.backlog.pop_front() {
            Some(id) => {
                let peer = self.connections.get_mut(&id).map(|connection| connection.end(Side::Dialler).address);
                Some(peer.map(|peer| (id, peer)).ok_or_else(|| ErrorKind::ConnectionAborted.into()))
            }
            None => {
                listening.acceptors.add(waker);
                None
            }
        }
    }

    pub(super) fn stop_listening(&mut self, listener: u64) {
        let listening = self.hosts.iter_mut().find_map(|host| host.listeners.remove(&listener));
        if let Some(mut listening) = listening {
            listening.acceptors.wake(&mut self.woken);
            listening.backlog.into_iter().for_each(|id| self.reset(id, Side::Acceptor));
        }
    }
}

/// Connections, as their processes see them.
impl Engine {
    /// Starts to connect from the current host to `to`, and returns the connection's id.
    pub(super) fn dial(&mut self, to: SocketAddr) -> u64 {
        let to = self.balanced(to).unwrap_or(to);
        let id = self.next_id();
        let host = &mut self.hosts[self.host];
        host.last_port = host.last_port.checked_add(1).unwrap_or(FIRST_FREE_PORT);
        let ip = if to.ip().is_loopback() { to.ip() } else { host.ip.into() };
        let from = SocketAddr::new(ip, host.last_port);
        let mut ends = [End::new(Some(self.host), from), End::new(self.host_at(to.ip()), to)];
        ends[0].is_open = true;
        self.connections.insert(id, Connection { ends, flights: 0 });
        self.send(id, Side::Dialler, Parcel::Syn, 0);
        id
    }

    /// Returns the result of a dial, or `None` while it is pending.
    pub(super) fn connected(&mut self, id: u64, waker: &Waker) -> Option<io::Result<()>> {
        let Some(connection) = self.connections.get_mut(&id) else { return Some(Err(ErrorKind::NotConnected.into())) };
        let end = connection.end(Side::Dialler);
        match end.error {
            Some(error) => Some(Err(error.into())),
            None if end.is_connected => Some(Ok(())),
            None => {
                end.waiting.add(waker);
                None
            }
        }
    }

    /// Reads into `buffer`. Returns `None` if no data has arrived yet.
    pub(super) fn read(&mut self, id: u64, side: Side, buffer: &mut [u8], waker: &Waker) -> Option<io::Result<usize>> {
        let Some(connection) = self.connections.get_mut(&id) else { return Some(Err(ErrorKind::NotConnected.into())) };
        let end = connection.end(side);
        let mut count = 0;
        while let Some(first) = end.unread.front_mut().filter(|_| count < buffer.len()) {
            let taken = first.len().min(buffer.len() - count);
            first.copy_to_slice(&mut buffer[count..count + taken]);
            count += taken;
            if first.is_empty() {
                end.unread.pop_front();
            }
        }
        if count > 0 || buffer.is_empty() {
            let peer = connection.end(side.other());
            peer.outstanding = peer.outstanding.saturating_sub(count);
            peer.waiting.wake(&mut self.woken);
            return Some(Ok(count));
        }
        match end.error {
            _ if end.has_ended => Some(Ok(0)),
            Some(error) => Some(Err(error.into())),
            None => {
                end.waiting.add(waker);
                None
            }
        }
    }

    /// Sends as many bytes as the window allows. Returns `None` if the window is full.
    pub(super) fn write(
        &mut self,
        id: u64,
        side: Side,
        slices: &[IoSlice<'_>],
        waker: &Waker,
    ) -> Option<io::Result<usize>> {
        let Some(connection) = self.connections.get_mut(&id) else { return Some(Err(ErrorKind::NotConnected.into())) };
        let end = connection.end(side);
        if let Some(error) = end.error.or(end.is_shut.then_some(ErrorKind::BrokenPipe)) {
            return Some(Err(error.into()));
        }
        if slices.iter().all(|slice| slice.is_empty()) {
            return Some(Ok(0));
        }
        let room = WINDOW.saturating_sub(end.outstanding);
        if room == 0 {
            end.waiting.add(waker);
            return None;
        }
        let mut bytes = BytesMut::new();
        for slice in slices {
            let taken = slice.len().min(room - bytes.len());
            bytes.extend_from_slice(&slice[..taken]);
        }
        end.outstanding += bytes.len();
        let count = bytes.len();
        self.send_data(id, side, bytes.freeze());
        Some(Ok(count))
    }

    /// Shuts down the sending direction of `side`. The peer can still send.
    pub(super) fn shut(&mut self, id: u64, side: Side) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = connection.end(side);
        if end.is_connected && !end.is_forgotten && !std::mem::replace(&mut end.is_shut, true) {
            self.send_data(id, side, Bytes::new());
        }
    }

    /// Closes one end. Data already sent still arrives, unless this end has unread data, which resets the connection.
    pub(super) fn close(&mut self, id: u64, side: Side) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        if !connection.end(side).unread.is_empty() {
            return self.reset(id, side);
        }
        self.shut(id, side);
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.end(side).is_open = false;
        }
        self.tidy(id);
    }

    /// Closes the listeners and resets the connections of a host whose process was killed.
    pub(super) fn kill(&mut self, host: usize) {
        let listeners: Vec<u64> = self.hosts[host].listeners.keys().copied().collect();
        listeners.into_iter().for_each(|listener| self.stop_listening(listener));
        let ends = self.connections.iter().flat_map(|(id, connection)| {
            let of_host = |side: &Side| connection.ends[*side as usize].host == Some(host);
            [Side::Dialler, Side::Acceptor].into_iter().filter(of_host).map(|side| (*id, side))
        });
        for (id, side) in ends.collect::<Vec<_>>() {
            self.reset(id, side);
        }
    }

    fn reset(&mut self, id: u64, side: Side) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = connection.end(side);
        let was_connected = end.is_connected && !end.is_forgotten;
        (end.is_open, end.is_forgotten) = (false, true);
        end.unread.clear();
        end.early.clear();
        if was_connected {
            self.send(id, side, Parcel::Reset, 0);
        }
        self.tidy(id);
    }
}

/// Packets.
impl Engine {
    fn send_data(&mut self, connection: u64, from: Side, bytes: Bytes) {
        if let Some(end) = self.connections.get_mut(&connection).map(|connection| connection.end(from)) {
            end.sent += 1;
            let sequence = end.sent;
            self.send(connection, from, Parcel::Data { sequence, bytes }, 0);
        }
    }

    fn send(&mut self, id: u64, from: Side, parcel: Parcel, losses: u32) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let [sender, receiver] = [from, from.other()].map(|side| {
            let End { host, address, .. } = connection.end(side);
            // The host may have changed its address since the connection began.
            host.filter(|host| address.ip().is_loopback() || address.ip() == self.hosts[*host].ip)
        });
        let fate = match (sender, receiver) {
            (Some(sender), Some(receiver)) => {
                self.carry(Carrier::Tcp, sender, receiver, HEADERS + parcel.bytes().len())
            }
            _ => Delivery::Lost,
        };
        let pause = parcel.pause(losses);
        let flight = Flight { connection: id, from, parcel, losses };
        let (at, event) = match (fate, pause) {
            // TCP discards duplicates.
            (Delivery::Arrives { at, again: _ }, _) => (at, SimEvent::Arrives(flight)),
            (Delivery::Lost, Some(pause)) => (self.at + pause, SimEvent::Again(flight)),
            (Delivery::Lost, None) => return self.give_up(id, from),
        };
        self.launch(id, at, event);
    }

    /// Schedules the arrival or retransmission of a packet.
    fn launch(&mut self, id: u64, at: Instant, event: SimEvent) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.flights += 1;
        }
        self.flights += 1;
        self.queue.push(at, event);
    }

    fn give_up(&mut self, id: u64, side: Side) {
        if let Some(connection) = self.connections.get_mut(&id) {
            let end = connection.end(side);
            end.error.get_or_insert(ErrorKind::TimedOut);
            end.is_forgotten = true;
            end.waiting.wake(&mut self.woken);
        }
    }

    fn landed(&mut self, id: u64) -> Option<&mut Connection> {
        self.flights -= 1;
        let connection = self.connections.get_mut(&id)?;
        connection.flights -= 1;
        Some(connection)
    }

    pub(super) fn send_again(&mut self, Flight { connection: id, from, parcel, losses }: Flight) {
        let Some(connection) = self.landed(id) else { return };
        let end = connection.end(from);
        let is_given_up = end.is_forgotten || matches!(parcel, Parcel::Syn) && !end.is_open;
        if !is_given_up {
            self.send(id, from, parcel, losses + 1);
        }
        self.tidy(id);
    }

    pub(super) fn arrive(&mut self, flight: Flight) {
        let Flight { connection: id, from, ref parcel, .. } = flight;
        let Some(connection) = self.landed(id) else { return };
        let to = from.other();
        let is_open = connection.end(to).is_open;

        let hosts = [from, to].map(|side| connection.end(side).host.unwrap_or(usize::MAX));
        let kind = match parcel {
            Parcel::Syn => b'S',
            Parcel::SynAck => b'A',
            Parcel::Refused => b'N',
            Parcel::Data { .. } => b'D',
            Parcel::Reset => b'R',
        };
        self.note(kind, hosts, parcel.bytes());

        match flight.parcel {
            Parcel::Syn => self.take_in(id),
            Parcel::SynAck => self.confirm(id),
            Parcel::Refused => self.fail(id, to, ErrorKind::ConnectionRefused),
            Parcel::Data { sequence, bytes } if is_open => self.receive(id, to, sequence, bytes),
            // A closed end ignores the end of the stream.
            Parcel::Data { ref bytes, .. } if bytes.is_empty() => {}
            Parcel::Data { .. } => self.reject(flight),
            Parcel::Reset => self.fail(id, to, ErrorKind::ConnectionReset),
        }
        self.tidy(id);
    }

    /// Queues a new connection at its listener, or refuses it if there is no listener or the backlog is full.
    fn take_in(&mut self, id: u64) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = connection.end(Side::Acceptor);
        let host = end.host.and_then(|host| self.hosts.get_mut(host));
        let listening = host.and_then(|host| host.listeners.values_mut().find(|it| it.takes(end.address)));
        let Some(listening) = listening.filter(|listening| listening.backlog.len() < BACKLOG) else {
            return self.send(id, Side::Acceptor, Parcel::Refused, 0);
        };
        (end.is_open, end.is_connected) = (true, true);
        listening.backlog.push_back(id);
        listening.acceptors.wake(&mut self.woken);
        self.send(id, Side::Acceptor, Parcel::SynAck, 0);
    }

    fn confirm(&mut self, id: u64) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = connection.end(Side::Dialler);
        end.is_connected = true;
        end.waiting.wake(&mut self.woken);
        if !end.is_open {
            self.reset(id, Side::Dialler);
        }
    }

    fn fail(&mut self, id: u64, side: Side, error: ErrorKind) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = connection.end(side);
        end.error.get_or_insert(error);
        end.is_forgotten = true;
        end.waiting.wake(&mut self.woken);
    }

    /// Answers data for a closed end with a reset. That acknowledges nothing, so the sender retransmits the data until a
    /// reset arrives.
    fn reject(&mut self, flight: Flight) {
        let Flight { connection: id, from, losses, .. } = flight;
        self.send(id, from.other(), Parcel::Reset, 0);
        match flight.parcel.pause(losses) {
            Some(pause) => self.launch(id, self.at + pause, SimEvent::Again(flight)),
            None => self.give_up(id, from),
        }
    }

    fn receive(&mut self, id: u64, side: Side, sequence: u64, bytes: Bytes) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = connection.end(side);
        end.early.insert(sequence, bytes);
        while let Some(bytes) = end.early.remove(&(end.received + 1)) {
            end.received += 1;
            if bytes.is_empty() {
                end.has_ended = true;
            } else {
                end.unread.push_back(bytes);
            }
        }
        end.waiting.wake(&mut self.woken);
    }

    /// Removes a connection once both ends are closed and no packets are in flight.
    fn tidy(&mut self, id: u64) {
        let is_over =
            |connection: &Connection| connection.flights == 0 && connection.ends.iter().all(|end| !end.is_open);
        if self.connections.get(&id).is_some_and(is_over) {
            // Do not drop the wakers here: a foreign waker's destructor may call back into the engine.
            for mut end in self.connections.remove(&id).into_iter().flat_map(|connection| connection.ends) {
                end.waiting.wake(&mut self.woken);
            }
        }
    }
}
