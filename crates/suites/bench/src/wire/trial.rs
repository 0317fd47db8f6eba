//! A cluster that follows a timetable, and the record of what happened in it.
//!
//! The cluster's own process reads the kernel's counters and the nodes' output. It is never under a quota.

use std::time::{Duration, SystemTime};
use std::{mem, process, thread};

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};
use tidings_harness::{CpuGroup, Running};

use super::counters::{self, Traffic};
use super::member::{Role, Start};
use super::report::Told;
use super::{Setup, median};

/// The names of a trial's subgroups: `STARVED` for the nodes that get a quota, and `FREE` for the rest.
pub(super) const STARVED: &str = "starved";
pub(super) const FREE: &str = "free";
/// The control group of the processes that keep the timetable, separate so that nodes cannot delay them.
pub(super) const CLOCK: &str = "clock";

/// A span of the timetable.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Window {
    pub(super) begin: SystemTime,
    pub(super) end: SystemTime,
}

/// A cluster and its timetable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Trial {
    pub(super) setup: Setup,
    /// The role of each node.
    pub(super) roles: Vec<Role>,
    /// How many nodes, counted from the end, are in the group [`STARVED`].
    pub(super) starved: usize,
    /// The period in which the cluster is measured.
    pub(super) window: Window,
    /// The times at which to kill a healthy node, in order, each with the state that the victim's watcher must be in.
    pub(super) kills: Vec<(SystemTime, Watcher)>,
    /// A second measurement period, which also gives the nodes' own reports time to arrive.
    pub(super) afterwards: Option<Window>,
}

/// The state of the member that watches a killed one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Watcher {
    Healthy,
    Starved,
}

/// The results of a [`Trial`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) trial: Trial,
    pub(super) during: Usage,
    pub(super) afterwards: Option<Usage>,
    /// Each node's reports.
    pub(super) told: Vec<Told>,
    pub(super) kills: Vec<Kill>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Kill {
    pub(super) victim: usize,
    pub(super) at: SystemTime,
    pub(super) watcher: Watcher,
}

/// The kernel's counts over a window, as rates per second.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Usage {
    /// The mean bytes of IP packets per node.
    pub(super) bytes: f64,
    /// The mean number of connections dialled per node.
    pub(super) connections: f64,
    /// The mean number of datagrams sent per node.
    pub(super) datagrams: f64,
    /// Each node's CPU usage as a fraction of a core, or 0 if it was killed.
    pub(super) cores: Vec<f64>,
    /// The resident memory of each running node at the end, in bytes.
    pub(super) memory: Vec<f64>,
    /// The anonymous part of that memory.
    pub(super) heap: Vec<f64>,
}

/// The kernel's counters at one time.
struct Reading {
    at: SystemTime,
    traffic: Traffic,
    connections: u64,
    datagrams: u64,
    cpu: Vec<Duration>,
    memory: Vec<f64>,
    heap: Vec<f64>,
}

/// The nodes' processes (`None` once killed) and their reports.
struct Nodes {
    processes: Vec<Option<Running>>,
    told: Vec<Told>,
}

/// Returns the time until `at`, or zero if it has passed.
pub(super) fn time_until(at: SystemTime) -> Duration {
    at.duration_since(SystemTime::now()).unwrap_or_default()
}

impl Window {
    pub(super) fn starting(begin: SystemTime, length: Duration) -> Window {
        Window { begin, end: begin + length }
    }

    pub(super) fn seconds(self) -> f64 {
        self.end.duration_since(self.begin).unwrap_or_default().as_secs_f64()
    }
}

impl Trial {
    /// Creates a trial with no starved nodes and no kills.
    pub(super) fn new(setup: Setup, roles: Vec<Role>, window: Window) -> Trial {
        Trial { setup, roles, starved: 0, window, kills: Vec::new(), afterwards: None }
    }

    /// Creates a trial that runs on after its window, until each writer has reported the ages that it saw.
    pub(super) fn with_writers(setup: Setup, roles: Vec<Role>, window: Window) -> Trial {
        // Each writer reports with its first write after the window.
        let reported = window.end + roles.iter().map(|role| role.period).max().unwrap_or_default();
        Trial {
            afterwards: Some(Window::starting(reported, Duration::from_secs(1))),
            ..Trial::new(setup, roles, window)
        }
    }

    pub(super) fn is_starved(&self, node: usize) -> bool {
        node + self.starved >= self.roles.len()
    }

    /// Runs the trial in the current network namespace, in the control group `name` below `top`.
    pub(super) fn run(&self, top: &str, name: &str) -> Result<Record> {
        let top = CpuGroup::root()?.child(top);
        let group = top.child(name);
        group.child(FREE).add(process::id())?;
        let start = Start::new(self.setup, self.roles.len(), Some(self.window))?;
        let mut nodes = Nodes { processes: Vec::new(), told: vec![Told::default(); self.roles.len()] };
        for (index, role) in self.roles.iter().enumerate() {
            let process = start.member(index, *role)?;
            if self.is_starved(index) {
                group.child(STARVED).add(process.child().id())?;
            }
            nodes.processes.push(Some(process));
        }
        top.child(CLOCK).add(process::id())?;
        ensure!(SystemTime::now() < self.window.begin, "the nodes took too long to start; raise --warm-up");

        let before = nodes.read_at(self.window.begin)?;
        let mut kills = Vec::new();
        for &(at, watcher) in &self.kills {
            thread::sleep(time_until(at));
            nodes.listen()?;
            let victim = self.victim(&nodes.ring(), watcher).context("no healthy node has such a watcher")?;
            kills.push(Kill { victim, at: SystemTime::now(), watcher });
            // Dropping the process sends SIGKILL.
            nodes.processes[victim] = None;
        }
        let during = nodes.read_at(self.window.end)?.since(&before);
        let afterwards = self.afterwards.map(|window| nodes.usage_in(window)).transpose()?;
        nodes.listen()?;
        Ok(Record { trial: self.clone(), during, afterwards, told: mem::take(&mut nodes.told), kills })
    }

    /// Picks a healthy node whose watcher is in the given state, and the seed only if there is no other.
    fn victim(&self, ring: &[usize], watcher: Watcher) -> Option<usize> {
        let pairs = ring.iter().zip(ring.iter().cycle().skip(1));
        let fits = |node, next| !self.is_starved(node) && self.is_starved(next) == (watcher == Watcher::Starved);
        pairs.filter(|(node, next)| fits(**node, **next)).map(|(node, _)| *node).max()
    }
}

impl Nodes {
    /// Reads the nodes' new reports, and fails if a node has exited on its own.
    fn listen(&mut self) -> Result<()> {
        for (index, (process, told)) in self.processes.iter_mut().zip(&mut self.told).enumerate() {
            let Some(process) = process else { continue };
            ensure!(process.ended()?.is_none(), "node {index} has ended; its log:\n{}", process.log().join("\n"));
            process.lines().try_for_each(|line| told.read(&line))?;
        }
        Ok(())
    }

    /// Returns the running nodes, each before its watcher. In systems without watchers, the order is that of the indexes.
    fn ring(&self) -> Vec<usize> {
        let mut ring: Vec<usize> = (0..self.told.len()).filter(|node| self.processes[*node].is_some()).collect();
        ring.sort_by_key(|node| self.told[*node].place);
        ring
    }

    fn usage_in(&mut self, window: Window) -> Result<Usage> {
        let before = self.read_at(window.begin)?;
        Ok(self.read_at(window.end)?.since(&before))
    }

    fn read_at(&mut self, at: SystemTime) -> Result<Reading> {
        thread::sleep(time_until(at));
        let (at, traffic) = (SystemTime::now(), Traffic::read()?);
        let (connections, datagrams) = (counters::connections()?, counters::datagrams()?);
        self.listen()?;
        let cpu = self.processes.iter().map(|process| process.as_ref().map_or(Ok(Duration::ZERO), Running::cpu_time));
        let cpu = cpu.collect::<Result<_>>()?;
        let memory = self.processes.iter().flatten().map(Running::memory).collect::<Result<_>>()?;
        let heap = self.processes.iter().flatten().map(Running::heap).collect::<Result<_>>()?;
        Ok(Reading { at, traffic, connections, datagrams, cpu, memory, heap })
    }
}

impl Drop for Nodes {
    /// Kills all nodes at once, so that no survivor is kept busy by the others' deaths.
    fn drop(&mut self) {
        self.processes.iter_mut().flatten().for_each(Running::kill);
    }
}

impl Reading {
    fn since(&self, before: &Reading) -> Usage {
        let seconds = Window { begin: before.at, end: self.at }.seconds();
        let rate = |after: u64, before: u64| (after - before) as f64 / seconds / self.cpu.len() as f64;
        let cpu = self.cpu.iter().zip(&before.cpu);
        Usage {
            bytes: rate(self.traffic.bytes, before.traffic.bytes),
            connections: rate(self.connections, before.connections),
            datagrams: rate(self.datagrams, before.datagrams),
            cores: cpu.map(|(after, before)| after.saturating_sub(*before).as_secs_f64() / seconds).collect(),
            memory: self.memory.clone(),
            heap: self.heap.clone(),
        }
    }
}

impl Usage {
    /// Returns the median node's CPU usage, as a fraction of a core.
    pub(super) fn median_cores(&self) -> f64 {
        let mut cores = self.cores.clone();
        cores.sort_by(f64::total_cmp);
        median(&cores).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chosen_victim_is_healthy_and_precedes_its_watcher() {
        let window = Window::starting(SystemTime::UNIX_EPOCH, Duration::ZERO);
        let trial = Trial { starved: 2, ..Trial::new(Setup::Tidings, vec![Role::default(); 6], window) };
        let victims = |ring: &[usize]| [Watcher::Healthy, Watcher::Starved].map(|watcher| trial.victim(ring, watcher));
        assert_eq!(victims(&[5, 1, 4, 3, 0, 2]), [Some(3), Some(2)]);
        assert_eq!(victims(&[0, 4, 5, 3, 2, 1]), [Some(3), Some(0)]);
        assert_eq!(victims(&[0, 4, 1, 5]), [None, Some(1)]);
    }
}
