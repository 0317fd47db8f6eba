//! Text from outside: flags, variables, files and request bodies, as people and templates write it.
//!
//! What nobody can mean is left out: blanks and a pair of quotes around a value, and a byte order mark. What can be meant in
//! two ways is refused, with both.

use std::io::{self, Error, ErrorKind};
use std::path::Path;
use std::time::Duration;

use tidings_tokio::Address;
pub(crate) use tidings_tokio::text::plain;
use tidings_tokio::text::{QUOTES, is_blank};

/// The parts of a list, which commas or blanks separate. There is always one: without any, the text itself.
pub(crate) fn list(text: &str) -> Vec<&str> {
    let text = plain(text);
    let parts: Vec<_> = text.split(|c| c == ',' || is_blank(c)).map(plain).filter(|part| !part.is_empty()).collect();
    if parts.is_empty() { vec![text] } else { parts }
}

/// A seed, as text: one without a port gets that of the node, which may not be known yet.
pub(crate) fn seed(text: &str) -> Result<String, String> {
    let text = plain(text);
    match Address::parse_seed(text, Some(1)) {
        Ok(_) => Ok(text.to_string()),
        Err(error) => Err(format!("{error}; or write a host alone, or dnssrv+NAME")),
    }
}

/// A key and its value, `KEY=VALUE`. Blanks around the `=` are for the reader; a value otherwise stays as it is.
pub(crate) fn key_value(text: &str) -> Result<(String, String), String> {
    const WANTED: &str = "write KEY=VALUE, such as role=web";
    // The quotes of an argument that no shell has read.
    let text = if text.starts_with(['"', '\'']) { plain(text) } else { text };
    let (key, value) = text.split_once('=').ok_or(WANTED)?;
    let value = if key.ends_with(is_blank) { value.trim_matches(is_blank) } else { value };
    match plain(key) {
        "" => Err(format!("a key must not be empty; {WANTED}")),
        key => Ok((key.to_string(), value.to_string())),
    }
}

/// A time with its unit, such as `1m 30s`.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let text = plain(text);
    match humantime::parse_duration(text) {
        Ok(_) if text.contains('M') => Err("M means months; write m for minutes, or months".to_string()),
        parsed => parsed.map_err(|error| error.to_string()),
    }
}

/// A character that looks like a blank or a quote and is neither to a program: web pages and word processors write them.
pub(crate) fn look_alike(line: &str) -> Option<char> {
    line.chars().find(|c| !c.is_ascii() && (is_blank(*c) || QUOTES.as_flattened().contains(c)))
}

/// Reads a text file that has to be UTF-8, or say by its first bytes that it is UTF-16.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    let wrong = |what: &str| Error::new(ErrorKind::InvalidData, format!("{what}; save the file as UTF-8"));
    match String::from_utf8(tidings_tokio::read_text(path)?) {
        // No text has any, but for UTF-16 without its mark.
        Ok(text) if text.contains('\0') => Err(wrong("it contains NUL characters")),
        Ok(text) => Ok(text),
        Err(error) => {
            let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = valid.iter().filter(|byte| **byte == b'\n').count() + 1;
            Err(wrong(&format!("line {line} is not UTF-8")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_has_commas_or_blanks() {
        for text in ["a:1,b:2", "a:1, b:2,", "a:1 b:2\n", "\"a:1,b:2\"", "\"a:1\", \"b:2\""] {
            assert_eq!(list(text), ["a:1", "b:2"], "{text:?}");
        }
        assert_eq!(list(" "), [""], "so that it is refused");
    }

    #[test]
    fn a_pair_is_a_key_and_whatever_follows() {
        let pair = |text: &str| key_value(text).map(|(key, value)| format!("{key}|{value}"));
        for (text, expected) in [
            ("role=web", "role|web"),
            ("role = web", "role|web"),
            (" role=web", "role|web"),
            ("\"role=web\"", "role|web"),
            ("k==a=b", "k|=a=b"),
            ("k=", "k|"),
            // What is written as a value is one.
            ("k={\"a\": \"b\"}", "k|{\"a\": \"b\"}"),
            ("prompt=> ", "prompt|> "),
        ] {
            assert_eq!(pair(text).as_deref(), Ok(expected), "{text:?}");
        }
        for text in ["role", "=web", " = web", "\"\"=web"] {
            assert!(pair(text).unwrap_err().contains("write KEY=VALUE"), "{text:?}");
        }
    }

    #[test]
    fn a_time_means_one_thing() {
        for text in ["5m", " 5m ", "\"5m\"", "4m 60s", "5min"] {
            assert_eq!(duration(text), Ok(Duration::from_secs(300)), "{text:?}");
        }
        assert!(duration("5months").is_ok());
        for (text, cause) in
            [("5M", "write m for minutes"), ("1h 5M", "months"), ("5", "time unit needed"), ("", "empty")]
        {
            assert!(duration(text).unwrap_err().contains(cause), "{text:?}: {:?}", duration(text));
        }
    }
}
