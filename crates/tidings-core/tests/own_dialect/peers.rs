//! A node in the middle, and peers that the test speaks for.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use tidings_core::internal::{Carriers, Delta, KeyValueUpdate, NodeDelta, NodeIo, Via};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, NodeHash, Packet, Status, decode, encode, hash_of};
use tidings_core::{
    Address, Config, DecodeLimits, Dialect, EventKind, Instant, Node, NodeId, Outcome, PeerIdentity, Run, ValueStatus,
    invariants,
};

use crate::generated::{TidingsPacketPb, VersionsPb};

pub(crate) const CLUSTER: &str = "default-cluster";
pub(crate) const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

pub(crate) fn id(name: &str, generation: u64) -> NodeId {
    NodeId::new(name, generation, Address::new(name, 7000))
}

/// What a node is said to be.
pub(crate) fn entry(id: &NodeId, run: Run, incarnation: u64, status: Status) -> Entry {
    Entry { node: Named::Id(id.clone()), run, incarnation, status, max_version: 0, last_gc_version: 0 }
}

pub(crate) const LIVE: Status = Status::Live { seen_ms: 0 };

/// Silent for so long that whoever hears it for the first time and believes it declares the node dead in two seconds.
pub(crate) const SUSPECT: Status = Status::Suspect { silent_ms: 10_000, failed_ms: 0 };

/// A process that the test speaks for.
pub(crate) struct Peer {
    pub(crate) id: NodeId,
    pub(crate) run: Run,
    pub(crate) counter: u64,
    /// What it says in its next message.
    pub(crate) says: Vec<Entry>,
    /// What it says of itself where it compares tables, instead of introducing itself.
    pub(crate) shows: Option<Entry>,
    /// The nodes that it asks for in its next message.
    pub(crate) wants: Vec<NodeHash>,
    /// What it was told.
    pub(crate) heard: Vec<Message>,
    /// What its table is, by the sums in its answers.
    pub(crate) sums: Vec<u32>,
    /// It answers nobody.
    pub(crate) is_silent: bool,
    /// It has left, and says so in its answers.
    pub(crate) farewell: Option<NodeDelta>,
    /// Encoded fields that follow the message in each of its answers.
    pub(crate) appendix: Vec<u8>,
}

impl Peer {
    pub(crate) fn new(id: NodeId, run: u32) -> Peer {
        let run = Run::new(run).expect("the number of a run");
        Peer {
            id,
            run,
            counter: 0,
            says: Vec::new(),
            shows: None,
            wants: Vec::new(),
            heard: Vec::new(),
            sums: Vec::new(),
            is_silent: false,
            farewell: None,
            appendix: Vec::new(),
        }
    }

    /// What it says, or what others say of it, when it leaves.
    pub(crate) fn farewell(&self) -> NodeDelta {
        let left =
            KeyValueUpdate { key: "tidings.left".into(), value: "1".into(), version: 1, status: ValueStatus::Set };
        NodeDelta {
            node_id: self.id.clone(),
            from_version_excluded: 0,
            last_gc_version: 0,
            key_values: vec![left],
            max_version: Some(1),
            sender_complete_version: Some(1),
            run: Some(self.run),
        }
    }

    pub(crate) fn hash(&self) -> NodeHash {
        hash_of(CLUSTER, &self.id)
    }

    pub(crate) fn message(&mut self, kind: Kind) -> Message {
        self.counter += 1;
        Message {
            void_after_ms: if kind == Kind::Open { 50 } else { 0 },
            own: self.shows.is_none().then(|| entry(&self.id, self.run, 0, LIVE)),
            rumours: self.shows.iter().cloned().chain(std::mem::take(&mut self.says)).collect(),
            wants: std::mem::take(&mut self.wants),
            sums: if kind == Kind::Answer { self.sums.clone() } else { Vec::new() },
            delta: Delta { node_deltas: self.farewell.iter().filter(|_| kind == Kind::Answer).cloned().collect() },
            ..Message::new(kind, self.hash(), self.run, self.counter)
        }
    }

    /// What it was told of a node since it was last asked.
    pub(crate) fn was_told_of(&mut self, id: &NodeId) -> Vec<Entry> {
        let is_meant = |entry: &Entry| match &entry.node {
            Named::Id(named) => named == id,
            Named::Hash(hash) => *hash == hash_of(CLUSTER, id),
        };
        self.heard
            .drain(..)
            .flat_map(|message| message.own.into_iter().chain(message.rumours))
            .filter(is_meant)
            .collect()
    }
}

/// Peers in the order of hashes, beginning with the node's next member.
pub(crate) fn in_ring_order(peers: u32) -> Vec<Peer> {
    let own = hash_of(CLUSTER, &id("node", 1));
    let mut peers: Vec<Peer> = (1..=peers).map(|n| Peer::new(id(&format!("peer{n}"), 1), n)).collect();
    peers.sort_by_key(|peer| (peer.hash() < own, peer.hash()));
    peers
}

pub(crate) struct World {
    pub(crate) node: Node,
    pub(crate) now: Instant,
    pub(crate) peers: Vec<Peer>,
    /// The first packet of each exchange that the node has opened.
    pub(crate) opened: Vec<Bytes>,
}

pub(crate) fn packed(message: Message) -> Vec<u8> {
    encode(&Packet { cluster_id: CLUSTER.into(), message }).to_vec()
}

pub(crate) fn read(packet: &[u8]) -> Message {
    decode(packet, &DecodeLimits::default()).expect("a packet of this dialect").packet.message
}

pub(crate) fn asks_for_piece(packet: &[u8]) -> bool {
    let packet = TidingsPacketPb::decode(packet).expect("a packet of this dialect");
    packet.versions.is_some_and(|versions| versions.pull_bytes.is_some())
}

pub(crate) fn value_bytes(message: &Message) -> usize {
    message.delta.node_deltas.iter().flat_map(|delta| &delta.key_values).map(|update| update.value.len()).sum()
}

impl World {
    /// A node that has these peers, all of them live.
    pub(crate) fn new(peers: Vec<Peer>) -> World {
        World::with(peers, |_| ())
    }

    pub(crate) fn with(peers: Vec<Peer>, change: impl Fn(&mut Config)) -> World {
        let mut config = Config::new(id("node", 1));
        config.dialect = Some(Dialect::Tidings);
        config.seeds = peers.iter().map(|peer| peer.id.gossip_advertise_addr().clone()).collect();
        // `pass` polls the node at a fixed rate.
        config.detect_lateness = false;
        change(&mut config);
        let now = Instant::from_secs(1_000);
        let node = Node::new(config, Carriers::PLAIN_TCP, now, [1; 32]).expect("a valid config");
        let mut world = World { node, now, peers, opened: Vec::new() };
        (0..world.peers.len()).for_each(|peer| drop(world.call(peer)));
        world.pass(Duration::from_secs(20));
        assert_eq!(world.node.live_nodes().len(), 1 + world.peers.len());
        world.peers.iter_mut().for_each(|peer| peer.heard.clear());
        while world.node.poll_event().is_some() {}
        world
    }

    pub(crate) fn give(&mut self, via: Via, message: Message) -> Option<Message> {
        self.give_packet(via, &packed(message))
    }

    fn give_packet(&mut self, via: Via, packet: &[u8]) -> Option<Message> {
        let reply = self.node.handle_packet(self.now, via, packet, &PeerIdentity::default());
        assert_eq!(reply.rejected, None);
        reply.packet.map(|packet| read(&packet))
    }

    /// A peer opens an exchange, says what it has to say, and gets the answer.
    pub(crate) fn call(&mut self, peer: usize) -> Message {
        let message = self.peers[peer].message(Kind::Open);
        self.exchange(message)
    }

    /// The first peer says that the second has written more than this node has. Gives this node's fingerprint.
    pub(crate) fn hear_of_more(&mut self) -> u64 {
        let (owner, run) = (self.peers[1].id.clone(), self.peers[1].run);
        self.peers[0].says = vec![Entry { max_version: 3, ..entry(&owner, run, 0, LIVE) }];
        self.call(0).fingerprint
    }

    /// What is said of a node to a peer that asks.
    pub(crate) fn ask(&mut self, peer: usize, about: &NodeId) -> Vec<Entry> {
        let opening = Message { ask: Some(hash_of(CLUSTER, about)), ..self.peers[peer].message(Kind::Open) };
        self.peers[peer].heard = vec![self.exchange(opening)];
        self.peers[peer].was_told_of(about)
    }

    pub(crate) fn exchange(&mut self, opening: Message) -> Message {
        let exchange = self.node.accept(self.now, LOCALHOST).expect("there is room for an exchange");
        let answer = self.give(Via::Accepted(exchange), opening).expect("an answer");
        self.node.handle_closed(self.now, exchange, Outcome::Done);
        answer
    }

    /// `reader` asks from this host for a piece of the node's own key-values. Gives the answer.
    pub(crate) fn pull(&mut self, reader: &mut Peer, host: u8) -> Message {
        let versions = Some(VersionsPb { pull_bytes: Some(64 << 10), ..VersionsPb::default() });
        reader.wants = vec![hash_of(CLUSTER, self.node.id())];
        let mut opening = packed(reader.message(Kind::Open));
        opening.extend(TidingsPacketPb { versions, ..TidingsPacketPb::default() }.encode_to_vec());
        let from = IpAddr::V4(Ipv4Addr::new(10, 0, 0, host));
        let exchange = self.node.accept(self.now, from).expect("there is room for an exchange");
        let answer = self.give_packet(Via::Accepted(exchange), &opening).expect("an answer");
        self.node.handle_closed(self.now, exchange, Outcome::Done);
        answer
    }

    /// Time passes. Each peer answers whenever it is dialled, unless it is silent.
    pub(crate) fn pass(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            // A process that hears nothing for long may have been stopped, and believes ages less.
            self.now = end.min(self.now + Duration::from_millis(50));
            let is_due = self.node.poll_timeout().is_some_and(|due| due <= self.now);
            let opened = self.node.stats().exchanges_opened;
            self.node.handle_timeout(self.now);
            // Its callers have one timer, and would be late.
            assert!(is_due || self.node.stats().exchanges_opened == opened, "what was due then was not told of");
            while let Some(transmit) = self.node.poll_transmit() {
                self.opened.push(transmit.packet.clone());
                let peer = self.peers.iter_mut().find(|peer| *peer.id.gossip_advertise_addr() == transmit.to);
                let answering = peer.and_then(|peer| {
                    peer.heard.push(read(&transmit.packet));
                    (!peer.is_silent).then_some(peer)
                });
                let Some(peer) = answering else {
                    self.node.handle_closed(self.now, transmit.exchange, Outcome::Failed);
                    continue;
                };
                let mut answer = packed(peer.message(Kind::Answer));
                answer.extend(&peer.appendix);
                let more = self.give_packet(Via::Dialled(transmit.exchange), &answer);
                let peer = self.peers.iter_mut().find(|peer| *peer.id.gossip_advertise_addr() == transmit.to);
                peer.into_iter().for_each(|peer| peer.heard.extend(more.clone()));
                self.node.handle_closed(self.now, transmit.exchange, Outcome::Done);
            }
        }
        invariants::check(&self.node).expect("it holds at any time");
    }

    pub(crate) fn events(&mut self) -> Vec<EventKind> {
        std::iter::from_fn(|| self.node.poll_event()).map(|event| event.kind).collect()
    }
}
