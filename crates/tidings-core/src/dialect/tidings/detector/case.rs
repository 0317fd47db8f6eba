//! Adds up the evidence against a member that does not answer.
//!
//! A failed regular exchange opens a *case*, which starts when the exchange was sent. Probes follow, directly and through
//! other nodes. Each failure is worth -log10 of the failure ratio of this node's own regular exchanges. With enough
//! evidence, from enough nodes and at enough instants, the member is accused.

use alloc::collections::BTreeSet;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::config::Config;
use crate::suspicion::evidence::Grounds;
use crate::wire::tidings::NodeHash;

/// The length of a *batch*: the probes of a case that count as sent at the same instant.
pub(super) const BATCH: Duration = Duration::from_millis(250);

/// The number of batches after which an inconclusive case is dropped.
const MAX_BATCHES: u32 = 60;

/// The number of nodes, including this one, that must report a failure. Fewer suffice if fewer answer.
const MIN_PATHS: usize = 5;

/// The number of distinct instants (see `instant_of`) at which probes must have failed.
const MIN_INSTANTS: u32 = 6;

/// The most nodes that a case remembers as asked, and as reporting a failure.
const MAX_HELPERS: usize = 64;

/// The most direct probes in a batch, however little one failure is worth.
const MAX_PROBES_PER_BATCH: u32 = 12;

/// At a slow pace, a batch has a single probe and lasts this many times as long.
const SLOWDOWN: u32 = 4;

/// With up to this many cases or suspects, a node asks additional members about each.
pub(super) const MAX_CASES_WITH_EXTRA_PROBES: usize = 2;

/// The evidence against a member that does not answer.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Case {
    /// Whether the exchange that opened the case counts in the failure ratio.
    pub(super) is_counted: bool,
    pub(super) start: Instant,
    pub(super) failed_at: Instant,
    evidence: f64,
    /// The number of failed probes, for the log.
    #[cfg_attr(feature = "record", serde(skip))]
    failures: u16,
    /// The nodes whose probes have failed. The default hash stands for this node.
    paths: BTreeSet<NodeHash>,
    /// The instants at which any node's probes failed, as a bit set.
    instants: u64,
    /// The instants at which this node's own probes failed, as a bit set.
    own_instants: u64,
    /// When this node sent the last of its own probes that failed.
    pub(super) own_failed_at: Instant,
    /// The number of batches that have begun, and the probes that are left in the last one.
    batches: u32,
    probes_left: u32,
    /// The members that were asked to probe.
    pub(super) helpers: BTreeSet<NodeHash>,
    /// Whether the member cannot be dialled, and the case was opened because it stopped calling.
    pub(super) is_missing: bool,
}

/// The progress of a case.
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

/// What to do when a case's probe is due.
#[derive(Clone, Copy, Debug)]
pub(super) struct Turn {
    pub(super) per_batch: u32,
    /// The time until the next probe.
    pub(super) interval: Duration,
    pub(super) begins_batch: bool,
    /// Whether this node probes, and whether it asks another member to.
    pub(super) probes: bool,
    pub(super) asks_helper: bool,
}

impl Case {
    /// Opens a case for a failed exchange that was sent at `sent`.
    pub(super) fn new(sent: Instant, worth: f64, is_counted: bool, is_missing: bool) -> Case {
        let mut case = Case { start: sent, is_counted, is_missing, ..Case::default() };
        case.take(Step::Failed { sent, relay: None, worth });
        case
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
                self.instants |= instant_of(sent);
                if relay.is_none() {
                    self.own_instants |= instant_of(sent);
                    self.own_failed_at = self.own_failed_at.max(sent);
                }
            }
            Step::Answered => self.own_instants = 0,
            Step::EndedBy(end) => self.start = self.start.min(end),
            Step::Asked(_) | Step::Failed { .. } => {}
        }
    }

    /// Plans the probe that is due, if a failure has this `worth`. Returns `None` if the case is given up.
    ///
    /// Probes go one at a time, so the first answer saves the rest. They are spaced so that the evidence is complete
    /// when there have been enough instants.
    ///
    /// Protocol: `case`.
    pub(super) fn turn(&self, worth: f64, is_slow: bool, config: &Config) -> Option<Turn> {
        let needed = config.detection.threshold / worth / f64::from(MIN_INSTANTS);
        let enough = (1..MAX_PROBES_PER_BATCH).find(|probes| f64::from(*probes) >= needed);
        let (per_batch, batch) =
            if is_slow { (1, BATCH * SLOWDOWN) } else { (enough.unwrap_or(MAX_PROBES_PER_BATCH), BATCH) };

        let begins_batch = self.probes_left == 0;
        // A relayed probe counts only if both the request and the report arrive, so most probes are direct.
        let asks_helper = (per_batch - self.left_after_probe(per_batch)) % 2 == 1;
        // At a slow pace, skip every other direct probe once the evidence reaches the threshold. A node that can afford
        // one dial at a time would otherwise never get to ask a helper.
        let probes = !is_slow || self.evidence < config.detection.threshold || self.batches.is_multiple_of(2);
        let turn = Turn { per_batch, interval: batch / per_batch, begins_batch, probes, asks_helper };
        if begins_batch && self.batches >= MAX_BATCHES { None } else { Some(turn) }
    }

    fn left_after_probe(&self, per_batch: u32) -> u32 {
        if self.probes_left == 0 { per_batch - 1 } else { self.probes_left.min(per_batch) - 1 }
    }

    /// Returns whether the evidence suffices for an accusation. `answering` other members have answered this node lately,
    /// and `live` nodes are listed, including this one.
    pub(super) fn is_complete(&self, answering: usize, live: usize, config: &Config) -> bool {
        self.evidence >= config.detection.threshold
            && self.paths.len() >= MIN_PATHS.min(answering + 1).min(live.saturating_sub(2))
            && self.instants.count_ones() >= MIN_INSTANTS
    }

    pub(super) fn strength(&self) -> (f64, Grounds) {
        let members = self.paths.len().try_into().unwrap_or(u16::MAX);
        (self.evidence, Grounds::Probes { failed: self.failures, members })
    }

    /// Returns at how many instants the member has failed to answer this node's own probes.
    pub(super) fn unanswered(&self) -> u32 {
        self.own_instants.count_ones()
    }

    /// Returns whether so many of this node's own probes have failed that chance hardly explains it.
    pub(super) fn keeps_failing(&self) -> bool {
        self.unanswered() >= 3
    }

    /// Returns whether this node's own probes have failed at as many instants as an accusation needs.
    pub(super) fn has_own_instants(&self) -> bool {
        self.unanswered() >= MIN_INSTANTS
    }

    pub(super) fn has_failure_at(&self, sent: Instant) -> bool {
        self.instants & instant_of(sent) != 0
    }

    /// Returns whether to ask the member's successors now: the nodes that it calls even if it cannot be dialled. Most
    /// cases close before then.
    pub(super) fn is_time_for_watchers(&self) -> bool {
        (3..=6).contains(&self.batches)
    }
}

/// Returns the bit for the `BATCH`-long time slot of `sent`.
fn instant_of(sent: Instant) -> u64 {
    1 << (sent.as_nanos() / u64::try_from(BATCH.as_nanos()).unwrap_or(1) % 64)
}
