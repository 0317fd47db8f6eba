//! Connects core nodes by direct function calls, and measures the allocations of each input.

use std::collections::VecDeque;
use std::iter::from_fn;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use allocation_counter::measure;
use tidings_core::{
    Address, Config, Datagram, Dialect, Instant, Node, NodeId, Outcome, PeerIdentity, Recipient, Transmit, Via,
};

const FIRST_PORT: u16 = 7_000;

/// The bytes that one input received, sent and allocated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cost {
    /// 0 if the input was a timeout.
    pub(crate) received: usize,
    pub(crate) sent: usize,
    /// The sum of all allocations, including those that were freed again.
    pub(crate) allocated: usize,
}

pub(crate) struct Net {
    pub(crate) now: Instant,
    pub(crate) nodes: Vec<Node>,
    datagrams: VecDeque<(usize, Datagram)>,
    transmits: VecDeque<(usize, Transmit)>,
    costs: Vec<Cost>,
}

impl Net {
    /// Creates `count` nodes that do not know each other yet.
    pub(crate) fn new(count: usize, dialect: Dialect) -> Net {
        let node = |index: usize| {
            let mut config = Config::new(NodeId::new(format!("node-{index}"), 1, socket(index).into()));
            config.dialect = Some(dialect);
            config.seeds = vec![socket(0).into()];
            let mut seed = [0; 32];
            seed[..2].copy_from_slice(&socket(index).port().to_le_bytes());
            let mut node = Node::new(config, Instant::ZERO, seed).expect("a valid config");
            node.set_max_datagram_bytes(Instant::ZERO, 1_200);
            node
        };
        let nodes = (0..count).map(node).collect();
        Net { now: Instant::ZERO, nodes, datagrams: VecDeque::new(), transmits: VecDeque::new(), costs: Vec::new() }
    }

    /// Disables datagrams, so that all further exchanges use connections.
    pub(crate) fn stop_datagrams(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.set_max_datagram_bytes(self.now, 0));
    }

    /// Lets time pass, and returns the cost of every timeout and packet.
    pub(crate) fn run(&mut self, seconds: u64) -> Vec<Cost> {
        let end = self.now + Duration::from_secs(seconds);
        for index in 0..self.nodes.len() {
            self.drain(index);
        }
        loop {
            self.carry();
            let due = self.nodes.iter().enumerate().filter_map(|(index, node)| Some((node.poll_timeout()?, index)));
            let Some((deadline, index)) = due.min().filter(|(deadline, _)| *deadline <= end) else { break };
            self.now = self.now.max(deadline);
            self.count(index, 0, |node, now| {
                node.handle_timeout(now);
                0
            });
        }
        self.now = end;
        std::mem::take(&mut self.costs)
    }

    /// Runs one input at a node and records its cost. `input` returns the length of the node's reply.
    fn count(&mut self, index: usize, received: usize, input: impl FnOnce(&mut Node, Instant) -> usize) {
        let mut reply = 0;
        let counted = measure(|| reply = input(&mut self.nodes[index], self.now));
        let sent = reply + self.drain(index);
        self.costs.push(Cost { received, sent, allocated: counted.bytes_total.try_into().expect("it fits") });
    }

    /// Queues a node's pending packets and datagrams, and returns their total size.
    fn drain(&mut self, index: usize) -> usize {
        let (node, mut sent) = (&mut self.nodes[index], 0);
        for datagram in from_fn(|| node.poll_datagram()) {
            sent += datagram.payload.len();
            self.datagrams.push_back((index, datagram));
        }
        for transmit in from_fn(|| node.poll_transmit()) {
            sent += transmit.packet.len();
            self.transmits.push_back((index, transmit));
        }
        while node.poll_event().is_some() || node.poll_carried().is_some() || node.poll_abort().is_some() {}
        sent
    }

    fn carry(&mut self) {
        loop {
            if let Some((from, Datagram { to, payload, .. })) = self.datagrams.pop_front() {
                let to = match to {
                    Recipient::Node(address) => address,
                    Recipient::Source(source) => source.into(),
                };
                self.count(index_of(&to), payload.len(), |node, now| {
                    assert_eq!(node.handle_datagram(now, socket(from), &payload), None);
                    0
                });
            } else if let Some((from, transmit)) = self.transmits.pop_front() {
                self.connect(from, transmit);
            } else {
                return;
            }
        }
    }

    fn connect(&mut self, dialler: usize, Transmit { exchange, to, packet, .. }: Transmit) {
        let acceptor = index_of(&to);
        let accepted = self.nodes[acceptor].accept(self.now, socket(dialler).ip()).expect("a free place");
        let sides = [(acceptor, Via::Accepted(accepted)), (dialler, Via::Dialled(exchange))];
        let mut next = self.nodes[dialler].handle_connected(self.now, exchange).then_some(packet);
        for (index, via) in sides.into_iter().cycle() {
            let Some(packet) = next.take() else { break };
            self.count(index, packet.len(), |node, now| {
                next = node.handle_packet(now, via, &packet, &PeerIdentity::Plaintext).packet;
                next.as_ref().map_or(0, |reply| reply.len())
            });
        }
        for (index, via) in sides {
            self.nodes[index].handle_closed(self.now, via.exchange(), Outcome::Done);
            self.drain(index);
        }
    }
}

fn socket(index: usize) -> SocketAddr {
    let index = u16::try_from(index).expect("few nodes");
    let [high, low] = (index + 1).to_be_bytes();
    (Ipv4Addr::new(10, 0, high, low), FIRST_PORT + index).into()
}

fn index_of(address: &Address) -> usize {
    (address.port() - FIRST_PORT).into()
}
