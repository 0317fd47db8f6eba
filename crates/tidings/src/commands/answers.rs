//! The parts of an agent's answers that the commands use.

use std::collections::BTreeMap;

use serde::Deserialize;

/// `GET /v1/members` (`K` is a number) and `GET /v1/state` (`K` are key-values).
#[derive(Debug, Deserialize)]
pub(crate) struct Members<K> {
    pub(crate) cluster_id: String,
    #[serde(rename = "self")]
    pub(crate) self_name: String,
    pub(crate) warnings: Vec<Warning>,
    /// Agents of the first version have none.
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
    /// How long it has been in this state, in seconds.
    pub(crate) since: f64,
    /// Why it is in its state, or what else is wrong with it.
    pub(crate) why: Option<String>,
    /// How long it has been short of processor time, in seconds. Older agents do not say.
    pub(crate) busy_for: Option<f64>,
    pub(crate) run: Option<String>,
    pub(crate) phi: Option<f64>,
    pub(crate) heartbeat: u64,
    pub(crate) max_version: u64,
    pub(crate) keys: K,
    /// Those that were asked for by `show`.
    #[serde(default)]
    pub(crate) values: BTreeMap<String, String>,
}

/// What is wrong with the agent's view as a whole.
#[derive(Debug, Deserialize)]
pub(crate) struct Warning {
    pub(crate) text: String,
    /// How long it has been in this state, in seconds.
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
