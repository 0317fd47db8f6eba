//! How this node hears from and reaches each member, and the evidence against it.

use core::num::NonZeroU32;
use core::time::Duration;

use crate::config::Config;
use crate::evidence::Evidence;
use crate::exchange::Outcome;
use crate::members::Peer;
use crate::snapshot::{Contact, DialFailure};
use crate::time::Instant;

/// Why the last exchange with a member came to nothing, as it is kept.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Failure {
    outcome: Outcome,
    at: Instant,
    consecutive_failures: u32,
}

impl Peer {
    /// It has answered.
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.round_trip.map(|micros| Duration::from_micros(micros.get().into()))
    }

    pub(crate) fn answered(&mut self, round_trip: Duration) {
        let micros = u32::try_from(round_trip.as_micros()).unwrap_or(u32::MAX);
        self.round_trip = Some(NonZeroU32::new(micros).unwrap_or(NonZeroU32::MIN));
        self.forget_failure();
    }

    /// It was dialled, and has not answered.
    pub(crate) fn failed(&mut self, now: Instant, outcome: Outcome) {
        let failure = &mut self.aside_mut().failure;
        let before = failure.map_or(0, |failure| failure.consecutive_failures);
        *failure = Some(Failure { outcome, at: now, consecutive_failures: before.saturating_add(1) });
    }

    /// Whether the last dial failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.aside().is_some_and(|aside| aside.failure.is_some())
    }

    /// Whether to ask it if its farewell is true: it was live just now, or it has lived on and has not confirmed the farewell.
    pub(crate) fn is_to_confirm_farewell(&self, config: &Config) -> bool {
        let is_open = match self.aside().and_then(|aside| aside.failure) {
            Some(failure) => self.pulse.last_seen().instant() > failure.at,
            None => !self.is_farewell_sure,
        };
        self.has_doubtful_farewell() || is_open && self.outlives_farewell(config)
    }

    /// When its port refused the last dial, if it did.
    pub(crate) fn refused_at(&self) -> Option<Instant> {
        self.aside()?.failure.filter(|failure| failure.outcome == Outcome::Refused).map(|failure| failure.at)
    }

    /// The same, or when the last of more dials failed than lost packets explain.
    pub(crate) fn shut_at(&self) -> Option<Instant> {
        const MANY: u32 = 16;
        let failure = self.aside()?.failure?;
        self.refused_at().or((failure.consecutive_failures >= MANY).then_some(failure.at))
    }

    /// It is live from now on: that it did not answer before says nothing.
    pub(super) fn forget_failure(&mut self) {
        self.clear_aside(|aside| aside.failure = None);
    }

    /// Why it is suspect or dead.
    pub(crate) fn evidence(&self) -> Option<&Evidence> {
        self.aside()?.evidence.as_ref()
    }

    /// How it is heard and reached, for users.
    pub(crate) fn contact(&self, now: Instant) -> Contact {
        let failure = self.aside().and_then(|aside| aside.failure);
        Contact {
            heard_from: self.heard_from.clone(),
            round_trip: self.round_trip(),
            failure: failure.map(|Failure { outcome, at, consecutive_failures }| DialFailure {
                outcome,
                ago: now.saturating_duration_since(at),
                consecutive_failures,
            }),
        }
    }
}
