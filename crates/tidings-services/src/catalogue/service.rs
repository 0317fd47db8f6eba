//! The instances of one service that get requests.

use std::collections::BTreeSet;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tidings_driver::core::Instant;
use tidings_driver::internal::{indexed_group, is_same_edition, upcoming_holds};
use tidings_driver::{Address, AnyCluster, Group, Member, MemberList};

use super::locality::Locality;
use crate::keys::offers::Claim;
use crate::keys::{MODE_KEY, SERVICE_PREFIX, is_drained, is_loopback, list_key, parse_target};

/// An instance of a service that gets requests: it serves, or is held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub(crate) member: String,
    pub(crate) id: String,
    pub(crate) address: Address,
    pub(crate) is_held: bool,
    pub(crate) keys: MemberKeys,
}

/// Where an instance looks up its member's keys. A copy of them would make each write of any key a new list of instances.
#[derive(Default)]
pub(crate) struct MemberKeys(Option<AssertUnwindSafe<Group>>);

impl MemberKeys {
    fn of(group: &Group) -> MemberKeys {
        MemberKeys(Some(AssertUnwindSafe(group.clone())))
    }
}

impl Clone for MemberKeys {
    fn clone(&self) -> MemberKeys {
        self.0.as_deref().map(MemberKeys::of).unwrap_or_default()
    }
}

/// The keys are no part of an instance's identity.
impl PartialEq for MemberKeys {
    fn eq(&self, _: &MemberKeys) -> bool {
        true
    }
}

impl Eq for MemberKeys {}

impl fmt::Debug for MemberKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

impl Instance {
    /// The name of the member that offers it.
    #[must_use]
    pub fn member(&self) -> &str {
        &self.member
    }

    /// Returns the present value of a key of its member, such as its zone or version. A held member has its last values.
    /// Returns `None` if the member lacks the key, or if the service no longer lists that member.
    ///
    /// A new value makes no new list, and does not end a wait in [`Service::changed`](crate::Service::changed). The first
    /// call after any member's write may lock the node for a moment.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<String> {
        self.keys.0.as_ref()?.load().get(&self.member)?.get(key).map(str::to_owned)
    }

    /// Tells it from the member's other instances of the service. Without an id of its own, that is `default`.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Where it listens. The host is an IP address or a name, and `to_string` gives the `HOST:PORT` to connect to.
    #[must_use]
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Whether its member has ended, and it is listed only because the service [holds](crate::Services::with_hold) it.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.is_held
    }
}

/// Returns an instance that no member offers, for the tests of the agent's DNS server.
#[must_use]
pub fn instance_at(address: Address) -> Instance {
    Instance { member: String::new(), id: String::new(), address, is_held: false, keys: MemberKeys::default() }
}

/// The instances of a service at one moment, in order of their members' names.
pub type Instances = Arc<[Instance]>;

/// The group of a service.
pub(crate) struct ServiceGroup {
    /// In lower case.
    name: String,
    /// The spellings of its key, of which there is usually one.
    keys: BTreeSet<String>,
    group: Group,
    locality: Arc<Locality>,
    /// The last list that was asked for, and its parsed addresses.
    parsed: Mutex<(MemberList, Instances)>,
}

impl ServiceGroup {
    pub(crate) fn new(
        cluster: &AnyCluster,
        locality: &Arc<Locality>,
        name: String,
        keys: BTreeSet<String>,
        shows_other_keys: bool,
        hold: Duration,
    ) -> ServiceGroup {
        let list = list_key(&name);
        let serves = {
            let (name, keys, list, locality) = (name.clone(), keys.clone(), list.clone(), Arc::clone(locality));
            move |member: &Member| {
                let mut addresses = keys.iter().filter_map(|key| parse_target(member.get(key)?).ok());
                let Some(address) = addresses.next() else { return false };

                // `serving` reads all of a member's services, which the usual case does not need.
                if member.get(&list).is_none() && !is_loopback(&address) {
                    return !is_drained(member);
                }
                !serving(member, &name, &locality).is_empty()
            }
        };
        let chosen = keys.iter().map(String::as_str).chain([MODE_KEY, &list]);
        let group = indexed_group(cluster, SERVICE_PREFIX, chosen, shows_other_keys, hold, serves);

        let parsed = Mutex::new(parse(&group, &group.load(), &name, locality));
        ServiceGroup { name, keys, group, locality: Arc::clone(locality), parsed }
    }

    pub(crate) fn keys(&self) -> &BTreeSet<String> {
        &self.keys
    }

    #[inline]
    pub(crate) fn group(&self) -> &Group {
        &self.group
    }

    pub(crate) fn instances(&self) -> Instances {
        let list = self.group.load();

        let mut parsed = self.parsed.lock().unwrap_or_else(PoisonError::into_inner);
        if !is_same_edition(&parsed.0, &list) {
            *parsed = parse(&self.group, &list, &self.name, &self.locality);
        }
        Arc::clone(&parsed.1)
    }

    /// Returns the instances whose holds have yet to begin, each with that time.
    pub(crate) fn upcoming(&self) -> Vec<(Instance, Instant)> {
        let mut upcoming = Vec::new();
        for (member, held_from) in upcoming_holds(&self.group) {
            for instance in serving(&member, &self.name, &self.locality) {
                upcoming.push((instance, held_from));
            }
        }
        upcoming
    }
}

/// Returns the instances of a service that get requests while their member is listed.
pub(crate) fn serving(member: &Member, service: &str, locality: &Locality) -> Vec<Instance> {
    if is_drained(member) {
        return Vec::new();
    }

    let mut instances = Vec::new();
    for ((_, id), offer) in locality.offers(member, Some(service)) {
        if let Claim::Address(address) = offer {
            let (is_held, keys) = (!member.is_live(), MemberKeys::default());
            instances.push(Instance { member: member.name().to_owned(), id: id.to_owned(), address, is_held, keys });
        }
    }
    instances
}

fn parse(group: &Group, list: &MemberList, service: &str, locality: &Locality) -> (MemberList, Instances) {
    let instances = list.iter().flat_map(|member| serving(member, service, locality));
    (list.clone(), instances.map(|instance| Instance { keys: MemberKeys::of(group), ..instance }).collect())
}
