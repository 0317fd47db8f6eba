//! Checks the API's writes of own keys, and publishes them.

use std::sync::{Arc, Mutex};

use axum::http::StatusCode;
use tidings_http::internal::Problem;
use tidings_services::internal::keys::{
    FORMER_MODE_KEY, HOST_DRAIN_KEY, MAINTENANCE, MODE_KEY, Role, check_instance, classify, doubt, is_drain,
};
use tidings_services::internal::registry::{Registrations, check_count};
use tidings_tokio::{Cluster, Lifetime};
use tracing::warn;

use super::lock;
use crate::agent::Settings;
use crate::agent::checks::Check;

/// A new value of an own key, or with `None` its deletion.
pub(in crate::agent) struct Write {
    pub(in crate::agent) key: String,
    pub(in crate::agent) value: Option<String>,
    pub(in crate::agent) lifetime: Lifetime,
}

/// The version of a write. It is `None` for the deletion of a key that does not exist.
pub(in crate::agent) type Written = Result<Option<u64>, Problem>;

impl Write {
    pub(super) fn deletion(key: &str) -> Write {
        Write { key: key.to_owned(), value: None, lifetime: Lifetime::Forever }
    }
}

pub(in crate::agent) struct Publisher {
    pub(in crate::agent) cluster: Cluster,
    pub(in crate::agent) registrations: Arc<Registrations>,
    /// Locked while a key is published, so that no write overtakes a reload that gives its key to a check, and new instances
    /// are counted.
    pub(super) checks: Mutex<Vec<Check>>,
    has_data_dir: bool,
}

impl Publisher {
    pub(in crate::agent) fn new(
        cluster: Cluster,
        registrations: Arc<Registrations>,
        settings: &Settings,
    ) -> Arc<Publisher> {
        let checks = settings.checks.clone().into();
        Arc::new(Publisher { cluster, registrations, checks, has_data_dir: settings.has_data_dir() })
    }

    pub(in crate::agent) fn publish(&self, write @ Write { key, value, lifetime }: &Write) -> Written {
        let checks = lock(&self.checks);
        self.check_key(write, &checks)?;
        let Some(value) = value else { return Ok(self.registrations.delete(key)?) };

        let warning = self.warning(key, value);
        let version = self.registrations.set(key, value, *lifetime)?;
        warning.inspect(|warning| warn!("{warning}"));
        Ok(Some(version))
    }

    /// Returns the deletions of the keys that a write outdates by ending the host's drain. They must not count for the next one.
    pub(in crate::agent) fn outdated_by(&self, Write { key, value, .. }: &Write) -> Vec<Write> {
        let ends_drain = key == MODE_KEY
            && value.as_deref() != Some(MAINTENANCE)
            && self.registrations.get(key).as_deref() == Some(MAINTENANCE);
        let is_outdated = |other: &&str| ends_drain && self.registrations.get(other).is_some();
        [HOST_DRAIN_KEY, FORMER_MODE_KEY].into_iter().filter(is_outdated).map(Write::deletion).collect()
    }

    fn check_key(&self, Write { key, value, .. }: &Write, checks: &[Check]) -> Result<(), Problem> {
        value.as_ref().map_or(Ok(()), |value| self.check_registration(key, value))?;
        if checks.iter().any(|check| check.writes(key)) {
            let detail = format!(
                "the key {key:?} belongs to a check; change it in the agent's settings, or set another key, such as \
                 mode=maintenance"
            );
            return Err(Problem::new(StatusCode::CONFLICT, "checked-key", detail));
        }
        Ok(())
    }

    fn check_registration(&self, key: &str, value: &str) -> Result<(), Problem> {
        check_instance(key, Some(value))
            .map_err(|detail| Problem::new(StatusCode::BAD_REQUEST, "bad-instance", detail))?;
        match classify(key) {
            Some((service, Role::Address(id))) if self.registrations.get(key).is_none() => {
                let mut ids = self.registrations.ids(&service);
                ids.insert(id.to_owned());
                check_count(&service, ids.len())
                    .map_err(|detail| Problem::new(StatusCode::CONFLICT, "too-many-instances", detail))
            }
            Some((service, Role::List)) if self.registrations.needs_list(&service) => {
                let detail = format!("the agent derives the key {key:?}; set agent.instance.{service}/ID instead");
                Err(Problem::new(StatusCode::CONFLICT, "derived-key", detail))
            }
            _ => Ok(()),
        }
    }

    /// Returns what to log about a write. A renewal gets no second warning.
    fn warning(&self, key: &str, value: &str) -> Option<String> {
        let warning = if !self.has_data_dir && is_drain(key, value) {
            format!("the drain in {key:?} ends if the agent restarts, because it has no data_dir")
        } else {
            doubt(key, Some(value))?
        };
        (self.registrations.get(key).as_deref() != Some(value)).then_some(warning)
    }
}

/// For writes that are stored before they are published.
#[cfg(feature = "data-dir")]
impl Publisher {
    /// Returns the refusal that [`publish`](Publisher::publish) would give now.
    pub(in crate::agent) fn check(&self, write @ Write { key, value, lifetime }: &Write) -> Result<(), Problem> {
        self.check_key(write, &lock(&self.checks))?;
        Ok(value.as_ref().map_or(Ok(()), |value| self.cluster.check_set(key, value, *lifetime))?)
    }

    pub(in crate::agent) fn room(&self) -> Room {
        let own = self.cluster.node_state(&self.cluster.id()).unwrap_or_default();
        let limits = self.cluster.config().limits;
        Room {
            keys: limits.max_keys_per_node.saturating_sub(own.entries()),
            bytes: limits.max_state_bytes_per_node.saturating_sub(own.bytes()),
        }
    }
}

/// What the node's limits leave for writes that are all checked before the first is published.
#[cfg(feature = "data-dir")]
pub(in crate::agent) struct Room {
    keys: usize,
    bytes: usize,
}

#[cfg(feature = "data-dir")]
impl Room {
    /// Returns whether a write's check holds whatever the earlier ones do. That of the mode depends on the host's drain.
    pub(in crate::agent) fn take(&mut self, Write { key, value, .. }: &Write) -> bool {
        // An instance may bring two derived keys along.
        let bytes = 3 * (key.len() + value.as_ref().map_or(0, String::len) + tidings_tokio::core::ENTRY_OVERHEAD);
        (self.keys, self.bytes) = (self.keys.saturating_sub(3), self.bytes.saturating_sub(bytes));
        self.keys > 0 && self.bytes > 0 && key != MODE_KEY
    }
}
