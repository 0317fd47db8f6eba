//! Starts rounds, and spreads news between them.

use alloc::vec::Vec;

use crate::exchange::Purpose;
use crate::id::Address;
use crate::knowledge::Knowledge;
use crate::pacer::Dial;
use crate::snapshot::Liveness;
use crate::time::Moment;
use crate::wire::tidings::NodeHash;

use super::Tidings;
use super::membership::is_wanted;
use super::table::FADE;
use super::view::NEVER;

/// A seed is tried about once in this many rounds, in case the cluster has split.
const SEED_ROUNDS: usize = 60;

/// The most members to examine among those that advertise a seed's address.
const MOST_AT_A_SEED: usize = 16;

/// The number of members that each round sweeps, whatever the size of the cluster.
const SWEEP: usize = 8;

/// Unreachable live members are eligible in one of this many draws of a round, because they may become reachable.
pub(super) const SELDOM: usize = 8;

/// The most challengers that one round dials to check whether they are running.
const MOST_ASKED: usize = 2;

/// The number of peers that news goes to at once. News of a killed process goes to one more.
const NEWS_TO: usize = 3;

/// A quiet node opens each of its random exchanges (`gossip_count` minus one) only once in this many rounds.
pub(super) const RANDOM_ROUNDS: usize = 5;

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
        self.replication.service.begin_round();
        self.detection.one_way.begin_round();
        self.detection.refusals.expire(at.now, knowledge.config.detection.suspicion_time);
        self.membership.agreed = self.membership.agreed.saturating_add(1);
        self.maintain(knowledge, at);
        self.prober(knowledge, at).look_for_missing();
        let is_any_out_of_date =
            || knowledge.members.with_liveness(Liveness::Live).any(|(_, peer)| self.membership.is_out_of_date(peer));
        if self.membership.stopped_at.is_some() && !is_any_out_of_date() {
            self.membership.stopped_at = None;
        }
        self.membership.obituaries.retain(|_, obituary| obituary.at + FADE > at.now);
        let count = self.exchanges_of_round(knowledge);
        let is_settled = self.membership.is_settled(knowledge);
        // If all members are unreachable, the fault is probably this node's, and ends for all of them at once.
        let has_peers = self.dial_next_and_random(knowledge, is_settled, count, SELDOM, Purpose::Round)
            || (self.detection.one_way.has_unreachable()
                && self.dial_next_and_random(knowledge, is_settled, 1, 1, Purpose::Round));
        self.membership.moved.take_if(|moved| moved.until <= at.now);
        if let Some(watcher) = self.membership.moved.as_ref().and_then(|moved| moved.watcher.as_ref()) {
            knowledge.pacer.want(Dial::to(watcher, Purpose::News(knowledge.hash_of(watcher))));
        }
        self.prober(knowledge, at).try_dead();
        self.prober(knowledge, at).try_next_unreachable();
        let is_alone =
            !has_peers && !self.detection.one_way.unreachable().any(|hash| self.membership.table.is_live(hash));
        self.replicator(knowledge, at).fetch_short();
        if is_alone {
            self.membership.cursor = Some(NodeHash(0));
        } else {
            let seed = self.seed_to_try(knowledge, seeds, avoided);
            let dial = seed.map(|to| Dial { purpose: self.purpose_at_seed(knowledge, &to), to });
            knowledge.pacer.extend(dial);
        }
        is_alone
    }

    /// Returns how many exchanges this round opens. The first is with the next member, so every member is asked in
    /// every round. The others are with random members, so that news reaches all nodes; a quiet node needs few of them.
    fn exchanges_of_round(&self, knowledge: &mut Knowledge) -> usize {
        let count = knowledge.config.gossip_count;
        if !self.membership.is_quiet(knowledge) {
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
        let live = self.membership.table.live().clamp(1, SEED_ROUNDS);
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
            Some((id, _)) if self.membership.is_quiet(knowledge) => Purpose::Round(knowledge.hash_of(id)),
            _ => Purpose::Try,
        }
    }

    /// Expires grace periods, and sweeps a few members.
    fn maintain(&mut self, knowledge: &mut Knowledge, at: Moment) {
        knowledge.collect_own(at, false);
        let from = if self.membership.swept < knowledge.members.len() { self.membership.swept } else { 0 };
        let (members, mut env) = knowledge.members(at);
        members.refresh_some(&mut env, from, SWEEP);
        self.membership.swept = from.saturating_add(SWEEP);
        self.follow(knowledge, at, true);
        let mut asked = 0;
        for position in from..from.saturating_add(SWEEP).min(knowledge.members.len()) {
            let Some((id, peer)) = knowledge.members.at_position(position) else { break };
            let max_interval = knowledge.config.max_interval();
            let unproved = peer.challenger().filter(|of| of.is_worth_asking(at.active, max_interval));
            if let Some(challenger) = unproved.filter(|_| asked < MOST_ASKED) {
                asked += 1;
                knowledge.pacer.want(Dial::to(challenger.id(), Purpose::Try));
            }
            let id = id.clone();
            let hash = knowledge.hash_of(&id);
            // The first probe may have been lost, and the member may never call this node.
            if peer.is_to_confirm_farewell(&knowledge.config) {
                self.prober(knowledge, at).probe_once(hash, &id);
            }
            if !knowledge.config.allows_dial(id.gossip_advertise_addr()) || self.detection.one_way.is_unreachable(hash)
            {
                self.prober(knowledge, at).look_after_unreachable(hash, &id);
            }
        }
    }

    /// Opens `count` exchanges: one with the next member, the rest with random members. Random draws alone would miss
    /// one member in twenty; this way every member is some node's first choice. See `draw_live` for `one_in`. Returns
    /// whether there was any member to dial.
    fn dial_next_and_random(
        &mut self,
        knowledge: &mut Knowledge,
        knows_order: bool,
        count: usize,
        one_in: usize,
        purpose: fn(NodeHash) -> Purpose,
    ) -> bool {
        let trusts_order = knows_order && !self.view().is_misled(knowledge);
        let mut next =
            if trusts_order { self.view().answering_successor(knowledge, self.membership.own, 0) } else { None };
        let mut drawn: Vec<NodeHash> = Vec::new();
        for _ in 0..count {
            let Some((hash, id)) = next.take().or_else(|| self.view().draw_live(knowledge, &drawn, one_in)) else {
                break;
            };
            drawn.push(hash);
            knowledge.pacer.want(Dial::to(&id, purpose(hash)));
        }
        !drawn.is_empty()
    }

    /// Runs the work that is due between rounds.
    pub(crate) fn wake(&mut self, knowledge: &mut Knowledge, at: Moment) {
        self.prober(knowledge, at).probe();
        self.prober(knowledge, at).make_last_calls();
        while self.prober(knowledge, at).judge_next() {
            self.follow(knowledge, at, true);
        }
        self.prober(knowledge, at).judge_refusing();
        self.follow(knowledge, at, true);
        while let Some(id) = self.membership.table.next_faded(at.now) {
            self.sync_member(knowledge, at, &id);
        }
        self.messenger(knowledge, at).deliver();
        if self.news.throttle.due().is_some_and(|news_at| news_at <= at.now) {
            self.news.throttle.told(at.now);
            self.news.rumours.pass_on();
            let count = NEWS_TO + usize::from(self.detection.refusals.is_urgent());
            // The next member relies on this node for news, however new this node is.
            let knows_order = self.membership.is_settled(knowledge)
                || (self.membership.has_joined() && !self.news.rumours.has_newcomers());
            self.dial_next_and_random(knowledge, knows_order, count, NEVER, Purpose::News);
        }
    }
}
