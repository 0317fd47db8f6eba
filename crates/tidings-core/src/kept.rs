//! Connections that stay open after their exchange, without traffic. The system closes them when a process ends, so the
//! other side learns of that within milliseconds.

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::exchange::ExchangeId;
use crate::id::NodeId;
use crate::time::Instant;
use crate::wire::tidings::NodeHash;

/// A connection is replaced after this time, before common firewalls forget it.
const RENEWAL: Duration = Duration::from_secs(200);

/// One that was not replaced is closed after this time: its other end may have vanished.
pub(crate) const LIFETIME: Duration = Duration::from_secs(400);

/// A node has one watcher. While members come and go, more may take themselves for it.
const MOST_ACCEPTED: usize = 3;

/// A node keeps no more connections than this.
pub(crate) const MOST: usize = MOST_ACCEPTED + 1;

/// The idle connections of one node. Methods that return an exchange leave it to the caller to close its connection.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Kept {
    /// The member that this node watches, and the connection to it.
    watched: Option<NodeHash>,
    dialled: Option<Connection>,
    /// When that member is dialled next, and how long the last wait was.
    dial_at: Instant,
    backoff: Duration,
    /// The oldest first.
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
    /// Who is at the other end of a connection, if it is kept.
    pub(crate) fn peer(&self, exchange: ExchangeId) -> Option<&NodeId> {
        let mut all = self.dialled.iter().chain(&self.accepted);
        all.find(|connection| connection.exchange == exchange).map(|connection| &connection.peer)
    }

    /// Watches this member from now on. Returns the connection to the former one.
    pub(crate) fn watch(&mut self, member: Option<NodeHash>) -> Option<ExchangeId> {
        if core::mem::replace(&mut self.watched, member) == member {
            return None;
        }
        (self.dial_at, self.backoff) = Default::default();
        self.dialled.take().map(|connection| connection.exchange)
    }

    /// Whether to dial the watched member now. The waits double while it keeps no connection, as an older version does.
    pub(crate) fn take_turn(&mut self, now: Instant, round: Duration) -> bool {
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
        (self.dial_at, self.backoff) = (now + RENEWAL, Duration::ZERO);
        self.dialled.replace(Connection { exchange, peer, since: now }).map(|connection| connection.exchange)
    }

    /// Keeps a watcher's connection. Returns the oldest if they are too many.
    pub(crate) fn keep_accepted(&mut self, now: Instant, exchange: ExchangeId, peer: NodeId) -> Option<ExchangeId> {
        self.accepted.push_back(Connection { exchange, peer, since: now });
        (self.accepted.len() > MOST_ACCEPTED).then(|| self.accepted.pop_front())?.map(|oldest| oldest.exchange)
    }

    /// Takes out a connection whose lifetime is over.
    pub(crate) fn next_expired(&mut self, now: Instant) -> Option<ExchangeId> {
        let mut all = self.dialled.iter().chain(&self.accepted);
        let exchange = all.find(|connection| connection.since + LIFETIME <= now)?.exchange;
        self.remove(exchange);
        Some(exchange)
    }

    /// A connection has ended. Returns the watched member if it led there.
    pub(crate) fn remove(&mut self, exchange: ExchangeId) -> Option<NodeHash> {
        self.accepted.retain(|connection| connection.exchange != exchange);
        self.dialled.take_if(|connection| connection.exchange == exchange)?;
        self.dial_at = Instant::ZERO;
        self.watched
    }
}
