//! What connections with certificates cost.

use std::time::Duration;

use anyhow::{Result, ensure};

use crate::linux::agent::metric;
use crate::linux::cluster::Cluster;
use crate::linux::interrupt;
use crate::linux::measure::resets;

/// Each meets each other in both directions meanwhile.
const SETTLING: Duration = Duration::from_secs(10);
const WATCHED_FOR: Duration = Duration::from_secs(20);

/// What an agent has done so far.
struct Done {
    full: f64,
    resumed: f64,
    /// Counted by the kernel, for the whole host.
    resets: f64,
}

pub(super) fn in_order(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(SETTLING)?;
    let names = cluster.others(&[]);
    let before = names.iter().map(|name| done(cluster, name)).collect::<Result<Vec<_>>>()?;
    interrupt::sleep(WATCHED_FOR)?;
    for (name, before) in names.iter().zip(before) {
        let after = done(cluster, name)?;
        let [full, resumed, resets] =
            [after.full - before.full, after.resumed - before.resumed, after.resets - before.resets];
        cluster.tell(format_args!("{name}: {full} full handshakes, {resumed} resumed, {resets} resets"));
        // A peer that is kept waiting by a busy machine is dialled twice, or gives up.
        ensure!(resumed >= 20.0 && full <= resumed / 10.0, "{name} seldom resumes a session");
        ensure!(resets <= resumed / 10.0, "{name} ends connections with a reset");
    }
    cluster.nobody_was_declared_dead()
}

fn done(cluster: &Cluster<'_>, name: &str) -> Result<Done> {
    let host = cluster.host(name)?;
    let handshakes = |kind| metric(host, &format!("tidings_tls_handshakes_total{{kind=\"{kind}\"}}"));
    let process = cluster.process_id(name)?;
    Ok(Done {
        full: handshakes("full")?,
        resumed: handshakes("resumed")?,
        resets: resets(&format!("/proc/{process}/net/snmp"))?,
    })
}
