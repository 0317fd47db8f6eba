//! Parses keys in hexadecimal or base64.

use base64ct::{Base64Unpadded, Base64UrlUnpadded, Encoding};
use zeroize::Zeroizing;

use super::ring::{ClusterKeys, Entry, Fault, PLAINTEXT_ID};
use crate::text::{is_blank, plain};

/// Parses keys that are separated by line breaks or commas. Brackets are skipped, so that a JSON list is accepted too.
pub(super) fn parse(text: &str) -> Result<ClusterKeys, Fault> {
    let words = (1..).zip(text.lines()).flat_map(|(number, line)| {
        let line = line.split_once('#').map_or(line, |(before, _)| before);
        let words = plain(line).split([',', '[', ']']).filter(|word| !word.chars().all(is_blank));
        words.map(move |word| (number, entry(plain(word))))
    });
    ClusterKeys::collect(words)
}

fn entry(word: &str) -> Result<Entry, &'static str> {
    if word == PLAINTEXT_ID {
        return Ok(Entry::Plaintext);
    }
    // The buffer fits 64 hexadecimal digits and a line end, to detect a hexadecimal key that was also encoded in
    // base64.
    let mut buffer = Zeroizing::new([0; 66]);
    let digits = word.strip_prefix("0x").unwrap_or(word);
    let bytes = match is_hexadecimal(digits.as_bytes()) {
        true => hexadecimal(digits, &mut *buffer).ok_or("does not have the 64 hexadecimal digits of a key")?,
        false => base64(word, &mut *buffer).ok_or(NO_KEY)?,
    };
    match (bytes.try_into(), bytes.len()) {
        (Ok(secret), _) => Entry::of(secret),
        (_, 16 | 24) => Err("is a key of 16 or 24 bytes, and 32 are needed; 'openssl rand -base64 32' makes one"),
        (_, 64..) if is_hexadecimal(bytes.trim_ascii()) => {
            Err("is a hexadecimal key that was encoded in base64 as well; decode it with 'base64 -d'")
        }
        _ => Err(NO_KEY),
    }
}

const NO_KEY: &str =
    "is neither a key nor the word plaintext; a key is 32 bytes, as 64 hexadecimal digits or in base64";

fn is_hexadecimal(digits: &[u8]) -> bool {
    digits.iter().all(u8::is_ascii_hexdigit)
}

/// Decodes exactly 64 hexadecimal digits into `buffer`.
fn hexadecimal<'a>(digits: &str, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let bytes = buffer.get_mut(..32).filter(|_| digits.len() == 64)?;
    for (index, byte) in bytes.iter_mut().enumerate() {
        *byte = u8::from_str_radix(digits.get(2 * index..2 * index + 2)?, 16).ok()?;
    }
    Some(bytes)
}

/// Decodes standard or URL-safe base64, with or without padding.
fn base64<'a>(word: &str, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let word = word.trim_end_matches('=');
    match word.contains(['-', '_']) {
        true => Base64UrlUnpadded::decode(word, buffer).ok(),
        false => Base64Unpadded::decode(word, buffer).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "fbff02030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
    const ONE_BASE64: &str = "+/8CAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
    const TWO: &str = "0000000000000000000000000000000000000000000000000000000000000001";

    fn ids(text: &str) -> String {
        parse(text).unwrap_or_else(|fault| panic!("{text:?}: {fault:?}")).ids()
    }

    #[test]
    fn keys_are_read_as_people_and_their_tools_write_them() {
        let expected = ids(&format!("{ONE}\n{TWO}\n"));
        assert_eq!(expected.split(' ').count(), 2);
        let url_safe = ONE_BASE64.replace('+', "-").replace('/', "_").replace('=', "");
        for text in [
            format!("{ONE}\n{TWO}"),
            format!("{ONE}\r\n{TWO}\r\n"),
            format!("# the new one\n  {}  \n\n# the old one\n\t{TWO}\n\n", ONE.to_uppercase()),
            format!("{ONE_BASE64}\n{TWO}"),
            format!("\"{ONE_BASE64}\"  # it's new, [really]\n'{TWO}'#old"),
            format!("“{url_safe}”\n0x{TWO}"),
            format!("\"{ONE},{TWO}\""),
            format!("[\"{ONE_BASE64}\",\"{TWO}\"]"),
            format!("[\n  \"{ONE_BASE64}\",\n  \"{TWO}\"\n]\n"),
        ] {
            assert_eq!(ids(&text), expected, "{text:?}");
        }
        assert_eq!(ids(&format!("plaintext\n{TWO}")), format!("plaintext {}", expected.split(' ').nth(1).unwrap()));
    }

    #[test]
    fn bytes_are_the_same_keys_as_their_text() {
        let mut two = [0; 32];
        two[31] = 1;
        assert_eq!(ClusterKeys::from_bytes([&two]).unwrap().ids(), ids(TWO));
        assert!(ClusterKeys::from_bytes([]).is_err() && ClusterKeys::from_bytes([&[0; 32]]).is_err());
        assert!(ClusterKeys::from_bytes([&two, &two]).unwrap_err().to_string().contains("2 repeats"));
    }

    #[test]
    fn a_bad_line_is_named() {
        let nine: String = (1..=9).map(|n| format!("{n:064x}\n")).collect();
        let twice_encoded = Base64Unpadded::encode(format!("{ONE}\n").as_bytes(), &mut [0; 88]).unwrap().to_owned();
        for (text, line, fault) in [
            (format!("{ONE}\nsecret"), 2, "neither a key"),
            (format!("{ONE} {TWO}"), 1, "neither a key"),
            (ONE_BASE64[4..].to_string(), 1, "neither a key"),
            (ONE[1..].to_string(), 1, "does not have the 64"),
            // 43 hexadecimal digits are also valid base64 for 32 bytes.
            (ONE[..43].to_string(), 1, "does not have the 64"),
            ("AAECAwQFBgcICQoLDA0ODw==".to_string(), 1, "16 or 24 bytes"),
            (twice_encoded, 1, "base64 -d"),
            (format!("{ONE}\n\n{ONE_BASE64}"), 3, "repeats"),
            ("7".repeat(64), 1, "not a random key"),
            (nine, 9, "too many"),
        ] {
            let found = parse(&text).unwrap_err();
            assert!(matches!(found, Fault::At(at, what) if at == line && what.contains(fault)), "{text}: {found:?}");
        }
        for text in ["", "[]", "# nothing\nplaintext\n"] {
            assert!(matches!(parse(text), Err(Fault::NoKey)), "{text}");
        }
    }
}
