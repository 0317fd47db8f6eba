//! Compares settings of the failure detector in one run: fast detection against false alarms.
//!
//! As long as no node is declared dead, the detector's settings do not influence a cluster. So the cluster runs with
//! a threshold that is never reached, and a shadow detector per candidate observes the same heartbeats as each node.
//! If its phi exceeds a threshold for a running node, that would have been a false alarm. For a crashed node, the
//! core's own `HeartbeatWindow` provides the time of detection. Two
//! effects are not modelled: a false alarm does not change the heartbeat windows, and nodes dial crashed nodes until
//! the end of the run.

mod shadow;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::measure::Percentiles;
use crate::net::LinkConfig;
use crate::run::run_with_tap;
use crate::scenario::fault::{Fault, FaultKind};
use crate::scenario::{Checks, Protocol, Scenario, ScenarioError};
use crate::text::{Who, duration, optional_duration};

use self::shadow::Shadow;

/// The settings to compare, and the clusters to test them in. Can be written in TOML;
/// `crates/tidings-sim/frontier.toml` is the experiment behind the defaults.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Experiment {
    /// Thresholds to test with every candidate, in addition to its own.
    pub thresholds: Vec<f64>,
    /// The settings to compare.
    #[serde(rename = "candidate")]
    pub candidates: Vec<Candidate>,
    /// The clusters to test them in.
    #[serde(rename = "cluster")]
    pub clusters: Vec<Cluster>,
}

/// Settings of the failure detector.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Candidate {
    /// The name in tables and plots.
    pub name: String,
    /// The settings. Only those of the failure detector matter.
    #[serde(default)]
    pub protocol: Protocol,
}

/// A cluster, which runs once with each of its seeds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The number of nodes, at least four.
    pub nodes: usize,
    /// The number of seeds, counted from 1.
    pub seeds: u64,
    /// The duration of the run.
    #[serde(rename = "for", with = "duration")]
    pub duration: Duration,
    /// The probability that a packet is lost.
    #[serde(default)]
    pub loss: f64,
    /// When the last three nodes crash. If set, the run measures detection; otherwise, it counts false alarms.
    #[serde(default, with = "optional_duration", skip_serializing_if = "Option::is_none")]
    pub crash_at: Option<Duration>,
}

/// The result of one candidate with one threshold in one cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Point {
    /// The index of the candidate.
    pub candidate: usize,
    /// The index of the cluster.
    pub cluster: usize,
    /// The threshold.
    pub threshold: f64,
    /// How often a running node would have been declared dead.
    pub false_alarms: u64,
    /// The time after which the other nodes would have declared the crashed nodes dead.
    pub detection_s: Percentiles,
}

/// The number of nodes that crash in a cluster with `crash_at`.
const CRASHES: usize = 3;

/// The most pairs of a candidate and a threshold.
const MAX_POINTS: usize = 10_000;

/// A threshold that phi never reaches, so that no node is declared dead.
const NEVER: f64 = 1_000.0;

impl Experiment {
    /// The thresholds to test with a candidate, in order.
    #[must_use]
    pub fn thresholds_of(&self, candidate: &Candidate) -> Vec<f64> {
        let mut thresholds = self.thresholds.clone();
        thresholds.push(candidate.protocol.phi_threshold);
        thresholds.sort_by(f64::total_cmp);
        thresholds.dedup();
        thresholds
    }

    /// Runs one cluster with one seed.
    ///
    /// # Errors
    /// Returns an error if a setting of the cluster or of a candidate is out of range.
    pub fn run(&self, cluster: usize, seed: u64) -> Result<Heard, ScenarioError> {
        let Some(cluster) = self.clusters.get(cluster) else {
            return Err(ScenarioError::new(format!(
                "the experiment has no cluster {cluster}, only {}",
                self.clusters.len()
            )));
        };
        let points = self.candidates.len().saturating_mul(self.thresholds.len() + 1);
        if points > MAX_POINTS {
            return Err(ScenarioError::new(format!(
                "the candidates and thresholds make {points} pairs, allowed: up to {MAX_POINTS}; remove some"
            )));
        }
        let scenario = cluster.scenario(seed)?;
        scenario.validate()?;
        let mut shadow = Shadow::new(self, cluster, &scenario)?;
        run_with_tap(&scenario, &mut |world, node| shadow.step(world, node))?;
        Ok(shadow.finish())
    }

    /// Computes the results of all candidates in one cluster from its runs.
    #[must_use]
    pub fn points(&self, cluster: usize, heard: Vec<Heard>) -> Vec<Point> {
        let mut sum = heard.into_iter().reduce(Heard::plus).unwrap_or_default().0.into_iter();
        let mut points = Vec::new();
        for (candidate, settings) in self.candidates.iter().enumerate() {
            for threshold in self.thresholds_of(settings) {
                let Tally { false_alarms, detections } = sum.next().unwrap_or_default();
                let detection_s = Percentiles::of(detections);
                points.push(Point { candidate, cluster, threshold, false_alarms, detection_s });
            }
        }
        points
    }
}

impl Cluster {
    fn scenario(&self, seed: u64) -> Result<Scenario, ScenarioError> {
        if self.nodes <= CRASHES {
            return Err(ScenarioError::new(format!("cluster.nodes is {}, allowed: more than {CRASHES}", self.nodes)));
        }
        let faults = self.crash_at.map(|at| Fault {
            at,
            who: Who::Nodes(self.crashed().collect()),
            stagger: Duration::ZERO,
            times: 0,
            every: Duration::ZERO,
            kind: FaultKind::Crash { power: false },
        });
        Ok(Scenario {
            seed,
            nodes: self.nodes,
            duration: self.duration,
            checks: Checks::Off,
            protocol: Protocol { phi_threshold: NEVER, ..Protocol::default() },
            link: LinkConfig { loss: self.loss, ..LinkConfig::default() },
            faults: faults.into_iter().collect(),
            ..Scenario::default()
        })
    }

    fn crashed(&self) -> std::ops::Range<usize> {
        match self.crash_at {
            Some(_) => self.nodes - CRASHES..self.nodes,
            None => 0..0,
        }
    }
}

/// The observations of all shadow detectors in one run.
#[derive(Clone, Debug, Default)]
pub struct Heard(Vec<Tally>);

/// The results of one candidate with one threshold.
#[derive(Clone, Debug, Default)]
struct Tally {
    false_alarms: u64,
    detections: Vec<Duration>,
}

impl Heard {
    fn plus(mut self, other: Heard) -> Heard {
        for (here, there) in self.0.iter_mut().zip(other.0) {
            here.false_alarms += there.false_alarms;
            here.detections.extend(there.detections);
        }
        self
    }
}

#[cfg(test)]
mod tests;
