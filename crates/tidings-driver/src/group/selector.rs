//! The user's choice of members and keys, for a group or a stream of changes.

use std::sync::{Arc, Once};
use std::time::Duration;

use tidings_core::internal::changed_keys;
use tidings_core::{Member, RESERVED_PREFIX};
use tracing::{Span, warn};

use crate::node::stale::{Interest, covers};

/// A condition on members, with its options.
#[derive(Clone)]
pub(crate) struct Selector {
    pub(crate) condition: Arc<dyn Fn(&Member) -> bool + Send + Sync>,
    /// The keys whose changes count as updates. `None` means all, or none if other keys are ignored.
    pub(crate) chosen: Option<Interest>,
    /// The condition reads only the chosen keys.
    ignores_other_keys: bool,
    /// A group's lists keep only the chosen keys current.
    pub(crate) hides_other_keys: bool,
    /// How long an ended member may be held. Zero holds none.
    pub(crate) hold: Duration,
    warning: Arc<Once>,
}

impl Selector {
    pub(crate) fn new(condition: impl Fn(&Member) -> bool + Send + Sync + 'static) -> Selector {
        Selector {
            condition: Arc::new(condition),
            chosen: None,
            ignores_other_keys: false,
            hides_other_keys: false,
            hold: Duration::ZERO,
            warning: Arc::new(Once::new()),
        }
    }

    pub(crate) fn add_keys(&mut self, keys: impl IntoIterator<Item = impl Into<String>>) {
        self.chosen.get_or_insert_default().keys.extend(keys.into_iter().map(Into::into));
    }

    pub(crate) fn add_prefix(&mut self, prefix: String) {
        self.chosen.get_or_insert_default().prefixes.push(prefix);
    }

    pub(crate) fn ignore_other_keys(&mut self) {
        self.ignores_other_keys = true;
    }

    /// Warns once about `ignore_other_keys` without chosen keys. Options come in any order, so this runs at the first
    /// read, not when the option is set.
    #[inline]
    pub(crate) fn warn_if_keys_are_missing(&self, span: &Span) {
        const TEXT: &str = "ignore_other_keys without keys ignores every write, even a drain; choose the keys that the \
                            condition reads, or an empty list if it reads none";
        if self.ignores_other_keys && self.chosen.is_none() {
            self.warning.call_once(|| warn!(parent: span, "{TEXT}"));
        }
    }

    /// Returns the keys after whose change the condition must run again.
    pub(crate) fn interest(&self) -> Interest {
        let mut interest = self.chosen.clone().unwrap_or_default();
        if !self.ignores_other_keys {
            interest.prefixes.extend(Interest::all_keys().prefixes);
        }
        interest
    }

    /// Like [`interest`](Selector::interest), for a group, which may also show the keys that it ignores.
    pub(crate) fn interest_of_group(&self) -> Interest {
        Interest { follows_writers: self.ignores_other_keys && !self.hides_other_keys, ..self.interest() }
    }

    /// Returns whether a member's id or a chosen key differs between two of its states.
    pub(crate) fn is_updated(&self, old: &Member, new: &Member) -> bool {
        if old.id != new.id {
            return true;
        }
        if Arc::ptr_eq(&old.state, &new.state) {
            return false;
        }

        let changed = || changed_keys(&old.state, &new.state);
        let Some(Interest { keys, prefixes, .. }) = &self.chosen else {
            return !self.ignores_other_keys && changed().any(|key| is_under("", key));
        };
        keys.iter().any(|key| old.get(key) != new.get(key))
            || (!prefixes.is_empty() && changed().any(|key| prefixes.iter().any(|prefix| is_under(prefix, key))))
    }
}

/// Only a reserved prefix chooses reserved keys.
fn is_under(prefix: &str, key: &str) -> bool {
    covers(prefix, key) && key.starts_with(RESERVED_PREFIX) == prefix.starts_with(RESERVED_PREFIX)
}

/// Returns whether two states belong to the same process. Compares runs, because a move changes the id and a restart
/// may keep it. aiocluster nodes have no run, so their ids are compared.
pub(crate) fn is_same_process(old: &Member, new: &Member) -> bool {
    match (old.run, new.run) {
        (Some(old_run), Some(new_run)) => old_run == new_run,
        _ => old.id == new.id,
    }
}
