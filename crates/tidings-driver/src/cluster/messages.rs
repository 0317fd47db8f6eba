//! Sending and receiving messages.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_lite::future::or;
use tidings_core::{Message, MessageError, MessageId, NodeId, Response};

use super::Cluster;
use crate::node::Shared;
use crate::node::responses::Responses;

/// # Messages
///
/// Key-values describe a state, and every member eventually has them; messages announce something that happens. A
/// body is any sequence of bytes, such as text or encoded data.
///
/// | | reaches | maximum size | delivery |
/// |---|---|---|---|
/// | [`send`](Cluster::send) | one live member | about 65,000 bytes | acknowledged, or an error |
/// | [`broadcast`](Cluster::broadcast) | all other live members | 1,200 bytes | repaired for 20 s, not acknowledged |
/// | [`query`](Cluster::query) | all other live members, and collects their answers | 1,200 bytes, answers 65,000 | best effort |
///
/// By default, no message arrives twice. Messages wait in the member's inbox until its program takes them with
/// [`receive`](Cluster::receive). If a program does not read its messages, its inbox fills up and senders get an
/// error. While an aiocluster node is live in the cluster, all of these methods return [`MessageError::OtherDialect`].
///
/// The receiver recognises a copy for 30 s or, while it has capacity, for three times its own exchange timeout. So a
/// sender whose timeout is far above the default can deliver a message twice.
///
/// ```
/// # use std::time::Duration;
/// # use tidings_driver::{Cluster, Runtime, core::{MessageError, MessageKind, NodeId}};
/// # async fn example<R: Runtime>(cluster: Cluster<R>, worker: NodeId) -> Result<(), MessageError> {
/// cluster.send(&worker, "take job 7").await?;
/// cluster.broadcast("the cache is stale")?;
///
/// let mut answers = cluster.query("who has job 7?", Duration::from_secs(2))?;
/// while let Some(answer) = answers.next().await {
///     println!("{}: {}", answer.from.name(), String::from_utf8_lossy(&answer.body));
/// }
///
/// // On every member, in a separate task:
/// while let Some(message) = cluster.receive().await {
///     match message.kind {
///         MessageKind::Query { .. } => {
///             // An error affects only this answer, for example if the query has expired.
///             let _ = cluster.answer(&message, "I do");
///         }
///         _ => println!("{} says {:?}", message.from.name(), message.body),
///     }
/// }
/// # Ok(())
/// # }
/// ```
impl<R> Cluster<R> {
    /// Sends a message to one live member, which may be this one, and waits until it is in that member's inbox. It
    /// retries until the timeout of an exchange, 10 s by default. Dropping the future does not cancel the message.
    ///
    /// Messages from this node to the same member arrive in order, unless one of them fails. A member that cannot be
    /// dialled receives no messages, and without certificates it cannot send any either.
    ///
    /// One member's messages may fill half of an inbox. If that half has no capacity for a message to this node itself,
    /// the call fails at once: the caller may be the task that reads it.
    ///
    /// # Errors
    ///
    /// Returns an error if the message was not sent or not acknowledged. After [`MessageError::NoAnswer`],
    /// [`MessageError::Gone`] and [`MessageError::Stopped`] it may still have arrived. If you send it again, the member
    /// may receive it twice.
    pub async fn send(&self, to: &NodeId, body: impl AsRef<[u8]> + Send) -> Result<(), MessageError> {
        let body = body.as_ref();
        let timeout = self.shared().read(|node, _| node.config().exchange_timeouts.total);
        let awaited = self.awaited(timeout, |node, now| node.send(now, to, body))?;
        match awaited.next().await {
            Some(Response::Sent { result, .. }) => result,
            _ if self.is_running() => Err(MessageError::NoAnswer),
            _ => Err(MessageError::Stopped),
        }
    }

    /// Sends a message to all other live members. It usually arrives within a second, and at most once. Members that
    /// start later miss it, as may those that are cut off for over 15 s, so use key-values for state.
    ///
    /// # Errors
    ///
    /// Returns an error, and sends nothing, if the message is too long, if this node has sent 100 broadcasts in the last
    /// minute or has stopped, or while the cluster speaks aiocluster's dialect for an aiocluster node.
    pub fn broadcast(&self, body: impl AsRef<[u8]>) -> Result<(), MessageError> {
        let body = body.as_ref();
        self.unless_over(|node, now| node.broadcast(now, body).map(|_| ()))
    }

    /// Sends a query to all other live members, and collects their answers for `timeout`, at most one hour.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`broadcast`](Cluster::broadcast), and an error if 64 queries are already open.
    pub fn query(&self, body: impl AsRef<[u8]>, timeout: Duration) -> Result<Answers, MessageError> {
        let body = body.as_ref();
        self.awaited(timeout, |node, now| node.query(now, body, timeout)).map(Answers)
    }

    /// Answers a query that [`receive`](Cluster::receive) returned. Only the first answer counts.
    ///
    /// # Errors
    ///
    /// Returns an error if the message is not a query, if its deadline has passed, or for the same reasons as
    /// [`send`](Cluster::send).
    pub fn answer(&self, query: &Message, body: impl AsRef<[u8]>) -> Result<(), MessageError> {
        let body = body.as_ref();
        self.unless_over(|node, now| node.answer(now, query, body))
    }

    /// Waits for the next message to this member. Returns `None` once the node has stopped and all messages are read.
    /// If several tasks wait, each message goes to one of them. Dropping the future loses no message.
    pub async fn receive(&self) -> Option<Message> {
        let shared = self.shared();
        loop {
            // Register the listener before checking the inbox, so that no arrival is missed.
            let arrival = shared.arrival.listen();
            let is_stopped = shared.lifecycle.stopped.is_raised();
            let message = match &self.handle.map {
                _ if shared.read(|node, _| node.unread_messages() == 0) => None,
                Some(map) => map.receive(),
                None => shared.with_node(|node, now| node.receive(now)),
            };

            if message.is_some() || is_stopped {
                return message;
            }
            or(arrival, shared.lifecycle.stopped.wait()).await;
        }
    }

    fn unless_over<T>(
        &self,
        act: impl FnOnce(&mut crate::node::recording::Machine, tidings_core::Instant) -> Result<T, MessageError>,
    ) -> Result<T, MessageError> {
        if self.shared().lifecycle.closing.is_raised() {
            Err(MessageError::Stopped)
        } else {
            self.shared().with_node(act)
        }
    }

    fn awaited(
        &self,
        timeout: Duration,
        act: impl FnOnce(&mut crate::node::recording::Machine, tidings_core::Instant) -> Result<MessageId, MessageError>,
    ) -> Result<PendingResponses, MessageError> {
        let shared = self.shared();
        if shared.lifecycle.closing.is_raised() {
            return Err(MessageError::Stopped);
        }
        let (message, awaited) = shared.await_responses(act)?;
        Ok(PendingResponses { message, awaited, deadline: shared.clock.after(timeout), shared: Arc::clone(shared) })
    }
}

/// A sent message or query whose responses are awaited.
struct PendingResponses {
    message: MessageId,
    awaited: Arc<Responses>,
    /// When the core gives its last response.
    deadline: Instant,
    shared: Arc<Shared>,
}

impl PendingResponses {
    /// Waits for the next response. Returns `None` once the node has stopped, or if its runtime hangs.
    async fn next(&self) -> Option<Response> {
        self.shared.unless_hung(self.deadline, self.awaited.next()).await
    }
}

/// A member's answer to a [`query`](Cluster::query).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Answer {
    /// The member that answered. Each member answers at most once.
    pub from: NodeId,
    /// The answer.
    pub body: Bytes,
}

/// The answers to a [`query`](Cluster::query), in the order of their arrival. Dropping it ends the query.
#[must_use = "dropping the answers ends the query"]
pub struct Answers(PendingResponses);

impl Answers {
    /// Waits for the next answer. Returns `None` when the deadline has passed or the node has stopped. Dropping the
    /// future loses no answer.
    pub async fn next(&mut self) -> Option<Answer> {
        match self.0.next().await? {
            Response::Answer { from, body, .. } => Some(Answer { from, body }),
            _ => None,
        }
    }

    /// Waits until the deadline, and returns all answers.
    pub async fn all(mut self) -> Vec<Answer> {
        let mut all = Vec::new();
        while let Some(answer) = self.next().await {
            all.push(answer);
        }
        all
    }
}

impl Drop for Answers {
    fn drop(&mut self) {
        self.0.shared.end_query(self.0.message);
    }
}

impl fmt::Debug for Answers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answers").field("node", &self.0.shared.id).finish_non_exhaustive()
    }
}
