//! Adds up the failed probes of one member.
//!
//! SWIM suspects a member after one ping and a few indirect ones. On a lossy network, that accuses live members. So
//! this node keeps probing, and each failure is worth less the more of its exchanges fail anyway. An accusation needs
//! enough evidence, from enough nodes and at enough different times.

use alloc::collections::BTreeSet;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::config::Config;
use crate::suspicion::evidence::Grounds;
use crate::wire::tidings::NodeHash;

use super::constants::{
    BATCH, MAX_BATCHES, MAX_HELPERS, MAX_PROBES_PER_BATCH, MAX_REFUSAL_WAIT, MIN_PATHS, MIN_SLOTS, SLOWDOWN,
};
use super::probing::DueProbe;

/// The evidence against a member that does not answer.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct ProbeSeries {
    /// Whether the first unanswered exchange was counted as packet loss.
    began_with_loss: bool,
    /// When that exchange was sent. Earlier failures do not count.
    start: Instant,
    /// When the last failed probe was sent.
    failed_at: Instant,
    evidence: f64,
    /// The number of failed probes, for the log.
    failures: u16,
    /// The nodes whose probes have failed. The default hash stands for this node.
    paths: BTreeSet<NodeHash>,
    /// The time slots in which any node's probes failed, as a bit set.
    slots: u64,
    /// The time slots in which this node's own probes failed, as a bit set.
    own_slots: u64,
    /// When this node sent the last of its own probes that failed.
    own_failed_at: Instant,
    /// The number of batches that have begun, and the probes that are left in the last one.
    batches: u32,
    probes_left: u32,
    /// The members that were asked to probe.
    helpers: BTreeSet<NodeHash>,
    /// Whether the member cannot be dialled, and is probed because it has stopped calling.
    is_overdue_caller: bool,
}

/// What can happen while a member is probed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// A probe is sent, as one of so many in its batch.
    Probed { per_batch: u32 },
    /// This member is asked to probe.
    Asked(NodeHash),
    /// A probe has failed. `relay` is the node that sent it, unless this node did.
    Failed { sent: Instant, relay: Option<NodeHash>, worth: f64 },
    /// The member has answered an earlier question.
    Answered,
    /// The member is said to have ended by then.
    EndedBy(Instant),
}

/// The plan for a probe that is due.
#[derive(Clone, Copy, Debug)]
pub(super) struct Turn {
    pub(super) per_batch: u32,
    /// The time until the next probe.
    pub(super) interval: Duration,
    pub(super) probe: DueProbe,
}

impl ProbeSeries {
    /// Begins with a failed exchange that was sent at `sent`.
    pub(super) fn new(sent: Instant, worth: f64, began_with_loss: bool, is_overdue_caller: bool) -> ProbeSeries {
        let mut series = ProbeSeries { start: sent, began_with_loss, is_overdue_caller, ..ProbeSeries::default() };
        series.take(Step::Failed { sent, relay: None, worth });
        series
    }

    pub(super) fn take(&mut self, step: Step) {
        match step {
            Step::Probed { per_batch } => {
                self.batches = self.batches.saturating_add(u32::from(self.probes_left == 0));
                self.probes_left = self.left_after_probe(per_batch);
            }
            Step::Asked(helper) if self.helpers.len() < MAX_HELPERS => _ = self.helpers.insert(helper),
            Step::Failed { sent, relay, worth } if sent >= self.start => {
                self.evidence += worth;
                self.failures = self.failures.saturating_add(1);
                self.failed_at = self.failed_at.max(sent);
                if self.paths.len() < MAX_HELPERS {
                    self.paths.insert(relay.unwrap_or_default());
                }
                self.slots |= slot_of(sent);
                if relay.is_none() {
                    self.own_slots |= slot_of(sent);
                    self.own_failed_at = self.own_failed_at.max(sent);
                }
            }
            Step::Answered => self.own_slots = 0,
            Step::EndedBy(end) => self.start = self.start.min(end),
            Step::Asked(_) | Step::Failed { .. } => {}
        }
    }

    /// Plans the probe that is due, if a failure has this `worth`. Returns `None` if probing is given up.
    ///
    /// Probes go one at a time, so the first answer saves the rest. They are spaced so that the evidence is complete
    /// when there have been enough slots.
    ///
    /// Protocol: `probe-series`.
    pub(super) fn turn(&self, worth: f64, is_slow: bool, config: &Config) -> Option<Turn> {
        let needed = config.detection.threshold / worth / f64::from(MIN_SLOTS);
        let enough = (1..MAX_PROBES_PER_BATCH).find(|probes| f64::from(*probes) >= needed);
        let (per_batch, batch) =
            if is_slow { (1, BATCH * SLOWDOWN) } else { (enough.unwrap_or(MAX_PROBES_PER_BATCH), BATCH) };

        let begins_batch = self.probes_left == 0;
        // A relayed probe counts only if both the request and the report arrive, so most probes are direct.
        let is_indirect = (per_batch - self.left_after_probe(per_batch)) % 2 == 1;
        // When probing slowly, skip every other direct probe once the evidence reaches the threshold. A node that can
        // afford one dial at a time would otherwise never get to ask a helper.
        let is_direct = !is_slow || self.evidence < config.detection.threshold || self.batches.is_multiple_of(2);
        let probe = DueProbe { begins_batch, is_direct, is_indirect };
        let turn = Turn { per_batch, interval: batch / per_batch, probe };
        if begins_batch && self.batches >= MAX_BATCHES { None } else { Some(turn) }
    }

    fn left_after_probe(&self, per_batch: u32) -> u32 {
        if self.probes_left == 0 { per_batch - 1 } else { self.probes_left.min(per_batch) - 1 }
    }

    /// Returns whether the evidence suffices for an accusation. `answering` other members have answered this node
    /// lately, and `live` nodes are listed, including this one.
    pub(crate) fn is_complete(&self, answering: usize, live: usize, config: &Config) -> bool {
        self.evidence >= config.detection.threshold
            && self.paths.len() >= MIN_PATHS.min(answering + 1).min(live.saturating_sub(2))
            && self.slots.count_ones() >= MIN_SLOTS
    }

    /// Returns whether the probes span enough time for a port that refuses connections. Refusals are immediate, so they
    /// would add up before a live member has had its turn to call.
    pub(crate) fn outlasts_refusals(&self, config: &Config) -> bool {
        self.failed_at >= self.start + MAX_REFUSAL_WAIT.min(config.gossip_interval * 2)
    }

    pub(crate) fn start(&self) -> Instant {
        self.start
    }

    pub(crate) fn failed_at(&self) -> Instant {
        self.failed_at
    }

    pub(crate) fn own_failed_at(&self) -> Instant {
        self.own_failed_at
    }

    pub(super) fn began_with_loss(&self) -> bool {
        self.began_with_loss
    }

    pub(crate) fn is_overdue_caller(&self) -> bool {
        self.is_overdue_caller
    }

    pub(crate) fn helpers(&self) -> impl Iterator<Item = NodeHash> {
        self.helpers.iter().copied()
    }

    pub(crate) fn strength(&self) -> (f64, Grounds) {
        let members = self.paths.len().try_into().unwrap_or(u16::MAX);
        (self.evidence, Grounds::Probes { failed: self.failures, members })
    }

    /// Returns in how many time slots of length `BATCH` this node's own probes have failed.
    pub(crate) fn unanswered(&self) -> u32 {
        self.own_slots.count_ones()
    }

    /// Returns whether so many of this node's own probes have failed that chance hardly explains it.
    pub(crate) fn keeps_failing(&self) -> bool {
        self.unanswered() >= 3
    }

    /// Returns whether this node's own probes have failed in as many time slots as an accusation needs.
    pub(crate) fn has_enough_own_failures(&self) -> bool {
        self.unanswered() >= MIN_SLOTS
    }

    pub(crate) fn has_failure_at(&self, sent: Instant) -> bool {
        self.slots & slot_of(sent) != 0
    }

    /// Returns whether to ask the member's successors now: the nodes that it calls even if it cannot be dialled. Most
    /// members have answered before then.
    pub(crate) fn is_time_to_ask_successors(&self) -> bool {
        (3..=6).contains(&self.batches)
    }
}

/// Returns the bit for the `BATCH`-long time slot of `sent`.
fn slot_of(sent: Instant) -> u64 {
    1 << (sent.as_nanos() / u64::try_from(BATCH.as_nanos()).unwrap_or(1) % 64)
}
