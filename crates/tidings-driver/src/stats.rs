//! The driver's counters.

pub(crate) mod history;

use std::sync::atomic::{AtomicU64, Ordering};

/// All counters of one node since its start.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct ClusterStats {
    /// The protocol's counters, such as packets by kind and rejections by reason.
    pub core: tidings_core::Stats,
    /// The network's counters.
    pub driver: DriverStats,
    /// The counters of events.
    pub events: EventStats,
    /// The counters of the builder's hooks.
    pub hooks: HookStats,
}

/// Exchanges and bytes since the node's start. `exchanges_open` is a current value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct DriverStats {
    /// Exchanges that peers opened.
    pub accepted: u64,
    /// Incoming connections closed at once because a limit was reached.
    pub accept_refused: u64,
    /// Failures of the system to hand over an incoming connection, for example for lack of file descriptors.
    pub accept_errors: u64,
    /// Exchanges that this node tried to open.
    pub dialled: u64,
    /// Dialled exchanges that reached nobody: the host name did not resolve, or none of its addresses answered in
    /// time.
    pub dial_failed: u64,
    /// Exchanges that were not dialled, because all addresses of the host are this node's own or `dial_allowed`
    /// excludes them.
    pub dial_skipped: u64,
    /// Exchanges in either direction that exceeded a deadline after connecting.
    pub timed_out: u64,
    /// Exchanges in either direction whose connection broke or was closed early.
    pub failed: u64,
    /// Exchanges in either direction that ended with an invalid frame: too long, empty, or followed by more data.
    pub frames_rejected: u64,
    /// Exchanges in either direction that ended because the core rejected a packet. The core counts the reasons.
    pub packets_rejected: u64,
    /// Exchanges in either direction that TLS ended, because one side rejected the other's certificate or handshake.
    /// If a valid certificate does not match the node that the peer claims to be, `packets_rejected` and the core's
    /// counters count it instead.
    pub tls_refused: u64,
    /// Exchanges in either direction that ended because one side rejected the other's encryption key.
    pub key_refused: u64,
    /// TLS handshakes in either direction in which certificates were exchanged and checked.
    pub tls_full_handshakes: u64,
    /// TLS handshakes in either direction that resumed a session and exchanged no certificates.
    pub tls_resumed_handshakes: u64,
    /// Exchanges cancelled because the node was shut down, its last handle was dropped, or one side no longer needed the
    /// connection.
    pub cancelled: u64,
    /// Datagrams sent.
    pub datagrams_sent: u64,
    /// Datagrams that were not sent, because the host name was not resolved yet, or the system refused them. Connections
    /// took their place.
    pub datagrams_unsent: u64,
    /// Datagrams ignored because their sender does not have the encryption key, or has another cluster id.
    pub datagrams_refused: u64,
    /// Bytes received, including length prefixes.
    pub bytes_received: u64,
    /// Bytes sent, including length prefixes.
    pub bytes_sent: u64,
    /// Exchanges in both directions that are currently open.
    pub exchanges_open: u64,
    /// Bytes written to the recording, including checkpoints.
    pub recorded_bytes: u64,
    /// Gaps in the recording. Each time the disk is too slow, the recording starts again and skips what it missed.
    pub record_gaps: u64,
    /// Errors that ended the recording. The log has the reason.
    pub record_errors: u64,
    /// Dialled exchanges that have ended, by outcome.
    pub dialled_outcomes: OutcomeCounts,
    /// Accepted exchanges that have ended, by outcome.
    pub accepted_outcomes: OutcomeCounts,
}

/// Exchanges that have ended, by outcome; see [`ExchangeOutcome`](crate::ExchangeOutcome).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct OutcomeCounts {
    /// The exchange completed normally.
    pub completed: u64,
    /// A packet was rejected, or the data was not a valid frame.
    pub rejected: u64,
    /// No connection could be made.
    pub refused: u64,
    /// Not dialled: only own addresses, or such as the node may not dial.
    pub skipped: u64,
    /// Exceeded a deadline after connecting.
    pub timed_out: u64,
    /// The connection broke or was closed early.
    pub failed: u64,
    /// TLS failed, or one side rejected the other's certificate.
    pub tls_refused: u64,
    /// One side rejected the other's encryption key.
    pub key_refused: u64,
    /// Ended by a shutdown, by dropping the last handle, or because one side no longer needed the connection.
    pub cancelled: u64,
}

/// Events by kind since the node's start. `subscribers` is a current value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct EventStats {
    /// All events, including kinds that are not listed here.
    pub published: u64,
    /// Events that subscribers lost because they read too slowly, summed over all subscribers.
    pub lost: u64,
    /// Current subscriptions.
    pub subscribers: u64,
    /// `NodeJoined` events.
    pub joined: u64,
    /// `NodeLeft` events.
    pub left: u64,
    /// `NodeSuspected` events.
    pub suspected: u64,
    /// `NodeRecovered` events.
    pub recovered: u64,
    /// `NodeDied` events.
    pub died: u64,
    /// `NodeForgotten` events.
    pub forgotten: u64,
    /// `NodeRestarted` events.
    pub restarted: u64,
    /// `NameRefused` events.
    pub names_refused: u64,
    /// `NodeConflict` events.
    pub conflicts: u64,
    /// `OtherCluster` events.
    pub other_cluster: u64,
    /// `KeyChanged` events.
    pub keys_changed: u64,
}

/// Counters of the builder's hooks since the node's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct HookStats {
    /// Calls of hooks.
    pub calls: u64,
    /// Calls that panicked.
    pub panics: u64,
    /// Events that the hooks skipped because they were too slow. The resulting members and keys are still reported.
    pub events_lost: u64,
}

impl OutcomeCounts {
    /// The sum of all outcomes.
    #[must_use]
    pub fn total(&self) -> u64 {
        let OutcomeCounts { completed, rejected, refused, skipped, timed_out, failed, .. } = *self;
        let OutcomeCounts { tls_refused, key_refused, cancelled, .. } = *self;
        completed + rejected + refused + skipped + timed_out + failed + tls_refused + key_refused + cancelled
    }
}

/// A counter shared between tasks.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    pub(crate) fn increment(&self) {
        self.add(1);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The counters behind [`DriverStats`].
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) accepted: Counter,
    pub(crate) accept_refused: Counter,
    pub(crate) accept_errors: Counter,
    pub(crate) dialled: Counter,
    pub(crate) frames_rejected: Counter,
    pub(crate) packets_rejected: Counter,
    pub(crate) datagrams_sent: Counter,
    pub(crate) datagrams_unsent: Counter,
    pub(crate) datagrams_refused: Counter,
    pub(crate) bytes_received: Counter,
    pub(crate) bytes_sent: Counter,
    pub(crate) recorded_bytes: Counter,
    pub(crate) record_gaps: Counter,
    pub(crate) record_errors: Counter,
    pub(crate) hooks: HookCounters,
}

/// The counters behind [`HookStats`].
#[derive(Debug, Default)]
pub(crate) struct HookCounters {
    pub(crate) calls: Counter,
    pub(crate) panics: Counter,
    pub(crate) lost: Counter,
}

impl HookCounters {
    pub(crate) fn read(&self) -> HookStats {
        HookStats { calls: self.calls.get(), panics: self.panics.get(), events_lost: self.lost.get() }
    }
}

impl Counters {
    pub(crate) fn read(
        &self,
        exchanges_open: u64,
        [tls_full_handshakes, tls_resumed_handshakes]: [u64; 2],
        dialled_outcomes: OutcomeCounts,
        accepted_outcomes: OutcomeCounts,
    ) -> DriverStats {
        let both = |count: fn(&OutcomeCounts) -> u64| count(&dialled_outcomes) + count(&accepted_outcomes);
        DriverStats {
            accepted: self.accepted.get(),
            accept_refused: self.accept_refused.get(),
            accept_errors: self.accept_errors.get(),
            dialled: self.dialled.get(),
            dial_failed: dialled_outcomes.refused,
            dial_skipped: dialled_outcomes.skipped,
            timed_out: both(|counts| counts.timed_out),
            failed: both(|counts| counts.failed),
            frames_rejected: self.frames_rejected.get(),
            packets_rejected: self.packets_rejected.get(),
            tls_refused: both(|counts| counts.tls_refused),
            key_refused: both(|counts| counts.key_refused),
            tls_full_handshakes,
            tls_resumed_handshakes,
            cancelled: both(|counts| counts.cancelled),
            datagrams_sent: self.datagrams_sent.get(),
            datagrams_unsent: self.datagrams_unsent.get(),
            datagrams_refused: self.datagrams_refused.get(),
            bytes_received: self.bytes_received.get(),
            bytes_sent: self.bytes_sent.get(),
            exchanges_open,
            recorded_bytes: self.recorded_bytes.get(),
            record_gaps: self.record_gaps.get(),
            record_errors: self.record_errors.get(),
            dialled_outcomes,
            accepted_outcomes,
        }
    }
}
