//! A cluster of one membership system in virtual time.

pub(crate) mod chitchat;
pub(crate) mod foca;
mod kinship;
mod tidings;

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use clap::ValueEnum;
use serde::Serialize;
use tidings_core::{Dialect, Instant, NodeId};
use tidings_sim::{Random, Scenario, Traffic};

use crate::links::Deliveries;

/// A cluster of one membership system, its clock and its links. Nodes are named by their index, in the order in which
/// they were started.
pub trait System {
    /// Starts the next node. The first node is the seed of all others.
    ///
    /// # Errors
    /// Fails if the system rejects the settings.
    fn spawn(&mut self) -> anyhow::Result<()>;

    /// Advances virtual time to `until`, processing every event on the way.
    ///
    /// # Errors
    /// Fails if a node fails on its own, rather than through [`System::crash`] or the links.
    fn run_until(&mut self, until: Instant) -> anyhow::Result<()>;

    /// Makes the node's host vanish permanently. Connections to it are not even refused.
    fn crash(&mut self, index: usize);

    /// Returns the membership changes that nodes observed since the last call, in order.
    fn take_events(&mut self) -> Vec<News>;

    /// Returns the sorted indexes of the other nodes that `observer` sees as live.
    fn live(&self, observer: usize) -> Vec<usize>;

    /// Returns whether each node in `running` has the key-values of all of them. Always true for a system without
    /// key-values.
    fn has_all_key_values(&self, running: &[usize]) -> bool;

    /// Returns the traffic sent over the links so far.
    fn traffic(&self) -> Traffic;

    /// Returns the links' delivery statistics, or `None` if the system does not count them.
    fn deliveries(&self) -> Option<Deliveries>;

    /// Returns a hash of the run so far, or `None` if the system is not deterministic.
    fn trace_hash(&self) -> Option<u64>;
}

/// A membership change that one node observed in another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct News {
    /// When the change was observed.
    pub at: Instant,
    /// The index of the node that observed the change.
    pub observer: usize,
    /// The index of the node that joined or died.
    pub subject: usize,
    /// Whether the subject joined or died.
    pub change: Change,
}

/// A change in a node's liveness, as another node observes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The node became live.
    Joined,
    /// The node was declared dead.
    Died,
}

/// The membership systems that can be simulated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// tidings, through `tidings-sim`, in its native dialect, which is the default.
    Tidings,
    /// tidings in aiocluster's dialect.
    TidingsAiocluster,
    /// chitchat 0.13, in its default protocol version, 0.
    Chitchat,
    /// chitchat 0.13 in its protocol version 1, which compresses digests.
    ChitchatV1,
    /// foca 2.0, which is SWIM: members only, no key-values.
    Foca,
    /// kinship 0.5, which is SWIM with Lifeguard: members only, no key-values.
    Kinship,
}

impl Kind {
    /// Returns the wire dialect, or `None` if the system has only one.
    #[must_use]
    pub fn dialect(self) -> Option<Dialect> {
        match self {
            Kind::Tidings => Some(Dialect::Tidings),
            Kind::TidingsAiocluster => Some(Dialect::Aiocluster),
            Kind::Chitchat | Kind::ChitchatV1 | Kind::Foca | Kind::Kinship => None,
        }
    }

    /// Creates an empty cluster of this system. `random` drives the links and, if the system allows it, the nodes.
    ///
    /// # Errors
    /// Fails if the system cannot be set up.
    pub fn build(self, scenario: &Scenario, random: Random) -> anyhow::Result<Box<dyn System>> {
        let mut scenario = scenario.clone();
        if let Some(dialect) = self.dialect() {
            scenario = scenario.speaking(dialect);
        }
        Ok(match self {
            Kind::Tidings | Kind::TidingsAiocluster => Box::new(tidings::Tidings::new(scenario, random)),
            Kind::Chitchat => Box::new(chitchat::Cluster::new(scenario, random, ::chitchat::ProtocolVersion::V0)?),
            Kind::ChitchatV1 => Box::new(chitchat::Cluster::new(scenario, random, ::chitchat::ProtocolVersion::V1)?),
            Kind::Foca => Box::new(foca::Cluster::new(scenario, random)?),
            Kind::Kinship => Box::new(kinship::Cluster::new(&scenario, random)),
        })
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Kind::Tidings => "tidings",
            Kind::TidingsAiocluster => "tidings-aiocluster",
            Kind::Chitchat => "chitchat",
            Kind::ChitchatV1 => "chitchat-v1",
            Kind::Foca => "foca",
            Kind::Kinship => "kinship",
        })
    }
}

/// The base of every node's generation: nanoseconds since 1970, so that it has a realistic size on the wire.
const GENERATION: u64 = 1_750_000_000_000_000_000;

/// The address of node 0: 10.0.0.1.
const FIRST_IP: u32 = 0x0a00_0001;

/// Returns a node's address, the same as `tidings_sim::address` gives.
pub(crate) fn socket_address(index: usize) -> SocketAddr {
    // Scenarios have at most 100,000 nodes.
    let offset = u32::try_from(index).unwrap_or(u32::MAX - FIRST_IP);
    SocketAddr::new(IpAddr::V4(Ipv4Addr::from(FIRST_IP + offset)), 7000)
}

/// Returns the index of the node at `address`.
pub(crate) fn index_of(address: SocketAddr) -> Option<usize> {
    let IpAddr::V4(ip) = address.ip() else { return None };
    usize::try_from(u32::from(ip).checked_sub(FIRST_IP)?).ok()
}

/// Parses a tidings node's index from its name.
pub(crate) fn index_of_id(id: &NodeId) -> Option<usize> {
    id.name().strip_prefix("node")?.parse().ok()
}

/// Generates values as `tidings-sim` does: all distinct, and all of the same length.
#[derive(Debug, Default)]
pub(crate) struct Values {
    writes: u64,
}

impl Values {
    /// Returns a node's initial key-values.
    pub(crate) fn key_values(&mut self, keys: usize, value_bytes: usize) -> Vec<(String, String)> {
        (0..keys).map(|key| (format!("key{key}"), self.next(value_bytes))).collect()
    }

    fn next(&mut self, len: usize) -> String {
        self.writes += 1;
        let number = format!("{}:", self.writes);
        let padding = len.saturating_sub(number.len());
        number + &"v".repeat(padding)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_match_the_simulator_and_map_back_to_indices() {
        for index in [0, 1, 254, 255, 300, 99_999] {
            let address = tidings_sim::address(index);
            assert_eq!(socket_address(index).to_string(), format!("{}:{}", address.host(), address.port()));
            assert_eq!(index_of(socket_address(index)), Some(index));
        }
        assert_eq!(index_of(([9, 0, 0, 1], 1).into()), None);
    }
}
