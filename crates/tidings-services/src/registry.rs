//! What this host offers: a state machine without I/O or clock. Inputs and a time go in, and changes of the node's keys
//! and the next deadline come out.
//!
//! It keeps three facts about each [`instance`]: its registration, its health and its drains. A [`service`] derives its
//! keys from them. [`registrations`] connects the machine to a node.

mod draft;
mod drains;
pub(crate) mod ending;
mod instance;
pub(crate) mod registrations;
mod service;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidings_driver::Lifetime;
use tidings_driver::core::Instant;

use self::draft::Draft;
use self::drains::Host;
pub use self::drains::{Scope, Step};
use self::ending::Ending;
use self::instance::{Entry, Instance};
use self::service::{Derived, LocalService};
use crate::keys::absent::AbsentInstance;
use crate::keys::{MAX_INSTANCES, Role, classify, failing_key_of};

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
    /// A program has given up an instance because of a failure. Earlier inputs of the same step delete its keys.
    Abandoned {
        /// The key that registered it.
        key: &'a str,
        /// What has failed.
        reason: &'a str,
    },
    /// The deadline has passed.
    Timeout,
}

/// What an input has brought about, besides changes of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Drained(Scope, String),
    Undrained(Scope),
    Ended {
        instance: Scope,
        ending: Ending,
        is_routine: bool,
    },
    /// A check must probe again, because its instance is no longer drained.
    NewRound,
}

/// The instances and drains of one host. A step looks only at the services that it changes.
#[derive(Debug, Default)]
pub struct Registry {
    /// By name in lower case.
    services: BTreeMap<Arc<str>, LocalService>,
    /// The earliest deadline of each service that has one, and that no step is changing.
    deadlines: BTreeSet<(Instant, Arc<str>)>,
    /// The services with an instance that has lapsed or is starting, and those that a step is changing.
    troubled: BTreeSet<Arc<str>>,
    host: Host,
    /// The latest value of `agent.absent`, even if the node's limits have kept it from being published.
    absent: String,
    /// Counts the steps, and so tells which of two instances is newer.
    step: u64,
}

impl Registry {
    /// Takes what is known before the node starts, and returns the key-values with which it should join. They `fit`
    /// its limits, unless the keys that were written do not.
    pub fn start(inputs: &[Input<'_>], fit: impl Fn(&[(String, String)]) -> bool) -> (Registry, Vec<(String, String)>) {
        let (mut key_values, mut registry) = (Vec::new(), Registry::default());
        let mut draft = Draft::new(&mut registry, Instant::ZERO, inputs);
        // If even the written keys exceed the limits, the node refuses to start, and reports why.
        let _ = draft.publish(Instant::ZERO, Derived::Nothing, |changes| {
            key_values = changes.iter().filter_map(|(key, value)| Some(((*key).into(), (*value)?.0.into()))).collect();
            if fit(&key_values) { Ok(()) } else { Err(()) }
        });
        draft.keep();
        (registry, key_values)
    }

    /// Applies all inputs or none. `publish` gets the changes of the node's keys, and must apply all or none too. If it
    /// fails, it is tried again with fewer derived keys.
    pub(crate) fn handle<T, E>(
        &mut self,
        now: Instant,
        inputs: &[Input<'_>],
        mut publish: impl FnMut(&[Change<'_>]) -> Result<T, E>,
    ) -> Result<(T, Vec<Event>), E> {
        // Most probes find what the last one did, and need no step.
        if matches!(inputs, [Input::Probe { key, result, .. }] if self.has_result(key, *result)) {
            return Ok((publish(&[])?, Vec::new()));
        }

        // A withdrawal must succeed, even if the next instance's address is too long.
        let is_withdrawal = !inputs.iter().any(|it| matches!(it, Input::Write(_, (_, Some(_))) | Input::Probe { .. }));
        let least = if is_withdrawal { Derived::Nothing } else { Derived::PlainKey };
        let mut draft = Draft::new(self, now, inputs);
        let published = match draft.publish(now, least, &mut publish) {
            Ok(published) => published,
            Err(error) => {
                draft.undo();
                return Err(error);
            }
        };
        let (changed, events) = draft.keep();

        let relisted = if changed.len() > 1 { self.relist(now, &changed, publish) } else { None };
        Ok((relisted.unwrap_or(published), events))
    }

    /// Publishes the lists of these services one by one. In a single batch, one oversized list makes the node refuse all.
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
            let mut draft = Draft::new(self, now, &[]);
            draft.service_mut(name);
            if let Ok(published) = draft.publish(now, Derived::PlainKey, &mut publish) {
                draft.keep();
                latest = Some(published);
            } else {
                draft.undo();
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
        let of_host = self.host.written().filter_map(|entry| entry.expires);
        self.deadlines.first().map(|(at, _)| *at).into_iter().chain(of_host).min()
    }

    /// Returns all instances, each with the name of its service and its id.
    fn instances(&self) -> impl Iterator<Item = (&str, &str, &Instance)> {
        self.services.iter().flat_map(|(name, it)| it.instances.iter().map(move |(id, it)| (&**name, &**id, it)))
    }

    /// Like `instances`, for only the services that may have one that has lapsed or is starting.
    fn troubled_instances(&self) -> impl Iterator<Item = (&str, &str, &Instance)> {
        let services = self.troubled.iter().filter_map(|name| self.services.get_key_value(name));
        services.flat_map(|(name, it)| it.instances.iter().map(move |(id, it)| (&**name, &**id, it)))
    }

    /// Returns the instances that neither serve nor have been taken out on purpose.
    fn absences(&self) -> impl Iterator<Item = AbsentInstance<'_>> {
        let undrained = self.troubled_instances().filter(|(name, id, _)| !self.is_drained(name, id));
        undrained.filter_map(|(service, id, instance)| {
            Some(AbsentInstance { service, id, absence: instance.absence()?, reason: instance.abandoned_for() })
        })
    }

    /// Returns the instances that get requests.
    pub(crate) fn serving(&self) -> impl Iterator<Item = Scope> {
        let serving = self.instances().filter(|(name, id, _)| self.serves(name, id));
        serving.map(|(name, id, _)| Scope::Instance(name.to_owned(), id.to_owned()))
    }

    /// Returns whether an instance gets requests.
    pub(crate) fn serves(&self, name: &str, id: &str) -> bool {
        let instance = self.services.get(name).and_then(|service| service.instances.get(id));
        instance.is_some_and(Instance::serves) && !self.is_drained(name, id)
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
