//! Keeps the [`MapFile`] up to date with the shared keys.
//!
//! The map never waits for the disk, and no trouble with the file stops the agent: other participants have the keys
//! too. Only the answer to a write waits. Writes that arrive during a commit share the next one.
//!
//! If the stored keys cannot be used, the map is *held*: it stays closed until the file can be read, a peer has supplied
//! entries, or the operator has decided.

mod recovery;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tidings_http::internal::LostKeys;
use tidings_tokio::internal::{has_refused_saved, is_map_held, release_map, restore_map, take_set_aside};
use tidings_tokio::{Cluster, SharedChange, SharedChanges, SharedEntry, SharedMap};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use super::health::Health;
use super::map_file::{DAMAGED, MapFile, SHARED, Section};
use super::{DataError, Directory, FLUSH_TIMEOUT, MAX_PAUSE, SYNC_INTERVAL, database};
use crate::agent::writer::lock;

/// The shortest pause between two commits in the background. Each participant stores each write, so they go in batches.
const MIN_PAUSE: Duration = Duration::from_millis(200);

pub(in crate::agent) struct MapStore {
    directory: Arc<Directory>,
    cluster_id: String,
    cluster: OnceLock<Cluster>,
    state: Arc<Mutex<State>>,
    starts_without_keys: bool,
    /// What the file has and the map lacks, as of the last attempt to store the map.
    lost: std::sync::Mutex<Arc<LostKeys>>,
    /// Whether the agent has decided on the stored keys that the map has taken for another cluster's.
    has_decided: AtomicBool,
    /// The file held entries before the node started.
    had_entries: bool,
    pub(super) health: Health,
}

struct State {
    /// `None` as long as the file cannot be read. It is left alone until then.
    file: Option<MapFile>,
    /// Why the file could not be read, or only in part.
    unreadable: Option<String>,
    /// The changes of the map that the file has not staged. `None` until the file may be overwritten.
    changes: Option<SharedChanges>,
    /// When the last attempt to store the map began, and its result.
    last: Option<(Instant, Result<(), String>)>,
}

impl State {
    /// Returns whether the map would open without keys that the agent has stored.
    fn lacks_keys(&self) -> bool {
        self.unreadable.is_some() || self.file.as_ref().is_some_and(MapFile::has_only_former_values)
    }

    fn lost(&self, map: Option<&SharedMap>) -> LostKeys {
        let values = self.file.as_ref().map(|file| file.lost_values(map)).unwrap_or_default();
        LostKeys { unreadable: self.unreadable.clone(), values }
    }
}

impl MapStore {
    /// Reads the file. If there is none yet, it takes the rows of other cluster ids from the files in `former_directories`.
    pub(super) fn open(directory: Arc<Directory>, cluster_id: &str, former_directories: &[PathBuf]) -> Arc<MapStore> {
        let health = Health::of_shared_keys();
        let (mut file, unreadable) = read(&directory, cluster_id, &health);
        if let Some(file) = &mut file
            && matches!(database::exists(&directory.path.join(SHARED)), Ok(false))
        {
            file.import(former_directories, cluster_id);
        }

        let state = State { file, unreadable, changes: None, last: None };
        let (lost, starts_without_keys) = (state.lost(None), state.lacks_keys());
        log(&lost, starts_without_keys);
        Arc::new(MapStore {
            directory,
            cluster_id: cluster_id.to_owned(),
            cluster: OnceLock::new(),
            starts_without_keys,
            lost: Arc::new(lost).into(),
            has_decided: false.into(),
            had_entries: state.file.as_ref().is_some_and(|file| !file.entries().is_empty()),
            state: Arc::new(Mutex::new(state)),
            health,
        })
    }

    /// Returns whether the map has to be held.
    pub(in crate::agent) fn starts_without_keys(&self) -> bool {
        self.starts_without_keys
    }

    /// Names the node whose members tell whether unverified keys belong here.
    pub(in crate::agent) fn attach(&self, cluster: &Cluster) {
        self.cluster.get_or_init(|| cluster.clone());
    }

    /// Returns whether the stored keys may be another cluster's.
    fn is_unverified(&self) -> bool {
        self.directory.map_origin.is_unverified()
    }

    /// Returns the stored entries, or none if the file cannot be read.
    pub(in crate::agent) async fn entries(&self) -> Vec<SharedEntry> {
        self.state.lock().await.file.as_ref().map(MapFile::entries).unwrap_or_default()
    }

    /// Keeps the file up to date until the node stops.
    pub(in crate::agent) async fn keep_stored(self: Arc<Self>, map: SharedMap) {
        let warning = async {
            if let Some(cluster) = self.cluster.get() {
                self.directory.map_origin.warn_of_lone_keys(cluster, &map, self.had_entries).await;
            }
        };
        tokio::join!(warning, Arc::clone(&self).store_changes(&map));
    }

    /// Stores each change of the map, and tries again after a failure.
    async fn store_changes(self: Arc<Self>, map: &SharedMap) {
        let mut changes = map.changes("").all_entries();
        loop {
            while changes.try_next().is_some() {}
            let began = Instant::now();
            let stored = Arc::clone(&self).store(map.clone()).await;

            // Leave a slow disk to others for half of the time.
            let min_pause = if stored.is_ok() { MIN_PAUSE } else { SYNC_INTERVAL };
            sleep(began.elapsed().clamp(min_pause, MAX_PAUSE)).await;

            while stored.is_ok() && !self.health.needs_probe() && !self.is_unverified() {
                match timeout(SYNC_INTERVAL, changes.next()).await {
                    Ok(Some(_)) => break,
                    Ok(None) => return,
                    Err(_) => {}
                }
            }
        }
    }

    /// Returns once the disk has what the map held at the call, or something later.
    async fn store(self: Arc<Self>, map: SharedMap) -> Result<(), String> {
        let called = Instant::now();
        let mut state = Arc::clone(&self.state).lock_owned().await;
        if let Some((_, result)) = state.last.as_ref().filter(|(began, _)| *began > called) {
            return result.clone();
        }

        let stored = spawn_blocking(move || {
            let began = Instant::now();
            let result = self.update(&mut state, &map);
            state.last = Some((began, result.clone()));
            result
        });
        stored.await.map_err(|error| format!("the commit did not complete: {error}"))?
    }

    /// Stores the latest changes, unless the disk is too slow. A failure has been logged.
    pub(in crate::agent) async fn flush(self: Arc<Self>, map: SharedMap) {
        if timeout(FLUSH_TIMEOUT, self.store(map)).await.is_err() {
            warn!("{SHARED} has not caught up within {FLUSH_TIMEOUT:?}; the agent does not wait for it");
        }
    }

    /// Lets the file catch up, and notes what the map then lacks.
    fn update(&self, state: &mut State, map: &SharedMap) -> Result<(), String> {
        let result = self.catch_up(state, map);
        *lock(&self.lost) = Arc::new(state.lost(Some(map)));
        if !state.lacks_keys() && is_map_held(map) {
            release_map(map);
        }
        result
    }

    /// Tries again to read the file, which the operator may have mended or replaced.
    fn read_again(&self, state: &mut State, map: &SharedMap) {
        let file = if state.file.is_some() {
            // The damage has been reported.
            let Ok((file, None)) = MapFile::read(&self.directory.path, &self.cluster_id) else { return };
            state.unreadable = None;
            file
        } else {
            let (file, unreadable) = read(&self.directory, &self.cluster_id, &self.health);
            state.unreadable = unreadable;
            let Some(file) = file else { return };
            file
        };

        info!("{SHARED} can be read again");
        self.has_decided.store(false, Ordering::SeqCst);
        restore_map(map, &file.entries(), self.is_unverified());
        state.file = Some(file);
        state.changes = None;
    }

    fn catch_up(&self, state: &mut State, map: &SharedMap) -> Result<(), String> {
        let origin = &self.directory.map_origin;
        if state.unreadable.is_some() {
            self.read_again(state, map);
        }
        // A damaged file is replaced only by an open map, so that a restart still knows of the loss.
        let file = state.file.as_mut().filter(|_| state.unreadable.is_none() || map.is_open());
        let Some(file) = file else { return Err(state.unreadable.clone().unwrap_or_default()) };
        state.unreadable = None;

        // The map lacks the keys that it withholds.
        if origin.is_unverified() && !map.is_open() {
            return Ok(());
        }

        let changes = match &mut state.changes {
            Some(changes) => changes,
            None => {
                if has_refused_saved(map) {
                    if self.cluster.get().is_some_and(|cluster| origin.is_former_cluster(cluster)) {
                        info!("the seeds are new but the members are not, so the agent merges its stored shared keys");
                        restore_map(map, &file.entries(), false);
                    } else {
                        self.has_decided.store(true, Ordering::SeqCst);
                        self.write(file, |file| origin.set_aside(file))?;
                    }
                }
                self.has_decided.store(true, Ordering::SeqCst);
                // The stream begins with all entries, so only the rows that the map lacks are removed.
                file.entries().into_iter().for_each(|entry| file.stage(Section::Map, entry.key, None));
                state.changes.insert(map.changes("").all_entries())
            }
        };
        while let Some(SharedChange { key, value, stamp, .. }) = changes.try_next() {
            file.stage(Section::Map, Arc::clone(&key), stamp.map(|stamp| SharedEntry::new(key, value, stamp)));
        }

        // After the changes, so that no commit removes a value from the map without setting it aside.
        let set_aside = take_set_aside(map);
        set_aside.iter().for_each(|entry| file.stage(Section::SetAside, Arc::clone(&entry.key), Some(entry.clone())));
        if !set_aside.is_empty() {
            log(&LostKeys { unreadable: None, values: file.lost_values(Some(map)) }, false);
        }
        file.prune_lost();

        if file.is_current() && !self.health.needs_probe() && !origin.is_unverified() {
            return Ok(());
        }
        self.write(file, |file| {
            file.commit()?;
            Ok(origin.mark_verified()?)
        })
    }

    /// Calls `write` with the directory locked, and notes how it went.
    fn write(
        &self,
        file: &mut MapFile,
        write: impl FnOnce(&mut MapFile) -> Result<(), DataError>,
    ) -> Result<(), String> {
        self.health.observe(|| {
            if !file.is_connected() {
                lock(&self.directory.store).claim().map_err(|error| error.to_string())?;
            }
            write(file).map_err(describe)
        })
    }
}

/// Returns the file if it can be read at all, and why it cannot be read whole. Either counts against `health`, so that the
/// alert fires.
fn read(directory: &Directory, cluster_id: &str, health: &Health) -> (Option<MapFile>, Option<String>) {
    match MapFile::read(&directory.path, cluster_id) {
        Ok((file, None)) => (Some(file), None),
        Ok((file, Some(what))) => {
            health.count_failure();
            error!(
                intact_entries = file.entries().len(),
                "{SHARED} is damaged ({what}). The agent fetches what is missing from other participants, and then \
                 keeps a copy as {SHARED}{DAMAGED}"
            );
            (Some(file), Some(format!("{SHARED} is damaged ({what})")))
        }
        Err(error) => (None, health.observe(|| Err::<(), _>(describe(error))).err()),
    }
}

fn log(lost: &LostKeys, is_held: bool) {
    for notice in lost.notices(is_held) {
        warn!("{}; 'tidings status' says what to do", notice.text);
    }
}

fn describe(error: DataError) -> String {
    match error {
        DataError::Damaged(what) => format!("{SHARED} is damaged ({what}); the agent is going to replace it"),
        error => format!("{SHARED}: {error}"),
    }
}
