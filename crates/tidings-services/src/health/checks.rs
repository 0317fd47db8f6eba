//! Finds the checks that fail, and are not meant to.

use std::time::Duration;

use tidings_driver::{Member, Snapshot};

use crate::keys::{
    ABSENT_KEY, ALL_IDS, Absence, FAILING_PREFIX, Role, STARTING_TIME, absences, classify, drain_key, is_drained,
};

/// A check that fails at a live member.
pub(crate) struct FailingCheck<'a> {
    pub(crate) member: &'a Member,
    /// The key that the check would publish.
    pub(crate) key: &'a str,
    pub(crate) reason: &'a str,
    /// For how long this node has known that reason.
    pub(crate) lasted: Duration,
}

impl FailingCheck<'_> {
    /// Returns the service and the id, if this is the check of an instance.
    pub(crate) fn instance(&self) -> Option<(String, &str)> {
        match classify(self.key)? {
            (service, Role::Address(id)) => Some((service, id)),
            _ => None,
        }
    }
}

pub(crate) fn failing_checks(snapshot: &Snapshot) -> Vec<FailingCheck<'_>> {
    let mut checks = Vec::new();
    for member in snapshot.live() {
        for (key, reason) in member.state.iter_prefix(FAILING_PREFIX) {
            let lasted = snapshot.at.saturating_duration_since(reason.changed_at);
            if !is_being_deployed(snapshot, member, key, lasted) {
                checks.push(FailingCheck { member, key: &key[FAILING_PREFIX.len()..], reason: &reason.value, lasted });
            }
        }
    }
    checks
}

/// Returns whether a failing check belongs to an instance that is drained, or has only just started. `key` is the one
/// that holds the check's reason.
fn is_being_deployed(snapshot: &Snapshot, member: &Member, key: &str, failing_for: Duration) -> bool {
    let Some((service, Role::Failing(id))) = classify(key) else { return false };
    if is_drained(member) || [id, ALL_IDS].iter().any(|id| member.get(&drain_key(&service, id)).is_some()) {
        return true;
    }

    // The reason and the list of absences can both change during a start, so the older of them dates the start.
    let Some(absent) = member.state.get_versioned(ABSENT_KEY) else { return false };
    let starting_for = failing_for.max(snapshot.at.saturating_duration_since(absent.changed_at));
    starting_for < STARTING_TIME && absences(member).get(&(service, id)) == Some(&Absence::Starting)
}
