//! Parses user input from flags, variables and files.
//!
//! Surrounding blanks, a pair of quotes and a byte order mark are stripped. Ambiguous input is rejected with an error
//! that names both readings.

use std::time::Duration;

use tidings_core::Address;
use tidings_core::internal::durations::parse_duration;

use crate::builder::mistakes::unfilled;
use crate::text::{holds_secret, is_blank, plain};

/// Splits a list at commas and blanks. An empty list yields the text itself, so that the caller rejects it.
pub(super) fn list(text: &str) -> Vec<&str> {
    let text = plain(text);
    let parts: Vec<_> = text.split(|c| c == ',' || is_blank(c)).map(plain).filter(|part| !part.is_empty()).collect();
    if parts.is_empty() { vec![text] } else { parts }
}

/// Validates a seed but keeps it as text, because its default port, the node's own, may not be known yet.
pub(super) fn seed(text: &str) -> Result<String, String> {
    let text = plain(text);
    match Address::parse_seed(text, Some(1)) {
        Ok(_) => Ok(text.to_string()),
        Err(error) => Err(format!("{}; or write a host alone, or dnssrv+NAME", unquoted(text, &error))),
    }
}

/// Parses `KEY=VALUE`. The value is kept verbatim, unless a blank precedes the `=`, in which case it is trimmed.
///
/// # Errors
///
/// Returns advice if there is no key.
pub fn key_value(text: &str) -> Result<(String, String), String> {
    const WANTED: &str = "write KEY=VALUE, such as role=web";
    // Strip quotes around the whole argument, which remain if no shell processed it.
    let text = if text.starts_with(['"', '\'']) { plain(text) } else { text };
    let (key, value) = text.split_once('=').ok_or(WANTED)?;
    let value = if key.ends_with(is_blank) { value.trim_matches(is_blank) } else { value };
    match plain(key) {
        "" => Err(format!("a key must not be empty; {WANTED}")),
        key => Ok((key.to_string(), value.to_string())),
    }
}

/// Parses a duration with units, such as `1m 30s`. Rejects the ambiguous unit `M`.
///
/// # Errors
///
/// Returns what is wrong with the text.
pub fn duration(text: &str) -> Result<Duration, String> {
    parse_duration(plain(text))
}

/// Returns whether an error must not quote `text`: it has a key, a URL's password or query, an HTTP credential, or a
/// table, which may hold headers.
#[must_use]
pub fn may_hold_secret(text: &str) -> bool {
    let follows = |first, second| text.split_once(first).is_some_and(|(_, rest)| rest.contains(second));
    let has_scheme = ["bearer ", "basic "].iter().any(|scheme| text.to_lowercase().contains(scheme));
    holds_secret(text) || has_scheme || follows(':', '@') || follows('?', '=') || follows('{', '=')
}

/// Words the `error` of parsing `text`, which has the form `"TEXT" is not ...`. Leaves out the text if that may hold a
/// secret.
pub fn unquoted(text: &str, error: &impl ToString) -> String {
    let error = error.to_string();
    let error = match error.rsplit_once("\" is ") {
        Some((text, rest)) if may_hold_secret(text) => format!("it is {rest}"),
        _ => error,
    };
    match unfilled(text) {
        Some(cause) => format!("{cause}; {error}"),
        None => error,
    }
}

/// Prepares a formatted value for a message. Truncates long values and hides those that look like secrets.
#[must_use]
pub fn shown(whole: String) -> String {
    if may_hold_secret(&whole) {
        return "not shown, because it may hold a secret".to_owned();
    }
    match whole.char_indices().nth(60) {
        Some((cut, _)) => format!("{}…", &whole[..cut]),
        None => whole,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_splits_on_commas_or_whitespace() {
        for text in ["a:1,b:2", "a:1, b:2,", "a:1 b:2\n", "\"a:1,b:2\"", "\"a:1\", \"b:2\""] {
            assert_eq!(list(text), ["a:1", "b:2"], "{text:?}");
        }
        assert_eq!(list(" "), [""], "an empty list yields one empty item");
    }

    #[test]
    fn pair_splits_at_the_first_equals_sign() {
        let pair = |text: &str| key_value(text).map(|(key, value)| format!("{key}|{value}"));
        for (text, expected) in [
            ("role=web", "role|web"),
            ("role = web", "role|web"),
            (" role=web", "role|web"),
            ("\"role=web\"", "role|web"),
            ("k==a=b", "k|=a=b"),
            ("k=", "k|"),
            // Quotes and blanks in a value are kept.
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
    fn duration_parser_refuses_ambiguous_units() {
        for text in ["5m", " 5m ", "\"5m\"", "4m 60s", "5min"] {
            assert_eq!(duration(text), Ok(Duration::from_mins(5)), "{text:?}");
        }
        assert!(duration("5months").is_ok());
        for (text, cause) in
            [("5M", "write m for minutes"), ("1h 5M", "months"), ("5", "time unit needed"), ("", "empty")]
        {
            assert!(duration(text).unwrap_err().contains(cause), "{text:?}: {:?}", duration(text));
        }
    }
}
