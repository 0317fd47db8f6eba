//! The outbox: messages to single members that are not acknowledged yet.
//!
//! Protocol: `outbox`.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use litemap::LiteMap;

use super::weight;
use crate::basics::time::Instant;
use crate::wire::tidings::{NodeHash, Refusal, UserMessage};

/// The maximum total size of unacknowledged messages, in bytes.
const MAX_BYTES: usize = 16 << 20;

/// The maximum number of messages in one packet.
const MAX_PER_PACKET: usize = 64;

/// The maximum number of bytes that a message takes in a packet besides its body: two ids and two lengths.
pub(crate) const WIRE_OVERHEAD: usize = 32;

/// The wait before the first retry after a failure or a refusal. It doubles up to `MAX_BACKOFF`.
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(2);

/// A queue of messages per member, in the order of sending. One exchange per member is open at a time, and carries as
/// many messages as fit.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Outbox {
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    of: LiteMap<NodeHash, Queue>,
    bytes: usize,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Queue {
    waiting: VecDeque<Outgoing>,
    /// The earliest deadline in the queue. It need not be the first message's: an answer to a query may have a later
    /// deadline than the messages behind it.
    due: Instant,
    next_try: Instant,
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    pause: Duration,
    /// Whether an exchange with the member is open or about to be opened.
    is_open: bool,
    refusal: Option<Refusal>,
}

/// A message that is not acknowledged yet.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Outgoing {
    pub(crate) id: u64,
    pub(crate) body: Bytes,
    /// The id of the query that this message answers, if any. The delivery of an answer is not reported to the user.
    pub(crate) answers: Option<u64>,
    pub(crate) due: Instant,
}

impl Outbox {
    /// Queues a message. A new queue is first tried at `first_try`. Returns `false` if the outbox is full.
    pub(crate) fn push(&mut self, to: NodeHash, message: Outgoing, first_try: Instant) -> bool {
        let bytes = weight(&message.body);
        if self.bytes + bytes > MAX_BYTES {
            return false;
        }

        self.bytes += bytes;
        let queue = self.of.entry(to).or_insert_with(|| Queue {
            waiting: VecDeque::new(),
            due: message.due,
            next_try: first_try,
            pause: INITIAL_BACKOFF,
            is_open: false,
            refusal: None,
        });
        queue.due = queue.due.min(message.due);
        queue.waiting.push_back(message);
        true
    }

    /// Returns when the next message expires or the next try is due. A member with an open exchange has no try due.
    pub(super) fn next_due(&self) -> Option<Instant> {
        let due = |queue: &Queue| if queue.is_open { queue.due } else { queue.due.min(queue.next_try) };
        self.of.values().map(due).min()
    }

    /// Returns the members to dial now, and marks their exchanges as open.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<NodeHash> {
        let mut due = Vec::new();
        for (to, queue) in &mut self.of {
            if !queue.is_open && queue.next_try <= now {
                queue.is_open = true;
                // Forget the last refusal: the member may accept this attempt, and its acknowledgement may get lost.
                queue.refusal = None;
                due.push(*to);
            }
        }
        due
    }

    /// Returns a member's unexpired messages in order, until one does not fit in what is left of `room` bytes or the
    /// batch is full. They stay queued.
    pub(crate) fn batch(&self, to: NodeHash, now: Instant, mut room: usize) -> Vec<UserMessage> {
        let Some(queue) = self.of.get(&to) else { return Vec::new() };
        let mut batch = Vec::new();
        for message in queue.waiting.iter().filter(|message| message.due > now).take(MAX_PER_PACKET) {
            let len = message.body.len() + WIRE_OVERHEAD;
            if len > room {
                break;
            }
            room -= len;
            batch.push(UserMessage { id: message.id, body: message.body.clone(), answers: message.answers });
        }
        batch
    }

    /// Records that the exchange with a member has ended or could not be opened. Unacknowledged messages are retried
    /// after a pause.
    pub(crate) fn exchange_over(&mut self, now: Instant, to: NodeHash) {
        if let Some(queue) = self.of.get_mut(&to) {
            queue.is_open = false;
            queue.next_try = now + queue.pause;
            queue.pause = (queue.pause * 2).min(MAX_BACKOFF);
        }
    }

    /// Removes the messages that a member has acknowledged. Returns the ids to report to the user. If the member took
    /// some and refused none, the rest are due without a pause.
    pub(super) fn acknowledged(
        &mut self,
        now: Instant,
        by: NodeHash,
        taken: &[u64],
        refusal: Option<Refusal>,
    ) -> Vec<u64> {
        let Some(queue) = self.of.get_mut(&by) else { return Vec::new() };
        queue.refusal = refusal;
        let is_taken = |message: &Outgoing| taken.contains(&message.id);
        let removed: Vec<Outgoing> = queue.waiting.iter().filter(|message| is_taken(message)).cloned().collect();
        queue.waiting.retain(|message| !is_taken(message));
        if !removed.is_empty() && refusal.is_none() {
            queue.pause = INITIAL_BACKOFF;
            queue.next_try = now;
        }
        self.note_removed(by, removed)
    }

    /// Removes the messages that were not acknowledged in time. Returns the ids to report to the user, each with the
    /// member's last refusal.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<(u64, Option<Refusal>)> {
        let mut expired = Vec::new();
        let late = self.of.iter().filter(|(_, queue)| queue.due <= now);
        let members: Vec<NodeHash> = late.map(|(to, _)| *to).collect();
        for to in members {
            let Some(queue) = self.of.get_mut(&to) else { continue };
            let refusal = queue.refusal;
            let removed: Vec<Outgoing> = queue.waiting.iter().filter(|message| message.due <= now).cloned().collect();
            queue.waiting.retain(|message| message.due > now);
            expired.extend(self.note_removed(to, removed).into_iter().map(|id| (id, refusal)));
        }
        expired
    }

    /// Removes all messages to a member. Returns the ids to report to the user.
    pub(super) fn give_up(&mut self, to: NodeHash) -> Vec<u64> {
        let Some(queue) = self.of.get_mut(&to) else { return Vec::new() };
        let removed = core::mem::take(&mut queue.waiting).into();
        self.note_removed(to, removed)
    }

    pub(super) fn clear(&mut self) -> Vec<u64> {
        let members: Vec<NodeHash> = self.of.keys().copied().collect();
        members.into_iter().flat_map(|to| self.give_up(to)).collect()
    }

    /// Updates the byte count and the deadline after `messages` were removed from a member's queue. Returns the ids to
    /// report to the user: all except those of answers to queries.
    fn note_removed(&mut self, to: NodeHash, messages: Vec<Outgoing>) -> Vec<u64> {
        let freed: usize = messages.iter().map(|message| weight(&message.body)).sum();
        debug_assert!(freed <= self.bytes, "every waiting message is counted");
        self.bytes = self.bytes.saturating_sub(freed);
        if let Some(queue) = self.of.get_mut(&to) {
            match queue.waiting.iter().map(|message| message.due).min() {
                Some(due) => queue.due = due,
                None => drop(self.of.remove(&to)),
            }
        }
        messages.into_iter().filter(|message| message.answers.is_none()).map(|message| message.id).collect()
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        let bytes: usize = self.of.values().flat_map(|queue| &queue.waiting).map(|message| weight(&message.body)).sum();
        let is_timed = |queue: &Queue| queue.waiting.iter().map(|message| message.due).min() == Some(queue.due);
        let is_sound = bytes == self.bytes && self.of.values().all(is_timed);
        if is_sound && bytes <= MAX_BYTES {
            Ok(())
        } else {
            Err("the outbox does not match its counters, or is over its limit")
        }
    }
}
