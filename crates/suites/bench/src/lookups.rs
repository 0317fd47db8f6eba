//! Measures what a service pays for asking where to send a request, while each member writes once a second.
//!
//! A cluster runs on one thread, in virtual time and on a network in memory. The reading threads and all processor times
//! are real. All members of tidings gossip. Those of chitchat and kinship only feed the node that is read.

mod chitchat;
mod idle;
mod kinship;
mod meter;
mod readers;
mod tidings;
mod waits;

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::runtime::{Builder, Runtime};

pub use self::idle::{Idle, idle_readers};
pub use self::meter::Usage;
use self::readers::Lookup;
pub use self::readers::{Reads, Speed, Timing};
pub use self::waits::waits_for_copies;

/// The number of members whose `role` is `db`.
const DATABASES: usize = 3;

/// The most members whose digest chitchat can fit into a datagram, rounded down.
const MAX_MEMBERS: usize = 1000;

/// The key in which each member counts its writes. No lookup reads it.
const COUNTER: &str = "requests";

const STEP: Duration = Duration::from_millis(10);
const STEPS_PER_SECOND: usize = 100;

/// A library whose lookups are measured.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Library {
    /// Groups and snapshots.
    Tidings,
    /// The watch of live nodes.
    Chitchat,
    /// The member list.
    Kinship,
}

/// Times each lookup of `library` with each number of `threads`. Every thread reads for `time` of processor time.
///
/// # Errors
/// Fails if a number is out of range, the cluster does not form, or a lookup finds the wrong number of members.
pub fn reads(library: Library, members: usize, threads: &[usize], time: Duration) -> Result<Reads> {
    check_size(members, DATABASES + 1)?;
    ensure!(threads.iter().all(|count| (1..=256).contains(count)), "threads is {threads:?}; allowed: 1 to 256");

    match library {
        Library::Tidings => readers::measure::<tidings::Cluster>(members, threads, time),
        Library::Chitchat => readers::measure::<chitchat::Cluster>(members, threads, time),
        Library::Kinship => readers::measure::<kinship::Cluster>(members, threads, time),
    }
}

/// A cluster whose first member is read.
trait Subject: Sized {
    async fn start(members: usize) -> Result<Self>;

    /// Sets the counter of the member at `index`.
    async fn write(&mut self, index: usize, counter: u64) -> Result<()>;

    /// Returns the sum of all counters, as the first member knows them.
    fn writes_seen(&self) -> u64;

    fn lookups(&self) -> Vec<Lookup>;
}

/// Makes each member write once a second, spread evenly over the second.
struct Writers {
    members: usize,
    steps: usize,
}

impl Writers {
    fn new(members: usize) -> Writers {
        Writers { members, steps: 0 }
    }

    async fn step(&mut self, cluster: &mut impl Subject) -> Result<()> {
        let (second, first) = (self.steps / STEPS_PER_SECOND, self.steps % STEPS_PER_SECOND);
        for index in (first..self.members).step_by(STEPS_PER_SECOND) {
            cluster.write(index, second as u64 + 1).await?;
        }

        self.steps += 1;
        tokio::time::sleep(STEP).await;
        Ok(())
    }

    async fn run(&mut self, cluster: &mut impl Subject, seconds: u32) -> Result<()> {
        for _ in 0..seconds as usize * STEPS_PER_SECOND {
            self.step(cluster).await?;
        }
        Ok(())
    }
}

fn check_size(members: usize, min: usize) -> Result<()> {
    ensure!((min..=MAX_MEMBERS).contains(&members), "the cluster's size is {members}; allowed: {min} to {MAX_MEMBERS}");
    Ok(())
}

fn virtual_time() -> Result<Runtime> {
    Ok(Builder::new_current_thread().enable_all().start_paused(true).build()?)
}

/// Returns a name of 16 bytes. The order of the names is not that of the indexes, which would spare a snapshot its sort.
fn name(index: usize) -> String {
    format!("orders-{:09}", index as u64 * 618_033_989 % 1_000_000_000)
}

fn role(index: usize) -> &'static str {
    if (1..=DATABASES).contains(&index) { "db" } else { "web" }
}
