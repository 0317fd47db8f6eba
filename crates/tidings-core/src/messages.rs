//! Messages between members: to one member, to all, and queries that collect answers.
//!
//! ```text
//! send ------------> outbox ----- in its own exchange, retried until acknowledged -------------> inbox --> receive
//! broadcast, query > broadcasts - pushed like news, and pulled by those who missed them -------> inbox --> receive
//! answer ----------> outbox ----- like send ---------------------------------------------------> the asker's responses
//! ```
//!
//! Messages are not delivered as events, because a flood of them would push out membership events. They wait in an
//! inbox of their own until the user reads them. While the inbox is full, senders get an error.
//!
//! Everything is bounded in number and bytes. Each message has a random id, which identifies duplicates. A counter
//! would be shorter, but an attacker could send a high value in another node's name and so silence that node.

mod broadcasts;
mod inbox;
mod message;
mod outbox;
mod queries;
mod recent;

use alloc::collections::VecDeque;

use bytes::Bytes;

use crate::basics::id::NodeId;
use crate::basics::id::hash::hash_of_name;
use crate::basics::time::Moment;
use crate::config::Config;
use crate::config::limits::Limits;
use crate::wire::tidings::{NodeHash, Refusal, UserMessage};
use broadcasts::Broadcasts;
use inbox::Inbox;
use outbox::Outbox;
use queries::Queries;
use recent::{Bounds, LATE_COPY_SECONDS, Recent};

pub(crate) use broadcasts::TTL as BROADCAST_TTL;
pub(crate) use outbox::{Outgoing, WIRE_OVERHEAD};
pub(crate) use recent::Noted;

pub use message::{Message, MessageError, MessageId, MessageKind, Response};

/// The bytes that a message counts for besides its body. A constant, so that a recording replays on any machine.
const OVERHEAD: usize = 128;

/// The limits on remembered ids of direct messages. A duplicate can arrive for as long as the sender retries, plus the
/// duration of one exchange. Ids are kept for longer as far as there is room; see `LATE_COPY_SECONDS`. The counts
/// allow about 2,000 messages per second from one member, and 8,000 from all. Each id takes about 60 bytes.
const DIRECT: Bounds = Bounds { seconds: 30, seconds_with_room: LATE_COPY_SECONDS, of_one: 1 << 16, of_all: 1 << 18 };

/// The state of all incoming and outgoing messages that are still in progress.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Messages {
    inbox: Inbox,
    pub(crate) outbox: Outbox,
    pub(crate) broadcasts: Broadcasts,
    pub(crate) queries: Queries,
    responses: VecDeque<Response>,
    /// The ids of recently accepted direct messages.
    taken: Recent,
}

impl Messages {
    /// Returns the next time at which a retry or a timeout is due.
    pub(crate) fn next_due(&self) -> Option<crate::basics::time::Instant> {
        [self.outbox.next_due(), self.queries.next_due()].into_iter().flatten().min()
    }

    /// Fails the messages and ends the queries and broadcasts that have timed out.
    pub(crate) fn expire(&mut self, at: Moment) {
        self.broadcasts.expire(at.now);
        for (id, refusal) in self.outbox.expire(at.now) {
            let error = match refusal {
                Some(Refusal::Full) => MessageError::InboxFull,
                Some(Refusal::Unproven) | None => MessageError::NoAnswer,
            };
            self.respond(Response::Sent { message: MessageId(id), result: Err(error) });
        }
        for query in self.queries.expire(at.now) {
            self.respond(Response::QueryEnded { query });
        }
    }

    /// Fails all unacknowledged messages and ends all queries and broadcasts, because the cluster has changed to a
    /// dialect without messages. The inbox is kept.
    pub(crate) fn end(&mut self) {
        for id in self.outbox.clear() {
            let message = MessageId(id);
            let result = Err(MessageError::NoAnswer);
            self.respond(Response::Sent { message, result });
        }
        for query in self.queries.clear() {
            self.respond(Response::QueryEnded { query });
        }
        self.broadcasts.clear();
    }

    /// Fails all messages to a member that is gone.
    pub(crate) fn give_up(&mut self, to: NodeHash) {
        for id in self.outbox.give_up(to) {
            let result = Err(MessageError::Gone);
            self.respond(Response::Sent { message: MessageId(id), result });
        }
    }

    /// Handles a member's acknowledgement of the messages in `taken`.
    pub(crate) fn acknowledged(&mut self, at: Moment, by: NodeHash, taken: &[u64], refusal: Option<Refusal>) {
        for id in self.outbox.acknowledged(at.now, by, taken, refusal) {
            self.respond(Response::Sent { message: MessageId(id), result: Ok(()) });
        }
    }

    /// Puts a direct message in the inbox, or an answer to a query among the responses. `Ok` means that it is to be
    /// acknowledged, even if it was dropped as a duplicate or as an answer that no query takes. Refuses a direct
    /// message if there is no room for it or its id; the sender then retries.
    pub(crate) fn take(
        &mut self,
        at: Moment,
        from: &NodeId,
        message: &UserMessage,
        config: &Config,
    ) -> Result<(), Refusal> {
        // The sender may move between two attempts, and its id changes with its address.
        let hash = hash_of_name(from);
        let limits = &config.limits;
        if self.taken.holds(hash, message.id) {
            return Ok(());
        }

        if let Some(query) = message.answers {
            let answer = self.queries.answered(query, hash, from, &message.body, limits);
            self.responses.extend(answer);
            return Ok(());
        }

        let incoming = Message { from: from.clone(), body: message.body.clone(), kind: MessageKind::Direct };
        if !self.inbox.has_room_for(&incoming, limits) {
            return Err(Refusal::Full);
        }

        let seconds_with_room = DIRECT.seconds_with_room.max(3 * config.exchange_timeouts.total.as_secs());
        match self.taken.note(at.active, &Bounds { seconds_with_room, ..DIRECT }, hash, message.id) {
            Noted::New => self.inbox.push(incoming),
            Noted::Known => {}
            Noted::TooMany => return Err(Refusal::Full),
        }
        Ok(())
    }

    /// Puts a message in the inbox. Returns `false`, and drops the message, if there is no room.
    pub(crate) fn deliver(&mut self, message: Message, limits: &Limits) -> bool {
        let has_room = self.inbox.has_room_for(&message, limits);
        if has_room {
            self.inbox.push(message);
        }
        has_room
    }

    /// Takes the next message out of the inbox.
    pub(crate) fn receive(&mut self) -> Option<Message> {
        self.inbox.pop()
    }

    pub(crate) fn refuse_direct(&mut self, is_on: bool) {
        self.inbox.refuses_direct = is_on;
    }

    /// Returns whether the next message in the inbox is the shared map's.
    pub(crate) fn has_map_message(&self) -> bool {
        self.inbox.has_map_message()
    }

    /// Returns the number of messages in the inbox.
    pub(crate) fn unread(&self) -> usize {
        self.inbox.len()
    }

    pub(crate) fn respond(&mut self, response: Response) {
        self.responses.push_back(response);
    }

    pub(crate) fn next_response(&mut self) -> Option<Response> {
        self.responses.pop_front()
    }

    /// Returns the undrained responses.
    #[cfg(feature = "record")]
    pub(crate) fn responses(&self) -> &VecDeque<Response> {
        &self.responses
    }

    /// Checks that the counts are consistent and within their limits, for `invariants`.
    pub(crate) fn check(&self, limits: &Limits) -> Result<(), &'static str> {
        self.inbox.check(limits)?;
        self.outbox.check()?;
        self.broadcasts.check()?;
        self.taken.check(&DIRECT)
    }
}

/// Returns how many bytes a message with this body counts towards a limit.
fn weight(body: &Bytes) -> usize {
    body.len() + OVERHEAD
}

#[cfg(test)]
mod tests;
