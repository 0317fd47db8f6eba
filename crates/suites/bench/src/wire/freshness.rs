//! Measures what steady writes cost tidings and chitchat, against the age of the values that the nodes read.
//!
//! Both libraries deliver fresher values at a shorter interval and a higher cost, so their costs can only be compared at
//! equal ages. Each library runs at several intervals, and each [`Comparison`] sets one result of chitchat beside the
//! curve through those of tidings.

mod comparison;
mod picture;

use std::fmt;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};

pub use self::comparison::{Comparison, compare};
pub use self::picture::draw;
use super::counters::Processors;
use super::groups::Groups;
use super::member::Role;
use super::report::percentiles;
use super::trial::{Record, Trial, Window, time_until};
use super::{Setup, median};

/// How often a node writes, and how often it reads the others' values. The periods drift against each other and against
/// rounds of 1 s. Otherwise writes and reads would keep their places between two exchanges, and ages would depend on luck.
const WRITE_PERIOD: Duration = Duration::from_millis(1_050);
const READ_PERIOD: Duration = Duration::from_millis(1_618);

/// A library, in the setup in which it is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Library {
    /// tidings with an encryption key.
    Tidings,
    /// chitchat with compressed digests. It has no encryption.
    Chitchat,
}

/// A cluster in which each node writes about once a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// The number of nodes.
    pub nodes: usize,
    /// The library that they run.
    pub library: Library,
    /// The replication interval of tidings, or the gossip interval of chitchat, in milliseconds.
    pub interval_ms: u64,
}

/// What one node costs.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cost {
    /// The median node's CPU time, in percent of a core.
    pub cpu_percent: f64,
    /// The mean bytes of IP packets that a node sends.
    pub bytes_per_s: f64,
    /// The median node's anonymous resident memory.
    pub heap_kb: f64,
}

/// The result of one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Point {
    /// The cluster that ran.
    #[serde(flatten)]
    pub cluster: Cluster,
    /// The mean age of the values that nodes read.
    pub mean_age_s: f64,
    /// The median age.
    pub median_age_s: f64,
    /// The age that 99 % of the reads stay within.
    pub p99_age_s: f64,
    /// What a node cost.
    #[serde(flatten)]
    pub cost: Cost,
    /// The share of the machine's processor time that was in use, from 0 to 1.
    pub machine_load: f64,
}

/// Runs these clusters side by side, and measures them for `length` after `warm_up`.
///
/// # Errors
/// Returns an error if the machine lacks namespaces or control groups, or if a cluster fails or has not formed in time.
pub fn measure(clusters: &[Cluster], warm_up: Duration, length: Duration) -> Result<Vec<Point>> {
    let groups = Groups::new()?;
    let window = Window::starting(SystemTime::now() + warm_up, length);
    let start = |(number, cluster): (usize, &Cluster)| {
        groups.start(&format!("{number}-{}", cluster.library), cluster.trial(window))
    };
    let ongoing = clusters.iter().enumerate().map(start).collect::<Result<Vec<_>>>()?;

    std::thread::sleep(time_until(window.begin));
    let before = Processors::read()?;
    std::thread::sleep(time_until(window.end));
    let load = Processors::read()?.load_since(before);

    let points = clusters.iter().zip(ongoing).map(|(&cluster, ongoing)| {
        Point::of(cluster, &ongoing.record()?, load).with_context(|| format!("cannot measure {cluster}"))
    });
    points.collect()
}

impl Cluster {
    fn trial(self, window: Window) -> Trial {
        let writer = Role { writes: true, period: WRITE_PERIOD, read_period: Some(READ_PERIOD), ..Role::default() };
        let interval = Duration::from_millis(self.interval_ms);
        let (setup, role) = match self.library {
            Library::Tidings => (Setup::TidingsKey, Role { replication_interval: Some(interval), ..writer }),
            Library::Chitchat => (Setup::ChitchatV1, Role { interval, ..writer }),
        };
        Trial::with_writers(setup, vec![role; self.nodes], window)
    }
}

impl Point {
    /// The header of the Markdown table whose rows are points.
    pub const HEADER: &str = "\
| nodes | library | interval, ms | age, mean / median / 99 % | % of a core | bytes/s | heap, kB | load of the machine |
|---|---|---|---|---|---|---|---|";

    fn of(cluster: Cluster, record: &Record, machine_load: f64) -> Result<Point> {
        let Record { trial, during, told, .. } = record;
        let ages = || told.iter().flat_map(|told| &told.ages);

        // A value that has never arrived has no age, so a cluster that is still forming would look too fresh.
        let reads = ages().count() as f64;
        let rounds = (trial.window.seconds() / READ_PERIOD.as_secs_f64()).floor();
        let due = (cluster.nodes * (cluster.nodes - 1)) as f64 * rounds;
        ensure!(reads >= 0.95 * due, "the nodes read {reads} of {due} values; raise --warm-up, or lower --processes");

        let [median_age, p99_age] = percentiles(told).context("no node has read a value")?;
        let mut heap = during.heap.clone();
        heap.sort_by(f64::total_cmp);
        Ok(Point {
            cluster,
            mean_age_s: ages().sum::<u64>() as f64 / reads / 1e3,
            median_age_s: median_age.as_secs_f64(),
            p99_age_s: p99_age.as_secs_f64(),
            cost: Cost {
                cpu_percent: during.median_cores() * 100.0,
                bytes_per_s: during.bytes,
                heap_kb: median(&heap).unwrap_or_default() / 1e3,
            },
            machine_load,
        })
    }
}

/// Returns the results of one library at one cluster size, the freshest first.
fn curve(points: &[Point], library: Library, nodes: usize) -> Vec<Point> {
    let is_on_it = |point: &Point| point.cluster.library == library && point.cluster.nodes == nodes;
    let mut curve: Vec<Point> = points.iter().copied().filter(is_on_it).collect();
    curve.sort_by(|one, other| one.mean_age_s.total_cmp(&other.mean_age_s));
    curve
}

impl fmt::Display for Library {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Library::Tidings => "tidings",
            Library::Chitchat => "chitchat",
        })
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} nodes of {} at {} ms", self.nodes, self.library, self.interval_ms)
    }
}

/// Formats the point's table row.
impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Point { cluster, mean_age_s, median_age_s, p99_age_s, cost, machine_load } = self;
        let (Cluster { nodes, library, interval_ms }, Cost { cpu_percent, bytes_per_s, heap_kb }) = (cluster, cost);
        write!(f, "| {nodes} | {library} | {interval_ms} | {mean_age_s:.2} / {median_age_s:.2} / {p99_age_s:.2} s ")?;
        write!(f, "| {cpu_percent:.2} | {bytes_per_s:.0} | {heap_kb:.0} | {:.0} % |", machine_load * 100.0)
    }
}
