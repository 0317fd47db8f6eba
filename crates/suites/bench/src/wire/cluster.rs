//! Starts a cluster of processes in the current network namespace, measures it while idle, and kills nodes one by one.

use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};
use tidings_harness::Running;

use super::counters::{Traffic, time_wait};
use super::member::{Role, Start};
use super::report::{DIED, Verdict, knows};
use super::{Measured, Plan, median};

/// How long the nodes may take to find each other.
const FORMING: Duration = Duration::from_secs(120);
/// How long the nodes may take to detect a death.
const DYING: Duration = Duration::from_secs(90);
/// The pause between two kills, so that the first no longer affects the others' probes.
const BETWEEN_KILLS: Duration = Duration::from_secs(5);

/// The running node processes, by node index.
struct Cluster {
    members: Vec<Running>,
    mistakes: usize,
}

pub(super) fn run(plan: &Plan) -> Result<Measured> {
    let start = Start::new(plan.setup, plan.nodes, None)?;
    let members = (0..plan.nodes).map(|index| start.member(index, Role::default())).collect::<Result<_>>()?;
    let mut cluster = Cluster { members, mistakes: 0 };
    cluster.form()?;
    // The nodes have read their key and certificate files, so these can be deleted.
    drop(start);

    thread::sleep(plan.warm_up);
    let cpu_before = cluster.each(Running::cpu_time)?;
    let (began, before) = (Instant::now(), Traffic::read()?);
    thread::sleep(plan.quiet);
    let (after, seconds) = (Traffic::read()?, began.elapsed().as_secs_f64());
    let mut cpu = cluster.each(Running::cpu_time)?;
    for (after, before) in cpu.iter_mut().zip(cpu_before) {
        *after = after.saturating_sub(before).div_f64(seconds);
    }
    cpu.sort_unstable();
    let mut memory = cluster.each(Running::memory)?;
    memory.sort_by(f64::total_cmp);
    let time_wait = time_wait()?;
    cluster.count_mistakes();

    let (mut detection, mut unseen) = (Vec::new(), 0);
    for kill in 0..plan.kills {
        if kill > 0 {
            thread::sleep(BETWEEN_KILLS);
        }
        let seen = cluster.kill_last()?;
        unseen += seen.iter().filter(|took| took.is_none()).count();
        detection.extend(seen.into_iter().flatten());
    }
    detection.sort_unstable();

    let node_seconds = seconds * plan.nodes as f64;
    Ok(Measured {
        bytes: (after.bytes - before.bytes) as f64 / node_seconds,
        packets: (after.packets - before.packets) as f64 / node_seconds,
        cpu: median(&cpu).unwrap_or_default(),
        memory: median(&memory).unwrap_or_default(),
        time_wait: f64::from(time_wait) / plan.nodes as f64,
        detection,
        unseen,
        mistakes: cluster.mistakes,
    })
}

impl Cluster {
    /// Waits until each node sees all the others as live.
    fn form(&self) -> Result<()> {
        let (whole, end) = (knows(self.members.len() - 1), Instant::now() + FORMING);
        for (index, member) in self.members.iter().enumerate() {
            let left = end.saturating_duration_since(Instant::now());
            member.line_with(&whole, left).with_context(|| {
                format!("node {index} has not found all others; its log:\n{}", member.log().join("\n"))
            })?;
        }
        Ok(())
    }

    fn each<T>(&self, read: impl Fn(&Running) -> Result<T>) -> Result<Vec<T>> {
        self.members.iter().map(read).collect()
    }

    /// Counts the deaths reported since the last read as mistakes. No node may have been killed in that time.
    fn count_mistakes(&mut self) {
        for member in &self.members {
            while member.line_with(DIED, Duration::ZERO).is_ok() {
                self.mistakes += 1;
            }
        }
    }

    /// Kills the last node. Returns how long each other node took to report the death, or `None` if it did not.
    fn kill_last(&mut self) -> Result<Vec<Option<Duration>>> {
        self.count_mistakes();
        let victim = self.members.pop().context("no node is left to kill")?;
        let (killed, end) = (SystemTime::now(), Instant::now() + DYING);
        // Dropping the process sends SIGKILL.
        drop(victim);
        let subject = self.members.len();
        let mut seen = Vec::new();
        for (index, member) in self.members.iter_mut().enumerate() {
            let took = loop {
                let Ok(line) = member.line_with(DIED, end.saturating_duration_since(Instant::now())) else {
                    break None;
                };
                let death = Verdict::parse(&line)?;
                if death.subject == subject {
                    break Some(death.at.duration_since(killed).unwrap_or_default());
                }
                self.mistakes += 1;
            };
            ensure!(member.ended()?.is_none(), "node {index} has ended; its log:\n{}", member.log().join("\n"));
            seen.push(took);
        }
        Ok(seen)
    }
}
