//! Reads the certificates that a user's network has verified.

use std::io;
use std::time::Duration;

use rustls::pki_types::CertificateDer;

use super::certificate::{names_of, validity_of};
use super::endpoint::{now, time_left};
use crate::network::NetworkStream;

impl NetworkStream {
    /// Like [`with_names`](NetworkStream::with_names), from the peer's chain of certificates, which begins with its own.
    /// This does not verify them.
    ///
    /// # Errors
    ///
    /// Returns an error of kind [`InvalidData`](io::ErrorKind::InvalidData) if the chain is empty or cannot be parsed.
    pub fn with_certificates(self, chain: &[CertificateDer<'_>]) -> io::Result<NetworkStream> {
        let own = chain.first().ok_or_else(|| unreadable("there is none"))?;
        let validities = chain.iter().map(validity_of).collect::<Result<Vec<_>, _>>().map_err(unreadable)?;
        // The connection may be much older than this stream, so even an expiry long ago counts for the peer's own certificate.
        let [_, own_end] = validities[0];
        let valid_for = if own_end <= now() { Some(Duration::ZERO) } else { time_left(&validities, now()) };
        Ok(self.with_names(names_of(own).map_err(unreadable)?, valid_for))
    }
}

fn unreadable(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the peer's certificate cannot be read: {reason}"))
}
