//! Replication: how key-values get from their owners to all members, each value about once.
//!
//! A node that has recent [`changes`] *offers* their versions to a few members. The reader gives what the node lacks, and
//! asks for what it lacks itself ([`lists`]). What does not fit in datagrams is pulled over a connection ([`transfers`],
//! [`serving`]). Once nothing has changed for a while, comparing tables finds whatever is still missing.

mod budget;
mod changes;
mod copies;
mod giving;
mod lacking;
pub(super) mod last_writes;
mod lists;
mod roster;
mod serving;
mod short;
mod syncing;
mod transfers;

use alloc::collections::BTreeMap;

use crate::basics::time::{Instant, Moment};
use crate::knowledge::Knowledge;
use crate::wire::tidings::NodeHash;

use super::view::View;
use budget::SendBudget;
use changes::Changes;
use copies::WantedCopies;
pub(super) use giving::{add_short_state, into_updates, short_update};
pub(super) use lacking::{Lacking, SeenIn, VersionSource};
pub(super) use lists::{ListsReply, ReplyRoom};
pub(super) use roster::Roster;
use serving::Serving;
pub(super) use short::SHORT_PIECE;
pub(super) use transfers::MAX_INVITED;
use transfers::Transfers;

/// The state of replication.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Replication {
    pub(super) changes: Changes,
    /// The members that reportedly have newer key-values than this node holds.
    pub(super) lacking: BTreeMap<NodeHash, Lacking>,
    transfers: Transfers,
    serving: Serving,
    wanted_copies: WantedCopies,
    /// This round's byte budget for tables, and for the key-values of peers that are not trusted or pull no pieces.
    pub(super) budget: SendBudget,
}

impl Replication {
    pub(super) fn new(knowledge: &Knowledge) -> Replication {
        let mut replication = Replication::default();
        replication.serving.begin_round(knowledge);
        replication
    }

    /// Records whether an offer in a datagram was answered in one.
    pub(crate) fn hear_of_offer(&mut self, now: Instant, is_answered: bool) {
        self.changes.hear_outcome(now, is_answered);
    }

    /// Renews the budgets, and looks again at what is missing.
    pub(super) fn begin_round(&mut self, knowledge: &Knowledge, now: Instant) {
        self.budget.begin_round(budget::BYTES_PER_ROUND);
        self.serving.begin_round(knowledge);
        self.changes.expire(knowledge, now);
        self.transfers.expire(&knowledge.config, now);
        if !self.lacking.is_empty() {
            self.transfers.look_at(now);
        }
    }

    /// Drops all that is recorded of a member.
    pub(super) fn forget(&mut self, member: NodeHash) {
        self.changes.forget(member);
        self.lacking.remove(&member);
    }

    /// Returns when the next transfer may begin.
    pub(super) fn next_transfer(&self) -> Option<Instant> {
        self.transfers.due()
    }
}

/// Replication during one input: its state, and all that it reads and changes.
pub(crate) struct Replicator<'a> {
    pub(super) replication: &'a mut Replication,
    pub(super) view: View<'a>,
    pub(super) knowledge: &'a mut Knowledge,
    pub(super) at: Moment,
}
