//! What many unit tests need: short names for ids, key-values, instants and configs.

#[path = "../tests/net/mod.rs"]
pub(crate) mod net;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use core::time::Duration;

use chacha20::ChaCha8Rng;
use chacha20::rand_core::{Rng as _, SeedableRng};

use crate::basics::id::{Address, NodeId, Run};
use crate::basics::identity::Proof;
use crate::basics::rng::Random;
use crate::basics::time::Instant;
use crate::config::{Config, Dialect};
use crate::dialect::aiocluster::{Sender, known_id};
use crate::exchange::Source;
use crate::members::{Env, Members, Peer};
use crate::state::KeyValueUpdate;
use crate::state::ValueStatus;
use crate::status::event::{EventKind, EventQueue};
use crate::status::stats::Stats;
use crate::suspicion::PhiDetector;
use crate::wire::aiocluster::{Digest, NodeDigest, Subject, Subjects};

/// A node at an address of its own; a later generation is at the same one.
pub(crate) fn id(name: &str, generation: u64) -> NodeId {
    NodeId::new(name, generation, Address::new(name, 7000))
}

/// It speaks aiocluster's dialect alone.
pub(crate) fn config(name: &str) -> Config {
    let mut config = Config::new(id(name, 1));
    config.dialect = Some(Dialect::Aiocluster);
    config
}

/// A node's seed, of a number.
pub(crate) fn seed(number: u64) -> [u8; 32] {
    drawn(&mut ChaCha8Rng::seed_from_u64(number))
}

/// A node's seed, from a generator.
pub(crate) fn drawn(rng: &mut ChaCha8Rng) -> [u8; 32] {
    let mut seed = [0; 32];
    rng.fill_bytes(&mut seed);
    seed
}

pub(crate) fn secs(secs: u64) -> Instant {
    Instant::from_secs(secs)
}

pub(crate) fn random(seed: u64) -> Random {
    Random::from_seed(self::seed(seed))
}

pub(crate) fn set(key: &str, value: &str, version: u64) -> KeyValueUpdate {
    update(key, value, version, ValueStatus::Set)
}

pub(crate) fn deleted(key: &str, version: u64) -> KeyValueUpdate {
    update(key, "", version, ValueStatus::Deleted)
}

pub(crate) fn fading(key: &str, value: &str, version: u64) -> KeyValueUpdate {
    update(key, value, version, ValueStatus::DeleteAfterTtl)
}

fn update(key: &str, value: &str, version: u64, status: ValueStatus) -> KeyValueUpdate {
    KeyValueUpdate { key: Arc::from(key), value: Arc::from(value), version, status }
}

/// What a digest says of a node that nothing is known of yet.
pub(crate) fn entry(node_id: &NodeId, heartbeat: u64) -> NodeDigest {
    NodeDigest {
        node_id: node_id.clone(),
        heartbeat,
        last_gc_version: 0,
        max_version: 0,
        complete_version: None,
        // Each generation is a process of its own.
        run: Run::new(u32::try_from(node_id.generation_id()).unwrap_or(1).max(1)),
        released_version: None,
        silence_ms: None,
    }
}

/// The run of this number.
pub(crate) fn run(number: u32) -> Run {
    Run::new(number).unwrap()
}

/// Who dialled and says that it is this node, at a time that is given later.
pub(crate) fn sender(id: &NodeId, protocol_revision: u32) -> Sender<'_> {
    let source = Source::default();
    Sender { id, source, protocol_revision, proof: Proof::Presence, written: Instant::ZERO, transit: Duration::ZERO }
}

/// An event in words, with the ids of those whose names alone a log has.
pub(crate) fn told(kind: &EventKind) -> String {
    match kind {
        EventKind::NodeJoined { node } => format!("{node} joined"),
        EventKind::NodeDied { node, .. } => format!("{node} died"),
        EventKind::NodeLeft { node } | EventKind::NodeForgotten { node } | EventKind::KeyChanged { node, .. } => {
            kind.to_string().replacen(node.name(), &node.to_string(), 1)
        }
        _ => kind.to_string(),
    }
}

/// Lets the members hear one entry of a relay, one of ours or not, as they do when they read a digest.
pub(crate) fn hear(members: &mut Members, env: &mut Env<'_>, entry: &NodeDigest, is_marked: bool) {
    hear_from(members, env, entry, sender(&id("relay", 1), is_marked.into()));
}

/// Lets the members hear one entry from this sender, now.
pub(crate) fn hear_from(members: &mut Members, env: &mut Env<'_>, entry: &NodeDigest, from: Sender<'_>) {
    let report = entry.report(Sender { written: env.now, ..from });
    match subject(members, &env.config.node_id, &entry.node_id) {
        Subject::Peer(position) => members.hear_of_peer(env, position, &report),
        Subject::Stranger => drop(members.hear_of_stranger(env, &report)),
        Subject::Reader => panic!("an entry about the reader itself"),
    }
}

/// Who that is to these members.
fn subject(members: &Members, own: &NodeId, id: &NodeId) -> Subject {
    known_id(members, own, id.encoded()).map_or(Subject::Stranger, |(_, subject)| subject)
}

/// Whom the entries of `digest` are about, as decoding finds out.
pub(crate) fn subjects(members: &Members, own: &NodeId, digest: &Digest) -> Subjects {
    let mut subjects = Subjects::default();
    assert!(digest.entries.iter().all(|entry| subjects.push(subject(members, own, &entry.node_id))));
    subjects
}

/// Members of which the first ones are live and the others were heard of once, as of [`NOW`].
pub(crate) fn members(config: &Config, live: &[NodeId], dead: &[NodeId]) -> Members {
    let mut members = Members::new(1);
    let (mut events, mut stats) = (EventQueue::default(), Stats::default());
    for (ago, heartbeat) in [(2, 1), (1, 2), (0, 3)] {
        let now = NOW - Duration::from_secs(ago);
        let mut env = Env {
            has_key: false,
            saves_cpu: false,
            now,
            active: now,
            detector: PhiDetector::new(config, 0.0),
            source: Source::default(),
            speaker: None,
            config,
            events: &mut events,
            stats: &mut stats,
        };
        for node in live {
            hear(&mut members, &mut env, &entry(node, heartbeat), true);
        }
        for node in dead {
            hear(&mut members, &mut env, &entry(node, 1), true);
        }
    }
    members
}

/// A live member that has answered after each of these times, in milliseconds.
pub(crate) fn peer_with_round_trips(round_trips: &[u64]) -> Peer {
    let id = id("x", 1);
    let mut members = members(&config("a"), core::slice::from_ref(&id), &[]);
    round_trips.iter().for_each(|millis| assert!(members.answered(&id, Duration::from_millis(*millis))));
    members.get(&id).expect("it is a member").clone()
}

/// When the members of [`members`] are as they are said to be.
pub(crate) const NOW: Instant = Instant::from_secs(1_000);
