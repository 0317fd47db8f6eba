//! Merges the writes that gossip brings, without reviving deleted values.
//!
//! A write can stay among its writer's keys for longer than the map keeps its deletion, above all once the writer has
//! ended. Merging it then would bring the value back. So a value that may be that old is *deferred*: it waits in a table of
//! its own until this node has the cluster's deletions, and is then judged by them.
//!
//! Deferring too much only delays values. Deferring too little revives deleted ones, and the repair spreads them to all.

use core::time::Duration;

use super::entry::{LONE_MARK, SharedEntry, parse_published};
use super::table::Table;
use super::{Replica, Spreading};
use crate::basics::id::NodeId;
use crate::basics::time::Instant;

/// How long a node that has opened alone waits to learn of other participants.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);

/// The values that wait for the cluster's deletions.
#[derive(Debug)]
pub(super) struct DeferredValues {
    table: Table,
    /// When the first of them arrived.
    since: Instant,
}

impl Replica {
    /// Handles a write that `writer` has published.
    pub fn handle_published(&mut self, now: Instant, writer: &NodeId, text: &str) {
        let Some(entry) = parse_published(text).filter(|_| !text.starts_with(LONE_MARK)) else { return };

        if self.may_revive(writer, &entry) {
            let deferred = self.deferred.get_or_insert_with(|| DeferredValues { table: Table::default(), since: now });
            deferred.table.merge(&entry);
        } else {
            self.merge_heard(now, &entry);
        }
        self.stop_awaiting(&entry);
    }

    /// Returns whether merging a write could bring back a value whose deletion this node lacks.
    fn may_revive(&self, writer: &NodeId, entry: &SharedEntry) -> bool {
        // A deletion revives nothing, and a write of a known key is judged by that key's stamp.
        let adds_value = entry.value.is_some() && self.table.view.get(&entry.key).is_none();
        // A live writer withdraws each write after `PUBLISHED_FOR`, and an open map has the deletions of that time.
        let is_writer_live = self.participants.contains(writer);
        adds_value && !(is_writer_live && self.is_open())
    }

    /// Notes that gossip carries an entry that came by message first. Once it carries them all, no offers are needed.
    fn stop_awaiting(&mut self, entry: &SharedEntry) {
        if let Some(Spreading { awaited: Some(awaited), .. }) = &mut self.spreading {
            let hash = entry.hash();
            awaited.retain(|awaited| *awaited != hash);
            if awaited.is_empty() {
                self.spreading = None;
            }
        }
    }

    /// Merges the deferred values once an open participant has supplied its deletions, or there is none to ask.
    pub(super) fn advance_deferred(&mut self, now: Instant) {
        let Some(deferred) = &self.deferred else { return };
        let is_alone = deferred.since + DISCOVERY_TIMEOUT <= now && self.participants.open().next().is_none();
        if self.is_open() && (self.has_open_answer || is_alone) {
            self.merge_deferred();
        }
    }

    /// Merges the deferred values, except those whose deletion may have been dropped. If a participant still holds one of
    /// those, the repair brings it.
    pub(super) fn merge_deferred(&mut self) {
        let Some(deferred) = self.deferred.take() else { return };
        for entry in deferred.table.view.entries() {
            if !self.table.is_outranked(entry.stamp, &entry.key) {
                self.merge(&entry);
            }
        }
    }
}
