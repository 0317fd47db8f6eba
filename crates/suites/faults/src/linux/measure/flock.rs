//! Agents on loopback, each at an address of its own.

use std::io::{BufRead as _, BufReader};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, id};
use std::sync::mpsc::Sender;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use tidings_harness::{Program, Running};

use crate::linux::encryption::{Encryption, Secrets};
use crate::linux::interrupt;

const HTTP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a cluster may take to form.
const SOON: Duration = Duration::from_secs(120);
const BETWEEN_LOOKS: Duration = Duration::from_millis(500);
/// The number of key-values per agent, each of about 50 bytes.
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
    /// Starts an agent whose name and loopback address derive from `number`.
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

    /// Reads one of the agent's metrics. `sample` is the metric's name, with its labels if it has any.
    pub(super) fn metric(&self, sample: &str) -> Result<usize> {
        let metrics = self.text("/metrics")?;
        let value = metrics.lines().find_map(|line| line.strip_prefix(sample)?.strip_prefix(' ')?.parse().ok());
        value.with_context(|| format!("{} has no {sample}", self.name))
    }

    /// Returns how many members the agent sees as live or suspect, including itself.
    fn live(&self) -> Result<usize> {
        let [live, suspect] =
            ["live", "suspect"].map(|state| self.metric(&format!("tidings_members{{state=\"{state}\"}}")));
        Ok(live? + suspect?)
    }

    /// Waits until the agent sees exactly `count` live members, including itself.
    pub(super) fn waits_for_live(&self, count: usize, within: Duration) -> Result<()> {
        let start = Instant::now();
        loop {
            let live = self.live()?;
            if live == count {
                return Ok(());
            }
            if start.elapsed() >= within {
                bail!("{} sees {live} live members after {within:?}, expected {count}", self.name);
            }
            interrupt::sleep(BETWEEN_LOOKS)?;
        }
    }

    /// Forwards the agent's events to the channel `to` until the agent exits.
    pub(super) fn follow(&self, to: Sender<Told>) -> Result<()> {
        let response =
            ureq::get(format!("http://{}/v1/events", self.http)).call().with_context(|| self.name.clone())?;
        let lines = BufReader::new(response.into_body().into_reader()).lines().map_while(Result::ok);
        thread::spawn(move || {
            let mut codes = lines.filter_map(|line| Some(line.strip_prefix("event:")?.trim().to_owned()));
            codes.try_for_each(|code| to.send(Told { code, at: Instant::now() }))
        });
        Ok(())
    }
}

/// The code of an agent's event, and when the event arrived.
#[derive(Debug)]
pub(super) struct Told {
    pub(super) code: String,
    pub(super) at: Instant,
}

/// A cluster of agents. The first one is the others' seed.
#[derive(Debug)]
pub(super) struct Flock<'a> {
    program: &'a Program,
    agents: Vec<Agent>,
    secrets: Secrets,
}

impl<'a> Flock<'a> {
    /// Starts `count` agents and waits until each sees all of them as live.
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

    /// Kills an agent with SIGKILL, starts it again after `down`, and waits until the cluster is whole.
    pub(super) fn restart(&mut self, number: u8, down: Duration) -> Result<&Agent> {
        let at = usize::from(number);
        drop(self.agents.remove(at));
        interrupt::sleep(down)?;
        let seed = self.agents.first().context("nobody is left")?.gossip.clone();
        self.agents.insert(at, Agent::start(self.program, number, Some(&seed), &mut self.secrets)?);
        self.is_whole()?;
        Ok(&self.agents[at])
    }

    fn is_whole(&self) -> Result<()> {
        self.agents.iter().try_for_each(|agent| agent.waits_for_live(self.agents.len(), SOON))
    }
}

/// Returns the loopback address of agent `number`. It depends on the process id, so concurrent runs rarely collide.
pub(super) fn host(number: u8) -> String {
    format!("127.{}.255.{}", 64 + id() % 64, u16::from(number) + 1)
}
