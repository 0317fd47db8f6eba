//! Failure detection by probes. No heartbeats are relayed; a member that does not answer is probed, directly and
//! through other nodes.
//!
//! A failed regular exchange opens a *case*, which starts when the exchange was sent. Probes follow. Each failure is
//! worth -log10 of the failure ratio of this node's own regular exchanges, and any sign of life after the start closes
//! the case. With enough evidence, from enough nodes and at enough instants, the case becomes an *accusation*: since
//! when the member has been silent, and when it last failed to answer. That is part of the member's
//! [`Account`](super::Account), which nodes tell each other. [`Suspects`](super::Suspects) takes over from there.

use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

use crate::basics::id::hash::NodeHash;
use crate::basics::time::{Instant, LastSeen, Timers};
use crate::config::Config;
use crate::suspicion::evidence::Grounds;
use crate::suspicion::links::Links;

/// The length of a *batch*: the probes of a case that count as sent at the same instant.
pub(crate) const BATCH: Duration = Duration::from_millis(250);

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

/// If the member or this node is busy, a batch has a single probe and lasts this many times as long.
pub(super) const BUSY_SLOWDOWN: u32 = 4;

/// With up to this many cases or suspects, a node asks additional members about each.
pub(super) const MAX_CASES_WITH_EXTRA_PROBES: usize = 2;

/// The evidence against a member that does not answer.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Case {
    /// Whether the exchange that opened the case counts in the failure ratio.
    is_counted: bool,
    start: Instant,
    failed_at: Instant,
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
    /// The number of batches that have begun, and the probes that are left in the last one.
    batches: u32,
    probes_left: u32,
    /// The members that were asked to probe.
    helpers: BTreeSet<NodeHash>,
    /// Whether the member cannot be dialled, and the case was opened because it stopped calling.
    is_missing: bool,
}

impl Case {
    fn evidence(&self, is_lone: bool) -> CaseEvidence {
        let Case { start, failed_at, evidence, failures, .. } = *self;
        let grounds = Grounds::Probes { failed: failures, members: self.paths.len().try_into().unwrap_or(u16::MAX) };
        CaseEvidence { start, failed_at, evidence, grounds, is_lone }
    }
}

/// What a case does beside a direct probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProbePlan {
    pub(crate) begins_batch: bool,
    /// Whether to ask another member to probe.
    pub(crate) asks_helper: bool,
    /// How many of the member's successors to ask at the start of a batch.
    pub(crate) successors: usize,
}

/// The evidence of a completed case.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct CaseEvidence {
    pub(crate) start: Instant,
    pub(crate) failed_at: Instant,
    pub(crate) evidence: f64,
    pub(crate) grounds: Grounds,
    /// Whether no other peer answers this node either.
    pub(crate) is_lone: bool,
}

/// The open cases of one node.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Cases {
    open: BTreeMap<NodeHash, Case>,
    /// When the next probe of each case is due.
    probes: Timers<NodeHash>,
    /// Weighs the evidence of the cases.
    pub(crate) links: Links,
}

impl Cases {
    pub(crate) fn is_open(&self, member: NodeHash) -> bool {
        self.open.contains_key(&member)
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    /// Returns when the next probe is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.probes.next()
    }

    /// Records that `member` has answered this node. An open case stays open, but its count of `unanswered` starts
    /// again.
    pub(crate) fn answered(&mut self, now: Instant, member: NodeHash) {
        self.links.answered(now, member);
        if let Some(case) = self.open.get_mut(&member) {
            case.own_instants = 0;
        }
    }

    /// Closes the case against `member` if the member was `seen` after its start.
    pub(super) fn see(&mut self, member: NodeHash, seen: LastSeen) {
        if let Some(case) = self.open.get(&member).filter(|case| seen > LastSeen::at(case.start)) {
            self.links.congestion.lost(case.start);
            self.close(member);
        }
    }

    /// Handles the end of a pause of this process. Drops all open cases, because the silence was this node's own.
    pub(crate) fn clear(&mut self) {
        self.open.clear();
        self.probes = Timers::default();
    }

    /// Opens a case for a failed exchange that was sent at `sent`. If `is_counted`, it counts in the failure ratio.
    pub(crate) fn open(&mut self, now: Instant, member: NodeHash, sent: Instant, is_counted: bool) {
        if self.is_open(member) {
            return;
        }
        if is_counted {
            self.links.exchange_failed();
        }

        let case = Case {
            is_counted,
            start: sent,
            failed_at: sent,
            evidence: 0.0,
            failures: 0,
            paths: BTreeSet::new(),
            instants: 0,
            own_instants: 0,
            batches: 0,
            probes_left: 0,
            helpers: BTreeSet::new(),
            is_missing: false,
        };

        self.open.insert(member, case);
        self.probes.set(member, now);
        self.fail(member, sent, None);
    }

    /// Opens a case for a member that cannot be dialled and has stopped its regular calls, the last at `called_at`.
    pub(crate) fn open_missing(&mut self, now: Instant, member: NodeHash, called_at: Instant) {
        if !self.is_open(member) {
            self.open(now, member, called_at, false);
            self.open.entry(member).and_modify(|case| case.is_missing = true);
        }
    }

    /// Moves the start of an open case back to `start`, by when the member is said to have ended.
    pub(crate) fn backdate(&mut self, member: NodeHash, start: Instant) {
        self.open.entry(member).and_modify(|case| case.start = case.start.min(start));
    }

    /// Returns at how many instants of its open case `member` failed to answer this node's own probes.
    pub(crate) fn unanswered(&self, member: NodeHash) -> u32 {
        self.open.get(&member).map_or(0, |case| case.own_instants.count_ones())
    }

    /// Returns whether to ask the member's watchers now: the nodes that it calls even if it cannot be dialled. Most
    /// cases close before then.
    pub(crate) fn is_time_for_watchers(&self, member: NodeHash) -> bool {
        self.open.get(&member).is_some_and(|case| (3..=6).contains(&case.batches))
    }

    /// Records a failed probe that was sent at `sent`. `relay` is the node that sent it, unless this node did. Does
    /// nothing unless a case is open that had started by then.
    pub(crate) fn fail(&mut self, member: NodeHash, sent: Instant, relay: Option<NodeHash>) {
        let worth = self.links.worth();
        let Some(case) = self.open.get_mut(&member).filter(|case| sent >= case.start) else { return };
        case.evidence += worth;
        case.failures = case.failures.saturating_add(1);
        case.failed_at = case.failed_at.max(sent);
        if case.paths.len() < MAX_HELPERS {
            case.paths.insert(relay.unwrap_or_default());
        }
        case.instants |= instant_of(sent);
        if relay.is_none() {
            case.own_instants |= instant_of(sent);
        }
    }

    /// Records a probe whose connection the peer closed without an answer. A node at its connection limit does that to
    /// all probes of a moment, so together they count as one failure. They do count, because a proxy does the same when
    /// the node behind it has crashed.
    ///
    /// Protocol: `closed-probes`.
    pub(crate) fn fail_closed_by_peer(&mut self, member: NodeHash, sent: Instant) {
        if self.open.get(&member).is_some_and(|case| case.instants & instant_of(sent) == 0) {
            self.fail(member, sent, None);
        }
    }

    /// Returns the case's evidence if it suffices for an accusation: it is strong enough, from enough nodes and
    /// instants. The case stays open. `live` is the number of live nodes, including this one. `is_called` says whether
    /// other nodes dial this node.
    pub(crate) fn complete(
        &self,
        now: Instant,
        member: NodeHash,
        live: usize,
        is_called: bool,
        config: &Config,
    ) -> Option<CaseEvidence> {
        let case = self.open.get(&member)?;
        let others = self.links.answerers(now).filter(|other| *other != member).count();
        let max_paths = live.saturating_sub(2).max(1);
        let paths = if others == 0 { 1 } else { MIN_PATHS.min(others + 1).max(2).min(max_paths) };
        let is_complete = case.evidence >= config.detection.threshold
            && case.paths.len() >= paths
            && case.instants.count_ones() >= MIN_INSTANTS;
        if !is_complete {
            return None;
        }

        // A lack of answers does not mean isolation if the other nodes cannot be dialled either.
        let has_only_callers = case.is_missing && is_called;
        let is_lone = others == 0 && live > 2 && !has_only_callers;
        Some(case.evidence(is_lone))
    }

    /// Returns the case's evidence so far, for a caller that accuses on other grounds.
    pub(crate) fn so_far(&self, member: NodeHash) -> Option<CaseEvidence> {
        Some(self.open.get(&member)?.evidence(false))
    }

    /// Closes a case, whatever its outcome. Returns whether its failure counts in the failure ratio.
    pub(crate) fn close(&mut self, member: NodeHash) -> bool {
        let Some(case) = self.open.remove(&member) else { return false };
        self.probes.cancel(&member);
        case.is_counted
    }

    /// Returns the next case whose probe is due. Call `plan_probe` for it.
    pub(crate) fn next_probe(&mut self, now: Instant) -> Option<NodeHash> {
        self.probes.pop(now).map(|(_, member)| member)
    }

    /// Schedules a case's next probe, and returns what to do with this one. Returns `None` if the case is given up.
    ///
    /// Probes go one at a time, so the first answer saves the rest. They are spaced so that the evidence is complete
    /// when there have been enough instants. `is_slow` means that answers may be late, which more probes would make worse.
    ///
    /// Protocol: `case`.
    pub(crate) fn plan_probe(
        &mut self,
        now: Instant,
        member: NodeHash,
        is_slow: bool,
        config: &Config,
    ) -> Option<ProbePlan> {
        let needed = config.detection.threshold / self.links.worth() / f64::from(MIN_INSTANTS);
        let per_batch =
            (1..MAX_PROBES_PER_BATCH).find(|probes| f64::from(*probes) >= needed).unwrap_or(MAX_PROBES_PER_BATCH);
        let per_batch = if is_slow { 1 } else { per_batch };
        let batch = if is_slow { BATCH * BUSY_SLOWDOWN } else { BATCH };

        let case = self.open.get_mut(&member)?;
        let begins_batch = case.probes_left == 0;
        case.batches = case.batches.saturating_add(u32::from(begins_batch));
        let probes_left = if begins_batch { per_batch } else { case.probes_left.min(per_batch) };
        case.probes_left = probes_left - 1;
        // A relayed probe counts only if both the request and the report arrive, so most probes are direct.
        let asks_helper = (per_batch - case.probes_left) % 2 == 1;

        if case.batches > MAX_BATCHES {
            self.open.remove(&member);
            return None;
        }
        self.probes.set(member, now + batch / per_batch);

        let asks_successors = self.open.len() <= MAX_CASES_WITH_EXTRA_PROBES && self.is_time_for_watchers(member);
        let successors = if asks_successors { 1 + usize::from(self.links.is_lossy()) } else { 0 };
        Some(ProbePlan { begins_batch, asks_helper, successors })
    }

    /// Records that `helper` is asked to probe `member`.
    pub(crate) fn asked(&mut self, member: NodeHash, helper: NodeHash) {
        if let Some(case) = self.open.get_mut(&member).filter(|case| case.helpers.len() < MAX_HELPERS) {
            case.helpers.insert(helper);
        }
    }

    /// Returns the members that were asked to probe `member` in its open case.
    pub(crate) fn helpers(&self, member: NodeHash) -> impl Iterator<Item = NodeHash> {
        self.open.get(&member).into_iter().flat_map(|case| case.helpers.iter().copied())
    }
}

/// Returns the bit for the `BATCH`-long time slot of `sent`. The probes of one batch share it.
fn instant_of(sent: Instant) -> u64 {
    1 << (sent.as_nanos() / u64::try_from(BATCH.as_nanos()).unwrap_or(1) % 64)
}
