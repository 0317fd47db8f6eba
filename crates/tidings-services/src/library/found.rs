//! A service that a program has found, and its lists.

use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};
use std::{fmt, slice};

use arc_swap::{ArcSwap, Guard};
use tidings_driver::{MemberList, Placement};

use crate::catalogue::request::{Answer, Request};
use crate::catalogue::service::Instance;

/// The instances of one service, kept current; see [`Services::find`](crate::Services::find).
///
/// It lists what an agent's DNS would: the instances that serve or are held, but none that fails or is drained. Clones
/// share one list. When the node stops, the last list stays.
#[derive(Clone)]
#[must_use = "a service that is dropped lists nothing"]
pub struct Service(Arc<Found>);

struct Found {
    request: Request,
    last: ArcSwap<Answer>,
    /// Held while `last` is replaced, so that it never goes back.
    turn: Mutex<()>,
}

impl Service {
    pub(super) fn new(request: Request) -> Service {
        let last = ArcSwap::from_pointee(request.answer(None));
        Service(Arc::new(Found { request, last, turn: Mutex::default() }))
    }

    /// The service's name, in lower case.
    #[must_use]
    pub fn name(&self) -> &str {
        self.0.request.name()
    }

    /// Prefers the instances in this node's zone: those whose members have the same value in `key` as this node.
    ///
    /// While such an instance serves, the result lists only those, and has the others as its
    /// [`fallback`](Instances::fallback). Otherwise it lists all. A held instance is not near. The list follows changes of
    /// the key. If this node lacks the key, this call logs a warning, and no instance is near until it is set.
    ///
    /// This reads all members, so call it once. It replaces an earlier preference, and leaves earlier clones as they are.
    pub fn prefer(self, key: impl Into<String>) -> Service {
        Service::new(self.0.request.preferring(key.into()))
    }

    /// Places each shard key on `copies` of the members that now offer the service, in all zones, including the held ones.
    /// While the list is [inconclusive](Instances::is_inconclusive), no key has an owner.
    ///
    /// A member counts once, however many instances it has. Its key `service.NAME` has the address of its first one.
    pub fn placement(&self, copies: usize) -> Placement {
        members_of(self).placement(copies)
    }

    /// Returns the current list. Unless that has changed or is inconclusive, this takes no lock and allocates nothing.
    ///
    /// Until the node is [synced](tidings_driver::Cluster::wait_until_synced), the list is empty and
    /// [inconclusive](Instances::is_inconclusive), even if this node offers the service. From then on, it has all
    /// members' offers, and shows changes to this node's own at once.
    #[must_use]
    #[inline]
    pub fn load(&self) -> Instances {
        let last = self.0.last.load();
        if self.0.request.is_current(&last) { Instances(last) } else { self.refresh() }
    }

    #[cold]
    fn refresh(&self) -> Instances {
        let Found { request, last, turn } = &*self.0;
        let _turn = turn.lock().unwrap_or_else(PoisonError::into_inner);
        let answer = Arc::new(request.answer(Some(&last.load())));
        last.store(Arc::clone(&answer));
        Instances(Guard::from_inner(answer))
    }

    /// Waits until the list differs from `seen`, and returns it. That includes the end of an
    /// [inconclusive](Instances::is_inconclusive) list, the start or end of a hold, and the restart of a listed
    /// member. Returns `None` once the node has stopped.
    pub async fn changed(&self, seen: &Instances) -> Option<Instances> {
        loop {
            // Begin to watch before looking, so that no change is missed.
            let change = self.0.request.watch()?;
            let instances = self.refresh();
            if !instances.is_same(seen) {
                return Some(instances);
            }
            change.await?;
        }
    }
}

impl fmt::Debug for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").field("name", &self.name()).field("instances", &self.load()).finish()
    }
}

/// The instances of a [`Service`] at one moment, as a slice in order of member and id. The list never changes, and
/// keeping it blocks nothing.
pub struct Instances(Guard<Arc<Answer>>);

impl Instances {
    /// Returns whether the list is empty only because this node cannot tell: it is not synced, has stopped, or has
    /// [restarted while it was cut off](tidings_driver::MemberList::is_inconclusive). Wait, or keep using what you had.
    ///
    /// An empty list that is conclusive means that no instance serves.
    #[must_use]
    pub fn is_inconclusive(&self) -> bool {
        self.0.is_inconclusive
    }

    /// The instances that this list leaves out because the service [prefers](Service::prefer) nearer ones, in order of
    /// member and id. Call them if the near ones fail.
    #[must_use]
    pub fn fallback(&self) -> &[Instance] {
        &self.0.instances[self.0.preferred..]
    }

    /// Returns whether the service has not changed between the two lists, in constant time. Use it to keep what you derive
    /// from a list.
    #[must_use]
    pub fn is_same(&self, other: &Instances) -> bool {
        Arc::ptr_eq(&self.0.instances, &other.0.instances)
            && (self.len(), self.is_inconclusive()) == (other.len(), other.is_inconclusive())
    }
}

impl Deref for Instances {
    type Target = [Instance];

    #[inline]
    fn deref(&self) -> &[Instance] {
        &self.0.instances[..self.0.preferred]
    }
}

impl<'a> IntoIterator for &'a Instances {
    type Item = &'a Instance;
    type IntoIter = slice::Iter<'a, Instance>;

    #[inline]
    fn into_iter(self) -> slice::Iter<'a, Instance> {
        self.iter()
    }
}

impl Clone for Instances {
    fn clone(&self) -> Instances {
        Instances(Guard::from_inner(Arc::clone(&self.0)))
    }
}

impl fmt::Debug for Instances {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_inconclusive() { f.write_str("inconclusive") } else { (**self).fmt(f) }
    }
}

/// Returns the members on which a service places keys. For the Python package.
#[must_use]
pub fn members_of(service: &Service) -> MemberList {
    service.0.request.members(&service.load().0)
}

/// Returns, for each instance and then for each of the fallback, a number that changes when its member restarts. For tidings-tower.
#[must_use]
pub fn processes(instances: &Instances) -> &[Option<u64>] {
    &instances.0.processes
}
