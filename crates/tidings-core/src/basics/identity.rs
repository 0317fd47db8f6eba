//! What a connection proves about the peer, and which nodes the peer may therefore claim to be.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;

use crate::basics::id::NodeId;

/// What a connection proves about the identity of the peer.
///
/// The caller verifies the certificate itself: its signature, validity period and CA and, for a dialled peer,
/// the expected name. The node then decides which ids the peer may use, based only on this plain data, so that
/// recorded runs can be replayed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum PeerIdentity {
    /// No TLS. The peer may claim to be any node.
    #[default]
    Plaintext,
    /// TLS without a client certificate, on a connection that the peer opened. The peer may claim to be any node.
    Anonymous,
    /// The peer presented a certificate, in a cluster that does not require client certificates. It may claim to be a
    /// node whose `tls_name` the certificate contains, or one without a `tls_name`.
    OptionalCertificate(Arc<CertificateNames>),
    /// The peer presented a certificate, in a cluster with mutual TLS. It may only claim to be a node whose
    /// `tls_name` the certificate contains.
    RequiredCertificate(Arc<CertificateNames>),
}

impl PeerIdentity {
    /// Checks that the peer may claim to be `claimed_id`. If not, returns the names in its certificate.
    pub(crate) fn check(&self, claimed_id: &NodeId) -> Result<(), &Arc<CertificateNames>> {
        let (names, may_have_none) = match self {
            PeerIdentity::Plaintext | PeerIdentity::Anonymous => return Ok(()),
            PeerIdentity::OptionalCertificate(names) => (names, true),
            PeerIdentity::RequiredCertificate(names) => (names, false),
        };
        if claimed_id.tls_name().map_or(may_have_none, |tls_name| names.is_valid_for(tls_name)) {
            return Ok(());
        }
        Err(names)
    }

    /// Returns whether a certificate proves that the peer is `claimed_id`, which must have been
    /// [checked](PeerIdentity::check).
    pub(crate) fn proves(&self, claimed_id: &NodeId) -> bool {
        let shows_certificate =
            matches!(self, PeerIdentity::OptionalCertificate(_) | PeerIdentity::RequiredCertificate(_));
        shows_certificate && claimed_id.tls_name().is_some()
    }
}

/// The evidence that a peer is the node that it claims to be. Stronger evidence compares greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Proof {
    /// The peer only claims the id, for example after dialling this node. Anybody can do that.
    Presence,
    /// The peer answered at its advertised address.
    Address,
    /// The peer's certificate contains its `tls_name`.
    Certificate,
}

/// The DNS names and IP addresses among a certificate's subject alternative names. The common name does not count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub struct CertificateNames {
    dns_names: Vec<String>,
    ip_addresses: Vec<IpAddr>,
}

impl CertificateNames {
    /// Creates the list from the names as written in the certificate. A DNS name may begin with `*.`.
    #[must_use]
    pub fn new(dns_names: Vec<String>, ip_addresses: Vec<IpAddr>) -> CertificateNames {
        CertificateNames { dns_names, ip_addresses }
    }

    /// Whether the certificate is valid for a node with this `tls_name`, a DNS name or an IP address.
    ///
    /// The rules are those of RFC 6125 as webpki implements them. DNS names are compared without regard to case. `*.`
    /// matches exactly one label and must be followed by at least two more. A trailing dot in `tls_name` is ignored.
    #[must_use]
    pub fn is_valid_for(&self, tls_name: &str) -> bool {
        match tls_name.parse::<IpAddr>() {
            Ok(ip_address) => self.ip_addresses.contains(&ip_address),
            Err(_) => {
                let tls_name = tls_name.strip_suffix('.').unwrap_or(tls_name);
                is_dns_name(tls_name) && self.dns_names.iter().any(|held| dns_name_matches(held, tls_name))
            }
        }
    }
}

/// The names, separated by commas, and shortened to fit a log line.
impl fmt::Display for CertificateNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN: usize = 8;
        let total = self.dns_names.len() + self.ip_addresses.len();
        if total == 0 {
            return f.write_str("no name");
        }
        let names = self.dns_names.iter().map(|name| name as &dyn fmt::Debug);
        let names = names.chain(self.ip_addresses.iter().map(|ip_address| ip_address as &dyn fmt::Debug));
        for (position, name) in names.take(SHOWN).enumerate() {
            let comma = if position == 0 { "" } else { ", " };
            // Escape the name, because it comes from the peer.
            write!(f, "{comma}{name:?}")?;
        }
        if total > SHOWN { write!(f, " and {} more", total - SHOWN) } else { Ok(()) }
    }
}

/// Returns whether the certificate name `held` matches `tls_name`, which must be a valid DNS name.
fn dns_name_matches(held: &str, tls_name: &str) -> bool {
    let Some(held_parent) = held.strip_prefix("*.") else { return held.eq_ignore_ascii_case(tls_name) };
    let parent = tls_name.split_once('.').map(|(_, parent)| parent);
    held_parent.contains('.') && parent.is_some_and(|parent| held_parent.eq_ignore_ascii_case(parent))
}

/// Returns whether `text` is a valid DNS name for a certificate, without a wildcard or a trailing dot.
fn is_dns_name(text: &str) -> bool {
    let last = text.rsplit('.').next().unwrap_or(text);
    text.len() <= 253 && text.split('.').all(is_label) && !last.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_label(label: &str) -> bool {
    let is_made_of_letters = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_');
    (1..=63).contains(&label.len()) && is_made_of_letters && !label.starts_with('-') && !label.ends_with('-')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::basics::id::Address;
    use alloc::string::ToString;

    fn names() -> Arc<CertificateNames> {
        let dns_names = ["n1.example", "*.nodes.example", "*.example"].map(String::from);
        let ip_addresses = ["10.0.0.7", "fd00::7"].map(|text| text.parse().unwrap());
        Arc::new(CertificateNames::new(dns_names.into(), ip_addresses.into()))
    }

    fn node(tls_name: Option<&str>) -> NodeId {
        NodeId::with_tls_name("n", 1, Address::new("h", 1), tls_name.map(String::from))
    }

    #[test]
    fn certificate_name_matching_follows_webpki() {
        let names = names();
        for held in ["n1.example", "N1.Example", "n1.example.", "a.nodes.example", "A_1.NODES.example"] {
            assert!(names.is_valid_for(held), "{held}");
        }
        let label_of_64 = alloc::format!("{}.nodes.example", "a".repeat(64));
        let long = alloc::format!("{}nodes.example", "a.".repeat(121));
        for other in ["", ".", "n2.example", "xn1.example", "n1.example.org", "nodes.example", "a.b.nodes.example"] {
            assert!(!names.is_valid_for(other), "{other}");
        }
        for invalid in ["*.nodes.example", "n1.example..", ".nodes.example", "-a.nodes.example", "a .nodes.example"] {
            assert!(!names.is_valid_for(invalid), "{invalid}");
        }
        assert!(!names.is_valid_for(&label_of_64) && !names.is_valid_for(&long));
        // One label after the wildcard would be a whole top-level domain.
        assert!(!names.is_valid_for("other.example"));
    }

    #[test]
    fn certificate_ip_address_matches_in_any_notation() {
        let names = names();
        assert!(names.is_valid_for("10.0.0.7") && names.is_valid_for("fd00:0::0007"));
        for other in ["10.0.0.8", "fd00::8", "10.0.0.7.", "::ffff:10.0.0.7"] {
            assert!(!names.is_valid_for(other), "{other}");
        }
        let textual = CertificateNames::new(alloc::vec!["10.0.0.7".into()], Vec::new());
        assert!(!textual.is_valid_for("10.0.0.7"), "a DNS name is no address");
    }

    #[test]
    fn peer_certificate_must_cover_the_claimed_tls_name() {
        let (shown, demanded) =
            (PeerIdentity::OptionalCertificate(names()), PeerIdentity::RequiredCertificate(names()));
        for proves in [&shown, &demanded] {
            proves.check(&node(Some("n1.example"))).unwrap();
            assert!(proves.check(&node(Some("n2.example"))).is_err());
        }
        shown.check(&node(None)).unwrap();
        assert!(demanded.check(&node(None)).is_err());
        for proves_nothing in [PeerIdentity::Plaintext, PeerIdentity::Anonymous] {
            proves_nothing.check(&node(Some("n2.example"))).unwrap();
            proves_nothing.check(&node(None)).unwrap();
        }
    }

    #[test]
    fn certificate_names_display_escaped_and_truncated() {
        assert_eq!(CertificateNames::default().to_string(), "no name");
        assert_eq!(names().to_string(), r#""n1.example", "*.nodes.example", "*.example", 10.0.0.7, fd00::7"#);
        let evil = CertificateNames::new((0..20).map(|n| alloc::format!("n{n}\n")).collect(), Vec::new());
        let text = evil.to_string();
        assert!(text.starts_with(r#""n0\n", "n1\n""#) && text.ends_with(r#""n7\n" and 12 more"#), "{text}");
    }
}
