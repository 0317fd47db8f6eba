//! Agents on loopback, each at an address of its own.

use std::io::{BufRead as _, BufReader};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, id};
use std::sync::mpsc::Sender;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use tidings_harness::{Agent, Attempt, Program, Wait, interrupt};

use crate::linux::encryption::{Encryption, Secrets};

const HTTP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a cluster may take to form.
const SOON: Duration = Duration::from_secs(120);
const BETWEEN_LOOKS: Duration = Duration::from_millis(500);
/// The number of key-values per agent, each of about 50 bytes.
pub(super) const KEYS: usize = 10;

/// Starts an agent whose name and loopback address derive from `number`.
pub(super) fn start_agent(program: &Program, number: u8, seed: Option<&str>, secrets: &mut Secrets) -> Result<Agent> {
    Agent::start(&mut command(program, number, seed, secrets), HTTP_TIMEOUT).with_context(|| format!("agent {number}"))
}

/// Starts a lone agent with this data directory.
pub(super) fn start_agent_with_data(program: &Program, directory: &Path) -> Result<Agent> {
    Agent::start(command(program, 0, None, &mut Secrets::None).arg("--data-dir").arg(directory), HTTP_TIMEOUT)
}

fn command(program: &Program, number: u8, seed: Option<&str>, secrets: &mut Secrets) -> Command {
    let host = host(number);
    let (name, gossip, http) = (format!("agent-{number}"), format!("{host}:7000"), format!("{host}:8000"));
    let mut command = Command::new(program.path());
    command.args(["agent", "--name", &name, "--listen", &gossip, "--http", &http, "--dialect", "tidings"]);
    command.args(seed.iter().flat_map(|seed| ["--seed", seed]));
    command.args((0..KEYS).flat_map(|key| ["--set".into(), format!("key-{key}=a value of the usual length, {key}")]));
    command.args(secrets.flags(&name, &host));
    command.env_remove("RUST_LOG").process_group(0);
    command
}

/// Waits until the agent sees exactly `count` members as live or suspect, including itself.
pub(super) fn wait_for_live(agent: &Agent, count: usize, timeout: Duration) -> Result<()> {
    let address = agent.address()?;
    let members = |state| agent.api.metric::<usize>(&format!("tidings_members{{state=\"{state}\"}}"));
    Wait { timeout, interval: BETWEEN_LOOKS }.poll(|| {
        let live = members("live")? + members("suspect")?;
        Ok(Attempt::done_if(live == count, || format!("{address} sees {live} live members, expected {count}")))
    })
}

/// Forwards the agent's events to the channel `to` until the agent exits.
pub(super) fn follow(agent: &Agent, to: Sender<Told>) -> Result<()> {
    let url = agent.api.url("/v1/events");
    let response = ureq::get(&url).call().context(url)?;
    let lines = BufReader::new(response.into_body().into_reader()).lines().map_while(Result::ok);
    thread::spawn(move || {
        let mut codes = lines.filter_map(|line| Some(line.strip_prefix("event:")?.trim().to_owned()));
        codes.try_for_each(|code| to.send(Told { code, at: Instant::now() }))
    });
    Ok(())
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
        let seed = start_agent(program, 0, None, &mut secrets)?;
        let gossip = seed.address()?.to_owned();
        let mut agents = vec![seed];
        for number in 1..count {
            interrupt::check()?;
            agents.push(start_agent(program, number, Some(&gossip), &mut secrets)?);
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
        let seed = self.agents.first().context("nobody is left")?.address()?.to_owned();
        self.agents.insert(at, start_agent(self.program, number, Some(&seed), &mut self.secrets)?);
        self.is_whole()?;
        Ok(&self.agents[at])
    }

    fn is_whole(&self) -> Result<()> {
        self.agents.iter().try_for_each(|agent| wait_for_live(agent, self.agents.len(), SOON))
    }
}

/// Returns the loopback address of agent `number`. It depends on the process id, so concurrent runs rarely collide.
pub(super) fn host(number: u8) -> String {
    format!("127.{}.255.{}", 64 + id() % 64, u16::from(number) + 1)
}
