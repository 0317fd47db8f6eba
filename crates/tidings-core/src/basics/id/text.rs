//! The characters allowed in names.

/// Returns the first character of `text` that is not allowed in a name, host, `tls_name` or cluster id. A line break
/// could forge a log line, and a bidirectional or invisible character could make one name look like another.
pub(crate) fn refused_char(text: &str) -> Option<char> {
    if is_plain(text.as_bytes()) { None } else { text.chars().find(|character| is_refused(*character)) }
}

/// Returns whether the bytes are all printable ASCII, as in nearly all names.
pub(crate) fn is_plain(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| (b' '..=b'~').contains(byte))
}

pub(crate) fn is_refused(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            // Invisible: the soft hyphen, the Arabic letter mark, Hangul fillers, the Mongolian vowel separator.
            '\u{ad}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{180e}' | '\u{3164}' | '\u{ffa0}'
            // Zero-width characters and direction marks.
            | '\u{200b}'..='\u{200f}'
            // Line and paragraph separators, and bidirectional embeddings and overrides.
            | '\u{2028}'..='\u{202e}'
            // Invisible operators, isolates, and deprecated format characters.
            | '\u{2060}'..='\u{206f}'
            // The byte order mark, and interlinear annotation marks.
            | '\u{feff}' | '\u{fff9}'..='\u{fffb}'
            // Tags.
            | '\u{e0000}'..='\u{e007f}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_breaks_bidi_and_invisible_characters_are_refused() {
        for refused in ["\n", "\r", "\0", "\t", "\u{7f}", "\u{85}", "\u{1b}[2J", "\u{202e}", "\u{2066}", "\u{200b}"] {
            assert!(refused_char(&["node", refused, "1"].concat()).is_some(), "{refused:?}");
        }
        for refused in ["\u{200d}", "\u{2028}", "\u{2029}", "\u{2060}", "\u{feff}", "\u{61c}", "\u{200e}", "\u{e0041}"]
        {
            assert!(refused_char(refused).is_some(), "{refused:?}");
        }
        for allowed in
            ["node-1.example", "K\u{f6}ln 1/2", "\u{5d0}\u{5d1}", "\u{4e2d}\u{6587}", "fe80::1%eth0", "a\u{308}", ""]
        {
            assert_eq!(refused_char(allowed), None, "{allowed:?}");
        }
    }
}
