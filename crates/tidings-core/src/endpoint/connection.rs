//! Carries the packets of one connection between its link and the node.

use alloc::collections::VecDeque;

use bytes::Bytes;

use super::io::{ConnectionId, Output, Warning};
use crate::basics::id::Address;
use crate::basics::identity::PeerIdentity;
use crate::basics::time::Instant;
use crate::exchange::{Deadline, Outcome, Rejected, Via};
use crate::node::seeds::own_seeds::is_alone_at;
use crate::node::{Node, NodeIo};
use crate::transport::lease::{LINGER, Lease};
use crate::transport::link::{Link, LinkError, LinkPhase};
use crate::wire::frame::FrameError;

/// How many packets of the greatest length may wait while a write is in progress. An honest peer sends at most the last
/// packet of one exchange and the first of the next; the third allows for framing and encryption.
const MAX_UNREAD_PACKETS: usize = 3;

/// What a connection acts on.
pub(super) struct Context<'a> {
    /// The time on the caller's clock.
    pub(super) now: Instant,
    pub(super) node: &'a mut Node,
    pub(super) outputs: &'a mut VecDeque<Output>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The caller is connecting.
    Connecting,
    /// The caller is verifying the peer's certificate.
    Securing,
    Open,
    /// The exchange has this outcome, and its last bytes are being written.
    Finishing(Outcome),
    /// The peer has yet to close its side. `unreported` is the outcome that the node gets then.
    Lingering {
        /// In the node's time.
        until: Instant,
        unreported: Option<Outcome>,
    },
    Closed,
}

pub(super) struct Connection {
    via: Via,
    peer: Address,
    pub(super) stage: Stage,
    pub(super) link: Link,
    pub(super) identity: PeerIdentity,
    /// The packet that opens the next exchange.
    pub(super) opening: Option<Bytes>,
    /// The caller has not confirmed the last write.
    pub(super) is_writing: bool,
    /// The peer has closed its side.
    pub(super) is_at_end: bool,
    /// In the node's time.
    pub(super) lease: Lease,
    has_warned: bool,
}

impl Connection {
    pub(super) fn new(via: Via, peer: Address, link: Link) -> Connection {
        Connection {
            via,
            peer,
            stage: Stage::Connecting,
            link,
            identity: PeerIdentity::Plaintext,
            opening: None,
            is_writing: false,
            is_at_end: false,
            lease: Lease::default(),
            has_warned: false,
        }
    }

    pub(super) fn via(&self) -> Via {
        self.via
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.stage {
            Stage::Lingering { until, .. } => Some(until),
            _ => self.lease.end(false),
        }
    }

    /// Takes bytes from the stream. No bytes mean its end.
    pub(super) fn read(&mut self, cx: &mut Context<'_>, bytes: &[u8]) {
        let max_unread = cx.node.config().limits.decode.max_packet_bytes.saturating_mul(MAX_UNREAD_PACKETS);
        match self.stage {
            Stage::Connecting | Stage::Securing if bytes.is_empty() => self.close(cx, Outcome::Failed),
            Stage::Connecting => self.misuse(cx, "call handle_connected before handle_read"),
            Stage::Securing => self.misuse(cx, "with SecuredStreams, call handle_secured before handle_read"),
            _ if bytes.is_empty() => self.is_at_end = true,
            Stage::Open if self.is_writing && self.link.unread() + bytes.len() > max_unread => {
                self.fail(cx, LinkError::Trailing);
            }
            Stage::Open => self.link.receive(bytes),
            Stage::Finishing(_) | Stage::Lingering { .. } | Stage::Closed => {}
        }
    }

    /// Ends the connection after the caller has reported `outcome`.
    pub(super) fn break_off(&mut self, cx: &mut Context<'_>, outcome: Outcome) {
        // Once the peer has accepted the connection, an error no longer means that it could not be reached.
        let is_specific = matches!(outcome, Outcome::TimedOut | Outcome::TlsRefused | Outcome::Cancelled);
        match self.stage {
            Stage::Connecting => self.close(cx, outcome),
            _ if is_specific => self.close(cx, self.link.outcome(outcome)),
            Stage::Open => self.fail(cx, self.link.end_of_stream()),
            _ => self.close(cx, Outcome::Failed),
        }
    }

    /// Warns of a seed that has timed out, after the node has ended the exchange. The caller removes the connection.
    pub(super) fn abort(&mut self, cx: &mut Context<'_>, deadline: Deadline) {
        if deadline != Deadline::Superseded {
            self.warn_of_seed(cx, Outcome::TimedOut);
        }
    }

    /// Closes the connection because the driver has a bug. Warns of that, unless the exchange has already finished.
    pub(super) fn misuse(&mut self, cx: &mut Context<'_>, problem: &'static str) {
        if matches!(self.stage, Stage::Connecting | Stage::Securing | Stage::Open) {
            self.warn(cx, Warning::Misuse(problem));
        }
        self.close(cx, Outcome::Cancelled);
    }

    /// Takes one step, and returns whether another may be possible.
    pub(super) fn step(&mut self, cx: &mut Context<'_>) -> bool {
        let now = cx.node.caller_clock().node_time(cx.now);
        let is_idle = self.stage == Stage::Open
            && self.link.phase() == LinkPhase::Idle
            && !self.is_writing
            && !self.link.has_output();
        if self.stage != Stage::Closed && self.lease.has_ended(now, is_idle) {
            self.close(cx, Outcome::Cancelled);
        }

        // No packet is read while a reply is unwritten, so a peer that does not read cannot make replies pile up.
        if self.is_writing || self.stage == Stage::Closed {
            return false;
        }

        if let Some(bytes) = self.link.poll_write() {
            self.is_writing = true;
            cx.outputs.push_back(Output::Write { connection: self.id(), bytes });
            return false;
        }

        match self.stage {
            Stage::Open => match self.converse(cx) {
                Ok(true) => {}
                Ok(false) if self.is_at_end => self.fail(cx, self.link.end_of_stream()),
                Ok(false) => return false,
                Err(error) => self.fail(cx, error),
            },
            Stage::Finishing(outcome) => self.finish(cx, outcome),
            Stage::Lingering { until, .. } if self.is_at_end || now >= until => self.close(cx, Outcome::Done),
            _ => return false,
        }
        true
    }

    /// Moves the link on, and returns whether anything happened.
    fn converse(&mut self, cx: &mut Context<'_>) -> Result<bool, LinkError> {
        if self.link.phase() == LinkPhase::Handshake {
            self.link.handshake()?;
            return Ok(self.link.phase() != LinkPhase::Handshake);
        }
        if let Some(packet) = self.link.poll_packet()? {
            self.link.shrink();
            self.answer(cx, &packet)?;
        } else if let Some(packet) = self.opening.take() {
            self.ask(cx, &packet)?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Opens an exchange, unless its packet is out of date.
    fn ask(&mut self, cx: &mut Context<'_>, packet: &[u8]) -> Result<(), LinkError> {
        if cx.node.handle_connected(cx.now, self.via.exchange()) {
            return self.link.open(packet);
        }
        self.close(cx, Outcome::Failed);
        Ok(())
    }

    /// Passes a packet to the node, and its reply to the link. A rejected packet causes a warning, not an error.
    fn answer(&mut self, cx: &mut Context<'_>, packet: &[u8]) -> Result<(), LinkError> {
        let long_names = cx.node.stats().long_names;
        let reply = cx.node.handle_packet(cx.now, self.via, packet, &self.identity);
        self.link.reply(&reply, cx.node.keeping(self.via.exchange()))?;
        if self.link.phase() == LinkPhase::Finished {
            self.stage = Stage::Finishing(if reply.rejected.is_some() { Outcome::Rejected } else { Outcome::Done });
        }

        match reply.rejected {
            Some(Rejected::OwnPacket) if matches!(self.via, Via::Dialled(_)) => self.reached_itself(cx),
            None | Some(Rejected::OwnPacket) => {}
            // The endpoint warns of that limit once.
            Some(_) if cx.node.stats().long_names > long_names => {}
            Some(rejected) => self.warn(cx, Warning::Packet(rejected)),
        }
        Ok(())
    }

    /// Makes the node the first of its cluster if all its seeds lead only to itself.
    fn reached_itself(&mut self, cx: &mut Context<'_>) {
        let node = &mut *cx.node;
        if node.is_synced() || !node.seeds().contains(&self.peer) {
            return;
        }

        if node.seeds().iter().all(|seed| seed == node.id().gossip_advertise_addr() || is_alone_at(node, seed)) {
            node.set_first(cx.now, true);
        } else if node.returns_from(&self.peer) == 2 && node.knowledge().members.len() == 0 {
            // Once is normal for a name that stands for all members.
            self.warn(cx, Warning::OwnSeed);
        }
    }

    /// Ends the connection after an error of its link. Warns, unless it was idle or the hangup is routine.
    fn fail(&mut self, cx: &mut Context<'_>, error: LinkError) {
        if let LinkError::Frame(FrameError::TooLong { .. }) = error {
            // If a key-value is the cause, the endpoint warns of that, and names its owner.
            self.has_warned |= cx.node.explain_too_long(cx.now, self.via.exchange());
        }

        let outcome = self.link.outcome(error.outcome());
        // Diallers often hang up, when a datagram has brought the answer. An acceptor that says nothing may lack the key.
        let is_hangup = matches!(error, LinkError::Closed | LinkError::HandshakeEnded);
        if outcome != Outcome::Done && (!is_hangup || self.is_unanswered()) {
            self.warn(cx, Warning::Link(error));
        }
        if error == LinkError::KeyUnknown {
            // The peer has yet to read the refusal.
            self.stage = Stage::Finishing(outcome);
        } else {
            self.close(cx, outcome);
        }
    }

    /// Shuts down the sending side, and waits up to `LINGER` for the peer to close. The node gets `outcome` now if it
    /// dialled, and otherwise when the connection is closed.
    fn finish(&mut self, cx: &mut Context<'_>, outcome: Outcome) {
        let unreported = match self.via {
            // A slow close must not count against the peer's health.
            Via::Dialled(exchange) => {
                cx.node.handle_closed(cx.now, exchange, outcome);
                None
            }
            // The connection counts against the node's limits until it is closed.
            Via::Accepted(_) => Some(outcome),
        };
        self.stage = Stage::Lingering { until: cx.node.caller_clock_mut().observe(cx.now) + LINGER, unreported };
        cx.outputs.push_back(Output::Finish { connection: self.id() });
    }

    /// Ends the connection, and tells the node unless `finish` has. While the connection lingers, `outcome` is ignored.
    fn close(&mut self, cx: &mut Context<'_>, outcome: Outcome) {
        debug_assert_ne!(self.stage, Stage::Closed);
        let unreported = match self.stage {
            Stage::Lingering { unreported, .. } => unreported,
            _ => Some(outcome),
        };
        if let Some(outcome) = unreported {
            self.warn_of_seed(cx, outcome);
            cx.node.handle_closed(cx.now, self.via.exchange(), outcome);
        }
        self.stage = Stage::Closed;
    }

    /// Explains why the node is alone. Failed dials of members are routine, and their contacts show them.
    fn warn_of_seed(&mut self, cx: &mut Context<'_>, outcome: Outcome) {
        let is_alone = cx.node.knowledge().members.live_len() == 0;
        if is_alone && self.is_unanswered() && outcome != Outcome::Cancelled && cx.node.seeds().contains(&self.peer) {
            self.warn(cx, Warning::Seed(outcome));
        }
    }

    fn warn(&mut self, cx: &mut Context<'_>, reason: Warning) {
        if !self.has_warned {
            self.has_warned = true;
            cx.outputs.push_back(Output::Warning { peer: self.peer.clone(), reason });
        }
    }

    fn is_unanswered(&self) -> bool {
        matches!(self.via, Via::Dialled(_)) && self.link.bytes_received() == 0
    }

    fn id(&self) -> ConnectionId {
        ConnectionId::of(self.via.exchange())
    }
}
