//! The state of every instance of every service, for people and for metrics.

use std::collections::{BTreeMap, BTreeSet};

use tidings_driver::internal::lacking_first_keys;
use tidings_driver::{Liveness, Member, Snapshot};

use super::Catalogue;
use super::service::Instance;
use crate::keys::offers::Claim;
use crate::keys::{drain_reason, is_drained};

/// Reasons come from other members, so they are cut to this many characters.
pub const MAX_REASON_CHARS: usize = 200;

/// The state of an instance. The order is that of lists: what needs attention comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// Its check fails.
    Failing,
    /// Its member is dead.
    Dead,
    /// Its member has ended, but it still gets requests.
    Held,
    /// Its name or address cannot be used.
    Invalid,
    /// It, its service or its host is drained.
    Drained,
    /// It gets requests.
    Serving,
    /// Its member has left, or only its drain remains.
    Left,
}

impl State {
    /// All states.
    pub const ALL: [State; 7] =
        [State::Serving, State::Failing, State::Drained, State::Dead, State::Held, State::Left, State::Invalid];

    /// The state of a member that is not held.
    fn of(member: &Member, offer: &Claim<'_>) -> State {
        match (offer, member.liveness) {
            (Claim::Invalid(_), _) => State::Invalid,
            (Claim::Left(_), _) | (_, Liveness::Left) => State::Left,
            // A drained host may be switched off, and its services stopped.
            _ if is_drained(member) => State::Drained,
            (Claim::Drained(..), _) => State::Drained,
            (_, Liveness::Dead) => State::Dead,
            (Claim::Failing(_), _) => State::Failing,
            (Claim::Address(_), _) => State::Serving,
        }
    }

    /// Returns its name in JSON and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            State::Serving => "serving",
            State::Failing => "failing",
            State::Drained => "drained",
            State::Dead => "dead",
            State::Held => "held",
            State::Left => "left",
            State::Invalid => "invalid",
        }
    }

    /// Whether such an instance is part of the "3" in "1 of 3". Each deploy under new names leaves members behind.
    pub fn is_counted(self) -> bool {
        !matches!(self, State::Left | State::Invalid)
    }
}

/// One instance of a service.
#[derive(Debug)]
pub struct InstanceHealth {
    /// The member's name.
    pub member: String,
    /// The instance's id.
    pub id: String,
    /// Whether it serves, or why not.
    pub state: State,
    /// `None` while the check fails, and for an invalid value.
    pub address: Option<String>,
    /// The reason of a drain or a hold, or else what is wrong with the check or the value.
    pub why: Option<String>,
    /// The state does not show this once the member has left.
    pub is_drained: bool,
    /// Whether only its drain is left.
    pub is_unregistered: bool,
}

impl InstanceHealth {
    fn held(instance: &Instance, snapshot: &Snapshot) -> InstanceHealth {
        InstanceHealth {
            member: instance.member.clone(),
            id: instance.id.clone(),
            state: State::Held,
            address: Some(instance.address.to_string()),
            why: Some(why_held(snapshot.member(&instance.member)).to_owned()),
            is_drained: false,
            is_unregistered: false,
        }
    }

    fn new(member: &Member, id: &str, offer: &Claim<'_>) -> InstanceHealth {
        let still_drained;
        let (address, why) = match offer {
            Claim::Address(address) => (Some(address), drain_reason(member)),
            Claim::Drained(address, "") => (address.as_ref(), drain_reason(member)),
            Claim::Failing(reason) => (None, drain_reason(member).or(Some(reason))),
            Claim::Drained(address, reason) => (address.as_ref(), Some(*reason)),
            Claim::Left(reason) => {
                still_drained = format!("still drained: {reason}");
                (None, Some(still_drained.trim_end_matches(": ")))
            }
            Claim::Invalid(reason) => (None, Some(*reason)),
        };
        InstanceHealth {
            member: member.name().to_owned(),
            id: id.to_owned(),
            state: State::of(member, offer),
            address: address.map(ToString::to_string),
            why: why.map(|reason| format!("{reason:.MAX_REASON_CHARS$}")),
            is_drained: is_drained(member) || matches!(offer, Claim::Drained(..) | Claim::Left(_)),
            is_unregistered: matches!(offer, Claim::Left(_)),
        }
    }
}

/// All instances of one service, in order of state, member and id.
#[derive(Debug)]
pub struct ServiceHealth {
    /// In lower case.
    pub name: String,
    /// Also those that do not count.
    pub instances: Vec<InstanceHealth>,
}

impl ServiceHealth {
    fn sorted(name: String, mut instances: Vec<InstanceHealth>) -> ServiceHealth {
        // The sort is stable, so an instance that is held keeps that state.
        instances.sort_by(|one, other| (&one.member, &one.id).cmp(&(&other.member, &other.id)));
        instances.dedup_by(|one, other| one.member == other.member && one.id == other.id);
        instances.sort_by_key(|instance| instance.state);
        ServiceHealth { name, instances }
    }

    /// Counts the instances in one state.
    pub fn count(&self, state: State) -> usize {
        self.instances.iter().filter(|instance| instance.state == state).count()
    }

    /// Returns whether a member has an instance that serves.
    pub fn is_served_by(&self, member: &str) -> bool {
        self.instances.iter().any(|instance| instance.member == member && instance.state == State::Serving)
    }

    /// Returns the number of instances that [count](State::is_counted).
    pub fn total(&self) -> usize {
        self.instances.iter().filter(|instance| instance.state.is_counted()).count()
    }
}

/// Reads all members, and returns their services in order of name: all, or `only` the one with this name in lower case.
pub fn survey(catalogue: &Catalogue, only: Option<&str>) -> Vec<ServiceHealth> {
    let snapshot = catalogue.cluster().snapshot();
    let mut services = survey_of(&snapshot, catalogue, only);
    if !catalogue.shared.hold.is_zero() {
        anticipate_holds(&mut services, &snapshot, catalogue, only);
    }
    services
}

/// A service's group begins to hold its instances a moment after their members have ended or restarted. Until then it
/// still lists them, so the service must not seem to have none: `tidings follow` would pass that on to a proxy.
fn anticipate_holds(services: &mut Vec<ServiceHealth>, snapshot: &Snapshot, catalogue: &Catalogue, only: Option<&str>) {
    let served = services.iter().filter(|service| service.count(State::Serving) + service.count(State::Held) > 0);
    let served = BTreeSet::from_iter(served.map(|service| &*service.name));
    let mut lists = catalogue.lists(|name| only.is_none_or(|only| only == name) && !served.contains(name));
    lists.retain(|_, listed| !listed.is_empty());
    let restarted = if lists.is_empty() { return } else { lacking_first_keys(catalogue.cluster()) };

    for (name, listed) in lists {
        let position = services.binary_search_by(|service| service.name.cmp(&name));
        let mut instances = position.map_or_else(|_| Vec::new(), |position| services.remove(position).instances);
        for instance in listed.iter() {
            let known = instances.iter().position(|it| it.member == instance.member && it.id == instance.id);
            let held = InstanceHealth::held(instance, snapshot);
            match known.map(|known| &mut instances[known]) {
                Some(it) if matches!(it.state, State::Dead | State::Left) && it.address.is_some() && !it.is_drained => {
                    *it = held;
                }
                None if restarted.contains(&instance.member) => instances.push(held),
                _ => {}
            }
        }
        if !instances.is_empty() {
            services.insert(position.unwrap_or_else(|position| position), ServiceHealth::sorted(name, instances));
        }
    }
}

pub(crate) fn survey_of(snapshot: &Snapshot, catalogue: &Catalogue, only: Option<&str>) -> Vec<ServiceHealth> {
    let mut services = BTreeMap::<String, Vec<InstanceHealth>>::new();

    for (name, instances) in catalogue.lists(|name| only.is_none_or(|only| only == name)) {
        for instance in instances.iter().filter(|instance| instance.is_held) {
            services.entry(name.clone()).or_default().push(InstanceHealth::held(instance, snapshot));
        }
    }
    for member in &snapshot.members {
        for ((name, id), offer) in catalogue.shared.locality.offers(member, only) {
            services.entry(name).or_default().push(InstanceHealth::new(member, id, &offer));
        }
    }

    services.into_iter().map(|(name, instances)| ServiceHealth::sorted(name, instances)).collect()
}

fn why_held(member: Option<&Member>) -> &'static str {
    match member.map(|member| member.liveness) {
        Some(Liveness::Dead) => "its member is dead",
        Some(Liveness::Left) => "its member has left",
        Some(Liveness::Live | Liveness::Suspect) => "its member is back, but has not offered it again",
        None => "its member is not listed",
    }
}
