//! Checks this node's own certificate as its peers will: with webpki, and in both directions.

use std::time::{Duration, SystemTime};

use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, Error, KeyUsage};

/// What peers have against a certificate.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// It is not one for a node.
    Unfit(&'static str),
    /// It, or one that it depends on, has ended.
    Expired(SystemTime),
    /// None of the authorities has issued it. Peers may have others.
    UnknownIssuer,
    Other(Error),
}

/// Why a peer refuses the first of these certificates, of which the others are intermediate ones, if that peer trusts
/// `roots`, and its clock shows `at`. `as_client`: this node shows it also to those whom it dials.
pub(super) fn fault_of(
    certificates: &[CertificateDer<'_>],
    roots: &RootCertStore,
    as_client: bool,
    provider: &CryptoProvider,
    at: SystemTime,
) -> Option<Fault> {
    let ways = [
        (KeyUsage::server_auth(), "is not good for a server according to its extended key usage"),
        (KeyUsage::client_auth(), "is not good for a client according to its extended key usage, and nodes also dial"),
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
        Some(match verified.err()? {
            Error::RequiredEkuNotFoundContext(_) => Fault::Unfit(unfit),
            Error::CaUsedAsEndEntity => {
                Fault::Unfit("is for an authority (CA:TRUE, as 'openssl req -x509' makes it) and not for a node")
            }
            Error::CertExpired { not_after, .. } => {
                Fault::Expired(SystemTime::UNIX_EPOCH + Duration::from_secs(not_after.as_secs()))
            }
            // An authority that was made anew often has its old name.
            Error::UnknownIssuer | Error::InvalidSignatureForPublicKey => Fault::UnknownIssuer,
            error => Fault::Other(error),
        })
    });
    // What is wrong with the certificate itself comes before whom it is from.
    faults.reduce(|first, second| if first == Fault::UnknownIssuer { second } else { first })
}
