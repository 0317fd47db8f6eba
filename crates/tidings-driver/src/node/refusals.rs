//! Remembers the nodes that are kept out because their name belongs to another certificate.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tidings_core::NodeId;

use crate::node::Shared;

/// How long after the last refusal the refused nodes are taken to have given up.
const QUIET: Duration = Duration::from_mins(2);
/// The core reports each name once an hour, for as long as it is refused.
const REPORT_INTERVAL: Duration = Duration::from_hours(1).saturating_add(QUIET);
const MAX_NAMES: usize = 16;

/// A name that two certificates have used.
#[derive(Clone, Debug)]
pub struct RefusedName {
    /// The node whose certificate used it first. It may have left.
    pub owner: NodeId,
    /// The node that is kept out.
    pub refused: NodeId,
    /// When that was first reported.
    pub since: Instant,
    reported: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    names: Vec<RefusedName>,
    /// The core's count of refusals, and when it last grew.
    counted: Option<(u64, Instant)>,
}

impl Refusals {
    /// Handles the event `NameRefused`.
    pub(super) fn note(&self, now: Instant, owner: &NodeId, refused: &NodeId) {
        let names = &mut self.0.lock().unwrap_or_else(PoisonError::into_inner).names;
        let earlier = names.extract_if(.., |it| it.owner.name() == owner.name()).next();
        if names.len() < MAX_NAMES {
            let since = earlier.map_or(now, |earlier| earlier.since);
            names.push(RefusedName { owner: owner.clone(), refused: refused.clone(), since, reported: now });
        }
    }
}

impl Shared {
    /// Returns the names under which nodes are still being refused.
    pub(crate) fn refused_names(&self) -> Vec<RefusedName> {
        let state = self.refusals.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_recent = state.counted.is_some_and(|(_, grew)| self.clock.system_now() < grew + QUIET);
        if is_recent { state.names.clone() } else { Vec::new() }
    }

    /// Drops the refusals that are over, and notes whether others go on.
    pub(crate) fn check_refusals(&self) {
        let now = self.clock.system_now();
        let mut state = self.refusals.0.lock().unwrap_or_else(PoisonError::into_inner);
        if state.names.is_empty() {
            return;
        }

        let count = self.read(|node, time| {
            state.names.retain(|it| {
                let has_joined = node
                    .member(time, it.owner.name())
                    .is_some_and(|member| member.id.tls_name() != it.owner.tls_name());
                !has_joined && now < it.reported + REPORT_INTERVAL
            });
            node.stats().names_refused
        });
        state.counted.take_if(|(counted, _)| *counted != count);
        state.counted.get_or_insert((count, now));
    }
}
