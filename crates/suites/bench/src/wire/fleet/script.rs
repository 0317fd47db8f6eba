//! Starts and ends the processes of a fleet in the current network namespace, phase by phase.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, bail, ensure};
use tidings_harness::Running;

use super::figures::{Cost, Figures, Loss};
use super::history::{Ending, History};
use super::sighting::Sighting;
use super::{Contender, Plan};
use crate::wire::counters::{Processors, Traffic};
use crate::wire::member::{Role, Start};
use crate::wire::parent::{allow_many_children, interrupt};
use crate::wire::{Setup, median};

const BETWEEN_STARTS: Duration = Duration::from_millis(100);
const BETWEEN_REPLACEMENTS: Duration = Duration::from_secs(1);
/// How long the nodes may take to agree on their members after a change. serf repairs a missed join only in a full
/// exchange, which each of 100 nodes starts every 90 s.
const PATIENCE: Duration = Duration::from_secs(300);
/// How often their reports are read meanwhile. Each report has its own time.
const POLL: Duration = Duration::from_millis(250);

struct Fleet {
    plan: Plan,
    start: Start,
    /// The processes by index. The first is the seed, and runs to the end.
    running: BTreeMap<usize, Running>,
    /// The processes that were told to leave. Dropping one would kill it.
    leaving: Vec<Running>,
    history: History,
}

/// The kernel's counters at the start of a phase.
struct Meter {
    at: Instant,
    traffic: Traffic,
    processors: Processors,
    cpu: BTreeMap<usize, Duration>,
}

pub(in crate::wire) fn run(plan: Plan) -> Result<Figures> {
    allow_many_children()?;
    let start = Start::new(Setup::TidingsKey, plan.nodes, None)?;
    let mut fleet = Fleet { plan, start, running: BTreeMap::new(), leaving: Vec::new(), history: History::default() };

    let forming = fleet.form()?;
    thread::sleep(plan.pause);
    let quiet = fleet.rest()?;
    let (deploy, newcomers) = fleet.deploy()?;
    fleet.await_agreement()?;
    let joins = fleet.history.joins(&newcomers);
    thread::sleep(plan.pause);
    let kill = fleet.lose(1)?;
    thread::sleep(plan.pause);
    let tenth = fleet.lose(plan.nodes.div_ceil(10))?;
    let refill = fleet.refill()?;

    for line in [fleet.history.describe_ghosts(), fleet.history.describe_false_deaths()].concat() {
        eprintln!("{line}");
    }
    Ok(Figures { plan, forming, quiet, deploy, joins, kill, tenth, refill, mistakes: fleet.history.mistakes() })
}

impl Fleet {
    fn form(&mut self) -> Result<Cost> {
        self.add()?;
        ensure!(self.await_agreement()?, "the seed has not started within {PATIENCE:?}");
        let meter = self.meter()?;
        self.fill(BETWEEN_STARTS)?;
        ensure!(self.await_agreement()?, "the nodes have not found each other within {PATIENCE:?}; lower --nodes");
        self.cost_since(&meter)
    }

    fn rest(&mut self) -> Result<Cost> {
        let meter = self.meter()?;
        thread::sleep(self.plan.length);
        self.cost_since(&meter)
    }

    /// Each second, the oldest member leaves and one joins under a new name. Also returns the newcomers.
    fn deploy(&mut self) -> Result<(Cost, Vec<usize>)> {
        let meter = self.meter()?;
        let mut newcomers = Vec::new();
        let mut next = Instant::now();
        for _ in 0..self.plan.replacements {
            self.listen()?;
            let (_, process) = self.take_oldest(Ending::Leave)?;
            interrupt(process.child())?;
            self.leaving.push(process);
            newcomers.push(self.add()?);
            next += BETWEEN_REPLACEMENTS;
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
    fn refill(&mut self) -> Result<Cost> {
        let meter = self.meter()?;
        let missing = u32::try_from(self.plan.nodes - self.running.len())?;
        self.fill(self.plan.length / missing)?;
        self.await_agreement()?;
        self.cost_since(&meter)
    }

    /// Starts one member per `period`, until the fleet has its size.
    fn fill(&mut self, period: Duration) -> Result<()> {
        let mut next = Instant::now();
        while self.running.len() < self.plan.nodes {
            self.add()?;
            next += period;
            sleep_until(next);
        }
        Ok(())
    }

    fn add(&mut self) -> Result<usize> {
        let index = self.history.start(SystemTime::now());
        let role = Role { fleet: Some(self.plan.system), ..Role::default() };
        self.running.insert(index, self.start.member(index, role)?);
        Ok(index)
    }

    /// Returns the oldest member but the seed, for the caller to end.
    fn take_oldest(&mut self, ending: Ending) -> Result<(usize, Running)> {
        let oldest = self.running.keys().nth(1).copied();
        let oldest = oldest.and_then(|index| self.running.remove_entry(&index));
        let (index, process) = oldest.context("only the seed is left")?;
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
        Ok(Meter { at: Instant::now(), traffic: Traffic::read()?, processors: Processors::read()?, cpu })
    }

    fn cost_since(&mut self, before: &Meter) -> Result<Cost> {
        let after = self.meter()?;
        let cpu = after.cpu.iter().filter_map(|(index, time)| Some(time.saturating_sub(*before.cpu.get(index)?)));
        let mut cpu: Vec<Duration> = cpu.collect();
        cpu.sort_unstable();
        Ok(Cost {
            seconds: (after.at - before.at).as_secs_f64(),
            bytes: (after.traffic.bytes - before.traffic.bytes) as f64 / self.running.len() as f64,
            cpu: median(&cpu).unwrap_or_default(),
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
