//! The connections between members and their watchers, which carry nothing after their first exchange. The operating
//! system closes them when a process ends, so the watcher notices within milliseconds.

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::Instant;
use crate::exchange::ExchangeId;
use crate::wire::tidings::NodeHash;

use super::{LIFETIME, RENEWAL};

/// The maximum number of connections kept for watchers. A node has one watcher, but while members come and go, several
/// may assume that role.
const MAX_ACCEPTED: usize = 3;

/// The maximum number of these connections.
pub(crate) const MAX_WATCH_CONNECTIONS: usize = MAX_ACCEPTED + 1;

/// The watchers' part of the pool. If a method returns an exchange, the caller must close its connection.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Watch {
    /// The member that this node watches, and the connection to it.
    watched: Option<NodeHash>,
    dialled: Option<Connection>,
    /// When to dial the watched member next, and the length of the last wait.
    dial_at: Instant,
    backoff: Duration,
    /// The watchers' connections, oldest first.
    accepted: VecDeque<Connection>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Connection {
    exchange: ExchangeId,
    peer: NodeId,
    since: Instant,
}

impl Watch {
    /// Returns the peer of a connection, if the connection is kept.
    pub(crate) fn peer(&self, exchange: ExchangeId) -> Option<&NodeId> {
        let mut all = self.dialled.iter().chain(&self.accepted);
        all.find(|connection| connection.exchange == exchange).map(|connection| &connection.peer)
    }

    /// Sets the watched member. `is_calling`: it keeps a reusable connection to this node, whose end reveals a killed
    /// process just as well. If so, or if the member has changed, resets the wait between dials, and removes and
    /// returns the dialled connection.
    pub(crate) fn set_member(&mut self, member: Option<NodeHash>, is_calling: bool) -> Option<ExchangeId> {
        if self.watched == member && !is_calling {
            return None;
        }
        self.watched = member;
        self.dial_at = Instant::ZERO;
        self.backoff = Duration::ZERO;
        self.dialled.take().map(|connection| connection.exchange)
    }

    /// Returns whether to dial the watched member now, and if so schedules the next dial. The wait doubles while the
    /// member keeps no connection, for example because it does not reuse connections.
    pub(crate) fn schedule_dial(&mut self, now: Instant, round: Duration) -> bool {
        let is_due = self.dial_at <= now;
        if is_due {
            self.backoff = self.backoff.saturating_mul(2).max(round / 2).min(RENEWAL);
            self.dial_at = now + self.backoff;
        }
        is_due
    }

    pub(crate) fn watches(&self, member: NodeHash) -> bool {
        self.watched == Some(member)
    }

    /// Keeps a connection to the watched member. Returns the one that it replaces.
    pub(crate) fn keep_dialled(&mut self, now: Instant, exchange: ExchangeId, peer: NodeId) -> Option<ExchangeId> {
        self.dial_at = now + RENEWAL;
        self.backoff = Duration::ZERO;
        self.dialled.replace(Connection { exchange, peer, since: now }).map(|connection| connection.exchange)
    }

    /// Keeps a watcher's connection. Returns the oldest one if there are now too many.
    pub(crate) fn keep_accepted(&mut self, now: Instant, exchange: ExchangeId, peer: NodeId) -> Option<ExchangeId> {
        self.accepted.push_back(Connection { exchange, peer, since: now });
        if self.accepted.len() <= MAX_ACCEPTED {
            return None;
        }
        self.accepted.pop_front().map(|oldest| oldest.exchange)
    }

    /// Removes and returns a connection whose lifetime is over.
    pub(crate) fn next_expired(&mut self, now: Instant) -> Option<ExchangeId> {
        let mut all = self.dialled.iter().chain(&self.accepted);
        let exchange = all.find(|connection| connection.since + LIFETIME <= now)?.exchange;
        self.remove(exchange);
        Some(exchange)
    }

    /// Removes a connection that has ended. Returns the watched member if it was the connection to that member.
    pub(crate) fn remove(&mut self, exchange: ExchangeId) -> Option<NodeHash> {
        self.accepted.retain(|connection| connection.exchange != exchange);
        if self.dialled.as_ref()?.exchange != exchange {
            return None;
        }
        self.dialled = None;
        self.dial_at = Instant::ZERO;
        self.watched
    }
}
