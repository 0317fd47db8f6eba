//! Shows a node's condition to its user and to its peers. No decision of the protocol reads it.

use core::time::Duration;

use crate::basics::id::hash::NodeHash;
use crate::basics::time::Instant;
use crate::wire::tidings::BusyMember;

use super::LocalHealth;

/// A node's condition at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Status<'a> {
    health: &'a LocalHealth,
    now: Instant,
}

impl<'a> Status<'a> {
    pub(super) fn new(health: &'a LocalHealth, now: Instant) -> Status<'a> {
        Status { health, now }
    }

    /// Returns since when this node has been short of processor time, if it is.
    pub(crate) fn busy_since(self) -> Option<Instant> {
        self.health.lateness.busy_since(self.now)
    }

    pub(crate) fn busy_for(self) -> Option<Duration> {
        self.busy_since().map(|since| self.now.saturating_duration_since(since))
    }

    pub(crate) fn throttled_since(self) -> Option<Instant> {
        self.health.congestion.throttled_since(self.now)
    }

    pub(crate) fn congested_since(self) -> Option<Instant> {
        self.health.congestion.congested_since(self.now)
    }

    /// Returns since when a member has been busy, if it has said so lately. Its hash is computed only if any member
    /// has.
    pub(crate) fn member_busy_since(self, member: impl FnOnce() -> NodeHash) -> Option<Instant> {
        if self.health.busy.has_any() { self.health.busy.since(self.now, member()) } else { None }
    }

    /// Returns the busy members among `max_count` reports from `first` on, for a message.
    pub(crate) fn busy_members(self, first: NodeHash, max_count: usize) -> impl Iterator<Item = BusyMember> {
        self.health.busy.spared(self.now, first, max_count)
    }
}
