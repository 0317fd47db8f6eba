//! Reads certificates and keys from PEM files, however they were saved.

use std::path::Path;

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_cert::der::{Reader, SliceReader};

use super::error::TlsError;
use crate::text::{is_secret_path, read_text};

/// The private key in a file.
pub(super) fn private_key_in(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let unreadable = |source| unreadable(path, source);
    let text = sections_in(path).map_err(unreadable)?;
    if is_encrypted(&text) {
        return Err(TlsError::EncryptedKey { path: path.to_owned() });
    }
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(unreadable)
}

/// The error for a file. A private key that was given in place of the path stays out of it, since `Debug` would show it.
fn unreadable(path: &Path, source: pem::Error) -> TlsError {
    match is_secret_path(path) {
        true => TlsError::KeyAsPath,
        false => TlsError::File { path: path.to_owned(), source },
    }
}

/// Whether a key asks for a password: in its label, or in the older form behind it.
fn is_encrypted(text: &str) -> bool {
    text.contains("-----BEGIN ENCRYPTED PRIVATE KEY-----") || text.contains("\nProc-Type:\n4,ENCRYPTED\n")
}

/// The certificates in a file: one at least.
pub(super) fn certificates_in(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates = sections_in(path).and_then(|text| CertificateDer::pem_slice_iter(text.as_bytes()).collect());
    let certificates: Vec<_> = certificates.map_err(|source| unreadable(path, source))?;
    match certificates.is_empty() {
        true => Err(TlsError::NoCertificate { path: path.to_owned() }),
        false => Ok(certificates.into_iter().map(alone).collect()),
    }
}

/// A certificate without what openssl writes behind it in a `TRUSTED CERTIFICATE`.
fn alone(der: CertificateDer<'static>) -> CertificateDer<'static> {
    let first = SliceReader::new(&der).and_then(|mut reader| reader.tlv_bytes().map(<[u8]>::to_vec));
    first.map_or(der, CertificateDer::from)
}

/// The text of a PEM file, as [`sections_of`] gives it.
fn sections_in(path: &Path) -> Result<String, pem::Error> {
    read_text(path).map(|text| sections_of(&String::from_utf8_lossy(&text))).map_err(pem::Error::Io)
}

/// The sections of a PEM text, with each marker on a line of its own. The parser passes over those whose `BEGIN` does not
/// stand at the beginning of a line: behind a blank, or behind the `END` of a file without a last line break.
fn sections_of(text: &str) -> String {
    let mut sections = String::with_capacity(text.len());
    let mut is_within = false;
    for part in text.split("-----").map(|part| part.trim_matches('-')) {
        let begins = part.starts_with("BEGIN ");
        if begins || part.starts_with("END ") {
            // Other names of the same.
            let label =
                part.replace(" X509 CERTIFICATE", " CERTIFICATE").replace(" TRUSTED CERTIFICATE", " CERTIFICATE");
            sections.extend(["-----", &label, "-----\n"]);
            is_within = begins;
        } else if is_within {
            // As variables and JSON hold it, with `\n` for each line break.
            sections.extend(part.split("\\n").flat_map(str::split_whitespace).flat_map(|line| [line, "\n"]));
        }
    }
    sections
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_certificate_of_a_text_is_found_however_it_was_copied() {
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
    fn what_openssl_trusts_a_certificate_for_is_left_out() {
        for (der, expected) in
            [(&[0x30, 1, 5, 0x30, 0][..], &[0x30, 1, 5][..]), (&[0x30, 0], &[0x30, 0]), (&[0x30], &[0x30])]
        {
            assert_eq!(*alone(der.to_vec().into()), *expected);
        }
    }

    #[test]
    fn a_key_with_a_password_is_told_from_others() {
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
