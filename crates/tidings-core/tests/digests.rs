//! Digests of the aiocluster dialect in large clusters: what a node says, and how it judges what it hears.

use std::iter::{from_fn, once};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::internal::{Carriers, Delta, DialectClaim, KeyValueUpdate, MAX_VERSION, NodeDelta, NodeIo, Via};
use tidings_core::wire::aiocluster::{Digest, Message, NodeDigest, Packet, decode, encode};
use tidings_core::{
    Address, Config, DecodeLimits, Dialect, EventKind, Instant, Node, NodeId, Outcome, PeerIdentity, ReportedSettings,
    Run, ValueStatus,
};

fn id(name: &str) -> NodeId {
    NodeId::new(name, 1, Address::new(name, 7000))
}

fn members(count: usize) -> Vec<NodeId> {
    (0..count).map(|number| id(&format!("member{number}"))).collect()
}

fn node(change: impl FnOnce(&mut Config)) -> Node {
    let mut config = Config::new(id("node"));
    config.dialect = Some(Dialect::Aiocluster);
    change(&mut config);
    Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [1; 32]).expect("a valid config")
}

fn entry(id: &NodeId, heartbeat: u64) -> NodeDigest {
    NodeDigest {
        node_id: id.clone(),
        heartbeat,
        last_gc_version: 0,
        max_version: 0,
        complete_version: None,
        run: Run::new(1),
        released_version: None,
        silence_ms: None,
    }
}

/// A whole digest in which the sender and all others have this heartbeat.
fn digest<'a>(sender: &'a NodeId, others: impl IntoIterator<Item = &'a NodeId>, heartbeat: u64) -> Digest {
    Digest { entries: once(sender).chain(others).map(|id| entry(id, heartbeat)).collect(), partial: false }
}

/// A packet of a tidings node that speaks only the aiocluster dialect.
fn packet(message: Message) -> Bytes {
    let cluster_id = "default-cluster".into();
    encode(&Packet { cluster_id, protocol_revision: 1, settings: ReportedSettings::default(), dialect: None, message })
}

/// Hands the node a message that it must accept, and returns its answer.
fn hand_in(node: &mut Node, now: Instant, via: Via, message: Message) -> Option<Bytes> {
    let reply = node.handle_packet(now, via, &packet(message), &PeerIdentity::Plaintext);
    assert_eq!(reply.rejected, None);
    reply.packet
}

/// A peer dials the node with this digest, and ends the exchange with this delta. Returns the node's digest and delta.
fn dial_in(node: &mut Node, now: Instant, digest: Digest, delta: Delta) -> (Digest, Delta) {
    let exchange = node.accept(now, IpAddr::V4(Ipv4Addr::LOCALHOST)).expect("there is room for an exchange");
    let answer = hand_in(node, now, Via::Accepted(exchange), Message::Syn { digest }).expect("a Syn is answered");
    hand_in(node, now, Via::Accepted(exchange), Message::Ack { delta });
    node.handle_closed(now, exchange, Outcome::Done);
    match decode(&answer, &DecodeLimits::default()).expect("a valid packet").packet.message {
        Message::SynAck { digest, delta } => (digest, delta),
        other => panic!("{other:?} instead of a SynAck"),
    }
}

/// The node dials the sender of this digest, which answers with it. Whoever else the node dials refuses.
fn dial_out(node: &mut Node, now: Instant, digest: Digest) {
    node.handle_timeout(now);
    let address = digest.entries[0].node_id.gossip_advertise_addr();
    let exchange = node.dial(now, address).expect("there is room for an exchange");
    hand_in(node, now, Via::Dialled(exchange), Message::SynAck { digest, delta: Delta::default() });
    while let Some(dial) = node.poll_transmit() {
        node.handle_closed(
            now,
            dial.exchange,
            if dial.exchange == exchange { Outcome::Done } else { Outcome::Refused },
        );
    }
}

/// The node hears of 23 members from a relay, in answers that each list one of `parts` parts of the cluster. Every
/// heartbeat still arrives once a second. Then one member falls silent. Returns the seconds until it is dead.
fn seconds_to_a_death(parts: usize) -> f64 {
    const TICKS_A_SECOND: u32 = 4;
    let tick = Duration::from_secs(1) / TICKS_A_SECOND;
    let mut node = node(|config| config.failure_detector.local_health_weight = 0.0);
    let (relay, members) = (id("relay"), members(23));
    let (silent, fell_silent) = (&members[0], Instant::from_secs(15));
    let mut turns = (0..parts).cycle();
    for ticks in 0..60 * TICKS_A_SECOND {
        let now = Instant::ZERO + tick * ticks;
        let part = members.iter().skip(turns.next().expect("a cycle has no end")).step_by(parts);
        let beating = part.filter(|id| *id != silent || now <= fell_silent);
        let whole = digest(&relay, beating, u64::from(1 + ticks / TICKS_A_SECOND));
        dial_out(&mut node, now, Digest { partial: parts > 1, ..whole });
        if now >= fell_silent && !node.is_live(silent) {
            assert_eq!(node.dead_nodes(), std::slice::from_ref(silent));
            return now.saturating_duration_since(fell_silent).as_secs_f64();
        }
    }
    panic!("the silent member is still live");
}

/// The patience is `0.5 + 0.5 / told_share`. The ranges leave a round for the verdict, and the relay itself is in every
/// answer, so the share is a little higher than that of the part.
#[test]
fn sparser_digests_delay_failure_detection() {
    let [all, half, quarter] = [1, 2, 4].map(seconds_to_a_death);
    assert!((6.0..=7.5).contains(&all), "{all} s with whole digests");
    assert!((8.0..=10.5).contains(&half), "{half} s with halves");
    assert!((13.0..=16.5).contains(&quarter), "{quarter} s with quarters");
}

#[test]
fn truncated_digest_reports_the_omitted_member_count() {
    let mut node = node(|config| config.max_payload_size = 1_000);
    let (relay, members) = (id("relay"), members(100));
    let (answer, _) = dial_in(&mut node, Instant::ZERO, digest(&relay, &members, 1), Delta::default());
    assert!(answer.partial);
    let missing = members.iter().filter(|id| answer.entries.iter().all(|entry| entry.node_id != **id)).count();
    let reported = from_fn(|| node.poll_event()).filter_map(|event| match event.kind {
        EventKind::DigestTruncated { left_out, max_payload_size, .. } => Some((left_out, max_payload_size)),
        _ => None,
    });
    assert_eq!(reported.collect::<Vec<_>>(), [(missing, 1_000)]);
}

/// The missing key-value may be the member's farewell, and peers send it only if the digest lists the member.
#[test]
fn partial_digest_lists_silent_members_with_missing_keys() {
    let mut node = node(|config| config.max_payload_size = 1_000);
    let (relay, silent, others) = (id("relay"), id("silent"), members(40));
    let mut times_listed = 0;
    for tenth in 0..70 {
        let now = Instant::from_millis(100 * tenth);
        node.handle_timeout(now);
        let mut told = digest(&relay, &others, 1 + tenth / 10);
        let has_stopped = tenth >= 20;
        told.entries.push(NodeDigest { max_version: has_stopped.into(), ..entry(&silent, 1 + tenth.min(20) / 10) });
        let (answer, _) = dial_in(&mut node, now, told, Delta::default());
        let is_listed = answer.entries.iter().any(|entry| entry.node_id == silent);
        // Its last heartbeat is no longer news.
        times_listed += usize::from(tenth >= 52 && answer.partial && is_listed);
    }
    assert!(node.is_live(&silent));
    assert!(times_listed > 0);
}

/// For one delta, a node examines only about a thousand of the members that the reader's digest omits. Members without
/// keys must not use up that number.
#[test]
fn newcomer_gets_sparse_keys_in_one_answer() {
    let mut node = node(|_| ());
    let (relay, members) = (id("relay"), members(2_000));
    let owners: Vec<&NodeId> = members.iter().step_by(100).collect();
    let key_of = |owner: &&NodeId| NodeDelta {
        node_id: (*owner).clone(),
        from_version_excluded: 0,
        last_gc_version: 0,
        key_values: vec![KeyValueUpdate {
            key: "role".into(),
            value: "db".into(),
            version: 1,
            status: ValueStatus::Set,
        }],
        max_version: Some(1),
        sender_complete_version: Some(1),
        run: Run::new(1),
    };
    let keys = Delta { node_deltas: owners.iter().map(key_of).collect() };
    dial_in(&mut node, Instant::ZERO, digest(&relay, &members, 1), keys);
    // A round, in which the node looks at every member.
    dial_out(&mut node, Instant::from_secs(1), digest(&relay, &members, 2));

    let (_, sent) = dial_in(&mut node, Instant::from_secs(1), digest(&id("newcomer"), [], 1), Delta::default());
    let is_sent = |owner: &NodeId| sent.node_deltas.iter().any(|news| news.node_id == *owner);
    assert_eq!(owners.iter().filter(|owner| is_sent(owner)).count(), owners.len());
}

/// With less, the node could never ask about a member. Only very long names bring the minimum above 4,096 bytes.
#[test]
fn minimum_payload_fits_two_entries_and_a_dialect_claim() {
    let long = |letter: &str| letter.repeat(1_000);
    let node_id = NodeId::with_tls_name(long("n"), 1, Address::new("node", 7000), Some(long("t")));
    let longest_entry = NodeDigest {
        last_gc_version: MAX_VERSION,
        max_version: MAX_VERSION,
        complete_version: Some(MAX_VERSION - 1),
        run: Run::new((1 << 28) - 1),
        released_version: Some(MAX_VERSION),
        ..entry(&node_id, MAX_VERSION)
    };
    let longest_claim = DialectClaim { changes: u32::MAX, aiocluster_heard_ms: Some(1 << 28) };
    let smallest_payload = |dialect, claim| {
        let mut config = Config::new(node_id.clone());
        (config.cluster_id, config.dialect) = (long("c"), dialect);
        let digest = Digest { entries: vec![longest_entry.clone(); 2], partial: true };
        let longest = Packet {
            cluster_id: config.cluster_id.as_str().into(),
            protocol_revision: 1,
            settings: ReportedSettings::of(&config, Dialect::Aiocluster),
            dialect: claim,
            message: Message::SynAck { digest, delta: Delta::default() },
        };
        let needed = longest.encoded_len();
        let is_valid = |size: &usize| {
            config.max_payload_size = *size;
            config.validate().is_ok()
        };
        let smallest = (needed - 1..needed + 100).find(is_valid).expect("the minimum is near what is needed");
        assert!(smallest >= needed, "with {dialect:?}, {smallest} bytes are accepted, but {needed} are needed");
        smallest
    };
    assert!(smallest_payload(Some(Dialect::Aiocluster), None) < smallest_payload(None, Some(longest_claim)));
}
