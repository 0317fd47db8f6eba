//! The shadow detectors of all candidates for all nodes of a run.

use tidings_core::internal::{Detector, HeartbeatWindow};
use tidings_core::{Config, Instant};

use super::{Cluster, Experiment, Heard, Tally};
use crate::scenario::{Protocol, Scenario, ScenarioError};
use crate::world::World;

pub(super) struct Shadow {
    /// The configs of each candidate, one per threshold, in ascending order.
    candidates: Vec<Vec<Config>>,
    tallies: Vec<Vec<Tally>>,
    crash: Option<Instant>,
    crashed: std::ops::Range<usize>,
    crashed_names: Vec<String>,
    observers: Vec<Observer>,
    end: Instant,
}

/// The heartbeats that one node has received, in the order of [`Node::heartbeats`](tidings_core::Node::heartbeats).
/// That order is stable, because no node is forgotten.
#[derive(Default)]
struct Observer {
    subjects: Vec<Subject>,
    failure_ratio: f64,
}

struct Subject {
    is_crashed: bool,
    heartbeat: u64,
    failure_ratio: f64,
    /// One window per candidate.
    windows: Vec<HeartbeatWindow>,
}

impl Shadow {
    pub(super) fn new(
        experiment: &Experiment,
        cluster: &Cluster,
        scenario: &Scenario,
    ) -> Result<Shadow, ScenarioError> {
        let mut candidates = Vec::new();
        for candidate in &experiment.candidates {
            let mut configs = Vec::new();
            for phi_threshold in experiment.thresholds_of(candidate) {
                let protocol = Protocol { phi_threshold, ..candidate.protocol.clone() };
                let scenario = Scenario { protocol, ..scenario.clone() };
                scenario.validate().map_err(|error| ScenarioError::new(format!("{}: {error}", candidate.name)))?;
                configs.push(scenario.config(0, 1));
            }
            candidates.push(configs);
        }
        let tallies = candidates.iter().map(|configs| vec![Tally::default(); configs.len()]).collect();
        let name = |index| scenario.config(index, 1).node_id.name().to_string();
        Ok(Shadow {
            candidates,
            tallies,
            crash: cluster.crash_at.map(|at| Instant::ZERO + at),
            crashed: cluster.crashed(),
            crashed_names: cluster.crashed().map(name).collect(),
            observers: (0..cluster.nodes).map(|_| Observer::default()).collect(),
            end: Instant::ZERO + cluster.duration,
        })
    }

    /// Feeds any new heartbeats of the node `index` to its shadow detectors.
    pub(super) fn step(&mut self, world: &World, index: usize) {
        let Some(node) = world.node(index) else { return };
        let now = world.local_now(index);
        let failure_ratio = node.failure_ratio();
        let Shadow { candidates, tallies, observers, crashed_names, .. } = self;
        let observer = &mut observers[index];
        observer.failure_ratio = failure_ratio;
        let mut detectors = None;
        for (position, (id, heartbeat)) in node.heartbeats().enumerate() {
            let Some(subject) = observer.subjects.get_mut(position) else {
                let is_crashed = crashed_names.iter().any(|name| name == id.name());
                let windows = vec![HeartbeatWindow::default(); candidates.len()];
                observer.subjects.push(Subject { is_crashed, heartbeat, failure_ratio, windows });
                continue;
            };
            if heartbeat > subject.heartbeat {
                let detectors = detectors.get_or_insert_with(|| detectors_of(candidates, failure_ratio));
                subject.count_alarms(now, candidates, detectors, tallies);
                for (window, detector) in subject.windows.iter_mut().zip(detectors) {
                    window.report_heartbeat(now, detector);
                }
                (subject.heartbeat, subject.failure_ratio) = (heartbeat, failure_ratio);
            }
        }
    }

    /// Evaluates the silences that remain at the end of the run, and returns the results.
    pub(super) fn finish(self) -> Heard {
        let Shadow { candidates, mut tallies, observers, crashed, .. } = self;
        for (_, observer) in observers.iter().enumerate().filter(|(index, _)| !crashed.contains(index)) {
            let detectors = detectors_of(&candidates, observer.failure_ratio);
            for subject in &observer.subjects {
                match self.crash.filter(|_| subject.is_crashed) {
                    Some(crash) => subject.detect(crash, &candidates, &mut tallies),
                    None => subject.count_alarms(self.end, &candidates, &detectors, &mut tallies),
                }
            }
        }
        Heard(tallies.into_iter().flatten().collect())
    }
}

impl Subject {
    /// Counts a false alarm for each threshold that phi exceeds at `now`.
    fn count_alarms(
        &self,
        now: Instant,
        candidates: &[Vec<Config>],
        detectors: &[Detector],
        tallies: &mut [Vec<Tally>],
    ) {
        for (position, window) in self.windows.iter().enumerate() {
            let Some(phi) = window.phi(now, &detectors[position]) else { continue };
            for (config, tally) in candidates[position].iter().zip(&mut tallies[position]) {
                if phi <= config.failure_detector.phi_threshold {
                    break;
                }
                tally.false_alarms += 1;
            }
        }
    }

    /// Records when each config would have detected the crash, given its state at the last heartbeat.
    fn detect(&self, crash: Instant, candidates: &[Vec<Config>], tallies: &mut [Vec<Tally>]) {
        for (position, window) in self.windows.iter().enumerate() {
            for (config, tally) in candidates[position].iter().zip(&mut tallies[position]) {
                if let Some(at) = window.suspect_at(&Detector::new(config, self.failure_ratio)) {
                    tally.detections.push(at.saturating_duration_since(crash));
                }
            }
        }
    }
}

/// Creates one detector per candidate, which is enough because phi does not depend on the threshold.
fn detectors_of(candidates: &[Vec<Config>], failure_ratio: f64) -> Vec<Detector> {
    candidates.iter().filter_map(|configs| Some(Detector::new(configs.first()?, failure_ratio))).collect()
}
