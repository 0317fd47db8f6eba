//! Creates clusters that formed long ago, in which all nodes know each other from the start.

use bytes::Bytes;
use tidings_core::internal::{Delta, KeyValueUpdate, NodeDelta, NodeIo, Via};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, NodeHash, Packet, Status, encode, hash_of};
use tidings_core::{Instant, Node, Outcome};

use super::World;

/// The number of nodes that one packet of an introduction describes.
const NODES_A_PACKET: usize = 100;

/// The membership data that nodes receive when a simulated cluster starts formed.
#[derive(Debug)]
pub struct Introduction {
    /// The packets of two different senders, so that each of the two can be introduced by the other.
    by: [(usize, Vec<Bytes>); 2],
}

impl World {
    /// Collects all running nodes with their key-values, so that nodes can be [introduced](World::introduce) to them.
    /// Returns `None` if fewer than two nodes are running.
    #[must_use]
    #[doc(hidden)]
    pub fn introduction(&self) -> Option<Introduction> {
        let mut running = self.running();
        let (first, second) = (running.next()?, running.next()?);
        Some(Introduction { by: [first, second].map(|speaker| (speaker, self.introductions(speaker))) })
    }

    /// Makes a node know all nodes in the introduction, as if it had been in their cluster for a long time. This
    /// takes no time and causes no traffic. Call it right after adding the node, before anything has happened to it.
    /// It requires [`Dialect::Tidings`](tidings_core::Dialect::Tidings) and the same cluster.
    #[doc(hidden)]
    pub fn introduce(&mut self, index: usize, introduction: &Introduction) {
        let Some((speaker, packets)) = introduction.by.iter().find(|(speaker, _)| *speaker != index) else { return };
        let Some(speaker) = self.node(*speaker).map(|node| node.id().gossip_advertise_addr().clone()) else { return };
        let Some(host) = self.hosts.get_mut(index) else { return };
        let identity = host.identity.clone();
        let Some(node) = host.node_mut() else { return };
        let seeds = node.seeds().to_vec();
        if node.set_seeds(vec![speaker]).is_err() {
            return;
        }
        // Run the first round now instead of within the first interval. In that round the node asks for all members.
        let mut now = Instant::ZERO;
        while let Some(due) = node.poll_timeout().filter(|_| node.stats().rounds == 0) {
            now = due;
            node.handle_timeout(now);
        }
        while let Some(transmit) = node.poll_transmit() {
            if node.handle_connected(now, transmit.exchange) {
                for packet in packets {
                    let _ = node.handle_packet(now, Via::Dialled(transmit.exchange), packet, &identity);
                }
            }
            node.handle_closed(now, transmit.exchange, Outcome::Done);
        }
        // Cannot fail: these seeds were valid before.
        let _ = node.set_seeds(seeds);
        self.drain(index);
    }

    /// Builds the packets that `speaker` would send to a joining node if it knew all running nodes.
    fn introductions(&self, speaker: usize) -> Vec<Bytes> {
        let Some(speaker) = self.node(speaker) else { return Vec::new() };
        let nodes = self.running().filter_map(|index| self.node(index));
        let mut known: Vec<(NodeHash, &Node)> =
            nodes.map(|node| (hash_of(&node.config().cluster_id, node.id()), node)).collect();
        known.sort_unstable_by_key(|(hash, _)| *hash);
        let packed = |message| encode(&Packet { cluster_id: speaker.config().cluster_id.as_str().into(), message });
        let mut packets: Vec<Bytes> = Vec::new();
        for piece in known.chunks(NODES_A_PACKET) {
            packets.push(packed(Message {
                kind: if packets.is_empty() { Kind::Answer } else { Kind::More },
                next: piece.last().map(|(hash, _)| *hash),
                rumours: piece.iter().map(|(_, node)| entry(node)).collect(),
                delta: Delta { node_deltas: piece.iter().filter_map(|(_, node)| key_values(node)).collect() },
                ..from(speaker)
            }));
        }
        packets.push(packed(from(speaker)));
        packets
    }
}

/// Returns an empty message from `node`.
fn from(node: &Node) -> Message {
    Message {
        own: Some(entry(node)),
        ..Message::new(Kind::More, hash_of(&node.config().cluster_id, node.id()), node.run(), 1)
    }
}

fn entry(node: &Node) -> Entry {
    let state = node.node_state(node.id());
    Entry {
        node: Named::Id(node.id().clone()),
        run: node.run(),
        incarnation: 0,
        status: Status::Live { seen_ms: 0 },
        max_version: state.map_or(0, |state| state.max_version()),
        last_gc_version: state.map_or(0, |state| state.last_gc_version()),
    }
}

fn key_values(node: &Node) -> Option<NodeDelta> {
    let state = node.node_state(node.id()).filter(|state| state.max_version() > 0)?;
    let update = |(key, value): (&str, &tidings_core::VersionedValue)| KeyValueUpdate {
        key: key.into(),
        value: value.value.clone(),
        version: value.version,
        status: value.status,
    };
    let mut key_values: Vec<KeyValueUpdate> = state.iter_all().map(update).collect();
    key_values.sort_unstable_by_key(|update| update.version);
    Some(NodeDelta {
        node_id: node.id().clone(),
        from_version_excluded: 0,
        last_gc_version: state.last_gc_version(),
        key_values,
        max_version: Some(state.max_version()),
        sender_complete_version: Some(state.max_version()),
        run: Some(node.run()),
    })
}
