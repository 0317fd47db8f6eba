//! Nodes whose processes stall, on a network that loses nothing.

mod net;

use std::net::SocketAddr;
use std::time::Duration;

use net::{Mishap, Packet, Rules};
use tidings_core::internal::{Abort, Carriers, Datagram, Deadline, Handshake, NodeIo};
use tidings_core::{Address, Config, Dialect, EventKind, Instant, Lifetime, Node, NodeId, Outcome, invariants};

const STEP: Duration = Duration::from_millis(10);
const SECOND: Duration = Duration::from_secs(1);

type Net = net::Net<Vec<Host>>;

#[derive(Clone, Default)]
struct Host {
    /// The process runs for one step at a time, and then stalls for this long.
    stall: Duration,
    runs_at: Instant,
    lacks_descriptors: bool,
    /// The exchanges that others have opened to this host, and those that it has opened.
    dialled_by_others: usize,
    dials: usize,
    aborts: Vec<Deadline>,
}

impl Rules for Vec<Host> {
    const TOLERATED: &[Mishap] = &[Mishap::Unwanted];

    fn runs(&self, index: usize, now: Instant) -> bool {
        self[index].runs_at <= now
    }

    fn route(&mut self, from: usize, to: Option<usize>, datagram: &Datagram) -> Option<(usize, usize)> {
        let opens = usize::from(datagram.payload[0] == 0x07);
        self[from].dials += opens;
        self[to?].dialled_by_others += opens;
        Some((from, to?))
    }

    fn dial(&mut self, dialler: &mut Node, now: Instant, opening: &Packet) -> Result<(), Outcome> {
        self[opening.from].dials += 1;
        if self[opening.from].lacks_descriptors {
            return Err(Outcome::NotOpened);
        }
        // The peer's kernel accepts the connection, even while the process stalls.
        dialler.handle_established(now, opening.sender.exchange());
        self[opening.to].dialled_by_others += 1;
        Ok(())
    }

    fn aborted(&mut self, index: usize, abort: &Abort) {
        self[index].aborts.push(abort.deadline);
    }
}

fn socket(index: usize) -> SocketAddr {
    format!("10.0.0.{}:7000", index + 1).parse().expect("an address")
}

impl Net {
    /// Nodes with a cluster key that know each other. A `datagram_bytes` of 0 turns datagrams off.
    fn new(count: u8, dialect: Dialect, datagram_bytes: usize) -> Net {
        Net::with(count, dialect, datagram_bytes, |_, _| ())
    }

    /// Nodes that open a connection for each exchange, and keep none.
    fn with_new_connections(count: u8) -> Net {
        Net::with(count, Dialect::Tidings, 0, |_, config| {
            (config.detect_refusals, config.reuse_connections) = (false, false)
        })
    }

    fn with(count: u8, dialect: Dialect, max_datagram_bytes: usize, change: impl Fn(u8, &mut Config)) -> Net {
        let node = |index: u8| {
            let mut config = Config::new(NodeId::new(format!("node{index}"), 1, Address::from(socket(index.into()))));
            (config.dialect, config.seeds) = (Some(dialect), vec![Address::from(socket(0))]);
            change(index, &mut config);
            let carriers = Carriers { handshake: Handshake::Key, max_datagram_bytes };
            Node::new(config, carriers, Instant::ZERO, [index + 1; 32]).expect("a valid config")
        };
        let mut net = Net::of(vec![Host::default(); count.into()], (0..count).map(node));
        net.run(SECOND * 30);
        assert!(net.nodes.iter().all(|node| node.live_nodes().len() == usize::from(count)));
        net.forget();
        net
    }

    fn forget(&mut self) {
        for host in &mut self.rules {
            (host.dialled_by_others, host.dials) = (0, 0);
            host.aborts.clear();
        }
        self.events.iter_mut().for_each(Vec::clear);
    }

    fn stop(&mut self, index: usize, time: Duration) {
        self.rules[index].runs_at = self.now + time;
    }

    fn run(&mut self, time: Duration) {
        self.run_with(time, |_, _| {});
    }

    /// Runs the hosts in steps. `user` is called in each step in which a process runs.
    fn run_with(&mut self, time: Duration, user: impl Fn(&mut Node, Instant)) {
        let end = self.now + time;
        while self.now < end {
            self.now += STEP;
            for index in 0..self.nodes.len() {
                if self.rules.runs(index, self.now) {
                    self.read_backlog(index);
                    self.input(index, &user);
                    if self.nodes[index].poll_timeout() <= Some(self.now) {
                        self.wake(index);
                    }
                    self.stop(index, self.rules[index].stall);
                }
            }
        }
        self.nodes.iter().for_each(|node| invariants::check(node).expect("it holds at any time"));
    }

    /// Hands a node what its kernel has kept. A connection's exchange runs to its end at once.
    fn read_backlog(&mut self, index: usize) {
        while let Some(position) = self.datagrams.iter().position(|flight| flight.to == index) {
            let flight = self.datagrams.remove(position).expect("a position in the queue");
            self.deliver_datagram(&flight);
        }
        while let Some(position) = self.packets.iter().position(|packet| packet.to == index) {
            let packet = self.packets.remove(position);
            self.finish_exchange(packet);
        }
    }

    /// Returns the suspicions and deaths that any node has reported.
    fn alarms(&self) -> Vec<&EventKind> {
        let is_alarm =
            |event: &&EventKind| matches!(event, EventKind::NodeSuspected { .. } | EventKind::NodeDied { .. });
        self.events.iter().flatten().map(|event| &event.kind).filter(is_alarm).collect()
    }

    /// Returns how many nodes list this one as live, including itself.
    fn live_at(&self, index: usize) -> usize {
        self.nodes.iter().filter(|node| node.is_live(self.nodes[index].id())).count()
    }

    /// Returns for how long each node shows this one as busy.
    fn busy_for(&self, index: usize) -> Vec<Option<Duration>> {
        let name = self.nodes[index].id().name();
        self.nodes.iter().map(|node| node.member(self.now, name)?.busy_for).collect()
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
    let before = *net.nodes[0].stats();
    while net.nodes[0].stats().connections_opened == before.connections_opened {
        net.stop(1, STEP * 2);
        net.run(STEP);
    }
    // The process runs again, and reads only its datagrams.
    net.packets.retain(|packet| packet.to != 1);
    net.run(STEP * 5);
    let stats = net.nodes[0].stats();
    assert_eq!(net.rules[0].aborts, [Deadline::Superseded]);
    assert!(stats.exchanges_completed > before.exchanges_completed);
    assert_eq!((stats.exchanges_failed, stats.probes), (before.exchanges_failed, before.probes));
}

#[test]
fn pending_connection_prevents_redial_and_counts_as_evidence() {
    for nodes in [2, 3, 8] {
        let mut net = Net::with_new_connections(nodes);
        net.stop(1, SECOND * 100);
        net.run(SECOND * 3);
        // Each peer has at most a round's exchange, a probe and a second probe after the first has timed out.
        let peers = usize::from(nodes) - 1;
        assert!(net.rules[1].dialled_by_others <= 3 * peers, "{} from {peers}", net.rules[1].dialled_by_others);
        // Without other members to ask, the evidence grows by one failure in each timeout.
        net.run(SECOND * if nodes == 2 { 7 } else { 4 });
        assert_eq!(net.live_at(1), 1, "among {nodes}");
    }
}

#[test]
fn node_out_of_file_descriptors_accuses_nobody() {
    let mut net = Net::with_new_connections(4);
    net.rules[0].lacks_descriptors = true;
    net.run(SECOND * 120);
    assert!(net.rules[0].dials > 100 && net.alarms().is_empty(), "{:?}", net.alarms());
    assert_eq!(net.nodes[0].stats().probes, 0);
}

#[test]
fn all_members_spare_a_busy_node_until_it_recovers() {
    // Frequent offers make the difference plain.
    let mut net = Net::with(12, Dialect::Tidings, 1_160, |_, config| config.replication_interval = SECOND / 5);
    let dialled_in_ten_seconds = |net: &mut Net| {
        net.forget();
        net.run_with(SECOND * 10, writes);
        assert!(net.alarms().is_empty(), "{:?}", net.alarms());
        net.rules[3].dialled_by_others
    };
    dialled_in_ten_seconds(&mut net);
    let usual = net.rules.iter().map(|host| host.dialled_by_others).sum::<usize>() / net.rules.len();
    assert_eq!(net.busy_for(3), [None; 12]);

    net.rules[3].stall = SECOND * 3 / 2;
    dialled_in_ten_seconds(&mut net);
    let spared = dialled_in_ten_seconds(&mut net);
    assert!(usual > 50 && spared <= 12, "{usual}, then {spared}");
    let since_the_start = |time: &Option<Duration>| time.is_some_and(|time| (17..=21).contains(&time.as_secs()));
    assert!(net.busy_for(3).iter().all(since_the_start), "{:?}", net.busy_for(3));
    let second = |reader: usize, owner: usize| -> Option<u64> {
        net.nodes[reader].node_state(net.nodes[owner].id())?.get("second")?.parse().ok()
    };
    assert!(second(0, 3) >= Some(55) && second(3, 0) >= Some(50), "key-values still flow both ways");

    net.rules[3].stall = Duration::ZERO;
    dialled_in_ten_seconds(&mut net);
    assert!(dialled_in_ten_seconds(&mut net) > usual * 3 / 4);
    assert_eq!(net.busy_for(3), [None; 12]);
}

#[test]
fn busy_member_gets_a_longer_but_finite_timeout() {
    for (stall, lives_for) in [(Duration::ZERO, 2), (SECOND / 2, 14)] {
        let mut net = Net::new(6, Dialect::Tidings, 1_160);
        net.rules[3].stall = stall;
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
        net.rules[0].stall = SECOND * 9 / 10;
        net.run(SECOND * 120);
        assert!(net.alarms().is_empty(), "{:?}", net.alarms());
        assert_eq!(net.nodes[0].stats().accusations, 0);
    }
}

#[test]
fn repeatedly_stalling_node_still_detects_a_dead_member() {
    let mut net = Net::with(2, Dialect::Tidings, 1_160, |_, config| config.gossip_interval = SECOND / 10);
    net.stop(1, SECOND * 100);
    for _ in 0..10 {
        net.stop(0, SECOND * 2 / 5);
        net.run(SECOND * 5 / 2);
    }
    assert!(net.nodes[0].stats().pauses > 5, "each stall is longer than a round");
    assert_eq!(net.live_at(1), 1);
}

#[test]
fn fixed_rate_polling_is_busy_only_with_lateness_detection() {
    let mut net = Net::with(2, Dialect::Tidings, 1_160, |index, config| config.detect_lateness = index != 0);
    net.rules.iter_mut().for_each(|host| host.stall = SECOND * 3 / 10);
    net.run(SECOND * 20);
    let is_busy = |node: &Node| node.busy_since(net.now).is_some();
    assert_eq!(net.nodes.iter().map(is_busy).collect::<Vec<_>>(), [false, true]);
}

/// The node has every reason to dial: it writes, sends and broadcasts all the time, and half of its peers and all but one
/// of its seeds do not answer.
#[test]
fn no_dial_bypasses_the_pacer() {
    for (dialect, datagram_bytes) in [(Dialect::Tidings, 1_160), (Dialect::Tidings, 0), (Dialect::Aiocluster, 0)] {
        let mut net = Net::new(16, dialect, datagram_bytes);
        let seeds = (7..16).map(|index| Address::from(socket(index))).collect();
        net.nodes[0].set_seeds(seeds).expect("valid seeds");
        let user = |node: &mut Node, now: Instant| {
            if node.id().name() == "node0" {
                node.set(now, "now", &format!("{now:?}"), Lifetime::Forever).expect("a valid key");
                node.live_nodes().iter().skip(1).for_each(|peer| drop(node.send(now, peer, b"hello")));
                drop(node.broadcast(now, b"hello"));
            }
        };
        net.rules[0].stall = SECOND / 4;
        net.run_with(SECOND * 10, user);
        (8..16).for_each(|index| net.stop(index, SECOND * 100));
        net.forget();
        net.run_with(SECOND * 30, user);
        // The floor of the allowance is two datagrams a second. Vital dials come on top: the call, which may need a
        // connection too, or in aiocluster's dialect the three exchanges of a round.
        let dials = net.rules[0].dials;
        assert!((30..=30 * 4).contains(&dials), "{dialect:?}, {datagram_bytes}: {dials}");
        assert!(net.nodes[0].stats().dials_shed > 0 || dialect == Dialect::Aiocluster);
    }
}
