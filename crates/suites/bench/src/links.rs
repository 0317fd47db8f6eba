//! The simulator's links for systems that send datagrams.

use std::time::Duration;

use tidings_core::Instant;
use tidings_sim::{Delivery, LinkConfig, Network, Random, Traffic};

/// The simulator's links, with traffic counters.
#[derive(Debug)]
pub struct Links {
    network: Network,
    traffic: Traffic,
    deliveries: Deliveries,
}

/// Delivery statistics for the datagrams sent so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deliveries {
    /// The number of datagrams sent.
    pub sent: u64,
    /// The number of datagrams lost.
    pub lost: u64,
    /// The number of datagrams that running nodes received, including duplicates.
    pub arrived: u64,
    /// The shortest transit time of a datagram.
    pub shortest: Option<Duration>,
    /// The longest transit time of a datagram.
    pub longest: Option<Duration>,
}

impl Links {
    /// Creates links that behave as `config` specifies.
    #[must_use]
    pub fn new(config: LinkConfig, random: Random) -> Links {
        Links { network: Network::new(config, random), traffic: Traffic::default(), deliveries: Deliveries::default() }
    }

    /// Sends a datagram and returns its arrival times: none if it is lost, two if it is duplicated.
    pub fn send(&mut self, now: Instant, from: usize, to: usize, bytes: usize) -> [Option<Instant>; 2] {
        self.traffic.packets += 1;
        self.traffic.bytes += bytes as u64;
        self.traffic.max_packet_bytes = self.traffic.max_packet_bytes.max(bytes as u64);
        self.deliveries.sent += 1;
        match self.network.carry(now, from, to, bytes) {
            Delivery::Lost => {
                self.deliveries.lost += 1;
                [None, None]
            }
            Delivery::Arrives { at, again } => [Some(at), again],
        }
    }

    /// Draws the latency of a small packet that is never lost, such as one that opens or closes a TCP connection.
    pub fn latency(&mut self) -> Duration {
        self.network.latency()
    }

    /// Records the arrival of a datagram that was sent at `sent`.
    pub fn arrived(&mut self, sent: Instant, now: Instant) {
        let took = now.saturating_duration_since(sent);
        let Deliveries { arrived, shortest, longest, .. } = &mut self.deliveries;
        *arrived += 1;
        *shortest = Some(shortest.map_or(took, |shortest| shortest.min(took)));
        *longest = Some(longest.map_or(took, |longest| longest.max(took)));
    }

    /// Returns the traffic sent over the links so far.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        self.traffic
    }

    /// Returns the delivery statistics so far.
    #[must_use]
    pub fn deliveries(&self) -> Deliveries {
        self.deliveries
    }
}
