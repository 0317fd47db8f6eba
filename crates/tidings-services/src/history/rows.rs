//! A table of rows with a bounded size.

mod usage;

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::hash::{BuildHasher, RandomState};

use self::usage::Usage;
use super::row::{MINUTE, Millis, Row};

pub(super) const MAX_ROWS: usize = 10_000;
/// Names and reasons come from other members, and may be long.
const MAX_BYTES: usize = 2_500_000;

/// With more rows than this, a subject has its older ones merged.
pub(super) const MAX_PER_SUBJECT: usize = 200;
/// The same in a full table.
const MIN_PER_SUBJECT: usize = 16;

/// Like absences that follow each other within this time may be a series.
pub(super) const REPEAT_WINDOW: Millis = 10 * MINUTE;

/// Numbers the rows of a table in the order in which they were added.
pub(super) type RowId = u64;

/// What a row is about: a member, and for an instance also its service and id.
pub(super) type Subject<'a> = (&'a str, Option<(&'a str, &'a str)>);

#[derive(Default)]
pub(super) struct Rows {
    /// In order of id.
    rows: Vec<(RowId, Row)>,
    /// The hash of each row's subject.
    index: BTreeSet<(u64, RowId)>,
    hasher: RandomState,
    next_id: RowId,
    bytes: usize,
    /// The rows that were added, changed or removed since they were last stored.
    pub(super) changed: BTreeSet<RowId>,
}

impl Rows {
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (RowId, &Row)> {
        self.rows.iter().map(|(id, row)| (*id, row))
    }

    pub(super) fn get(&self, id: RowId) -> Option<&Row> {
        Some(&self.rows[self.position(id).ok()?].1)
    }

    /// Returns the rows about `wanted`, the latest first.
    pub(super) fn about<'a>(&'a self, wanted: Subject<'a>) -> impl Iterator<Item = (RowId, &'a Row)> {
        let ids = self.ids(self.hasher.hash_one(wanted)).rev();
        ids.filter_map(|id| Some((id, self.get(id)?))).filter(move |(_, row)| subject(row) == wanted)
    }

    /// Returns all rows, with those of each subject together and the earliest first.
    pub(super) fn by_subject(&self) -> impl Iterator<Item = &Row> {
        self.index.iter().filter_map(|(_, id)| self.get(*id))
    }

    /// Returns the absence of `wanted` that still lasts.
    pub(super) fn open<'a>(&'a self, wanted: Subject<'a>) -> Option<(RowId, &'a Row)> {
        self.about(wanted).next().filter(|(_, row)| row.is_open())
    }

    pub(super) fn add(&mut self, row: Row) {
        let (id, now, hash) = (self.next_id, row.from, self.hasher.hash_one(subject(&row)));
        self.insert(id, row);
        self.changed.insert(id);
        self.compact(hash, MAX_PER_SUBJECT);
        if self.rows.len() > MAX_ROWS || self.bytes > MAX_BYTES {
            self.evict(now);
        }
    }

    /// Adds a row that already has an id.
    pub(super) fn insert(&mut self, id: RowId, row: Row) {
        let Err(position) = self.position(id) else { return };
        self.next_id = self.next_id.max(id.saturating_add(1));
        self.bytes += row.bytes();
        self.index.insert((self.hasher.hash_one(subject(&row)), id));
        self.rows.insert(position, (id, row));
    }

    /// Changes a row, but not its subject.
    pub(super) fn update(&mut self, id: RowId, change: impl FnOnce(&mut Row)) {
        let Ok(position) = self.position(id) else { return };
        let row = &mut self.rows[position].1;
        self.bytes -= row.bytes();
        change(row);
        self.bytes += row.bytes();
        self.changed.insert(id);
    }

    /// Changes the rows that are open and `wanted`.
    pub(super) fn update_open(&mut self, wanted: impl Fn(&Row) -> bool, change: impl Fn(&mut Row)) {
        let ids: Vec<_> = self.iter().filter(|(_, row)| row.is_open() && wanted(row)).map(|(id, _)| id).collect();
        for id in ids {
            self.update(id, &change);
        }
    }

    pub(super) fn remove(&mut self, id: RowId) -> Option<Row> {
        let (_, row) = self.rows.remove(self.position(id).ok()?);
        self.note_removal(id, &row);
        Some(row)
    }

    /// Merges the rows of a subject until it has at most `limit`, or no two can be merged. The latest half stays as it is.
    fn compact(&mut self, hash: u64, limit: usize) {
        let mut ids = Vec::from_iter(self.ids(hash));
        while ids.len() > limit {
            let older = ids[..ids.len() - limit / 2].iter().filter_map(|id| Some((*id, self.get(*id)?)));
            let Some((earlier, later)) = pair_to_merge(older) else { return };
            let Some(removed) = self.remove(later) else { return };
            self.update(earlier, |row| row.absorb(&removed));
            ids.retain(|id| *id != later);
        }
    }

    /// Frees a twentieth of the table. It drops what has expired. Then the members give way that use over half of the
    /// table, then those with a tenth and a hundredth, and only then all.
    ///
    /// Nothing else removes expired rows, so that a clock that is wrong for a while destroys none.
    fn evict(&mut self, now: Millis) {
        self.free_capacity(|_, row| row.has_expired(now));

        // Otherwise, a table that is full of trouble would drop each clean stop before its member can return.
        let recent = self.next_id.saturating_sub(self.rows.len() as u64 / 10);
        for parts in [2, 10, 100, usize::MAX] {
            if self.has_capacity(self.rows.len()) {
                return;
            }
            let fair = (MAX_ROWS / parts, MAX_BYTES / parts);
            self.merge_longest(&Usage::of(self, fair));

            // The oldest go first: routine, then what is over, and then the rest. A member that merely uses much keeps
            // the absences that still last.
            let is_harsh = matches!(parts, 2 | usize::MAX);
            let mut usage = Usage::of(self, fair);
            self.free_capacity(|id, row| {
                id < recent && row.cause.is_routine() && (is_harsh || !row.is_ongoing()) && usage.gives_up(id, row)
            });
            self.free_capacity(|id, row| id < recent && !row.is_open() && usage.gives_up(id, row));
            self.free_capacity(|id, row| is_harsh && usage.gives_up(id, row));
        }
    }

    /// Merges the rows of the subjects that have the most, among those whose members use too much.
    fn merge_longest(&mut self, usage: &Usage) {
        let mut counts = BTreeMap::<u64, usize>::new();
        for (hash, _) in self.index.iter().filter(|(_, id)| usage.is_excessive(*id)) {
            *counts.entry(*hash).or_default() += 1;
        }
        let mut counts = BinaryHeap::from_iter(counts.into_iter().map(|(hash, count)| (count, hash)));
        while let Some((count, hash)) =
            counts.pop().filter(|(count, _)| *count > MIN_PER_SUBJECT && !self.has_capacity(self.rows.len()))
        {
            let limit = MIN_PER_SUBJECT.max(count * 3 / 4);
            self.compact(hash, limit);
            counts.push((limit, hash));
        }
    }

    /// Drops rows, the oldest first, until the table has capacity. Each row for which `goes` holds is dropped.
    fn free_capacity(&mut self, mut goes: impl FnMut(RowId, &Row) -> bool) {
        let mut rows = std::mem::take(&mut self.rows);
        let mut count = rows.len();
        rows.retain(|(id, row)| {
            let stays = self.has_capacity(count) || !goes(*id, row);
            if !stays {
                count -= 1;
                self.note_removal(*id, row);
            }
            stays
        });
        self.rows = rows;
    }

    fn has_capacity(&self, count: usize) -> bool {
        count <= MAX_ROWS / 20 * 19 && self.bytes <= MAX_BYTES / 20 * 19
    }

    fn ids(&self, hash: u64) -> impl DoubleEndedIterator<Item = RowId> {
        self.index.range((hash, 0)..=(hash, RowId::MAX)).map(|(_, id)| *id)
    }

    fn note_removal(&mut self, id: RowId, row: &Row) {
        self.bytes -= row.bytes();
        self.index.remove(&(self.hasher.hash_one(subject(row)), id));
        self.changed.insert(id);
    }

    fn position(&self, id: RowId) -> Result<usize, usize> {
        self.rows.binary_search_by_key(&id, |(id, _)| *id)
    }
}

/// Chooses two rows of one family: the oldest within a series of trouble, so that lone incidents keep their times, or else
/// the oldest.
fn pair_to_merge<'a>(rows: impl Iterator<Item = (RowId, &'a Row)>) -> Option<(RowId, RowId)> {
    let mut latest = BTreeMap::new();
    let mut oldest = None;
    for (id, row) in rows.filter(|(_, row)| !row.is_open()) {
        let previous = latest.insert(row.cause.family(), (id, row));
        let Some((earlier_id, earlier)) = previous.filter(|(_, it)| subject(it) == subject(row)) else { continue };
        if !row.cause.is_routine() && earlier.is_close_to(row) {
            return Some((earlier_id, id));
        }
        oldest.get_or_insert((earlier_id, id));
    }
    oldest
}

pub(super) fn subject(row: &Row) -> Subject<'_> {
    (&row.member, row.services.first().map(|service| &**service).zip(row.instance.as_deref()))
}
