//! A scenario that checks TLS connection reuse and session resumption.

use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_harness::interrupt;

use crate::linux::agent::metric;
use crate::linux::cluster::Cluster;
use crate::linux::measure::resets;

/// Long enough for every agent to dial and be dialled by every other.
const SETTLING: Duration = Duration::from_secs(10);
const WATCHED_FOR: Duration = Duration::from_secs(20);

/// An agent's counts of TLS handshakes and TCP resets.
struct Done {
    full: f64,
    resumed: f64,
    /// Counted by the kernel, for the whole host.
    resets: f64,
}

pub(super) fn in_order(cluster: &mut Cluster<'_>) -> Result<()> {
    for (name, Done { full, resumed, .. }) in watch(cluster)? {
        // Both sides count a handshake.
        ensure!(full + resumed <= 2.0 * WATCHED_FOR.as_secs_f64() / 5.0, "{name} does not keep its connections");
    }
    for name in cluster.all_hosts() {
        cluster.leave(&name)?;
        cluster.start_agent_with(&name, &["--reuse-connections=false"])?;
    }
    for (name, Done { full, resumed, resets }) in watch(cluster)? {
        // Allow 10 %: on a busy machine a slow peer is dialled twice, or gives up.
        ensure!(resumed >= 20.0 && full <= resumed / 10.0, "{name} seldom resumes a session");
        ensure!(resets <= resumed / 10.0, "{name} ends connections with a reset");
    }
    cluster.nobody_was_declared_dead()
}

/// Returns each agent's handshakes and resets during `WATCHED_FOR`, once the cluster has settled.
fn watch(cluster: &mut Cluster<'_>) -> Result<Vec<(String, Done)>> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(SETTLING)?;
    let names = cluster.all_hosts();
    let before = names.iter().map(|name| done(cluster, name)).collect::<Result<Vec<_>>>()?;
    interrupt::sleep(WATCHED_FOR)?;
    let since = |(name, before): (String, Done)| {
        let after = done(cluster, &name)?;
        let [full, resumed, resets] =
            [after.full - before.full, after.resumed - before.resumed, after.resets - before.resets];
        cluster.tell(format_args!("{name}: {full} full handshakes, {resumed} resumed, {resets} resets"));
        Ok((name, Done { full, resumed, resets }))
    };
    names.into_iter().zip(before).map(since).collect()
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
