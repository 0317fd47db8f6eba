//! The deadlines of open exchanges, ordered by time.

use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use crate::basics::time::{Instant, Timers};
use crate::exchange::ExchangeId;

/// The timeout that ended an exchange: a field of [`ExchangeTimeouts`](crate::ExchangeTimeouts).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Deadline {
    /// `connect`: the connection was not established in time.
    Connect,
    /// `packet`: our packet was not sent, or the peer's was not received completely, in time.
    Packet,
    /// `total`: every step was in time, but the whole exchange was not.
    Total,
    /// No timeout passed, but the node no longer needs the connection: the answer has arrived on another way, or a more
    /// important exchange needs the slot. This says nothing about the peer.
    Superseded,
}

/// The name of the field.
impl fmt::Display for Deadline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Deadline::Connect => "connect",
            Deadline::Packet => "packet",
            Deadline::Total => "total",
            Deadline::Superseded => "superseded",
        })
    }
}

/// The deadlines of one step of an exchange, on the active clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Due {
    pub(super) usual: Instant,
    /// The deadline that applies while many accepted exchanges are open.
    pub(super) crowded: Instant,
}

/// The deadlines of all open exchanges.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Deadlines {
    usual: Timers<ExchangeId>,
    crowded: Timers<ExchangeId>,
    /// Whether `crowded` applies instead of `usual`.
    is_crowded: bool,
    /// The time before which no exchange is overdue.
    extended_to: Instant,
}

impl Deadlines {
    pub(super) fn set(&mut self, exchange: ExchangeId, due: Due) {
        self.usual.set(exchange, due.usual);
        self.crowded.set(exchange, due.crowded);
    }

    /// Makes an exchange's deadlines later by `time`, up to `limit`.
    pub(super) fn postpone(&mut self, exchange: ExchangeId, time: Duration, limit: Instant) {
        if let Some(Due { usual, crowded }) = self.both(exchange) {
            self.set(exchange, Due { usual: limit.min(usual + time), crowded: limit.min(crowded + time) });
        }
    }

    pub(super) fn cancel(&mut self, exchange: ExchangeId) {
        self.usual.cancel(&exchange);
        self.crowded.cancel(&exchange);
    }

    /// Switches between the usual deadlines and the shorter ones for when many accepted exchanges are open.
    pub(super) fn set_crowded(&mut self, is_crowded: bool) {
        self.is_crowded = is_crowded;
    }

    /// Postpones all deadlines until at least `active`.
    pub(super) fn extend_to(&mut self, active: Instant) {
        self.extended_to = active;
    }

    fn in_force(&self) -> &Timers<ExchangeId> {
        if self.is_crowded { &self.crowded } else { &self.usual }
    }

    /// Returns an exchange's deadline.
    pub(super) fn of(&self, exchange: ExchangeId) -> Option<Instant> {
        self.in_force().get(&exchange)
    }

    /// Returns an exchange's deadlines, whichever applies.
    pub(super) fn both(&self, exchange: ExchangeId) -> Option<Due> {
        Some(Due { usual: self.usual.get(&exchange)?, crowded: self.crowded.get(&exchange)? })
    }

    /// Returns the next deadline.
    pub(super) fn next(&self) -> Option<Instant> {
        self.in_force().next().map(|due| self.extended_to.max(due))
    }

    /// Returns the exchanges whose deadline has passed, earliest first.
    pub(super) fn overdue(&self, active: Instant) -> Vec<ExchangeId> {
        if active < self.extended_to {
            return Vec::new();
        }
        self.in_force().iter().take_while(|(due, _)| *due <= active).map(|(_, exchange)| *exchange).collect()
    }

    /// Returns whether exactly these exchanges have deadlines.
    pub(super) fn are(&self, exchanges: impl Iterator<Item = ExchangeId>) -> bool {
        let mut count = 0;
        for id in exchanges {
            if self.both(id).is_none() {
                return false;
            }
            count += 1;
        }
        self.usual.len() == count && self.crowded.len() == count
    }
}
