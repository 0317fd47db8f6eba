//! Decides when news is passed on.
//!
//! One change often brings others, and each wave of dials costs bytes and processor time. So news waits briefly for
//! more, and waves come no faster than the links and the processor can bear.

use core::time::Duration;

use super::bucket::Bucket;
use crate::basics::time::Instant;

/// The delay before news is passed on, so that news that follows shortly can go with it.
pub(crate) const COALESCE_DELAY: Duration = Duration::from_millis(50);

/// The minimum time between two waves of news.
const MIN_INTERVAL: Duration = Duration::from_millis(150);

/// The burst allowance and the drain rate of the bucket. A node that sends more news has to wait.
const BURST: Duration = Duration::from_millis(90);
const BYTES_PER_MS: u64 = 10;

/// The cap on that wait: a seed answers thousands of nodes at once, and still has its own news to pass on.
const MAX_DELAY: Duration = Duration::from_secs(2);

/// The timing of waves. A *wave* is the few exchanges that pass pending news on at one instant.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Waves {
    sent_at: Instant,
    /// The bytes of news in all messages, including answers. When half of the nodes vanish at once, every node has much
    /// news for every other.
    bytes: Bucket,
}

impl Waves {
    /// Returns when news that has waited since `since` is due, if waves are at least `pause` apart.
    pub(super) fn due(&self, since: Instant, pause: Duration) -> Instant {
        (since + COALESCE_DELAY).max(self.sent_at + pause.max(MIN_INTERVAL)).max(self.bytes.opens_at(BURST))
    }

    pub(super) fn sent(&mut self, now: Instant) {
        self.sent_at = now;
    }

    pub(super) fn charge(&mut self, now: Instant, bytes: usize) {
        let micros = u64::try_from(bytes).unwrap_or(u64::MAX).saturating_mul(1_000) / BYTES_PER_MS;
        self.bytes.add(now, Duration::from_micros(micros), MAX_DELAY);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    #[test]
    fn news_is_forwarded_promptly_but_rate_limited() {
        let mut waves = Waves::default();
        assert_eq!(waves.due(ms(1_000), Duration::ZERO), ms(1_050));
        waves.sent(ms(1_050));
        assert_eq!(waves.due(ms(1_060), Duration::ZERO), ms(1_200));
        assert_eq!(waves.due(ms(1_060), Duration::from_secs(1)), ms(2_050));
    }

    #[test]
    fn large_news_delays_the_next_wave() {
        let mut waves = Waves::default();
        waves.sent(ms(1_000));
        (0..10).for_each(|_| waves.charge(ms(1_020), 1_000));
        assert_eq!(waves.due(ms(1_000), Duration::ZERO), ms(1_930), "10 kB take a second, less the burst");
        (0..5_000).for_each(|_| waves.charge(ms(1_020), 1_000));
        assert_eq!(
            waves.due(ms(1_000), Duration::ZERO),
            ms(2_930),
            "a node that answers many is not silenced for long"
        );
    }
}
