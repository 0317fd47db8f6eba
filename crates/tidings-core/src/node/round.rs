//! Rounds: selects the peers, and opens the exchanges.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::{Node, timing};
use crate::basics::compact;
use crate::basics::id::{Address, NodeId};
use crate::basics::time::{Instant, Moment};
use crate::dialect::aiocluster::round;
use crate::exchange::{Priority, Purpose, Transmit};
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::pacer::Dial;
use crate::status::snapshot::Liveness;

/// The least wait before a new node dials. Its user may subscribe and write first.
const FIRST_DIAL_DELAY: Duration = Duration::from_millis(10);

/// The most that is added to that wait, so that nodes which start together do not reach a seed in one instant.
const FIRST_DIAL_JITTER: Duration = Duration::from_millis(40);

impl Node {
    /// Has a new node search its seeds without waiting for a round, unless it has no other node to join.
    pub(super) fn plan_first_dial(&mut self) {
        let own = [self.id().gossip_advertise_addr().clone()];
        if !self.knowledge.catch_up.is_first() {
            let wait = FIRST_DIAL_DELAY + self.knowledge.random.within(FIRST_DIAL_JITTER);
            self.begin_seed_search(self.now + wait, &own, 0);
        }
    }

    /// Runs a round in the cluster's dialect, retries an unfinished farewell, and schedules the next round. Missed
    /// rounds are not made up for.
    pub(super) fn run_round(&mut self, at: Moment) {
        let interval = self.knowledge.config.gossip_interval;
        self.next_round = match &mut self.tidings {
            Some(tidings) => tidings.pace_round(&mut self.knowledge, self.next_round, at.now),
            None => self.next_round + interval,
        };
        if self.next_round <= at.now {
            self.next_round = at.now + interval;
        }

        self.knowledge.own.heartbeat += 1;
        self.knowledge.stats.rounds += 1;
        self.knowledge.pacer.begin_round(at.now, &self.knowledge.config);
        self.knowledge.rounds = self.knowledge.rounds.saturating_add(1);

        if self.tidings.is_none() {
            self.aiocluster.maintain(&mut self.knowledge, at);
            self.return_if_quiet(at);
        }

        self.review_missing(at);

        let mut avoided = self.own_addresses.avoided(at.now);
        avoided.push(self.id().gossip_advertise_addr().clone());
        self.backoff
            .begin_round(at.now, self.knowledge.rounds, |address| self.knowledge.members.at(address).next().is_some());
        if let Some(tidings) = &mut self.tidings {
            if tidings.round(&mut self.knowledge, at, &self.seeds, &avoided) {
                self.begin_seed_search(at.now, &avoided, 0);
            }
            self.found_or_ask_seeds(at);
            self.follow_and_dial();
        } else {
            self.dial_aiocluster_round(at, &avoided);
        }

        if let Some(leaving) = &mut self.leaving {
            leaving.try_again();
            self.dial_for_farewell(at);
        }
    }

    /// Dials the peers of a round in aiocluster's dialect, and searches the seeds while no member is live.
    fn dial_aiocluster_round(&mut self, at: Moment, avoided: &[Address]) {
        let hanging = self.exchanges.dialled();
        let detector = self.knowledge.detector();
        let dialling = round::Dialling { avoided, backoff: &self.backoff, hanging, detector };
        let Knowledge { members, config, random, stats, .. } = &mut self.knowledge;
        let targets = round::targets(members, &self.seeds, dialling, at, config, random, stats);

        // The first targets spread this node's heartbeat, which is its only proof of life in this dialect.
        let vital = config.gossip_count;
        for (number, target) in targets.into_iter().enumerate() {
            let priority = if number < vital { Priority::Vital } else { Priority::Repair };
            self.want(Dial::new(target, Purpose::Try).with(priority));
        }
        self.release_dials(at);

        if self.knowledge.members.live_len() == 0 {
            // The targets already include one seed.
            self.begin_seed_search(at.now, avoided, 1);
        }
    }

    /// Starts to dial seeds until one answers, because no member is live. `dialled` is the number of seeds that this
    /// round has already dialled.
    fn begin_seed_search(&mut self, from: Instant, avoided: &[Address], dialled: usize) {
        let mut seeds: Vec<Address> = self.seeds.iter().filter(|seed| !avoided.contains(seed)).cloned().collect();
        let others = seeds.len().saturating_sub(1);
        self.knowledge.random.shuffle_to_front(&mut seeds, others);
        // A seed whose dial hangs may have lost a packet or restarted. In the tidings dialect, dial it again, last.
        compact::sort_by_key(&mut seeds, |seed| self.exchanges.is_dialling(seed));
        seeds.retain(|seed| self.tidings.is_some() || !self.exchanges.is_dialling(seed));
        self.seed_search.begin(from, dialled, seeds);
    }

    /// Dials the next seeds if they are due and no node has answered yet.
    pub(super) fn search_seeds(&mut self, at: Moment) {
        for seed in self.seed_search.next(at.now) {
            self.want(Dial::new(seed, Purpose::Try));
        }
    }

    /// Checks whether this node is cut off from most of the members that it knew, and emits an event if that changed.
    pub(super) fn update_isolation(&mut self) {
        let members = &self.knowledge.members;
        let then = self.isolation.advance_window(self.now, &self.knowledge.config);
        let (live, lost) = match &self.tidings {
            Some(tidings) => tidings.view().reach(&self.knowledge, then),
            None => (members.live_len(), members.lost_since(then)),
        };
        let news = self.isolation.note(live, lost);
        if let Some(news) = news
            && !self.knowledge.own.has_left()
        {
            self.knowledge.emit(news);
        }
    }

    /// Opens an exchange in aiocluster's dialect, unless too many are open. A `Try` is also skipped if an unanswered
    /// exchange with this address is open.
    pub(super) fn dial_aiocluster(&mut self, at: Moment, Dial { to, purpose, .. }: Dial) -> Option<Transmit> {
        let dialled = self.exchanges.dialled() + self.exchanges.aborts().len();
        let is_full = dialled >= self.knowledge.config.max_concurrent_gossip;
        if is_full || (purpose == Purpose::Try && self.exchanges.is_dialling(&to)) {
            return None;
        }

        let is_proven = self.seeds.contains(&to) || self.backoff.is_proven(&to);
        let packet = self.aiocluster.syn(&mut self.knowledge, at, &to, is_proven);
        self.knowledge.stats.dials_unproven += u64::from(!is_proven);

        let peer = self.peer_at(&to);
        let to_live = peer.is_some_and(|(_, peer)| peer.liveness() == Liveness::Live);
        let detector = self.knowledge.detector();
        let is_overdue = peer.is_some_and(|(_, peer)| peer.is_overdue(at.active, &detector));
        let tls_name = peer.and_then(|(id, _)| id.tls_name()).map(String::from);
        let tls_name = self.knowledge.demanded(tls_name, to_live);

        // A failed exchange with a peer that is probably dead says nothing about this node's own health.
        let measures_reach = to_live && !is_overdue;
        let exchange = self.exchanges.dial(timing(&self.knowledge.config, at), to.clone(), purpose, measures_reach);
        let connect_timeout = self.knowledge.config.exchange_timeouts.connect;
        Some(Transmit { exchange, to, tls_name, packet, connect_timeout })
    }

    /// Returns the member at this address, preferring a live one if there are several.
    pub(super) fn peer_at(&self, address: &Address) -> Option<(&NodeId, &Peer)> {
        self.knowledge.members.at(address).min_by_key(|(_, peer)| peer.liveness() != Liveness::Live)
    }
}
