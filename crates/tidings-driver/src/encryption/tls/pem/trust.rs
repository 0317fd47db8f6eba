//! The trust settings that `openssl x509 -addtrust` and `-addreject` append to a certificate.

use rustls::pki_types::CertificateDer;
use x509_cert::der::asn1::ObjectIdentifier;
use x509_cert::der::{self, Reader, SliceReader, TagMode, TagNumber};

const ANY_PURPOSE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.37.0");

/// The end of a TLS connection for which a CA vouches.
#[derive(Clone, Copy, Debug)]
pub enum Purpose {
    /// `serverAuth`.
    Server,
    /// `clientAuth`.
    Client,
}

impl Purpose {
    fn is_in(self, list: &[ObjectIdentifier]) -> bool {
        let own = match self {
            Purpose::Server => const { ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1") },
            Purpose::Client => const { ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.2") },
        };
        list.contains(&own) || list.contains(&ANY_PURPOSE)
    }
}

/// Splits a section's contents into the certificate and its trust settings.
pub(super) fn split(contents: &[u8]) -> (CertificateDer<'static>, &[u8]) {
    let first = SliceReader::new(contents).and_then(|mut reader| reader.tlv_bytes());
    let (certificate, settings) = contents.split_at(first.map_or(contents.len(), <[u8]>::len));
    (certificate.to_vec().into(), settings)
}

/// Returns whether the `settings` allow each of the `purposes`. Damaged settings allow none.
pub(super) fn allows(settings: &[u8], purposes: &[Purpose]) -> bool {
    let read = |fields: &mut SliceReader<'_>| -> der::Result<bool> {
        let trusted: Option<Vec<ObjectIdentifier>> = fields.decode()?;
        let rejected: Option<Vec<ObjectIdentifier>> = fields.context_specific(TagNumber(0), TagMode::Implicit)?;
        // An alias and a key id may follow.
        fields.drain(fields.remaining_len())?;
        Ok(purposes.iter().all(|purpose| {
            trusted.as_ref().is_none_or(|list| purpose.is_in(list))
                && !rejected.as_ref().is_some_and(|list| purpose.is_in(list))
        }))
    };
    settings.is_empty() || SliceReader::new(settings).and_then(|mut reader| reader.sequence(read)) == Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_follow_the_certificate() {
        for (contents, length) in [(&[0x30, 1, 5, 0x30, 0][..], 3), (&[0x30, 0], 2), (&[0x30], 1)] {
            let (certificate, settings) = split(contents);
            assert_eq!((&*certificate, settings), contents.split_at(length));
        }
    }

    #[test]
    fn purpose_must_be_trusted_and_not_rejected() {
        let der = |tag: u8, parts: &[&[u8]]| {
            let contents = parts.concat();
            [&[tag, u8::try_from(contents.len()).unwrap()], &*contents].concat()
        };
        let [server, client, email] = [1, 2, 4].map(|last| der(6, &[&[0x2b, 6, 1, 5, 5, 7, 3, last]]));
        let (any, alias) = (der(6, &[&[0x55, 0x1d, 0x25, 0]]), der(0x0c, &[b"ours"]));
        let (trust, reject) = (|list: &[&[u8]]| der(0x30, list), |list: &[&[u8]]| der(0xa0, list));

        for (fields, expected) in [
            (vec![], [true, true]),
            (alias.clone(), [true, true]),
            (trust(&[&server, &client]), [true, true]),
            (trust(&[&any]), [true, true]),
            (reject(&[&email]), [true, true]),
            (trust(&[&server]), [true, false]),
            (trust(&[&email]), [false, false]),
            (reject(&[&server]), [false, true]),
            ([reject(&[&any]), alias].concat(), [false, false]),
            ([trust(&[&any]), reject(&[&client])].concat(), [true, false]),
            (vec![0xa0, 9], [false, false]),
        ] {
            let settings = der(0x30, &[&fields]);
            assert_eq!([Purpose::Server, Purpose::Client].map(|it| allows(&settings, &[it])), expected, "{fields:x?}");
            assert_eq!(allows(&settings, &[Purpose::Server, Purpose::Client]), expected == [true, true]);
        }
    }
}
