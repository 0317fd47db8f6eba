//! Reads the key file and checks its permissions.

use std::borrow::Cow;
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::path::PathBuf;

use tidings_core::{Keys, KeysError};
use zeroize::{Zeroize, Zeroizing};

use crate::error::key::KeyError;
use crate::text::{decode, is_secret_path};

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
        if self.is_public(&metadata) {
            return Err(KeyError::Public { path: path() });
        }

        // Allocate once, because a growing buffer would leave copies of the keys in freed memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_FILE_BYTES + 2));
        let read = File::open(&self.path).and_then(|file| file.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes));
        if read.map_err(unreadable)? > MAX_FILE_BYTES {
            return Err(KeyError::TooMuch { path: path() });
        }

        parse(&bytes).map_err(unreadable)?.map_err(|fault| match fault {
            KeysError::Invalid { line, .. } if bytes.len() == 32 && str::from_utf8(&bytes).is_err() => {
                KeyError::Line { path: path(), line, fault: "is not text; write the key's 32 bytes in base64" }
            }
            KeysError::Invalid { line, fault } => KeyError::Line { path: path(), line, fault },
            KeysError::Empty => KeyError::NoKey { path: path() },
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

    /// Returns whether the file is world-writable, or world-readable without permission.
    #[cfg(unix)]
    fn is_public(&self, metadata: &Metadata) -> bool {
        use std::os::unix::fs::PermissionsExt;
        let forbidden = if self.allows_world_readable { 0o002 } else { 0o006 };
        metadata.permissions().mode() & forbidden != 0
    }

    #[cfg(not(unix))]
    fn is_public(&self, _: &Metadata) -> bool {
        let _ = self.allows_world_readable;
        false
    }
}

/// Parses a file's content, and wipes the copies that decoding has made.
fn parse(bytes: &[u8]) -> io::Result<Result<Keys, KeysError>> {
    let decoded = decode(bytes)?;
    let text = String::from_utf8_lossy(&decoded);
    let keys = text.parse();
    if let Cow::Owned(mut copy) = text {
        copy.zeroize();
    }
    if let Cow::Owned(mut copy) = decoded {
        copy.zeroize();
    }
    Ok(keys)
}
