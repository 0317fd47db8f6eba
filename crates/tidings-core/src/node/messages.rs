//! Sending and receiving messages.

use core::time::Duration;

use super::Node;
use crate::basics::id::NodeId;
use crate::basics::time::{Instant, Moment};
use crate::dialect::tidings::Messenger;
use crate::exchange::{Priority, Purpose};
use crate::messages::{Message, MessageError, MessageId};
use crate::pacer::Dial;

/// # Messages
///
/// Key-values describe a state, and every member eventually has them; messages announce something that happens. They
/// require [`Dialect::Tidings`](crate::Dialect): while an aiocluster node is live, all of these methods return an error.
///
/// | | reaches | at most | delivery |
/// |---|---|---|---|
/// | [`send`](Node::send) | one live member | about 65,000 bytes | acknowledged, or an error |
/// | [`broadcast`](Node::broadcast) | all other live members | 1,200 bytes | repaired for 20 s; not acknowledged |
/// | [`query`](Node::query) | the same, and gathers answers | 1,200 bytes, answers 65,000 | the same |
///
/// By default, no message arrives twice. Messages wait in an inbox until [`receive`](Node::receive) takes them.
///
/// The receiver recognises a copy for 30 s or, while it has capacity, for three times its own exchange timeout. So a
/// sender whose timeout is far above the default can deliver a message twice.
impl Node {
    /// Sends a message to one member, and retries until it is acknowledged or times out. The timeout is that of an
    /// exchange, 10 s by default. A [`Response`](crate::Response) has the result. Messages to the same
    /// member arrive in order, unless one of them fails.
    ///
    /// An acknowledgement means that the message is in the member's inbox, not that its program has read it. A member
    /// that cannot be dialled receives no messages. Without certificates, a node that cannot be dialled cannot send
    /// any either.
    ///
    /// # Errors
    /// Returns an error, and sends nothing, if the message is too long, the member is not live, too many messages are
    /// waiting, or the cluster speaks the other dialect.
    pub fn send(&mut self, now: Instant, to: &NodeId, body: &[u8]) -> Result<MessageId, MessageError> {
        let at = self.observe(now);
        self.send_at(at, to, body)
    }

    /// Like [`Node::send`], in the node's own time.
    pub(crate) fn send_at(&mut self, at: Moment, to: &NodeId, body: &[u8]) -> Result<MessageId, MessageError> {
        self.with_messages(at, |messenger| messenger.send(to, body))
    }

    /// Sends a message to all other live members. It spreads like other news, usually within a second, and reaches
    /// each program at most once. Members that start later, or are cut off for longer than 15 s, may miss it, so
    /// use key-values for state.
    ///
    /// # Errors
    /// Returns an error, and sends nothing, if the message is longer than
    /// [`MAX_BROADCAST_BYTES`](crate::MAX_BROADCAST_BYTES), if this node has sent 100 broadcasts in the last minute,
    /// or if the cluster speaks the other dialect.
    pub fn broadcast(&mut self, now: Instant, body: &[u8]) -> Result<MessageId, MessageError> {
        let at = self.observe(now);
        self.with_messages(at, |messenger| messenger.broadcast(body, None))
    }

    /// Sends a query to all other live members, and collects their answers for `timeout`, at most one hour. Each
    /// answer arrives as a [`Response`](crate::Response), and [`Response::QueryEnded`](crate::Response::QueryEnded) marks the end. A member that does not answer may
    /// have missed the query, or may have nothing to say.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Node::broadcast), and an error if 64 queries are already open.
    pub fn query(&mut self, now: Instant, body: &[u8], timeout: Duration) -> Result<MessageId, MessageError> {
        let at = self.observe(now);
        self.with_messages(at, |messenger| messenger.broadcast(body, Some(timeout)))
    }

    /// Ends a query before its timeout, and frees capacity for another one. Its later answers are dropped, and
    /// [`Response::QueryEnded`](crate::Response::QueryEnded) does not follow. Does nothing if the query has ended.
    pub fn end_query(&mut self, now: Instant, query: MessageId) {
        self.input(now, |node, _| node.knowledge.messages.queries.end(query));
    }

    /// Answers a query that [`receive`](Node::receive) returned. Only the first answer counts.
    ///
    /// # Errors
    /// Returns an error if the message is not a query, if its deadline has passed, or for the same reasons as
    /// [`send`](Node::send).
    pub fn answer(&mut self, now: Instant, query: &Message, body: &[u8]) -> Result<(), MessageError> {
        let query = query.clone().map_deadline(|until| self.caller_clock.node_time(until));
        let at = self.observe(now);
        self.with_messages(at, |messenger| messenger.answer_query(&query, body))
    }

    /// Takes the next message out of the inbox. [`max_queued_message_bytes`](crate::Limits::max_queued_message_bytes)
    /// limits the size of the inbox. While it is full, senders get an error.
    pub fn receive(&mut self, now: Instant) -> Option<Message> {
        let at = self.observe(now);
        self.receive_at(at)
    }

    /// Like [`Node::receive`], in the node's own time.
    pub(crate) fn receive_at(&mut self, at: Moment) -> Option<Message> {
        let message = self.input_at(at, |node, _| node.knowledge.messages.receive())?;
        Some(message.map_deadline(|until| self.caller_clock.caller_time(until)))
    }

    /// While `is_on`, refuses direct messages as a full inbox does. Broadcasts, queries, answers and the shared map's
    /// messages still arrive. This is for a reader that queues direct messages itself.
    #[doc(hidden)]
    pub fn refuse_direct_messages(&mut self, now: Instant, is_on: bool) {
        self.input(now, |node, _| node.knowledge.messages.refuse_direct(is_on));
    }

    /// The number of messages that wait for [`receive`](Node::receive).
    #[must_use]
    pub fn unread_messages(&self) -> usize {
        self.knowledge.messages.unread()
    }

    /// Runs `act` as an input. Returns an error instead if this node has left, or speaks aiocluster's dialect.
    fn with_messages<T>(
        &mut self,
        at: Moment,
        act: impl FnOnce(&mut Messenger<'_>) -> Result<T, MessageError>,
    ) -> Result<T, MessageError> {
        self.input_at(at, |node, at| {
            if node.knowledge.own.has_left() {
                return Err(MessageError::Stopped);
            }
            let tidings = node.tidings.as_mut().ok_or(MessageError::OtherDialect)?;
            act(&mut tidings.messenger(&mut node.knowledge, at))
        })
    }

    /// Dials a sender of user messages that has not proved its identity yet, as only proven members may send them. Once
    /// the sender answers at its advertised address, its next attempt is accepted.
    ///
    /// The backoff of that address does not apply, since the dials that failed may have been for a former process.
    ///
    /// Protocol: `proved-sender`.
    pub(super) fn let_prove_itself(&mut self, at: Moment, id: &NodeId) {
        let knowledge = &mut self.knowledge;
        let dial = match knowledge.members.get(id) {
            Some(peer) if peer.has_proved_itself() => return,
            // The budget for probes bounds these dials, and has room for many senders at once.
            Some(_) => Dial::to(id, Purpose::Probe(knowledge.hash_of(id))).with(Priority::Relay),
            // A restarted sender is no member while its former run is listed. Its answer settles that too.
            None if knowledge.members.has_heard_of(id) && knowledge.agreement.take_turn_to_ask(at.now) => {
                Dial::to(id, Purpose::Try)
            }
            None => return,
        };
        self.want(dial);
    }
}
