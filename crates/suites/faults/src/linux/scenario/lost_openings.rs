//! Checks that the kernel of a killed agent stops retransmitting the packets that were to open exchanges.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_harness::interrupt;

use crate::linux::cluster::Cluster;
use crate::linux::fault::Rule;
use crate::linux::network::GOSSIP_PORT;

const DIALLER: &str = "host-5";
/// A packet of this length holds TCP's handshake, but no gossip.
const LONGEST: u16 = 64;
/// `exchange_timeouts.packet`, the first retransmission delay, and a margin. Without a limit, Linux goes on for over 50 s.
const GIVES_UP_WITHIN: Duration = Duration::from_secs(6);

pub(super) fn lost_openings(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let what = format!("{DIALLER} can connect, but its gossip is dropped");
    cluster.break_network(&what, &[Rule::Long { host: DIALLER, bytes: LONGEST }])?;
    interrupt::sleep(Duration::from_secs(3))?;
    cluster.kill(DIALLER)?;
    let at_first = retransmitting(cluster)?;
    cluster.tell(format_args!("its kernel retransmits on {at_first} connections"));
    ensure!(at_first > 0, "no opening was lost, so the fault tested nothing");
    interrupt::sleep(GIVES_UP_WITHIN)?;
    let left = retransmitting(cluster)?;
    ensure!(left == 0, "after {GIVES_UP_WITHIN:?}, its kernel still retransmits on {left} connections");
    cluster.heal().map(drop)
}

/// Counts the connections of `DIALLER` to a gossip port that have unacknowledged data.
fn retransmitting(cluster: &Cluster<'_>) -> Result<usize> {
    let table = cluster.host(DIALLER)?.namespace().enter(|| Ok(fs::read_to_string("/proc/thread-self/net/tcp")?))?;
    let port = format!(":{GOSSIP_PORT:04X}");
    let has_data = |line: &&str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        // A SYN or a FIN counts as one byte.
        [_, _, remote, _, queues, ..] => {
            remote.ends_with(&port) && queues.get(..8).and_then(|sent| u32::from_str_radix(sent, 16).ok()) > Some(1)
        }
        _ => false,
    };
    Ok(table.lines().filter(has_data).count())
}
