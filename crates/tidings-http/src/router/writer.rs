//! Lets the agent take over the API's writes, in order to store or refuse them.

use std::sync::Arc;

use axum::http::StatusCode;
use tidings_tokio::Lifetime;
use tokio::sync::Mutex;

use super::api::ClusterApi;
use super::problem::Problem;

/// Changes the node's own keys on behalf of the API. Calls come one at a time, and may block.
pub trait KeyWriter: Send + 'static {
    /// Sets a key and returns its version.
    ///
    /// # Errors
    ///
    /// Returns the answer for the caller. Nothing has changed.
    fn set(&mut self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, Problem>;

    /// Deletes a key and returns the version of the deletion, or `None` if there is no such key.
    ///
    /// # Errors
    ///
    /// Returns the answer for the caller. Nothing has changed.
    fn delete(&mut self, key: &str) -> Result<Option<u64>, Problem>;
}

pub(super) type SharedWriter = Arc<Mutex<dyn KeyWriter>>;

impl ClusterApi {
    pub(super) async fn set_key(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, Problem> {
        let Some(writer) = &self.writer else { return Ok(self.cluster.set_with(key, value, lifetime)?) };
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
    write: impl FnOnce(&mut dyn KeyWriter) -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let mut writer = Arc::clone(writer).lock_owned().await;
    tokio::task::spawn_blocking(move || write(&mut *writer)).await.unwrap_or_else(|error| {
        let detail = format!("the write did not complete ({error}); this is a defect, please report it");
        Err(Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "defect", detail))
    })
}
