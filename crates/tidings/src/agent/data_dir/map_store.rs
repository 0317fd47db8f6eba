//! The stored shared keys, as the rest of the agent sees them. [`thread`] does the work.
//!
//! The map never waits for the disk, and no trouble with the file stops the agent: other participants have the keys
//! too. Only the answer to a write waits.
//!
//! If the stored keys cannot be used, the map is *held*: it stays closed until the file can be read, a peer has supplied
//! entries, or the operator has decided.

mod loaded;
mod thread;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tidings_http::internal::{Decision, SharedStore};
use tidings_services::internal::Warning;
use tidings_tokio::internal::{has_refused_saved, is_map_held};
use tidings_tokio::{Cluster, SharedMap};
use tokio::sync::oneshot;
use tokio::time::sleep;

pub(super) use self::loaded::{FOREIGN, LoadedMap};
use self::thread::{MapThread, Request};
use super::health::Health;
use super::map_lost::is_lacking;
use super::map_withheld::Withheld;
use super::set_aside::{self, Aside};
use super::writer::{self, MAX_PAUSE, SYNC_INTERVAL};
use crate::agent::writer::{Boxed, lock};

/// The shortest pause between two commits in the background. Each participant stores each write, so they go in batches.
const MIN_PAUSE: Duration = Duration::from_millis(200);
/// How long the answer to a decision waits for the map to open, so that the next command finds it open.
const OPENING_TIME: Duration = Duration::from_secs(2);

pub(super) struct MapStore {
    map: SharedMap,
    status: Arc<Status>,
    queue: Sender<Request>,
}

/// What the thread tells others without making them wait for the disk.
struct Status {
    health: Health,
    withheld: Withheld,
    /// Whether the agent has decided on the stored keys that the map has taken for another cluster's.
    has_decided: AtomicBool,
    lost: Mutex<Lost>,
}

/// What the file has and the map lacks.
#[derive(Clone, Debug, Default)]
pub(super) struct Lost {
    /// Why the file cannot be read, or only in part.
    pub(super) unreadable: Option<String>,
    pub(super) writes: Vec<Aside>,
}

impl Lost {
    fn notices(&self, is_held: bool) -> Vec<Warning> {
        match &self.unreadable {
            Some(cause) if is_held => vec![set_aside::unreadable_notice(cause)],
            _ => set_aside::notices(&self.writes, is_held),
        }
    }
}

impl MapStore {
    pub(super) fn start(loaded: LoadedMap, cluster: &Cluster, map: SharedMap) -> io::Result<MapStore> {
        let status = Arc::clone(&loaded.status);
        let queue = writer::spawn("shared-keys", MapThread::new(loaded, cluster.clone(), map.clone()))?;
        Ok(MapStore { map, status, queue })
    }

    pub(super) fn health(&self) -> &Health {
        &self.status.health
    }

    /// The thread follows the map only after a pause and a commit, so this leaves out what peers have supplied since.
    pub(super) fn lost(&self) -> Lost {
        let mut lost = lock(&self.status.lost).clone();
        if self.map.is_open() {
            lost.writes
                .retain(|it| is_lacking(&it.reason, it.value.as_deref(), it.stamp, self.map.entry(&it.key).as_ref()));
        }
        lost
    }

    pub(super) fn notices(&self) -> Vec<Warning> {
        let is_held = is_map_held(&self.map);
        // Until the map is open, peers may yet supply what it lacks.
        if is_held || self.map.is_open() { self.lost().notices(is_held) } else { Vec::new() }
    }

    /// Stores the writes of other participants until the node stops.
    pub(super) async fn keep_stored(&self) {
        let mut changes = self.map.changes("").all_entries();
        while changes.next().await.is_some() {
            while changes.try_next().is_some() {}
            let began = Instant::now();
            let min_pause = if self.store().await.is_ok() { MIN_PAUSE } else { SYNC_INTERVAL };
            // Leave a slow disk to others for half of the time.
            sleep(began.elapsed().clamp(min_pause, MAX_PAUSE)).await;
        }
    }

    /// Carries out the operator's decision, and returns what it has settled.
    pub(super) async fn decide(&self, decision: Decision) -> Result<Lost, String> {
        let settled = self.ask(|answer| Request::Decide(decision, answer)).await?;
        // The decision stands even if the node is still looking for its cluster.
        let _ = self.map.wait_until_open(OPENING_TIME).await;
        Ok(settled)
    }

    fn ask<T: Send + 'static>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, String>>) -> Request,
    ) -> Boxed<Result<T, String>> {
        let (answer, answered) = oneshot::channel();
        // If the thread has ended, this drops `answer`.
        let _ = self.queue.send(request(answer));
        Box::pin(async {
            answered
                .await
                .unwrap_or_else(|_| Err("its writer has ended; this is a defect, please report it".to_owned()))
        })
    }
}

impl SharedStore for MapStore {
    fn store(&self) -> Boxed<Result<(), String>> {
        self.ask(Request::Store)
    }

    fn stale_obstacle(&self) -> Option<&'static str> {
        if self.status.withheld.is_set() {
            Some("its seeds or its name are new, so it withholds its stored keys until it has reached a cluster")
        } else if is_map_held(&self.map) || lock(&self.status.lost).unreadable.is_some() {
            Some("it cannot use all of its stored keys, so it gives no stale answer; its log says why")
        } else {
            None
        }
    }

    fn is_undecided(&self) -> bool {
        !self.status.has_decided.load(Ordering::SeqCst) && has_refused_saved(&self.map)
    }
}
