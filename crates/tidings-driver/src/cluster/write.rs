//! Writing the node's own key-values.

use std::fmt::{self, Display};
use std::sync::Arc;

use tidings_core::internal::protect_key;
use tidings_core::{Batch, Instant, Lifetime, SetError, VersionedValue};

use super::Cluster;
use crate::node::recording::Machine;

/// Why a write failed. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WriteError {
    /// The node has left or is shut down, so the change would reach nobody.
    Stopped,
    /// The node rejected the change: it exceeds a limit, uses a reserved key, or expects a different version.
    Refused(SetError),
    /// The value cannot be represented in JSON, for example a map whose keys are not strings.
    #[cfg(feature = "json")]
    NotSerializable {
        /// The key.
        key: String,
        /// The reason.
        reason: String,
    },
}

impl Display for WriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WriteError::Stopped => {
                f.write_str("the node has left or is shut down, so the change would reach nobody; start it again first")
            }
            WriteError::Refused(error) => error.fmt(f),
            #[cfg(feature = "json")]
            WriteError::NotSerializable { key, reason } => {
                write!(f, "the value of key {key:?} cannot be encoded as JSON: {reason}")
            }
        }
    }
}

impl std::error::Error for WriteError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            WriteError::Refused(error) => Some(error),
            _ => None,
        }
    }
}

/// # Writing
///
/// A node writes only its own keys. Values are strings; the write methods accept anything that implements `Display`.
/// Encode binary data first, for example as base64, because the wire format shared with aiocluster nodes carries only
/// strings.
///
/// A node with an encryption key reserves `cluster.key`: setting it fails, and deleting it does nothing.
///
/// ```
/// # use tidings_driver::{Cluster, Runtime, WriteError, core::Batch};
/// # fn example<R: Runtime>(cluster: &Cluster<R>) -> Result<(), WriteError> {
/// cluster.set("port", 8080)?;
/// cluster.set(String::from("zone"), String::from("b"))?;
///
/// // Peers see a short batch whole, unless a member is far behind.
/// cluster.write(Batch::new().set("host", "10.0.0.7").set("port", 8081).delete("socket"))?;
///
/// // Fails if another task writes the key between the read and the write.
/// let seen = cluster.get_versioned("port").map(|port| port.version);
/// cluster.compare_and_set("port", seen, 8082)?;
/// # Ok(())
/// # }
/// ```
impl<R> Cluster<R> {
    /// Sets one of the node's own keys without a TTL and returns its version. An unchanged value keeps its version,
    /// but loses any earlier TTL.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has stopped, a limit is exceeded, or the key is reserved. Nothing changes in that
    /// case.
    pub fn set(&self, key: impl AsRef<str>, value: impl Display) -> Result<u64, WriteError> {
        self.set_with(key, value, Lifetime::Forever)
    }

    /// Sets one of the node's own keys for `lifetime` and returns its version.
    ///
    /// # Errors
    ///
    /// The same as for [`set`](Cluster::set).
    pub fn set_with(&self, key: impl AsRef<str>, value: impl Display, lifetime: Lifetime) -> Result<u64, WriteError> {
        // Run the caller's conversions before locking the node, because they may use the cluster.
        let key = key.as_ref();
        let value = value.to_string();
        self.unless_stopped(|node, now| {
            self.check_unreserved(key)?;
            node.set(now, key, &value, lifetime)
        })
    }

    /// Checks whether a key-value is valid and within the limits now, without setting it. Use it to store a value
    /// elsewhere before any peer can see it.
    ///
    /// # Errors
    ///
    /// Returns the reason for which [`set_with`](Cluster::set_with) would refuse it.
    #[doc(hidden)]
    pub fn check_set(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<(), SetError> {
        self.check_unreserved(key)?;
        self.shared().read(|node, _| node.check_set(key, value, lifetime))
    }

    /// Applies all changes of a batch on this node, or none of them, and returns the node's new version.
    ///
    /// Readers on this node see all of the changes or none. Other members do only while none of them is far behind:
    /// [`Batch`] has the exact condition. Put facts that must never be seen apart into one value.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has stopped, a key's version differs from the one the batch expects, or any
    /// change is invalid. Nothing changes in that case.
    pub fn write(&self, mut batch: Batch) -> Result<u64, WriteError> {
        self.unless_stopped(|node, now| {
            if let Some(key) = self.shared().protection.reserved_key() {
                protect_key(&mut batch, key)?;
            }
            node.write(now, &batch)
        })
    }

    /// Sets one of the node's own keys if its current version is `expected`, and returns the new version. `None`
    /// expects a key that does not exist or is deleted. Use it to keep tasks of one program from overwriting each
    /// other's changes. It does not coordinate between nodes.
    ///
    /// # Errors
    ///
    /// The same as for [`set`](Cluster::set), and [`SetError::VersionMismatch`] if the key's version is not
    /// `expected`.
    pub fn compare_and_set(
        &self,
        key: impl Into<String>,
        expected: impl Into<Option<u64>>,
        value: impl Display,
    ) -> Result<u64, WriteError> {
        let key = key.into();
        self.write(Batch::new().if_version(key.clone(), expected).set(key, value))
    }

    /// Deletes one of the node's own keys and returns the version of its tombstone, or `None` if the key does not
    /// exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has stopped or the key is reserved. Nothing changes in that case.
    pub fn delete(&self, key: impl AsRef<str>) -> Result<Option<u64>, WriteError> {
        let key = key.as_ref();
        self.unless_stopped(|node, now| if self.is_reserved(key) { Ok(None) } else { node.delete(now, key) })
    }

    /// Schedules one of the node's own keys for deletion after `marked_for_deletion_grace_period`, 2 h by default.
    /// Until then it can still be read. Returns `None` if the key does not exist. To choose the TTL yourself, use
    /// [`set_with`](Cluster::set_with) and [`Lifetime::For`].
    ///
    /// # Errors
    ///
    /// The same as for [`delete`](Cluster::delete).
    pub fn delete_after_ttl(&self, key: impl AsRef<str>) -> Result<Option<u64>, WriteError> {
        let key = key.as_ref();
        self.unless_stopped(|node, now| if self.is_reserved(key) { Ok(None) } else { node.delete_after_ttl(now, key) })
    }

    /// Gives each of the node's own live keys a new version, with its value unchanged, so that every peer receives it
    /// again. Returns the number of keys. This emits no events and does not extend TTLs.
    ///
    /// Use it after an aiocluster node has joined late and lacks some of these keys because another aiocluster node truncated
    /// them. Nodes that run tidings never need it. Each call sends all of the node's keys through the whole cluster
    /// again, so do not call it periodically.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has stopped.
    pub fn republish(&self) -> Result<usize, WriteError> {
        self.unless_stopped(|node, now| Ok(node.republish(now)))
    }

    /// The value of one of the node's own keys.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Arc<str>> {
        self.shared().read(|node, _| node.get(key))
    }

    /// One of the node's own keys with its version and status, even if it is deleted.
    #[must_use]
    pub fn get_versioned(&self, key: &str) -> Option<VersionedValue> {
        self.shared().read(|node, _| node.get_versioned(key).cloned())
    }

    /// Sets one of the node's own keys to any serialisable value, encoded as JSON. Other nodes decode it with
    /// [`NodeState::get_json`](tidings_core::NodeState::get_json) or any JSON parser.
    ///
    /// # Errors
    ///
    /// The same as for [`set`](Cluster::set), and an error if the value cannot be encoded as JSON.
    #[cfg(feature = "json")]
    pub fn set_json(&self, key: impl AsRef<str>, value: &impl serde::Serialize) -> Result<u64, WriteError> {
        let key = key.as_ref();
        let no_json =
            |error: serde_json::Error| WriteError::NotSerializable { key: key.into(), reason: error.to_string() };
        self.set(key, serde_json::to_string(value).map_err(no_json)?)
    }

    /// Decodes the value of one of the node's own keys from JSON. Returns `None` if the key does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the value is not valid JSON, or does not match the type.
    #[cfg(feature = "json")]
    pub fn get_json<T: serde::de::DeserializeOwned>(&self, key: &str) -> Result<Option<T>, tidings_core::JsonError> {
        let own = self.shared().read(|node, _| node.node_state(node.id()).cloned());
        own.map_or(Ok(None), |own| own.get_json(key))
    }

    fn is_reserved(&self, key: &str) -> bool {
        self.shared().protection.reserved_key() == Some(key)
    }

    fn check_unreserved(&self, key: &str) -> Result<(), SetError> {
        if self.is_reserved(key) { Err(SetError::ReservedKey { key: key.to_owned() }) } else { Ok(()) }
    }

    pub(super) fn unless_stopped<T>(
        &self,
        act: impl FnOnce(&mut Machine, Instant) -> Result<T, SetError>,
    ) -> Result<T, WriteError> {
        let shared = self.shared();
        // Check while the node is locked, so that every accepted write precedes the leave notice.
        shared.with_node(|node, now| {
            if shared.lifecycle.is_ending() {
                Err(WriteError::Stopped)
            } else {
                act(node, now).map_err(WriteError::Refused)
            }
        })
    }
}
