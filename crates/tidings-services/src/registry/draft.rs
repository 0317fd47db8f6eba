//! One step of the registry: applies inputs to a copy of its state, and works out how the node's keys change.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidings_driver::Lifetime;
use tidings_driver::core::Instant;

use super::drains::Host;
use super::ending::Ending;
use super::instance::Entry;
use super::service::{Derived, HostDrain, Published};
use super::{Change, Event, Input, Registry, Source, Step};
use crate::keys::{ABSENT_KEY, Absence, MODE_KEY, Role, classify, encode_absences, failing_key_of};

/// The most lapsed instances without a drain that are remembered.
pub(super) const MAX_LAPSES: usize = 256;

/// The state after some inputs. It replaces the registry only once the node has accepted its keys.
pub(super) struct Draft {
    pub(super) next: Registry,
    /// The changes of keys that belong to no service.
    others: Vec<Step>,
    /// The keys in `others`, of which there may be as many as a settings file has.
    other_keys: BTreeSet<String>,
    pub(super) events: Vec<Event>,
}

impl Draft {
    pub(super) fn new(old: &Registry, now: Instant, inputs: &[Input<'_>]) -> Draft {
        let next = Registry { step: old.step + 1, ..old.clone() };
        let mut draft = Draft { next, others: Vec::new(), other_keys: BTreeSet::new(), events: Vec::new() };
        for input in inputs {
            draft.apply(now, *input);
        }

        draft.announce_drains(old);
        draft.settle_services(old, now);
        draft.bound_lapses();
        draft.next.absent = encode_absences(draft.next.absences());
        draft
    }

    fn apply(&mut self, now: Instant, input: Input<'_>) {
        match input {
            Input::Write(source, change) => self.write(now, source, change),
            Input::Checks(keys) => self.set_checks(now, keys),
            Input::Probe { key, round, .. } if round != self.next.round(key) => {}
            Input::Probe { key, result, .. } => {
                let failing = failing_key_of(key);
                let (outdated, key, text) = match result {
                    Ok(value) => (&*failing, key, value),
                    Err(reason) => (key, &*failing, reason),
                };
                self.write(now, Source::Check, (outdated, None));
                self.write(now, Source::Check, (key, Some((text, Lifetime::Forever))));
            }
            Input::Lapsed(key) => self.lapse(now, key, Ending::Expired),
            Input::Abandoned { key, reason } => self.lapse(now, key, Ending::Abandoned(reason.to_owned())),
            Input::Timeout => self.expire(now),
        }
    }

    fn lapse(&mut self, now: Instant, key: &str, ending: Ending) {
        if let Some((name, Role::Address(id))) = classify(key) {
            self.next.service_mut(&name).instance(id).lapse(now, ending);
        }
    }

    fn expire(&mut self, now: Instant) {
        for service in self.next.services.values_mut() {
            if service.instances.values().any(|instance| instance.pending_until().is_some_and(|until| until <= now)) {
                // The copy counts as changed, so its endings are judged again.
                Arc::make_mut(service);
            }
        }

        let mut due = Vec::new();
        for (key, entry) in self.next.written() {
            if entry.expires.is_some_and(|at| at <= now) {
                due.push(key.to_owned());
            }
        }

        for key in due {
            match classify(&key) {
                Some((name, role)) => self.next.service_mut(&name).expire(now, &key, role),
                None => self.next.host.write(&key, None, Source::Command),
            }
        }
    }

    fn write(&mut self, now: Instant, source: Source, (key, value): Change<'_>) {
        let entry = value.map(|(text, lifetime)| Entry::new(key, text, lifetime, source, now));
        if let Some((name, role)) = classify(key) {
            self.next.service_mut(&name).write(now, key, role, entry, source);
        } else if Host::keeps(key) {
            self.next.host.write(key, entry, source);
        } else if key == ABSENT_KEY && value.is_none() {
            let lapsed = self.next.absences().filter(|absent| absent.absence == Absence::Lapsed);
            for (name, id) in Vec::from_iter(lapsed.map(|absent| (absent.service.to_owned(), absent.id.to_owned()))) {
                self.next.service_mut(&name).instance(&id).excuse_lapse();
            }
        } else {
            if !self.other_keys.insert(key.to_owned()) {
                self.others.retain(|(other, _)| other != key);
            }
            self.others.push((key.to_owned(), value.map(|(text, lifetime)| (text.to_owned(), lifetime))));
        }
    }

    fn set_checks(&mut self, now: Instant, keys: &[String]) {
        let old = BTreeSet::from_iter(self.next.instances().flat_map(|(.., instance)| instance.checks()).cloned());
        let new = BTreeSet::from_iter(keys.iter().cloned());
        for key in old.symmetric_difference(&new) {
            if let Some((name, Role::Address(id))) = classify(key) {
                self.next.service_mut(&name).instance(id).set_checked(now, key, new.contains(key));
            }
        }
    }

    fn announce_drains(&mut self, old: &Registry) {
        let before = old.drains();
        let after = self.next.drains();
        for scope in before.keys() {
            if !after.contains_key(scope) {
                self.events.push(Event::Undrained(scope.clone()));
            }
        }
        for (scope, reason) in after {
            if !before.contains_key(&scope) {
                self.events.push(Event::Drained(scope, reason));
            }
        }
    }

    /// Settles each service that the inputs have changed. A change of the host's drain affects all services.
    fn settle_services(&mut self, old: &Registry, now: Instant) {
        let host = HostDrain { was_drained: old.host.is_drained(), is_drained: self.next.host.is_drained() };
        let names = if host.was_drained == host.is_drained {
            self.next.changed_since(old)
        } else {
            self.next.services.keys().cloned().collect()
        };

        let step = self.next.step;
        for name in names {
            let before = old.services.get(&name).map(Arc::as_ref);
            self.events.extend(self.next.service_mut(&name).settle(&name, before, host, step, now));
        }
    }

    /// Forgets the lapses beyond [`MAX_LAPSES`]: first the routine ones, and then the oldest.
    fn bound_lapses(&mut self) {
        let mut lapsed = Vec::new();
        for (name, id, instance) in self.next.instances() {
            if instance.has_lapsed() && instance.drain.is_none() {
                let importance = (instance.absence().is_some(), instance.since);
                lapsed.push((importance, name.to_owned(), id.to_owned()));
            }
        }

        lapsed.sort_unstable();
        lapsed.truncate(lapsed.len().saturating_sub(MAX_LAPSES));
        for (_, name, id) in lapsed {
            self.next.service_mut(&name).instances.remove(&id);
        }
    }

    /// Publishes as many derived keys as the node's limits allow, but no fewer than `least`. If all attempts fail, the
    /// draft keeps the keys of the last one.
    pub(super) fn publish<T, E>(
        &mut self,
        old: &Registry,
        now: Instant,
        least: Derived,
        mut publish: impl FnMut(&[Change<'_>]) -> Result<T, E>,
    ) -> Result<T, E> {
        let changed = self.next.changed_since(old);
        let mut derived = Derived::All;
        loop {
            for name in &changed {
                let before = old.services.get(name).map(|service| &service.published);
                self.next.service_mut(name).publish(name, derived, before);
            }

            let mut result = publish(&self.changes(old, &changed, now, &self.next.absent));
            if result.is_err() {
                // Callers need the addresses more than operators need `agent.absent`.
                result = publish(&self.changes(old, &changed, now, ""));
            }
            if result.is_ok() || derived == least {
                self.next.services.retain(|_, service| !service.is_empty());
                return result;
            }
            derived = if derived == Derived::All { Derived::PlainKey } else { Derived::Nothing };
        }
    }

    /// Returns the changes of the node's keys. `absent` is the value for [`ABSENT_KEY`], or empty to delete that.
    fn changes<'a>(
        &'a self,
        old: &'a Registry,
        changed: &[Arc<str>],
        now: Instant,
        absent: &'a str,
    ) -> Vec<Change<'a>> {
        static NOTHING: Published = Published::new();
        let Draft { next, others, .. } = self;
        let mut changes = Vec::new();
        for (key, value) in others {
            changes.push((key.as_str(), value.as_ref().map(|(text, lifetime)| (text.as_str(), *lifetime))));
        }

        for name in changed {
            let before = old.services.get(name).map_or(&NOTHING, |service| &service.published);
            let after = next.services.get(name).map_or(&NOTHING, |service| &service.published);
            for key in before.keys() {
                if !after.contains_key(key) {
                    changes.push((key, None));
                }
            }
            for (key, entry) in after {
                if before.get(key) != Some(entry) {
                    changes.push((key, Some((&entry.text, entry.lifetime(now)))));
                }
            }
        }
        changes.extend(next.host.changes_since(&old.host, now));
        if next.absent != old.absent {
            let value = if absent.is_empty() { None } else { Some((absent, Lifetime::Forever)) };
            changes.push((ABSENT_KEY, value));
        }

        // Deletions come first, since they free capacity. A host's drain begins before the other writes and ends after
        // them, so that a member that has only part of the batch takes no drained instance for serving.
        let is_undrained = old.host.is_drained() && !next.host.is_drained();
        changes.sort_by_key(|(key, value)| match *key {
            MODE_KEY if is_undrained => 3,
            _ if value.is_none() => 0,
            MODE_KEY => 1,
            ABSENT_KEY => 4,
            _ => 2,
        });
        changes
    }
}
