//! Reads text files in the encodings that editors save, and replaces files atomically.

use std::env;
use std::fs::{self, File, OpenOptions};
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::path::{Path, PathBuf};

use encoding_rs::UTF_8;

/// Without this limit, the path of a disk image or of `/dev/zero` would fill the memory.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// Returns `$XDG_STATE_HOME/tidings`, by default `~/.local/state/tidings`, on every system. It may not exist yet.
///
/// # Errors
///
/// Returns an error if the user has neither that variable nor a home.
pub fn state_dir() -> Result<PathBuf> {
    let named = env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let base = named.or_else(|| Some(env::home_dir()?.join(".local/state")));
    Ok(base.ok_or_else(|| Error::other("this user has no home directory"))?.join("tidings"))
}

/// Reads a text file in UTF-8, or in UTF-16 with a byte order mark.
///
/// # Errors
///
/// Returns an error if the file cannot be read, exceeds 16 MiB, or has another encoding.
pub fn read_text(path: impl AsRef<Path>) -> Result<String> {
    decode(&read_bytes(path.as_ref())?)
}

/// Decodes the contents of a text file, as [`read_text`] does.
pub(crate) fn decode(bytes: &[u8]) -> Result<String> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if is_malformed {
        return Err(malformed(&text, encoding.name()));
    }
    // UTF-16 without a byte order mark passes for UTF-8.
    if text.contains('\0') {
        return Err(Error::new(ErrorKind::InvalidData, "it contains NUL characters; save the file as UTF-8"));
    }
    Ok(text.into_owned())
}

/// Reads a file of up to 16 MiB.
pub(crate) fn read_bytes(path: &Path) -> Result<Vec<u8>> {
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
    Ok(bytes)
}

/// Decodes a file of keys or certificates. These are ASCII, so the comments around them may use any 8-bit encoding.
#[cfg(any(feature = "key", feature = "tls-no-provider"))]
pub(crate) fn decode_lossy(bytes: &[u8]) -> Result<String> {
    match UTF_8.decode(bytes) {
        (text, encoding, true) if encoding != UTF_8 => Err(malformed(&text, encoding.name())),
        (text, ..) => Ok(text.into_owned()),
    }
}

/// Returns an error that names the first line in which decoding replaced a character.
fn malformed(text: &str, encoding: &str) -> Error {
    let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
    let line = valid.matches('\n').count() + 1;
    Error::new(ErrorKind::InvalidData, format!("line {line} is not {encoding}; save the file as UTF-8"))
}

/// What to do about a file for which [`is_public`] holds.
pub const PUBLIC_ADVICE: &str = "allow only its owner and group: 'chmod 640' for a file, 'mode: 0440' with a 'gid' for a \
    secret of Docker Swarm, 'defaultMode: 0440' with an 'fsGroup' for one of Kubernetes. Where no other user shares the \
    file system, allow_world_readable_key accepts a file that everybody can read, but not change";

/// Returns whether the file of a secret is world-writable, or world-readable without permission. Only Unix can tell.
#[must_use]
pub fn is_public(path: &Path, allows_world_readable: bool) -> bool {
    let forbidden = if allows_world_readable { 0o002 } else { 0o006 };
    // Reading the file reports what else is wrong with it.
    fs::metadata(path).is_ok_and(|metadata| !metadata.is_dir() && mode(&metadata) & forbidden != 0)
}

#[cfg(unix)]
fn mode(metadata: &fs::Metadata) -> u32 {
    std::os::unix::fs::MetadataExt::mode(metadata)
}

#[cfg(not(unix))]
fn mode(_: &fs::Metadata) -> u32 {
    0
}

/// Replaces the file at `path` atomically, by way of `PATH.new`. Only its owner can read the new file.
///
/// # Errors
///
/// Returns the system's error. The file at `path` is then unchanged.
pub fn replace_file(path: &Path, contents: impl AsRef<[u8]>) -> Result<()> {
    let new = path.with_added_extension("new");
    // The remains of an interrupted write would keep their mode.
    let _ = fs::remove_file(&new);
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.write(true).create_new(true).open(&new)?;
    file.write_all(contents.as_ref())?;
    file.sync_all()?;
    fs::rename(new, path)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    /// A temporary file that is removed on drop.
    pub(crate) struct Saved(pub(crate) PathBuf);

    impl Saved {
        pub(crate) fn new(contents: impl AsRef<[u8]>) -> Saved {
            static COUNT: AtomicUsize = AtomicUsize::new(0);
            let name = format!("tidings-file-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
            let path = env::temp_dir().join(name);
            fs::write(&path, contents).unwrap();
            Saved(path)
        }
    }

    impl Drop for Saved {
        fn drop(&mut self) {
            let _ = fs::remove_file(&self.0);
        }
    }

    pub(crate) fn utf16(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    /// Returns `text` in each encoding that is read.
    pub(crate) fn encodings(text: &str) -> [Vec<u8>; 4] {
        let marked = format!("\u{feff}{text}");
        [text.into(), utf16(&marked), marked.encode_utf16().flat_map(u16::to_be_bytes).collect(), marked.into()]
    }

    #[test]
    fn text_is_the_same_in_every_encoding() {
        let text = "naïve\r\n𝄞\u{fffd}";
        for bytes in encodings(text) {
            assert_eq!(read_text(&Saved::new(&bytes).0).unwrap(), text, "{bytes:?}");
        }
    }

    #[test]
    fn other_encoding_is_refused_with_its_cause() {
        for (bytes, cause) in [
            (&b"\n\nna\xefve"[..], "line 3 is not UTF-8"),
            (b"\xff\xfe\n\0a", "line 2 is not UTF-16LE"),
            (b"\xfe\xff\xd8\x00", "line 1 is not UTF-16BE"),
            (&utf16("name"), "it contains NUL characters"),
        ] {
            let error = read_text(&Saved::new(bytes).0).unwrap_err();
            assert_eq!(error.to_string(), format!("{cause}; save the file as UTF-8"));
        }
    }

    #[cfg(unix)]
    #[test]
    fn replaced_file_is_private_whatever_was_there() {
        let file = Saved::new("first");
        fs::write(file.0.with_added_extension("new"), "interrupted").unwrap();
        replace_file(&file.0, "second").unwrap();
        assert_eq!(mode(&file.0.metadata().unwrap()) & 0o777, 0o600);
    }

    #[test]
    fn file_is_replaced_whole_or_not_at_all() {
        let file = Saved::new("the first text");
        replace_file(&file.0, "second").unwrap();
        let obstacle = file.0.with_added_extension("new");
        fs::create_dir(&obstacle).unwrap();
        replace_file(&file.0, "third").unwrap_err();
        fs::remove_dir(obstacle).unwrap();
        assert_eq!(read_text(&file.0).unwrap(), "second");
    }
}
