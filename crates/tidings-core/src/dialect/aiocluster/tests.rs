//! Exchanges between nodes of ours, and with what an aiocluster peer would say.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;
use core::time::Duration;

use alloc::collections::BTreeSet;

use super::*;
use crate::DecodeLimits;
use crate::basics::id::NodeId;
use crate::basics::identity::Proof;
use crate::basics::time::Instant;
use crate::config::Config;
use crate::config::limits::{
    MAX_CLAIM_AHEAD, OWN_HEARTBEAT_STEP, OWN_VERSIONS_STEP, SECOND_HAND_STEP, SECOND_HAND_STEP_PER_SEC,
};
use crate::knowledge::claims::VERSION_JUMP_MARGIN;
use crate::members::Provenance;
use crate::reconcile::Known;
use crate::reconcile::NodeDelta;
use crate::state::{Claim, ENTRY_OVERHEAD, KeyValueUpdate, LEFT_KEY, Lifetime};
use crate::testing::{config, entry, fading, id, random, run, sender, set, subjects};
use crate::wire::aiocluster::{self as wire, Message};

mod budget;
mod claims;
mod python;

const fn at(secs: u64) -> Moment {
    Moment { now: Instant::from_secs(secs), active: Instant::from_secs(secs) }
}

/// A node as far as it gossips: what it knows, and how it tells it.
struct Gossip {
    knowledge: Knowledge,
    dialect: Aiocluster,
}

impl core::ops::Deref for Gossip {
    type Target = Knowledge;

    fn deref(&self) -> &Knowledge {
        &self.knowledge
    }
}

impl core::ops::DerefMut for Gossip {
    fn deref_mut(&mut self) -> &mut Knowledge {
        &mut self.knowledge
    }
}

impl Gossip {
    fn syn(&mut self, at: Moment, to: &Address) -> Bytes {
        self.dialect.syn(&mut self.knowledge, at, to, true)
    }

    fn apply(&mut self, at: Moment, delta: &Delta, sender: Sender<'_>) {
        apply(&mut self.knowledge, at, delta, sender);
    }

    fn maintain(&mut self, at: Moment) {
        self.dialect.maintain(&mut self.knowledge, at);
    }

    fn republish(&mut self, at: Moment) -> usize {
        self.dialect.republish(&mut self.knowledge, at)
    }
}

fn gossip(config: Config) -> Gossip {
    let mut gossip =
        Gossip { knowledge: Knowledge::new(config, Instant::ZERO, random(1)), dialect: Aiocluster::default() };
    // That of the entries that tests make of it.
    gossip.knowledge.run = run(1);
    gossip.own.heartbeat = 1;
    gossip
}

fn node(name: &str) -> Gossip {
    gossip(config(name))
}

fn own_set(gossip: &mut Gossip, key: &str, value: &str) {
    gossip.own.set(Instant::from_secs(1), key, value, Lifetime::Forever, &mut Vec::new());
}

fn ours(id: &NodeId) -> Sender<'_> {
    sender(id, PROTOCOL_REVISION)
}

fn python(id: &NodeId) -> Sender<'_> {
    sender(id, 0)
}

fn hear(gossip: &mut Gossip, at: Moment, digest: &Digest, sender: Sender<'_>) {
    let mut subjects = subjects(&gossip.members, &gossip.config.node_id, digest);
    let sender = Sender { written: at.now, ..sender };
    gossip.dialect.hear(&mut gossip.knowledge, at, digest, &mut subjects, sender);
}

fn answer_syn(gossip: &mut Gossip, at: Moment, digest: &Digest, sender: Sender<'_>) -> Bytes {
    let subjects = subjects(&gossip.members, &gossip.config.node_id, digest);
    let sender = Sender { written: at.now, ..sender };
    gossip.dialect.answer_syn(&mut gossip.knowledge, at, digest, subjects, sender)
}

fn answer_syn_ack(
    gossip: &mut Gossip,
    at: Moment,
    dialled: &Address,
    digest: &Digest,
    delta: &Delta,
    sender: Sender<'_>,
) -> (Bytes, Option<u64>) {
    let subjects = subjects(&gossip.members, &gossip.config.node_id, digest);
    let proof = if sender.id.gossip_advertise_addr() == dialled { Proof::Address } else { Proof::Presence };
    let sender = Sender { proof, written: at.now, ..sender };
    gossip.dialect.answer_syn_ack(
        &mut gossip.knowledge,
        at,
        dialled,
        ReceivedDigest { digest, subjects },
        delta,
        sender,
    )
}

/// The packet as the other side reads it; its length is within the sender's limit.
#[track_caller]
fn sent(sender: &Gossip, packet: &[u8]) -> Message {
    let limit = sender.config.max_payload_size;
    assert!(packet.len() <= limit, "a packet of {} bytes, the limit is {limit}", packet.len());
    read(packet)
}

#[track_caller]
fn read(packet: &[u8]) -> Message {
    let decoded = wire::decode(packet, &DecodeLimits::default()).unwrap();
    assert_eq!(decoded.skipped_entries, 0);
    decoded.packet.message
}

/// One whole exchange. `revision`: what both take each other for.
#[track_caller]
fn exchange_as(revision: u32, now: u64, a: &mut Gossip, b: &mut Gossip) {
    let (a_id, b_id) = (a.config.node_id.clone(), b.config.node_id.clone());
    let sender = |id| sender(id, revision);
    a.own.heartbeat += 1;
    b.own.heartbeat += 1;
    let syn = a.syn(at(now), b_id.gossip_advertise_addr());
    let Message::Syn { digest } = sent(a, &syn) else { panic!("{syn:?}") };
    let syn_ack = answer_syn(b, at(now), &digest, sender(&a_id));
    let Message::SynAck { digest, delta } = sent(b, &syn_ack) else { panic!("{syn_ack:?}") };
    let (ack, _) = answer_syn_ack(a, at(now), b_id.gossip_advertise_addr(), &digest, &delta, sender(&b_id));
    let Message::Ack { delta } = sent(a, &ack) else { panic!("{ack:?}") };
    b.apply(at(now), &delta, sender(&a_id));
    for gossip in [a, b] {
        gossip.members.check(&gossip.config.node_id).unwrap();
        gossip.own.state().check().unwrap();
    }
}

#[track_caller]
fn exchange(now: u64, a: &mut Gossip, b: &mut Gossip) {
    exchange_as(PROTOCOL_REVISION, now, a, b);
}

fn digest_of(entries: impl IntoIterator<Item = NodeDigest>) -> Digest {
    Digest { entries: entries.into_iter().collect(), partial: false }
}

/// What a peer's digest says of node `a`.
fn said_of_a(heartbeat: u64, last_gc_version: u64, max_version: u64) -> Digest {
    let of_a = NodeDigest { last_gc_version, max_version, ..entry(&id("a", 1), heartbeat) };
    digest_of([entry(&id("b", 1), 1), of_a])
}

fn of_synack(packet: Bytes) -> (Digest, Delta) {
    let Message::SynAck { digest, delta } = read(&packet) else { panic!("{packet:?}") };
    (digest, delta)
}

fn keys(gossip: &Gossip, id: &NodeId) -> String {
    let state = if *id == gossip.config.node_id {
        gossip.own.state()
    } else {
        let Some(peer) = gossip.members.get(id) else { return "unknown".into() };
        &peer.state
    };
    let texts: Vec<String> = state.iter().map(|(key, v)| format!("{key}={}", v.value)).collect();
    texts.join(" ")
}

fn events(gossip: &mut Gossip) -> Vec<String> {
    core::iter::from_fn(|| gossip.events.pop()).map(|event| crate::testing::told(&event.kind)).collect()
}

/// A delta of one node's whole state, with no tombstones collected.
fn whole(node_id: &NodeId, key_values: Vec<KeyValueUpdate>) -> Delta {
    let max_version = key_values.last().map(|last| last.version);
    let (node_id, from_version_excluded, last_gc_version) = (node_id.clone(), 0, 0);
    let node_delta = NodeDelta {
        node_id,
        from_version_excluded,
        last_gc_version,
        key_values,
        max_version,
        sender_complete_version: None,
        run: None,
    };
    Delta { node_deltas: vec![node_delta] }
}

#[test]
fn one_exchange_synchronizes_both_sides() {
    let (mut a, mut b) = (node("a"), node("b"));
    own_set(&mut a, "k", "of a");
    own_set(&mut b, "k", "of b");
    exchange(1, &mut a, &mut b);
    assert_eq!((keys(&a, &id("b", 1)), keys(&b, &id("a", 1))), ("k=of b".into(), "k=of a".into()));
    // What a third says of it is passed on.
    let mut c = node("c");
    exchange(2, &mut c, &mut b);
    assert_eq!(keys(&c, &id("a", 1)), "k=of a");
}

#[test]
fn delta_is_not_echoed_to_its_sender() {
    let (mut a, mut b) = (node("a"), node("b"));
    b.apply_known(&id("x", 1));
    let Message::Syn { digest } = read(&a.syn(at(1), id("b", 1).gossip_advertise_addr())) else { panic!() };
    let (digest, delta) = of_synack(answer_syn(&mut b, at(1), &digest, ours(&id("a", 1))));
    let to = id("b", 1).gossip_advertise_addr().clone();
    let (ack, _) = answer_syn_ack(&mut a, at(1), &to, &digest, &delta, ours(&id("b", 1)));
    assert_eq!((keys(&a, &id("x", 1)), read(&ack)), ("k=v".into(), Message::Ack { delta: Delta::default() }));
}

#[test]
fn resetting_replica_resets_a_peer_that_missed_tombstones() {
    let (mut a, owner, asker) = (node("a"), id("owner", 1), id("asker", 1));
    hear(
        &mut a,
        at(1),
        &digest_of([entry(&asker, 1), NodeDigest { max_version: 9, ..entry(&owner, 1) }]),
        ours(&asker),
    );
    let claim = Claim { from: 0, complete_to: Some(3), as_of: 9, last_gc: 7, marks_truncation: true };
    a.apply_claim(at(1), &owner, None, claim, &[set("k", "v", 3)], Provenance::Relay);
    let sent = |a: &mut Gossip, max_version, last_gc_version| {
        let known = NodeDigest { max_version, last_gc_version, ..entry(&owner, 1) };
        let (_, delta) = of_synack(answer_syn(a, at(2), &digest_of([entry(&asker, 1), known]), ours(&asker)));
        delta.node_deltas.iter().any(|sent| sent.node_id == owner && sent.last_gc_version == 7)
    };
    assert!(sent(&mut a, 5, 0), "it has not seen all tombstones up to 7");
    assert!(!sent(&mut a, 7, 0) && !sent(&mut a, 5, 7), "it has");
}

#[test]
fn an_exchange_with_nothing_new_carries_no_delta() {
    let (mut a, mut b) = (node("a"), node("b"));
    own_set(&mut a, "k", "v");
    exchange(1, &mut a, &mut b);
    let Message::Syn { digest } = read(&a.syn(at(2), id("b", 1).gossip_advertise_addr())) else { panic!() };
    let (digest, delta) = of_synack(answer_syn(&mut b, at(2), &digest, ours(&id("a", 1))));
    assert_eq!(delta, Delta::default());
    let (ack, told_version) =
        answer_syn_ack(&mut a, at(2), id("b", 1).gossip_advertise_addr(), &digest, &delta, ours(&id("b", 1)));
    assert_eq!((read(&ack), told_version), (Message::Ack { delta: Delta::default() }, Some(1)));
}

#[test]
fn partial_digest_requests_no_delta_for_omitted_nodes() {
    let (mut a, asker) = (node("a"), id("asker", 1));
    own_set(&mut a, "k", "v");
    a.apply_known(&id("x", 1));
    a.apply_known(&id("y", 1));
    let names = |delta: &Delta| delta.node_deltas.iter().map(|d| d.node_id.name().to_string()).collect::<BTreeSet<_>>();
    let all: BTreeSet<String> = ["a", "x", "y"].map(String::from).into();

    let whole = digest_of([entry(&asker, 1), entry(&id("x", 1), 1)]);
    let (_, delta) = of_synack(answer_syn(&mut a, at(1), &whole, ours(&asker)));
    assert_eq!(names(&delta), all, "an absent node is unknown to it");
    let partial = Digest { partial: true, ..whole };
    let (_, delta) = of_synack(answer_syn(&mut a, at(1), &partial, ours(&asker)));
    assert_eq!(names(&delta), ["x".to_string()].into());

    // Nor does it say then that it holds nothing of this very node.
    let of_a = NodeDigest { max_version: 1, ..entry(&id("a", 1), 1) };
    hear(&mut a, at(2), &digest_of([entry(&asker, 2), of_a]), ours(&asker));
    hear(&mut a, at(3), &partial, ours(&asker));
    assert_eq!(
        a.members.get(&asker).unwrap().holding().map(|held| (held.said_at, held.version)),
        Some((at(2).active, 1))
    );
}

impl Gossip {
    /// Lets it know a node with one key.
    fn apply_known(&mut self, node_id: &NodeId) {
        hear(self, at(0), &digest_of([NodeDigest { max_version: 1, ..entry(node_id, 1) }]), ours(node_id));
        self.apply(at(0), &whole(node_id, vec![set("k", "v", 1)]), ours(node_id));
    }
}

#[test]
fn delta_for_an_unknown_node_is_ignored() {
    let mut a = node("a");
    let stranger = id("stranger", 1);
    a.apply(at(1), &whole(&stranger, vec![set("k", "v", 1)]), ours(&id("b", 1)));
    assert_eq!((a.stats.deltas_ignored, keys(&a, &stranger).as_str()), (1, "unknown"));
}

#[test]
fn long_dead_node_is_not_gossiped() {
    let mut a = node("a");
    let gone = id("gone", 1);
    a.apply_known(&gone);
    // It was live.
    for heartbeat in 2..5 {
        let digest = digest_of([NodeDigest { max_version: 1, ..entry(&gone, heartbeat) }]);
        hear(&mut a, at(heartbeat - 2), &digest, ours(&gone));
    }
    let half = a.config.failure_detector.dead_node_grace_period.as_secs() / 2 + 2;
    let told = |a: &mut Gossip, now: u64| {
        let asker = id("asker", 1);
        let (digest, delta) = of_synack(answer_syn(a, at(now), &digest_of([entry(&asker, 1)]), ours(&asker)));
        let names = digest.entries.iter().map(|entry| &entry.node_id);
        let names = names.chain(delta.node_deltas.iter().map(|node_delta| &node_delta.node_id));
        names.filter(|node_id| node_id.name() == "gone").count()
    };
    assert_eq!(told(&mut a, half - 1), 2, "in the digest and in the delta");
    a.maintain(at(half));
    assert_eq!(told(&mut a, half), 0, "from the next round on");

    // But the node itself, started again with its generation, is: else its first words could pass for those of before.
    let (digest, _) = of_synack(answer_syn(&mut a, at(half), &digest_of([entry(&gone, 0)]), ours(&gone)));
    assert!(digest.entries.iter().any(|entry| entry.node_id == gone && entry.max_version > 0));
}

#[test]
fn replica_behind_the_peers_gc_version_sends_no_delta() {
    let owner = id("owner", 1);
    let mut a = node("a");
    a.apply_known(&owner);
    let known = Known::new;
    let state = &a.members.get(&owner).unwrap().state;
    assert!(news_of(&owner, None, state, None).is_some());
    assert!(news_of(&owner, None, state, Some(known(0, 1))).is_some(), "as far as it knows itself");
    assert!(news_of(&owner, None, state, Some(known(0, 2))).is_none());
    assert!(news_of(&owner, None, state, Some(known(1, 0))).is_none(), "nothing new");
}

#[test]
fn gossip_round_expires_grace_periods() {
    let mut a = node("a");
    let moment = at(10);
    a.own.set(moment.now, "short", "v", Lifetime::Forever, &mut Vec::new());
    a.own.set(moment.now, "grace", "v", Lifetime::GracePeriod, &mut Vec::new());
    a.apply_known(&id("b", 1));
    a.apply(at(10), &whole(&id("b", 1), vec![set("k", "v", 1), fading("f", "v", 2)]), ours(&id("b", 1)));
    events(&mut a);
    a.own.delete(at(15).now, "short", &mut Vec::new());
    a.maintain(at(10 + 7_200));
    // A replica ends the value by itself, lest it outlive an owner that is gone.
    let told = events(&mut a);
    assert!(told.contains(&"a-1-a:7000 deleted \"grace\" (version 2)".to_string()), "{told:?}");
    assert!(told.contains(&"b-1-b:7000 deleted \"f\" (version 2)".to_string()), "{told:?}");
    assert_eq!(a.own.state().last_gc_version(), 2, "the tombstone of the first came later");
}

#[test]
fn tombstone_replicates_and_is_collected_without_an_event() {
    let (mut a, mut b) = (node("a"), node("b"));
    own_set(&mut a, "k", "v");
    exchange(1, &mut a, &mut b);
    a.own.delete(Instant::from_secs(2), "k", &mut Vec::new());
    exchange(2, &mut a, &mut b);
    events(&mut b);
    let of_a = |b: &Gossip| b.members.get(&id("a", 1)).unwrap().state.clone();
    assert_eq!(of_a(&b).entries(), 1);
    a.maintain(at(2 + 7_200));
    assert_eq!((a.own.state().entries(), a.own.state().last_gc_version()), (0, 2));
    exchange(3 + 7_200, &mut a, &mut b);
    assert_eq!((of_a(&b).entries(), of_a(&b).last_gc_version()), (0, 2));
    // One that was away meanwhile starts again.
    let mut c = node("c");
    c.apply_known(&id("a", 1));
    hear(&mut c, at(1), &digest_of([entry(&id("b", 1), 1)]), ours(&id("b", 1)));
    exchange(4 + 7_200, &mut b, &mut c);
    assert_eq!((keys(&c, &id("a", 1)).as_str(), c.stats.resets), ("", 1));
}

#[test]
fn version_jump_in_a_delta_is_bounded() {
    let (mut a, owner) = (node("a"), id("owner", 1));
    a.apply_known(&owner);
    let jump =
        |a: &mut Gossip, version: u64| a.apply(at(1), &whole(&owner, vec![set("k", "new", version)]), ours(&owner));
    // The owner was heard of a second ago.
    let furthest = OWN_VERSIONS_STEP + SECOND_HAND_STEP + SECOND_HAND_STEP_PER_SEC;
    jump(&mut a, 1 + furthest + 1);
    assert_eq!((keys(&a, &owner).as_str(), a.stats.versions_refused), ("k=v", 1));
    jump(&mut a, 1 + furthest);
    assert_eq!((keys(&a, &owner).as_str(), a.stats.versions_refused), ("k=new", 1));
}

#[test]
fn total_replica_size_is_bounded_and_freed_promptly() {
    let (b, c) = (id("b", 1), id("c", 1));
    let mut config = config("a");
    config.limits.max_state_bytes = 40 + 2 * ENTRY_OVERHEAD;
    let mut a = gossip(config);
    a.apply_known(&b);
    a.apply_known(&c);
    let tell = |a: &mut Gossip, node_id: &NodeId, len: usize, version: u64| {
        a.apply(at(1), &whole(node_id, vec![set("k", &"v".repeat(len), version)]), ours(node_id));
        let (bytes, all) = (
            a.members.get(node_id).unwrap().state.bytes(),
            a.members.iter().map(|(_, peer)| peer.state.bytes()).sum::<usize>(),
        );
        (bytes - ENTRY_OVERHEAD, all - 2 * ENTRY_OVERHEAD)
    };
    // 2 bytes each so far.
    assert_eq!(tell(&mut a, &b, 30, 2), (31, 33));
    assert_eq!(tell(&mut a, &c, 9, 2), (2, 33), "one too many");
    assert_eq!(a.stats.entries_skipped, 1);
    assert_eq!(tell(&mut a, &c, 8, 2), (9, 40));
    assert_eq!(tell(&mut a, &b, 1, 3), (2, 11));
    assert_eq!(tell(&mut a, &c, 37, 3), (38, 40));
    assert_eq!(a.stats.entries_skipped, 1);
}

#[test]
fn republishing_resends_live_keys_without_events() {
    let (mut a, mut b) = (node("a"), node("b"));
    own_set(&mut a, "k", "v");
    own_set(&mut a, "l", "v");
    a.own.delete(Instant::from_secs(1), "l", &mut Vec::new());
    exchange(1, &mut a, &mut b);
    events(&mut b);
    assert_eq!(a.republish(at(2)), 1);
    assert_eq!(a.own.state().get_versioned("k").unwrap().version, 4);
    exchange(2, &mut a, &mut b);
    assert_eq!(b.members.get(&id("a", 1)).unwrap().state.get_versioned("k").unwrap().version, 4);
    assert_eq!(events(&mut b), [""; 0]);
}
