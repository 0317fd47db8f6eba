//! Applies the keyword arguments of `group` and `changes`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use pyo3::prelude::*;
use tidings_tokio::{Changes, Group};

use crate::Cluster;
use crate::condition::Condition;

/// The fields of a `Selection` argument from Python.
#[derive(FromPyObject)]
pub(crate) struct Selection {
    keys: Option<Vec<String>>,
    key_prefix: Option<String>,
    ignore_other_keys: bool,
}

impl Selection {
    pub(crate) fn group(self, cluster: &Cluster, condition: Arc<Condition>, hold: Duration) -> Group {
        // Each option reads all members again. Only the last one needs to call Python.
        let is_complete = Arc::new(AtomicBool::new(false));
        let may_call = Arc::clone(&is_complete);
        let group = cluster.group(move |member| may_call.load(Ordering::SeqCst) && condition.matches(member));

        let group = self.keys.into_iter().fold(group, Group::keys);
        let group = self.key_prefix.into_iter().fold(group, Group::key_prefix);
        let group = if self.ignore_other_keys { group.ignore_other_keys() } else { group };

        is_complete.store(true, Ordering::SeqCst);
        group.hold(hold)
    }

    pub(crate) fn changes(self, cluster: &Cluster, condition: Arc<Condition>, hold: Duration) -> Changes {
        let changes = cluster.changes(move |member| !condition.has_failed() && condition.matches(member));

        let changes = self.keys.into_iter().fold(changes, Changes::keys);
        let changes = self.key_prefix.into_iter().fold(changes, Changes::key_prefix);
        let changes = if self.ignore_other_keys { changes.ignore_other_keys() } else { changes };
        changes.hold(hold)
    }
}
