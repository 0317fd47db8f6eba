//! The services that the members offer, by name.
//!
//! Each service has a group of its own, so that it is held on its own. A task follows the members' keys to create and
//! drop these groups. Lookups create nothing.

mod contradiction;
pub(crate) mod locality;
mod overflow;
pub(crate) mod request;
mod restored;
pub(crate) mod saved;
pub(crate) mod service;
pub(crate) mod survey;
mod zone;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::pending;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, SystemTime};

use event_listener::Event;
use futures_lite::future::{or, yield_now, zip};
use tidings_driver::core::Instant;
use tidings_driver::internal::pooled;
use tidings_driver::{AnyCluster, Change, Group, Member, Runtime, Snapshot};

use self::locality::{Locality, loopback_services};
use self::overflow::{MAX_SERVICES, Overflow, choose};
use self::request::Requested;
use self::restored::{Restored, keep_reviewed};
use self::service::{Instance, Instances, ServiceGroup};
use crate::keys::is_loopback;
use crate::keys::offers::{Claim, offer_prefixes, offers, service_name};
use crate::task::Task;
use crate::warning::Warning;

/// How often the catalogue drops the names that no member has any more.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// The result of looking up a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup<T> {
    /// The name is known. A service may still have no instance.
    Found(T),
    /// No member has this name, or offers this service.
    Unknown,
    /// This node cannot tell: it is not synced, has restarted while cut off, or is leaving. Keep the previous answer.
    NoAnswer,
}

/// Finds services and members by name, in any ASCII letter case. Clones share their state, and keep the node running.
#[derive(Clone)]
pub struct Catalogue {
    shared: Arc<Shared>,
    /// Dropping the last clone ends the task.
    _task: Arc<Task>,
}

struct Shared {
    cluster: AnyCluster,
    hold: Duration,
    locality: Arc<Locality>,
    /// `None` if all services are followed.
    requested: Option<Requested>,
    new_request: Event,
    /// Held by whoever writes `services`, and locked first.
    turn: Mutex<()>,
    /// By name in lower case. Change it only [in turn](Shared::in_turn).
    services: RwLock<BTreeMap<String, Arc<ServiceGroup>>>,
    revision: AtomicU64,
    revised: Event,
    /// Locked before `services`.
    restored: RwLock<Restored>,
    has_restored: Event,
    wall_clock: fn() -> SystemTime,
    /// The members' names that have capitals, by their lower case.
    spellings: RwLock<BTreeMap<String, String>>,
    /// What follows each dot in a member's name, in lower case.
    domains: RwLock<BTreeSet<String>>,
    /// A group that is always empty, and so tells whether an empty list is an answer.
    nobody: Group,
    /// When the first sweep of the synced node filled `services`. It is set while `restored` is locked.
    ready_at: OnceLock<Instant>,
    /// `None` if all service keys are followed. Locked last.
    overflow: RwLock<Option<Overflow>>,
    is_leaving: AtomicBool,
}

impl Catalogue {
    /// Starts to follow the services of `cluster`, in a task on `R`. Each [holds](Group::hold) its instances for at
    /// most `hold`.
    ///
    /// # Panics
    ///
    /// Panics outside the runtime.
    #[must_use]
    pub fn start<R: Runtime>(cluster: &AnyCluster, hold: Duration) -> Catalogue {
        Catalogue::following::<R>(cluster, hold, None)
    }

    fn following<R: Runtime>(cluster: &AnyCluster, hold: Duration, requested: Option<Requested>) -> Catalogue {
        let shared = Arc::new(Shared {
            cluster: cluster.clone(),
            hold,
            locality: Arc::new(Locality::new::<R>(cluster)),
            requested,
            new_request: Event::new(),
            turn: Mutex::default(),
            services: RwLock::default(),
            revision: AtomicU64::new(0),
            revised: Event::new(),
            restored: RwLock::default(),
            has_restored: Event::new(),
            wall_clock: R::wall_clock,
            spellings: RwLock::default(),
            domains: RwLock::default(),
            nobody: cluster.group(|_| false).keys([""; 0]).ignore_other_keys().hold(hold),
            ready_at: OnceLock::new(),
            overflow: RwLock::default(),
            is_leaving: AtomicBool::new(false),
        });

        let task = {
            let shared = Arc::clone(&shared);
            async move {
                let located =
                    shared.locality.keep_current::<R, _>(&shared.cluster, || blocking::<R>(&shared, Shared::regroup));
                let upkeep = async {
                    zip(keep_reviewed::<R>(&shared), located).await;
                };

                // Only `follow` ends when the node stops, so it has to cancel the upkeep.
                or(follow::<R>(Arc::clone(&shared)), upkeep).await;
            }
        };
        Catalogue { shared, _task: Arc::new(Task::spawn::<R>(task)) }
    }

    /// Returns the instances that get requests. The cost does not depend on the other members, and a service that has
    /// an instance is found without locking the node, once that is synced.
    #[must_use]
    pub fn service(&self, name: &str) -> Lookup<Instances> {
        let name = name.to_ascii_lowercase();
        let restored = read(&self.shared.restored);
        let instances = self.shared.answer(&restored, &name);

        // Each list is read before the flags, because a node that leaves drops out of its own lists.
        let is_answering = self.is_answering();
        if self.shared.is_leaving.load(Ordering::SeqCst) {
            return Lookup::NoAnswer;
        }

        let has_instances = instances.as_ref().is_some_and(|instances| !instances.is_empty());
        let can_answer = if has_instances {
            is_answering || restored.covers(&name)
        } else {
            is_answering && (restored.is_complete() || self.shared.knows_cluster())
        };
        if !can_answer {
            return Lookup::NoAnswer;
        }

        match instances {
            Some(instances) => Lookup::Found(instances),
            None if self.is_full() => Lookup::NoAnswer,
            None => Lookup::Unknown,
        }
    }

    /// Returns a member, even one that has ended, since it may be held. Locks the node for a moment.
    #[must_use]
    pub fn member(&self, name: &str) -> Lookup<Member> {
        let lower = name.to_ascii_lowercase();
        let spelling = read(&self.shared.spellings).get(&lower).cloned();
        let members = spelling.into_iter().chain([lower]).filter_map(|name| self.shared.cluster.member(&name));

        match members.max_by_key(Member::is_live) {
            Some(member) if self.is_answering() => Lookup::Found(member),
            None if self.is_conclusive() => Lookup::Unknown,
            _ => Lookup::NoAnswer,
        }
    }

    /// Returns whether a service whose name ends with a dot and `name` has an instance.
    #[must_use]
    pub fn has_service_below(&self, name: &str) -> bool {
        let suffix = format!(".{}", name.to_ascii_lowercase());
        self.lists(|name| name.ends_with(&suffix)).values().any(|instances| !instances.is_empty())
    }

    /// Returns the host names in the addresses of all instances that get requests.
    #[must_use]
    pub fn host_names(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for instances in self.lists(|_| true).values() {
            for instance in instances.iter() {
                if instance.address.to_socket_addr().is_none() {
                    names.insert(instance.address.host().to_owned());
                }
            }
        }
        names
    }

    /// Returns the instances that get requests, of the services whose names in lower case are `wanted`.
    fn lists(&self, wanted: impl Fn(&str) -> bool) -> BTreeMap<String, Instances> {
        let restored = read(&self.shared.restored);
        let mut names = self.names(&wanted);
        names.extend(restored.names().filter(|name| wanted(name)).cloned());

        let mut lists = BTreeMap::new();
        for name in names {
            if let Some(instances) = self.shared.answer(&restored, &name) {
                lists.insert(name, instances);
            }
        }
        lists
    }

    /// Returns the names of the services that are `wanted`, in lower case and in order.
    #[must_use]
    pub fn names(&self, wanted: impl Fn(&str) -> bool) -> Vec<String> {
        read(&self.shared.services).keys().filter(|name| wanted(name)).cloned().collect()
    }

    /// Returns whether a member's name ends with a dot and `name`. The cost does not depend on the members.
    #[must_use]
    pub fn has_member_below(&self, name: &str) -> bool {
        read(&self.shared.domains).contains(&name.to_ascii_lowercase())
    }

    /// Returns whether what this node lacks can be taken not to exist.
    #[must_use]
    pub fn is_conclusive(&self) -> bool {
        self.is_answering() && self.shared.knows_cluster()
    }

    /// Returns a warning if this node offers addresses that members on other hosts must leave out.
    #[must_use]
    pub fn loopback_notice(&self) -> Option<Warning> {
        let own = self.cluster().member(self.own_name())?;
        let names: Vec<_> = loopback_services(&own).into_iter().collect();
        if names.is_empty() || is_loopback(own.address()) {
            return None;
        }

        let text =
            format!("other hosts do not list this host's loopback addresses of these services: {}", names.join(", "));
        let advice = "publish an address that other hosts can call, such as {ip}:PORT in a check's value_template";
        Some(Warning::new("instances-on-loopback", text, None, advice))
    }

    /// Returns whether this node has restarted, and has yet to find most of the members that it remembers.
    pub fn is_rejoining(&self) -> bool {
        self.shared.nobody.load().is_inconclusive()
    }

    pub(crate) fn is_answering(&self) -> bool {
        let Shared { cluster, ready_at, is_leaving, .. } = &*self.shared;
        ready_at.get().is_some() && !is_leaving.load(Ordering::SeqCst) && cluster.is_running()
    }

    /// Returns whether there are more services than it follows.
    pub fn is_full(&self) -> bool {
        read(&self.shared.overflow).is_some()
    }

    /// Returns a warning that names the member with the most services, if some are not followed.
    #[must_use]
    pub fn overflow_notice(&self) -> Option<Warning> {
        read(&self.shared.overflow).as_ref().map(Overflow::notice)
    }

    /// Stops answering, since a node that leaves drops out of its own lists.
    pub fn set_leaving(&self) {
        self.shared.is_leaving.store(true, Ordering::SeqCst);
    }

    /// Returns the node's name.
    pub fn own_name(&self) -> &str {
        self.shared.cluster.name()
    }

    /// Returns what this node knows of the members' hosts.
    pub fn locality(&self) -> Arc<Locality> {
        Arc::clone(&self.shared.locality)
    }

    pub(crate) fn cluster(&self) -> &AnyCluster {
        &self.shared.cluster
    }

    /// Returns the services that are followed, by name: all, or `only` the one with this name in lower case.
    fn services(&self, only: Option<&str>) -> BTreeMap<String, Arc<ServiceGroup>> {
        let services = read(&self.shared.services);
        let Some(name) = only else { return services.clone() };
        match services.get(name) {
            Some(service) => BTreeMap::from([(name.to_owned(), Arc::clone(service))]),
            None => BTreeMap::new(),
        }
    }
}

impl fmt::Debug for Catalogue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Catalogue").field("services", &read(&self.shared.services).keys()).finish_non_exhaustive()
    }
}

/// Keeps the catalogue current until the node stops.
async fn follow<R: Runtime>(shared: Arc<Shared>) {
    // While the node fetches its cluster, each group would build its list again and again.
    if shared.cluster.wait_until_synced(Duration::MAX).await.is_err() {
        return;
    }

    let work = async {
        loop {
            // Register the listener before looking, so that no request is missed.
            let new_request = shared.new_request.listen();
            if shared.has_work() {
                follow_members::<R>(&shared).await;
            } else {
                new_request.await;
            }
        }
    };
    or(shared.cluster.wait_until_stopped(), work).await;
}

/// Follows the members' keys until no service is requested or followed any more.
async fn follow_members<R: Runtime>(shared: &Arc<Shared>) {
    let [published, failing] = offer_prefixes();
    let indexes_members = shared.indexes_members();
    let is_indexed =
        move |member: &Member| indexes_members && (has_capitals(member) || domains(member).next().is_some());
    let changes = shared.cluster.changes(move |member| is_indexed(member) || service_keys(member).next().is_some());
    let mut changes = changes.key_prefix(published).key_prefix(failing).ignore_other_keys();

    while shared.has_work() {
        blocking::<R>(shared, Shared::sweep).await;

        let next_sweep = R::now() + SWEEP_INTERVAL;
        while R::now() < next_sweep {
            let member = match R::timeout(next_sweep.saturating_duration_since(R::now()), changes.next()).await {
                Some(Some(Change::Added(member) | Change::Updated { new: member, .. })) => member,
                Some(Some(Change::Removed(_))) | None => continue,
                // The node is stopping, which ends `follow`.
                Some(None) => pending().await,
            };

            if indexes_members {
                write(&shared.domains).extend(domains(&member));
                if has_capitals(&member) {
                    write(&shared.spellings).extend([spelling(&member)]);
                }
            }
            if !service_keys(&member).all(|key| shared.follows(key)) {
                blocking::<R>(shared, move |shared| shared.add(&member)).await;
            }
            yield_now().await;
        }
    }
}

/// Runs `work` on another thread, because it may read all members and create many groups.
async fn blocking<R: Runtime>(shared: &Arc<Shared>, work: impl FnOnce(&Shared) + Send + 'static) {
    let shared = Arc::clone(shared);
    // A panic has been reported already.
    let _ = pooled::<R, _>(move || shared.in_turn(work)).await;
}

impl Shared {
    fn knows_cluster(&self) -> bool {
        self.ready_at.get().is_some() && !self.nobody.load().is_inconclusive() && self.cluster.is_synced()
    }

    /// Returns whether a key is followed, or need not be.
    fn follows(&self, key: &str) -> bool {
        let name = service_name(key);
        !self.is_requested(&name) || read(&self.services).get(&name).is_some_and(|service| service.keys().contains(key))
    }

    /// Makes the catalogue match all members, including those that have ended.
    fn sweep(&self) {
        let Snapshot { members, at, .. } = self.cluster.snapshot();

        if self.indexes_members() {
            let spellings = members.iter().filter(|member| has_capitals(member)).map(spelling).collect();
            *write(&self.spellings) = spellings;
            let domains = members.iter().flat_map(domains).collect();
            *write(&self.domains) = domains;
        }

        let followed = read(&self.services).clone();
        let lists = Vec::from_iter(followed.values().map(|service| (service, service.instances())));
        let requested = self.requested_keys();
        let mut offered = BTreeMap::<&str, Vec<&str>>::new();
        for member in &members {
            service_keys(member).for_each(|key| offered.entry(key).or_default().push(member.name()));
        }
        for (service, instances) in &lists {
            // While an instance restarts, the group may hold its former process, whose keys the node has dropped.
            let is_wanted = !instances.is_empty() || service.keys().iter().any(|key| offered.contains_key(&**key));
            for key in service.keys().iter().filter(|_| is_wanted) {
                offered.entry(key).or_default().extend(instances.iter().map(Instance::member));
            }
        }
        offered.retain(|key, _| self.is_requested(&service_name(key)));
        // Each request counts as a member of its own, so that an earlier one never gives way to a later one.
        offered.extend(requested.iter().map(|key| (&**key, vec![&**key])));

        let (chosen, overflow) = choose(&offered, |key| self.follows(key));
        // A service that is left out must at no moment seem not to exist.
        if overflow.is_some() {
            write(&self.overflow).clone_from(&overflow);
        }
        let mut services = BTreeMap::new();
        for (name, keys) in by_name(chosen) {
            let kept = followed.get(&name).filter(|service| *service.keys() == keys).cloned();
            services.insert(name.clone(), kept.unwrap_or_else(|| self.group(name, keys)));
        }
        *write(&self.services) = services;
        *write(&self.overflow) = overflow;

        let mut restored = write(&self.restored);
        if self.ready_at.set(at).is_ok() {
            self.review(&mut restored);
        }
    }

    /// Gives the services with loopback addresses new groups, after a change of [`Locality`]. An existing group would
    /// not notice, because it runs its condition only when a member changes.
    fn regroup(&self) {
        let names: BTreeSet<_> = self.cluster.snapshot().members.iter().flat_map(loopback_services).collect();
        for name in names {
            let Some(keys) = read(&self.services).get(&name).map(|service| service.keys().clone()) else { continue };
            let service = self.group(name.clone(), keys);
            write(&self.services).insert(name, service);
        }
    }

    /// Follows a member's keys too. If they do not fit, a sweep decides who gives way.
    fn add(&self, member: &Member) {
        let followed: usize = read(&self.services).values().map(|service| service.keys().len()).sum();
        let new_keys = Vec::from_iter(service_keys(member).filter(|key| !self.follows(key)));

        if followed + new_keys.len() > MAX_SERVICES {
            // The member that is to blame must not cause a sweep with each of its writes.
            let least_load = read(&self.overflow).as_ref().map_or(usize::MAX, |overflow| overflow.least_load);
            if service_keys(member).count() < least_load {
                self.sweep();
            }
            return;
        }

        for (name, mut keys) in by_name(new_keys) {
            // Another spelling of a known name needs a new group, since a group's keys are fixed.
            keys.extend(read(&self.services).get(&name).into_iter().flat_map(|known| known.keys().clone()));
            let service = self.group(name.clone(), keys);
            write(&self.services).insert(name, service);
        }
    }

    fn group(&self, name: String, keys: BTreeSet<String>) -> Arc<ServiceGroup> {
        // Only programs read the other keys. An agent's lookups must not lock the node for them.
        let shows_other_keys = self.requested.is_some();
        Arc::new(ServiceGroup::new(&self.cluster, &self.locality, name, keys, shows_other_keys, self.hold))
    }
}

/// Sorts service keys by the name in lower case that they spell.
fn by_name<'a>(keys: impl IntoIterator<Item = &'a str>) -> BTreeMap<String, BTreeSet<String>> {
    let mut names = BTreeMap::<_, BTreeSet<_>>::new();
    for key in keys {
        names.entry(service_name(key)).or_default().insert(key.to_owned());
    }
    names
}

/// Returns the keys that make a service known. An invalid value does not: `service.name=shop` may mean something else.
fn service_keys(member: &Member) -> impl Iterator<Item = &str> {
    offers(member, None).filter(|(_, offer)| !matches!(offer, Claim::Invalid(_))).map(|(key, _)| key)
}

fn has_capitals(member: &Member) -> bool {
    member.name().bytes().any(|byte| byte.is_ascii_uppercase())
}

fn domains(member: &Member) -> impl Iterator<Item = String> {
    member.name().match_indices('.').map(|(dot, _)| member.name()[dot + 1..].to_ascii_lowercase())
}

fn spelling(member: &Member) -> (String, String) {
    (member.name().to_ascii_lowercase(), member.name().to_owned())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn read<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().unwrap_or_else(PoisonError::into_inner)
}

fn write<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.write().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
