//! Adapts the number of connections to the limit on open files, and notices when they run out.

use std::fmt;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tidings_http::internal::{Diagnostics, MetricsOutput};
use tidings_services::internal::Warning;
use tidings_services::internal::health::OUT_OF_DESCRIPTORS;
use tracing::warn;

use super::server::WAITING_ROOM;
use super::writer::lock;
use super::{Settings, dns};

/// File descriptors reserved for the log, the runtime, certificates and DNS lookups.
const OTHERS: usize = 64;

/// Raises the soft limit on open files, and lowers the connection limits to fit it, so that inbound connections cannot
/// use up the descriptors that the node and its checks need to dial.
pub(super) fn share_out(settings: &mut Settings) {
    let Some(limit) = raised_limit() else { return };
    let dns = if settings.dns.listen.is_some() { dns::MAX_DESCRIPTORS } else { 0 };
    let others = OTHERS + WAITING_ROOM + dns + settings.checks.len();
    let reserve = settings.node.protocol.max_concurrent_gossip.saturating_add(others);
    let http = if settings.http.listen.is_some() { settings.http.max_connections } else { 0 };
    let gossip = settings.node.protocol.limits.max_accepted_exchanges;
    let Some([http, gossip]) = shares(limit.saturating_sub(reserve), [http, gossip]) else { return };
    warn!("the limit of {limit} open files allows only {gossip} gossip and {http} HTTP connections; raise ulimit -n");
    settings.node.protocol.limits.max_accepted_exchanges = gossip;
    settings.http.max_connections = http;
    settings.http.max_streams = settings.http.max_streams.min((http / 2).max(1));
}

/// Splits `free` descriptors between HTTP and gossip, giving gossip priority up to half. Returns `None` if both fit.
fn shares(free: usize, [http, gossip]: [usize; 2]) -> Option<[usize; 2]> {
    if http.saturating_add(gossip) <= free {
        return None;
    }
    let gossip = gossip.min((free / 2).max(free.saturating_sub(http))).max(1);
    Some([http.min(free.saturating_sub(gossip)).max(1), gossip])
}

/// Raises the soft limit on open files (often 1,024 on Linux) to the hard limit and returns it. `None` means unlimited.
#[cfg(unix)]
fn raised_limit() -> Option<usize> {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let limit = match setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        Ok(()) => maximum,
        Err(_) => current,
    };
    limit.map(|limit| usize::try_from(limit).unwrap_or(usize::MAX))
}

#[cfg(not(unix))]
fn raised_limit() -> Option<usize> {
    None
}

/// For how long a lack of descriptors is shown. Each one that is closed ends the lack for a moment.
const LINGER: Duration = Duration::from_secs(15);

/// Tries to open a descriptor whenever it is asked for its notices, as the agent's report does each second.
#[derive(Default)]
pub(super) struct Descriptors {
    /// When the lack was first and last seen.
    lack: Mutex<Option<(Instant, Instant)>>,
}

impl Diagnostics for Descriptors {
    fn notices(&self) -> Vec<Warning> {
        const TEXT: &str = "this agent has no file descriptors left, so its connections and writes fail";
        const ADVICE: &str = "raise its limit on open files (ulimit -n, or LimitNOFILE), or find what uses them up";

        let (mut lack, now) = (lock(&self.lack), Instant::now());
        lack.take_if(|(_, last)| now > *last + LINGER);
        if lacks_descriptors() {
            if lack.is_none() {
                warn!("{TEXT}; {ADVICE}");
            }
            *lack = Some((lack.map_or(now, |(first, _)| first), now));
        }
        Vec::from_iter(lack.map(|(first, _)| Warning::new(OUT_OF_DESCRIPTORS, TEXT.to_owned(), now - first, ADVICE)))
    }

    fn metrics(&self, _: &mut MetricsOutput<'_>) -> fmt::Result {
        Ok(())
    }
}

#[cfg(unix)]
fn lacks_descriptors() -> bool {
    use rustix::io::Errno;

    let error = std::fs::File::open("/dev/null").err();
    error.is_some_and(|error| matches!(Errno::from_io_error(&error), Some(Errno::MFILE | Errno::NFILE)))
}

#[cfg(not(unix))]
fn lacks_descriptors() -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gossip_and_http_share_scarce_file_descriptors_fairly() {
        assert_eq!(shares(2_560, [2_048, 512]), None);
        assert_eq!(shares(1_000, [2_048, 512]), Some([500, 500]));
        assert_eq!(shares(1_000, [2_048, 300]), Some([700, 300]));
        assert_eq!(shares(1_000, [100, 4_000]), Some([100, 900]));
        assert_eq!(shares(400, [0, 512]), Some([1, 400]));
        assert_eq!(shares(0, [2_048, 512]), Some([1, 1]));
        assert_eq!(shares(1_000, [2_048, usize::MAX]), Some([500, 500]));
    }
}
