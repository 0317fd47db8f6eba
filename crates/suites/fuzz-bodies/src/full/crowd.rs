//! Searches for the most expensive packet that can be sent to a node with thousands of members.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::LazyLock;
use std::time::Duration;

use tidings_core::internal::{Carriers, Delta, KeyValueUpdate, MAX_VERSION, NodeDelta, NodeIo, Via};
use tidings_core::wire::aiocluster::{Digest, Message, NodeDigest, Packet, encode};
use tidings_core::{
    Address, Config, Dialect, ExchangeId, Instant, Node, NodeId, Outcome, PeerIdentity, ReportedSettings, Run,
    ValueStatus, Work, invariants,
};

/// The number of known members, large enough that visiting each one exceeds the fixed work budget of a packet.
const NODES: usize = 6_000;

const _: () = assert!(NODES as u64 * Work::VISIT_WEIGHT > Work::MAX_PER_INPUT);

const PEER: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 9));

const CLUSTER_ID: &str = "c";

/// Returns the id of the member with this `number`.
#[must_use]
pub fn member(number: usize) -> NodeId {
    NodeId::new(format!("n{number}"), 1, Address::new("h", 7_000))
}

/// Returns the id of the node under test with `generation`. The running node has generation 1.
fn own_id(generation: u64) -> NodeId {
    NodeId::new("me", generation, Address::new("me", 7_000))
}

/// The node under test, with all members live, and its current time.
static NODE: LazyLock<(Node, Instant)> = LazyLock::new(|| {
    let mut config = Config::new(own_id(1));
    config.dialect = Some(Dialect::Aiocluster);
    config.cluster_id = CLUSTER_ID.into();
    config.limits.max_nodes = NODES + 100;
    config.limits.decode.max_packet_bytes = 1 << 20;
    config.seeds = vec![Address::new("h", 7_000)];
    let mut now = Instant::from_secs(1_000);
    let mut node = Node::new(config, Carriers::PLAIN_TCP, now, [1; 32]).expect("a valid config");
    for some in (0..NODES).collect::<Vec<_>>().chunks(1_000) {
        for heartbeat in 1..=4 {
            let entries = some.iter().map(|number| entry(member(*number), heartbeat)).collect();
            let syn = packet(Message::Syn { digest: Digest { entries, partial: false } });
            let exchange = node.accept(now, PEER).expect("a place");
            node.handle_packet(now, Via::Accepted(exchange), &syn, &PeerIdentity::default());
            let node_deltas = some.iter().map(|number| news(*number)).collect();
            let ack = packet(Message::Ack { delta: Delta { node_deltas } });
            node.handle_packet(now, Via::Accepted(exchange), &ack, &PeerIdentity::default());
            node.handle_closed(now, exchange, Outcome::Done);
            now += Duration::from_millis(200);
        }
    }
    assert_eq!(node.live_nodes().len(), NODES + 1, "all are live");
    (node, now)
});

fn entry(node_id: NodeId, heartbeat: u64) -> NodeDigest {
    NodeDigest {
        node_id,
        heartbeat,
        last_gc_version: 0,
        max_version: 1,
        complete_version: None,
        run: Run::new(1),
        released_version: None,
        silence_ms: None,
    }
}

/// Returns a delta with one key of the member with this `number`.
fn news(number: usize) -> NodeDelta {
    let update = KeyValueUpdate { key: "k".into(), value: "v".into(), version: 1, status: ValueStatus::Set };
    NodeDelta {
        node_id: member(number),
        from_version_excluded: 0,
        last_gc_version: 0,
        key_values: vec![update],
        max_version: Some(1),
        sender_complete_version: Some(1),
        run: Run::new(1),
    }
}

/// Encodes `message` as a packet of the test cluster.
#[must_use]
pub fn packet(message: Message) -> Vec<u8> {
    packet_of_revision(1, message)
}

/// Encodes `message` with the given protocol revision. Python's aiocluster uses revision 0.
fn packet_of_revision(protocol_revision: u32, message: Message) -> Vec<u8> {
    encode(&Packet {
        cluster_id: CLUSTER_ID.into(),
        protocol_revision,
        settings: ReportedSettings::default(),
        dialect: None,
        message,
    })
    .to_vec()
}

/// Returns seed inputs: packets that once caused a scan of all members, and packets with unusual entries and deltas.
#[must_use]
pub fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let digest = |entries, partial| Digest { entries, partial };
    let short = |partial| digest(vec![entry(member(NODES - 1), 9)], partial);
    let generations = (0..400).map(|number| entry(NodeId::new("n7", 2 + number, Address::new("h", 7_000)), 1));
    let claims = vec![entry(member(3), 9), entry(own_id(1), 1 << 20)];
    let of_kind = |kind: u8, message| [&[kind][..], &packet(message)].concat();
    let syn_ack = |digest| Message::SynAck { digest, delta: Delta::default() };
    let odd = |digest| Message::SynAck { digest, delta: odd_delta() };
    let from_aiocluster = |kind: u8, message| [&[kind][..], &packet_of_revision(0, message)].concat();
    let unmarked = || odd_entries().into_iter().map(|entry| NodeDigest { run: None, ..entry }).collect();
    let strangers = || (NODES..NODES + 110).map(|number| entry(member(number), 1)).collect();
    let own = || digest(vec![entry(own_id(1), 9)], true);
    vec![
        ("short_syn", of_kind(0, Message::Syn { digest: short(false) })),
        ("short_partial_syn", of_kind(0, Message::Syn { digest: short(true) })),
        ("short_synack", of_kind(1, syn_ack(short(false)))),
        ("short_partial_synack", of_kind(1, syn_ack(short(true)))),
        ("generations", of_kind(0, Message::Syn { digest: digest(generations.collect(), true) })),
        ("claims", of_kind(1, syn_ack(digest(claims, false)))),
        ("ack", of_kind(2, Message::Ack { delta: Delta { node_deltas: vec![news(5), news(6)] } })),
        ("odd_syn", of_kind(0, Message::Syn { digest: digest(odd_entries(), false) })),
        ("odd_synack", of_kind(1, odd(digest(odd_entries(), false)))),
        ("odd_ack", of_kind(2, Message::Ack { delta: odd_delta() })),
        ("unmarked_syn", from_aiocluster(0, Message::Syn { digest: digest(unmarked(), false) })),
        ("unmarked_synack", from_aiocluster(1, odd(digest(unmarked(), false)))),
        ("unmarked_ack", from_aiocluster(2, Message::Ack { delta: odd_delta() })),
        ("strangers_syn", of_kind(0, Message::Syn { digest: digest(strangers(), true) })),
        ("strangers_synack", of_kind(1, syn_ack(digest(strangers(), true)))),
        ("own_syn", of_kind(0, Message::Syn { digest: own() })),
        ("own_synack", of_kind(1, syn_ack(own()))),
        ("moved", of_kind(1, syn_ack(digest(successors(1, Run::new(1)), true)))),
        ("restarted", of_kind(1, syn_ack(digest(successors(9, Run::new(2)), true)))),
        // Field 104 is `dialect_changes`.
        ("dialect_changes", [of_kind(0, Message::Syn { digest: short(true) }), vec![0xc0, 6, 3]].concat()),
        ("bad_cluster", of_kind(1, Message::BadCluster)),
    ]
}

/// Returns digest entries for the sender under successive generations later than the known one.
fn successors(heartbeat: u64, run: Option<Run>) -> Vec<NodeDigest> {
    let id = |generation| NodeId::new("n0", generation, Address::new("h", 7_000));
    (2..5)
        .flat_map(|generation| [0, 1].map(|more| NodeDigest { run, ..entry(id(generation), heartbeat + more) }))
        .collect()
}

/// The sender, followed by entries with implausible numbers, other runs of known names, and nodes that have ended.
fn odd_entries() -> Vec<NodeDigest> {
    let run_of = |name, generation| entry(NodeId::new(name, generation, Address::new("h", 7_000)), 9);
    let ended = |entry| NodeDigest { silence_ms: Some(1 << 30), ..entry };
    vec![
        entry(member(0), 9),
        entry(member(1), 1 << 40),
        NodeDigest { max_version: 1 << 40, ..entry(member(2), 9) },
        NodeDigest { max_version: 0, ..entry(member(3), 9) },
        NodeDigest { last_gc_version: 1, ..entry(member(4), 9) },
        NodeDigest { run: Run::new(2), ..entry(member(5), 9) },
        run_of("n6", 2),
        NodeDigest { heartbeat: 10, ..run_of("n6", 2) },
        ended(run_of("n7", 2)),
        ended(run_of("stranger", 1)),
        ended(entry(own_id(3), 9)),
        entry(own_id(2), 9),
        entry(own_id(0), 9),
        NodeDigest { max_version: 1 << 40, run: None, ..entry(own_id(1), 9) },
        NodeDigest { max_version: MAX_VERSION, run: None, ..entry(own_id(1), 9) },
        NodeDigest { run: Some(NODE.0.run()), ..entry(own_id(0), 9) },
        entry(member(12), u64::MAX),
        entry(NodeId::new("far", 1, Address::new("h".repeat(60), 7_000)), 9),
    ]
}

/// Deltas that fill and empty a tree of several levels, reset a replica, say farewell, or cannot be applied.
fn odd_delta() -> Delta {
    let delta = |node_id, from: u64, last_gc_version, updates: Vec<(String, ValueStatus)>| {
        let update = |(version, (key, status)): (u64, (String, _))| KeyValueUpdate {
            key: key.into(),
            value: "1".into(),
            version,
            status,
        };
        let key_values: Vec<_> = (from.max(last_gc_version) + 1..).zip(updates).map(update).collect();
        let last = key_values.last().map(|last| last.version);
        NodeDelta {
            node_id,
            from_version_excluded: from,
            last_gc_version,
            key_values,
            max_version: last,
            sender_complete_version: last,
            run: Run::new(1),
        }
    };
    let keys = |count: usize, status| (0..count).map(|number| ((number * 37 % 101).to_string(), status)).collect();
    let farewell = || vec![("tidings.left".to_owned(), ValueStatus::Set)];
    let node_deltas = vec![
        delta(member(0), 1, 0, keys(80, ValueStatus::DeleteAfterTtl)),
        delta(member(0), 81, 0, keys(70, ValueStatus::Deleted)),
        delta(member(0), 0, 200, keys(2, ValueStatus::Set)),
        delta(member(0), 202, 200, farewell()),
        delta(member(8), 1, 0, farewell()),
        delta(member(9), 0, 5, keys(2, ValueStatus::Set)),
        delta(member(10), 7, 0, keys(2, ValueStatus::Set)),
        delta(member(11), 1 << 40, 0, keys(1, ValueStatus::Set)),
        delta(member(12), u64::MAX - 9, 0, Vec::new()),
        delta(member(NODES), 0, 0, keys(1, ValueStatus::Set)),
        delta(own_id(1), 0, 0, keys(1, ValueStatus::Set)),
    ];
    Delta { node_deltas }
}

/// Feeds a packet to a node with thousands of members, and returns the work that it cost, to guide a search.
///
/// The first byte selects whether the node expects a Syn, a SynAck or an Ack. The rest is the packet.
///
/// # Panics
///
/// Panics if the packet costs more work than its bytes and those of the answer allow.
pub fn dearest_packet(data: &[u8]) -> Option<Work> {
    let (kind, bytes) = data.split_first()?;
    let (node, now) = &*NODE;
    let (mut node, mut now) = (node.clone(), *now);
    let via = match kind % 3 {
        0 => Via::Accepted(node.accept(now, PEER)?),
        1 => Via::Dialled(dialled(&mut node, &mut now)?),
        _ => {
            let exchange = Via::Accepted(node.accept(now, PEER)?);
            let digest = Digest { entries: vec![entry(member(0), 9)], partial: true };
            node.handle_packet(now, exchange, &packet(Message::Syn { digest }), &PeerIdentity::default());
            exchange
        }
    };
    let before = node.stats().work;
    let reply = node.handle_packet(now, via, bytes, &PeerIdentity::default());
    let len = bytes.len() + reply.packet.map_or(0, |packet| packet.len());
    if let Err(violation) = invariants::work(before, &node, len) {
        panic!("{violation}");
    }
    Some(node.stats().work - before)
}

/// Advances time until the node dials a peer, and returns that exchange, connected.
fn dialled(node: &mut Node, now: &mut Instant) -> Option<ExchangeId> {
    for _ in 0..10 {
        if let Some(transmit) = node.poll_transmit() {
            return node.handle_connected(*now, transmit.exchange).then_some(transmit.exchange);
        }
        *now = node.poll_timeout()?.max(*now);
        node.handle_timeout(*now);
    }
    None
}
