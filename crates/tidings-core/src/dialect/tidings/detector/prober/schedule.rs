//! Says what the prober does in each round, and when its timers are due.

use crate::basics::id::NodeId;
use crate::wire::tidings::NodeHash;

use super::Prober;

impl Prober<'_> {
    /// Lets old state expire, at the start of a round.
    pub(crate) fn begin_round(&mut self) {
        self.detector.records.one_way.begin_round();
        self.detector.suspicions.begin_round(self.at.now, &self.knowledge.config);
    }

    /// Checks how long a member has been silent; each round does so for a few members. That matters only where probes
    /// cannot show a death: if the member cannot be dialled, or this process keeps stalling.
    pub(crate) fn sweep(&mut self, hash: NodeHash, id: &NodeId) {
        let may_dial = self.knowledge.config.allows_dial(id.gossip_advertise_addr());
        if !may_dial || self.detector.records.one_way.keeps_failing(hash) {
            self.look_after_unreachable(hash, id);
        }
        self.give_up_while_stalled(hash, id);
    }

    /// Queues the dials that follow a round's regular ones, to find out whom this node can reach: its last caller if
    /// nobody answers, a dead member, a random sample if it may be cut off, and members that could not be dialled.
    pub(crate) fn end_round(&mut self) {
        self.call_back();
        self.try_dead();
        self.sample_reach();
        self.try_unreachable_successor();
        self.try_unreachable_in_turn();
    }

    /// Queues the dials whose timers are due: probes of silent members and of suspects, questions to members that are
    /// said to have restarted, and questions to peers just before a verdict.
    pub(crate) fn dial_when_due(&mut self) {
        self.send_probes();
        self.verify_accusations();
        self.check_restarts();
        self.make_final_checks();
    }
}
