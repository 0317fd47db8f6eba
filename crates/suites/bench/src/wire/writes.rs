//! Compares systems side by side under steady writes, heavy writes and large states.

use std::fmt;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};
use clap::ValueEnum;

use super::groups::Groups;
use super::member::{Greed, Role};
use super::report::percentiles;
use super::trial::{Record, Trial, Window};
use super::{Setup, median};

/// The number of nodes that hold the large states, and the cluster size in the cases with a greedy writer.
const OWNERS: usize = 10;

/// The header of the Markdown table whose rows are [`Figures`].
pub const HEADER: &str = "\
| case | system | bytes/s | CPU, % of a core | memory, MB | age, median / 99 % | suspicions / deaths | |
|---|---|---|---|---|---|---|---|";

/// A workload: how much the nodes write and how much state they hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Case {
    /// 40 nodes that write nothing
    Quiet,
    /// 10 nodes, each writing once a second
    Ten,
    /// 100 nodes, each writing every 10 s
    Seldom,
    /// 10 nodes that write once a second, and one of them also 300 kB a second
    Greedy,
    /// Like `greedy`, but the heavy writer waits until each 100 kB is replicated (tidings only)
    Patient,
    /// A node joins 10 that hold 8 MB
    Join,
    /// 10 nodes that hold 8 MB start together
    Together,
    /// A node joins 10 that hold 80 MB (only tidings)
    JoinLarge,
}

/// The systems and timetable of a write benchmark.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The systems, which run side by side.
    pub setups: Vec<Setup>,
    /// How long the clusters run before they are measured.
    pub warm_up: Duration,
    /// How long the clusters are measured.
    pub length: Duration,
}

/// The results of one cluster. Rates are per node.
#[derive(Clone, Debug)]
pub struct Figures {
    case: Case,
    record: Record,
}

impl Case {
    /// Returns whether two cases are light enough to run at the same time.
    #[must_use]
    pub fn goes_with(self, other: Case) -> bool {
        self <= Case::Seldom && other <= Case::Seldom
    }

    /// Returns the total size of the case's large states, in bytes.
    fn bulk(self) -> usize {
        match self {
            Case::Join | Case::Together => 8_000_000,
            Case::JoinLarge => 80_000_000,
            _ => 0,
        }
    }

    fn roles(self, window: Window) -> Vec<Role> {
        let (writer, starts_at) = (Role { writes: true, ..Role::default() }, Some(window.begin));
        let owner = Role { bulk_bytes: self.bulk() / OWNERS, ..Role::default() };
        let with = |mut roles: Vec<Role>, last| {
            roles.push(last);
            roles
        };
        match self {
            Case::Quiet => vec![Role::default(); 40],
            Case::Ten => vec![writer; 10],
            Case::Seldom => vec![Role { period: Duration::from_secs(10), ..writer }; 100],
            Case::Greedy => with(vec![writer; OWNERS - 1], Role { greed: Some(Greed::Steady), ..Role::default() }),
            Case::Patient => with(vec![writer; OWNERS - 1], Role { greed: Some(Greed::Patient), ..Role::default() }),
            Case::Join | Case::JoinLarge => {
                with(vec![owner; OWNERS], Role { starts_at, awaited_states: OWNERS, ..Role::default() })
            }
            Case::Together => vec![Role { starts_at, awaited_states: OWNERS - 1, ..owner }; OWNERS],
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
    /// Runs the clusters of these cases side by side.
    ///
    /// # Errors
    /// Returns an error if the machine lacks namespaces or control groups, or if a cluster fails.
    pub fn run(&self, cases: &[Case]) -> Result<Vec<Figures>> {
        let groups = Groups::new()?;
        let window = Window::starting(SystemTime::now() + self.warm_up, self.length);
        let mut ongoing = Vec::new();
        for &case in cases {
            let is_for_all = !matches!(case, Case::Patient | Case::JoinLarge);
            for &setup in self.setups.iter().filter(|setup| is_for_all || setup.is_tidings()) {
                let trial = Trial::with_writers(setup, case.roles(window), window);
                ongoing.push((case, groups.start(&format!("{case}-{setup}"), trial)?));
            }
        }
        let figures = ongoing.into_iter().map(|(case, cluster)| Ok(Figures { case, record: cluster.record()? }));
        figures.collect::<Result<_>>().context("a cluster has failed")
    }
}

impl Figures {
    /// Formats the measurements that only some cases have: transfer time, or the greedy writer's rate and lag.
    fn remarks(&self) -> String {
        let Record { trial, during, told, .. } = &self.record;
        let waiting = || told.iter().zip(&trial.roles).filter(|(_, role)| role.awaited_states > 0);
        if let Some(last) = waiting().map(|(told, _)| told.complete.ok_or(())).max_by_key(|at| (at.is_err(), at.ok())) {
            let Ok(last) = last else { return "not complete".to_owned() };
            let took = last.duration_since(trial.window.begin).unwrap_or_default().as_secs_f64();
            let needed = waiting().map(|(_, role)| role.awaited_states * self.case.bulk() / OWNERS).sum::<usize>();
            let copies = during.bytes * trial.window.seconds() * told.len() as f64 / needed as f64;
            return format!("complete after {took:.2} s, for {copies:.2} times the bytes");
        }
        let lags = told.iter().flat_map(|told| &told.lags);
        let chunks = told.iter().map(|told| told.chunks).sum::<u64>();
        lags.max().map_or_else(String::new, |lag| {
            let rate = chunks as f64 * 100.0 / trial.window.seconds();
            format!(
                "{rate:.0} kB/s written, and the oldest copy was {:.1} s old",
                Duration::from_millis(*lag).as_secs_f64()
            )
        })
    }
}

/// Formats the cluster's table row.
impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Record { trial, during, told, .. } = &self.record;
        let mut memory = during.memory.clone();
        memory.sort_by(f64::total_cmp);
        let age = percentiles(told).map_or_else(
            || "-".to_owned(),
            |[median, most]| format!("{:.2} / {:.2} s", median.as_secs_f64(), most.as_secs_f64()),
        );
        let suspicions = trial.setup.is_tidings().then(|| told.iter().map(|told| told.suspicions).sum::<u64>());
        let verdicts = told.iter().flat_map(|told| &told.verdicts);
        write!(
            f,
            "| {} | {} | {:.0} | {:.2} | {:.0} | {age} | {} / {} | {} |",
            self.case,
            trial.setup,
            during.bytes,
            during.median_cores() * 100.0,
            median(&memory).unwrap_or_default() / 1e6,
            suspicions.map_or_else(|| "-".to_owned(), |count| count.to_string()),
            verdicts.filter(|verdict| verdict.is_dead && verdict.at >= trial.window.begin).count(),
            self.remarks()
        )
    }
}
