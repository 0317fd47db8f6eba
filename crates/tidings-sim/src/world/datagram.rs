//! Datagrams between hosts.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::internal::NodeIo;
use tidings_core::{PeerIdentity, Recipient, invariants};

use super::event::SimEvent;
use super::host::Program;
use super::trace::{Note, PART, header_len};
use super::{World, costs};
use crate::net::uplink::Bottleneck;
use crate::net::{Delivery, Detour};

/// A datagram that would take longer is lost, unless an uplink queues it or the network
/// [holds it back](crate::Network::delay_datagrams).
const LONGEST_WAY: Duration = Duration::from_secs(1);

/// A datagram on its way to a node.
#[derive(Clone, Debug)]
pub(crate) struct Post {
    from: usize,
    pub(crate) node: usize,
    /// The run of the receiving host's process; a later run drops the datagram. `None` if the datagram was held back,
    /// so that any run receives it.
    run: Option<u64>,
    payload: Bytes,
    is_copy: bool,
}

impl World {
    /// Lets nodes that start from now on send datagrams of up to `max_bytes`, or none if that is 0. By default, they send
    /// as much as a deployed node with an encryption key. Hosts with a certificate send no datagrams.
    pub fn set_max_datagram_bytes(&mut self, max_bytes: usize) {
        self.max_datagram_bytes = max_bytes;
    }

    pub(super) fn post(&mut self, from: usize, to: Recipient, payload: Bytes) {
        let is_answer = matches!(to, Recipient::Source(_));
        let to = match to {
            Recipient::Node(address) => self.listeners.at(&address, &mut self.random),
            // Each host uses its index as its source port.
            Recipient::Source(source) => Some(usize::from(source.port())),
        };
        let Some(to) = to.filter(|to| *to < self.hosts.len()) else { return };
        let (source, to) = match self.network.detour(to).filter(|_| !is_answer) {
            Some(Detour::To(other)) if other < self.hosts.len() => (from, other),
            Some(Detour::To(_)) => return,
            Some(Detour::Back) => (to, from),
            None => (from, to),
        };
        if [from, to].iter().any(|host| self.hosts[*host].identity != PeerIdentity::Plaintext) {
            return;
        }
        let payload = self.dress(from, payload);
        self.count_sent(from, payload.len());
        let framing = self.framing(from).datagram;
        self.count_on_wire(from, framing + payload.len());
        self.spend(from, costs::SEND_DATAGRAM + costs::bytes(payload.len()));
        let is_let_in = is_answer || !self.hosts[to].is_walled_from(from);
        let fate = match is_let_in && self.network.carries_datagrams(from, to) {
            true => self.network.carry_framed(self.hosts[from].passes(self.now), from, to, payload.len(), framing),
            false => Delivery::Lost,
        };
        self.trace.note(self.now, from, Note::Posted { to, payload: &payload, lost: fate == Delivery::Lost });
        let Delivery::Arrives { at, again } = fate else { return };
        let queued = self.network.uplink.as_ref().map_or(Duration::ZERO, Bottleneck::longest_wait);
        for (at, is_copy) in [(Some(at), false), (again, true)] {
            let at = at.map(|at| self.hosts[to].passes(at)).filter(|at| *at <= self.now + LONGEST_WAY + queued);
            let Some(at) = at else { continue };
            let delay = self.network.datagram_delay();
            let run = delay.is_none().then_some(self.hosts[to].run);
            let post = Post { from: source, node: to, run, payload: payload.clone(), is_copy };
            self.queue.push(at + delay.unwrap_or_default(), SimEvent::Datagram(post));
        }
    }

    /// Applies the sender's pending forgery and extra bytes to the packet in a datagram.
    fn dress(&mut self, from: usize, payload: Bytes) -> Bytes {
        let header = header_len(&payload);
        let host = &mut self.hosts[from];
        if payload.len() <= header || payload[0] == PART || (host.adds.is_empty() && host.forged.is_none()) {
            return payload;
        }
        let packet = host.forge(payload.slice(header..));
        Bytes::from([&payload[..header], &packet, &host.adds].concat())
    }

    pub(super) fn receive_datagram(&mut self, post: &Post) -> Option<()> {
        let Post { from, node, run, ref payload, is_copy } = *post;
        let source = SocketAddr::new(self.hosts[from].ip, u16::try_from(from).ok()?);
        let host = &mut self.hosts[node];
        let Program::Node(recorder) = &mut host.program else { return None };
        if run.is_some_and(|run| run != host.run) {
            return None;
        }
        self.trace.note(self.now, node, Note::Delivered { from, payload, is_copy });
        let now = host.clock.read(self.now);
        let before = recorder.stats().work;
        let rejected = recorder.handle_datagram(now, source, payload);
        // Allow for a response of up to one datagram.
        if let Err(dear) = invariants::work(before, recorder, payload.len() + self.max_datagram_bytes) {
            self.too_dear.get_or_insert(dear);
        }
        if let Some(reason) = &rejected {
            self.trace.note(self.now, node, Note::Rejected { reason });
        }
        self.spend(node, costs::RECEIVE_DATAGRAM + costs::bytes(payload.len()));
        Some(())
    }

    pub(super) fn count_sent(&mut self, from: usize, bytes: usize) {
        let bytes = bytes as u64;
        self.hosts[from].bytes_sent += bytes;
        self.traffic.packets += 1;
        self.traffic.bytes += bytes;
        self.traffic.max_packet_bytes = self.traffic.max_packet_bytes.max(bytes);
    }
}
