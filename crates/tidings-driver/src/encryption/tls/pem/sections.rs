//! Tells the sections of a PEM file from its comments. The crate `pem` would take a BEGIN in the middle of a line for
//! a section, and the reader in rustls would silently skip one that is indented.

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
const BYTE_ORDER_MARK: char = '\u{feff}';

pub(super) const UNFINISHED: &str = "has a BEGIN line without a matching END line; copy the whole file again";

/// Returns each section, from its BEGIN to the end of its END. A BEGIN that follows other text is part of a comment.
///
/// # Errors
///
/// Returns a description of the fault, and its remedy.
pub(super) fn find(text: &str) -> Result<Vec<&str>, &'static str> {
    let mut sections = Vec::new();
    let (mut has_regular, mut has_skipped) = (false, false);
    let mut previous_end = 0;
    for (start, _) in text.match_indices(BEGIN) {
        let gap = text.get(previous_end..start).ok_or(UNFINISHED)?;
        let before_indent = gap.trim_end_matches(|c: char| c == BYTE_ORDER_MARK || c.is_whitespace() && !is_break(c));
        if !before_indent.is_empty() && !before_indent.ends_with(is_break) {
            continue;
        }

        let section = up_to_end(&text[start..]).ok_or(UNFINISHED)?;
        if section.contains("\\n") {
            return Err("has \\n in place of line breaks; write real ones");
        }
        // OpenSSL refuses a whole file in which a BEGIN directly follows an END.
        if !gap.is_empty() || sections.is_empty() {
            let is_regular = is_line_start(gap, sections.is_empty()) && has_own_first_line(section);
            has_regular |= is_regular;
            has_skipped |= !is_regular;
        }
        sections.push(section);
        previous_end = start + section.len();
    }

    if has_regular && has_skipped {
        return Err("has a BEGIN that is indented or not on a line of its own, which OpenSSL would skip; mend that \
                    line, or put # before it to leave the section out");
    }
    if sections.is_empty() && text.contains('\0') {
        return Err("is not PEM in UTF-8; save it as UTF-8, or convert it from DER or PKCS #12 with openssl");
    }
    Ok(sections)
}

fn is_break(c: char) -> bool {
    matches!(c, '\n' | '\r')
}

fn up_to_end(text: &str) -> Option<&str> {
    let mut end = BEGIN.len();
    for mark in [DASHES, END, DASHES] {
        end += text[end..].find(mark)? + mark.len();
    }
    Some(&text[..end])
}

/// Returns whether OpenSSL sees a line start after `gap`. It allows a byte order mark where `cat` leaves one.
fn is_line_start(gap: &str, is_first: bool) -> bool {
    match gap.strip_suffix(BYTE_ORDER_MARK) {
        Some(before) => !is_first && matches!(before, "\n" | "\r\n"),
        None => gap.is_empty() || gap.ends_with('\n'),
    }
}

fn has_own_first_line(section: &str) -> bool {
    let label = section[BEGIN.len()..].split_once('\n').and_then(|(line, _)| line.trim_end().strip_suffix(DASHES));
    label.is_some_and(|label| !label.contains(DASHES))
}
