//! What this host offers: a state machine without I/O or clock. Inputs and a time go in, and changes of the node's keys
//! and the next deadline come out.
//!
//! It keeps three facts about each [`instance`]: its registration, its health and its drains. A [`service`] derives its
//! keys from them. [`registrations`] connects the machine to a node.

mod drains;
mod instance;
pub(crate) mod registrations;
mod service;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidings_driver::Lifetime;
use tidings_driver::core::Instant;

use self::drains::Host;
pub use self::drains::{Scope, Step};
use self::instance::{Entry, Instance};
use self::service::{Published, Room, Service};
use crate::keys::{ABSENT_KEY, Absence, MAX_INSTANCES, MODE_KEY, Role, classify, encode_absences, failing_key_of};

/// The most lapsed instances without a drain that are remembered.
const MAX_LAPSES: usize = 256;

/// A key with its new value and lifetime, or `None` to delete it.
pub type Change<'a> = (&'a str, Option<(&'a str, Lifetime)>);

/// Who has written a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The agent's `key_values`.
    Settings,
    /// One of its checks.
    Check,
    /// The API, or the program that contains the node.
    Command,
}

/// Something that happens to this host's services.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// A key is set or deleted. One that belongs to no service passes through.
    Write(Source, Change<'a>),
    /// These are now the keys of all checks. A check registers its instance, whether it passes or not.
    Checks(&'a [String]),
    /// A check has a result. It counts only if its probe began in the check's present round.
    Probe {
        /// The check's key.
        key: &'a str,
        /// What `round` returned before the probe.
        round: u64,
        /// The value to publish, or why the check fails.
        result: Result<&'a str, &'a str>,
    },
    /// The lease of this key has ended in an earlier run, or since.
    Lapsed(&'a str),
    /// The deadline has passed.
    Timeout,
}

/// What an input has brought about, besides changes of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Drained(Scope, String),
    Undrained(Scope),
    Lapsed {
        service: String,
        id: String,
        is_routine: bool,
    },
    /// A check must probe again, because its instance is no longer drained.
    NewRound,
}

/// The instances and drains of one host. A clone shares the services that it does not change.
#[derive(Clone, Debug, Default)]
pub struct Registry {
    /// By name in lower case.
    services: BTreeMap<Arc<str>, Arc<Service>>,
    host: Host,
    /// The last text for [`ABSENT_KEY`], whether or not the node has had room for it.
    absent: String,
    /// Counts the steps, and so tells which of two instances is newer.
    step: u64,
}

/// The state after some inputs, until the node has taken its keys.
struct Draft {
    next: Registry,
    /// The changes of keys that belong to no service.
    others: Vec<(String, Option<(String, Lifetime)>)>,
    events: Vec<Event>,
}

impl Registry {
    /// Takes what is known before the node starts, and returns the key-values with which it should join. They `fit`
    /// its limits, unless the keys that were written do not.
    pub fn start(inputs: &[Input<'_>], fit: impl Fn(&[(String, String)]) -> bool) -> (Registry, Vec<(String, String)>) {
        let (mut key_values, empty) = (Vec::new(), Registry::default());
        let mut draft = empty.draft(Instant::ZERO, inputs);
        // If nothing fits, the node's start gives the reason.
        let _ = draft.publish(&empty, Instant::ZERO, true, |changes| {
            key_values = changes.iter().filter_map(|(key, value)| Some(((*key).into(), (*value)?.0.into()))).collect();
            if fit(&key_values) { Ok(()) } else { Err(()) }
        });
        (draft.next, key_values)
    }

    /// Applies all inputs or none. `publish` gets the changes of the node's keys, and must apply all or none too. If it
    /// fails, it is tried again with fewer derived keys.
    pub(crate) fn handle<T, E>(
        &mut self,
        now: Instant,
        inputs: &[Input<'_>],
        mut publish: impl FnMut(&[Change<'_>]) -> Result<T, E>,
    ) -> Result<(T, Vec<Event>), E> {
        // Most probes find what the last one did, and must not cost a look at all services.
        if matches!(inputs, [Input::Probe { key, result, .. }] if self.has_result(key, *result)) {
            return Ok((publish(&[])?, Vec::new()));
        }

        // A withdrawal must succeed, even if the next instance's address is too long.
        let is_withdrawal = !inputs.iter().any(|it| matches!(it, Input::Write(_, (_, Some(_))) | Input::Probe { .. }));
        let mut draft = self.draft(now, inputs);
        let published = draft.publish(self, now, is_withdrawal, &mut publish)?;
        let changed = draft.next.changed_since(self);
        *self = draft.next;

        let relisted = if changed.len() > 1 { self.relist(now, &changed, publish) } else { None };
        Ok((relisted.unwrap_or(published), draft.events))
    }

    /// Tries the lists of these services one by one, since one that was too long has kept out all that came with it.
    fn relist<T, E>(
        &mut self,
        now: Instant,
        names: &[Arc<str>],
        mut publish: impl FnMut(&[Change<'_>]) -> Result<T, E>,
    ) -> Option<T> {
        let mut latest = None;
        for name in names {
            if !self.services.get(name).is_some_and(|service| service.is_unlisted(name)) {
                continue;
            }
            let mut draft = self.draft(now, &[]);
            draft.next.service_mut(name);
            if let Ok(published) = draft.publish(self, now, false, &mut publish) {
                (*self, latest) = (draft.next, Some(published));
            }
        }
        latest
    }

    /// Returns whether a check's result is known, and published as far as it can be.
    fn has_result(&self, key: &str, result: Result<&str, &str>) -> bool {
        let text = |key: &str| self.get(key).filter(|entry| entry.source == Source::Check).map(|entry| &*entry.text);
        let is_listed = |(name, _): (String, _)| self.services.get(&*name).is_some_and(|it| !it.is_unlisted(&name));
        (text(key), text(&failing_key_of(key))) == (result.ok(), result.err()) && classify(key).is_some_and(is_listed)
    }

    /// Returns when to pass [`Input::Timeout`].
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.written().filter_map(|(_, entry)| entry.expires).min()
    }

    fn draft(&self, now: Instant, inputs: &[Input<'_>]) -> Draft {
        let next = Registry { step: self.step + 1, ..self.clone() };
        let mut draft = Draft { next, others: Vec::new(), events: Vec::new() };
        for input in inputs {
            draft.apply(now, *input);
        }
        draft.settle(self);
        draft
    }

    fn service_mut(&mut self, name: &str) -> &mut Service {
        Arc::make_mut(self.services.entry(name.into()).or_default())
    }

    /// Returns the names of the services that have changed since the `old` state.
    fn changed_since(&self, old: &Registry) -> Vec<Arc<str>> {
        let is_same = |name, service| old.services.get(name).is_some_and(|old| Arc::ptr_eq(old, service));
        self.services.iter().filter(|(name, it)| !is_same(*name, it)).map(|(name, _)| Arc::clone(name)).collect()
    }

    /// Returns all instances, each with the name of its service and its id.
    fn instances(&self) -> impl Iterator<Item = (&str, &str, &Instance)> {
        self.services.iter().flat_map(|(name, it)| it.instances.iter().map(move |(id, it)| (&**name, &**id, it)))
    }

    fn written(&self) -> impl Iterator<Item = (&str, &Entry)> {
        let entries = self.services.values().flat_map(|service| service.written());
        entries.chain(self.host.written()).map(|entry| (&*entry.key, entry))
    }

    /// Returns the instances that neither serve nor have been taken out on purpose.
    fn absences(&self) -> impl Iterator<Item = (&str, &str, Absence)> {
        let undrained = self.instances().filter(|(name, id, _)| !self.is_drained(name, id));
        undrained.filter_map(|(name, id, instance)| Some((name, id, instance.absence()?)))
    }

    /// Returns what was written to a key of a service or of the host.
    fn get(&self, key: &str) -> Option<&Entry> {
        match classify(key) {
            Some((name, _)) => self.services.get(&*name)?.written().find(|entry| entry.key == key),
            None => self.host.written().find(|entry| entry.key == key),
        }
    }

    /// Returns the instance that a key registers.
    fn registered_by(&self, key: &str) -> Option<&Instance> {
        let (name, Role::Address(id)) = classify(key)? else { return None };
        self.services.get(&*name)?.instances.get(id)
    }

    /// Returns the number of a check's round. Each end of a drain begins a new one.
    fn round(&self, key: &str) -> u64 {
        self.registered_by(key).and_then(|instance| instance.round(key)).unwrap_or(0)
    }
}

impl Draft {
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
            Input::Lapsed(key) => {
                if let Some((name, Role::Address(id))) = classify(key) {
                    self.next.service_mut(&name).instance(id).restore_lapse();
                }
            }
            Input::Timeout => {
                let is_due = |entry: &Entry| entry.expires.is_some_and(|at| at <= now);
                let due = Vec::from_iter(self.next.written().filter(|(_, it)| is_due(it)).map(|it| it.0.to_owned()));
                for key in due {
                    match classify(&key) {
                        Some((name, role)) => self.next.service_mut(&name).expire(&key, role),
                        None => self.next.host.write(&key, None, Source::Command),
                    }
                }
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
            let lapsed = self.next.absences().filter(|(.., absence)| *absence == Absence::Lapsed);
            for (name, id) in Vec::from_iter(lapsed.map(|(name, id, _)| (name.to_owned(), id.to_owned()))) {
                self.next.service_mut(&name).instance(&id).excuse_lapse();
            }
        } else {
            self.others.retain(|(other, _)| other != key);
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

    /// Draws the consequences of all that has changed since the `old` state, whichever input it came from.
    fn settle(&mut self, old: &Registry) {
        let Draft { next, events, .. } = self;
        let (before, after) = (old.drains(), next.drains());
        let ended = before.keys().filter(|scope| !after.contains_key(scope));
        events.extend(ended.cloned().map(Event::Undrained));
        let begun = after.iter().filter(|(scope, _)| !before.contains_key(scope));
        events.extend(begun.map(|(scope, reason)| Event::Drained(scope.clone(), reason.clone())));

        let is_host_drained = next.host.is_drained();
        let all = || next.services.keys().cloned().collect();
        for name in if is_host_drained == old.host.is_drained() { next.changed_since(old) } else { all() } {
            let (step, before) = (next.step, old.services.get(&name).map(|service| &**service));
            let host_drains = [old.host.is_drained(), is_host_drained];
            events.extend(next.service_mut(&name).settle(&name, before, host_drains, step));
        }

        let lapsed = next.instances().filter(|(.., it)| it.has_lapsed() && it.drain.is_none());
        let mut lapsed = Vec::from_iter(lapsed.map(|(name, id, it)| (it.absence().is_some(), it.since, name, id)));
        lapsed.sort_unstable();
        lapsed.truncate(lapsed.len().saturating_sub(MAX_LAPSES));
        for (name, id) in Vec::from_iter(lapsed.into_iter().map(|(.., name, id)| (name.to_owned(), id.to_owned()))) {
            next.service_mut(&name).instances.remove(&id);
        }

        next.absent = encode_absences(next.absences());
    }

    /// Derives as many keys as the node has room for. The last attempt stands even if it fails.
    fn publish<T, E>(
        &mut self,
        old: &Registry,
        now: Instant,
        may_omit_plain_key: bool,
        mut publish: impl FnMut(&[Change<'_>]) -> Result<T, E>,
    ) -> Result<T, E> {
        let changed = self.next.changed_since(old);
        let mut attempt = |room, has_room_for_absences| {
            for name in &changed {
                let before = old.services.get(name).map(|service| &service.published);
                self.next.service_mut(name).publish(name, room, before);
            }
            publish(&self.changes(old, &changed, now, has_room_for_absences))
        };

        let mut try_with = |room| attempt(room, true).or_else(|_| attempt(room, false));
        let mut published = try_with(Room::Both).or_else(|_| try_with(Room::PlainKey));
        if may_omit_plain_key {
            published = published.or_else(|_| try_with(Room::Neither));
        }
        self.next.services.retain(|_, service| !service.is_empty());
        published
    }

    fn changes<'a>(
        &'a self,
        old: &'a Registry,
        changed: &[Arc<str>],
        now: Instant,
        has_room_for_absences: bool,
    ) -> Vec<Change<'a>> {
        static NOTHING: Published = Published::new();
        let Draft { next, others, .. } = self;
        let mut changes = Vec::from_iter(others.iter().map(|(key, it)| (&**key, it.as_ref().map(|it| (&*it.0, it.1)))));

        for name in changed {
            let [before, after] = [old, next].map(|it| it.services.get(name).map_or(&NOTHING, |it| &it.published));
            changes.extend(before.keys().filter(|key| !after.contains_key(*key)).map(|key| (&**key, None)));
            let new = after.values().filter(|entry| before.get(&entry.key) != Some(entry));
            changes.extend(new.map(|entry| (&*entry.key, Some((&*entry.text, entry.lifetime(now))))));
        }
        changes.extend(next.host.changes_since(&old.host, now));
        if next.absent != old.absent {
            let is_published = has_room_for_absences && !next.absent.is_empty();
            changes.push((ABSENT_KEY, is_published.then_some((&next.absent, Lifetime::Forever))));
        }

        // Deletions make room. Members that get only the first changes must not take a drained instance for serving.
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

/// Returns the ids that these keys register, by service.
pub fn ids<'a>(keys: impl IntoIterator<Item = &'a String>) -> BTreeMap<String, BTreeSet<String>> {
    let mut services = BTreeMap::<_, BTreeSet<_>>::new();
    for key in keys {
        if let Some((name, Role::Address(id))) = classify(key) {
            services.entry(name).or_default().insert(id.to_owned());
        }
    }
    services
}

/// Checks the number of a service's instances on one host.
///
/// # Errors
///
/// Returns what is wrong, and what to do.
pub fn check_count(service: &str, count: usize) -> Result<(), String> {
    if count <= MAX_INSTANCES {
        return Ok(());
    }
    Err(format!(
        "{service:?} would have {count} instances on this host, and {MAX_INSTANCES} are allowed; remove some first"
    ))
}
