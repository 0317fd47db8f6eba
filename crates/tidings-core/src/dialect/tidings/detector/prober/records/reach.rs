//! Finds out whether this node is the one that is cut off.
//!
//! Probes of random members show within seconds whether it reaches under half of them, while a few nodes need minutes
//! for their verdicts on a thousand. It is a sequential test: each failure adds one to a score, and each answer takes
//! one off.

use alloc::collections::BTreeSet;

use crate::wire::tidings::NodeHash;

use super::super::constants::{
    MAJORITY_SCORE, MAX_SAMPLE_RESULTS, MIN_SAMPLED_CLUSTER, MINORITY_SCORE, ROUNDS_BETWEEN_SAMPLES, UNCERTAIN_SCORE,
};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
enum State {
    #[default]
    Connected,
    Sampling,
    /// The sample has shown that this node reaches a minority. Sampling continues, to detect the end of the partition.
    CutOff,
}

/// What this node knows of its own connection to the cluster.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Reach {
    state: State,
    /// Whether no peer at all answers or calls. That needs no sample.
    is_alone: bool,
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
    /// whole rounds are evaluated. `has_cause` says whether the silent members suggest a partition. Its absence does
    /// not end a minority, because a paused or busy node stops probing even while the partition lasts. `is_sparing`
    /// says whether this node can afford only a few probes.
    pub(crate) fn begin_round(&mut self, has_cause: bool, is_sparing: bool) -> bool {
        let is_uncertain = !has_cause || (is_sparing && self.is_minority());
        self.score = self.score.min(if is_uncertain { UNCERTAIN_SCORE } else { MINORITY_SCORE });
        if self.score == MINORITY_SCORE {
            self.state = State::CutOff;
        }

        let is_inconclusive = !self.is_minority() && (!has_cause || self.results >= MAX_SAMPLE_RESULTS);
        if self.is_sampling() && (is_inconclusive || self.score <= MAJORITY_SCORE) {
            self.end_sample();
            self.pause_left = ROUNDS_BETWEEN_SAMPLES;
        }
        if self.state == State::Connected && has_cause && self.pause_left == 0 {
            self.state = State::Sampling;
        }
        self.pause_left = self.pause_left.saturating_sub(1);
        self.is_sampling()
    }

    /// Drops the results of the sample.
    fn restart(&mut self, state: State, score: i32) {
        *self = Reach { state, score, is_alone: self.is_alone, ..Reach::default() };
    }

    pub(crate) fn end_sample(&mut self) {
        self.restart(State::Connected, 0);
    }

    pub(crate) fn is_sampling(&self) -> bool {
        self.state != State::Connected
    }

    /// Records that none of the `live` members answers or calls. In a large cluster, this node then counts as cut off
    /// until a sample shows otherwise, because the first member to answer may be on the same side of the partition.
    pub(crate) fn hear_nobody(&mut self, live: usize) {
        self.is_alone = true;
        if live >= MIN_SAMPLED_CLUSTER && !self.is_minority() {
            self.restart(State::CutOff, self.score.max(UNCERTAIN_SCORE));
        }
    }

    pub(crate) fn hear_peer(&mut self) {
        self.is_alone = false;
    }

    pub(crate) fn is_alone(&self) -> bool {
        self.is_alone
    }

    pub(crate) fn is_minority(&self) -> bool {
        self.state == State::CutOff
    }

    /// Returns whether most probes have failed so far.
    pub(crate) fn is_failing(&self) -> bool {
        self.is_minority() || self.score > 0
    }

    pub(crate) fn probed(&mut self, member: NodeHash) {
        self.probed.insert(member);
    }

    /// Records that a full window has dropped a probe. It passes only the probes of silent members, so the outstanding
    /// results are no random sample, and must not show a minority.
    pub(crate) fn probe_dropped(&mut self, member: NodeHash) {
        if !self.is_minority() && self.probed.contains(&member) {
            self.probed.clear();
        }
    }

    pub(crate) fn forget(&mut self, member: NodeHash) {
        self.probed.remove(&member);
        self.failed.remove(&member);
    }

    /// Records the result of a probe, if the member is in the sample. A late answer takes back its failure.
    pub(crate) fn record(&mut self, member: NodeHash, has_answered: bool) {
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
