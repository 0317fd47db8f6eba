//! Measures how fast agents report a killed member, and what they report when it restarts at once.

use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tidings_harness::{Program, interrupt};

use super::SETTLING;
use super::flock::{Flock, Told, follow};
use crate::linux::encryption::Encryption;

pub(super) const HEAD: &str =
    "| agents | suspect at all | dead, median | dead, last | rolling restart |\n|---|---|---|---|---|";

/// The number of kills, of which the table shows the worst.
const KILLS: u8 = 10;
/// How long a killed agent stays down, and how long the cluster rests afterwards.
const DEAD_FOR: Duration = Duration::from_secs(7);
/// In a rolling restart, an agent is started again after this time.
const BACK_AFTER: Duration = Duration::from_millis(900);

/// Measures a cluster of `count` agents and returns its table row.
pub(super) fn row(program: &Program, count: u8, encryption: Encryption) -> Result<String> {
    let mut flock = Flock::start(program, count, encryption)?;
    let (sender, events) = channel();
    flock.agents().iter().try_for_each(|agent| follow(agent, sender.clone()))?;
    interrupt::sleep(SETTLING)?;
    let others = usize::from(count) - 1;
    let mut restart = |number, down, rest| {
        let killed = Instant::now();
        follow(flock.restart(number, down)?, sender.clone())?;
        interrupt::sleep(rest)?;
        let told: Vec<Told> = events.try_iter().collect();
        anyhow::Ok(["member-suspected", "member-dead", "member-restarted"].map(|code| times(&told, code, killed)))
    };
    let [mut suspect, mut median, mut last] = [Duration::ZERO; 3];
    for kill in 0..KILLS {
        let [suspected, dead, _] = restart(kill % count, DEAD_FOR, DEAD_FOR)?;
        let told = (suspected.len(), dead.len());
        ensure!(told == (others, others), "{others} agents reported {} suspicions and {} deaths", told.0, told.1);
        suspect = suspect.max(suspected[others - 1]);
        (median, last) = (median.max(dead[others / 2]), last.max(dead[others - 1]));
    }
    let (mut restarts, mut deaths) = (0, 0);
    for number in 0..count {
        let [_, dead, restarted] = restart(number, BACK_AFTER, DEAD_FOR / 2)?;
        (restarts, deaths) = (restarts + restarted.len(), deaths + dead.len());
    }
    let [suspect, median, last] = [suspect, median, last].map(|time| time.as_secs_f64());
    let all = usize::from(count) * others;
    Ok(format!(
        "| {count} | {suspect:.1} s | {median:.1} s | {last:.1} s | {restarts} of {all} restarts told, {deaths} deaths |"
    ))
}

/// Returns the sorted delays from `since` to each event with this `code`.
fn times(told: &[Told], code: &str, since: Instant) -> Vec<Duration> {
    let mut times: Vec<_> = told.iter().filter(|told| told.code == code).map(|told| told.at - since).collect();
    times.sort_unstable();
    times
}
