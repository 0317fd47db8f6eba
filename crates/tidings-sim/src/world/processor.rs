//! A processor core that one or more processes take turns on, with or without a quota.

use std::collections::VecDeque;
use std::time::Duration;

use tidings_core::Instant;

use crate::random::nanos;

/// The longest time slice of a process. Linux checks a quota only between slices, so a group can overdraw it.
const TURN: Duration = Duration::from_millis(3);

#[derive(Debug, Default)]
pub(crate) struct Processor {
    budget: Option<Budget>,
    /// When the work charged so far will be finished.
    free_at: Instant,
    /// The host that is running, and the start of its turn.
    turn: Option<(usize, Instant)>,
    /// The hosts that wait for a turn.
    waiting: VecDeque<usize>,
    /// Whether the world's queue already holds a `Work` event for this processor.
    pub(crate) is_called: bool,
}

/// A group's quota and the part of it that is used. An overdraft is paid off in the following periods.
#[derive(Clone, Copy, Debug)]
struct Budget {
    time_ns: u64,
    period_ns: u64,
    period_ends: Instant,
    used_ns: u64,
}

impl Budget {
    fn at(self, now: Instant) -> Budget {
        if now < self.period_ends {
            return self;
        }
        let periods = 1 + nanos(now.saturating_duration_since(self.period_ends)) / self.period_ns;
        Budget {
            period_ends: self.period_ends + Duration::from_nanos(periods.saturating_mul(self.period_ns)),
            used_ns: self.used_ns.saturating_sub(periods.saturating_mul(self.time_ns)),
            ..self
        }
    }

    /// Returns the earliest time from `now` on at which the quota is not exhausted.
    fn allows(self, now: Instant) -> Instant {
        let Budget { time_ns, period_ns, period_ends, used_ns } = self.at(now);
        match used_ns / time_ns {
            0 => now,
            periods => period_ends + Duration::from_nanos((periods - 1).saturating_mul(period_ns)),
        }
    }
}

impl Processor {
    /// Creates a processor that may work for `time` in each period. The first period ends at `period_ends`.
    pub(crate) fn with_quota(time: Duration, period: Duration, period_ends: Instant) -> Processor {
        let budget = Budget { time_ns: nanos(time).max(1), period_ns: nanos(period).max(1), period_ends, used_ns: 0 };
        Processor { budget: Some(budget), ..Processor::default() }
    }

    /// Adds work, which begins now or when the earlier work is done.
    pub(crate) fn spend(&mut self, now: Instant, time: Duration) {
        if let Some(budget) = &mut self.budget {
            *budget = budget.at(now);
            budget.used_ns = budget.used_ns.saturating_add(nanos(time));
        }
        self.free_at = self.free_at.max(now) + time;
    }

    /// Returns whether the quota is exhausted.
    pub(crate) fn is_throttled(&self, now: Instant) -> bool {
        self.budget.is_some_and(|budget| budget.allows(now) > now)
    }

    /// Queues a host for a turn, unless the host is already running or queued.
    pub(crate) fn enqueue(&mut self, host: usize) {
        if self.turn.is_none_or(|(running, _)| running != host) && !self.waiting.contains(&host) {
            self.waiting.push_back(host);
        }
    }

    /// Forgets a host that moves to another processor.
    pub(crate) fn remove(&mut self, host: usize) {
        self.turn.take_if(|(running, _)| *running == host);
        self.waiting.retain(|other| *other != host);
    }

    /// Returns when the processor can next handle an input, or `None` if no host is running or waiting.
    pub(crate) fn next_work(&self, now: Instant) -> Option<Instant> {
        let free_at = self.free_at.max(now);
        match self.turn {
            Some(_) => Some(free_at),
            None if self.waiting.is_empty() => None,
            None => Some(self.budget.map_or(free_at, |budget| budget.allows(free_at))),
        }
    }

    /// Picks the host that handles an input now. The flag is set if this starts a new turn.
    pub(crate) fn choose(&mut self, now: Instant, has_input: impl Fn(usize) -> bool) -> Option<(usize, bool)> {
        if now < self.free_at {
            return None;
        }
        if let Some((host, began)) = self.turn {
            if has_input(host) && now < began + TURN {
                return Some((host, false));
            }
            self.turn = None;
            self.waiting.push_back(host);
        }
        self.waiting.retain(|host| has_input(*host));
        self.next_work(now).filter(|at| *at <= now)?;
        let host = self.waiting.pop_front()?;
        self.turn = Some((host, now));
        Some((host, true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// Simulates two busy hosts for ten seconds. Returns the time and host of each handled input, which takes `cost`.
    fn inputs(mut processor: Processor, cost: Duration) -> Vec<(Instant, usize)> {
        let (mut now, mut handled) = (Instant::ZERO, Vec::new());
        processor.enqueue(0);
        processor.enqueue(1);
        while now < Instant::from_secs(10) {
            if let Some((host, _)) = processor.choose(now, |_| true) {
                handled.push((now, host));
                processor.spend(now, cost);
            }
            now = processor.next_work(now).unwrap();
        }
        handled
    }

    #[test]
    fn cpu_quota_is_shared_evenly_within_a_group() {
        let handled = inputs(Processor::with_quota(ms(8), ms(100), Instant::from_millis(100)), ms(1) / 10);
        assert!((8_000..8_030).contains(&handled.len()), "{}", handled.len());
        let first = handled.iter().filter(|(_, host)| *host == 0).count();
        assert!((3_970..4_040).contains(&first), "{first}");
        assert_eq!(inputs(Processor::default(), ms(1)).len(), 10_000);
    }

    #[test]
    fn cpu_overdraft_is_repaid_in_later_periods() {
        let handled = inputs(Processor::with_quota(ms(1), ms(300), Instant::from_millis(300)), ms(5));
        assert_eq!(handled[..3], [0, 1, 2].map(|turn| (Instant::from_millis(turn * 1_500), usize::from(turn == 1))));
    }

    #[test]
    fn unused_cpu_quota_does_not_accumulate() {
        let mut processor = Processor::with_quota(ms(1), ms(100), Instant::from_millis(100));
        processor.spend(Instant::from_millis(5_050), ms(2));
        processor.enqueue(0);
        assert_eq!(processor.next_work(Instant::from_millis(5_050)), Some(Instant::from_millis(5_200)));
    }
}
