//! The public types for messages: what users send and receive, and the errors.

use core::fmt;

use bytes::Bytes;

use crate::basics::id::NodeId;
use crate::basics::time::Instant;

/// A message from another member, as returned by [`Node::receive`](crate::Node::receive).
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Message {
    /// The sender. Without TLS, the sender's identity is not proven. For broadcasts and queries, it is a second-hand
    /// report from other members.
    pub from: NodeId,
    /// The content.
    pub body: Bytes,
    /// How the message was sent, and whether the sender expects an answer.
    pub kind: MessageKind,
}

impl Message {
    /// Converts the deadline of a query to another clock.
    pub(crate) fn map_deadline(mut self, convert: impl FnOnce(Instant) -> Instant) -> Message {
        if let MessageKind::Query { until, .. } = &mut self.kind {
            *until = convert(*until);
        }
        self
    }
}

/// How a message was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum MessageKind {
    /// To this member only.
    Direct,
    /// To all members.
    Broadcast,
    /// To all members, with a request for an answer; see [`Node::answer`](crate::Node::answer).
    Query {
        /// The id of the query at the sender.
        query: MessageId,
        /// The deadline. Answers that arrive later are dropped.
        until: Instant,
    },
}

/// A random number that identifies a sent message. Responses refer to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub struct MessageId(pub(crate) u64);

/// The result of something that this node sent, in an [`Output::Response`](crate::Output::Response).
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Response {
    /// A message to one member was delivered to its inbox, or has failed.
    Sent {
        /// The id that [`Node::send`](crate::Node::send) returned.
        message: MessageId,
        /// The reason for a failure.
        result: Result<(), MessageError>,
    },
    /// A member has answered a query. Each member answers at most once.
    Answer {
        /// The id that [`Node::query`](crate::Node::query) returned.
        query: MessageId,
        /// The member that answered.
        from: NodeId,
        /// The answer.
        body: Bytes,
    },
    /// The deadline of a query has passed. No more answers follow.
    QueryEnded {
        /// The id that [`Node::query`](crate::Node::query) returned.
        query: MessageId,
    },
}

/// One line for a log, without the body.
impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Response::Sent { result: Ok(()), .. } => f.write_str("a message was delivered"),
            Response::Sent { result: Err(error), .. } => write!(f, "a message was not delivered: {error}"),
            Response::Answer { from, body, .. } => write!(f, "{from} answered with {} bytes", body.len()),
            Response::QueryEnded { .. } => f.write_str("the deadline of a query has passed"),
        }
    }
}

/// Why a message was not sent or not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum MessageError {
    /// The cluster speaks aiocluster's dialect, which does not support messages.
    OtherDialect,
    /// The message exceeds the size limit for its kind.
    TooLong {
        /// The message's size in bytes.
        len: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// This node does not consider the member live.
    NotLive {
        /// The member.
        node: NodeId,
    },
    /// The member died, left or changed its address in the meantime. The message may still have arrived.
    Gone,
    /// This node holds 16 MiB of messages that are not acknowledged.
    TooMany,
    /// The member's inbox is full, because its program reads messages too slowly or not at all. Or too many messages
    /// arrive there: it takes about 2,000 per second from one member, and 8,000 from all.
    InboxFull,
    /// The member did not acknowledge the message in time, or before the cluster changed to aiocluster's dialect. The
    /// message may still have arrived.
    NoAnswer,
    /// The message to answer is not a query, or its deadline has passed.
    NotAsked,
    /// This node has left the cluster or has stopped.
    Stopped,
    /// This node has sent 100 broadcasts and queries in the last minute.
    TooManyBroadcasts,
    /// This node has 64 open queries.
    TooManyQueries,
}

impl fmt::Display for MessageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MessageError::OtherDialect => f.write_str(
                "the cluster speaks aiocluster's dialect, which has no messages; upgrade the aiocluster nodes, or change \
                 `dialect`",
            ),
            MessageError::TooLong { len, limit } => {
                write!(
                    f,
                    "the message has {len} bytes, and {limit} are allowed; shorten it, or send a link to the data"
                )
            }
            MessageError::NotLive { node } => write!(f, "{node} is not live; send to a live member"),
            MessageError::Gone => {
                f.write_str("the member died, left or moved in the meantime; the message may still have arrived")
            }
            MessageError::TooMany => {
                f.write_str("16 MiB of messages are not acknowledged yet, which is the limit; try again later")
            }
            MessageError::TooManyBroadcasts => f.write_str(
                "this node has sent 100 broadcasts and queries within a minute, which is the limit; try again later, or \
                 publish a key instead",
            ),
            MessageError::TooManyQueries => {
                f.write_str("64 queries are open, which is the limit; wait until one ends, or use shorter timeouts")
            }
            MessageError::InboxFull => {
                f.write_str("the member's inbox is full, because its program reads messages too slowly or not at all")
            }
            MessageError::NoAnswer => {
                f.write_str("the member did not acknowledge the message in time; it may still have arrived")
            }
            MessageError::NotAsked => {
                f.write_str("the message is not a query, or its deadline has passed; answer queries sooner")
            }
            MessageError::Stopped => f.write_str("the node has left or stopped; start it again first"),
        }
    }
}

impl core::error::Error for MessageError {}
