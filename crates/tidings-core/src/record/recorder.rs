//! Records the inputs and outputs of a node.
//!
//! The recorder does no I/O: the caller takes the bytes and writes them where it likes. While it is not recording, the
//! overhead is one check of an `Option` per call.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};
use core::ops::Deref;
use core::time::Duration;

use super::encoding::Unwritable;
use super::file::{self, Writer};
use super::input::Input;
use super::output::{Answer, Mark};
use super::summarise::summarise;
use crate::basics::error::ConfigError;
use crate::basics::id::{Address, NodeId};
use crate::basics::identity::PeerIdentity;
use crate::basics::time::Instant;
use crate::exchange::{Abort, ExchangeId, Outcome, Rejected, Reply, Transmit, Via};
use crate::knowledge::EventRoom;
use crate::members::ForgetError;
use crate::messages::{Message, MessageError, MessageId, Response};
use crate::node::{DialError, Node, NodeIo};
use crate::pacer::Handshake;
use crate::shared_map::host::MapHost;
use crate::state::{Batch, Lifetime, SetError};
use crate::status::event::Event;
use crate::transport::datagrams::{Carried, Datagram};
use crate::transport::link::Keeping;

/// A [`Node`] whose inputs can be recorded. It has the node's methods and dereferences to the node for reading.
#[derive(Clone, Debug)]
pub struct Recorder {
    node: Node,
    log: Option<Log>,
}

/// The state of a running recording, with the bytes that have not been taken yet.
#[derive(Clone, Debug)]
struct Log {
    writer: Writer,
    buffer: Vec<u8>,
    max_buffered: usize,
    has_gap: bool,
    last_at: Instant,
}

/// A node's complete state, with which a recording starts.
#[derive(Clone, Debug)]
pub struct Checkpoint(Box<Node>);

/// The bytes recorded since the last call of [`Recorder::take`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use = "what is taken is recorded nowhere else"]
pub struct Chunk {
    /// Append these to the bytes taken before.
    pub bytes: Vec<u8>,
    /// Whether the buffer was full, so that everything after these bytes was lost. Nothing more is recorded until you
    /// call [`begin`](Recorder::begin) again.
    pub has_gap: bool,
}

impl Recorder {
    /// Wraps a node without recording it yet.
    #[must_use]
    pub fn new(node: Node) -> Recorder {
        Recorder { node, log: None }
    }

    /// Starts a recording at the node's current state. If another recording is running, it ends;
    /// [take](Recorder::take) its remaining bytes first. The new recording's first bytes come from
    /// [`Checkpoint::encode`]. As encoding takes longer than a step, you may do it later and on another thread.
    ///
    /// At most about `max_buffered` bytes are kept until they are taken.
    pub fn begin(&mut self, max_buffered: usize) -> Checkpoint {
        let last_at = self.log.as_ref().map_or(Instant::ZERO, |log| log.last_at);
        let writer = Writer::after_checkpoint();
        self.log = Some(Log { writer, buffer: Vec::new(), max_buffered, has_gap: false, last_at });
        Checkpoint(Box::new(self.node.clone()))
    }

    /// Takes the bytes recorded since the last call. Empty if no recording is running.
    pub fn take(&mut self) -> Chunk {
        let Some(log) = &mut self.log else { return Chunk::default() };
        Chunk { bytes: core::mem::take(&mut log.buffer), has_gap: log.has_gap }
    }

    /// Stops recording, and discards the bytes not taken yet.
    pub fn stop(&mut self) {
        self.log = None;
    }

    /// The number of bytes waiting to be taken, or `None` if no recording is running.
    #[must_use]
    pub fn buffered(&self) -> Option<usize> {
        self.log.as_ref().map(|log| log.buffer.len())
    }

    // ---- the node's commands ----

    /// See [`Node::set`].
    ///
    /// # Errors
    /// The same as for [`Node::set`].
    pub fn set(&mut self, now: Instant, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, SetError> {
        self.step(now, || Input::Set { key, value, lifetime }, |node| node.set(now, key, value, lifetime))
    }

    /// See [`Node::delete`].
    ///
    /// # Errors
    /// The same as for [`Node::delete`].
    pub fn delete(&mut self, now: Instant, key: &str) -> Result<Option<u64>, SetError> {
        self.step(now, || Input::Delete { key }, |node| node.delete(now, key))
    }

    /// See [`Node::delete_after_ttl`].
    ///
    /// # Errors
    /// The same as for [`Node::delete_after_ttl`].
    pub fn delete_after_ttl(&mut self, now: Instant, key: &str) -> Result<Option<u64>, SetError> {
        self.step(now, || Input::DeleteAfterTtl { key }, |node| node.delete_after_ttl(now, key))
    }

    /// See [`Node::write`].
    ///
    /// # Errors
    /// The same as for [`Node::write`].
    pub fn write(&mut self, now: Instant, batch: &Batch) -> Result<u64, SetError> {
        self.step(now, || Input::Write { batch: Cow::Borrowed(batch) }, |node| node.write(now, batch))
    }

    /// See [`Node::dial`].
    ///
    /// # Errors
    /// The same as for [`Node::dial`].
    pub fn dial(&mut self, now: Instant, address: &Address) -> Result<ExchangeId, DialError> {
        self.step(now, || Input::Dial { address: Cow::Borrowed(address) }, |node| node.dial(now, address))
    }

    /// See [`Node::send`].
    ///
    /// # Errors
    /// As [`Node::send`].
    pub fn send(&mut self, now: Instant, to: &NodeId, body: &[u8]) -> Result<MessageId, MessageError> {
        self.step(now, || Input::Send { to: Cow::Borrowed(to), body }, |node| node.send(now, to, body))
    }

    /// See [`Node::broadcast`].
    ///
    /// # Errors
    /// As [`Node::broadcast`].
    pub fn broadcast(&mut self, now: Instant, body: &[u8]) -> Result<MessageId, MessageError> {
        self.step(now, || Input::Broadcast { body }, |node| node.broadcast(now, body))
    }

    /// See [`Node::query`].
    ///
    /// # Errors
    /// As [`Node::query`].
    pub fn query(&mut self, now: Instant, body: &[u8], timeout: Duration) -> Result<MessageId, MessageError> {
        self.step(now, || Input::Query { body, timeout }, |node| node.query(now, body, timeout))
    }

    /// See [`Node::end_query`].
    pub fn end_query(&mut self, now: Instant, query: MessageId) {
        self.step(now, || Input::EndQuery { query }, |node| node.end_query(now, query));
    }

    /// See [`Node::answer`].
    ///
    /// # Errors
    /// As [`Node::answer`].
    pub fn answer(&mut self, now: Instant, query: &Message, body: &[u8]) -> Result<(), MessageError> {
        self.step(now, || Input::Answer { query: Cow::Borrowed(query), body }, |node| node.answer(now, query, body))
    }

    /// See [`Node::receive`].
    pub fn receive(&mut self, now: Instant) -> Option<Message> {
        self.step(now, || Input::Receive, |node| node.receive(now))
    }

    /// Records and makes the node's call of the same name.
    #[doc(hidden)]
    pub fn refuse_direct_messages(&mut self, now: Instant, is_on: bool) {
        self.step(now, || Input::RefuseDirectMessages { is_on }, |node| node.refuse_direct_messages(now, is_on));
    }

    /// See [`Node::republish`].
    pub fn republish(&mut self, now: Instant) -> usize {
        self.step(now, || Input::Republish, |node| node.republish(now))
    }

    /// See [`Node::leave`].
    pub fn leave(&mut self, now: Instant) {
        self.step(now, || Input::Leave, |node| node.leave(now));
    }

    /// See [`Node::forget`].
    ///
    /// # Errors
    /// The same as for [`Node::forget`].
    pub fn forget(&mut self, now: Instant, id: &NodeId) -> Result<(), ForgetError> {
        self.step(now, || Input::Forget { node: Cow::Borrowed(id) }, |node| node.forget(now, id))
    }

    /// See [`Node::set_advertise_addr`].
    pub fn set_advertise_addr(&mut self, now: Instant, address: Address) -> Result<NodeId, ConfigError> {
        self.step(
            now,
            || Input::SetAdvertiseAddr { address: Cow::Borrowed(&address) },
            |node| node.set_advertise_addr(now, address.clone()),
        )
    }

    /// See [`Node::set_seeds`].
    ///
    /// # Errors
    /// The same as for [`Node::set_seeds`].
    pub fn set_seeds(&mut self, seeds: Vec<Address>) -> Result<(), ConfigError> {
        let now = self.log.as_ref().map_or(Instant::ZERO, |log| log.last_at);
        self.step(now, || Input::SetSeeds { seeds: Cow::Borrowed(&seeds) }, |node| node.set_seeds(seeds.clone()))
    }

    /// See [`Node::set_first`].
    pub fn set_first(&mut self, now: Instant, is_first: bool) {
        self.step(now, || Input::SetFirst { is_first }, |node| node.set_first(now, is_first));
    }

    /// See [`Node::publish_authorities`].
    ///
    /// # Errors
    /// The same as for [`Node::publish_authorities`].
    pub fn publish_authorities(&mut self, now: Instant, ids: &str) -> Result<u64, SetError> {
        self.step(now, || Input::PublishAuthorities { ids }, |node| node.publish_authorities(now, ids))
    }

    /// See [`Node::publish_agent_report`].
    ///
    /// # Errors
    /// The same as for [`Node::publish_agent_report`].
    pub fn publish_agent_report(&mut self, now: Instant, report: &str) -> Result<u64, SetError> {
        self.step(now, || Input::PublishAgentReport { report }, |node| node.publish_agent_report(now, report))
    }

    /// See [`Node::ask_for_copies`].
    pub fn ask_for_copies(&mut self, now: Instant, version: u64, count: usize) {
        self.step(now, || Input::AskForCopies { version, count }, |node| node.ask_for_copies(now, version, count));
    }

    /// See [`Node::set_event_room`].
    pub fn set_event_room(&mut self, now: Instant, room: Option<EventRoom>) {
        self.step(now, || Input::SetEventRoom { room }, |node| node.set_event_room(now, room));
    }

    /// Calls `act` on the node, and records the input and its outputs if a recording is running. Every input passes
    /// through here.
    fn step<'a, T>(&mut self, now: Instant, input: impl FnOnce() -> Input<'a>, act: impl FnOnce(&mut Node) -> T) -> T
    where
        Answer: for<'b> From<&'b T>,
    {
        let Some(log) = &mut self.log else { return act(&mut self.node) };
        log.record(|writer, buffer| writer.input(buffer, now, &input()));
        log.last_at = now;
        let before = Mark::of(&self.node);
        let done = act(&mut self.node);
        log.record(|writer, buffer| writer.output(buffer, &before.output_since(&self.node, Answer::from(&done))));
        done
    }
}

/// The outputs are already recorded with the input that caused them, so polling records nothing.
impl NodeIo for Recorder {
    fn accept(&mut self, now: Instant, from: IpAddr) -> Option<ExchangeId> {
        self.step(now, || Input::Accept { from }, |node| node.accept(now, from))
    }

    fn handle_established(&mut self, now: Instant, exchange: ExchangeId) {
        self.step(now, || Input::Established { exchange }, |node| node.handle_established(now, exchange));
    }

    fn handle_connected(&mut self, now: Instant, exchange: ExchangeId) -> bool {
        self.step(now, || Input::Connected { exchange }, |node| node.handle_connected(now, exchange))
    }

    fn handle_packet(&mut self, now: Instant, via: Via, packet: &[u8], peer: &PeerIdentity) -> Reply {
        let input = || Input::Packet { via, packet, peer: Cow::Borrowed(peer) };
        self.step(now, input, |node| node.handle_packet(now, via, packet, peer))
    }

    fn handle_too_long(&mut self, now: Instant, exchange: ExchangeId) {
        self.step(now, || Input::TooLong { exchange }, |node| node.handle_too_long(now, exchange));
    }

    fn handle_closed(&mut self, now: Instant, exchange: ExchangeId, outcome: Outcome) {
        let input = || Input::Closed { exchange, outcome };
        self.step(now, input, |node| node.handle_closed(now, exchange, outcome));
    }

    fn handle_datagram(&mut self, now: Instant, from: SocketAddr, datagram: &[u8]) -> Option<Rejected> {
        self.step(now, || Input::Datagram { from, datagram }, |node| node.handle_datagram(now, from, datagram))
    }

    fn handle_seed_verdict(&mut self, now: Instant, seed: &Address, address: SocketAddr, accepts: bool) {
        let input = || Input::SeedVerdict { seed: Cow::Borrowed(seed), address, accepts };
        self.step(now, input, |node| node.handle_seed_verdict(now, seed, address, accepts));
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.step(now, || Input::Timeout, |node| node.handle_timeout(now));
    }

    fn set_handshake(&mut self, now: Instant, handshake: Handshake) {
        self.step(now, || Input::SetHandshake { handshake }, |node| node.set_handshake(now, handshake));
    }

    fn set_max_datagram_bytes(&mut self, now: Instant, bytes: usize) {
        self.step(now, || Input::SetMaxDatagramBytes { bytes }, |node| node.set_max_datagram_bytes(now, bytes));
    }

    fn poll_transmit(&mut self) -> Option<Transmit> {
        self.node.poll_transmit()
    }

    fn poll_abort(&mut self) -> Option<Abort> {
        self.node.poll_abort()
    }

    fn poll_datagram(&mut self) -> Option<Datagram> {
        self.node.poll_datagram()
    }

    fn poll_carried(&mut self) -> Option<Carried> {
        self.node.poll_carried()
    }

    fn poll_event(&mut self) -> Option<Event> {
        self.node.poll_event()
    }

    fn poll_response(&mut self) -> Option<Response> {
        self.node.poll_response()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.node.poll_timeout()
    }

    fn is_kept(&self, exchange: ExchangeId) -> bool {
        self.node.is_kept(exchange)
    }

    fn is_reusable(&self, exchange: ExchangeId) -> bool {
        self.node.is_reusable(exchange)
    }

    fn keeping(&self, exchange: ExchangeId) -> Keeping {
        self.node.keeping(exchange)
    }

    fn exchange_peer(&self, exchange: ExchangeId) -> Option<&NodeId> {
        self.node.exchange_peer(exchange)
    }
}

/// Gives read-only access to the node, so that no change can bypass the recorder.
impl Deref for Recorder {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl MapHost for Recorder {
    fn node(&self) -> &Node {
        self
    }

    fn set(&mut self, now: Instant, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, SetError> {
        Recorder::set(self, now, key, value, lifetime)
    }

    fn send(&mut self, now: Instant, to: &NodeId, body: &[u8]) -> Result<MessageId, MessageError> {
        Recorder::send(self, now, to, body)
    }

    fn receive(&mut self, now: Instant) -> Option<Message> {
        Recorder::receive(self, now)
    }

    fn dial(&mut self, now: Instant, address: &Address) {
        let _ = Recorder::dial(self, now, address);
    }

    fn leave(&mut self, now: Instant) {
        Recorder::leave(self, now);
    }
}

impl Log {
    /// Appends a record, unless the buffer is full or the recording already has a gap. A record that is lost begins a
    /// gap, and nothing is recorded after it.
    fn record(&mut self, write: impl FnOnce(&mut Writer, &mut Vec<u8>) -> Result<(), Unwritable>) {
        self.has_gap |= self.buffer.len() >= self.max_buffered;
        if !self.has_gap {
            self.has_gap = write(&mut self.writer, &mut self.buffer).is_err();
        }
    }
}

impl Checkpoint {
    /// The first bytes of the recording, or `None` if the state exceeds 4 GiB and cannot be recorded.
    #[must_use]
    pub fn encode(&self) -> Option<Vec<u8>> {
        file::encode_start(&summarise(&self.0)?, &self.0).ok()
    }
}
