//! The builder's options for the shared map.

use std::sync::Arc;

use tidings_core::internal::shared_map::{Obstacle, check_start};
use tidings_core::{MapParticipant, Node, SharedEntry};

use super::Builder;
use crate::error::start::StartError;
use crate::map::participation::{Participation, restore};
use crate::remembered::origin::Seeds;
use crate::runtime::Runtime;

/// What the agent has concluded about its stored members and shared entries.
#[derive(Clone, Copy, Debug)]
pub struct Resumption {
    /// How the seeds relate to the remembered members.
    pub seeds: Seeds,
    /// The saved entries may be another cluster's. They are merged only when the map opens, and only if it is empty or
    /// has one of them.
    pub is_withheld: bool,
    /// Stored entries are missing. The map stays closed until a peer supplies some, or the agent calls `release_map`.
    pub is_held: bool,
    /// The saved entries were written before the agent had met any participant.
    pub is_written_alone: bool,
}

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
    ///
    /// You can read the entries at once. Values that may have been deleted since are
    /// [set aside](crate::SharedMap::set_aside) when the map opens.
    pub fn restore_shared_map(mut self, entries: Vec<SharedEntry>) -> Self {
        self.shared_map = Some(entries);
        self
    }

    /// Creates the map's state, if the node has a map.
    pub(super) fn participation(&self, node: &Node) -> Option<Arc<Participation>> {
        let saved = self.shared_map.as_ref()?;
        let mut map = MapParticipant::new(node);
        if self.resumption.is_some_and(|it| it.is_written_alone) {
            map.replica.take_saved_for_lone();
        }
        restore(&mut map, saved, self.resumption.is_some_and(|it| it.is_withheld));
        map.replica.set_held(self.resumption.is_some_and(|it| it.is_held));
        Some(Arc::new(Participation::new(map, R::wall_clock, self.resumption.is_some())))
    }
}

/// Checks that the node can have a map with these entries.
pub(super) fn check(node: &Node, saved: &[SharedEntry]) -> Result<(), StartError> {
    check_start(node, saved).map_err(|obstacle| match obstacle {
        Obstacle::Dialect => StartError::Setting {
            field: "shared_map",
            value: "aiocluster's dialect".into(),
            allowed: "possible with a shared map, which needs messages; leave dialect unset",
        },
        Obstacle::PayloadSize(size) => StartError::Setting {
            field: "shared_map",
            value: format!("a max_payload_size of {size}"),
            allowed: "enough for a shared map; raise it to 24000 or more",
        },
        Obstacle::Entry(key) => StartError::Setting {
            field: "restore_shared_map",
            value: format!("the entry for {key:?}"),
            allowed: "valid: a key has 1 to 512 bytes, a value up to 16384, and a stamp is below 2^53",
        },
    })
}

/// Makes the node follow the agent's conclusions.
pub fn resume<R>(mut builder: Builder<R>, resumption: Resumption) -> Builder<R> {
    builder.resumption = Some(resumption);
    builder
}
