//! The table that nodes compare: all nodes by hash, with a fingerprint of the whole table.
//!
//! The [members](crate::members) module stores the nodes themselves. This module only stores what comparing needs:
//! the nodes in the order of their hashes, and sums of keyed hashes in buckets, which each change updates in constant
//! time. If the fingerprints of two nodes are equal, they have nothing to exchange. Ages are not part of it.
//!
//! A second fingerprint leaves out the versions. Nodes compare that one while members write.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::hash::Mixer;
use crate::basics::id::{NodeId, Run};
use crate::basics::time::{Instant, Timers};
use crate::wire::tidings::{BUCKETS, NodeHash, Slice};

/// How long a dead member stays in the fingerprint after its silence began. By then every node has heard of the death.
/// Reports carry ages, so all nodes drop the member at about the same time.
pub(in super::super) const FADE_TIME: Duration = Duration::from_secs(25);

/// The fields of a node that go into the fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct Counted {
    pub(in super::super) run: Run,
    pub(in super::super) incarnation: u64,
    pub(super) counted_as: CountedAs,
    pub(in super::super) complete_version: u64,
    pub(in super::super) last_gc_version: u64,
}

/// The states that the fingerprint tells apart. A suspect is live.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CountedAs {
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
    /// Its part of the fingerprint of members.
    member: u32,
    /// The run and the `complete_version` that the digest was made of.
    run: Run,
    version: u64,
}

/// What two nodes compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum Scope {
    All,
    /// All but the versions of key-values.
    Members,
}

/// The fingerprint of each [`Scope`].
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Fingerprints {
    pub(in super::super) all: u64,
    pub(in super::super) members: u32,
}

/// The sums of one bucket.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Sums {
    all: u64,
    members: u32,
}

impl Sums {
    /// Replaces one node's part.
    fn replace(&mut self, before: Sums, after: Sums) {
        self.all = self.all.wrapping_add(after.all.wrapping_sub(before.all));
        self.members = self.members.wrapping_add(after.members.wrapping_sub(before.members));
    }

    /// Returns a sum in its wire form.
    fn of(self, scope: Scope) -> u32 {
        if scope == Scope::All { short(self.all) } else { self.members }
    }
}

impl Row {
    fn new(id: &NodeId) -> Row {
        Row { id: id.clone(), digest: 0, member: 0, run: Run::FIRST, version: 0 }
    }

    /// Sets what the row adds to the fingerprints, which is nothing for `None`.
    fn set(&mut self, hash: NodeHash, counted: Option<Counted>) {
        let Some(counted) = counted else {
            *self = Row::new(&self.id);
            return;
        };
        self.digest = digest_of(hash, counted);
        self.member = short(digest_of(hash, Counted { complete_version: 0, ..counted }));
        self.run = counted.run;
        self.version = counted.complete_version;
    }

    fn sums(&self) -> Sums {
        Sums { all: self.digest, members: self.member }
    }

    fn is_live(&self) -> bool {
        self.digest & LIVE != 0
    }
}

/// The most rows that one search examines. If each start uses a new name, most rows belong to nodes that have ended.
const MAX_ROWS_SCANNED: usize = 2_048;

/// A slice has about this many live members at most.
pub(in super::super) const MEMBERS_PER_SLICE: usize = 256;

/// Returns the live nodes among the first `MAX_ROWS_SCANNED` rows.
fn live<'a>(rows: impl Iterator<Item = (&'a NodeHash, &'a Row)>) -> impl Iterator<Item = (NodeHash, &'a NodeId)> {
    rows.take(MAX_ROWS_SCANNED).filter(|(_, row)| row.is_live()).map(|(hash, row)| (*hash, &row.id))
}

/// A bit that is set in the digest of every counted node, so that 0 can mean "not counted".
const COUNTS: u64 = 1;

/// A bit that is set in the digests of live nodes only.
const LIVE: u64 = 2;

/// The table that this node shows to peers.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Table {
    rows: BTreeMap<NodeHash, Row>,
    sums: Vec<Sums>,
    /// The sums of all buckets.
    total: Sums,
    /// When each dead member drops out of the fingerprint.
    fading: Timers<NodeHash>,
    live: usize,
}

impl Default for Table {
    fn default() -> Table {
        Table {
            rows: BTreeMap::new(),
            sums: vec![Sums::default(); BUCKETS],
            total: Sums::default(),
            fading: Timers::default(),
            live: 0,
        }
    }
}

impl Table {
    /// Adds a node that does not count yet, unless it has a row.
    pub(in super::super) fn enter(&mut self, hash: NodeHash, id: &NodeId) {
        self.rows.entry(hash).or_insert_with(|| Row::new(id));
    }

    /// Sets a node's part of the fingerprint. With `None`, the node does not count but can still be looked up by hash.
    pub(in super::super) fn put(&mut self, hash: NodeHash, id: &NodeId, counted: Option<Counted>) {
        let row = self.rows.entry(hash).or_insert_with(|| Row::new(id));
        // On a hash collision, the first id keeps the row.
        if row.id != *id {
            return;
        }

        let before = row.sums();
        if row.is_live() {
            self.live = self.live.saturating_sub(1);
        }
        row.set(hash, counted);
        if row.is_live() {
            self.live += 1;
        }
        let after = row.sums();
        self.count(hash, before, after);

        match counted {
            Some(Counted { counted_as: CountedAs::Dead { fades_at }, .. }) => self.fading.set(hash, fades_at),
            _ => self.fading.cancel(&hash),
        }
    }

    /// Removes a node that is no longer known.
    pub(in super::super) fn remove(&mut self, hash: NodeHash) {
        let Some(row) = self.rows.remove(&hash) else { return };
        if row.is_live() {
            self.live = self.live.saturating_sub(1);
        }
        self.count(hash, row.sums(), Sums::default());
        self.fading.cancel(&hash);
    }

    /// Replaces a node's part in the sums of its bucket, and in the total.
    fn count(&mut self, hash: NodeHash, before: Sums, after: Sums) {
        for sums in self.sums.get_mut(hash.bucket()).into_iter().chain([&mut self.total]) {
            sums.replace(before, after);
        }
    }

    /// Returns the id for a hash.
    pub(in super::super) fn id_of(&self, hash: NodeHash) -> Option<&NodeId> {
        self.rows.get(&hash).map(|row| &row.id)
    }

    pub(in super::super) fn ids(&self) -> impl Iterator<Item = &NodeId> {
        self.rows.values().map(|row| &row.id)
    }

    /// Returns whether the count of live nodes matches the rows.
    pub(in super::super) fn is_consistent(&self) -> bool {
        self.live == self.rows.values().filter(|row| row.is_live()).count()
    }

    /// Returns whether a node's row matches `counted`.
    pub(in super::super) fn has(&self, hash: NodeHash, counted: Option<Counted>) -> bool {
        self.rows.get(&hash).is_some_and(|row| row.digest == counted.map_or(0, |counted| digest_of(hash, counted)))
    }

    /// Returns whether the node with this hash counts as live.
    pub(in super::super) fn is_live(&self, hash: NodeHash) -> bool {
        self.rows.get(&hash).is_some_and(Row::is_live)
    }

    /// Returns whether the node with this hash is part of the fingerprint.
    pub(in super::super) fn is_in_fingerprint(&self, hash: NodeHash) -> bool {
        self.rows.get(&hash).is_some_and(|row| row.digest != 0)
    }

    /// Returns the number of bits that select a slice in the offers of this node.
    pub(in super::super) fn slice_bits(&self) -> u32 {
        let slices = self.live.div_ceil(MEMBERS_PER_SLICE).max(self.rows.len().div_ceil(MAX_ROWS_SCANNED / 2));
        slices.next_power_of_two().ilog2().min(Slice::MAX_BITS)
    }

    /// Returns the counted nodes of a slice, each with its run and the version that this node holds.
    pub(in super::super) fn slice(&self, slice: Slice) -> impl Iterator<Item = (NodeHash, Run, u64)> {
        let (first, last) = slice.range();
        let rows = self.rows.range(first..=last).take(MAX_ROWS_SCANNED).filter(|(_, row)| row.digest != 0);
        rows.map(|(hash, row)| (*hash, row.run, row.version))
    }

    /// Returns the counted nodes with hashes in `from..=to`.
    pub(in super::super) fn counted(&self, from: NodeHash, to: NodeHash) -> impl Iterator<Item = (NodeHash, &NodeId)> {
        let rows = self.rows.range(from..).take_while(move |(hash, _)| **hash <= to);
        rows.filter(|(_, row)| row.digest != 0).map(|(hash, row)| (*hash, &row.id))
    }

    /// Returns all nodes from the hash `from` on, counted or not.
    pub(in super::super) fn rows_from(&self, from: NodeHash) -> impl Iterator<Item = (NodeHash, &NodeId)> {
        self.rows.range(from..).map(|(hash, row)| (*hash, &row.id))
    }

    /// Returns up to `count` live nodes after `hash` in hash order, wrapping around at the end. The last may be `hash`
    /// itself.
    pub(in super::super) fn successors(
        &self,
        hash: NodeHash,
        count: usize,
    ) -> impl Iterator<Item = (NodeHash, &NodeId)> {
        let behind = self.rows.range(hash..).filter(move |(other, _)| **other != hash);
        live(behind.chain(self.rows.range(..=hash))).take(count)
    }

    /// Returns up to `count` live nodes before `hash`, nearest first, wrapping around at the start. The last may be
    /// `hash` itself.
    pub(in super::super) fn predecessors(
        &self,
        hash: NodeHash,
        count: usize,
    ) -> impl Iterator<Item = (NodeHash, &NodeId)> {
        let before = self.rows.range(..hash).rev();
        live(before.chain(self.rows.range(hash..).rev())).take(count)
    }

    /// Returns the number of live nodes, including this node.
    pub(in super::super) fn live(&self) -> usize {
        self.live
    }

    /// Returns the hash over the sums of all buckets.
    pub(in super::super) fn fingerprint(&self) -> u64 {
        self.fingerprints_with([]).all
    }

    /// Returns the fingerprints that the table would have if these nodes counted so. Leaves out those that do not count.
    pub(super) fn fingerprints_with(&self, changes: impl IntoIterator<Item = (NodeHash, Counted)>) -> Fingerprints {
        let mut total = self.total;
        for (hash, counted) in changes {
            let Some(row) = self.rows.get(&hash).filter(|row| row.digest != 0) else { continue };
            let mut changed = Row::new(&row.id);
            changed.set(hash, Some(counted));
            total.replace(row.sums(), changed.sums());
        }

        let mut mixer = Mixer::default();
        mixer.number(total.all);
        Fingerprints { all: mixer.finish(), members: total.members }
    }

    /// Returns the bucket sums in their wire form.
    pub(in super::super) fn sums(&self, scope: Scope) -> Vec<u32> {
        self.sums.iter().map(|sums| sums.of(scope)).collect()
    }

    /// Returns the buckets whose sums differ from `sums`.
    pub(in super::super) fn differing(&self, scope: Scope, sums: &[u32]) -> Vec<usize> {
        let mut differing = Vec::new();
        for (bucket, own) in self.sums.iter().enumerate() {
            if sums.get(bucket) != Some(&own.of(scope)) {
                differing.push(bucket);
            }
        }
        differing
    }

    /// Pops the next timer that is due, and returns its dead member. The caller takes that out of the fingerprint.
    pub(in super::super) fn pop_faded(&mut self, now: Instant) -> Option<NodeId> {
        let (_, hash) = self.fading.pop(now)?;
        self.id_of(hash).cloned()
    }

    pub(in super::super) fn next_due(&self) -> Option<Instant> {
        self.fading.next()
    }
}

/// Folds a sum into the four bytes that are sent.
#[allow(clippy::cast_possible_truncation, reason = "that is the rule")]
fn short(sum: u64) -> u32 {
    (sum ^ sum >> 32) as u32
}

/// Returns a node's part of the fingerprint: a hash of its fields, with the flags `COUNTS` and `LIVE` in the lowest bits.
///
/// Protocol: `fingerprint`.
fn digest_of(hash: NodeHash, counted: Counted) -> u64 {
    let mut mixer = Mixer::default();
    let Counted { run, incarnation, counted_as, complete_version, last_gc_version } = counted;
    let (status, live) = match counted_as {
        CountedAs::Live => (0, LIVE),
        CountedAs::Dead { .. } => (2, 0),
        CountedAs::Left => (3, 0),
    };
    for number in [hash.0, run.number().into(), incarnation, status, complete_version, last_gc_version] {
        mixer.number(number);
    }
    (mixer.finish() & !LIVE) | live | COUNTS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{id, secs};
    use crate::wire::tidings::hash_of;
    use alloc::format;

    fn counted(incarnation: u64) -> Counted {
        Counted { run: Run::FIRST, incarnation, counted_as: CountedAs::Live, complete_version: 1, last_gc_version: 0 }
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
    fn fingerprint_is_independent_of_update_history() {
        let forwards = table((0..100).map(|number| (number, 1)));
        let backwards = table((0..100).rev().flat_map(|number| [(number, 7), (number, 1)]));
        assert_eq!(forwards.fingerprint(), backwards.fingerprint());
        assert_eq!((forwards.live(), backwards.live()), (100, 100));
        assert!(forwards.differing(Scope::All, &backwards.sums(Scope::All)).is_empty());
    }

    #[test]
    fn member_change_affects_only_its_own_bucket() {
        let before = table((0..100).map(|number| (number, 1)));
        let node = id("n7", 1);
        let hash = hash_of("c", &node);
        for change in [
            Counted { run: Run::new(9).unwrap(), ..counted(1) },
            counted(2),
            Counted { counted_as: CountedAs::Dead { fades_at: secs(30) }, ..counted(1) },
            Counted { complete_version: 2, ..counted(1) },
            Counted { last_gc_version: 1, ..counted(1) },
        ] {
            let mut after = before.clone();
            after.put(hash, &node, Some(change));
            assert_ne!(after.fingerprint(), before.fingerprint(), "{change:?}");
            assert_eq!(after.differing(Scope::All, &before.sums(Scope::All)), [hash.bucket()], "{change:?}");
            let is_write = change.complete_version == 2;
            assert_eq!(after.total.members == before.total.members, is_write, "{change:?}");
            assert_eq!(after.differing(Scope::Members, &before.sums(Scope::Members)).is_empty(), is_write);
            after.put(hash, &node, Some(counted(1)));
            assert_eq!(after.fingerprint(), before.fingerprint());
        }
    }

    #[test]
    fn uncounted_and_removed_members_give_the_same_fingerprint() {
        let mut faded = table((0..9).map(|n| (n, 1)));
        let mut gone = table((0..9).map(|n| (n, 1)));
        let node = id("n3", 1);
        let hash = hash_of("c", &node);
        faded.put(hash, &node, None);
        gone.remove(hash);
        assert_eq!(faded.fingerprint(), gone.fingerprint());
        assert_eq!((faded.live(), faded.id_of(hash), gone.id_of(hash)), (8, Some(&node), None));
        assert!(faded.counted(NodeHash(0), NodeHash(u64::MAX)).all(|(other, _)| other != hash));
    }

    #[test]
    fn dead_member_fades_at_its_deadline() {
        let mut table = table((0..3).map(|number| (number, 1)));
        let node = id("n1", 1);
        let dead = Counted { counted_as: CountedAs::Dead { fades_at: secs(30) }, ..counted(1) };
        table.put(hash_of("c", &node), &node, Some(dead));
        assert_eq!((table.next_due(), table.pop_faded(secs(29))), (Some(secs(30)), None));
        assert_eq!((table.pop_faded(secs(30)), table.pop_faded(secs(30))), (Some(node), None));
    }

    #[test]
    fn a_member_that_returns_or_is_forgotten_leaves_no_deadline() {
        let node = id("n1", 1);
        let hash = hash_of("c", &node);
        let mut returned = Table::default();
        returned.put(hash, &node, Some(Counted { counted_as: CountedAs::Dead { fades_at: secs(30) }, ..counted(1) }));
        let mut forgotten = returned.clone();
        returned.put(hash, &node, Some(counted(2)));
        forgotten.remove(hash);
        assert_eq!((returned.next_due(), forgotten.next_due()), (None, None));
    }
}
