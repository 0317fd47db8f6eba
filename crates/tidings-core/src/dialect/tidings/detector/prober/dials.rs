//! Queues direct and indirect probes.
//!
//! A direct probe asks the member itself. For an indirect one, SWIM's ping-req, this node asks a *helper* to probe the
//! member and to report the result. That rules out a fault of the path between the two.

use alloc::vec::Vec;

use crate::basics::id::NodeId;
use crate::dialect::tidings::membership::HashAndId;
use crate::dialect::tidings::view::{NEVER, View};
use crate::exchange::Purpose;
use crate::pacer::Dial;
use crate::wire::tidings::NodeHash;

use super::Prober;
use super::constants::MASS_FAILURE_MIN;

impl Prober<'_> {
    pub(super) fn want(&mut self, dial: Dial) {
        self.knowledge.pacer.want(self.at.now, dial);
    }

    /// Queues a probe, or a dial that requests or reports one. `port_refuses` is about the probed member.
    pub(super) fn want_for_probe(&mut self, dial: Dial, port_refuses: bool) {
        if self.is_urgent(port_refuses) {
            self.knowledge.pacer.want_urgently(self.at.now, dial, &self.knowledge.config);
        } else {
            self.want(dial);
        }
    }

    /// Queues one direct probe.
    pub(crate) fn probe_once(&mut self, hash: NodeHash, id: &NodeId) {
        let connects_at_once = self.skips_datagram(self.is_said_to_refuse(hash));
        let dial = Dial {
            expects_refusal: self.expects_refusal(hash),
            connects_at_once,
            ..Dial::to(id, Purpose::Probe(hash))
        };
        self.want_for_probe(dial, self.probes_refusing(hash) || self.is_said_to_refuse(hash));
    }

    /// Asks `helper`, or a random live member, to probe `target`. The answer includes what the helper knows about the
    /// target.
    pub(super) fn ask_about(&mut self, target: NodeHash, helper: Option<HashAndId>) {
        if let Some((helper, id)) = helper.or_else(|| self.draw_helper(&[target])) {
            self.detector.suspicions.note_helper(target, helper);
            self.want_for_probe(Dial::to(&id, Purpose::Ask { helper, target }), self.probes_refusing(target));
        }
    }

    /// Returns a random live member to ask, other than those in `excluded`.
    pub(super) fn draw_helper(&mut self, excluded: &[NodeHash]) -> Option<HashAndId> {
        let view = View { membership: self.membership, detector: self.detector };
        view.draw_live(self.knowledge, self.at.now, excluded, NEVER)
    }

    /// Returns the members that were asked about `target` since this node began to probe it.
    pub(super) fn helpers(&self, target: NodeHash) -> impl Iterator<Item = NodeHash> {
        self.detector.suspicions.series(target).into_iter().flat_map(|series| series.helpers())
    }

    /// Returns a member to ask about `target`, preferably one that was not asked yet. Members that have answered lately
    /// come first: when most members have vanished at once, few of those listed as live can help.
    pub(super) fn next_helper(&mut self, target: NodeHash) -> Option<HashAndId> {
        let view = View { membership: self.membership, detector: self.detector };
        let asked: Vec<NodeHash> = self.helpers(target).chain([target]).collect();
        if let Some(answerer) = view.draw_answerer(self.knowledge, self.at, &asked) {
            return Some(answerer);
        }
        let asks_again =
            self.knowledge.random.chance(1, 2) && self.detector.suspicions.undecided_len() > MASS_FAILURE_MIN;
        let unasked = view.draw_live(self.knowledge, self.at.now, &asked, NEVER);
        if unasked.is_some() && !asks_again {
            return unasked;
        }
        view.draw_answerer(self.knowledge, self.at, &[target])
    }
}
