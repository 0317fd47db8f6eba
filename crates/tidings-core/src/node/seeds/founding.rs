//! Asks the seeds for a synced member, and founds a cluster if there is none.
//!
//! The first seed that answers may be as new as this node. Only after asking further ones can this node conclude that
//! it missed no older member.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::Address;
use crate::basics::id::hash::NodeHash;
use crate::basics::time::{Instant, Moment};
use crate::exchange::{Priority, Purpose};
use crate::node::Node;
use crate::pacer::Dial;
use crate::status::snapshot::Liveness;

/// The number of whole rounds among unsynced peers after which a node founds a cluster.
const FOUNDING_ROUNDS: u32 = 2;

/// The most seeds to dial at the start of a round. Up to as many follow, one after each answer.
const MAX_SEED_DIALS: usize = 4;

/// A node that keeps up gets about this many answers through a name before it founds a cluster. A busy one waits for
/// them, for at most `BUSY_PATIENCE`.
const USUAL_ANSWERS: usize = 10;
const BUSY_PATIENCE: Duration = Duration::from_secs(20);

/// About this many nodes of a cluster dial a seed name again that has led them to the same member twice. If all did,
/// they would overload the only member behind it.
const REDIALLING_NODES: usize = 8;

/// The most answers of seeds that are remembered.
const MAX_ANSWERS: usize = 64;

/// The state of a node that has met only unsynced peers.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in crate::node) struct Founding {
    /// When the first round among these peers began.
    since: Option<Instant>,
    /// The number of rounds since then in which one of them was heard.
    rounds: u32,
    has_heard_peer: bool,
    /// The number of dials that answers have caused in this round.
    further_dials: usize,
    /// The position of the next seed to dial.
    turn: Option<usize>,
    /// Which member has answered at which seed.
    answers: Vec<(Address, NodeHash)>,
    /// The addresses of the seeds whose refusals of the key kept this node from founding in this round.
    outvoted_by: Vec<Address>,
}

impl Founding {
    /// Returns whether the last member that answered at `seed` had done so before.
    fn is_exhausted(&self, seed: &Address) -> bool {
        let mut members = self.answers.iter().filter(|(at, _)| at == seed).map(|(_, member)| member);
        members.next_back().is_some_and(|last| members.any(|member| member == last))
    }
}

impl Node {
    /// Returns whether this node has joined other nodes, and has heard of no synced one.
    fn may_found(&self, at: Moment) -> bool {
        let catch_up = &self.knowledge.catch_up;
        catch_up.seeks_goal()
            && catch_up.lead.is_none()
            && self.tidings.as_ref().is_some_and(|tidings| tidings.view().has_table(&self.knowledge, at.now))
    }

    /// Updates after an input how far this node has caught up.
    pub(in crate::node) fn follow_catch_up(&mut self, at: Moment) {
        let catch_up = &self.knowledge.catch_up;
        let takes_any_table = match self.tidings {
            Some(_) => catch_up.is_first() && self.may_found(at),
            // aiocluster's dialect cannot say who is synced.
            None => catch_up.seeks_goal() && self.knowledge.members.live_len() > 0,
        };
        let knowledge = &mut self.knowledge;
        if takes_any_table {
            knowledge.catch_up.set_goal(at.now, &knowledge.members);
        }
        let is_isolated = self.isolation.is_isolated() || knowledge.members.live_len() == 0;
        knowledge.catch_up.follow(at.now, &knowledge.members, &knowledge.config, is_isolated);
    }

    /// Founds a cluster if the time has come, and otherwise dials a few seeds. Called once per round.
    ///
    /// Protocol: `founding`.
    pub(in crate::node) fn found_or_ask_seeds(&mut self, at: Moment) {
        if !self.may_found(at) {
            self.founding = Founding::default();
            return;
        }

        let founding = &mut self.founding;
        if founding.has_heard_peer && founding.since.is_some() {
            founding.rounds = founding.rounds.saturating_add(1);
        }
        founding.has_heard_peer = false;
        founding.further_dials = 0;
        let since = *founding.since.get_or_insert(at.now);

        // A seed that hangs may be the only old member.
        let is_patient = at.now < since + 2 * self.knowledge.config.exchange_timeouts.connect;
        let awaits_seed = is_patient && self.exchanges.silent().any(|(_, to, _)| self.seeds.contains(to));
        if founding.rounds >= FOUNDING_ROUNDS && !awaits_seed && !self.is_behind_with_names(at.now, since) {
            self.founding.outvoted_by = self.outvoted_by();
            if self.founding.outvoted_by.is_empty() {
                return self.knowledge.catch_up.set_goal(at.now, &self.knowledge.members);
            }
        }

        for _ in 0..MAX_SEED_DIALS.min(self.seeds.len()) {
            self.ask_next_seed(at);
        }
    }

    /// Returns whether this node is busy, and so has tried few of the nodes behind a seed `since` it began.
    fn is_behind_with_names(&self, now: Instant, since: Instant) -> bool {
        let is_untried = |seed: &Address| {
            let is_one_node = seed == self.id().gossip_advertise_addr() || self.peer_at(seed).is_some();
            // An IP address at which a member has answered, and that none advertises, may be a load balancer's.
            let may_be_many = seed.to_socket_addr().is_none() || self.founding.answers.iter().any(|(at, _)| at == seed);
            may_be_many && !is_one_node && !self.founding.is_exhausted(seed)
        };
        self.knowledge.policy(now).saves_cpu()
            && now < since + BUSY_PATIENCE
            && self.founding.answers.len() < USUAL_ANSWERS
            && self.seeds.iter().any(is_untried)
    }

    /// Notes a message of `peer` while this node may found a cluster. After a seed's answer, dials the next seed, up to
    /// `MAX_SEED_DIALS` times a round. `tried` is the dialled address, if the message is the answer to a `Try`.
    pub(in crate::node) fn hear_while_founding(&mut self, at: Moment, peer: NodeHash, tried: Option<&Address>) {
        if !self.may_found(at) {
            return;
        }
        self.founding.has_heard_peer = true;
        let Some(seed) = tried.filter(|address| self.seeds.contains(address)) else { return };
        if self.founding.answers.len() < MAX_ANSWERS {
            self.founding.answers.push((seed.clone(), peer));
        }
        self.ask_further_seed(at);
    }

    /// Notes that the node at `address` has refused this node's key. A name may have other addresses that accept it.
    pub(in crate::node) fn hear_refusal_of_key(&mut self, address: &Address) {
        self.note_verdict(address, address, false);

        let at = self.last_moment();
        if address.to_socket_addr().is_none() && self.seeds.contains(address) && self.may_found(at) {
            self.ask_further_seed(at);
        }
    }

    fn ask_further_seed(&mut self, at: Moment) {
        if self.founding.further_dials < MAX_SEED_DIALS {
            self.founding.further_dials += 1;
            self.ask_next_seed(at);
        }
    }

    /// Dials the next seed that may lead to an unknown member. The caller rotates the addresses of a name.
    ///
    /// Protocol: `ask-seeds`.
    fn ask_next_seed(&mut self, at: Moment) {
        let knowledge = &mut self.knowledge;
        let avoided = self.own_addresses.avoided(at.now);
        // Refusals that are not renewed would soon stop counting.
        let may_repeat = knowledge.random.chance(REDIALLING_NODES, knowledge.members.live_len() + 1)
            || !self.founding.outvoted_by.is_empty();
        let first = self.founding.turn.unwrap_or_else(|| knowledge.random.index(self.seeds.len()));
        let in_turn = self.seeds.iter().enumerate().cycle().skip(first.min(self.seeds.len()));
        for (position, seed) in in_turn.take(self.seeds.len()) {
            let is_own = seed == knowledge.config.node_id.gossip_advertise_addr() || avoided.contains(seed);
            let is_member = knowledge.members.at(seed).any(|(_, peer)| peer.liveness() == Liveness::Live);
            if !is_own && !is_member && (may_repeat || !self.founding.is_exhausted(seed)) {
                self.founding.turn = Some(position + 1);
                return knowledge.pacer.want(at.now, Dial::new(seed.clone(), Purpose::Try).with(Priority::Members));
            }
        }
    }
}

/// The addresses of the seeds that keep `node` from founding a cluster, because they refuse its encryption key.
#[must_use]
pub fn outvoting_seeds(node: &Node) -> &[Address] {
    if node.is_synced() { &[] } else { &node.founding.outvoted_by }
}

/// Whether `node` has neither heard of a synced member nor founded a cluster.
#[must_use]
pub fn seeks_cluster(node: &Node) -> bool {
    let catch_up = &node.knowledge.catch_up;
    !catch_up.is_synced() && catch_up.seeks_goal() && catch_up.lead.is_none()
}
