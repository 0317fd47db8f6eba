//! Gets short messages through where long ones do not arrive: on a path whose MTU is smaller than both ends assume.
//!
//! No node can tell such a path from one that loses packets. So a node asks for short pieces after long ones have failed,
//! and asks the owner directly for its short key-values if none of them arrive otherwise.
//!
//! Protocol: `short-replies`.

use alloc::vec;
use alloc::vec::Vec;

use crate::basics::time::Instant;
use crate::config::Config;
use crate::exchange::Purpose;
use crate::pacer::Dial;
use crate::reconcile::Delta;
use crate::state::LastHeld;
use crate::wire::tidings::{Entry, Message, NodeHash, Status};

use super::{Lacking, Replicator};

/// The byte budgets for the key-values of a short answer, and for the entries of a short table piece. With all its
/// other fields, such a message stays below 1,200 bytes.
pub(in super::super) const SHORT_DELTA_BYTES: usize = 500;
pub(in super::super) const SHORT_PIECE: usize = 900;

/// The byte budget for the key-values of a short answer that holds nothing else.
const SOLE_SHORT_DELTA_BYTES: usize = 900;

/// The most bytes that a message adds to a single key and its value. Ids may be long.
const MESSAGE_OVERHEAD: usize = 200;

/// After this many rounds without any of a member's newer key-values, this node asks the owner directly.
const OVERDUE_ROUNDS: u32 = 3;

impl Lacking {
    /// Returns whether the key-values should have arrived by now.
    pub(in super::super) fn is_overdue(&self, now: Instant, config: &Config) -> bool {
        self.since + config.gossip_interval * OVERDUE_ROUNDS <= now
    }
}

impl Replicator<'_> {
    /// Dials one owner whose key-values are overdue, or are held up by one that is too long for this node, if it has
    /// newer ones than any that this node holds.
    ///
    /// Protocol: `fetch-short`.
    pub(in super::super) fn fetch_short(&mut self) {
        let membership = self.view.membership;
        let mut overdue = Vec::new();
        for (owner, lacking) in &self.replication.lacking {
            if membership.table.is_live(*owner) && lacking.is_overdue(self.at.now, &self.knowledge.config) {
                overdue.push(*owner);
            }
        }
        overdue.extend(self.knowledge.members.with_short_to_fetch().map(|owner| self.knowledge.hash_of(owner)));
        if overdue.is_empty() {
            return;
        }

        let first = self.knowledge.random.index(overdue.len());
        overdue.rotate_left(first);
        for owner in overdue {
            if let Some((id, peer)) = membership.member(self.knowledge, owner)
                && peer.heard_version > peer.state.last_held().0
            {
                let dial = Dial::to(id, Purpose::Fetch(owner));
                self.knowledge.pacer.want(self.at.now, dial);
                return;
            }
        }
    }

    /// Fills `message` with a request to `owner` for its key-values above the highest version held here.
    pub(in super::super) fn ask_for_short(&self, owner: NodeHash, message: &mut Message) {
        message.wants = vec![owner];
        let Some(peer) = self.view.membership.peer(self.knowledge, owner) else { return };
        let Some(entry) = self.view.entry(self.knowledge, self.at, owner, false) else { return };
        // An opening message must not carry an accusation.
        if matches!(entry.status, Status::Live { .. }) {
            let LastHeld(held) = peer.state.last_held();
            message.rumours.push(Entry { max_version: held, ..entry });
        }
    }

    /// Returns this node's own key-values above the version that the sender holds, starting at the first short one.
    pub(in super::super) fn short_own(&mut self, LastHeld(held): LastHeld) -> Delta {
        let state = self.knowledge.own.state();
        let long = state
            .news(held, state.max_version())
            .take_while(|entry| entry.key.len() + entry.value.value.len() + MESSAGE_OVERHEAD > SOLE_SHORT_DELTA_BYTES);
        let from = long.last().map_or(held, |entry| entry.value.version);
        let membership = self.view.membership;
        let (delta, _) =
            membership.keys_above(self.knowledge, membership.own, from, SOLE_SHORT_DELTA_BYTES).unwrap_or_default();
        delta
    }
}
