//! The three facts about an instance, and the state that follows from them.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_driver::Lifetime;
use tidings_driver::core::Instant;

use super::Source;
use super::ending::{End, Ending, Successor, Tenure, Verdict};
use crate::keys::{Absence, Listed, STARTING_TIME, parse_target};

/// A key as it was written.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) text: String,
    pub(super) expires: Option<Instant>,
    pub(super) source: Source,
}

/// An instance that is registered, drained or has lapsed.
#[derive(Clone, Debug, Default)]
pub(super) struct Instance {
    /// By key. Only the id `default` can have several, because `service.NAME` may be spelt in any letter case.
    registrations: BTreeMap<String, Registration>,
    /// Its own drain. Those of its service and its host count too.
    pub(super) drain: Option<Entry>,
    /// How its last registration ended. `None` while it has one, and if it has had none in this run.
    pub(super) end: Option<End>,
    pub(super) tenure: Tenure,
    /// It has made up for one lapse, which may be its own, and so excuses no other.
    pub(super) has_replaced: bool,
    /// When its id last ended under a drain. It ran beside those that had ended by then, and so replaces none of them.
    paused_at: Option<Instant>,
    /// The registry's step in which it was first registered or drained, or 0 until that step has settled.
    pub(super) since: u64,
}

#[derive(Clone, Debug, Default)]
struct Registration {
    /// Its `expires` is the lease. A check withdraws the address unless it passes.
    address: Option<Entry>,
    health: Health,
}

#[derive(Clone, Debug, Default)]
struct Health {
    check: Option<Check>,
    /// Why it fails, as its check or its program says.
    failure: Option<Entry>,
}

#[derive(Clone, Copy, Debug)]
struct Check {
    round: u64,
    /// When the round began, until one of its probes passes.
    starting_since: Option<Instant>,
}

impl Entry {
    pub(super) fn new(key: &str, text: &str, lifetime: Lifetime, source: Source, now: Instant) -> Entry {
        let expires = if let Lifetime::For(time) = lifetime { Some(now + time) } else { None };
        Entry { key: key.to_owned(), text: text.to_owned(), expires, source }
    }

    /// Returns what is left of its lifetime, which cannot be zero.
    pub(super) fn lifetime(&self, now: Instant) -> Lifetime {
        let left = |at: Instant| Lifetime::For(at.saturating_duration_since(now).max(Duration::from_millis(1)));
        self.expires.map_or(Lifetime::Forever, left)
    }
}

impl Instance {
    /// Returns its entry in its service's list, if it has one. This is the only place that decides whether an instance
    /// of this host serves. `is_drained` says whether its service is; readers add the host's drain.
    pub(super) fn state(&self, is_drained: bool) -> Option<Listed> {
        // Of two spellings, the first that has an address counts.
        let mut addresses = self.registrations.values().filter_map(|it| it.address.as_ref()).peekable();
        let has_address = addresses.peek().is_some();
        let address = addresses.find_map(|entry| parse_target(&entry.text).ok());
        let is_failing = self.registrations.values().any(|it| it.health.failure.is_some());

        Some(match address {
            // It is starting without a result, has lapsed, or was removed.
            None if !has_address && !is_failing => return self.drain.as_ref().map(|_| Listed::Left),
            address if is_drained || self.drain.is_some() => Listed::Drained(address),
            Some(address) => Listed::Serving(address),
            None if has_address => Listed::Invalid,
            None => Listed::Failing,
        })
    }

    /// Returns what the list cannot say about it.
    pub(super) fn absence(&self) -> Option<Absence> {
        let is_starting = |it: &Registration| it.health.check.is_some_and(|check| check.starting_since.is_some());
        if self.is_registered() && self.registrations.values().all(is_starting) {
            return Some(Absence::Starting);
        }
        if self.verdict() == Some(Verdict::Failure) { Some(Absence::Lapsed) } else { None }
    }

    pub(super) fn verdict(&self) -> Option<Verdict> {
        self.end.as_ref()?.verdict
    }

    /// Returns when the time for its successor's start runs out.
    pub(super) fn pending_until(&self) -> Option<Instant> {
        if let Verdict::Pending { until } = self.verdict()? { Some(until) } else { None }
    }

    /// Returns the failure for which its program has given it up.
    pub(super) fn abandoned_for(&self) -> Option<&str> {
        if let Ending::Abandoned(reason) = &self.end.as_ref()?.ending { Some(reason) } else { None }
    }

    /// Returns the time by which its check must pass for the first time, unless it has passed or is overdue.
    fn starting_until(&self, now: Instant) -> Option<Instant> {
        let since = self.registrations.values().find_map(|it| it.health.check?.starting_since)?;
        let until = since + STARTING_TIME;
        if now < until { Some(until) } else { None }
    }

    /// Returns whether it serves, unless its service or its host is drained.
    pub(super) fn serves(&self) -> bool {
        matches!(self.state(false), Some(Listed::Serving(_)))
    }

    /// Returns its state if it can take the place of an instance that has `ended`.
    pub(super) fn succeeds(&self, ended: &Instance, now: Instant) -> Option<Successor> {
        let end = ended.end.as_ref()?;
        let came_afterwards = end.step.is_some_and(|step| step < self.since);
        // An abandoned offer is a known failure, whoever started shortly before it.
        let took_over = end.ending == Ending::Expired && ended.tenure.is_followed_by(self.tenure.registered_at);
        let is_sibling = self.paused_at.is_some_and(|at| end.at <= at);
        if self.has_replaced || is_sibling || self.drain.is_some() || !(came_afterwards || took_over) {
            return None;
        }
        if self.serves() {
            Some(Successor::Serving)
        } else {
            Some(Successor::Starting { until: self.starting_until(now)? })
        }
    }

    pub(super) fn is_registered(&self) -> bool {
        !self.registrations.is_empty()
    }

    pub(super) fn has_lapsed(&self) -> bool {
        self.end.as_ref().is_some_and(|end| end.ending != Ending::Withdrawn)
    }

    pub(super) fn removed_at(&self) -> Option<Instant> {
        if let Some(End { ending: Ending::Withdrawn, at, .. }) = self.end { Some(at) } else { None }
    }

    /// Returns the keys of its checks.
    pub(super) fn checks(&self) -> impl Iterator<Item = &String> {
        self.registrations.iter().filter(|(_, it)| it.health.check.is_some()).map(|(key, _)| key)
    }

    pub(super) fn round(&self, key: &str) -> Option<u64> {
        Some(self.registrations.get(key)?.health.check?.round)
    }

    /// Returns the spellings of its key that were written, with an address or a failure.
    pub(super) fn spellings(&self) -> impl Iterator<Item = &String> {
        let written = self.registrations.iter().filter(|(_, it)| it.address.is_some() || it.health.failure.is_some());
        written.map(|(key, _)| key)
    }

    pub(super) fn written(&self) -> impl Iterator<Item = &Entry> {
        self.registrations.values().flat_map(|it| [&it.address, &it.health.failure]).chain([&self.drain]).flatten()
    }

    pub(super) fn set_address(&mut self, now: Instant, key: &str, address: Option<Entry>) {
        self.change(now, key, Some(End::new(Ending::Withdrawn, now)), |registration| {
            if address.is_some()
                && let Some(check) = &mut registration.health.check
            {
                check.starting_since = None;
            }
            registration.address = address;
        });
    }

    pub(super) fn set_failure(&mut self, now: Instant, key: &str, failure: Option<Entry>) {
        let end = if self.is_registered() { Some(End::new(Ending::Withdrawn, now)) } else { self.end.clone() };
        self.change(now, key, end, |registration| registration.health.failure = failure);
    }

    /// An address that was written before stays until the check has a result.
    pub(super) fn set_checked(&mut self, now: Instant, key: &str, is_checked: bool) {
        self.change(now, key, Some(End::new(Ending::Withdrawn, now)), |Registration { address, health }| {
            let starting_since = if address.is_none() { Some(now) } else { None };
            health.check = is_checked.then_some(Check { round: 0, starting_since });
        });
    }

    /// Ends the lifetime of the address or the failure that was `written` for the registration `key`.
    pub(super) fn expire(&mut self, now: Instant, key: &str, written: &str) {
        // `service.name=shop` may mean something else.
        let was_instance =
            self.written().any(|it| it.key == written && (key != written || parse_target(&it.text).is_ok()));
        let end = was_instance.then_some(End::new(Ending::Expired, now));
        self.change(now, key, end, |Registration { address, health }| {
            for entry in [address, &mut health.failure] {
                entry.take_if(|entry| entry.key == written);
            }
        });
    }

    pub(super) fn lapse(&mut self, now: Instant, ending: Ending) {
        if !self.is_registered() {
            self.end = Some(End::new(ending, now));
        }
    }

    pub(super) fn excuse_lapse(&mut self) {
        if let Some(end) = &mut self.end {
            end.verdict = Some(Verdict::Meant);
        }
    }

    /// Withdraws it until a new probe has passed, and returns whether it has a check.
    pub(super) fn start_afresh(&mut self, now: Instant, round: u64) -> bool {
        for registration in self.registrations.values_mut().filter(|it| it.health.check.is_some()) {
            registration.health.check = Some(Check { round, starting_since: Some(now) });
            registration.address = None;
        }
        self.checks().next().is_some()
    }

    /// Changes one registration. If that leaves none, the instance has this `end`.
    fn change(&mut self, now: Instant, key: &str, end: Option<End>, change: impl FnOnce(&mut Registration)) {
        let was_known = self.is_registered() || self.has_lapsed();
        change(self.registrations.entry(key.to_owned()).or_default());
        self.registrations
            .retain(|_, it| it.address.is_some() || it.health.failure.is_some() || it.health.check.is_some());

        if !self.is_registered() {
            if was_known {
                self.end = end;
            }
            return;
        }

        if !was_known || self.end.as_ref().is_some_and(End::is_final) {
            // After a routine end, an id is free for a new instance, as when blue and green take turns.
            let was_drained = was_known && self.verdict() == Some(Verdict::Meant);
            self.paused_at = self.end.as_ref().filter(|_| was_drained).map(|end| end.at);
            self.since = 0;
            self.tenure.registered_at = now;
            self.has_replaced = false;
        } else if self.has_lapsed() {
            self.has_replaced = true;
        }
        self.tenure.renewed_at = now;
        self.end = None;
    }
}
