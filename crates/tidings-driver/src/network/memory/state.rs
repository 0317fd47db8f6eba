//! The hosts, ports and streams of a network in memory.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, ErrorKind, Read};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::task::{Poll, Waker};

/// The unread bytes in one direction of a stream at which its writer has to wait.
const WINDOW: usize = 256 << 10;
/// The most datagrams or unaccepted streams that wait at a port.
const BACKLOG: usize = 1_024;
const FIRST_HOST: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// Identifies a port, or one end of a stream.
pub(super) type Id = u64;

/// A host between two crashes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Process {
    host: usize,
    crashes: u64,
}

impl Process {
    pub(super) fn ip(self) -> IpAddr {
        ip_of(self.host)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Streams,
    Datagrams,
}

pub(super) enum Arrival {
    Stream(Id),
    Datagram(Vec<u8>),
}

struct Host {
    name: String,
    crashes: u64,
    ports: Vec<Id>,
}

struct Port {
    host: usize,
    protocol: Protocol,
    address: SocketAddr,
    arrivals: VecDeque<(Arrival, SocketAddr)>,
    receiver: Option<Waker>,
}

/// One end of a stream, with the bytes that travel towards it.
#[derive(Default)]
struct End {
    host: usize,
    far_host: usize,
    far_end: Id,
    incoming: VecDeque<u8>,
    /// The far end writes no more.
    is_finished: bool,
    reader: Option<Waker>,
    /// The far end's task, which waits for capacity in `incoming`.
    writer: Option<Waker>,
}

#[derive(Default)]
pub(super) struct State {
    hosts: Vec<Host>,
    /// The pairs of hosts that cannot reach each other, in both orders.
    cuts: BTreeSet<(usize, usize)>,
    ports: BTreeMap<Id, Port>,
    ends: BTreeMap<Id, End>,
    last_id: Id,
    last_port: u16,
    woken: Vec<Waker>,
}

impl State {
    pub(super) fn take_woken(&mut self) -> Vec<Waker> {
        std::mem::take(&mut self.woken)
    }

    // ---- hosts and faults ----

    pub(super) fn names(&self) -> Vec<String> {
        self.hosts.iter().map(|host| host.name.clone()).collect()
    }

    pub(super) fn find(&self, name: &str) -> Option<usize> {
        self.hosts.iter().position(|host| host.name == name)
    }

    pub(super) fn process(&mut self, name: &str) -> Process {
        if let Some(host) = self.find(name) {
            return Process { host, crashes: self.hosts[host].crashes };
        }
        self.hosts.push(Host { name: name.to_owned(), crashes: 0, ports: Vec::new() });
        Process { host: self.hosts.len() - 1, crashes: 0 }
    }

    pub(super) fn partition(&mut self, one: &[usize], other: &[usize]) {
        for &a in one {
            for &b in other.iter().filter(|b| **b != a) {
                self.cuts.extend([(a, b), (b, a)]);
            }
        }
    }

    pub(super) fn heal(&mut self) {
        self.cuts.clear();
        self.woken.extend(self.ends.values_mut().filter_map(|end| end.reader.take()));
    }

    pub(super) fn crash(&mut self, host: usize) {
        self.hosts[host].crashes += 1;
        let ports = self.hosts[host].ports.iter().copied();
        let ends = self.ends.iter().filter(|(_, end)| end.host == host).map(|(id, _)| *id);
        for id in ports.chain(ends).collect::<Vec<_>>() {
            self.close(id);
        }
    }

    fn check_running(&self, process: Process) -> io::Result<()> {
        if self.hosts[process.host].crashes != process.crashes {
            return Err(io::Error::new(ErrorKind::NetworkDown, "the host has crashed; call MemoryNetwork::host again"));
        }
        Ok(())
    }

    /// Returns the host at `to`, and the source address that it sees.
    fn route(&self, from: usize, to: SocketAddr) -> Option<(usize, IpAddr)> {
        match to.ip().to_canonical() {
            IpAddr::V4(ip) if ip.is_loopback() => Some((from, Ipv4Addr::LOCALHOST.into())),
            ip if ip.is_loopback() => Some((from, ip)),
            IpAddr::V4(ip) => {
                let host = usize::try_from(ip.to_bits().checked_sub(FIRST_HOST.to_bits())?).ok()?;
                (host < self.hosts.len()).then(|| (host, ip_of(from)))
            }
            IpAddr::V6(_) => None,
        }
    }

    // ---- ports ----

    pub(super) fn bind(
        &mut self,
        process: Process,
        protocol: Protocol,
        mut address: SocketAddr,
    ) -> io::Result<(Id, SocketAddr)> {
        self.check_running(process)?;
        let ip = address.ip();
        if !(ip.is_unspecified() || ip.is_loopback() || ip == process.ip()) {
            return Err(io::Error::new(
                ErrorKind::AddrNotAvailable,
                format!("the host has the address {}", process.ip()),
            ));
        }

        if address.port() == 0 {
            for _ in FIRST_EPHEMERAL_PORT..=u16::MAX {
                address.set_port(self.next_port());
                if self.port_at(process.host, protocol, address).is_none() {
                    break;
                }
            }
        }
        if self.port_at(process.host, protocol, address).is_some() {
            return Err(ErrorKind::AddrInUse.into());
        }

        let id = self.next_id();
        self.hosts[process.host].ports.push(id);
        self.ports
            .insert(id, Port { host: process.host, protocol, address, arrivals: VecDeque::new(), receiver: None });
        Ok((id, address))
    }

    /// Returns the next arrival at a port. After a crash, none comes.
    pub(super) fn poll_arrival(&mut self, id: Id, waker: &Waker) -> Poll<(Arrival, SocketAddr)> {
        let Some(port) = self.ports.get_mut(&id) else { return Poll::Pending };
        match port.arrivals.pop_front() {
            Some(arrival) => Poll::Ready(arrival),
            None => wait(&mut port.receiver, waker),
        }
    }

    pub(super) fn send(&mut self, id: Id, datagram: &[u8], to: SocketAddr) {
        let Some(&Port { host, address: mut from, .. }) = self.ports.get(&id) else { return };
        let Some((far_host, source)) = self.route(host, to) else { return };
        if from.ip().is_unspecified() {
            from.set_ip(source);
        }
        if !self.cuts.contains(&(host, far_host)) {
            // A sender does not learn that its datagram was dropped.
            let _ = self.arrive(far_host, to, Arrival::Datagram(datagram.to_vec()), from);
        }
    }

    fn arrive(&mut self, host: usize, to: SocketAddr, arrival: Arrival, from: SocketAddr) -> io::Result<()> {
        let protocol = match arrival {
            Arrival::Stream(_) => Protocol::Streams,
            Arrival::Datagram(_) => Protocol::Datagrams,
        };
        let Some(port) = self.port_at(host, protocol, to) else { return Err(self.refusal(host, to)) };
        if port.arrivals.len() >= BACKLOG {
            return Err(ErrorKind::TimedOut.into());
        }
        port.arrivals.push_back((arrival, from));
        let receiver = port.receiver.take();
        self.woken.extend(receiver);
        Ok(())
    }

    /// Returns the error for a closed port. Tests that come from real sockets often give all hosts loopback addresses.
    fn refusal(&self, host: usize, to: SocketAddr) -> io::Error {
        let is_elsewhere = || self.ports.values().any(|port| port.host != host && overlap(port.address, to));
        if !(to.ip().is_loopback() && is_elsewhere()) {
            return ErrorKind::ConnectionRefused.into();
        }

        let hint = "another host listens there, but each host of a MemoryNetwork has its own loopback addresses; \
                    leave listen and advertise unset, and use the other node's local_addr()";
        io::Error::new(ErrorKind::ConnectionRefused, hint)
    }

    fn port_at(&mut self, host: usize, protocol: Protocol, address: SocketAddr) -> Option<&mut Port> {
        let is_there = |port: &Port| port.protocol == protocol && overlap(port.address, address);
        let id = self.hosts[host].ports.iter().find(|id| self.ports.get(id).is_some_and(is_there))?;
        self.ports.get_mut(id)
    }

    fn next_port(&mut self) -> u16 {
        self.last_port = self.last_port.wrapping_add(1).max(FIRST_EPHEMERAL_PORT);
        self.last_port
    }

    fn next_id(&mut self) -> Id {
        self.last_id += 1;
        self.last_id
    }

    // ---- streams ----

    /// Opens a stream, and returns the dialler's end. Returns `None` while a partition is in the way.
    pub(super) fn connect(&mut self, process: Process, to: SocketAddr) -> io::Result<Option<Id>> {
        self.check_running(process)?;
        let host = process.host;
        let (far_host, source) = self.route(host, to).ok_or(ErrorKind::HostUnreachable)?;
        if self.cuts.contains(&(host, far_host)) {
            return Ok(None);
        }

        let near_end = self.next_id();
        let far_end = self.next_id();
        let from = SocketAddr::new(source, self.next_port());
        self.arrive(far_host, to, Arrival::Stream(far_end), from)?;
        self.ends.insert(near_end, End { host, far_host, far_end, ..End::default() });
        self.ends.insert(far_end, End { host: far_host, far_host: host, far_end: near_end, ..End::default() });
        Ok(Some(near_end))
    }

    pub(super) fn poll_read(&mut self, id: Id, waker: &Waker, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let Some(end) = self.ends.get_mut(&id) else { return Poll::Ready(Err(ErrorKind::ConnectionAborted.into())) };
        if self.cuts.contains(&(end.host, end.far_host)) || (end.incoming.is_empty() && !end.is_finished) {
            return wait(&mut end.reader, waker);
        }
        self.woken.extend(end.writer.take());
        Poll::Ready(end.incoming.read(buffer))
    }

    pub(super) fn poll_write(&mut self, id: Id, waker: &Waker, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Some(&End { host, far_host, far_end, .. }) = self.ends.get(&id) else {
            return Poll::Ready(Err(ErrorKind::ConnectionAborted.into()));
        };

        let far_end = match self.ends.get_mut(&far_end) {
            Some(far_end) if !far_end.is_finished => far_end,
            // A partition hides that the far end is gone.
            None if self.cuts.contains(&(host, far_host)) => return Poll::Ready(Ok(bytes.len())),
            _ => return Poll::Ready(Err(ErrorKind::BrokenPipe.into())),
        };

        let capacity = WINDOW - far_end.incoming.len();
        if capacity == 0 {
            return wait(&mut far_end.writer, waker);
        }
        let count = capacity.min(bytes.len());
        far_end.incoming.extend(&bytes[..count]);
        self.woken.extend(far_end.reader.take());
        Poll::Ready(Ok(count))
    }

    /// Ends the sending side of a stream.
    pub(super) fn finish(&mut self, id: Id) {
        if let Some(&End { far_end, .. }) = self.ends.get(&id)
            && let Some(far_end) = self.ends.get_mut(&far_end)
        {
            far_end.is_finished = true;
            self.woken.extend(far_end.reader.take());
            self.woken.extend(far_end.writer.take());
        }
    }

    /// Removes a port with the streams that wait there, or one end of a stream.
    pub(super) fn close(&mut self, id: Id) {
        if let Some(port) = self.ports.remove(&id) {
            self.hosts[port.host].ports.retain(|other| *other != id);
            self.woken.extend(port.receiver);
            for (arrival, _) in port.arrivals {
                if let Arrival::Stream(end) = arrival {
                    self.close(end);
                }
            }
        }

        self.finish(id);
        let Some(end) = self.ends.remove(&id) else { return };
        self.woken.extend(end.reader);
        self.woken.extend(end.writer);
        // Nobody is left to retransmit what the partition has held up.
        if self.cuts.contains(&(end.host, end.far_host))
            && let Some(far_end) = self.ends.get_mut(&end.far_end)
        {
            far_end.incoming.clear();
        }
    }
}

fn wait<T>(slot: &mut Option<Waker>, waker: &Waker) -> Poll<T> {
    *slot = Some(waker.clone());
    Poll::Pending
}

fn ip_of(host: usize) -> IpAddr {
    Ipv4Addr::from_bits(FIRST_HOST.to_bits().saturating_add(u32::try_from(host).unwrap_or(u32::MAX))).into()
}

fn overlap(bound: SocketAddr, other: SocketAddr) -> bool {
    let is_same_ip = bound.ip() == other.ip().to_canonical();
    bound.port() == other.port() && (is_same_ip || bound.ip().is_unspecified() || other.ip().is_unspecified())
}
