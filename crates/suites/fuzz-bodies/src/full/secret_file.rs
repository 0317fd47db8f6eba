//! A temporary file that a node accepts as its key file.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, process};

pub(crate) const KEY: &str = "1f0e1d0c1b0a190817061504130211000f0e0d0c0b0a09080706050403020100";
pub(crate) const OTHER_KEY: &str = "a3d5f7092b4d6f8193b5d7f91b3d5f7193b5d7f91b3d5f7193b5d7f91b3d5f71";

/// A temporary file that only its owner can read, deleted on drop.
pub(crate) struct SecretFile(PathBuf);

impl SecretFile {
    pub(crate) fn new(content: &[u8]) -> SecretFile {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let name = format!("tidings-fuzz-{}-{}.key", process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let path = env::temp_dir().join(name);
        let mut options = File::options();
        options.write(true).create(true).truncate(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        options.open(&path).and_then(|mut file| file.write_all(content)).expect("a temporary file");
        SecretFile(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for SecretFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}
