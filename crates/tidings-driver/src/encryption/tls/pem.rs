//! Reads certificates and keys from PEM files.

use std::path::Path;

use pem::{Pem, PemError};
use rustls::pki_types::pem::{Error, PemObject, SectionKind};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_cert::der::{Reader, SliceReader};

use crate::error::tls::TlsError;
use crate::files::{decode_lossy, read_bytes};
use crate::text::is_secret_path;

/// The standard label of a certificate, and the two others that OpenSSL writes.
const CERTIFICATE_LABELS: [&str; 3] = ["CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE"];

/// Reads the first private key from a PEM file.
pub(super) fn private_key_in(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = text_in(path)?;
    if text.contains("-----BEGIN ENCRYPTED PRIVATE KEY-----") || text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(TlsError::EncryptedKey { path: path.to_owned() });
    }
    let key = sections_of(&text, path)?.into_iter().find_map(|section| {
        PrivateKeyDer::from_pem(SectionKind::try_from(section.tag().as_bytes()).ok()?, section.into_contents())
    });
    key.ok_or_else(|| unreadable(path, Error::NoItemsFound))
}

/// Reads the certificates from a PEM file.
///
/// # Errors
///
/// Returns an error if the file cannot be read, is not valid PEM, or has no certificate.
pub fn certificates_in(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let mut sections = sections_of(&text_in(path)?, path)?;
    sections.retain(|section| CERTIFICATE_LABELS.contains(&section.tag()));
    if sections.is_empty() {
        return Err(TlsError::NoCertificate { path: path.to_owned() });
    }
    Ok(sections.into_iter().map(|section| alone(section.into_contents().into())).collect())
}

/// Strips the trust settings that OpenSSL appends to a `TRUSTED CERTIFICATE`.
fn alone(der: CertificateDer<'static>) -> CertificateDer<'static> {
    let first = SliceReader::new(&der).and_then(|mut reader| reader.tlv_bytes().map(<[u8]>::to_vec));
    first.map_or(der, CertificateDer::from)
}

fn text_in(path: &Path) -> Result<String, TlsError> {
    read_bytes(path).and_then(|bytes| decode_lossy(&bytes)).map_err(|error| unreadable(path, Error::Io(error)))
}

/// Builds the error for an unreadable file. Omits a path that looks like a private key, because `Debug` would print it.
fn unreadable(path: &Path, source: Error) -> TlsError {
    if is_secret_path(path) { TlsError::KeyAsPath } else { TlsError::File { path: path.to_owned(), source } }
}

/// Parses the text of the file at `path`. The parser's own errors are not passed on, because they may quote a key.
fn sections_of(text: &str, path: &Path) -> Result<Vec<Pem>, TlsError> {
    let fault = match pem::parse_many(text) {
        Ok(sections) if sections.is_empty() && text.contains('\0') => {
            "is not PEM in UTF-8; save it as UTF-8, or convert it from DER or PKCS #12 with openssl"
        }
        // The parser ignores a last section without an end, as in a file that is still being written.
        Ok(sections) if sections.len() == text.matches("-----BEGIN ").count() => return Ok(sections),
        Err(PemError::InvalidHeader(_)) => "has an empty line between BEGIN and END; remove it",
        Err(PemError::InvalidData(_)) if text.contains("\\n") => "has \\n in place of line breaks; write real ones",
        Err(PemError::InvalidData(_)) => "has text between BEGIN and END that is not base64; copy the file again",
        Ok(_) | Err(_) => "has a BEGIN line without a matching END line; copy the whole file again",
    };
    Err(TlsError::InvalidPem { path: path.to_owned(), fault })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::tests::{Saved, encodings, utf16};

    fn pem(label: &str, data: &str) -> String {
        format!("-----BEGIN {label}-----\n{data}\n-----END {label}-----\n")
    }

    #[test]
    fn pem_file_means_the_same_however_it_was_saved() {
        let (one, two) = (pem("CERTIFICATE", "AAAA\nAQ=="), pem("CERTIFICATE", "AgIC"));
        let key = pem("EC PARAMETERS", "BAQE") + &pem("EC PRIVATE KEY", "AwMD");
        let clean = format!("{one}{key}{two}");
        let texts = [
            clean.clone(),
            clean.replace('\n', "\r\n"),
            clean.replace('\n', "\r"),
            clean.replace('\n', " "),
            format!("    {}", clean.replace('\n', "\n    ")),
            format!("{}{key}\n\n{}", one.trim_end(), two.trim_end()),
            format!("{one}\u{feff}{key}\u{feff}{two}"),
            format!("# An authority -- of ours -----\n{one}----------\nsubject=/CN=two\n{two}{key}\0"),
            format!("# ENCRYPTED PRIVATE KEY\n{clean}"),
            clean.replace(" CERTIFICATE", " X509 CERTIFICATE"),
            clean.replace(" CERTIFICATE", " TRUSTED CERTIFICATE"),
        ];
        let latin_1 = [b"subject=/CN=caf\xe9\n", clean.as_bytes()].concat();
        for bytes in texts.iter().flat_map(|text| encodings(text)).chain([latin_1]) {
            let (file, shown) = (Saved::new(&bytes), bytes.escape_ascii());
            let certificates = [vec![0, 0, 0, 1], vec![2, 2, 2]].map(CertificateDer::from);
            assert_eq!(certificates_in(&file.0).unwrap(), certificates, "{shown}");
            assert_eq!(private_key_in(&file.0).unwrap(), PrivateKeyDer::Sec1(vec![3, 3, 3].into()), "{shown}");
        }
    }

    #[test]
    fn damaged_pem_file_is_refused_with_its_cause_and_without_its_content() {
        let good = pem("CERTIFICATE", "AAAA") + &pem("PRIVATE KEY", "AAAA");
        let last = pem("PRIVATE KEY", "c2VjcmV0\nc2VjcmV0");
        let after_good = |damaged: &str| format!("{good}{damaged}").into_bytes();
        for (bytes, cause) in [
            (after_good(&last[..40]), "without a matching END"),
            (after_good(&last.replacen("KEY-----", "KEY", 1).repeat(2)), "without a matching END"),
            (after_good(&last.replace('\n', "\n\n")), "an empty line"),
            (after_good(&last.replace('\n', "\\n")), "\\n in place of line breaks"),
            (after_good(&last.replace('\n', "\n> ")), "not base64"),
            (utf16(&good), "save it as UTF-8"),
            (vec![0x30, 0x82, 0, 1, 5], "convert it from DER"),
            ([utf16(&format!("\u{feff}{good}")), b"odd".into()].concat(), "line 7 is not UTF-16LE"),
        ] {
            let file = Saved::new(bytes);
            for error in [certificates_in(&file.0).unwrap_err(), private_key_in(&file.0).unwrap_err()] {
                assert!(error.to_string().contains(cause), "{cause}: {error}");
                assert!(!format!("{error} {error:?}").contains("c2Vj"), "{error:?}");
            }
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
        let with_headers = pem("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAAA");
        for text in [pem("ENCRYPTED PRIVATE KEY", "AAAA"), with_headers.replace('\n', "\r\n  "), with_headers] {
            std::assert_matches!(private_key_in(&Saved::new(&text).0), Err(TlsError::EncryptedKey { .. }), "{text}");
        }
    }
}
