//! Spreads joins in fewer and fuller messages while members keep joining, as when a large cluster starts host by host.
//!
//! Normally a node stops repeating a join once its peers show the same fingerprint, the checksum of the member table.
//! During such a *surge*, fingerprints never agree. So each join would get all its repeats, and every round would
//! compare tables that differ only by the news under way.
//!
//! Protocol: `join-surge`.

use core::time::Duration;

use super::NewsQueue;
use crate::basics::time::Instant;

/// Joins that come closer together than this add up to a surge.
const JOIN_INTERVAL: Duration = Duration::from_millis(250);

/// A surge begins after this many joins beyond that rate. It ends at most a second after they stop.
const ORDINARY_JOINS: u32 = 8;
const AFTERMATH: Duration = Duration::from_secs(1);

/// A longer queue shows that hundreds of nodes have started at once. Only comparisons keep up with those.
const MAX_QUEUED: usize = 64;

/// How much longer news waits for its wave.
pub(super) const DELAY: Duration = Duration::from_millis(250);

/// The number of members that a wave goes to, and how often a join is told.
pub(in crate::dialect::tidings) const FANOUT: u32 = 2;
pub(super) const TRANSMITS: u32 = 4;

impl NewsQueue {
    pub(super) fn count_join(&mut self, now: Instant) {
        self.joins.add(now, JOIN_INTERVAL, JOIN_INTERVAL * ORDINARY_JOINS + AFTERMATH);
    }

    /// Ends a surge, because packets get lost and news needs all its repeats.
    pub(in crate::dialect::tidings) fn end_surge(&mut self) {
        self.joins = Default::default();
    }

    /// Returns whether members keep joining, and no accusation waits to be passed on.
    pub(in crate::dialect::tidings) fn is_surge(&self, now: Instant) -> bool {
        let keep_joining = now < self.joins.opens_at(JOIN_INTERVAL * ORDINARY_JOINS);
        keep_joining && self.rumours.aged() == 0 && self.rumours.len() <= MAX_QUEUED
    }
}
