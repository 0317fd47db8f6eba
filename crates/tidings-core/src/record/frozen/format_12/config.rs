//! The settings in a checkpoint of format 12. They are read from postcard, and written as the JSON of a summary.

use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize, Serializer};

use super::super::id::{Address, NodeId};

#[derive(Deserialize, Serialize)]
pub(super) struct Config<'a> {
    pub(super) node_id: NodeId<'a>,
    pub(super) cluster_id: &'a str,
    gossip_interval: Seconds,
    gossip_count: u64,
    seeds: Vec<Address<'a>>,
    dial_allowed: Vec<DialRule>,
    marked_for_deletion_grace_period: Seconds,
    max_payload_size: u64,
    max_concurrent_gossip: u64,
    exchange_timeouts: ExchangeTimeouts,
    strict_node_names: bool,
    failure_detector: FailureDetector,
    dialect: Option<Dialect>,
    detection: Detection,
    limits: Limits,
}

#[derive(Deserialize)]
struct DialRule {
    network: IpAddr,
    prefix_len: u8,
    ports: (u16, u16),
}

#[derive(Deserialize)]
struct Seconds(Duration);

#[derive(Deserialize, Serialize)]
struct ExchangeTimeouts {
    connect: Seconds,
    packet: Seconds,
    total: Seconds,
}

#[derive(Deserialize, Serialize)]
struct FailureDetector {
    phi_threshold: f64,
    sampling_window_size: u32,
    max_interval: Option<Seconds>,
    initial_interval: Option<Seconds>,
    prior_weight: f64,
    local_health_weight: f64,
    dead_node_grace_period: Seconds,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
enum Dialect {
    Aiocluster,
    Tidings,
}

#[derive(Deserialize, Serialize)]
struct Detection {
    suspicion_time: Seconds,
    threshold: f64,
    probe_budget: u32,
    probe_timeout: Seconds,
}

#[derive(Deserialize, Serialize)]
struct Limits {
    decode: DecodeLimits,
    max_nodes: u64,
    max_forgotten_nodes: u64,
    max_keys_per_node: u64,
    max_state_bytes_per_node: u64,
    max_state_bytes: u64,
    max_accepted_exchanges: u64,
    max_accepted_exchanges_per_ip: u64,
    max_queued_events: u64,
    max_queued_event_bytes: u64,
    max_queued_message_bytes: u64,
}

#[derive(Deserialize, Serialize)]
struct DecodeLimits {
    max_packet_bytes: u64,
    max_name_bytes: u64,
    max_key_bytes: u64,
    max_value_bytes: u64,
    max_digest_entries: u64,
    max_node_deltas: u64,
    max_key_values: u64,
}

impl fmt::Display for DialRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DialRule { network, prefix_len, ports: (first, last) } = *self;
        if (first, last) == (0, u16::MAX) {
            return write!(f, "{network}/{prefix_len}");
        }
        match network {
            IpAddr::V4(_) => write!(f, "{network}/{prefix_len}:{first}")?,
            IpAddr::V6(_) => write!(f, "[{network}/{prefix_len}]:{first}")?,
        }
        if first == last { Ok(()) } else { write!(f, "-{last}") }
    }
}

impl Serialize for DialRule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Serialize for Seconds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(self.0.as_secs_f64())
    }
}
