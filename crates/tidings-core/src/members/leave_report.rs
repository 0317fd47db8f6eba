//! Remembers that a member is said to have left, while its farewell waits behind key-values that are too long for news.
//!
//! A report changes no liveness. It only keeps a quick restart from making the leave look like a crash.
//!
//! Protocol: `relayed-farewell`.

use crate::basics::id::NodeId;
use crate::basics::time::{Instant, LastSeen};
use crate::config::Config;
use crate::members::{Env, Members, Peer};
use crate::status::snapshot::Liveness;

/// A peer's claim that a member has left.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct LeaveReport {
    /// The member's sign of life that came with the report. Relays never renew it, so that a report that comes back is
    /// recognised.
    pub(crate) seen: LastSeen,
    heard_at: Instant,
    /// Whether the member has since answered a probe without a farewell.
    is_denied: bool,
}

impl Peer {
    /// Returns the report that this live peer has left, unless the peer has denied it or has run on for longer than a
    /// leave takes.
    pub(crate) fn leave_report(&self, config: &Config) -> Option<LeaveReport> {
        let report = self.cold()?.leave_report?;
        let is_outlived = self.pulse.last_seen() > LastSeen::at(report.heard_at + config.longest_farewell());
        if report.is_denied || is_outlived || self.liveness() != Liveness::Live { None } else { Some(report) }
    }
}

impl Members {
    /// Records a report that the member `id` has left, and was alive at `seen`. Returns whether that is news.
    pub(crate) fn hear_leave_report(&mut self, env: &Env<'_>, id: &NodeId, seen: LastSeen) -> bool {
        let Some(peer) = self.peers.get(id) else { return false };
        if peer.liveness() != Liveness::Live || peer.is_leaving() || peer.leave_report(env.config).is_some() {
            return false;
        }

        // A refuted report would otherwise return from other members, and circulate for ever.
        let refuted = peer.cold().and_then(|cold| cold.leave_report);
        if refuted.is_some_and(|refuted| seen <= LastSeen::at(refuted.heard_at)) {
            return false;
        }

        let report = LeaveReport { seen, heard_at: env.now, is_denied: false };
        self.change_by_id(id, |peer| peer.cold_mut().leave_report = Some(report));
        true
    }

    /// Handles a member that was asked at `asked_at` and answered without a farewell. A report heard by then is false.
    pub(crate) fn deny_leave_report(&mut self, id: &NodeId, asked_at: Instant) {
        if let Some(report) = self.peers.get(id).and_then(|peer| peer.cold()?.leave_report)
            && report.heard_at <= asked_at
        {
            self.change_by_id(id, |peer| {
                peer.cold_mut().leave_report = Some(LeaveReport { is_denied: true, ..report })
            });
        }
    }
}
