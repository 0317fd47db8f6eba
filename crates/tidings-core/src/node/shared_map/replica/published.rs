//! Merges the writes that gossip brings, without reviving deleted values.
//!
//! A write can stay among its writer's keys for longer than the map keeps its deletion, above all once the writer has
//! ended. So a value of unknown age is deferred until this node has the cluster's deletions, and is then judged by them.

use core::time::Duration;

use super::entry::SharedEntry;
use super::table::Table;
use super::{Replica, Spreading};
use crate::basics::id::NodeId;
use crate::basics::time::Instant;

/// How long a node that has opened alone waits to learn of other participants.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct DeferredValues {
    table: Table,
    since: Instant,
}

impl Replica {
    /// Handles a write that `writer` has published.
    pub fn handle_published(&mut self, now: Instant, writer: &NodeId, text: &str) {
        let Some(entry) = SharedEntry::from_text(text) else { return };

        let is_recent = self.is_open() && self.participants.contains(writer);
        if is_recent || entry.value.is_none() || self.table.view.get(&entry.key).is_some() {
            self.merge(&entry);
        } else {
            let deferred = self.deferred.get_or_insert_with(|| DeferredValues { table: Table::default(), since: now });
            deferred.table.merge(&entry);
        }

        if let Some(Spreading { awaited: Some(awaited), .. }) = &mut self.spreading {
            let hash = entry.hash();
            awaited.retain(|awaited| *awaited != hash);
            if awaited.is_empty() {
                self.spreading = None;
            }
        }
    }

    pub(super) fn advance_deferred(&mut self, now: Instant) {
        let Some(deferred) = &self.deferred else { return };
        let is_alone = deferred.since + DISCOVERY_TIMEOUT <= now && self.participants.open().next().is_none();
        if self.is_open() && (self.has_open_answer || is_alone) {
            self.merge_deferred();
        }
    }

    /// Skips the values whose deletion may have been dropped. If a participant still holds one, the repair brings it.
    pub(super) fn merge_deferred(&mut self) {
        let Some(deferred) = self.deferred.take() else { return };
        for entry in deferred.table.view.entries() {
            if !self.table.is_outranked(entry.stamp, &entry.key) {
                self.merge(&entry);
            }
        }
    }
}
