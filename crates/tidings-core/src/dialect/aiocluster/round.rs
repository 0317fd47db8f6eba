//! Selects the peers of a round, as aiocluster does, but by node instead of by address.

use alloc::vec::Vec;
use core::cell::Cell;

use crate::basics::id::Address;
use crate::basics::rng::Random;
use crate::basics::time::Moment;
use crate::config::Config;
use crate::members::{Members, Peer, Question};
use crate::pacer::backoff::Backoff;
use crate::status::snapshot::Liveness;
use crate::status::stats::Stats;
use crate::suspicion::Detector;

/// About this many nodes of the cluster dial a node in question per round, such as a challenger or the subject of
/// implausible hearsay.
const ASKED_BY: usize = 10;

/// The most nodes in question that one round dials.
const MOST_IN_QUESTION: usize = 2;

/// A round dials one live node more than there are hanging exchanges and recent refusals, up to this many, even if
/// `gossip_count` is lower. Otherwise a few unlucky draws in a row would keep this node's heartbeat from everybody.
const MOST_WHILE_UNANSWERED: usize = 3;

/// For how many rounds a live member's refusal is recent.
const REFUSAL_ROUNDS: u32 = 3;

/// One in this many of a round's live targets is a member that has answered lately, if there is one. Any other member
/// listed as live may be invented.
const ANSWERING_PART: usize = 3;

/// The probability, as a fraction, that the dead node to try is one that was live here, if there is one. Among those,
/// nodes that have answered are preferred.
const DEAD_ONCE_LIVE: (usize, usize) = (3, 4);

/// A seed is tried at least once in this many rounds on average, however many nodes are known.
const SEED_ROUNDS: usize = 60;

/// Returns the addresses that one round dials: `gossip_count` random live nodes (any known ones while none is live),
/// sometimes a dead node in case it is back, sometimes a seed in case the cluster has split, and a few nodes in
/// question. The result has no duplicates, and no address that is forbidden or backing off. Once the allowance for
/// unproven addresses is used up, proven ones take their place.
pub(crate) fn targets(
    members: &Members,
    seeds: &[Address],
    dialling: Dialling<'_>,
    at: Moment,
    config: &Config,
    random: &mut Random,
    stats: &mut Stats,
) -> Vec<Address> {
    let Dialling { avoided, backoff, hanging, detector } = dialling;
    let active = at.active;
    let (held_back, refused) = (Cell::new(0), Cell::new(0));
    let may_dial = |address: &Address| config.allows_dial(address);
    let addresses_of = |is_live: bool, is_wanted: &dyn Fn(&Peer) -> bool| {
        let mut addresses = members.addresses_of(|peer| is_wanted(peer) && !peer.is_leaving());
        addresses.retain(|address| !avoided.contains(address));
        if !config.dial_allowed.is_empty() {
            let all = addresses.len();
            addresses.retain(|address| may_dial(address));
            refused.set(refused.get() + (all - addresses.len()) as u64);
        }
        let all = addresses.len();
        addresses.retain(|address| !backoff.is_held_back(at.now, address, is_live));
        held_back.set(held_back.get() + (all - addresses.len()) as u64);
        addresses
    };
    let live = addresses_of(true, &|peer| peer.liveness() == Liveness::Live);
    let dead = addresses_of(false, &|peer| peer.liveness() == Liveness::Dead);
    stats.dials_deferred += held_back.get();
    stats.dials_refused += refused.get();
    // Among formerly live nodes, prefer those that answered this node. One known only from heartbeats may have been
    // invented.
    let once_live = || {
        let of = |peer: &Peer| peer.liveness() == Liveness::Dead && peer.was_live();
        let answered = addresses_of(false, &|peer| of(peer) && peer.has_proved_itself());
        if answered.is_empty() { addresses_of(false, &of) } else { answered }
    };
    let mut proven = match live.is_empty() {
        true => once_live(),
        false => addresses_of(true, &|peer| peer.liveness() == Liveness::Live && peer.answers(active, config)),
    };
    let seeds: Vec<&Address> = seeds.iter().filter(|seed| !avoided.contains(seed) && may_dial(seed)).collect();

    let count = live_count(members, hanging, at, config);
    let of_proven = count / ANSWERING_PART + usize::from(random.chance(count % ANSWERING_PART, ANSWERING_PART));
    random.choose(&mut proven, of_proven.max(1));
    let reserve = proven.first().copied().filter(|_| of_proven == 0);
    proven.truncate(of_proven);
    let mut targets = proven;
    let mut others = if live.is_empty() { dead.clone() } else { live.clone() };
    others.retain(|other| !targets.contains(other));
    let rest = count - targets.len();
    ration(&mut others, rest, backoff, random);
    random.keep(&mut others, rest);
    targets.extend(others);
    // If most live members are invented, a node that dials few would otherwise reach no real peer for several rounds.
    if !targets.iter().any(|target| backoff.is_proven(target)) {
        targets.extend(reserve);
    }

    let has_seed = targets.iter().any(|target| seeds.contains(target));
    if !dead.is_empty() && random.chance(dead.len(), live.len() + 1) {
        let once_live = once_live();
        let (numerator, denominator) = DEAD_ONCE_LIVE;
        let prefers = !once_live.is_empty() && random.chance(numerator, denominator);
        let from = if prefers { once_live } else { dead.clone() };
        targets.push(from[random.index(from.len())]);
    }
    let may_seed = !has_seed || live.len() < seeds.len();
    let one_in = (live.len() + dead.len()).min(seeds.len() * SEED_ROUNDS);
    if may_seed && !seeds.is_empty() && (live.is_empty() || random.chance(seeds.len(), one_in)) {
        targets.push(seeds[random.index(seeds.len())]);
    }
    let mut in_question: Vec<_> = members.in_question(active, detector, config.max_interval()).collect();
    in_question.retain(|(to, _)| !avoided.contains(to) && may_dial(to) && !backoff.is_held_back(at.now, to, true));
    // Among silent members, prefer those whose last dial has not failed. After a mass failure, one of them may still run.
    let is_silent = |question: &Question| matches!(question, Question::Silence);
    if in_question.iter().any(|(to, question)| is_silent(question) && backoff.failures(to) == 0) {
        in_question.retain(|(to, question)| !is_silent(question) || backoff.failures(to) == 0);
    }
    random.keep(&mut in_question, MOST_IN_QUESTION);
    // Only a few of the nodes with the same question ask it, so that a large cluster does not dial one node all at once.
    in_question.retain(|(_, question)| match question {
        Question::Claim => random.chance(ASKED_BY, live.len() + 1),
        // Only nodes that the member has answered ask this. They are about as many as have answered this node, and
        // invented members do not add to that number.
        Question::Silence => {
            let answered = members.with_liveness(Liveness::Live).filter(|(_, peer)| peer.has_proved_itself());
            random.chance(ASKED_BY, answered.count())
        }
        // A farewell may be forged for a single node.
        Question::Farewell => true,
    });
    targets.extend(in_question.into_iter().map(|(to, _)| to));
    let mut seen = Vec::with_capacity(targets.len());
    let mut allowance = backoff.allowance();
    targets.retain(|target| {
        let is_new = !seen.contains(target);
        seen.push(*target);
        if !is_new || backoff.is_proven(target) || seeds.contains(target) {
            return is_new;
        }
        let is_allowed = allowance > 0;
        allowance = allowance.saturating_sub(1);
        stats.dials_deferred += u64::from(!is_allowed);
        is_allowed
    });
    targets.into_iter().cloned().collect()
}

/// Returns how many live nodes a round dials.
fn live_count(members: &Members, hanging: usize, at: Moment, config: &Config) -> usize {
    if config.gossip_count >= MOST_WHILE_UNANSWERED {
        return config.gossip_count;
    }
    let refusals = members.with_liveness(Liveness::Live).filter_map(|(_, peer)| peer.refused_at());
    let recent = refusals.filter(|then| at.now < *then + config.gossip_interval * REFUSAL_ROUNDS).count();
    (1 + hanging + recent).clamp(config.gossip_count, MOST_WHILE_UNANSWERED)
}

/// The inputs to a round's choice of peers, besides the members.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Dialling<'a> {
    /// The addresses at which this node has just reached itself.
    pub(crate) avoided: &'a [Address],
    /// The results of earlier dials.
    pub(crate) backoff: &'a Backoff,
    /// The number of exchanges that earlier rounds opened and that are still open.
    pub(crate) hanging: usize,
    /// The detector that says which members have been silent for long.
    pub(crate) detector: Detector,
}

/// Drops random unproven addresses beyond the allowance, if the allowance is less than `wanted`.
fn ration(addresses: &mut Vec<&Address>, wanted: usize, backoff: &Backoff, random: &mut Random) {
    let allowance = backoff.allowance();
    if allowance >= wanted {
        return;
    }
    let (proven, mut unproven): (Vec<_>, Vec<_>) = addresses.drain(..).partition(|address| backoff.is_proven(address));
    random.keep(&mut unproven, allowance);
    addresses.extend(proven.into_iter().chain(unproven));
}

#[cfg(test)]
mod tests;
