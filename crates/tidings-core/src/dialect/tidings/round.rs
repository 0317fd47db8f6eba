//! Starts rounds, and spreads news between them.

use alloc::vec::Vec;

use crate::config::Config;
use crate::exchange::Purpose;
use crate::id::{Address, NodeId};
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::snapshot::Liveness;
use crate::time::{LastSeen, Moment};
use crate::wire::tidings::{NodeHash, hash_of};

use super::exchange::Drawn;
use super::one_way::Missing;
use super::table::FADE;
use super::{Dial, Tidings};

/// A seed is tried once in so many rounds, in case the cluster has fallen apart.
const SEED_ROUNDS: usize = 60;

/// Of more nodes that say that they are at a seed's address no more are looked at.
const MOST_AT_A_SEED: usize = 16;

/// So many nodes are looked at in a round, whatever the number of all.
const SWEEP: usize = 8;

/// A live node that cannot be dialled counts in one of so many draws of a round, for some day it can be.
const SELDOM: usize = 8;

/// ... and in none of those in which somebody is to be told, or asked.
pub(super) const NEVER: usize = 0;

/// After so many exchanges in a row that nobody answered, the next one is with somebody who has answered before. Anybody can tell
/// of thousands of members that do not exist; gossip goes on among those that do while the others are found out.
const MOST_UNANSWERED: u8 = 5;

/// ... but not in a node's first rounds: a cluster that starts while many messages are lost would all turn to its seed.
const FIRST_ROUNDS: u8 = 60;

/// So many of those who lay claim to a name are asked in a round whether they run.
const MOST_ASKED: usize = 2;

/// News goes to so many nodes at once, and that of a killed process to one more.
const NEWS_TO: usize = 3;

/// If all others knew the same in so many rounds, a node is quiet.
const QUIET_ROUNDS: u8 = 3;

/// For each exchange of `gossip_count` but the first, one in so many rounds of a quiet node is with a random member.
const RANDOM_ROUNDS: usize = 5;

/// ... but not in a node's first rounds, in which it measures its links.
const FIRST_FULL_ROUNDS: u8 = 20;

/// So many nodes are looked at to find the next one that answers, or those that call this one.
const MOST_LOOKED_AT: usize = 16;

impl Tidings {
    /// Once a round: ends what is over, and opens exchanges. True: there is nobody to gossip with, so seeds are to be found
    /// that answer.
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
        let has_peers = self.dial_next_and_random(knowledge, count, SELDOM, Purpose::Round);
        self.moved.take_if(|moved| moved.until <= at.now);
        if let Some(watcher) = self.moved.as_ref().and_then(|moved| moved.watcher.as_ref()) {
            self.dials.push_back(Dial::to(watcher, Purpose::News(hash_of(&knowledge.cluster_id, watcher))));
        }
        self.try_dead(knowledge);
        self.try_next_vain(knowledge);
        let is_alone = !has_peers && !self.one_way.vain().any(|hash| self.table.is_live(hash));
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

    /// Whether this node asks the next member in each round. While many join at once, some member would be asked by one that knows
    /// few others, again and again.
    pub(crate) fn is_settled(&self, knowledge: &Knowledge) -> bool {
        self.agreed >= QUIET_ROUNDS || knowledge.first_rounds >= FIRST_FULL_ROUNDS
    }

    fn is_quiet(&self, knowledge: &Knowledge) -> bool {
        self.agreed >= QUIET_ROUNDS && knowledge.first_rounds >= FIRST_FULL_ROUNDS
    }

    /// How many exchanges this round opens. The first is with the next member, so every member is asked in every round. The
    /// others are with random ones, so that news comes everywhere; a quiet node needs few of them.
    fn exchanges_of_round(&self, knowledge: &mut Knowledge) -> usize {
        let count = knowledge.config.gossip_count;
        if !self.is_quiet(knowledge) {
            return count;
        }
        let random = count.saturating_sub(1).max(1);
        1 + random / RANDOM_ROUNDS + usize::from(knowledge.random.chance(random % RANDOM_ROUNDS, RANDOM_ROUNDS))
    }

    /// A seed, if it is time to try one: about once a round in the whole cluster as long as no live node is known at the
    /// seed's address, for two halves may have formed around two seeds; else seldom.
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

    /// A quiet node asks a seed that is a member like any other, so that datagrams suffice. While others join, the seed may turn
    /// it away, which must not open a case.
    fn purpose_at_seed(&self, knowledge: &Knowledge, seed: &Address) -> Purpose {
        let mut there = knowledge.members.at(seed).take(MOST_AT_A_SEED);
        match there.find(|(id, peer)| is_wanted(&knowledge.config, id, peer) && peer.has_proved_itself()) {
            Some((id, _)) if self.is_quiet(knowledge) => Purpose::Round(hash_of(&knowledge.cluster_id, id)),
            _ => Purpose::Try,
        }
    }

    /// Ends lifetimes and grace periods, and looks at a few nodes.
    fn maintain(&mut self, knowledge: &mut Knowledge, at: Moment) {
        knowledge.expire_lifetimes(at);
        let mut changes = Vec::new();
        let grace = knowledge.config.marked_for_deletion_grace_period;
        knowledge.own.collect(at.now, grace, &mut changes);
        knowledge.emit_own_changes(at, changes);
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
            let hash = hash_of(&knowledge.cluster_id, &id);
            // The first question may have been lost, and the member may never call here.
            if peer.is_to_confirm_farewell(&knowledge.config) {
                self.probe_once(knowledge, at, hash, &id);
            }
            if !knowledge.config.allows_dial(id.gossip_advertise_addr()) || self.one_way.is_vain(hash) {
                self.look_after_unreachable(knowledge, at, &id);
            }
        }
    }

    /// This node may not, or cannot, dial that one. If it lives, it dials this one or others now and then: after a long silence
    /// these are asked about it, and if it lasts as long again, it has ended.
    fn look_after_unreachable(&mut self, knowledge: &mut Knowledge, at: Moment, id: &NodeId) {
        // Each member dials each other one in so many rounds on average, and hardly ever waits for so many times as long.
        const TIMES: usize = 10;
        let Some(peer) = knowledge.members.get(id).filter(|peer| peer.liveness() == Liveness::Live) else { return };
        let silence = peer.silence(at.now);
        let rounds = (knowledge.members.len() * TIMES * RANDOM_ROUNDS).div_ceil(knowledge.config.gossip_count);
        let longest = knowledge.config.gossip_interval.saturating_mul(u32::try_from(rounds).unwrap_or(u32::MAX));
        let longest = longest.max(knowledge.config.max_interval() * 2);
        // Others may have told of it only just now, and of few other members so far.
        let is_known_for_long = at.active > peer.pulse.first_heard() + longest;
        if silence > longest * 2 && is_known_for_long && !self.cases.is_before_pause(at.now - longest * 2) {
            self.declare_dead(knowledge, at, id);
        } else if silence > longest {
            let target = hash_of(&knowledge.cluster_id, id);
            self.ask_about(knowledge, at, target, None);
        }
    }

    /// Members that may not be dialled, and called here, do so no more.
    fn look_for_missing(&mut self, knowledge: &mut Knowledge, at: Moment) {
        let interval = knowledge.config.gossip_interval;
        let expected = if self.is_settled(knowledge) { self.expected_callers(knowledge) } else { Vec::new() };
        self.one_way.expect(at.now, &expected);
        for Missing { hash, called_at, is_long } in self.one_way.missing(at.now, interval) {
            let peer = self.peer(knowledge, hash);
            let Some(peer) = peer.filter(|peer| peer.liveness() == Liveness::Live) else { continue };
            let seen = peer.pulse.last_seen();
            // It called others until its end, but not for whole rounds without calling here.
            if seen > LastSeen::at(called_at + interval * 2) {
                self.one_way.excuse(at.now, hash);
            } else if is_long {
                self.cases.open_missing(at.now, hash.0, seen.instant(), &knowledge.config);
            } else {
                let next = self.next_behind(knowledge, hash, 0);
                self.ask_about(knowledge, at, hash, next);
            }
        }
    }

    /// The live members that call this node every round, and whose end it would not notice by calling them: the one before it in
    /// the order of hashes, unless that has answered, and those before it as long as nobody in between can be dialled.
    fn expected_callers(&self, knowledge: &Knowledge) -> Vec<NodeHash> {
        let mut expected = Vec::new();
        for (hash, id) in self.table.some_before(self.own, MOST_LOOKED_AT).take_while(|(hash, _)| *hash != self.own) {
            let peer =
                knowledge.members.get(id).filter(|peer| peer.liveness() == Liveness::Live && peer.run().is_some());
            let Some(peer) = peer else { continue };
            let is_vain = self.one_way.is_vain(hash);
            if is_vain || self.one_way.has_reopened(hash) || peer.round_trip().is_none() {
                expected.push(hash);
            }
            if !is_vain {
                break;
            }
        }
        expected
    }

    /// The first member behind a node in the order of hashes that answers, or one behind that. The node calls the first that
    /// answers it, and that may be another one.
    pub(super) fn next_behind(&self, knowledge: &Knowledge, of: NodeHash, skipped: usize) -> Option<Drawn> {
        let mut answering = self.table.some_behind(of, MOST_LOOKED_AT).filter(|(hash, id)| {
            let is_other = ![self.own, of].contains(hash) && !self.one_way.is_vain(*hash);
            let answers = is_other && !self.cases.is_about(hash.0);
            answers && knowledge.members.get(id).is_some_and(|peer| is_wanted(&knowledge.config, id, peer))
        });
        answering.nth(skipped).map(|(hash, id)| (hash, id.clone()))
    }

    /// The member that this node calls in each round, and that keeps a connection to it.
    pub(crate) fn watcher(&self, knowledge: &Knowledge) -> Option<NodeId> {
        self.next_behind(knowledge, self.own, 0).filter(|_| knowledge.detects_refusals).map(|(_, id)| id)
    }

    /// The member whose watcher this node is.
    pub(crate) fn watched(&self, knowledge: &Knowledge) -> Option<Drawn> {
        let mut before = self.table.some_before(self.own, MOST_LOOKED_AT).take_while(|_| knowledge.detects_refusals);
        let is_live = |id| knowledge.members.get(id).is_some_and(|peer| is_wanted(&knowledge.config, id, peer));
        before.find(|(_, id)| is_live(id)).map(|(hash, id)| (hash, id.clone()))
    }

    /// Opens `count` exchanges: with the next member, and with random ones. Random draws alone would miss one member in twenty;
    /// this way every member is some node's first choice. `one_in`: as in `draw_live`. False: there is nobody to dial.
    fn dial_next_and_random(
        &mut self,
        knowledge: &mut Knowledge,
        count: usize,
        one_in: usize,
        purpose: fn(NodeHash) -> Purpose,
    ) -> bool {
        let trusts_order = self.is_settled(knowledge) && !self.is_misled(knowledge);
        let mut next = if trusts_order { self.next_behind(knowledge, self.own, 0) } else { None };
        let mut drawn: Vec<NodeHash> = Vec::new();
        for _ in 0..count {
            let Some((hash, id)) = next.take().or_else(|| self.draw_live(knowledge, &drawn, one_in)) else { break };
            drawn.push(hash);
            self.dials.push_back(Dial::to(&id, purpose(hash)));
        }
        !drawn.is_empty()
    }

    /// Does what is due between rounds.
    pub(crate) fn wake(&mut self, knowledge: &mut Knowledge, at: Moment) {
        self.probe(knowledge, at);
        self.judge(knowledge, at);
        self.judge_refusing(knowledge, at);
        while let Some(id) = self.table.next_faded(at.now) {
            self.look_at(knowledge, at, &id);
        }
        self.deliver(knowledge, at);
        if self.throttle.due().is_some_and(|news_at| news_at <= at.now) {
            self.throttle.told(at.now);
            let count = NEWS_TO + usize::from(self.refusals.is_urgent());
            self.dial_next_and_random(knowledge, count, NEVER, Purpose::News);
        }
    }

    /// Now and then, the member right behind this node if it cannot be dialled: once it can, it is to be asked in each round.
    fn try_next_vain(&mut self, knowledge: &mut Knowledge) {
        if self.one_way.vain().next().is_none() || !knowledge.random.chance(1, SELDOM) {
            return;
        }
        let next = self.table.some_behind(self.own, 1).next();
        let vain = next.filter(|(hash, _)| self.one_way.is_vain(*hash));
        self.dials.extend(vain.map(|(hash, id)| Dial::to(id, Purpose::Round(hash))));
    }

    /// One of the dead, in case it is back: the more of them there are, the more often.
    fn try_dead(&mut self, knowledge: &mut Knowledge) {
        let dead: Vec<NodeHash> = self.cases.dead().map(NodeHash).collect();
        if dead.is_empty() || !knowledge.random.chance(4 * dead.len(), self.table.live().max(1)) {
            return;
        }
        let hash = dead.get(knowledge.random.index(dead.len())).copied().unwrap_or_default();
        if let Some(id) = self.table.id_of(hash).filter(|id| knowledge.members.get(id).is_some()) {
            self.dials.push_back(Dial::to(id, Purpose::Try));
        }
    }

    /// Whether so few answer that most members may be inventions.
    fn is_misled(&self, knowledge: &Knowledge) -> bool {
        self.unanswered >= MOST_UNANSWERED && knowledge.first_rounds > FIRST_ROUNDS
    }

    /// A random live node that is none of these. Whom nobody seems to be able to dial counts in one of `one_in` draws; 0: in
    /// none.
    pub(super) fn draw_live(&self, knowledge: &mut Knowledge, but: &[NodeHash], one_in: usize) -> Option<Drawn> {
        let proved = self.is_misled(knowledge).then(|| self.draw(knowledge, but, one_in, true));
        proved.flatten().or_else(|| self.draw(knowledge, but, one_in, false))
    }

    /// `is_proved`: only one who has answered before.
    fn draw(&self, knowledge: &mut Knowledge, but: &[NodeHash], one_in: usize, is_proved: bool) -> Option<Drawn> {
        // Nearly all are live nearly always, so the first draw is good.
        const DRAWS: usize = 24;
        let cluster_id = knowledge.cluster_id.clone();
        let len = knowledge.members.len();
        let takes_vain = one_in > 0 && !self.one_way.is_empty() && knowledge.random.chance(1, one_in);
        let is_drawn = |hash: &NodeHash| !but.contains(hash) && (takes_vain || !self.one_way.is_vain(*hash));
        let is_wanted = |config: &Config, id: &NodeId, peer: &Peer| {
            (!is_proved || peer.has_proved_itself()) && is_wanted(config, id, peer)
        };
        for _ in 0..DRAWS {
            let position = knowledge.random.index(len);
            let (id, peer) = knowledge.members.at_position(position)?;
            knowledge.stats.dials_refused += u64::from(!knowledge.config.allows_dial(id.gossip_advertise_addr()));
            if is_wanted(&knowledge.config, id, peer) {
                let hash = hash_of(&cluster_id, id);
                if is_drawn(&hash) {
                    return Some((hash, id.clone()));
                }
            }
        }
        let first = knowledge.random.index(len);
        let all = (first..len).chain(0..first).filter_map(|position| knowledge.members.at_position(position));
        let live = all.filter(|(id, peer)| is_wanted(&knowledge.config, id, peer));
        let mut live = live.map(|(id, _)| (hash_of(&cluster_id, id), id));
        live.find(|(hash, _)| is_drawn(hash)).map(|(hash, id)| (hash, id.clone()))
    }
}

/// Whether a node is one to gossip with.
pub(super) fn is_wanted(config: &Config, id: &NodeId, peer: &Peer) -> bool {
    let speaks_this = peer.run().is_some();
    speaks_this
        && peer.liveness() == Liveness::Live
        && !peer.is_leaving()
        && config.allows_dial(id.gossip_advertise_addr())
}
