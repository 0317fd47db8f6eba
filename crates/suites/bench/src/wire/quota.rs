//! Clusters whose processes are short of processor time, as in containers with a CPU limit.
//!
//! All clusters of a run live side by side, on one timetable: they warm up, get their quotas, lose them again, and are
//! measured once more. Each has a twin without a quota, with which it is compared. During the warm-up, a quiet cluster
//! shows how fast the machine is, and the quotas are scaled accordingly.

mod criteria;
mod figures;

use std::time::{Duration, SystemTime};
use std::{fmt, thread};

use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum;

pub use self::criteria::{Criterion, judge};
pub use self::figures::{Figures, HEADER};
use super::Setup;
use super::groups::Groups;
use super::member::Role;
use super::trial::{Trial, Watcher, Window, time_until};

/// The number of writing nodes that the quotas are designed for. `STARVED` and `QUIET` scale with it.
pub const WRITERS: usize = 30;
const STARVED: usize = 8;
const QUIET: usize = 40;
/// The CPU usage, in cores, of a quiet node with a key on the machine that the quotas are designed for.
pub const QUIET_NODE: f64 = 0.00033;

/// The delay between lifting the quota and measuring traffic again for `AFTERWARDS`.
const RECOVERY: Duration = Duration::from_secs(10);
/// Nodes with TLS replace a partner every 30 rounds, and those that started together do so at the same time. A shorter
/// window would include that traffic in one cluster, and miss it in another.
const AFTERWARDS: Duration = Duration::from_secs(30);
/// How long before the quotas begin the calibrating quiet cluster ends.
const MARGIN: Duration = Duration::from_secs(2);

/// Which nodes are short of CPU time, and by how much.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Case {
    /// 30 nodes, each writing once a second, without a quota
    Free,
    /// The 30 writing nodes share 8 % of a core
    Shared,
    /// 8 of the 30 nodes share 1 % of a core
    Eight,
    /// 8 of the 30 nodes share 1 ms in every 300, whatever the scale
    Crawl,
    /// 8 of the 30 nodes share 1 %, and two healthy ones are killed: one with a healthy watcher, one with a starved one
    Kill,
    /// 40 quiet nodes of tidings with TLS start together, without a quota
    TlsFree,
    /// The 40 TLS nodes start together with 25 % of a core
    Tls,
}

/// The cases, systems and timetable of a quota benchmark.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The cases. Their twins without a quota are added.
    pub cases: Vec<Case>,
    /// The systems to run. The TLS cases run once, if any of these is tidings.
    pub setups: Vec<Setup>,
    /// The number of writing nodes. The other node counts and the quotas scale with it.
    pub nodes: usize,
    /// How long the clusters run before the quotas begin.
    pub warm_up: Duration,
    /// How long the quotas last.
    pub length: Duration,
    /// The factor that scales the quotas, or `None` to measure it.
    pub scale: Option<f64>,
}

/// The results of one run of a [`Plan`].
#[derive(Clone, Debug)]
pub struct Run {
    /// The factor by which the quotas were scaled.
    pub scale: f64,
    /// How many cores the nodes of all clusters took together while the quotas lasted.
    pub cores: f64,
    /// The figures of each cluster.
    pub figures: Vec<Figures>,
}

impl Case {
    /// Returns the case with the same cluster but no quota.
    fn twin(self) -> Case {
        if matches!(self, Case::Tls | Case::TlsFree) { Case::TlsFree } else { Case::Free }
    }

    /// Returns the fraction of a core that the case's starved nodes share.
    fn quota(self, scale: f64) -> Option<f64> {
        match self {
            Case::Free | Case::TlsFree => None,
            Case::Shared => Some(0.08 * scale),
            Case::Eight | Case::Kill => Some(0.01 * scale),
            Case::Crawl => Some(1.0 / 300.0),
            Case::Tls => Some(0.25 * scale),
        }
    }
}

/// Prints the name used on the command line.
impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned()).as_str())
    }
}

impl Plan {
    /// Runs all the plan's clusters once.
    ///
    /// # Errors
    /// Returns an error if the machine lacks namespaces or control groups, or if a cluster fails.
    pub fn run(&self) -> Result<Run> {
        let clusters = self.clusters();
        ensure!(!clusters.is_empty(), "--cases has only cases with TLS; add tidings to --systems, or another case");
        let groups = Groups::new()?;
        let window = Window::starting(SystemTime::now() + self.warm_up, self.length);
        let mut ongoing = Vec::new();
        for &(case, setup) in &clusters {
            ongoing.push(groups.start(&format!("{case}-{setup}"), self.trial(case, setup, window))?);
        }
        let scale = self.scale.map_or_else(|| self.measure_scale(&groups, window.begin - MARGIN), Ok)?;
        let quota = |case: Case| Some(case.quota(scale)? * self.nodes as f64 / WRITERS as f64);

        ensure!(SystemTime::now() < window.begin, "the quotas are late; measure on a quieter machine");
        thread::sleep(time_until(window.begin));
        for ((case, _), cluster) in clusters.iter().zip(&ongoing) {
            quota(*case).map_or(Ok(()), |quota| cluster.starved.limit(quota))?;
        }
        thread::sleep(time_until(window.end));
        ongoing.iter().try_for_each(|cluster| cluster.starved.lift())?;

        let mut run = Run { scale, cores: 0.0, figures: Vec::new() };
        for ((case, setup), cluster) in clusters.into_iter().zip(ongoing) {
            let (throttled, record) = (cluster.starved.throttled()?, cluster.record()?);
            run.cores += record.during.cores.iter().sum::<f64>();
            let figures = Figures::of(case, quota(case), throttled, &record);
            run.figures.push(figures.with_context(|| format!("{case}, {setup}"))?);
        }
        Ok(run)
    }

    fn clusters(&self) -> Vec<(Case, Setup)> {
        let mut cases: Vec<Case> = self.cases.iter().flat_map(|case| [case.twin(), *case]).collect();
        cases.sort_unstable();
        let mut clusters = Vec::new();
        for case in cases {
            for &setup in &self.setups {
                let cluster = match case.twin() {
                    Case::TlsFree if setup.is_tidings() => (case, Setup::TidingsTls),
                    Case::TlsFree => continue,
                    _ => (case, setup),
                };
                if !clusters.contains(&cluster) {
                    clusters.push(cluster);
                }
            }
        }
        clusters
    }

    fn trial(&self, case: Case, setup: Setup, window: Window) -> Trial {
        let roles = match case.twin() {
            Case::TlsFree => vec![Role { starts_at: Some(window.begin), ..Role::default() }; self.in_proportion(QUIET)],
            _ => vec![Role { writes: true, ..Role::default() }; self.nodes],
        };
        let starved = match case {
            Case::Free | Case::TlsFree => 0,
            Case::Shared | Case::Tls => roles.len(),
            Case::Eight | Case::Crawl | Case::Kill => self.in_proportion(STARVED),
        };
        let at = |fifths| window.begin + self.length * fifths / 5;
        let kills = match case {
            Case::Kill => vec![(at(1), Watcher::Healthy), (at(3), Watcher::Starved)],
            _ => Vec::new(),
        };
        let afterwards = Some(Window::starting(window.end + RECOVERY, AFTERWARDS));
        Trial { setup, roles, starved, window, kills, afterwards }
    }

    /// Returns the factor for the quotas, from the CPU usage of quiet nodes with a key. They are measured for a third
    /// of the warm-up, until `end`.
    fn measure_scale(&self, groups: &Groups, end: SystemTime) -> Result<f64> {
        let window = Window { begin: end - self.warm_up / 3, end };
        let quiet = Trial::new(Setup::TidingsKey, vec![Role::default(); self.in_proportion(QUIET)], window);
        Ok(groups.start("quiet", quiet)?.record()?.during.median_cores() / QUIET_NODE)
    }

    fn in_proportion(&self, nodes: usize) -> usize {
        (nodes * self.nodes).div_ceil(WRITERS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_adds_control_runs_and_limits_tls_to_tidings() {
        let clusters = |cases: &[Case], setups: &[Setup]| {
            let (cases, setups, length) = (cases.to_vec(), setups.to_vec(), Duration::ZERO);
            let plan = Plan { cases, setups, nodes: WRITERS, warm_up: length, length, scale: None };
            plan.clusters().iter().map(|(case, setup)| format!("{case} {setup}")).collect::<Vec<_>>().join(", ")
        };
        assert_eq!(clusters(&[Case::Tls, Case::Kill, Case::Eight], &[Setup::Foca]), "free foca, eight foca, kill foca");
        let setups = [Setup::Tidings, Setup::Kinship, Setup::TidingsKey];
        assert_eq!(clusters(&[Case::Tls], &setups), "tls-free tidings-tls, tls tidings-tls");
    }
}
