//! The files in which the hosts of one run remember members. The simulated runtime has no disk, so they are real.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, fs, process};

use tidings_core::Address;

use super::settings::host_name;

/// A temporary directory with a file for each host.
pub(super) struct MembersFiles(PathBuf);

impl MembersFiles {
    pub(super) fn new() -> MembersFiles {
        static RUNS: AtomicU64 = AtomicU64::new(0);
        let run = RUNS.fetch_add(1, Ordering::Relaxed);
        let directory = env::temp_dir().join(format!("tidings-users-{}-{run}", process::id()));

        // A killed process with the same id may have left it behind.
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir(&directory).expect("the temporary directory is writable");
        MembersFiles(directory)
    }

    pub(super) fn path(&self, host: usize) -> PathBuf {
        self.0.join(host_name(host))
    }

    pub(super) fn contains(&self, host: usize, address: &Address) -> bool {
        let address = address.to_string();
        fs::read_to_string(self.path(host)).is_ok_and(|text| text.lines().any(|line| line == address))
    }
}

impl Drop for MembersFiles {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
