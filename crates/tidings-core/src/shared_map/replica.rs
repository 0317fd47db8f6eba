//! One participant's table, and the protocol that keeps it equal to the others'.
//!
//! Gossip carries new writes, as keys of their writer. Messages repair the rest: every few seconds a node offers the hash
//! of its table to a random participant, and the two fetch what differs. A node that learns something in this way offers
//! its hash to a few more, so a repair spreads as fast as a write.
//!
//! Call [`Replica::handle_timeout`] after each batch of inputs and at [`Replica::poll_timeout`], then take the outputs.

mod copies;
mod entry;
mod handover;
mod lone;
mod opening;
mod participants;
mod published;
mod pulls;
mod reunion;
mod saved;
mod slots;
mod table;
mod view;
mod wire;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use super::error::{MapError, SharedLimit};
use super::stats::SharedStats;
use crate::basics::id::NodeId;
use crate::basics::time::Instant;
use copies::Confirmation;
use lone::Lone;
use opening::Opening;
use participants::Participants;
use published::DeferredValues;
use pulls::Pull;
use reunion::Reunions;
use slots::Slots;
use table::{Merged, Table};
use wire::{Kind, Message};

pub use entry::{SharedEntry, parse_published};
pub(super) use handover::Handover;
pub(super) use slots::REUSE_AFTER;
pub use table::HARD_CAP_FACTOR;
pub use view::{SharedChange, View};

/// The time between two offers to a random participant.
const OFFER_INTERVAL: Duration = Duration::from_secs(5);

/// How long gossip has to deliver an entry that came by message, before this node concludes that others lack it too.
const SPREAD_DELAY: Duration = Duration::from_millis(500);

/// The most entries whose arrival by gossip is awaited.
const MAX_AWAITED: usize = 256;

/// About this many participants make an offer to one that returns. If all did, healing would cost the square of the cluster.
const OFFERS_ON_RETURN: usize = 4;

/// How often the timeouts of the opening, pulls, confirmations and the handover are checked.
const TICK: Duration = Duration::from_millis(250);

/// What a [`Replica`] asks its node to do.
#[derive(Debug)]
pub enum Output {
    /// Send a direct message. A failure need not be reported.
    Send {
        /// The recipient.
        to: NodeId,
        /// The message, with the map's tag.
        body: Vec<u8>,
    },
    /// Publish a write under the own key with this number. After a failure, call [`Replica::spread_soon`].
    Publish {
        /// The number of the key.
        slot: usize,
        /// The value of the key.
        text: String,
    },
    /// Publish that the map is open.
    Opened,
    /// A confirmation has all its copies.
    Confirmed {
        /// What [`Replica::confirm`] returned.
        ticket: u64,
    },
}

/// Offers that are due because others may lack something.
#[derive(Debug)]
struct Spreading {
    at: Instant,
    /// The hashes of the entries in question. The offers are dropped if gossip delivers them all. `None` if it cannot.
    awaited: Option<Vec<u64>>,
}

/// A participant's table, and its exchanges with the others.
#[derive(Debug)]
pub struct Replica {
    table: Table,
    participants: Participants,
    slots: Slots,
    /// `None` once the map is open.
    opening: Option<Opening>,
    /// Whether the whole table of an open participant has been merged.
    has_open_answer: bool,
    skipped_keepers: Vec<NodeId>,
    has_refused_saved: bool,
    /// The values that may have been deleted.
    set_aside: BTreeMap<Arc<str>, SharedEntry>,
    /// `None` once this node has met a participant.
    lone: Option<Lone>,
    are_saved_lone: bool,
    /// The values of lone writes that have lost.
    written_alone: BTreeMap<Arc<str>, SharedEntry>,
    reunions: Reunions,
    /// `Some` once the node is leaving.
    handover: Option<Handover>,
    deferred: Option<DeferredValues>,
    pulls: Vec<Pull>,
    /// In order of ticket.
    confirmations: Vec<Confirmation>,
    last_ticket: u64,
    spreading: Option<Spreading>,
    next_offer: Instant,
    next_tick: Instant,
    outputs: Vec<Output>,
    counters: SharedStats,
}

impl Replica {
    /// Creates the replica of the node `own` from saved entries.
    #[must_use]
    pub fn new(own: &NodeId, saved: &[SharedEntry]) -> Replica {
        let mut replica = Replica {
            table: Table::default(),
            participants: Participants::new(own),
            slots: Slots::default(),
            opening: Some(Opening::default()),
            has_open_answer: false,
            skipped_keepers: Vec::new(),
            has_refused_saved: false,
            set_aside: BTreeMap::new(),
            lone: Some(Lone::default()),
            are_saved_lone: false,
            written_alone: BTreeMap::new(),
            reunions: Reunions::default(),
            handover: None,
            deferred: None,
            pulls: Vec::new(),
            confirmations: Vec::new(),
            last_ticket: 0,
            spreading: None,
            next_offer: Instant::ZERO,
            next_tick: Instant::ZERO,
            outputs: Vec::new(),
            counters: SharedStats::default(),
        };
        replica.restore(saved);
        replica
    }

    /// Writes a value or a deletion. Returns the entry that the table then has: the former one if `stamp` loses.
    pub fn write(
        &mut self,
        now: Instant,
        wall_clock_ms: u64,
        key: &str,
        value: Option<&str>,
        stamp: Option<u64>,
    ) -> Result<SharedEntry, MapError> {
        if !self.is_open() {
            return Err(MapError::NotOpen);
        }
        let entry = self.stamped(wall_clock_ms, key, value, stamp).inspect_err(|error| {
            self.counters.writes_refused += u64::from(matches!(error, MapError::Limit { .. }));
        })?;

        self.counters.writes += 1;
        self.written_alone.remove(key);
        let is_lone = self.writes_alone(key);
        if (if is_lone { self.write_alone(&entry) } else { self.merge(&entry) }) == Merged::Changed {
            let mark = if is_lone { entry::LONE_MARK } else { "" };
            match self.slots.take(now, key) {
                Some(slot) => self.outputs.push(Output::Publish { slot, text: [mark, &entry.to_text()].concat() }),
                None => self.spread_soon(now),
            }
        }
        Ok(self.shown().view.get(key).cloned().unwrap_or(entry))
    }

    /// Handles the body of a direct message that begins with the map's tag.
    pub fn handle_message(&mut self, now: Instant, from: &NodeId, body: &[u8]) {
        self.counters.bytes_received += body.len() as u64;
        let Some(message) = Message::decode(body) else {
            self.counters.messages_rejected += 1;
            return;
        };

        self.check_touch(now);
        match message.kind {
            Kind::Ask => self.send(from, Message::new(Kind::Tell)),
            Kind::Tell | Kind::Offer => self.hear_summary(now, from, &message),
            Kind::Fetch => self.serve(now, from, message),
            Kind::Page | Kind::LastPage => self.hear_page(now, from, &message),
            // The sender leaves, and looks for a participant that stays.
            Kind::Store if message.entries.is_empty() && self.handover.is_some() => {}
            Kind::Store => {
                if self.repair(now, &message.entries) {
                    self.send(from, Message { ticket: message.ticket, ..Message::new(Kind::Stored) });
                }
            }
            Kind::Stored => {
                self.hear_stored(from, message.ticket);
                self.hear_stayer(now, from, &message);
            }
            Kind::Unknown => {}
        }
    }

    /// Notes that another live member has the map.
    pub fn insert_participant(&mut self, id: &NodeId, is_open: bool) {
        let is_new = self.participants.insert(id, is_open);
        // Of two nodes, the one that opens later fetches the other's deletions first.
        if !is_open || !self.is_open() {
            self.reunions.trust(id);
        }
        if is_new && is_open && self.is_open() && self.participants.is_one_of(OFFERS_ON_RETURN) {
            self.send(id, Message::new(Kind::Offer));
        }
    }

    /// Notes that no live member of this name has the map.
    pub fn remove_participant(&mut self, name: &str) {
        let removed = self.participants.remove(name);
        if removed.is_some() {
            self.end_pulls_from(name);
        }
        self.reunions.part(name, removed.filter(|it| it.is_open).map(|it| it.id));
    }

    pub(super) fn has_participant(&self, id: &NodeId) -> bool {
        self.participants.contains(id)
    }

    /// Forgets all participants, so that they can be inserted anew.
    pub(crate) fn clear_participants(&mut self) {
        self.participants.clear();
        self.reunions.distrust_all();
    }

    /// Has the table compared with a few others soon, because gossip has failed to carry a write.
    pub fn spread_soon(&mut self, now: Instant) {
        let at = self.spreading.as_ref().map_or(now + SPREAD_DELAY, |spreading| spreading.at);
        self.spreading = Some(Spreading { at, awaited: None });
    }

    /// Does what the inputs and the time have made due.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.check_touch(now);
        self.advance_pulls(now);
        self.advance_opening(now);
        self.advance_meeting(now);
        self.advance_deferred(now);

        if self.next_tick <= now {
            self.next_tick = now + TICK;
            (0..self.confirmations.len()).for_each(|position| self.ask_for_copies(now, position));
            self.probe_keepers();
        }
        if self.spreading.take_if(|spreading| spreading.at <= now).is_some() && self.is_open() {
            self.spread();
        }
        if self.next_offer <= now {
            self.next_offer = now + OFFER_INTERVAL;
            if self.is_open()
                && let Some(peer) = self.participants.random_open()
            {
                self.send(&peer, Message::new(Kind::Offer));
            }
        }
    }

    /// Returns when to call [`handle_timeout`](Replica::handle_timeout) if no input comes first.
    #[must_use]
    pub fn poll_timeout(&self) -> Instant {
        let is_opening =
            self.opening.as_ref().is_some_and(Opening::is_synced) || self.lone.as_ref().is_some_and(Lone::is_meeting);
        let is_waiting =
            is_opening || !self.pulls.is_empty() || !self.confirmations.is_empty() || self.is_handing_over();
        let due = if is_waiting { self.next_offer.min(self.next_tick) } else { self.next_offer };
        self.spreading.as_ref().map_or(due, |spreading| due.min(spreading.at))
    }

    pub(super) fn has_outputs(&self) -> bool {
        !self.outputs.is_empty()
    }

    /// Takes the outputs, oldest first.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        mem::take(&mut self.outputs)
    }

    /// Returns whether the map is open.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.opening.is_none()
    }

    /// Returns all entries in order of key.
    #[must_use]
    pub fn entries(&self) -> Vec<SharedEntry> {
        self.view().entries()
    }

    /// Returns whether the map is empty without any open participant having said so.
    #[must_use]
    pub fn is_new(&self) -> bool {
        self.shown().is_empty() && !self.has_open_answer
    }

    /// Returns the stamps and keys of the kept deletions, in ascending order.
    #[must_use]
    pub fn deletions(&self) -> &[(u64, Arc<str>)] {
        &self.shown().deletions
    }

    /// Returns the entries that readers see. Until the map is open, these may be only the saved ones.
    #[must_use]
    pub fn view(&self) -> &Arc<View> {
        self.opening.as_ref().and_then(|opening| opening.saved.view()).unwrap_or(&self.shown().view)
    }

    /// Returns the sizes and counters.
    #[must_use]
    pub fn stats(&self) -> SharedStats {
        let shown = self.shown();
        SharedStats {
            values: shown.values,
            deletions: shown.deletions.len() as u64,
            bytes: shown.bytes,
            participants: self.participants.len() as u64 + 1,
            ..self.counters
        }
    }

    /// Returns the table with the lone writes.
    fn shown(&self) -> &Table {
        self.lone.as_ref().and_then(Lone::shown).unwrap_or(&self.table)
    }

    /// Returns the entry of a local write, if it is within the limits.
    fn stamped(
        &self,
        wall_clock_ms: u64,
        key: &str,
        value: Option<&str>,
        stamp: Option<u64>,
    ) -> Result<SharedEntry, MapError> {
        entry::check_lengths(key, value)?;
        SharedLimit::Stamp.check(stamp.unwrap_or(0))?;

        let stamp = stamp.unwrap_or_else(|| self.shown().next_stamp(key, value.is_none(), wall_clock_ms));
        let entry = SharedEntry { key: key.into(), value: value.map(Arc::from), stamp };
        entry.check()?;
        self.shown().check_room(&entry, 1)?;
        Ok(entry)
    }

    fn merge(&mut self, entry: &SharedEntry) -> Merged {
        let merged = self.table.merge(entry);
        self.counters.entries_refused += u64::from(merged == Merged::Refused);
        if merged != Merged::Changed {
            return merged;
        }

        if self.set_aside.get(&entry.key).is_some_and(|aside| !aside.beats(entry)) {
            self.set_aside.remove(&entry.key);
        }
        if self.written_alone.get(&entry.key).is_some_and(|aside| aside.value == entry.value) {
            self.written_alone.remove(&entry.key);
        }
        if let Some(lone) = &mut self.lone {
            lone.show(entry);
        }
        merged
    }

    /// Merges an entry that a peer has supplied.
    fn merge_heard(&mut self, now: Instant, entry: &SharedEntry) -> Merged {
        let merged = if self.reunions.refuses(now, entry) { Merged::Known } else { self.merge(entry) };
        if merged == Merged::Changed && entry.value.is_none() {
            self.reunions.note_deletion();
        }
        merged
    }

    /// Merges entries that came by message. Returns whether all were within the hard cap.
    fn repair(&mut self, now: Instant, entries: &[SharedEntry]) -> bool {
        let mut has_room = true;
        for entry in entries {
            match self.merge_heard(now, entry) {
                Merged::Changed => {
                    self.counters.entries_repaired += 1;
                    self.await_gossip(now, entry);
                }
                Merged::Known => {}
                Merged::Refused => has_room = false,
            }
        }
        has_room
    }

    /// Plans to spread an entry, unless gossip turns out to be carrying it.
    fn await_gossip(&mut self, now: Instant, entry: &SharedEntry) {
        let spreading = self.spreading.get_or_insert(Spreading { at: now + SPREAD_DELAY, awaited: Some(Vec::new()) });
        match &mut spreading.awaited {
            Some(awaited) if awaited.len() < MAX_AWAITED => awaited.push(entry.hash()),
            awaited => *awaited = None,
        }
    }

    /// Makes three offers. Those to random participants spread quickly, and that to the successor leaves nobody out.
    fn spread(&mut self) {
        self.spreading = None;
        let peers = [self.participants.successor(), self.participants.random_open(), self.participants.random_open()];
        for (position, peer) in peers.iter().enumerate() {
            if let Some(id) = peer
                && !peers[..position].contains(peer)
            {
                self.send(id, Message::new(Kind::Offer));
            }
        }
    }

    fn send(&mut self, to: &NodeId, message: Message) {
        // A peer whose hash is the same would not fetch, and so would not learn that entries are missing.
        let hash =
            if self.lacks_entries() || self.lone_writes().is_some() { !self.table.hash } else { self.table.hash };
        let body = Message { hash, is_open: self.is_open(), ..message }.encode();
        self.counters.bytes_sent += body.len() as u64;
        self.outputs.push(Output::Send { to: to.clone(), body });
    }
}

#[cfg(test)]
mod tests;
