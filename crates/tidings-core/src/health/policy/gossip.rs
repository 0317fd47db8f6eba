//! Decides how much this node gossips, and with whom.
//!
//! A healthy node gives busy members no work that others can do. A node that is busy itself, or whose link is full,
//! opens only the exchanges that it needs most. One that loses packets does not rely on news alone.

use crate::basics::id::hash::NodeHash;
use crate::basics::time::Instant;
use crate::health::constants::{FIRST_ROUNDS, MAX_SPARED_ONE_IN, MAX_UNANSWERED};

use super::Policy;

impl Policy<'_> {
    // ---- with whom ----

    /// Returns whether `member` gets no work that others can do, such as news and indirect probes.
    pub(crate) fn spares(self, member: NodeHash) -> bool {
        self.health.busy.is_spared(self.now, member)
    }

    /// Returns whether this node spares any member, or has lately done so.
    pub(crate) fn spares_any(self) -> bool {
        self.health.busy.has_any()
    }

    /// Returns whether `member` gets extra time to answer, and may skip the comparison of tables. This lasts longer
    /// than [`Self::spares`].
    pub(crate) fn goes_easy_on(self, member: NodeHash) -> bool {
        self.may_be_busy(Some(member))
    }

    /// Returns whether this node may turn to spared members for lack of others. A node that is busy itself often shares
    /// its machine with all the others.
    pub(crate) fn may_use_spared(self) -> bool {
        self.is_busy()
    }

    /// Returns whether, in its round number `rounds`, this node prefers members that have answered before. It does
    /// while hardly any exchange is answered, because a faulty peer may have filled the table with members that do not
    /// exist.
    ///
    /// Protocol: `prefer-proved`.
    pub(crate) fn prefers_proved_members(self, rounds: u64) -> bool {
        self.health.loss.unanswered() >= MAX_UNANSWERED && rounds > FIRST_ROUNDS
    }

    // ---- how much ----

    /// Returns whether to save processor time: a round opens little more than its call, and a new node waits longer for
    /// its seeds before it starts a cluster of its own.
    pub(crate) fn saves_cpu(self) -> bool {
        self.is_busy()
    }

    /// Returns whether to save bytes: a round opens no extra exchanges, and tables are compared with a nearby member.
    pub(crate) fn saves_bandwidth(self) -> bool {
        self.is_throttled()
    }

    /// Returns whether to save dials, for either reason.
    pub(crate) fn saves_dials(self) -> bool {
        self.holds_back(None)
    }

    /// Returns whether news reaches this node so reliably that it needs no extra comparisons of tables.
    pub(crate) fn may_rely_on_news(self) -> bool {
        !self.health.loss.is_heavy()
    }

    /// Returns whether first-hand news may take the tree, among so many `live` members. Each lost parcel delays a whole
    /// branch, and each spared member needs rumours anyway.
    pub(crate) fn may_rely_on_tree(self, live: usize) -> bool {
        self.health.loss.is_measured()
            && !self.health.loss.is_noticeable()
            && !self.health.busy.spares_more_than(self.now, live / MAX_SPARED_ONE_IN)
    }

    /// Returns whether this node may take a branch of the tree. It asks less than [`Self::may_rely_on_tree`], since a
    /// node that declines starts rumours beside the tree.
    pub(crate) fn may_pass_parcels_on(self) -> bool {
        !self.holds_back(None) && !self.health.loss.is_heavy()
    }

    /// Returns whether this node may open fewer exchanges while nothing changes in the cluster.
    pub(crate) fn may_rest(self) -> bool {
        !self.health.loss.is_noticeable() && !self.spares_any() && !self.saves_cpu()
    }

    /// Returns since when inputs may have waited unread, because this node has a backlog. Their arrival time then says
    /// little about their age.
    pub(crate) fn inputs_may_wait_since(self) -> Option<Instant> {
        self.health.lateness.busy_since(self.now)
    }
}
