//! Measures how many of this node's exchanges fail in the tidings dialect.
//!
//! If one exchange in three is lost, a few failed probes say nothing about a member. The measure is the node's own
//! rounds with trusted members, which should all be answered.

use super::constants::{HEAVY_LOSS, LOSS_DECAY, LOSSY, OVERWHELMING_LOSS, SEVERE_LOSS};

/// The fading counts of answered and unanswered exchanges.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Loss {
    succeeded: f64,
    failed: f64,
    /// The count of unanswered round and news exchanges, with any member. Each answer halves it.
    unanswered: u8,
}

impl Default for Loss {
    fn default() -> Loss {
        Loss { succeeded: 10.0, failed: 0.1, unanswered: 0 }
    }
}

impl Loss {
    pub(super) fn note_round_exchange(&mut self, is_answered: bool) {
        self.succeeded = self.succeeded * LOSS_DECAY + f64::from(u8::from(is_answered));
        self.failed = self.failed * LOSS_DECAY + f64::from(u8::from(!is_answered));
    }

    pub(super) fn take_back(&mut self, failures: u8) {
        self.failed = (self.failed - f64::from(failures)).max(0.0);
    }

    pub(super) fn note_gossip(&mut self, is_answered: bool) {
        self.unanswered = if is_answered { self.unanswered / 2 } else { self.unanswered.saturating_add(1) };
    }

    pub(super) fn unanswered(&self) -> u8 {
        self.unanswered
    }

    /// Returns the share of the rounds that fail.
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

    /// Returns whether at least three exchanges have been counted, beside those that a new node assumes.
    pub(super) fn is_measured(&self) -> bool {
        self.succeeded + self.failed > 12.5
    }

    // The four grades of loss, from the mildest up. Their constants say what each means.

    pub(super) fn is_noticeable(&self) -> bool {
        self.failure_ratio() > LOSSY
    }

    pub(super) fn is_heavy(&self) -> bool {
        self.share() > HEAVY_LOSS
    }

    pub(super) fn is_severe(&self) -> bool {
        self.share() > SEVERE_LOSS
    }

    pub(super) fn is_overwhelming(&self) -> bool {
        self.share() > OVERWHELMING_LOSS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_failure_is_no_heavy_loss_and_the_thresholds_are_plain_shares() {
        let mut fresh = Loss::default();
        fresh.note_round_exchange(false);
        assert!(!fresh.is_heavy());

        let at_percent = |percent: u32| {
            let mut loss = Loss::default();
            (0..2_000).for_each(|turn| loss.note_round_exchange(turn * percent % 100 >= percent));
            (loss.is_heavy(), loss.is_severe())
        };
        assert_eq!([14, 16, 34, 36].map(at_percent), [(false, false), (true, false), (true, false), (true, true)]);
    }
}
