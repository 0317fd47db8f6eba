//! Helpers for text that users type or paste, and for files in the encodings that editors save. The other crates of
//! tidings share these functions.

use std::borrow::Cow;
use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result};
use std::path::Path;

pub use tidings_core::internal::pasted::{QUOTES, is_blank, plain};

/// Without this limit, the path of a disk image or of `/dev/zero` would fill the memory.
const MAX_FILE_BYTES: u64 = 16 << 20;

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

/// Reads a text file and strips its byte order mark. A file with a UTF-16 byte order mark is converted to UTF-8.
///
/// # Errors
///
/// Returns an error if the file cannot be read, exceeds 16 MiB, or has a UTF-16 byte order mark but is not UTF-16.
pub fn read_text(path: impl AsRef<Path>) -> Result<Vec<u8>> {
    let file = File::open(path)?;
    // A buffer that had to grow would leave copies of a secret in memory.
    let expected = file.metadata().map_or(0, |metadata| metadata.len().min(MAX_FILE_BYTES));
    let mut bytes = Vec::with_capacity(usize::try_from(expected).unwrap_or_default());
    file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;

    if bytes.len() as u64 > MAX_FILE_BYTES {
        let problem =
            format!("it exceeds the limit of {} MiB, so check that this is the right file", MAX_FILE_BYTES >> 20);
        return Err(Error::new(ErrorKind::FileTooLarge, problem));
    }
    Ok(decode(&bytes)?.into_owned())
}

/// Decodes a file's bytes as [`read_text`] does.
pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, [u8]>> {
    match bytes {
        [0xEF, 0xBB, 0xBF, text @ ..] => Ok(text.into()),
        [0xFF, 0xFE, text @ ..] => from_utf16(text, u16::from_le_bytes).map(Cow::from),
        [0xFE, 0xFF, text @ ..] => from_utf16(text, u16::from_be_bytes).map(Cow::from),
        _ => Ok(bytes.into()),
    }
}

/// Converts UTF-16 to UTF-8. Allocates once, so that no stray copy of a secret remains in memory.
fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Vec<u8>> {
    let chars = char::decode_utf16(bytes.as_chunks().0.iter().copied().map(unit));
    if !bytes.len().is_multiple_of(2) || chars.clone().any(|c| c.is_err()) {
        return Err(Error::new(
            ErrorKind::InvalidData,
            "the file has a UTF-16 byte order mark but is not valid UTF-16; save it as UTF-8",
        ));
    }
    let mut text = String::with_capacity(bytes.len() / 2 * 3);
    text.extend(chars.flatten());
    Ok(text.into_bytes())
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
    use std::fs;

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

    #[test]
    fn text_decodes_identically_across_file_encodings() {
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
        // Other encodings pass unchanged, because a comment in a certificate file may use any.
        assert_eq!(read(b"na\xefve").unwrap(), b"na\xefve");
        for broken in [&b"\xff\xfea"[..], b"\xff\xfe\x00\xd8"] {
            assert!(read(broken).unwrap_err().to_string().contains("save it as UTF-8"), "{broken:?}");
        }
        fs::remove_file(path).unwrap();
    }
}
