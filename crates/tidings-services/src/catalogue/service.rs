//! The instances of one service that get requests.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tidings_driver::core::Instant;
use tidings_driver::{Address, Group, Member, MemberList};

use crate::erased::Cluster;
use crate::keys::offers::{Offer, instance_offers};
use crate::keys::{MODE_KEY, SERVICE_PREFIX, is_drained, list_key, parse_target};

/// An instance that serves, or is held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// The member's name.
    pub member: String,
    /// Tells it from the member's other instances of the service.
    pub id: String,
    /// Where the service listens. The port is not 0.
    pub address: Address,
    /// Whether the member has ended, and is listed only because the service holds it.
    pub is_held: bool,
}

/// The instances of a service at one moment, in order of their members' names.
pub type Instances = Arc<[Instance]>;

/// The group of a service.
pub(crate) struct Service {
    /// In lower case.
    name: String,
    /// The spellings of its key, of which there is usually one.
    keys: BTreeSet<String>,
    group: Group,
    /// The last list that was asked for, and its parsed addresses.
    parsed: Mutex<(MemberList, Instances)>,
}

impl Service {
    pub(crate) fn new(cluster: &Cluster, name: String, keys: BTreeSet<String>, hold: Duration) -> Service {
        let serves = {
            let keys = keys.clone();
            move |member: &Member| {
                keys.iter().filter_map(|key| member.get(key)).any(|value| parse_target(value).is_ok())
                    && !is_drained(member)
            }
        };
        let list = list_key(&name);
        let chosen = keys.iter().map(String::as_str).chain([MODE_KEY, &list]);
        let group = cluster.indexed_group(SERVICE_PREFIX, chosen, hold, serves);

        let parsed = Mutex::new(parse(&group.load(), &name));
        Service { name, keys, group, parsed }
    }

    pub(crate) fn keys(&self) -> &BTreeSet<String> {
        &self.keys
    }

    pub(crate) fn instances(&self) -> Instances {
        let list = self.group.load();

        let mut parsed = self.parsed.lock().unwrap_or_else(PoisonError::into_inner);
        if !parsed.0.is_same(&list) {
            *parsed = parse(&list, &self.name);
        }
        Arc::clone(&parsed.1)
    }

    /// Returns the instances whose holds have yet to begin, each with that time.
    pub(crate) fn upcoming(&self) -> Vec<(Instance, Instant)> {
        let holds = self.group.upcoming_holds().into_iter();
        holds.flat_map(|(member, from)| serving(&member, &self.name).into_iter().map(move |it| (it, from))).collect()
    }
}

/// Returns the instances of a service that get requests while their member is listed.
pub(crate) fn serving(member: &Member, service: &str) -> Vec<Instance> {
    let instance = |((_, id), offer): ((String, &str), Offer<'_>)| match offer {
        Offer::Address(address) if !is_drained(member) => {
            Some(Instance { member: member.name().to_owned(), id: id.to_owned(), address, is_held: !member.is_live() })
        }
        _ => None,
    };
    instance_offers(member, Some(service)).into_iter().filter_map(instance).collect()
}

fn parse(list: &MemberList, service: &str) -> (MemberList, Instances) {
    (list.clone(), list.iter().flat_map(|member| serving(member, service)).collect())
}
