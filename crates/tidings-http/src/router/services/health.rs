//! The state of every instance of every service, for people and for metrics.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use tidings_tokio::{Liveness, Member};

use super::catalogue::Catalogue;
use super::keys::{Offer, is_drained, offers, service_name};

/// Reasons come from other members, so they are cut to this many characters.
const MAX_REASON_CHARS: usize = 200;

/// The state of an instance. The order is that of lists: what needs attention comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum State {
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
            (_, Liveness::Left) => State::Left,
            // A drained host may be switched off, and its services stopped.
            _ if is_drained(member) => State::Drained,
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

/// One member's part in a service.
#[derive(Debug, Serialize)]
pub(super) struct InstanceHealth {
    pub(super) member: String,
    pub(super) state: State,
    /// `None` while the check fails, and for an invalid value.
    address: Option<String>,
    /// What is wrong with the check or the value.
    why: Option<String>,
}

impl InstanceHealth {
    fn new(member: &Member, offer: &Offer<'_>) -> InstanceHealth {
        let (address, why) = match offer {
            Offer::Address(address) => (Some(address.to_string()), None),
            Offer::Failing(reason) => (None, Some(format!("{reason:.MAX_REASON_CHARS$}"))),
            Offer::Invalid(reason) => (None, Some((*reason).to_owned())),
        };
        InstanceHealth { member: member.name().to_owned(), state: State::of(member, offer), address, why }
    }
}

/// All instances of one service, in order of state and then of name.
#[derive(Debug)]
pub(super) struct ServiceHealth {
    pub(super) name: String,
    pub(super) instances: Vec<InstanceHealth>,
}

impl ServiceHealth {
    pub(super) fn count(&self, state: State) -> usize {
        self.instances.iter().filter(|instance| instance.state == state).count()
    }

    pub(super) fn total(&self) -> usize {
        self.instances.iter().filter(|instance| instance.state.is_counted()).count()
    }
}

/// Reads all members, and returns their services in order of name: all, or `only` the one with this name in lower case.
pub(super) fn survey(catalogue: &Catalogue, only: Option<&str>) -> Vec<ServiceHealth> {
    let mut services = BTreeMap::<String, BTreeMap<String, InstanceHealth>>::new();

    for member in &catalogue.cluster().snapshot().members {
        for (key, offer) in offers(member, only) {
            let instances = services.entry(service_name(key)).or_default();
            // Of two spellings at one member, the first that has an address counts, as in the group.
            if instances.get(member.name()).is_none_or(|known| known.address.is_none()) {
                instances.insert(member.name().to_owned(), InstanceHealth::new(member, &offer));
            }
        }
    }

    for (name, instances) in catalogue.lists(|name| only.is_none_or(|only| only == name)) {
        for held in instances.iter().filter(|instance| instance.is_held) {
            let address = Some(held.address.to_string());
            let health = InstanceHealth { member: held.member.clone(), state: State::Held, address, why: None };
            services.entry(name.clone()).or_default().insert(held.member.clone(), health);
        }
    }

    let sorted = services.into_iter().map(|(name, instances)| {
        let mut instances = Vec::from_iter(instances.into_values());
        instances.sort_by_key(|instance| instance.state);
        ServiceHealth { name, instances }
    });
    sorted.collect()
}
