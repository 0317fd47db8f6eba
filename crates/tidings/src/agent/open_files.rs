//! Adapts the number of connections to the limit on open files.

use tracing::warn;

use super::server::WAITING_ROOM;
use super::{Settings, dns};

/// File descriptors reserved for the log, the runtime, certificates and DNS lookups.
const OTHERS: usize = 64;

/// Raises the soft limit on open files, and lowers the connection limits to fit it, so that inbound connections cannot
/// use up the descriptors that the node and its checks need to dial.
pub(super) fn share_out(settings: &mut Settings) {
    let Some(limit) = raised_limit() else { return };
    let dns = if settings.dns.listen.is_some() { dns::MAX_DESCRIPTORS } else { 0 };
    let others = OTHERS + WAITING_ROOM + dns + settings.checks.len();
    let reserve = settings.protocol.max_concurrent_gossip.saturating_add(others);
    let http = if settings.http.listen.is_some() { settings.http.max_connections } else { 0 };
    let gossip = settings.protocol.limits.max_accepted_exchanges;
    let Some([http, gossip]) = shares(limit.saturating_sub(reserve), [http, gossip]) else { return };
    warn!("the limit of {limit} open files allows only {gossip} gossip and {http} HTTP connections; raise ulimit -n");
    settings.protocol.limits.max_accepted_exchanges = gossip;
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
