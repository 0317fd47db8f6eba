//! Measures the allocations of each input of the nodes on a network.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use allocation_counter::measure;
use tidings_core::internal::{Carriers, NodeIo, Reply, Via};
use tidings_core::{Config, Dialect, Instant, Node, NodeId, PeerIdentity, Rejected};

use crate::net::{self, Rules};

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

pub(crate) type Net = net::Net<Meter>;

#[derive(Default)]
pub(crate) struct Meter {
    /// The cost of the last input, until its outputs are collected.
    open: Option<Cost>,
    costs: Vec<Cost>,
}

impl Meter {
    /// Runs one input, and opens its cost. `reply_len` returns the length of the packet in the result.
    fn count<T>(&mut self, received: usize, input: impl FnOnce() -> T, reply_len: fn(&T) -> usize) -> T {
        let mut result = None;
        let allocated = measure(|| result = Some(input())).bytes_total.try_into().expect("it fits");
        let result = result.expect("the input has run");
        self.open = Some(Cost { received, sent: reply_len(&result), allocated });
        result
    }
}

impl Rules for Meter {
    fn collected(&mut self, bytes: usize) {
        self.costs.extend(self.open.take().map(|cost| Cost { sent: cost.sent + bytes, ..cost }));
    }

    fn handle_timeout(&mut self, node: &mut Node, now: Instant) {
        while node.poll_carried().is_some() {}
        self.count(0, || node.handle_timeout(now), |()| 0);
    }

    fn handle_packet(&mut self, node: &mut Node, now: Instant, via: Via, packet: &[u8]) -> Reply {
        let input = || node.handle_packet(now, via, packet, &PeerIdentity::Plaintext);
        self.count(packet.len(), input, |reply| reply.packet.as_ref().map_or(0, |packet| packet.len()))
    }

    fn handle_datagram(
        &mut self,
        node: &mut Node,
        now: Instant,
        from: SocketAddr,
        datagram: &[u8],
    ) -> Option<Rejected> {
        while node.poll_carried().is_some() {}
        self.count(datagram.len(), || node.handle_datagram(now, from, datagram), |_| 0)
    }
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
            let carriers = Carriers { max_datagram_bytes: 1_200, ..Carriers::PLAIN_TCP };
            Node::new(config, carriers, Instant::ZERO, seed).expect("a valid config")
        };
        Net::of(Meter::default(), (0..count).map(node))
    }

    /// Disables datagrams, so that all further exchanges use connections.
    pub(crate) fn stop_datagrams(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.set_max_datagram_bytes(self.now, 0));
    }

    /// Lets time pass, and returns the cost of every timeout and packet.
    pub(crate) fn run(&mut self, seconds: u64) -> Vec<Cost> {
        self.run_for(Duration::from_secs(seconds));
        self.events.iter_mut().for_each(Vec::clear);
        std::mem::take(&mut self.rules.costs)
    }
}

fn socket(index: usize) -> SocketAddr {
    let index = u16::try_from(index).expect("few nodes");
    let [high, low] = (index + 1).to_be_bytes();
    (Ipv4Addr::new(10, 0, high, low), FIRST_PORT + index).into()
}
