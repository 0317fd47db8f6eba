//! The instances of an earlier run. They are held until this run knows better, so that a restart during a cut does not
//! empty the services.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_tokio::{Address, Member};
use tokio::time::{Instant, sleep};

use super::{Catalogue, read, write};
use crate::router::services::keys::{Offer, SERVICE_PREFIX, is_drained, offers, service_name};
use crate::router::services::service::{Instance, Instances};
use crate::router::warnings::Warning;

const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
/// How long a member's keys may take to follow its join.
const TIME_FOR_KEYS: Duration = Duration::from_secs(3);

/// What the next run needs to know of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedInstance {
    /// The member's name.
    pub member: String,
    /// Where the member gossips. It is never parsed, so that no member can spoil the file by what it advertises.
    pub gossip: String,
    /// Where the service listens.
    #[serde(with = "as_text")]
    pub address: Address,
    /// How long ago the member was last live.
    pub age: Duration,
}

/// `Address` has these implementations only with a feature that this crate does not need otherwise.
mod as_text {
    use serde::{Deserialize, Deserializer, Serializer, de};
    use tidings_tokio::Address;

    pub(super) fn serialize<S: Serializer>(address: &Address, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(address)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Address, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// The instances of other members, by the name of their service.
pub type SavedServices = BTreeMap<String, Vec<SavedInstance>>;

#[derive(Default)]
pub(super) struct Restored {
    /// No list is empty. The ages are those at `since`.
    pub(super) services: SavedServices,
    since: Option<Instant>,
}

impl Restored {
    fn elapsed(&self) -> Duration {
        self.since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns whether any instance was removed.
    fn remove(&mut self, is_over: impl Fn(&str, &SavedInstance) -> bool) -> bool {
        let mut count = 0;
        self.services.retain(|name, instances| {
            count += instances.extract_if(.., |instance| is_over(name, instance)).count();
            !instances.is_empty()
        });
        count > 0
    }
}

impl Catalogue {
    /// Holds the instances of an earlier run at once. The returned future ends their holds, and must be run.
    pub fn restore(&self, services: SavedServices) -> impl Future<Output = ()> + Send + use<> {
        *write(&self.shared.restored) = Restored { services, since: Some(Instant::now()) };
        self.review_restored(false);

        let catalogue = self.clone();
        async move {
            let mut has_fetched_ended = false;
            while !read(&catalogue.shared.restored).services.is_empty() {
                sleep(REVIEW_INTERVAL).await;
                has_fetched_ended =
                    has_fetched_ended || catalogue.cluster().wait_for_ended_members(REVIEW_INTERVAL).await.is_ok();
                catalogue.review_restored(has_fetched_ended);
            }
        }
    }

    /// Returns what the next run should [`restore`](Catalogue::restore).
    #[must_use]
    pub fn save(&self) -> SavedServices {
        let restored = read(&self.shared.restored);
        let mut saved = restored.services.clone();
        saved
            .values_mut()
            .flatten()
            .for_each(|instance| instance.age = instance.age.saturating_add(restored.elapsed()));
        drop(restored);

        let snapshot = self.cluster().snapshot();
        let save = |instance: &Instance| {
            let member = snapshot.member(&instance.member).filter(|member| member.id != snapshot.self_id)?;
            Some(SavedInstance {
                member: instance.member.clone(),
                gossip: member.address().to_string(),
                address: instance.address.clone(),
                age: if instance.is_held { member.unchanged_for } else { Duration::ZERO },
            })
        };
        for (name, service) in self.services(None) {
            let instances: Vec<_> = service.instances().iter().filter_map(save).collect();
            if !instances.is_empty() {
                saved.insert(name, instances);
            }
        }
        saved
    }

    /// Returns the instances of each service that get requests: of all, or `only` of the one with this name in lower case.
    #[must_use]
    pub fn lists(&self, only: Option<&str>) -> BTreeMap<String, Instances> {
        let services = self.services(only).into_iter();
        let mut lists: BTreeMap<_, _> = services.map(|(name, service)| (name, service.instances())).collect();
        for name in self.restored_services().into_iter().filter(|name| only.is_none_or(|only| only == name)) {
            if let Some(instances) = self.with_restored(&name, lists.get(&name)) {
                lists.insert(name, instances);
            }
        }
        lists
    }

    /// Returns the names of the services that have restored instances.
    pub(crate) fn restored_services(&self) -> Vec<String> {
        read(&self.shared.restored).services.keys().cloned().collect()
    }

    /// Returns whether a list by these keys may lack members that are known only as restored instances. Their other
    /// keys are unknown, so only a list of another service is sure not to.
    pub(crate) fn may_have_restored(&self, keys: &BTreeSet<String>) -> bool {
        let names: Vec<_> =
            keys.iter().filter(|key| key.starts_with(SERVICE_PREFIX)).map(|key| service_name(key)).collect();
        read(&self.shared.restored).services.keys().any(|name| names.is_empty() || names.contains(name))
    }

    pub(crate) fn restored_notice(&self) -> Option<Warning> {
        let restored = read(&self.shared.restored);
        let (first, count) = (restored.services.keys().next()?, restored.services.len());
        let more = if count > 1 { format!(" and {} more", count - 1) } else { String::new() };
        let text =
            format!("instances from before this agent's restart are held, and still get requests: {first}{more}");
        let advice = "restore gossip to this agent; if an instance is gone for good, run 'tidings forget NODE' here";
        Some(Warning::new("instances-restored", text, restored.elapsed(), advice))
    }

    /// Drops the restored instances of a member, and returns whether it had any.
    pub(crate) fn forget(&self, member: &str) -> bool {
        write(&self.shared.restored).remove(|_, instance| instance.member == member)
    }

    /// Returns `current` together with the service's restored instances, or `None` if none of those counts.
    pub(super) fn with_restored(&self, name: &str, current: Option<&Instances>) -> Option<Instances> {
        if current.is_some_and(|current| self.has_other_member(current)) {
            return None;
        }

        let held =
            |it: &SavedInstance| Instance { member: it.member.clone(), address: it.address.clone(), is_held: true };
        let mut instances: Vec<_> = read(&self.shared.restored).services.get(name)?.iter().map(held).collect();
        match current {
            Some(current) => instances.extend_from_slice(current),
            // No service has a group until this node is synced.
            None => instances.extend(self.own_instance(name)),
        }
        instances.sort_by(|one, other| one.member.cmp(&other.member));
        Some(instances.into())
    }

    fn own_instance(&self, service: &str) -> Option<Instance> {
        let own = self.cluster().member(self.cluster().name()).filter(|own| !is_drained(own))?;
        Some(Instance { member: own.name().to_owned(), address: offered_address(&own, service)?, is_held: false })
    }

    fn has_other_member(&self, instances: &[Instance]) -> bool {
        instances.iter().any(|instance| instance.member != self.cluster().name())
    }

    fn review_restored(&self, has_fetched_ended: bool) {
        // This node's own instance says nothing about the others while it is cut off.
        let has_rejoined = self.is_conclusive();
        let mut found = self.services(None);
        found.retain(|_, service| {
            let instances = service.instances();
            self.has_other_member(&instances) || (has_rejoined && !instances.is_empty())
        });

        // Once the groups have a live member's keys, they decide about its name and its address.
        let snapshot = self.cluster().snapshot();
        let is_answering = self.is_answering();
        let settled = || snapshot.live().filter(|member| is_answering && member.unchanged_for >= TIME_FOR_KEYS);
        let drained = snapshot.members.iter().filter(|member| is_drained(member));
        let names: BTreeSet<_> = settled().chain(drained).map(Member::name).collect();
        let addresses: BTreeSet<_> = settled().map(|member| member.address().to_string()).collect();

        // An ended member may be listed without its keys, which says nothing about its offers.
        let has_last_keys = |member: &&Member| has_fetched_ended && !member.is_live() && member.state.max_version() > 0;
        let is_withdrawn = |member: &str, service: &str| {
            snapshot
                .member(member)
                .filter(has_last_keys)
                .is_some_and(|member| offered_address(member, service).is_none())
        };

        let mut restored = write(&self.shared.restored);
        let max_age = self.shared.hold.saturating_sub(restored.elapsed());
        restored.remove(|service, SavedInstance { member, gossip, age, .. }| {
            *age >= max_age
                || found.contains_key(service)
                || names.contains(&**member)
                || addresses.contains(gossip)
                || is_withdrawn(member, service)
        });
    }
}

fn offered_address(member: &Member, service: &str) -> Option<Address> {
    offers(member, Some(service)).find_map(|(_, offer)| match offer {
        Offer::Address(address) => Some(address),
        Offer::Failing(_) | Offer::Invalid(_) => None,
    })
}
