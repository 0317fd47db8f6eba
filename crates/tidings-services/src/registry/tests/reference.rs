//! What docs/agent.md promises about instances and drains, without keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::keys::Absence;
use crate::registry::Scope;

const SECOND: Duration = Duration::from_secs(1);

/// A service and an id.
pub(super) type Name = (&'static str, &'static str);

#[derive(Debug, Default)]
pub(super) struct Reference {
    now: Duration,
    /// Counts the new instances.
    newest: u64,
    instances: BTreeMap<Name, Instance>,
    pub(super) drains: BTreeMap<Scope, Drain>,
    /// The drains that the settings have.
    pub(super) configured: BTreeSet<Scope>,
    /// The user has set `mode=blue`.
    is_blue: bool,
}

/// One that is registered, or has lapsed.
#[derive(Debug, Default)]
struct Instance {
    number: u64,
    address: Option<String>,
    lease: Option<Duration>,
    is_checked: bool,
    is_starting: bool,
    /// A probe is under way, and no drain has ended since it began.
    has_fresh_probe: bool,
    has_lapsed: bool,
    is_missed: bool,
    /// It has lapsed, and a successor is starting.
    is_pending: bool,
    is_replaced: bool,
    has_replaced: bool,
    /// The number of the newest instance at the time of its lapse.
    newest_at_lapse: u64,
    lapsed_at: Duration,
    /// When its id last lapsed under a drain.
    paused_at: Option<Duration>,
    registered_at: Duration,
    renewed_at: Duration,
    /// When its check must have passed.
    start_ends: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Drain {
    is_commanded: bool,
    expires: Option<Duration>,
    removed_at: Option<Duration>,
}

fn own_scope((service, id): Name) -> Scope {
    Scope::Instance(service.into(), id.into())
}

impl Reference {
    pub(super) fn is_checked(&self, name: Name) -> bool {
        self.instances.get(&name).is_some_and(|instance| instance.is_checked)
    }

    pub(super) fn checks(&self) -> impl Iterator<Item = Name> {
        self.instances.keys().copied().filter(|name| self.is_checked(*name))
    }

    pub(super) fn has_other_mode(&self, scope: &Scope) -> bool {
        *scope == Scope::Host && self.is_blue
    }

    pub(super) fn mode(&self) -> Option<&str> {
        if self.drains.contains_key(&Scope::Host) { Some("maintenance") } else { self.is_blue.then_some("blue") }
    }

    fn is_drained(&self, (service, id): Name) -> bool {
        [Scope::Host, Scope::Service(service.into()), own_scope((service, id))]
            .iter()
            .any(|it| self.drains.contains_key(it))
    }

    pub(super) fn serving(&self) -> BTreeSet<(String, String)> {
        let undrained = self.instances.iter().filter(|(name, _)| !self.is_drained(**name));
        undrained.filter_map(|(name, instance)| Some((name.0.to_owned(), instance.address.clone()?))).collect()
    }

    pub(super) fn absences(&self) -> impl Iterator<Item = (Name, Absence)> {
        let undrained = self.instances.iter().filter(|(name, _)| !self.is_drained(**name));
        undrained.filter_map(|(name, it)| {
            Some((*name, it.is_missed.then_some(Absence::Lapsed).or(it.is_starting.then_some(Absence::Starting))?))
        })
    }

    pub(super) fn unexcused(&self) -> impl Iterator<Item = Name> {
        self.instances.iter().filter(|(_, it)| it.is_missed || it.is_pending).map(|(name, _)| *name)
    }

    /// Gives each lapse a successor of its own, if there is one.
    pub(super) fn judge_lapses(&mut self) {
        let mut lapses = Vec::from_iter(self.unexcused());
        lapses.sort_by_key(|name| self.instances[name].renewed_at);
        let mut awaited = Vec::new();
        for name in lapses {
            let old = &self.instances[&name];
            let mut successors = Vec::new();
            for (&other, new) in &self.instances {
                let alone = new.registered_at.saturating_sub(old.registered_at);
                let both = old.renewed_at.saturating_sub(new.registered_at);
                let follows =
                    new.number > old.newest_at_lapse || (alone > SECOND && alone > both && both <= 15 * SECOND);
                if other.0 != name.0
                    || !follows
                    || new.has_replaced
                    || new.paused_at >= Some(old.lapsed_at)
                    || self.is_drained(other)
                    || awaited.contains(&other)
                {
                    continue;
                }
                if new.address.is_some() {
                    successors.push((None, new.number, other));
                } else if old.is_pending && new.is_starting && self.now < new.start_ends {
                    successors.push((Some(new.start_ends), new.number, other));
                }
            }

            let old = self.instances.get_mut(&name).unwrap();
            match successors.into_iter().min() {
                Some((None, _, other)) => {
                    (old.is_missed, old.is_pending, old.is_replaced) = (false, false, true);
                    self.instances.get_mut(&other).unwrap().has_replaced = true;
                }
                Some((_, _, other)) => awaited.push(other),
                None => (old.is_missed, old.is_pending) = (true, false),
            }
        }
    }

    fn enter(&mut self, name: Name) -> &mut Instance {
        let old = self.instances.get(&name);
        if old.is_none_or(|old| old.has_lapsed && !old.is_missed && !old.is_pending) {
            let paused_at = old.filter(|old| !old.is_replaced).map(|old| old.lapsed_at);
            self.newest += 1;
            self.instances.insert(
                name,
                Instance { number: self.newest, registered_at: self.now, paused_at, ..Instance::default() },
            );
        }
        if let Some(drain) = self.drains.get_mut(&own_scope(name)) {
            drain.removed_at = None;
        }
        let instance = self.instances.get_mut(&name).unwrap();
        instance.has_replaced |= instance.has_lapsed;
        instance.renewed_at = self.now;
        (instance.has_lapsed, instance.is_missed, instance.is_pending) = (false, false, false);
        instance
    }

    pub(super) fn register(&mut self, name: Name, address: String, ttl: Option<Duration>) {
        let lease = ttl.map(|ttl| self.now + ttl);
        let instance = self.enter(name);
        (instance.address, instance.lease) = (Some(address), lease);
    }

    pub(super) fn remove(&mut self, name: Name) {
        if self.instances.remove(&name).is_some()
            && let Some(drain) = self.drains.get_mut(&own_scope(name))
        {
            drain.removed_at = Some(self.now);
        }
    }

    pub(super) fn toggle_check(&mut self, name: Name) {
        if self.is_checked(name) {
            return self.remove(name);
        }
        let instance = self.enter(name);
        instance.start_ends = instance.renewed_at + 60 * SECOND;
        (instance.is_checked, instance.is_starting) = (true, instance.address.is_none());
    }

    pub(super) fn begin_probe(&mut self, name: Name) {
        self.enter(name).has_fresh_probe = true;
    }

    pub(super) fn finish_probe(&mut self, name: Name, address: Option<String>) {
        let instance = self.enter(name);
        if instance.has_fresh_probe {
            instance.is_starting &= address.is_none();
            (instance.address, instance.lease) = (address, None);
        }
    }

    pub(super) fn drain(&mut self, scope: Scope, ttl: Option<Duration>) {
        let expires = ttl.map(|ttl| self.now + ttl);
        self.change_drains(|drains| {
            let drain = drains.entry(scope).or_default();
            (drain.is_commanded, drain.expires) = (true, expires);
        });
    }

    pub(super) fn undrain(&mut self, scope: &Scope) {
        self.change_drains(|drains| _ = drains.remove(scope));
    }

    pub(super) fn set_mode(&mut self) {
        self.is_blue = true;
        self.undrain(&Scope::Host);
    }

    pub(super) fn toggle_setting(&mut self, scope: Scope) {
        if self.configured.insert(scope.clone()) {
            return self.change_drains(|drains| _ = drains.entry(scope).or_default());
        }
        self.configured.remove(&scope);
        if self.drains.get(&scope).is_some_and(|drain| !drain.is_commanded) {
            self.undrain(&scope);
        }
    }

    fn change_drains(&mut self, change: impl FnOnce(&mut BTreeMap<Scope, Drain>)) {
        let before = Vec::from_iter(self.instances.keys().map(|name| (*name, self.is_drained(*name))));
        change(&mut self.drains);
        for (name, was_drained) in before {
            let is_drained = self.is_drained(name);
            let instance = self.instances.get_mut(&name).unwrap();
            let scopes = [Scope::Service(name.0.into()), own_scope(name)];
            instance.is_missed &= !scopes.iter().any(|scope| self.drains.contains_key(scope));
            instance.is_pending &= !is_drained;
            if was_drained && !is_drained && instance.is_checked {
                (instance.address, instance.lease) = (None, None);
                (instance.is_starting, instance.has_fresh_probe) = (true, false);
                instance.start_ends = self.now + 60 * SECOND;
            }
        }
    }

    pub(super) fn wait(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            let lease = self.instances.iter().filter_map(|(name, it)| Some((it.lease?, *name))).min();
            let drain = self.drains.iter().filter_map(|(scope, it)| Some((it.expires?, scope.clone()))).min();
            let start = self.instances.values().map(|it| it.start_ends).filter(|at| *at > self.now).min();
            let times = [lease.map(|it| it.0), drain.as_ref().map(|it| it.0), start];
            let Some(now) = times.into_iter().flatten().min().filter(|at| *at <= end) else { break };
            self.now = now;
            match (lease, drain) {
                (Some((at, name)), _) if at == now => self.lapse(name),
                (_, Some((at, scope))) if at == now => self.undrain(&scope),
                _ => {}
            }
            self.judge_lapses();
        }

        self.now = end;
        self.drains.retain(|_, drain| drain.removed_at.is_none_or(|at| end < at + Duration::from_hours(1)));
    }

    fn lapse(&mut self, name: Name) {
        let is_drained = self.is_drained(name);
        let instance = self.instances.get_mut(&name).unwrap();
        (instance.address, instance.lease) = (None, None);
        instance.has_lapsed = !instance.is_checked;
        instance.is_pending = instance.has_lapsed && !is_drained;
        instance.newest_at_lapse = self.newest;
        instance.lapsed_at = self.now;
    }

    /// Checks start again. Of the past, only the missed instances are known.
    pub(super) fn restart(&mut self) {
        self.instances.retain(|_, instance| !instance.has_lapsed || instance.is_missed || instance.is_pending);
        self.drains.values_mut().for_each(|drain| drain.removed_at = None);
        for instance in self.instances.values_mut() {
            instance.number = 0;
            if instance.is_checked {
                *instance = Instance { is_checked: true, is_starting: true, ..Instance::default() };
            }
            (instance.registered_at, instance.renewed_at) = (self.now, self.now);
            instance.start_ends = self.now + 60 * SECOND;
            instance.has_replaced = false;
            instance.lapsed_at = self.now;
            instance.paused_at = None;
            instance.is_missed &= !self.drains.contains_key(&Scope::Host);
        }
    }
}
