//! Which members hold this node's writes, and how long it takes until the first confirms one.
//!
//! Protocol: `confirmation`.

use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use crate::basics::compact;
use crate::basics::id::NodeId;
use crate::basics::time::Instant;
use crate::members::{Members, RunId};
use crate::state::Complete;
use crate::status::snapshot::Liveness;
use crate::status::stats::Stats;

/// A write counts as replicated once this many members hold it.
pub(crate) const REPLICAS: usize = 3;

/// The most copies of a write that a node keeps track of, and that a caller can wait for.
pub const MAX_COPIES: usize = 6;

/// A change of this node's own key-values.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Write {
    version: u64,
    at: Instant,
}

/// Measures one write at a time. Of several writes in quick succession, it measures the first and then the last.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Confirmation {
    /// The write that no other node has confirmed yet.
    waiting: Option<Write>,
    last: Option<Write>,
    /// The members that have shown the highest versions, highest first.
    holders: Vec<(Complete, RunId)>,
}

impl Confirmation {
    /// Records a write that raised this node's version to `version`.
    pub(crate) fn wrote(&mut self, at: Instant, version: u64) {
        let write = Write { version, at };
        self.waiting.get_or_insert(write);
        self.last = Some(write);
    }

    /// Ends the measurement if another node's `version` includes the measured write. The latest write is measured next,
    /// unless it is included too.
    pub(crate) fn heard(&mut self, now: Instant, version: u64, stats: &mut Stats) {
        let Some(write) = self.waiting.filter(|write| write.version <= version) else { return };
        let took = now.saturating_duration_since(write.at);
        stats.writes_confirmed += 1;
        stats.confirmation_micros += u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.waiting = self.last.filter(|write| write.version > version);
    }

    /// Records that `holder` has this node's key-values up to `version`. Keeps only the `MAX_COPIES` members with the
    /// highest versions.
    pub(crate) fn held_by(&mut self, members: &Members, holder: &NodeId, version: Complete) {
        let Some(peer) = members.get(holder) else { return };
        let is_holder = |other: &RunId| other.id == *holder && other.run == peer.run();
        if self.holders.iter().any(|(held, other)| is_holder(other) && *held >= version) {
            return;
        }
        self.holders.retain(|(_, other)| !is_holder(other) && is_live(members, other));
        self.holders.push((version, RunId { id: holder.clone(), run: peer.run() }));
        compact::sort_by_key(&mut self.holders, |(version, _)| Reverse(*version));
        self.holders.truncate(MAX_COPIES);
    }

    /// Returns the live members that have shown the highest versions, highest first.
    pub(crate) fn live_holders<'a>(&'a self, members: &'a Members) -> impl Iterator<Item = (Complete, &'a NodeId)> {
        let live = self.holders.iter().filter(|(_, holder)| is_live(members, holder));
        live.map(|(version, holder)| (*version, &holder.id))
    }

    /// Returns how long the measured write has been waiting for confirmation.
    pub(crate) fn waits_for(&self, now: Instant) -> Option<Duration> {
        self.waiting.map(|write| now.saturating_duration_since(write.at))
    }
}

/// Returns whether this very process is live. One that was restarted under the same id has lost its copies.
fn is_live(members: &Members, holder: &RunId) -> bool {
    members.get(&holder.id).is_some_and(|peer| peer.run() == holder.run && peer.liveness() == Liveness::Live)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn secs(secs: u64) -> Instant {
        Instant::from_secs(secs)
    }

    #[test]
    fn confirmation_latency_measures_first_and_last_pending_writes() {
        let (mut confirmation, mut stats) = (Confirmation::default(), Stats::default());
        for (at, version) in [(10, 1), (12, 2), (14, 3)] {
            confirmation.wrote(secs(at), version);
        }
        confirmation.heard(secs(15), 0, &mut stats);
        assert_eq!((stats.writes_confirmed, confirmation.waits_for(secs(15))), (0, Some(Duration::from_secs(5))));
        confirmation.heard(secs(16), 2, &mut stats);
        assert_eq!((stats.writes_confirmed, stats.confirmation_micros), (1, 6_000_000));
        assert_eq!(confirmation.waits_for(secs(16)), Some(Duration::from_secs(2)), "since the last write");
        confirmation.heard(secs(17), 3, &mut stats);
        assert_eq!((stats.writes_confirmed, stats.confirmation_micros), (2, 9_000_000));
        confirmation.heard(secs(18), 3, &mut stats);
        assert_eq!((stats.writes_confirmed, confirmation.waits_for(secs(18))), (2, None));
    }
}
