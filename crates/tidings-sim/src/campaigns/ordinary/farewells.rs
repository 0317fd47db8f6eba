//! Holds what members reported of ended processes against how those really ended.

use std::fmt;
use std::ops::AddAssign;
use std::time::Duration;

use tidings_core::{Instant, NodeId};

use super::cluster::Entry;
use super::day::Day;

/// A cluster is healthy once it has had no fault for this long.
const HEALTHY_AFTER: Duration = Duration::from_secs(30);

/// A leave may take this long. Starts and stops within this time of it happen "at the same time".
const LEAVE_TIME: Duration = Duration::from_secs(2);

/// The reports of processes that have left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Farewells {
    /// The reports of leaves under the conditions of guarantee 12. Each one of a death is a violation.
    guaranteed: u64,
    /// The reports of other leaves, and how many of these were of a death.
    others: u64,
    others_wrong: u64,
}

/// Counts the reports of leaves, and returns them with the violations.
pub(super) fn check(day: &Day, log: &[(Instant, Entry)]) -> (Farewells, Vec<String>) {
    let mut farewells = Farewells::default();
    let mut violations = Vec::new();

    for (at, entry) in log {
        let (Entry::ReportedLeft(id) | Entry::ReportedDead(id)) = entry else { continue };
        let is_death = matches!(entry, Entry::ReportedDead(_));
        let left_at = log.iter().find(|(_, it)| matches!(it, Entry::BeganToLeave(leaver) if leaver == id));

        match left_at.map(|(left_at, _)| *left_at).filter(|left_at| left_at <= at) {
            None if is_death => {}
            None => violations.push(format!("{at:?}: {id} is reported as left, but has not")),
            Some(left_at) if is_guaranteed(day, log, id, left_at) => {
                farewells.guaranteed += 1;
                violations.extend(is_death.then(|| format!("{at:?}: {id} is reported as dead, but has left")));
            }
            Some(_) => {
                farewells.others += 1;
                farewells.others_wrong += u64::from(is_death);
            }
        }
    }
    (farewells, violations)
}

/// Returns whether the cluster was healthy when `id` began to leave, and no other member was joining or stopping.
fn is_guaranteed(day: &Day, log: &[(Instant, Entry)], id: &NodeId, left_at: Instant) -> bool {
    let interferes = |(at, entry): &(Instant, Entry)| {
        let is_within = |before| *at + before >= left_at && *at <= left_at + LEAVE_TIME;
        match entry {
            Entry::Fault => is_within(HEALTHY_AFTER),
            // Its own restart is no excuse.
            Entry::Started(other) => is_within(LEAVE_TIME) && (other == id || other.name() != id.name()),
            Entry::BeganToLeave(other) | Entry::Killed(other) => is_within(LEAVE_TIME) && other != id,
            Entry::ReportedLeft(_) | Entry::ReportedDead(_) => false,
        }
    };
    day.link.loss == 0.0 && !log.iter().any(interferes)
}

impl AddAssign for Farewells {
    fn add_assign(&mut self, other: Farewells) {
        self.guaranteed += other.guaranteed;
        self.others += other.others;
        self.others_wrong += other.others_wrong;
    }
}

impl fmt::Display for Farewells {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Farewells { guaranteed, others, others_wrong } = self;
        write!(f, "{guaranteed} reports of leaves were checked; of {others} others, {others_wrong} were of a death")
    }
}
