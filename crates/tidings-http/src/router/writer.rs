//! Lets the agent take over the API's writes, in order to store or refuse them.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};

use axum::http::StatusCode;
use tidings_tokio::Lifetime;
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::problem::Problem;

/// Changes the node's own keys on behalf of the API. Calls of `set` and `delete` come one at a time, and may block.
pub trait KeyWriter: Send + Sync + 'static {
    /// Like [`set`](KeyWriter::set), but returns `None` instead of blocking. It is called first, even while
    /// another key is being written.
    fn try_set(&self, key: &str, value: &str, lifetime: Lifetime) -> Option<Result<u64, Problem>>;

    /// Sets a key and returns its version.
    ///
    /// # Errors
    ///
    /// Returns the answer for the caller. Nothing has changed.
    fn set(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, Problem>;

    /// Deletes a key and returns the version of the deletion, or `None` if there is no such key.
    ///
    /// # Errors
    ///
    /// Returns the answer for the caller. Nothing has changed.
    fn delete(&self, key: &str) -> Result<Option<u64>, Problem>;

    /// Returns whether writes outlast a restart.
    fn is_durable(&self) -> bool {
        false
    }
}

pub(super) struct SharedWriter {
    pub(super) keys: Arc<dyn KeyWriter>,
    /// Locked during a call that may block.
    turn: Arc<Mutex<()>>,
    /// A fair lock for each key that is being written. Without it, a renewal could overtake a deletion that waits for
    /// the disk, and be lost when that lands.
    key_locks: std::sync::Mutex<BTreeMap<String, Arc<Mutex<()>>>>,
}

impl SharedWriter {
    pub(super) fn new(keys: Arc<dyn KeyWriter>) -> SharedWriter {
        SharedWriter { keys, turn: Arc::default(), key_locks: BTreeMap::new().into() }
    }

    pub(super) async fn set(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, Problem> {
        let key_lock = self.lock_key(key).await;
        if let Some(result) = self.keys.try_set(key, value, lifetime) {
            return result;
        }

        let key = key.to_owned();
        let value = value.to_owned();
        in_turn(self, key_lock, move |writer| writer.set(&key, &value, lifetime)).await
    }

    pub(super) async fn delete(&self, key: &str) -> Result<Option<u64>, Problem> {
        let key_lock = self.lock_key(key).await;
        let key = key.to_owned();
        in_turn(self, key_lock, move |writer| writer.delete(&key)).await
    }

    /// Waits for the earlier writes of `key`.
    fn lock_key(&self, key: &str) -> impl Future<Output = OwnedMutexGuard<()>> {
        let mut locks = self.key_locks.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(key.to_owned()).or_default()).lock_owned()
    }
}

/// Waits for the writer without occupying a thread. Once `write` has begun, it completes even if the caller hangs up.
async fn in_turn<T: Send + 'static>(
    writer: &SharedWriter,
    key_lock: OwnedMutexGuard<()>,
    write: impl FnOnce(&dyn KeyWriter) -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let turn = Arc::clone(&writer.turn).lock_owned().await;
    let keys = Arc::clone(&writer.keys);
    let written = tokio::task::spawn_blocking(move || {
        let _locks = (turn, key_lock);
        write(&*keys)
    });
    written.await.unwrap_or_else(|error| {
        let detail = format!("the write did not complete ({error}); this is a defect, please report it");
        Err(Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "defect", detail))
    })
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::mpsc::{Receiver, channel};

    use futures_lite::future::poll_once;

    use super::*;
    use crate::internal::AgentOptions;

    /// Takes every `set` for a renewal, while each deletion waits for the disk.
    struct SlowDisk {
        cluster: tidings_tokio::Cluster,
        fsync: std::sync::Mutex<Receiver<()>>,
    }

    impl KeyWriter for SlowDisk {
        fn try_set(&self, key: &str, value: &str, lifetime: Lifetime) -> Option<Result<u64, Problem>> {
            Some(self.set(key, value, lifetime))
        }

        fn set(&self, key: &str, value: &str, _: Lifetime) -> Result<u64, Problem> {
            Ok(self.cluster.set(key, value)?)
        }

        fn delete(&self, key: &str) -> Result<Option<u64>, Problem> {
            let _ = self.fsync.lock().unwrap().recv();
            Ok(self.cluster.delete(key)?)
        }
    }

    #[tokio::test]
    async fn write_waits_for_earlier_ones_of_its_key_and_for_no_others() {
        let cluster = tidings_tokio::Cluster::builder("one").start().await.unwrap();
        let (finish_fsync, fsync) = channel();
        let disk = SlowDisk { cluster: cluster.clone(), fsync: fsync.into() };
        let api = crate::Api::builder(&cluster).key_writer(Arc::new(disk)).into_state();
        let set = |key| api.set_key(key, "v", Lifetime::Forever);

        // One deletion has begun, and its caller has given up. Another waits for the disk's turn.
        assert!(poll_once(api.delete_key("begun")).await.is_none());
        let mut deletion = pin!(api.delete_key("queued"));
        assert!(poll_once(&mut deletion).await.is_none());

        let (mut begun, mut queued) = (pin!(set("begun")), pin!(set("queued")));
        assert!(poll_once(&mut begun).await.is_none() && poll_once(&mut queued).await.is_none());
        assert!(poll_once(set("other")).await.is_some());

        finish_fsync.send(()).unwrap();
        assert!(begun.await.is_ok());
        finish_fsync.send(()).unwrap();
        assert!(deletion.await.is_ok() && queued.await.is_ok());
        assert!(cluster.get("begun").is_some() && cluster.get("queued").is_some());
    }
}
