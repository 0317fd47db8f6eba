//! Runs a scenario: starts the nodes, applies writes and faults, heals, and checks the cluster throughout.

mod days;
mod equipment;
mod guests;
mod healing;
mod machines;
mod post;
mod refusals;
mod report;
pub(crate) mod setup;
mod users;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use tidings_core::{Dialect, EventKind, Instant, NodeId};

use self::setup::Setup;
use crate::check::{CalmReturns, Checker, Containment, Departure, LieCheck, Precedence, Rule, Trouble, Violation};
use crate::measure::Measure;
use crate::measure::staleness::Staleness;
use crate::measure::usage::Meter;
use crate::net::uplink::Bottleneck;
use crate::outcome::Report;
use crate::random::Random;
use crate::scenario::fault::FaultKind;
use crate::scenario::host_fault::HostFaultKind;
use crate::scenario::hosts::Hosts;
use crate::scenario::plan::{Action, Guest};
use crate::scenario::{Checks, Scenario, ScenarioError};
use crate::world::World;
use days::Days;
use equipment::equip;
use guests::Visit;

/// Runs the scenario.
///
/// # Errors
/// Returns an error if the scenario is invalid. Violations are not errors; the report contains them.
pub fn run(scenario: &Scenario) -> Result<Report, ScenarioError> {
    run_with(scenario, RunOptions::default())
}

/// Additional output of a run. It does not affect the run itself.
#[derive(Default)]
#[non_exhaustive]
pub struct RunOptions {
    /// Receives a line for everything that happens.
    pub trace: Option<Box<dyn Write + Send>>,
    /// The node to record; see [`Report::recording`].
    pub record: Option<usize>,
}

/// Like [`run`], with additional output.
///
/// # Errors
/// Returns an error if the scenario is invalid.
pub fn run_with(scenario: &Scenario, options: RunOptions) -> Result<Report, ScenarioError> {
    run_on(scenario, None, options)
}

pub(crate) fn run_on(scenario: &Scenario, hosts: Option<&Hosts>, options: RunOptions) -> Result<Report, ScenarioError> {
    let mut simulation = Simulation::new(scenario, hosts)?;
    simulation.recorded = options.record;
    if let Some(sink) = options.trace {
        simulation.world.write_trace_to(sink);
    }
    simulation.run()
}

/// Like [`run`], but reports a panic as a violation.
pub(crate) fn run_and_catch(setup: &Setup) -> Result<Report, ScenarioError> {
    let mut simulation = Simulation::new(&setup.scenario, setup.hosts.as_ref())?;
    simulation.catches_panics = true;
    simulation.run()
}

/// A callback that inspects a node after each step.
#[cfg(test)]
type Tap<'a> = &'a mut dyn FnMut(&World, usize);

struct Simulation<'a> {
    scenario: &'a Scenario,
    hosts: Option<&'a Hosts>,
    world: World,
    checker: Checker,
    measure: Measure,
    /// Measures resource usage. `None` on ideal hosts.
    meter: Option<Meter>,
    /// The random source for the users' writes, and for the targets of lies.
    random: Random,
    plan: Vec<(Instant, Action)>,
    /// The nodes that have started to leave and not finished yet.
    leaving: BTreeSet<usize>,
    /// The reported name conflicts: the node that refused a name, and the run that holds the name there.
    refusing: BTreeSet<(usize, NodeId)>,
    /// The processes that faults have added to the scenario's nodes.
    guests: BTreeMap<Guest, Visit>,
    /// The hosts of guests that will not return, each with the time at which it can be removed.
    retiring: Vec<(Instant, usize)>,
    /// The checker of the rule about lies. `None` if the rule does not apply to the scenario.
    lie_check: Option<LieCheck>,
    /// The checker of the precedence rule. `None` if the rule does not apply to the scenario.
    precedence: Option<Precedence>,
    /// The checker of the containment rule. `None` if the rule does not apply to the scenario.
    containment: Option<Containment>,
    /// The checkers of the rules that the dead go, and that calm returns. `None` if they do not apply.
    departure: Option<Departure>,
    calm: Option<CalmReturns>,
    /// Whether the rule that calm returns excludes the uplink. The nodes then have to agree only once it is removed.
    may_stay_jammed: bool,
    days: Days,
    next_write: Instant,
    staleness: Vec<Staleness>,
    last_writer: usize,
    next_message: Instant,
    /// The random source for the users' messages.
    senders: Random,
    /// The number of the first message that must be delivered.
    must_arrive: usize,
    converged_at: Option<Instant>,
    /// Whether the faults are so mild that declaring any running node dead is a violation.
    is_undisturbed: bool,
    /// Whether quotas are the only faults, so that nodes without a quota must not declare each other dead.
    spares_the_healthy: bool,
    /// Whether graceful leaves are the only faults, so that no node may be declared dead.
    says_goodbye: bool,
    node_hours: f64,
    /// The number of address changes so far.
    moves: usize,
    /// The node to record.
    recorded: Option<usize>,
    /// Whether a panic is caught and reported as a violation.
    catches_panics: bool,
    #[cfg(test)]
    tap: Option<Tap<'a>>,
}

impl<'a> Simulation<'a> {
    fn new(scenario: &'a Scenario, hosts: Option<&'a Hosts>) -> Result<Simulation<'a>, ScenarioError> {
        scenario.validate()?;
        hosts.map_or(Ok(()), |hosts| hosts.validate(scenario))?;
        let mut random = Random::from_seed(scenario.seed);
        let mut world = World::new(random.below(u64::MAX), scenario.link);
        equip(&mut world, scenario, hosts);
        let host_faults = hosts.map_or(&[][..], |hosts| &hosts.faults);
        let checker = Checker::new(scenario, host_faults, random.fork());
        let mut faults = random.fork();
        let mut measure = Measure::default();
        let mut plan = Vec::new();
        let mut touched = BTreeSet::new();
        let mut targets = Vec::new();
        let mut troubles = Vec::new();
        for (number, fault) in scenario.faults.iter().enumerate() {
            let (who, actions) = fault.plan(scenario.nodes, number, &mut faults);
            if fault.disturbs_running_nodes() {
                measure.disturb(&who);
            }
            if !matches!(fault.kind, FaultKind::Stranger { .. }) {
                touched.extend(who.iter().copied());
            }
            troubles.push(Trouble::of(fault, &who));
            targets.push(who);
            plan.extend(actions);
        }
        let mut starved = BTreeSet::new();
        for quota in hosts.iter().flat_map(|hosts| &hosts.quotas) {
            let who = quota.who.among(scenario.nodes, &mut faults);
            plan.extend(quota.plan(&who, world.add_quota(quota.time, quota.period)));
            measure.disturb(&who);
            starved.extend(who);
        }
        touched.extend(&starved);
        let uplink = hosts.and_then(|hosts| hosts.uplink.as_ref());
        let mut most_replaced = 0;
        for fault in host_faults {
            let who = fault.who.among(scenario.nodes, &mut faults);
            if let HostFaultKind::Replace { down } = fault.kind
                && uplink.is_some_and(|uplink| uplink.at <= fault.at + down)
            {
                most_replaced = who.len().max(most_replaced);
            }
            plan.extend(fault.plan(&who));
            measure.disturb(&who);
            troubles.push(Some(Trouble::of_hosts(fault, &who)));
        }
        let mut may_stay_jammed = false;
        if let Some(uplink) = uplink {
            let zone = uplink.who.among(scenario.nodes, &mut faults);
            may_stay_jammed = CalmReturns::excludes(scenario, uplink, zone.len(), most_replaced);
            measure.disturb(&zone);
            world.network().uplink = Some(Bottleneck::new(uplink.clone(), zone));
        }
        plan.extend(refusals::plan(scenario));
        plan.sort_by_key(|(at, _)| *at);
        for (at, action) in &mut plan {
            *at = (*at).max(scenario.starts_at(action.needs().min(scenario.nodes - 1)));
            // The nodes of a formed cluster have seen each other in their first rounds, so none can end before those.
            if scenario.formed
                && matches!(
                    action,
                    Action::Crash(_)
                        | Action::PowerOff(_)
                        | Action::Restart(..)
                        | Action::Replace(_)
                        | Action::Leave(_)
                        | Action::Move(_)
                )
            {
                *at = (*at).max(Instant::ZERO + scenario.protocol.interval);
            }
        }
        plan.sort_by_key(|(at, _)| *at);
        let troubles: Option<Vec<Trouble>> = troubles.into_iter().collect();
        let troubles = troubles.filter(|_| scenario.has_time_bounds() && hosts.is_some() && starved.is_empty());
        let is_idle = scenario.workload.writes_per_s + scenario.workload.messages_per_s == 0.0
            && hosts.is_none_or(|hosts| hosts.write_rates.is_empty());
        // The remaining rules know only the scenario's own faults, and quotas.
        let has_sound_hosts = host_faults.is_empty() && uplink.is_none();
        let is_watched = scenario.checks != Checks::Off && has_sound_hosts;
        let is_fed = starved.is_empty() && has_sound_hosts;
        // Heartbeats are relayed by other nodes, so most nodes must be able to forward them in time.
        let are_few_starved = scenario.protocol.dialect == Dialect::Tidings || starved.len() * 3 <= scenario.nodes;
        let mut simulation = Simulation {
            scenario,
            hosts,
            containment: Containment::new(scenario, &targets, &starved).filter(|_| has_sound_hosts),
            departure: troubles.clone().map(Departure::new),
            calm: troubles
                .filter(|_| is_idle && uplink.is_none_or(|uplink| uplink.queue <= CalmReturns::LONGEST_QUEUE))
                .filter(|_| !may_stay_jammed)
                .map(CalmReturns::new),
            may_stay_jammed,
            meter: hosts.map(|hosts| Meter::new(scenario, hosts, starved)),
            world,
            checker,
            measure,
            random,
            plan,
            leaving: BTreeSet::new(),
            refusing: BTreeSet::new(),
            guests: BTreeMap::new(),
            retiring: Vec::new(),
            lie_check: LieCheck::new(scenario).filter(|_| is_fed),
            precedence: Precedence::new(scenario, &touched).filter(|_| is_watched && are_few_starved),
            days: Days::new(scenario),
            next_write: Instant::FAR_FUTURE,
            staleness: Vec::new(),
            last_writer: 0,
            next_message: Instant::FAR_FUTURE,
            senders: Random::from_seed(scenario.seed.rotate_left(16) ^ 0x9057),
            must_arrive: usize::MAX,
            converged_at: None,
            is_undisturbed: is_fed && scenario.is_clean() && (scenario.faults.is_empty() || scenario.harms_nobody()),
            spares_the_healthy: is_watched && are_few_starved && scenario.is_clean() && scenario.faults.is_empty(),
            says_goodbye: is_fed && scenario.is_clean() && scenario.leaves_only(),
            node_hours: 0.0,
            moves: 0,
            recorded: None,
            catches_panics: false,
            #[cfg(test)]
            tap: None,
        };
        simulation.schedule_write();
        simulation.schedule_message();
        Ok(simulation)
    }

    fn run(mut self) -> Result<Report, ScenarioError> {
        let began = cpu_time::ThreadTime::now();
        let mut rounds_to_heal = None;
        let outcome = if self.catches_panics {
            let caught = catch_unwind(AssertUnwindSafe(|| self.phases(&mut rounds_to_heal)));
            caught.unwrap_or_else(|panic| {
                let text = panic.downcast_ref::<String>().map(String::as_str);
                let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no panic message");
                Err(Violation { at: self.world.now(), rule: Rule::Panic, message: text.to_string() })
            })
        } else {
            self.phases(&mut rounds_to_heal)
        };
        let cpu_s = began.elapsed().as_secs_f64();
        Ok(self.report(outcome.err(), rounds_to_heal, cpu_s))
    }

    // ---- the phases ----

    fn phases(&mut self, rounds_to_heal: &mut Option<f64>) -> Result<(), Violation> {
        self.safety()?;
        if self.scenario.heal {
            *rounds_to_heal = Some(self.liveness()?);
            self.await_recovery()?;
            self.last_write()?;
            self.last_messages()?;
        }
        self.checker.sweep(&self.world)?;
        self.days.growth(self.world.now())
    }

    /// Starts the nodes, and runs the faults and the workload for the scenario's duration.
    fn safety(&mut self) -> Result<(), Violation> {
        let end = Instant::ZERO + self.scenario.duration;
        let mut plan = std::mem::take(&mut self.plan).into_iter().peekable();
        if self.scenario.virtual_seed {
            let all: Vec<usize> = (0..self.scenario.nodes).collect();
            self.world.route(Scenario::virtual_address(), &all);
        }
        for index in 0..self.scenario.nodes {
            let starts_at = self.scenario.starts_at(index);
            while let Some((at, action)) = plan.next_if(|(at, _)| *at < starts_at) {
                self.advance(at)?;
                self.act(action)?;
            }
            self.advance(starts_at)?;
            self.boot(index)?;
        }
        if self.scenario.formed
            && let Some(introduction) = self.world.introduction()
        {
            for index in 0..self.scenario.nodes {
                self.world.introduce(index, &introduction);
                self.news()?;
            }
        }
        while let Some((at, action)) = plan.next_if(|(at, _)| *at <= end) {
            self.advance(at)?;
            self.act(action)?;
        }
        self.advance(end)?;
        self.checker.sweep(&self.world)
    }

    /// Advances the time to `until`, with all events, writes, messages and samples on the way.
    fn advance(&mut self, until: Instant) -> Result<(), Violation> {
        loop {
            let sample = self.next_sample();
            let next = until.min(self.next_write).min(self.next_message).min(sample);
            let before = self.world.now();
            while let Some(node) = self.world.step(next) {
                #[cfg(test)]
                if let Some(tap) = &mut self.tap {
                    tap(&self.world, node);
                }
                self.news()?;
                if let Some(writer) = self.world.take_user() {
                    self.write_at(writer)?;
                }
                self.checker.step(&self.world, node)?;
            }
            let up = self.checker.present().filter(|index| self.world.node(*index).is_some()).count() as f64;
            self.node_hours += self.world.now().saturating_duration_since(before).as_secs_f64() * up / 3600.0;
            if next == self.next_write {
                self.write()?;
                self.schedule_write();
            } else if next == self.next_message {
                self.send()?;
                self.schedule_message();
            } else if next == sample {
                self.sample()?;
            }
            if next == until {
                return Ok(());
            }
        }
    }

    fn next_sample(&self) -> Instant {
        let interval = self.scenario.protocol.interval;
        match self.measure.samples().last() {
            Some(last) => Instant::ZERO + Duration::from_secs_f64(last.at_s) + interval,
            None => Instant::ZERO + interval,
        }
    }

    /// Takes the measurements of a round, and checks the rules that concern the whole cluster.
    fn sample(&mut self) -> Result<(), Violation> {
        let running: Vec<usize> = self.world.running().collect();
        self.measure.sample(self.world.now(), &running, self.world.traffic().bytes);
        self.staleness.extend(Staleness::of(&self.world, &self.measure, &running));
        if let Some(meter) = &mut self.meter {
            meter.sample(&self.world, &self.measure, &running);
        }
        let in_turn = self.measure.samples().len() % running.len().max(1);
        running.iter().enumerate().for_each(|(turn, index)| self.world.note_view(*index, turn == in_turn));
        self.measure.sent((0..self.world.len()).map(|index| self.world.bytes_sent(index)).collect());
        if self.converged_at.is_none() && self.is_converged() {
            self.converged_at = Some(self.world.now());
        }
        self.retire_the_long_gone();
        self.days.look(&self.world, &running);
        self.checker.check_ages(&self.world)?;
        if let Some(precedence) = &mut self.precedence {
            let (measure, scenario) = (&self.measure, self.scenario);
            precedence.settle(self.converged_at.is_some());
            precedence.check(&self.world, |index| measure.live(index), |index| scenario.cluster_of(index))?;
        }
        if let Some(containment) = &self.containment {
            containment.check(&self.world, &self.measure)?;
        }
        if let Some(departure) = &self.departure {
            departure.check(&self.world, &self.measure)?;
        }
        // After the scenario's own time, the users write once more.
        if let Some(calm) = self.calm.as_mut().filter(|_| self.world.now() <= Instant::ZERO + self.scenario.duration) {
            calm.check(&self.world)?;
        }
        self.check_lies()
    }

    /// Checks that a stranger's lies affect only a few nodes, and that the cluster agrees again soon afterwards.
    fn check_lies(&mut self) -> Result<(), Violation> {
        let Some(lie_check) = &mut self.lie_check else { return Ok(()) };
        let now = self.world.now();
        let is_due = lie_check.is_due(now);
        let (measure, scenario) = (&self.measure, self.scenario);
        lie_check.check(&self.world, |index| measure.live(index), |index| scenario.cluster_of(index))?;
        if !is_due {
            return Ok(());
        }
        let message = |what| format!("{what}, at the deadline for recovery from the last stranger");
        self.agreement().map_err(|what| Violation { at: now, rule: Rule::Word, message: message(what) })
    }

    fn is_converged(&self) -> bool {
        let cluster_of = |index| self.scenario.cluster_of(index);
        let running: Vec<usize> = self.world.running().collect();
        if self.world.len() < self.scenario.nodes || !self.measure.is_membership_right(&running, cluster_of) {
            return false;
        }
        let owners: Vec<_> = running.iter().filter_map(|index| self.world.node(*index)).collect();
        let version = |state: &tidings_core::NodeState| state.max_version();
        owners.iter().all(|owner| {
            let truth = owner.node_state(owner.id()).map(|state| version(state));
            let same_cluster = owners.iter().filter(|node| node.config().cluster_id == owner.config().cluster_id);
            same_cluster.into_iter().all(|node| node.node_state(owner.id()).map(|state| version(state)) >= truth)
        })
    }

    /// Collects the nodes' responses and events, and passes them to the checks and measurements.
    fn news(&mut self) -> Result<(), Violation> {
        self.responses()?;
        for (index, event) in self.world.take_events() {
            self.days.events += 1;
            self.checker.event(&self.world, index, &event)?;
            if let Some(lie_check) = &self.lie_check {
                lie_check.event(&self.world, &self.checker.runs, index, &event.kind)?;
            }
            if let Some(precedence) = &self.precedence {
                precedence.event(&self.world, &self.checker.runs, index, &event.kind)?;
            }
            if let Some(containment) = &self.containment {
                containment.event(&self.world, &self.measure, index, &event.kind)?;
            }
            if self.says_goodbye && matches!(event.kind, EventKind::NodeDied { .. }) {
                let message = format!("node {index} reports: {}, but nodes only left gracefully", event.kind);
                return Err(Violation { at: self.world.now(), rule: Rule::Farewell, message });
            }
            let is_false = self.measure.event(self.world.now(), index, &event.kind);
            self.meter_event(index, &event.kind, is_false);
            let is_among_healthy = || self.measure.false_positives().among_healthy > 0;
            if is_false && (self.is_undisturbed || (self.spares_the_healthy && is_among_healthy())) {
                let message = format!("node {index} reports: {}, but that node is healthy", event.kind);
                return Err(Violation { at: self.world.now(), rule: Rule::FalseAlarm, message });
            }
            if let EventKind::NameRefused { node, .. } = &event.kind {
                self.refusing.insert((index, node.clone()));
            }
            if matches!(event.kind, EventKind::LeaveFinished { .. }) && self.leaving.remove(&index) {
                self.act(Action::Crash(index))?;
            }
        }
        Ok(())
    }

    /// Updates the meter after an event of `observer`. `is_false` is set if the event declared a running node dead.
    fn meter_event(&mut self, observer: usize, kind: &EventKind, is_false: bool) {
        let Some(meter) = &mut self.meter else { return };
        if let EventKind::NodeDied { node, .. } = kind
            && let Some(subject) = self.measure.index_of(node).filter(|_| is_false)
        {
            meter.false_death(observer, subject);
        }
        let live = self.measure.live(observer);
        meter.noticed(self.world.now(), observer, |id| live.is_none_or(|live| !live.contains(id)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swarm::Kind;

    /// Like [`run`], but calls `tap` after each step with the node that the step affected.
    fn run_with_tap<'a>(scenario: &'a Scenario, tap: Tap<'a>) -> Result<Report, ScenarioError> {
        let mut simulation = Simulation::new(scenario, None)?;
        simulation.tap = Some(tap);
        simulation.run()
    }

    #[test]
    fn faults_during_startup_wait_for_their_node() {
        let text = "nodes = 3\nboot_over = '30s'\n[[fault]]\nkind = 'crash'\nat = '15s'\nwho = [0]\n\
                    [[fault]]\nkind = 'crash'\nat = '5s'\nwho = [2]";
        let scenario = toml::from_str(text).unwrap();
        let (mut ended, mut has_second) = (None, false);
        run_with_tap(&scenario, &mut |world, _| {
            if world.node(0).is_none() {
                ended.get_or_insert(world.now());
            }
            has_second |= world.node(2).is_some();
        })
        .unwrap();
        assert!(ended.is_some_and(|at| at < Instant::from_secs(20)), "{ended:?}");
        assert!(!has_second, "node 2 must crash as soon as it starts");
    }

    #[test]
    fn containment_is_checked_in_every_large_seed() {
        for seed in 0..99 {
            let Setup { scenario, hosts } = Kind::Large.setup(seed, Dialect::Tidings);
            assert!(Simulation::new(&scenario, hosts.as_ref()).unwrap().containment.is_some(), "seed {seed}");
        }
    }

    #[test]
    fn departure_and_calm_are_checked_in_every_recovery_seed() {
        for seed in 0..99 {
            let Setup { scenario, hosts } = Kind::Recovery.setup(seed, Dialect::Tidings);
            let simulation = Simulation::new(&scenario, hosts.as_ref()).unwrap();
            let has_long_queue =
                hosts.iter().flat_map(|hosts| &hosts.uplink).any(|it| it.queue > CalmReturns::LONGEST_QUEUE);
            assert!(simulation.departure.is_some(), "seed {seed}");
            assert_eq!(simulation.calm.is_none(), simulation.may_stay_jammed, "seed {seed}");
            let has_restarts =
                hosts.iter().flat_map(|hosts| &hosts.faults).any(|it| matches!(it.kind, HostFaultKind::Replace { .. }));
            assert!(simulation.calm.is_some() || has_long_queue || has_restarts, "seed {seed}");
        }
    }

    /// A quiet cluster sends 4,000 bytes a second over this link.
    #[test]
    fn only_slow_round_trips_and_mass_restarts_on_a_tight_link_may_stay_jammed() {
        for (link, restarts, is_excluded) in [
            ("rate = 99000, queue = '1490ms', delay = '11ms'", 1, true),
            ("rate = 12000, queue = '1490ms', delay = '10ms'", 1, false),
            ("rate = 15999, queue = '500ms'", 21, true),
            ("rate = 12000, queue = '500ms'", 20, false),
            ("rate = 16000, queue = '500ms'", 39, false),
            ("rate = 12000, queue = '500ms', at = '40s'", 39, false),
        ] {
            let text = format!(
                "nodes = 40\nformed = true\nprotocol.dialect = 'tidings'\nhosts.uplink = {{ who = '20', {link} }}
                hosts.fault = [{{ kind = 'replace', at = '30s', who = '{restarts}', down = '1s' }}]"
            );
            let Setup { scenario, hosts } = toml::from_str(&text).unwrap();
            let simulation = Simulation::new(&scenario, hosts.as_ref()).unwrap();
            assert_eq!(simulation.may_stay_jammed, is_excluded, "{link}, {restarts} restarts");
            assert!(simulation.departure.is_some(), "the dead must go on any link");
        }
    }

    #[test]
    fn strangers_lie_about_nodes_with_long_names() {
        let text = "name_bytes = 20\n[[fault]]\nkind = 'stranger'\nat = '10s'\nwho = [3]\nto = 'all'\neach = '1s'\n\
                    for = '20s'\nlies = [{ lie = 'raise', heartbeat = 1, version = 0 }]";
        let scenario: Scenario = toml::from_str(text).unwrap();
        let mut lies = 0;
        run_with_tap(&scenario, &mut |world, _| lies = world.lies_told(scenario.nodes).max(lies)).unwrap();
        assert!(lies > 10, "{lies}");
    }

    #[test]
    fn panic_is_reported_as_a_violation_with_its_message() {
        let scenario = Scenario::default();
        let mut tap = |_: &World, node: usize| assert!(node != 3, "node {node} is unlucky");
        let mut simulation = Simulation::new(&scenario, None).unwrap();
        simulation.catches_panics = true;
        simulation.tap = Some(&mut tap);
        let report = simulation.run().unwrap();
        assert_eq!(report.violated, Some(Rule::Panic));
        assert!(report.violations[0].ends_with("panic: node 3 is unlucky"), "{:?}", report.violations);
    }
}
