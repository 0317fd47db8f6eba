//! The messages of the tidings dialect, with their encoding.
//!
//! There is a single message type with optional parts. A quiet exchange consists of two messages of about forty
//! bytes. Other nodes are identified by a hash of their id, and by the full id only if the receiver may not know it.
//!
//! As in [`aiocluster`](super::aiocluster), messages are validated once. If a message is invalid as a whole, decoding
//! returns a [`DecodeError`](super::DecodeError); invalid entries are skipped and counted.

// Protocol: `revisions`.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::basics::id::{NodeId, Run};
use crate::basics::time::{Instant, millis};
use crate::config::settings::ReportedSettings;
use crate::reconcile::Delta;

mod broadcast_pull;
mod decode;
mod encode;
mod ended;
mod extras;
mod keep;
mod origin;
mod request;
pub(crate) mod stream;
mod tag;
mod versions;

#[doc(hidden)]
pub use crate::basics::id::hash::{NodeHash, hash_of};
pub(crate) use broadcast_pull::BroadcastPull;
pub use decode::{Decoded, decode};
pub(crate) use decode::{decode_known, holds_message};
#[doc(hidden)]
pub use encode::encode;
pub(crate) use encode::{encode_with, entry_len};
pub(crate) use ended::Ended;
pub(crate) use extras::{BusyMember, Extras, MAX_BUSY_MEMBERS, OutgoingExtras, SyncedMember, Unsynced};
pub(crate) use keep::{keep_field, with_keep_field};
pub(crate) use origin::{CLOCK_LEN, Origin, with_clock};
pub(crate) use request::{FollowUp, Request};
pub(crate) use versions::{
    Hint, Listed, Lists, MAX_LIST_ITEMS, MAX_REFERRALS, Offer, PieceSize, Slice, Update, Versions,
};

/// The revision of the dialect that this node speaks.
pub(crate) const REVISION: u32 = 2;

/// The lowest revision that this node supports.
pub(crate) const LOWEST_REVISION: u32 = 2;

/// The number of buckets in the fingerprint. The first seven bits of a hash select the bucket.
#[doc(hidden)]
pub const BUCKETS: usize = 128;

/// A message, with the cluster id if the sender introduces itself.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Packet {
    /// The cluster id. Empty if the sender is identified only by its hash.
    pub cluster_id: Arc<str>,
    /// The message.
    pub message: Message,
}

/// The purpose of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub enum Kind {
    /// Opens an exchange.
    Open,
    /// Opens an exchange that only checks whether the peer is alive.
    Probe,
    /// Answers the opening message.
    Answer,
    /// Continues the exchange, from either side.
    More,
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Message {
    /// The purpose of the message.
    pub kind: Kind,
    /// The sender's revision of the dialect.
    pub revision: u32,
    /// The lowest revision that the sender supports.
    pub lowest_revision: u32,
    /// The sender.
    pub sender: NodeHash,
    /// Identifies the sender's process.
    pub run: Run,
    /// Increases with every message of a run.
    pub counter: u64,
    /// A fingerprint of everything that the sender knows, except for ages.
    pub fingerprint: u64,
    /// The sender ends the exchange this many milliseconds after writing the message.
    pub void_after_ms: u32,
    /// The number of nodes that the sender knows, including itself. 0 if not specified.
    pub known: u32,
    /// Whether the sender does not know the receiver and asks it to introduce itself.
    pub who: bool,
    /// The sender's own entry, with its full id.
    pub own: Option<Entry>,
    /// News about nodes.
    pub rumours: Vec<Entry>,
    /// The sums of the fingerprint's buckets: either all [`BUCKETS`] of them or none.
    pub sums: Vec<u32>,
    /// All entries that the sender has in these parts of its table.
    pub ranges: Vec<Range>,
    /// The nodes about which the sender wants all that the receiver knows.
    pub wants: Vec<NodeHash>,
    /// Key-values.
    pub delta: Delta,
    /// A node that the receiver should probe.
    pub ask: Option<NodeHash>,
    /// The result of such a probe.
    pub report: Option<Report>,
    /// The sender wants the receiver's table, starting at this hash.
    pub cursor: Option<NodeHash>,
    /// The sender's table continues after this hash.
    pub next: Option<NodeHash>,
    /// Whether the sender has more to send after the answer. In an answer: whether it wants a reply. In a probe and its
    /// answer: whether it keeps the connection open.
    pub more: bool,
    /// The sender's settings. Included when it introduces itself, and occasionally.
    pub settings: ReportedSettings,
    /// How often the cluster has switched its dialect, as far as the sender knows.
    pub dialect_changes: u32,
    /// Application messages for the receiver.
    pub messages: Vec<UserMessage>,
    /// The receipt for the application messages in the message that this one answers.
    pub receipt: Option<Receipt>,
    /// Application messages for all members.
    pub broadcasts: Vec<Broadcast>,
}

/// An application message for one member.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct UserMessage {
    /// A random id, the same in every retransmission.
    pub id: u64,
    /// The payload.
    pub body: Bytes,
    /// The query that it answers.
    pub answers: Option<u64>,
}

/// Which application messages were accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Receipt {
    /// The ids of the accepted messages.
    pub taken: Vec<u64>,
    /// Why the others were refused.
    pub refusal: Option<Refusal>,
}

/// Why messages were refused. Their sender may try again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[doc(hidden)]
pub enum Refusal {
    /// The inbox is full.
    Full,
    /// The sender has not proved yet who it is.
    Unproven,
}

/// An application message for all members.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Broadcast {
    /// The member that sent it.
    pub author: NodeHash,
    /// A random id, the same in every copy.
    pub id: u64,
    /// Its age in milliseconds, without the time in transit.
    pub age_ms: u32,
    /// For a query, how long its author accepts answers, in milliseconds.
    pub wait_ms: Option<u32>,
    /// The payload.
    pub body: Bytes,
}

impl Message {
    /// Creates a message that contains only its sender. `counter` must exceed that of every earlier message of this run.
    #[must_use]
    pub fn new(kind: Kind, sender: NodeHash, run: Run, counter: u64) -> Message {
        Message {
            kind,
            revision: REVISION,
            lowest_revision: LOWEST_REVISION,
            sender,
            run,
            counter,
            fingerprint: 0,
            void_after_ms: 0,
            known: 0,
            who: false,
            own: None,
            rumours: Vec::new(),
            sums: Vec::new(),
            ranges: Vec::new(),
            wants: Vec::new(),
            delta: Delta::default(),
            ask: None,
            report: None,
            cursor: None,
            next: None,
            more: false,
            settings: ReportedSettings::default(),
            dialect_changes: 0,
            messages: Vec::new(),
            receipt: None,
            broadcasts: Vec::new(),
        }
    }
}

/// The sender's knowledge about one node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Entry {
    /// The node.
    pub node: Named,
    /// Identifies the node's process.
    pub run: Run,
    /// Increased only by the node itself, to refute accusations.
    pub incarnation: u64,
    /// The node's status.
    pub status: Status,
    /// The version up to which the sender's copy of the node's key-values is complete.
    pub max_version: u64,
    /// Tombstones up to this version have been collected from that copy.
    pub last_gc_version: u64,
}

/// A node, identified by its full id or by its hash.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Named {
    /// The full id.
    Id(NodeId),
    /// The hash.
    Hash(NodeHash),
}

/// The status of a node. All times are ages when the message was written, in milliseconds, rounded up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Status {
    /// The node is live.
    Live {
        /// The age of its last sign of life.
        seen_ms: u64,
    },
    /// The node is accused of being dead.
    Suspect {
        /// The length of its silence.
        silent_ms: u64,
        /// The time since it last failed to answer.
        failed_ms: u64,
    },
    /// The node is dead.
    Dead {
        /// The length of its silence.
        silent_ms: u64,
        /// The time since it last failed to answer.
        failed_ms: u64,
    },
    /// The node has ended, because another run of its name answers at its address.
    Replaced {
        /// The time since that run was contacted.
        silent_ms: u64,
    },
    /// The node has left gracefully.
    Left {
        /// The age of its last sign of life.
        seen_ms: u64,
    },
}

/// All entries that the sender has for hashes from `from` to `to`. It knows no other nodes in this range.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Range {
    /// The first hash.
    pub from: NodeHash,
    /// The last hash.
    pub to: NodeHash,
    /// The entries, in order.
    pub entries: Vec<Entry>,
}

/// The result of a probe on behalf of another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Report {
    /// The node that was probed.
    pub target: NodeHash,
    /// The result.
    pub outcome: ProbeOutcome,
}

/// The result of a probe. Ages are defined as in [`Status`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum ProbeOutcome {
    /// The node answered.
    Alive {
        /// The age of the answer.
        age_ms: u64,
    },
    /// The node did not answer.
    Failed {
        /// The age of the unanswered message.
        age_ms: u64,
    },
}

impl Report {
    /// Returns the report that `target` was alive at `then`, or did not answer a probe sent then.
    pub(crate) fn of(target: NodeHash, is_alive: bool, then: Instant, now: Instant) -> Report {
        let age_ms = millis(now.saturating_duration_since(then));
        let outcome = if is_alive { ProbeOutcome::Alive { age_ms } } else { ProbeOutcome::Failed { age_ms } };
        Report { target, outcome }
    }
}

#[cfg(test)]
mod arbitrary;
#[cfg(test)]
mod tests;
