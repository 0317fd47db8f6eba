//! Replaces the data directory in a build without the feature `data-dir`.

use std::path::PathBuf;
use std::sync::Arc;

use tidings_http::internal::{Diagnostics, SharedStore};
use tidings_services::internal::history::{History, Record};
use tidings_services::internal::registry::Registrations;
use tidings_tokio::{Cluster, Lifetime, SharedEntry, SharedMap};
use tokio::sync::oneshot;

use super::Settings;
use super::start::Stored;

pub(crate) type DataError = &'static str;
pub(crate) type OpenError = &'static str;

pub(super) enum DataDir {}

impl DataDir {
    pub(super) fn open(_: &Settings) -> Result<DataDir, OpenError> {
        Err("data_dir: this program was built without data directories; build it with the feature data-dir")
    }

    pub(super) fn services_file(&self) -> PathBuf {
        match *self {}
    }

    pub(super) fn members_file(&self) -> PathBuf {
        match *self {}
    }

    pub(super) fn history_file(&self, _: &Settings) -> Arc<HistoryFile> {
        match *self {}
    }

    pub(super) fn map_store(&self) -> Option<Arc<MapStore>> {
        match *self {}
    }

    pub(super) fn withhold_rule(&self) -> fn(bool) -> bool {
        match *self {}
    }

    pub(super) fn has_new_seeds(&self) -> bool {
        match *self {}
    }

    pub(super) fn restore(&self) -> Vec<(String, Stored)> {
        match *self {}
    }

    pub(super) fn resume(&self, _: &Registrations) {
        match *self {}
    }

    pub(super) fn diagnostics(&self) -> &dyn Diagnostics {
        match *self {}
    }

    pub(super) async fn keep_stored(&self, _: &Registrations) {
        match *self {}
    }

    pub(super) fn review_lapses(&self, _: &Registrations) {
        match *self {}
    }

    pub(super) async fn settle(&self) {
        match *self {}
    }

    pub(super) async fn flush(&self) {
        match *self {}
    }

    pub(super) fn reconfigure<T>(&self, _: &Settings, _: impl FnOnce() -> T) -> T {
        match *self {}
    }

    pub(super) fn renew<T>(&self, _: &str, _: &str, _: Lifetime, _: impl FnOnce() -> T) -> Option<T> {
        match *self {}
    }

    pub(super) fn write<T>(
        &self,
        _: &str,
        _: Option<&str>,
        _: Lifetime,
        _: impl FnOnce() -> T,
    ) -> Result<T, DataError> {
        match *self {}
    }
}

pub(super) enum MapStore {}

impl MapStore {
    pub(super) fn attach(&self, _: &Cluster) {
        match *self {}
    }

    pub(super) fn starts_without_keys(&self) -> bool {
        match *self {}
    }

    pub(super) async fn entries(&self) -> Vec<SharedEntry> {
        match *self {}
    }

    pub(super) async fn keep_stored(self: Arc<Self>, _: SharedMap) {
        match *self {}
    }

    pub(super) fn for_api(self: Arc<Self>, _: SharedMap) -> Arc<dyn SharedStore> {
        match *self {}
    }

    pub(super) async fn flush(self: Arc<Self>, _: SharedMap) {
        match *self {}
    }
}

pub(super) enum HistoryFile {}

impl HistoryFile {
    pub(super) async fn keep_stored(self: Arc<Self>, _: History, _: oneshot::Sender<Record>) {
        match *self {}
    }

    pub(super) async fn flush(self: Arc<Self>, _: History) {
        match *self {}
    }
}
