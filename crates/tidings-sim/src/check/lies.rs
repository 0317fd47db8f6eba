//! The rule about lies: a single stranger can keep few nodes under suspicion and none dead, and the cluster recovers
//! soon after it is gone.

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_core::{EventKind, Instant, NodeId};

use super::Runs;
use super::violation::{Rule, Violation};
use crate::scenario::Scenario;
use crate::scenario::fault::FaultKind;
use crate::world::World;

/// The maximum number of running nodes that may be missing from some node's live set while one stranger lies.
const MOST_SUSPECTS: usize = 3;

/// Checks the rule about lies in scenarios whose only faults are strangers that lie one at a time.
#[derive(Debug)]
pub(crate) struct LieCheck {
    /// Whether the cluster had converged before a stranger began to lie.
    is_settled: bool,
    /// The deadline by which the cluster must have recovered from the last stranger.
    recovery_deadline: Option<Instant>,
    recovery_time: Duration,
}

impl LieCheck {
    /// Returns `None` if the rule does not apply to the scenario.
    pub(crate) fn new(scenario: &Scenario) -> Option<LieCheck> {
        let stranger = |kind: &FaultKind| match kind {
            FaultKind::Stranger { duration, .. } => Some(*duration),
            _ => None,
        };
        let mut lies: Vec<(Duration, Duration)> = Vec::new();
        for fault in &scenario.faults {
            lies.push((fault.at, fault.at + stranger(&fault.kind)? + fault.every * fault.times));
        }
        lies.sort_unstable();
        let recovery_time = Duration::from_secs(30).max(scenario.protocol.interval * 30);
        let is_one_at_a_time = lies.windows(2).all(|pair| pair[0].1 + recovery_time < pair[1].0);
        let is_strict = !lies.is_empty() && is_one_at_a_time && scenario.is_clean() && scenario.boot_over.is_zero();
        is_strict.then_some(LieCheck { is_settled: false, recovery_deadline: None, recovery_time })
    }

    /// Records that a stranger starts to lie.
    pub(crate) fn begin(&mut self, is_converged: bool) {
        self.is_settled |= is_converged;
        self.recovery_deadline = None;
    }

    /// Records that the stranger is gone, and starts the time limit for recovery.
    pub(crate) fn end(&mut self, now: Instant) {
        self.recovery_deadline = Some(now + self.recovery_time);
    }

    /// Returns whether the time limit for recovery is running. Users do not write during that time.
    pub(crate) fn is_recovering(&self) -> bool {
        self.recovery_deadline.is_some()
    }

    /// Returns `true` once when the time limit for recovery has passed, if the cluster had converged before the lies.
    pub(crate) fn is_due(&mut self, now: Instant) -> bool {
        self.recovery_deadline.take_if(|at| *at <= now).is_some() && self.is_settled
    }

    /// Fails if the event reports a running node as dead, left or restarted.
    pub(crate) fn event(&self, world: &World, runs: &Runs, index: usize, kind: &EventKind) -> Result<(), Violation> {
        let (EventKind::NodeDied { node, .. }
        | EventKind::NodeLeft { node }
        | EventKind::NodeRestarted { old: node, .. }) = kind
        else {
            return Ok(());
        };
        if !self.is_settled || !runs.is_running(node) {
            return Ok(());
        }
        let message = format!("node {index} reports: {kind}, but that node is still running");
        Err(Violation { at: world.now(), rule: Rule::Word, message })
    }

    /// Fails if too many running nodes are missing from some node's live set. `live` returns the peers that a node
    /// considers live.
    pub(crate) fn check<'a>(
        &self,
        world: &World,
        live: impl Fn(usize) -> Option<&'a BTreeSet<NodeId>>,
        cluster_of: impl Fn(usize) -> usize,
    ) -> Result<(), Violation> {
        if !self.is_settled {
            return Ok(());
        }
        let running: Vec<(usize, &NodeId)> =
            world.running().filter_map(|index| Some((index, world.node(index)?.id()))).collect();
        let is_missed = |(owner, id): &(usize, &NodeId)| {
            let mut others =
                running.iter().filter(|(index, _)| index != owner && cluster_of(*index) == cluster_of(*owner));
            others.any(|(index, _)| live(*index).is_some_and(|live| !live.contains(*id)))
        };
        let suspects: Vec<usize> = running.iter().filter(|node| is_missed(node)).map(|(index, _)| *index).collect();
        if suspects.len() <= MOST_SUSPECTS {
            return Ok(());
        }
        let message = format!("a single stranger keeps nodes {suspects:?} out of some node's live set");
        Err(Violation { at: world.now(), rule: Rule::Word, message })
    }
}
