//! Builds the TLS configurations of both sides from PEM files.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tidings_core::CertificateNames;
use x509_cert::der::Error;

use super::Configs;
use super::certificate::{issuer_of, names_of, subject_of, unfit, validity_of};
use super::check::{Fault, fault_of, issuers_of};
use super::peer_authorities::{ClientCertResolver, PeerAuthorities};
use super::pem::{Purpose, authorities_in, certificates_in, private_key_in};
use super::trust::Trust;
use crate::error::tls::{SUPPORTED_KEYS, TlsError};
use crate::files::{is_public, read_bytes};

const MEND_CHAIN: &str = "append the intermediate certificates to the node's own, or make all nodes trust its CA first";

/// The paths of a node's certificates and key.
#[derive(Clone, Debug)]
pub(super) struct PemFiles {
    /// The node's certificate, followed by any intermediate certificates.
    pub(super) certificates: PathBuf,
    pub(super) key: PathBuf,
    pub(super) authorities: PathBuf,
    pub(super) allows_world_readable_key: bool,
}

/// The rustls configurations and certificate details loaded from [`PemFiles`].
pub(super) struct Loaded {
    pub(super) configs: Configs,
    /// The names in the node's own certificate.
    pub(super) names: CertificateNames,
    pub(super) first_to_expire: Option<Expiring>,
    pub(super) own: OwnCertificate,
    pub(super) stamp: Option<u64>,
}

/// That certificate of a node's chain which expires first.
#[derive(Clone)]
pub(super) struct Expiring {
    /// Which one it is, as the subject of a sentence.
    pub(super) name: String,
    /// Its start and end.
    pub(super) validity: [SystemTime; 2],
}

/// The properties of the node's own certificate that decide whether peers accept it.
#[derive(Clone)]
pub(super) struct OwnCertificate {
    pub(super) certificate: CertificateDer<'static>,
    pub(super) begin: SystemTime,
    /// The encoded issuer name of each certificate in the chain.
    pub(super) issuers: Vec<Vec<u8>>,
    /// Why a peer that trusts the same CAs as this node would reject the certificate, if it would.
    pub(super) doubt: Option<String>,
    pub(super) trust: Trust,
    /// The CAs that the node trusts. Their ids in `trust` are too short to decide who is admitted.
    pub(super) authorities: Arc<RootCertStore>,
}

impl PemFiles {
    /// Reads all files. Rejects a certificate that no peer would accept at time `now`.
    pub(super) fn load(
        &self,
        server_auth_only: bool,
        now: SystemTime,
        peer_authorities: &Arc<PeerAuthorities>,
    ) -> Result<Loaded, TlsError> {
        // Take the stamp before reading the files, so that a change during the load counts as not loaded.
        let stamp = self.stamp();
        let chain = certificates_in(&self.certificates)?;
        let key = private_key_in(&self.key)?;
        if is_public(&self.key, self.allows_world_readable_key) {
            return Err(TlsError::PublicKeyFile { path: self.key.clone() });
        }
        let provider = provider()?;
        self.check_order(&chain, key.clone_key(), &provider)?;

        let own = &chain[0];
        let unreadable = |error: Error| self.unusable(rustls::Error::General(error.to_string()));
        if let Some(fault) = unfit(own).map_err(unreadable)? {
            return Err(TlsError::UnusableCertificate { path: self.certificates.clone(), fault });
        }
        let names = names_of(own).map_err(unreadable)?;
        let validities = chain.iter().map(validity_of).collect::<Result<Vec<_>, _>>().map_err(unreadable)?;

        let first_to_expire = match validities.iter().copied().enumerate().min_by_key(|(_, [_, end])| *end) {
            Some((0, validity)) => Some(Expiring { name: "this node's certificate".to_owned(), validity }),
            Some((position, validity)) => {
                let subject = subject_of(&chain[position]).map_err(unreadable)?;
                Some(Expiring {
                    name: format!("the intermediate certificate {subject:?} in this node's chain"),
                    validity,
                })
            }
            None => None,
        };

        let roots = Arc::new(self.roots(server_auth_only)?);
        let begin = validities[0][0];
        let own = OwnCertificate {
            certificate: own.clone(),
            begin,
            issuers: chain.iter().map(issuer_of).collect::<Result<_, _>>().map_err(unreadable)?,
            // Check a certificate that is not valid yet as of its start: it will become valid, or this clock is wrong.
            doubt: self.doubt(fault_of(&chain, &roots, !server_auth_only, &provider, now.max(begin)))?,
            trust: Trust::new(&issuers_of(&chain, &roots, &provider, now.max(begin)), &roots.roots),
            authorities: Arc::clone(&roots),
        };

        let configs = configs(chain, key, roots, server_auth_only, provider, peer_authorities);
        Ok(Loaded { configs: configs.map_err(|error| self.unusable(error))?, names, first_to_expire, own, stamp })
    }

    /// Returns a hash of the files' contents, since renewals may keep their sizes and times. Returns `None` if one of
    /// them is a pipe or a device, which reading would empty or wait for.
    pub(super) fn stamp(&self) -> Option<u64> {
        let mut hasher = DefaultHasher::new();
        for path in [&self.certificates, &self.key, &self.authorities] {
            if fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
                return None;
            }
            read_bytes(path).ok().hash(&mut hasher);
        }
        Some(hasher.finish())
    }

    /// Returns an error if the certificate that matches the key is in the chain, but not first.
    fn check_order(
        &self,
        chain: &[CertificateDer<'static>],
        key: PrivateKeyDer<'static>,
        provider: &CryptoProvider,
    ) -> Result<(), TlsError> {
        let key = provider.key_provider.load_private_key(key);
        let key = key.map_err(|_| TlsError::UnsupportedKey { path: self.key.clone() })?;
        let belongs =
            |it: &CertificateDer<'static>| CertifiedKey::new(vec![it.clone()], key.clone()).keys_match().is_ok();
        match chain.iter().position(belongs) {
            Some(index @ 1..) => {
                Err(TlsError::CertificateNotFirst { path: self.certificates.clone(), number: index + 1 })
            }
            _ => Ok(()),
        }
    }

    /// Returns an error for a fault that every peer rejects, and a description for one that depends on the peer's
    /// trusted CAs.
    fn doubt(&self, fault: Option<Fault>) -> Result<Option<String>, TlsError> {
        let path = self.certificates.clone();
        match fault {
            None => Ok(None),
            Some(Fault::Unfit(fault)) => Err(TlsError::UnusableCertificate { path, fault }),
            Some(Fault::Expired(end)) => Err(TlsError::CertificateExpired { path, end }),
            Some(Fault::UnknownIssuer) => {
                Ok(Some(format!("none of them has issued it, or an intermediate certificate is missing; {MEND_CHAIN}")))
            }
            Some(Fault::UnsupportedSignature) => Ok(Some(format!(
                "its CA signs with an unsupported key or hash, such as P-521 or SHA-1; use a CA with {SUPPORTED_KEYS}, \
                 and SHA-256 or SHA-384"
            ))),
            Some(Fault::Other(error)) => Ok(Some(format!("{error}; {MEND_CHAIN}"))),
        }
    }

    fn roots(&self, server_auth_only: bool) -> Result<RootCertStore, TlsError> {
        // Each peer both dials and is dialled.
        let purposes: &[_] = if server_auth_only { &[Purpose::Server] } else { &[Purpose::Server, Purpose::Client] };
        let mut roots = RootCertStore::empty();
        for certificate in authorities_in(&self.authorities, purposes)? {
            let unusable = |source| TlsError::Authority { path: self.authorities.clone(), source };
            roots.add(certificate).map_err(unusable)?;
        }
        Ok(roots)
    }

    fn unusable(&self, source: rustls::Error) -> TlsError {
        TlsError::Certificate { certificates: self.certificates.clone(), key: self.key.clone(), source }
    }
}

fn configs(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    roots: Arc<RootCertStore>,
    server_auth_only: bool,
    provider: Arc<CryptoProvider>,
    peer_authorities: &Arc<PeerAuthorities>,
) -> Result<Configs, rustls::Error> {
    let server = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions()?;
    let server = if server_auth_only {
        server.with_no_client_auth()
    } else {
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        server.with_client_cert_verifier(verifier.map_err(|error| rustls::Error::General(error.to_string()))?)
    };
    let certificate = Arc::new(CertifiedKey::from_der(chain.clone(), key.clone_key(), &provider)?);
    let server = server.with_single_cert(chain, key)?;

    let client = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let client = client.with_root_certificates(roots);
    let resolver = ClientCertResolver { certificate, peer_authorities: Arc::clone(peer_authorities) };
    let client = if server_auth_only {
        client.with_no_client_auth()
    } else {
        client.with_client_cert_resolver(Arc::new(resolver))
    };

    Ok(Configs::with_sessions(server, client))
}

/// Returns the cryptography provider that the process has installed, or else ring.
fn provider() -> Result<Arc<CryptoProvider>, TlsError> {
    let installed = CryptoProvider::get_default().cloned();
    #[cfg(feature = "tls")]
    #[allow(deprecated, reason = "rustls deprecates ring because it has no post-quantum algorithms")]
    let installed = installed.or_else(|| Some(Arc::new(rustls::crypto::ring::default_provider())));
    installed.ok_or(TlsError::NoProvider)
}
