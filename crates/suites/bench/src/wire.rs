//! Real processes side by side on a real wire: a process for each node, all in one network namespace without a way out.
//!
//! Each cluster has a namespace of its own, so nothing but its nodes counts on the loopback interface there, and no
//! connection of an earlier cluster is left over. The loopback interface counts the headers of IP, UDP and TCP, and no
//! Ethernet ones. Nodes have the addresses of the simulated ones.
//!
//! The command starts itself again for each cluster ([`Plan::run`]), and that process does so for each node
//! ([`Member::run`]). Each of them dies with the one that started it, however that one ends.
//!
//! [`quota`], [`costs`] and [`writes`] run many such clusters side by side, on one timetable.

mod cluster;
pub mod costs;
mod counters;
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

/// A system, and how it is set up. Apart from what is said here, all have their own settings for a local network, which
/// make each of them do something once a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub enum Setup {
    /// tidings on tokio
    Tidings,
    /// The same with a key that encrypts its connections
    TidingsKey,
    /// tidings without datagrams
    TidingsTcp,
    /// tidings without datagrams, with a key
    TidingsTcpKey,
    /// tidings with TLS, and certificates for P-256 keys
    TidingsTls,
    /// The same without resuming sessions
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
    /// Of what it is.
    pub setup: Setup,
    /// How many nodes it has.
    pub nodes: usize,
    /// How long it lives before it is measured.
    pub warm_up: Duration,
    /// For how long it is measured while nothing happens.
    pub quiet: Duration,
    /// So many nodes are then killed, one after the other.
    pub kills: usize,
}

/// What came of a [`Plan`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Measured {
    /// Bytes of IP packets that a node sent in a second, on average over all.
    pub bytes: f64,
    /// IP packets, likewise.
    pub packets: f64,
    /// Processor time of a node's process in a second, the median over all.
    pub cpu: Duration,
    /// Resident memory of a node's process in bytes, likewise.
    pub memory: f64,
    /// Sockets in TIME_WAIT at the end, for each node.
    pub time_wait: f64,
    /// How long after a kill each of the others reported that death, in order.
    pub detection: Vec<Duration>,
    /// How many have not reported a death in time.
    pub unseen: usize,
    /// How often a node reported the death of one that ran.
    pub mistakes: usize,
}

impl Setup {
    /// Whether the system is tidings.
    #[must_use]
    pub fn is_tidings(self) -> bool {
        !matches!(self, Setup::Chitchat | Setup::ChitchatV1 | Setup::Foca | Setup::Kinship)
    }

    /// How many key-values a node has. `None`: the system has none.
    #[must_use]
    pub fn key_values(self) -> Option<usize> {
        match self {
            Setup::Foca | Setup::Kinship => None,
            _ => Some(member::KEYS),
        }
    }
}

/// The name on the command line.
impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned()).as_str())
    }
}

/// The first two lines of a table in Markdown, whose rows are [`Measured::row`].
pub const HEADER: &str = "\
| nodes | system | key-values | bytes/s | packets/s | CPU, % of a core | memory, MB | in TIME_WAIT | `kill -9` known, median / last |
|---|---|---|---|---|---|---|---|---|";

impl Measured {
    /// A line of the table; all figures are those of one node.
    #[must_use]
    pub fn row(&self, plan: &Plan) -> String {
        let Measured { bytes, packets, cpu, memory, time_wait, .. } = self;
        let Plan { setup, nodes, .. } = plan;
        let keys = setup.key_values().map_or_else(|| "none".to_owned(), |keys| keys.to_string());
        let (cpu, memory) = (cpu.as_secs_f64() * 100.0, memory / 1e6);
        format!(
            "| {nodes} | {setup} | {keys} | {bytes:.0} | {packets:.1} | {cpu:.2} | {memory:.1} | {time_wait:.0} | {} |",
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

/// Of values in order. `None`: there are none.
fn median<T: Copy>(ordered: &[T]) -> Option<T> {
    ordered.get(ordered.len().checked_sub(1)? / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_figures_of_one_node() {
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
        assert_eq!(measured.row(&plan), "| 40 | tidings-key | 10 | 1871 | 30.0 | 0.16 | 10.0 | 188 | 4.1 / 9.0 s |");
        measured.unseen = 2;
        assert!(measured.row(&plan).ends_with("| 4.1 / 9.0 s, 2 never |"));
        measured.detection.clear();
        let plan = Plan { setup: Setup::Foca, ..plan };
        assert!(measured.row(&plan).starts_with("| 40 | foca | none |") && measured.known() == "-, 2 never");
    }

    #[test]
    fn the_median_of_an_even_number_is_the_lower_of_two() {
        assert_eq!(
            (median::<u8>(&[]), median(&[7]), median(&[1, 2, 3]), median(&[1, 2])),
            (None, Some(7), Some(2), Some(1))
        );
    }
}
