//! Tracks which CAs peers trust. A dialled peer names them when it requests the client certificate.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;

/// The number of recent handshakes to remember. Peers may differ in their CAs, and CAs change.
const MAX_HANDSHAKES: usize = 16;

/// The encoded names of the CAs that peers named in recent handshakes.
#[derive(Debug, Default)]
pub(super) struct PeerAuthorities(Mutex<VecDeque<Vec<Vec<u8>>>>);

impl PeerAuthorities {
    /// Returns whether a recently dialled peer trusts one of `issuers`, or `None` if no peer has named any CA.
    pub(super) fn accepts(&self, issuers: &[Vec<u8>]) -> Option<bool> {
        let dials = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut authorities = dials.iter().flatten().peekable();
        authorities.peek()?;
        Some(authorities.any(|authority| issuers.contains(authority)))
    }

    fn note(&self, authorities: &[&[u8]]) {
        let mut dials = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        dials.truncate(MAX_HANDSHAKES - 1);
        dials.push_front(authorities.iter().map(|name| name.to_vec()).collect());
    }
}

/// Presents the node's client certificate to a dialled peer, and records the CAs that the peer names.
#[derive(Debug)]
pub(super) struct ClientCertResolver {
    pub(super) certificate: Arc<CertifiedKey>,
    pub(super) peer_authorities: Arc<PeerAuthorities>,
}

impl ResolvesClientCert for ClientCertResolver {
    fn resolve(&self, authorities: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.peer_authorities.note(authorities);
        Some(Arc::clone(&self.certificate))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepted_authorities_are_the_union_over_recent_dials() {
        let peer_authorities = PeerAuthorities::default();
        let accepts = |issuer: &[u8]| peer_authorities.accepts(&[b"other".to_vec(), issuer.to_vec()]);
        assert_eq!(accepts(b"old"), None);
        peer_authorities.note(&[]);
        assert_eq!(accepts(b"old"), None, "a peer that names no authority reveals nothing");
        peer_authorities.note(&[b"old"]);
        peer_authorities.note(&[b"new", b"newer"]);
        assert_eq!([b"old", b"new", b"odd"].map(|name| accepts(name)), [Some(true), Some(true), Some(false)]);
        (0..MAX_HANDSHAKES - 1).for_each(|_| peer_authorities.note(&[b"new"]));
        assert_eq!([b"old", b"new"].map(|name| accepts(name)), [Some(false), Some(true)]);
    }
}
