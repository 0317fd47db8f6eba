//! The API's writes, in an agent with checks or a data directory.

use axum::http::StatusCode;
use tidings_http::internal::{KeyWriter, Problem};
use tidings_tokio::{Cluster, Lifetime, WriteError};
use tracing::error;

use super::checks::Check;
use super::data_dir::DataDir;

/// Refuses writes to the keys of checks, and stores all others if there is a data directory.
pub(super) struct Writer {
    pub(super) cluster: Cluster,
    pub(super) checks: Vec<Check>,
    pub(super) data_dir: Option<DataDir>,
}

impl KeyWriter for Writer {
    fn set(&mut self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, Problem> {
        self.refuse_checked(key)?;
        // An invalid key must not be stored even for a moment: after a crash, it would prevent the start.
        self.cluster.check_set(key, value, lifetime)?;
        self.write(key, Some(value), lifetime, |cluster| cluster.set_with(key, value, lifetime))
    }

    fn delete(&mut self, key: &str) -> Result<Option<u64>, Problem> {
        self.refuse_checked(key)?;
        self.write(key, None, Lifetime::Forever, |cluster| cluster.delete(key))
    }
}

impl Writer {
    fn refuse_checked(&self, key: &str) -> Result<(), Problem> {
        if self.checks.iter().any(|check| check.writes(key)) {
            let detail = format!(
                "the key {key:?} belongs to a check; change it in the agent's settings, or set another key, such as \
                 mode=maintenance"
            );
            return Err(Problem::new(StatusCode::CONFLICT, "checked-key", detail));
        }
        Ok(())
    }

    fn write<T>(
        &mut self,
        key: &str,
        value: Option<&str>,
        lifetime: Lifetime,
        publish: impl FnOnce(&Cluster) -> Result<T, WriteError>,
    ) -> Result<T, Problem> {
        let Some(data_dir) = &mut self.data_dir else { return Ok(publish(&self.cluster)?) };
        match data_dir.write(key, value, lifetime, || publish(&self.cluster)) {
            Ok(published) => Ok(published?),
            Err(error) => {
                error!(key, "cannot store a write in data_dir: {error}");
                let detail = format!("the key {key:?} is unchanged, because data_dir cannot be written: {error}");
                Err(Problem::new(StatusCode::INSUFFICIENT_STORAGE, "not-stored", detail))
            }
        }
    }
}
