//! A soak test that keeps a cluster busy for a long time to find leaks.
//!
//! The test repeats a [cycle] of load and faults. After each one, every agent must return to [rest]: the tables,
//! descriptors and threads that it began with. The test waits for that state, so a busy machine delays the verdict but
//! does not change it. Resident [memory] has no exact baseline, so only long runs check its trend.

mod agent;
mod cluster;
mod cycle;
mod history;
mod memory;
mod picture;
mod rest;
mod watchers;

use std::io::{Write as _, stdout};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tidings_harness::{Program, Wait};

use self::cluster::Cluster;
use self::rest::Rest;
use crate::linux::namespace::Namespace;

/// Every wait of the soak test. Only a stuck run reaches the timeout: normal waits take seconds.
const WAIT: Wait = Wait { timeout: Duration::from_secs(600), interval: Duration::from_millis(200) };

/// The shortest run whose memory trend is checked. In shorter runs, the agents' bounded buffers are still filling.
const MINUTES_TO_JUDGE_MEMORY: u16 = 45;

/// The options of the `soak` subcommand.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Plan {
    /// Begin new cycles for this long
    #[arg(long, value_name = "N", default_value_t = 60, value_parser = clap::value_parser!(u16).range(1..=10_080))]
    minutes: u16,
    /// The size of the cluster
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u8).range(6..=100))]
    agents: u8,
    /// Draw the readings into this SVG file after each cycle
    #[arg(long, value_name = "PATH")]
    picture: Option<PathBuf>,
}

/// Runs the soak in a network namespace that has only a loopback interface.
pub(crate) fn run(program: &Program, wanted: &Plan) -> Result<()> {
    let namespace = Namespace::create("soak").context("the soak needs root and `ip` (iproute2)")?;
    namespace.ip("link set lo up\n")?;
    namespace.enter(|| soak(program, wanted))
}

fn soak(program: &Program, wanted: &Plan) -> Result<()> {
    let mut cluster = Cluster::start(program, wanted.agents)?;
    let rest = Rest::of_new(&cluster)?;
    rest.wait(&mut cluster).context("before the first cycle")?;
    for number in 1.. {
        let outcome = cycle::play(&mut cluster, number).and_then(|()| rest.wait(&mut cluster));
        if let Some(path) = &wanted.picture {
            picture::draw(cluster.history(), path).with_context(|| format!("cannot draw {}", path.display()))?;
        }
        outcome.with_context(|| format!("cycle {number}"))?;
        let elapsed = cluster.history().elapsed();
        let (writes, watchers) = (cluster.writes(), cluster.watchers().served());
        writeln!(stdout(), "at rest after cycle {number}: {elapsed:.0?}, {writes} writes, {watchers} watchers")?;
        if elapsed >= Duration::from_secs(60) * wanted.minutes.into() {
            break;
        }
    }
    writeln!(stdout(), "\n{}", cluster.history())?;
    if wanted.minutes < MINUTES_TO_JUDGE_MEMORY {
        writeln!(stdout(), "memory is judged only in runs of at least {MINUTES_TO_JUDGE_MEMORY} minutes")?;
    } else {
        let growth = memory::judge(cluster.history().samples())?;
        writeln!(stdout(), "memory is flat: at most {:+.1} % from the second third to the last", growth * 100.0)?;
    }
    Ok(())
}
