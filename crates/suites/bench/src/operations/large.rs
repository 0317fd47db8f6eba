//! Operations on a tidings node with a large state: the cost of one change, one packet or one round.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use tidings_core::internal::{Delta, KeyValueUpdate, NodeDelta, NodeIo};
use tidings_core::wire::aiocluster::{Digest, Message};
use tidings_core::{Config, Instant, Lifetime, Node, Snapshot, ValueStatus};

use super::Subject;
use super::tidings::{Observer, encode, entry, id, node};

/// How long a tombstone is kept.
const GRACE: Duration = Duration::from_secs(5);

/// The number of nodes that own the key-values in [`Known`].
const OWNERS: usize = 100;

/// The length of each value in [`Known`]: with 100,000 keys, 35 MB.
const LONG_VALUE: usize = 340;

fn key(number: usize) -> String {
    format!("key-{number:08}")
}

/// Returns a node with `keys` keys of its own, and an instant at which no round is due.
fn owner(keys: usize) -> anyhow::Result<(Node, Instant)> {
    let mut owner = node(0, |config| config.marked_for_deletion_grace_period = GRACE)?;
    let now = Instant::ZERO + Duration::from_millis(1);
    for number in 0..keys {
        owner.set(now, &key(number), "a value of 24 characters", Lifetime::Forever)?;
        while owner.poll_event().is_some() {}
    }
    Ok((owner, now))
}

/// Sets one of many keys while a snapshot is held.
pub(super) struct Set {
    node: Node,
    now: Instant,
    keys: usize,
    round: usize,
    snapshot: Option<Snapshot>,
}

impl Set {
    pub(super) fn new(keys: usize) -> anyhow::Result<Set> {
        let (node, now) = owner(keys)?;
        Ok(Set { node, now, keys, round: 0, snapshot: None })
    }
}

impl Subject for Set {
    fn prepare(&mut self) -> anyhow::Result<()> {
        while self.node.poll_event().is_some() {}
        self.round += 1;
        self.snapshot = Some(self.node.snapshot(self.now));
        Ok(())
    }

    fn perform(&mut self) -> anyhow::Result<usize> {
        let key = key(self.round * 7_919 % self.keys);
        self.node.set(self.now, &key, &format!("{:024}", self.round), Lifetime::Forever)?;
        Ok(0)
    }
}

/// Runs a round that collects one tombstone, on a node without peers. One more tombstone is pending for each second of
/// the grace period.
pub(super) struct Collect {
    node: Node,
    now: Instant,
    round: usize,
    snapshot: Option<Snapshot>,
}

impl Collect {
    pub(super) fn new(keys: usize) -> anyhow::Result<Collect> {
        let (node, now) = owner(keys)?;
        let mut collect = Collect { node, now, round: 0, snapshot: None };
        for _ in 0..2 * GRACE.as_secs() {
            collect.prepare()?;
            collect.perform()?;
        }
        Ok(collect)
    }

    fn entries(&self) -> usize {
        self.node.node_state(self.node.id()).map_or(0, |state| state.entries())
    }
}

impl Subject for Collect {
    fn prepare(&mut self) -> anyhow::Result<()> {
        self.round += 1;
        let key = format!("passing-{:08}", self.round);
        self.node.set(self.now, &key, "here", Lifetime::Forever)?;
        self.node.delete(self.now, &key)?;
        while self.node.poll_event().is_some() {}
        self.snapshot = Some(self.node.snapshot(self.now));
        self.now = self.now.max(self.node.poll_timeout().context("no round is due")?);
        Ok(())
    }

    fn perform(&mut self) -> anyhow::Result<usize> {
        let before = self.entries();
        self.node.handle_timeout(self.now);
        let is_steady = self.round > usize::try_from(GRACE.as_secs())? + 2;
        ensure!(!is_steady || self.entries() == before - 1, "the round did not collect exactly one tombstone");
        Ok(0)
    }
}

/// Builds updates for `keys` keys of one owner, as a peer would send them.
fn key_values(keys: usize, value: &str) -> Vec<KeyValueUpdate> {
    let update = |number: usize| KeyValueUpdate {
        key: key(number).into(),
        value: value.into(),
        version: number as u64 + 1,
        status: ValueStatus::Set,
    };
    (0..keys).map(update).collect()
}

fn delta_of(index: usize, from: u64, key_values: Vec<KeyValueUpdate>) -> Message {
    let max_version = Some(key_values.last().map_or(from, |last| last.version));
    let node_delta = NodeDelta {
        node_id: id(index),
        from_version_excluded: from,
        last_gc_version: 0,
        key_values,
        max_version,
        sender_complete_version: max_version,
        run: tidings_core::Run::new(7),
    };
    Message::Ack { delta: Delta { node_deltas: vec![node_delta] } }
}

fn no_limits(config: &mut Config) {
    config.limits.decode.max_packet_bytes = 64 << 20;
}

/// Receives a delta with a version gap, which the node ignores, while a snapshot is held.
pub(super) struct Ignored {
    observer: Observer,
    ack: Vec<u8>,
    keys: usize,
    snapshot: Option<Snapshot>,
}

impl Ignored {
    pub(super) fn new(keys: usize) -> anyhow::Result<Ignored> {
        let mut observer = Observer::new(2, no_limits)?;
        observer.take_ack(&encode(delta_of(1, 0, key_values(keys, "a value of 24 characters"))))?;
        let beyond = KeyValueUpdate { version: keys as u64 + 2, ..key_values(1, "x").remove(0) };
        let ack = encode(delta_of(1, keys as u64 + 1, vec![beyond]));
        Ok(Ignored { observer, ack, keys, snapshot: None })
    }
}

impl Subject for Ignored {
    fn prepare(&mut self) -> anyhow::Result<()> {
        self.observer.pass_second();
        self.snapshot = Some(self.observer.node.snapshot(self.observer.now));
        Ok(())
    }

    fn perform(&mut self) -> anyhow::Result<usize> {
        self.observer.take_ack(&self.ack)?;
        let state = self.observer.node.node_state(&id(1)).context("the owner is unknown")?;
        ensure!(state.max_version() == self.keys as u64, "the delta was not ignored");
        Ok(0)
    }
}

/// Answers a new node's Syn from a state far larger than one packet.
pub(super) struct Known {
    observer: Observer,
    syn: Vec<u8>,
}

impl Known {
    pub(super) fn new(keys: usize) -> anyhow::Result<Known> {
        let mut observer = Observer::new(OWNERS + 1, no_limits)?;
        let value = "v".repeat(LONG_VALUE);
        for index in 1..=OWNERS {
            observer.take_ack(&encode(delta_of(index, 0, key_values(keys / OWNERS, &value))))?;
        }
        let digest = Digest { entries: vec![entry(OWNERS + 1, 1, 0)], partial: false };
        Ok(Known { observer, syn: encode(Message::Syn { digest }) })
    }
}

impl Subject for Known {
    fn prepare(&mut self) -> anyhow::Result<()> {
        self.observer.pass_second();
        Ok(())
    }

    fn perform(&mut self) -> anyhow::Result<usize> {
        Ok(self.observer.answer(&self.syn)?.len())
    }
}
