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
#[cfg(unix)]
use tidings_http::internal::is_leaving;
use tidings_tokio::Cluster;
#[cfg(unix)]
use tracing::warn;

/// Watchdog pings stop after this many gossip intervals without a round.
#[cfg(unix)]
const MOST_ROUNDS_LATE: u32 = 5;

/// Notifies the service manager that the node is running.
pub(super) fn ready() {
    #[cfg(unix)]
    tell(&[NotifyState::Ready]);
}

/// Notifies the service manager that a reload has begun. [`ready`] reports its end.
pub(super) fn reloading() {
    // The service manager uses the timestamp to match this notification to its reload request.
    #[cfg(unix)]
    match NotifyState::monotonic_usec_now() {
        Ok(now) => tell(&[NotifyState::Reloading, now]),
        Err(error) => warn!(%error, "cannot read the system's clock"),
    }
}

/// Notifies the service manager that the node is leaving.
pub(super) fn stopping() {
    #[cfg(unix)]
    tell(&[NotifyState::Stopping]);
}

/// Pings the systemd watchdog twice per watchdog interval, as long as gossip rounds continue.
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
        // Keep pinging while the node leaves, because leaving has its own timeout.
        if (is_leaving(&api) || cluster.is_running()) && since.elapsed() <= longest_pause {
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

/// Parses `NOTIFY_SOCKET` as a path or, on Linux, as an `@` abstract name, which the sd-notify crate mistakes for a
/// path.
#[cfg(unix)]
fn address(socket: &[u8]) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(std::ffi::OsStr::from_bytes(socket))
}
