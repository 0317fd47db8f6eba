//! The rule that a fault harms only the nodes that it touches.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use tidings_core::{EventKind, Instant, NodeId};

use super::{Rule, Violation};
use crate::measure::Measure;
use crate::scenario::Scenario;
use crate::scenario::fault::{Fault, FaultKind};
use crate::text::Who;
use crate::world::World;

/// The time within which healthy nodes must find a crash.
const DETECTION_BOUND: Duration = Duration::from_secs(30);

/// The time within which a node must report that it reaches under a quarter of the members.
const ISOLATION_BOUND: Duration = Duration::from_secs(15);

/// Checks the guarantees of containment and isolation, in a formed cluster with default settings.
#[derive(Debug, Default)]
pub(crate) struct Containment {
    /// The number of faults that impair each node. Nodes without one are healthy.
    impaired: BTreeMap<usize, usize>,
    /// The nodes that must report isolation, unless they have a second fault, and when.
    cut_off: Vec<(usize, Range<Instant>)>,
    /// The runs that have ended, each with the time from which no healthy node may list it.
    ended: Vec<(NodeId, Instant)>,
}

impl Containment {
    /// Returns `None` unless two thirds of the nodes run and reach each other throughout. `targets` has the nodes of
    /// each of the scenario's faults.
    pub(crate) fn new(scenario: &Scenario, targets: &[Vec<usize>], starved: &BTreeSet<usize>) -> Option<Containment> {
        if !scenario.has_time_bounds() {
            return None;
        }

        let mut rule =
            Containment { impaired: starved.iter().map(|node| (*node, 1)).collect(), ..Containment::default() };
        let mut stopped: BTreeSet<usize> = BTreeSet::new();
        for (fault, who) in scenario.faults.iter().zip(targets) {
            match &fault.kind {
                FaultKind::Crash { .. } | FaultKind::Restart { .. } | FaultKind::Leave {} => stopped.extend(who),
                FaultKind::Pause { .. } | FaultKind::Loss { .. } | FaultKind::Deaf { .. } => rule.impair(who),
                FaultKind::Partition { duration } => rule.cut(scenario, fault, who, *duration),
                FaultKind::Cut { to: Who::Nodes(to), .. } => rule.impair(if to.len() < who.len() { to } else { who }),
                _ => return None,
            }
        }

        rule.cut_off.retain(|(node, _)| !stopped.contains(node) && rule.impaired.get(node) == Some(&1));
        let touched = stopped.iter().chain(rule.impaired.keys()).collect::<BTreeSet<&usize>>().len();
        (touched * 3 <= scenario.nodes).then_some(rule)
    }

    fn impair(&mut self, who: &[usize]) {
        for node in who {
            *self.impaired.entry(*node).or_default() += 1;
        }
    }

    fn cut(&mut self, scenario: &Scenario, fault: &Fault, who: &[usize], duration: Duration) {
        self.impair(who);
        if who.len() * 4 < scenario.nodes {
            let from = Instant::ZERO + fault.at + ISOLATION_BOUND;
            let until = Instant::ZERO + (fault.at + duration).min(scenario.duration);
            self.cut_off.extend(who.iter().map(|node| (*node, from..until)));
        }
    }

    fn is_healthy(&self, node: usize) -> bool {
        !self.impaired.contains_key(&node)
    }

    /// Records the end of a process.
    pub(crate) fn end(&mut self, now: Instant, id: &NodeId) {
        self.ended.push((id.clone(), now + DETECTION_BOUND));
    }

    /// Fails if a healthy node reports isolation, or the death of a healthy node that runs.
    pub(crate) fn event(
        &self,
        world: &World,
        measure: &Measure,
        index: usize,
        kind: &EventKind,
    ) -> Result<(), Violation> {
        let is_wrong = match kind {
            EventKind::Isolated { .. } => true,
            EventKind::NodeDied { node, .. } => {
                measure.index_of(node).is_some_and(|subject| self.is_healthy(subject) && runs(world, measure, node))
            }
            _ => false,
        };
        if is_wrong && self.is_healthy(index) {
            return Err(violation(world, format!("node {index} reports: {kind}, although no fault explains that")));
        }
        Ok(())
    }

    /// Fails if a crash or a node's isolation has gone unnoticed for too long.
    pub(crate) fn check(&self, world: &World, measure: &Measure) -> Result<(), Violation> {
        for (id, _) in self.ended.iter().filter(|(id, due)| *due <= world.now() && !runs(world, measure, id)) {
            let mut healthy = world.running().filter(|index| self.is_healthy(*index));
            if let Some(index) = healthy.find(|index| measure.live(*index).is_some_and(|live| live.contains(id))) {
                return Err(violation(
                    world,
                    format!("node {index} lists {id} over {DETECTION_BOUND:?} after its end"),
                ));
            }
        }

        for (index, _) in self.cut_off.iter().filter(|(_, period)| period.contains(&world.now())) {
            if let Some(ratio) = world.node(*index).map(|node| node.reachable_ratio()).filter(|ratio| *ratio >= 0.5) {
                return Err(violation(
                    world,
                    format!("node {index} is cut off, but its reachable_ratio is {ratio:.2}"),
                ));
            }
        }
        Ok(())
    }
}

fn runs(world: &World, measure: &Measure, id: &NodeId) -> bool {
    measure.index_of(id).and_then(|index| world.node(index)).is_some_and(|node| node.id() == id)
}

fn violation(world: &World, message: String) -> Violation {
    Violation { at: world.now(), rule: Rule::Containment, message }
}
