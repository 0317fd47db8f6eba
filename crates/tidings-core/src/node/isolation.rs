//! Tells whether this node is cut off: whether most members vanished at about the same time.
//!
//! Protocol: `isolation`.

use core::time::Duration;

use crate::basics::time::Instant;
use crate::config::Config;
use crate::status::event::EventKind;

/// Members that died within this many rounds, or within `MIN_WINDOW` if that is longer, count as vanishing together.
const WINDOW_ROUNDS: u32 = 60;
const MIN_WINDOW: Duration = Duration::from_secs(60);

/// Whether this node is isolated, judged by how many members it reaches.
///
/// Members that stop one after another and are replaced under other names do not indicate a broken network. So dead
/// members count only for a while, unless so many died that this node may be cut off. Then they count until it reaches
/// half of the members again. Members that were never live at the same time count as one.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Isolation {
    reachable: usize,
    known: usize,
    counts_from: Instant,
    /// The most members that were live at once, in the period before `period_began` and since.
    most_live: [usize; 2],
    period_began: Instant,
}

impl Isolation {
    /// Returns the fraction of known members that are reachable, or 1 if none is known.
    pub(crate) fn share(self) -> f64 {
        if self.known == 0 { 1.0 } else { self.reachable as f64 / self.known as f64 }
    }

    /// Returns whether fewer than half of the known members are reachable.
    pub(crate) fn is_isolated(self) -> bool {
        self.reachable.saturating_mul(2) < self.known
    }

    /// Returns whether the `vanished` members, and those of the `live` ones that are out of reach, are more than the rest.
    pub(crate) fn is_outnumbered(self, live: usize, vanished: usize) -> bool {
        live.saturating_sub(self.reachable) + vanished > self.reachable
    }

    /// Returns whether no other member was live or lost.
    pub(crate) fn is_alone(self) -> bool {
        self.known == 0
    }

    /// Advances and returns the instant from which deaths count as lost members, and ages `most_live`. Both stand still
    /// while this node is isolated.
    pub(crate) fn advance_window(&mut self, now: Instant, config: &Config) -> Instant {
        if !self.is_isolated() {
            let together = MIN_WINDOW.max(config.gossip_interval.saturating_mul(WINDOW_ROUNDS));
            self.counts_from = self.counts_from.max(now - together);
            if now >= self.period_began + together {
                self.most_live = [self.most_live[1], self.reachable];
                self.period_began = now;
            }
        }
        self.counts_from
    }

    /// Records the numbers of live and lost members. Returns the event to emit if this node became isolated or
    /// reconnected.
    pub(crate) fn note(&mut self, live: usize, lost: usize) -> Option<EventKind> {
        let was_isolated = self.is_isolated();
        self.most_live[1] = self.most_live[1].max(live);
        let [before, since] = self.most_live;
        self.reachable = live;
        self.known = (live + lost).min(before.max(since));
        let Isolation { reachable, known, .. } = *self;
        match (was_isolated, self.is_isolated()) {
            (false, true) => Some(EventKind::Isolated { reachable, known }),
            (true, false) => Some(EventKind::Reconnected { reachable, known }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{config, secs};

    #[test]
    fn isolation_and_reconnection_are_each_reported_once() {
        let mut isolation = Isolation::default();
        assert_eq!((isolation.share(), isolation.note(0, 0)), (1.0, None), "it knew nobody");
        isolation.note(8, 0);
        assert_eq!(isolation.note(4, 4), None, "half of them is not fewer");
        assert_eq!(isolation.note(3, 5), Some(EventKind::Isolated { reachable: 3, known: 8 }));
        assert_eq!((isolation.note(0, 8), isolation.share(), isolation.is_isolated()), (None, 0.0, true));
        assert_eq!(isolation.note(4, 4), Some(EventKind::Reconnected { reachable: 4, known: 8 }));
        assert_eq!(isolation.note(0, 1), Some(EventKind::Isolated { reachable: 0, known: 1 }));
        assert_eq!(isolation.note(0, 0), Some(EventKind::Reconnected { reachable: 0, known: 0 }), "they are forgotten");
    }

    /// Notes these numbers in each of these seconds, and returns the events.
    fn events(isolation: &mut Isolation, seconds: core::ops::Range<u64>, live: usize, lost: usize) -> usize {
        let note = |second| {
            isolation.advance_window(secs(second), &config("a"));
            isolation.note(live, lost)
        };
        seconds.filter_map(note).count()
    }

    #[test]
    fn member_turnover_neither_causes_nor_hides_isolation() {
        let mut isolation = Isolation::default();
        assert_eq!(events(&mut isolation, 0..10, 5, 0) + events(&mut isolation, 10..600, 4, 15), 0);
        assert_eq!((events(&mut isolation, 600..4_000, 1, 18), isolation.is_isolated()), (1, true));
        assert_eq!((events(&mut isolation, 4_000..4_001, 4, 900), isolation.share()), (1, 1.0));
    }

    #[test]
    fn isolation_ignores_former_cluster_size_during_a_crash_loop() {
        let mut isolation = Isolation::default();
        assert_eq!(events(&mut isolation, 0..10, 100, 0) + events(&mut isolation, 10..200, 4, 0), 0);
        assert_eq!(events(&mut isolation, 200..600, 4, 15), 0);
    }

    #[test]
    fn dead_members_count_for_one_minute_unless_possibly_isolated() {
        let (mut isolation, mut config) = (Isolation::default(), config("a"));
        assert_eq!(isolation.advance_window(secs(100), &config), secs(40));
        isolation.note(4, 0);
        isolation.note(1, 3);
        assert_eq!(isolation.advance_window(secs(4_000), &config), secs(40));
        isolation.note(3, 3);
        assert_eq!(isolation.advance_window(secs(4_000), &config), secs(3_940));
        config.gossip_interval = Duration::from_secs(10);
        assert_eq!(isolation.advance_window(secs(5_000), &config), secs(4_400));
    }
}
