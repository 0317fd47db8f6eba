//! The recorded outputs of a node.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::escaped::Escaped;
use crate::basics::error::ConfigError;
use crate::basics::id::{Address, NodeId};
use crate::basics::time::Instant;
use crate::exchange::{Abort, ExchangeId, Next, Rejected, Reply, Transmit};
use crate::members::ForgetError;
use crate::messages::{Message, MessageError, MessageId, Response};
use crate::node::{DialError, Node, NodeIo};
use crate::state::SetError;
use crate::status::event::Event;
use crate::transport::datagrams::{Datagram, Recipient};

/// Everything that followed from one input. The `Display` form has one line for each output.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Output {
    /// The return value of the call.
    pub answer: Answer,
    /// The exchanges to open, from [`poll_transmit`](crate::internal::NodeIo::poll_transmit).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub transmits: Vec<Sent>,
    /// The exchanges to abort, from [`poll_abort`](crate::internal::NodeIo::poll_abort).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub aborts: Vec<Abort>,
    /// The events, from [`poll_event`](crate::internal::NodeIo::poll_event).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<Event>,
    /// The responses, from [`poll_response`](crate::internal::NodeIo::poll_response).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub responses: Vec<Response>,
    /// The next timeout, from [`poll_timeout`](crate::internal::NodeIo::poll_timeout).
    pub timeout: Option<Instant>,
    /// The datagrams to send, from [`poll_datagram`](crate::internal::NodeIo::poll_datagram).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub datagrams: Vec<SentDatagram>,
}

/// A recorded [`Datagram`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SentDatagram {
    /// Where to send it.
    pub to: Recipient,
    /// What to send.
    pub payload: Fingerprint,
}

/// The return value of one of the node's methods.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Answer {
    /// The method returns nothing.
    #[default]
    Nothing,
    /// From [`accept`](crate::internal::NodeIo::accept).
    Accepted(Option<ExchangeId>),
    /// From [`handle_connected`](crate::internal::NodeIo::handle_connected): whether to send the packet.
    Connected(bool),
    /// From [`handle_packet`](crate::internal::NodeIo::handle_packet).
    Reply {
        /// The answer to the peer.
        packet: Option<Fingerprint>,
        /// How the exchange continues.
        next: Next,
        /// Why the packet was rejected.
        rejected: Option<String>,
    },
    /// From [`Node::set`], [`Node::delete`], [`Node::delete_after_ttl`] and [`Node::write`]: the version, or the
    /// error.
    Version(Result<Option<u64>, String>),
    /// From [`Node::forget`], with the error if there was one.
    Forgotten(Result<(), String>),
    /// From [`Node::set_advertise_addr`] and [`Node::set_seeds`], with the error if there was one.
    Changed(Result<(), String>),
    /// From [`Node::republish`].
    Count(u64),
    /// From [`Node::dial`]: the exchange, or the error.
    Dialled(Result<ExchangeId, String>),
    /// From [`Node::send`], [`Node::broadcast`] and [`Node::query`]: the message's id. From [`Node::answer`]: `None`.
    /// Or the error.
    Sent(Result<Option<MessageId>, String>),
    /// From [`Node::receive`].
    Received(Option<Message>),
    /// From [`handle_datagram`](crate::internal::NodeIo::handle_datagram): why the packet was rejected.
    Datagram(Option<String>),
}

/// A recorded [`Transmit`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Sent {
    /// The new exchange.
    pub exchange: ExchangeId,
    /// The address to connect to.
    pub to: Address,
    /// The name that the peer's certificate must contain.
    pub tls_name: Option<String>,
    /// The first packet.
    pub packet: Fingerprint,
    /// How long connecting may take.
    pub connect_timeout: Duration,
}

/// Stands for an outgoing packet in a recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Fingerprint {
    /// The length in bytes.
    pub len: u64,
    /// The XXH3-64 hash.
    pub hash: u64,
}

impl Fingerprint {
    fn of(packet: &[u8]) -> Fingerprint {
        Fingerprint { len: packet.len() as u64, hash: xxh3_64(packet) }
    }
}

/// The positions of a node's output queues before an input.
pub(super) struct Mark {
    sequence: u64,
    exchange: ExchangeId,
    /// The number of aborts waiting to be drained. The next two fields count likewise.
    aborts: usize,
    responses: usize,
    datagrams: usize,
}

impl Mark {
    pub(super) fn of(node: &Node) -> Mark {
        let exchanges = node.exchanges();
        let sequence = node.knowledge().events.last_sequence();
        let responses = node.knowledge().messages.responses().len();
        let aborts = exchanges.aborts().len();
        let datagrams = node.datagrams().waiting().len();
        Mark { sequence, exchange: exchanges.last_id(), aborts, responses, datagrams }
    }

    /// Returns the outputs produced since this mark, without draining them from the node.
    pub(super) fn output_since(&self, node: &Node, answer: Answer) -> Output {
        Output {
            answer,
            transmits: self.transmits_since(node).map(Sent::from).collect(),
            aborts: node.exchanges().aborts().iter().skip(self.aborts).cloned().collect(),
            events: node.knowledge().events.after(self.sequence).cloned().collect(),
            responses: node.knowledge().messages.responses().iter().skip(self.responses).cloned().collect(),
            timeout: node.poll_timeout(),
            datagrams: self.datagrams_since(node).map(SentDatagram::from).collect(),
        }
    }

    pub(super) fn datagrams_since<'a>(&self, node: &'a Node) -> impl Iterator<Item = &'a Datagram> {
        node.datagrams().waiting().iter().skip(self.datagrams)
    }

    pub(super) fn transmits_since<'a>(&self, node: &'a Node) -> impl Iterator<Item = &'a Transmit> {
        let transmits = node.transmits();
        transmits
            .iter()
            .skip(transmits.partition_point(|(latest, _)| *latest <= self.exchange))
            .map(|(_, transmit)| transmit)
    }
}

impl From<&Datagram> for SentDatagram {
    fn from(Datagram { to, payload }: &Datagram) -> SentDatagram {
        SentDatagram { to: to.clone(), payload: Fingerprint::of(payload) }
    }
}

impl From<&Transmit> for Sent {
    fn from(transmit: &Transmit) -> Sent {
        let Transmit { exchange, to, tls_name, packet, connect_timeout } = transmit;
        let packet = Fingerprint::of(packet);
        let connect_timeout = *connect_timeout;
        Sent { exchange: *exchange, to: to.clone(), tls_name: tls_name.clone(), packet, connect_timeout }
    }
}

impl From<&()> for Answer {
    fn from((): &()) -> Answer {
        Answer::Nothing
    }
}

impl From<&Option<ExchangeId>> for Answer {
    fn from(accepted: &Option<ExchangeId>) -> Answer {
        Answer::Accepted(*accepted)
    }
}

impl From<&bool> for Answer {
    fn from(is_sent: &bool) -> Answer {
        Answer::Connected(*is_sent)
    }
}

impl From<&Reply> for Answer {
    fn from(Reply { packet, next, rejected }: &Reply) -> Answer {
        let packet = packet.as_deref().map(Fingerprint::of);
        Answer::Reply { packet, next: *next, rejected: rejected.as_ref().map(ToString::to_string) }
    }
}

impl From<&Result<u64, SetError>> for Answer {
    fn from(result: &Result<u64, SetError>) -> Answer {
        Answer::Version(result.as_ref().map(|version| Some(*version)).map_err(ToString::to_string))
    }
}

impl From<&Result<Option<u64>, SetError>> for Answer {
    fn from(result: &Result<Option<u64>, SetError>) -> Answer {
        Answer::Version(result.as_ref().map(|version| *version).map_err(ToString::to_string))
    }
}

impl From<&Result<NodeId, ConfigError>> for Answer {
    fn from(result: &Result<NodeId, ConfigError>) -> Answer {
        Answer::Changed(result.as_ref().map(|_| ()).map_err(ToString::to_string))
    }
}

impl From<&Result<(), ConfigError>> for Answer {
    fn from(result: &Result<(), ConfigError>) -> Answer {
        Answer::Changed(result.as_ref().copied().map_err(ToString::to_string))
    }
}

impl From<&Result<(), ForgetError>> for Answer {
    fn from(result: &Result<(), ForgetError>) -> Answer {
        Answer::Forgotten(result.as_ref().copied().map_err(ToString::to_string))
    }
}

impl From<&Result<ExchangeId, DialError>> for Answer {
    fn from(result: &Result<ExchangeId, DialError>) -> Answer {
        Answer::Dialled(result.as_ref().copied().map_err(ToString::to_string))
    }
}

impl From<&Result<MessageId, MessageError>> for Answer {
    fn from(result: &Result<MessageId, MessageError>) -> Answer {
        Answer::Sent(result.as_ref().map(|id| Some(*id)).map_err(ToString::to_string))
    }
}

impl From<&Result<(), MessageError>> for Answer {
    fn from(result: &Result<(), MessageError>) -> Answer {
        Answer::Sent(result.as_ref().map(|()| None).map_err(ToString::to_string))
    }
}

impl From<&Option<Rejected>> for Answer {
    fn from(rejected: &Option<Rejected>) -> Answer {
        Answer::Datagram(rejected.as_ref().map(ToString::to_string))
    }
}

impl From<&Option<Message>> for Answer {
    fn from(message: &Option<Message>) -> Answer {
        Answer::Received(message.clone())
    }
}

impl From<&usize> for Answer {
    fn from(count: &usize) -> Answer {
        Answer::Count(*count as u64)
    }
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Output { answer, transmits, aborts, events, responses, timeout, datagrams } = self;
        let mut line = |text: fmt::Arguments<'_>| writeln!(f, "{}", Escaped(text));
        if *answer != Answer::Nothing {
            line(format_args!("{answer}"))?;
        }
        for Sent { exchange, to, tls_name, packet, .. } in transmits {
            match tls_name {
                Some(name) => line(format_args!("opens {exchange} to {to}, certified as {name:?}, with {packet}"))?,
                None => line(format_args!("opens {exchange} to {to}, with {packet}"))?,
            }
        }
        for SentDatagram { to, payload } in datagrams {
            line(format_args!("sends {to} {payload}"))?;
        }
        for Abort { exchange, deadline, after, .. } in aborts {
            line(format_args!("cuts {exchange}: {deadline} timeout after {after:?}"))?;
        }
        for Event { sequence, kind } in events {
            line(format_args!("event {sequence}: {kind}"))?;
        }
        for response in responses {
            line(format_args!("{response}"))?;
        }
        match timeout {
            Some(timeout) => write!(f, "waits until {timeout:?}"),
            None => f.write_str("sets no timeout"),
        }
    }
}

impl fmt::Display for Answer {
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
