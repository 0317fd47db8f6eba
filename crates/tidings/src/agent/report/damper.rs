//! Rations the writes of an agent's report, so that the cluster's total stays low whatever happens to it.

use std::time::Duration;

use tidings_tokio::Run;
use tidings_tokio::core::Instant;

/// How many writes may follow each other closely.
const BURST: u32 = 4;

/// After a burst, an agent writes once in this time. All agents together then write at most ten times a second.
const MIN_INTERVAL: Duration = Duration::from_mins(1);
const INTERVAL_PER_MEMBER: Duration = Duration::from_millis(100);

/// Agents that have the same news spread their writes over this time. The later ones then find that they need not write.
const SPREAD_PER_MEMBER: Duration = Duration::from_millis(20);

pub(super) struct Damper {
    /// This agent's place in the spread, from 0 to 1.
    place: f64,
    /// Since when a change has been waiting.
    waiting_since: Option<Instant>,
    /// When the whole burst is available again.
    rested_at: Instant,
}

impl Damper {
    /// Creates the damper of a process. Its run is a random number, which gives it its place.
    pub(super) fn new(run: Run) -> Damper {
        const PLACES: u32 = 1 << 16;
        let place = f64::from(run.number() % PLACES) / f64::from(PLACES);
        Damper { place, waiting_since: None, rested_at: Instant::ZERO }
    }

    /// Notes that a change waits, and returns whether to write it now. If so, counts the write.
    pub(super) fn allows(&mut self, now: Instant, members: u32) -> bool {
        let waiting_since = *self.waiting_since.get_or_insert(now);
        let delay = (SPREAD_PER_MEMBER * members).mul_f64(self.place);
        let interval = MIN_INTERVAL.max(INTERVAL_PER_MEMBER * members);
        if now < waiting_since + delay || now + interval * (BURST - 1) < self.rested_at {
            return false;
        }

        self.waiting_since = None;
        self.rested_at = self.rested_at.max(now) + interval;
        true
    }

    /// Notes that no change waits.
    pub(super) fn cancel(&mut self) {
        self.waiting_since = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds in which an agent writes whose report changes all the time.
    fn writes(run: u32, members: u32, seconds: u64) -> Vec<u64> {
        let mut damper = Damper::new(Run::new(run).unwrap());
        (0..seconds).filter(|second| damper.allows(Instant::from_secs(*second), members)).collect()
    }

    #[test]
    fn constant_change_gives_a_burst_and_then_a_write_a_minute() {
        assert_eq!(writes(1, 5, 200), [1, 3, 5, 7, 61, 121, 181]);
    }

    #[test]
    fn writes_of_a_large_cluster_are_spread_and_rare() {
        const MEMBERS: u32 = 10_000;
        const SAMPLE: u32 = 100;
        let agents: Vec<_> = (1..=SAMPLE).map(|agent| writes(agent * 655, MEMBERS, 7_200)).collect();

        let early = agents.iter().filter(|writes| writes[0] <= 10).count();
        assert_eq!(early, 5, "a twentieth of the agents write in the first ten seconds");

        let late = agents.iter().flatten().filter(|second| (3_000..7_000).contains(*second)).count();
        assert_eq!(late * (MEMBERS / SAMPLE) as usize / 4_000, 10, "writes a second");
    }
}
