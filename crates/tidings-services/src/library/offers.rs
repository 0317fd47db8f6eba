//! All offers of one node, and the registry that publishes them.
//!
//! An offer writes the keys that an agent's check would. The registry derives what the other members read.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidings_driver::{Address, AnyCluster, Cluster, Lifetime, Runtime, WriteError};
use tracing::warn;

use super::error::ServiceError;
use super::node_slot::NodeSlot;
use crate::catalogue::survey::MAX_REASON_CHARS;
use crate::keys::{address_key, classify, drain_key, failing_key_of, find_key_of, is_loopback, parse_target};
use crate::registry::ending::Ending;
use crate::registry::registrations::Registrations;
use crate::registry::{Change, Input, Scope, Source, check_count};
use crate::task::Task;

/// The name of a service, and the id of its instance.
pub(super) type Key = (String, String);

/// The registry of a program. Its [`Services`](crate::Services) and offers keep it, and so does an API that has written to it.
pub struct Publisher {
    pub(super) cluster: AnyCluster,
    registrations: Arc<Registrations>,
    /// Locked before the registry.
    offered: Mutex<BTreeMap<Key, Offered>>,
    slot: Arc<NodeSlot>,
    _task: Task,
}

/// What the program has said about an instance. Its drain is in the registry.
#[derive(Clone)]
struct Offered {
    /// It may be unspecified.
    address: Address,
    failure: Option<String>,
    /// It is drained by having no address, because the node had no room for the drain's key.
    is_withheld: bool,
}

/// Returns the offers of the program of `cluster`, if `key` belongs to one of their services.
pub fn offers_of_key<R>(cluster: &Cluster<R>, key: &str) -> Option<Arc<Publisher>> {
    let (name, _) = classify(key)?;
    let offers = find(cluster)?;
    let is_own = !offers.registrations.keys(Some(&name)).is_empty() || offers.registrations.is_expected(key);
    is_own.then_some(offers)
}

/// Returns the registry of the program's offers, if it has [`Services`](crate::Services).
pub fn registry_of<R>(cluster: &Cluster<R>) -> Option<Arc<Registrations>> {
    let offers = find(cluster)?;
    Some(Arc::clone(&offers.registrations))
}

fn find<R>(cluster: &Cluster<R>) -> Option<Arc<Publisher>> {
    lock(&cluster.extension::<NodeSlot>().offers).upgrade()
}

impl Publisher {
    pub(super) fn of<R: Runtime>(cluster: &Cluster<R>) -> Arc<Publisher> {
        let slot = NodeSlot::of(cluster);
        let mut current = lock(&slot.offers);
        if let Some(offers) = current.upgrade() {
            return offers;
        }

        let registrations = Arc::new(Registrations::sharing(cluster, Arc::clone(&slot.registry)));
        let offers = Arc::new(Publisher {
            cluster: cluster.to_any(),
            // A mounted API may write keys with a lifetime.
            _task: Task::spawn::<R>(Arc::clone(&registrations).keep_expiring::<R>()),
            registrations,
            offered: Mutex::default(),
            slot: Arc::clone(&slot),
        });
        *current = Arc::downgrade(&offers);
        offers
    }

    /// Returns the registry that publishes the offers.
    pub fn registrations(&self) -> &Registrations {
        &self.registrations
    }

    pub(super) fn add(&self, key @ (name, id): &Key, address: Address) -> Result<(), ServiceError> {
        let mut offered = lock(&self.offered);
        self.check_address(&address)?;
        self.check_keys_are_free(name)?;

        let mut ids = self.registrations.ids(name);
        ids.extend(
            offered
                .range((name.clone(), String::new())..)
                .map_while(|((other, id), _)| (other == name).then(|| id.clone())),
        );
        if ids.contains(id) {
            let text = format!("this node offers {} already; drop that offer, or choose another id", scope(key));
            return Err(ServiceError::Taken(text));
        }
        check_count(name, ids.len() + 1).map_err(ServiceError::TooMany)?;

        let new = Offered { address, failure: None, is_withheld: false };
        self.publish(key, &new, &[]).map_err(ServiceError::Write)?;
        if self.registrations.is_unlisted(name) {
            self.unregister(key, &Ending::Withdrawn);
            let advice = "offer fewer, shorten their ids, or raise the node's limits";
            return Err(ServiceError::TooMany(format!(
                "the list of the instances of {name:?} exceeds a limit; {advice}"
            )));
        }
        self.warn_of_loopback(key, &new.address);
        offered.insert(key.clone(), new);
        Ok(())
    }

    /// Only this host lists an instance on loopback, so the program's own `find` would not reveal the mistake.
    fn warn_of_loopback(&self, key: &Key, address: &Address) {
        if is_loopback(address) && !is_loopback(self.cluster.id().gossip_advertise_addr()) {
            warn!(
                "{} is offered at {address}, so other hosts do not list it; listen on 0.0.0.0 to serve them",
                scope(key)
            );
        }
    }

    fn check_address(&self, given: &Address) -> Result<(), ServiceError> {
        let refuse =
            |reason: &str| Err(ServiceError::Address(format!("the service's address is \"{given}\", but {reason}")));
        let address = self.on_this_host(given);
        if given.port() == 0 {
            return refuse("no service listens on port 0; pass the listener's local address");
        }
        if ip(given).is_some_and(|ip| ip.is_ipv4()) && ip(&address).is_some_and(|ip| ip.is_ipv6()) {
            return refuse(&format!("this node advertises {}; listen on [::], or name an address", address.host()));
        }
        parse_target(&address.to_string()).map_or_else(refuse, |_| Ok(()))
    }

    /// The registry would overwrite the keys that the program has set itself.
    fn check_keys_are_free(&self, name: &str) -> Result<(), ServiceError> {
        if !self.registrations.keys(Some(name)).is_empty() {
            return Ok(());
        }
        let own = self.cluster.member(self.cluster.name()).map(|own| own.state).unwrap_or_default();
        find_key_of(&own, name).map_or(Ok(()), |key| {
            let text =
                format!("this program has set the key {key:?} itself; delete it, and let the offer publish {name:?}");
            Err(ServiceError::Taken(text))
        })
    }

    /// Returns the address that clients get.
    pub(super) fn on_this_host(&self, given: &Address) -> Address {
        match ip(given) {
            Some(ip) if ip.is_unspecified() => {
                Address::new(self.cluster.id().gossip_advertise_addr().host(), given.port())
            }
            _ => given.clone(),
        }
    }

    pub(super) fn fail(&self, key: &Key, reason: &str) {
        self.take_out(key, |offered| offered.failure = Some(shortened(reason)));
    }

    pub(super) fn recover(&self, key: &Key) -> Result<(), WriteError> {
        self.bring_in(key, |offered| offered.failure = None, &[])
    }

    /// Returns the node's version, unless it has stopped.
    pub(super) fn drain(&self, key @ (name, id): &Key, reason: &str) -> Option<u64> {
        let (drain, reason) = (drain_key(name, id), shortened(reason));
        let drained = self.registrations.write(&[(&drain, Some((&reason, Lifetime::Forever)))]);
        drained.ok().or_else(|| self.take_out(key, |offered| offered.is_withheld = true))
    }

    pub(super) fn undrain(&self, key @ (name, id): &Key) -> Result<(), WriteError> {
        self.bring_in(key, |offered| offered.is_withheld = false, &[(&drain_key(name, id), None)])
    }

    /// Ends an offer, and returns the node's version unless it has stopped.
    pub(super) fn end(&self, key: &Key, ending: &Ending) -> Option<u64> {
        let mut offered = lock(&self.offered);
        let is_withheld = offered.remove(key)?.is_withheld;
        let instance = scope(key);
        let was_serving = lock(&self.slot.registry).serves(&key.0, &key.1);

        // The registry does not know of a drain whose key did not fit.
        let version = self.unregister(key, if is_withheld { &Ending::Withdrawn } else { ending });
        if version.is_none() {
            self.slot.warn_of_open_offer();
        } else if was_serving && *ending == Ending::Withdrawn && self.cluster.live_nodes().len() > 1 {
            self.slot.note_withdrawal(instance);
        }
        version
    }

    pub(super) fn failure(&self, key: &Key) -> Option<String> {
        lock(&self.offered).get(key)?.failure.clone()
    }

    /// Publishes the unspecified addresses again, since the node's advertised host may have changed.
    pub(super) fn follow_move(&self) {
        for (key, offered) in lock(&self.offered).iter() {
            if ip(&offered.address).is_some_and(|ip| ip.is_unspecified())
                && let Err(WriteError::Refused(error)) = self.publish(key, offered, &[])
            {
                warn!(%error, "this node has moved, but {} keeps its former address", scope(key));
            }
        }
    }

    /// Makes a change that stops requests. A limit must not prevent that, so the instance goes without a reason then.
    fn take_out(&self, key: &Key, change: impl FnOnce(&mut Offered)) -> Option<u64> {
        let mut offered = lock(&self.offered);
        let offered = offered.get_mut(key)?;
        change(offered);
        let delete_address = |_| self.registrations.write(&[(&address_key(&key.0, &key.1), None)]);
        self.publish(key, offered, &[]).or_else(delete_address).ok()
    }

    /// Makes a change and the `others`, or none of them.
    fn bring_in(&self, key: &Key, change: impl FnOnce(&mut Offered), others: &[Change<'_>]) -> Result<(), WriteError> {
        let mut offered = lock(&self.offered);
        let Some(offered) = offered.get_mut(key) else { return Ok(()) };
        let mut new = offered.clone();
        change(&mut new);
        self.publish(key, &new, others)?;
        *offered = new;
        Ok(())
    }

    fn publish(&self, (name, id): &Key, offered: &Offered, others: &[Change<'_>]) -> Result<u64, WriteError> {
        let (key, address) = (address_key(name, id), self.on_this_host(&offered.address).to_string());
        let failing = failing_key_of(&key);
        let serves = offered.failure.is_none() && !offered.is_withheld;

        let lasting = |text| (text, Lifetime::Forever);
        let own = [(&*key, serves.then(|| lasting(&*address))), (&*failing, offered.failure.as_deref().map(lasting))];
        self.registrations.write(&[&own, others].concat())
    }

    fn unregister(&self, (name, id): &Key, ending: &Ending) -> Option<u64> {
        let key = address_key(name, id);
        let (failing, drain) = (failing_key_of(&key), drain_key(name, id));
        let mut inputs = Vec::from([&key, &failing, &drain].map(|key| Input::Write(Source::Command, (key, None))));
        if let Ending::Abandoned(reason) = ending {
            inputs.push(Input::Abandoned { key: &key, reason });
        }
        // Deletions fail only once the node has stopped.
        self.registrations.handle(&inputs).ok()
    }
}

impl Drop for Publisher {
    /// Withdraws what an API has added. Its leases would never end, since the keys derived from them have no lifetime.
    fn drop(&mut self) {
        let current = lock(&self.slot.offers);
        if current.strong_count() > 0 {
            // Another thread has created new `Services`, which have taken the registry over.
            return;
        }

        let keys = self.registrations.keys(None);
        // Deletions fail only once the node has stopped.
        let _ = self.registrations.write(&Vec::from_iter(keys.iter().map(|key| (&**key, None))));
    }
}

fn scope((name, id): &Key) -> Scope {
    Scope::Instance(name.clone(), id.clone())
}

fn ip(address: &Address) -> Option<IpAddr> {
    Some(address.to_socket_addr()?.ip().to_canonical())
}

pub(super) fn shortened(reason: &str) -> String {
    reason.trim().chars().take(MAX_REASON_CHARS).collect()
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
