//! The certificates of a stream's peer, which are verified again when a CA is removed.

use std::time::SystemTime;

use futures_rustls::TlsStream;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

pub(crate) struct PeerChain {
    /// The peer's own certificate comes first.
    certificates: Vec<CertificateDer<'static>>,
    usage: KeyUsage,
    /// How often the node had removed CAs when the chain was last verified.
    pub(super) removals_seen: u64,
}

impl PeerChain {
    /// Returns `None` if the peer has shown no certificate.
    pub(super) fn of<S>(stream: &TlsStream<S>) -> Option<PeerChain> {
        let usage = match stream {
            TlsStream::Client(_) => KeyUsage::server_auth(),
            TlsStream::Server(_) => KeyUsage::client_auth(),
        };
        let certificates = stream.get_ref().1.peer_certificates()?.iter().map(|it| it.clone().into_owned()).collect();
        // A removal may have overlapped the handshake, so that does not count as a verification.
        Some(PeerChain { certificates, usage, removals_seen: 0 })
    }

    pub(super) fn is_issued_by(&self, roots: &RootCertStore, provider: &CryptoProvider, at: SystemTime) -> bool {
        let Some((own, others)) = self.certificates.split_first() else { return false };
        let at = UnixTime::since_unix_epoch(at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
        let algorithms = provider.signature_verification_algorithms.all;
        EndEntityCert::try_from(own)
            .is_ok_and(|own| own.verify_for_usage(algorithms, &roots.roots, others, at, self.usage, None, None).is_ok())
    }
}
