//! Makes the rounds of a node at rest cheap.
//!
//! While nothing changes and all members answer, waking up is most of a node's work. So it begins its round when its
//! predecessor's call has woken it anyway, and opens fewer exchanges.

use core::mem::take;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::dialect::tidings::Tidings;
use crate::dialect::tidings::membership::{MAX_NEIGHBOURS_SCANNED, WARM_UP_ROUNDS, is_wanted};
use crate::exchange::Purpose;
use crate::knowledge::Knowledge;
use crate::pacer::{Bucket, Dial};
use crate::wire::tidings::NodeHash;

/// A node at rest opens each of its further exchanges (`gossip_count` minus one) once in this many rounds.
const RESTING_ROUNDS: usize = 20;

/// Rounds in step take their processor time all at once, which starves nodes that share a small quota. And a node that
/// follows calls has fewer timers to show it that it stalls. So after starvation, it follows none for this long.
const PAUSE_AFTER_STARVATION: Duration = Duration::from_secs(600);

/// What a node at rest remembers between rounds.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Rest {
    /// The member that has had the last turn.
    pub(super) turn: Option<NodeHash>,
    /// The turns that are due, in parts of `RESTING_ROUNDS`.
    owed: usize,
    /// Each round adds a little less than an interval, so no caller can make rounds more than a fifteenth more frequent.
    rounds: Bucket,
    /// Whether a call has brought the next round forward.
    follows_call: bool,
    /// Whether the rounds are still in step with those of a caller.
    is_in_step: bool,
    /// Before this, no call is followed.
    paused_until: Instant,
}

impl Tidings {
    /// Returns whether this node's table agrees with those of its peers, and will probably go on doing so.
    pub(super) fn keeps_up(&self, knowledge: &Knowledge, now: Instant) -> bool {
        self.membership.is_quiet(knowledge) || self.keeps_up_by_tree(now)
    }

    /// Returns whether tables agree, nothing is offered, all members answer, and no node is short of processor time.
    fn is_resting(&self, knowledge: &Knowledge, now: Instant) -> bool {
        self.keeps_up(knowledge, now)
            && !self.replication.changes.has_any()
            && self.detector.is_idle()
            && !self.detector.has_unreachable()
            && knowledge.policy(now).may_rest()
    }

    /// Notes the call of a member's round, and returns whether this node's next round is to begin now. The member with
    /// the lowest hash follows nobody, or the rounds would chase each other around the ring.
    ///
    /// Protocol: `follow-call`.
    pub(crate) fn follow_call(&mut self, knowledge: &Knowledge, now: Instant, caller: NodeHash) -> bool {
        let own = self.membership.own;
        let is_followed = caller < own
            && self.rest.paused_until <= now
            && self.rest.rounds.opens_at(knowledge.config.gossip_interval * 13 / 16) <= now
            && self.membership.table.predecessors(own, 1).any(|(hash, _)| hash == caller)
            && self.is_resting(knowledge, now)
            && !self.has_accused();
        self.rest.follows_call |= is_followed;
        self.rest.is_in_step |= is_followed;
        is_followed
    }

    /// Counts the round that was `due`, and returns when the next one is.
    pub(crate) fn pace_round(&mut self, knowledge: &mut Knowledge, due: Instant, now: Instant) -> Instant {
        let interval = knowledge.config.gossip_interval;
        self.rest.rounds.add(now, interval * 15 / 16, interval * 2);
        if take(&mut self.rest.follows_call) {
            // The next call should come before the timer.
            return due + interval + interval / 10;
        }

        // A process that is starved only while it starts need not pause.
        let policy = knowledge.policy(now);
        let is_starved = policy.saves_cpu() && knowledge.rounds >= WARM_UP_ROUNDS;
        if is_starved || (self.rest.is_in_step && (policy.spares_any() || policy.saves_cpu())) {
            self.rest.paused_until = now + PAUSE_AFTER_STARVATION;
        }
        // Rounds dial the dead, and stand in for the offers of steady writers. Both work best if evenly spread.
        let needs_spread = now < self.rest.paused_until || self.has_accused() || !self.replication.changes.are_lone();
        if !(self.rest.is_in_step && needs_spread) {
            return due + interval;
        }
        self.rest.is_in_step = false;
        now + knowledge.random.within(interval)
    }

    fn has_accused(&self) -> bool {
        self.detector.accused().next().is_some()
    }

    /// Returns whether this round calls members in turn instead of random ones. Kept connections lead only to partners.
    pub(super) fn takes_turns(&self, knowledge: &Knowledge, now: Instant) -> bool {
        self.is_resting(knowledge, now) && !knowledge.pool.partners.are_used()
    }

    /// Queues the further exchanges of a round at rest. They go to all members in turn, because a member that can dial
    /// nobody takes a long gap between them for a death. Random draws at this rate would leave such gaps.
    ///
    /// Protocol: `random-exchanges`.
    pub(super) fn call_in_turn(&mut self, knowledge: &mut Knowledge, now: Instant, per_round: usize) {
        let own = self.membership.own;
        let owed = self.rest.owed.saturating_add(per_round);
        self.rest.owed = owed % RESTING_ROUNDS;
        for _ in 0..self.membership.table.live().min(owed / RESTING_ROUNDS) {
            let successor = self.view().successor(knowledge).map(|(hash, _)| hash);
            let mut next = self.membership.table.successors(self.rest.turn.unwrap_or(own), MAX_NEIGHBOURS_SCANNED);
            let wanted = next.find(|(hash, id)| {
                self.rest.turn = Some(*hash);
                Some(*hash) != successor
                    && knowledge.members.get(id).is_some_and(|peer| is_wanted(&knowledge.config, id, peer))
            });
            if let Some((hash, id)) = wanted {
                knowledge.pacer.want(now, Dial::to(id, Purpose::Round(hash)));
            }
        }
    }
}
