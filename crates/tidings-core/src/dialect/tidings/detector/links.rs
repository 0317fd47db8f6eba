//! What this node knows of its own links: how often its exchanges fail, and who has answered lately.

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::basics::id::hash::NodeHash;
use crate::basics::time::Instant;

/// How long a peer counts as answering after its last answer.
const ANSWER_TTL: Duration = Duration::from_secs(2);

/// The maximum number of answers remembered.
const MAX_ANSWERS: usize = 64;

/// The decay per exchange of the counts behind the failure ratio. About the last hundred exchanges matter.
const DECAY: f64 = 0.99;

/// The failure ratio above which this node may miss the news of a refutation.
const LOSSY: f64 = 0.08;

/// The share of failures above which a connection that hangs has more likely lost a packet than its peer.
const HEAVY_LOSS: f64 = 0.15;

/// The share of failures above which ordinary probing leaves as many dials unanswered as a full link does.
const SEVERE_LOSS: f64 = 0.35;

/// The state of this node's links, which decides how much a failed probe proves.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Links {
    succeeded: f64,
    failed: f64,
    answers: VecDeque<(Instant, NodeHash)>,
}

impl Default for Links {
    fn default() -> Links {
        Links { succeeded: 10.0, failed: 0.1, answers: VecDeque::new() }
    }
}

impl Links {
    /// Records an answered regular exchange.
    pub(super) fn exchange_succeeded(&mut self) {
        self.succeeded = self.succeeded * DECAY + 1.0;
        self.failed *= DECAY;
    }

    /// Records a failed regular exchange with a member that is not suspected.
    pub(super) fn exchange_failed(&mut self) {
        self.failed = self.failed * DECAY + 1.0;
        self.succeeded *= DECAY;
    }

    /// Takes failures that say nothing about the network out of the failure ratio.
    pub(super) fn discount(&mut self, failures: u8) {
        self.failed = (self.failed - f64::from(failures)).max(0.0);
    }

    /// Returns the share of this node's own regular exchanges that fail.
    fn share(&self) -> f64 {
        self.failed / (self.succeeded + self.failed)
    }

    /// Returns that share, plus a margin for its uncertainty. The margin keeps a node from overrating a failed probe.
    pub(super) fn failure_ratio(&self) -> f64 {
        let (share, all) = (self.share(), self.succeeded + self.failed);
        let ratio = share + libm::sqrt(share * (1.0 - share) / all) + 0.01;
        // Unlike `clamp`, this replaces NaN.
        if ratio > 0.03 { ratio.min(0.98) } else { 0.03 }
    }

    /// Returns whether so many exchanges fail that this node may miss news.
    pub(crate) fn is_lossy(&self) -> bool {
        self.failure_ratio() > LOSSY
    }

    /// Returns whether many of this node's exchanges with members that are not busy fail.
    pub(crate) fn loses_much(&self) -> bool {
        self.share() > HEAVY_LOSS
    }

    /// Returns whether over a third of those exchanges fail.
    pub(super) fn loses_severely(&self) -> bool {
        self.share() > SEVERE_LOSS
    }

    /// Returns whether over half of them fail.
    pub(super) fn loses_most(&self) -> bool {
        self.share() > 0.5
    }

    /// Returns the evidence that one failure is worth.
    pub(super) fn worth(&self) -> f64 {
        -libm::log10(self.failure_ratio())
    }

    /// Records that `member` has answered this node.
    pub(super) fn answered(&mut self, now: Instant, member: NodeHash) {
        while self.answers.front().is_some_and(|(at, _)| *at + ANSWER_TTL <= now) || self.answers.len() >= MAX_ANSWERS {
            self.answers.pop_front();
        }
        self.answers.retain(|(_, other)| *other != member);
        self.answers.push_back((now, member));
    }

    /// Returns the peers that have answered recently.
    pub(crate) fn answerers(&self, now: Instant) -> impl Iterator<Item = NodeHash> {
        self.answers.iter().filter(move |(at, _)| *at + ANSWER_TTL > now).map(|(_, member)| *member)
    }
}
