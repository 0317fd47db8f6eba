//! kinship: its core, which does no IO, in the simulator's event queue and over its links.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use kinship_core::{Command, Config, Event, Identity, Node, Security, StreamEvent, StreamId, Transmit};
use tidings_core::Instant;
use tidings_sim::{Queue, Random, Scenario, Traffic};
use xxhash_rust::xxh3::Xxh3;

use super::{Change, GENERATION, News, System, index_of, socket_address};
use crate::links::{Deliveries, Links};

enum SimEvent {
    /// The node's timer fires. Ignored if its deadline has changed since.
    Timer,
    Datagram {
        sent: Instant,
        data: Vec<u8>,
    },
    /// A frame on a TCP connection, without its length prefix.
    Frame {
        connection: StreamId,
        sent: Instant,
        data: Vec<u8>,
    },
    Closed {
        connection: StreamId,
    },
    /// The node joins the seed, unless that is a live member, as kinship's own driver does.
    Join,
}

/// One end of a TCP connection.
struct End {
    /// The index of the node at the other end, and that node's id for the connection.
    peer: (usize, StreamId),
    /// When the handshake is complete and everything sent so far has arrived.
    free_at: Instant,
}

struct Host {
    node: Node,
    deadline: Option<Instant>,
}

pub(super) struct Cluster {
    config: Config,
    random: Random,
    now: Instant,
    hosts: Vec<Option<Host>>,
    queue: Queue<(usize, SimEvent)>,
    links: Links,
    /// Both ends of every connection that neither side has closed and that has lost nothing.
    connections: BTreeMap<(usize, StreamId), End>,
    /// The number of connections opened so far.
    dialled: u64,
    news: Vec<News>,
    hash: Xxh3,
}

impl Cluster {
    pub(super) fn new(scenario: &Scenario, mut random: Random) -> Cluster {
        Cluster {
            config: config(scenario.protocol.interval),
            now: Instant::ZERO,
            hosts: Vec::new(),
            queue: Queue::default(),
            links: Links::new(scenario.link, random.fork()),
            random,
            connections: BTreeMap::new(),
            dialled: 0,
            news: Vec::new(),
            hash: Xxh3::new(),
        }
    }

    fn happen(&mut self, index: usize, event: SimEvent) {
        let Some(Host { node, deadline }) = self.hosts.get_mut(index).and_then(Option::as_mut) else { return };
        let now = kinship_core::Instant::from_nanos(self.now.as_nanos());
        let data = match &event {
            SimEvent::Timer if *deadline != Some(self.now) => return,
            SimEvent::Datagram { data, .. } | SimEvent::Frame { data, .. } => &data[..],
            _ => &[],
        };
        self.hash.update(&self.now.as_nanos().to_le_bytes());
        self.hash.update(&(index as u64).to_le_bytes());
        self.hash.update(data);
        match event {
            SimEvent::Timer => {
                *deadline = None;
                node.handle_timeout(now);
            }
            SimEvent::Datagram { sent, data } => {
                self.links.arrived(sent, self.now);
                // kinship's core ignores a datagram's source address.
                node.handle_datagram(now, socket_address(index), &data);
            }
            SimEvent::Frame { connection, sent, data } => {
                self.links.arrived(sent, self.now);
                node.handle_stream(now, connection, StreamEvent::Frame(&data));
            }
            SimEvent::Closed { connection } => node.handle_stream(now, connection, StreamEvent::Closed),
            SimEvent::Join => {
                self.queue.push(self.now + self.config.rejoin_interval, (index, SimEvent::Join));
                let seed = socket_address(0);
                if node.members().all(|member| member.addr != seed) {
                    node.command(now, Command::Join { seeds: vec![seed] });
                }
            }
        }
        self.drain(index);
    }

    /// Processes the packets, timers and events that the node at `index` has produced.
    fn drain(&mut self, index: usize) {
        while let Some(transmit) = self.host(index).and_then(|host| host.node.poll_transmit()) {
            self.transmit(index, transmit);
        }
        while let Some(event) = self.host(index).and_then(|host| host.node.poll_event()) {
            let (member, change) = match event {
                Event::MemberJoined(member) => (member, Change::Joined),
                Event::MemberDead(member) => (member, Change::Died),
                _ => continue,
            };
            if let Some(subject) = index_of(member.addr) {
                self.news.push(News { at: self.now, observer: index, subject, change });
            }
        }
        let now = self.now;
        let Some(host) = self.host(index) else { return };
        let deadline = host.node.poll_timeout().map(|at| now.max(Instant::ZERO + Duration::from_nanos(at.as_nanos())));
        if host.deadline != deadline {
            host.deadline = deadline;
            if let Some(at) = deadline {
                self.queue.push(at, (index, SimEvent::Timer));
            }
        }
    }

    fn host(&mut self, index: usize) -> Option<&mut Host> {
        self.hosts.get_mut(index)?.as_mut()
    }

    fn transmit(&mut self, index: usize, transmit: Transmit) {
        match transmit {
            Transmit::Datagram { to, payload } => {
                let Some(to) = index_of(to) else { return };
                for at in self.links.send(self.now, index, to, payload.len()).into_iter().flatten() {
                    self.queue.push(at, (to, SimEvent::Datagram { sent: self.now, data: payload.clone() }));
                }
            }
            Transmit::Connect { conn, to } => {
                let Some(to) = index_of(to) else { return };
                let (dialler, acceptor) = ((index, conn), (to, StreamId::inbound(self.dialled)));
                self.dialled += 1;
                let free_at = self.now + self.links.latency() + self.links.latency();
                self.connections.insert(dialler, End { peer: acceptor, free_at });
                self.connections.insert(acceptor, End { peer: dialler, free_at });
            }
            Transmit::Stream { conn, frame } => self.send_frame((index, conn), &frame),
            Transmit::Close { conn } => {
                if let Some(End { peer: (to, connection), free_at }) = self.forget((index, conn)) {
                    let at = free_at.max(self.now) + self.links.latency();
                    self.queue.push(at, (to, SimEvent::Closed { connection }));
                }
            }
        }
    }

    /// Sends a frame as one packet. If the packet is lost, the connection stalls in both directions until kinship's own
    /// deadline ends it.
    fn send_frame(&mut self, from: (usize, StreamId), frame: &[u8]) {
        const LENGTH: usize = 4;
        let Some(end) = self.connections.get_mut(&from) else { return };
        let (to, connection) = end.peer;
        let data = frame.get(LENGTH..).unwrap_or_default().to_vec();
        let sent = end.free_at.max(self.now);
        let [Some(at), _] = self.links.send(sent, from.0, to, data.len()) else {
            self.forget(from);
            return;
        };
        end.free_at = at;
        self.queue.push(at, (to, SimEvent::Frame { connection, sent, data }));
    }

    /// Removes both ends of a connection and returns the given `end`.
    fn forget(&mut self, end: (usize, StreamId)) -> Option<End> {
        let end = self.connections.remove(&end)?;
        self.connections.remove(&end.peer);
        Some(end)
    }
}

/// Returns kinship's LAN settings without encryption, with all times scaled so that it probes once per `interval`. An
/// interval of one second leaves the defaults.
fn config(interval: Duration) -> Config {
    let mut config = Config::lan(Security::InsecurePlaintext);
    let factor = interval.as_secs_f64() / config.probe_interval.as_secs_f64();
    for time in [
        &mut config.probe_interval,
        &mut config.probe_timeout,
        &mut config.dead_reclaim,
        &mut config.gossip_interval,
        &mut config.gossip_to_the_dead,
        &mut config.push_pull_interval,
        &mut config.reconnect_interval,
        &mut config.rejoin_interval,
        &mut config.tcp_timeout,
    ] {
        *time = time.mul_f64(factor);
    }
    config
}

impl System for Cluster {
    fn spawn(&mut self) -> anyhow::Result<()> {
        let index = self.hosts.len();
        let identity = Identity::new(format!("node{index}"), socket_address(index))?;
        let identity = identity.with_epoch(GENERATION / 1_000_000);
        let now = kinship_core::Instant::from_nanos(self.now.as_nanos());
        let (seed, nonces) = (self.random.below(u64::MAX), self.random.seed());
        let node = Node::new(self.config.clone(), identity, now, seed, &nonces)?;
        self.hosts.push(Some(Host { node, deadline: None }));
        self.queue.push(self.now, (index, SimEvent::Join));
        Ok(())
    }

    fn run_until(&mut self, until: Instant) -> anyhow::Result<()> {
        while let Some((at, (index, event))) = self.queue.pop(until) {
            self.now = at;
            self.happen(index, event);
        }
        self.now = until;
        Ok(())
    }

    fn crash(&mut self, index: usize) {
        if let Some(host) = self.hosts.get_mut(index) {
            *host = None;
        }
    }

    fn take_events(&mut self) -> Vec<News> {
        std::mem::take(&mut self.news)
    }

    fn live(&self, observer: usize) -> Vec<usize> {
        let Some(host) = self.hosts.get(observer).and_then(Option::as_ref) else { return Vec::new() };
        let mut live: Vec<usize> = host.node.members().filter_map(|member| index_of(member.addr)).collect();
        live.retain(|index| *index != observer);
        live.sort_unstable();
        live
    }

    fn has_all_key_values(&self, _running: &[usize]) -> bool {
        true
    }

    fn traffic(&self) -> Traffic {
        self.links.traffic()
    }

    fn deliveries(&self) -> Option<Deliveries> {
        Some(self.links.deliveries())
    }

    fn trace_hash(&self) -> Option<u64> {
        Some(self.hash.digest())
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "kinship::Cluster {{ now: {:?}, nodes: {} }}", self.now, self.hosts.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_frame_stalls_a_kinship_connection_until_it_is_dropped() {
        for (loss, known) in [(0.0, vec![0]), (1.0, vec![])] {
            let mut scenario = Scenario::default();
            scenario.link.loss = loss;
            let mut cluster = Cluster::new(&scenario, Random::from_seed(7));
            cluster.spawn().unwrap();
            cluster.spawn().unwrap();
            cluster.run_until(Instant::from_secs(5)).unwrap();
            assert_eq!(cluster.live(1), known, "loss {loss}");
            assert!(cluster.connections.is_empty(), "loss {loss}");
            // A join that failed is tried again after kinship's 10 s, and not before.
            assert_eq!(cluster.dialled, 1, "loss {loss}");
            cluster.run_until(Instant::from_secs(15)).unwrap();
            assert_eq!(cluster.dialled, if known.is_empty() { 2 } else { 1 }, "loss {loss}");
        }
    }
}
