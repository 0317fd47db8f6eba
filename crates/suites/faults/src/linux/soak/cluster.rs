//! The agents of the soak test, and the load applied to them.

use std::mem;

use anyhow::{Context as _, Result};
use rustix::process::Signal;
use tidings_harness::{Attempt, KeyFile, Program, new_key};

use super::WAIT;
use super::agent::Agent;
use super::history::History;
use super::watchers::Watchers;

/// The number of agents that join and leave. The others, the residents, run throughout and are measured.
const VISITORS: usize = 3;
const WRITES_PER_STEP: usize = 2;

#[derive(Debug)]
pub(super) struct Cluster<'a> {
    program: &'a Program,
    /// The residents, then the visitors in order of arrival.
    agents: Vec<Agent>,
    residents: usize,
    last_number: u16,
    paused: Option<usize>,
    key: String,
    key_file: KeyFile,
    writes: usize,
    watchers: Watchers,
    history: History,
}

impl<'a> Cluster<'a> {
    pub(super) fn start(program: &'a Program, size: u8) -> Result<Cluster<'a>> {
        let (key, key_file) = (new_key(program)?, KeyFile::new("soak"));
        key_file.write(&[&key])?;
        Ok(Cluster {
            program,
            agents: (1..=size).map(|number| Agent::start(program, number.into(), &key_file)).collect::<Result<_>>()?,
            residents: usize::from(size) - VISITORS,
            last_number: size.into(),
            paused: None,
            key,
            key_file,
            writes: 0,
            watchers: Watchers::default(),
            history: History::new(),
        })
    }

    pub(super) fn agents(&self) -> &[Agent] {
        &self.agents
    }

    pub(super) fn residents(&self) -> &[Agent] {
        &self.agents[..self.residents]
    }

    pub(super) const fn writes(&self) -> usize {
        self.writes
    }

    pub(super) const fn watchers(&self) -> &Watchers {
        &self.watchers
    }

    pub(super) const fn history(&self) -> &History {
        &self.history
    }

    /// Removes the oldest visitor from the list and returns it, still running.
    pub(super) fn take_visitor(&mut self) -> Agent {
        self.agents.remove(self.residents)
    }

    pub(super) fn add(&mut self, number: u16) -> Result<()> {
        self.agents.push(Agent::start(self.program, number, &self.key_file)?);
        Ok(())
    }

    /// Starts an agent with a name and an address that no other has had.
    pub(super) fn add_newcomer(&mut self) -> Result<()> {
        self.last_number = self.last_number.checked_add(1).context("all addresses have been used")?;
        self.add(self.last_number)
    }

    /// Keeps a resident's process stopped with SIGSTOP while `meanwhile` runs.
    pub(super) fn pause(&mut self, resident: usize, meanwhile: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.agents[resident].signal(Signal::STOP)?;
        self.paused = Some(resident);
        let outcome = meanwhile(self);
        self.paused = None;
        self.agents[resident].signal(Signal::CONT).and(outcome)
    }

    /// Rotates the cluster key under load, in the three steps that an operator takes.
    pub(super) fn change_key(&mut self) -> Result<()> {
        let new = new_key(self.program)?;
        let old = mem::replace(&mut self.key, new.clone());
        for lines in [&[&*old, &new][..], &[&new, &old], &[&new]] {
            self.key_file.write(lines)?;
            for agent in 0..self.agents.len() {
                self.work_until(|cluster| cluster.agents[agent].reload())?;
            }
        }
        Ok(())
    }

    /// Keeps writing keys and replacing watchers until `attempt` is done.
    pub(super) fn work_until(&mut self, attempt: impl Fn(&Self) -> Result<Attempt>) -> Result<()> {
        WAIT.poll(|| {
            self.step()?;
            self.measure()?;
            attempt(self)
        })
    }

    /// Leaves the agents without writes and watchers until `attempt` is done.
    pub(super) fn idle_until(&mut self, attempt: impl Fn(&Self) -> Result<Attempt>) -> Result<()> {
        self.watchers.dismiss();
        WAIT.poll(|| {
            self.measure()?;
            attempt(self)
        })
    }

    fn step(&mut self) -> Result<()> {
        let running: Vec<usize> = (0..self.agents.len()).filter(|&agent| Some(agent) != self.paused).collect();
        let in_turn = |turn: usize| running[turn % running.len()];
        self.watchers.come_and_go(self.agents[in_turn(self.writes / WRITES_PER_STEP)].http())?;
        for _ in 0..WRITES_PER_STEP {
            self.agents[in_turn(self.writes)].write()?;
            self.writes += 1;
        }
        Ok(())
    }

    fn measure(&mut self) -> Result<()> {
        if self.paused.is_none() && self.history.is_due() {
            self.history.add(self.residents().iter().map(Agent::read).collect::<Result<_>>()?);
        }
        Ok(())
    }
}
