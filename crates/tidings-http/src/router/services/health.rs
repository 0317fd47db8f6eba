//! The state of every instance of every service, for people and for metrics.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use tidings_driver::{Liveness, Member};

use super::catalogue::Catalogue;
use super::keys::{Offer, drain_reason, instance_offers, is_drained};
use super::service::Instance;

/// Reasons come from other members, so they are cut to this many characters.
pub(super) const MAX_REASON_CHARS: usize = 200;

/// The state of an instance. The order is that of lists: what needs attention comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    Failing,
    Dead,
    Held,
    Invalid,
    Drained,
    Serving,
    Left,
}

impl State {
    pub(super) const ALL: [State; 7] =
        [State::Serving, State::Failing, State::Drained, State::Dead, State::Held, State::Left, State::Invalid];

    /// The state of a member that is not held.
    fn of(member: &Member, offer: &Offer<'_>) -> State {
        match (offer, member.liveness) {
            (Offer::Invalid(_), _) => State::Invalid,
            (Offer::Left(_), _) | (_, Liveness::Left) => State::Left,
            // A drained host may be switched off, and its services stopped.
            _ if is_drained(member) => State::Drained,
            (Offer::Drained(..), _) => State::Drained,
            (_, Liveness::Dead) => State::Dead,
            (Offer::Failing(_), _) => State::Failing,
            (Offer::Address(_), _) => State::Serving,
        }
    }

    pub(super) fn name(self) -> &'static str {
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
    pub(super) fn is_counted(self) -> bool {
        !matches!(self, State::Left | State::Invalid)
    }
}

impl Serialize for State {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// One instance of a service.
#[derive(Debug, Serialize)]
pub(crate) struct InstanceHealth {
    pub(crate) member: String,
    /// Answers have it only on request.
    #[serde(skip)]
    pub(crate) id: String,
    pub(crate) state: State,
    /// `None` while the check fails, and for an invalid value.
    address: Option<String>,
    /// The reason of a drain, or else what is wrong with the check or the value.
    pub(crate) why: Option<String>,
    /// The state does not show this once the member has left.
    #[serde(skip)]
    pub(crate) is_drained: bool,
}

impl InstanceHealth {
    fn new(member: &Member, id: &str, offer: &Offer<'_>) -> InstanceHealth {
        let still_drained;
        let (address, why) = match offer {
            Offer::Address(address) => (Some(address), drain_reason(member)),
            Offer::Drained(address, "") => (address.as_ref(), drain_reason(member)),
            Offer::Failing(reason) => (None, drain_reason(member).or(Some(reason))),
            Offer::Drained(address, reason) => (address.as_ref(), Some(*reason)),
            Offer::Left(reason) => {
                still_drained = format!("still drained: {reason}");
                (None, Some(still_drained.trim_end_matches(": ")))
            }
            Offer::Invalid(reason) => (None, Some(*reason)),
        };
        InstanceHealth {
            member: member.name().to_owned(),
            id: id.to_owned(),
            state: State::of(member, offer),
            address: address.map(ToString::to_string),
            why: why.map(|reason| format!("{reason:.MAX_REASON_CHARS$}")),
            is_drained: is_drained(member) || matches!(offer, Offer::Drained(..) | Offer::Left(_)),
        }
    }
}

/// All instances of one service, in order of state, member and id.
#[derive(Debug)]
pub(crate) struct ServiceHealth {
    pub(crate) name: String,
    pub(crate) instances: Vec<InstanceHealth>,
}

impl ServiceHealth {
    pub(super) fn count(&self, state: State) -> usize {
        self.instances.iter().filter(|instance| instance.state == state).count()
    }

    pub(super) fn is_served_by(&self, member: &str) -> bool {
        self.instances.iter().any(|instance| instance.member == member && instance.state == State::Serving)
    }

    pub(crate) fn total(&self) -> usize {
        self.instances.iter().filter(|instance| instance.state.is_counted()).count()
    }
}

/// Reads all members, and returns their services in order of name: all, or `only` the one with this name in lower case.
pub(crate) fn survey(catalogue: &Catalogue, only: Option<&str>) -> Vec<ServiceHealth> {
    let mut services = BTreeMap::<String, Vec<InstanceHealth>>::new();
    let snapshot = catalogue.cluster().snapshot();

    for (name, instances) in catalogue.lists(|name| only.is_none_or(|only| only == name)) {
        for Instance { member, id, address, .. } in instances.iter().filter(|instance| instance.is_held).cloned() {
            let address = Some(address.to_string());
            let held = InstanceHealth { member, id, state: State::Held, address, why: None, is_drained: false };
            services.entry(name.clone()).or_default().push(held);
        }
    }
    for member in &snapshot.members {
        for ((name, id), offer) in instance_offers(member, only) {
            services.entry(name).or_default().push(InstanceHealth::new(member, id, &offer));
        }
    }

    let sorted = services.into_iter().map(|(name, mut instances)| {
        // The sort is stable, so an instance that is held keeps that state.
        instances.sort_by(|one, other| (&one.member, &one.id).cmp(&(&other.member, &other.id)));
        instances.dedup_by(|one, other| one.member == other.member && one.id == other.id);
        instances.sort_by_key(|instance| instance.state);
        ServiceHealth { name, instances }
    });
    sorted.collect()
}
