//! Takes back the verdicts from a partition all at once, instead of with one probe for each.
//!
//! A node that was cut off from a large cluster returns with hundreds of false verdicts. No peer's table refutes them,
//! because most of its signs of life are older than the partition. So the node probes a sample of the dead. If those
//! are alive, it fetches the table of a member from the other side, and believes that table.
//!
//! A wrong table does no lasting harm. The accusation returns with the next comparison of tables, and is verified as
//! usual.
//!
//! Protocol: `bulk-recovery`.

use alloc::vec::Vec;

use crate::basics::time::Instant;
use crate::wire::tidings::{Entry, NodeHash};

use super::constants::{
    FEW_ACCUSATIONS, FEW_VERDICTS, MAX_STILL_DEAD, MAX_TABLE_REQUESTS, PIECE_TIMEOUT, RECOVERY_SAMPLE,
};
use super::table::Timer;
use super::{Member, Suspicions};

/// The state of the recovery from one partition.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Recovery {
    /// The members that are probed first. They are fixed beforehand, since any count of refutations sees only the
    /// living.
    sample: Vec<NodeHash>,
    /// Accusations from after this time do not stem from the partition, and no table ends them.
    withheld_at: Instant,
    /// The hash at which the table continues.
    cursor: NodeHash,
    asks_at: Instant,
    requests_left: u8,
}

impl Suspicions {
    /// Returns whether a cluster with so many other `members` can ever need a recovery.
    pub(crate) fn may_need_recovery(members: usize) -> bool {
        members > FEW_VERDICTS
    }

    /// Begins a recovery if the `withheld` members include many dead ones, and moves the probes of its sample to the
    /// front.
    ///
    /// The sample is the first in hash order. So nodes that were cut off together choose much the same one, and share
    /// the results as news.
    pub(super) fn begin_recovery(&mut self, now: Instant, withheld: &[NodeHash]) {
        let dead = withheld.iter().copied().filter(|member| self.has_verdict(*member));
        if self.recovery.is_none() && dead.clone().count() > FEW_VERDICTS {
            let sample = dead.take(RECOVERY_SAMPLE).collect();
            let (cursor, requests_left) = (NodeHash(0), MAX_TABLE_REQUESTS);
            self.recovery = Some(Recovery { sample, withheld_at: now, cursor, asks_at: now, requests_left });
        }

        let Some(recovery) = &mut self.recovery else { return };
        recovery.withheld_at = now;
        for member in &recovery.sample {
            self.table.set(Timer::Verify, *member, now);
        }
    }

    pub(crate) fn is_recovering(&self) -> bool {
        self.recovery.is_some()
    }

    /// Returns whether a member is dead here, and this node is about to probe it again.
    pub(crate) fn rechecks_verdict(&self, member: NodeHash) -> bool {
        self.has_verdict(member) && self.table.suspicion(member).is_some_and(|it| it.is_withheld())
    }

    /// Returns from which hash on to ask for the table of `source`, a member that has just returned. Returns `None`
    /// unless the sample `is_live` again, and many verdicts are left.
    ///
    /// Probes go out in random order, so the nodes of a rack ask different members. The sample is the same for all of
    /// them, so none of its members is asked: it would soon have spent its budget for tables.
    pub(crate) fn request_table(
        &mut self,
        now: Instant,
        source: NodeHash,
        is_live: impl Fn(NodeHash) -> bool,
    ) -> Option<NodeHash> {
        let recovery = self.recovery.as_ref().filter(|it| !it.sample.contains(&source))?;
        let still_dead = recovery.sample.iter().filter(|member| !is_live(**member)).count();
        if still_dead > MAX_STILL_DEAD || now < recovery.asks_at || recovery.requests_left == 0 {
            return None;
        }
        self.accused().filter(|member| self.rechecks_verdict(*member)).nth(FEW_ACCUSATIONS)?;

        let recovery = self.recovery.as_mut()?;
        recovery.requests_left -= 1;
        recovery.asks_at = now + PIECE_TIMEOUT;
        Some(recovery.cursor)
    }

    /// Records a piece of a table that begins at `first`, and continues at `next`. Returns up to when the accusations
    /// were heard that the piece may end, or `None` if it is of no use.
    pub(crate) fn note_table_piece(
        &mut self,
        now: Instant,
        first: NodeHash,
        next: Option<NodeHash>,
    ) -> Option<Instant> {
        let recovery = self.recovery.as_mut()?;
        let withheld_at = recovery.withheld_at;
        match next {
            // The member has spent its budget for tables.
            Some(next) if next <= first => {
                recovery.asks_at = now;
                return None;
            }
            Some(next) => {
                recovery.cursor = recovery.cursor.max(next);
                recovery.asks_at = now + PIECE_TIMEOUT;
                recovery.requests_left = MAX_TABLE_REQUESTS;
            }
            None => self.recovery = None,
        }
        Some(withheld_at)
    }

    /// Trusts a member that the table has `listed` as live, if its accusation is withheld and was heard by `heard_by`.
    /// Returns whether it did.
    pub(crate) fn trust_listed(&mut self, member: Member<'_>, listed: &Entry, heard_by: Instant) -> bool {
        let Member { hash, peer, .. } = member;
        let is_from_partition =
            self.table.suspicion(hash).is_some_and(|it| it.is_withheld() && it.heard_at <= heard_by);
        let is_current = peer.run() == Some(listed.run) && peer.incarnation <= listed.incarnation;
        let is_trusted = is_from_partition && is_current && !peer.liveness_report().is_replaced();
        if is_trusted {
            self.trust(hash);
        }
        is_trusted
    }
}
