//! Checks this node's own certificate as its peers will: with webpki, and in both directions.

use std::time::{Duration, SystemTime};

use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, Error, KeyUsage};

/// A reason for peers to reject a certificate.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The certificate is unsuitable for a node, for the given reason.
    Unfit(&'static str),
    /// The certificate, or one in its chain, expired at this time.
    Expired(SystemTime),
    /// None of this node's trusted CAs issued the certificate. Peers may trust other CAs.
    UnknownIssuer,
    /// A CA has signed with a key or a hash that this node's cryptography lacks. That of peers may have it.
    UnsupportedSignature,
    Other(Error),
}

/// Returns why a peer that trusts `roots` would reject the chain `certificates` at time `at`. The node's own
/// certificate comes first. With `as_client`, the chain must also be valid for client authentication.
pub(super) fn fault_of(
    certificates: &[CertificateDer<'_>],
    roots: &RootCertStore,
    as_client: bool,
    provider: &CryptoProvider,
    at: SystemTime,
) -> Option<Fault> {
    let ways = [
        (KeyUsage::server_auth(), "is not valid for a server according to its extended key usage"),
        (KeyUsage::client_auth(), "is not valid for a client according to its extended key usage, but nodes also dial"),
    ];

    let at = UnixTime::since_unix_epoch(at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
    let algorithms = provider.signature_verification_algorithms.all;
    let (own, others) = certificates.split_first()?;
    let own = match EndEntityCert::try_from(own) {
        Ok(own) => own,
        Err(error) => return Some(Fault::Other(error)),
    };

    let faults = ways.into_iter().take(1 + usize::from(as_client)).filter_map(|(usage, unfit)| {
        let verified = own.verify_for_usage(algorithms, &roots.roots, others, at, usage, None, None);
        Some(fault_from(verified.err()?, unfit))
    });
    // Prefer a fault of the certificate itself to an unknown issuer.
    faults.reduce(|first, second| if first == Fault::UnknownIssuer { second } else { first })
}

/// Interprets a failed verification. `unfit` describes a certificate that lacks the key usage that was checked.
fn fault_from(error: Error, unfit: &'static str) -> Fault {
    match error {
        Error::RequiredEkuNotFoundContext(_) => Fault::Unfit(unfit),
        Error::CaUsedAsEndEntity => {
            Fault::Unfit("is for a CA (CA:TRUE, as 'openssl req -x509' makes it) and not for a node")
        }
        Error::CertExpired { not_after, .. } => {
            Fault::Expired(SystemTime::UNIX_EPOCH + Duration::from_secs(not_after.as_secs()))
        }
        // A recreated CA often keeps its name, so the mismatch shows up as a bad signature.
        Error::UnknownIssuer | Error::InvalidSignatureForPublicKey => Fault::UnknownIssuer,
        Error::UnsupportedSignatureAlgorithmContext(_) | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            Fault::UnsupportedSignature
        }
        error => Fault::Other(error),
    }
}

/// Returns the CAs of which a peer must trust one to accept the chain `certificates`: each of `roots` that
/// verifies it, and the intermediate ones. Returns none if no root does, since the real issuer is then unknown.
pub(super) fn issuers_of<'a>(
    certificates: &'a [CertificateDer<'a>],
    roots: &RootCertStore,
    provider: &CryptoProvider,
    at: SystemTime,
) -> Vec<TrustAnchor<'a>> {
    let mut issuers = Vec::new();
    for root in &roots.roots {
        let alone = RootCertStore { roots: vec![root.clone()] };
        if fault_of(certificates, &alone, false, provider, at).is_none() {
            issuers.push(root.clone());
        }
    }
    if !issuers.is_empty() {
        issuers.extend(certificates.iter().skip(1).filter_map(|it| webpki::anchor_from_trusted_cert(it).ok()));
    }
    issuers
}
