//! Text as people write it, and as editors and Windows save it. The other crates of tidings share these functions.

use std::fs;
use std::io::{Error, ErrorKind, Result};
use std::path::Path;

/// Quotes in pairs; word processors and chats write the last two.
pub const QUOTES: [[char; 2]; 4] = [['"', '"'], ['\'', '\''], ['“', '”'], ['‘', '’']];

/// Spaces and line ends, and what cannot be seen at all: a zero-width space, a byte order mark.
pub fn is_blank(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{200b}' | '\u{feff}')
}

/// The text without the blanks around it, and without the quotes around all of it: files of variables for containers and
/// lists of arguments keep them.
pub fn plain(text: &str) -> &str {
    let text = text.trim_matches(is_blank);
    let within = |[open, close]: [char; 2]| text.strip_prefix(open)?.strip_suffix(close);
    match QUOTES.into_iter().find_map(|quotes| within(quotes).filter(|inner| !inner.contains(quotes))) {
        Some(inner) => inner.trim_matches(is_blank),
        None => text,
    }
}

/// Reads a text file. The content is that of the file, without a byte order mark. UTF-16, which begins with one, is
/// converted to UTF-8.
///
/// # Errors
///
/// The file cannot be read, or is no UTF-16 although it begins like it.
pub fn read_text(path: impl AsRef<Path>) -> Result<Vec<u8>> {
    let bytes = fs::read(path)?;
    match &*bytes {
        [0xEF, 0xBB, 0xBF, text @ ..] => Ok(text.to_vec()),
        [0xFF, 0xFE, text @ ..] => from_utf16(text, u16::from_le_bytes),
        [0xFE, 0xFF, text @ ..] => from_utf16(text, u16::from_be_bytes),
        _ => Ok(bytes),
    }
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Vec<u8>> {
    let units: Vec<u16> = bytes.chunks(2).map(|pair| unit([pair[0], *pair.get(1).unwrap_or(&0)])).collect();
    match String::from_utf16(&units) {
        Ok(text) if bytes.len().is_multiple_of(2) => Ok(text.into_bytes()),
        _ => Err(Error::new(ErrorKind::InvalidData, "it begins as UTF-16 and is not; save it as UTF-8")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blanks_and_quotes_around_a_text_are_left_out() {
        for text in ["web-1", " web-1\r\n", "\"web-1\"", "'web-1'", " \" web-1 \" ", "“web-1”", "\u{feff}web-1\u{a0}"]
        {
            assert_eq!(plain(text), "web-1", "{text:?}");
        }
        for text in ["a b", "\"a\" and \"b\"", "it's", "\"", "'a\"", "{\"a\": 1}", ""] {
            assert_eq!(plain(text), text, "these are part of it");
        }
    }

    #[test]
    fn a_text_is_the_same_however_it_was_saved() {
        let path = std::env::temp_dir().join(format!("tidings-text-{}", std::process::id()));
        let read = |bytes: &[u8]| {
            fs::write(&path, bytes).unwrap();
            read_text(&path)
        };
        let text = "naïve\r\n𝄞";
        let utf16 = |unit: fn(u16) -> [u8; 2]| {
            "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(unit).collect::<Vec<_>>()
        };
        for saved in
            [text.into(), format!("\u{feff}{text}").into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
        {
            assert_eq!(read(&saved).unwrap(), text.as_bytes(), "{saved:?}");
        }
        // Nothing is said of other encodings: a comment in a certificate's file may have any.
        assert_eq!(read(b"na\xefve").unwrap(), b"na\xefve");
        for broken in [&b"\xff\xfea"[..], b"\xff\xfe\x00\xd8"] {
            assert!(read(broken).unwrap_err().to_string().contains("save it as UTF-8"), "{broken:?}");
        }
        fs::remove_file(path).unwrap();
    }
}
