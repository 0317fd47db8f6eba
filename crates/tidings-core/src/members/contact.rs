//! How this node hears from and reaches each member.

use core::num::NonZeroU32;
use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::Instant;
use crate::config::Config;
use crate::exchange::Outcome;
use crate::members::{Members, Peer};
use crate::status::snapshot::{Contact, DialFailure};

/// The stored reason why the last exchange with a member failed.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Failure {
    outcome: Outcome,
    at: Instant,
    consecutive_failures: u32,
}

impl Failure {
    fn after(before: Option<Failure>, at: Instant, outcome: Outcome) -> Failure {
        let before = before.map_or(0, |failure| failure.consecutive_failures);
        Failure { outcome, at, consecutive_failures: before.saturating_add(1) }
    }

    fn shown(self, now: Instant) -> DialFailure {
        DialFailure::new(self.outcome, now.saturating_duration_since(self.at), self.consecutive_failures)
    }
}

impl Members {
    /// Records how a connection to a member went: it failed with `outcome`, or was answered.
    pub(crate) fn connected(&mut self, id: &NodeId, now: Instant, outcome: Option<Outcome>) {
        self.change_by_id(id, |peer| {
            let Some(outcome) = outcome else { return peer.clear_cold(|cold| cold.connection_failure = None) };
            let failure = &mut peer.cold_mut().connection_failure;
            *failure = Some(Failure::after(*failure, now, outcome));
        });
    }

    /// Records the answer to a dial. Returns whether `id` is a member.
    pub(crate) fn answered(&mut self, id: &NodeId, round_trip: Duration) -> bool {
        let micros = u32::try_from(round_trip.as_micros()).unwrap_or(u32::MAX);
        let millis = u16::try_from(round_trip.as_millis()).unwrap_or(u16::MAX);
        let changed = self.change_by_id(id, |peer| {
            peer.round_trip = Some(NonZeroU32::new(micros).unwrap_or(NonZeroU32::MIN));
            // Ignore a round trip of zero, which only a coarse clock or a simulator reports. As the base, it would make
            // real answers seem slow.
            if !round_trip.is_zero() {
                peer.pulse.base_round_trip = millis.min(peer.pulse.base_round_trip.saturating_add(1));
            }
            peer.clear_cold(|cold| cold.failure = None);
        });
        changed.is_some()
    }

    /// Records a dial that a member did not answer.
    pub(crate) fn failed(&mut self, id: &NodeId, now: Instant, outcome: Outcome) {
        self.change_by_id(id, |peer| {
            let failure = &mut peer.cold_mut().failure;
            *failure = Some(Failure::after(*failure, now, outcome));
        });
    }
}

impl Peer {
    /// Returns the round-trip time of the last answered exchange.
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.round_trip.map(|micros| Duration::from_micros(micros.get().into()))
    }

    /// Returns the shortest of the recent round-trip times, or over a minute if the member has never answered.
    pub(crate) fn base_round_trip(&self) -> Duration {
        Duration::from_millis(self.pulse.base_round_trip.into())
    }

    /// Returns whether the last dial failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.cold().is_some_and(|cold| cold.failure.is_some())
    }

    /// Returns whether to ask the peer if it has really left. A live peer is asked when its farewell or leave is only
    /// a second-hand report. A peer that is listed as left is asked if it has outlived its farewell, and either was
    /// seen after the last dial failed or, without such a failure, never confirmed the farewell.
    pub(crate) fn is_to_confirm_farewell(&self, config: &Config) -> bool {
        let is_open = match self.cold().and_then(|cold| cold.failure) {
            Some(failure) => self.pulse.last_seen().instant() > failure.at,
            None => !self.is_farewell_confirmed(),
        };
        self.has_doubtful_farewell()
            || self.leave_report(config).is_some()
            || (is_open && self.outlives_farewell(config))
    }

    /// Returns when the last dial was refused, if it was.
    pub(crate) fn refused_at(&self) -> Option<Instant> {
        self.cold()?.failure.filter(|failure| failure.outcome == Outcome::Refused).map(|failure| failure.at)
    }

    /// Like `refused_at`, but also returns the time of the last failure if more dials failed in a row than packet loss
    /// explains.
    pub(crate) fn shut_at(&self) -> Option<Instant> {
        const MIN_FAILURES: u32 = 16;
        let failure = self.cold()?.failure?;
        if failure.consecutive_failures >= MIN_FAILURES { Some(failure.at) } else { self.refused_at() }
    }

    /// Clears the last dial failure, which no longer matters once the peer is live.
    pub(super) fn forget_failure(&mut self) {
        self.clear_cold(|cold| {
            cold.failure = None;
            cold.connection_failure = None;
        });
    }

    /// Returns how this node hears from and reaches the peer, for users.
    pub(crate) fn contact(&self, now: Instant) -> Contact {
        let failure = self.cold().and_then(|cold| cold.failure);
        Contact {
            heard_from: self.pulse.heard_from().cloned(),
            round_trip: self.round_trip(),
            failure: failure.map(|failure| failure.shown(now)),
            connection_failure: self.cold().and_then(|cold| Some(cold.connection_failure?.shown(now))),
            datagrams_fail: false,
        }
    }
}
