//! Starts rounds, and spreads news between them.

use alloc::vec::Vec;

use crate::config::Config;
use crate::exchange::Purpose;
use crate::id::{Address, NodeId};
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::snapshot::Liveness;
use crate::time::{LastSeen, Moment};
use crate::wire::tidings::NodeHash;

use super::exchange::Drawn;
use super::one_way::Missing;
use super::table::FADE;
use super::{Dial, Tidings};

/// A seed is tried about once in this many rounds, in case the cluster has split.
const SEED_ROUNDS: usize = 60;

/// The most members to examine among those that advertise a seed's address.
const MOST_AT_A_SEED: usize = 16;

/// The number of members that each round sweeps, whatever the size of the cluster.
const SWEEP: usize = 8;

/// Unreachable live members are eligible in one of this many draws of a round, because they may become reachable.
const SELDOM: usize = 8;

/// Excludes unreachable members from a draw. Used to pick a peer for news or for a question.
pub(super) const NEVER: usize = 0;

/// After this many unanswered exchanges in a row, this node prefers members that have answered before. Any peer can
/// report thousands of members that do not exist. Gossip must continue among the real ones while the others are
/// detected.
const MOST_UNANSWERED: u8 = 5;

/// `MOST_UNANSWERED` does not apply in this many first rounds. If a cluster starts under heavy packet loss, all nodes
/// would otherwise turn to the seed.
const FIRST_ROUNDS: u64 = 60;

/// The most challengers that one round dials to check whether they are running.
const MOST_ASKED: usize = 2;

/// The number of peers that news goes to at once. News of a killed process goes to one more.
const NEWS_TO: usize = 3;

/// A node is quiet after this many rounds in which no peer showed a different fingerprint.
const QUIET_ROUNDS: u8 = 3;

/// A quiet node opens each of its random exchanges (`gossip_count` minus one) only once in this many rounds.
const RANDOM_ROUNDS: usize = 5;

/// A node is never quiet in this many first rounds, in which it measures its links.
const FIRST_FULL_ROUNDS: u64 = 20;

/// The most members to examine when searching for the next member that answers, or for this node's callers.
const MOST_LOOKED_AT: usize = 16;

/// This node asks about an unreachable member after this many silent rounds per member. So the questions about all of
/// them cost about half an exchange per round at most.
const ASK_ROUNDS_PER_MEMBER: usize = 2;

/// An unreachable member is dead after a silence of this many times the mean time between its random calls to this
/// node. Chance hardly ever causes a gap that long.
const MOST_MISSED_CALLS: u32 = 20;

impl Tidings {
    /// Runs one round: expires old state and opens exchanges. Returns whether there is no peer to gossip with, in which
    /// case the caller has to search for a seed that answers.
    pub(crate) fn round(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        seeds: &[Address],
        avoided: &[Address],
    ) -> bool {
        self.service.begin_round();
        self.one_way.begin_round();
        self.refusals.expire(at.now, knowledge.config.detection.suspicion_time);
        self.agreed = self.agreed.saturating_add(1);
        self.maintain(knowledge, at);
        self.look_for_missing(knowledge, at);
        let is_any_out_of_date =
            || knowledge.members.with_liveness(Liveness::Live).any(|(_, peer)| self.is_out_of_date(peer));
        if self.stopped_at.is_some() && !is_any_out_of_date() {
            self.stopped_at = None;
        }
        self.obituaries.retain(|_, obituary| obituary.at + FADE > at.now);
        let count = self.exchanges_of_round(knowledge);
        let is_settled = self.is_settled(knowledge);
        // If all members are unreachable, the fault is probably this node's, and ends for all of them at once.
        let has_peers = self.dial_next_and_random(knowledge, is_settled, count, SELDOM, Purpose::Round)
            || (self.one_way.has_unreachable()
                && self.dial_next_and_random(knowledge, is_settled, 1, 1, Purpose::Round));
        self.moved.take_if(|moved| moved.until <= at.now);
        if let Some(watcher) = self.moved.as_ref().and_then(|moved| moved.watcher.as_ref()) {
            self.dials.push_back(Dial::to(watcher, Purpose::News(knowledge.hash_of(watcher))));
        }
        self.try_dead(knowledge);
        self.try_next_unreachable(knowledge);
        let is_alone = !has_peers && !self.one_way.unreachable().any(|hash| self.table.is_live(hash));
        self.fetch_short(knowledge, at);
        if is_alone {
            self.cursor = Some(NodeHash(0));
        } else {
            let seed = self.seed_to_try(knowledge, seeds, avoided);
            let dial = seed.map(|to| Dial { purpose: self.purpose_at_seed(knowledge, &to), to });
            self.dials.extend(dial);
        }
        is_alone
    }

    /// Returns whether this node calls the next member in each round. It does not while many nodes join at once: a node
    /// that knows few members would call the same one again and again.
    pub(crate) fn is_settled(&self, knowledge: &Knowledge) -> bool {
        self.agreed >= QUIET_ROUNDS || knowledge.rounds >= FIRST_FULL_ROUNDS
    }

    fn is_quiet(&self, knowledge: &Knowledge) -> bool {
        self.agreed >= QUIET_ROUNDS && knowledge.rounds >= FIRST_FULL_ROUNDS
    }

    /// Returns how many exchanges this round opens. The first is with the next member, so every member is asked in
    /// every round. The others are with random members, so that news reaches all nodes; a quiet node needs few of them.
    fn exchanges_of_round(&self, knowledge: &mut Knowledge) -> usize {
        let count = knowledge.config.gossip_count;
        if !self.is_quiet(knowledge) {
            return count;
        }
        let random = count.saturating_sub(1).max(1);
        1 + random / RANDOM_ROUNDS + usize::from(knowledge.random.chance(random % RANDOM_ROUNDS, RANDOM_ROUNDS))
    }

    /// Returns a seed if it is time to try one. While no live member is known at the seed's address, about one node of
    /// the cluster tries it per round, because two halves may have formed around two seeds. Otherwise tries are rare.
    fn seed_to_try(&self, knowledge: &mut Knowledge, seeds: &[Address], avoided: &[Address]) -> Option<Address> {
        let seeds: Vec<&Address> = seeds.iter().filter(|seed| !avoided.contains(seed)).collect();
        if seeds.is_empty() {
            return None;
        }
        let seed = seeds[knowledge.random.index(seeds.len())];
        let there = || knowledge.members.at(seed).take(MOST_AT_A_SEED);
        let live = self.table.live().clamp(1, SEED_ROUNDS);
        let is_met = live == SEED_ROUNDS || there().any(|(_, peer)| peer.liveness() == Liveness::Live);
        let one_in = if is_met { SEED_ROUNDS } else { live };
        knowledge.random.chance(1, one_in).then(|| seed.clone())
    }

    /// Returns the purpose of an exchange with a seed. A quiet node treats a seed that is a member like any other
    /// member, so that datagrams suffice. While other nodes join, the seed may turn this node away, which must not open
    /// a case.
    fn purpose_at_seed(&self, knowledge: &Knowledge, seed: &Address) -> Purpose {
        let mut there = knowledge.members.at(seed).take(MOST_AT_A_SEED);
        match there.find(|(id, peer)| is_wanted(&knowledge.config, id, peer) && peer.has_proved_itself()) {
            Some((id, _)) if self.is_quiet(knowledge) => Purpose::Round(knowledge.hash_of(id)),
            _ => Purpose::Try,
        }
    }

    /// Expires grace periods, and sweeps a few members.
    fn maintain(&mut self, knowledge: &mut Knowledge, at: Moment) {
        knowledge.collect_own(at, false);
        let from = if self.swept < knowledge.members.len() { self.swept } else { 0 };
        let (members, mut env) = knowledge.members(at);
        members.refresh_some(&mut env, from, SWEEP);
        self.swept = from.saturating_add(SWEEP);
        self.follow(knowledge, at, true);
        let mut asked = 0;
        for position in from..from.saturating_add(SWEEP).min(knowledge.members.len()) {
            let Some((id, peer)) = knowledge.members.at_position(position) else { break };
            let max_interval = knowledge.config.max_interval();
            let unproved = peer.challenger().filter(|of| of.is_worth_asking(at.active, max_interval));
            if let Some(challenger) = unproved.filter(|_| asked < MOST_ASKED) {
                asked += 1;
                self.dials.push_back(Dial::to(challenger.id(), Purpose::Try));
            }
            let id = id.clone();
            let hash = knowledge.hash_of(&id);
            // The first probe may have been lost, and the member may never call this node.
            if peer.is_to_confirm_farewell(&knowledge.config) {
                self.probe_once(knowledge, at, hash, &id);
            }
            if !knowledge.config.allows_dial(id.gossip_advertise_addr()) || self.one_way.is_unreachable(hash) {
                self.look_after_unreachable(knowledge, at, hash, &id);
            }
        }
    }

    /// Checks a member that this node may not or cannot dial, in case the node that it calls has not reported its end.
    /// That node may have restarted, or may not have expected the calls yet.
    ///
    /// After a long silence, this node asks peers about the member. They ask in the same way, so any sign of life
    /// reaches it. If none does, it opens a case. A node that can ask nobody has to wait much longer for a call.
    fn look_after_unreachable(&mut self, knowledge: &mut Knowledge, at: Moment, hash: NodeHash, id: &NodeId) {
        let Some(peer) = knowledge.members.get(id).filter(|peer| peer.liveness() == Liveness::Live) else { return };
        let (config, members, seen) = (&knowledge.config, knowledge.members.len(), peer.pulse.last_seen());
        let rounds = |count| config.gossip_interval.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX));
        let until_asked = rounds(members * ASK_ROUNDS_PER_MEMBER).max(config.max_interval());
        let between_calls = rounds((members * RANDOM_ROUNDS).div_ceil(config.gossip_count));
        let until_dead = between_calls.saturating_mul(MOST_MISSED_CALLS).max(config.max_interval() * 4);
        // Time does not count if this node was paused, or did not know the member yet.
        let known_for = at.active.saturating_duration_since(peer.pulse.first_heard());
        let silence = seen.silence(at.now);
        let is_missed_for = |time| silence.min(known_for) > time && !self.cases.is_before_pause(at.now - time);
        let is_missed = is_missed_for(until_asked.saturating_add(until_asked / 2));
        let can_ask = !self.one_way.cannot_dial_out(at.now, config.gossip_interval);
        // Callers compare tables with this node, so they would have named a member that is out of date if it lived.
        if is_missed_for(until_dead) || (is_missed && !can_ask && self.is_out_of_date(peer)) {
            self.declare_dead(knowledge, at, id);
        } else if silence > until_asked && can_ask {
            if is_missed {
                self.cases.open_missing(at.now, hash, seen.instant(), config);
            }
            // The member most likely calls its successor, but it may be unable to.
            let asks_successor = knowledge.random.chance(1, 2);
            let helper = self.answering_successor(knowledge, hash, 0).filter(|_| asks_successor);
            self.ask_about(knowledge, at, hash, helper);
        }
    }

    /// Handles unreachable members that have stopped calling this node.
    fn look_for_missing(&mut self, knowledge: &mut Knowledge, at: Moment) {
        let interval = knowledge.config.gossip_interval;
        let expected = if self.is_settled(knowledge) { self.expected_callers(knowledge) } else { Vec::new() };
        self.one_way.expect(at.now, &expected);
        for Missing { hash, called_at, is_long } in self.one_way.missing(at.now, interval) {
            let peer = self.peer(knowledge, hash);
            let Some(peer) = peer.filter(|peer| peer.liveness() == Liveness::Live) else { continue };
            let seen = peer.pulse.last_seen();
            // A member that ended may have called others last, but not for whole rounds without calling this node.
            if seen > LastSeen::at(called_at + interval * 2) {
                self.one_way.excuse(at.now, hash);
            } else if is_long {
                self.cases.open_missing(at.now, hash, seen.instant(), &knowledge.config);
            } else {
                let next = self.answering_successor(knowledge, hash, 0);
                self.ask_about(knowledge, at, hash, next);
            }
        }
    }

    /// Returns the live members that should call this node every round, and whose end it would not notice by dialling
    /// them. These are its predecessor in hash order, unless that member has answered, and earlier members as long as
    /// all members in between are unreachable.
    fn expected_callers(&self, knowledge: &Knowledge) -> Vec<NodeHash> {
        let mut expected = Vec::new();
        for (hash, id) in self.table.predecessors(self.own, MOST_LOOKED_AT).take_while(|(hash, _)| *hash != self.own) {
            let peer =
                knowledge.members.get(id).filter(|peer| peer.liveness() == Liveness::Live && peer.run().is_some());
            let Some(peer) = peer else { continue };
            let is_unreachable = self.one_way.is_unreachable(hash);
            if is_unreachable || self.one_way.has_reopened(hash) || peer.round_trip().is_none() {
                expected.push(hash);
            }
            if !is_unreachable {
                break;
            }
        }
        expected
    }

    /// Returns the first member after `of` in hash order that answers this node, skipping `skipped` such members. `of`
    /// calls the first member that answers its own dials, which may be a different one.
    pub(super) fn answering_successor(&self, knowledge: &Knowledge, of: NodeHash, skipped: usize) -> Option<Drawn> {
        let mut answering = self.table.successors(of, MOST_LOOKED_AT).filter(|(hash, id)| {
            let is_other = ![self.own, of].contains(hash) && !self.one_way.is_unreachable(*hash);
            let answers = is_other && !self.cases.is_about(*hash);
            answers && knowledge.members.get(id).is_some_and(|peer| is_wanted(&knowledge.config, id, peer))
        });
        answering.nth(skipped).map(|(hash, id)| (hash, id.clone()))
    }

    /// Returns this node's watcher: the member that it calls in each round, and that keeps a connection to it.
    pub(crate) fn watcher(&self, knowledge: &Knowledge) -> Option<NodeId> {
        self.answering_successor(knowledge, self.own, 0).filter(|_| knowledge.detects_refusals).map(|(_, id)| id)
    }

    /// Returns the member that this node watches.
    pub(crate) fn watched(&self, knowledge: &Knowledge) -> Option<Drawn> {
        let mut before = self.table.predecessors(self.own, MOST_LOOKED_AT).take_while(|_| knowledge.detects_refusals);
        let is_live = |id| knowledge.members.get(id).is_some_and(|peer| is_wanted(&knowledge.config, id, peer));
        before.find(|(_, id)| is_live(id)).map(|(hash, id)| (hash, id.clone()))
    }

    /// Opens `count` exchanges: one with the next member if this node `knows_order`, the rest with random members.
    /// Random draws alone would miss one member in twenty; this way every member is some node's first choice. See
    /// `draw_live` for `one_in`. Returns whether there was any member to dial.
    fn dial_next_and_random(
        &mut self,
        knowledge: &mut Knowledge,
        knows_order: bool,
        count: usize,
        one_in: usize,
        purpose: fn(NodeHash) -> Purpose,
    ) -> bool {
        let trusts_order = knows_order && !self.is_misled(knowledge);
        let mut next = if trusts_order { self.answering_successor(knowledge, self.own, 0) } else { None };
        let mut drawn: Vec<NodeHash> = Vec::new();
        for _ in 0..count {
            let Some((hash, id)) = next.take().or_else(|| self.draw_live(knowledge, &drawn, one_in)) else { break };
            drawn.push(hash);
            self.dials.push_back(Dial::to(&id, purpose(hash)));
        }
        !drawn.is_empty()
    }

    /// Runs the work that is due between rounds.
    pub(crate) fn wake(&mut self, knowledge: &mut Knowledge, at: Moment) {
        self.probe(knowledge, at);
        self.judge(knowledge, at);
        self.judge_refusing(knowledge, at);
        while let Some(id) = self.table.next_faded(at.now) {
            self.sync_member(knowledge, at, &id);
        }
        self.deliver(knowledge, at);
        if self.throttle.due().is_some_and(|news_at| news_at <= at.now) {
            self.throttle.told(at.now);
            self.rumours.pass_on();
            let count = NEWS_TO + usize::from(self.refusals.is_urgent());
            // The next member relies on this node for news, however new this node is.
            let knows_order = self.is_settled(knowledge) || (self.has_joined() && !self.rumours.has_newcomers());
            self.dial_next_and_random(knowledge, knows_order, count, NEVER, Purpose::News);
        }
    }

    /// Occasionally dials the next member in hash order if it is unreachable. Once it answers, it has to be asked in
    /// each round again.
    fn try_next_unreachable(&mut self, knowledge: &mut Knowledge) {
        if !self.one_way.has_unreachable() || !knowledge.random.chance(1, SELDOM) {
            return;
        }
        let next = self.table.successors(self.own, 1).next();
        let unreachable = next.filter(|(hash, _)| self.one_way.is_unreachable(*hash));
        self.dials.extend(unreachable.map(|(hash, id)| Dial::to(id, Purpose::Round(hash))));
    }

    /// Occasionally dials a dead member in case it is back. The more dead members there are, the more often.
    fn try_dead(&mut self, knowledge: &mut Knowledge) {
        let dead: Vec<NodeHash> = self.cases.dead().collect();
        if dead.is_empty() || !knowledge.random.chance(4 * dead.len(), self.table.live().max(1)) {
            return;
        }
        let hash = dead.get(knowledge.random.index(dead.len())).copied().unwrap_or_default();
        if let Some(id) = self.table.id_of(hash).filter(|id| knowledge.members.get(id).is_some()) {
            self.dials.push_back(Dial::to(id, Purpose::Try));
        }
    }

    /// Returns whether so few exchanges are answered that most members may be invented.
    fn is_misled(&self, knowledge: &Knowledge) -> bool {
        self.unanswered >= MOST_UNANSWERED && knowledge.rounds > FIRST_ROUNDS
    }

    /// Returns a random live member that is not in `but`. Unreachable members are eligible in one of `one_in` draws, or
    /// never if `one_in` is 0.
    pub(super) fn draw_live(&self, knowledge: &mut Knowledge, but: &[NodeHash], one_in: usize) -> Option<Drawn> {
        let proved = self.is_misled(knowledge).then(|| self.draw(knowledge, but, one_in, true));
        proved.flatten().or_else(|| self.draw(knowledge, but, one_in, false))
    }

    /// Draws a member for `draw_live`. With `is_proved`, only members that have answered before are eligible.
    fn draw(&self, knowledge: &mut Knowledge, but: &[NodeHash], one_in: usize, is_proved: bool) -> Option<Drawn> {
        // Nearly all members are usually live, so the first draw usually succeeds.
        const DRAWS: usize = 24;
        let len = knowledge.members.len();
        let takes_unreachable = one_in > 0 && !self.one_way.is_empty() && knowledge.random.chance(1, one_in);
        let is_drawn =
            |hash: &NodeHash| !but.contains(hash) && (takes_unreachable || !self.one_way.is_unreachable(*hash));
        let is_wanted = |config: &Config, id: &NodeId, peer: &Peer| {
            (!is_proved || peer.has_proved_itself()) && is_wanted(config, id, peer)
        };
        for _ in 0..DRAWS {
            let position = knowledge.random.index(len);
            let (id, peer) = knowledge.members.at_position(position)?;
            knowledge.stats.dials_refused += u64::from(!knowledge.config.allows_dial(id.gossip_advertise_addr()));
            if is_wanted(&knowledge.config, id, peer) {
                let hash = knowledge.hash_of(id);
                if is_drawn(&hash) {
                    return Some((hash, id.clone()));
                }
            }
        }
        let first = knowledge.random.index(len);
        let all = (first..len).chain(0..first).filter_map(|position| knowledge.members.at_position(position));
        let live = all.filter(|(id, peer)| is_wanted(&knowledge.config, id, peer));
        let mut live = live.map(|(id, _)| (knowledge.hash_of(id), id));
        live.find(|(hash, _)| is_drawn(hash)).map(|(hash, id)| (hash, id.clone()))
    }
}

/// Returns whether a member is eligible as a gossip peer.
pub(super) fn is_wanted(config: &Config, id: &NodeId, peer: &Peer) -> bool {
    let speaks_this = peer.run().is_some();
    speaks_this
        && peer.liveness() == Liveness::Live
        && !peer.is_leaving()
        && config.allows_dial(id.gossip_advertise_addr())
}
