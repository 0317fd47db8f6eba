//! Idle connections that stay open after their exchange. The operating system closes them when a process ends, so the
//! peer notices within milliseconds.

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::Instant;
use crate::exchange::ExchangeId;
use crate::wire::tidings::NodeHash;

/// A connection is replaced after this time, before common firewalls forget it.
pub(crate) const RENEWAL: Duration = Duration::from_secs(200);

/// The age at which a connection that was not replaced is closed, because the peer may have vanished.
pub(crate) const LIFETIME: Duration = Duration::from_secs(400);

/// The maximum number of connections kept for watchers. A node has one watcher, but while members come and go, several
/// may assume that role.
const MOST_ACCEPTED: usize = 3;

/// The maximum number of connections that a node keeps.
pub(crate) const MOST: usize = MOST_ACCEPTED + 1;

/// A node's idle connections. If a method returns an exchange, the caller must close its connection.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Kept {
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

impl Kept {
    /// Returns the peer of a connection, if the connection is kept.
    pub(crate) fn peer(&self, exchange: ExchangeId) -> Option<&NodeId> {
        let mut all = self.dialled.iter().chain(&self.accepted);
        all.find(|connection| connection.exchange == exchange).map(|connection| &connection.peer)
    }

    /// Sets the watched member. If it has changed, returns the connection to the previous one.
    pub(crate) fn watch(&mut self, member: Option<NodeHash>) -> Option<ExchangeId> {
        if core::mem::replace(&mut self.watched, member) == member {
            return None;
        }
        self.release()
    }

    /// Returns the connection to the watched member, which is not needed while that member keeps one to this node.
    pub(crate) fn release(&mut self) -> Option<ExchangeId> {
        (self.dial_at, self.backoff) = Default::default();
        self.dialled.take().map(|connection| connection.exchange)
    }

    /// Returns whether to dial the watched member now, and if so schedules the next dial. The wait doubles while the
    /// member keeps no connection, for example because it runs an older version.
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
        if self.accepted.len() <= MOST_ACCEPTED {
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
