//! The table that nodes compare: all nodes by hash, with a fingerprint of the whole table.
//!
//! The [members](crate::members) module stores the nodes themselves. This module only stores what comparing needs:
//! the nodes in the order of their hashes, and sums of keyed hashes in buckets, which each change updates in constant
//! time. If the fingerprints of two nodes are equal, they have nothing to exchange. Ages are not part of it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use crate::id::{NodeId, Run};
use crate::time::Instant;
use crate::wire::tidings::{BUCKETS, Mixer, NodeHash};

/// A node that is dead or has left counts for so long after its last sign of life. By then everybody has heard of it;
/// and since ages are told, it ceases to count at everybody at about the same time.
pub(super) const FADE: Duration = Duration::from_secs(25);

/// What of a node is in the fingerprint.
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
    /// The member counts until then.
    Dead {
        fades_at: Instant,
    },
    /// Only this node itself counts after its farewell.
    Left,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Row {
    id: NodeId,
    /// 0: it does not count. Else the second lowest bit says whether it lives.
    digest: u64,
}

impl Row {
    fn is_live(&self) -> bool {
        self.digest & LIVE != 0
    }
}

/// The live ones among the first of these rows. Where each start has a new name, most rows are of nodes that have ended.
fn live<'a>(rows: impl Iterator<Item = (&'a NodeHash, &'a Row)>) -> impl Iterator<Item = (NodeHash, &'a NodeId)> {
    const MOST_ROWS: usize = 2_048;
    rows.take(MOST_ROWS).filter(|(_, row)| row.is_live()).map(|(hash, row)| (*hash, &row.id))
}

/// Set in the digest of what counts: 0 stands for what does not.
const COUNTS: u64 = 1;

/// Set in the digest of a node that lives, and of no other.
const LIVE: u64 = 2;

/// The table as it is told.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Table {
    rows: BTreeMap<NodeHash, Row>,
    sums: Vec<u64>,
    /// The sum of those.
    total: u64,
    fading: BTreeSet<(Instant, NodeHash)>,
    live: usize,
}

impl Default for Table {
    fn default() -> Table {
        Table { rows: BTreeMap::new(), sums: vec![0; BUCKETS], total: 0, fading: BTreeSet::new(), live: 0 }
    }
}

impl Table {
    /// Takes note of what a node counts for from now on; `None`: nothing, but it is still known by its hash.
    pub(super) fn put(&mut self, hash: NodeHash, id: &NodeId, counted: Option<Counted>) {
        let digest = counted.map_or(0, |counted| digest_of(hash, counted));
        let row = self.rows.entry(hash).or_insert_with(|| Row { id: id.clone(), digest: 0 });
        // Two ids of one hash: the first one keeps it.
        if row.id != *id {
            return;
        }
        let before = core::mem::replace(&mut row.digest, digest);
        let is_live = row.is_live();
        self.live = (self.live + usize::from(is_live)).saturating_sub(usize::from(before & LIVE != 0));
        self.count(hash, before, digest);
        if let Some(Counted { life: Life::Dead { fades_at }, .. }) = counted {
            self.fading.insert((fades_at, hash));
        }
    }

    /// A node is not known any more.
    pub(super) fn remove(&mut self, hash: NodeHash) {
        let Some(row) = self.rows.remove(&hash) else { return };
        self.live = self.live.saturating_sub(usize::from(row.is_live()));
        self.count(hash, row.digest, 0);
    }

    fn count(&mut self, hash: NodeHash, before: u64, now: u64) {
        let change = now.wrapping_sub(before);
        self.total = self.total.wrapping_add(change);
        if let Some(sum) = self.sums.get_mut(hash.bucket()) {
            *sum = sum.wrapping_add(change);
        }
    }

    /// The node of a hash.
    pub(super) fn id_of(&self, hash: NodeHash) -> Option<&NodeId> {
        self.rows.get(&hash).map(|row| &row.id)
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &NodeId> {
        self.rows.values().map(|row| &row.id)
    }

    /// Whether a node counts for just this.
    pub(super) fn has(&self, hash: NodeHash, counted: Option<Counted>) -> bool {
        self.rows.get(&hash).is_some_and(|row| row.digest == counted.map_or(0, |counted| digest_of(hash, counted)))
    }

    /// Whether this node counts as live.
    pub(super) fn is_live(&self, hash: NodeHash) -> bool {
        self.rows.get(&hash).is_some_and(Row::is_live)
    }

    /// The nodes that count from this hash to that one.
    pub(super) fn counted(&self, from: NodeHash, to: NodeHash) -> impl Iterator<Item = (NodeHash, &NodeId)> {
        let rows = (from <= to).then(|| self.rows.range(from..=to));
        rows.into_iter().flatten().filter(|(_, row)| row.digest != 0).map(|(hash, row)| (*hash, &row.id))
    }

    /// Some live nodes behind this hash, and round again from the lowest one, to be looked at.
    pub(super) fn some_behind(&self, hash: NodeHash, count: usize) -> impl Iterator<Item = (NodeHash, &NodeId)> {
        let behind = self.rows.range(hash..).filter(move |(other, _)| **other != hash);
        live(behind.chain(self.rows.range(..=hash))).take(count)
    }

    /// The same before it, the next one first.
    pub(super) fn some_before(&self, hash: NodeHash, count: usize) -> impl Iterator<Item = (NodeHash, &NodeId)> {
        let before = self.rows.range(..hash).rev();
        live(before.chain(self.rows.range(hash..).rev())).take(count)
    }

    /// How many live nodes count, this one too.
    pub(super) fn live(&self) -> usize {
        self.live
    }

    /// The sums of all buckets in one.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut mixer = Mixer::default();
        mixer.number(self.total);
        mixer.finish()
    }

    /// The sums of the buckets, as they are told.
    pub(super) fn sums(&self) -> Vec<u32> {
        self.sums.iter().map(|sum| short(*sum)).collect()
    }

    /// The buckets whose sums are not these.
    pub(super) fn differing(&self, sums: &[u32]) -> Vec<usize> {
        let differ = |bucket: &usize| self.sums.get(*bucket).map(|sum| short(*sum)) != sums.get(*bucket).copied();
        (0..BUCKETS).filter(differ).collect()
    }

    /// The next node that may have ceased to count.
    pub(super) fn next_faded(&mut self, now: Instant) -> Option<NodeId> {
        while let Some((at, hash)) = self.fading.first().copied().filter(|(at, _)| *at <= now) {
            self.fading.remove(&(at, hash));
            if let Some(id) = self.id_of(hash) {
                return Some(id.clone());
            }
        }
        None
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.fading.first().map(|(at, _)| *at)
    }
}

/// A sum as it is told: four bytes of it.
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
}
