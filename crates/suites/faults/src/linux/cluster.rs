//! A cluster of agents on hosts, with helpers that wait for expected states.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use rustix::process::Signal;
use tidings_harness::{Attempt, Program, Running, Wait, interrupt};

use crate::linux::agent;
use crate::linux::cpu::Share;
use crate::linux::detector::longest_silence;
use crate::linux::encryption::{Encryption, Secrets};
use crate::linux::fault::{Drops, Rule};
use crate::linux::network::{ALL_HOSTS, Addressing, Host, Network};
use crate::linux::tool;
use crate::linux::view::{Liveness, View};

/// The agents' gossip interval, unless a scenario overrides it.
const GOSSIP_INTERVAL: Duration = Duration::from_millis(200);
/// The deadline for changes that take a few rounds. It is generous for busy machines; a passing run never waits it out.
pub(crate) const SOON: Duration = Duration::from_secs(30);
/// How long a leaving agent may take to exit.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often agents are polled while waiting for a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often an agent is polled while a latency is being measured.
const ARRIVAL_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Extra time for detecting a death: a cut-off member's last updates still circulate, and polling sees the death late.
const DETECTION_SLACK: Duration = Duration::from_secs(3);

/// The settings that a cluster starts with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup {
    /// The number of hosts, named host-1, host-2, ...
    pub(crate) hosts: u8,
    pub(crate) addressing: Addressing,
    /// The host that all the others use as their only seed.
    pub(crate) seed: &'static str,
    /// Whether the seed's agent starts with the others. If not, the scenario starts it.
    pub(crate) seed_is_up: bool,
    pub(crate) gossip_interval: Duration,
    pub(crate) encryption: Encryption,
    /// Whether the agents get processor time before the machine's other work.
    pub(crate) has_priority: bool,
}

impl Default for Setup {
    fn default() -> Setup {
        Setup {
            hosts: 5,
            addressing: Addressing::Ipv4,
            seed: "host-1",
            seed_is_up: true,
            gossip_interval: GOSSIP_INTERVAL,
            encryption: Encryption::None,
            has_priority: false,
        }
    }
}

/// A running cluster. Dropping it kills the agents and removes the hosts.
#[derive(Debug)]
pub(crate) struct Cluster<'a> {
    // Declared before `network` so that it drops first: a namespace lives as long as any process in it.
    agents: BTreeMap<String, Running>,
    network: Network,
    program: &'a Program,
    /// The hosts that run another program.
    other_programs: BTreeMap<String, &'a Program>,
    seed: String,
    gossip_interval: Duration,
    secrets: Secrets,
    formed: Option<Instant>,
    _priority: Option<Share>,
}

impl<'a> Cluster<'a> {
    /// Creates the hosts and starts an agent on each.
    pub(crate) fn start(program: &'a Program, setup: Setup) -> Result<Cluster<'a>> {
        let mut cluster = Cluster::without_agents(program, setup)?;
        for name in cluster.all_hosts() {
            if setup.seed_is_up || name != setup.seed {
                cluster.start_agent(&name)?;
            }
        }
        Ok(cluster)
    }

    /// Creates the hosts, and leaves it to the caller to start their agents.
    pub(crate) fn without_agents(program: &'a Program, setup: Setup) -> Result<Cluster<'a>> {
        Ok(Cluster {
            _priority: setup.has_priority.then(Share::first).transpose()?,
            agents: BTreeMap::new(),
            network: Network::create(setup.hosts, setup.addressing)?,
            program,
            other_programs: BTreeMap::new(),
            seed: setup.seed.to_owned(),
            gossip_interval: setup.gossip_interval,
            secrets: Secrets::new(setup.encryption, program)?,
            formed: None,
        })
    }

    /// Makes host `name` run `program` from its agent's next start on.
    pub(crate) fn install(&mut self, name: &str, program: &'a Program) {
        self.other_programs.insert(name.to_owned(), program);
    }

    fn program_of(&self, name: &str) -> &'a Program {
        self.other_programs.get(name).copied().unwrap_or(self.program)
    }

    /// Starts the agent of host `name`. Every agent but the seed's own is given the cluster's seed.
    pub(crate) fn start_agent(&mut self, name: &str) -> Result<()> {
        self.start_agent_with(name, &[])
    }

    /// Starts the agent of host `name` with the extra flags `more`.
    pub(crate) fn start_agent_with(&mut self, name: &str, more: &[&str]) -> Result<()> {
        interrupt::check()?;
        let seeds = if name == self.seed { Vec::new() } else { vec![self.network.host(&self.seed)?.gossip_address()] };
        let host = self.network.host(name)?;
        let mut flags = self.secrets.flags(name, &host.address().to_string());
        flags.extend(more.iter().map(|flag| flag.to_string()));
        let agent = agent::start(self.program_of(name), host, &seeds, self.gossip_interval, &flags)?;
        self.agents.insert(name.to_owned(), agent);
        Ok(())
    }

    /// Starts the agent of host `name` with a cluster key that no other agent has.
    pub(crate) fn start_agent_with_another_key(&mut self, name: &str) -> Result<()> {
        let usual = std::mem::replace(&mut self.secrets, Secrets::new(Encryption::Key, self.program)?);
        let started = self.start_agent(name);
        self.secrets = usual;
        started
    }

    /// Starts an agent on the host `at` with the name and the advertised address of `original`.
    pub(crate) fn start_clone(&mut self, original: &str, at: &str, seed: &str) -> Result<Running> {
        let host = self.network.host(at)?;
        let mut command = agent::command(self.program, host);
        command.args(["--name", original, "--listen", &host.listen_address()]);
        command.args(["--advertise", &self.network.host(original)?.gossip_address()]);
        command.args(["--seed", &self.network.host(seed)?.gossip_address()]);
        Running::start(command.args(self.secrets.flags(original, &host.address().to_string())), "event=ready")
    }

    /// Starts the agents of these hosts at the same time. Their seed is the name that stands for all hosts.
    pub(crate) fn start_behind_one_name(&mut self, names: &[String]) -> Result<()> {
        self.start_together(names, ALL_HOSTS)
    }

    /// Starts the agents of these hosts at the same time, with the address `seed` as their seed.
    pub(crate) fn start_together(&mut self, names: &[String], seed: &str) -> Result<()> {
        let mut starts = Vec::new();
        for name in names {
            let host = self.network.host(name)?;
            let flags = self.secrets.flags(name, &host.address().to_string());
            let program = self.program_of(name);
            let gossip_interval = self.gossip_interval;
            starts.push(move || agent::start(program, host, &[seed.to_owned()], gossip_interval, &flags));
        }
        let agents: Vec<Running> = thread::scope(|scope| {
            let starting: Vec<_> = starts.into_iter().map(|start| scope.spawn(start)).collect();
            starting.into_iter().map(|it| it.join().map_err(|_| anyhow!("a start panicked"))?).collect::<Result<_>>()
        })?;
        self.agents.extend(names.iter().cloned().zip(agents));
        Ok(())
    }

    /// Sends the agent SIGTERM, so that it leaves, and waits for it to exit successfully.
    pub(crate) fn leave(&mut self, name: &str) -> Result<()> {
        let mut agent = self.agents.remove(name).with_context(|| format!("{name} has no agent"))?;
        let start = Instant::now();
        let status = agent.terminate(LEAVE_TIMEOUT).with_context(|| format!("making {name} leave"))?;
        ensure!(status.success(), "the agent of {name} did not leave cleanly: {status}");
        self.tell(format_args!("{name} was sent SIGTERM and ended ({:.1} s)", start.elapsed().as_secs_f64()));
        Ok(())
    }

    /// Kills the agent and waits for it to exit.
    pub(crate) fn kill(&mut self, name: &str) -> Result<()> {
        self.agents.remove(name).map(drop).with_context(|| format!("{name} has no agent"))
    }

    /// Returns the process of the host's agent.
    pub(crate) fn agent(&self, name: &str) -> Result<&Running> {
        self.agents.get(name).with_context(|| format!("{name} has no agent"))
    }

    /// Sends a signal to the agent's process.
    pub(crate) fn signal(&self, name: &str, signal: Signal) -> Result<()> {
        self.agent(name)?.signal(signal)
    }

    /// Returns whether the kernel reports the agent's process as stopped.
    pub(crate) fn is_stopped(&self, name: &str) -> Result<bool> {
        self.agent(name)?.is_stopped()
    }

    /// Returns the agent's process id.
    pub(crate) fn process_id(&self, name: &str) -> Result<u32> {
        Ok(self.agent(name)?.child().id())
    }

    pub(crate) fn host(&self, name: &str) -> Result<&Host> {
        self.network.host(name)
    }

    /// Returns a `tidings` command that runs on this host, and talks to its agent.
    pub(crate) fn command(&self, name: &str, arguments: &[&str]) -> Result<Command> {
        let host = self.network.host(name)?;
        let mut command = host.namespace().command(self.program_of(name).path());
        command.args(arguments).args(["--api", &host.http_address()]).env_remove("COLUMNS");
        Ok(command)
    }

    /// Returns what `tidings members` prints on this host.
    pub(crate) fn members(&self, name: &str) -> Result<String> {
        tool::run(&mut self.command(name, &["members"])?, "")
    }

    /// Sets a key of this host's agent.
    pub(crate) fn set(&self, name: &str, key: &str, value: &str) -> Result<()> {
        agent::set(self.network.host(name)?, key, value)
    }

    /// Deletes a key of this host's agent.
    pub(crate) fn delete(&self, name: &str, key: &str) -> Result<()> {
        agent::delete(self.network.host(name)?, key)
    }

    pub(crate) fn generation_id(&self, name: &str) -> Result<u64> {
        self.agent(name)?.field("generation_id")?.parse().context("generation_id is not a number")
    }

    /// Takes the host's link down. Returns the deadline by which the host and the others must declare each other dead.
    pub(crate) fn unplug(&self, name: &str) -> Result<Instant> {
        self.network.set_link(name, false)?;
        self.tell(format_args!("the link of {name} is down"));
        Ok(self.death_of_whom_is_cut_off_now())
    }

    /// Brings the host's link back up.
    pub(crate) fn plug_in(&self, name: &str) -> Result<()> {
        self.network.set_link(name, true)?;
        self.tell(format_args!("the link of {name} is up"));
        Ok(())
    }

    /// Makes the switch drop the frames that match `rules`. Returns the deadline by which cut-off hosts must be
    /// declared dead.
    pub(crate) fn break_network(&mut self, what: &str, rules: &[Rule<'_>]) -> Result<Instant> {
        self.network.break_it(rules)?;
        self.tell(what);
        Ok(self.death_of_whom_is_cut_off_now())
    }

    /// Removes the switch's drop rules. Fails if they dropped nothing, since the fault then tested nothing.
    pub(crate) fn heal(&mut self) -> Result<Drops> {
        let drops = self.network.heal()?;
        ensure!(drops.dropped > 0, "the fault did nothing: {drops}");
        self.tell(format_args!("the network is whole again; {drops}"));
        Ok(drops)
    }

    /// Gives the host another address under its old name.
    pub(crate) fn renumber(&mut self, name: &str, address: Ipv4Addr) -> Result<()> {
        self.network.renumber(name, address)?;
        self.tell(format_args!("{name} has moved to {address}"));
        Ok(())
    }

    pub(crate) const fn network(&self) -> &Network {
        &self.network
    }

    pub(crate) const fn network_mut(&mut self) -> &mut Network {
        &mut self.network
    }

    /// The names of all hosts.
    pub(crate) fn all_hosts(&self) -> Vec<String> {
        self.network.hosts().iter().map(|host| host.name().to_owned()).collect()
    }

    /// Returns the names of the hosts with a running agent, except those in `without`.
    pub(crate) fn others(&self, without: &[&str]) -> Vec<&str> {
        self.running().map(Host::name).filter(|name| !without.contains(name)).collect()
    }

    fn running(&self) -> impl Iterator<Item = &Host> {
        self.network.hosts().iter().filter(|host| self.agents.contains_key(host.name()))
    }

    /// Waits until every agent sees exactly the running agents as live.
    pub(crate) fn everyone_is_live(&mut self) -> Result<()> {
        let everyone = self.others(&[]);
        self.holds_live(&everyone, &everyone, SOON)?;
        self.formed.get_or_insert_with(Instant::now);
        Ok(())
    }

    /// Waits until each agent in `at` sees exactly the members in `live` as live.
    pub(crate) fn holds_live(&self, at: &[&str], live: &[&str], within: Duration) -> Result<()> {
        let wanted: BTreeSet<&str> = live.iter().copied().collect();
        let what = format!("{} live at {}", brief(live), brief(at));
        self.until(&what, at, within, |view| view.names(Liveness::Live) == wanted)
    }

    /// Waits until each agent in `at` sees every member in `dead` as dead.
    pub(crate) fn holds_dead(&self, at: &[&str], dead: &[&str], deadline: Instant) -> Result<()> {
        let what = format!("{} dead at {}", brief(dead), brief(at));
        let within = deadline.saturating_duration_since(Instant::now());
        self.until(&what, at, within, |view| dead.iter().all(|name| view.holds(name, Liveness::Dead)))
    }

    /// Waits until each agent in `at` sees `key` of member `name` set to `value`.
    pub(crate) fn reads(&self, at: &[&str], name: &str, key: &str, value: &str) -> Result<()> {
        let what = format!("{key}={value} of {name} read at {}", brief(at));
        self.until(&what, at, SOON, |view| view.reads(name, key, value))
    }

    /// Waits until `condition` holds for the views of all hosts in `at` at once, and prints how long that took. On
    /// timeout, the error shows each host's view.
    pub(crate) fn until(
        &self,
        what: &str,
        at: &[&str],
        within: Duration,
        condition: impl Fn(&View) -> bool,
    ) -> Result<()> {
        let start = Instant::now();
        Wait { timeout: within, interval: POLL_INTERVAL }.poll(|| {
            let views = self.views_at(at)?;
            let holds = views.iter().all(&condition);
            Ok(Attempt::done_if(holds, || format!("still waiting for: {what}{}", verdicts(&views, &condition))))
        })?;
        self.tell(format_args!("{what} ({:.1} s of {:.1})", start.elapsed().as_secs_f64(), within.as_secs_f64()));
        Ok(())
    }

    /// Polls the view of host `at` rapidly until `condition` holds, without printing anything.
    pub(crate) fn arrival(&self, at: &str, within: Duration, condition: impl Fn(&View) -> bool) -> Result<()> {
        let host = self.network.host(at)?;
        let wait = Wait { timeout: within, interval: ARRIVAL_POLL_INTERVAL };
        wait.until(&format!("an arrival at {at}"), || Ok(condition(&agent::view(host)?)))
    }

    /// Checks that `condition` keeps holding for every agent's view throughout `time`.
    pub(crate) fn hold(&self, what: &str, time: Duration, condition: impl Fn(&View) -> bool) -> Result<()> {
        let start = Instant::now();
        while start.elapsed() < time {
            let views = self.views()?;
            if !views.iter().all(&condition) {
                bail!("stopped holding after {:.1?}: {what}{}", start.elapsed(), verdicts(&views, condition));
            }
            interrupt::sleep(POLL_INTERVAL)?;
        }
        self.tell(format_args!("{what}, for {:.0} s", time.as_secs_f64()));
        Ok(())
    }

    /// Sleeps until the cluster has been formed for `time`, so that the failure detectors have gathered samples.
    pub(crate) fn live_together_for(&self, time: Duration) -> Result<()> {
        let formed = self.formed.context("the cluster has not formed yet")?;
        interrupt::sleep(time.saturating_sub(formed.elapsed()))
    }

    /// Returns the longest time until a silent member is declared dead, if it has been live since the cluster formed.
    pub(crate) fn time_to_death(&self) -> Duration {
        let known_for = self.formed.map_or(Duration::ZERO, |formed| formed.elapsed());
        longest_silence(known_for, self.gossip_interval) + DETECTION_SLACK
    }

    fn death_of_whom_is_cut_off_now(&self) -> Instant {
        Instant::now() + self.time_to_death()
    }

    /// Waits until `condition` holds for the host `at`, and prints how long that took.
    pub(crate) fn says(
        &self,
        what: &str,
        at: &str,
        within: Duration,
        condition: impl Fn(&Host) -> Result<bool>,
    ) -> Result<()> {
        let (start, host) = (Instant::now(), self.network.host(at)?);
        while !condition(host)? {
            ensure!(start.elapsed() <= within, "not within {within:.1?}: {at} says {what}");
            interrupt::sleep(POLL_INTERVAL)?;
        }
        self.tell(format_args!("{at} says {what} ({:.1} s)", start.elapsed().as_secs_f64()));
        Ok(())
    }

    /// Returns whether the log of the host's agent has a line that contains `text`.
    pub(crate) fn log_has(&self, name: &str, text: &str) -> Result<bool> {
        Ok(self.log_lines_with(name, text)? > 0)
    }

    /// Returns how many lines in the log of the host's agent contain `text`.
    pub(crate) fn log_lines_with(&self, name: &str, text: &str) -> Result<usize> {
        Ok(self.agent(name)?.log().iter().filter(|line| line.contains(text)).count())
    }

    /// Returns the members that the host's agent has logged as dead, in order. This includes deaths too brief for a
    /// view to show. After a burst of 20, the log leaves deaths out; [`agent::deaths`] has them all.
    pub(crate) fn deaths_told_by(&self, name: &str) -> Result<Vec<String>> {
        let (log, hosts) = (self.agent(name)?.log(), self.all_hosts());
        Ok(log.iter().filter_map(|line| death(line, &hosts)).map(str::to_owned).collect())
    }

    /// Waits until the log of each host in `at` reports exactly the deaths in `dead`.
    pub(crate) fn logs_tell_of_deaths(&self, at: &[&str], dead: &[&str]) -> Result<()> {
        let start = Instant::now();
        for name in at {
            // A log comes through a pipe, and may be a moment behind the view.
            while self.deaths_told_by(name)? != dead {
                let deaths = self.deaths_told_by(name)?;
                ensure!(
                    start.elapsed() <= SOON,
                    "the log of {name} reports the deaths of {deaths:?}, expected {dead:?}"
                );
                interrupt::sleep(POLL_INTERVAL)?;
            }
        }
        Ok(())
    }

    /// Fails if any agent has ever declared another dead.
    pub(crate) fn nobody_was_declared_dead(&self) -> Result<()> {
        for name in self.others(&[]) {
            let deaths = self.deaths_told_by(name)?;
            ensure!(deaths.is_empty(), "{name} has declared these members dead: {}", deaths.join(", "));
        }
        self.tell("no log reports a death");
        Ok(())
    }

    /// Returns whether each agent in `at` lists `count` dead members. It asks in turn, so that asking starves no agent.
    pub(crate) fn all_list_dead(&self, at: &[&str], count: usize) -> Result<bool> {
        for name in at {
            if agent::dead_count(self.host(name)?)? != count {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Fetches the view of every running agent.
    pub(crate) fn views(&self) -> Result<Vec<View>> {
        self.views_at(&self.others(&[]))
    }

    /// Fetches the views of the named hosts' agents concurrently.
    fn views_at(&self, names: &[&str]) -> Result<Vec<View>> {
        let hosts: Vec<&Host> = names.iter().map(|name| self.network.host(name)).collect::<Result<_>>()?;
        thread::scope(|scope| {
            let asked: Vec<_> = hosts.into_iter().map(|host| scope.spawn(move || agent::view(host))).collect();
            let answer = |asked: thread::ScopedJoinHandle<'_, Result<View>>| asked.join();
            asked.into_iter().map(|asked| answer(asked).map_err(|_| anyhow!("asking an agent panicked"))?).collect()
        })
    }

    /// Returns the last `lines` lines of each agent's log.
    pub(crate) fn log_tails(&self, lines: usize) -> String {
        let mut tails = String::new();
        for (name, agent) in &self.agents {
            let log = agent.log();
            let _ = writeln!(tails, "{name}:\n  {}", log[log.len().saturating_sub(lines)..].join("\n  "));
        }
        tails
    }

    /// Returns whether the switch still has drop rules.
    pub(crate) const fn has_fault(&self) -> bool {
        self.network.has_fault()
    }

    /// Prints a step of the scenario.
    pub(crate) fn tell(&self, step: impl fmt::Display) {
        let _ = writeln!(std::io::stdout(), "    {step}");
    }
}

fn verdicts(views: &[View], condition: impl Fn(&View) -> bool) -> String {
    let mut verdicts = String::new();
    for view in views {
        let verdict = if condition(view) { "holds at" } else { "FAILS AT" };
        let _ = write!(verdicts, "\n  {verdict} {view}");
    }
    verdicts
}

fn brief(names: &[&str]) -> String {
    if names.len() > 5 { format!("{} hosts", names.len()) } else { names.join(", ") }
}

/// Returns the host whose death a log line reports, if any.
fn death<'a>(line: &str, hosts: &'a [String]) -> Option<&'a str> {
    let (before, _) = line.split_once(" died: ").filter(|(before, _)| !before.contains(" more like: "))?;
    let (_, name) = before.rsplit_once(' ')?;
    hosts.iter().find(|host| *host == name).map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_death_is_found_in_the_log() {
        let hosts = ["host-1", "host-10"].map(str::to_owned);
        let line = |event| format!("2026-01-01T00:00:00.000Z  WARN {event}");
        assert_eq!(death(&line("host-10 died: silent for 8.2s, evidence 6.1"), &hosts), Some("host-10"));
        assert_eq!(death(&line("host-1 died: silent for 8.2s, heard from host-2"), &hosts), Some("host-1"));
        assert_eq!(death(&line("host-1 joined at 10.77.0.1:7000"), &hosts), None);
        assert_eq!(death(&line("and 9 more like: host-1 died: silent for 8.2s"), &hosts), None);
    }
}
