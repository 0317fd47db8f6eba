//! A report about a node, independent of the dialect.
//!
//! Each dialect builds reports from its messages, and `hear.rs` applies them. A report is an unchecked claim: whoever
//! reads it decides by its `provenance` how much to believe. Reports are neither sent nor recorded, so their layout is free
//! to change.

use core::time::Duration;

use crate::basics::id::{NodeId, Run};
use crate::basics::time::{Instant, LastSeen};
use crate::config::limits::SECOND_HAND_STEP;
use crate::members::precedence::Provenance;

/// What a sender says about one node, without its key-values.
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
    /// The longest that the node can have been silent by then; `None` if the sender does not say. When in doubt, choose
    /// an earlier `written` and a longer `silence`: a sign of life that is dated too late can revive a dead node.
    pub(crate) silence: Option<Duration>,
    /// The part of `silence` that the sender did not state, but that was added as a margin.
    pub(crate) allowance: Duration,
    /// Whether the sender declares the node live, so that probes decide its liveness rather than heartbeats.
    pub(crate) is_declared_live: bool,
    /// The highest heartbeat heard of; 0 in a relay of the tidings dialect, which carries none.
    pub(crate) heartbeat: u64,

    pub(crate) versions: ReportedVersions,
}

/// How far the node has written, and how much of that the sender holds. The default claims nothing.
///
/// Do not assume an order among them. During a reset, for example, `last_gc` is ahead of `complete`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReportedVersions {
    /// The highest version that the sender has heard of. It shows the reader whether its own copy is behind.
    pub(crate) max: u64,
    /// The version up to which the sender's copy has no holes. The owner counts its writes as confirmed up to here, so
    /// this must never be too high.
    pub(crate) complete: u64,
    /// Tombstones at or below this version are gone from the sender's copy.
    pub(crate) last_gc: u64,
    /// The version up to which the key-values may be sent to unmarked peers; `None` if no bound is known. Only
    /// aiocluster's dialect has it.
    pub(crate) released: Option<u64>,
}

impl ReportedVersions {
    /// The versions of a sender that holds everything up to `max`.
    pub(crate) fn complete_to(max: u64, last_gc: u64) -> ReportedVersions {
        ReportedVersions { max, complete: max, last_gc, released: None }
    }
}

impl NodeReport<'_> {
    /// Returns the node's last sign of life, dated as early as it can have been; `None` if the sender does not say.
    pub(super) fn last_seen(&self) -> Option<LastSeen> {
        self.silence.map(|silence| LastSeen::reported(self.written, silence))
    }

    /// Returns whether the sender takes the node for live, and knows of a sign of life later than `seen`.
    pub(super) fn lived_after(&self, seen: LastSeen) -> bool {
        self.is_declared_live && self.last_seen().is_some_and(|reported| reported > seen)
    }

    /// Returns whether the node itself states a heartbeat so far below `known` that `known` must have been forged. Its
    /// message may be overtaken by a later, relayed heartbeat, but never by this much.
    pub(super) fn disproves(&self, known: u64) -> bool {
        matches!(self.provenance, Provenance::Own(_)) && known.saturating_sub(self.heartbeat) > SECOND_HAND_STEP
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
