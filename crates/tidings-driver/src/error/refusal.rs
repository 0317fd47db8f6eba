//! Reasons for failed TLS handshakes.

use std::fmt;
use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// Why a TLS handshake failed: this node refused the peer, or the peer refused this node.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// An error from rustls.
    Tls(Error),
    /// The connection ended during the handshake, without an alert.
    Ended(io::Error),
    /// The peer presented no certificate, and rustls was not configured to require one.
    NoCertificate,
    /// rustls accepted the certificate, but its names cannot be parsed.
    UnreadableCertificate(String),
    /// The name expected in the dialled node's certificate is not a valid certificate name.
    BadName(String),
}

impl Refusal {
    /// Returns whether the peer closed the connection during the handshake without an alert.
    pub(crate) fn is_silent(&self) -> bool {
        matches!(self, Refusal::Ended(_))
    }

    /// Extracts the refusal from a stream's error, if rustls reported one.
    pub(crate) fn within(error: &io::Error) -> Option<Refusal> {
        error.get_ref()?.downcast_ref().map(|error: &Error| Refusal::Tls(error.clone()))
    }
}

/// The texts are short, because they end a log line that already contains the peer's address.
impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Peers send the same alert for a certificate that is not valid yet.
            Refusal::Tls(Error::AlertReceived(AlertDescription::CertificateExpired)) => {
                f.write_str("this node's certificate is refused: expired, or not valid yet")
            }
            Refusal::Tls(Error::AlertReceived(alert)) => match fault_of(*alert) {
                Some(fault) => write!(f, "this node's certificate is refused: {fault}"),
                None => write!(f, "the peer ended the handshake: {alert:?}"),
            },
            Refusal::Tls(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
                f.write_str("the peer speaks no TLS; enable TLS on both or neither")
            }
            Refusal::Tls(Error::InvalidCertificate(fault)) => match fault {
                CertificateError::NotValidForNameContext { expected, .. } => {
                    write!(f, "the peer's certificate is not for {}", expected.to_str())
                }
                CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
                    f.write_str("the peer's certificate is not for server and client")
                }
                CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                    f.write_str("the peer's certificate is not valid yet; check clocks")
                }
                fault => match fault_of(AlertDescription::from(fault.clone())) {
                    Some(fault @ (EXPIRED | UNKNOWN_CA)) => {
                        write!(f, "the peer's certificate is refused: {fault}")
                    }
                    _ => write!(f, "the peer's certificate is refused: {fault}"),
                },
            },
            Refusal::Tls(Error::NoCertificatesPresented) | Refusal::NoCertificate => {
                f.write_str("the peer presented no certificate")
            }
            Refusal::Tls(error) => error.fmt(f),
            Refusal::Ended(error) => write!(f, "the peer ended the handshake ({error}); does it speak TLS?"),
            Refusal::UnreadableCertificate(error) => {
                write!(f, "cannot read the names in the peer's certificate: {error}")
            }
            Refusal::BadName(name) => {
                write!(f, "{name:?} is not a valid certificate name; correct the peer's tls_name")
            }
        }
    }
}

const EXPIRED: &str = "expired";
const UNKNOWN_CA: &str = "unknown CA";

/// Describes the certificate fault that `alert` reports. Returns `None` if the alert is not about a certificate.
fn fault_of(alert: AlertDescription) -> Option<&'static str> {
    Some(match alert {
        AlertDescription::CertificateExpired => EXPIRED,
        AlertDescription::UnknownCA => UNKNOWN_CA,
        AlertDescription::CertificateRevoked => "revoked",
        AlertDescription::CertificateRequired => "none was sent",
        // The version, the names or the key usage are wrong. docs/operations.md shows how to issue a valid certificate.
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateUnknown => "unfit for a node",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A typical log line up to the reason.
    const BEFORE: &str = "2026-01-31T12:00:00.000Z  WARN TLS refused peer=192.168.100.100:50000 reason=";

    #[test]
    fn tls_refusal_displays_as_one_short_line() {
        let name = |name: &str| name.to_owned().try_into().unwrap();
        let for_another =
            CertificateError::NotValidForNameContext { expected: name("node2.example"), presented: vec![] };
        let cases = [
            (Error::AlertReceived(AlertDescription::UnknownCA), "this node's certificate is refused: unknown CA"),
            (
                Error::AlertReceived(AlertDescription::HandshakeFailure),
                "the peer ended the handshake: HandshakeFailure",
            ),
            (Error::InvalidCertificate(CertificateError::Expired), "the peer's certificate is refused: expired"),
            (
                Error::InvalidCertificate(CertificateError::NotValidYet),
                "the peer's certificate is not valid yet; check clocks",
            ),
            (
                Error::InvalidCertificate(CertificateError::UnknownIssuer),
                "the peer's certificate is refused: unknown CA",
            ),
            (Error::InvalidCertificate(for_another), "the peer's certificate is not for node2.example"),
            (
                Error::InvalidCertificate(CertificateError::InvalidPurpose),
                "the peer's certificate is not for server and client",
            ),
            (
                Error::InvalidMessage(InvalidMessage::InvalidContentType),
                "the peer speaks no TLS; enable TLS on both or neither",
            ),
            (Error::NoCertificatesPresented, "the peer presented no certificate"),
        ];
        for (error, expected) in cases {
            let text = Refusal::Tls(error).to_string();
            assert_eq!(text, expected);
            assert!(BEFORE.len() + text.len() <= 132, "{text}");
        }
    }
}
