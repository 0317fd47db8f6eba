//! The table that nodes compare: all nodes by hash, with a fingerprint of the whole table.
//!
//! The [members](crate::members) module stores the nodes themselves. This module only stores what comparing needs:
//! the nodes in the order of their hashes, and sums of keyed hashes in buckets, which each change updates in constant
//! time. If the fingerprints of two nodes are equal, they have nothing to exchange. Ages are not part of it.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use crate::id::hash::Mixer;
use crate::id::{NodeId, Run};
use crate::time::{Instant, Timers};
use crate::wire::tidings::{BUCKETS, NodeHash};

/// How long a dead member stays in the fingerprint after its silence began. By then every node has heard of the death.
/// Reports carry ages, so all nodes drop the member at about the same time.
pub(super) const FADE: Duration = Duration::from_secs(25);

/// The fields of a node that go into the fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Counted {
    pub(super) run: Run,
    pub(super) incarnation: u64,
    pub(super) life: Life,
    pub(super) complete_version: u64,
    pub(super) last_gc_version: u64,
}

/// The states that the fingerprint tells apart. A suspect is live.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Life {
    Live,
    /// The member stays in the fingerprint until `fades_at`.
    Dead {
        fades_at: Instant,
    },
    /// Used only for this node itself. Other members drop out of the fingerprint when they leave.
    Left,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Row {
    id: NodeId,
    /// The node's part of the fingerprint, or 0 if it has none. The second lowest bit says whether the node is live.
    digest: u64,
}

impl Row {
    fn is_live(&self) -> bool {
        self.digest & LIVE != 0
    }
}

/// Returns the live nodes among the first `MOST_ROWS` rows. If each start uses a new name, most rows belong to nodes
/// that have ended.
fn live<'a>(rows: impl Iterator<Item = (&'a NodeHash, &'a Row)>) -> impl Iterator<Item = (NodeHash, &'a NodeId)> {
    const MOST_ROWS: usize = 2_048;
    rows.take(MOST_ROWS).filter(|(_, row)| row.is_live()).map(|(hash, row)| (*hash, &row.id))
}

/// A bit that is set in the digest of every counted node, so that 0 can mean "not counted".
const COUNTS: u64 = 1;

/// A bit that is set in the digests of live nodes only.
const LIVE: u64 = 2;

/// The table that this node shows to peers.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Table {
    rows: BTreeMap<NodeHash, Row>,
    sums: Vec<u64>,
    /// When each dead member drops out of the fingerprint.
    fading: Timers<NodeHash>,
    live: usize,
}

impl Default for Table {
    fn default() -> Table {
        Table { rows: BTreeMap::new(), sums: vec![0; BUCKETS], fading: Timers::default(), live: 0 }
    }
}

impl Table {
    /// Sets a node's part of the fingerprint. With `None`, the node does not count but can still be looked up by hash.
    pub(super) fn put(&mut self, hash: NodeHash, id: &NodeId, counted: Option<Counted>) {
        let digest = counted.map_or(0, |counted| digest_of(hash, counted));
        let row = self.rows.entry(hash).or_insert_with(|| Row { id: id.clone(), digest: 0 });
        // On a hash collision, the first id keeps the row.
        if row.id != *id {
            return;
        }
        let before = core::mem::replace(&mut row.digest, digest);
        let is_live = row.is_live();
        self.live = (self.live + usize::from(is_live)).saturating_sub(usize::from(before & LIVE != 0));
        self.count(hash, before, digest);
        match counted {
            Some(Counted { life: Life::Dead { fades_at }, .. }) => self.fading.set(hash, fades_at),
            _ => self.fading.cancel(&hash),
        }
    }

    /// Removes a node that is no longer known.
    pub(super) fn remove(&mut self, hash: NodeHash) {
        let Some(row) = self.rows.remove(&hash) else { return };
        self.live = self.live.saturating_sub(usize::from(row.is_live()));
        self.count(hash, row.digest, 0);
        self.fading.cancel(&hash);
    }

    fn count(&mut self, hash: NodeHash, before: u64, now: u64) {
        if let Some(sum) = self.sums.get_mut(hash.bucket()) {
            *sum = sum.wrapping_add(now.wrapping_sub(before));
        }
    }

    /// Returns the id for a hash.
    pub(super) fn id_of(&self, hash: NodeHash) -> Option<&NodeId> {
        self.rows.get(&hash).map(|row| &row.id)
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &NodeId> {
        self.rows.values().map(|row| &row.id)
    }

    /// Returns whether the count of live nodes matches the rows.
    pub(super) fn is_consistent(&self) -> bool {
        self.live == self.rows.values().filter(|row| row.is_live()).count()
    }

    /// Returns whether a node's row matches `counted`.
    pub(super) fn has(&self, hash: NodeHash, counted: Option<Counted>) -> bool {
        self.rows.get(&hash).is_some_and(|row| row.digest == counted.map_or(0, |counted| digest_of(hash, counted)))
    }

    /// Returns whether the node with this hash counts as live.
    pub(super) fn is_live(&self, hash: NodeHash) -> bool {
        self.rows.get(&hash).is_some_and(Row::is_live)
    }

    /// Returns the counted nodes with hashes in `from..=to`.
    pub(super) fn counted(&self, from: NodeHash, to: NodeHash) -> impl Iterator<Item = (NodeHash, &NodeId)> {
        let rows = (from <= to).then(|| self.rows.range(from..=to));
        rows.into_iter().flatten().filter(|(_, row)| row.digest != 0).map(|(hash, row)| (*hash, &row.id))
    }

    /// Returns up to `count` live nodes after `hash` in hash order, wrapping around at the end.
    pub(super) fn successors(&self, hash: NodeHash, count: usize) -> impl Iterator<Item = (NodeHash, &NodeId)> {
        let behind = self.rows.range(hash..).filter(move |(other, _)| **other != hash);
        live(behind.chain(self.rows.range(..=hash))).take(count)
    }

    /// Returns up to `count` live nodes before `hash`, nearest first, wrapping around at the start.
    pub(super) fn predecessors(&self, hash: NodeHash, count: usize) -> impl Iterator<Item = (NodeHash, &NodeId)> {
        let before = self.rows.range(..hash).rev();
        live(before.chain(self.rows.range(hash..).rev())).take(count)
    }

    /// Returns the number of live nodes, including this node.
    pub(super) fn live(&self) -> usize {
        self.live
    }

    /// Returns the hash over the sums of all buckets.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut mixer = Mixer::default();
        mixer.number(self.sums.iter().copied().fold(0, u64::wrapping_add));
        mixer.finish()
    }

    /// Returns the bucket sums in their wire form.
    pub(super) fn sums(&self) -> Vec<u32> {
        self.sums.iter().map(|sum| short(*sum)).collect()
    }

    /// Returns the buckets whose sums differ from `sums`.
    pub(super) fn differing(&self, sums: &[u32]) -> Vec<usize> {
        let differ = |bucket: &usize| self.sums.get(*bucket).map(|sum| short(*sum)) != sums.get(*bucket).copied();
        (0..BUCKETS).filter(differ).collect()
    }

    /// Removes and returns the next dead member that is due to drop out of the fingerprint.
    pub(super) fn next_faded(&mut self, now: Instant) -> Option<NodeId> {
        let (_, hash) = self.fading.pop(now)?;
        self.id_of(hash).cloned()
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.fading.next()
    }
}

/// Folds a sum into the four bytes that are sent.
#[allow(clippy::cast_possible_truncation, reason = "that is the rule")]
fn short(sum: u64) -> u32 {
    (sum ^ sum >> 32) as u32
}

fn digest_of(hash: NodeHash, counted: Counted) -> u64 {
    let mut mixer = Mixer::default();
    let Counted { run, incarnation, life, complete_version, last_gc_version } = counted;
    let (status, live) = match life {
        Life::Live => (0, LIVE),
        Life::Dead { .. } => (2, 0),
        Life::Left => (3, 0),
    };
    for number in [hash.0, run.number().into(), incarnation, status, complete_version, last_gc_version] {
        mixer.number(number);
    }
    mixer.finish() & !LIVE | live | COUNTS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{id, secs};
    use crate::wire::tidings::hash_of;
    use alloc::format;

    fn counted(incarnation: u64) -> Counted {
        Counted { run: Run::FIRST, incarnation, life: Life::Live, complete_version: 1, last_gc_version: 0 }
    }

    fn table(lives: impl Iterator<Item = (u32, u64)>) -> Table {
        let mut table = Table::default();
        for (number, incarnation) in lives {
            let id = id(&format!("n{number}"), 1);
            table.put(hash_of("c", &id), &id, Some(counted(incarnation)));
        }
        table
    }

    #[test]
    fn the_fingerprint_is_that_of_what_is_known_however_it_came_about() {
        let forwards = table((0..100).map(|number| (number, 1)));
        let backwards = table((0..100).rev().flat_map(|number| [(number, 7), (number, 1)]));
        assert_eq!(forwards.fingerprint(), backwards.fingerprint());
        assert_eq!((forwards.live(), backwards.live()), (100, 100));
        assert!(forwards.differing(&backwards.sums()).is_empty());
    }

    #[test]
    fn each_part_of_a_node_shows_in_its_bucket_and_nowhere_else() {
        let before = table((0..100).map(|number| (number, 1)));
        let node = id("n7", 1);
        let hash = hash_of("c", &node);
        for change in [
            Counted { run: Run::new(9).unwrap(), ..counted(1) },
            counted(2),
            Counted { life: Life::Dead { fades_at: secs(30) }, ..counted(1) },
            Counted { complete_version: 2, ..counted(1) },
            Counted { last_gc_version: 1, ..counted(1) },
        ] {
            let mut after = before.clone();
            after.put(hash, &node, Some(change));
            assert_ne!(after.fingerprint(), before.fingerprint(), "{change:?}");
            assert_eq!(after.differing(&before.sums()), [hash.bucket()], "{change:?}");
            after.put(hash, &node, Some(counted(1)));
            assert_eq!(after.fingerprint(), before.fingerprint());
        }
    }

    #[test]
    fn what_does_not_count_and_what_is_gone_leave_the_same_fingerprint() {
        let (mut faded, mut gone) = (table((0..9).map(|n| (n, 1))), table((0..9).map(|n| (n, 1))));
        let node = id("n3", 1);
        let hash = hash_of("c", &node);
        faded.put(hash, &node, None);
        gone.remove(hash);
        assert_eq!(faded.fingerprint(), gone.fingerprint());
        assert_eq!((faded.live(), faded.id_of(hash), gone.id_of(hash)), (8, Some(&node), None));
        assert!(faded.counted(NodeHash(0), NodeHash(u64::MAX)).all(|(other, _)| other != hash));
    }

    #[test]
    fn who_fades_is_looked_at_when_the_time_has_come() {
        let mut table = table((0..3).map(|number| (number, 1)));
        let node = id("n1", 1);
        let dead = Counted { life: Life::Dead { fades_at: secs(30) }, ..counted(1) };
        table.put(hash_of("c", &node), &node, Some(dead));
        assert_eq!((table.next_due(), table.next_faded(secs(29))), (Some(secs(30)), None));
        assert_eq!((table.next_faded(secs(30)), table.next_faded(secs(30))), (Some(node), None));
    }

    #[test]
    fn a_member_that_returns_or_is_forgotten_leaves_no_deadline() {
        let node = id("n1", 1);
        let hash = hash_of("c", &node);
        let mut returned = Table::default();
        returned.put(hash, &node, Some(Counted { life: Life::Dead { fades_at: secs(30) }, ..counted(1) }));
        let mut forgotten = returned.clone();
        returned.put(hash, &node, Some(counted(2)));
        forgotten.remove(hash);
        assert_eq!((returned.next_due(), forgotten.next_due()), (None, None));
    }
}
