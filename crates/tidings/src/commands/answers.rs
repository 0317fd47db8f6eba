//! The parts of an agent's answers that the commands use.

use std::collections::BTreeMap;

use serde::Deserialize;

/// The response of `GET /v1/members` (`K` is a key count) or `GET /v1/state` (`K` holds the key-values).
#[derive(Debug, Deserialize)]
pub(crate) struct Members<K> {
    pub(crate) cluster_id: String,
    #[serde(rename = "self")]
    pub(crate) self_name: String,
    pub(crate) warnings: Vec<Warning>,
    /// Empty for older agents, which do not send this field.
    #[serde(default)]
    pub(crate) notices: Vec<Warning>,
    pub(crate) members: Vec<Member<K>>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Member<K> {
    pub(crate) name: String,
    pub(crate) generation_id: u64,
    pub(crate) address: String,
    pub(crate) state: String,
    /// Seconds since the member entered its current state.
    pub(crate) since: f64,
    /// The reason for the member's state, or a warning about a live member.
    pub(crate) why: Option<String>,
    /// Seconds for which the member has been short of processor time. Older agents omit this field.
    pub(crate) busy_for: Option<f64>,
    pub(crate) run: Option<String>,
    pub(crate) phi: Option<f64>,
    pub(crate) heartbeat: u64,
    pub(crate) max_version: u64,
    pub(crate) keys: K,
    /// The values of the keys that the `show` parameter requested.
    #[serde(default)]
    pub(crate) values: BTreeMap<String, String>,
}

/// A warning about the agent's view of the whole cluster.
#[derive(Debug, Deserialize)]
pub(crate) struct Warning {
    pub(crate) text: String,
    /// Seconds for which the condition has lasted.
    pub(crate) since: Option<f64>,
    pub(crate) advice: String,
}

/// One node's key-values.
pub(crate) type Keys = BTreeMap<String, Value>;

#[derive(Debug, Deserialize)]
pub(crate) struct Value {
    pub(crate) value: String,
    pub(crate) version: u64,
    pub(crate) status: String,
}
