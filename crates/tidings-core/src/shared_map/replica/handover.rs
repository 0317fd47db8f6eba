//! Makes sure that a participant that stays has the entries of one that leaves.
//!
//! The leaving node probes the keepers with a `Store` that has no entry. Only those that stay answer it, and their answer
//! has their hash. A keeper whose hash differs gets an offer, and fetches as usual.

use alloc::vec::Vec;

use super::Replica;
use super::participants::KEEPERS;
use super::wire::{Kind, Message};
use crate::basics::id::NodeId;
use crate::basics::time::Instant;

/// The tickets of a probe, and of one that follows a fetch's last page. No confirmation has either. The second ends the
/// handover although the hashes differ, as they always may while others write.
const PROBE: u64 = 0;
const AFTER_FETCH: u64 = u64::MAX;

/// How far a leaving node has come in handing its entries over.
#[derive(Debug, Default)]
pub struct Handover {
    /// Whether a participant that stays has all entries, or there are none.
    pub is_done: bool,
    /// Whether a participant that stays has answered.
    pub(crate) has_successor: bool,
    /// When one last answered, or a peer fetched a page.
    pub(crate) progress_at: Option<Instant>,
    /// The peers that have begun a fetch since the last write.
    fetching: Vec<NodeId>,
}

impl Replica {
    /// Begins to hand the entries over, unless it has begun. The node must write no more, and must not have left yet.
    pub fn begin_handover(&mut self) {
        if self.handover.is_none() {
            self.handover =
                Some(Handover { is_done: self.shown().is_empty() || self.lacks_entries(), ..Handover::default() });
            self.probe_keepers();
        }
    }

    /// Returns the state of the handover, once it has begun.
    #[must_use]
    pub fn handover(&self) -> Option<&Handover> {
        self.handover.as_ref()
    }

    pub(super) fn is_handing_over(&self) -> bool {
        self.handover.as_ref().is_some_and(|handover| !handover.is_done)
    }

    pub(super) fn probe_keepers(&mut self) {
        if self.is_handing_over() {
            self.participants.keepers().iter().for_each(|keeper| self.probe(&keeper.id, PROBE));
        }
    }

    /// Notes that a page was sent to `peer`. It `is_whole` if this node has kept nothing back.
    pub(super) fn note_served(&mut self, now: Instant, peer: &NodeId, is_whole: bool, is_first: bool, is_last: bool) {
        let Some(Handover { is_done: false, fetching, progress_at, .. }) = &mut self.handover else { return };
        if !is_whole {
            return fetching.retain(|other| other != peer);
        }
        *progress_at = Some(now);
        if is_first && !fetching.contains(peer) && fetching.len() < 2 * KEEPERS {
            fetching.push(peer.clone());
        }
        if is_last && fetching.contains(peer) {
            self.probe(peer, AFTER_FETCH);
        }
    }

    /// Handles a `Stored`, which may answer a probe.
    pub(super) fn hear_stayer(&mut self, now: Instant, peer: &NodeId, answer: &Message) {
        let is_equal = answer.hash == self.table.hash && self.lone_writes().is_none();
        let Some(handover) = self.handover.as_mut().filter(|_| matches!(answer.ticket, PROBE | AFTER_FETCH)) else {
            return;
        };
        (handover.has_successor, handover.progress_at) = (true, Some(now));
        handover.is_done |= is_equal || answer.ticket == AFTER_FETCH;
        if !handover.is_done {
            self.send(peer, Message::new(Kind::Offer));
        }
    }

    fn probe(&mut self, peer: &NodeId, ticket: u64) {
        self.send(peer, Message { ticket, ..Message::new(Kind::Store) });
    }
}
