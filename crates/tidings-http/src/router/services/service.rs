//! The instances of one service that get requests.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tidings_tokio::core::Instant;
use tidings_tokio::{Address, Cluster, Group, Member, MemberList};

use super::keys::{MODE_KEY, Offer, SERVICE_PREFIX, is_drained, offers};
use crate::router::targets::parse_target;

/// A member that serves, or is held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// The member's name.
    pub member: String,
    /// Where the service listens. The port is not 0.
    pub address: Address,
    /// Whether the member has ended, and is listed only because the service holds it.
    pub is_held: bool,
}

/// The instances of a service at one moment, in order of their members' names.
pub type Instances = Arc<[Instance]>;

/// The group of a service.
pub(super) struct Service {
    /// The spellings of its key, of which there is usually one.
    keys: BTreeSet<String>,
    group: Group,
    /// The last list that was asked for, and its parsed addresses.
    parsed: Mutex<(MemberList, Instances)>,
}

impl Service {
    pub(super) fn new(cluster: &Cluster, keys: BTreeSet<String>, hold: Duration) -> Service {
        let serves = {
            let keys = keys.clone();
            move |member: &Member| address(member, &keys).is_some() && !is_drained(member)
        };
        let chosen = keys.iter().map(String::as_str).chain([MODE_KEY]);
        let group = cluster.indexed_group(SERVICE_PREFIX, chosen, hold, serves);

        let parsed = Mutex::new(parse(&group.load(), &keys));
        Service { keys, group, parsed }
    }

    pub(super) fn keys(&self) -> &BTreeSet<String> {
        &self.keys
    }

    pub(super) fn instances(&self) -> Instances {
        let list = self.group.load();

        let mut parsed = self.parsed.lock().unwrap_or_else(PoisonError::into_inner);
        if !parsed.0.is_same(&list) {
            *parsed = parse(&list, &self.keys);
        }
        Arc::clone(&parsed.1)
    }

    /// Returns the instances whose holds have yet to begin, each with that time.
    pub(super) fn upcoming(&self) -> Vec<(Instance, Instant)> {
        let holds = self.group.upcoming_holds().into_iter();
        holds.filter_map(|(member, from)| Some((instance(&member, address(&member, &self.keys)?), from))).collect()
    }
}

/// Returns the instances of a service that get requests while their member is listed.
pub(super) fn serving(member: &Member, service: &str) -> Vec<Instance> {
    let address = offers(member, Some(service)).find_map(|(_, offer)| match offer {
        Offer::Address(address) if !is_drained(member) => Some(address),
        _ => None,
    });
    Vec::from_iter(address.map(|address| instance(member, address)))
}

fn parse(list: &MemberList, keys: &BTreeSet<String>) -> (MemberList, Instances) {
    (list.clone(), list.iter().filter_map(|member| Some(instance(member, address(member, keys)?))).collect())
}

fn instance(member: &Member, address: Address) -> Instance {
    Instance { member: member.name().to_owned(), address, is_held: !member.is_live() }
}

fn address(member: &Member, keys: &BTreeSet<String>) -> Option<Address> {
    keys.iter().find_map(|key| parse_target(member.get(key)?).ok())
}
