//! Checks a run against the [`Rule`]s.
//!
//! A check only reads the [`World`], and draws from a random source of its own. So adding or changing one keeps the hash of a
//! run. The one exception is `lies`: users do not write while it waits for a recovery.
//!
//! | modules | their job |
//! |---|---|
//! | `history`, `runs`, `messages`, `troubles` | record what really happened: the writes, processes, messages and faults |
//! | this one, with `replay` and `age` | [`Checker`] compares each watched node with that record, and with the core's invariants |
//! | `lies`, `precedence`, `containment`, `departure`, `calm_returns` | each checks one rule for the whole cluster. The simulation creates those that apply to its scenario |
//!
//! The names of the rules are public. The limits in the last row come from the documented guarantees, so change both
//! together.

mod age;
mod calm_returns;
mod containment;
mod departure;
mod history;
mod lies;
mod messages;
mod precedence;
mod replay;
mod runs;
mod troubles;
mod violation;

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::internal::NodeIo;
use tidings_core::invariants::{self, Monitor};
use tidings_core::{Event, EventKind, Instant, Node, NodeId};

use age::Ages;
pub(crate) use calm_returns::CalmReturns;
pub(crate) use containment::Containment;
pub(crate) use departure::Departure;
pub(crate) use history::History;
pub(crate) use lies::LieCheck;
pub(crate) use messages::SentMessages;
pub(crate) use precedence::Precedence;
pub(crate) use replay::Replay;
pub(crate) use runs::Runs;
pub(crate) use troubles::Trouble;
pub use violation::{Rule, Violation};

use crate::random::Random;
use crate::scenario::fault::FaultKind;
use crate::scenario::host_fault::HostFault;
use crate::scenario::{Checks, Scenario};
use crate::world::{World, address};

/// The maximum number of nodes that sampled checks watch.
const MAX_WATCHED: usize = 32;
/// The average number of entries checked per step. Checking a node takes time in proportion to its key-values, so
/// larger nodes are checked less often.
const ENTRIES_PER_STEP: f64 = 8.0;
/// The fixed cost of checking a node, in entries.
const ENTRIES_PER_CHECK: usize = 24;

/// Checks the nodes of a run against the rules.
#[derive(Debug)]
pub(crate) struct Checker {
    checks: Checks,
    /// The nodes that are checked, by index.
    watched: BTreeMap<usize, Watched>,
    /// The sorted indexes of all nodes that have not been retired, running or not.
    present: Vec<usize>,
    /// The final states of ended runs, against which other nodes' replicas are checked.
    final_states: BTreeMap<NodeId, Node>,
    pub(crate) runs: Runs,
    /// The limits of the age rule. `None` if the rule does not apply to the scenario.
    ages: Option<Ages>,
    /// Whether the scenario has liars, so that replicas may have to roll back.
    has_liars: bool,
    /// The probability that a watched node is checked after an input.
    check_probability: f64,
    /// Chooses what sampled checks examine. The run itself never draws from it.
    random: Random,
    pub(crate) history: History,
    pub(crate) messages: SentMessages,
}

#[derive(Debug, Default)]
struct Watched {
    replay: Replay,
    monitor: Monitor,
}

impl Checker {
    pub(crate) fn new(scenario: &Scenario, host_faults: &[HostFault], mut random: Random) -> Checker {
        let watched = match scenario.checks {
            Checks::Off => Vec::new(),
            Checks::Sampled => random.sample(scenario.nodes, MAX_WATCHED),
            Checks::Full => (0..scenario.nodes).collect(),
        };
        let entries = ENTRIES_PER_CHECK + scenario.nodes * (1 + scenario.workload.keys);
        let check_probability =
            if scenario.checks == Checks::Full { 1.0 } else { (ENTRIES_PER_STEP / entries as f64).min(1.0) };
        Checker {
            checks: scenario.checks,
            watched: watched.into_iter().map(|index| (index, Watched::default())).collect(),
            present: Vec::new(),
            final_states: BTreeMap::new(),
            runs: Runs::default(),
            ages: Ages::new(scenario, host_faults),
            has_liars: scenario.faults.iter().any(|fault| match &fault.kind {
                FaultKind::Stranger { .. } => true,
                FaultKind::Forge { claim, .. } => claim.raises_numbers(),
                _ => false,
            }),
            check_probability,
            random,
            history: History::default(),
            messages: SentMessages::default(),
        }
    }

    /// Records the start of a process. `before` is the final state of the previous process on that host.
    pub(crate) fn begin(&mut self, index: usize, id: &NodeId, before: Option<Node>) {
        self.history.begin(id);
        self.runs.begin(id);
        if let Err(place) = self.present.binary_search(&index) {
            self.present.insert(place, index);
        }
        // Checking a node's events takes memory, so nodes that churn adds are checked only up to a limit.
        if self.watched.contains_key(&index) || (self.checks != Checks::Off && self.watched.len() < MAX_WATCHED) {
            self.watched.insert(index, Watched::default());
        }
        if let Some(node) = before.filter(|_| self.checks != Checks::Off) {
            self.final_states.insert(node.id().clone(), node);
        }
    }

    /// Records the end of a process.
    pub(crate) fn end(&mut self, now: Instant, id: &NodeId) {
        self.runs.end(now, id);
    }

    /// Records that a process has moved to a new address, and so has the id `new`. `before` is its state before the
    /// move.
    pub(crate) fn moved(&mut self, now: Instant, index: usize, before: Node, new: &NodeId) {
        let old = before.id().clone();
        self.history.moved(&old, new);
        self.runs.begin(new);
        self.runs.end(now, &old);
        if self.checks != Checks::Off {
            self.final_states.insert(old, before);
        }
        // Reset the monitor, because the node now reports itself under another id.
        if let Some(watched) = self.watched.get_mut(&index) {
            watched.monitor = Monitor::default();
        }
    }

    /// Stops checking a node whose host has been removed.
    pub(crate) fn retire(&mut self, index: usize) {
        self.watched.remove(&index);
        if let Ok(place) = self.present.binary_search(&index) {
            self.present.remove(place);
        }
    }

    /// Returns the indexes of all nodes that have not been retired, running or not, except clones.
    pub(crate) fn present(&self) -> impl Iterator<Item = usize> {
        self.present.iter().copied()
    }

    /// Discards the runs that ended before `then`, so that memory stays bounded in long simulations. Returns their ids.
    pub(crate) fn forget_before(&mut self, then: Instant) -> Vec<NodeId> {
        let over = self.runs.forget_before(then);
        for run in &over {
            self.history.forget(run);
            self.final_states.remove(run);
            for watched in self.watched.values_mut() {
                watched.replay.forget(run);
            }
        }
        over
    }

    /// Checks the age rule at every watched node. This visits every member, so it runs only once a round.
    pub(crate) fn check_ages(&mut self, world: &World) -> Result<(), Violation> {
        let Some(ages) = &mut self.ages else { return Ok(()) };
        for index in self.watched.keys() {
            ages.check(world, &self.runs, *index).map_err(|message| violation(world, *index, (Rule::Age, message)))?;
        }
        Ok(())
    }

    /// Checks an event that the node `index` has emitted.
    pub(crate) fn event(&mut self, world: &World, index: usize, event: &Event) -> Result<(), Violation> {
        let Some(watched) = self.watched.get_mut(&index) else { return Ok(()) };
        watched.replay.take(event, &self.history, &self.runs).map_err(|found| violation(world, index, found))?;
        // Observe now: a forgotten node that returns before the next check would seem to have rolled back.
        match (&event.kind, world.node(index)) {
            (EventKind::NodeForgotten { .. }, Some(node)) if !self.has_liars => {
                watched.monitor.observe(world.local_now(index), node).map_err(|found| broken_invariant(world, found))
            }
            _ => Ok(()),
        }
    }

    /// Checks a node after it has handled an input. Sampled checks skip most steps.
    pub(crate) fn step(&mut self, world: &World, index: usize) -> Result<(), Violation> {
        if let Some(excess) = world.too_dear().filter(|_| self.checks != Checks::Off) {
            return Err(broken_invariant(world, excess.clone()));
        }
        if !self.watched.contains_key(&index) || !self.random.chance(self.check_probability) {
            return Ok(());
        }
        self.check_node(world, index)?;
        // Comparing all pairs would cost too much, so pick a random owner each time.
        let owner = self.present.get(self.random.index(self.present.len())).copied();
        self.check_replicas(world, owner.unwrap_or(index), index)
    }

    /// Checks every watched node, and its replicas of all other nodes.
    pub(crate) fn sweep(&mut self, world: &World) -> Result<(), Violation> {
        let watched: Vec<usize> = self.watched.keys().copied().collect();
        for index in &watched {
            self.check_node(world, *index)?;
            for owner in &self.present {
                self.check_replicas(world, *owner, *index)?;
            }
        }
        Ok(())
    }

    /// Checks one node against the invariants, its earlier states, its events and its user's writes.
    fn check_node(&mut self, world: &World, index: usize) -> Result<(), Violation> {
        let Some((node, watched)) = world.node(index).zip(self.watched.get_mut(&index)) else { return Ok(()) };
        let now = world.local_now(index);
        invariants::check(node).map_err(|found| broken_invariant(world, found))?;
        if !self.has_liars {
            watched.monitor.observe(now, node).map_err(|found| broken_invariant(world, found))?;
        }
        watched.replay.compare(&node.snapshot(now)).map_err(|found| violation(world, index, found))?;
        let slack = node.config().gossip_interval * 2 + Duration::from_secs(1);
        let own = node.node_state(node.id()).into_iter().flat_map(|state| state.iter());
        let own = own.map(|(key, value)| (key, &*value.value));
        // If the timer is overdue, as after a pause or a clock jump, the node has not expired its keys yet.
        if node.poll_timeout().is_some_and(|deadline| deadline <= now) {
            return Ok(());
        }
        let compared = self.history.compare(node.id(), now, slack, own);
        compared.map_err(|message| violation(world, index, (Rule::OwnKeys, message)))
    }

    /// Checks the replicas that the node `index` holds of the current and past runs of `owner`.
    fn check_replicas(&self, world: &World, owner: usize, index: usize) -> Result<(), Violation> {
        let (Some(replica), Some(present)) = (world.node(index), world.last_node(owner)) else { return Ok(()) };
        if owner == index {
            return Ok(());
        }
        invariants::isolation(present, replica).map_err(|found| broken_invariant(world, found))?;
        let name = present.id().name();
        let past = self.final_states.range(NodeId::new(name, 0, address(0))..).map(|(_, node)| node);
        let past = past.take_while(|node| node.id().name() == name).filter(|node| node.id() != present.id());
        for owner in past.chain([present]).filter(|owner| !self.history.is_doubtful(owner.id())) {
            invariants::ownership(owner, replica).map_err(|found| broken_invariant(world, found))?;
            invariants::prefix_completeness(owner, replica).map_err(|found| broken_invariant(world, found))?;
        }
        Ok(())
    }
}

fn violation(world: &World, index: usize, (rule, message): (Rule, String)) -> Violation {
    Violation { at: world.now(), rule, message: format!("node {index}: {message}") }
}

fn broken_invariant(world: &World, found: invariants::Violation) -> Violation {
    Violation { at: world.now(), rule: Rule::Invariant(found.invariant), message: found.message }
}
