//! Exchanges in datagrams, between nodes whose network is a function call.

mod net;

use std::net::SocketAddr;
use std::time::Duration;

use net::{Packet, Rules};
use tidings_core::internal::{Carriers, Datagram, Next, NodeIo, Via};
use tidings_core::{Address, Config, Dialect, Instant, Lifetime, Node, NodeId, Outcome, PeerIdentity, Recipient};

const MAX_BYTES: usize = 1_160;

type Net = net::Net<Links>;

/// The faults of the network, and what it has carried.
struct Links {
    /// Whether a datagram from this node arrives.
    arrives: fn(usize, &Datagram) -> bool,
    /// The node in front of which something sends every datagram back.
    echo: Option<usize>,
    /// The node whose connections fail in both directions, and how.
    without_tcp: Option<(usize, Outcome)>,
    connections: usize,
    /// Each datagram so far, with its sender and its destination.
    datagrams: Vec<(usize, SocketAddr, Datagram)>,
}

impl Rules for Links {
    fn route(&mut self, from: usize, to: Option<usize>, datagram: &Datagram) -> Option<(usize, usize)> {
        let to = to?;
        self.datagrams.push((from, socket(to), datagram.clone()));
        (self.arrives)(from, datagram).then_some(if self.echo == Some(to) { (to, from) } else { (from, to) })
    }

    fn dial(&mut self, _: &mut Node, _: Instant, &Packet { from, to, .. }: &Packet) -> Result<(), Outcome> {
        self.connections += 1;
        match self.without_tcp {
            Some((node, outcome)) if [from, to].contains(&node) => Err(outcome),
            _ => Ok(()),
        }
    }
}

fn socket(index: usize) -> SocketAddr {
    format!("10.0.0.{}:7000", index + 1).parse().expect("an address")
}

fn config(index: usize) -> Config {
    let mut config = Config::new(NodeId::new(format!("node{index}"), 1, Address::from(socket(index))));
    config.dialect = Some(Dialect::Tidings);
    config.seeds = vec![Address::from(socket(0))];
    config
}

impl Net {
    /// Nodes that use datagrams, where `uses` says so, and know each other.
    fn new(count: usize, uses: fn(usize) -> bool) -> Net {
        Net::with(count, uses, |_| ())
    }

    fn with(count: usize, uses: fn(usize) -> bool, change: fn(&mut Config)) -> Net {
        let node = |index| {
            let seed = [u8::try_from(index + 1).expect("few nodes"); 32];
            let mut config = config(index);
            change(&mut config);
            let carriers =
                Carriers { max_datagram_bytes: if uses(index) { MAX_BYTES } else { 0 }, ..Carriers::PLAIN_TCP };
            Node::new(config, carriers, Instant::ZERO, seed).expect("a valid config")
        };
        let links =
            Links { arrives: |_, _| true, echo: None, without_tcp: None, connections: 0, datagrams: Vec::new() };
        let mut net = Net::of(links, (0..count).map(node));
        net.run_for(Duration::from_secs(20));
        assert!(net.nodes.iter().all(|node| node.live_nodes().len() == count));
        net.forget();
        net
    }

    fn forget(&mut self) {
        self.rules.connections = 0;
        self.rules.datagrams.clear();
    }

    fn get(&self, index: usize, owner: usize, key: &str) -> Option<&str> {
        self.nodes[index].node_state(self.nodes[owner].id())?.get(key)
    }
}

#[test]
fn idle_cluster_and_short_updates_need_only_the_watchers_connections() {
    let mut net = Net::new(4, |_| true);
    net.run_for(Duration::from_secs(300));
    assert_eq!(net.rules.connections, 4, "each node renews its connection to the member that it watches");
    assert!(net.rules.datagrams.len() > 100, "{}", net.rules.datagrams.len());
    let longest = net.rules.datagrams.iter().map(|(_, _, datagram)| datagram.payload.len()).max();
    assert!(longest < Some(120), "{longest:?}");

    net.forget();
    net.nodes[1].set(net.now, "port", "8080", Lifetime::Forever).expect("a valid key");
    net.run_for(Duration::from_secs(5));
    assert!((0..4).all(|index| net.get(index, 1, "port") == Some("8080")));
    assert!(net.rules.connections <= 2, "{}", net.rules.connections);
    let carried = std::iter::from_fn(|| net.nodes[1].poll_carried()).last().expect("some were carried");
    assert_eq!(carried.outcome, Outcome::Done);
    assert!(carried.peer.is_some() && carried.sent > 0 && carried.received > 0, "{carried:?}");
}

#[test]
fn idle_node_sends_at_most_350_bytes_per_second() {
    const NODES: usize = 10;
    const SECONDS: usize = 300;
    // IPv4, UDP, nonce and tag.
    const OVERHEAD: usize = 20 + 8 + 24 + 16;
    let mut net = Net::new(NODES, |_| true);
    net.run_for(Duration::from_secs(SECONDS as u64));
    let bytes: usize = net.rules.datagrams.iter().map(|(_, _, datagram)| OVERHEAD + datagram.payload.len()).sum();
    assert_eq!(net.rules.connections, NODES, "each node renews its connection to the member that it watches");
    assert!(bytes <= 350 * NODES * SECONDS, "{} bytes a second", bytes / NODES / SECONDS);
}

#[test]
fn payload_too_long_for_udp_uses_a_connection() {
    let mut net = Net::new(3, |_| true);
    let long = "x".repeat(20_000);
    net.nodes[2].set(net.now, "long", &long, Lifetime::Forever).expect("a valid key");
    net.run_for(Duration::from_secs(10));
    assert!((0..3).all(|index| net.get(index, 2, "long") == Some(&long)));
    assert!(net.rules.connections > 0);
    assert!(net.rules.datagrams.iter().all(|(_, _, datagram)| datagram.payload.len() <= MAX_BYTES));
    assert!(net.nodes.iter().all(|node| node.stats().datagrams_unanswered == 0));
}

#[test]
fn blocked_udp_backs_off_and_causes_no_suspicion() {
    let mut net = Net::new(3, |_| true);
    net.rules.arrives = |_, _| false;
    net.run_for(Duration::from_secs(600));
    assert!(net.nodes.iter().all(|node| node.live_nodes().len() == 3 && node.stats().accusations == 0));
    assert!(net.nodes.iter().all(|node| node.stats().datagrams_unanswered > 0));
    assert!(net.rules.connections > 1_000, "{}", net.rules.connections);
    // Four in a row for each pair, and then one after 1, 2, 4 and 8 minutes.
    assert!(net.rules.datagrams.len() <= 6 * 8, "{}", net.rules.datagrams.len());
    net.forget();
    net.rules.arrives = |_, _| true;
    net.run_for(Duration::from_secs(3_600));
    net.forget();
    net.run_for(Duration::from_secs(60));
    assert!(net.rules.connections <= 6, "{}: they find out when datagrams pass again", net.rules.connections);
}

#[test]
fn blocked_tcp_is_reported_and_short_values_still_arrive() {
    for outcome in [Outcome::Refused, Outcome::Unreachable, Outcome::Failed] {
        let mut net = Net::new(3, |_| true);
        net.rules.without_tcp = Some((2, outcome));
        net.nodes[2].set(net.now, "long", &"x".repeat(3_000), Lifetime::Forever).expect("a valid key");
        net.nodes[2].set(net.now, "short", "behind it", Lifetime::Forever).expect("a valid key");
        net.run_for(Duration::from_secs(60));
        assert_eq!([0, 1].map(|index| net.get(index, 2, "short")), [Some("behind it"); 2], "{outcome}");
        let shown = |net: &Net| net.nodes[0].member(net.now, "node2").expect("a member").failing_connections();
        for _ in 0..60 {
            net.run_for(Duration::from_secs(1));
            assert_eq!(shown(&net), Some(outcome));
        }
        net.rules.without_tcp = None;
        net.run_for(Duration::from_secs(180));
        assert_eq!((net.get(0, 2, "long").is_some(), shown(&net)), (true, None));
    }
}

#[test]
fn member_unreachable_by_udp_is_reported() {
    let mut net = Net::new(2, |index| index == 0);
    net.run_for(Duration::from_secs(10));
    let contact = net.nodes[0].member(net.now, "node1").expect("a member").contact;
    assert_eq!((contact.datagrams_fail, contact.connection_failure), (true, None));
}

#[test]
fn node_without_udp_support_stays_a_member() {
    let mut net = Net::new(3, |index| index != 1);
    net.run_for(Duration::from_secs(120));
    assert!(net.nodes.iter().all(|node| node.live_nodes().len() == 3 && node.stats().accusations == 0));
    assert!(net.rules.datagrams.iter().all(|(from, ..)| *from != 1), "it sends none");
}

#[test]
fn replayed_datagram_is_ignored_and_unanswered() {
    let mut net = Net::new(3, |_| true);
    net.run_for(Duration::from_secs(10));
    for (from, to, datagram) in net.rules.datagrams.clone() {
        let Some(to) = (0..3).find(|index| socket(*index) == to) else { continue };
        let before = format!("{:?}", net.nodes[to].snapshot(net.now));
        net.nodes[to].handle_datagram(net.now, socket(from), &datagram.payload);
        assert_eq!(format!("{:?}", net.nodes[to].snapshot(net.now)), before);
        assert_eq!((net.nodes[to].poll_datagram(), net.nodes[to].poll_transmit()), (None, None));
    }
}

/// Returns a question of node 1 that node 0 has not got, although it has got later ones. With `has_tcp`, node 0 has
/// answered it over a connection.
fn overtaken_question(net: &mut Net, has_tcp: bool) -> Datagram {
    net.rules.without_tcp = (!has_tcp).then_some((1, Outcome::TimedOut));
    net.rules.arrives = |from, _| from != 1;
    net.run_for(Duration::from_secs(1));
    let is_question = |datagram: &Datagram| datagram.to == Recipient::Node(socket(0).into());
    let (.., question) =
        net.rules.datagrams.iter().find(|(from, _, it)| *from == 1 && is_question(it)).expect("a call");
    let question = question.clone();

    net.rules.arrives = |_, _| true;
    net.run_for(Duration::from_secs(1));
    question
}

fn is_answered(net: &mut Net, question: &Datagram) -> bool {
    net.nodes[0].handle_datagram(net.now, socket(1), &question.payload);
    net.nodes[0].poll_datagram().is_some()
}

#[test]
fn overtaken_question_is_answered_once_and_only_while_it_is_fresh() {
    let mut net = Net::new(2, |_| true);
    let question = overtaken_question(&mut net, false);
    assert!(is_answered(&mut net, &question));
    net.run_for(Duration::from_secs(1));
    assert!(!is_answered(&mut net, &question));

    let mut net = Net::new(2, |_| true);
    let question = overtaken_question(&mut net, false);
    net.run_for(Duration::from_secs(10));
    assert!(!is_answered(&mut net, &question));
}

#[test]
fn question_that_a_connection_has_repeated_is_not_answered_again() {
    let mut net = Net::new(2, |_| true);
    let question = overtaken_question(&mut net, true);
    assert!(net.rules.connections > 0 && !is_answered(&mut net, &question));
}

#[test]
fn replay_is_unanswered_after_more_questions_than_a_node_remembers() {
    let mut net = Net::with(8, |_| true, |config| config.replication_interval = Duration::from_millis(10));
    let write = |net: &mut Net| {
        for node in &mut net.nodes {
            node.set(net.now, "time", &format!("{:?}", net.now), Lifetime::Forever).expect("a valid key");
        }
        net.run_for(Duration::from_millis(10));
    };
    (0..200).for_each(|_| write(&mut net));
    let asks = |(from, _, it): &&(usize, _, Datagram)| *from == 1 && it.to == Recipient::Node(socket(0).into());
    let (.., question) =
        net.rules.datagrams.iter().filter(asks).rfind(|(.., it)| it.payload[0] == 7).expect("an offer");
    let question = question.clone();

    let (began, before) = (net.now, net.nodes[0].stats().exchanges_accepted);
    while net.nodes[0].stats().exchanges_accepted < before + 135 {
        write(&mut net);
    }
    assert!(net.now < began + Duration::from_millis(4_500), "its age alone would give it away: {:?}", net.now);
    assert!(!is_answered(&mut net, &question));
}

#[test]
fn datagram_replayed_to_another_member_proves_no_liveness() {
    let mut net = Net::new(8, |_| true);
    net.run_for(Duration::from_secs(10));
    for (from, to, datagram) in net.rules.datagrams.clone() {
        for other in (0..8).filter(|other| socket(*other) != to && *other != from) {
            let node = &mut net.nodes[other];
            let before = format!("{:?}", node.snapshot(net.now));
            node.handle_datagram(net.now, socket(from), &datagram.payload);
            assert!(format!("{:?}", node.snapshot(net.now)) == before, "{other} believes what {from} sent to {to}");
        }
    }
}

#[test]
fn reflected_datagram_is_not_accepted_as_an_answer() {
    let mut net = Net::new(3, |_| true);
    net.rules.echo = Some(1);
    net.run_for(Duration::from_secs(300));
    assert!(net.nodes.iter().all(|node| node.live_nodes().len() == 3 && node.stats().accusations == 0));
    let echoed = net.rules.datagrams.iter().filter(|(_, _, datagram)| datagram.to == Recipient::Node(socket(1).into()));
    assert!(echoed.count() <= 12, "connections take over");
}

/// A connection continues an exchange that the acceptor does not have: it has expired, or the acceptor has restarted
/// since, with datagrams or without.
#[test]
fn unknown_exchange_continuation_is_ended_without_rejection() {
    let mut net = Net::new(2, |index| index == 0);
    for (index, rest) in [(0, &b""[..]), (0, b"\x0a\x02hi"), (1, b""), (1, b"\x0a\x02hi")] {
        let (node, packet) = (&mut net.nodes[index], [b"\x37abcd", rest].concat());
        let exchange = node.accept(net.now, socket(5).ip()).expect("a free place");
        let reply = node.handle_packet(net.now, Via::Accepted(exchange), &packet, &PeerIdentity::Plaintext);
        assert_eq!((reply.packet.as_deref(), reply.next, reply.rejected), (Some(&b"\x3fabcd"[..]), Next::Close, None));
    }
}

#[test]
fn oversized_datagram_answer_waits_for_a_slow_connection() {
    let mut net = Net::new(2, |_| true);
    // Only the datagrams of exchanges that node 0 opens arrive, and no connection is opened.
    net.nodes[1].set(net.now, "long", &"x".repeat(50_000), Lifetime::Forever).expect("a valid key");
    // The sums of its table are longer than this.
    net.nodes[1].set_max_datagram_bytes(net.now, 256);
    net.rules.arrives = |from, datagram| from == 0 || matches!(datagram.to, Recipient::Source(_));
    let (resume, began) = loop {
        net.now += Duration::from_millis(10);
        net.wake(0);
        while let Some(flight) = net.datagrams.pop_front() {
            net.deliver_datagram(&flight);
        }
        if let Some(packet) = net.packets.iter().find(|packet| packet.from == 0 && packet.bytes[0] == 0x37) {
            break (packet.bytes.clone(), net.now);
        }
        assert!(net.now < Instant::from_secs(60), "no exchange moves to a connection");
    };
    while net.now < began + Duration::from_secs(5) {
        net.now += Duration::from_millis(10);
        net.nodes[1].handle_timeout(net.now);
    }
    let exchange = net.nodes[1].accept(net.now, socket(0).ip()).expect("a free place");
    let reply = net.nodes[1].handle_packet(net.now, Via::Accepted(exchange), &resume, &PeerIdentity::Plaintext);
    assert!(reply.packet.is_some_and(|packet| packet.len() > 256), "{:?}", reply.rejected);
}

/// The clock is optional on the wire. Without it, only a token can date a question.
#[test]
fn request_without_a_clock_needs_a_token_first() {
    const CLOCK: usize = 6;
    // Otherwise the late timer would add an announcement to the round's question.
    let mut net = Net::with(2, |_| true, |config| config.detect_lateness = false);
    net.now += Duration::from_secs(1);
    net.wake(0);
    let mut answers = Vec::new();
    while let Some(mut question) = net.datagrams.pop_front() {
        question.payload.truncate(question.payload.len() - CLOCK);
        net.deliver_datagram(&question);
        let answer = net.datagrams.pop_back().filter(|flight| flight.from == 1).expect("an answer");
        answers.push(answer.payload[0]);
        net.deliver_datagram(&answer);
    }
    assert_eq!(answers, [0x27, 0x17]);
}

#[test]
fn machine_restored_from_a_snapshot_is_still_heard() {
    let mut net = Net::new(3, |_| true);
    let snapshot = net.nodes[1].clone();
    net.run_for(Duration::from_secs(120));
    net.nodes[1] = snapshot;
    net.nodes[1].set(net.now, "restored", "yes", Lifetime::Forever).expect("a valid key");
    net.run_for(Duration::from_secs(30));
    assert!(net.nodes.iter().all(|node| node.live_nodes().len() == 3 && node.stats().accusations == 0));
    assert!((0..3).all(|index| net.get(index, 1, "restored") == Some("yes")));
}

/// What a holder of the key, or anybody in a cluster without one, can send.
#[test]
fn garbage_datagram_is_counted_and_otherwise_ignored() {
    // Whatever answers no open exchange may merely be late.
    const ANSWERS: [u8; 5] = [0x17, 0x1f, 0x27, 0x2f, 0x47];
    let mut net = Net::new(3, |_| true);
    let node = &mut net.nodes[0];
    let size = |node: &Node| format!("{node:?}").matches(',').count();
    let (before, mut malformed) = (size(node), 0);
    for number in 0..10_000_u16 {
        let [high, kind] = number.to_be_bytes();
        let datagram = [&[kind, high][..], &[0xff; 100]].concat();
        node.handle_datagram(net.now, SocketAddr::from(([10, 1, high, kind], 7000)), &datagram);
        malformed += u64::from(!ANSWERS.contains(&kind));
    }
    assert_eq!(node.stats().rejected.malformed, malformed);
    assert_eq!((node.poll_datagram(), node.poll_transmit()), (None, None));
    assert!(size(node) <= before, "{} fields and entries, after {before}", size(node));
}

#[test]
fn unproven_address_gets_no_amplified_reply() {
    let mut net = Net::new(3, |_| true);
    // Somebody holds a question back, so that it is new to its reader, and sends it from another's address.
    net.rules.arrives = |_, _| false;
    // Soon afterwards, the dialler would repeat it over a connection.
    while net.rules.datagrams.is_empty() {
        net.run_for(Duration::from_millis(10));
    }
    let victim: SocketAddr = "10.9.9.9:53".parse().expect("an address");
    let mut challenges = 0;
    for (_, to, datagram) in net.rules.datagrams.clone() {
        let Some(to) = (0..3).find(|index| socket(*index) == to) else { continue };
        net.nodes[to].handle_datagram(net.now, victim, &datagram.payload);
        while let Some(answer) = net.nodes[to].poll_datagram() {
            assert!(answer.payload.len() < datagram.payload.len());
            assert_eq!(answer.to, Recipient::Source(victim));
            challenges += 1;
        }
    }
    assert!(challenges > 0);
}
