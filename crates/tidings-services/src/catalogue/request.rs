//! A catalogue that follows only the services that a program has asked for, and how the program learns of changes.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_lite::future::or;
use tidings_driver::internal::group_revision;
use tidings_driver::{Group, Member, MemberList, Runtime};
use tracing::warn;

use super::service::{Instances, ServiceGroup};
use super::zone::Zone;
use super::{Catalogue, Lookup, MAX_SERVICES, Shared, lock, read};
use crate::keys::plain_key;

/// How many requests there are for each name in lower case.
pub(super) type Requested = Mutex<BTreeMap<String, usize>>;

/// Makes a catalogue follow one service. After it is dropped, the next sweep ends that.
pub(crate) struct Request {
    catalogue: Catalogue,
    /// In lower case.
    name: String,
    zone: Option<Zone>,
    has_warned: AtomicBool,
}

/// The result of a lookup, and what it was made from.
pub(crate) struct Answer {
    /// The preferred ones come first.
    pub(crate) instances: Instances,
    pub(crate) preferred: usize,
    /// For each instance, a number that changes when its member restarts.
    pub(crate) processes: Vec<Option<u64>>,
    pub(crate) is_inconclusive: bool,
    /// `None` if the answer may change without a new revision.
    source: Option<Source>,
}

struct Source {
    service: Arc<ServiceGroup>,
    /// Those of the request and of the service's group, before the lookup.
    revisions: (u64, u64),
}

impl Catalogue {
    /// Like [`start`](Catalogue::start), but follows a service only while there is a [`Request`] for it.
    pub(crate) fn on_request<R: Runtime>(cluster: &tidings_driver::Cluster<R>, hold: Duration) -> Catalogue {
        Catalogue::following::<R>(&cluster.to_any(), hold, Some(Requested::default()))
    }

    pub(crate) fn request(&self, name: &str) -> Request {
        let name = name.to_ascii_lowercase();
        if let Some(requested) = &self.shared.requested {
            *lock(requested).entry(name.clone()).or_default() += 1;
            self.shared.new_request.notify(1);
        }
        Request { catalogue: self.clone(), name, zone: None, has_warned: AtomicBool::new(false) }
    }
}

impl Shared {
    /// Returns whether a sweep has anything to add or to drop. A program that only offers services never needs one.
    pub(super) fn has_work(&self) -> bool {
        let Some(requested) = &self.requested else { return true };
        let has_requests = !lock(requested).is_empty();
        has_requests || !read(&self.services).is_empty()
    }

    /// Returns whether to index the members' names. Only the agent's DNS server looks them up.
    pub(super) fn indexes_members(&self) -> bool {
        self.requested.is_none()
    }

    pub(super) fn is_requested(&self, name: &str) -> bool {
        self.requested.as_ref().is_none_or(|requested| lock(requested).contains_key(name))
    }

    /// Returns the keys to follow even if no member has them, so that a program sees its own offer at once.
    pub(super) fn requested_keys(&self) -> BTreeSet<String> {
        self.requested.iter().flat_map(|it| Vec::from_iter(lock(it).keys().map(|name| plain_key(name)))).collect()
    }

    /// Runs `work`, which may change `services` and `ready_at`, and then lets the requests look again.
    pub(super) fn in_turn(&self, work: impl FnOnce(&Shared)) {
        let _turn = lock(&self.turn);
        work(self);
        self.revision.fetch_add(1, Ordering::Release);
        self.revised.notify(usize::MAX);
    }
}

impl Request {
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns a request for the same service, which prefers the instances that share this node's value of `key`.
    pub(crate) fn preferring(&self, key: String) -> Request {
        let mut request = self.catalogue.request(&self.name);
        request.zone = Some(Zone::new(self.catalogue.cluster(), &self.name, key));
        request
    }

    /// Returns the members that offer the service now. There are none if the `answer` is inconclusive.
    pub(crate) fn members(&self, answer: &Answer) -> MemberList {
        answer.source.as_ref().map_or(&self.catalogue.shared.nobody, |source| source.service.group()).load()
    }

    /// Takes no lock.
    #[inline]
    pub(crate) fn is_current(&self, answer: &Answer) -> bool {
        answer
            .source
            .as_ref()
            .is_some_and(|source| source.revisions == (self.revision(), group_revision(source.service.group())))
    }

    #[inline]
    fn revision(&self) -> u64 {
        let of_zones = self.zone.as_ref().map_or(0, |zone| group_revision(&zone.members));
        self.catalogue.shared.revision.load(Ordering::Acquire) + of_zones
    }

    /// Looks the service up. The result shares the instances of the `last` one if they are equal, and no member
    /// has restarted.
    pub(crate) fn answer(&self, last: Option<&Answer>) -> Answer {
        let shared = &self.catalogue.shared;
        // The task would do this a moment later, but a program expects an answer as soon as its node is synced.
        let is_followed = || shared.ready_at.get().is_some() && (self.service().is_some() || self.catalogue.is_full());
        if !is_followed() && shared.cluster.is_synced() {
            shared.in_turn(Shared::sweep);
        }
        self.warn_if_left_out();

        let revision = self.revision();
        let source =
            self.service().map(|service| Source { revisions: (revision, group_revision(service.group())), service });
        let found = match self.catalogue.service(&self.name) {
            Lookup::Found(instances) => Some(instances),
            Lookup::NoAnswer if !shared.cluster.is_running() => {
                source.as_ref().map(|source| source.service.instances()).filter(|instances| !instances.is_empty())
            }
            // A sweep that began before the request may have dropped the name, and the next lookup adds it again.
            Lookup::NoAnswer | Lookup::Unknown => None,
        };

        let is_inconclusive = found.is_none();
        let instances = found.unwrap_or_default();
        let count = instances.len();
        let (instances, preferred) = match &self.zone {
            Some(zone) => zone.sort(&shared.cluster, instances),
            None => (instances, count),
        };
        let members = source.as_ref().map(|source| source.service.group().load());
        let processes = Vec::from_iter(instances.iter().map(|it| Some(process(members.as_ref()?.get(it.member())?))));

        let equal = last.filter(|last| last.instances == instances && last.processes == processes);
        let instances = equal.map_or(instances, |last| Arc::clone(&last.instances));
        Answer { instances, preferred, processes, is_inconclusive, source: source.filter(|_| !is_inconclusive) }
    }

    /// Logs once that the catalogue has no room for this service, since its list only says that it is inconclusive.
    fn warn_if_left_out(&self) {
        if self.catalogue.is_full() && self.service().is_none() && !self.has_warned.swap(true, Ordering::Relaxed) {
            warn!(
                service = self.name,
                "cannot follow more than {MAX_SERVICES} services, so this one's list stays inconclusive; drop the \
                 found services that are no longer used"
            );
        }
    }

    /// Returns a future that ends when an answer may differ from one given right after this call. Both yield `None` once
    /// the node has stopped.
    pub(crate) fn watch(&self) -> Option<impl Future<Output = Option<()>> + Send> {
        let Shared { cluster, nobody, revised, .. } = &*self.catalogue.shared;
        let revised = revised.listen();
        let (rejoining, is_synced) = (nobody.load().clone(), cluster.is_synced());
        let service_changed = change_of(self.service().map(|service| service.group().clone()));
        let group_changed = or(service_changed, change_of(self.zone.as_ref().map(|zone| zone.members.clone())));

        let synced = async move {
            if is_synced { pending().await } else { cluster.wait_until_synced(Duration::MAX).await.ok() }
        };
        let rejoined = async move { nobody.changed(&rejoining).await.map(drop) };
        let revised = async {
            revised.await;
            Some(())
        };
        cluster.is_running().then(|| or(or(rejoined, group_changed), or(synced, revised)))
    }

    fn service(&self) -> Option<Arc<ServiceGroup>> {
        read(&self.catalogue.shared.services).get(&self.name).cloned()
    }
}

/// Returns a future that ends when the group's list differs from the present one. Without a group, it never ends.
fn change_of(group: Option<Group>) -> impl Future<Output = Option<()>> + Send {
    let seen = group.map(|group| (group.load().clone(), group));
    async move {
        let Some((members, group)) = seen else { return pending().await };
        group.changed(&members).await.map(drop)
    }
}

/// The generation also changes when a node moves, so it counts only for aiocluster's nodes, which have no run.
fn process(member: &Member) -> u64 {
    member.run.map_or(member.id.generation_id(), |run| run.number().into())
}

impl Drop for Request {
    fn drop(&mut self) {
        if let Some(requested) = &self.catalogue.shared.requested {
            lock(requested).retain(|name, count| {
                *count -= usize::from(*name == self.name);
                *count > 0
            });
        }
    }
}
