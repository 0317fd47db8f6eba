//! The history of recently finished exchanges.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tidings_core::{Address, NodeId, Outcome};

use crate::stats::{Counter, OutcomeCounts};

/// The number of finished exchanges to remember.
const MAX_RECENT_EXCHANGES: usize = 256;

/// An exchange that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecentExchange {
    /// Exchanges are numbered from 1 in the order in which they end.
    pub sequence: u64,
    /// The side that opened the exchange.
    pub direction: Direction,
    /// The dialled address, before name resolution. For an accepted exchange, the peer's source address, which may
    /// differ from its listening address.
    pub address: Address,
    /// The peer's identity, or `None` if the node accepted no packet from it.
    pub peer: Option<NodeId>,
    /// The outcome under which [`DriverStats`](crate::DriverStats) counts the exchange.
    pub outcome: ExchangeOutcome,
    /// Why the exchange failed, in the same form as for members and seeds. `None` if it completed.
    pub failure: Option<Outcome>,
    /// When the exchange ended.
    pub ended: Instant,
    /// The duration of the exchange, including the time to connect.
    pub duration: Duration,
    /// Bytes sent, including length prefixes.
    pub bytes_sent: u64,
    /// Bytes received, including length prefixes.
    pub bytes_received: u64,
}

/// Which side opened an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    /// This node dialled the peer.
    Dialled,
    /// The peer dialled this node.
    Accepted,
}

/// How an exchange ended, in the categories of the counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ExchangeOutcome {
    /// The exchange completed normally.
    Completed,
    /// A packet was rejected, or the data was not a valid frame.
    Rejected,
    /// No connection: the host name did not resolve, or none of its addresses answered in time.
    Refused,
    /// Nothing was dialled: all addresses of the host are this node's own, or it may not dial them.
    Skipped,
    /// The exchange exceeded a deadline after connecting.
    TimedOut,
    /// The connection broke or was closed early.
    Failed,
    /// The TLS handshake failed, or one side rejected the other's certificate.
    TlsRefused,
    /// The node was shut down, its last handle was dropped, or one side no longer needed the connection.
    Cancelled,
    /// One side rejected the other's encryption key, or the handshake failed.
    KeyRefused,
}

impl fmt::Display for Direction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Direction::Dialled => "dialled",
            Direction::Accepted => "accepted",
        })
    }
}

impl fmt::Display for ExchangeOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            ExchangeOutcome::Completed => "completed",
            ExchangeOutcome::Rejected => "rejected",
            ExchangeOutcome::Refused => "refused",
            ExchangeOutcome::Skipped => "skipped",
            ExchangeOutcome::TimedOut => "timed-out",
            ExchangeOutcome::Failed => "failed",
            ExchangeOutcome::TlsRefused => "tls-refused",
            ExchangeOutcome::KeyRefused => "key-refused",
            ExchangeOutcome::Cancelled => "cancelled",
        })
    }
}

/// Remembers and counts finished exchanges.
#[derive(Debug, Default)]
pub(crate) struct History {
    dialled: [Counter; OUTCOMES],
    accepted: [Counter; OUTCOMES],
    recent: Mutex<Recent>,
}

const OUTCOMES: usize = ExchangeOutcome::KeyRefused as usize + 1;

#[derive(Debug, Default)]
struct Recent {
    exchanges: VecDeque<RecentExchange>,
    last_sequence: u64,
}

impl History {
    /// Adds an exchange and assigns its sequence number.
    pub(crate) fn push(&self, mut exchange: RecentExchange) {
        self.counters(exchange.direction)[exchange.outcome as usize].increment();
        let mut recent = self.lock();
        recent.last_sequence += 1;
        exchange.sequence = recent.last_sequence;
        if recent.exchanges.len() >= MAX_RECENT_EXCHANGES {
            recent.exchanges.pop_front();
        }
        recent.exchanges.push_back(exchange);
    }

    /// The remembered exchanges, oldest first.
    pub(crate) fn recent(&self) -> Vec<RecentExchange> {
        self.lock().exchanges.iter().cloned().collect()
    }

    pub(crate) fn counts(&self, direction: Direction) -> OutcomeCounts {
        let count = |outcome| self.counters(direction)[outcome as usize].get();
        OutcomeCounts {
            completed: count(ExchangeOutcome::Completed),
            rejected: count(ExchangeOutcome::Rejected),
            refused: count(ExchangeOutcome::Refused),
            skipped: count(ExchangeOutcome::Skipped),
            timed_out: count(ExchangeOutcome::TimedOut),
            failed: count(ExchangeOutcome::Failed),
            tls_refused: count(ExchangeOutcome::TlsRefused),
            key_refused: count(ExchangeOutcome::KeyRefused),
            cancelled: count(ExchangeOutcome::Cancelled),
        }
    }

    fn counters(&self, direction: Direction) -> &[Counter; OUTCOMES] {
        match direction {
            Direction::Dialled => &self.dialled,
            Direction::Accepted => &self.accepted,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Recent> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exchange(direction: Direction, outcome: ExchangeOutcome) -> RecentExchange {
        RecentExchange {
            sequence: 0,
            direction,
            address: Address::new("h", 1),
            peer: None,
            outcome,
            failure: None,
            ended: Instant::now(),
            duration: Duration::ZERO,
            bytes_sent: 0,
            bytes_received: 0,
        }
    }

    #[test]
    fn history_keeps_recent_exchanges_and_counts_all() {
        let history = History::default();
        for _ in 0..MAX_RECENT_EXCHANGES {
            history.push(exchange(Direction::Dialled, ExchangeOutcome::Completed));
        }
        assert_eq!(history.recent().len(), MAX_RECENT_EXCHANGES);
        history.push(exchange(Direction::Accepted, ExchangeOutcome::Cancelled));

        let recent = history.recent();
        let last = MAX_RECENT_EXCHANGES as u64 + 1;
        assert_eq!(
            (recent.len(), recent[0].sequence, recent[MAX_RECENT_EXCHANGES - 1].sequence),
            (MAX_RECENT_EXCHANGES, 2, last)
        );
        assert_eq!(recent[MAX_RECENT_EXCHANGES - 1].direction, Direction::Accepted);
        assert_eq!(history.counts(Direction::Dialled).completed, MAX_RECENT_EXCHANGES as u64);
        assert_eq!(history.counts(Direction::Accepted), OutcomeCounts { cancelled: 1, ..OutcomeCounts::default() });
    }
}
