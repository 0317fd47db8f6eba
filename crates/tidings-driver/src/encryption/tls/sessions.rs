//! Sessions that connections resume, which saves both sides the certificates and their checks.
//!
//! A resumed session has been checked once, so it must end before the answer could be another one. Both sides keep sessions
//! with their configurations: whoever reads its files again has new ones, without any. And all sessions of a node end
//! together when the validity of a certificate begins or ends that one of them depends on.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use rustls::client::Resumption;
use rustls::server::ServerSessionMemoryCache;
use rustls::{ClientConfig, ServerConfig};
use tidings_core::Address;

use super::Configs;

/// Of so many peers in each direction, sessions are kept. Each takes about a kilobyte.
const PEERS: usize = 1_024;
/// The size of one peer's cache. rustls counts eight tickets for each server, and older versions keep one server fewer
/// than there is room for: with eight, it would evict each session as soon as it is stored.
const TICKETS: usize = 16;

/// A certificate that has expired within this time may have been valid when a handshake checked it. That check counts
/// whole seconds, and the process may have stalled since.
pub(super) const RECENT: Duration = Duration::from_secs(60);

/// The sessions of connections that this node has opened, by the address that it dialled. rustls finds them by the name in
/// the certificate, which several peers may share.
#[derive(Debug, Default)]
pub(super) struct Dialled(Mutex<BTreeMap<Address, Resumption>>);

impl Configs {
    /// Configurations that resume sessions, of which there are none yet.
    pub(super) fn with_sessions(mut server: ServerConfig, mut client: ClientConfig) -> Configs {
        server.session_storage = ServerSessionMemoryCache::new(PEERS);
        // A ticket is good for one connection, which brings the next one.
        server.send_tls13_tickets = 1;
        client.resumption = Resumption::disabled();
        Configs { server: server.into(), client: client.into(), dialled: Some(Arc::default()) }
    }

    /// The same without any session.
    pub(super) fn without_sessions(&self) -> Configs {
        Configs::with_sessions((*self.server).clone(), (*self.client).clone())
    }

    /// The configuration for dialling the peer at this address.
    pub(super) fn to_dial(&self, to: &Address) -> Arc<ClientConfig> {
        let Some(Dialled(sessions)) = self.dialled.as_deref() else { return Arc::clone(&self.client) };
        let mut sessions = sessions.lock().unwrap_or_else(PoisonError::into_inner);
        if sessions.len() >= PEERS && !sessions.contains_key(to) {
            sessions.clear();
        }
        let begin = || Resumption::in_memory_sessions(TICKETS);
        let mut client = (*self.client).clone();
        client.resumption = sessions.entry(to.clone()).or_insert_with(begin).clone();
        Arc::new(client)
    }
}

/// The time in which all certificates that were checked are as valid as they were then.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Span {
    begin: Option<SystemTime>,
    end: Option<SystemTime>,
}

impl Span {
    pub(super) fn contains(&self, now: SystemTime) -> bool {
        self.begin.is_none_or(|begin| begin <= now) && self.end.is_none_or(|end| now < end)
    }

    /// The part of it in which nothing changes about a certificate with this validity.
    pub(super) fn within(self, [begin, end]: [SystemTime; 2], now: SystemTime) -> Span {
        let limits = [(begin, begin <= now), (end, end + RECENT <= now)];
        let those = |are_past| limits.into_iter().filter(move |(_, is_past)| *is_past == are_past).map(|(at, _)| at);
        Span { begin: those(true).chain(self.begin).max(), end: those(false).chain(self.end).min() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_last_until_a_certificate_begins_or_ends() {
        let at = |tens: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(10 * tens);
        let within = |validities: &[[u64; 2]]| {
            let validities = validities.iter().map(|[begin, end]| [at(*begin), at(*end)]);
            let span = validities.fold(Span::default(), |span, validity| span.within(validity, at(50)));
            (0..100)
                .filter(|second| span.contains(at(*second)))
                .map(|second| (second, second))
                .reduce(|a, b| (a.0, b.1))
        };
        assert_eq!(within(&[]), Some((0, 99)));
        assert_eq!(within(&[[10, 90]]), Some((10, 89)));
        assert_eq!(within(&[[10, 90], [20, 95], [5, 80]]), Some((20, 79)));
        // One that has ended, or is still to begin, was not needed.
        assert_eq!(within(&[[10, 40]]), Some((40, 99)));
        assert_eq!(within(&[[60, 90]]), Some((0, 59)));
        // One that has only just ended may have passed, and its session must not be resumed.
        assert_eq!(within(&[[10, 50]]), Some((10, 49)));
    }
}
