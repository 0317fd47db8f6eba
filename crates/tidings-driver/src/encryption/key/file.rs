//! Reads the key file and checks its permissions.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::PathBuf;

use tidings_core::{Keys, KeysError};
use zeroize::Zeroizing;

use crate::error::key::KeyError;
use crate::files::{decode_lossy, is_public};
use crate::text::is_secret_path;

/// The maximum size of a key file, far more than eight keys with comments need.
const MAX_FILE_BYTES: usize = 64 * 1024;

pub(super) struct KeyFile {
    pub(super) path: PathBuf,
    pub(super) allows_world_readable: bool,
}

impl KeyFile {
    /// Reads the keys, and wipes the text.
    pub(super) fn read(&self) -> Result<Keys, KeyError> {
        let path = || self.path.clone();
        let unreadable = |source| self.unreadable(source);
        let metadata = fs::metadata(&self.path).map_err(unreadable)?;
        if metadata.is_dir() {
            return Err(KeyError::Directory { path: path() });
        }
        if is_public(&self.path, self.allows_world_readable) {
            return Err(KeyError::Public { path: path() });
        }

        // Allocate once, because a growing buffer would leave copies of the keys in freed memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_FILE_BYTES + 2));
        let read = File::open(&self.path).and_then(|file| file.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes));
        if read.map_err(unreadable)? > MAX_FILE_BYTES {
            return Err(KeyError::TooMuch { path: path() });
        }

        let text = Zeroizing::new(decode_lossy(&bytes).map_err(unreadable)?);
        text.parse().map_err(|fault| match fault {
            KeysError::Invalid { line, .. } if bytes.len() == 32 && str::from_utf8(&bytes).is_err() => {
                KeyError::Line { path: path(), line, fault: "is not text; write the key's 32 bytes in base64" }
            }
            KeysError::Invalid { line, .. } if text.contains('\0') => KeyError::Line {
                path: path(),
                line,
                fault: "is not a key, and the file has NUL characters; save it as UTF-8",
            },
            KeysError::Invalid { line, fault } => KeyError::Line { path: path(), line, fault },
            _ => KeyError::NoKey { path: path() },
        })
    }

    /// Returns the error for a file that cannot be read. It leaves out a path that looks like a key.
    fn unreadable(&self, source: io::Error) -> KeyError {
        if is_secret_path(&self.path) {
            KeyError::KeyAsPath
        } else {
            KeyError::File { path: self.path.clone(), source }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::tests::{Saved, encodings, utf16};

    const KEY: &str = "1f0e1d0c1b0a190817061504130211000f0e0d0c0b0a09080706050403020100";
    const OTHER_KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

    fn ids_in(bytes: &[u8]) -> Result<String, KeyError> {
        let file = Saved::new(bytes);
        KeyFile { path: file.0.clone(), allows_world_readable: true }.read().map(|keys| keys.ids())
    }

    #[test]
    fn key_file_means_the_same_however_it_was_saved() {
        let clean = format!("{KEY}\n{OTHER_KEY}\n");
        let expected = clean.parse::<Keys>().unwrap().ids();
        for text in [
            clean.replace('\n', "\r\n"),
            format!("    {KEY}  \n\n\t{OTHER_KEY}"),
            format!("# clé\n0x{}\n\u{feff}{OTHER_KEY}\n", KEY.to_uppercase()),
        ] {
            for bytes in encodings(&text) {
                assert_eq!(ids_in(&bytes).unwrap(), expected, "{bytes:?}");
            }
        }
        for comment in [&b"# cl\xe9, in Latin-1\n"[..], b"# \0\n"] {
            assert_eq!(ids_in(&[comment, clean.as_bytes()].concat()).unwrap(), expected, "{comment:?}");
        }
    }

    #[test]
    fn unreadable_key_file_is_refused_with_its_cause() {
        let appended_to_utf16 = [utf16(&format!("\u{feff}{KEY}\n# next:")), format!("{OTHER_KEY}\n").into()].concat();
        for (bytes, cause) in [
            (utf16(KEY), "NUL characters; save it as UTF-8"),
            (appended_to_utf16, "line 2 is not UTF-16LE"),
            ((128..160).collect(), "is not text"),
            (KEY[2..].into(), "does not have the 64 hexadecimal digits"),
            (format!("{KEY}00").into(), "does not have the 64 hexadecimal digits"),
        ] {
            let error = ids_in(&bytes).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
