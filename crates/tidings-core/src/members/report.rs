//! A report about a node, independent of the dialect.

use core::time::Duration;

use crate::basics::id::{NodeId, Run};
use crate::basics::time::{Instant, LastSeen};
use crate::config::limits::HEARSAY_STEP;
use crate::members::precedence::Provenance;

/// What a sender says about one node's signs of life and versions, without key-values. Each dialect builds reports from
/// its own messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeReport<'a> {
    /// The node that this is about.
    pub(crate) id: &'a NodeId,
    /// The node's run number; `None` if unknown, as for an aiocluster node.
    pub(crate) run: Option<Run>,
    /// Whether the report is first-hand or relayed.
    pub(crate) provenance: Provenance,
    /// The message was written at this instant or later.
    pub(crate) written: Instant,
    /// The longest that the node can have been silent by then; `None` if the sender does not say.
    pub(crate) silence: Option<Duration>,
    /// The part of `silence` that the sender did not state, but that was added as a margin.
    pub(crate) allowance: Duration,
    /// Whether the sender declares the node live, so that probes decide its liveness rather than heartbeats.
    pub(crate) is_declared_live: bool,
    /// The highest heartbeat heard of.
    pub(crate) heartbeat: u64,
    /// The highest version heard of.
    pub(crate) max_version: u64,
    /// The version up to which the sender's copy has no holes.
    pub(crate) complete_version: u64,
    /// Tombstones at or below this version are gone from the sender's copy.
    pub(crate) last_gc_version: u64,
    /// The version up to which the node's key-values may be sent to unmarked peers; `None` if no bound is known.
    pub(crate) released_version: Option<u64>,
}

impl NodeReport<'_> {
    /// Returns whether the sender takes the node for live, and knows of a sign of life later than `seen`.
    pub(super) fn lived_after(&self, seen: LastSeen) -> bool {
        self.is_declared_live && self.silence.is_some_and(|silence| LastSeen::reported(self.written, silence) > seen)
    }

    /// Returns whether the node itself states a heartbeat so far below `known` that `known` must have been forged. Its
    /// message may be overtaken by a later, relayed heartbeat, but never by this much.
    pub(super) fn disproves(&self, known: u64) -> bool {
        matches!(self.provenance, Provenance::Own(_)) && known.saturating_sub(self.heartbeat) > HEARSAY_STEP
    }

    /// Returns the report about a run that returns, with the heartbeat that is remembered of it. A relay may carry
    /// none, and the run's old messages would then pass for new ones.
    pub(super) fn with_at_least(self, remembered: Option<u64>) -> Self {
        let remembered = remembered.filter(|heartbeat| !self.disproves(*heartbeat));
        NodeReport { heartbeat: self.heartbeat.max(remembered.unwrap_or(0)), ..self }
    }

    /// Returns whether a run that seemed to have ended with `heartbeat` may still be running. Relays in the tidings
    /// dialect carry no heartbeats, so their sign of life has to be later than `seen` instead.
    pub(super) fn is_news(&self, heartbeat: u64, seen: LastSeen) -> bool {
        self.heartbeat > heartbeat
            || self.disproves(heartbeat)
            || (self.provenance == Provenance::Relay && self.lived_after(seen))
    }
}
