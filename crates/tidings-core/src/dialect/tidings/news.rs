//! The news that this node passes on, and how it is packed into messages.

mod change;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::basics::protobuf::Fields;
use crate::basics::time::{Instant, Moment};
use crate::exchange::Priority;
use crate::knowledge::Knowledge;
use crate::pacer::Carrier;
use crate::wire::tidings::{Entry, Message, NodeHash, entry_len};

use super::exchange::{ENVELOPE, USUAL, by_hash, says_the_same};
use super::membership::NEWS_KEYS;
use super::reconcile::range_len;
use super::rumours::{self, Rumour, Rumours};
use super::view::View;
pub(super) use change::{Change, Origin};

/// The number of members that a wave goes to. News of a killed process goes to one more.
pub(super) const NEWS_TO: u32 = 3;

/// The most queued rumours that one message considers.
const MOST_CONSIDERED: usize = 256;

/// No entry fits in fewer bytes than this.
const SMALLEST_ENTRY: usize = 40;

/// The news that waits to be passed on.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct News {
    pub(super) rumours: Rumours,
    /// This node's `max_version` and `last_gc_version` when they were last passed on.
    pub(super) told_own: (u64, u64),
    /// Since when news has waited for a wave, and the priority of its most important piece.
    waiting: Option<(Instant, Priority)>,
}

/// The reader of a message with news.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    /// The entries that the reader has just sent, which are not repeated. `None` if the message opens an exchange: its
    /// time in transit is unknown, so it carries no news that depends on an age.
    pub(super) has_sent: Option<&'a [Entry]>,
    pub(super) may_have_missed: Missed<'a>,
    /// The size limit of the message.
    pub(super) most_bytes: usize,
}

/// The recently retired rumours that a reader may have missed.
#[derive(Clone, Copy)]
pub(super) enum Missed<'a> {
    None,
    /// Those of the nodes in these buckets of the fingerprint.
    Buckets(&'a [usize]),
    All,
}

impl<'a> Reader<'a> {
    /// Returns the reader of a reply to `message`.
    pub(super) fn of(message: &'a Message, most_bytes: usize) -> Reader<'a> {
        Reader { has_sent: Some(&message.rumours), may_have_missed: Missed::None, most_bytes }
    }

    fn may_have_missed(&self, hash: NodeHash) -> bool {
        match self.may_have_missed {
            Missed::None => false,
            Missed::Buckets(buckets) => buckets.contains(&hash.bucket()),
            Missed::All => true,
        }
    }
}

impl News {
    /// Asks for a wave of news.
    pub(super) fn hurry(&mut self, now: Instant, priority: Priority) {
        let (_, highest) = self.waiting.get_or_insert((now, priority));
        *highest = priority.min(*highest);
    }

    /// Returns when the next wave is due, if news waits. `carrier` is the usual one.
    pub(super) fn due(&self, knowledge: &Knowledge, carrier: Carrier) -> Option<Instant> {
        let (since, priority) = self.waiting?;
        Some(knowledge.pacer.news_due(since, priority, NEWS_TO, carrier, &knowledge.config))
    }

    /// Begins a wave if one is due, and returns its priority.
    pub(super) fn begin_wave(&mut self, knowledge: &mut Knowledge, now: Instant, carrier: Carrier) -> Option<Priority> {
        self.due(knowledge, carrier).filter(|due| *due <= now)?;
        knowledge.pacer.news_sent(now);
        self.rumours.pass_on();
        self.waiting.take().map(|(_, priority)| priority)
    }

    /// Adds news to `message`: first the queued rumours, least told first; then recent rumours that the reader may have
    /// missed; then every suspect without a verdict. Returns the bytes added, without those of broadcasts.
    pub(super) fn tell(
        &mut self,
        view: View<'_>,
        knowledge: &mut Knowledge,
        at: Moment,
        reader: Reader<'_>,
        message: &mut Message,
    ) -> usize {
        let room = reader.most_bytes.saturating_sub(ENVELOPE + knowledge.config.cluster_id.len() + taken(message));
        let heard = reader.has_sent.map(by_hash);
        let mut packer = Packer { view, at, message, heard, room, keys_len: 0, named: Vec::new() };
        let mut told = Vec::new();
        let missed = self.rumours.recent(at.now).filter(|(hash, _)| reader.may_have_missed(*hash));
        for (hash, rumour) in self.rumours.iter().take(MOST_CONSIDERED).chain(missed) {
            if packer.room < SMALLEST_ENTRY {
                break;
            }
            // A recent rumour may be in the queue again, and so come up twice.
            if !told.contains(&hash) && packer.add_rumour(knowledge, hash, rumour) {
                told.push(hash);
            }
        }
        packer.add_suspects(knowledge);
        let bytes = room - packer.room;
        knowledge.pacer.charge_news(at.now, bytes);
        let most = rumours::times(view.membership.table.live());
        for hash in told {
            self.rumours.count(at.now, hash, 1, most);
        }
        if reader.most_bytes >= USUAL {
            message.broadcasts = knowledge.messages.broadcasts.tell(at.now, most);
        }
        bytes
    }
}

/// Returns the bytes that a message's lists take before news is added.
fn taken(message: &Message) -> usize {
    let entries_len = message.own.iter().chain(&message.rumours).map(entry_len).sum::<usize>();
    let ranges_len = message.ranges.iter().map(range_len).sum::<usize>();
    // If key-values make the message long anyway, they do not count against the room for news.
    let keys_len = Some(message.delta.body_len()).filter(|len| *len < USUAL).unwrap_or(0);
    entries_len + 4 * message.sums.len() + 8 * message.wants.len() + ranges_len + keys_len
}

/// Fills one message with news, within one budget.
struct Packer<'a> {
    view: View<'a>,
    at: Moment,
    message: &'a mut Message,
    /// See [`Reader::has_sent`].
    heard: Option<BTreeMap<NodeHash, &'a Entry>>,
    /// The bytes that are left.
    room: usize,
    /// The bytes of the key-values added so far.
    keys_len: usize,
    /// The nodes whose entries were added, or are known to the reader.
    named: Vec<NodeHash>,
}

impl Packer<'_> {
    /// Adds as much of a rumour as fits. Returns whether the rumour counts as told.
    fn add_rumour(&mut self, knowledge: &mut Knowledge, hash: NodeHash, rumour: Rumour) -> bool {
        let mut is_told = false;
        if rumour.is_entry && (self.heard.is_some() || !rumour.is_aged) {
            let entry = self.new_entry(knowledge, hash, rumour.is_in_full);
            let replacement = entry.as_ref().and_then(|_| self.view.replacement_of(knowledge, self.at, hash));
            is_told = self.add_entries(hash, [entry, replacement]);
        }
        let room = NEWS_KEYS.saturating_sub(self.keys_len).min(self.room);
        let keys = rumour.farewell_from.and_then(|from| self.view.membership.keys_above(knowledge, hash, from, room));
        if let Some((delta, len)) = keys {
            is_told |= !delta.node_deltas.is_empty() || !rumour.is_entry;
            self.message.delta.node_deltas.extend(delta.node_deltas);
            self.room = self.room.saturating_sub(len);
            self.keys_len += len;
        }
        is_told
    }

    /// Adds the suspects that the message does not name yet, unless it opens an exchange.
    fn add_suspects(&mut self, knowledge: &Knowledge) {
        if self.heard.is_none() {
            return;
        }
        for hash in self.view.detection.suspects.awaiting_verdict() {
            if self.named.contains(&hash) {
                continue;
            }
            let entries = [self.new_entry(knowledge, hash, false), self.view.replacement_of(knowledge, self.at, hash)];
            if !self.add_entries(hash, entries) {
                break;
            }
        }
    }

    /// Returns a node's entry, unless the reader has just sent the same.
    fn new_entry(&self, knowledge: &Knowledge, hash: NodeHash, is_in_full: bool) -> Option<Entry> {
        let theirs = self.heard.as_ref().and_then(|heard| heard.get(&hash));
        let entry = self.view.entry(knowledge, self.at, hash, is_in_full)?;
        theirs.is_none_or(|theirs| !says_the_same(theirs, &entry)).then_some(entry)
    }

    /// Adds the entries of a node and of its successor, both or neither. Returns whether they fit.
    fn add_entries(&mut self, hash: NodeHash, entries: [Option<Entry>; 2]) -> bool {
        let Some(room) = self.room.checked_sub(entries.iter().flatten().map(entry_len).sum()) else { return false };
        self.room = room;
        self.message.rumours.extend(entries.into_iter().flatten());
        self.named.push(hash);
        true
    }
}
