//! Reads certificates and keys from PEM files, tolerating other encodings and mangled line breaks.

use std::path::Path;

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_cert::der::{Reader, SliceReader};

use crate::error::tls::TlsError;
use crate::text::{is_secret_path, read_text};

/// Reads the private key from a PEM file.
pub(super) fn private_key_in(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let unreadable = |source| unreadable(path, source);
    let text = sections_in(path).map_err(unreadable)?;
    if is_encrypted(&text) {
        return Err(TlsError::EncryptedKey { path: path.to_owned() });
    }
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(unreadable)
}

/// Builds the error for an unreadable file. Omits a path that looks like a private key, because `Debug` would print it.
fn unreadable(path: &Path, source: pem::Error) -> TlsError {
    if is_secret_path(path) { TlsError::KeyAsPath } else { TlsError::File { path: path.to_owned(), source } }
}

/// Returns whether a PEM key is password-protected, by its label or by the legacy `Proc-Type` header.
fn is_encrypted(text: &str) -> bool {
    text.contains("-----BEGIN ENCRYPTED PRIVATE KEY-----") || text.contains("\nProc-Type:\n4,ENCRYPTED\n")
}

/// Reads the certificates from a PEM file. Returns an error if there is none.
pub(super) fn certificates_in(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates = sections_in(path).and_then(|text| CertificateDer::pem_slice_iter(text.as_bytes()).collect());
    let certificates: Vec<_> = certificates.map_err(|source| unreadable(path, source))?;
    if certificates.is_empty() {
        Err(TlsError::NoCertificate { path: path.to_owned() })
    } else {
        Ok(certificates.into_iter().map(alone).collect())
    }
}

/// Strips the trust settings that OpenSSL appends to a `TRUSTED CERTIFICATE`.
fn alone(der: CertificateDer<'static>) -> CertificateDer<'static> {
    let first = SliceReader::new(&der).and_then(|mut reader| reader.tlv_bytes().map(<[u8]>::to_vec));
    first.map_or(der, CertificateDer::from)
}

/// Reads a PEM file and normalises it with [`sections_of`].
fn sections_in(path: &Path) -> Result<String, pem::Error> {
    read_text(path).map(|text| sections_of(&String::from_utf8_lossy(&text))).map_err(pem::Error::Io)
}

/// Extracts the sections of a PEM text, with each marker on its own line. The parser would skip a section whose `BEGIN`
/// is indented, or follows the `END` of a concatenated file that lacks a final line break.
fn sections_of(text: &str) -> String {
    let mut sections = String::with_capacity(text.len());
    let mut is_within = false;
    for part in text.split("-----").map(|part| part.trim_matches('-')) {
        let begins = part.starts_with("BEGIN ");
        if begins || part.starts_with("END ") {
            // Map the aliases of the certificate label to the standard one.
            let label =
                part.replace(" X509 CERTIFICATE", " CERTIFICATE").replace(" TRUSTED CERTIFICATE", " CERTIFICATE");
            sections.extend(["-----", &label, "-----\n"]);
            is_within = begins;
        } else if is_within {
            // Environment variables and JSON may hold a literal `\n` for each line break.
            sections.extend(part.split("\\n").flat_map(str::split_whitespace).flat_map(|line| [line, "\n"]));
        }
    }
    sections
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pem_certificates_parse_despite_copy_and_paste_damage() {
        let pem = |data: &str| format!("-----BEGIN CERTIFICATE-----\n{data}\n-----END CERTIFICATE-----\n");
        let (one, two) = (pem("AAAA\nAQ=="), pem("AgIC"));
        let plain = format!("{one}{two}");
        for text in [
            plain.clone(),
            plain.replace('\n', "\r\n"),
            plain.replace('\n', " "),
            plain.replace('\n', "\\n"),
            plain.replace('\n', "\n    "),
            format!("    {plain}"),
            format!("{}{two}", one.trim_end()),
            format!("\u{feff}{one}\u{feff}{two}"),
            format!("# An authority -- of ours -----\n{one}----------\nsubject=/CN=two\n{two}"),
            plain.replace(" CERTIFICATE", " X509 CERTIFICATE"),
        ] {
            let sections = sections_of(&text);
            let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(sections.as_bytes()).collect();
            let found: Vec<_> = found.unwrap().iter().map(|der| der.to_vec()).collect();
            assert_eq!(found, [vec![0, 0, 0, 1], vec![2, 2, 2]], "{text:?}");
        }
    }

    #[test]
    fn openssl_trust_attributes_are_stripped() {
        for (der, expected) in
            [(&[0x30, 1, 5, 0x30, 0][..], &[0x30, 1, 5][..]), (&[0x30, 0], &[0x30, 0]), (&[0x30], &[0x30])]
        {
            assert_eq!(*alone(der.to_vec().into()), *expected);
        }
    }

    #[test]
    fn password_protected_key_is_recognized() {
        let pem = |label: &str, data: &str| format!("-----BEGIN {label}-----\n{data}\n-----END {label}-----\n");
        let old = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAAA";
        for (text, expected) in [
            (pem("ENCRYPTED PRIVATE KEY", "AAAA"), true),
            (pem("EC PRIVATE KEY", old), true),
            (pem("RSA PRIVATE KEY", old).replace('\n', "\r\n"), true),
            (pem("PRIVATE KEY", "AAAA"), false),
            (format!("# ENCRYPTED PRIVATE KEY\n{}", pem("EC PRIVATE KEY", "AAAA")), false),
        ] {
            assert_eq!(is_encrypted(&sections_of(&text)), expected, "{text}");
        }
    }
}
