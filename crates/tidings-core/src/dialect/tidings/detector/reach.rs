//! Finds out whether this node is the one that is cut off.
//!
//! Probes of random members show within seconds whether it reaches under half of them, while a few nodes need minutes for
//! their verdicts on a thousand. It is a sequential test: each failure adds one to a score, and each answer takes one off.

use alloc::collections::BTreeSet;

use crate::basics::time::Instant;
use crate::wire::tidings::NodeHash;

/// The fewest live members for which a node samples. In a smaller cluster, the verdicts come as soon as a sample's
/// result would.
pub(super) const MIN_SAMPLED_CLUSTER: usize = 24;

/// The score that shows a minority. A node that reaches two thirds gets there with a probability of 2^-24.
const MINORITY_SCORE: i32 = 24;

/// The score that shows a majority, and so ends the sample.
const MAJORITY_SCORE: i32 = -4;

/// The cap on the score while there is no fresh sign of a cut, or while a node in a minority is CPU-starved and can
/// afford few probes. From here, eight more answers than failures show a majority.
const DOUBTFUL_SCORE: i32 = 4;

/// A sample that has shown neither a minority nor a majority ends after this many results.
const MAX_RESULTS: usize = 128;

/// The number of rounds between two samples.
const PAUSE_ROUNDS: u8 = 3;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum State {
    #[default]
    Connected,
    Sampling,
    /// The sample has shown that this node reaches a minority. Sampling continues, to detect the end of the cut.
    CutOff,
}

/// What this node knows of its own connection to the cluster.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Reach {
    pub(super) state: State,
    /// Whether no peer at all answers or calls. That needs no sample.
    is_alone: bool,
    /// When a refutation last showed that this node had been cut off. Its earlier verdicts say nothing about members.
    pub(super) was_cut_off_at: Instant,
    /// Until this time, new accusations are withheld, because others have proved false.
    pub(super) distrusts_until: Instant,
    /// The rounds until the next sample may begin.
    pause_left: u8,
    /// The members whose results are outstanding.
    probed: BTreeSet<NodeHash>,
    /// The members that have failed since the sample has shown a minority. Their answers may only be late.
    failed: BTreeSet<NodeHash>,
    score: i32,
    /// The number of finished probes, and in `answers` that of the answered ones. Both stop counting once the sample
    /// has shown a minority.
    results: usize,
    answers: usize,
}

impl Reach {
    /// Evaluates the results, and returns whether to probe more members. Answers come sooner than failures, so only
    /// whole rounds are evaluated. `has_cause` says whether the members in doubt suggest a cut. Its absence does not
    /// end a minority, because a paused or CPU-starved node drops its cases even while the cut lasts.
    pub(super) fn begin_round(&mut self, has_cause: bool, is_cpu_starved: bool) -> bool {
        let is_doubtful = !has_cause || (is_cpu_starved && self.is_minority());
        self.score = self.score.min(if is_doubtful { DOUBTFUL_SCORE } else { MINORITY_SCORE });
        if self.score == MINORITY_SCORE {
            self.state = State::CutOff;
        }

        let is_inconclusive = !self.is_minority() && (!has_cause || self.results >= MAX_RESULTS);
        if self.state != State::Connected && (is_inconclusive || self.score <= MAJORITY_SCORE) {
            self.restart(State::Connected, 0);
            self.pause_left = PAUSE_ROUNDS;
        }
        if self.state == State::Connected && has_cause && self.pause_left == 0 {
            self.state = State::Sampling;
        }
        self.pause_left = self.pause_left.saturating_sub(1);
        self.state != State::Connected
    }

    /// Drops the results of the sample.
    pub(super) fn restart(&mut self, state: State, score: i32) {
        let Reach { is_alone, was_cut_off_at, distrusts_until, .. } = *self;
        *self = Reach { state, score, is_alone, was_cut_off_at, distrusts_until, ..Reach::default() };
    }

    /// Records that none of the `live` members answers or calls. In a large cluster, this node then counts as cut off
    /// until a sample shows otherwise, because the first member to answer may be on the same side of the cut.
    pub(super) fn hear_nobody(&mut self, live: usize) {
        self.is_alone = true;
        if live >= MIN_SAMPLED_CLUSTER && !self.is_minority() {
            self.restart(State::CutOff, self.score.max(DOUBTFUL_SCORE));
        }
    }

    pub(super) fn hear_peer(&mut self) {
        self.is_alone = false;
    }

    pub(crate) fn is_alone(&self) -> bool {
        self.is_alone
    }

    pub(super) fn is_minority(&self) -> bool {
        self.state == State::CutOff
    }

    /// Returns whether most probes have failed so far.
    pub(super) fn is_failing(&self) -> bool {
        self.is_minority() || self.score > 0
    }

    pub(super) fn probed(&mut self, member: NodeHash) {
        self.probed.insert(member);
    }

    /// Records that a full window has dropped a probe. It passes only those of members in doubt, so the outstanding results
    /// are no random sample, and must not show a minority.
    pub(crate) fn probe_dropped(&mut self, member: NodeHash) {
        if !self.is_minority() && self.probed.contains(&member) {
            self.probed.clear();
        }
    }

    pub(super) fn forget(&mut self, member: NodeHash) {
        self.probed.remove(&member);
        self.failed.remove(&member);
    }

    /// Records the result of a probe, if the member is in the sample. A late answer takes back its failure.
    pub(super) fn record(&mut self, member: NodeHash, has_answered: bool) {
        if has_answered && self.failed.remove(&member) {
            self.score = self.score.saturating_sub(1);
            self.probed.insert(member);
        }
        if !self.probed.remove(&member) {
            return;
        }

        self.score = self.score.saturating_add(if has_answered { -1 } else { 1 });
        if !self.is_minority() {
            self.results = self.results.saturating_add(1);
            self.answers = self.answers.saturating_add(usize::from(has_answered));
        } else if !has_answered {
            self.failed.insert(member);
        }
    }

    /// Returns how many of `live` members this node reaches: all, unless it is alone or in a minority.
    pub(crate) fn reached(&self, live: usize) -> usize {
        if self.is_alone {
            return 0;
        }
        if self.is_minority() { (live.saturating_mul(self.answers) / self.results.max(1)).min(live) } else { live }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs rounds of twelve probes with this many answers each. Returns the last estimate for 120 members.
    fn estimate(sample: &mut Reach, rounds: u32, answers: u64) -> usize {
        for _ in 0..rounds {
            if sample.begin_round(true, false) {
                for member in 0..12 {
                    sample.probed(NodeHash(member));
                    sample.record(NodeHash(member), member < answers);
                }
            }
        }
        sample.reached(120)
    }

    #[test]
    fn minority_is_found_and_ends_soon_however_long_it_lasted() {
        let mut sample = Reach::default();
        assert_eq!(estimate(&mut sample, 4, 3), 120);
        assert_eq!(estimate(&mut sample, 1, 3), 30);
        assert_eq!(estimate(&mut sample, 100, 0), 30);
        assert_eq!(estimate(&mut sample, 4, 12), 120);
    }

    #[test]
    fn probes_that_pass_a_full_window_show_no_minority() {
        let mut sample = Reach::default();
        for _ in 0..10 {
            assert!(sample.begin_round(true, false));
            (0..12).for_each(|member| sample.probed(NodeHash(member)));
            sample.probe_dropped(NodeHash(11));
            (0..4).for_each(|member| sample.record(NodeHash(member), false));
        }
        assert_eq!(sample.reached(120), 120);
        assert_eq!(estimate(&mut sample, 5, 3), 30, "the window has room again");
    }

    #[test]
    fn late_answers_end_a_minority() {
        let mut sample = Reach::default();
        sample.hear_nobody(120);
        for member in (0..8).map(NodeHash) {
            assert!(sample.begin_round(true, true));
            sample.probed(member);
            sample.record(member, false);
            sample.record(member, true);
        }
        sample.begin_round(true, true);
        assert!(!sample.is_minority());
    }

    #[test]
    fn minority_outlasts_its_cause_until_members_answer() {
        let mut sample = Reach::default();
        assert_eq!(estimate(&mut sample, 5, 3), 30);
        assert!((0..100).all(|_| sample.begin_round(false, false)));
        assert_eq!(estimate(&mut sample, 1, 12), 30);
        assert_eq!(estimate(&mut sample, 1, 12), 120);
    }
}
