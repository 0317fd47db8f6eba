//! The key file: its text, and who may read it.

use std::fs::{self, Metadata};
use std::path::Path;

use super::error::KeyError;
use super::ring::{Entry, Key, Keys};
use crate::text::read_text;

/// Far more than [`MOST_KEYS`] with comments need.
const MOST_BYTES: u64 = 64 * 1024;
/// Each key is tried on each connection that a stranger opens.
const MOST_KEYS: usize = 8;
/// Stands in the file where connections without encryption are meant.
const PLAINTEXT: &str = "plaintext";

/// Reads the keys in the file at `path`, one to a line.
pub(super) fn read(path: &Path) -> Result<Keys, KeyError> {
    let unreadable = |source| KeyError::File { path: path.to_owned(), source };
    let metadata = fs::metadata(path).map_err(unreadable)?;
    if is_public(&metadata) {
        return Err(KeyError::Public { path: path.to_owned() });
    }
    if metadata.len() > MOST_BYTES {
        return Err(KeyError::TooMuch { path: path.to_owned() });
    }
    let text = read_text(path).map_err(unreadable)?;
    parse(&String::from_utf8_lossy(&text)).map_err(|(line, fault)| match line {
        Some(line) => KeyError::Line { path: path.to_owned(), line, fault },
        None => KeyError::NoKey { path: path.to_owned() },
    })
}

/// Whether users outside the file's group can read or change it.
#[cfg(unix)]
fn is_public(metadata: &Metadata) -> bool {
    use std::os::unix::fs::PermissionsExt;
    metadata.permissions().mode() & 0o006 != 0
}

#[cfg(not(unix))]
fn is_public(_: &Metadata) -> bool {
    false
}

/// After an error, the line, or `None` if the whole text holds no key. No error repeats what a line says.
fn parse(text: &str) -> Result<Keys, (Option<usize>, &'static str)> {
    let mut entries: Vec<Entry> = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let wrong = |fault| (Some(number + 1), fault);
        let entry = match line {
            PLAINTEXT => Entry::Plaintext,
            line => Entry::Key(Key::new(&bytes_of(line).map_err(wrong)?)),
        };
        if entries.iter().any(|other| other.id() == entry.id()) {
            return Err(wrong("repeats an earlier line"));
        }
        if entries.len() == MOST_KEYS {
            return Err(wrong("is one too many; a file holds at most 8 keys"));
        }
        entries.push(entry);
    }
    if entries.iter().all(|entry| matches!(entry, Entry::Plaintext)) {
        return Err((None, ""));
    }
    Ok(Keys::new(entries))
}

/// The 32 bytes that 64 hexadecimal digits stand for.
fn bytes_of(line: &str) -> Result<[u8; 32], &'static str> {
    if !line.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err("is neither a key of 64 hexadecimal digits nor the word plaintext");
    }
    if line.len() != 64 {
        return Err("has not the 64 hexadecimal digits of a key");
    }
    let mut bytes = [0; 32];
    for (byte, digits) in bytes.iter_mut().zip(line.as_bytes().chunks_exact(2)) {
        let value = digits.iter().fold(0, |value, digit| value * 16 + char::from(*digit).to_digit(16).unwrap_or(0));
        *byte = u8::try_from(value).unwrap_or(0);
    }
    if bytes.iter().all(|byte| *byte == bytes[0]) {
        return Err("is no random key; 'openssl rand -hex 32' makes one");
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
    const TWO: &str = "0000000000000000000000000000000000000000000000000000000000000001";

    fn ids(text: &str) -> String {
        parse(text).unwrap_or_else(|(line, fault)| panic!("{line:?} {fault}")).to_string()
    }

    #[test]
    fn keys_are_read_as_people_and_editors_save_them() {
        let expected = ids(&format!("{ONE}\n{TWO}\n"));
        assert_eq!(expected.split(' ').count(), 2);
        for text in [
            format!("{ONE}\n{TWO}"),
            format!("{ONE}\r\n{TWO}\r\n"),
            format!("# the new one\n  {}  \n\n# the old one\n\t{TWO}\n\n", ONE.to_uppercase()),
        ] {
            assert_eq!(ids(&text), expected, "{text:?}");
        }
        assert_eq!(ids(&format!("plaintext\n{TWO}")), format!("plaintext {}", expected.split(' ').nth(1).unwrap()));
    }

    #[test]
    fn a_bad_line_is_named_and_never_shown() {
        let error = |text: &str| parse(text).err().expect("an error");
        let nine: String = (1..=9).map(|n| format!("{n:064x}\n")).collect();
        for (text, line, fault) in [
            (format!("{ONE}\nsecret"), Some(2), "neither a key"),
            (ONE[1..].to_string(), Some(1), "has not the 64"),
            (format!("{ONE}\n\n{}", ONE.to_uppercase()), Some(3), "repeats"),
            ("7".repeat(64), Some(1), "no random key"),
            (nine, Some(9), "too many"),
            (String::new(), None, ""),
            ("# nothing\nplaintext\n".into(), None, ""),
        ] {
            let (at, what) = error(&text);
            assert_eq!(at, line, "{text}");
            assert!(what.contains(fault), "{text}: {what}");
        }
    }
}
