//! A member of a fleet: it reports every join, end and write. It writes on SIGUSR1, and leaves on SIGINT.

use std::convert::Infallible;
use std::io::{self, Write as _};
use std::process::{self, Command};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, bail};
use base64ct::{Base64, Encoding as _};
use kinship::Event;
use tidings_tokio::{EventKind, NodeId};
use tokio::signal::ctrl_c;

use super::secrets::KEY;
use super::{Member, beside, on_runtime, tidings};
use crate::system::{index_of, index_of_id, socket_address};
use crate::wire::fleet::{Contender, Seen};
use crate::wire::parent::become_program;
use crate::wire::report::READY;

/// What a service typically says about itself.
pub(super) const KEY_VALUES: [(&str, &str); 3] = [("role", "web"), ("zone", "eu-west-1a"), ("version", "1.42.0")];
/// As long as serf waits for its own farewell.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);
/// The key in which a member writes the time, in microseconds.
const TIME_KEY: &str = "time";
const SERF_RPC_PORT: u16 = 7373;

pub(super) fn run(member: Member, system: Contender) -> Result<Infallible> {
    // A slow join must not delay the next start.
    writeln!(io::stdout(), "{READY}")?;
    match system {
        Contender::Tidings => on_runtime(run_tidings(member)),
        Contender::Kinship => on_runtime(run_kinship(member)),
        Contender::Serf => become_program(&mut serf(&member)),
    }
}

async fn run_tidings(member: Member) -> Result<Infallible> {
    let cluster = tidings::start(&member).await?;
    beside(report_tidings(cluster.clone()));
    #[cfg(unix)]
    beside(write_on_order(cluster.clone()));
    ctrl_c().await?;
    cluster.leave().await;
    process::exit(0)
}

#[cfg(unix)]
async fn write_on_order(cluster: tidings::Cluster) -> Result<()> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut orders = signal(SignalKind::user_defined1())?;
    while orders.recv().await.is_some() {
        cluster.set(TIME_KEY, SystemTime::UNIX_EPOCH.elapsed()?.as_micros())?;
    }
    Ok(())
}

async fn report_tidings(cluster: tidings::Cluster) -> Result<()> {
    let mut events = cluster.subscribe_prefix(TIME_KEY);
    for node in cluster.live_nodes() {
        joined(&cluster, &node).tell(index_of_id(&node).context("a stranger has joined")?)?;
    }
    while let Some(event) = events.next().await {
        let (seen, node) = match event?.kind {
            EventKind::NodeJoined { node } => (joined(&cluster, &node), node),
            EventKind::NodeDied { node, .. } => (Seen::Died, node),
            EventKind::NodeLeft { node } => (Seen::Left, node),
            EventKind::KeyChanged { node, new, .. } if node != cluster.id() => {
                (Seen::Wrote(SystemTime::UNIX_EPOCH + Duration::from_micros(new.value.parse()?)), node)
            }
            _ => continue,
        };
        seen.tell(index_of_id(&node).context("a stranger has joined")?)?;
    }
    Ok(())
}

/// Reads a new member's key-values, as a program does that handles `NodeJoined`.
fn joined(cluster: &tidings::Cluster, node: &NodeId) -> Seen {
    let state = cluster.node_state(node);
    let has_keys = state.is_some_and(|state| KEY_VALUES.iter().all(|(key, _)| state.get(key).is_some()));
    Seen::Joined { has_keys: Some(has_keys) }
}

async fn run_kinship(member: Member) -> Result<Infallible> {
    let cluster = Arc::new(super::kinship::start(&member).await?);
    beside(report_kinship(cluster.clone()));
    ctrl_c().await?;
    cluster.leave(LEAVE_TIMEOUT).await?;
    cluster.close().await;
    process::exit(0)
}

async fn report_kinship(cluster: Arc<kinship::Cluster>) -> Result<()> {
    const JOINED: Seen = Seen::Joined { has_keys: None };
    let mut events = cluster.events();
    for other in cluster.members() {
        JOINED.tell(index_of(other.addr).context("a stranger has joined")?)?;
    }
    while let Some(event) = events.recv().await {
        let (seen, other) = match event {
            Event::MemberJoined(other) => (JOINED, other),
            Event::MemberDead(other) => (Seen::Died, other),
            Event::MemberLeft(other) => (Seen::Left, other),
            Event::EventsLost(count) => bail!("{count} events are lost"),
            _ => continue,
        };
        seen.tell(index_of(other.addr).context("a stranger has joined")?)?;
    }
    Ok(())
}

fn serf(member: &Member) -> Command {
    let mut command = Command::new("serf");
    command.arg("agent");
    command.arg(format!("-node={}", member.name()));
    command.arg(format!("-bind={}", member.address()));
    command.arg(format!("-rpc-addr={}:{SERF_RPC_PORT}", member.address().ip()));
    command.arg(format!("-encrypt={}", Base64::encode_string(&KEY)));
    command.args(KEY_VALUES.map(|(key, value)| format!("-tag={key}={value}")));
    if member.index > 0 {
        command.arg(format!("-join={}", socket_address(member.role.seed.unwrap_or(0))));
    }
    command
}
