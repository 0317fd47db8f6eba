//! Helpers for text that users type or paste. The other crates of tidings share these functions.

use std::path::Path;

pub use tidings_core::internal::pasted::{QUOTES, is_blank, plain};

/// The end of the refusal of a step in a change of keys or CAs.
#[cfg(any(feature = "key", feature = "tls-no-provider"))]
pub(crate) const WAIT_OR_FORCE: &str = "If these members have just taken the previous step, wait a few seconds and try \
                                        again. If they are outdated too, or to evict them, force the change";

/// Lists the first few names, and counts the others.
pub(crate) fn some_names(names: &[String]) -> String {
    const MAX_LISTED: usize = 8;
    let shown = names.iter().take(MAX_LISTED).map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(MAX_LISTED) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// Returns whether `text` appears to contain a key, even a damaged one: 32 or more hexadecimal digits, 16 or more bytes
/// in base64, or a private key in PEM.
pub fn holds_secret(text: &str) -> bool {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"+/=-_".contains(c));
    text.contains("PRIVATE KEY-----") || words.flat_map(|word| word.split_inclusive('=')).any(is_secret)
}

/// Returns whether `word` looks like a key in base64 or in hexadecimal digits.
fn is_secret(word: &str) -> bool {
    let is_mixed =
        word.bytes().any(|byte| byte.is_ascii_uppercase()) && word.bytes().any(|byte| byte.is_ascii_lowercase());
    let digits = word.strip_prefix("0x").unwrap_or(word);
    match word.strip_suffix('=') {
        Some(encoded) => encoded.len() >= 22 && is_mixed,
        None if word.len() == 43 && is_mixed => true,
        None => digits.len() >= 32 && digits.bytes().all(|byte| byte.is_ascii_hexdigit()),
    }
}

/// Returns whether `path` does not exist and looks like a secret that was given in place of a file name.
pub fn is_secret_path(path: &Path) -> bool {
    let parts = [Some(path.as_os_str()), path.file_name()];
    parts.into_iter().flatten().any(|part| holds_secret(&part.to_string_lossy())) && !path.exists()
}

/// Formats a path for an error or a log line. Adds the working directory to a relative path, and hides a path that
/// looks like a secret.
pub fn shown_path(path: &Path) -> String {
    if is_secret_path(path) {
        return "(not shown: the value looks like a secret, not like a path)".to_owned();
    }
    let shown = path.display();
    if path.is_absolute() {
        return shown.to_string();
    }
    match std::env::current_dir() {
        Ok(directory) => {
            let home = if path.starts_with("~") { "; only a shell expands ~" } else { "" };
            format!("{shown} (relative to the working directory {}{home})", directory.display())
        }
        Err(error) => format!("{shown} (relative to the working directory, which is unknown: {error})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surrounding_whitespace_and_quotes_are_trimmed() {
        for text in ["web-1", " web-1\r\n", "\"web-1\"", "'web-1'", " \" web-1 \" ", "“web-1”", "\u{feff}web-1\u{a0}"]
        {
            assert_eq!(plain(text), "web-1", "{text:?}");
        }
        for text in ["a b", "\"a\" and \"b\"", "it's", "\"", "'a\"", "{\"a\": 1}", ""] {
            assert_eq!(plain(text), text, "inner quotes and blanks are kept");
        }
    }

    #[test]
    fn secret_given_as_a_path_is_redacted() {
        let hex = "1f0e1d0c1b0a190817061504130211000f0e0d0c0b0a09080706050403020100";
        let base64 = "/+8CAwQFBgcICQoLDA0ODxAREhMUFRY/GBkaGxwdHh8=";
        for secret in [
            hex,
            &hex[9..],
            base64,
            &base64[..43],
            "AAECAwQFBgcICQoLDA0ODw==",
            &format!("0x{hex}"),
            &format!("/etc/tidings/{hex}"),
            &format!("key={hex}"),
            &format!("plaintext\n\"{base64}\" # new"),
            "-----BEGIN EC PRIVATE KEY-----\nAAAA\n-----END EC PRIVATE KEY-----",
        ] {
            assert!(shown_path(Path::new(secret)).starts_with("(not shown"), "{secret}");
        }
        for path in ["key", "/etc/tidings/cluster.key", &format!("/var/lib/docker/volumes/{hex}/_data/key")] {
            assert!(shown_path(Path::new(path)).starts_with(path), "{path}");
        }
    }

    #[test]
    fn relative_path_is_shown_with_the_working_directory() {
        let here = std::env::current_dir().unwrap();
        assert_eq!(shown_path(&here), here.display().to_string());
        let expected = format!("keys/one (relative to the working directory {})", here.display());
        assert_eq!(shown_path(Path::new("keys/one")), expected);
        assert!(shown_path(Path::new("~/key")).ends_with("only a shell expands ~)"));
    }
}
