//! Replaces the data directory in a build without the feature `data-dir`.

use std::path::{Path, PathBuf};

use tidings_tokio::{Cluster, Lifetime};

use super::Settings;

pub(crate) type DataError = &'static str;

pub(super) enum DataDir {}

impl DataDir {
    pub(super) fn open(_: &Path, _: &Settings) -> Result<DataDir, DataError> {
        Err("this program was built without data directories; build it with the feature data-dir")
    }

    pub(super) fn members_file(&self) -> PathBuf {
        match *self {}
    }

    pub(super) fn restore(&self, _: &mut Vec<(String, String)>) {
        match *self {}
    }

    pub(super) fn resume(&mut self, _: &Cluster) {
        match *self {}
    }

    pub(super) fn write<T>(
        &mut self,
        _: &str,
        _: Option<&str>,
        _: Lifetime,
        _: impl FnOnce() -> T,
    ) -> Result<T, DataError> {
        match *self {}
    }
}
