//! The figures of one cluster under a quota, from its record.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, ensure};

use super::Case;
use crate::wire::Setup;
use crate::wire::report::{Told, percentiles};
use crate::wire::trial::{Kill, Record, Watcher};

/// The header of the Markdown table whose rows come from [`Figures::row`].
pub const HEADER: &str = "\
| case | system | CPU used / quota, % | periods throttled | false deaths of starved / healthy nodes | connections/s, mean / worst node | age, median / 99 % | bytes/s, during / afterwards | |
|---|---|---|---|---|---|---|---|---|";

/// The results of one cluster. Rates are per node.
#[derive(Clone, Debug)]
pub struct Figures {
    pub(super) case: Case,
    pub(super) setup: Setup,
    /// The fraction of a core that the starved nodes were allowed in total.
    quota: Option<f64>,
    /// The cores that the starved nodes used in total, or that all nodes used if there was no quota.
    used: f64,
    throttled: u64,
    /// How often a running starved node was declared dead, from the start of the quota to the end of the run.
    pub(super) deaths_of_starved: usize,
    pub(super) deaths_of_healthy: usize,
    /// How many of `deaths_of_healthy` were declared by healthy nodes.
    deaths_among_healthy: usize,
    /// Connections dialled in a second, as the kernel counts them.
    connections: f64,
    /// The connections that each node dialled per second, if the system counts them.
    pub(super) connections_of_each: Vec<f64>,
    /// The median and 99th percentile of the age of values, if the system has key-values.
    age: Option<[Duration; 2]>,
    bytes: f64,
    pub(super) bytes_afterwards: f64,
    /// The time from the start of the quota until every node had met all others, or `None` if the quota ended first.
    pub(super) formed: Option<Duration>,
    /// For each kill, the time until all healthy nodes knew of it, or `None` if some never did.
    pub(super) known: Vec<(Watcher, Option<Duration>)>,
}

impl Figures {
    pub(super) fn of(case: Case, quota: Option<f64>, throttled: u64, record: &Record) -> Result<Figures> {
        let Record { trial, during, told, kills, .. } = record;
        let formed = formed(record);
        ensure!(
            formed == Some(Duration::ZERO) || case.twin() == Case::TlsFree,
            "the nodes had not found each other when the quota began; raise --warm-up"
        );
        let deaths = false_deaths(record);
        let of_healthy = || deaths.iter().filter(|(_, subject)| !trial.is_starved(*subject));
        let limited = during.cores.iter().enumerate().filter(|(node, _)| quota.is_none() || trial.is_starved(*node));
        let counted = told.iter().filter_map(|told| told.connections);
        let connections_of_each: Vec<f64> = counted.map(|count| count as f64 / trial.window.seconds()).collect();
        ensure!(
            !trial.setup.is_tidings() || connections_of_each.len() + kills.len() == told.len(),
            "only {} nodes reported how many connections they dialled",
            connections_of_each.len()
        );
        Ok(Figures {
            case,
            setup: trial.setup,
            quota,
            used: limited.map(|(_, cores)| cores).sum(),
            throttled,
            deaths_of_starved: deaths.len() - of_healthy().count(),
            deaths_of_healthy: of_healthy().count(),
            deaths_among_healthy: of_healthy().filter(|(observer, _)| !trial.is_starved(*observer)).count(),
            connections: during.connections,
            connections_of_each,
            age: percentiles(told),
            bytes: during.bytes,
            bytes_afterwards: record.afterwards.as_ref().context("the cluster was not measured after the quota")?.bytes,
            formed,
            known: kills.iter().map(|kill| (kill.watcher, known(record, kill))).collect(),
        })
    }

    /// Formats the cluster's table row.
    #[must_use]
    pub fn row(&self) -> String {
        let Figures { case, setup, throttled, deaths_of_starved, deaths_of_healthy, connections, .. } = self;
        let or_dash = |figure: Option<String>| figure.unwrap_or_else(|| "-".to_owned());
        let (used, quota) = (self.used * 100.0, or_dash(self.quota.map(|quota| format!("{:.2}", quota * 100.0))));
        let worst = self.connections_of_each.iter().copied().reduce(f64::max);
        let worst = or_dash(worst.map(|worst| format!("{worst:.2}")));
        let age = or_dash(self.age.map(|ages| ages.map(|age| seconds(Some(age))).join(" / ")));
        format!(
            "| {case} | {setup} | {used:.2} / {quota} | {throttled} | {deaths_of_starved} / {deaths_of_healthy} | \
             {connections:.2} / {worst} | {age} | {:.0} / {:.0} | {} |",
            self.bytes,
            self.bytes_afterwards,
            self.remarks().join("; ")
        )
    }

    fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        if self.formed != Some(Duration::ZERO) {
            remarks.push(format!("formed: {}", seconds(self.formed)));
        }
        if self.deaths_of_healthy > 0 && self.quota.is_some() {
            remarks.push(format!("deaths among healthy nodes: {}", self.deaths_among_healthy));
        }
        if !self.known.is_empty() {
            let known: Vec<String> = self.known.iter().map(|(_, after)| seconds(*after)).collect();
            remarks.push(format!("kills known: {}", known.join(", ")));
        }
        remarks
    }
}

pub(super) fn seconds(time: Option<Duration>) -> String {
    time.map_or_else(|| "never".to_owned(), |time| format!("{:.1} s", time.as_secs_f64()))
}

/// Returns the observer and the subject of each false death since the quota began.
fn false_deaths(record: &Record) -> Vec<(usize, usize)> {
    let is_killed = |node, at| record.kills.iter().any(|kill| kill.victim == node && kill.at <= at);
    let mut deaths = Vec::new();
    for (observer, told) in record.told.iter().enumerate() {
        let verdicts = told.verdicts.iter().filter(|verdict| verdict.at >= record.trial.window.begin);
        let mistakes = verdicts.filter(|verdict| verdict.is_dead && !is_killed(verdict.subject, verdict.at));
        deaths.extend(mistakes.map(|verdict| (observer, verdict.subject)));
    }
    deaths
}

fn formed(record: &Record) -> Option<Duration> {
    let (window, others) = (record.trial.window, record.told.len() - 1);
    let has_met_all = |told: &Told| {
        let mut met = BTreeSet::new();
        told.verdicts.iter().find(|verdict| met.insert(verdict.subject) && met.len() == others).map(|last| last.at)
    };
    let last = record.told.iter().map(has_met_all).try_fold(window.begin, |last, at| Some(last.max(at?)))?;
    (last <= window.end).then(|| after(window.begin, last))
}

/// Returns the time from `kill` to the last healthy node's final verdict on the victim, or `None` unless all those
/// verdicts are deaths.
fn known(record: &Record, kill: &Kill) -> Option<Duration> {
    let is_healthy = |node| !record.trial.is_starved(node) && record.kills.iter().all(|kill| kill.victim != node);
    let mut healthy = record.told.iter().enumerate().filter(|(node, _)| is_healthy(*node));
    healthy.try_fold(Duration::ZERO, |longest, (_, told)| {
        let last = told.verdicts.iter().rfind(|verdict| verdict.subject == kill.victim)?;
        last.is_dead.then(|| longest.max(after(kill.at, last.at)))
    })
}

fn after(earlier: SystemTime, later: SystemTime) -> Duration {
    later.duration_since(earlier).unwrap_or_default()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::wire::member::Role;
    use crate::wire::report::Verdict;
    use crate::wire::trial::{Trial, Usage, Window};

    fn at(second: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(second)
    }

    /// Returns the record of four nodes that met at second 1. The last one has a quota from second 10 to 20.
    fn record() -> Record {
        let window = Window { begin: at(10), end: at(20) };
        let trial = Trial { starved: 1, ..Trial::new(Setup::TidingsKey, vec![Role::default(); 4], window) };
        let told = |own| {
            let others = (0..4).filter(|other| *other != own);
            let verdicts = others.map(|subject| Verdict { subject, is_dead: false, at: at(1) }).collect();
            Told { verdicts, connections: Some(own as u64), ages: vec![500, 600, 2_000], ..Told::default() }
        };
        let during = Usage { bytes: 900.0, connections: 0.15, cores: vec![0.1, 0.1, 0.1, 0.009], ..Usage::default() };
        let afterwards = Some(Usage { bytes: 1_000.0, ..Usage::default() });
        Record { trial, during, afterwards, told: (0..4).map(told).collect(), kills: Vec::new() }
    }

    fn tell(record: &mut Record, observer: usize, subject: usize, is_dead: bool, second: u64) {
        record.told[observer].verdicts.push(Verdict { subject, is_dead, at: at(second) });
    }

    /// The figures of a cluster in which nothing went wrong.
    pub(in crate::wire::quota) fn calm(case: Case) -> Figures {
        Figures::of(case, case.quota(1.0), 7, &record()).unwrap()
    }

    #[test]
    fn quota_figures_format_as_a_table_row() {
        let row = "| eight | tidings-key | 0.90 / 1.00 | 7 | 0 / 0 | 0.15 / 0.30 | 0.6 s / 2.0 s | 900 / 1000 |  |";
        assert_eq!(calm(Case::Eight).row(), row);
    }

    #[test]
    fn deaths_between_quota_start_and_kill_count_as_false() {
        let mut record = record();
        record.kills.push(Kill { victim: 2, at: at(15), watcher: Watcher::Starved });
        record.told[2].connections = None;
        for (observer, subject, second) in [(0, 1, 9), (0, 3, 11), (3, 1, 12), (1, 2, 14), (0, 2, 17), (1, 3, 25)] {
            tell(&mut record, observer, subject, true, second);
        }
        let figures = Figures::of(Case::Kill, Some(0.01), 0, &record).unwrap();
        assert_eq!((figures.deaths_of_starved, figures.deaths_of_healthy, figures.deaths_among_healthy), (2, 2, 1));
        // The starved node need not know.
        assert_eq!(figures.known, [(Watcher::Starved, Some(Duration::from_secs(2)))]);
        tell(&mut record, 1, 2, false, 18);
        assert_eq!(known(&record, &record.kills[0]), None);
    }

    #[test]
    fn cluster_counts_as_formed_once_all_nodes_have_met() {
        let mut record = record();
        record.told[1].verdicts.pop();
        tell(&mut record, 1, 0, true, 12);
        assert_eq!(formed(&record), None);
        tell(&mut record, 1, 3, false, 14);
        assert_eq!(formed(&record), Some(Duration::from_secs(4)));
        assert!(
            Figures::of(Case::Shared, None, 0, &record).is_err() && Figures::of(Case::Tls, None, 0, &record).is_ok()
        );
    }
}
