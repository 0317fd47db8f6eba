//! The result of a simulated run.

use serde::Serialize;
use tidings_core::Dialect;
use tidings_sim::{Percentiles, Sample};

use crate::links::Deliveries;
use crate::system::Kind;

/// The result of a simulated run. Its JSON has the fields of [`tidings_sim::Report`] plus `system`; a field that the
/// system lacks or that is not measured here is `null`.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Outcome {
    /// The membership system that the cluster runs.
    pub system: Kind,
    /// The scenario's name.
    pub name: String,
    /// The scenario's random seed.
    pub seed: u64,
    /// The wire dialect, or `null` if the system has only one.
    pub dialect: Option<Dialect>,
    /// The number of nodes.
    pub nodes: usize,
    /// The length of the run, in virtual seconds.
    pub virtual_s: f64,
    /// The rounds from the start until every running node saw exactly the running nodes as live and had all their
    /// key-values (foca and kinship have none), or `null` if that never happened.
    pub rounds_to_converge: Option<f64>,
    /// Always `null`, since no fault is healed here.
    pub rounds_to_heal: Option<f64>,
    /// How long after a host vanished each of the others declared it dead.
    pub detection_s: Percentiles,
    /// How often a running node declared a running node dead.
    pub false_positives: u64,
    /// Equal to `false_positives`, since every running node is healthy here.
    pub false_positives_about_healthy: u64,
    /// Equal to `false_positives`, since every running node is healthy here.
    pub false_positives_among_healthy: u64,
    /// The mean packet bytes that a node sent per virtual second.
    pub bytes_per_node_per_s: f64,
    /// The mean number of packets that a node sent per virtual second.
    pub messages_per_node_per_s: f64,
    /// The bytes that a node sent per second in the 20 s before the first fault, or in the last 20 s if there was none.
    pub quiet_bytes_per_node_per_s: f64,
    /// The highest mean of bytes per node in any one second from the quiet period on.
    pub peak_bytes_per_node_per_s: f64,
    /// Always empty, since no key changes here.
    pub key_propagation_s: Percentiles,
    /// How often an observer saw a crashed node become live again.
    pub revived: u64,
    /// How often an observer saw a running node become live again after declaring it dead.
    pub flaps: u64,
    /// The size of the largest packet, in bytes.
    pub max_packet_bytes: u64,
    /// Always `null`: only `tidings-sim run` checks invariants.
    pub violations: Option<Vec<String>>,
    /// Always `null`: only `tidings-sim run` checks invariants.
    pub violated: Option<String>,
    /// A hexadecimal hash of the whole run, or `null` if the system is not deterministic.
    pub trace_hash: Option<String>,
    /// Simulated node-hours per second of this thread's CPU time, including the links but not the measuring.
    pub node_hours_per_cpu_s: f64,
    /// The configured packet loss, for tables.
    #[serde(skip)]
    pub loss: f64,
    /// The links' delivery statistics, if the system counts them.
    #[serde(skip)]
    pub deliveries: Option<Deliveries>,
    /// Samples of the cluster's state, one per gossip interval.
    #[serde(skip)]
    pub samples: Vec<Sample>,
}

impl Outcome {
    /// Returns a node's CPU time per virtual second, in microseconds.
    #[must_use]
    pub fn cpu_us_per_node_per_s(&self) -> f64 {
        1e6 / (self.node_hours_per_cpu_s * 3600.0)
    }
}
