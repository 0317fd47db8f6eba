//! Replaces the data directory in a build without the feature `data-dir`.

use std::path::PathBuf;
use std::sync::Arc;
use std::{fmt, io};

use tidings_http::internal::{Diagnostics, MetricsOutput};
use tidings_http::{Api, ApiBuilder};
use tidings_services::internal::Warning;
use tidings_services::internal::history::{History, Record};
use tidings_tokio::Builder;
use tidings_tokio::internal::Identity;
use tokio::sync::oneshot;

use super::Settings;
use super::start::Stored;
use super::writer::{Boxed, Publisher, Write, Written};

pub(crate) type OpenError = &'static str;
pub(super) type Opened = DataDir;
pub(super) type Loaded = DataDir;

pub(super) enum DataDir {}

impl DataDir {
    pub(super) fn open(_: &Settings) -> Result<Opened, OpenError> {
        Err("data_dir: this program was built without data directories; build it with the feature data-dir")
    }

    pub(super) fn load(self, _: &Settings, _: Identity) -> Result<Loaded, OpenError> {
        match self {}
    }

    pub(super) fn own_keys(&self) -> Vec<(String, Stored)> {
        match *self {}
    }

    pub(super) fn restore(&self, _: Builder) -> Builder {
        match *self {}
    }

    pub(super) fn start(loaded: Loaded, _: Arc<Publisher>) -> io::Result<Arc<DataDir>> {
        match loaded {}
    }

    pub(super) fn serve(self: Arc<Self>, _: ApiBuilder) -> ApiBuilder {
        match *self {}
    }

    pub(super) fn services_file(&self) -> (PathBuf, bool) {
        match *self {}
    }

    pub(super) fn history_file(&self) -> Arc<HistoryFile> {
        match *self {}
    }

    pub(super) fn write(&self, _: Write) -> Boxed<Written> {
        match *self {}
    }

    pub(super) fn reconfigure<T>(&self, _: &Settings, _: impl FnOnce() -> T) -> T {
        match *self {}
    }

    pub(super) async fn keep_stored(self: Arc<Self>) {
        match *self {}
    }

    pub(super) async fn settle(&self) {
        match *self {}
    }

    pub(super) async fn flush(&self) {
        match *self {}
    }

    pub(super) async fn store_unread(&self, _: &Api) -> bool {
        match *self {}
    }
}

impl Diagnostics for DataDir {
    fn notices(&self) -> Vec<Warning> {
        match *self {}
    }

    fn metrics(&self, _: &mut MetricsOutput<'_>) -> fmt::Result {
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
