//! The precedence rule: nodes that have ended or never existed cannot displace running ones.

use std::collections::BTreeSet;

use tidings_core::{EventKind, NodeId};

use super::Runs;
use super::violation::{Rule, Violation};
use crate::scenario::Scenario;
use crate::scenario::fault::FaultKind;
use crate::world::World;
use crate::world::stranger::Lie;

/// Checks the precedence rule in scenarios whose only faults are nodes that end, come and go, or are invented by
/// strangers.
#[derive(Debug)]
pub(crate) struct Precedence {
    /// The nodes that no fault affects. The rule protects them once the cluster has converged.
    spared: Vec<usize>,
    is_settled: bool,
}

impl Precedence {
    /// Returns `None` if the rule does not apply to the scenario. `touched` holds the nodes that are affected by faults
    /// other than strangers' lies.
    pub(crate) fn new(scenario: &Scenario, touched: &BTreeSet<usize>) -> Option<Precedence> {
        let is_of_kind = |kind: &FaultKind| match kind {
            FaultKind::Stranger { lies, as_owner, .. } => {
                !as_owner && lies.iter().all(|lie| matches!(lie, Lie::Invent { .. }))
            }
            FaultKind::Churn { .. } | FaultKind::Crash { .. } | FaultKind::Leave {} | FaultKind::Restart { .. } => true,
            _ => false,
        };
        let is_strict = scenario.is_clean() && scenario.boot_over.is_zero() && !scenario.faults.is_empty();
        if !is_strict || !scenario.faults.iter().all(|fault| is_of_kind(&fault.kind)) {
            return None;
        }
        let spared: Vec<usize> = (0..scenario.nodes).filter(|index| !touched.contains(index)).collect();
        (spared.len() > 1).then_some(Precedence { spared, is_settled: false })
    }

    /// Starts enforcing the rule once the cluster has converged.
    pub(crate) fn settle(&mut self, is_converged: bool) {
        self.is_settled |= is_converged;
    }

    /// Fails if one unaffected node reports another as dead, left or forgotten.
    pub(crate) fn event(&self, world: &World, runs: &Runs, index: usize, kind: &EventKind) -> Result<(), Violation> {
        let (EventKind::NodeDied { node, .. } | EventKind::NodeLeft { node } | EventKind::NodeForgotten { node }) =
            kind
        else {
            return Ok(());
        };
        let of = self.spared.iter().find(|of| world.node(**of).is_some_and(|other| other.id() == node));
        if !self.is_settled || of.is_none() || !self.spared.contains(&index) || !runs.is_running(node) {
            return Ok(());
        }
        let message = format!("node {index} reports: {kind}, although no fault affects either node");
        Err(Violation { at: world.now(), rule: Rule::Precedence, message })
    }

    /// Checks that the unaffected nodes consider each other live. `live` returns the peers that a node considers live.
    pub(crate) fn check<'a>(
        &self,
        world: &World,
        live: impl Fn(usize) -> Option<&'a BTreeSet<NodeId>>,
        cluster_of: impl Fn(usize) -> usize,
    ) -> Result<(), Violation> {
        if !self.is_settled {
            return Ok(());
        }
        for observer in &self.spared {
            for of in self.spared.iter().filter(|of| *of != observer && cluster_of(**of) == cluster_of(*observer)) {
                let Some(id) = world.node(*of).map(|node| node.id()) else { continue };
                if live(*observer).is_some_and(|live| !live.contains(id)) {
                    let message =
                        format!("node {observer} does not consider {id} live, although no fault affects either");
                    return Err(Violation { at: world.now(), rule: Rule::Precedence, message });
                }
            }
        }
        Ok(())
    }
}
