//! One step of the registry: applies inputs, and works out how the node's keys change.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use tidings_driver::Lifetime;
use tidings_driver::core::Instant;

use super::drains::{Host, drains_of};
use super::ending::Ending;
use super::instance::Entry;
use super::service::{Derived, HostDrain, LocalService, Published};
use super::{Change, Event, Input, Registry, Source};
use crate::keys::{ABSENT_KEY, Absence, MODE_KEY, Role, classify, encode_absences, failing_key_of};

/// The most lapsed instances without a drain that are remembered.
pub(super) const MAX_LAPSES: usize = 256;

/// A step under way. It changes the registry in place, and is undone unless the node accepts its keys.
#[must_use = "a draft must be kept or undone"]
pub(super) struct Draft<'a> {
    next: &'a mut Registry,
    old: Old,
    /// The changes of keys that belong to no service, each with its position among the inputs.
    others: BTreeMap<String, (usize, Option<(String, Lifetime)>)>,
    writes: usize,
    events: Vec<Event>,
}

/// What a step has replaced.
struct Old {
    /// The services that it has changed. `None` for a new one.
    services: BTreeMap<Arc<str>, Option<LocalService>>,
    host: Host,
    /// `None` if it has not worked that out again.
    absent: Option<String>,
    /// Whether one of the services had an instance that has lapsed or is starting.
    is_troubled: bool,
}

impl Draft<'_> {
    pub(super) fn new<'a>(next: &'a mut Registry, now: Instant, inputs: &[Input<'_>]) -> Draft<'a> {
        next.step += 1;
        let old = Old { services: BTreeMap::new(), host: next.host.clone(), absent: None, is_troubled: false };
        let mut draft = Draft { next, old, others: BTreeMap::new(), writes: 0, events: Vec::new() };
        for input in inputs {
            draft.apply(now, *input);
        }

        draft.announce_drains();
        draft.settle_services(now);
        if draft.old.is_troubled || draft.changed().any(|(_, service)| service.is_troubled()) {
            draft.bound_lapses();
            let absent = encode_absences(draft.next.absences());
            draft.old.absent = Some(mem::replace(&mut draft.next.absent, absent));
        }
        draft
    }

    /// Ends the step. Returns the names of the changed services that remain, and the events.
    pub(super) fn keep(self) -> (Vec<Arc<str>>, Vec<Event>) {
        let mut names = Vec::from_iter(self.old.services.into_keys());
        names.retain(|name| index(self.next, name));
        (names, self.events)
    }

    /// Puts the registry back as it was.
    pub(super) fn undo(self) {
        let Draft { next, old, .. } = self;
        for (name, service) in old.services {
            next.services.insert(Arc::clone(&name), service.unwrap_or_default());
            index(next, &name);
        }
        next.host = old.host;
        if let Some(absent) = old.absent {
            next.absent = absent;
        }
    }

    /// Returns a service, which then counts as changed.
    pub(super) fn service_mut(&mut self, name: &str) -> &mut LocalService {
        let name = Arc::<str>::from(name);
        if !self.old.services.contains_key(&name) {
            let old = self.next.services.get(&name).cloned();
            if let Some(at) = old.as_ref().and_then(LocalService::deadline) {
                self.next.deadlines.remove(&(at, Arc::clone(&name)));
            }
            self.old.is_troubled |= !self.next.troubled.insert(Arc::clone(&name));
            self.old.services.insert(Arc::clone(&name), old);
        }
        self.next.services.entry(name).or_default()
    }

    fn changed(&self) -> impl Iterator<Item = (&Arc<str>, &LocalService)> {
        self.old.services.keys().filter_map(|name| self.next.services.get_key_value(name))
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
            self.service_mut(&name).instance(id).lapse(now, ending);
        }
    }

    fn expire(&mut self, now: Instant) {
        // A service counts as changed even if only a verdict is due, so that its endings are judged again.
        while let Some((_, name)) = self.next.deadlines.first().filter(|(at, _)| *at <= now).cloned() {
            self.service_mut(&name);
        }

        let written = self.changed().flat_map(|(_, service)| service.written()).chain(self.next.host.written());
        let due = written.filter(|entry| entry.expires.is_some_and(|at| at <= now));
        let due = Vec::from_iter(due.map(|entry| entry.key.clone()));

        for key in due {
            match classify(&key) {
                Some((name, role)) => self.service_mut(&name).expire(now, &key, role),
                None => self.next.host.write(&key, None, Source::Command),
            }
        }
    }

    fn write(&mut self, now: Instant, source: Source, (key, value): Change<'_>) {
        let entry = value.map(|(text, lifetime)| Entry::new(key, text, lifetime, source, now));
        if let Some((name, role)) = classify(key) {
            self.service_mut(&name).write(now, key, role, entry, source);
        } else if Host::keeps(key) {
            self.next.host.write(key, entry, source);
        } else if key == ABSENT_KEY && value.is_none() {
            let lapsed = self.next.absences().filter(|absent| absent.absence == Absence::Lapsed);
            for (name, id) in Vec::from_iter(lapsed.map(|absent| (absent.service.to_owned(), absent.id.to_owned()))) {
                self.service_mut(&name).instance(&id).excuse_lapse();
            }
        } else {
            self.writes += 1;
            self.others
                .insert(key.to_owned(), (self.writes, value.map(|(text, lifetime)| (text.to_owned(), lifetime))));
        }
    }

    fn set_checks(&mut self, now: Instant, keys: &[String]) {
        let old = BTreeSet::from_iter(self.next.instances().flat_map(|(.., instance)| instance.checks()).cloned());
        let new = BTreeSet::from_iter(keys.iter().cloned());
        for key in old.symmetric_difference(&new) {
            if let Some((name, Role::Address(id))) = classify(key) {
                self.service_mut(&name).instance(id).set_checked(now, key, new.contains(key));
            }
        }
    }

    fn announce_drains(&mut self) {
        let old = self.old.services.iter().filter_map(|(name, service)| Some((name, service.as_ref()?)));
        let before = drains_of(&self.old.host, old);
        let after = drains_of(&self.next.host, self.changed());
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
    fn settle_services(&mut self, now: Instant) {
        let host = HostDrain { was_drained: self.old.host.is_drained(), is_drained: self.next.host.is_drained() };
        if host.was_drained != host.is_drained {
            for name in Vec::from_iter(self.next.services.keys().cloned()) {
                self.service_mut(&name);
            }
        }

        for (name, before) in &self.old.services {
            if let Some(service) = self.next.services.get_mut(name) {
                self.events.extend(service.settle(name, before.as_ref(), host, self.next.step, now));
            }
        }
    }

    /// Forgets the lapses beyond [`MAX_LAPSES`]: first the routine ones, and then the oldest.
    fn bound_lapses(&mut self) {
        let mut lapsed = Vec::new();
        for (name, id, instance) in self.next.troubled_instances() {
            if instance.has_lapsed() && instance.drain.is_none() {
                let importance = (instance.absence().is_some(), instance.since);
                lapsed.push((importance, name.to_owned(), id.to_owned()));
            }
        }

        lapsed.sort_unstable();
        lapsed.truncate(lapsed.len().saturating_sub(MAX_LAPSES));
        for (_, name, id) in lapsed {
            self.service_mut(&name).instances.remove(&id);
        }
    }

    /// Publishes as many derived keys as the node's limits allow, but no fewer than `least`. If all attempts fail, the
    /// draft keeps the keys of the last one.
    pub(super) fn publish<T, E>(
        &mut self,
        now: Instant,
        least: Derived,
        mut publish: impl FnMut(&[Change<'_>]) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut derived = Derived::All;
        loop {
            for (name, before) in &self.old.services {
                if let Some(service) = self.next.services.get_mut(name) {
                    service.publish(name, derived, before.as_ref().map(|service| &service.published));
                }
            }

            let mut result = publish(&self.changes(now, &self.next.absent));
            if result.is_err() {
                // Callers need the addresses more than operators need `agent.absent`.
                result = publish(&self.changes(now, ""));
            }
            if result.is_ok() || derived == least {
                return result;
            }
            derived = if derived == Derived::All { Derived::PlainKey } else { Derived::Nothing };
        }
    }

    /// Returns the changes of the node's keys. `absent` is the value for [`ABSENT_KEY`], or empty to delete that.
    fn changes<'a>(&'a self, now: Instant, absent: &'a str) -> Vec<Change<'a>> {
        static NOTHING: Published = Published::new();
        let Draft { next, old, .. } = self;
        let mut others = Vec::from_iter(&self.others);
        others.sort_unstable_by_key(|(_, (position, _))| *position);
        let mut changes = Vec::new();
        for (key, (_, value)) in others {
            changes.push((key.as_str(), value.as_ref().map(|(text, lifetime)| (text.as_str(), *lifetime))));
        }

        for (name, before) in &old.services {
            let before = before.as_ref().map_or(&NOTHING, |service| &service.published);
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
        if old.absent.as_ref().is_some_and(|old| *old != next.absent) {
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

/// Enters a service into the registry's indexes after a step, or removes it if it is empty. Returns whether it remains.
fn index(registry: &mut Registry, name: &Arc<str>) -> bool {
    let Some(service) = registry.services.get(name).filter(|service| !service.is_empty()) else {
        registry.services.remove(name);
        registry.troubled.remove(name);
        return false;
    };
    registry.deadlines.extend(service.deadline().map(|at| (at, Arc::clone(name))));
    if !service.is_troubled() {
        registry.troubled.remove(name);
    }
    true
}
