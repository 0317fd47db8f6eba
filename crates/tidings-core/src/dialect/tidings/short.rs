//! Gets short messages through where long ones do not arrive: on a path whose MTU is smaller than both ends assume.
//!
//! Nobody can tell such a path from one that loses packets. So some answers are short whatever there is to send, and a
//! node asks a member itself for its short key-values if nothing else of them arrives.

use alloc::vec;
use core::time::Duration;

use crate::config::Config;
use crate::exchange::Purpose;
use crate::id::NodeId;
use crate::knowledge::Knowledge;
use crate::reconcile::Delta;
use crate::time::{Instant, Moment};
use crate::wire::tidings::{Entry, Message, Named, NodeHash, Status};

use super::{Dial, Tidings};

/// One of so many answers that would be long is short.
pub(super) const SHORT_PART: usize = 6;

/// The key-values of a short answer, and the entries of a short piece of a table. With all else in it, a message stays
/// below 1,200 bytes.
pub(super) const SHORT: usize = 500;
pub(super) const SHORT_PIECE: usize = 900;

/// The same if the answer holds nothing else.
const SHORT_ALONE: usize = 900;

/// What a message adds to a single key and its value, at most. Ids may be long.
const AROUND: usize = 200;

/// After so many rounds without any key-value of a member that has newer ones, that member is asked itself.
const PATIENCE: u32 = 3;

/// After so many rounds, a member's key-values are asked for only in the first rounds of each period. Peers would
/// otherwise send them with every exchange. Rounds shorter than a second count as a second.
const GIVEN_UP_AFTER: u128 = 20;
const PERIOD: u128 = 60;
const TRIED_FOR: u128 = 10;

/// A live node has written more than this node has of it.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Lacking {
    /// Nothing of it has come since then.
    pub(super) since: Instant,
    /// That node has said so itself. Of what others say, nothing is left once a peer lacks as much.
    pub(super) is_sure: bool,
}

impl Lacking {
    /// Whether the key-values should have arrived by now.
    pub(super) fn is_overdue(&self, now: Instant, config: &Config) -> bool {
        self.since + config.gossip_interval * PATIENCE <= now
    }
}

impl Tidings {
    /// Asks one of the members whose key-values do not arrive, if it has any that were not held back by a longer one.
    pub(super) fn fetch_short(&mut self, knowledge: &mut Knowledge, at: Moment) {
        let waiting = || {
            self.lacking
                .iter()
                .filter(|(_, lacking)| lacking.is_overdue(at.now, &knowledge.config))
                .map(|(hash, _)| *hash)
        };
        let count = waiting().count();
        if count == 0 {
            return;
        }
        let first = knowledge.random.index(count);
        let has_more = |hash: &NodeHash| {
            self.peer(knowledge, *hash).is_some_and(|peer| peer.heard_version > peer.state.last_held())
        };
        let chosen = waiting().skip(first).chain(waiting().take(first)).find(has_more);
        if let Some((hash, id)) = chosen.and_then(|hash| Some((hash, self.table.id_of(hash)?))) {
            self.dials.push_back(Dial::to(id, Purpose::Fetch(hash)));
        }
    }

    /// Asks `owner`, which is dialled, for its key-values above all that are held here.
    pub(super) fn ask_for_short(&self, knowledge: &Knowledge, at: Moment, owner: NodeHash, message: &mut Message) {
        message.wants = vec![owner];
        let held = self.peer(knowledge, owner).map(|peer| peer.state.last_held());
        // What opens an exchange accuses nobody.
        let entry = self.entry(knowledge, at, owner, false);
        let entry = entry.filter(|entry| matches!(entry.status, Status::Live { .. })).zip(held);
        message.rumours.extend(entry.map(|(entry, held)| Entry { max_version: held, ..entry }));
    }

    /// This node's own key-values above those that the sender holds, from the first on that is short.
    pub(super) fn short_own(&self, knowledge: &mut Knowledge, message: &Message) -> Delta {
        let is_own = |entry: &&Entry| matches!(entry.node, Named::Hash(hash) if hash == self.own);
        let held = message.rumours.iter().find(is_own).map_or(0, |entry| entry.max_version);
        let state = knowledge.own.state();
        let long = state
            .news(held, state.max_version())
            .take_while(|entry| entry.key.len() + entry.value.value.len() + AROUND > SHORT_ALONE);
        let from = long.last().map_or(held, |entry| entry.value.version);
        self.keys_above(knowledge, self.own, from, SHORT_ALONE).unwrap_or_default().0
    }

    /// Whether a member's key-values have not arrived for so long that nobody is to send them now.
    pub(super) fn is_given_up(&self, knowledge: &Knowledge, at: Moment, hash: NodeHash) -> bool {
        let round = knowledge.config.gossip_interval.max(Duration::from_secs(1));
        self.lacking.get(&hash).is_some_and(|lacking| {
            let rounds = at.now.saturating_duration_since(lacking.since).as_nanos() / round.as_nanos();
            rounds >= GIVEN_UP_AFTER && rounds % PERIOD >= TRIED_FOR
        })
    }

    /// The live member of whose newer key-values nothing has arrived for longest, and since when.
    pub(crate) fn missing(&self, at: Moment) -> Option<(&NodeId, Duration)> {
        let (hash, lacking) = self.lacking.iter().min_by_key(|(_, lacking)| lacking.since)?;
        Some((self.table.id_of(*hash)?, at.now.saturating_duration_since(lacking.since)))
    }
}
