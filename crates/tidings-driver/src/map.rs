//! The handle of the shared map. Its protocol is in the core.

mod changes;
mod error;
mod future_writes;
mod handover;
pub(crate) mod participation;
pub(crate) mod task;
mod wait;
mod warnings;
mod watchers;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::{Message, SharedEntry, SharedStats};

use crate::node::Shared;
use participation::Participation;

pub use changes::SharedChanges;
pub use error::SharedError;

/// Keys that belong to the cluster: any participant may write them, and they outlive their writer.
///
/// The participants are the members that have turned on [`Builder::shared_map`](crate::Builder::shared_map). Each holds
/// the whole map in memory, within fixed [limits](crate::SharedLimit). Reads take no lock, and writes return at once.
///
/// **The last writer wins. Of two concurrent writes to a key, one is lost, and neither writer is told.** So the map is no
/// lock, and cannot elect a leader or count.
///
/// ```
/// # use std::time::Duration;
/// # use tidings_driver::{Cluster, Runtime};
/// # async fn example<R: Runtime>() -> Result<(), Box<dyn std::error::Error>> {
/// let cluster = Cluster::<R>::builder("one").shared_map(true).start().await?;
/// let map = cluster.shared_map()?;
/// map.wait_until_open(Duration::from_secs(30)).await?;
///
/// let written = map.set("log-level", "debug")?;
/// map.wait_for_copies(&written, 1, Duration::from_secs(5)).await?;
/// assert_eq!(map.get("log-level").as_deref(), Some("debug"));
/// # Ok(())
/// # }
/// ```
///
/// Clones refer to the same map. They do not keep the node running; after it has stopped, they can still be read.
#[derive(Clone)]
pub struct SharedMap {
    node: Arc<Shared>,
    participation: Arc<Participation>,
}

impl SharedMap {
    pub(crate) fn new(node: &Arc<Shared>, participation: Arc<Participation>) -> SharedMap {
        SharedMap { node: Arc::clone(node), participation }
    }

    /// Takes the application's next message from the inbox, which the map's own messages share.
    pub(crate) fn receive(&self) -> Option<Message> {
        self.participation.receive(&self.node)
    }

    /// Returns whether this node has fetched the map. Until then, reads may miss keys, and writes fail.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.participation.opened.is_raised()
    }

    /// The value of a key. Until the map [is open](SharedMap::is_open), it may be outdated, and `None` does not show that
    /// the key is unset.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Arc<str>> {
        self.participation.view.load().get(key)?.value.clone()
    }

    /// A key with its stamp, even if it is deleted.
    #[must_use]
    pub fn entry(&self, key: &str) -> Option<SharedEntry> {
        self.participation.view.load().get(key).cloned()
    }

    /// The keys that begin with `prefix` and have a value, in order.
    #[must_use]
    pub fn list(&self, prefix: &str) -> Vec<SharedEntry> {
        self.participation.view.load().list(prefix)
    }

    /// All entries in order of key, including the deletions: what
    /// [`Builder::restore_shared_map`](crate::Builder::restore_shared_map) needs.
    #[must_use]
    pub fn entries(&self) -> Vec<SharedEntry> {
        self.participation.view.load().entries()
    }

    /// The values that the map has left out, in order of key:
    ///
    /// - Values that this node wrote before it had met any participant, if the cluster had another for the key.
    /// - Values that may have been deleted: they are older than thousands of deletions that this node has missed while it
    ///   was [down](crate::Builder::restore_shared_map) or cut off, and its peers lack them.
    ///
    /// [`set`](SharedMap::set) such a key to restore it, or [`delete`](SharedMap::delete) it. Until then, the node warns
    /// with `shared-set-aside`. [`entries`](SharedMap::entries) does not include these values.
    #[must_use]
    pub fn set_aside(&self) -> Vec<SharedEntry> {
        self.participation.lock().map.set_aside()
    }

    /// Returns a stream of the keys that begin with `prefix`: first their present values, then their changes.
    pub fn changes(&self, prefix: impl Into<String>) -> SharedChanges {
        SharedChanges::new(self.clone(), prefix.into())
    }

    /// Sets a key, and returns the entry for [`wait_for_copies`](SharedMap::wait_for_copies). Its stamp is the wall clock
    /// in milliseconds, raised above the key's last stamp. So it replaces what this node has seen, whatever the clocks say.
    ///
    /// Until this node has met another participant, its writes replace nothing in a cluster that it meets later. See
    /// [`set_aside`](SharedMap::set_aside).
    ///
    /// # Errors
    ///
    /// Returns an error if the map is not open, the node has stopped, the key is empty or a limit is exceeded.
    pub fn set(&self, key: &str, value: &str) -> Result<SharedEntry, SharedError> {
        self.participation.write(&self.node, key, Some(value), None)
    }

    /// Sets a key with your own stamp, such as a position in a log. Returns the entry that the map then has, which is the
    /// former one if that has a higher stamp.
    ///
    /// A deletion has an automatic stamp, so it beats later values with small stamps.
    ///
    /// # Errors
    ///
    /// The same as for [`set`](SharedMap::set). The stamp must be below 2^52.
    pub fn set_stamped(&self, key: &str, value: &str, stamp: u64) -> Result<SharedEntry, SharedError> {
        self.participation.write(&self.node, key, Some(value), Some(stamp))
    }

    /// Deletes a key, and returns the entry for [`wait_for_copies`](SharedMap::wait_for_copies). The deletion is recorded
    /// even if this node has no value, since one may be on its way. The map keeps the 4,096 highest deletions.
    ///
    /// # Errors
    ///
    /// The same as for [`set`](SharedMap::set), but a full map is no obstacle.
    pub fn delete(&self, key: &str) -> Result<SharedEntry, SharedError> {
        self.participation.write(&self.node, key, None, None)
    }

    /// The map's size and counters.
    #[must_use]
    pub fn stats(&self) -> SharedStats {
        self.participation.lock().map.stats()
    }
}

impl fmt::Debug for SharedMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedMap").field("node", &self.node.id).field("open", &self.is_open()).finish_non_exhaustive()
    }
}

/// Merges saved entries after the start, for an agent whose disk could not be read then. Skips invalid ones.
/// `may_be_foreign` withholds them as `Resumption::is_withheld` does.
pub fn restore_map(map: &SharedMap, saved: &[SharedEntry], may_be_foreign: bool) {
    let mut state = map.participation.lock();
    participation::restore(&mut state.map, saved, may_be_foreign);
    map.participation.flush(&map.node, &mut state);
}

/// Merges entries that the operator has chosen, however old they are.
pub fn adopt_entries(map: &SharedMap, entries: &[SharedEntry]) {
    let mut state = map.participation.lock();
    state.map.replica.adopt(map.node.clock.now(), entries);
    map.participation.flush(&map.node, &mut state);
}

/// Returns the values that were written alone and have lost to the cluster's, and leaves them to the agent's disk.
#[must_use]
pub fn take_written_alone(map: &SharedMap) -> Vec<SharedEntry> {
    map.participation.lock().map.replica.take_written_alone()
}

/// Returns whether the node has never met a participant, so that its entries must replace none of a cluster's.
#[must_use]
pub fn is_map_alone(map: &SharedMap) -> bool {
    map.participation.lock().map.replica.is_alone()
}

/// Returns whether the map stays closed because the participants from which it was fetching have gone.
#[must_use]
pub fn is_map_cut_short(map: &SharedMap) -> bool {
    map.participation.lock().map.replica.is_cut_short()
}

/// Returns the values that may have been deleted, and leaves them to the agent's disk.
#[must_use]
pub fn take_set_aside(map: &SharedMap) -> Vec<SharedEntry> {
    map.participation.lock().map.replica.take_set_aside()
}

/// Returns whether the map stays closed because the agent has lost its stored entries, and no peer has supplied any.
#[must_use]
pub fn is_map_held(map: &SharedMap) -> bool {
    !map.is_open() && map.participation.lock().map.replica.is_held()
}

/// Lets a held map open.
pub fn release_map(map: &SharedMap) {
    map.participation.lock().map.replica.set_held(false);
    map.participation.wake.notify(1);
}

/// Returns whether the open map has refused withheld entries as another cluster's.
#[must_use]
pub fn has_refused_saved(map: &SharedMap) -> bool {
    map.participation.lock().map.replica.has_refused_saved()
}

/// The age of the oldest deletion that the map keeps, by its stamp.
#[must_use]
pub fn oldest_deletion_age(map: &SharedMap) -> Option<Duration> {
    let stamp = map.participation.lock().map.replica.deletions().first()?.0;
    Some(map.participation.unix_time().saturating_sub(Duration::from_millis(stamp)))
}
