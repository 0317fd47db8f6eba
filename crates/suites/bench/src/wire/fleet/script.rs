//! Starts and ends the processes of a fleet in the current network namespace, phase by phase.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, bail, ensure};
use tidings_harness::Running;

use super::figures::{Cost, Cut, Figures, Loss, Writes};
use super::history::{Ending, History};
use super::rack::Rack;
use super::sighting::Sighting;
use super::{Contender, Plan};
use crate::system::socket_address;
use crate::wire::counters::{Processors, Traffic, connections};
use crate::wire::member::{Role, Start};
use crate::wire::parent::{Order, allow_many_children, order};
use crate::wire::{Setup, median};

const SECOND: Duration = Duration::from_secs(1);
/// How long the nodes may take to agree on their members after a change. serf repairs a missed join only in a full
/// exchange, which each of 100 nodes starts every 90 s.
const PATIENCE: Duration = Duration::from_secs(300);
/// How often their reports are read meanwhile. Each report has its own time.
const POLL: Duration = Duration::from_millis(250);
/// The rack has one in this many nodes, and at least two.
const RACK_ONE_IN: usize = 25;

struct Fleet {
    plan: Plan,
    start: Start,
    /// The processes by index. The first ones are the seeds, and run to the end.
    running: BTreeMap<usize, Running>,
    /// The processes that were told to leave. Dropping one would kill it.
    leaving: Vec<Running>,
    history: History,
}

/// The kernel's counters at the start of a phase.
struct Meter {
    at: Instant,
    traffic: Traffic,
    connections: u64,
    processors: Processors,
    cpu: BTreeMap<usize, Duration>,
}

pub(in crate::wire) fn run(plan: Plan) -> Result<Figures> {
    allow_many_children()?;
    let start = Start::new(Setup::TidingsKey, plan.nodes, None)?;
    let mut fleet = Fleet { plan, start, running: BTreeMap::new(), leaving: Vec::new(), history: History::default() };

    let forming = fleet.form()?;
    let formed_after = fleet.history.agreement(fleet.history.last_start().context("no node has started")?);
    thread::sleep(plan.pause);
    let quiet = fleet.rest()?;
    let writes = if plan.system == Contender::Tidings { Some(fleet.write()?) } else { None };
    let (deploy, newcomers) = fleet.deploy()?;
    fleet.await_agreement()?;
    let joins = fleet.history.joins(&newcomers);
    thread::sleep(plan.pause);
    let kill = fleet.lose(1)?;
    thread::sleep(plan.pause);
    let tenth = fleet.lose(plan.nodes.div_ceil(10))?;
    let rack = Rack::new()?;
    let refill = fleet.refill(&rack)?;
    thread::sleep(plan.pause);
    let cuts = (0..plan.cuts).map(|_| fleet.cut_off(&rack)).collect::<Result<_>>()?;

    for line in [fleet.history.describe_ghosts(), fleet.history.describe_false_deaths()].concat() {
        eprintln!("{line}");
    }
    let mistakes = fleet.history.mistakes();
    Ok(Figures { plan, forming, formed_after, quiet, writes, deploy, joins, kill, tenth, refill, cuts, mistakes })
}

impl Fleet {
    fn form(&mut self) -> Result<Cost> {
        self.fill(self.plan.seeds, SECOND / 10, None)?;
        ensure!(self.await_agreement()?, "the seeds have not started within {PATIENCE:?}");
        let meter = self.meter()?;
        self.fill(self.plan.nodes, SECOND / self.plan.starts, None)?;
        ensure!(self.await_agreement()?, "the nodes have not found each other within {PATIENCE:?}; lower --nodes");
        self.cost_since(&meter)
    }

    fn rest(&mut self) -> Result<Cost> {
        let meter = self.meter()?;
        thread::sleep(self.plan.length);
        self.cost_since(&meter)
    }

    /// Each second, another member writes a key.
    fn write(&mut self) -> Result<Writes> {
        let meter = self.meter()?;
        let (mut next, end) = (Instant::now(), Instant::now() + self.plan.length);
        let mut writes = 0;
        for writer in self.running.values().rev().cycle() {
            if next >= end {
                break;
            }
            order(writer.child(), Order::Write)?;
            writes += 1;
            next += SECOND;
            sleep_until(next);
        }
        let cost = self.cost_since(&meter)?;
        thread::sleep(self.plan.pause);
        self.listen()?;
        Ok(Writes { cost, arrivals: self.history.arrivals(writes * (self.running.len() - 1)) })
    }

    /// Each second, the oldest member leaves and one joins under a new name. Also returns the newcomers.
    fn deploy(&mut self) -> Result<(Cost, Vec<usize>)> {
        let meter = self.meter()?;
        let mut newcomers = Vec::new();
        let mut next = Instant::now();
        for _ in 0..self.plan.replacements {
            self.listen()?;
            let (_, process) = self.take_oldest(Ending::Leave)?;
            order(process.child(), Order::Leave)?;
            self.leaving.push(process);
            newcomers.push(self.add(None)?);
            next += SECOND;
            sleep_until(next);
        }
        Ok((self.cost_since(&meter)?, newcomers))
    }

    /// Kills `count` members at once, and waits until the others know.
    fn lose(&mut self, count: usize) -> Result<Loss> {
        let meter = self.meter()?;
        let mut victims = BTreeMap::new();
        for _ in 0..count {
            let (index, mut process) = self.take_oldest(Ending::Kill)?;
            process.kill();
            victims.insert(index, process);
        }
        let victims: Vec<usize> = victims.into_keys().collect();
        self.await_agreement()?;
        Ok(Loss { cost: self.cost_since(&meter)?, is_known: self.history.detection(&victims) })
    }

    /// Replaces the killed members. A newcomer has not seen them die, so it believes any report that they live.
    /// The last newcomers go into the rack, so that its link plays no part in the earlier phases.
    fn refill(&mut self, rack: &Rack) -> Result<Cost> {
        let meter = self.meter()?;
        let missing = u32::try_from(self.plan.nodes - self.running.len())?;
        let period = self.plan.length / missing;
        self.fill(self.plan.nodes - self.rack_size(), period, None)?;
        self.fill(self.plan.nodes, period, Some(rack))?;
        self.await_agreement()?;
        self.cost_since(&meter)
    }

    fn rack_size(&self) -> usize {
        (self.plan.nodes / RACK_ONE_IN).max(2)
    }

    /// Cuts the rack off for a while, and watches the lists until they are right and have stayed so for a pause.
    fn cut_off(&mut self, rack: &Rack) -> Result<Cut> {
        let meter = self.meter()?;
        for member in self.running.keys().rev().take(self.rack_size()) {
            self.history.cut_off(*member, SystemTime::now());
        }
        rack.cut_off()?;
        thread::sleep(self.plan.cut);
        rack.connect()?;
        let healed = SystemTime::now();

        self.await_agreement()?;
        let cost = self.cost_since(&meter)?;
        thread::sleep(self.plan.pause);
        self.await_agreement()?;
        Ok(Cut { cost, right_after: self.history.agreement(healed) })
    }

    /// Starts one member per `period`, until the fleet has `size` members.
    fn fill(&mut self, size: usize, period: Duration, rack: Option<&Rack>) -> Result<()> {
        let mut next = Instant::now();
        while self.running.len() < size {
            self.add(rack)?;
            next += period;
            sleep_until(next);
        }
        Ok(())
    }

    fn add(&mut self, rack: Option<&Rack>) -> Result<usize> {
        let index = self.history.start(SystemTime::now());
        let seed = if index < self.plan.seeds { 0 } else { index % self.plan.seeds };
        let role = Role { fleet: Some(self.plan.system), seed: Some(seed), ..Role::default() };
        let launcher = rack.map(|rack| rack.admit(socket_address(index).ip())).transpose()?;
        self.running.insert(index, self.start.member_through(launcher, index, role)?);
        Ok(index)
    }

    /// Returns the oldest member that is no seed, for the caller to end.
    fn take_oldest(&mut self, ending: Ending) -> Result<(usize, Running)> {
        let oldest = self.running.keys().nth(self.plan.seeds).copied();
        let oldest = oldest.and_then(|index| self.running.remove_entry(&index));
        let (index, process) = oldest.context("only seeds are left")?;
        self.history.end(index, SystemTime::now(), ending);
        Ok((index, process))
    }

    /// Waits until every node lists exactly the running ones. Returns whether they did so in time.
    fn await_agreement(&mut self) -> Result<bool> {
        let end = Instant::now() + PATIENCE;
        while Instant::now() < end {
            thread::sleep(POLL);
            self.listen()?;
            if self.history.is_agreed() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads the nodes' new reports, and fails if a node has exited on its own.
    fn listen(&mut self) -> Result<()> {
        for (&index, process) in &mut self.running {
            if process.ended()?.is_some() {
                let log: Vec<String> = process.lines().chain(process.log()).collect();
                bail!("node {index} has ended; its last lines:\n{}", log[log.len().saturating_sub(10)..].join("\n"));
            }
            for (arrived, line) in process.timed_lines() {
                if self.plan.system != Contender::Serf {
                    self.history.record(index, serde_json::from_str(&line)?);
                } else if let Some(sighting) = Sighting::from_serf(&line, arrived) {
                    self.history.record(index, sighting);
                }
            }
        }
        Ok(())
    }

    fn meter(&mut self) -> Result<Meter> {
        self.listen()?;
        let cpu = self.running.iter().map(|(index, process)| Ok((*index, process.cpu_time()?)));
        let cpu = cpu.collect::<Result<_>>()?;
        let (traffic, connections, processors) = (Traffic::read()?, connections()?, Processors::read()?);
        Ok(Meter { at: Instant::now(), traffic, connections, processors, cpu })
    }

    fn cost_since(&mut self, before: &Meter) -> Result<Cost> {
        let after = self.meter()?;
        let cpu = after.cpu.iter().filter_map(|(index, time)| Some(time.saturating_sub(*before.cpu.get(index)?)));
        let mut cpu: Vec<Duration> = cpu.collect();
        cpu.sort_unstable();
        let of_newcomers = after.cpu.iter().filter(|(index, _)| !before.cpu.contains_key(index)).map(|(_, time)| time);
        let nodes = u32::try_from(self.running.len())?;
        Ok(Cost {
            seconds: (after.at - before.at).as_secs_f64(),
            bytes: (after.traffic.bytes - before.traffic.bytes) as f64 / f64::from(nodes),
            cpu: median(&cpu).unwrap_or_default(),
            mean_cpu: cpu.iter().chain(of_newcomers).sum::<Duration>() / nodes,
            connections: (after.connections - before.connections) as f64 / f64::from(nodes),
            load: after.processors.load_since(before.processors),
        })
    }
}

impl Drop for Fleet {
    /// Kills all nodes at once, so that no survivor is kept busy by the others' deaths.
    fn drop(&mut self) {
        self.running.values_mut().for_each(Running::kill);
    }
}

fn sleep_until(at: Instant) {
    thread::sleep(at.saturating_duration_since(Instant::now()));
}
