//! The phi-accrual failure detector of aiocluster's dialect: measures a node's silence in multiples of its mean
//! heartbeat interval.
//!
//! It follows "The φ Accrual Failure PhiDetector" (Hayashibara et al., 2004) in aiocluster's simplified form: phi is the
//! time since the last heartbeat divided by the mean interval, without a logarithm, and the mean starts from a
//! weighted prior. aiocluster stores the last 1,000 intervals, or 8 kB per peer. Here a sum and a count replace them:
//! once the window is full, each new sample replaces one of average length, so old samples fade at the same rate.
//!
//! There are two additions, which [`FailureDetectorConfig::aiocluster`] turns off. The prior weighs as much as a full
//! window, so it never fades. And the allowed silence grows while this node's own exchanges fail, as in Lifeguard
//! ([`crate::FailureDetectorConfig::local_health_weight`]).
//!
//! [`FailureDetectorConfig::aiocluster`]: crate::FailureDetectorConfig::aiocluster

use core::time::Duration;

use crate::basics::time::Instant;
use crate::config::Config;

/// The detector's parameters at one moment: the settings, adjusted for this node's own health.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PhiDetector {
    phi_threshold: f64,
    window_size: u32,
    max_interval: Duration,
    prior_sum_secs: f64,
    prior_weight: f64,
    /// The factor by which the allowed silence is extended.
    patience: f64,
}

impl PhiDetector {
    /// Creates a detector. `failure_ratio` is the fraction of this node's own exchanges that fail, from 0 to 1.
    #[must_use]
    pub fn new(config: &Config, failure_ratio: f64) -> PhiDetector {
        let settings = &config.failure_detector;
        PhiDetector {
            phi_threshold: settings.phi_threshold,
            window_size: settings.sampling_window_size,
            max_interval: config.max_interval(),
            prior_sum_secs: settings.prior_weight * config.initial_interval().as_secs_f64(),
            prior_weight: settings.prior_weight,
            // Squared, so that a few failures (with hosts that have just vanished, say) count for little.
            patience: 1.0 + settings.local_health_weight * failure_ratio * failure_ratio,
        }
    }

    /// Adjusts the detector for a node whose incoming digests list only this share of the live nodes. As the others
    /// have to wait for their turn, all times grow by half of the missing factor, up to 16 times.
    #[must_use]
    pub(crate) fn with_coverage(self, share: f64) -> PhiDetector {
        if share.is_nan() || share >= 1.0 {
            return self;
        }
        // Only half of the factor, because digests list nodes with a new heartbeat first.
        let longer = (0.5 + 0.5 / share).clamp(1.0, MAX_COVERAGE_FACTOR);
        let max_interval = Duration::try_from_secs_f64(self.max_interval.as_secs_f64() * longer);
        PhiDetector { patience: self.patience * longer, max_interval: max_interval.unwrap_or(Duration::MAX), ..self }
    }

    pub(crate) fn max_interval(&self) -> Duration {
        self.max_interval
    }

    pub(crate) fn phi_threshold(&self) -> f64 {
        self.phi_threshold
    }

    /// Returns whether `now` is more than `max_interval` after `at`: longer than a live node goes without a heartbeat.
    pub(crate) fn is_long_after(&self, at: Instant, now: Instant) -> bool {
        now > at + self.max_interval
    }
}

/// The maximum factor by which low digest coverage extends the allowed silence.
const MAX_COVERAGE_FACTOR: f64 = 16.0;

/// The heartbeat history of one node, in constant memory. Its instants come from a clock that stops while this
/// process is paused.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub struct HeartbeatWindow {
    /// The time of the last heartbeat, if there was one.
    last: Instant,
    /// The number of heartbeats in the window, one more than the intervals; 0 before the first.
    heartbeats: u32,
    /// The sum of the intervals. Seven digits are enough for a mean.
    sum_secs: f32,
}

impl HeartbeatWindow {
    /// Records a heartbeat that is higher than the previous one.
    ///
    /// The first heartbeat adds no sample. Neither does one after more than `max_interval`, because the node was
    /// away.
    pub fn report_heartbeat(&mut self, now: Instant, detector: &PhiDetector) {
        if let Some(last) = self.last_heartbeat() {
            if last > now {
                return;
            }
            let interval = now.saturating_duration_since(last);
            if interval <= detector.max_interval {
                self.add_sample(interval, detector.window_size);
            }
        }
        self.last = now;
        self.heartbeats = self.heartbeats.max(1);
    }

    /// Treats the node as having sent heartbeats until `until`, because it is known by other means to be alive.
    pub(crate) fn expect_until(&mut self, until: Instant, detector: &PhiDetector) {
        let usual_secs = detector.prior_sum_secs / detector.prior_weight;
        let usual = Duration::try_from_secs_f64(usual_secs).unwrap_or(Duration::from_secs(1));
        *self = HeartbeatWindow { last: until, sum_secs: usual.as_secs_f32(), heartbeats: 2 };
    }

    /// Returns the time of the last heartbeat.
    pub(crate) fn last_heartbeat(&self) -> Option<Instant> {
        if self.heartbeats > 0 { Some(self.last) } else { None }
    }

    /// Returns the number of intervals in the sum.
    fn samples(&self) -> u32 {
        self.heartbeats.saturating_sub(1)
    }

    /// Returns whether the last heartbeat came more than `max_interval` after `at`.
    pub(crate) fn has_beaten_long_after(&self, at: Instant, detector: &PhiDetector) -> bool {
        self.last_heartbeat().is_some_and(|last| detector.is_long_after(at, last))
    }

    fn add_sample(&mut self, interval: Duration, window_size: u32) {
        if self.samples() >= window_size {
            self.sum_secs -= self.sum_secs / self.samples() as f32;
        } else {
            self.heartbeats = self.heartbeats.saturating_add(1);
        }
        self.sum_secs += interval.as_secs_f32();
    }

    /// Discards the intervals but keeps the time of the last heartbeat, so that one more heartbeat soon afterwards
    /// revives the node.
    pub fn reset(&mut self) {
        self.sum_secs = 0.0;
        self.heartbeats = self.heartbeats.min(1);
    }

    /// Returns one unit of phi in seconds: the mean interval, including prior and patience. `None` before the first
    /// sample.
    fn unit_secs(&self, detector: &PhiDetector) -> Option<f64> {
        if self.samples() == 0 {
            return None;
        }
        let mean =
            (f64::from(self.sum_secs) + detector.prior_sum_secs) / (f64::from(self.samples()) + detector.prior_weight);
        // A mean of zero (all heartbeats in one instant, no prior) would make phi a NaN.
        Some((mean * detector.patience).max(1e-9))
    }

    /// The suspicion level. `None` until two heartbeats have followed the first value.
    #[must_use]
    pub fn phi(&self, now: Instant, detector: &PhiDetector) -> Option<f64> {
        let elapsed = now.saturating_duration_since(self.last_heartbeat()?).as_secs_f64();
        Some(elapsed / self.unit_secs(detector)?)
    }

    /// Whether phi is known and does not exceed the threshold.
    #[must_use]
    pub fn is_alive(&self, now: Instant, detector: &PhiDetector) -> bool {
        self.phi(now, detector).is_some_and(|phi| phi <= detector.phi_threshold)
    }

    /// When phi will exceed the threshold if no more heartbeats arrive. `None` while phi is unknown.
    #[must_use]
    pub fn suspect_at(&self, detector: &PhiDetector) -> Option<Instant> {
        self.exceeds_at(detector.phi_threshold, detector)
    }

    /// Returns when phi will exceed `phi` if no more heartbeats arrive. `None` while phi is unknown.
    pub(crate) fn exceeds_at(&self, phi: f64, detector: &PhiDetector) -> Option<Instant> {
        // A margin for rounding errors.
        const ROUNDING_MARGIN: Duration = Duration::from_micros(1);
        let silence = phi * self.unit_secs(detector)?;
        let silence = Duration::try_from_secs_f64(silence).unwrap_or(Duration::MAX);
        Some(self.last_heartbeat()? + silence + ROUNDING_MARGIN)
    }
}

#[cfg(test)]
mod tests;
