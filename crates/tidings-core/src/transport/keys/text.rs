//! Parses keys in hexadecimal or base64.

use base64ct::{Base64Unpadded, Base64UrlUnpadded, Encoding};
use zeroize::Zeroizing;

use super::{Entry, Keys, KeysError, PLAINTEXT_ID};
use crate::basics::pasted::{is_blank, plain};

/// Parses keys that are separated by line breaks or commas. Brackets are skipped, so that a JSON list is accepted too.
pub(super) fn parse(text: &str) -> Result<Keys, KeysError> {
    let words = (1..).zip(text.lines()).flat_map(|(number, line)| {
        let line = line.split_once('#').map_or(line, |(before, _)| before);
        let words = plain(line).split([',', '[', ']']).filter(|word| !word.chars().all(is_blank));
        words.map(move |word| (number, entry(plain(word))))
    });
    Keys::collect(words)
}

/// Parses the word `plaintext`, or a key.
fn entry(word: &str) -> Result<Entry, &'static str> {
    if word == PLAINTEXT_ID {
        return Ok(Entry::Plaintext);
    }

    // The buffer fits 64 hexadecimal digits and a line end, to detect a hexadecimal key that was also encoded in
    // base64.
    let mut buffer = Zeroizing::new([0; 66]);
    let digits = word.strip_prefix("0x").unwrap_or(word);
    let bytes = if is_hexadecimal(digits.as_bytes()) {
        let decoded = base16ct::mixed::decode(digits, &mut *buffer).ok();
        decoded.filter(|bytes| bytes.len() == 32).ok_or("does not have the 64 hexadecimal digits of a key")?
    } else {
        base64(word, &mut *buffer).ok_or(NO_KEY)?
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

/// Decodes standard or URL-safe base64, with or without padding.
fn base64<'a>(word: &str, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let word = word.trim_end_matches('=');
    if word.contains(['-', '_']) {
        Base64UrlUnpadded::decode(word, buffer).ok()
    } else {
        Base64Unpadded::decode(word, buffer).ok()
    }
}
