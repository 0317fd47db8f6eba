//! Connects the registry to a node.
//!
//! Checks, the API, reloads and the data directory all write through it, or a renewal would undo a drain. Derived keys
//! are never stored.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use event_listener::{Event as Signal, EventListener};
use tidings_driver::{AnyCluster, Batch, Cluster, Lifetime, Runtime, SetError, WriteError};
use tracing::{info, warn};

use super::drains::Host;
use super::ending::Ending;
use super::service::LocalService;
use super::{Change, Event, Input, Registry, Scope, Source, Step};
use crate::keys::{ABSENT_KEY, Absence, FORMER_MODE_KEY, classify};
use crate::warning::Warning;

/// The registry of a running node.
pub struct Registrations {
    cluster: AnyCluster,
    /// Locked while keys are published, and after all other locks of the agent.
    registry: Arc<Mutex<Registry>>,
    new_deadline: Signal,
    new_round: Signal,
}

impl Registrations {
    /// Takes an empty registry, or the one with whose keys the node has [started](Registry::start).
    pub fn new<R: Runtime>(cluster: &Cluster<R>, registry: Registry) -> Arc<Registrations> {
        let registrations = Registrations::sharing(cluster, Arc::new(Mutex::new(registry)));
        let mut registry = registrations.lock();
        for (scope, reason) in registry.drains() {
            registrations.announce(&Event::Drained(scope, reason));
        }
        for lapsed in registry.absences().filter(|absent| absent.absence == Absence::Lapsed) {
            log_ending(&Scope::Instance(lapsed.service.into(), lapsed.id.into()), &Ending::Expired, false);
        }

        let names = Vec::from_iter(registry.services.keys().cloned());
        registry.relist(cluster.now(), &names, |changes| registrations.publish(changes));
        drop(registry);
        Arc::new(registrations)
    }

    /// Takes a registry that outlives this connection, and whose keys the node has.
    pub(crate) fn sharing<R: Runtime>(cluster: &Cluster<R>, registry: Arc<Mutex<Registry>>) -> Registrations {
        Registrations { cluster: cluster.to_any(), registry, new_deadline: Signal::new(), new_round: Signal::new() }
    }

    /// Returns the value that was written.
    pub fn get(&self, key: &str) -> Option<String> {
        if is_kept(key) { Some(self.lock().get(key)?.text.clone()) } else { Some(self.cluster.get(key)?.to_string()) }
    }

    /// Like [`Cluster::set_with`]. The version includes what was derived.
    pub fn set(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, WriteError> {
        if !is_kept(key) {
            return self.cluster.set_with(key, value, lifetime);
        }
        // A drained key is not published, but must fit once it is.
        self.cluster.check_set(key, value, lifetime).map_err(|error| match error {
            SetError::Left => WriteError::Stopped,
            error => WriteError::Refused(error),
        })?;

        let latest = self.write(&[(key, Some((value, lifetime)))])?;
        let has_list = classify(key).is_some_and(|(name, _)| self.needs_list(&name));
        match self.cluster.get_versioned(key) {
            Some(held) if !has_list => Ok(held.version),
            _ => Ok(latest),
        }
    }

    /// Like [`Cluster::delete`]. Deleting the key of a lapsed instance retires it.
    pub fn delete(&self, key: &str) -> Result<Option<u64>, WriteError> {
        if !is_kept(key) && key != ABSENT_KEY {
            return self.cluster.delete(key);
        }
        let exists = self.get(key).is_some() || self.lock().registered_by(key).is_some_and(|it| it.has_lapsed());
        exists.then(|| self.write(&[(key, None)])).transpose()
    }

    /// Applies all changes of a command or none, and returns the node's version.
    pub fn write(&self, changes: &[Change<'_>]) -> Result<u64, WriteError> {
        self.handle(&Vec::from_iter(changes.iter().map(|change| Input::Write(Source::Command, *change))))
    }

    /// Applies all inputs or none, and returns the node's version.
    pub fn handle(&self, inputs: &[Input<'_>]) -> Result<u64, WriteError> {
        let (version, events) = self.lock().handle(self.cluster.now(), inputs, |changes| self.publish(changes))?;

        for event in &events {
            self.announce(event);
        }
        if inputs.iter().any(|input| matches!(input, Input::Write(_, (_, Some((_, Lifetime::For(_))))))) {
            self.new_deadline.notify(usize::MAX);
        }
        Ok(version)
    }

    fn publish(&self, changes: &[Change<'_>]) -> Result<u64, WriteError> {
        self.cluster.write(changes.iter().fold(Batch::new(), |batch, (key, value)| match value {
            Some((value, lifetime)) => batch.set_with(*key, value, *lifetime),
            None => batch.delete(*key),
        }))
    }

    fn announce(&self, event: &Event) {
        match event {
            Event::Drained(scope, reason) => info!(reason, "{scope} is drained"),
            Event::Undrained(scope) => info!("the drain of {scope} has ended"),
            Event::Ended { instance, ending, is_routine } => log_ending(instance, ending, *is_routine),
            Event::NewRound => _ = self.new_round.notify(usize::MAX),
        }
    }

    /// Ends the lifetimes of keys, until the node stops. Nothing else needs a task.
    pub async fn keep_expiring<R: Runtime>(self: Arc<Self>) {
        const RETRY: Duration = Duration::from_secs(1);
        loop {
            let new_deadline = self.new_deadline.listen();
            let deadline = self.lock().poll_timeout();
            match deadline.map(|at| at.saturating_duration_since(self.cluster.now())) {
                None => new_deadline.await,
                Some(Duration::ZERO) => match self.handle(&[Input::Timeout]) {
                    Ok(_) => {}
                    Err(WriteError::Stopped) => return,
                    Err(_) => R::sleep(RETRY).await,
                },
                // The node's clock also counts the time for which the host is suspended, and a timer does not.
                Some(left) => _ = R::timeout(left.min(RETRY), new_deadline).await,
            }
        }
    }

    /// Returns the number of a check's round, for [`Input::Probe`].
    pub fn round(&self, key: &str) -> u64 {
        self.lock().round(key)
    }

    /// Returns a future that ends when any check's round does.
    pub fn next_round(&self) -> EventListener {
        self.new_round.listen()
    }

    /// Returns the written keys of all services, or `only` of one.
    pub fn keys(&self, only: Option<&str>) -> Vec<String> {
        let registry = self.lock();
        let names = only.map_or((Unbounded, Unbounded), |name| (Included(name), Included(name)));
        let services = registry.services.range::<str, _>(names);
        services.flat_map(|(_, service)| service.written()).map(|entry| entry.key.clone()).collect()
    }

    /// Returns the ids of a service's registered instances, whatever their state.
    pub fn ids(&self, service: &str) -> BTreeSet<String> {
        self.chosen_ids(service, |instance| instance.is_registered())
    }

    /// Returns the ids that a drain may name: also those of instances that have lapsed, and may return.
    pub fn drainable_ids(&self, service: &str) -> BTreeSet<String> {
        self.chosen_ids(service, |instance| instance.is_registered() || instance.has_lapsed())
    }

    fn chosen_ids(&self, service: &str, is_chosen: impl Fn(&super::Instance) -> bool) -> BTreeSet<String> {
        let registry = self.lock();
        let instances = registry.services.get(service).into_iter().flat_map(|service| &service.instances);
        instances.filter(|(_, instance)| is_chosen(instance)).map(|(id, _)| id.clone()).collect()
    }

    /// Returns whether a key's instance is registered, or has lapsed and may be missed.
    pub fn is_expected(&self, key: &str) -> bool {
        self.lock()
            .registered_by(key)
            .is_some_and(|it| it.is_registered() || it.end.as_ref().is_some_and(|end| !end.is_final()))
    }

    /// Returns whether the registry derives a service's plain key and list.
    pub fn needs_list(&self, service: &str) -> bool {
        self.lock().services.get(service).is_some_and(|service| service.needs_list())
    }

    /// Returns all drains in force, each with its reason.
    pub fn drains(&self) -> BTreeMap<Scope, String> {
        self.lock().drains()
    }

    /// Returns the writes that drain, in order. Only the last one has an effect, so a crash may come between them.
    pub fn drain_steps(&self, scope: &Scope, reason: &str) -> Vec<Step> {
        self.lock().drain_steps(self.cluster.now(), scope, reason)
    }

    /// Returns the write that ends a drain, if that is in force.
    pub fn undrain_step(&self, scope: &Scope) -> Option<Step> {
        self.lock().undrain_step(self.cluster.now(), scope)
    }

    /// Returns the drains that have outlasted their instances for long enough. The caller deletes their keys, since it
    /// may have stored them.
    pub fn outdated_drains(&self) -> Vec<Scope> {
        self.lock().outdated_drains(self.cluster.now())
    }

    /// Returns the keys that are published otherwise than they were written, each with what was written. With `only`,
    /// looks at no other key.
    pub fn shadowed(&self, only: Option<&str>) -> BTreeMap<String, Option<String>> {
        let registry = self.lock();
        let mut shadowed =
            BTreeMap::from_iter(registry.get(FORMER_MODE_KEY).map(|it| (it.key.clone(), Some(it.text.clone()))));
        let mut compare = |service: &LocalService, key: &str| {
            shadowed.extend(service.shadowed(key).map(|written| (key.to_owned(), written)));
        };

        let Some(key) = only else {
            for service in registry.services.values().filter(|service| service.needs_list()) {
                let keys = service.written().map(|entry| &entry.key).chain(service.published.keys());
                keys.for_each(|key| compare(service, key));
            }
            return shadowed;
        };
        if let Some(service) = classify(key).and_then(|(name, _)| registry.services.get(&*name)) {
            compare(service, key);
        }
        shadowed
    }

    /// Returns a warning if a list does not fit.
    pub fn notice(&self) -> Option<Warning> {
        let names = self.unlisted();
        let text =
            format!("a list of instances exceeds a limit, so at most one here gets requests: {}", names.join(", "));
        let advice = "remove instances, shorten their ids, or raise this agent's limits";
        (!names.is_empty()).then(|| Warning::new("instances-unlisted", text, None, advice))
    }

    /// Returns whether a service's list does not fit.
    pub(crate) fn is_unlisted(&self, name: &str) -> bool {
        self.lock().services.get(name).is_some_and(|service| service.is_unlisted(name))
    }

    /// Returns the services whose lists do not fit.
    fn unlisted(&self) -> Vec<String> {
        let registry = self.lock();
        let unlisted = registry.services.iter().filter(|(name, service)| service.is_unlisted(name));
        unlisted.map(|(name, _)| name.to_string()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn log_ending(instance: &Scope, ending: &Ending, is_routine: bool) {
    match ending {
        Ending::Expired if is_routine => info!("the lease of {instance} has lapsed; it is drained, or has a successor"),
        Ending::Expired => {
            warn!("the lease of {instance} has lapsed; start its program, or delete its key to retire it")
        }
        Ending::Abandoned(reason) if !is_routine => {
            warn!(reason, "the offer of {instance} has ended in a failure, so agents report it as lapsed")
        }
        Ending::Abandoned(_) | Ending::Withdrawn => {}
    }
}

/// Returns whether the registry keeps a key. All others are only in the node.
fn is_kept(key: &str) -> bool {
    Host::keeps(key) || classify(key).is_some()
}
