//! What an agent stores of the services for its next run.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_driver::Address;

/// The instances of other members, by the name of their service.
pub type SavedServices = BTreeMap<String, Vec<SavedInstance>>;

/// What the next run needs to know.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Saved {
    /// The instances that got requests, or were about to be held.
    pub services: SavedServices,
    /// How long ago the agent last knew that the cluster had no other instances. `None` if it never did.
    pub complete_ago: Option<Duration>,
}

/// What the next run needs to know of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "history", derive(serde::Serialize, serde::Deserialize))]
pub struct SavedInstance {
    /// The member's name.
    pub member: String,
    /// The instance's id.
    #[cfg_attr(feature = "history", serde(default = "default_id"))]
    pub id: String,
    /// The number of the member's process, if it is known.
    #[cfg_attr(feature = "history", serde(skip_serializing_if = "Option::is_none"))]
    pub run: Option<u32>,
    /// Where the member gossips. It may be any text, so that no member can spoil the file by what it advertises.
    pub gossip: String,
    /// Where the service listens.
    #[cfg_attr(feature = "history", serde(with = "as_text"))]
    pub address: Address,
    /// How long ago the member was last live.
    pub age: Duration,
    /// The time until its hold begins.
    #[cfg_attr(feature = "history", serde(default, skip_serializing_if = "Duration::is_zero"))]
    pub held_in: Duration,
}

impl Saved {
    /// Accounts for time that has passed.
    pub fn add_age(&mut self, time: Duration) {
        self.complete_ago = self.complete_ago.map(|ago| ago.saturating_add(time));
        for instance in self.services.values_mut().flatten() {
            instance.add_age(time);
        }
    }

    /// Returns what stays equal while only time passes.
    #[must_use]
    pub fn ageless(mut self) -> Saved {
        self.complete_ago = self.complete_ago.filter(Duration::is_zero);
        self.add_age(Duration::MAX);
        self
    }
}

impl SavedInstance {
    pub(super) fn add_age(&mut self, time: Duration) {
        self.age = self.age.saturating_add(time);
        self.held_in = self.held_in.saturating_sub(time);
    }
}

#[cfg(feature = "history")]
fn default_id() -> String {
    crate::keys::DEFAULT_ID.to_owned()
}

/// `Address` has these implementations only with a feature that this crate does not need otherwise.
#[cfg(feature = "history")]
mod as_text {
    use serde::{Deserialize, Deserializer, Serializer, de};
    use tidings_driver::Address;

    pub(super) fn serialize<S: Serializer>(address: &Address, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(address)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Address, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}
