//! The results of a run.

use serde::Serialize;
use tidings_core::Dialect;

use crate::check::Rule;
use crate::measure::staleness::Staleness;
use crate::measure::usage::HostReport;
use crate::measure::{Percentiles, Sample};

/// The results of a run. Serialises to one JSON object.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The scenario's name.
    pub name: String,
    /// The scenario's seed.
    pub seed: u64,
    /// The nodes' dialect.
    pub dialect: Dialect,
    /// The number of nodes.
    pub nodes: usize,
    /// The duration in virtual seconds, including the time to heal.
    pub virtual_s: f64,
    /// The number of rounds until every running node considered exactly the running nodes live and had all their
    /// key-values, without those written later. `null` if that never happened.
    pub rounds_to_converge: Option<f64>,
    /// The number of rounds between the end of all faults and the agreement of all nodes. `null` if healing was not
    /// requested or the nodes never agreed.
    pub rounds_to_heal: Option<f64>,
    /// The time from the end of the last partition or pause until every running node lists exactly the running nodes as
    /// live, for good. `null` if a list is still wrong at the end, if there was no such repair, or if a process started
    /// or ended after it.
    pub right_after_repair_s: Option<f64>,
    /// The time between the end of a process and each other node's report of its death.
    pub detection_s: Percentiles,
    /// How often a running node declared a running node dead.
    pub false_positives: u64,
    /// The false positives in which no fault affected the node declared dead.
    pub false_positives_about_healthy: u64,
    /// The false positives in which no fault affected either node.
    pub false_positives_among_healthy: u64,
    /// The average number of bytes that a node sent in packets per virtual second.
    pub bytes_per_node_per_s: f64,
    /// The average number of packets that a node sent per virtual second.
    pub messages_per_node_per_s: f64,
    /// The average number of bytes that a node sent per second in the 20 s before the first fault, or in the last 20
    /// s if there was none.
    pub quiet_bytes_per_node_per_s: f64,
    /// The peak of the average bytes per node and second, from 20 s before the first fault on, or in the last 20 s.
    pub peak_bytes_per_node_per_s: f64,
    /// The maximum number of bytes that one node sent per second, from 20 s before the first fault on, or in the last
    /// 20 s.
    pub busiest_node_bytes_per_s: f64,
    /// How often a running node suspected another while no fault affected either.
    pub suspected_among_healthy: u64,
    /// The maximum number of running nodes that were suspected at the same time, by any node.
    pub most_suspects: usize,
    /// The number of nodes that reported being cut off.
    pub isolated: usize,
    /// The time that a change of a key took to reach each of the other nodes. Initial keys are not included.
    pub key_propagation_s: Percentiles,
    /// How often a node that had ended became live again on some node.
    pub revived: u64,
    /// How often a running node that had been declared dead became live again on that node.
    pub flaps: u64,
    /// The size of the largest packet in bytes.
    pub max_packet_bytes: u64,
    /// The statistics of each [day](crate::Scenario::day). Empty if the scenario sets no day.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub days: Vec<Day>,
    /// The measurements of realistic [hosts](crate::Hosts). Absent if the hosts were ideal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hosts: Option<HostReport>,
    /// The violated rules. A run ends with the first violation.
    pub violations: Vec<String>,
    /// The rule that was violated.
    pub violated: Option<Rule>,
    /// A hash of everything that happened, in hexadecimal digits.
    pub trace_hash: String,
    /// The simulated node hours per second of this thread's CPU time.
    pub node_hours_per_cpu_s: f64,
    /// The total running time of all nodes in virtual hours.
    #[serde(skip)]
    pub node_hours: f64,
    /// The recording of one node, if [requested](crate::RunOptions::record) and the node was started.
    #[serde(skip)]
    pub recording: Option<Vec<u8>>,
    /// The state of the cluster over time.
    #[serde(skip)]
    pub samples: Vec<Sample>,
    /// How far the copies of key-values lag over time. Empty if nobody writes.
    #[serde(skip)]
    pub staleness: Vec<Staleness>,
}

/// The statistics of one day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Day {
    /// The number of the day, from 1.
    pub day: u32,
    /// The number of processes started.
    pub starts: u64,
    /// The number of nodes running at the end of the day.
    pub running: usize,
    /// The largest number of nodes, in any state, known to one of the running nodes at the end of the day.
    pub most_known: usize,
    /// The average number of bytes that a node sent per second.
    pub bytes_per_node_per_s: f64,
    /// The number of events that the nodes emitted, including key changes.
    pub events: u64,
}
