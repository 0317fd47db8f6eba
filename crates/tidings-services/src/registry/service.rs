//! The instances of one service on this host, and the keys that follow from them.

use std::collections::{BTreeMap, BTreeSet};

use tidings_driver::core::Instant;

use super::drains::keeps_drain;
use super::ending::{Successor, Verdict};
use super::instance::{Entry, Instance};
use super::{Event, Scope, Source};
use crate::keys::{ALL_IDS, DEFAULT_ID, List, Listed, MAX_INSTANCES, Role, checked_key, list_key, plain_key};

/// By key.
pub(super) type Published = BTreeMap<String, Entry>;

/// Which of a service's derived keys are published. The node's limits may not allow all.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Derived {
    /// The list and the plain key.
    All,
    PlainKey,
    Nothing,
}

/// The drain of the whole host, before and after a step.
#[derive(Clone, Copy)]
pub(super) struct HostDrain {
    pub(super) was_drained: bool,
    pub(super) is_drained: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct LocalService {
    /// By id.
    pub(super) instances: BTreeMap<String, Instance>,
    /// The drain of all its present and future instances.
    pub(super) drain: Option<Entry>,
    /// A list that the user has written. It is published unless the service needs one of its own.
    list: Option<Entry>,
    pub(super) published: Published,
    /// The node's limits do not even allow the plain key.
    pub(super) is_withheld: bool,
}

impl LocalService {
    pub(super) fn instance(&mut self, id: &str) -> &mut Instance {
        self.instances.entry(id.to_owned()).or_default()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.instances.is_empty() && self.written().next().is_none()
    }

    /// Returns when its next lifetime ends, or the time for a successor's start runs out.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let verdicts = self.instances.values().filter_map(Instance::pending_until);
        self.written().filter_map(|entry| entry.expires).chain(verdicts).min()
    }

    /// Returns whether an instance has lapsed or is starting.
    pub(super) fn is_troubled(&self) -> bool {
        self.instances.values().any(|instance| instance.has_lapsed() || instance.absence().is_some())
    }

    /// Returns what was written to a key, if that is published otherwise.
    pub(super) fn shadowed(&self, key: &str) -> Option<Option<String>> {
        let entry = self.written().find(|entry| entry.key == key);
        (self.needs_list() && entry != self.published.get(key)).then(|| entry.map(|entry| entry.text.clone()))
    }

    /// Returns whether an instance is drained, apart from its host.
    pub(super) fn drains(&self, id: &str) -> bool {
        self.drain.is_some() || self.instances.get(id).is_some_and(|instance| instance.drain.is_some())
    }

    pub(super) fn written(&self) -> impl Iterator<Item = &Entry> {
        self.instances.values().flat_map(Instance::written).chain(&self.drain).chain(&self.list)
    }

    pub(super) fn write(&mut self, now: Instant, key: &str, role: Role<'_>, entry: Option<Entry>, source: Source) {
        match role {
            Role::Address(id) => self.instance(id).set_address(now, key, entry),
            Role::Failing(id) => self.instance(id).set_failure(now, checked_key(key), entry),
            Role::Drain(id) => {
                let drain = self.drain_mut(id);
                if !keeps_drain(drain.as_ref(), entry.as_ref(), source) {
                    *drain = entry;
                }
            }
            Role::List => self.list = entry,
        }
    }

    pub(super) fn expire(&mut self, now: Instant, key: &str, role: Role<'_>) {
        match role {
            Role::Address(id) | Role::Failing(id) => self.instance(id).expire(now, checked_key(key), key),
            Role::Drain(id) => *self.drain_mut(id) = None,
            Role::List => self.list = None,
        }
    }

    fn drain_mut(&mut self, id: &str) -> &mut Option<Entry> {
        if id == ALL_IDS { &mut self.drain } else { &mut self.instance(id).drain }
    }

    /// Compares the service with what it was before this `step`.
    pub(super) fn settle(
        &mut self,
        name: &str,
        old: Option<&LocalService>,
        host: HostDrain,
        step: u64,
        now: Instant,
    ) -> Vec<Event> {
        self.instances.retain(|_, it| it.is_registered() || it.has_lapsed() || it.drain.is_some());
        let was_drained = |id: &str| host.was_drained || old.is_some_and(|old| old.drains(id));

        let mut events = Vec::new();
        let mut ended = Vec::new();
        for (id, instance) in &mut self.instances {
            if instance.since == 0 {
                instance.since = step;
            }
            if instance.end.as_ref().is_some_and(|end| !end.is_final()) {
                ended.push((instance.tenure.renewed_at, id.clone()));
            }

            // An undrained instance's program may have been restarted since the last probe, and not be ready yet.
            let is_drained = host.is_drained || self.drain.is_some() || instance.drain.is_some();
            if was_drained(id) && !is_drained && instance.start_afresh(now, step) {
                events.push(Event::NewRound);
            }
        }

        // The earliest ending gets the earliest successor, which leaves the most choice for the later endings.
        ended.sort_unstable();
        let mut awaited = BTreeSet::new();
        for (_, id) in ended {
            // An offer takes its drain with it, in the step in which it ends.
            let mut is_drained = self.drains(&id) || old.is_some_and(|old| old.drains(&id));
            if self.instance(&id).verdict() != Some(Verdict::Failure) {
                is_drained |= host.is_drained || host.was_drained;
            } else if host.is_drained && !is_drained {
                // A host's drain says nothing about an earlier failure, whose mark returns at the undrain.
                continue;
            }

            let (state, successor) = self.successor(&id, &awaited, now).unzip();
            let Some(end) = &mut self.instance(&id).end else { continue };
            let verdict = end.judge(is_drained, state);
            let before = end.verdict.replace(verdict);
            end.step.get_or_insert(step);

            let is_routine = verdict != Verdict::Failure;
            if before.is_none() || (!is_routine && before != Some(verdict)) {
                let instance = Scope::Instance(name.to_owned(), id);
                events.push(Event::Ended { instance, ending: end.ending.clone(), is_routine });
            }
            match (verdict, successor) {
                (Verdict::Replaced, Some(successor)) => self.instance(&successor).has_replaced = true,
                (Verdict::Pending { .. }, Some(successor)) => _ = awaited.insert(successor),
                _ => {}
            }
        }
        events
    }

    /// Returns the state and the id of the best successor of an instance, apart from those that are `awaited` for others.
    fn successor(&self, ended: &str, awaited: &BTreeSet<String>, now: Instant) -> Option<(Successor, String)> {
        let ended = self.instances.get(ended)?;
        let mut candidates = Vec::new();
        for (id, instance) in &self.instances {
            if !awaited.contains(id)
                && let Some(state) = instance.succeeds(ended, now)
            {
                candidates.push((state, instance.since, id));
            }
        }
        let (state, _, id) = candidates.into_iter().min()?;
        Some((state, id.clone()))
    }

    /// Returns whether there is more to say than the plain key can. A lone, undrained instance `default` needs no list.
    pub(super) fn needs_list(&self) -> bool {
        let is_listed =
            |(id, it): (&String, &Instance)| it.drain.is_some() || (id != DEFAULT_ID && it.state(false).is_some());
        self.drain.is_some() || self.instances.iter().any(is_listed)
    }

    /// Chooses the keys to publish in place of those `before`.
    pub(super) fn publish(&mut self, name: &str, derived: Derived, before: Option<&Published>) {
        // Keys that the node already has need no capacity, so they stay even if another service's keys do not fit.
        let has =
            |(key, entry): (&String, &Entry)| before.and_then(|it| it.get(key)).is_some_and(|it| it.text == entry.text);
        self.published = self.derive(name, Derived::All, before);
        let derived = if self.published.iter().all(has) { Derived::All } else { derived };
        if derived != Derived::All {
            self.published = self.derive(name, derived, before);
        }

        self.is_withheld = derived == Derived::Nothing;
        // The end of a drain publishes the written keys again. It must succeed even if they no longer fit.
        if self.is_withheld && before.is_some() {
            self.published.retain(|key, entry| has((key, entry)));
        }
    }

    /// Returns whether the node's limits keep an instance from its readers.
    pub(super) fn is_unlisted(&self, name: &str) -> bool {
        self.is_withheld || (self.needs_list() && !self.published.contains_key(&list_key(name)))
    }

    fn derive(&self, name: &str, derived: Derived, before: Option<&Published>) -> Published {
        let mut keys = Published::from_iter(self.written().map(|entry| (entry.key.clone(), entry.clone())));
        if !self.needs_list() {
            return keys;
        }

        let list = self.list();
        let entry = |key: &str, text| Entry { key: key.to_owned(), text, expires: None, source: Source::Command };
        let key = list_key(name);
        keys.remove(&key);
        if derived == Derived::All && list.0.len() <= MAX_INSTANCES {
            keys.insert(key.clone(), entry(&key, list.to_string()));
        }
        if matches!(list.0.get(DEFAULT_ID), Some(Listed::Serving(_))) {
            return keys;
        }

        let serving = list.0.values().filter_map(|listed| match listed {
            Listed::Serving(address) if derived != Derived::Nothing => Some(address.to_string()),
            _ => None,
        });
        for key in self.plain_keys(name) {
            // The readers of this key keep their instance for as long as it serves.
            let last = before.and_then(|before| before.get(&key)).map(|entry| &entry.text);
            match serving.clone().min_by_key(|address| last != Some(address)) {
                Some(address) => keys.insert(key.clone(), entry(&key, address)),
                None => keys.remove(&key),
            };
        }
        keys
    }

    /// Returns the user's spellings of the plain key, or else the one in lower case.
    fn plain_keys(&self, name: &str) -> BTreeSet<String> {
        let keys: BTreeSet<_> =
            self.instances.get(DEFAULT_ID).into_iter().flat_map(Instance::spellings).cloned().collect();
        if keys.is_empty() { [plain_key(name)].into() } else { keys }
    }

    fn list(&self) -> List<'_> {
        let states = self.instances.iter().filter_map(|(id, it)| Some((&**id, it.state(self.drain.is_some())?)));
        let (left, mut list): (BTreeMap<_, _>, BTreeMap<_, _>) = states.partition(|(_, state)| *state == Listed::Left);

        // A drain without a registration would otherwise surprise whoever registers next.
        if self.drain.is_some() && list.is_empty() {
            list.insert(ALL_IDS, Listed::Left);
        }
        list.extend(left.into_iter().take(MAX_INSTANCES.saturating_sub(list.len())));
        List(list)
    }
}
