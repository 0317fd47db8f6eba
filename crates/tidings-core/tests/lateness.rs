//! Nodes whose processes stall, on a network that loses nothing.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::{
    Address, Config, Deadline, Dialect, EventKind, Handshake, Instant, Lifetime, Next, Node, NodeId, Outcome,
    PeerIdentity, Recipient, Transmit, Via, invariants,
};

const STEP: Duration = Duration::from_millis(10);
const SECOND: Duration = Duration::from_secs(1);

/// What the kernel keeps for a process until it runs.
enum Input {
    Datagram { from: usize, payload: Vec<u8> },
    Connection { from: usize, transmit: Transmit },
}

struct Host {
    node: Node,
    /// The process runs for one step at a time, and then stalls for this long.
    stall: Duration,
    runs_at: Instant,
    has_descriptors: bool,
    backlog: VecDeque<Input>,
    /// The exchanges that others have opened to this host, and those that it has opened.
    dialled_by_others: usize,
    dials: usize,
    aborts: Vec<Deadline>,
    events: Vec<EventKind>,
}

struct Net {
    now: Instant,
    hosts: Vec<Host>,
}

fn socket(index: usize) -> SocketAddr {
    format!("10.0.0.{}:7000", index + 1).parse().expect("an address")
}

fn index_of(socket: SocketAddr) -> usize {
    (0..255).find(|index| self::socket(*index) == socket).expect("a host")
}

impl Net {
    /// Nodes with a cluster key that know each other. A `datagram_bytes` of 0 turns datagrams off.
    fn new(count: u8, dialect: Dialect, datagram_bytes: usize) -> Net {
        Net::with_rounds_of(SECOND, count, dialect, datagram_bytes)
    }

    fn with_rounds_of(interval: Duration, count: u8, dialect: Dialect, datagram_bytes: usize) -> Net {
        let host = |index: u8| {
            let mut config = Config::new(NodeId::new(format!("node{index}"), 1, Address::from(socket(index.into()))));
            (config.dialect, config.seeds) = (Some(dialect), vec![Address::from(socket(0))]);
            config.gossip_interval = interval;
            let mut node = Node::new(config, Instant::ZERO, [index + 1; 32]).expect("a valid config");
            node.set_max_datagram_bytes(Instant::ZERO, datagram_bytes);
            node.set_handshake(Instant::ZERO, Handshake::Key);
            node.detect_lateness(Instant::ZERO, true);
            Host {
                node,
                stall: Duration::ZERO,
                runs_at: Instant::ZERO,
                has_descriptors: true,
                backlog: VecDeque::new(),
                dialled_by_others: 0,
                dials: 0,
                aborts: Vec::new(),
                events: Vec::new(),
            }
        };
        let mut net = Net { now: Instant::ZERO, hosts: (0..count).map(host).collect() };
        net.run(SECOND * 30);
        assert!(net.hosts.iter().all(|host| host.node.live_nodes().len() == usize::from(count)));
        net.forget();
        net
    }

    fn forget(&mut self) {
        for host in &mut self.hosts {
            (host.dialled_by_others, host.dials) = (0, 0);
            host.aborts.clear();
            host.events.clear();
        }
    }

    fn stop(&mut self, index: usize, time: Duration) {
        self.hosts[index].runs_at = self.now + time;
    }

    fn run(&mut self, time: Duration) {
        self.run_with(time, |_, _| {});
    }

    /// Runs the hosts in steps. `user` is called in each step in which a process runs.
    fn run_with(&mut self, time: Duration, user: impl Fn(&mut Node, Instant)) {
        let end = self.now + time;
        while self.now < end {
            self.now += STEP;
            let running: Vec<usize> =
                (0..self.hosts.len()).filter(|index| self.hosts[*index].runs_at <= self.now).collect();
            for index in running.iter().copied() {
                while let Some(input) = self.hosts[index].backlog.pop_front() {
                    self.read(index, input);
                }
                let host = &mut self.hosts[index];
                user(&mut host.node, self.now);
                if host.node.poll_timeout() <= Some(self.now) {
                    host.node.handle_timeout(self.now);
                }
                host.runs_at = self.now + host.stall;
                self.drain(index);
            }
        }
        self.hosts.iter().for_each(|host| invariants::check(&host.node).expect("it holds at any time"));
    }

    fn drain(&mut self, from: usize) {
        while let Some(datagram) = self.hosts[from].node.poll_datagram() {
            let to = match datagram.to {
                Recipient::Node(address) => index_of(address.to_socket_addr().expect("an IP address")),
                Recipient::Source(source) => index_of(source),
            };
            let opens = datagram.payload[0] == 0x07;
            self.hosts[from].dials += usize::from(opens);
            self.hosts[to].dialled_by_others += usize::from(opens);
            self.hosts[to].backlog.push_back(Input::Datagram { from, payload: datagram.payload.to_vec() });
        }
        while let Some(transmit) = self.hosts[from].node.poll_transmit() {
            let host = &mut self.hosts[from];
            host.dials += 1;
            if !host.has_descriptors {
                host.node.handle_closed(self.now, transmit.exchange, Outcome::NotOpened);
                continue;
            }
            host.node.handle_established(self.now, transmit.exchange);
            let to = &mut self.hosts[index_of(transmit.to.to_socket_addr().expect("an IP address"))];
            to.dialled_by_others += 1;
            to.backlog.push_back(Input::Connection { from, transmit });
        }
        let host = &mut self.hosts[from];
        host.aborts.extend(std::iter::from_fn(|| host.node.poll_abort()).map(|abort| abort.deadline));
        host.events.extend(std::iter::from_fn(|| host.node.poll_event()).map(|event| event.kind));
    }

    /// Hands an input to a node. A connection's exchange runs to its end at once.
    fn read(&mut self, index: usize, input: Input) {
        let now = self.now;
        let (from, Transmit { exchange, mut packet, .. }) = match input {
            Input::Datagram { from, payload } => {
                return drop(self.hosts[index].node.handle_datagram(now, socket(from), &payload));
            }
            Input::Connection { from, transmit } => (from, transmit),
        };
        if !self.hosts[from].node.handle_connected(now, exchange) {
            return self.hosts[from].node.handle_closed(now, exchange, Outcome::Failed);
        }
        let accepted = self.hosts[index].node.accept(now, socket(from).ip()).expect("a free place");
        for (side, via) in [(index, Via::Accepted(accepted)), (from, Via::Dialled(exchange))].into_iter().cycle() {
            let reply = self.hosts[side].node.handle_packet(now, via, &packet, &PeerIdentity::Plaintext);
            match (reply.packet, reply.next) {
                (Some(answer), _) => packet = answer,
                (None, Next::Read | Next::Close) => break,
            }
        }
        self.hosts[from].node.handle_closed(now, exchange, Outcome::Done);
        self.hosts[index].node.handle_closed(now, accepted, Outcome::Done);
    }

    /// Returns the suspicions and deaths that any node has reported.
    fn alarms(&self) -> Vec<&EventKind> {
        let is_alarm =
            |event: &&EventKind| matches!(event, EventKind::NodeSuspected { .. } | EventKind::NodeDied { .. });
        self.hosts.iter().flat_map(|host| &host.events).filter(is_alarm).collect()
    }

    /// Returns how many nodes list this one as live, including itself.
    fn live_at(&self, index: usize) -> usize {
        self.hosts.iter().filter(|host| host.node.is_live(self.hosts[index].node.id())).count()
    }

    /// Returns for how long each node shows this one as busy.
    fn busy_for(&self, index: usize) -> Vec<Option<Duration>> {
        let name = self.hosts[index].node.id().name();
        self.hosts.iter().map(|host| host.node.member(self.now, name)?.busy_for).collect()
    }
}

fn writes(node: &mut Node, now: Instant) {
    let second = (now.as_nanos() / 1_000_000_000).to_string();
    if node.get("second").as_deref() != Some(&second) {
        node.set(now, "second", &second, Lifetime::Forever).expect("a valid key");
    }
}

#[test]
fn late_datagram_answer_cancels_the_fallback_connection() {
    let mut net = Net::new(2, Dialect::Tidings, 1_160);
    let before = *net.hosts[0].node.stats();
    while net.hosts[0].node.stats().connections_opened == before.connections_opened {
        net.stop(1, STEP * 2);
        net.run(STEP);
    }
    // The process runs again, and reads only its datagrams.
    net.hosts[1].backlog.retain(|input| matches!(input, Input::Datagram { .. }));
    net.run(STEP * 5);
    let stats = net.hosts[0].node.stats();
    assert_eq!(net.hosts[0].aborts, [Deadline::Superseded]);
    assert!(stats.exchanges_completed > before.exchanges_completed);
    assert_eq!((stats.exchanges_failed, stats.probes), (before.exchanges_failed, before.probes));
}

#[test]
fn pending_connection_prevents_redial_and_counts_as_evidence() {
    for nodes in [2, 3, 8] {
        let mut net = Net::new(nodes, Dialect::Tidings, 0);
        net.stop(1, SECOND * 100);
        net.run(SECOND * 3);
        // Each peer has at most a round's exchange, a probe and a second probe after the first has timed out.
        let peers = usize::from(nodes) - 1;
        assert!(net.hosts[1].dialled_by_others <= 3 * peers, "{} from {peers}", net.hosts[1].dialled_by_others);
        // Without other members to ask, the evidence grows by one failure in each timeout.
        net.run(SECOND * if nodes == 2 { 7 } else { 4 });
        assert_eq!(net.live_at(1), 1, "among {nodes}");
    }
}

#[test]
fn node_out_of_file_descriptors_accuses_nobody() {
    let mut net = Net::new(4, Dialect::Tidings, 0);
    net.hosts[0].has_descriptors = false;
    net.run(SECOND * 120);
    assert!(net.hosts[0].dials > 100 && net.alarms().is_empty(), "{:?}", net.alarms());
    assert_eq!(net.hosts[0].node.stats().probes, 0);
}

#[test]
fn all_members_spare_a_busy_node_until_it_recovers() {
    let mut net = Net::new(12, Dialect::Tidings, 1_160);
    let dialled_in_ten_seconds = |net: &mut Net| {
        net.forget();
        net.run_with(SECOND * 10, writes);
        assert!(net.alarms().is_empty(), "{:?}", net.alarms());
        net.hosts[3].dialled_by_others
    };
    dialled_in_ten_seconds(&mut net);
    let usual = net.hosts.iter().map(|host| host.dialled_by_others).sum::<usize>() / net.hosts.len();
    assert_eq!(net.busy_for(3), [None; 12]);

    net.hosts[3].stall = SECOND * 3 / 2;
    dialled_in_ten_seconds(&mut net);
    let spared = dialled_in_ten_seconds(&mut net);
    assert!(usual > 50 && spared <= 12, "{usual}, then {spared}");
    let since_the_start = |time: &Option<Duration>| time.is_some_and(|time| (17..=21).contains(&time.as_secs()));
    assert!(net.busy_for(3).iter().all(since_the_start), "{:?}", net.busy_for(3));
    let second = |reader: usize, owner: usize| -> Option<u64> {
        net.hosts[reader].node.node_state(net.hosts[owner].node.id())?.get("second")?.parse().ok()
    };
    assert!(second(0, 3) >= Some(55) && second(3, 0) >= Some(50), "key-values still flow both ways");

    net.hosts[3].stall = Duration::ZERO;
    dialled_in_ten_seconds(&mut net);
    assert!(dialled_in_ten_seconds(&mut net) > usual * 3 / 4);
    assert_eq!(net.busy_for(3), [None; 12]);
}

#[test]
fn busy_member_gets_a_longer_but_finite_timeout() {
    for (stall, lives_for) in [(Duration::ZERO, 2), (SECOND / 2, 14)] {
        let mut net = Net::new(6, Dialect::Tidings, 1_160);
        net.hosts[3].stall = stall;
        net.run(SECOND * 10);
        net.stop(3, SECOND * 100);
        net.run(SECOND * lives_for);
        assert_eq!(net.live_at(3), 6, "stalls of {stall:?}");
        net.run(SECOND * 5);
        assert_eq!(net.live_at(3), 1, "stalls of {stall:?}");
    }
}

#[test]
fn node_reading_answers_late_after_stalls_accuses_nobody() {
    for datagram_bytes in [0, 1_160] {
        let mut net = Net::new(5, Dialect::Tidings, datagram_bytes);
        // That is longer than an exchange may take, and too short to count as a pause.
        net.hosts[0].stall = SECOND * 9 / 10;
        net.run(SECOND * 120);
        assert!(net.alarms().is_empty(), "{:?}", net.alarms());
        assert_eq!(net.hosts[0].node.stats().accusations, 0);
    }
}

#[test]
fn repeatedly_stalling_node_still_detects_a_dead_member() {
    let mut net = Net::with_rounds_of(SECOND / 10, 2, Dialect::Tidings, 1_160);
    net.stop(1, SECOND * 100);
    for _ in 0..10 {
        net.stop(0, SECOND * 2 / 5);
        net.run(SECOND * 5 / 2);
    }
    assert!(net.hosts[0].node.stats().pauses > 5, "each stall is longer than a round");
    assert_eq!(net.live_at(1), 1);
}

#[test]
fn fixed_rate_polling_is_busy_only_with_lateness_detection() {
    let mut net = Net::new(2, Dialect::Tidings, 1_160);
    net.hosts[0].node.detect_lateness(net.now, false);
    net.hosts.iter_mut().for_each(|host| host.stall = SECOND * 3 / 10);
    net.run(SECOND * 20);
    let is_busy = |host: &Host| host.node.busy_since(net.now).is_some();
    assert_eq!(net.hosts.iter().map(is_busy).collect::<Vec<_>>(), [false, true]);
}

/// The node has every reason to dial: it writes, sends and broadcasts all the time, and half of its peers and all but one
/// of its seeds do not answer.
#[test]
fn no_dial_bypasses_the_pacer() {
    for (dialect, datagram_bytes) in [(Dialect::Tidings, 1_160), (Dialect::Tidings, 0), (Dialect::Aiocluster, 0)] {
        let mut net = Net::new(16, dialect, datagram_bytes);
        let seeds = (7..16).map(|index| Address::from(socket(index))).collect();
        net.hosts[0].node.set_seeds(seeds).expect("valid seeds");
        let user = |node: &mut Node, now: Instant| {
            if node.id().name() == "node0" {
                node.set(now, "now", &format!("{now:?}"), Lifetime::Forever).expect("a valid key");
                node.live_nodes().iter().skip(1).for_each(|peer| drop(node.send(now, peer, b"hello")));
                drop(node.broadcast(now, b"hello"));
            }
        };
        net.hosts[0].stall = SECOND / 4;
        net.run_with(SECOND * 10, user);
        (8..16).for_each(|index| net.stop(index, SECOND * 100));
        net.forget();
        net.run_with(SECOND * 30, user);
        // The floor of the allowance is two datagrams a second. Vital dials come on top: the call, which may need a
        // connection too, or in aiocluster's dialect the three exchanges of a round.
        let dials = net.hosts[0].dials;
        assert!((30..=30 * 4).contains(&dials), "{dialect:?}, {datagram_bytes}: {dials}");
        assert!(net.hosts[0].node.stats().dials_shed > 0 || dialect == Dialect::Aiocluster);
    }
}
