//! Identifies the sender of a packet, and decides how far to trust it.

use core::time::Duration;

use crate::id::NodeId;
use crate::identity::Proof;
use crate::members::Word;
use crate::time::Instant;

/// The revision of tidings' rules, in every packet of a tidings node. A packet without one comes from an unmarked peer.
pub(crate) const PROTOCOL_REVISION: u32 = 1;

/// Whose word a packet is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sender<'a> {
    pub(crate) id: &'a NodeId,
    pub(crate) protocol_revision: u32,
    /// What speaks for it being that node.
    pub(crate) proof: Proof,
    /// When its packet was written: not sooner than at this instant, but for `transit`.
    pub(crate) written: Instant,
    /// How long before `written` it may have been.
    pub(crate) transit: Duration,
}

impl Sender<'_> {
    pub(crate) fn is_marked(&self) -> bool {
        self.protocol_revision > 0
    }

    /// Whose word about `node` it is.
    pub(crate) fn word_about(&self, node: &NodeId) -> Word {
        match (self.id == node, self.is_marked()) {
            (true, _) => Word::Own(self.proof),
            (false, true) => Word::Relay,
            (false, false) => Word::UnmarkedRelay,
        }
    }
}
