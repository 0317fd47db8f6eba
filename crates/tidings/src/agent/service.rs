//! Notifies the service manager (sd_notify) when the node is ready, when it stops, and regularly that it is alive.
//! Outside of systemd, this does nothing.

#[cfg(unix)]
use std::io;
#[cfg(unix)]
use std::os::unix::ffi::OsStrExt;
#[cfg(unix)]
use std::os::unix::net::{SocketAddr, UnixDatagram};
#[cfg(unix)]
use std::time::{Duration, Instant};

#[cfg(unix)]
use sd_notify::NotifyState;
use tidings_http::Api;
use tidings_tokio::Cluster;
#[cfg(unix)]
use tracing::warn;

/// A round that is later than this many stands still.
#[cfg(unix)]
const MOST_ROUNDS_LATE: u32 = 5;

/// The node runs.
pub(super) fn ready() {
    #[cfg(unix)]
    tell(&[NotifyState::Ready]);
}

/// The agent reads its files again, until it is ready.
#[cfg(all(unix, any(feature = "key", feature = "tls")))]
pub(super) fn reloading() {
    // Of several reloads the manager tells by the time which one has ended.
    match NotifyState::monotonic_usec_now() {
        Ok(now) => tell(&[NotifyState::Reloading, now]),
        Err(error) => warn!(%error, "cannot read the system's clock"),
    }
}

/// The node is leaving.
pub(super) fn stopping() {
    #[cfg(unix)]
    tell(&[NotifyState::Stopping]);
}

/// Says twice in each of the watchdog's intervals that the node is alive, for as long as its gossip rounds go on.
#[cfg(unix)]
pub(super) async fn keep_alive(cluster: Cluster, api: Api) {
    let Some(interval) = sd_notify::watchdog_enabled() else { return };
    let mut ticks = tokio::time::interval((interval / 2).max(Duration::from_millis(1)));
    let longest_pause = cluster.config().gossip_interval * MOST_ROUNDS_LATE;
    let (mut rounds, mut since) = (0, Instant::now());
    loop {
        ticks.tick().await;
        let rounds_now = cluster.stats().core.rounds;
        if rounds_now != rounds {
            (rounds, since) = (rounds_now, Instant::now());
        }
        // Also when it is leaving: that has a deadline of its own.
        if (api.is_leaving() || cluster.is_running()) && since.elapsed() <= longest_pause {
            tell(&[NotifyState::Watchdog]);
        }
    }
}

#[cfg(not(unix))]
pub(super) async fn keep_alive(_: Cluster, _: Api) {}

#[cfg(unix)]
fn tell(state: &[NotifyState<'_>]) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else { return };
    let message: String = state.iter().map(|state| format!("{state}\n")).collect();
    let told = address(socket.as_bytes())
        .and_then(|address| UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address));
    if let Err(error) = told {
        warn!(%error, "cannot notify the service manager at NOTIFY_SOCKET");
    }
}

/// The address of a path, or, on Linux, of an abstract name behind an `@`, which sd_notify's crate takes for a path.
#[cfg(unix)]
fn address(socket: &[u8]) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(std::ffi::OsStr::from_bytes(socket))
}
