//! Probes random members while this node may be cut off.
//!
//! In a large cluster, a node on the small side of a partition would need minutes to declare all others dead, one by
//! one. Once its neighbours in hash order fall silent, it takes a sample instead. `records/reach.rs` evaluates the
//! results.

use crate::dialect::tidings::view::{Among, NEVER, View};
use crate::status::snapshot::Liveness;
use crate::wire::tidings::NodeHash;

use super::Prober;
use super::constants::{LATELY, MAX_EXAMINED, MIN_SAMPLED_CLUSTER, NEIGHBOURS, SAMPLED_PER_ROUND, SAMPLED_SPARINGLY};

impl Prober<'_> {
    /// Probes random members while this node may be cut off. Called once per round.
    ///
    /// Protocol: `reach-sample`.
    pub(super) fn sample_reach(&mut self) {
        if self.detector.suspicions.undecided_len() > 0 && self.has_seen_few() {
            self.knowledge.health.note_silence(self.at.now);
        }

        let has_cause = self.misses_neighbours()
            || (self.detector.records.reach.is_sampling() && self.detector.suspicions.undecided_len() > 0);
        let is_sparing = !self.policy().may_probe_freely();
        if !self.detector.records.reach.begin_round(has_cause, is_sparing) {
            return;
        }

        // Lateness on either side looks like silence. So busy nodes take part only once a minority has been shown.
        let (count, among) = match (self.detector.records.reach.is_minority(), is_sparing) {
            (false, true) => return,
            (false, false) => (SAMPLED_PER_ROUND, Among::Idle(self.at.now)),
            (true, true) => (SAMPLED_SPARINGLY, Among::All),
            (true, false) => (SAMPLED_PER_ROUND, Among::All),
        };
        for _ in 0..count {
            let view = View { membership: self.membership, detector: self.detector };
            let Some((hash, id)) = view.draw(self.knowledge, &[], NEVER, among) else {
                // With nobody left to ask, the verdicts show the reach.
                if self.detector.records.reach.is_minority() {
                    self.detector.records.reach.end_sample();
                }
                return;
            };
            self.detector.records.reach.probed(hash);
            self.probe_once(hash, &id);
        }
    }

    /// Returns whether the members that were seen lately, with this node, are under a quarter of the live and the dead.
    fn has_seen_few(&self) -> bool {
        let live = self.knowledge.members.with_liveness(Liveness::Live).take(MAX_EXAMINED);
        let seen = live.filter(|(_, peer)| peer.silence(self.at.now) < LATELY).count();
        let dead = self.view().dead(self.knowledge).take(4 * MAX_EXAMINED).count();
        4 * (seen + 1) < self.membership.table.live() + dead
    }

    /// Returns whether the cluster is large, and half of the next members are suspect or lately dead.
    fn misses_neighbours(&self) -> bool {
        let table = &self.membership.table;
        let own = self.membership.own;
        if table.live() < MIN_SAMPLED_CLUSTER || self.detector.suspicions.undecided_len() == 0 {
            return false;
        }
        let ring = table.counted(own, NodeHash(u64::MAX)).chain(table.counted(NodeHash(0), own));
        let neighbours = ring.filter(|(hash, _)| *hash != own).take(NEIGHBOURS);
        neighbours.filter(|(hash, _)| self.detector.suspicions.is_accused(*hash)).count() * 2 >= NEIGHBOURS
    }
}
