//! Messages between members: to one member, to all, and queries that collect answers.
//!
//! ```text
//! send ------------> outbox ----- an exchange of its own, again until it is acknowledged ----> inbox --> receive
//! broadcast, query > broadcasts - told on as news is ----------------------------------------> inbox --> receive
//! answer ----------> outbox ----- as above --------------------------------------------------> responses of who asked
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

use crate::id::NodeId;
use crate::limits::Limits;
use crate::time::Moment;
use crate::wire::tidings::{NodeHash, Refusal, UserMessage};
use broadcasts::Broadcasts;
use inbox::Inbox;
use outbox::Outbox;
use queries::Queries;
use recent::{Bounds, Recent};

pub(crate) use outbox::{Outgoing, WIRE_OVERHEAD};
pub(crate) use recent::Noted;

pub use message::{Message, MessageError, MessageId, MessageKind, Response};

/// What a message takes beside its body. The same on every machine, so that a recording plays everywhere.
const OVERHEAD: usize = 128;

/// An exchange may bring a copy for as long as its sender tries, and then as long as an exchange takes. That is 2,000 messages
/// a second of one member, and 8,000 of all; each is remembered in about 60 bytes.
const SENT: Bounds = Bounds { seconds: 30, of_one: 1 << 16, of_all: 1 << 18 };

/// All that was sent to this node, or by it, and is not over yet.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Messages {
    inbox: Inbox,
    pub(crate) outbox: Outbox,
    pub(crate) broadcasts: Broadcasts,
    pub(crate) queries: Queries,
    responses: VecDeque<Response>,
    /// What single members have sent.
    taken: Recent,
}

impl Messages {
    /// When there is something to do.
    pub(crate) fn next_due(&self) -> Option<crate::time::Instant> {
        [self.outbox.next_due(), self.queries.next_due()].into_iter().flatten().min()
    }

    /// Ends what has waited for long enough.
    pub(crate) fn expire(&mut self, at: Moment) {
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

    /// The cluster speaks a dialect that has no messages, so nobody acknowledges any more. What waits to be read stays.
    pub(crate) fn end(&mut self) {
        for id in self.outbox.clear() {
            let (message, result) = (MessageId(id), Err(MessageError::NoAnswer));
            self.respond(Response::Sent { message, result });
        }
        for query in self.queries.clear() {
            self.respond(Response::QueryEnded { query });
        }
        self.broadcasts.clear();
    }

    /// This member is gone, and gets nothing more.
    pub(crate) fn give_up(&mut self, to: NodeHash) {
        for id in self.outbox.give_up(to) {
            let result = Err(MessageError::Gone);
            self.respond(Response::Sent { message: MessageId(id), result });
        }
    }

    /// A member says what it has taken.
    pub(crate) fn acknowledged(&mut self, at: Moment, by: NodeHash, taken: &[u64], refusal: Option<Refusal>) {
        for id in self.outbox.acknowledged(at.now, by, taken, refusal) {
            self.respond(Response::Sent { message: MessageId(id), result: Ok(()) });
        }
    }

    /// Takes in what a member sends to this one. Gives the reason if there is no room for it; whoever sends it tries again.
    pub(crate) fn take(
        &mut self,
        at: Moment,
        (hash, from): (NodeHash, &NodeId),
        message: &UserMessage,
        limits: &Limits,
    ) -> Result<(), Refusal> {
        if self.taken.holds(hash, message.id) {
            return Ok(());
        }
        if let Some(query) = message.answers {
            let answer = self.queries.answered(query, (hash, from), &message.body, limits);
            self.responses.extend(answer);
            return Ok(());
        }
        let incoming = Message { from: from.clone(), body: message.body.clone(), kind: MessageKind::Direct };
        if !self.inbox.has_room_for(&incoming, limits) {
            return Err(Refusal::Full);
        }
        match self.taken.note(at.active, &SENT, hash, message.id) {
            Noted::New => self.inbox.push(incoming),
            Noted::Known => {}
            Noted::TooMany => return Err(Refusal::Full),
        }
        Ok(())
    }

    /// Puts a message where the user reads it. False: there is no room, and it is lost.
    pub(crate) fn deliver(&mut self, message: Message, limits: &Limits) -> bool {
        let has_room = self.inbox.has_room_for(&message, limits);
        if has_room {
            self.inbox.push(message);
        }
        has_room
    }

    /// The next message for the user.
    pub(crate) fn receive(&mut self) -> Option<Message> {
        self.inbox.pop()
    }

    /// How many messages the user has not read.
    pub(crate) fn unread(&self) -> usize {
        self.inbox.len()
    }

    pub(crate) fn respond(&mut self, response: Response) {
        self.responses.push_back(response);
    }

    pub(crate) fn next_response(&mut self) -> Option<Response> {
        self.responses.pop_front()
    }

    /// What waits to be drained.
    #[cfg(feature = "record")]
    pub(crate) fn responses(&self) -> &VecDeque<Response> {
        &self.responses
    }

    /// What `invariants` holds against them.
    pub(crate) fn check(&self, limits: &Limits) -> Result<(), &'static str> {
        self.inbox.check(limits)?;
        self.outbox.check()?;
        self.broadcasts.check()?;
        self.taken.check(&SENT)
    }
}

/// What a body takes of a limit.
fn weight(body: &Bytes) -> usize {
    body.len() + OVERHEAD
}

#[cfg(test)]
mod tests;
