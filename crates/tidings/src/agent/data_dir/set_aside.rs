//! Why a stored write does not apply, and what the operator is told. `tidings recover` restores or discards all of them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use tidings_http::internal::SetAsideValue;
use tidings_services::internal::Warning;
use tidings_services::internal::keys::is_drain;

// Each command has a line of its own, after one that ends in ", run:". `tidings status` then adds the flags that it needs.
const ADVICE: &str = "to list all that is set aside, run:\n\
    tidings recover\n\
    to put it back, with KEY for single keys, run:\n\
    tidings recover --restore\n\
    to drop it, run:\n\
    tidings recover --discard";
const UNREADABLE_ADVICE: &str = "remove the cause, put a backup in the file's place, or start an agent that has the \
    keys; this one then recovers by itself. To go on without what the file held, run:\n\
    tidings recover --discard";

/// The files hold this as JSON.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "reason", rename_all = "kebab-case")]
pub(super) enum Reason {
    /// The cluster may have deleted the shared key while this agent was away.
    MayBeDeleted,
    /// The shared key was written before the agent had met its cluster, which has another value.
    WrittenAlone,
    FormerId {
        cluster_id: String,
    },
    FormerName {
        name: String,
    },
    /// `batch` keeps the shared keys of several moves apart.
    OtherCluster {
        batch: u64,
    },
    /// Another default directory has the write.
    OtherDirectory {
        path: String,
        name: String,
        cluster_id: String,
    },
}

/// A write that is set aside.
#[derive(Clone, Debug)]
pub(super) struct Aside {
    pub(super) key: String,
    pub(super) value: Option<String>,
    pub(super) is_shared: bool,
    pub(super) stamp: u64,
    pub(super) reason: Reason,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::MayBeDeleted => f.write_str("may have been deleted while this agent was away"),
            Reason::WrittenAlone => f.write_str("written before this agent met its cluster"),
            Reason::FormerId { cluster_id } => write!(f, "stored under the former cluster_id {cluster_id:?}"),
            Reason::FormerName { name } => write!(f, "stored under the former name {name:?}"),
            Reason::OtherCluster { .. } => f.write_str("stored in what seems to be another cluster"),
            Reason::OtherDirectory { path, name, cluster_id } => {
                write!(f, "stored by {name:?} of the cluster {cluster_id:?} in {path}")
            }
        }
    }
}

impl Aside {
    pub(super) fn listed(self) -> SetAsideValue {
        let Aside { key, value, is_shared, stamp, reason } = self;
        SetAsideValue { key, value, shared: is_shared, stamp, why: reason.to_string() }
    }
}

/// Returns a notice for each reason. `is_held` says whether the map stays closed for lack of these keys.
pub(super) fn notices(writes: &[Aside], is_held: bool) -> Vec<Warning> {
    let mut groups: BTreeMap<_, Vec<&Aside>> = BTreeMap::new();
    for write in writes {
        groups.entry((write.is_shared, &write.reason)).or_default().push(write);
    }

    let notice = |((is_shared, reason), writes): ((bool, &Reason), Vec<&Aside>)| {
        let code = match (is_shared, reason) {
            (true, Reason::FormerId { .. } | Reason::OtherDirectory { .. }) if is_held => "shared-lost",
            (true, Reason::OtherCluster { .. }) => "shared-foreign",
            (true, _) => "shared-set-aside",
            (false, Reason::OtherDirectory { .. }) => "keys-left-behind",
            (false, _) => "keys-set-aside",
        };
        let verb =
            if code == "shared-lost" { "refuses requests for shared keys, since it lacks" } else { "has set aside" };
        Warning::new(code, format!("this agent {verb} {}: {reason}", describe(&writes, is_shared)), None, ADVICE)
    };
    groups.into_iter().map(notice).collect()
}

/// Returns the notice of a map that stays closed because its file cannot be read.
pub(super) fn unreadable_notice(cause: &str) -> Warning {
    Warning::new(
        "shared-lost",
        format!("this agent refuses requests for shared keys: {cause}"),
        None,
        UNREADABLE_ADVICE,
    )
}

fn describe(writes: &[&Aside], is_shared: bool) -> String {
    let kind = if is_shared { "shared key" } else { "key" };
    let keys = match writes {
        [only] => format!("the {kind} {:?}", only.key),
        all => format!("{} {kind}s", all.len()),
    };
    let drains = |it: &&Aside| !is_shared && it.value.as_ref().is_some_and(|value| is_drain(&it.key, value));
    if writes.iter().any(drains) { format!("{keys}, with a drain") } else { keys }
}
