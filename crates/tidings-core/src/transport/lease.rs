//! Decides when a connection must end, for the endpoint and the driver. Whatever was opened with a key or a certificate
//! ends with it.
//!
//! Protocol: `lease`.

use core::time::Duration;

use crate::basics::time::Instant;
use crate::config::Config;

/// How long a finished connection waits for the peer to close its side. Closing with unread data would reset the
/// connection, and the peer might lose the last packet.
pub const LINGER: Duration = Duration::from_secs(1);

/// The longest time for which an exchange outlives its credential, whatever `exchange_timeouts.total` is.
const MAX_GRACE: Duration = Duration::from_secs(20);

/// What has become of the keys or certificates with which a connection was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// The node has loaded others, and still admits every peer that it admitted before.
    Renewed,
    /// The peer might no longer be admitted: a key, `plaintext` or a CA is removed, or its certificate has expired.
    Withdrawn,
}

/// How long a connection may rely on its handshake. By default, for ever.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lease {
    while_idle: Option<Instant>,
    in_exchange: Option<Instant>,
}

impl Lease {
    /// Shortens the lease for a change that takes effect `at` that time. An idle connection ends then. An exchange may
    /// finish, but a peer can prolong a transfer for ever, so with withdrawn credentials it gets only a short time.
    pub fn shorten(&mut self, at: Instant, credentials: Credentials, config: &Config) {
        let earlier = |end: Option<Instant>, new: Instant| Some(end.map_or(new, |end| end.min(new)));
        self.while_idle = earlier(self.while_idle, at);
        if credentials == Credentials::Withdrawn {
            self.in_exchange = earlier(self.in_exchange, at + config.exchange_timeouts.total.min(MAX_GRACE));
        }
    }

    /// Returns when the connection must be closed, with [`Outcome::Cancelled`](crate::Outcome::Cancelled).
    #[must_use]
    pub fn end(self, is_idle: bool) -> Option<Instant> {
        if is_idle { self.while_idle } else { self.in_exchange }
    }

    /// Returns whether that time has come.
    #[must_use]
    pub fn has_ended(self, now: Instant, is_idle: bool) -> bool {
        self.end(is_idle).is_some_and(|end| end <= now)
    }
}
