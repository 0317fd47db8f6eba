//! Processes that are stopped for a while, and one that hardly gets to run.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;

use crate::linux::agent;
use crate::linux::cluster::{Cluster, SOON, Setup};
use crate::linux::cpu::Share;
use crate::linux::interrupt;
use crate::linux::network::Host;
use crate::linux::view::Liveness;

/// The host whose agent is slow, and those that have nothing wrong with them.
const SLOW: &str = "host-5";
const HEALTHY: [&str; 4] = ["host-1", "host-2", "host-3", "host-4"];

/// How long all have known each other when a fault begins.
const ACQUAINTANCE: Duration = Duration::from_secs(10);
/// For so long everyone is watched once a fault is over: a false death may come some rounds after it.
const AFTERMATH: Duration = Duration::from_secs(10);

/// Short stops kill nobody.
const SHORT_STOP: Duration = Duration::from_millis(2_500);
const SHORT_STOPS: u32 = 5;
/// From the beginning of one to that of the next.
const BETWEEN: Duration = Duration::from_secs(8);
/// It is dead at the others long before the end of this one.
const LONG_STOP: Duration = Duration::from_secs(30);

/// The share of a core that a starved agent has, in percent, and for how long.
const STARVED_PERCENT: u64 = 5;
const STARVED_TIME: Duration = Duration::from_secs(60);
/// An idle agent needs less than its share; so many readers of its API make it need more.
const READERS: usize = 3;
/// In so many of the 600 periods the agent has to wait at least, or it was not starved.
const LEAST_THROTTLED: u64 = 100;

/// The interval that users have, where it matters how long a silence is.
pub(super) fn usual_interval() -> Setup {
    Setup { gossip_interval: Duration::from_secs(1), ..Setup::default() }
}

pub(super) fn stopped(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(ACQUAINTANCE)?;
    for number in 1..=SHORT_STOPS {
        let begin = Instant::now();
        let stop = Stop::of(cluster, SLOW)?;
        // Nobody is asked meanwhile: an answer that is late would make the stop longer. The logs keep what happened.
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
    cluster.tell(format_args!("{SLOW} goes on after {time:.1?}"));
    cluster.everyone_is_live()?;
    everyone_stays_live(cluster, AFTERMATH)?;
    cluster.logs_tell_of_deaths(&HEALTHY, &[SLOW])?;
    // Whoever was stopped itself has missed the others' heartbeats, and knows why.
    cluster.logs_tell_of_deaths(&[SLOW], &[])?;
    cluster.tell(format_args!("each log of the others tells of one death, that of {SLOW}; its own tells of none"));
    let generation_id = cluster.generation_id(SLOW)?;
    cluster.until("it is back as the same generation", &HEALTHY, SOON, |view| {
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
    cluster.tell(format_args!("{SLOW} had to wait in {throttled} periods of 0.1 s, and has its core again"));
    ensure!(
        throttled >= LEAST_THROTTLED,
        "{SLOW} was not starved: it had to wait in {throttled} periods of 0.1 s only"
    );
    cluster.everyone_is_live()?;
    everyone_stays_live(cluster, AFTERMATH)?;
    deaths.tell_new(cluster)?;
    deaths.are_all_of(SLOW, cluster)
}

/// Sets keys on one healthy host after the other, and waits for each at all of them.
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

/// Watches that everyone holds everyone for live.
fn everyone_stays_live(cluster: &Cluster<'_>, time: Duration) -> Result<()> {
    let live = cluster.others(&[]).len();
    cluster.hold("everyone is live at everyone", time, |view| view.names(Liveness::Live).len() == live)
}

/// Does `work` while readers that never have enough of it read this host's API.
fn while_read(host: &Host, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        // After a panic too: the scope waits for the readers.
        let _over = RaiseOnDrop(&is_over);
        for _ in 0..READERS {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    // It is slow, and may answer too late.
                    let _ = agent::view(host);
                }
            });
        }
        work()
    })
}

/// A flag that is raised in the end.
struct RaiseOnDrop<'a>(&'a AtomicBool);

impl Drop for RaiseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// An agent whose process is stopped. Dropping it lets the process go on, so that it answers after a failure too.
struct Stop<'a> {
    cluster: &'a Cluster<'a>,
    name: &'a str,
    begin: Instant,
}

impl<'a> Stop<'a> {
    fn of(cluster: &'a Cluster<'a>, name: &'a str) -> Result<Stop<'a>> {
        cluster.signal(name, Signal::STOP)?;
        Ok(Stop { cluster, name, begin: Instant::now() })
    }

    /// Lets it go on, and says how long it was stopped. That it was stopped is the kernel's word.
    fn end(self) -> Result<Duration> {
        ensure!(self.cluster.is_stopped(self.name)?, "{} was not stopped", self.name);
        self.cluster.signal(self.name, Signal::CONT)?;
        Ok(self.begin.elapsed())
    }
}

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        // It may have ended. To a process that runs the signal means nothing.
        let _ = self.cluster.signal(self.name, Signal::CONT);
    }
}

/// The deaths that were told of since a fault began.
struct Deaths {
    begin: Instant,
    /// How many of those in each host's log we have told.
    told: BTreeMap<String, usize>,
}

impl Deaths {
    /// Tells what is new.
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

    /// Fails when anybody declared somebody else dead.
    fn are_all_of(&self, name: &str, cluster: &Cluster<'_>) -> Result<()> {
        for at in cluster.others(&[]) {
            let deaths = cluster.deaths_told_by(at)?;
            ensure!(deaths.iter().all(|dead| dead == name), "{at} took healthy hosts for dead: {}", deaths.join(", "));
        }
        let count: usize = self.told.values().sum();
        cluster.tell(format_args!("{name} was declared dead {count} times, and nobody else"));
        Ok(())
    }
}
