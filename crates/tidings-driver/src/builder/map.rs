//! The builder's options for the shared map.

use std::sync::Arc;

use tidings_core::{Dialect, Node};

use super::Builder;
use super::error::StartError;
use crate::map::SharedEntry;
use crate::map::participation::Participation;
use crate::map::replica::Replica;
use crate::runtime::Runtime;

/// The smallest `max_payload_size` that has room for a page of entries.
const MIN_PAYLOAD_SIZE: usize = 24_000;

impl<R: Runtime> Builder<R> {
    /// Lets this node take part in the [`SharedMap`](crate::SharedMap), which
    /// [`Cluster::shared_map`](crate::Cluster::shared_map) then returns. Default: `false`.
    ///
    /// Give each participant several seeds, or let it [remember members](Builder::remember_members). A node that is its
    /// own only seed opens the map before it has met the others.
    pub fn shared_map(mut self, is_enabled: bool) -> Self {
        self.shared_map = if is_enabled { self.shared_map.or(Some(Vec::new())) } else { None };
        self
    }

    /// Turns on the shared map, and starts it from saved [`entries`](crate::SharedMap::entries). Include the deletions, or
    /// deleted values come back from other saved copies.
    pub fn restore_shared_map(mut self, entries: Vec<SharedEntry>) -> Self {
        self.shared_map = Some(entries);
        self
    }

    /// Creates the map's state, if the node has a map.
    pub(super) fn participation(&self, node: &Node) -> Result<Option<Arc<Participation>>, StartError> {
        let Some(saved) = &self.shared_map else { return Ok(None) };
        let [a, b, c, d, e, f, g, h, ..] = R::random_seed().map_err(StartError::Random)?;

        let replica = Replica::new(node.id().name(), u64::from_le_bytes([a, b, c, d, e, f, g, h]), saved);
        let max_inbox_bytes = node.config().limits.max_queued_message_bytes;
        Ok(Some(Arc::new(Participation::new(replica, max_inbox_bytes, R::wall_clock))))
    }
}

/// Checks that the node can have a map with these entries.
pub(super) fn check(node: &Node, saved: &[SharedEntry]) -> Result<(), StartError> {
    let field = "shared_map";
    if node.dialect() != Dialect::Tidings {
        let allowed = "possible with a shared map, which needs messages; leave dialect unset";
        return Err(StartError::Setting { field, value: "aiocluster's dialect".into(), allowed });
    }
    let payload_size = node.config().max_payload_size;
    if payload_size < MIN_PAYLOAD_SIZE {
        let allowed = "enough for a shared map; raise it to 24000 or more";
        return Err(StartError::Setting { field, value: format!("a max_payload_size of {payload_size}"), allowed });
    }

    match saved.iter().find(|entry| entry.check().is_err()) {
        None => Ok(()),
        Some(entry) => Err(StartError::Setting {
            field: "restore_shared_map",
            value: format!("the entry for {:?}", entry.key),
            allowed: "valid: a key has 1 to 512 bytes, a value up to 16384, and a stamp is below 2^53",
        }),
    }
}
