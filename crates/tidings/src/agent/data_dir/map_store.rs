//! Keeps the [`MapFile`] up to date with the shared keys.
//!
//! The map never waits for the disk, and no trouble with the file stops the agent: other participants have the keys
//! too. Only the answer to a write waits. Writes that arrive during a commit share the next one.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tidings_tokio::internal::{has_refused_saved, restore_map};
use tidings_tokio::{Cluster, SharedChange, SharedChanges, SharedEntry, SharedMap};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use super::health::Health;
use super::map_file::{DAMAGED, MapFile, SHARED};
use super::{DataError, Directory, FLUSH_TIMEOUT, MAX_PAUSE, SYNC_INTERVAL};
use crate::agent::writer::lock;

/// The shortest pause between two commits in the background. Each participant stores each write, so they go in batches.
const MIN_PAUSE: Duration = Duration::from_millis(200);

pub(in crate::agent) struct MapStore {
    directory: Arc<Directory>,
    cluster_id: String,
    cluster: OnceLock<Cluster>,
    state: Arc<Mutex<State>>,
    /// The file has been read, and no row was damaged.
    was_read_whole: AtomicBool,
    /// The file held entries before the node started.
    had_entries: bool,
    pub(super) health: Health,
}

struct State {
    /// `None` as long as the file cannot be read. It is left alone until then.
    file: Option<MapFile>,
    /// The changes of the map that the file has not staged. `None` until the file may be overwritten.
    changes: Option<SharedChanges>,
    /// When the last attempt to store the map began, and its result.
    last: Option<(Instant, Result<(), String>)>,
}

impl MapStore {
    pub(super) fn open(directory: Arc<Directory>, cluster_id: &str) -> Arc<MapStore> {
        let health = Health::of_shared_keys();
        let file = read(&directory, cluster_id, &health).ok();

        Arc::new(MapStore {
            directory,
            cluster_id: cluster_id.to_owned(),
            cluster: OnceLock::new(),
            was_read_whole: file.as_ref().is_some_and(MapFile::is_current).into(),
            had_entries: file.as_ref().is_some_and(|file| !file.entries().is_empty()),
            state: Arc::new(Mutex::new(State { file, changes: None, last: None })),
            health,
        })
    }

    /// Names the node whose members tell whether unverified keys belong here.
    pub(in crate::agent) fn attach(&self, cluster: &Cluster) {
        self.cluster.get_or_init(|| cluster.clone());
    }

    /// Returns whether the stored keys may be another cluster's.
    fn is_unverified(&self) -> bool {
        self.directory.map_origin.is_unverified()
    }

    /// Returns why a map that is not open lacks stored keys, which a reader would take for unset.
    pub(in crate::agent) fn stale_obstacle(&self) -> Option<&'static str> {
        if self.is_unverified() {
            Some("its seeds are new, so it withholds its stored keys until it has reached a cluster")
        } else if !self.was_read_whole.load(Ordering::SeqCst) {
            Some("it could not read all of its stored keys, so it gives no stale answer; its log says why")
        } else {
            None
        }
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
    pub(in crate::agent) async fn store(self: Arc<Self>, map: SharedMap) -> Result<(), String> {
        let called = Instant::now();
        let mut state = Arc::clone(&self.state).lock_owned().await;
        if let Some((_, result)) = state.last.as_ref().filter(|(began, _)| *began > called) {
            return result.clone();
        }

        let stored = spawn_blocking(move || {
            let began = Instant::now();
            let result = self.catch_up(&mut state, &map);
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

    fn catch_up(&self, state: &mut State, map: &SharedMap) -> Result<(), String> {
        let origin = &self.directory.map_origin;
        let file = match &mut state.file {
            Some(file) => file,
            None => {
                let file = read(&self.directory, &self.cluster_id, &self.health)?;
                restore_map(map, &file.entries(), origin.is_unverified());
                self.was_read_whole.store(file.is_current(), Ordering::SeqCst);
                info!("{SHARED} can be read again");
                state.file.insert(file)
            }
        };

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
                        self.write(file, |file| origin.set_aside(file))?;
                    }
                }
                // The stream begins with all entries, so only the rows that the map lacks are removed.
                file.entries().into_iter().for_each(|entry| file.stage(entry.key, None));
                state.changes.insert(map.changes("").all_entries())
            }
        };
        while let Some(SharedChange { key, value, stamp, .. }) = changes.try_next() {
            file.stage(Arc::clone(&key), stamp.map(|stamp| SharedEntry::new(key, value, stamp)));
        }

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

/// Reads the file. A failure or damage counts against `health`, so that the alert fires.
fn read(directory: &Directory, cluster_id: &str, health: &Health) -> Result<MapFile, String> {
    let (file, damage) = match MapFile::read(&directory.path, cluster_id) {
        Ok(read) => read,
        Err(error) => return health.observe(|| Err(describe(error))),
    };

    if let Some(what) = damage {
        health.count_failure();
        error!(
            intact_entries = file.entries().len(),
            "{SHARED} is damaged ({what}). The agent keeps a copy as {SHARED}{DAMAGED}, and fetches what is missing from \
             other participants. If there are none, restore the file from a backup"
        );
    }
    Ok(file)
}

fn describe(error: DataError) -> String {
    match error {
        DataError::Damaged(what) => format!("{SHARED} is damaged ({what}); the agent is going to replace it"),
        error => format!("{SHARED}: {error}"),
    }
}
