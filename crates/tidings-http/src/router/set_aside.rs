//! The stored values that an agent does not use, as the API sees them.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_lite::future::Boxed;
use serde::{Deserialize, Serialize};

/// The agent's data directory, as `/v1/recovery` uses it.
pub trait Recovery: Send + Sync {
    /// Returns what is set aside. It does not block.
    fn list(&self) -> SetAside;

    /// Carries out the operator's decision, and returns what it has settled. Fails with the reason.
    fn decide(self: Arc<Self>, decision: Decision) -> Boxed<Result<SetAside, String>>;
}

/// What the agent has stored, and does not use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAside {
    /// Why the file of the shared keys cannot be read, or only in part.
    pub unreadable: Option<String>,
    /// The writes that can be restored.
    pub values: Vec<SetAsideValue>,
}

/// A stored write that does not apply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAsideValue {
    /// The key.
    pub key: String,
    /// The value, or `None` for a deletion.
    pub value: Option<String>,
    /// Whether it is a shared key, or one of the agent's own.
    pub shared: bool,
    /// The stamp of a shared key. For an own key, the time of the write in Unix milliseconds.
    pub stamp: u64,
    /// Why it does not apply, in a few words.
    pub why: String,
}

/// The body of `POST /v1/recovery`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "lowercase", deny_unknown_fields)]
pub enum Decision {
    /// Put values back.
    Restore {
        /// Their keys. `None` stands for all that would replace no later write.
        keys: Option<BTreeSet<String>>,
    },
    /// Give up the unreadable file, or else all values.
    Discard {},
}
