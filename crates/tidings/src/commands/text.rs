//! Makes text from other nodes safe to print on a terminal, or to pass to a script.

use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use textwrap::{Options, WordSplitter};
use tidings_services::internal::format_duration;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Marks the end of truncated text.
const CUT: char = '…';

/// Escapes control characters, invisible characters and backslashes as Rust does. Empty text becomes `""`.
pub(crate) fn visible(text: &str) -> String {
    if text.is_empty() {
        return "\"\"".to_string();
    }
    let mut shown = String::with_capacity(text.len());
    for (at, c) in text.chars().enumerate() {
        let escaped = c.escape_debug();
        match c {
            '\'' => shown.push(c),
            // Only a leading quote is escaped, so that `""` always means empty text.
            '"' if at > 0 => shown.push(c),
            _ if escaped.len() > 1 => shown.extend(escaped),
            _ if c.width() == Some(0) => shown.extend(c.escape_unicode()),
            _ => shown.push(c),
        }
    }
    shown
}

/// Escapes what would control a terminal or hide text in it. Unlike [`visible`], it keeps backslashes and quotes, so it
/// changes neither a command nor text that is already escaped.
pub(super) fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            ' '..='~' => shown.push(c),
            _ => shown.extend(c.escape_debug()),
        }
    }
    shown
}

/// Encodes `text` as one field for a script. No shell splits the result, whether at tabs or at all blanks. Empty text
/// becomes `-`, because shells merge adjacent tabs.
pub(crate) fn word(text: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b':')
        .remove(b'/')
        .remove(b',')
        .remove(b'=')
        .remove(b'+')
        .remove(b'@')
        .remove(b'[')
        .remove(b']');
    match text {
        "" => "-".to_string(),
        "-" => "%2D".to_string(),
        _ => utf8_percent_encode(text, ENCODED).to_string(),
    }
}

/// Returns the display width of `text` in terminal columns.
pub(crate) fn width(text: &str) -> usize {
    text.width()
}

/// Truncates `text` to a width of `columns`, ending in an ellipsis if it was too long.
pub(crate) fn cut(text: &str, columns: usize) -> String {
    if width(text) <= columns {
        return text.to_string();
    }
    let mut kept = String::new();
    let mut room = columns.saturating_sub(width(CUT.encode_utf8(&mut [0; 4])));
    for c in text.chars() {
        let Some(left) = room.checked_sub(c.width().unwrap_or(0)) else { break };
        room = left;
        kept.push(c);
    }
    if columns > 0 {
        kept.push(CUT);
    }
    kept
}

/// Truncates an address like [`cut`], but keeps the port.
pub(crate) fn cut_address(text: &str, columns: usize) -> String {
    let port = text.rfind(':').unwrap_or(text.len());
    let (host, port) = text.split_at(port);
    match columns.checked_sub(width(port)) {
        Some(room @ 2..) => cut(host, room) + port,
        _ => cut(text, columns),
    }
}

/// Wraps `text` at spaces to a width of `columns`. A longer word gets a line of its own.
pub(crate) fn wrapped(text: &str, columns: usize) -> Vec<String> {
    hanging("", text, columns)
}

/// Wraps `text` after an ASCII `label`, and indents the further lines to match.
pub(super) fn hanging(label: &str, text: &str, columns: usize) -> Vec<String> {
    let indent = " ".repeat(label.len());
    // A name, an address or a flag that is split cannot be copied.
    let options = Options::new(columns).break_words(false).word_splitter(WordSplitter::NoHyphenation);
    textwrap::wrap(text, options.initial_indent(label).subsequent_indent(&indent)).into_iter().map(Into::into).collect()
}

/// Formats a duration as the suffix ` (for 5s)`, or returns an empty string if it is unknown.
pub(super) fn lasting(seconds: Option<f64>) -> String {
    seconds.map(|seconds| format!(" (for {})", time(seconds))).unwrap_or_default()
}

/// Formats a duration in whole seconds, keeping only its two largest units.
pub(super) fn time(seconds: f64) -> String {
    let seconds = Duration::try_from_secs_f64(seconds.trunc()).unwrap_or_default();
    let text = format_duration(seconds);
    text.split(' ').take(2).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printable_text_is_not_escaped() {
        for text in ["web", "a b", "grün", "名前", "a=\"b\"", "it's", "{\"a\": 1}"] {
            assert_eq!(visible(text), text);
        }
    }

    #[test]
    fn control_and_invisible_characters_are_escaped() {
        let cases = [
            ("", "\"\""),
            ("\"\"", "\\\"\""),
            ("two\nlines\r\t", "two\\nlines\\r\\t"),
            ("\u{1b}[2J", "\\u{1b}[2J"),
            ("\u{9b}2J", "\\u{9b}2J"),
            ("a\\nb", "a\\\\nb"),
            ("abc\u{202e}fed", "abc\\u{202e}fed"),
            ("zero\u{200b}width", "zero\\u{200b}width"),
            ("line\u{2028}end", "line\\u{2028}end"),
            ("\u{7f}\0", "\\u{7f}\\0"),
        ];
        for (text, shown) in cases {
            assert_eq!(visible(text), shown);
        }
    }

    #[test]
    fn escaping_keeps_distinct_texts_distinct() {
        let texts = ["\n", "\\n", "\\\\n", "", "\"\"", "\\\"\"", "\u{1b}", "\\u{1b}"];
        let shown: std::collections::BTreeSet<String> = texts.iter().map(|text| visible(text)).collect();
        assert_eq!(shown.len(), texts.len(), "{shown:?}");
    }

    #[test]
    fn truncated_text_is_marked_and_fits_the_width() {
        assert_eq!((cut("abcdef", 6), cut("abcdef", 5)), ("abcdef".into(), "abcd…".into()));
        // Each of these characters is two columns wide.
        assert_eq!(cut("名前名前", 6), "名前…");
        assert_eq!((cut("ab", 1), cut("ab", 0)), ("…".into(), String::new()));
        assert_eq!(cut_address("host.example:7000", 12), "host.e…:7000");
        assert_eq!((cut_address("host", 3), cut_address("h:70000", 5)), ("ho…".into(), "h:70…".into()));
    }

    #[test]
    fn long_texts_are_broken_between_words() {
        assert_eq!(wrapped("one two three four", 9), ["one two", "three", "four"]);
        assert_eq!(wrapped("a-very-long-word x", 5), ["a-very-long-word", "x"]);
        assert_eq!(wrapped("", 5), [""]);
        assert_eq!(hanging("! ", "名前 名前 x", 9), ["! 名前", "  名前 x"]);
    }
}
