//! How fast key-values travel, as far as the caller decides that.

use core::time::Duration;

use crate::basics::time::LastSeen;

/// How much more the readers of a node's events can take. See [`Node::set_event_room`](crate::Node::set_event_room).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub struct EventRoom {
    /// The number of events.
    pub events: usize,
    /// The bytes of their keys and values.
    pub bytes: usize,
}

/// The settings of replication. They outlast a change of the dialect.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct ReplicationSettings {
    /// The time between two waves of offers under steady writes.
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    pub(crate) interval: Duration,
    /// The bytes per second that this node serves in transfers.
    pub(crate) transfer_rate: u64,
    pub(crate) event_room: Option<EventRoom>,
    /// This node fetches the members that have ended since then, which may be before its clock began.
    pub(crate) ended_since: Option<LastSeen>,
}

impl Default for ReplicationSettings {
    fn default() -> ReplicationSettings {
        ReplicationSettings {
            interval: Duration::from_millis(200),
            transfer_rate: 64 << 20,
            event_room: None,
            ended_since: None,
        }
    }
}
