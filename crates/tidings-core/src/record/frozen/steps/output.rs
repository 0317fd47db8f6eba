//! The outputs of formats 2 to 13.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;

use serde::Deserialize;

use super::super::id::{Address, NodeId};
use super::event::EventKind;
use super::values::{ExchangeId, Message};

#[derive(Deserialize)]
pub(super) struct Output<'a> {
    #[serde(borrow)]
    answer: Answer<'a>,
    transmits: Vec<Sent<'a>>,
    aborts: Vec<Abort<'a>>,
    /// Each has its sequence number.
    events: Vec<(u64, EventKind<'a>)>,
    responses: Vec<Response<'a>>,
    timeout: Option<u64>,
}

#[derive(Deserialize)]
enum Answer<'a> {
    Nothing,
    Accepted(Option<ExchangeId>),
    Connected(bool),
    Reply { packet: Option<Fingerprint>, next: Next, rejected: Option<&'a str> },
    Version(Result<Option<u64>, &'a str>),
    Forgotten(Result<(), &'a str>),
    Changed(Result<(), &'a str>),
    Count(u64),
    Dialled(Result<ExchangeId, &'a str>),
    Sent(Result<Option<u64>, &'a str>),
    Received(#[serde(borrow)] Option<Message<'a>>),
    Datagram(Option<&'a str>),
}

#[derive(Deserialize)]
enum Next {
    Read,
    Close,
}

#[derive(Deserialize)]
struct Fingerprint {
    len: u64,
    hash: u64,
}

#[derive(Deserialize)]
struct Sent<'a> {
    exchange: ExchangeId,
    #[serde(borrow)]
    to: Address<'a>,
    tls_name: Option<&'a str>,
    packet: Fingerprint,
    _connect_timeout: Duration,
}

#[derive(Deserialize)]
pub(super) struct SentDatagram<'a> {
    #[serde(borrow)]
    to: Recipient<'a>,
    payload: Fingerprint,
}

#[derive(Deserialize)]
enum Recipient<'a> {
    Node(#[serde(borrow)] Address<'a>),
    Source(SocketAddr),
}

#[derive(Deserialize)]
struct Abort<'a> {
    exchange: ExchangeId,
    deadline: Deadline,
    after: Duration,
    #[serde(borrow)]
    _peer: Option<NodeId<'a>>,
}

#[derive(Deserialize)]
enum Deadline {
    Connect,
    Packet,
    Total,
    Superseded,
}

#[derive(Deserialize)]
enum Response<'a> {
    Sent { _message: u64, result: Result<(), MessageError<'a>> },
    Answer { _query: u64, from: NodeId<'a>, body: &'a [u8] },
    QueryEnded { _query: u64 },
}

#[derive(Deserialize)]
enum MessageError<'a> {
    OtherDialect,
    TooLong {
        len: u64,
        limit: u64,
    },
    NotLive {
        #[serde(borrow)]
        node: NodeId<'a>,
    },
    Gone,
    TooMany,
    InboxFull,
    NoAnswer,
    NotAsked,
    Stopped,
    TooManyBroadcasts,
    TooManyQueries,
}

impl Output<'_> {
    /// Returns one line for each output.
    pub(super) fn lines(&self, datagrams: &[SentDatagram<'_>]) -> Vec<String> {
        let Output { answer, transmits, aborts, events, responses, timeout } = self;
        let mut lines = Vec::new();
        if !matches!(answer, Answer::Nothing) {
            lines.push(answer.to_string());
        }
        lines.extend(transmits.iter().map(|Sent { exchange, to, tls_name, packet, .. }| match tls_name {
            Some(name) => format!("opens {exchange} to {to}, certified as {name:?}, with {packet}"),
            None => format!("opens {exchange} to {to}, with {packet}"),
        }));
        lines.extend(datagrams.iter().map(|SentDatagram { to, payload }| format!("sends {to} {payload}")));
        for Abort { exchange, deadline, after, .. } in aborts {
            lines.push(format!("cuts {exchange}: {deadline} timeout after {after:?}"));
        }
        lines.extend(events.iter().map(|(sequence, kind)| format!("event {sequence}: {kind}")));
        lines.extend(responses.iter().map(Response::to_string));
        lines.push(match timeout {
            Some(nanos) => format!("waits until {}.{:09}s", nanos / 1_000_000_000, nanos % 1_000_000_000),
            None => "sets no timeout".into(),
        });
        lines
    }
}

impl fmt::Display for Answer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Nothing => f.write_str("returns nothing"),
            Answer::Accepted(Some(exchange)) => write!(f, "accepts as {exchange}"),
            Answer::Accepted(None) => f.write_str("refuses"),
            Answer::Connected(true) => f.write_str("sends its packet"),
            Answer::Connected(false) => f.write_str("sends nothing"),
            Answer::Reply { packet, next, rejected } => {
                match packet {
                    Some(packet) => write!(f, "replies with {packet}")?,
                    None => f.write_str("sends no reply")?,
                }
                f.write_str(match next {
                    Next::Read => ", reads on",
                    Next::Close => ", closes",
                })?;
                if let Some(reason) = rejected {
                    write!(f, ", rejects: {reason}")?;
                }
                Ok(())
            }
            Answer::Version(Ok(Some(version))) => write!(f, "gives version {version}"),
            Answer::Version(Ok(None)) => f.write_str("finds nothing to delete"),
            Answer::Version(Err(reason)) => write!(f, "refuses: {reason}"),
            Answer::Forgotten(Ok(())) => f.write_str("forgets it"),
            Answer::Forgotten(Err(reason)) => write!(f, "refuses: {reason}"),
            Answer::Changed(Ok(())) => f.write_str("changed"),
            Answer::Changed(Err(error)) => write!(f, "refuses: {error}"),
            Answer::Count(count) => write!(f, "gives {count} keys a new version"),
            Answer::Dialled(Ok(exchange)) => write!(f, "dials on {exchange}"),
            Answer::Dialled(Err(reason)) | Answer::Sent(Err(reason)) => write!(f, "refuses: {reason}"),
            Answer::Sent(Ok(_)) => f.write_str("takes the message"),
            Answer::Datagram(Some(reason)) => write!(f, "rejects: {reason}"),
            Answer::Datagram(None) => f.write_str("takes the datagram"),
            Answer::Received(Some(message)) => write!(f, "gives {} bytes from {}", message.body.len(), message.from),
            Answer::Received(None) => f.write_str("has no message"),
        }
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a packet of {} bytes, hash {:016x}", self.len, self.hash)
    }
}

impl fmt::Display for Recipient<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Recipient::Node(address) => address.fmt(f),
            Recipient::Source(address) => address.fmt(f),
        }
    }
}

impl fmt::Display for Deadline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Deadline::Connect => "connect",
            Deadline::Packet => "packet",
            Deadline::Total => "total",
            Deadline::Superseded => "superseded",
        })
    }
}

impl fmt::Display for Response<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Response::Sent { result: Ok(()), .. } => f.write_str("a message was delivered"),
            Response::Sent { result: Err(error), .. } => write!(f, "a message was not delivered: {error}"),
            Response::Answer { from, body, .. } => write!(f, "{from} answered with {} bytes", body.len()),
            Response::QueryEnded { .. } => f.write_str("the deadline of a query has passed"),
        }
    }
}

impl fmt::Display for MessageError<'_> {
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
