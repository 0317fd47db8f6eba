//! Finds the members that a deploy has replaced with others of new names. Nobody waits for their return.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::deploy::MAX_PAUSE;
use crate::history::cause::Cause;
use crate::history::record::Record;
use crate::history::row::{Millis, Row};
use crate::registry::ending::have_started_together;

/// Bounds the search for one member's successor, so that a storm of joins cannot make an answer slow.
const MAX_CANDIDATES: usize = 256;

/// What became of the members that stopped cleanly.
pub(super) struct Replaced<'a> {
    record: &'a Record,
    /// When each replaced member stopped, by name.
    stopped_at: BTreeMap<&'a str, Millis>,
}

impl<'a> Replaced<'a> {
    /// Pairs each clean stop with a member that joined at about that time, and has the same services.
    pub(super) fn find(record: &'a Record) -> Replaced<'a> {
        let mut joined_at = BTreeMap::new();
        let mut stops = Vec::new();
        // A member that was there from the beginning may have started together with those that joined just after it.
        let mut history_began = 0;
        for (_, row) in record.member_rows.iter() {
            if row.cause == Cause::Joined {
                joined_at.insert(&*row.member, row.from);
            } else if row.cause == Cause::OwnStart {
                history_began = row.from;
            } else if record.is_last_stop(row) && !record.is_named_in_loss(row) {
                stops.push(row);
            }
        }
        let mut stopped_at = BTreeMap::new();
        if stops.is_empty() {
            return Replaced { record, stopped_at };
        }

        let services = services_by_member(record);
        let mut newcomers = BTreeMap::new();
        for (name, at) in &joined_at {
            newcomers.insert((*at, *name), &services[name]);
        }

        for stop in stops {
            let started = joined_at.get(&*stop.member).copied().unwrap_or(history_began);
            let needed = &services[&*stop.member];
            let window = (stop.from.saturating_sub(MAX_PAUSE), "")..(stop.from.saturating_add(MAX_PAUSE), "");
            let successor = newcomers.range(window).take(MAX_CANDIDATES).find(|((joined, name), offered)| {
                let head_start = Duration::from_millis(joined.saturating_sub(started));
                let overlap = Duration::from_millis(stop.from.saturating_sub(*joined));
                // A member that withdrew its services just before it left has no row that names them, once it is unlisted.
                let is_alike = match (needed.is_empty(), offered.is_empty()) {
                    (true, false) => !record.is_listed(&stop.member),
                    (false, true) => !record.is_listed(name),
                    _ => needed.is_subset(offered),
                };
                is_alike && !have_started_together(head_start, overlap)
            });
            if let Some((&successor, _)) = successor {
                newcomers.remove(&successor);
                stopped_at.insert(&*stop.member, stop.from);
            }
        }
        Replaced { record, stopped_at }
    }

    /// Returns whether a row is the stop of a replaced member, or the drain or withdrawal that led up to that.
    pub(super) fn covers(&self, row: &Row) -> bool {
        let Some(stopped) = self.stopped_at.get(&*row.member) else { return false };
        match row.cause {
            Cause::Stopped => self.is_last_stop(row),
            Cause::Drained => row.is_open(),
            Cause::Withdrawn => row.is_open() && row.from.abs_diff(*stopped) <= MAX_PAUSE,
            _ => false,
        }
    }

    /// See [`Record::is_last_stop`].
    pub(super) fn is_last_stop(&self, row: &Row) -> bool {
        self.record.is_last_stop(row)
    }

    /// Returns whether an absence lasts, and no successor has taken over.
    pub(super) fn is_ongoing(&self, row: &Row) -> bool {
        row.is_ongoing() && !self.covers(row)
    }

    /// Returns whether an absence lasts, and somebody may be waiting for its end.
    pub(super) fn is_awaited(&self, row: &Row) -> bool {
        let record = self.record;
        let is_meant = row.is_excused || (row.cause == Cause::Stopped && !record.is_named_in_loss(row));
        self.is_ongoing(row) && (!is_meant || record.is_listed(&row.member))
    }

    /// Returns whether trouble was declared final, as by `forget`, so that its length says nothing.
    pub(super) fn is_given_up(&self, row: &Row) -> bool {
        // A forgotten member with a certificate stays listed.
        let is_gone = || !self.record.is_listed(&row.member) || self.record.is_forgotten(&row.member);
        row.is_ongoing() && row.is_excused && !row.cause.is_routine() && is_gone()
    }
}

/// Returns the services that each member with a row is known to have had.
fn services_by_member(record: &Record) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut services = BTreeMap::<&str, BTreeSet<&str>>::new();
    for row in record.rows() {
        let own = services.entry(&row.member).or_insert_with(|| record.services_of(&row.member).collect());
        own.extend(row.services.iter().map(|service| &**service));
    }
    services
}
