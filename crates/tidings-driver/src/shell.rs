//! Spells the commands that errors, logs and pages advise, so that they work as printed.
//!
//! Any member chooses its own name and keys, so each word is quoted for the shell. Give a command a line of its own, so
//! that nothing else gets copied with it.

use std::fmt::Write as _;

/// Returns a command line: the literal `start`, each option as `--NAME=VALUE`, and the arguments.
///
/// Returns `None` if a word contains NUL. No shell can pass that, and some cut the word there, which would name
/// something else.
#[must_use]
pub fn command_line(start: &str, options: &[(&str, &str)], arguments: &[&str]) -> Option<String> {
    if options.iter().map(|(_, value)| value).chain(arguments).any(|word| word.contains('\0')) {
        return None;
    }

    let mut words = vec![start.to_owned()];
    words.extend(options.iter().map(|(name, value)| format!("--{name}={}", shell_word(value))));
    if arguments.iter().any(|argument| argument.starts_with('-')) {
        words.push("--".to_owned());
    }
    words.extend(arguments.iter().copied().map(shell_word));
    Some(words.join(" "))
}

/// Spells a text as one word of a POSIX shell, in characters that a terminal or a page shows as they are.
#[must_use]
pub fn shell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@+,".contains(c);
    let is_shown = |c: char| matches!(c, ' '..='~') || (c.is_alphanumeric() && c.escape_debug().len() == 1);

    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }

    let mut word = String::new();
    if text.chars().all(is_shown) {
        for c in text.chars() {
            match c {
                '\'' => word.push_str(r#"'"'"'"#),
                // Some shells read a backslash even within single quotes.
                '\\' => word.push_str(r#"'"\\"'"#),
                // A page collapses several spaces.
                ' ' if word.ends_with(' ') => word.push_str(r#"'" "'"#),
                _ => word.push(c),
            }
        }
        return format!("'{word}'");
    }

    // No quote remains inside, so a shell that lacks this syntax still sees only text.
    for byte in text.bytes() {
        if is_plain(byte.into()) {
            word.push(byte.into());
        } else {
            let _ = write!(word, "\\{byte:03o}");
        }
    }
    format!("$'{word}'")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_word_is_taken_for_a_flag() {
        assert_eq!(command_line("x y", &[("s", "-a b")], &["c", "-d"]).unwrap(), "x y --s='-a b' -- c -d");
        assert_eq!(command_line("x", &[], &["web-1.example"]).unwrap(), "x web-1.example");
    }

    #[test]
    fn word_with_nul_gives_no_command() {
        assert_eq!(command_line("x", &[], &["a\0"]), None);
        assert_eq!(command_line("x", &[("s", "a\0")], &[]), None);
    }

    #[cfg(unix)]
    #[test]
    fn shell_reads_each_word_as_it_was_given() {
        let shown = ["", "it's", "\"", "a b", " a    b ", r"\", r"a\'\\n", "$HOME `id` $(id)", "~", "*", "#!", "grün;"];
        let invisible = ["a\nb\n", "\u{1b}[2J'", "\u{202e}\\", "\t7", "🙂"];

        // Only the syntax for invisible characters is too new for some `sh`.
        for (shell, words) in [("sh", shown.to_vec()), ("bash", [&shown[..], &invisible].concat())] {
            let line = command_line(r"printf '%s\0'", &[], &words).unwrap();
            assert!(!line.contains(char::is_control) && !line.contains("  "), "{line}");

            let printed = std::process::Command::new(shell).args(["-c", &line]).output().unwrap().stdout;
            assert_eq!(Vec::from_iter(str::from_utf8(&printed).unwrap().split_terminator('\0')), words, "{line}");
        }
    }
}
