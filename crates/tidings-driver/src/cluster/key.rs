//! Changing the encryption key while the node runs.

use std::sync::PoisonError;

use tidings_core::internal::NodeIo;
use tidings_core::{Keys, Lifetime};

use super::Cluster;
use crate::encryption::key::ClusterKeys;
use crate::error::key::KeyError;
use crate::node::Shared;

impl<R> Cluster<R> {
    /// Reads the key file again, to change the encryption key without a restart. New connections use the new keys. The
    /// call blocks while it reads the file.
    ///
    /// If a key or `plaintext` is removed, the exchanges that are open are cut after `exchange_timeouts.total`, or after
    /// 20 s if that is sooner. A transfer resumes on a new connection.
    ///
    /// See [`Builder::key_file`](crate::Builder::key_file) for the steps of a key rotation.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has no key file, if the file is invalid, or if a live member and this node could not
    /// reach each other with the new keys. The node then keeps its current keys.
    pub fn reload_key(&self) -> Result<(), KeyError> {
        change_keys(self.shared(), None, Check::Members).map(drop)
    }

    /// Like [`reload_key`](Cluster::reload_key), but applies the keys even if that cuts this node off from live
    /// members. Returns the names of those members.
    ///
    /// To evict a member, change the key in the usual three steps on all other nodes, and force the last two.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has no key file, or if the file is invalid. The node then keeps its current keys.
    pub fn force_reload_key(&self) -> Result<Vec<String>, KeyError> {
        change_keys(self.shared(), None, Check::Nothing)
    }

    /// Like [`reload_key`](Cluster::reload_key), with keys in memory. A node with a key file uses these keys until it
    /// reads the file again.
    ///
    /// # Errors
    ///
    /// Returns an error if the node was started without keys, or if a live member and this node could not reach each other
    /// with the new keys. The node then keeps its current keys.
    pub fn set_keys(&self, keys: ClusterKeys) -> Result<(), KeyError> {
        change_keys(self.shared(), Some(keys), Check::Members).map(drop)
    }

    /// Like [`force_reload_key`](Cluster::force_reload_key), with keys in memory.
    ///
    /// # Errors
    ///
    /// Returns an error if the node was started without keys, or has left.
    pub fn force_set_keys(&self, keys: ClusterKeys) -> Result<Vec<String>, KeyError> {
        change_keys(self.shared(), Some(keys), Check::Nothing)
    }
}

/// The check to make before new keys are applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    /// This node and each live member must still reach each other.
    Members,
    Nothing,
}

/// Switches to `keys`, or to the keys in the node's file if `keys` is `None`, and publishes their ids. Returns the live
/// members that the change cuts off. After an error, the old keys stay in use.
fn change_keys(shared: &Shared, keys: Option<ClusterKeys>, check: Check) -> Result<Vec<String>, KeyError> {
    let keyring = shared.protection.given_key().ok_or(KeyError::NotConfigured)?;
    let _alone = keyring.reloading.lock().unwrap_or_else(PoisonError::into_inner);
    let keys = keyring.load(keys)?;

    let members = shared.read(|node, _| node.members_cut_off_by(&keys));
    if check == Check::Members && !members.is_empty() {
        return Err(KeyError::CutsOff { members });
    }

    let published = keys.ids();
    shared
        .with_node(|node, now| node.set(now, Keys::PUBLISHED_AS, &published, Lifetime::Forever))
        .map_err(KeyError::Publish)?;
    let credentials = keyring.replace(keys);

    let handshake = shared.protection.handshake();
    shared.with_node(|node, now| node.set_handshake(now, handshake));
    shared.shorten_leases(credentials);
    Ok(members)
}
