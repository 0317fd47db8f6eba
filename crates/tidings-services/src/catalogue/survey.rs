//! The state of every instance of every service, for people and for metrics.

use std::collections::BTreeMap;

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
    survey_of(&catalogue.cluster().snapshot(), catalogue, only)
}

pub(crate) fn survey_of(snapshot: &Snapshot, catalogue: &Catalogue, only: Option<&str>) -> Vec<ServiceHealth> {
    let mut services = BTreeMap::<String, Vec<InstanceHealth>>::new();

    for (name, instances) in catalogue.lists(|name| only.is_none_or(|only| only == name)) {
        for Instance { member, id, address, .. } in instances.iter().filter(|instance| instance.is_held).cloned() {
            let address = Some(address.to_string());
            let why = Some(why_held(snapshot.member(&member)).to_owned());
            let held = InstanceHealth {
                member,
                id,
                state: State::Held,
                address,
                why,
                is_drained: false,
                is_unregistered: false,
            };
            services.entry(name.clone()).or_default().push(held);
        }
    }
    for member in &snapshot.members {
        for ((name, id), offer) in catalogue.shared.locality.offers(member, only) {
            services.entry(name).or_default().push(InstanceHealth::new(member, id, &offer));
        }
    }

    let mut sorted = Vec::new();
    for (name, mut instances) in services {
        // The sort is stable, so an instance that is held keeps that state.
        instances.sort_by(|one, other| (&one.member, &one.id).cmp(&(&other.member, &other.id)));
        instances.dedup_by(|one, other| one.member == other.member && one.id == other.id);
        instances.sort_by_key(|instance| instance.state);
        sorted.push(ServiceHealth { name, instances });
    }
    sorted
}

fn why_held(member: Option<&Member>) -> &'static str {
    match member.map(|member| member.liveness) {
        Some(Liveness::Dead) => "its member is dead",
        Some(Liveness::Left) => "its member has left",
        Some(Liveness::Live | Liveness::Suspect) => "its member is back, but has not offered it again",
        None => "its member is not listed",
    }
}
