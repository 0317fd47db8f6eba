//! The recorded inputs of a node.

use alloc::borrow::Cow;
use core::fmt;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use serde::{Deserialize, Serialize, Serializer};

use super::escaped::Escaped;
use super::output::Answer;
use crate::basics::id::{Address, NodeId};
use crate::basics::identity::PeerIdentity;
use crate::basics::time::Instant;
use crate::exchange::{ExchangeId, Outcome, Via};
use crate::knowledge::EventRoom;
use crate::messages::{Message, MessageId};
use crate::node::{Node, NodeIo};
use crate::pacer::Handshake;
use crate::state::{Batch, Lifetime};

/// A call of one of [`Node`]'s methods, with its arguments except for the time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Input<'a> {
    /// [`NodeIo::accept`].
    Accept {
        /// The address that connected.
        from: IpAddr,
    },
    /// [`NodeIo::handle_connected`].
    Connected {
        /// The exchange.
        exchange: ExchangeId,
    },
    /// [`NodeIo::handle_packet`].
    Packet {
        /// The exchange and the node's role in it.
        via: Via,
        /// The packet, without the length prefix.
        #[serde(serialize_with = "as_bytes")]
        packet: &'a [u8],
        /// What the connection proved about the peer.
        peer: Cow<'a, PeerIdentity>,
    },
    /// [`NodeIo::handle_closed`].
    Closed {
        /// The exchange.
        exchange: ExchangeId,
        /// How it ended.
        outcome: Outcome,
    },
    /// [`NodeIo::handle_timeout`].
    Timeout,
    /// [`Node::set`].
    Set {
        /// The key.
        key: &'a str,
        /// The value.
        value: &'a str,
        /// The key's lifetime.
        lifetime: Lifetime,
    },
    /// [`Node::delete`].
    Delete {
        /// The key.
        key: &'a str,
    },
    /// [`Node::delete_after_ttl`].
    DeleteAfterTtl {
        /// The key.
        key: &'a str,
    },
    /// [`Node::republish`].
    Republish,
    /// [`Node::leave`].
    Leave,
    /// [`Node::set_advertise_addr`].
    SetAdvertiseAddr {
        /// The new address.
        address: Cow<'a, Address>,
    },
    /// [`Node::forget`].
    Forget {
        /// The node.
        node: Cow<'a, NodeId>,
    },
    /// [`Node::set_seeds`].
    SetSeeds {
        /// The new seeds.
        seeds: Cow<'a, [Address]>,
    },
    /// [`Node::write`].
    Write {
        /// The changes.
        batch: Cow<'a, Batch>,
    },
    /// [`Node::dial`].
    Dial {
        /// The address to dial.
        address: Cow<'a, Address>,
    },
    /// [`Node::send`].
    Send {
        /// The recipient.
        to: Cow<'a, NodeId>,
        /// The payload.
        #[serde(serialize_with = "as_bytes")]
        body: &'a [u8],
    },
    /// [`Node::broadcast`].
    Broadcast {
        /// The payload.
        #[serde(serialize_with = "as_bytes")]
        body: &'a [u8],
    },
    /// [`Node::query`].
    Query {
        /// The payload.
        #[serde(serialize_with = "as_bytes")]
        body: &'a [u8],
        /// How long to wait for answers.
        timeout: Duration,
    },
    /// [`Node::answer`].
    Answer {
        /// The query.
        query: Cow<'a, Message>,
        /// The answer.
        #[serde(serialize_with = "as_bytes")]
        body: &'a [u8],
    },
    /// [`Node::receive`].
    Receive,
    /// [`Node::end_query`].
    EndQuery {
        /// The query.
        query: MessageId,
    },
    /// [`NodeIo::set_max_datagram_bytes`].
    SetMaxDatagramBytes {
        /// The maximum length in bytes.
        bytes: usize,
    },
    /// [`NodeIo::handle_datagram`].
    Datagram {
        /// The source address.
        from: SocketAddr,
        /// The payload.
        #[serde(serialize_with = "as_bytes")]
        datagram: &'a [u8],
    },
    /// [`NodeIo::set_handshake`].
    SetHandshake {
        /// What connections need before their first packet.
        handshake: Handshake,
    },
    /// [`NodeIo::handle_established`].
    Established {
        /// The exchange.
        exchange: ExchangeId,
    },
    /// [`Node::set_event_room`].
    SetEventRoom {
        /// How much more the readers of events can take.
        room: Option<EventRoom>,
    },
    /// [`Node::set_first`].
    SetFirst {
        /// Whether the node has no other node to join.
        is_first: bool,
    },
    /// [`Node::ask_for_copies`].
    AskForCopies {
        /// The version of the node's own key-values.
        version: u64,
        /// The number of copies.
        count: usize,
    },
    /// [`Node::publish_authorities`].
    PublishAuthorities {
        /// The ids of the authorities.
        ids: &'a str,
    },
    /// [`Node::publish_agent_report`].
    PublishAgentReport {
        /// The report.
        report: &'a str,
    },
    /// [`NodeIo::handle_too_long`].
    TooLong {
        /// The exchange.
        exchange: ExchangeId,
    },
    /// [`NodeIo::handle_seed_verdict`].
    SeedVerdict {
        /// The seed.
        seed: Cow<'a, Address>,
        /// One of its addresses.
        address: SocketAddr,
        /// Whether the node there accepts the key.
        accepts: bool,
    },
    /// The reader of the inbox has run out of room for direct messages, or has room again.
    RefuseDirectMessages {
        /// Whether they are refused from now on.
        is_on: bool,
    },
}

fn as_bytes<S: Serializer>(bytes: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

/// The return value of a call, and the reply packet if there is one.
pub(super) type Answered = (Answer, Option<bytes::Bytes>);

impl<'a> Input<'a> {
    /// The packet, if this input is one that came on a connection.
    #[must_use]
    pub fn packet(&self) -> Option<&'a [u8]> {
        if let Input::Packet { packet, .. } = self { Some(packet) } else { None }
    }

    /// Applies this input to `node`.
    pub(super) fn apply(&self, node: &mut Node, now: Instant) -> Answered {
        let answer = match self {
            Input::Accept { from } => Answer::from(&node.accept(now, *from)),
            Input::Connected { exchange } => Answer::from(&node.handle_connected(now, *exchange)),
            Input::Packet { via, packet, peer } => {
                let reply = node.handle_packet(now, *via, packet, peer);
                return (Answer::from(&reply), reply.packet);
            }
            Input::Closed { exchange, outcome } => Answer::from(&node.handle_closed(now, *exchange, *outcome)),
            Input::Timeout => Answer::from(&node.handle_timeout(now)),
            Input::Set { key, value, lifetime } => Answer::from(&node.set(now, key, value, *lifetime)),
            Input::Delete { key } => Answer::from(&node.delete(now, key)),
            Input::DeleteAfterTtl { key } => Answer::from(&node.delete_after_ttl(now, key)),
            Input::Republish => Answer::from(&node.republish(now)),
            Input::Leave => Answer::from(&node.leave(now)),
            Input::SetAdvertiseAddr { address } => Answer::from(&node.set_advertise_addr(now, Address::clone(address))),
            Input::Forget { node: id } => Answer::from(&node.forget(now, id)),
            Input::SetSeeds { seeds } => Answer::from(&node.set_seeds(seeds.to_vec())),
            Input::Write { batch } => Answer::from(&node.write(now, batch)),
            Input::Dial { address } => Answer::from(&node.dial(now, address)),
            Input::Send { to, body } => Answer::from(&node.send(now, to, body)),
            Input::Broadcast { body } => Answer::from(&node.broadcast(now, body)),
            Input::Query { body, timeout } => Answer::from(&node.query(now, body, *timeout)),
            Input::Answer { query, body } => Answer::from(&node.answer(now, query, body)),
            Input::Receive => Answer::from(&node.receive(now)),
            Input::RefuseDirectMessages { is_on } => Answer::from(&node.refuse_direct_messages(now, *is_on)),
            Input::EndQuery { query } => Answer::from(&node.end_query(now, *query)),
            Input::SetMaxDatagramBytes { bytes } => Answer::from(&node.set_max_datagram_bytes(now, *bytes)),
            Input::Datagram { from, datagram } => Answer::from(&node.handle_datagram(now, *from, datagram)),
            Input::SetFirst { is_first } => Answer::from(&node.set_first(now, *is_first)),
            Input::SeedVerdict { seed, address, accepts } => {
                Answer::from(&node.handle_seed_verdict(now, seed, *address, *accepts))
            }
            Input::SetHandshake { handshake } => Answer::from(&node.set_handshake(now, *handshake)),
            Input::Established { exchange } => Answer::from(&node.handle_established(now, *exchange)),
            Input::TooLong { exchange } => Answer::from(&node.handle_too_long(now, *exchange)),
            Input::AskForCopies { version, count } => Answer::from(&node.ask_for_copies(now, *version, *count)),
            Input::PublishAuthorities { ids } => Answer::from(&node.publish_authorities(now, ids)),
            Input::PublishAgentReport { report } => Answer::from(&node.publish_agent_report(now, report)),
            Input::SetEventRoom { room } => Answer::from(&node.set_event_room(now, *room)),
        };
        (answer, None)
    }
}

impl fmt::Display for Input<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped(fmt::from_fn(|f| self.describe(f))).fmt(f)
    }
}

impl Input<'_> {
    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Input::Accept { from } => write!(f, "{from} connects"),
            Input::Connected { exchange } => write!(f, "{exchange} is connected"),
            Input::Packet { via, packet, peer } => {
                write!(f, "a packet of {} bytes comes on {via}", packet.len())?;
                match &**peer {
                    PeerIdentity::Plaintext => Ok(()),
                    PeerIdentity::Anonymous => f.write_str(", over TLS without a certificate"),
                    PeerIdentity::OptionalCertificate(names) | PeerIdentity::RequiredCertificate(names) => {
                        write!(f, ", certified as {names}")
                    }
                }
            }
            Input::Closed { exchange, outcome } => write!(f, "{exchange} is closed: {outcome}"),
            Input::Timeout => f.write_str("timeout"),
            Input::Set { key, value, lifetime } => write!(f, "set {key:?} to {value:?}, {lifetime}"),
            Input::Delete { key } => write!(f, "delete {key:?}"),
            Input::DeleteAfterTtl { key } => write!(f, "delete {key:?} after its grace period"),
            Input::Republish => f.write_str("republish all keys"),
            Input::Leave => f.write_str("leave"),
            Input::SetAdvertiseAddr { address } => write!(f, "advertise {address}"),
            Input::Forget { node } => write!(f, "forget {node}"),
            Input::SetSeeds { seeds } => write!(f, "set seeds to {seeds:?}"),
            Input::Write { batch } => write!(f, "write {batch:?}"),
            Input::Dial { address } => write!(f, "dial {address} now"),
            Input::Send { to, body } => write!(f, "send {} bytes to {to}", body.len()),
            Input::Broadcast { body } => write!(f, "send {} bytes to all", body.len()),
            Input::Query { body, timeout } => write!(f, "ask all with {} bytes, for {timeout:?}", body.len()),
            Input::Answer { query, body } => write!(f, "answer {} with {} bytes", query.from, body.len()),
            Input::Receive => f.write_str("take a message out of the inbox"),
            Input::RefuseDirectMessages { is_on } => write!(f, "refuse direct messages: {is_on}"),
            Input::SetMaxDatagramBytes { bytes } => write!(f, "use datagrams of up to {bytes} bytes"),
            Input::Datagram { from, datagram } => write!(f, "a datagram of {} bytes comes from {from}", datagram.len()),
            Input::SetFirst { is_first } => write!(f, "the node is the first: {is_first}"),
            Input::SeedVerdict { seed, address, accepts } => {
                write!(f, "the seed {seed} at {address} accepts the key: {accepts}")
            }
            Input::AskForCopies { version, count } => write!(f, "ask for {count} copies of version {version}"),
            Input::PublishAuthorities { ids } => write!(f, "publish the CAs {ids:?}"),
            Input::PublishAgentReport { report } => write!(f, "publish the agent's report {report:?}"),
            Input::SetEventRoom { room } => write!(f, "the capacity for events is {room:?}"),
            Input::SetHandshake { handshake } => write!(f, "the handshake of connections is {handshake:?}"),
            Input::Established { exchange } => write!(f, "{exchange} is accepted by the peer's host"),
            Input::TooLong { exchange } => write!(f, "{exchange} has a packet that is too long"),
            Input::EndQuery { .. } => f.write_str("wait for no more answers to a query"),
        }
    }
}
