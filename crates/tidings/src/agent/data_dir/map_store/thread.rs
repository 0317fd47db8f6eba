//! Keeps the file up to date with the map, and carries out the operator's decisions.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidings_http::internal::Decision;
use tidings_tokio::internal::{
    adopt_entries, has_refused_saved, is_map_alone, is_map_held, release_map, restore_map, take_set_aside,
    take_written_alone,
};
use tidings_tokio::{Cluster, SharedChange, SharedChanges, SharedEntry, SharedMap};
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::super::database;
use super::super::map_file::{self, MapFile, SHARED, Section};
use super::super::set_aside::Reason;
use super::super::writer::{SYNC_INTERVAL, Store};
use super::loaded::describe;
use super::{LoadedMap, Lost};
use crate::agent::writer::lock;

/// Appended, with a number, to the name of an unreadable file that the operator has given up.
const UNREADABLE: &str = ".unreadable-";

pub(super) enum Request {
    /// Is answered once the disk has what the map holds now, or something later.
    Store(oneshot::Sender<Result<(), String>>),
    Decide(Decision, oneshot::Sender<Result<Lost, String>>),
}

pub(super) struct MapThread {
    loaded: LoadedMap,
    cluster: Cluster,
    map: SharedMap,
    /// The changes of the map that the file has not staged. `None` until the file may be overwritten.
    changes: Option<SharedChanges>,
    /// The file's revision when its rows were last pruned, and when they were last listed.
    pruned: Option<u64>,
    listed: Option<u64>,
    /// The reasons that the log has named.
    logged: BTreeSet<Reason>,
}

impl Store for MapThread {
    type Request = Request;

    fn serve(&mut self, requests: Vec<Request>) {
        let stored = self.update();
        for request in requests {
            // The caller may have hung up.
            match request {
                Request::Store(answer) => _ = answer.send(stored.clone()),
                Request::Decide(decision, answer) => _ = answer.send(self.decide(&decision)),
            }
        }
    }

    fn catch_up(&mut self) -> Duration {
        // A failure has been logged.
        let _ = self.update();
        SYNC_INTERVAL
    }
}

impl MapThread {
    pub(super) fn new(loaded: LoadedMap, cluster: Cluster, map: SharedMap) -> MapThread {
        let mut thread =
            MapThread { loaded, cluster, map, changes: None, pruned: None, listed: None, logged: BTreeSet::new() };
        if let Some(cause) = &thread.loaded.unreadable {
            warn!("this agent refuses requests for shared keys: {cause}; 'tidings status' says what to do");
        }
        thread.list();
        thread
    }

    /// Lets the file catch up, and notes what the map then lacks.
    fn update(&mut self) -> Result<(), String> {
        let mut result = self.stage_and_commit();
        let displaced = self.loaded.file.as_mut().map(MapFile::take_displaced).unwrap_or_default();
        if !displaced.is_empty() {
            displaced.iter().for_each(|path| self.read_displaced(path));
            result = self.stage_and_commit();
        }

        self.list();
        if is_map_held(&self.map) && !self.loaded.must_hold() {
            release_map(&self.map);
        }
        result
    }

    fn list(&mut self) {
        let revision = self.loaded.file.as_ref().filter(|_| self.loaded.unreadable.is_none()).map(MapFile::revision);
        if revision.is_some() && revision == self.listed {
            return;
        }
        self.listed = revision;

        let lost = self.loaded.lost();
        // Peers usually supply what another directory has, and `status` says if they do not.
        let is_news =
            |reason: &Reason| !matches!(reason, Reason::OtherDirectory { .. }) && self.logged.insert(reason.clone());
        let news = BTreeSet::from_iter(lost.writes.iter().map(|it| it.reason.clone())).into_iter().filter(is_news);
        news.for_each(|reason| {
            warn!("this agent has set aside shared keys: {reason}; 'tidings status' says what to do")
        });
        *lock(&self.loaded.status.lost) = lost;
    }

    fn stage_and_commit(&mut self) -> Result<(), String> {
        // The operator may have mended or replaced the file.
        if self.loaded.unreadable.is_some() && self.loaded.read_again() {
            info!("{SHARED} can be read again");
            self.loaded.status.has_decided.store(false, Ordering::SeqCst);
            let entries = self.loaded.file.as_ref().map(MapFile::entries).unwrap_or_default();
            restore_map(&self.map, &entries, self.loaded.is_withheld());
            (self.changes, self.pruned, self.listed) = (None, None, None);
        }

        // A damaged file is replaced only by an open map, so that a restart still knows of the loss.
        let is_open = self.map.is_open();
        if self.loaded.file.is_none() || (self.loaded.unreadable.is_some() && !is_open) {
            return Err(self.loaded.unreadable.clone().unwrap_or_default());
        }
        self.loaded.unreadable = None;

        // The map lacks the keys that it withholds, so the file keeps them.
        let is_verified = self.loaded.is_withheld() && is_open;
        if is_open || !self.loaded.is_withheld() {
            self.stage_map();
        }
        self.drop_settled(is_open);

        let is_current = self.loaded.file.as_ref().is_some_and(MapFile::is_current);
        if !is_current || is_verified || self.loaded.status.health.needs_probe() {
            self.commit(is_verified)?;
        }
        self.loaded.remove_absorbed();
        Ok(())
    }

    fn commit(&mut self, is_verified: bool) -> Result<(), String> {
        let LoadedMap { file: Some(file), status, .. } = &mut self.loaded else { return Ok(()) };
        status.health.observe(|| {
            file.commit().map_err(describe)?;
            if is_verified { status.withheld.clear().map_err(|error| describe(error.into())) } else { Ok(()) }
        })
    }

    /// Stages the map's changes, and the values that it has set aside.
    fn stage_map(&mut self) {
        let MapThread { loaded: LoadedMap { file: Some(file), status, .. }, map, cluster, .. } = self else { return };
        let changes = self.changes.get_or_insert_with(|| {
            let entries = file.entries();
            if has_refused_saved(map) && status.withheld.is_former_cluster(cluster) {
                info!("the members are the same as before, so the agent merges its stored shared keys");
                restore_map(map, &entries, false);
            } else if has_refused_saved(map) {
                // A deletion that was made alone concerns no cluster's value, so restoring must not apply it.
                let kept = entries.iter().filter(|it| it.value.is_some() || !file.is_written_alone());
                file.set_foreign(kept.map(|it| ((Section::Map, Arc::clone(&it.key)), it.clone())).collect());
            }
            status.has_decided.store(true, Ordering::SeqCst);

            // The stream begins with all entries, so only the rows that the map lacks are removed.
            entries.into_iter().for_each(|entry| file.stage(Section::Map, entry.key, None));
            map.changes("").all_entries()
        });
        // Ask first, so that no commit has a lone write without the mark.
        let is_alone = is_map_alone(map);
        while let Some(SharedChange { key, value, stamp, .. }) = changes.try_next() {
            file.stage(Section::Map, Arc::clone(&key), stamp.map(|stamp| SharedEntry::new(key, value, stamp)));
        }

        // After the changes, so that no commit removes a value from the map without setting it aside.
        file.set_aside(&Reason::MayBeDeleted, take_set_aside(map));
        file.set_aside(&Reason::WrittenAlone, take_written_alone(map));
        file.set_written_alone(is_alone);
    }

    /// Stages the removal of the rows that need no decision any more.
    fn drop_settled(&mut self, is_open: bool) {
        let Some(file) = &mut self.loaded.file else { return };
        // The agent of that directory runs again, and brings its writes itself.
        file.remove(|file, reason, _| {
            matches!(reason, Reason::OtherDirectory { name, cluster_id, .. }
                if cluster_id == file.cluster_id() && self.cluster.member(name).is_some_and(|it| it.is_live()))
        });
        if is_open && self.pruned != Some(file.revision()) {
            file.prune();
            self.pruned = Some(file.revision());
        }
    }

    /// Reads a file that somebody has put in place of the agent's. It may be the backup of a map that was lost. A map in use
    /// gets its values only on request, since they may be older than all deletions that it remembers.
    fn read_displaced(&mut self, path: &Path) {
        let Some(file) = &mut self.loaded.file else { return };
        let entries = match map_file::read(path, file.cluster_id()) {
            Ok((rows, _)) => map_file::entries(&rows),
            Err(error) => return warn!("cannot read {path:?}: {error}"),
        };

        let is_empty = self.map.entries().is_empty();
        if !self.loaded.status.withheld.is_set() && (is_empty || !self.map.is_open()) {
            info!(entries = entries.len(), "the agent merges the shared keys of {path:?}");
            restore_map(&self.map, &entries, false);
        } else {
            file.set_aside(&Reason::MayBeDeleted, entries);
        }
    }

    /// Returns what the decision has settled.
    fn decide(&mut self, decision: &Decision) -> Result<Lost, String> {
        let mut settled = self.loaded.lost();
        match (decision, &settled.unreadable, &mut self.loaded.file) {
            (Decision::Restore { keys }, None, Some(file)) => {
                let (writes, entries) = file.to_restore(keys.as_ref());
                adopt_entries(&self.map, &entries);
                release_map(&self.map);
                info!(values = writes.len(), "restored shared keys on request");
                settled.writes = writes;
            }
            (Decision::Restore { .. }, cause, _) => {
                let cause = cause.as_deref().unwrap_or(SHARED);
                return Err(format!("{cause}; remove the cause, put a backup in the file's place, or discard it"));
            }
            (Decision::Discard {}, None, Some(file)) => {
                file.remove(|_, _, _| true);
                info!(values = settled.writes.len(), "discarded stored shared keys on request");
            }
            (Decision::Discard {}, _, Some(_)) => {
                self.commit(false)?;
                self.loaded.unreadable = None;
                settled.writes.clear();
                info!("gave up the damaged {SHARED} on request");
            }
            (Decision::Discard {}, _, None) => {
                // The update then reads the missing file as an empty one.
                database::move_aside(&self.loaded.lock.directory.join(SHARED), UNREADABLE)
                    .map_err(|error| format!("cannot move {SHARED} away: {error}; move it out of data_dir yourself"))?;
                info!("gave up the unreadable {SHARED} on request");
            }
        }

        self.update().map_err(|cause| format!("the decision stands, but is not on the disk: {cause}"))?;
        Ok(settled)
    }
}
