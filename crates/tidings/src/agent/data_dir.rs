//! The data directory: the members, and the keys that were set or deleted through the API.
//!
//! This module decides what is stored and what a start makes of it. [`store`] defines the format.

mod error;
mod store;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tidings_tokio::{Cluster, Lifetime};
use tracing::{info, warn};

pub(crate) use self::error::DataError;
use self::store::{Owner, Row, Store};
use super::Settings;

/// An open data directory. No other process can open it meanwhile.
pub(super) struct DataDir {
    path: PathBuf,
    store: Store,
    /// The key-values in the settings.
    configured: BTreeMap<String, String>,
    /// The stored writes that still count, until [`resume`](DataDir::resume) takes them.
    restored: BTreeMap<String, Row>,
    /// The keys whose settings were edited after their stored write.
    outdated: Vec<String>,
}

impl DataDir {
    /// Opens or creates the directory, and reads it. Changes no stored key.
    pub(super) fn open(path: &Path, settings: &Settings) -> Result<DataDir, DataError> {
        let owner = Owner { name: settings.name.clone(), cluster_id: settings.protocol.cluster_id.clone() };
        let store = Store::open(path, &owner)?;
        let configured = BTreeMap::from_iter(settings.key_values.iter().cloned());
        let mut restored = BTreeMap::new();
        let mut outdated = Vec::new();
        for row in store.rows()? {
            let is_checked = settings.checks.iter().any(|check| check.writes(&row.key));
            if is_checked || row.setting.as_ref() != configured.get(&row.key) {
                outdated.push(row.key);
            } else {
                restored.insert(row.key.clone(), row);
            }
        }
        Ok(DataDir { path: path.to_owned(), store, configured, restored, outdated })
    }

    /// Returns the file in which the node remembers its members.
    pub(super) fn members_file(&self) -> PathBuf {
        self.path.join(store::MEMBERS)
    }

    /// Applies the stored writes to the key-values with which the node will start.
    pub(super) fn restore(&self, key_values: &mut Vec<(String, String)>) {
        key_values.retain(|(key, _)| !self.restored.contains_key(key));
        let now = now_ms();
        for row in self.restored.values() {
            if let Some(value) = &row.value
                && time_left(row, now) != Some(Duration::ZERO)
            {
                key_values.push((row.key.clone(), value.clone()));
            }
        }
    }

    /// Completes a successful start: lets the lifetimes run on, and removes the outdated writes.
    pub(super) fn resume(&mut self, cluster: &Cluster) {
        for (key, row) in std::mem::take(&mut self.restored) {
            let Some(left) = time_left(&row, now_ms()) else { continue };
            let Some(value) = cluster.get(&key) else { continue };
            // The key may have expired since `restore`, and a lifetime cannot be zero.
            let lifetime = Lifetime::For(left.max(Duration::from_millis(1)));
            if let Err(error) = cluster.set_with(&key, value, lifetime) {
                warn!(key, %error, "cannot restore the lifetime of a key");
            }
        }
        for key in std::mem::take(&mut self.outdated) {
            info!(key, "the settings of this key were edited, so its stored change no longer applies");
            if let Err(error) = self.store.replace(&key, None, now_ms()) {
                warn!(key, "cannot remove an outdated key from data_dir: {error}");
            }
        }
    }

    /// Stores a new value, or a deletion, and then calls `publish`. So no member sees a change that a crash could
    /// undo. If `publish` fails, the stored change is taken back.
    pub(super) fn write<T, E>(
        &mut self,
        key: &str,
        value: Option<&str>,
        lifetime: Lifetime,
        publish: impl FnOnce() -> Result<T, E>,
    ) -> Result<Result<T, E>, DataError> {
        let now = now_ms();
        let row = Row {
            key: key.to_owned(),
            value: value.map(str::to_owned),
            setting: self.configured.get(key).cloned(),
            written_ms: now,
            expires_ms: match lifetime {
                Lifetime::For(time) => Some(now.saturating_add(millis(time))),
                Lifetime::Forever | Lifetime::GracePeriod => None,
            },
        };
        // A deletion needs a row only to hide a value in the settings.
        let row = if row.value.is_some() || row.setting.is_some() { Some(&row) } else { None };
        let previous = self.store.replace(key, row, now)?;
        let published = publish();
        if published.is_err() {
            self.store.replace(key, previous.as_ref(), now)?;
        }
        Ok(published)
    }
}

/// Returns what is left of a key's lifetime, if it has one. If the clock was set back, that is at most all of it.
fn time_left(row: &Row, now_ms: i64) -> Option<Duration> {
    let left = row.expires_ms?.saturating_sub(now_ms.max(row.written_ms));
    Some(Duration::from_millis(u64::try_from(left).unwrap_or(0)))
}

fn now_ms() -> i64 {
    millis(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_set_back_never_exceeds_the_full_key_lifetime() {
        let row = Row { key: "k".into(), value: None, setting: None, written_ms: 5_000, expires_ms: Some(8_000) };
        let left = [0, 6_000, 9_000].map(|now| time_left(&row, now).unwrap().as_millis());
        assert_eq!(left, [3_000, 2_000, 0]);
    }
}
