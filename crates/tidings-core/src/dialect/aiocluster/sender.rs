//! Identifies the sender of a packet, and decides how far to trust it.

use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::identity::Proof;
use crate::basics::time::Instant;
use crate::exchange::Source;
use crate::members::Provenance;

/// The revision of tidings' rules, in every packet of a tidings node. A packet without one comes from an unmarked peer.
pub(crate) const PROTOCOL_REVISION: u32 = 1;

/// The sender of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sender<'a> {
    pub(crate) id: &'a NodeId,
    /// The host that the packet came from.
    pub(crate) source: Source,
    pub(crate) protocol_revision: u32,
    /// The proof of the sender's identity.
    pub(crate) proof: Proof,
    /// The packet was written at `written - transit` or later.
    pub(crate) written: Instant,
    /// How long before `written` the packet may have been written.
    pub(crate) transit: Duration,
}

impl Sender<'_> {
    pub(crate) fn is_marked(&self) -> bool {
        self.protocol_revision > 0
    }

    /// Classifies the sender's statements about `node`: its own word, or a marked or unmarked relay's.
    pub(crate) fn provenance_of(&self, node: &NodeId) -> Provenance {
        match (self.id == node, self.is_marked()) {
            (true, _) => Provenance::Own(self.proof),
            (false, true) => Provenance::Relay,
            (false, false) => Provenance::UnmarkedRelay,
        }
    }
}
