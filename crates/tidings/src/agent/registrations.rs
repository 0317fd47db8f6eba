//! Keeps this host's instances and drains, and publishes each service's plain key and list.
//!
//! Checks, the API, reloads and the data directory all write through this module, or a renewal would undo a drain. Keys
//! that belong to no service pass through. Derived keys are never stored.

mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tidings_services::internal::Warning;
use tidings_services::internal::keys::{ALL_IDS, MAX_INSTANCES, Role, classify, list_key};
use tidings_tokio::{Batch, Cluster, Lifetime, WriteError};
use tokio::sync::Notify;
use tokio::time::timeout_at;

use self::service::{Room, Service, Value};
use super::writer::lock;

/// A key with its new value and lifetime, or `None` to delete it.
pub(super) type Change<'a> = (&'a str, Option<(&'a str, Lifetime)>);

/// By name in lower case.
#[derive(Default)]
pub(super) struct Services(BTreeMap<String, Service>);

pub(super) struct Registrations {
    cluster: Cluster,
    /// Locked while keys are published, and after all other locks of the agent.
    services: Mutex<Services>,
    new_expiry: Notify,
}

impl Services {
    /// Takes the key-values that were written before the start, and returns those with which the node should join.
    pub(super) fn at_start(
        written: &[(String, String)],
        fit: impl Fn(&[(String, String)]) -> bool,
    ) -> (Services, Vec<(String, String)>) {
        let mut services = Services::default();
        for (key, text) in written {
            if let Some((name, _)) = classify(key) {
                let value = Value { text: text.clone(), expires: None };
                services.0.entry(name).or_default().written.insert(key.clone(), value);
            }
        }

        let mut key_values = Vec::new();
        for room in [Room::Both, Room::PlainKey, Room::Neither] {
            services.derive(room);
            let is_listed = |key| classify(key).is_some_and(|(name, _)| services.0[&name].needs_list());
            let listed = services.0.values().filter(|service| service.needs_list()).flat_map(|it| &it.published);

            key_values = written.iter().filter(|(key, _)| !is_listed(key)).cloned().collect();
            key_values.extend(listed.map(|(key, value)| (key.clone(), value.text.clone())));
            if key_values == written || fit(&key_values) {
                break;
            }
        }
        (services, key_values)
    }

    fn derive(&mut self, room: Room) {
        self.0.iter_mut().for_each(|(name, service)| service.published = service.derive(name, room));
    }

    fn written(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.0.values().flat_map(|service| &service.written)
    }
}

impl Registrations {
    pub(super) fn new(cluster: &Cluster, services: Services) -> Arc<Registrations> {
        let registrations =
            Registrations { cluster: cluster.clone(), services: services.into(), new_expiry: Notify::new() };
        // One list that was too long at the start has kept out all.
        for name in registrations.unlisted() {
            let _ = registrations.write(&[(&list_key(&name), None)]);
        }
        Arc::new(registrations)
    }

    /// Returns the value that was written.
    pub(super) fn get(&self, key: &str) -> Option<String> {
        match classify(key) {
            Some((name, _)) => Some(lock(&self.services).0.get(&name)?.written.get(key)?.text.clone()),
            None => Some(self.cluster.get(key)?.to_string()),
        }
    }

    /// Like [`Cluster::set_with`]. The version includes what was derived.
    pub(super) fn set(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, WriteError> {
        let Some((name, _)) = classify(key) else { return self.cluster.set_with(key, value, lifetime) };
        // A drained key is not published, but must fit once it is.
        self.cluster.check_set(key, value, lifetime).map_err(WriteError::Refused)?;

        let latest = self.write(&[(key, Some((value, lifetime)))])?;
        Ok(self.cluster.get_versioned(key).filter(|_| !self.needs_list(&name)).map_or(latest, |held| held.version))
    }

    /// Like [`Cluster::delete`].
    pub(super) fn delete(&self, key: &str) -> Result<Option<u64>, WriteError> {
        match classify(key) {
            Some(_) => self.get(key).map(|_| self.write(&[(key, None)])).transpose(),
            None => self.cluster.delete(key),
        }
    }

    /// Applies all changes or none, and returns the node's version.
    pub(super) fn write(&self, changes: &[Change<'_>]) -> Result<u64, WriteError> {
        self.apply(&mut lock(&self.services), changes)
    }

    fn apply(&self, services: &mut Services, changes: &[Change<'_>]) -> Result<u64, WriteError> {
        let now = Instant::now();
        let mut changed = Services::default();
        for (key, value) in changes {
            let Some((name, _)) = classify(key) else { continue };
            let service =
                changed.0.entry(name).or_insert_with_key(|name| services.0.get(name).cloned().unwrap_or_default());
            service.written.remove(*key);
            if let Some((text, lifetime)) = value {
                let expires = if let Lifetime::For(time) = lifetime { now.checked_add(*time) } else { None };
                service.written.insert((*key).to_owned(), Value { text: (*text).to_owned(), expires });
                expires.inspect(|_| self.new_expiry.notify_one());
            }
        }

        let mut publish = |room| {
            changed.derive(room);
            self.cluster.write(batch(changes, services, &changed, now))
        };
        let mut published = publish(Room::Both).or_else(|_| publish(Room::PlainKey));
        // A withdrawal must succeed, even if the next instance's address is too long.
        if changes.iter().all(|(_, value)| value.is_none()) {
            published = published.or_else(|_| publish(Room::Neither));
        }

        let version = published?;
        for (name, service) in changed.0 {
            if service.written.is_empty() {
                services.0.remove(&name)
            } else {
                services.0.insert(name, service)
            };
        }
        Ok(version)
    }

    /// Ends the lifetimes of keys, until the node stops.
    pub(super) async fn keep_expiring(self: Arc<Self>) {
        loop {
            match self.expire() {
                Ok(Some(next)) => _ = timeout_at(next.into(), self.new_expiry.notified()).await,
                Err(WriteError::Stopped) => return,
                Ok(None) | Err(_) => self.new_expiry.notified().await,
            }
        }
    }

    /// Returns when the next key expires.
    fn expire(&self) -> Result<Option<Instant>, WriteError> {
        let mut services = lock(&self.services);
        let now = Instant::now();
        let expired = services.written().filter(|(_, value)| value.expires.is_some_and(|at| at <= now));
        let expired: Vec<_> = expired.map(|(key, _)| key.clone()).collect();
        if !expired.is_empty() {
            self.apply(&mut services, &Vec::from_iter(expired.iter().map(|key| (&**key, None))))?;
        }
        Ok(services.written().filter_map(|(_, value)| value.expires).min())
    }

    /// Returns the written keys of all services, or `only` of one.
    pub(super) fn keys(&self, only: Option<&str>) -> Vec<String> {
        let services = lock(&self.services);
        match only {
            Some(name) => services.0.get(name).into_iter().flat_map(|it| it.written.keys().cloned()).collect(),
            None => services.written().map(|(key, _)| key.clone()).collect(),
        }
    }

    pub(super) fn needs_list(&self, service: &str) -> bool {
        lock(&self.services).0.get(service).is_some_and(Service::needs_list)
    }

    /// Returns the keys that are published otherwise than they were written, each with what was written.
    pub(super) fn shadowed(&self) -> BTreeMap<String, Option<String>> {
        let mut shadowed = BTreeMap::new();
        for Service { written, published } in lock(&self.services).0.values().filter(|it| it.written != it.published) {
            let keys = written.keys().chain(published.keys()).filter(|key| written.get(*key) != published.get(*key));
            shadowed.extend(keys.map(|key| (key.clone(), written.get(key).map(|value| value.text.clone()))));
        }
        shadowed
    }

    pub(super) fn notice(&self) -> Option<Warning> {
        let names = self.unlisted();
        let text =
            format!("a list of instances exceeds a limit, so at most one here gets requests: {}", names.join(", "));
        let advice = "remove instances, shorten their ids, or raise this agent's limits";
        (!names.is_empty()).then(|| Warning::new("instances-unlisted", text, None, advice))
    }

    /// Returns the services whose lists do not fit.
    fn unlisted(&self) -> Vec<String> {
        let services = lock(&self.services);
        let unlisted =
            services.0.iter().filter(|(name, it)| it.needs_list() && !it.published.contains_key(&list_key(name)));
        unlisted.map(|(name, _)| name.clone()).collect()
    }
}

/// Returns the `changes` that belong to no service, and what differs in the `new` services.
fn batch(changes: &[Change<'_>], old: &Services, new: &Services, now: Instant) -> Batch {
    let mut changes: Vec<_> = changes.iter().copied().filter(|(key, _)| classify(key).is_none()).collect();
    let nothing = BTreeMap::new();
    for (name, Service { published, .. }) in &new.0 {
        let before = old.0.get(name).map_or(&nothing, |service| &service.published);
        changes.extend(before.keys().filter(|key| !published.contains_key(*key)).map(|key| (&**key, None)));

        for (key, value) in published.iter().filter(|(key, value)| before.get(*key) != Some(value)) {
            // The node's clock also counts the time for which the host is suspended. A lifetime cannot be zero.
            let left = value.expires.map(|at| at.saturating_duration_since(now).max(Duration::from_millis(1)));
            changes.push((key, Some((&value.text, left.map_or(Lifetime::Forever, Lifetime::For)))));
        }
    }

    // Deletions make room.
    changes.sort_by_key(|(_, value)| value.is_some());
    changes.into_iter().fold(Batch::new(), |batch, (key, value)| match value {
        Some((value, lifetime)) => batch.set_with(key, value, lifetime),
        None => batch.delete(key),
    })
}

/// Returns the ids that these keys register, by service.
pub(super) fn ids<'a>(keys: impl IntoIterator<Item = &'a String>) -> BTreeMap<String, BTreeSet<String>> {
    let mut services = BTreeMap::<_, BTreeSet<_>>::new();
    for key in keys {
        if let Some((name, Role::Address(id))) = classify(key) {
            services.entry(name).or_default().insert(id.to_owned());
        }
    }
    services
}

/// Fails with advice if a service would have too many instances.
pub(super) fn check_count(service: &str, count: usize) -> Result<(), String> {
    if count <= MAX_INSTANCES {
        return Ok(());
    }
    Err(format!(
        "{service:?} would have {count} instances on this host, and {MAX_INSTANCES} are allowed; remove some first"
    ))
}

/// The drains of instances that are no longer registered, and since when. Deploys with ever new ids leave them behind.
#[derive(Default)]
pub(super) struct OrphanedDrains(BTreeMap<String, Instant>);

impl OrphanedDrains {
    const LIFETIME: Duration = Duration::from_secs(3_600);

    /// Takes all written and checked keys, and returns the drains whose time is over.
    pub(super) fn expired(&mut self, now: Instant, keys: &[String]) -> Vec<String> {
        let ids = ids(keys);
        let orphaned = keys.iter().filter(|key| match classify(key) {
            Some((name, Role::Drain(id))) => id != ALL_IDS && ids.get(&name).is_none_or(|ids| !ids.contains(id)),
            _ => false,
        });
        self.0 = orphaned.map(|key| (key.clone(), self.0.get(key).copied().unwrap_or(now))).collect();
        self.0.iter().filter(|(_, since)| now >= **since + Self::LIFETIME).map(|(key, _)| key.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drain_of_an_instance_expires_an_hour_after_its_last_registration() {
        let keys = ["agent.drain.mail/*", "agent.drain.orders/blue", "agent.instance.orders/blue"].map(String::from);
        let (mut drains, start) = (OrphanedDrains::default(), Instant::now());
        let mut after = |minutes: u64, keys| drains.expired(start + Duration::from_secs(60 * minutes), keys);

        for (minutes, count) in [(0, 2), (59, 3), (200, 3), (201, 2), (260, 2)] {
            assert_eq!(after(minutes, &keys[..count]), [""; 0], "after {minutes} minutes");
        }
        assert_eq!(after(261, &keys[..2]), ["agent.drain.orders/blue"]);
    }
}
