//! The results of a fleet, and their table.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use super::Plan;
use super::history::GHOST_AFTER;
use crate::wire::median;

/// The measurements from running a [`Plan`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Figures {
    pub(super) plan: Plan,
    pub(super) forming: Cost,
    /// The time from the last start until all lists were complete.
    pub(super) formed_after: Delays,
    pub(super) quiet: Cost,
    /// `None` for a system that is not told to write.
    pub(super) writes: Option<Writes>,
    pub(super) deploy: Cost,
    pub(super) joins: Joins,
    pub(super) kill: Loss,
    pub(super) tenth: Loss,
    pub(super) refill: Cost,
    pub(super) cuts: Vec<Cut>,
    pub(super) mistakes: Mistakes,
}

/// What one phase took.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Cost {
    pub(super) seconds: f64,
    /// The mean bytes of IP packets per node.
    pub(super) bytes: f64,
    /// The median processor time of the nodes that ran throughout.
    pub(super) cpu: Duration,
    /// The mean processor time of the nodes that ran at the end, including those that started meanwhile.
    pub(super) mean_cpu: Duration,
    /// The mean number of TCP connections that a node dialled.
    pub(super) connections: f64,
    /// The share of the machine's processor time that was in use, by any program.
    pub(super) load: f64,
}

/// The phase in which one member writes in each second.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Writes {
    pub(super) cost: Cost,
    /// One delay for each write and other member.
    pub(super) arrivals: Delays,
}

/// A phase in which members are killed at once.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Loss {
    pub(super) cost: Cost,
    pub(super) is_known: Delays,
}

/// The phase in which a rack is cut off, and returns.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Cut {
    pub(super) cost: Cost,
    /// The time from the end of the cut until all lists were right for good.
    pub(super) right_after: Delays,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Joins {
    /// One delay for each newcomer.
    pub(super) knows_all: Delays,
    /// One delay for each newcomer and member.
    pub(super) is_known: Delays,
    pub(super) with_keys: u32,
    pub(super) without_keys: u32,
}

/// Wrong reports over all phases, each of one node about one member.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Mistakes {
    pub(super) false_deaths: usize,
    /// The number of members that the false deaths were about.
    pub(super) members_hit: usize,
    pub(super) leaves_as_deaths: usize,
    pub(super) ghosts: usize,
    pub(super) still_listed: usize,
}

/// How long reports took, and how many never came.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Delays {
    times: Vec<Duration>,
    never: usize,
}

impl Delays {
    pub(super) fn add(&mut self, happened: SystemTime, reported: Option<SystemTime>) {
        match reported {
            Some(at) => self.times.push(at.duration_since(happened).unwrap_or_default()),
            None => self.never += 1,
        }
    }

    fn longest(&self) -> String {
        let longest = self.times.iter().max().filter(|_| self.never == 0);
        longest.map_or("never".to_owned(), |time| format!("{:.2} s", time.as_secs_f64()))
    }

    /// Formats the median and another percentile, from 1 to 100.
    pub(super) fn median_and(&self, percentile: usize) -> String {
        let mut times = self.times.clone();
        times.sort_unstable();
        let Some(median) = median(&times) else { return "never".to_owned() };
        let high = times[(times.len() * percentile).div_ceil(100) - 1];
        let both = format!("{:.2} / {:.2} s", median.as_secs_f64(), high.as_secs_f64());
        if self.never == 0 { both } else { format!("{both}, {} never", self.never) }
    }
}

impl Cost {
    fn bytes_per_second(&self) -> String {
        format!("{:.0}", self.bytes / self.seconds)
    }

    fn percent_of_core(&self) -> String {
        format!("{:.3}", self.cpu.as_secs_f64() / self.seconds * 100.0)
    }
}

impl Joins {
    fn share_with_keys(&self) -> String {
        match self.with_keys + self.without_keys {
            0 => "-".to_owned(),
            all => format!("{:.1} %", f64::from(self.with_keys) / f64::from(all) * 100.0),
        }
    }
}

impl Figures {
    /// Returns the name of each phase, and the share of the machine's processor time that was in use, from 0 to 1.
    #[must_use]
    pub fn loads(&self) -> [(&'static str, f64); 7] {
        [
            ("forming", self.forming.load),
            ("quiet", self.quiet.load),
            ("deploy", self.deploy.load),
            ("kill", self.kill.cost.load),
            ("tenth", self.tenth.cost.load),
            ("refill", self.refill.load),
            ("cut", self.cuts.iter().map(|cut| cut.cost.load).fold(0.0, f64::max)),
        ]
    }
}

/// Formats a Markdown table with a column for each fleet.
#[must_use]
pub fn table(fleets: &[Figures]) -> String {
    let ghosts = format!("ghosts: reported as joined over {} s after the end", GHOST_AFTER.as_secs());
    let of_writes =
        |name, cell: fn(&Writes) -> String| row(fleets, name, |of| of.writes.as_ref().map_or("-".to_owned(), cell));
    [
        row(fleets, "system", |of| of.plan.system),
        format!("|---|{}", "---|".repeat(fleets.len())),
        row(fleets, "nodes", |of| of.plan.nodes),
        row(fleets, "forming, kB a node", |of| format!("{:.1}", of.forming.bytes / 1e3)),
        row(fleets, "forming, ms of CPU a node", |of| of.forming.mean_cpu.as_millis()),
        row(fleets, "forming, connections a node", |of| format!("{:.1}", of.forming.connections)),
        row(fleets, "all lists are complete, after the last start", |of| of.formed_after.longest()),
        row(fleets, "quiet, bytes/s a node", |of| of.quiet.bytes_per_second()),
        row(fleets, "quiet, % of a core", |of| of.quiet.percent_of_core()),
        of_writes("a write a second, bytes/s a node", |of| of.cost.bytes_per_second()),
        of_writes("a write a second, % of a core", |of| of.cost.percent_of_core()),
        of_writes("a member has the write, median / 99 %", |of| of.arrivals.median_and(99)),
        row(fleets, "deploy, bytes/s a node", |of| of.deploy.bytes_per_second()),
        row(fleets, "deploy, % of a core", |of| of.deploy.percent_of_core()),
        row(fleets, "a newcomer knows all members, median / 99 %", |of| of.joins.knows_all.median_and(99)),
        row(fleets, "a member knows the newcomer, median / 99 %", |of| of.joins.is_known.median_and(99)),
        row(fleets, "its key-values are there when it joins", |of| of.joins.share_with_keys()),
        row(fleets, "a kill is known, median / last", |of| of.kill.is_known.median_and(100)),
        row(fleets, "the loss of a tenth is known, median / last", |of| of.tenth.is_known.median_and(100)),
        row(fleets, "all lists are right, after a rack's cut", |of| {
            of.cuts.iter().map(|cut| cut.right_after.longest()).collect::<Vec<_>>().join(", ")
        }),
        row(fleets, "running, but reported as ended", |of| of.mistakes.false_deaths),
        row(fleets, "members hit by that", |of| of.mistakes.members_hit),
        row(fleets, "left, but reported as dead", |of| of.mistakes.leaves_as_deaths),
        row(fleets, &ghosts, |of| of.mistakes.ghosts),
        row(fleets, "ended, but still listed at the end", |of| of.mistakes.still_listed),
    ]
    .join("\n")
}

fn row<T: ToString>(fleets: &[Figures], name: &str, cell: impl Fn(&Figures) -> T) -> String {
    let cells: Vec<String> = fleets.iter().map(|fleet| cell(fleet).to_string()).collect();
    format!("| {name} | {} |", cells.join(" | "))
}
