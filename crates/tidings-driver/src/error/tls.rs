//! Errors in a node's TLS settings.

use std::error::Error;
use std::fmt;
use std::path::PathBuf;
use std::time::SystemTime;

use rustls::pki_types::pem;
use tidings_core::CertificateNames;
use x509_cert::der::DateTime;

use crate::files::PUBLIC_ADVICE;
use crate::shell::shell_word;
use crate::text::{WAIT_OR_FORCE, shown_path, some_names};

pub(crate) const SUPPORTED_KEYS: &str = "a key of the type P-256, P-384, Ed25519, or RSA with 2048 to 4096 bits";

/// Why [`Builder::start`](crate::Builder::start) or [`Cluster::reload_tls`](crate::Cluster::reload_tls) rejected the
/// TLS settings.
///
/// If `start` returns this error, no node is running. If `reload_tls` does, the node keeps its current certificates.
#[derive(Debug)]
#[non_exhaustive]
pub enum TlsError {
    /// A file cannot be read, or lacks the expected private key.
    File {
        /// The file.
        path: PathBuf,
        /// The error from the system or the parser.
        source: pem::Error,
    },
    /// A file is not valid PEM.
    InvalidPem {
        /// The file.
        path: PathBuf,
        /// A description of the fault, and its remedy.
        fault: &'static str,
    },
    /// There is no such file, and the path looks like a private key.
    KeyAsPath,
    /// The file contains no certificate.
    NoCertificate {
        /// The file.
        path: PathBuf,
    },
    /// A CA certificate is invalid.
    Authority {
        /// The file.
        path: PathBuf,
        /// The reason.
        source: rustls::Error,
    },
    /// The node's certificate or key is invalid, or the two do not match.
    Certificate {
        /// The file with the certificate.
        certificates: PathBuf,
        /// The file with the key.
        key: PathBuf,
        /// The reason.
        source: rustls::Error,
    },
    /// Peers would reject the node's certificate.
    UnusableCertificate {
        /// The file.
        path: PathBuf,
        /// A description of the fault.
        fault: &'static str,
    },
    /// The private key is protected by a password, which a node cannot prompt for.
    EncryptedKey {
        /// The file.
        path: PathBuf,
    },
    /// The private key is of a type that the cryptography provider lacks, or damaged.
    UnsupportedKey {
        /// The file.
        path: PathBuf,
    },
    /// The file of the private key is world-readable or world-writable.
    PublicKeyFile {
        /// The file.
        path: PathBuf,
    },
    /// The node's own certificate is not the first in the file.
    CertificateNotFirst {
        /// The file.
        path: PathBuf,
        /// The position of the node's own certificate in the file, starting at 1.
        number: usize,
    },
    /// The node's certificate, or an intermediate one, has expired.
    CertificateExpired {
        /// The file.
        path: PathBuf,
        /// The end of the certificate's validity.
        end: SystemTime,
    },
    /// The new certificate will only be valid later. The current one is valid now.
    CertificateNotYetValid {
        /// The file.
        path: PathBuf,
        /// The start of the certificate's validity.
        begin: SystemTime,
    },
    /// Peers that trust the same CAs as this node would reject its certificate.
    UntrustedCertificate {
        /// The file with the certificate.
        certificates: PathBuf,
        /// The file with the CAs.
        authorities: PathBuf,
        /// The reason, and its remedy.
        reason: String,
    },
    /// The node has no `tls_name`. Every node needs one unless [`server_auth_only`](crate::Tls::server_auth_only) is
    /// set.
    NoTlsName,
    /// The node's certificate does not contain its `tls_name`, so every peer would reject the node.
    TlsNameMismatch {
        /// The configured `tls_name`.
        tls_name: String,
        /// The names in the certificate.
        held: CertificateNames,
    },
    /// A name is neither a DNS name nor an IP address.
    InvalidName {
        /// The setting, `tls_name` or `default_server_name`.
        field: &'static str,
        /// The rejected name.
        name: String,
    },
    /// The settings come from rustls configurations, so there are no files to read again.
    NotReloadable,
    /// The node runs without TLS.
    NotConfigured,
    /// rustls has no cryptography provider, which the feature `tls-no-provider` leaves to the program.
    NoProvider,
    /// With the new files, this node and these live members would refuse each other: they have not taken the previous
    /// step of a change of CA, or this node has not heard of it yet.
    CutsOff {
        /// The names of the members.
        members: Vec<String>,
    },
}

impl fmt::Display for TlsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TlsError::File { path, source } => {
                write!(
                    f,
                    "tls: {}: {source}; check that this process can read it and that it is a PEM file",
                    shown_path(path)
                )
            }
            TlsError::InvalidPem { path, fault } => write!(f, "tls: {} {fault}", shown_path(path)),
            TlsError::KeyAsPath => f.write_str(
                "tls: a path, which is not shown, looks like a private key; write the key into a file, and give the path of \
                 that file",
            ),
            TlsError::NoCertificate { path } => write!(
                f,
                "tls: {} holds no certificate; it must contain at least one, between BEGIN CERTIFICATE and END CERTIFICATE",
                path.display()
            ),
            TlsError::Authority { path, source } => {
                write!(f, "tls: a CA certificate in {} cannot be used: {source}; replace it", path.display())
            }
            TlsError::Certificate { certificates, key, source } => write!(
                f,
                "tls: the certificate in {} with the key in {} cannot be used: {source}; configure a certificate \
                 and the key that belongs to it, or wait until both are replaced",
                certificates.display(),
                key.display()
            ),
            TlsError::UnusableCertificate { path, fault } => write!(
                f,
                "tls: the certificate in {} {fault}; issue an X.509 version 3 certificate with the node's tls_name as a \
                 subject alternative name, valid for server and client (docs/operations.md has the commands)",
                path.display()
            ),
            TlsError::EncryptedKey { path } => write!(
                f,
                "tls: the private key in {} needs a password, so protect the file by its permissions instead. To write \
                 it without one, run:\nopenssl pkey -in {} -out node.key",
                path.display(),
                shell_word(&path.to_string_lossy())
            ),
            TlsError::UnsupportedKey { path } => write!(
                f,
                "tls: the private key in {} is of an unsupported type, such as P-521 or short RSA, or damaged; issue a \
                 certificate for {SUPPORTED_KEYS}",
                path.display()
            ),
            TlsError::PublicKeyFile { path } => write!(
                f,
                "tls: everybody on this machine can read or change the private key in {}; {PUBLIC_ADVICE}",
                path.display()
            ),
            TlsError::CertificateNotFirst { path, number } => write!(
                f,
                "tls: {} does not begin with the node's own certificate, which is number {number} in it; put that one \
                 first, and the intermediate certificates after it",
                path.display()
            ),
            TlsError::CertificateExpired { path, end } => write!(
                f,
                "tls: the certificate in {} expired at {}, so peers would reject the node; renew it, or set this \
                 machine's clock if that is wrong",
                path.display(),
                Date(*end)
            ),
            TlsError::CertificateNotYetValid { path, begin } => write!(
                f,
                "tls: the certificate in {} is not valid before {}, so peers would reject the node; load it then, or set \
                 this machine's clock if that is wrong",
                path.display(),
                Date(*begin)
            ),
            TlsError::UntrustedCertificate { certificates, authorities, reason } => write!(
                f,
                "tls: peers that trust the CAs in {} would reject the certificate in {}: {reason}",
                authorities.display(),
                certificates.display()
            ),
            TlsError::CutsOff { members } => write!(
                f,
                "tls: the new files would cut this node off from {}; let every member trust a CA before any has \
                 a certificate from it, and renew all certificates before you remove the old one. {WAIT_OR_FORCE}",
                some_names(members)
            ),
            TlsError::NoTlsName => f.write_str(
                "tls_name: not set; set it to a name in the node's certificate, because peers identify the node by it \
                 (with server_auth_only it is optional)",
            ),
            TlsError::TlsNameMismatch { tls_name, held } => write!(
                f,
                "tls_name: {tls_name:?} is not in the node's certificate, so every peer would reject the node; the \
                 certificate holds {held}: use one of these, or issue a certificate for {tls_name:?}"
            ),
            TlsError::InvalidName { field, name } => write!(
                f,
                "{field}: {name:?} is neither a DNS name nor an IP address; examples: node1.example, 10.0.0.7"
            ),
            TlsError::NotReloadable => f.write_str(
                "tls: there are no files to read again, because the settings come from rustls configurations; renew \
                 certificates with a rustls certificate resolver",
            ),
            TlsError::NotConfigured => f.write_str("tls: the node runs without TLS; configure it with Builder::tls"),
            TlsError::NoProvider => f.write_str(
                "tls: rustls has no cryptography provider; install one with CryptoProvider::install_default before the \
                 start, or use the feature tls",
            ),
        }
    }
}

impl Error for TlsError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match self {
            TlsError::File { source, .. } => Some(source),
            TlsError::Authority { source, .. } | TlsError::Certificate { source, .. } => Some(source),
            TlsError::InvalidPem { .. }
            | TlsError::NoCertificate { .. }
            | TlsError::UnusableCertificate { .. }
            | TlsError::EncryptedKey { .. }
            | TlsError::UnsupportedKey { .. }
            | TlsError::PublicKeyFile { .. }
            | TlsError::CertificateNotFirst { .. }
            | TlsError::CertificateExpired { .. }
            | TlsError::CertificateNotYetValid { .. }
            | TlsError::UntrustedCertificate { .. }
            | TlsError::CutsOff { .. }
            | TlsError::KeyAsPath
            | TlsError::NoTlsName
            | TlsError::TlsNameMismatch { .. }
            | TlsError::InvalidName { .. }
            | TlsError::NotReloadable
            | TlsError::NotConfigured
            | TlsError::NoProvider => None,
        }
    }
}

/// Displays a time in the form 2026-01-31T12:00:00Z.
struct Date(SystemTime);

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match DateTime::from_unix_duration(self.0.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()) {
            Ok(date) => date.fmt(f),
            // The time is outside the range that certificates can express.
            Err(_) => f.write_str("an unknown time"),
        }
    }
}
