//! Carries out the verdicts that [`Suspicions`](super::super::suspicions) makes.
//!
//! A refutation spreads as news, which can miss a node. So just before a verdict, a node that may have missed one makes
//! a *final check*: it asks some peers about the suspect.

use crate::basics::id::NodeId;
use crate::members::Peer;
use crate::wire::tidings::NodeHash;

use super::{Prober, find};

impl Prober<'_> {
    /// Declares dead the next member whose verdict is due. Returns whether there was one.
    pub(crate) fn judge_next(&mut self) -> bool {
        let find = |hash| find(self.membership, self.knowledge, hash);
        let judged = self.detector.suspicions.judge_next(self.knowledge.policy(self.at.now), self.at.active, find);
        judged.inspect(|member| self.carry_out_verdict(*member)).is_some()
    }

    pub(super) fn carry_out_verdict(&mut self, member: NodeHash) {
        if let Some(id) = self.membership.table.id_of(member) {
            self.declare_dead(id);
        }
    }

    pub(super) fn declare_dead(&mut self, id: &NodeId) {
        let (members, mut env) = self.knowledge.members(self.at);
        members.declare_dead(&mut env, id);
    }

    /// Makes the final checks that are due.
    pub(super) fn make_final_checks(&mut self) {
        while let Some(member) = self.pop_final_check() {
            // A refutation spreads only among the nodes that have heard the accusation, so the node that brought it is
            // asked first.
            let source = self.peer(member).and_then(Peer::evidence).map(|evidence| &evidence.detected_by);
            let source = source.filter(|id| self.knowledge.members.is_live(id));
            let mut source = source.map(|id| (self.knowledge.hash_of(id), id.clone()));
            for _ in 0..self.policy().final_check_peers() {
                let helper = source.take().or_else(|| self.next_helper(member));
                self.ask_about(member, helper);
            }
        }
    }

    fn pop_final_check(&mut self) -> Option<NodeHash> {
        let (policy, one_way) = (self.knowledge.policy(self.at.now), &self.detector.records.one_way);
        // News travels only where dials get through, so this node may miss some if any link works in only one
        // direction.
        let may_miss_news =
            || !one_way.is_called(policy.now, policy.config.gossip_interval) || one_way.has_unreachable();
        self.detector.suspicions.pop_final_check(policy, may_miss_news)
    }
}
