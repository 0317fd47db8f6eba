//! The cost of one second of a tidings node in a quiet cluster, in the native dialect.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use tidings_core::internal::{NodeIo, Via};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, NodeHash, Packet, Status, decode, encode, hash_of};
use tidings_core::{Address, DecodeLimits, Dialect, Instant, Node, Outcome, PeerIdentity, Run};

use super::tidings::{CLUSTER, id, node};
use super::{Subject, ip};

/// One gossip interval.
const SECOND: Duration = Duration::from_secs(1);

/// A node that knows all the others and agrees with them about everything.
pub(super) struct Quiet {
    node: Node,
    nodes: usize,
    now: Instant,
    /// The fingerprint that the node last sent.
    fingerprint: u64,
    /// The index of the node at each address.
    at: HashMap<Address, usize>,
    hashes: Vec<NodeHash>,
    /// Each node's encoded answer for the next second.
    answers: Vec<Bytes>,
    opening: Bytes,
    counter: u64,
    /// The index of the peer that dials the node next.
    caller: usize,
    /// Whether the node has learned the whole cluster.
    is_loaded: bool,
}

impl Quiet {
    pub(super) fn new(nodes: usize) -> anyhow::Result<Quiet> {
        let seed = id(1).gossip_advertise_addr().clone();
        let node = node(0, |config| {
            config.dialect = Some(Dialect::Tidings);
            config.seeds = vec![seed];
            // Allow the whole member table in one packet.
            config.limits.decode.max_packet_bytes = 64 << 20;
        })?;
        let at = (1..nodes).map(|index| (id(index).gossip_advertise_addr().clone(), index)).collect();
        let hashes = (0..nodes).map(|index| hash_of(CLUSTER, &id(index))).collect();
        let mut quiet = Quiet {
            node,
            nodes,
            now: Instant::ZERO,
            fingerprint: 0,
            at,
            hashes,
            answers: Vec::new(),
            opening: Bytes::new(),
            counter: 0,
            caller: 1,
            is_loaded: false,
        };
        for _ in 0..60 {
            quiet.prepare()?;
            quiet.perform()?;
        }
        quiet.is_loaded = true;
        ensure!(quiet.node.live_nodes().len() == nodes, "only {} nodes are live", quiet.node.live_nodes().len());
        Ok(quiet)
    }

    /// Builds the message that the node at `index` sends in a quiet exchange.
    fn message(&mut self, index: usize, kind: Kind) -> Message {
        self.counter += 1;
        Message {
            fingerprint: self.fingerprint,
            void_after_ms: if kind == Kind::Open { 1_000 } else { 0 },
            known: if kind == Kind::Open { u32::try_from(self.nodes).unwrap_or(u32::MAX) } else { 0 },
            ..Message::new(kind, self.hashes[index], run(), self.counter)
        }
    }

    /// Answers an exchange that the node opened, with the whole member table if the node asks for it.
    fn answer(&mut self, via: Via, index: usize, opening: &[u8]) -> anyhow::Result<usize> {
        if self.is_loaded {
            return self.give(via, &self.answers[index].clone());
        }
        let opening = decode(opening, &DecodeLimits::default())?.packet.message;
        self.fingerprint = opening.fingerprint;
        let mut answer = self.message(index, Kind::Answer);
        answer.own = opening.own.is_some().then(|| entry(index));
        if opening.cursor == Some(NodeHash(0)) {
            answer.rumours = (1..self.nodes).filter(|other| *other != index).map(entry).collect();
            answer.next = Some(NodeHash(u64::MAX));
        }
        self.give(via, &packed(answer))
    }

    fn give(&mut self, via: Via, packet: &[u8]) -> anyhow::Result<usize> {
        let reply = self.node.handle_packet(self.now, via, packet, &PeerIdentity::default());
        ensure!(reply.rejected.is_none(), "rejected: {:?}", reply.rejected);
        Ok(reply.packet.map_or(0, |packet| packet.len()))
    }
}

fn packed(message: Message) -> Bytes {
    encode(&Packet { cluster_id: CLUSTER.into(), message })
}

fn run() -> Run {
    Run::new(7).unwrap_or_else(|| unreachable!("7 is the number of a run"))
}

fn entry(index: usize) -> Entry {
    let status = Status::Live { seen_ms: 10 };
    Entry { node: Named::Id(id(index)), run: run(), incarnation: 0, status, max_version: 0, last_gc_version: 0 }
}

impl Subject for Quiet {
    fn prepare(&mut self) -> anyhow::Result<()> {
        while self.node.poll_event().is_some() {}
        self.caller = self.caller % (self.nodes - 1) + 1;
        let mut opening = self.message(self.caller, Kind::Open);
        if self.is_loaded {
            self.answers = (0..self.nodes).map(|index| packed(self.message(index, Kind::Answer))).collect();
        } else {
            opening.own = Some(entry(self.caller));
        }
        self.opening = packed(opening);
        Ok(())
    }

    /// Simulates one second: the node's own round with its answers, and one inbound exchange.
    fn perform(&mut self) -> anyhow::Result<usize> {
        let end = self.now + SECOND;
        let mut bytes = 0;
        while let Some(due) = self.node.poll_timeout().filter(|due| *due < end) {
            self.now = self.now.max(due);
            self.node.handle_timeout(self.now);
            while let Some(transmit) = self.node.poll_transmit() {
                bytes += transmit.packet.len();
                let index = *self.at.get(&transmit.to).context("the node dialled an unknown address")?;
                bytes += self.answer(Via::Dialled(transmit.exchange), index, &transmit.packet)?;
                self.node.handle_closed(self.now, transmit.exchange, Outcome::Done);
            }
        }
        self.now = end;
        let exchange = self.node.accept(self.now, IpAddr::V4(ip(self.caller))).context("no exchange was accepted")?;
        bytes += self.give(Via::Accepted(exchange), &self.opening.clone())?;
        self.node.handle_closed(self.now, exchange, Outcome::Done);
        Ok(bytes)
    }
}
