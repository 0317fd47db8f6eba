//! What tidings must achieve under quotas.

use std::fmt;
use std::time::Duration;

use super::figures::{Figures, seconds};
use super::{Case, Run};
use crate::wire::trial::Watcher;

/// Under a quota, a node may dial this many times as often as without one, or `CONNECTIONS_ALLOWED` times a second.
const CONNECTIONS_FACTOR: f64 = 2.0;
const CONNECTIONS_ALLOWED: f64 = 1.0;
/// The fraction by which traffic after the quota may differ from that of the same cluster without a quota.
const TRAFFIC_TOLERANCE: f64 = 0.25;
/// How soon all healthy nodes must know of a kill: first if the victim's watcher is healthy, then if it is starved.
const KNOWN_WITHIN: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(8)];

/// One requirement on one cluster, over all runs.
#[derive(Clone, Debug)]
pub struct Criterion {
    what: String,
    /// The figure of each run.
    found: Vec<String>,
    /// Whether every run met the requirement.
    pub is_met: bool,
}

/// Checks the tidings clusters against the criteria. Other systems run only for comparison.
#[must_use]
pub fn judge(runs: &[Run]) -> Vec<Criterion> {
    let mut all: Vec<Criterion> = Vec::new();
    for run in runs {
        for twin in run.figures.iter().filter(|twin| twin.setup.is_tidings()) {
            let same = run.figures.iter().filter(|other| (other.case.twin(), other.setup) == (twin.case, twin.setup));
            for criterion in same.flat_map(|figures| criteria(figures, twin)) {
                match all.iter_mut().find(|earlier| earlier.what == criterion.what) {
                    Some(earlier) => {
                        earlier.found.extend(criterion.found);
                        earlier.is_met &= criterion.is_met;
                    }
                    None => all.push(criterion),
                }
            }
        }
    }
    all
}

fn criteria(figures: &Figures, twin: &Figures) -> Vec<Criterion> {
    let Figures { case, setup, .. } = *figures;
    let mut criteria = Vec::new();
    let mut require = |what: &str, is_met, found: String| {
        criteria.push(Criterion { what: format!("{case}, {setup}: {what}"), found: vec![found], is_met });
    };
    let (healthy, all) = (figures.deaths_of_healthy, figures.deaths_of_healthy + figures.deaths_of_starved);
    match case {
        Case::Kill => {}
        Case::Crawl => require("no healthy node is declared dead", healthy == 0, healthy.to_string()),
        _ => require("nobody is declared dead", all == 0, all.to_string()),
    }
    if case.twin() == Case::TlsFree {
        require("all nodes find each other", figures.formed.is_some(), seconds(figures.formed));
    }
    if matches!(case, Case::Shared | Case::Eight | Case::Tls) {
        let allowed = twin.connections_of_each.iter().map(|free| (free * CONNECTIONS_FACTOR).max(CONNECTIONS_ALLOWED));
        let nodes = figures.connections_of_each.iter().copied().zip(allowed);
        let (rate, allowed) = nodes.max_by(|a, b| (a.0 / a.1).total_cmp(&(b.0 / b.1))).unwrap_or((f64::NAN, 0.0));
        let what = "no node dials more than twice as often as without the quota, or once a second";
        require(what, rate <= allowed, format!("{rate:.2} of {allowed:.2}"));
    }
    if matches!(case, Case::Shared | Case::Eight | Case::Crawl | Case::Tls) {
        let ratio = figures.bytes_afterwards / twin.bytes_afterwards;
        let what = "10 s after the quota, traffic is within a quarter of that without one";
        require(what, (ratio - 1.0).abs() <= TRAFFIC_TOLERANCE, format!("{:.0} %", ratio * 100.0));
    }
    for &(watcher, after) in &figures.known {
        let (state, limit) = match watcher {
            Watcher::Healthy => ("healthy", KNOWN_WITHIN[0]),
            Watcher::Starved => ("starved", KNOWN_WITHIN[1]),
        };
        let what = format!("the healthy know of a kill within {limit:?} if its watcher is {state}");
        require(&what, after.is_some_and(|after| after <= limit), seconds(after));
    }
    criteria
}

impl fmt::Display for Criterion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<6} {} ({})", if self.is_met { "met" } else { "MISSED" }, self.what, self.found.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Setup;
    use crate::wire::quota::figures::tests::calm;

    /// Judges three runs, with `change` applied to the second, and returns the missed criteria.
    fn missed(case: Case, change: impl FnOnce(&mut Figures, &mut Figures)) -> String {
        let run = |figures, twin| Run { scale: 1.0, cores: 1.0, figures: vec![twin, figures] };
        let (mut figures, mut twin) = (calm(case), calm(case.twin()));
        let calm = run(figures.clone(), twin.clone());
        change(&mut figures, &mut twin);
        let criteria = judge(&[calm.clone(), run(figures, twin), calm]);
        criteria.iter().filter(|criterion| !criterion.is_met).map(Criterion::to_string).collect()
    }

    #[test]
    fn single_death_in_any_run_fails_the_criteria() {
        for case in [Case::Shared, Case::Eight, Case::Tls] {
            assert_eq!(missed(case, |_, _| {}), "");
            let missed = missed(case, |figures, _| figures.deaths_of_starved = 1);
            assert_eq!(missed, format!("MISSED {case}, tidings-key: nobody is declared dead (0, 1, 0)"));
        }
        assert_eq!(missed(Case::Crawl, |figures, _| figures.deaths_of_starved = 1), "");
        assert!(missed(Case::Crawl, |figures, _| figures.deaths_of_healthy = 1).contains("no healthy node"));
        assert!(missed(Case::Tls, |_, twin| twin.deaths_of_healthy = 1).contains("tls-free"));
        assert!(missed(Case::Tls, |figures, _| figures.formed = None).contains("find each other"));
    }

    #[test]
    fn criteria_apply_only_to_tidings() {
        let kinship = |figures: &mut Figures, twin: &mut Figures| {
            (figures.setup, twin.setup, figures.deaths_of_healthy) = (Setup::Kinship, Setup::Kinship, 1);
        };
        assert_eq!(missed(Case::Shared, kinship), "");
    }

    #[test]
    fn dial_criterion_allows_double_rate_or_one_per_second() {
        for (free, starved, is_met) in [(0.0, 1.0, true), (0.4, 1.1, false), (3.0, 6.0, true), (3.0, 6.1, false)] {
            let missed = missed(Case::Eight, |figures, twin| {
                (twin.connections_of_each[2], figures.connections_of_each[2]) = (free, starved);
            });
            assert_eq!(missed.is_empty(), is_met, "{free} {starved}: {missed}");
        }
    }

    #[test]
    fn traffic_after_the_quota_must_stay_near_the_control() {
        for (bytes, is_met) in [(740.0, false), (760.0, true), (1_240.0, true), (1_260.0, false)] {
            assert_eq!(
                missed(Case::Crawl, |figures, _| figures.bytes_afterwards = bytes).is_empty(),
                is_met,
                "{bytes}"
            );
        }
    }

    #[test]
    fn starved_watcher_gets_a_longer_detection_deadline() {
        let is_met = |watcher, millis: Option<u64>| {
            missed(Case::Kill, |figures, _| figures.known = vec![(watcher, millis.map(Duration::from_millis))])
                .is_empty()
        };
        assert!(is_met(Watcher::Healthy, Some(3_000)) && !is_met(Watcher::Healthy, Some(3_100)));
        assert!(is_met(Watcher::Starved, Some(8_000)) && !is_met(Watcher::Starved, Some(8_100)));
        assert!(!is_met(Watcher::Starved, None));
    }
}
