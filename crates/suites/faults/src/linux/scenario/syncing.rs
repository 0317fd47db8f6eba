//! Agents that start together behind one seed name, and their answers to `/readyz?synced`.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;
use tidings_harness::interrupt;

use crate::linux::agent;
use crate::linux::cluster::{Cluster, Setup};
use crate::linux::network::Addressing;

const OLD: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) fn setup(hosts: u8) -> Setup {
    Setup { hosts, addressing: Addressing::Names, gossip_interval: Duration::from_secs(1), ..Setup::default() }
}

pub(super) fn scale_up(cluster: &mut Cluster<'_>) -> Result<()> {
    let hosts = cluster.all_hosts();
    let (old, new) = hosts.split_at(OLD);
    for _ in 0..10 {
        // The old members must not know the addresses of the new ones from the last time.
        kill(cluster, &hosts)?;
        sync(cluster, old, &[], Duration::from_secs(5))?;
        sync(cluster, new, old, Duration::from_secs(3))?;
    }
    Ok(())
}

pub(super) fn cold_start(cluster: &mut Cluster<'_>) -> Result<()> {
    let hosts = cluster.all_hosts();
    let twelve = &hosts[1..];
    kill(cluster, &hosts)?;
    sync(cluster, twelve, &[], Duration::from_secs(5))?;

    kill(cluster, twelve)?;
    cluster.start_agent("host-1")?;
    cluster.signal("host-1", Signal::STOP)?;
    cluster.tell("host-1 accepts connections, and answers none");
    sync(cluster, twelve, &[], Duration::from_secs(10))?;

    kill(cluster, &hosts)?;
    cluster.unplug("host-1")?;
    sync(cluster, twelve, &[], Duration::from_secs(10))?;
    cluster.plug_in("host-1")
}

/// Their successors are new hosts, which know only the seed name.
fn kill(cluster: &mut Cluster<'_>, names: &[String]) -> Result<()> {
    names.iter().try_for_each(|name| cluster.kill(name).and_then(|()| cluster.host(name)?.wipe()))
}

/// Starts the agents `new` together. Each must be synced `within` this time, and then hold the keys of `old`.
fn sync(cluster: &mut Cluster<'_>, new: &[String], old: &[String], within: Duration) -> Result<()> {
    let start = Instant::now();
    cluster.start_behind_one_name(new)?;
    let mut waiting = new.to_vec();
    while !waiting.is_empty() {
        for name in std::mem::take(&mut waiting) {
            let host = cluster.host(&name)?;
            if !agent::is_synced(host)? {
                waiting.push(name);
                continue;
            }
            let view = agent::view(host)?;
            ensure!(old.iter().all(|old| view.reads(old, "host", old)), "{name} is synced early: {view}");
        }
        ensure!(start.elapsed() <= within, "syncing takes over {within:?}; still waiting for {waiting:?}");
        interrupt::sleep(POLL_INTERVAL)?;
    }
    cluster.tell(format_args!("{} new agents beside {} are synced ({:.1?})", new.len(), old.len(), start.elapsed()));
    Ok(())
}
