//! The [`MapStore`] as the API uses it, with the operator's decision on lost keys.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidings_http::internal::{Decision, LostKeys, SharedStore};
use tidings_tokio::SharedMap;
use tidings_tokio::internal::{adopt_entries, has_refused_saved, is_map_held, release_map};
use tokio::task::spawn_blocking;
use tracing::info;

use super::{MapStore, State};
use crate::agent::data_dir::map_file::{MapFile, SHARED};
use crate::agent::writer::lock;

/// How long the answer to a decision waits for the map to open, so that the next command finds it open.
const OPENING_TIME: Duration = Duration::from_secs(2);

type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;

#[derive(Clone)]
struct StoredMap {
    store: Arc<MapStore>,
    map: SharedMap,
}

impl MapStore {
    pub(in crate::agent) fn for_api(self: Arc<Self>, map: SharedMap) -> Arc<dyn SharedStore> {
        Arc::new(StoredMap { store: self, map })
    }
}

impl SharedStore for StoredMap {
    fn store(&self) -> Boxed<Result<(), String>> {
        Box::pin(Arc::clone(&self.store).store(self.map.clone()))
    }

    fn stale_obstacle(&self) -> Option<&'static str> {
        if self.store.is_unverified() {
            Some("its seeds are new, so it withholds its stored keys until it has reached a cluster")
        } else if is_map_held(&self.map) || self.lost().unreadable.is_some() {
            Some("it cannot use all of its stored keys, so it gives no stale answer; its log says why")
        } else {
            None
        }
    }

    fn is_undecided(&self) -> bool {
        !self.store.has_decided.load(Ordering::SeqCst) && has_refused_saved(&self.map)
    }

    fn lost(&self) -> Arc<LostKeys> {
        Arc::clone(&lock(&self.store.lost))
    }

    fn recover(&self, decision: Decision) -> Boxed<Result<LostKeys, String>> {
        let this = self.clone();
        Box::pin(async move {
            let mut state = Arc::clone(&this.store.state).lock_owned().await;
            let map = this.map.clone();
            let settled = spawn_blocking(move || this.decide(&mut state, &decision)).await;
            let settled = settled.map_err(|error| format!("the decision did not complete: {error}"))??;

            // The decision stands even if the node is still looking for its cluster.
            let _ = map.wait_until_open(OPENING_TIME).await;
            Ok(settled)
        })
    }
}

impl StoredMap {
    /// Returns what the decision has settled.
    fn decide(&self, state: &mut State, decision: &Decision) -> Result<LostKeys, String> {
        let StoredMap { store, map } = self;
        // The file may have been mended just now. A failure shows in what is lost, or in the next update.
        let _ = store.update(state, map);
        let mut lost = state.lost(Some(map));

        match (decision, &lost.unreadable, &mut state.file) {
            (Decision::Restore { keys }, None, Some(file)) => {
                if let Some(keys) = keys {
                    if let Some(key) = keys.iter().find(|key| lost.values.iter().all(|it| it.key != **key)) {
                        return Err(format!(
                            "no value of {key:?} is set aside; 'tidings shared recover' lists those that are"
                        ));
                    }
                    lost.values.retain(|it| keys.contains(&it.key));
                }
                adopt_entries(map, &file.to_restore(map, keys.as_ref()));
                release_map(map);
                info!(values = lost.values.len(), "restored shared keys on request");
            }
            (Decision::Restore { .. }, cause, _) => {
                let cause = cause.as_deref().unwrap_or(SHARED);
                return Err(format!("{cause}; remove the cause, put a backup in the file's place, or discard it"));
            }
            (Decision::Discard {}, None, Some(file)) => {
                file.discard_lost();
                store.write(file, MapFile::commit)?;
                info!(values = lost.values.len(), "discarded stored shared keys on request");
            }
            (Decision::Discard {}, _, file) => {
                match file {
                    Some(damaged) => store.write(damaged, MapFile::commit)?,
                    None => MapFile::move_away(&store.directory.path).map_err(|error| {
                        format!("cannot move {SHARED} away: {error}; move it out of data_dir yourself")
                    })?,
                }
                // A file that was moved away is read again, as an empty one.
                state.unreadable.take_if(|_| file.is_some());
                lost.values.clear();
                info!("gave up the unreadable {SHARED} on request");
            }
        }

        store.update(state, map).map_err(|cause| format!("the decision stands, but is not on the disk: {cause}"))?;
        Ok(lost)
    }
}
