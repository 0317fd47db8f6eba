//! Cleans up text that users type or paste. The other crates of tidings share these functions.

/// Pairs of opening and closing quotes. Word processors and chat programs produce the last two.
pub const QUOTES: [[char; 2]; 4] = [['"', '"'], ['\'', '\''], ['“', '”'], ['‘', '’']];

/// Returns whether `c` is whitespace, a zero-width space or a byte order mark.
pub fn is_blank(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{200b}' | '\u{feff}')
}

/// Strips surrounding blanks, and one pair of quotes that encloses the whole text. Container env files and argument
/// lists pass such quotes through.
pub fn plain(text: &str) -> &str {
    let text = text.trim_matches(is_blank);
    let within = |[open, close]: [char; 2]| text.strip_prefix(open)?.strip_suffix(close);
    match QUOTES.into_iter().find_map(|quotes| within(quotes).filter(|inner| !inner.contains(quotes))) {
        Some(inner) => inner.trim_matches(is_blank),
        None => text,
    }
}
