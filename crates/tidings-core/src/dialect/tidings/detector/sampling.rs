//! Sends the probes that show this node's [reach](super::reach).

use core::time::Duration;

use crate::dialect::tidings::view::{Among, NEVER, View};
use crate::status::snapshot::Liveness;
use crate::wire::tidings::NodeHash;

use super::Prober;
use super::reach::{MIN_SAMPLED_CLUSTER, State};

/// A node starts a sample if, of this many successors in hash order, half are accused. Calls go to successors, so after
/// a cut these are the first members to be accused.
const NEIGHBOURS: usize = 8;

/// The number of members that a sample probes in each round.
const SAMPLED_PER_ROUND: usize = 16;

/// The number of members that a busy node probes in each round. It samples only to learn that it is no longer cut off.
const SAMPLED_WHILE_BUSY: usize = 2;

/// A member that was seen alive within this time may be on this node's side of a cut. A throttled node needs about this
/// long to hear of a quarter of the members, even without a cut.
const LATELY: Duration = Duration::from_secs(6);

/// The most members that a round examines for that.
const MAX_EXAMINED: usize = 64;

impl Prober<'_> {
    /// Probes random members while this node may be cut off. Called once per round.
    ///
    /// Protocol: `reach-sample`.
    pub(crate) fn sample_reach(&mut self) {
        if self.detection.doubts.undecided_len() > 0 && self.has_seen_few() {
            self.detection.congestion.note_silence(self.at.now);
        }

        let has_cause = self.misses_neighbours()
            || (self.detection.reach.state != State::Connected && self.detection.doubts.undecided_len() > 0);
        let is_cpu_starved = self.pace(None).is_cpu_starved;
        if !self.detection.reach.begin_round(has_cause, is_cpu_starved) {
            return;
        }

        // Lateness on either side looks like silence. So busy nodes take part only once a minority has been shown.
        let (count, among) = match (self.detection.reach.is_minority(), is_cpu_starved) {
            (false, true) => return,
            (false, false) => (SAMPLED_PER_ROUND, Among::Idle(self.at.now)),
            (true, true) => (SAMPLED_WHILE_BUSY, Among::All),
            (true, false) => (SAMPLED_PER_ROUND, Among::All),
        };
        for _ in 0..count {
            let view = View { membership: self.membership, detection: self.detection };
            let Some((hash, id)) = view.draw(self.knowledge, &[], NEVER, among) else {
                // With nobody left to ask, the verdicts show the reach.
                if self.detection.reach.is_minority() {
                    self.detection.reach.restart(State::Connected, 0);
                }
                return;
            };
            self.detection.reach.probed(hash);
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
        if table.live() < MIN_SAMPLED_CLUSTER || self.detection.doubts.undecided_len() == 0 {
            return false;
        }
        let ring = table.counted(own, NodeHash(u64::MAX)).chain(table.counted(NodeHash(0), own));
        let neighbours = ring.filter(|(hash, _)| *hash != own).take(NEIGHBOURS);
        neighbours.filter(|(hash, _)| self.detection.doubts.is_accused(*hash)).count() * 2 >= NEIGHBOURS
    }
}
