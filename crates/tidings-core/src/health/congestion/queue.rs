//! Tells a queue from jitter.
//!
//! Both make answers slow, but jitter is there in calm times too. So this node compares the share of slow answers with
//! the share that it saw while nothing was wrong.

use core::time::Duration;

use crate::basics::time::Instant;
use crate::health::constants::{ANSWER_PERIOD, EXCESS_FACTOR, MAX_CALM_ANSWERS, MIN_CALM_ANSWERS, MIN_EXCESS, SLOW};

/// How long an answer has taken.
#[derive(Clone, Copy, Debug)]
pub(in crate::health) struct Answer {
    pub(in crate::health) round_trip: Duration,
    /// The member's shortest round trip.
    pub(in crate::health) base: Duration,
    pub(in crate::health) is_datagram: bool,
    /// Whether even `base` seems to include a queue.
    pub(in crate::health) hides_queue: bool,
}

impl Answer {
    /// Returns by how much the round trip exceeds what is normal for the member.
    fn delay(self) -> Duration {
        self.round_trip.saturating_sub(self.base * 3 / 2)
    }

    pub(super) fn is_slow(self) -> bool {
        self.delay() > SLOW || self.hides_queue
    }

    /// Returns whether nothing but a queue or jitter explains the delay. The first questions to a new member take one
    /// more round trip, for the token.
    fn is_unexplained(self) -> bool {
        self.delay() > SLOW + self.base
    }
}

/// How many answers are delayed: now, and in calm times.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Answers {
    /// The last two periods, the earlier one first. A queue fills before the node notices, so a period counts as calm
    /// only once the next one has been calm too.
    recent: [(Instant, Tally); 2],
    calm: Tally,
}

#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Tally {
    all: u32,
    /// The slow answers whose delay not even a request for a token explains.
    delayed: u32,
}

impl Answers {
    /// Counts an answer. Since `calm_since`, this node has heard no refutation, and been neither wary nor throttled.
    pub(super) fn count(&mut self, now: Instant, answer: Answer, calm_since: Instant) {
        let [(earlier_start, earlier), (start, latest)] = self.recent;
        if now >= start + ANSWER_PERIOD {
            if calm_since <= earlier_start {
                self.calm = self.calm.plus(earlier);
            }
            if self.calm.all > MAX_CALM_ANSWERS {
                self.calm = Tally { all: self.calm.all / 2, delayed: self.calm.delayed / 2 };
            }
            self.recent = [(start, latest), (now, Tally::default())];
        }

        let (_, latest) = &mut self.recent[1];
        *latest = latest.plus(Tally { all: 1, delayed: answer.is_unexplained().into() });
    }

    /// Returns whether far more answers are slow than in calm times.
    pub(super) fn show_queue(&self) -> bool {
        let [(_, earlier), (_, latest)] = self.recent;
        let recent = earlier.plus(latest);
        // Add one slow answer to the calm ones, because a small sample may have been all quick by chance.
        let usual = u64::from(recent.all) * (u64::from(self.calm.delayed) * u64::from(EXCESS_FACTOR) + 1);
        let excess = u64::from(recent.delayed).checked_sub(usual.div_ceil(self.calm.all.max(1).into()));
        self.calm.all >= MIN_CALM_ANSWERS && excess >= Some(MIN_EXCESS.into())
    }
}

impl Tally {
    fn plus(self, other: Tally) -> Tally {
        Tally { all: self.all.saturating_add(other.all), delayed: self.delayed.saturating_add(other.delayed) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::secs;

    #[test]
    fn few_quick_answers_do_not_prove_that_a_link_is_steady() {
        let answers = |calm| Answers {
            recent: [(secs(0), Tally { all: 60, delayed: 2 }); 2],
            calm: Tally { all: calm, delayed: 0 },
        };
        assert!(!answers(30).show_queue());
        assert!(answers(300).show_queue());
    }
}
