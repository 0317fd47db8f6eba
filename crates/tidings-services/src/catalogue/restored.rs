//! The instances of an earlier run, which keep a restart during a cut from emptying the services. An answer is what this
//! run knows, plus the stored instances that [nothing contradicts](super::contradiction).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidings_driver::Runtime;
use tidings_driver::core::Instant;
use tidings_driver::internal::lacking_first_keys;
use tidings_driver::{Run, Snapshot};

use super::contradiction::{Case, Known};
use super::locality::Locality;
use super::saved::{Saved, SavedInstance};
use super::{Catalogue, Shared, blocking, read, service_keys, write};
use crate::catalogue::service::{Instance, Instances, MemberKeys, serving};
use crate::keys::SERVICE_PREFIX;
use crate::keys::offers::service_name;
use crate::warning::Warning;

const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Restored {
    /// Its ages are those at `reviewed_at`. A service stays whole until all of its instances have gone.
    file: Saved,
    reviewed_at: Instant,
    verdicts: BTreeMap<String, Verdict>,
    /// The instances of the other live members, while this node is not synced and so has no groups.
    early: BTreeMap<String, Vec<Instance>>,
    has_fetched_ended: bool,
}

/// What has become of the stored instances of one service, by their indexes in the file.
#[derive(Default)]
struct Verdict {
    gone: BTreeSet<usize>,
    /// Contradicted before this node was synced. They come back if the contradiction does not last.
    hidden: BTreeSet<usize>,
    has_served: bool,
}

impl Verdict {
    fn drops(&self, index: usize) -> bool {
        self.gone.contains(&index) || self.hidden.contains(&index)
    }
}

impl Restored {
    /// Returns whether the file had all instances of all services, and is younger than the hold.
    pub(super) fn is_complete(&self) -> bool {
        self.file.complete_ago.is_some()
    }

    /// Returns whether a service's list is an answer even before this node is synced, unless it is empty.
    pub(super) fn covers(&self, name: &str) -> bool {
        self.is_complete() || self.file.services.contains_key(name)
    }

    /// Returns the names of the services that may have instances without a group.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.file.services.keys().chain(self.early.keys())
    }

    /// Returns a service's stored instances that still count beside the `known` ones, which are in order.
    fn remaining<'a>(&'a self, name: &str, known: &'a [Instance]) -> impl Iterator<Item = &'a SavedInstance> + use<'a> {
        let verdict = self.verdicts.get(name);
        let stored = self.file.services.get(name).into_iter().flatten().enumerate();
        stored.filter_map(move |(index, instance)| {
            let is_dropped = verdict.is_some_and(|verdict| verdict.drops(index));
            let is_known = known.binary_search_by(|known| known.member.cmp(&instance.member)).is_ok();
            if is_dropped || is_known { None } else { Some(instance) }
        })
    }

    fn held_services(&self) -> impl Iterator<Item = &String> {
        self.file.services.keys().filter(|name| self.remaining(name, &[]).next().is_some())
    }

    fn is_over(&self) -> bool {
        self.file == Saved::default()
    }
}

impl Catalogue {
    /// Holds the instances of an earlier run. Call it once, right after the start.
    pub fn restore(&self, file: Saved) {
        let mut restored = write(&self.shared.restored);
        *restored = Restored { file, reviewed_at: self.cluster().snapshot().at, ..Restored::default() };
        self.shared.review(&mut restored);
        self.shared.has_restored.notify(1);
    }

    /// Returns what the next run should [`restore`](Catalogue::restore).
    #[must_use]
    pub fn save(&self) -> Saved {
        let restored = read(&self.shared.restored);
        let snapshot = self.cluster().snapshot();
        let groups = self.services(None);
        let unreviewed = snapshot.at.saturating_duration_since(restored.reviewed_at);

        let mut saved = Saved { complete_ago: restored.file.complete_ago, ..Saved::default() };
        saved.add_age(unreviewed);
        if self.shared.knows_cluster() && !self.is_full() {
            saved.complete_ago = Some(Duration::ZERO);
        }

        let names: BTreeSet<_> = groups.keys().chain(restored.names()).collect();
        for name in names {
            let known = self.shared.known(&restored, name).unwrap_or_default();
            let mut instances: Vec<_> = restored.remaining(name, &known).cloned().collect();
            for instance in &mut instances {
                instance.add_age(unreviewed);
            }

            for instance in known.iter() {
                instances.extend(to_saved(instance.clone(), snapshot.at, &snapshot));
            }
            if let Some(service) = groups.get(name) {
                for (instance, held_from) in service.upcoming() {
                    instances.extend(to_saved(instance, held_from, &snapshot));
                }
            }

            if !instances.is_empty() {
                saved.services.insert(name.clone(), instances);
            }
        }
        saved
    }

    /// Returns whether a list by these keys may lack members that are known only as restored instances. Their other
    /// keys are unknown, so only a list of another service is sure not to.
    pub fn may_have_restored(&self, keys: &BTreeSet<String>) -> bool {
        let names: Vec<_> =
            keys.iter().filter(|key| key.starts_with(SERVICE_PREFIX)).map(|key| service_name(key)).collect();
        read(&self.shared.restored).held_services().any(|name| names.is_empty() || names.contains(name))
    }

    /// Names the services that have restored instances.
    pub fn restored_notice(&self) -> Option<Warning> {
        let restored = read(&self.shared.restored);
        let mut names = restored.held_services();
        let (first, others) = (names.next()?, names.count());
        let more = if others > 0 { format!(" and {others} more") } else { String::new() };
        let text =
            format!("instances from before this agent's restart are held, and still get requests: {first}{more}");
        let held = restored.held_services().flat_map(|name| restored.remaining(name, &[]));
        let members = BTreeSet::from_iter(held.map(|instance| &*instance.member));
        // The node's clock starts at zero.
        let uptime = restored.reviewed_at.saturating_duration_since(Instant::ZERO);
        Some(Warning::new("instances-restored", text, uptime, "restore gossip to this agent").about(members))
    }

    /// Drops the restored instances of a member, and returns whether it had any.
    pub fn forget(&self, member: &str) -> bool {
        let Restored { file, verdicts, .. } = &mut *write(&self.shared.restored);
        let mut had_any = false;
        for (name, stored) in &file.services {
            for (index, instance) in stored.iter().enumerate() {
                if instance.member == member {
                    had_any |= verdicts.entry(name.clone()).or_default().gone.insert(index);
                }
            }
        }
        had_any
    }
}

/// Reviews the restored instances for as long as they matter.
pub(super) async fn keep_reviewed<R: Runtime>(shared: &Arc<Shared>) {
    let has_restored = shared.has_restored.listen();
    if read(&shared.restored).is_over() {
        has_restored.await;
    }

    while !read(&shared.restored).is_over() {
        let next = R::now() + REVIEW_INTERVAL;
        let had_fetched_ended = read(&shared.restored).has_fetched_ended;
        if !had_fetched_ended && shared.cluster.wait_for_ended_members(REVIEW_INTERVAL).await.is_ok() {
            write(&shared.restored).has_fetched_ended = true;
        } else {
            R::sleep_until(next).await;
        }
        blocking::<R>(shared, |shared| shared.review(&mut write(&shared.restored))).await;
    }
}

impl Shared {
    /// Returns the instances of a service that get requests, or `None` if nothing is known of it.
    pub(super) fn answer(&self, restored: &Restored, name: &str) -> Option<Instances> {
        let known = self.known(restored, name);
        let listed = known.as_deref().unwrap_or_default();
        let held = restored.remaining(name, listed).filter(|stored| stored.held_in.is_zero());
        let mut instances: Vec<_> = held
            .map(|it| Instance {
                member: it.member.clone(),
                id: it.id.clone(),
                address: it.address.clone(),
                is_held: true,
                keys: MemberKeys::default(),
            })
            .collect();
        if instances.is_empty() {
            return known;
        }

        instances.extend_from_slice(listed);
        Some(in_order(instances))
    }

    /// Like [`answer`](Shared::answer), without the file.
    fn known(&self, restored: &Restored, name: &str) -> Option<Instances> {
        if self.ready_at.get().is_some() {
            let service = read(&self.services).get(name).cloned();
            return service.map(|service| service.instances());
        }

        // This node's own writes count at once.
        let mut instances = serving(&self.cluster.member(self.cluster.name())?, name, &self.locality);
        instances.extend(restored.early.get(name).into_iter().flatten().cloned());
        Some(in_order(instances))
    }

    pub(super) fn review(&self, restored: &mut Restored) {
        if restored.is_over() {
            return;
        }
        let lacking_keys = lacking_first_keys(&self.cluster);
        let snapshot = self.cluster.snapshot();
        let synced_for = self.ready_at.get().map(|at| snapshot.at.saturating_duration_since(*at));
        restored.early = if synced_for.is_some() { BTreeMap::new() } else { live_instances(&snapshot, &self.locality) };
        restored.file.add_age(snapshot.at.saturating_duration_since(restored.reviewed_at));
        if let Some(ago) = restored.file.complete_ago
            && (ago >= self.hold || self.knows_cluster())
        {
            restored.file.complete_ago = None;
        }
        restored.reviewed_at = snapshot.at;

        let known = Known {
            snapshot: &snapshot,
            lacking_keys,
            wall_clock: (self.wall_clock)(),
            synced_for,
            has_fetched_ended: restored.has_fetched_ended,
            is_cut_off: !self.knows_cluster(),
        };
        let in_use = known.addresses_in_use();

        for (name, stored) in std::mem::take(&mut restored.file.services) {
            let listed = self.known(restored, &name).unwrap_or_default();
            let mut verdict = restored.verdicts.remove(&name).unwrap_or_default();
            verdict.has_served |= listed.iter().any(|instance| instance.member == self.cluster.name());
            for (index, instance) in stored.iter().enumerate() {
                if instance.age >= self.hold {
                    verdict.gone.insert(index);
                }
            }

            let case = Case { name: &name, stored: &stored, listed: &listed, has_served: verdict.has_served };
            verdict.hidden = known.contradicted(&case, &in_use);
            if synced_for.is_some() {
                verdict.gone.append(&mut verdict.hidden);
            }

            if verdict.gone.len() < stored.len() {
                restored.verdicts.insert(name.clone(), verdict);
                restored.file.services.insert(name, stored);
            }
        }
        if restored.is_over() {
            restored.early.clear();
        }
    }
}

fn live_instances(snapshot: &Snapshot, locality: &Locality) -> BTreeMap<String, Vec<Instance>> {
    let mut services = BTreeMap::<_, Vec<_>>::new();
    for member in snapshot.live().filter(|member| member.id != snapshot.self_id) {
        let names: BTreeSet<_> = service_keys(member).map(service_name).collect();
        for name in names {
            let instances = serving(member, &name, locality);
            services.entry(name).or_default().extend(instances);
        }
    }
    services
}

fn in_order(mut instances: Vec<Instance>) -> Instances {
    instances.sort_by(|one, other| one.member.cmp(&other.member));
    instances.into()
}

/// Returns `None` for this node's own instances.
fn to_saved(instance: Instance, listed_from: Instant, snapshot: &Snapshot) -> Option<SavedInstance> {
    let member = snapshot.member(&instance.member).filter(|member| member.id != snapshot.self_id)?;
    Some(SavedInstance {
        member: instance.member,
        id: instance.id,
        run: member.run.map(Run::number),
        gossip: member.address().to_string(),
        address: instance.address,
        age: if instance.is_held { member.unchanged_for } else { Duration::ZERO },
        held_in: listed_from.saturating_duration_since(snapshot.at),
    })
}
