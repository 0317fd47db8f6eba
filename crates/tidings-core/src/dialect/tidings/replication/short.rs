//! Gets short messages through where long ones do not arrive: on a path whose MTU is smaller than both ends assume.
//!
//! No node can tell such a path from one that loses packets. So a node asks for short pieces after long ones have failed,
//! and asks the owner directly for its short key-values if none of them arrive otherwise.

use alloc::vec;

use crate::basics::time::Instant;
use crate::config::Config;
use crate::exchange::Purpose;
use crate::pacer::Dial;
use crate::reconcile::Delta;
use crate::state::LastHeld;
use crate::wire::tidings::{Entry, Message, NodeHash, Status};

use super::{Lacking, Replicator};

/// One in this many long answers to a node of revision 1 is kept short, because such a node cannot ask for that.
pub(in super::super) const SHORT_PART: usize = 6;

/// The byte budgets for the key-values of a short answer, and for the entries of a short table piece. With all its
/// other fields, such a message stays below 1,200 bytes.
pub(in super::super) const SHORT: usize = 500;
pub(in super::super) const SHORT_PIECE: usize = 900;

/// The byte budget for the key-values of a short answer that holds nothing else.
const SHORT_ALONE: usize = 900;

/// The most bytes that a message adds to a single key and its value. Ids may be long.
const AROUND: usize = 200;

/// After this many rounds without any of a member's newer key-values, this node asks the owner directly.
const PATIENCE: u32 = 3;

impl Lacking {
    /// Returns whether the key-values should have arrived by now.
    pub(in super::super) fn is_overdue(&self, now: Instant, config: &Config) -> bool {
        self.since + config.gossip_interval * PATIENCE <= now
    }
}

impl Replicator<'_> {
    /// Dials one owner whose key-values are overdue, if it has newer ones than any that this node holds.
    pub(in super::super) fn fetch_short(&mut self) {
        let waiting = || {
            self.replication
                .lacking
                .iter()
                .filter(|(hash, lacking)| {
                    self.view.membership.table.is_live(**hash)
                        && lacking.is_overdue(self.at.now, &self.knowledge.config)
                })
                .map(|(hash, _)| *hash)
        };
        let count = waiting().count();
        if count == 0 {
            return;
        }
        let first = self.knowledge.random.index(count);
        let has_more = |hash: &NodeHash| {
            self.view
                .membership
                .peer(self.knowledge, *hash)
                .is_some_and(|peer| peer.heard_version > peer.state.last_held().0)
        };
        let chosen = waiting().skip(first).chain(waiting().take(first)).find(has_more);
        if let Some((hash, id)) = chosen.and_then(|hash| Some((hash, self.view.membership.table.id_of(hash)?))) {
            self.knowledge.pacer.want(self.at.now, Dial::to(id, Purpose::Fetch(hash)));
        }
    }

    /// Fills `message` with a request to `owner` for its key-values above the highest version held here.
    pub(in super::super) fn ask_for_short(&self, owner: NodeHash, message: &mut Message) {
        message.wants = vec![owner];
        let held = self.view.membership.peer(self.knowledge, owner).map(|peer| peer.state.last_held());
        // An opening message must not carry an accusation.
        let entry = self.view.entry(self.knowledge, self.at, owner, false);
        let entry = entry.filter(|entry| matches!(entry.status, Status::Live { .. })).zip(held);
        message.rumours.extend(entry.map(|(entry, LastHeld(held))| Entry { max_version: held, ..entry }));
    }

    /// Returns this node's own key-values above the version that the sender holds, starting at the first short one.
    pub(in super::super) fn short_own(&mut self, LastHeld(held): LastHeld) -> Delta {
        let state = self.knowledge.own.state();
        let long = state
            .news(held, state.max_version())
            .take_while(|entry| entry.key.len() + entry.value.value.len() + AROUND > SHORT_ALONE);
        let from = long.last().map_or(held, |entry| entry.value.version);
        self.view
            .membership
            .keys_above(self.knowledge, self.view.membership.own, from, SHORT_ALONE)
            .unwrap_or_default()
            .0
    }
}
