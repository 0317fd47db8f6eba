//! TLS session resumption, which saves both sides from sending and verifying certificates.
//!
//! A resumed session skips verification, so it must end before verification could give a different result. Sessions are
//! stored in the rustls configurations, so reloading the files discards them. All sessions of a node also end when the
//! validity of any certificate that one of them depends on starts or ends.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use litemap::LiteMap;
use rustls::client::Resumption;
use rustls::server::ServerSessionMemoryCache;
use rustls::{ClientConfig, ServerConfig};
use tidings_core::Address;

use super::Configs;

/// The maximum number of peers in each direction for which sessions are kept. Each session takes about a kilobyte.
const MAX_PEERS: usize = 1_024;
/// The size of one peer's cache. rustls counts eight tickets for each server, and older versions keep one server fewer
/// than there is room for: with eight, it would evict each session as soon as it is stored.
const TICKETS_PER_PEER: usize = 16;

/// A certificate that has expired within this time may have been valid when a handshake checked it. That check counts
/// whole seconds, and the process may have stalled since.
pub(super) const EXPIRY_MARGIN: Duration = Duration::from_secs(60);

/// The session caches for outgoing connections, by dialled address. A single rustls cache would key them by server
/// name, which several peers may share.
#[derive(Debug, Default)]
pub(super) struct ClientSessions(Mutex<LiteMap<Address, Resumption>>);

impl Configs {
    /// Wraps the configurations and gives them empty session caches.
    pub(super) fn with_sessions(mut server: ServerConfig, mut client: ClientConfig) -> Configs {
        server.session_storage = ServerSessionMemoryCache::new(MAX_PEERS);
        // One ticket suffices: it resumes one connection, which delivers the next ticket.
        server.send_tls13_tickets = 1;
        client.resumption = Resumption::disabled();
        Configs { server: server.into(), client: client.into(), client_sessions: Some(Arc::default()) }
    }

    /// Returns a copy of the configurations with empty session caches.
    pub(super) fn without_sessions(&self) -> Configs {
        Configs::with_sessions((*self.server).clone(), (*self.client).clone())
    }

    /// The configuration for dialling the peer at this address.
    pub(super) fn to_dial(&self, to: &Address) -> Arc<ClientConfig> {
        let Some(ClientSessions(sessions)) = self.client_sessions.as_deref() else { return Arc::clone(&self.client) };
        let mut sessions = sessions.lock().unwrap_or_else(PoisonError::into_inner);
        if sessions.len() >= MAX_PEERS && !sessions.contains_key(to) {
            sessions.clear();
        }

        let begin = || Resumption::in_memory_sessions(TICKETS_PER_PEER);
        let mut client = (*self.client).clone();
        client.resumption = sessions.entry(to.clone()).or_insert_with(begin).clone();
        Arc::new(client)
    }
}

/// The period in which no verified certificate becomes valid or expires, so that sessions may be resumed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ResumptionWindow {
    begin: Option<SystemTime>,
    end: Option<SystemTime>,
}

impl ResumptionWindow {
    pub(super) fn contains(&self, now: SystemTime) -> bool {
        self.begin.is_none_or(|begin| begin <= now) && self.end.is_none_or(|end| now < end)
    }

    /// Narrows the period so that it crosses neither the start nor the end of a certificate's validity.
    pub(super) fn within(self, [begin, end]: [SystemTime; 2], now: SystemTime) -> ResumptionWindow {
        let mut window = self;
        for (limit, is_past) in [(begin, begin <= now), (end, end + EXPIRY_MARGIN <= now)] {
            if is_past {
                window.begin = window.begin.max(Some(limit));
            } else if window.end.is_none_or(|end| limit < end) {
                window.end = Some(limit);
            }
        }
        window
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_last_until_a_certificates_validity_changes() {
        let at = |tens: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(10 * tens);
        let within = |validities: &[[u64; 2]]| {
            let validities = validities.iter().map(|[begin, end]| [at(*begin), at(*end)]);
            let window =
                validities.fold(ResumptionWindow::default(), |window, validity| window.within(validity, at(50)));
            (0..100)
                .filter(|second| window.contains(at(*second)))
                .map(|second| (second, second))
                .reduce(|a, b| (a.0, b.1))
        };
        assert_eq!(within(&[]), Some((0, 99)));
        assert_eq!(within(&[[10, 90]]), Some((10, 89)));
        assert_eq!(within(&[[10, 90], [20, 95], [5, 80]]), Some((20, 79)));
        // A certificate that has expired, or is not valid yet, was not needed for the handshake.
        assert_eq!(within(&[[10, 40]]), Some((40, 99)));
        assert_eq!(within(&[[60, 90]]), Some((0, 59)));
        // A certificate that has only just expired may have passed verification, so its session must not be resumed.
        assert_eq!(within(&[[10, 50]]), Some((10, 49)));
    }
}
