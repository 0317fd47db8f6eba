//! A table of rows with a bounded size.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

use super::row::{Cause, MINUTE, Millis, RETENTION, Row};

pub(super) const MAX_ROWS: usize = 10_000;
/// Names and reasons come from other members, and may be long.
const MAX_BYTES: usize = 2_500_000;

/// This many like absences within [`REPEAT_WINDOW`] become one row.
const MIN_REPEATS: usize = 3;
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
        let hash = self.hasher.hash_one(wanted);
        let ids = self.index.range((hash, 0)..=(hash, RowId::MAX)).rev();
        ids.filter_map(|(_, id)| Some((*id, self.get(*id)?))).filter(move |(_, row)| subject(row) == wanted)
    }

    /// Returns the absence of `wanted` that still lasts.
    pub(super) fn open<'a>(&'a self, wanted: Subject<'a>) -> Option<(RowId, &'a Row)> {
        self.about(wanted).next().filter(|(_, row)| row.is_open())
    }

    pub(super) fn add(&mut self, row: Row) {
        // The previous row may have been waiting for its cause.
        let previous = self.about(subject(&row)).next().map(|(id, _)| id);
        if let Some(previous) = previous {
            self.fold(previous);
        }

        let (id, now) = (self.next_id, row.from);
        self.insert(id, row);
        self.changed.insert(id);
        self.fold(id);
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
        ids.into_iter().for_each(|id| self.update(id, &change));
    }

    /// Merges the rows before this one into it, if they form a series. It must be the latest of its subject.
    pub(super) fn fold(&mut self, id: RowId) {
        let Some(last) = self.get(id).filter(|row| !row.is_open()) else { return };
        let Some(common) = last.cause.repeated() else { return };

        let is_repeat = |row: &Row| {
            let at = if row.repeats > 0 { row.changed_at() } else { row.from };
            row.cause.repeated() == Some(common) && at.abs_diff(last.changed_at()) <= REPEAT_WINDOW
        };
        let earlier = self.about(subject(last)).skip(1).take_while(|(_, row)| is_repeat(row));
        let earlier: Vec<_> = earlier.map(|(id, row)| (id, row.times() as usize)).collect();
        if 1 + earlier.iter().map(|(_, times)| times).sum::<usize>() < MIN_REPEATS {
            return;
        }

        for (earlier, _) in earlier {
            let Ok(position) = self.position(earlier) else { continue };
            let (_, removed) = self.rows.remove(position);
            self.note_removal(earlier, &removed);
            self.update(id, |row| {
                row.from = removed.from;
                row.repeats = row.repeats.saturating_add(removed.times());
                if row.cause != removed.cause || common == Cause::CrashLoop {
                    row.cause = common;
                }
            });
        }
    }

    /// Frees a twentieth of the table: first what has expired, then routine, then the rest, and the oldest of each.
    ///
    /// Nothing else removes expired rows, so that a clock that is wrong for a while destroys none.
    fn evict(&mut self, now: Millis) {
        let mut rows = std::mem::take(&mut self.rows);
        let mut count = rows.len();
        let has_expired = |row: &Row| now.saturating_sub(row.changed_at()) > RETENTION;

        // Otherwise, a table that is full of trouble would drop each clean stop before its member can return.
        let recent = self.next_id.saturating_sub(count as u64 / 10);
        let rank = |id: RowId, row: &Row| match row {
            _ if has_expired(row) => 0,
            _ if row.cause.is_routine() && id < recent => 1,
            _ => 2,
        };

        for evicted in 0..=2 {
            rows.retain(|(id, row)| {
                let has_room = count <= MAX_ROWS / 20 * 19 && self.bytes <= MAX_BYTES / 20 * 19;
                let stays = has_room || rank(*id, row) != evicted;
                if !stays {
                    count -= 1;
                    self.note_removal(*id, row);
                }
                stays
            });
        }
        self.rows = rows;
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

fn subject(row: &Row) -> Subject<'_> {
    (&row.member, row.services.first().map(|service| &**service).zip(row.instance.as_deref()))
}
