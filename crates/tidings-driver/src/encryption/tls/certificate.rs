//! Reads a certificate: its names, its permitted uses and its validity period.

use std::net::IpAddr;
use std::time::SystemTime;

use rustls::pki_types::CertificateDer;
use tidings_core::CertificateNames;
use x509_cert::Certificate;
use x509_cert::certificate::Version;
use x509_cert::der::{Decode, Encode, Error};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

/// Returns why a certificate cannot identify a node, or `None` if it has subject alternative names.
pub(super) fn unfit(certificate: &CertificateDer<'_>) -> Result<Option<&'static str>, Error> {
    let certificate = Certificate::from_der(certificate)?;
    let certificate = certificate.tbs_certificate();
    if certificate.version() != Version::V3 {
        return Ok(Some("has an old version of X.509 without alternative names"));
    }
    if certificate.get_extension::<SubjectAltName>()?.is_none() {
        return Ok(Some("has no subject alternative name (a common name does not count)"));
    }
    Ok(None)
}

/// Returns the DER-encoded name of the certificate's issuer.
pub(super) fn issuer_of(certificate: &CertificateDer<'_>) -> Result<Vec<u8>, Error> {
    Certificate::from_der(certificate)?.tbs_certificate().issuer().to_der()
}

/// Returns whether the certificate names itself as its issuer, as a root does.
pub(super) fn is_self_issued(certificate: &CertificateDer<'_>) -> bool {
    Certificate::from_der(certificate).is_ok_and(|it| it.tbs_certificate().issuer() == it.tbs_certificate().subject())
}

/// Returns the certificate's subject as text, such as `CN=issuing CA`.
pub(super) fn subject_of(certificate: &CertificateDer<'_>) -> Result<String, Error> {
    Ok(Certificate::from_der(certificate)?.tbs_certificate().subject().to_string())
}

/// The start and end of a certificate's validity.
pub(super) fn validity_of(certificate: &CertificateDer<'_>) -> Result<[SystemTime; 2], Error> {
    let certificate = Certificate::from_der(certificate)?;
    let validity = certificate.tbs_certificate().validity();
    let [begin, end] =
        [validity.not_before, validity.not_after].map(|time| SystemTime::UNIX_EPOCH + time.to_unix_duration());
    Ok([begin, end])
}

/// The DNS names and IP addresses in the subject alternative names of `certificate`. This does not verify the
/// certificate.
pub(super) fn names_of(certificate: &CertificateDer<'_>) -> Result<CertificateNames, Error> {
    let certificate = Certificate::from_der(certificate)?;
    let mut dns_names = Vec::new();
    let mut ip_addresses = Vec::new();
    if let Some((_critical, SubjectAltName(names))) = certificate.tbs_certificate().get_extension()? {
        for name in names {
            match name {
                GeneralName::DnsName(name) => dns_names.push(name.as_str().to_owned()),
                GeneralName::IpAddress(octets) => ip_addresses.extend(ip_address(octets.as_bytes())),
                _ => {}
            }
        }
    }
    Ok(CertificateNames::new(dns_names, ip_addresses))
}

/// Parses 4 or 16 octets as an IP address. Returns `None` for any other length.
fn ip_address(octets: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(octets).ok().map(IpAddr::from);
    v4.or_else(|| <[u8; 16]>::try_from(octets).ok().map(IpAddr::from))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DnType, KeyPair, SanType};
    use rustls::pki_types::ServerName;
    use rustls::pki_types::pem::PemObject;

    fn certificate(names: &[&str]) -> CertificateDer<'static> {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(names).unwrap();
        // Neither of these is a name of a node.
        params.distinguished_name.push(DnType::CommonName, "common.example");
        params.subject_alt_names.push(SanType::URI("spiffe://uri.example/node".try_into().unwrap()));
        params.subject_alt_names.push(SanType::Rfc822Name("mail.example".try_into().unwrap()));
        let key = KeyPair::generate().unwrap();
        params.self_signed(&key).unwrap().der().clone()
    }

    #[test]
    fn certificate_names_include_dns_names_and_ip_addresses() {
        let names = names_of(&certificate(&["n1.example", "*.nodes.example", "10.0.0.7", "fd00::7"])).unwrap();
        let dns_names = ["n1.example", "*.nodes.example"].map(String::from);
        let ip_addresses = ["10.0.0.7", "fd00::7"].map(|text| text.parse().unwrap());
        assert_eq!(names, CertificateNames::new(dns_names.into(), ip_addresses.into()));
        assert_eq!(names_of(&certificate(&[])).unwrap(), CertificateNames::default());
    }

    /// A certificate as `openssl x509 -req` issues it without extensions.
    const VERSION_1: &str = "-----BEGIN CERTIFICATE-----
MIIBMTCB1wIUav9ckMLauB7fcB6mF44RYdWKZq0wCgYIKoZIzj0EAwIwHDEaMBgG
A1UEAwwRdGlkaW5ncyBhdXRob3JpdHkwIBcNMjYxMjE3MTYxMzE0WhgPMjEyNjEx
MjMxNjEzMTRaMBgxFjAUBgNVBAMMDW5vZGUxLmV4YW1wbGUwWTATBgcqhkjOPQIB
BggqhkjOPQMBBwNCAATD5+yoMEmy/dh4WysTXHH+IBzzyJFEkjgXtJabMYxofB46
tZX0dXfDXCyDplSEkM2sRkqOV1tz7Brp6AEvG6UwMAoGCCqGSM49BAMCA0kAMEYC
IQDEEeEqFwmlGCRJn21SeK1WYSw/UCMK/anzkIPMknCNzQIhAIF7bj5LiMnikSJF
O0rQS7eaZpJnlW2wv6/HQFdGO/uR
-----END CERTIFICATE-----
";

    #[test]
    fn nameless_or_version_1_certificate_is_reported_unfit() {
        let without = CertificateParams::default().self_signed(&KeyPair::generate().unwrap()).unwrap();
        assert!(unfit(without.der()).unwrap().unwrap().contains("no subject alternative name"));
        let old = CertificateDer::from_pem_slice(VERSION_1.as_bytes()).unwrap();
        assert!(unfit(&old).unwrap().unwrap().contains("old version of X.509"));
        assert_eq!(unfit(&certificate(&["n1"])).unwrap(), None);
    }

    #[test]
    fn invalid_certificate_has_no_names() {
        let whole = certificate(&["n1.example"]);
        for bytes in [&[][..], b"not a certificate", &whole[..whole.len() - 1]] {
            assert!(names_of(&CertificateDer::from(bytes)).is_err());
        }
    }

    /// rustls checks the name of a dialled node, and the core checks the name of a packet's sender. Both must accept
    /// the same names.
    #[test]
    fn core_and_webpki_agree_on_name_matching() {
        let label_of_64 = format!("{}.example.org", "a".repeat(64));
        let held = [
            "n1",
            "N2.Example",
            "*.example.org",
            "*.org",
            "*",
            "a_b.example",
            "a-b.example",
            "10.0.0.7",
            "fd00::7",
            "*.x.example.net",
            "w*.example.net",
            "-a.example",
            "dot.example.",
            "1.2.3",
            "xn--nxasmq6b.example",
        ];
        let claimed = [
            "n1",
            "N1",
            "n1.",
            "n2.example",
            "n2.example.",
            "a.example.org",
            "A.EXAMPLE.ORG.",
            "example.org",
            "a.b.example.org",
            ".example.org",
            "*.example.org",
            "-a.example.org",
            "a-.example.org",
            "a_.example.org",
            "é.example.org",
            "a b.example.org",
            "1.example.org",
            "a.org",
            "org",
            "a_b.example",
            "a-b.example",
            "10.0.0.7",
            "10.0.0.8",
            "fd00::7",
            "fd00:0:0::7",
            "fd00::8",
            "::ffff:10.0.0.7",
            "a.x.example.net",
            "x.example.net",
            "w1.example.net",
            "w*.example.net",
            "-a.example",
            "dot.example",
            "dot.example.",
            "1.2.3",
            "xn--nxasmq6b.example",
            "common.example",
            "uri.example",
            "mail.example",
            "",
            ".",
            "a..example.org",
            &label_of_64,
        ];
        let mut agreed_to_hold = 0;
        for held in held {
            let der = certificate(&[held]);
            let names = names_of(&der).unwrap();
            let by_webpki = webpki::EndEntityCert::try_from(&der).unwrap();
            for claimed in claimed {
                let expected = ServerName::try_from(claimed)
                    .is_ok_and(|name| by_webpki.verify_is_valid_for_subject_name(&name).is_ok());
                assert_eq!(
                    names.is_valid_for(claimed),
                    expected,
                    "a certificate for {held:?} and the name {claimed:?}"
                );
                agreed_to_hold += usize::from(expected);
            }
        }
        assert!(agreed_to_hold > 15, "{agreed_to_hold}");
    }
}
