//! Scenarios with an agent that is paused or starved of CPU.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;
use tidings_harness::interrupt;

use crate::linux::agent;
use crate::linux::cluster::{Cluster, SOON, Setup};
use crate::linux::cpu::Share;
use crate::linux::network::Host;
use crate::linux::view::Liveness;

/// The host whose agent is paused or starved.
const SLOW: &str = "host-5";
const HEALTHY: [&str; 4] = ["host-1", "host-2", "host-3", "host-4"];

/// How long the cluster runs before a fault begins.
const ACQUAINTANCE: Duration = Duration::from_secs(10);
/// How long to keep watching after a fault ends, since a false death may come a few rounds later.
const AFTERMATH: Duration = Duration::from_secs(10);

/// A pause that must not cause a death.
const SHORT_STOP: Duration = Duration::from_millis(2_500);
const SHORT_STOPS: u32 = 5;
/// The time from the start of one short pause to the start of the next.
const BETWEEN: Duration = Duration::from_secs(8);
/// A pause long enough for the other agents to declare the paused one dead.
const LONG_STOP: Duration = Duration::from_secs(30);

/// The percentage of a core that the starved agent gets.
const STARVED_PERCENT: u64 = 5;
const STARVED_TIME: Duration = Duration::from_secs(60);
/// The number of API readers that push the agent over its CPU share. An idle agent would stay below it.
const READERS: usize = 3;
/// The agent counts as starved only if it was throttled in at least this many of the 600 periods.
const LEAST_THROTTLED: u64 = 100;

/// Returns a setup with the default gossip interval of 1 s, for scenarios in which the length of a silence matters.
pub(super) fn usual_interval() -> Setup {
    Setup { gossip_interval: Duration::from_secs(1), ..Setup::default() }
}

pub(super) fn stopped(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(ACQUAINTANCE)?;
    for number in 1..=SHORT_STOPS {
        let begin = Instant::now();
        let stop = Stop::of(cluster, SLOW)?;
        // Query no agent meanwhile, since a late answer would lengthen the pause. The logs record any deaths.
        interrupt::sleep(SHORT_STOP)?;
        let time = stop.end()?;
        cluster.tell(format_args!("{SLOW} was stopped for {time:.2?}, {number} of {SHORT_STOPS} times"));
        everyone_stays_live(cluster, BETWEEN.saturating_sub(begin.elapsed()))?;
    }
    cluster.nobody_was_declared_dead()?;

    let stop = Stop::of(cluster, SLOW)?;
    let begin = Instant::now();
    cluster.holds_dead(&HEALTHY, &[SLOW], begin + cluster.time_to_death())?;
    interrupt::sleep(LONG_STOP.saturating_sub(begin.elapsed()))?;
    let time = stop.end()?;
    cluster.tell(format_args!("{SLOW} resumes after {time:.1?}"));
    cluster.everyone_is_live()?;
    everyone_stays_live(cluster, AFTERMATH)?;
    cluster.logs_tell_of_deaths(&HEALTHY, &[SLOW])?;
    // The paused agent missed the others' heartbeats, but notices its own pause and declares nobody dead.
    cluster.logs_tell_of_deaths(&[SLOW], &[])?;
    cluster.tell(format_args!("each other agent logged one death, that of {SLOW}, which itself logged none"));
    let generation_id = cluster.generation_id(SLOW)?;
    cluster.until("the stopped agent is back with the same generation", &HEALTHY, SOON, |view| {
        view.member(SLOW).is_some_and(|member| member.generation_id == generation_id)
    })
}

pub(super) fn starved(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(ACQUAINTANCE)?;
    let share = Share::of(cluster.process_id(SLOW)?, STARVED_PERCENT)?;
    cluster.tell(format_args!("{SLOW} has {STARVED_PERCENT} % of a core"));
    let mut deaths = Deaths { begin: Instant::now(), told: BTreeMap::new() };
    while_read(cluster.host(SLOW)?, || set_on_the_healthy(cluster, &mut deaths))?;
    let throttled = share.throttled()?;
    drop(share);
    cluster.tell(format_args!("{SLOW} was throttled in {throttled} periods of 0.1 s, and is no longer limited"));
    ensure!(
        throttled >= LEAST_THROTTLED,
        "{SLOW} was not starved: it was throttled in only {throttled} periods of 0.1 s"
    );
    cluster.everyone_is_live()?;
    everyone_stays_live(cluster, AFTERMATH)?;
    deaths.tell_new(cluster)?;
    deaths.are_all_of(SLOW, cluster)
}

/// Sets a key on each healthy host in turn for `STARVED_TIME`, and waits for each value to reach all healthy hosts.
fn set_on_the_healthy(cluster: &Cluster<'_>, deaths: &mut Deaths) -> Result<()> {
    let (mut number, mut slowest) = (0_u32, Duration::ZERO);
    for writer in HEALTHY.iter().cycle() {
        if deaths.begin.elapsed() >= STARVED_TIME {
            break;
        }
        number += 1;
        let (value, set) = (number.to_string(), Instant::now());
        cluster.set(writer, "starved", &value)?;
        for reader in HEALTHY {
            cluster.arrival(reader, SOON, |view| view.reads(writer, "starved", &value))?;
        }
        slowest = slowest.max(set.elapsed());
        deaths.tell_new(cluster)?;
        interrupt::sleep(Duration::from_secs(1))?;
    }
    cluster
        .tell(format_args!("{number} values went from one healthy host to all of them, the slowest in {slowest:.1?}"));
    Ok(())
}

/// Checks that all agents keep seeing each other as live throughout `time`.
fn everyone_stays_live(cluster: &Cluster<'_>, time: Duration) -> Result<()> {
    let live = cluster.others(&[]).len();
    cluster.hold("all agents see each other as live", time, |view| view.names(Liveness::Live).len() == live)
}

/// Runs `work` while `READERS` threads query the host's API in a tight loop.
pub(super) fn while_read(host: &Host, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        // Stop the readers even after a panic, because the scope waits for them.
        let _over = RaiseOnDrop(&is_over);
        for _ in 0..READERS {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    // The starved agent may time out, which is fine.
                    let _ = agent::view(host);
                }
            });
        }
        work()
    })
}

/// Sets a flag when dropped.
struct RaiseOnDrop<'a>(&'a AtomicBool);

impl Drop for RaiseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// An agent paused with SIGSTOP. Dropping the guard resumes the agent, so that it answers after a failure too.
pub(super) struct Stop<'a> {
    cluster: &'a Cluster<'a>,
    name: &'a str,
    begin: Instant,
}

impl<'a> Stop<'a> {
    pub(super) fn of(cluster: &'a Cluster<'a>, name: &'a str) -> Result<Stop<'a>> {
        cluster.signal(name, Signal::STOP)?;
        Ok(Stop { cluster, name, begin: Instant::now() })
    }

    /// Resumes the agent and returns how long it was paused. Fails if the kernel does not report it as stopped.
    pub(super) fn end(self) -> Result<Duration> {
        ensure!(self.cluster.is_stopped(self.name)?, "{} was not stopped", self.name);
        self.cluster.signal(self.name, Signal::CONT)?;
        Ok(self.begin.elapsed())
    }
}

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        // The process may have exited. SIGCONT has no effect on one that is running.
        let _ = self.cluster.signal(self.name, Signal::CONT);
    }
}

/// The deaths that agents have logged since a fault began.
struct Deaths {
    begin: Instant,
    /// How many of each host's logged deaths have been printed.
    told: BTreeMap<String, usize>,
}

impl Deaths {
    /// Prints the deaths logged since the last call.
    fn tell_new(&mut self, cluster: &Cluster<'_>) -> Result<()> {
        for name in cluster.others(&[]) {
            let told = self.told.entry(name.to_owned()).or_default();
            for dead in cluster.deaths_told_by(name)?.iter().skip(*told) {
                let seconds = self.begin.elapsed().as_secs();
                cluster.tell(format_args!("{name} declared {dead} dead, {seconds} s after the beginning"));
                *told += 1;
            }
        }
        Ok(())
    }

    /// Fails if any agent declared a member other than `name` dead.
    fn are_all_of(&self, name: &str, cluster: &Cluster<'_>) -> Result<()> {
        for at in cluster.others(&[]) {
            let deaths = cluster.deaths_told_by(at)?;
            ensure!(deaths.iter().all(|dead| dead == name), "{at} declared healthy hosts dead: {}", deaths.join(", "));
        }
        let count: usize = self.told.values().sum();
        cluster.tell(format_args!("{name} was declared dead {count} times, and nobody else"));
        Ok(())
    }
}
