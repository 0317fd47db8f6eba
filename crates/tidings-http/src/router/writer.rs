//! Lets the agent take over the API's writes, in order to store or refuse them.

use std::sync::Arc;

use axum::http::StatusCode;
use tidings_tokio::Lifetime;
use tokio::sync::Mutex;

use super::api::ClusterApi;
use super::problem::Problem;

/// Changes the node's own keys on behalf of the API. Calls of `set` and `delete` come one at a time, and may block.
pub trait KeyWriter: Send + Sync + 'static {
    /// Like [`set`](KeyWriter::set), but returns `None` instead of blocking. It is called first, and at any time.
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
}

pub(super) struct SharedWriter {
    pub(super) keys: Arc<dyn KeyWriter>,
    /// Locked during a call that may block.
    pub(super) turn: Arc<Mutex<()>>,
}

impl ClusterApi {
    pub(super) async fn set_key(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, Problem> {
        let Some(writer) = &self.writer else { return Ok(self.cluster.set_with(key, value, lifetime)?) };
        if let Some(result) = writer.keys.try_set(key, value, lifetime) {
            return result;
        }

        let key = key.to_owned();
        let value = value.to_owned();
        in_turn(writer, move |writer| writer.set(&key, &value, lifetime)).await
    }

    pub(super) async fn delete_key(&self, key: &str) -> Result<Option<u64>, Problem> {
        let Some(writer) = &self.writer else { return Ok(self.cluster.delete(key)?) };
        let key = key.to_owned();
        in_turn(writer, move |writer| writer.delete(&key)).await
    }
}

/// Waits for the writer without occupying a thread. Once `write` has begun, it completes even if the caller hangs up.
async fn in_turn<T: Send + 'static>(
    writer: &SharedWriter,
    write: impl FnOnce(&dyn KeyWriter) -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let turn = Arc::clone(&writer.turn).lock_owned().await;
    let keys = Arc::clone(&writer.keys);
    let written = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        write(&*keys)
    });
    written.await.unwrap_or_else(|error| {
        let detail = format!("the write did not complete ({error}); this is a defect, please report it");
        Err(Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "defect", detail))
    })
}
