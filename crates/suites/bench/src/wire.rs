//! Benchmarks with real processes and real sockets: one process per node, in a network namespace with no route out.
//!
//! Each cluster has its own namespace, so only its nodes count on that loopback interface, and no connection of an
//! earlier cluster lingers. The loopback interface counts IP, UDP and TCP headers, but no Ethernet headers. Nodes have
//! the same addresses as simulated ones.
//!
//! The command re-executes itself for each cluster ([`Plan::run`]), and that process does so for each node
//! ([`Member::run`]). Each process dies with its parent, however the parent ends.
//!
//! [`quota`], [`costs`], [`writes`] and [`freshness`] run many such clusters side by side, on one timetable. [`fleet`]
//! runs one whose members come and go.

mod cluster;
pub mod costs;
mod counters;
pub mod fleet;
pub mod freshness;
mod groups;
mod member;
mod namespace;
mod parent;
pub mod quota;
mod report;
mod trial;
pub mod writes;

use std::fmt::{self, Write as _};
use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

pub use groups::{JANITOR, clean_up};
pub use member::{MEMBER, Member};
pub use namespace::{CLUSTER, Inside, check_machine};

/// A system and its configuration. Unless stated otherwise, each uses its own LAN defaults, which run one round per
/// second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub enum Setup {
    /// tidings on tokio
    Tidings,
    /// tidings with a key that encrypts its traffic
    TidingsKey,
    /// the same with `advertise("auto")`
    TidingsKeyAuto,
    /// tidings without datagrams
    TidingsTcp,
    /// tidings without datagrams, with a key
    TidingsTcpKey,
    /// tidings with TLS, and certificates for P-256 keys
    TidingsTls,
    /// tidings with TLS, without session resumption
    TidingsTlsFull,
    /// chitchat 0.13, in its default protocol version, 0
    Chitchat,
    /// chitchat 0.13 in its protocol version 1, which compresses digests
    ChitchatV1,
    /// foca 2.0 on a UDP socket: members only, no key-values
    Foca,
    /// kinship 0.5, encrypted, as is its default: members only, no key-values
    Kinship,
}

/// One cluster, and how it is measured.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Plan {
    /// The membership system that the cluster runs.
    pub setup: Setup,
    /// The number of nodes.
    pub nodes: usize,
    /// How long a cluster runs before it is measured.
    pub warm_up: Duration,
    /// How long the idle cluster is measured.
    pub quiet: Duration,
    /// How many nodes are killed afterwards, one after another.
    pub kills: usize,
}

/// The measurements from running a [`Plan`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Measured {
    /// The mean bytes of IP packets that a node sent per second.
    pub bytes: f64,
    /// The mean number of IP packets that a node sent per second.
    pub packets: f64,
    /// The median CPU time of a node's process per second.
    pub cpu: Duration,
    /// The median resident memory of a node's process, in bytes.
    pub memory: f64,
    /// The sockets in TIME_WAIT at the end, per node.
    pub time_wait: f64,
    /// The time from each kill until each surviving node reported the death, sorted.
    pub detection: Vec<Duration>,
    /// How many times a surviving node failed to report a kill in time.
    pub unseen: usize,
    /// How often a node reported a running node as dead.
    pub mistakes: usize,
}

impl Setup {
    /// Returns whether the system is tidings.
    #[must_use]
    pub fn is_tidings(self) -> bool {
        !matches!(self, Setup::Chitchat | Setup::ChitchatV1 | Setup::Foca | Setup::Kinship)
    }

    /// Returns how many key-values each node has, or `None` if the system has no key-values.
    #[must_use]
    pub fn key_values(self) -> Option<usize> {
        match self {
            Setup::Foca | Setup::Kinship => None,
            _ => Some(member::KEYS),
        }
    }
}

/// Prints the name used on the command line.
impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned()).as_str())
    }
}

/// The header of the Markdown table whose rows come from [`Measured::row`].
pub const HEADER: &str = "\
| nodes | system | key-values | bytes/s | packets/s | CPU, % of a core | memory, MB | in TIME_WAIT | `kill -9` known, median / last |
|---|---|---|---|---|---|---|---|---|";

impl Measured {
    /// Formats a table row. All figures are per node.
    #[must_use]
    pub fn row(&self, plan: &Plan) -> String {
        let Measured { bytes, packets, cpu, memory, time_wait, .. } = self;
        let Plan { setup, nodes, .. } = plan;
        let keys = setup.key_values().map_or_else(|| "none".to_owned(), |keys| keys.to_string());
        let (cpu, memory) = (cpu.as_secs_f64() * 100.0, memory / 1e6);
        format!(
            "| {nodes} | {setup} | {keys} | {bytes:.0} | {packets:.1} | {cpu:.3} | {memory:.1} | {time_wait:.0} | {} |",
            self.known()
        )
    }

    fn known(&self) -> String {
        let mut known = match (median(&self.detection), self.detection.last()) {
            (Some(median), Some(last)) => format!("{:.1} / {:.1} s", median.as_secs_f64(), last.as_secs_f64()),
            _ => "-".to_owned(),
        };
        if self.unseen > 0 {
            let _ = write!(known, ", {} never", self.unseen);
        }
        known
    }
}

/// Returns the lower median of a sorted slice, or `None` if it is empty.
fn median<T: Copy>(ordered: &[T]) -> Option<T> {
    ordered.get(ordered.len().checked_sub(1)? / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_row_shows_per_node_figures() {
        let plan =
            Plan { setup: Setup::TidingsKey, nodes: 40, warm_up: Duration::ZERO, quiet: Duration::ZERO, kills: 1 };
        let mut measured = Measured {
            bytes: 1871.4,
            packets: 30.04,
            cpu: Duration::from_micros(1_630),
            memory: 9.96e6,
            time_wait: 188.2,
            detection: [3_000, 4_100, 4_200, 9_000].map(Duration::from_millis).to_vec(),
            unseen: 0,
            mistakes: 0,
        };
        assert_eq!(measured.row(&plan), "| 40 | tidings-key | 10 | 1871 | 30.0 | 0.163 | 10.0 | 188 | 4.1 / 9.0 s |");
        measured.unseen = 2;
        assert!(measured.row(&plan).ends_with("| 4.1 / 9.0 s, 2 never |"));
        measured.detection.clear();
        let plan = Plan { setup: Setup::Foca, ..plan };
        assert!(measured.row(&plan).starts_with("| 40 | foca | none |") && measured.known() == "-, 2 never");
    }

    #[test]
    fn median_of_an_even_count_is_the_lower_middle() {
        assert_eq!(
            (median::<u8>(&[]), median(&[7]), median(&[1, 2, 3]), median(&[1, 2])),
            (None, Some(7), Some(2), Some(1))
        );
    }
}
