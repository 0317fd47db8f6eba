//! One agent's view of the cluster, read from its HTTP API.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

/// The answer to `GET /v1/state`.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct View {
    /// The agent's own name.
    #[serde(rename = "self")]
    pub(crate) name: String,
    /// The number of its last event.
    pub(crate) sequence: u64,
    pub(crate) members: Vec<Member>,
}

/// A member as the queried agent sees it.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) generation_id: u64,
    pub(crate) address: String,
    pub(crate) state: Liveness,
    pub(crate) software: Option<String>,
    pub(crate) max_version: u64,
    pub(crate) last_gc_version: u64,
    pub(crate) keys: BTreeMap<String, Held>,
}

/// A member's liveness, as the HTTP API names it.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Liveness {
    /// Live or suspect: not declared dead.
    #[serde(alias = "suspect")]
    Live,
    Dead,
    Left,
}

/// A key's value.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Held {
    pub(crate) value: String,
}

impl View {
    /// Returns the member `name`. Among several generations, prefers the live one, then the newest.
    pub(crate) fn member(&self, name: &str) -> Option<&Member> {
        let named = self.members.iter().filter(|member| member.name == name);
        named.max_by_key(|member| (member.state == Liveness::Live, member.generation_id))
    }

    /// Returns whether the view has the member `name` in this `state`.
    pub(crate) fn holds(&self, name: &str, state: Liveness) -> bool {
        self.member(name).is_some_and(|member| member.state == state)
    }

    /// Returns whether the view has `key` of member `name` set to `value`.
    pub(crate) fn reads(&self, name: &str, key: &str, value: &str) -> bool {
        self.member(name).and_then(|member| member.keys.get(key)).is_some_and(|held| held.value == value)
    }

    /// Returns the names of the members in this `state`.
    pub(crate) fn names(&self, state: Liveness) -> BTreeSet<&str> {
        let names: BTreeSet<&str> = self.members.iter().map(|member| member.name.as_str()).collect();
        names.into_iter().filter(|name| self.holds(name, state)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn view_parses_and_prefers_the_live_generation() {
        let view: View = serde_json::from_str(
            r#"{"cluster_id": "c", "self": "a", "sequence": 7, "members": [
                {"name": "a", "generation_id": 1, "address": "h:1", "state": "live", "phi": null, "heartbeat": 3,
                 "max_version": 1, "last_gc_version": 0, "keys": {"k": {"value": "v", "version": 1, "status": "set"}}},
                {"name": "b", "generation_id": 1, "address": "h:2", "state": "dead", "phi": 9.5, "heartbeat": 3,
                 "max_version": 0, "last_gc_version": 0, "keys": {}},
                {"name": "b", "generation_id": 2, "address": "h:2", "state": "live", "phi": 0.5, "heartbeat": 3,
                 "max_version": 0, "last_gc_version": 0, "keys": {}}]}"#,
        )
        .unwrap();
        assert_eq!(view.name, "a");
        assert!(view.reads("a", "k", "v") && !view.reads("a", "k", "w") && !view.reads("b", "k", "v"));
        assert_eq!(view.names(Liveness::Live), BTreeSet::from(["a", "b"]));
        assert!(view.names(Liveness::Dead).is_empty() && !view.holds("c", Liveness::Dead));
    }
}
