//! The drains of the host, of a service and of an instance: how they begin, and what ends them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tidings_driver::Lifetime;
use tidings_driver::core::Instant;

use super::instance::Entry;
use super::service::LocalService;
use super::{Change, Registry, Source};
use crate::keys::{ALL_IDS, DEFAULT_ID, FORMER_MODE_KEY, HOST_DRAIN_KEY, MAINTENANCE, MODE_KEY, drain_key, is_drain};

/// How long a drain outlasts the removal of its instance. Deploys with ever new ids leave such drains behind.
/// The time of the removal is not stored, so after a restart the drain counts towards [`MAX_WAITING_DRAINS`] instead.
const AFTER_REMOVAL: Duration = Duration::from_hours(1);
/// The most drains of other instances without a registration: those that have lapsed, or have yet to register.
pub(super) const MAX_WAITING_DRAINS: usize = 256;

/// What a drain takes out.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// All services of this host.
    Host,
    /// The present and future instances of the service with this name in lower case.
    Service(String),
    /// One instance, by service and id.
    Instance(String, String),
}

/// A write that a drain or an undrain consists of: a key with its new value and lifetime, or `None` to delete it.
pub type Step = (String, Option<(String, Lifetime)>);

/// The keys of the host's drain.
#[derive(Clone, Debug, Default)]
pub(super) struct Host {
    mode: Option<Entry>,
    reason: Option<Entry>,
    /// The mode that a drain has replaced. It is not published.
    former_mode: Option<Entry>,
    /// The mode in the settings, even if a command has overridden it.
    configured_mode: Option<String>,
}

impl Scope {
    /// Returns whether it includes an instance.
    #[must_use]
    pub fn covers(&self, service: &str, id: &str) -> bool {
        self.service().is_none_or(|own| own == service) && self.id().is_none_or(|own| own == id)
    }

    /// Returns the service's name, unless it is the host.
    #[must_use]
    pub fn service(&self) -> Option<&str> {
        match self {
            Scope::Host => None,
            Scope::Service(name) | Scope::Instance(name, _) => Some(name),
        }
    }

    /// Returns the id, if it is one instance.
    #[must_use]
    pub fn id(&self) -> Option<&str> {
        if let Scope::Instance(_, id) = self { Some(id) } else { None }
    }

    /// Returns the key that drains it.
    #[must_use]
    pub fn key(&self) -> String {
        self.service().map_or(MODE_KEY.to_owned(), |name| drain_key(name, self.id().unwrap_or(ALL_IDS)))
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Scope::Host => f.write_str("this host"),
            Scope::Service(name) => write!(f, "the service {}", name.escape_debug()),
            Scope::Instance(name, id) if id == DEFAULT_ID => write!(f, "{}", name.escape_debug()),
            Scope::Instance(name, id) => write!(f, "{}/{id}", name.escape_debug()),
        }
    }
}

/// Returns whether a key keeps its `old` value in spite of a write. The settings cannot take back a drain that a command
/// has made. Only a new `mode` there, which says what the host should do instead, ends it.
pub(super) fn keeps_drain(old: Option<&Entry>, new: Option<&Entry>, source: Source) -> bool {
    let drains = |entry: &Entry| is_drain(&entry.key, &entry.text);
    source == Source::Settings
        && old.is_some_and(|old| old.source == Source::Command && drains(old))
        && new.is_none_or(drains)
}

impl Host {
    pub(super) fn keeps(key: &str) -> bool {
        [MODE_KEY, HOST_DRAIN_KEY, FORMER_MODE_KEY].contains(&key)
    }

    pub(super) fn is_drained(&self) -> bool {
        self.mode.as_ref().is_some_and(|mode| mode.text == MAINTENANCE)
    }

    pub(super) fn written(&self) -> impl Iterator<Item = &Entry> {
        [&self.mode, &self.reason, &self.former_mode].into_iter().flatten()
    }

    pub(super) fn write(&mut self, key: &str, entry: Option<Entry>, source: Source) {
        if key == MODE_KEY && source == Source::Settings {
            self.configured_mode = entry.as_ref().map(|entry| entry.text.clone());
        }
        match key {
            MODE_KEY if keeps_drain(self.mode.as_ref(), entry.as_ref(), source) => {}
            MODE_KEY => self.mode = entry,
            HOST_DRAIN_KEY => self.reason = entry,
            _ => self.former_mode = entry,
        }
    }

    pub(super) fn changes_since<'a>(&'a self, old: &'a Host, now: Instant) -> impl Iterator<Item = Change<'a>> {
        let keys = [(HOST_DRAIN_KEY, &old.reason, &self.reason), (MODE_KEY, &old.mode, &self.mode)];
        keys.into_iter().filter(|(_, old, new)| old != new).map(move |(key, _, new)| {
            // The registry ends a drain itself, so that no checked instance serves before its next probe.
            let lifetime = |it: &Entry| if is_drain(key, &it.text) { Lifetime::Forever } else { it.lifetime(now) };
            (key, new.as_ref().map(|entry| (&*entry.text, lifetime(entry))))
        })
    }
}

/// Returns the drains of a host and of these services, each with its reason.
pub(super) fn drains_of<'a>(
    host: &Host,
    services: impl IntoIterator<Item = (&'a Arc<str>, &'a LocalService)>,
) -> BTreeMap<Scope, String> {
    let mut drains = BTreeMap::new();
    if host.is_drained() {
        drains.insert(Scope::Host, host.reason.as_ref().map(|it| it.text.clone()).unwrap_or_default());
    }
    for (name, service) in services {
        if let Some(drain) = &service.drain {
            drains.insert(Scope::Service(name.to_string()), drain.text.clone());
        }
        for (id, instance) in &service.instances {
            if let Some(drain) = &instance.drain {
                drains.insert(Scope::Instance(name.to_string(), id.clone()), drain.text.clone());
            }
        }
    }
    drains
}

impl Registry {
    /// Returns all drains in force, each with its reason.
    pub(super) fn drains(&self) -> BTreeMap<Scope, String> {
        drains_of(&self.host, &self.services)
    }

    /// Returns whether exactly this scope has a drain.
    pub(super) fn has_drain(&self, scope: &Scope) -> bool {
        let service = scope.service().and_then(|name| self.services.get_key_value(name));
        drains_of(&self.host, service).contains_key(scope)
    }

    pub(super) fn is_drained(&self, service: &str, id: &str) -> bool {
        self.host.is_drained() || self.services.get(service).is_some_and(|service| service.drains(id))
    }

    /// Returns the writes that drain, in order. The last one makes the drain, and those before mean nothing without it.
    pub(super) fn drain_steps(&self, now: Instant, scope: &Scope, reason: &str) -> Vec<Step> {
        let lasting = |text: &str| Some((text.to_owned(), Lifetime::Forever));
        if *scope != Scope::Host {
            return vec![(scope.key(), lasting(reason))];
        }

        let reason = if reason.is_empty() { None } else { lasting(reason) };
        let mut steps = vec![(HOST_DRAIN_KEY.to_owned(), reason)];
        if !self.host.is_drained() {
            let is_configured = |mode: &Entry| self.host.configured_mode.as_ref() == Some(&mode.text);
            let former = self.host.mode.as_ref().filter(|mode| !is_configured(mode));
            steps.push((FORMER_MODE_KEY.to_owned(), former.map(|mode| (mode.text.clone(), mode.lifetime(now)))));
        }
        steps.retain(|(key, value)| value.is_some() || self.get(key).is_some());
        steps.push((scope.key(), lasting(MAINTENANCE)));
        steps
    }

    /// Returns the write that ends a drain, if there is one. A host gets back the mode that it had.
    pub(super) fn undrain_step(&self, now: Instant, scope: &Scope) -> Option<Step> {
        let Host { former_mode, configured_mode, .. } = &self.host;
        let former = former_mode.as_ref().map(|mode| (mode.text.clone(), mode.lifetime(now)));
        let mode = former.or_else(|| Some((configured_mode.clone()?, Lifetime::Forever)));
        let value = mode.filter(|(mode, _)| *scope == Scope::Host && mode != MAINTENANCE);
        self.has_drain(scope).then(|| (scope.key(), value))
    }

    /// Returns the drains that have outlasted their instances for long enough.
    pub(super) fn outdated_drains(&self, now: Instant) -> Vec<Scope> {
        let (mut outdated, mut waiting) = (Vec::new(), Vec::new());
        for (name, id, instance) in self.instances().filter(|(.., it)| it.drain.is_some() && !it.is_registered()) {
            let scope = Scope::Instance(name.to_owned(), id.to_owned());
            match instance.removed_at() {
                Some(at) if now >= at + AFTER_REMOVAL => outdated.push(scope),
                Some(_) => {}
                None => waiting.push((instance.since, scope)),
            }
        }

        waiting.sort_unstable();
        waiting.truncate(waiting.len().saturating_sub(MAX_WAITING_DRAINS));
        outdated.extend(waiting.into_iter().map(|(_, scope)| scope));
        outdated
    }
}
