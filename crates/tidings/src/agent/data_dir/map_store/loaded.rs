//! Reads the shared keys from the data directory, at the start or once the operator has mended their file.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use tracing::{error, warn};

use super::super::health::Health;
use super::super::lock::Lock;
use super::super::map_file::{self, MapFile, SHARED};
use super::super::map_withheld::Withheld;
use super::super::writer::DAMAGED;
use super::super::{DataError, database};
use super::{Lost, Status};

/// Appended, with a number, to the name of a file with another cluster's keys. The next commit takes them over as set aside.
pub(in super::super) const FOREIGN: &str = ".foreign-";

pub(in super::super) struct LoadedMap {
    pub(super) lock: Arc<Lock>,
    cluster_id: String,
    pub(super) status: Arc<Status>,
    /// `None` as long as the file cannot be read. It is left alone until then.
    pub(in super::super) file: Option<MapFile>,
    /// Why the file could not be read, or only in part.
    pub(super) unreadable: Option<String>,
    /// The files of other clusters whose rows `file` has staged.
    absorbed: Vec<PathBuf>,
}

impl LoadedMap {
    pub(in super::super) fn read(lock: &Arc<Lock>, cluster_id: &str, withheld: Withheld) -> LoadedMap {
        let status =
            Status { health: Health::of_shared_keys(), withheld, has_decided: false.into(), lost: Default::default() };
        let (lock, cluster_id) = (Arc::clone(lock), cluster_id.to_owned());
        let mut loaded =
            LoadedMap { lock, cluster_id, status: status.into(), file: None, unreadable: None, absorbed: Vec::new() };
        loaded.read_again();
        loaded
    }

    /// Returns whether it has got new rows. A file that cannot be read whole counts as a failure, so that the alert fires.
    pub(super) fn read_again(&mut self) -> bool {
        let (mut file, damage) = match MapFile::open(&self.lock, &self.cluster_id) {
            // The damage has been reported.
            Ok((_, Some(_))) | Err(_) if self.file.is_some() => return false,
            Ok(read) => read,
            Err(error) => {
                self.unreadable = self.status.health.observe(|| Err::<(), _>(describe(error))).err();
                return false;
            }
        };

        if let Some(what) = &damage {
            self.status.health.count_failure();
            error!(
                intact_entries = file.entries().len(),
                "{SHARED} is damaged ({what}). The agent fetches what is missing from other participants, and then \
                 keeps a copy as {SHARED}{DAMAGED}"
            );
        }
        self.absorbed = self.absorb_foreign(&mut file);
        self.unreadable = damage.map(|what| format!("{SHARED} is damaged ({what})"));
        self.file = Some(file);
        true
    }

    /// Stages the rows of the files `*.foreign-N`, and returns those that were read whole.
    fn absorb_foreign(&self, file: &mut MapFile) -> Vec<PathBuf> {
        let is_foreign =
            |name: &str| name.strip_prefix(&format!("{SHARED}{FOREIGN}")).is_some_and(|it| it.parse::<u64>().is_ok());
        let entries = fs::read_dir(&self.lock.directory).into_iter().flatten().flatten();
        let paths = entries.filter(|it| it.file_name().to_str().is_some_and(is_foreign)).map(|it| it.path());

        let mut absorb = |path: &PathBuf| {
            let (rows, trouble) = map_file::read(path, &self.cluster_id)
                .unwrap_or_else(|error| (Default::default(), Some(error.to_string())));
            file.set_foreign(rows);
            trouble
                .inspect(|trouble| {
                    warn!("{path:?} has another cluster's shared keys, but cannot be read whole: {trouble}")
                })
                .is_none()
        };
        paths.filter(|path| absorb(path)).collect()
    }

    /// Call this once the file has its staged rows. A file that stays is only read again.
    pub(super) fn remove_absorbed(&mut self) {
        for path in self.absorbed.drain(..) {
            let _ = fs::remove_file(database::with_suffix(&path, database::JOURNAL));
            let _ = fs::remove_file(path);
        }
    }

    /// Returns whether the map would open without keys that the agent has stored.
    pub(in super::super) fn must_hold(&self) -> bool {
        self.unreadable.is_some() || self.file.as_ref().is_some_and(MapFile::must_hold)
    }

    pub(in super::super) fn is_withheld(&self) -> bool {
        self.status.withheld.is_set()
    }

    pub(super) fn lost(&self) -> Lost {
        Lost { unreadable: self.unreadable.clone(), writes: self.file.as_ref().map(MapFile::list).unwrap_or_default() }
    }
}

pub(super) fn describe(error: DataError) -> String {
    match error {
        DataError::Damaged(what) => format!("{SHARED} is damaged ({what}); the agent is going to replace it"),
        error => format!("{SHARED}: {error}"),
    }
}
