//! How much this node may spend on dials. It halves with lateness and grows in steps, as TCP's window does with loss.

use core::time::Duration;

use super::bucket::Bucket;
use crate::basics::time::Instant;
use crate::config::Config;

/// From this allowance on, there is no limit. It is more than a node spends when half of its cluster vanishes.
const UNLIMITED: u32 = 1_024;

/// The first halving starts from what the node has spent, but from no less than this. A quiet node spends next to
/// nothing, and one stall should not leave it unable to probe.
const MIN_BEFORE_HALVING: u32 = 16;

/// The allowance never falls below this, nor below half of a connection.
const MIN_ALLOWANCE: u32 = 2;

/// The allowance doubles in each round once it has not been halved for this long. Until then it grows by a quarter.
const FAST_GROWTH_AFTER: Duration = Duration::from_secs(5);

/// The allowance with which a [trial](Cause) begins, unless the limit is higher. Probes over new connections
/// can use up even this much.
const TRIAL_ALLOWANCE: u32 = 32;

/// A trial begins once no timer has been late for this long.
const TRIAL_AFTER: Duration = Duration::from_secs(1);

/// The dials of this much time may be opened at once.
const BURST: Duration = Duration::from_millis(500);

/// The most time that a node can owe, however much it has spent.
const MAX_DEBT: Duration = Duration::from_secs(5);

/// Why the allowance is limited.
///
/// A node cannot tell whether its own work made it late, or a pause that has ended. So once its timers are on time again,
/// it begins a *trial* of a higher allowance. The next late timer brings back the limit, which has meanwhile grown only
/// slowly.
///
/// Protocol: `allowance-trial`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
enum Cause {
    Congestion,
    /// Timers have run late.
    Late {
        trial_at: Instant,
    },
    /// Timers are on time again. This allowance applies, and doubles in each round.
    WasLate {
        trial: u32,
    },
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Limit {
    per_period: u32,
    lowered_at: Instant,
    cause: Cause,
}

/// The cost that this node may spend in a *period*: a round, or a second if rounds are longer.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Allowance {
    limit: Option<Limit>,
    bucket: Bucket,
    /// The cost spent in this round and in the one before.
    spent: [u32; 2],
}

impl Allowance {
    /// Returns when the next dial may be opened.
    pub(super) fn opens_at(&self) -> Instant {
        let earned_at = self.bucket.opens_at(BURST);
        if let Some(Limit { cause: Cause::Late { trial_at }, .. }) = self.limit {
            earned_at.min(trial_at)
        } else {
            earned_at
        }
    }

    /// Returns how long this node needs to earn `cost`. Zero if there is no limit.
    pub(super) fn time_for(&self, cost: u32, config: &Config) -> Duration {
        let Some(limit) = self.limit else { return Duration::ZERO };
        let trial = if let Cause::WasLate { trial } = limit.cause { trial } else { 0 };
        period(config).saturating_mul(cost) / limit.per_period.max(trial).max(1)
    }

    pub(super) fn spend(&mut self, now: Instant, cost: u32, config: &Config) {
        self.begin_trial(now);
        self.spent[0] = self.spent[0].saturating_add(cost);
        self.bucket.add(now, self.time_for(cost, config), MAX_DEBT);
    }

    /// Ends or postpones the trial, because a timer has run late.
    pub(super) fn postpone_trial(&mut self, now: Instant) {
        if let Some(limit) = self.limit.as_mut().filter(|limit| limit.cause != Cause::Congestion) {
            limit.cause = Cause::Late { trial_at: now + TRIAL_AFTER };
        }
    }

    /// Begins the trial if it is due. What the node owes was reckoned at the lower limit, and is dropped.
    fn begin_trial(&mut self, now: Instant) {
        if let Some(limit) = &mut self.limit
            && matches!(limit.cause, Cause::Late { trial_at } if trial_at <= now)
        {
            limit.cause = Cause::WasLate { trial: TRIAL_ALLOWANCE };
            self.bucket = Bucket::default();
        }
    }

    /// Sets the allowance to half of itself, or of the recent spending if that is less, down to a floor. Does so at
    /// most once in a period. `connection` is the cost of a connection.
    ///
    /// Protocol: `allowance-decrease`.
    pub(super) fn halve(&mut self, now: Instant, connection: u32, config: &Config) {
        if self.limit.is_some_and(|limit| now < limit.lowered_at + period(config)) {
            return;
        }
        let spent = self.spent[0].max(self.spent[1]) / periods_a_round(config);
        let before = self.limit.map_or(UNLIMITED, |limit| limit.per_period).min(spent.max(MIN_BEFORE_HALVING));
        let per_period = (before / 2).max(connection / 2).max(MIN_ALLOWANCE);
        self.limit = Some(Limit { per_period, lowered_at: now, cause: Cause::Late { trial_at: now + TRIAL_AFTER } });
    }

    /// Drops the allowance to its minimum, because of congestion.
    pub(crate) fn cut_for_congestion(&mut self, now: Instant) {
        self.limit = Some(Limit { per_period: MIN_ALLOWANCE, lowered_at: now, cause: Cause::Congestion });
    }

    /// Returns whether congestion limits the allowance.
    pub(super) fn is_cut_for_congestion(&self) -> bool {
        self.limit.is_some_and(|limit| limit.cause == Cause::Congestion)
    }

    /// Raises the allowance unless it was halved within the last period, and lifts the limit at `UNLIMITED`.
    ///
    /// Protocol: `allowance-increase`.
    pub(super) fn begin_round(&mut self, now: Instant, config: &Config) {
        if let Some(Limit { cause: Cause::WasLate { trial }, .. }) = &mut self.limit {
            *trial = trial.saturating_mul(2).min(UNLIMITED);
        }
        self.begin_trial(now);

        self.spent = [0, self.spent[0]];

        let Some(limit @ Limit { per_period, lowered_at, .. }) = self.limit else { return };
        if now < lowered_at + period(config) {
            return;
        }
        let step = if now >= lowered_at + FAST_GROWTH_AFTER { per_period } else { per_period / 4 + 1 };
        let per_period = per_period.saturating_add(step.saturating_mul(periods_a_round(config)));
        self.limit = (per_period < UNLIMITED).then_some(Limit { per_period, ..limit });
    }
}

fn period(config: &Config) -> Duration {
    config.gossip_interval.min(Duration::from_secs(1))
}

fn periods_a_round(config: &Config) -> u32 {
    u32::try_from(config.gossip_interval.as_secs()).unwrap_or(u32::MAX).max(1)
}
