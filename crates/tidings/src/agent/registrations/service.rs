//! Derives what the agent publishes about one service from what was written. Reads no clock and does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use tidings_services::internal::keys::{
    ALL_IDS, DEFAULT_ID, FAILING_PREFIX, List, Listed, MAX_INSTANCES, Role, classify, list_key, parse_target, plain_key,
};

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Value {
    pub(super) text: String,
    pub(super) expires: Option<Instant>,
}

/// Which of the derived keys the node's limits leave room for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Room {
    Both,
    PlainKey,
    Neither,
}

/// The keys of one service.
#[derive(Clone, Debug, Default)]
pub(super) struct Service {
    pub(super) written: BTreeMap<String, Value>,
    pub(super) published: BTreeMap<String, Value>,
}

impl Service {
    pub(super) fn roles(&self) -> impl Iterator<Item = (&str, Role<'_>)> {
        self.written.keys().filter_map(|key| Some((&**key, classify(key)?.1)))
    }

    /// Returns whether there is more to say than the plain key can.
    pub(super) fn needs_list(&self) -> bool {
        self.roles().any(|(_, role)| !is_default(role) && role != Role::List)
    }

    /// Returns the keys to publish from now on.
    pub(super) fn derive(&self, name: &str, room: Room) -> BTreeMap<String, Value> {
        let mut keys = self.written.clone();
        if !self.needs_list() {
            return keys;
        }

        let list = self.list();
        let lasting = |text| Value { text, expires: None };
        keys.remove(&list_key(name));
        if room == Room::Both && list.0.len() <= MAX_INSTANCES {
            keys.insert(list_key(name), lasting(list.to_string()));
        }
        if matches!(list.0.get(DEFAULT_ID), Some(Listed::Serving(_))) {
            return keys;
        }

        let serving = list.0.values().filter_map(|listed| match listed {
            Listed::Serving(address) if room != Room::Neither => Some(lasting(address.to_string())),
            _ => None,
        });
        for key in self.plain_keys(name) {
            // The readers of this key keep their instance for as long as it serves.
            match serving.clone().min_by_key(|address| self.published.get(&key) != Some(address)) {
                Some(address) => keys.insert(key, address),
                None => keys.remove(&key),
            };
        }
        keys
    }

    /// Returns the user's spellings of the plain key, or else the one in lower case.
    fn plain_keys(&self, name: &str) -> BTreeSet<String> {
        let defaults = self.roles().filter(|(_, role)| is_default(*role));
        let keys: BTreeSet<_> = defaults.map(|(key, _)| key.trim_start_matches(FAILING_PREFIX).to_owned()).collect();
        if keys.is_empty() { [plain_key(name)].into() } else { keys }
    }

    fn list(&self) -> List<'_> {
        let mut list = BTreeMap::new();
        let mut drained = BTreeSet::new();
        for (key, role) in self.roles() {
            match role {
                // Of two spellings, the first that has an address counts.
                Role::Address(id) | Role::Failing(id) if matches!(list.get(id), Some(Listed::Serving(_))) => {}
                Role::Address(id) => {
                    list.insert(id, parse_target(&self.written[key].text).map_or(Listed::Invalid, Listed::Serving));
                }
                Role::Failing(id) => _ = list.insert(id, Listed::Failing),
                Role::Drain(id) => _ = drained.insert(id),
                Role::List => {}
            }
        }

        for (_, listed) in list.iter_mut().filter(|(id, _)| drained.contains(*id) || drained.contains(ALL_IDS)) {
            *listed = Listed::Drained(if let Listed::Serving(address) = listed { Some(address.clone()) } else { None });
        }
        // A drain without a registration would otherwise surprise whoever registers next.
        for id in drained {
            if list.is_empty() || (id != ALL_IDS && list.len() < MAX_INSTANCES) {
                list.entry(id).or_insert(Listed::Left);
            }
        }
        List(list)
    }
}

fn is_default(role: Role<'_>) -> bool {
    matches!(role, Role::Address(DEFAULT_ID) | Role::Failing(DEFAULT_ID))
}
