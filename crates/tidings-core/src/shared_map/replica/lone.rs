//! Keeps the writes of a node that has never met a participant from replacing a cluster's values.
//!
//! Such a node may be a trial on a laptop, or the only seed after a restart, which reads every key as unset. Its readers
//! see its *lone writes*, but these stay out of its table, so no peer merges them. At its first *meeting*, the node fetches
//! the keepers' tables. It then merges the lone writes whose keys those lack, and sets the others aside.
//!
//! Nodes that are all alone exchange their lone writes first, so the last writer wins among them.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use super::Replica;
use super::entry::SharedEntry;
use super::opening::KEEPER_TIMEOUT;
use super::saved::is_dated_value;
use super::table::{Merged, Table};
use super::wire::{Kind, Message};
use crate::basics::id::NodeId;
use crate::basics::time::Instant;

/// The state of a node that has not met a participant yet.
#[derive(Debug, Default)]
pub(super) struct Lone {
    writes: Table,
    /// What readers see once there are `writes`: those, and the table.
    shown: Option<Table>,
    /// Since when this node knows of participants.
    meeting_since: Option<Instant>,
    /// The keepers that have given all their entries.
    answered: Vec<NodeId>,
    /// Whether the node is still learning of members, among which there may be further participants.
    is_catching_up: bool,
}

impl Lone {
    pub(super) fn shown(&self) -> Option<&Table> {
        self.shown.as_ref()
    }

    pub(super) fn is_meeting(&self) -> bool {
        self.meeting_since.is_some()
    }

    /// Shows an entry that the table has merged.
    pub(super) fn show(&mut self, entry: &SharedEntry) {
        if let Some(shown) = &mut self.shown {
            shown.merge(entry);
        }
    }
}

impl Replica {
    /// Returns whether this node has neither met a participant, nor restored the entries of a node that had.
    #[must_use]
    pub fn is_alone(&self) -> bool {
        self.lone.is_some()
    }

    /// Declares that the entries which this node restores were written while it [was alone](Replica::is_alone).
    pub fn take_saved_for_lone(&mut self) {
        self.are_saved_lone = true;
    }

    /// Sets whether the node is still learning of the members. The first meeting waits for that.
    pub fn set_catching_up(&mut self, is_catching_up: bool) {
        if let Some(lone) = &mut self.lone {
            lone.is_catching_up = is_catching_up;
        }
    }

    /// Returns the values of lone writes that have lost, in order of key.
    pub fn written_alone(&self) -> impl ExactSizeIterator<Item = &SharedEntry> {
        self.written_alone.values()
    }

    /// Passes those values to an owner that stores them.
    pub fn take_written_alone(&mut self) -> Vec<SharedEntry> {
        mem::take(&mut self.written_alone).into_values().collect()
    }

    /// Returns the lone writes that wait for the first meeting, if there are any.
    pub(super) fn lone_writes(&self) -> Option<&Table> {
        self.lone.as_ref().map(|lone| &lone.writes).filter(|writes| !writes.is_empty())
    }

    /// Returns whether a write of `key` would be a lone one. It is not if its writer sees the cluster's entry.
    pub(super) fn writes_alone(&self, key: &str) -> bool {
        self.lone.as_ref().is_some_and(|lone| {
            !lone.is_meeting() || lone.writes.view.get(key).is_some() || self.table.view.get(key).is_none()
        })
    }

    /// Returns whether an entry must not be sent for copies: it waits for the first meeting, or has lost in it.
    pub(super) fn keeps_back(&self, entry: &SharedEntry) -> bool {
        self.lone_writes().is_some_and(|writes| writes.view.get(&entry.key).is_some())
            || self.table.view.get(&entry.key).is_some_and(|held| entry.beats(held))
    }

    /// Adds a lone write. After the first meeting, judges it at once.
    pub(super) fn write_alone(&mut self, entry: &SharedEntry) -> Merged {
        let Some(lone) = &mut self.lone else {
            self.judge_lone(entry, false);
            return Merged::Known;
        };
        lone.writes.merge(entry);
        lone.shown.get_or_insert_with(|| self.table.clone()).merge(entry)
    }

    /// Merges the lone writes of a peer into this node's.
    pub(super) fn hear_lone_writes(&mut self, entries: &[SharedEntry]) {
        for entry in entries {
            let Some(writes) = self.lone_writes() else { return };
            if let Some(own) = writes.view.get(&entry.key).filter(|own| entry.beats(own) && entry.value != own.value) {
                self.note_loser(&own.clone());
            }
            self.write_alone(entry);
        }
    }

    /// Notes that `peer` has given all its entries.
    pub(super) fn note_meeting(&mut self, peer: &NodeId) {
        let Some(lone) = &mut self.lone else { return };
        lone.answered.retain(|answered| answered != peer && self.participants.contains(answered));
        lone.answered.push(peer.clone());
    }

    /// Ends the first meeting of a node whose map is opening, if anybody has answered.
    pub(super) fn meet_at_opening(&mut self) {
        if self.lone.as_ref().is_some_and(|lone| !lone.answered.is_empty()) {
            self.meet();
        }
    }

    /// Asks the keepers, as an opening does, and ends the first meeting once they have answered.
    pub(super) fn advance_meeting(&mut self, now: Instant) {
        let Some(lone) = self.lone.as_mut().filter(|_| self.opening.is_none()) else { return };
        let mut silent = self.participants.keepers();
        if silent.is_empty() {
            lone.meeting_since = None;
            return;
        }

        let is_due = !lone.is_meeting() || self.next_tick <= now;
        let is_late = *lone.meeting_since.get_or_insert(now) + KEEPER_TIMEOUT <= now;
        let has_source = !lone.answered.is_empty() && (self.has_open_answer || silent.iter().all(|it| !it.is_open));
        silent.retain(|keeper| !lone.answered.contains(&keeper.id));

        if (silent.is_empty() && !lone.is_catching_up) || (is_late && has_source) {
            let has_writes = self.lone_writes().is_some();
            self.meet();
            if has_writes {
                self.participants.keepers().iter().for_each(|keeper| self.send(&keeper.id, Message::new(Kind::Offer)));
            }
        } else if is_due {
            silent.iter().for_each(|keeper| self.ask(now, &keeper.id));
        }
    }

    /// Judges the lone writes by the table, and makes all later writes ordinary ones.
    pub(super) fn meet(&mut self) {
        let Some(lone) = self.lone.take() else { return };
        let begins_map = self.table.is_empty();
        lone.writes.view.entries().iter().for_each(|entry| self.judge_lone(entry, begins_map));
    }

    fn judge_lone(&mut self, entry: &SharedEntry, begins_map: bool) {
        // A backup of the cluster's first member may be older than all deletions that the cluster keeps.
        let is_outranked = !begins_map && is_dated_value(entry) && self.table.is_outranked(entry.stamp, &entry.key);
        if is_outranked && self.table.view.get(&entry.key).is_none() {
            self.set_aside.insert(Arc::clone(&entry.key), entry.clone());
            return;
        }

        let held = self.table.view.get(&entry.key).and_then(|held| held.value.as_ref());
        match &entry.value {
            // Elsewhere, it could delete a value that is under way, or push out the cluster's own deletions.
            None if !begins_map => {}
            Some(value) if held.is_some_and(|held| held != value) => self.note_loser(entry),
            _ => {
                let is_there = held.is_some();
                if self.merge(entry) != Merged::Changed && !is_there {
                    self.note_loser(entry);
                }
            }
        }
    }

    fn note_loser(&mut self, entry: &SharedEntry) {
        if entry.value.is_some() {
            self.written_alone.insert(Arc::clone(&entry.key), entry.clone());
        }
    }
}
