//! Decides when news is passed on: soon, but no faster than the links can bear.

use core::time::Duration;

use crate::time::Instant;

/// The delay before news is passed on, so that news that follows shortly can go with it.
const SOON: Duration = Duration::from_millis(50);

/// The minimum time between two sends of news.
const PAUSE: Duration = Duration::from_millis(150);

/// The burst allowance and the drain rate of the bucket. A node that sends more news has to wait.
const BURST: Duration = Duration::from_millis(90);
const BYTES_PER_MS: u64 = 10;

/// The cap on that wait: a seed answers thousands of nodes at once, and still has its own news to pass on.
const LONGEST: Duration = Duration::from_secs(2);

/// A leaky bucket for the bytes of news in all messages, including answers. When half of the nodes vanish at once,
/// every node has much news for every other.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Throttle {
    /// The earliest time to send the pending news, if there is any.
    wanted_at: Option<Instant>,
    told_at: Instant,
    /// When the bucket will be empty.
    drained_at: Instant,
}

impl Throttle {
    /// Schedules a send of news, unless one is pending.
    pub(super) fn hurry(&mut self, now: Instant) {
        self.wanted_at.get_or_insert(now + SOON);
    }

    /// Returns when the pending news is due.
    pub(super) fn due(&self) -> Option<Instant> {
        Some(self.wanted_at?.max(self.told_at + PAUSE).max(self.drained_at - BURST))
    }

    /// Records that news is being sent now.
    pub(super) fn told(&mut self, now: Instant) {
        (self.wanted_at, self.told_at) = (None, now);
    }

    /// Adds a message's `bytes` of news to the bucket.
    pub(super) fn spend(&mut self, now: Instant, bytes: usize) {
        let micros = u64::try_from(bytes).unwrap_or(u64::MAX).saturating_mul(1_000) / BYTES_PER_MS;
        self.drained_at = (self.drained_at.max(now) + Duration::from_micros(micros)).min(now + LONGEST);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    #[test]
    fn news_is_passed_on_soon_and_not_too_often() {
        let mut throttle = Throttle::default();
        assert_eq!(throttle.due(), None);
        throttle.hurry(ms(1_000));
        throttle.hurry(ms(1_040));
        assert_eq!(throttle.due(), Some(ms(1_050)));
        throttle.told(ms(1_050));
        assert_eq!(throttle.due(), None);
        throttle.hurry(ms(1_060));
        assert_eq!(throttle.due(), Some(ms(1_200)));
    }

    #[test]
    fn a_lot_of_news_waits_until_the_links_have_borne_it() {
        let mut throttle = Throttle::default();
        throttle.told(ms(1_000));
        throttle.hurry(ms(1_000));
        (0..10).for_each(|_| throttle.spend(ms(1_020), 1_000));
        assert_eq!(throttle.due(), Some(ms(1_930)), "10 kB take a second, less the burst");
        (0..5_000).for_each(|_| throttle.spend(ms(1_020), 1_000));
        assert_eq!(throttle.due(), Some(ms(2_930)), "who answers many is not silenced for minutes");
    }
}
