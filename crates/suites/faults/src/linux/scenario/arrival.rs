//! A long value that was written during a fault arrives soon after its end.

use std::time::Duration;

use anyhow::{Result, ensure};
use rustix::process::Signal;
use tidings_harness::interrupt;

use super::slow;
use crate::linux::agent;
use crate::linux::cluster::{Cluster, SOON, Setup};
use crate::linux::encryption::Encryption;
use crate::linux::fault::Rule;
use crate::linux::view::Liveness;

const OWNER: &str = "host-2";
const READER: &str = "host-3";
const VALUE_BYTES: usize = 5_000;
const ALLOWED: Duration = Duration::from_secs(5);

pub(super) fn four_hosts() -> Setup {
    Setup { hosts: 4, encryption: Encryption::Key, ..slow::usual_interval() }
}

/// Plays three faults of `SECONDS` each.
pub(super) fn after_faults<const SECONDS: u64>(cluster: &mut Cluster<'_>) -> Result<()> {
    let fault = Duration::from_secs(SECONDS);
    cluster.everyone_is_live()?;

    cluster.break_network("all TCP is dropped", &[Rule::OnlyUdp])?;
    write_in_vain(cluster, "blocked", fault)?;
    cluster.heal()?;
    check_arrival(cluster, "blocked")?;

    cluster.break_network("the owner is cut off", &[Rule::Blackhole(OWNER)])?;
    write_in_vain(cluster, "cut", fault)?;
    cluster.heal()?;
    check_arrival(cluster, "cut")?;

    // The reader has heard of the value when it is stopped, and is trying to fetch it.
    cluster.break_network("all TCP is dropped", &[Rule::OnlyUdp])?;
    write_in_vain(cluster, "paused", Duration::from_secs(2))?;
    cluster.signal(READER, Signal::STOP)?;
    cluster.tell(format_args!("{READER} is stopped"));
    cluster.heal()?;
    interrupt::sleep(fault)?;
    ensure!(cluster.is_stopped(READER)?, "{READER} has run during its pause");
    cluster.signal(READER, Signal::CONT)?;
    check_arrival(cluster, "paused")
}

fn value() -> String {
    "v".repeat(VALUE_BYTES)
}

/// Sets `key`, and checks that the fault keeps it from the reader for `time`.
fn write_in_vain(cluster: &Cluster<'_>, key: &str, time: Duration) -> Result<()> {
    cluster.set(OWNER, key, &value())?;
    interrupt::sleep(time)?;
    ensure!(!agent::view(cluster.host(READER)?)?.reads(OWNER, key, &value()), "the value passed the fault");
    Ok(())
}

fn check_arrival(cluster: &mut Cluster<'_>, key: &str) -> Result<()> {
    let everyone = cluster.others(&[]);
    cluster.until("the owner is live everywhere", &everyone, SOON, |view| view.holds(OWNER, Liveness::Live))?;
    cluster.until("the value is everywhere", &everyone, ALLOWED, |view| view.reads(OWNER, key, &value()))?;
    cluster.everyone_is_live()
}
