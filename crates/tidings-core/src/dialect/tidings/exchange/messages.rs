//! Carries user messages in exchanges.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::basics::id::NodeId;
use crate::basics::time::Moment;
use crate::config::limits::MAX_BROADCAST_BYTES;
use crate::dialect::tidings::membership::sizes::ENVELOPE;
use crate::dialect::tidings::membership::{Membership, Sender};
use crate::dialect::tidings::news::NewsQueue;
use crate::exchange::{Priority, Purpose};
use crate::knowledge::Knowledge;
use crate::messages::{Message as Incoming, MessageError, MessageId, MessageKind, Outgoing, Response, WIRE_OVERHEAD};
use crate::pacer::Dial;
use crate::wire::tidings::{Entry, Message, Named, Receipt, Refusal, Status, entry_len};

/// The longest time that a query waits for answers.
pub(super) const MAX_QUERY_TIMEOUT: Duration = Duration::from_secs(3_600);

/// Answers to a query are spread over this much time per member, at most a second in all, so that they do not arrive at
/// once.
const ANSWER_JITTER_PER_MEMBER: Duration = Duration::from_millis(1);

/// User messages during one input. Their state is in [`Knowledge`], because it outlasts a change of dialect.
pub(crate) struct Messenger<'a> {
    pub(in super::super) membership: &'a Membership,
    pub(in super::super) news: &'a mut NewsQueue,
    pub(in super::super) knowledge: &'a mut Knowledge,
    pub(in super::super) at: Moment,
}

impl Messenger<'_> {
    /// Sends a message to one member.
    ///
    /// Protocol: `direct-message`.
    pub(crate) fn send(&mut self, to: &NodeId, body: &[u8]) -> Result<MessageId, MessageError> {
        let len = body.len();
        let limit = longest_message(self.knowledge);
        if len > limit {
            return Err(MessageError::TooLong { len, limit });
        }

        let id = self.knowledge.random.below(u64::MAX);
        let body = Bytes::copy_from_slice(body);
        if *to == self.knowledge.config.node_id {
            let message = Incoming { from: to.clone(), body, kind: MessageKind::Direct };
            let has_room = self.knowledge.messages.deliver(message, &self.knowledge.config.limits);
            let result = if has_room { Ok(()) } else { Err(MessageError::InboxFull) };
            self.knowledge.messages.respond(Response::Sent { message: MessageId(id), result });
            return Ok(MessageId(id));
        }

        if !self.knowledge.members.is_live(to) {
            return Err(MessageError::NotLive { node: to.clone() });
        }
        let due = self.at.now + self.knowledge.config.exchange_timeouts.total;
        let hash = self.knowledge.hash_of(to);
        let message = Outgoing { id, body, answers: None, due };
        if !self.knowledge.messages.outbox.push(hash, message, self.at.now) {
            return Err(MessageError::TooMany);
        }
        self.deliver();
        Ok(MessageId(id))
    }

    /// Sends a message to all other members. With a `timeout`, it is a query, and this node waits that long for
    /// answers.
    pub(crate) fn broadcast(&mut self, body: &[u8], timeout: Option<Duration>) -> Result<MessageId, MessageError> {
        let len = body.len();
        let limit = MAX_BROADCAST_BYTES;
        if len > limit {
            return Err(MessageError::TooLong { len, limit });
        }

        let id = self.knowledge.random.below(u64::MAX);
        let until = timeout.map(|timeout| self.at.now + timeout.min(MAX_QUERY_TIMEOUT));
        let messages = &mut self.knowledge.messages;
        let body = Bytes::copy_from_slice(body);
        if until.is_some() && !messages.queries.has_room() {
            return Err(MessageError::TooManyQueries);
        }
        if !messages.broadcasts.send(self.at, self.membership.own, id, body, until) {
            return Err(MessageError::TooManyBroadcasts);
        }

        if let Some(until) = until {
            messages.queries.begin(id, until);
        }
        self.news.hurry(self.at.now, Priority::Data);
        Ok(MessageId(id))
    }

    /// Answers the query of another member.
    pub(crate) fn answer_query(&mut self, query: &Incoming, body: &[u8]) -> Result<(), MessageError> {
        let MessageKind::Query { query: MessageId(answers), until } = query.kind else {
            return Err(MessageError::NotAsked);
        };

        let len = body.len();
        let limit = longest_message(self.knowledge);
        if len > limit {
            return Err(MessageError::TooLong { len, limit });
        }
        if until <= self.at.now {
            return Err(MessageError::NotAsked);
        }
        if !self.knowledge.members.is_live(&query.from) {
            return Err(MessageError::NotLive { node: query.from.clone() });
        }

        let members = u32::try_from(self.membership.table.live()).unwrap_or(u32::MAX);
        let spread = ANSWER_JITTER_PER_MEMBER.saturating_mul(members).min(Duration::from_secs(1));
        let spread = spread.min(until.saturating_duration_since(self.at.now) / 4);
        let wait = self.knowledge.random.within(spread);

        let id = self.knowledge.random.below(u64::MAX);
        let message = Outgoing { id, body: Bytes::copy_from_slice(body), answers: Some(answers), due: until };
        let hash = self.knowledge.hash_of(&query.from);
        if !self.knowledge.messages.outbox.push(hash, message, self.at.now + wait) {
            return Err(MessageError::TooMany);
        }
        Ok(())
    }

    /// Queues dials for the user messages that are due. Gives up those that have expired, or whose recipient is not
    /// live.
    pub(super) fn deliver(&mut self) {
        self.knowledge.messages.expire(self.at);
        for hash in self.knowledge.messages.outbox.take_due(self.at.now) {
            let id = self.membership.table.id_of(hash).cloned();
            match id.filter(|id| self.knowledge.members.is_live(id)) {
                Some(id) => self.knowledge.pacer.want(self.at.now, Dial::to(&id, Purpose::Deliver(hash))),
                None => self.knowledge.messages.give_up(hash),
            }
        }
    }

    /// Processes incoming direct messages, and receipts for this node's own messages. Returns the receipt
    /// for the incoming messages.
    ///
    /// Protocol: `recipient`.
    pub(super) fn hear_messages(&mut self, from: Sender<'_>, message: &Message) -> Option<Receipt> {
        if let Some(receipt) = &message.receipt {
            self.knowledge.messages.acknowledged(self.at, from.hash, &receipt.taken, receipt.refusal);
            self.deliver();
        }

        // The entry beside messages is that of their recipient. It is absent if the sender knows no run of the recipient.
        let is_for_another = message.rumours.first().is_some_and(|to| to.node != Named::Hash(self.membership.own));
        if message.messages.is_empty() || is_for_another {
            return None;
        }

        let mut receipt = Receipt { taken: Vec::new(), refusal: None };
        if !is_proven(self.knowledge, from) {
            receipt.refusal = Some(Refusal::Unproven);
            return Some(receipt);
        }
        for message in &message.messages {
            match self.knowledge.messages.take(self.at, from.id, message, &self.knowledge.config) {
                Ok(()) => receipt.taken.push(message.id),
                Err(refusal) => {
                    receipt.refusal = Some(refusal);
                    break;
                }
            }
        }
        Some(receipt)
    }
}

/// Returns whether the sender is a live member that has proved its identity, by certificate or by answering at its
/// address. Direct messages from other senders are refused.
///
/// Protocol: `proved-sender`.
fn is_proven(knowledge: &Knowledge, from: Sender<'_>) -> bool {
    let Some(peer) = knowledge.members.get(from.id) else { return false };
    knowledge.members.is_live(from.id) && peer.has_proved_itself()
}

/// Returns the length of the longest direct message that fits a packet.
pub(super) fn longest_message(knowledge: &Knowledge) -> usize {
    let own = Entry {
        node: Named::Id(knowledge.config.node_id.clone()),
        run: knowledge.run,
        incarnation: u64::MAX,
        status: Status::Live { seen_ms: 0 },
        max_version: u64::MAX,
        last_gc_version: u64::MAX,
    };
    let taken = ENVELOPE + knowledge.config.cluster_id.len() + entry_len(&own) + WIRE_OVERHEAD;
    knowledge.config.max_payload_size.saturating_sub(taken)
}
