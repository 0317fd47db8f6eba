//! One connection without I/O: its handshake, encryption, framing and turns. See "Connections" and "With a key" in
//! docs/protocol.md.

mod buffer;
mod error;
#[cfg_attr(not(feature = "key"), path = "link/disabled.rs")]
mod noise;
pub(crate) mod records;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::{fmt, mem};

use bytes::Bytes;

pub use error::LinkError;

use crate::exchange::{Next, Outcome, Reply};
use crate::wire::frame::{self, FrameDecoder};
use buffer::Buffer;
use noise::{Greeting, Session};

/// The first bytes of a connection with a key. No frame starts with them: as a length, they are far over the limit.
const GREETING: [u8; 4] = *b"tdk1";
/// How far a read may go beyond the bytes that are known to come. It fits a handshake or a typical packet.
const READ_AHEAD: usize = 1_024;
/// The most bytes of a long packet that one read asks for.
const MAX_READ: usize = 1 << 16;

/// One connection without I/O. It turns the bytes of a stream into packets for a [`Node`](crate::Node), and the node's
/// packets into bytes.
///
/// An [`Endpoint`](crate::Endpoint) has a link for each connection. Use links directly only if your connections run on
/// several threads and should encrypt outside the node's lock.
///
/// Pass in what you read with [`receive`](Link::receive), then act on the [`phase`](Link::phase). After every call, even
/// one that fails, write what [`poll_write`](Link::poll_write) returns, and read nothing until it is written. A link
/// that has failed repeats its error.
pub struct Link {
    is_dialler: bool,
    layer: Layer,
    /// The phase after the handshake.
    phase: LinkPhase,
    /// Whether the packet that opens the next exchange may follow the peer's packet directly.
    is_reusable: bool,
    /// The bytes from the stream that have not been processed.
    incoming: Buffer,
    /// The decrypted bytes that the decoder has not taken.
    decrypted: Buffer,
    decoder: FrameDecoder,
    outgoing: Vec<u8>,
    bytes_received: u64,
}

/// What lies between the stream and the frames.
#[cfg_attr(not(feature = "key"), expect(dead_code, reason = "only a key leads to a handshake"))]
enum Layer {
    Plaintext,
    Greeting(Greeting),
    Sealed(Box<Session>),
    Failed(LinkError),
}

/// Identifies the encryption key of a connection, without revealing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyTag(pub(super) u64);

/// What a [`Link`] waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LinkPhase {
    /// The peer's part of the handshake: call [`Link::handshake`].
    Handshake,
    /// This side's packet: call [`Link::open`] on a new connection, and [`Link::reply`] after a packet.
    OurTurn,
    /// The peer's packet: call [`Link::poll_packet`].
    TheirTurn,
    /// The next exchange on a kept connection. The dialler may call [`Link::open`]. Both sides keep reading and call
    /// [`Link::poll_packet`].
    Idle,
    /// Nothing. Write the last bytes, and close the connection.
    Finished,
}

/// Whether a node keeps a connection, from [`keeping`](crate::internal::NodeIo::keeping).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Keeping {
    /// See [`is_kept`](crate::internal::NodeIo::is_kept).
    pub is_kept: bool,
    /// See [`is_reusable`](crate::internal::NodeIo::is_reusable).
    pub is_reusable: bool,
}

impl Link {
    /// Creates the link for a connection that this node has dialled. It accepts packets of up to `max_packet_bytes`; pass
    /// the node's [`DecodeLimits::max_packet_bytes`](crate::DecodeLimits::max_packet_bytes).
    #[must_use]
    pub fn dialled(max_packet_bytes: usize) -> Link {
        Link { is_dialler: true, phase: LinkPhase::OurTurn, ..Link::accepted(max_packet_bytes) }
    }

    /// Like [`Link::dialled`], for a connection that the peer has opened.
    #[must_use]
    pub fn accepted(max_packet_bytes: usize) -> Link {
        Link {
            is_dialler: false,
            layer: Layer::Plaintext,
            phase: LinkPhase::TheirTurn,
            is_reusable: false,
            incoming: Buffer::default(),
            decrypted: Buffer::default(),
            decoder: FrameDecoder::new(max_packet_bytes),
            outgoing: Vec::new(),
            bytes_received: 0,
        }
    }

    /// What the link waits for.
    #[must_use]
    pub fn phase(&self) -> LinkPhase {
        match self.layer {
            Layer::Greeting(_) => LinkPhase::Handshake,
            Layer::Failed(_) => LinkPhase::Finished,
            Layer::Plaintext | Layer::Sealed(_) => self.phase,
        }
    }

    /// Takes bytes that were read from the stream, and holds them until they are processed.
    pub fn receive(&mut self, bytes: &[u8]) {
        // A buffer that doubled would take up to twice the record's length.
        if let Layer::Sealed(_) = self.layer {
            self.incoming.reserve(records::missing_of_record(self.incoming.bytes()).min(self.decoder.max_len()));
        }
        self.incoming.extend(bytes);
    }

    /// Returns a buffer to read into, which saves the copy that [`Link::receive`] makes. It is never empty. Call
    /// [`Link::advance`] next.
    pub fn space(&mut self) -> &mut [u8] {
        let expected = match &self.layer {
            Layer::Plaintext => self.decoder.space().len().min(MAX_READ),
            Layer::Sealed(_) => records::missing_of_record(self.incoming.bytes()),
            Layer::Greeting(_) | Layer::Failed(_) => 0,
        };
        self.incoming.space(expected + READ_AHEAD)
    }

    /// Reports that `count` bytes were read into [`Link::space`].
    pub fn advance(&mut self, count: usize) {
        self.incoming.advance(count);
    }

    /// Continues the handshake with the bytes that have arrived. Does nothing after the handshake.
    ///
    /// # Errors
    /// Returns an error if one side refuses the other. If [`Link::poll_write`] then has bytes, they tell the peer.
    pub fn handshake(&mut self) -> Result<(), LinkError> {
        self.layer = match mem::replace(&mut self.layer, Layer::Failed(LinkError::Corrupt)) {
            Layer::Greeting(greeting) => {
                greeting.read(&mut self.incoming, &mut self.outgoing).unwrap_or_else(Layer::Failed)
            }
            layer => layer,
        };
        self.check()
    }

    /// Returns the peer's packet if it is complete and it is the peer's turn. Pass it to
    /// [`handle_packet`](crate::internal::NodeIo::handle_packet), and the result to [`Link::reply`].
    ///
    /// # Errors
    /// Returns an error if the bytes cannot be decrypted, are not a frame, or come out of turn.
    pub fn poll_packet(&mut self) -> Result<Option<Bytes>, LinkError> {
        self.check()?;
        if !matches!(self.phase(), LinkPhase::TheirTurn | LinkPhase::Idle) {
            return Ok(None);
        }
        self.read_packet().map_err(|error| self.fail(error))
    }

    /// Sends the packet of a [`Transmit`](crate::internal::Transmit), which opens an exchange. Call it once
    /// [`handle_connected`](crate::internal::NodeIo::handle_connected) has agreed.
    ///
    /// # Errors
    /// Returns an error if the packet cannot be framed, or if it is not this side's turn.
    pub fn open(&mut self, packet: &[u8]) -> Result<(), LinkError> {
        self.check()?;
        if !self.is_dialler || !matches!(self.phase(), LinkPhase::OurTurn | LinkPhase::Idle) {
            return Err(self.fail(LinkError::NotOurTurn));
        }
        self.phase = LinkPhase::TheirTurn;
        self.is_reusable = false;
        self.send(packet).map_err(|error| self.fail(error))
    }

    /// Sends the node's reply to the last packet. Read `keeping` from the node right after the reply.
    ///
    /// # Errors
    /// Returns an error if the packet cannot be framed, or if it is not this side's turn.
    pub fn reply(&mut self, reply: &Reply, keeping: Keeping) -> Result<(), LinkError> {
        self.check()?;
        if self.phase() != LinkPhase::OurTurn {
            return Err(self.fail(LinkError::NotOurTurn));
        }
        if let Some(packet) = &reply.packet {
            self.send(packet).map_err(|error| self.fail(error))?;
        }

        self.is_reusable = keeping.is_reusable;
        self.phase = match reply.next {
            Next::Close => LinkPhase::Finished,
            Next::Read if keeping.is_kept => LinkPhase::Idle,
            Next::Read => LinkPhase::TheirTurn,
        };
        if self.phase == LinkPhase::Idle {
            self.shrink();
        }
        Ok(())
    }

    /// Allows bytes behind the peer's next packet, as there may be behind the answer that accepts a stream.
    pub fn expect_records(&mut self) {
        self.is_reusable = true;
    }

    /// Returns the key with which the handshake was made, or `None` for plaintext.
    #[must_use]
    pub fn key(&self) -> Option<KeyTag> {
        match &self.layer {
            Layer::Sealed(session) => Some(session.key()),
            _ => None,
        }
    }

    /// Frees the buffers that a long packet has left behind.
    pub(crate) fn shrink(&mut self) {
        self.incoming.shrink(2 * READ_AHEAD);
        self.decrypted.shrink(2 * READ_AHEAD);
    }

    /// Returns all bytes that wait to be written to the stream.
    pub fn poll_write(&mut self) -> Option<Bytes> {
        if self.outgoing.is_empty() {
            return None;
        }
        Some(mem::take(&mut self.outgoing).into())
    }

    pub(crate) fn has_output(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns what it means if the stream ends or breaks now.
    #[must_use]
    pub fn end_of_stream(&self) -> LinkError {
        match &self.layer {
            Layer::Failed(error) => *error,
            Layer::Greeting(_) if self.is_dialler || self.unread() > 0 => LinkError::HandshakeEnded,
            _ => LinkError::Closed,
        }
    }

    /// Returns what to tell [`handle_closed`](crate::internal::NodeIo::handle_closed) about a connection that has ended with
    /// `failure`. However the peer ends an idle connection, no exchange has failed.
    #[must_use]
    pub fn outcome(&self, failure: Outcome) -> Outcome {
        if self.phase == LinkPhase::Idle && failure != Outcome::Cancelled { Outcome::Done } else { failure }
    }

    /// The number of bytes of frames received so far, without those that the handshake and encryption add.
    #[must_use]
    pub fn bytes_received(&self) -> u64 {
        self.bytes_received
    }

    /// The number of received bytes that wait to be processed.
    pub(crate) fn unread(&self) -> usize {
        self.incoming.bytes().len() + self.decrypted.bytes().len()
    }

    /// Returns the peer's packet if it is complete, and takes the turn. Bytes behind it are an error unless the
    /// connection is reusable. So are any on an idle connection, unless the peer may open the next exchange.
    fn read_packet(&mut self) -> Result<Option<Bytes>, LinkError> {
        let peer_may_open = self.is_reusable && !self.is_dialler;
        if self.phase == LinkPhase::Idle && !peer_may_open && self.unread() > 0 {
            return Err(LinkError::Trailing);
        }
        let Some(packet) = self.read_frame()? else { return Ok(None) };
        if !self.is_reusable && self.unread() > 0 {
            return Err(LinkError::Trailing);
        }
        self.phase = LinkPhase::OurTurn;
        Ok(Some(packet))
    }

    fn read_frame(&mut self) -> Result<Option<Bytes>, LinkError> {
        loop {
            let source = match &mut self.layer {
                Layer::Sealed(session) => {
                    session.decrypt(&mut self.incoming, &mut self.decrypted, self.decoder.max_len())?;
                    &mut self.decrypted
                }
                _ => &mut self.incoming,
            };
            if source.bytes().is_empty() {
                return Ok(None);
            }
            let count = source.move_to(self.decoder.space());
            self.bytes_received += count as u64;
            if let Some(packet) = self.decoder.advance(count)? {
                return Ok(Some(packet));
            }
        }
    }

    fn send(&mut self, packet: &[u8]) -> Result<(), LinkError> {
        let framed = frame::encode(packet)?;
        match &mut self.layer {
            Layer::Sealed(session) => session.encrypt(&framed, &mut self.outgoing)?,
            Layer::Plaintext if self.outgoing.is_empty() => self.outgoing = framed.into(),
            Layer::Plaintext => self.outgoing.extend_from_slice(&framed),
            Layer::Greeting(_) | Layer::Failed(_) => return Err(LinkError::NotOurTurn),
        }
        Ok(())
    }

    fn check(&self) -> Result<(), LinkError> {
        match self.layer {
            Layer::Failed(error) => Err(error),
            _ => Ok(()),
        }
    }

    fn fail(&mut self, error: LinkError) -> LinkError {
        self.layer = Layer::Failed(error);
        error
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link")
            .field("is_dialler", &self.is_dialler)
            .field("phase", &self.phase())
            .finish_non_exhaustive()
    }
}
