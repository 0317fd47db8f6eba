//! Agents on loopback, each at an address of its own.

use std::os::unix::process::CommandExt as _;
use std::process::{Command, id};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use tidings_program::{Program, Running};

use crate::linux::encryption::{Encryption, Secrets};
use crate::linux::interrupt;

const HTTP_TIMEOUT: Duration = Duration::from_secs(30);
/// For a cluster to form, and for a death to be seen.
const SOON: Duration = Duration::from_secs(120);
const BETWEEN_LOOKS: Duration = Duration::from_millis(500);
/// Before this nobody is asked about a death: the question would take processor time from who is to find it out.
const SOONEST: Duration = Duration::from_secs(8);
/// So many key-values each, of about 50 bytes.
pub(super) const KEYS: usize = 10;

/// A running agent; killed when dropped.
#[derive(Debug)]
pub(super) struct Agent {
    process: Running,
    name: String,
    http: String,
    gossip: String,
}

impl Agent {
    /// Starts the agent of this number.
    pub(super) fn start(program: &Program, number: u8, seed: Option<&str>, secrets: &mut Secrets) -> Result<Agent> {
        let host = host(number);
        let (name, gossip, http) = (format!("agent-{number}"), format!("{host}:7000"), format!("{host}:8000"));
        let mut command = Command::new(program.path());
        command.args(["agent", "--name", &name, "--listen", &gossip, "--http", &http, "--dialect", "tidings"]);
        command.args(seed.iter().flat_map(|seed| ["--seed", seed]));
        command
            .args((0..KEYS).flat_map(|key| ["--set".into(), format!("key-{key}=a value of the usual length, {key}")]));
        command.args(secrets.flags(&name, &host));
        command.env_remove("RUST_LOG").process_group(0);
        let process = Running::start(&mut command, "event=ready").with_context(|| name.clone())?;
        Ok(Agent { process, name, http, gossip })
    }

    pub(super) fn process(&self) -> &Running {
        &self.process
    }

    pub(super) fn get(&self, path: &str) -> Result<Value> {
        let text = self.text(path)?;
        serde_json::from_str(&text).with_context(|| format!("{} answers {text}", self.name))
    }

    fn text(&self, path: &str) -> Result<String> {
        let client: ureq::Agent = ureq::Agent::config_builder().timeout_global(Some(HTTP_TIMEOUT)).build().into();
        let response = client.get(format!("http://{}{path}", self.http)).call();
        Ok(response.with_context(|| self.name.clone())?.body_mut().read_to_string()?)
    }

    /// One of its metrics, with its labels if it has any.
    pub(super) fn metric(&self, sample: &str) -> Result<usize> {
        let metrics = self.text("/metrics")?;
        let value = metrics.lines().find_map(|line| line.strip_prefix(sample)?.strip_prefix(' ')?.parse().ok());
        value.with_context(|| format!("{} has no {sample}", self.name))
    }

    /// How many members it takes for live, itself and suspects too.
    fn live(&self) -> Result<usize> {
        let [live, suspect] =
            ["live", "suspect"].map(|state| self.metric(&format!("tidings_members{{state=\"{state}\"}}")));
        Ok(live? + suspect?)
    }

    /// Waits until it takes so many members for live, itself too.
    pub(super) fn waits_for_live(&self, count: usize, within: Duration) -> Result<()> {
        let start = Instant::now();
        loop {
            let live = self.live()?;
            if live == count {
                return Ok(());
            }
            if start.elapsed() >= within {
                bail!("{} takes {live} members for live after {within:?}, not {count}", self.name);
            }
            interrupt::sleep(BETWEEN_LOOKS)?;
        }
    }

    /// For how long it has taken that member for dead; `None`: it does not.
    fn dead_for(&self, name: &str) -> Result<Option<Duration>> {
        let seen = self.get("/v1/members")?;
        let member = seen["members"].as_array().into_iter().flatten().find(|member| member["name"] == name);
        let dead = member.filter(|member| member["state"] == "dead").and_then(|member| member["since"].as_f64());
        Ok(dead.map(Duration::from_secs_f64))
    }
}

/// A cluster of agents. The first one is the others' seed.
#[derive(Debug)]
pub(super) struct Flock<'a> {
    program: &'a Program,
    agents: Vec<Agent>,
    secrets: Secrets,
}

impl<'a> Flock<'a> {
    /// Starts them, and waits until each takes all for live.
    pub(super) fn start(program: &'a Program, count: u8, encryption: Encryption) -> Result<Flock<'a>> {
        let mut secrets = Secrets::new(encryption, program)?;
        let seed = Agent::start(program, 0, None, &mut secrets)?;
        let gossip = seed.gossip.clone();
        let mut agents = vec![seed];
        for number in 1..count {
            interrupt::check()?;
            agents.push(Agent::start(program, number, Some(&gossip), &mut secrets)?);
        }
        let flock = Flock { program, agents, secrets };
        flock.is_whole()?;
        Ok(flock)
    }

    pub(super) fn agents(&self) -> &[Agent] {
        &self.agents
    }

    /// Kills the last agent but `nth`, gives how long each of the others took to declare it dead, and starts it again.
    pub(super) fn kill(&mut self, nth: usize) -> Result<Vec<Duration>> {
        let at = self.agents.len() - 1 - nth % (self.agents.len() - 1);
        let victim = self.agents.remove(at);
        let name = victim.name.clone();
        // SIGKILL.
        drop(victim);
        let killed = Instant::now();
        interrupt::sleep(SOONEST)?;
        let took = self.agents.iter().map(|agent| {
            loop {
                let asked = Instant::now();
                if let Some(since) = agent.dead_for(&name)? {
                    return Ok((asked - killed).saturating_sub(since));
                }
                if killed.elapsed() > SOON {
                    bail!("{} has not declared {name} dead within {SOON:?}", agent.name);
                }
                interrupt::sleep(BETWEEN_LOOKS)?;
            }
        });
        let took = took.collect::<Result<Vec<_>>>()?;
        let seed = self.agents.first().context("nobody is left")?.gossip.clone();
        let agent = Agent::start(self.program, u8::try_from(at)?, Some(&seed), &mut self.secrets)?;
        self.agents.insert(at, agent);
        self.is_whole()?;
        Ok(took)
    }

    fn is_whole(&self) -> Result<()> {
        self.agents.iter().try_for_each(|agent| agent.waits_for_live(self.agents.len(), SOON))
    }
}

/// Of this run alone, as far as there are enough.
pub(super) fn host(number: u8) -> String {
    format!("127.{}.255.{}", 64 + id() % 64, u16::from(number) + 1)
}
