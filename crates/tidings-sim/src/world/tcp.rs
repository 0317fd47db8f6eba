//! TCP in the kernels of realistic hosts. It keeps running while a process stalls, and retransmits lost segments.
//!
//! The model has no windows, and acknowledgements are counted but never lost.

use std::time::Duration;

use tidings_core::Instant;

use super::World;
use super::connection::{ConnectionId, Content, Flight, State};
use super::event::{Arrival, Copy, SimEvent};
use super::host::Process;
use super::trace::Note;
use crate::net::{Delivery, Side};

/// The size of the IPv4 and TCP headers, with timestamps. A SYN has more options.
const HEADERS: usize = 52;
const SYN_HEADERS: usize = 60;
/// The maximum payload of one segment on Ethernet.
const SEGMENT_BYTES: usize = 1_448;
/// Linux's first retransmission delay for a SYN or SYN-ACK. For data, it is a round trip plus `DATA_DELAY`. Both delays
/// double with each attempt.
const SYN_DELAY: Duration = Duration::from_secs(1);
const DATA_DELAY: Duration = Duration::from_millis(200);
/// The number of retransmissions after which the sender gives up.
const SYN_REPEATS: u32 = 6;
const DATA_REPEATS: u32 = 9;
/// The maximum number of connections that wait to be accepted. Further SYNs are ignored.
const MOST_UNACCEPTED: usize = 128;

/// A kernel event at one end of a connection.
#[derive(Clone, Debug)]
pub(crate) enum Tcp {
    /// Retransmits the SYN or SYN-ACK, unless the connection has been established since.
    RepeatOpening {
        repeats: u32,
    },
    /// Retransmits the lost part of the oldest write.
    RepeatData {
        repeats: u32,
    },
    /// The dialler's retransmissions have reached their time limit.
    UserTimeout,
    Syn,
    SynAck,
    /// The third segment of TCP's handshake.
    Ack,
    /// The connection is refused, as nothing listens at the other end.
    Reset,
    /// The last missing segment of a write arrives.
    Data(Content),
}

impl World {
    /// Handles a TCP event in the kernel, even if the process is paused or stalled.
    pub(super) fn tcp(&mut self, id: ConnectionId, side: Side, event: Tcp) -> Option<()> {
        let connection = self.connections.get_mut(id)?;
        let (end, peer) = (connection.end(side), connection.end(side.other()).node);
        let (node, is_opening) = (end.node, end.is_open && end.state == State::Opening);
        if self.hosts[node].process == Process::Gone {
            return None;
        }
        match event {
            Tcp::RepeatOpening { repeats } if is_opening => {
                self.trace.note(self.now, node, Note::Repeated { to: peer });
                self.send_opening(id, side, repeats)?;
            }
            Tcp::RepeatData { repeats } => {
                self.trace.note(self.now, node, Note::Repeated { to: peer });
                self.flush(id, side, repeats)?;
            }
            Tcp::UserTimeout => {
                // The kernel sends no reset, so the peer learns nothing.
                connection.is_forgotten = true;
                self.hand_over(node, SimEvent::GivenUp { connection: id, side });
                self.abandon_opening(id)?;
            }
            Tcp::Syn if is_opening => self.signal(id, side, SYN_HEADERS, Tcp::SynAck)?,
            Tcp::Syn if end.state == State::Unused => self.answer_syn(id, peer, node)?,
            Tcp::SynAck if is_opening => {
                connection.end_mut(side).state = State::Established;
                self.hand_over(node, SimEvent::Connected(id));
                self.signal(id, side, HEADERS, Tcp::Ack)?;
            }
            Tcp::SynAck if end.state == State::Established => self.signal(id, side, HEADERS, Tcp::Ack)?,
            Tcp::Ack => self.establish(id)?,
            Tcp::Reset if is_opening => {
                connection.end_mut(side).state = State::Finished;
                self.hand_over(node, SimEvent::Refused(id));
            }
            Tcp::Data(content) => self.deliver(id, side, content)?,
            Tcp::RepeatOpening { .. } | Tcp::Syn | Tcp::SynAck | Tcp::Reset => {}
        }
        Some(())
    }

    /// Sends the dialler's SYN or the acceptor's SYN-ACK, and schedules its retransmission.
    pub(super) fn send_opening(&mut self, id: ConnectionId, side: Side, repeats: u32) -> Option<()> {
        let connection = self.connections.get_mut(id)?;
        connection.end_mut(side).state = State::Opening;
        let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
        if repeats < SYN_REPEATS {
            let event = Tcp::RepeatOpening { repeats: repeats + 1 };
            self.queue.push(self.now + SYN_DELAY * (1 << repeats), SimEvent::Tcp { connection: id, side, event });
        }
        match side {
            Side::Dialler if self.network.rejects(from, to) => {
                self.count_on_wire(from, SYN_HEADERS);
                let event = SimEvent::Tcp { connection: id, side, event: Tcp::Reset };
                self.queue.push(self.now + self.network.latency(), event);
            }
            Side::Dialler if !self.network.can_connect(from, to) => self.count_on_wire(from, SYN_HEADERS),
            Side::Dialler => self.signal(id, side, SYN_HEADERS, Tcp::Syn)?,
            Side::Acceptor => self.signal(id, side, SYN_HEADERS, Tcp::SynAck)?,
        }
        Some(())
    }

    fn answer_syn(&mut self, id: ConnectionId, from: usize, to: usize) -> Option<()> {
        if !self.hosts[to].listens_to(from)? {
            return self.signal(id, Side::Acceptor, HEADERS, Tcp::Reset);
        }
        let unaccepted = self.hosts[to].backlog.iter().filter(|event| matches!(event, SimEvent::Accept(_)));
        let connection = self.connections.get_mut(id)?;
        if unaccepted.count() >= MOST_UNACCEPTED || connection.end(Side::Dialler).state != State::Opening {
            return None;
        }
        connection.end_mut(Side::Acceptor).is_open = true;
        self.send_opening(id, Side::Acceptor, 0)
    }

    /// Completes TCP's handshake at the acceptor, and queues the connection for its process.
    fn establish(&mut self, id: ConnectionId) -> Option<()> {
        let connection = self.connections.get_mut(id)?;
        let (dialled_by, from) = (connection.dialled_by.clone(), connection.end(Side::Dialler).node);
        let end = connection.end_mut(Side::Acceptor);
        if end.is_open && end.state == State::Opening {
            end.state = State::Established;
            let node = end.node;
            self.hand_over(node, SimEvent::Accept(id));
            let stalled_until = self.hosts[from].stalled_until.max(self.hosts[node].stalled_until);
            self.late_openings.record(dialled_by?, stalled_until, self.now);
        }
        Some(())
    }

    fn deliver(&mut self, id: ConnectionId, side: Side, content: Content) -> Option<()> {
        if side == Side::Acceptor {
            self.establish(id)?;
        }
        let connection = self.connections.get_mut(id)?;
        let (node, from) = (connection.end(side).node, connection.end(side.other()).node);
        if !connection.end(side).is_open {
            // If this end was closed by a power failure, the peer learns of that only now.
            return self.finish(id, side);
        }
        let event = match content {
            Content::Handshake => SimEvent::Handshake { connection: id, side },
            Content::End => SimEvent::PeerClosed { connection: id, side },
            Content::Packet(packet) => {
                let (run, via, copy) = (self.hosts[node].run, None, Copy::Original);
                SimEvent::Packet(Arrival { connection: id, side, from, node, run, via, packet, copy })
            }
        };
        self.hand_over(node, event);
        Some(())
    }

    /// Sends a write of `bytes` bytes from `side`, or queues it behind data that awaits retransmission.
    pub(super) fn write(&mut self, id: ConnectionId, side: Side, content: Content, bytes: usize) -> Option<()> {
        let unsent = &mut self.connections.get_mut(id)?.end_mut(side).unsent;
        unsent.push_back(Flight { content, bytes });
        if unsent.len() == 1 { self.flush(id, side, 0) } else { Some(()) }
    }

    /// Handles the close of `side` by its process, and sends a FIN if the peer is still open.
    pub(super) fn finish(&mut self, id: ConnectionId, side: Side) -> Option<()> {
        let connection = self.connections.get_mut(id)?;
        let state = std::mem::replace(&mut connection.end_mut(side).state, State::Finished);
        let (node, peer) = (connection.end(side).node, connection.end_mut(side.other()));
        match state {
            State::Unused | State::Finished => {}
            // The acceptor's process never sees a connection that is abandoned during TCP's handshake.
            State::Opening if side == Side::Dialler => (peer.is_open, peer.state) = (false, State::Finished),
            _ if peer.is_open => self.write(id, side, Content::End, self.framing(node).goodbye)?,
            // No process waits for the second FIN and its acknowledgement, so only count their bytes.
            _ => {
                let peer = peer.node;
                self.count_on_wire(node, HEADERS + self.framing(node).goodbye);
                self.count_on_wire(peer, HEADERS);
            }
        }
        Some(())
    }

    /// Drops the acceptor's end if it is still in TCP's handshake. Its process never sees such a connection.
    fn abandon_opening(&mut self, id: ConnectionId) -> Option<()> {
        let acceptor = self.connections.get_mut(id)?.end_mut(Side::Acceptor);
        if acceptor.state == State::Opening {
            (acceptor.is_open, acceptor.state) = (false, State::Finished);
            self.connections.tidy(id);
        }
        Some(())
    }

    /// Sends the queued writes of one end in order, until a segment is lost.
    fn flush(&mut self, id: ConnectionId, side: Side, mut repeats: u32) -> Option<()> {
        loop {
            let connection = self.connections.get_mut(id)?;
            let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
            // On a connection that has carried several exchanges, Linux delays the ACK of a request until the response.
            let is_ack_delayed = side == Side::Dialler && connection.is_reused;
            let (is_forgotten, end) = (connection.is_forgotten, connection.end_mut(side));
            let (Flight { content, bytes }, mut arrives) = (end.unsent.pop_front()?, end.sent_until);
            if self.network.rejects(from, to) {
                end.unsent.clear();
                self.queue.push(self.now + self.network.latency(), SimEvent::PeerClosed { connection: id, side });
                return Some(());
            }
            let segments = bytes.div_ceil(SEGMENT_BYTES).max(1);
            let (mut lost, mut is_last_lost) = (0, false);
            for number in 0..segments {
                let data = (bytes - number * SEGMENT_BYTES).min(SEGMENT_BYTES);
                let fate = self.emit(from, to, HEADERS + data).filter(|_| !is_forgotten);
                is_last_lost = fate.is_none();
                lost += if is_last_lost { data } else { 0 };
                arrives = arrives.max(fate.unwrap_or(arrives));
                // A FIN or a handshake is acknowledged with the peer's next segment.
                if !is_last_lost && number % 2 == 0 && matches!(content, Content::Packet(_)) && !is_ack_delayed {
                    self.count_on_wire(to, HEADERS);
                    self.network.pass_uplink(self.now, to, from, HEADERS);
                }
            }
            let connection = self.connections.get_mut(id)?;
            // The driver sets `TCP_USER_TIMEOUT` on the connections that it dials.
            let dialler = connection.dialled_by.as_ref().filter(|_| side == Side::Dialler);
            let user_timeout = dialler.map(|dialler| dialler.timeouts.packet);
            let end = connection.end_mut(side);
            end.sent_until = arrives;
            if lost == 0 && !is_last_lost {
                let event = Tcp::Data(content);
                self.queue.push(arrives.max(self.now), SimEvent::Tcp { connection: id, side: side.other(), event });
                repeats = 0;
                continue;
            }
            end.unsent.push_front(Flight { content, bytes: lost });
            let repeats = if lost < bytes { 0 } else { repeats };
            // If a later segment arrives, it reveals the gap after one round trip (fast retransmit).
            let round_trip = self.network.latency() * 2;
            let delay = if is_last_lost { (round_trip + DATA_DELAY) * (1 << repeats) } else { round_trip };
            // Linux counts the user timeout from the first retransmission.
            let repeating_for = (round_trip + DATA_DELAY) * (1u32 << repeats).saturating_sub(2);
            let time_left = user_timeout.filter(|_| repeats > 0).map(|limit| limit.saturating_sub(repeating_for));
            let (event, delay) = match time_left {
                Some(left) if left < delay => (Tcp::UserTimeout, left),
                _ if repeats < DATA_REPEATS => (Tcp::RepeatData { repeats: repeats + 1 }, delay),
                _ => return Some(()),
            };
            self.queue.push(arrives.max(self.now) + delay, SimEvent::Tcp { connection: id, side, event });
            return Some(());
        }
    }

    /// Sends a segment without data to the other end.
    fn signal(&mut self, id: ConnectionId, side: Side, bytes: usize, event: Tcp) -> Option<()> {
        let connection = self.connections.get_mut(id)?;
        let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
        if let Some(at) = self.emit(from, to, bytes) {
            self.queue.push(at, SimEvent::Tcp { connection: id, side: side.other(), event });
        }
        Some(())
    }

    /// Sends a segment, and returns its arrival time or `None` if it is lost. TCP discards duplicates.
    fn emit(&mut self, from: usize, to: usize, bytes: usize) -> Option<Instant> {
        self.count_on_wire(from, bytes);
        match self.network.carry(self.hosts[from].passes(self.now), from, to, bytes) {
            Delivery::Arrives { at, .. } if self.hosts[to].process != Process::Gone => Some(self.hosts[to].passes(at)),
            _ => None,
        }
    }

    pub(super) fn count_on_wire(&mut self, from: usize, bytes: usize) {
        let spent = &mut self.hosts[from].spent;
        spent.wire_packets += 1;
        spent.wire_bytes += bytes as u64;
    }
}
