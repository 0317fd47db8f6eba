//! Estimates how long a packet may have waited while this process was paused.

use alloc::collections::VecDeque;
use core::ops::Range;
use core::time::Duration;

use crate::basics::time::Instant;

/// The recent periods in which this process may have been paused.
///
/// While a process is paused, the operating system keeps accepting connections and packets for it. A packet was true
/// when it was written, so the reader needs to know how long it may have been queued. Any gap between two inputs may
/// have been a pause, even if no timer was late. The backlog then arrives one input at a time, which also takes a
/// while.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct InputGaps {
    /// The recently ended gaps between inputs, as (start, end).
    gaps: VecDeque<(Instant, Instant)>,
    /// When this node asked the latest question whose answer it has read. Packets that are still queued came after that.
    read_up_to: Instant,
    /// The start of the latest series of pauses, and the end of the time for the backlog after its last one.
    pauses: Range<Instant>,
}

/// The time allowed for working off the backlog after a gap.
const BACKLOG_TIME: Duration = Duration::from_secs(3);

/// Gaps up to this long are ignored. Instead, twice this is added to every estimate.
const MIN_GAP: Duration = Duration::from_millis(250);

impl InputGaps {
    /// Records an input. The previous one, or the start of the node, was at `before`.
    pub(crate) fn input(&mut self, before: Instant, now: Instant) {
        if now.saturating_duration_since(before) > MIN_GAP {
            self.gaps.push_back((before, now));
        }
        while self.gaps.front().is_some_and(|(_, end)| *end + BACKLOG_TIME < now) {
            self.gaps.pop_front();
        }
    }

    /// Records that this process was paused from `began` until `now`.
    pub(crate) fn paused(&mut self, began: Instant, now: Instant) {
        let start = if began < self.pauses.end { self.pauses.start } else { began };
        self.pauses = start..now + BACKLOG_TIME;
    }

    /// Records that this node has read the answer to a question that it sent at `asked_at`.
    pub(crate) fn answer_read(&mut self, asked_at: Instant) {
        self.read_up_to = self.read_up_to.max(asked_at);
    }

    /// Returns the longest time that an input arriving now may have been queued. A node that has been busy since
    /// `busy_since`, or has hardly run between its pauses, may not have worked off its backlog at all.
    pub(crate) fn longest_wait(&self, now: Instant, busy_since: Option<Instant>) -> Duration {
        let since = self.gaps.front().map_or(now, |(start, _)| *start);
        let behind_since = busy_since.or(self.pauses.contains(&now).then_some(self.pauses.start));
        let backlog_since = behind_since.map_or(now, |since| since.max(self.read_up_to));
        now.saturating_duration_since(since.min(backlog_since)) + MIN_GAP * 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::secs;

    const TENTH: Duration = Duration::from_millis(100);

    #[test]
    fn input_wait_estimate_covers_a_preceding_pause() {
        let mut input_gaps = InputGaps::default();
        for tenth in 0..100 {
            input_gaps.input(Instant::from_millis(100 * tenth) - TENTH, Instant::from_millis(100 * tenth));
        }
        assert_eq!(input_gaps.longest_wait(secs(10), None), MIN_GAP * 2, "it was there all the time");
        // The process was paused from 9.9 s to 40 s, and now works off its backlog.
        for tenth in 0..30 {
            let now = secs(40) + Duration::from_millis(100 * tenth);
            input_gaps.input(if tenth == 0 { Instant::from_millis(9_900) } else { now - TENTH }, now);
            assert!(input_gaps.longest_wait(now, None) >= now.saturating_duration_since(Instant::from_millis(9_900)));
        }
        for tenth in 31..40 {
            let now = secs(40) + Duration::from_millis(100 * tenth);
            input_gaps.input(now - TENTH, now);
        }
        assert_eq!(input_gaps.longest_wait(secs(44), None), MIN_GAP * 2, "that is over");
    }

    #[test]
    fn input_wait_estimate_is_minimal_at_startup() {
        let mut input_gaps = InputGaps::default();
        input_gaps.input(secs(1_000), Instant::from_millis(1_000_100));
        assert_eq!(input_gaps.longest_wait(Instant::from_millis(1_000_100), None), MIN_GAP * 2);
    }

    #[test]
    fn busy_nodes_backlog_dates_from_last_answered_request() {
        let mut input_gaps = InputGaps::default();
        assert_eq!(input_gaps.longest_wait(secs(60), Some(secs(40))), Duration::from_secs(20) + MIN_GAP * 2);
        input_gaps.answer_read(secs(55));
        assert_eq!(input_gaps.longest_wait(secs(60), Some(secs(40))), Duration::from_secs(5) + MIN_GAP * 2);
    }

    #[test]
    fn backlog_dates_from_the_first_of_several_pauses() {
        let mut input_gaps = InputGaps::default();
        for start in [10, 20, 30] {
            input_gaps.input(secs(start), secs(start + 10));
            input_gaps.paused(secs(start), secs(start + 10));
        }
        assert_eq!(input_gaps.longest_wait(secs(40), None), Duration::from_secs(30) + MIN_GAP * 2);
        input_gaps.input(secs(44) - TENTH, secs(44));
        assert_eq!(input_gaps.longest_wait(secs(44), None), MIN_GAP * 2, "it has caught up");
    }

    #[test]
    fn input_gap_history_is_bounded() {
        let mut input_gaps = InputGaps::default();
        for number in 0..1_000 {
            input_gaps.input(Instant::from_millis(251 * number), Instant::from_millis(251 * (number + 1)));
            assert!(input_gaps.gaps.len() <= 13, "{}", input_gaps.gaps.len());
        }
    }
}
