//! Lets the agent store the shared keys, and report those that it has stored but cannot use.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_lite::future::Boxed;
use serde::{Deserialize, Serialize};
use tidings_services::internal::Warning;

// Each command has a line of its own, after one that ends in ", run:". `tidings status` then adds the flags that it needs.
const UNREADABLE_ADVICE: &str = "remove the cause, put a backup in the file's place, or start an agent that has the \
    keys; this one then recovers by itself. To go on without what the file held, run:\n\
    tidings shared recover --discard";
const FORMER_ID_ADVICE: &str = "to list them, run:\n\
    tidings shared recover\n\
    to carry them over, run:\n\
    tidings shared recover --restore\n\
    to drop them, run:\n\
    tidings shared recover --discard";
const OUTDATED_ADVICE: &str = "to list them, run:\n\
    tidings shared recover\n\
    add --restore KEY for each that should still be set. To drop the others, run:\n\
    tidings shared recover --discard";

/// The agent's disk, as the routes for shared keys use it.
pub trait SharedStore: Send + Sync {
    /// Returns once the disk has all writes so far, or with the reason why it has not.
    fn store(&self) -> Boxed<Result<(), String>>;

    /// Says why a map that is not open lacks stored keys, if it does.
    fn stale_obstacle(&self) -> Option<&'static str>;

    /// Returns whether the open map has left out stored keys that may still turn out to be its own.
    fn is_undecided(&self) -> bool;

    /// Returns what the disk has and the map lacks. It does not block.
    fn lost(&self) -> Arc<LostKeys>;

    /// Carries out the operator's decision, and returns what it has settled. Fails with the reason.
    fn recover(&self, decision: Decision) -> Boxed<Result<LostKeys, String>>;
}

/// The stored shared keys that the map lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostKeys {
    /// Why the file cannot be read, or only in part.
    pub unreadable: Option<String>,
    /// The values that can be restored.
    pub values: Vec<LostValue>,
}

/// A stored value that the map lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostValue {
    /// The key.
    pub key: String,
    /// The value.
    pub value: String,
    /// The stamp.
    pub stamp: u64,
    /// The cluster id under which it was stored. `None` if it was set aside because it may have been deleted.
    pub former_cluster_id: Option<String>,
}

/// The body of `POST /v1/shared-recovery`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "lowercase", deny_unknown_fields)]
pub enum Decision {
    /// Merge values into the map.
    Restore {
        /// Their keys. `None` stands for all.
        keys: Option<BTreeSet<String>>,
    },
    /// Give up the unreadable file, or else all values.
    Discard {},
}

impl LostKeys {
    /// Returns the notices. `is_held` says whether the map stays closed because of the loss.
    #[must_use]
    pub fn notices(&self, is_held: bool) -> Vec<Warning> {
        let lost = |cause: &str, advice| {
            Warning::new("shared-lost", format!("this agent refuses requests for shared keys: {cause}"), None, advice)
        };
        let set_aside = |text, advice| Warning::new("shared-set-aside", text, None, advice);
        if let Some(cause) = self.unreadable.as_ref().filter(|_| is_held) {
            return vec![lost(cause, UNREADABLE_ADVICE)];
        }

        let mut notices = Vec::new();
        let (former, outdated): (Vec<_>, Vec<_>) = self.values.iter().partition(|it| it.former_cluster_id.is_some());
        if !former.is_empty() {
            let ids = BTreeSet::from_iter(former.iter().filter_map(|it| it.former_cluster_id.as_deref()));
            let ids = Vec::from_iter(ids.iter().map(|id| format!("{id:?}"))).join(" and ");
            let text = format!("the map lacks {} from the former cluster_id {ids}", describe(&former));
            notices.push(if is_held { lost(&text, FORMER_ID_ADVICE) } else { set_aside(text, FORMER_ID_ADVICE) });
        }
        if !outdated.is_empty() {
            let values = describe(&outdated);
            let text = format!("this agent has set aside {values} that may have been deleted while it was away");
            notices.push(set_aside(text, OUTDATED_ADVICE));
        }
        notices
    }
}

fn describe(values: &[&LostValue]) -> String {
    match values {
        [only] => format!("the stored shared key {:?}", only.key),
        all => format!("{} stored shared keys", all.len()),
    }
}
