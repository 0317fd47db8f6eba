//! Looks after the members whose state no regular exchange shows.
//!
//! A member behind a firewall answers no dial, so this node waits for its calls, or asks peers about it. Unreachable
//! and dead members may come back, so it dials them now and then. If this node keeps stalling, it completes no probes
//! at all, and has to go by silence alone.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::LastSeen;
use crate::dialect::tidings::MemberRef;
use crate::dialect::tidings::membership::{MAX_NEIGHBOURS_SCANNED, is_wanted};
use crate::dialect::tidings::view::{RANDOM_ROUNDS, UNREACHABLE_ONE_IN};
use crate::exchange::{Priority, Purpose};
use crate::members::Peer;
use crate::pacer::Dial;
use crate::status::snapshot::Liveness;
use crate::suspicion::{Accusation, Accuser, LivenessReport};
use crate::transport::pool::Partners;
use crate::wire::tidings::NodeHash;

use super::Prober;
use super::constants::{ASK_ROUNDS_PER_MEMBER, MAX_MISSED_CALLS, ROUNDS_PER_TURN};
use super::records::Overdue;

impl Prober<'_> {
    /// Checks a member that this node may not or cannot dial, in case the node that it calls has not reported its end.
    /// That node may have restarted, or may not have expected the calls yet.
    ///
    /// After a long silence, this node asks peers about the member. They ask in the same way, so any sign of life
    /// reaches it. If none does, it starts probing. After a much longer silence, it declares the member dead
    /// without probes, which is all that a node can do that can ask nobody.
    ///
    /// Protocol: `ask-about-unreachable`, `verdict-without-dials`.
    pub(super) fn look_after_unreachable(&mut self, hash: NodeHash, id: &NodeId) {
        let Some(peer) = self.knowledge.members.get(id).filter(|peer| peer.liveness() == Liveness::Live) else {
            return;
        };

        let config = &self.knowledge.config;
        let seen = peer.pulse.last_seen();
        let silence = seen.silence(self.at.now);
        let until_asked = self.rounds(self.knowledge.members.len() * ASK_ROUNDS_PER_MEMBER).max(config.max_interval());
        let until_dead = self.time_between_calls().saturating_mul(MAX_MISSED_CALLS).max(config.max_interval() * 4);
        let is_missed = self.is_silent_for(peer, until_asked.saturating_add(until_asked / 2));
        let can_ask = !self.detector.records.one_way.cannot_dial_out(self.at.now, config.gossip_interval);

        // A node that can ask nobody gives up sooner on a member whose entry is out of date. Its callers compare tables
        // with it, and would have reported that member if it were alive.
        if self.is_silent_for(peer, until_dead) || (is_missed && !can_ask && self.membership.is_out_of_date(peer)) {
            self.declare_dead(id);
        } else if silence > until_asked && can_ask {
            if is_missed {
                self.detector.suspicions.begin_probing_caller(self.knowledge.policy(self.at.now), hash, seen.instant());
            }
            // The member most likely calls its successor, but it may be unable to.
            let asks_successor = self.knowledge.random.chance(1, 2);
            let helper = if asks_successor { self.view().answering_successor(self.knowledge, hash, 0) } else { None };
            self.ask_about(hash, helper);
        }
    }

    /// Returns whether a member has been silent for longer than `time`, while this node knew it and was not paused.
    fn is_silent_for(&self, peer: &Peer, time: Duration) -> bool {
        let known_for = self.at.active.saturating_duration_since(peer.pulse.first_heard());
        let silence = peer.pulse.last_seen().silence(self.at.now);
        silence.min(known_for) > time && self.policy().counts_silence_since(self.at.now - time)
    }

    /// Returns the mean time until a given quiet member chooses this node for a random exchange.
    fn time_between_calls(&self) -> Duration {
        let members = self.knowledge.members.len();
        let mut rounds = (members * RANDOM_ROUNDS).div_ceil(self.knowledge.config.gossip_count);
        if self.knowledge.pool.has_regular_callers() {
            rounds = rounds.max(Partners::rounds_between_calls(members));
        }
        self.rounds(rounds)
    }

    /// Returns how long `count` rounds take.
    fn rounds(&self, count: usize) -> Duration {
        self.knowledge.config.gossip_interval.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
    }

    /// Declares a member dead that has been silent for the whole grace period, if this node has stalled for half of it.
    ///
    /// Such a node completes no probes and no comparison of tables, and may miss the news of a death or a restart. It
    /// would list the member for ever. It has no evidence either, so it tells no peer.
    ///
    /// Protocol: `stalled-verdict`.
    pub(super) fn give_up_while_stalled(&mut self, hash: NodeHash, id: &NodeId) {
        let grace = self.knowledge.config.failure_detector.dead_node_grace_period;
        if !self.policy().may_judge_without_probe() {
            return;
        }

        let Some(peer) = self.knowledge.members.get(id) else { return };
        if peer.liveness() != Liveness::Live || peer.silence(self.at.now) < grace {
            return;
        }

        let known = peer.liveness_report();
        if known.standing().is_none() {
            let own = self.knowledge.config.node_id.clone();
            let accusation = Some(Accusation::new(known.incarnation, known.seen, known.seen));
            let by = Accuser { id: &own, strength: None, is_lone: true, port_refuses: false };
            self.hear_liveness(MemberRef { hash, id }, LivenessReport { accusation, ..known }, None, Some(by));
        }

        self.detector.suspicions.judge_while_stalled(self.at.now, hash);
        self.carry_out_verdict(hash);
    }

    /// Updates which members should call this node, and handles those that have stopped. One that was seen well after
    /// its last call merely calls others. About any other, this node asks a peer, or starts probing once the silence is
    /// long.
    ///
    /// Protocol: `missing-calls`.
    pub(crate) fn check_overdue_callers(&mut self) {
        let interval = self.knowledge.config.gossip_interval;
        let expected = if self.membership.is_settled(self.knowledge) { self.expected_callers() } else { Vec::new() };
        self.detector.records.one_way.expect(self.at.now, &expected);

        for Overdue { hash, called_at, is_long } in self.detector.records.one_way.overdue(self.at.now, interval) {
            let peer = self.peer(hash);
            let Some(peer) = peer.filter(|peer| peer.liveness() == Liveness::Live) else { continue };
            let seen = peer.pulse.last_seen();
            // A member that ended may have called others last, but not for whole rounds without calling this node.
            if seen > LastSeen::at(called_at + interval * 2) {
                self.detector.records.one_way.restart_wait(self.at.now, hash);
            } else if is_long {
                self.detector.suspicions.begin_probing_caller(self.knowledge.policy(self.at.now), hash, seen.instant());
            } else {
                let next = self.view().answering_successor(self.knowledge, hash, 0);
                self.ask_about(hash, next);
            }
        }
    }

    /// Returns the live members that should call this node every round, and whose end it would not notice by dialling
    /// them. These are its predecessor in hash order, unless that member has answered the last dial, and earlier
    /// members as long as all members in between are unreachable.
    ///
    /// One failed dial suffices. This node rarely dials its predecessor, so the nodes that do may have given up long
    /// before it counts as unreachable here.
    pub(crate) fn expected_callers(&self) -> Vec<NodeHash> {
        let mut expected = Vec::new();
        for (hash, id) in self.membership.table.predecessors(self.membership.own, MAX_NEIGHBOURS_SCANNED) {
            if hash == self.membership.own {
                break;
            }
            let Some(peer) = self.knowledge.members.get(id) else { continue };
            if peer.liveness() != Liveness::Live || peer.run().is_none() {
                continue;
            }

            let is_unreachable = self.detector.records.one_way.is_unreachable(hash);
            let has_answered = peer.round_trip().is_some() && !peer.has_failed();
            if is_unreachable || self.detector.records.one_way.has_reopened(hash) || !has_answered {
                expected.push(hash);
            }
            if !is_unreachable {
                break;
            }
        }
        expected
    }

    /// Dials the last caller if no member has answered lately. On the small side of a partition, all other dials may
    /// lead across it. This node would then take the partition for a firewall of its own, and probe nobody.
    pub(super) fn call_back(&mut self) {
        if let Some(hash) =
            self.detector.records.one_way.to_call_back(self.at.now, self.knowledge.config.gossip_interval)
            && let Some((id, peer)) = self.membership.member(self.knowledge, hash)
            && is_wanted(&self.knowledge.config, id, peer)
        {
            self.want(Dial::to(id, Purpose::News(hash)).with(Priority::Vital));
        }
    }

    /// Occasionally dials the next member in hash order if it is unreachable. Once it answers, it has to be asked in
    /// each round again. Under heavy loss it is dialled every time, because it may only have been unlucky.
    pub(super) fn try_unreachable_successor(&mut self) {
        let one_in = if self.policy().keeps_trying_unreachable() { 1 } else { UNREACHABLE_ONE_IN };
        if !self.detector.records.one_way.has_unreachable() || !self.knowledge.random.chance(1, one_in) {
            return;
        }
        let Some((hash, id)) = self.membership.table.successors(self.membership.own, 1).next() else { return };
        if self.detector.records.one_way.is_unreachable(hash) {
            self.want(Dial::to(id, Purpose::Round(hash)).with(Priority::Repair));
        }
    }

    /// Gives each live member a turn, in which it is dialled if it is unreachable. Only an answer ends that state, and
    /// random draws may pass the member over for any time.
    pub(super) fn try_unreachable_in_turn(&mut self) {
        // The offset keeps nodes that started together from dialling a member all at once.
        let rounds = self.knowledge.rounds.saturating_add(self.membership.own.0 >> 40);
        if !rounds.is_multiple_of(ROUNDS_PER_TURN) {
            return;
        }
        let (members, turn) = (&self.knowledge.members, usize::try_from(rounds / ROUNDS_PER_TURN).unwrap_or_default());
        let Some((id, _)) = turn.checked_rem(members.live_len()).and_then(|index| members.nth_live(index)) else {
            return;
        };
        let hash = self.knowledge.hash_of(id);
        if self.detector.records.one_way.is_unreachable(hash) {
            self.want(Dial::to(id, Purpose::Round(hash)).with(Priority::Repair));
        }
    }

    /// Occasionally dials a dead member in case it is back. The more dead members there are, the more often.
    ///
    /// Protocol: `repair-dials`.
    pub(super) fn try_dead(&mut self) {
        let dead: Vec<NodeHash> = self.view().dead(self.knowledge).collect();
        let live = self.membership.table.live().max(1);
        // One answer ends a partition. If each node dialled in each round, the handshakes alone could fill a thin link.
        let diallers = (4 * dead.len()).min(live / 4).max(4);
        if dead.is_empty() || !self.knowledge.random.chance(diallers, live) {
            return;
        }
        let hash = dead[self.knowledge.random.index(dead.len())];
        if let Some((id, _)) = self.membership.member(self.knowledge, hash) {
            self.want(Dial::to(id, Purpose::Try));
        }
    }
}
