//! Selects the peers of a round, as aiocluster does, but by node instead of by address.

use alloc::vec::Vec;

use crate::basics::id::Address;
use crate::basics::rng::Random;
use crate::basics::time::Moment;
use crate::config::Config;
use crate::members::{Members, Peer, VerifyReason};
use crate::pacer::backoff::Backoff;
use crate::status::snapshot::Liveness;
use crate::status::stats::Stats;
use crate::suspicion::PhiDetector;

/// About this many nodes of the cluster dial a node in question per round, such as a claimant or the subject of
/// implausible second-hand reports.
const VERIFYING_NODES: usize = 10;

/// The most nodes in question that one round dials.
const MAX_VERIFICATION_DIALS: usize = 2;

/// A round dials one live node more than there are hanging exchanges and recent refusals, up to this many, even if
/// `gossip_count` is lower. Otherwise a few unlucky draws in a row would keep this node's heartbeat from everybody.
const MAX_FANOUT_WHILE_UNANSWERED: usize = 3;

/// For how many rounds a live member's refusal is recent.
const REFUSAL_ROUNDS: u32 = 3;

/// One in this many of a round's live targets is a member that has answered lately, if there is one. Any other member
/// listed as live may be invented.
const ANSWERING_ONE_IN: usize = 3;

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
    let round = Round { members, dialling, at, config };
    let live = round.candidates(Liveness::Live, |_| true);
    let dead = round.candidates(Liveness::Dead, |_| true);
    stats.dials_deferred += live.held_back + dead.held_back;
    stats.dials_refused += live.forbidden + dead.forbidden;
    let live = live.addresses;
    let dead = dead.addresses;
    let seeds: Vec<&Address> = seeds.iter().filter(|seed| round.may_dial(seed)).collect();

    let mut targets = round.choose_partners(&live, &dead, random);
    let has_seed = targets.iter().any(|target| seeds.contains(target));

    if !dead.is_empty() && random.chance(dead.len(), live.len() + 1) {
        targets.push(round.choose_dead(&dead, random));
    }

    let may_seed = !has_seed || live.len() < seeds.len();
    let one_in = (live.len() + dead.len()).min(seeds.len() * SEED_ROUNDS);
    if may_seed && !seeds.is_empty() && (live.is_empty() || random.chance(seeds.len(), one_in)) {
        targets.push(seeds[random.index(seeds.len())]);
    }

    targets.extend(round.choose_in_question(live.len(), random));
    within_allowance(&targets, &seeds, dialling.backoff, stats)
}

/// What every step of a round's choice reads.
struct Round<'a> {
    members: &'a Members,
    dialling: Dialling<'a>,
    at: Moment,
    config: &'a Config,
}

/// The addresses that may be dialled now, and how many others were left out.
#[derive(Default)]
struct Candidates<'a> {
    addresses: Vec<&'a Address>,
    /// Excluded by `dial_allowed`.
    forbidden: u64,
    /// Backing off after a failure.
    held_back: u64,
}

impl<'a> Round<'a> {
    fn may_dial(&self, address: &Address) -> bool {
        !self.dialling.avoided.contains(address) && self.config.allows_dial(address)
    }

    /// Returns the addresses of the wanted members that have this `liveness` and are not leaving.
    fn candidates(&self, liveness: Liveness, is_wanted: impl Fn(&Peer) -> bool) -> Candidates<'a> {
        let all =
            self.members.addresses_of(|peer| peer.liveness() == liveness && is_wanted(peer) && !peer.is_leaving());
        let mut candidates = Candidates::default();
        for address in all {
            if self.dialling.avoided.contains(address) {
                continue;
            }
            if !self.config.allows_dial(address) {
                candidates.forbidden += 1;
            } else if self.dialling.backoff.is_held_back(self.at.now, address, liveness == Liveness::Live) {
                candidates.held_back += 1;
            } else {
                candidates.addresses.push(address);
            }
        }
        candidates
    }

    /// Returns the dead members that were live here. If some have answered this node, returns only those: one
    /// known only from heartbeats may have been invented.
    fn once_live(&self) -> Vec<&'a Address> {
        let answered = self.candidates(Liveness::Dead, |peer| peer.was_live() && peer.has_proved_itself()).addresses;
        if answered.is_empty() { self.candidates(Liveness::Dead, Peer::was_live).addresses } else { answered }
    }

    /// Draws the round's regular partners: from `live`, or from `dead` while no member is live. About a third are
    /// members that have answered lately (or were once live). If no partner's address is proven, one such member may be
    /// added.
    fn choose_partners(&self, live: &[&'a Address], dead: &[&'a Address], random: &mut Random) -> Vec<&'a Address> {
        let backoff = self.dialling.backoff;
        let mut proven = if live.is_empty() {
            self.once_live()
        } else {
            self.candidates(Liveness::Live, |peer| peer.answers(self.at.active, self.config)).addresses
        };

        let count = partner_count(self.members, self.dialling.hanging, self.at, self.config);
        let of_proven =
            count / ANSWERING_ONE_IN + usize::from(random.chance(count % ANSWERING_ONE_IN, ANSWERING_ONE_IN));
        random.shuffle_to_front(&mut proven, of_proven.max(1));
        let reserve = if of_proven == 0 { proven.first().copied() } else { None };
        proven.truncate(of_proven);

        let mut targets = proven;
        let mut others = if live.is_empty() { dead.to_vec() } else { live.to_vec() };
        others.retain(|other| !targets.contains(other));
        let rest = count - targets.len();
        ration(&mut others, rest, backoff, random);
        random.keep(&mut others, rest);
        targets.extend(others);

        // If most live members are invented, a node that dials few would otherwise reach no real peer for several
        // rounds.
        if !targets.iter().any(|target| backoff.is_proven(target)) {
            targets.extend(reserve);
        }
        targets
    }

    /// Draws one of `dead`, which must not be empty. Prefers members that were once live here.
    fn choose_dead(&self, dead: &[&'a Address], random: &mut Random) -> &'a Address {
        let once_live = self.once_live();
        let (numerator, denominator) = DEAD_ONCE_LIVE;
        let prefers = !once_live.is_empty() && random.chance(numerator, denominator);
        let from = if prefers { &once_live } else { dead };
        from[random.index(from.len())]
    }

    /// Draws the nodes in question that this node asks. `live` is the number of live members that it may dial.
    fn choose_in_question(&self, live: usize, random: &mut Random) -> Vec<&'a Address> {
        let Round { members, at, config, .. } = *self;
        let Dialling { backoff, detector, .. } = self.dialling;
        let mut in_question: Vec<_> = members.in_question(at.active, detector, config.max_interval()).collect();
        in_question.retain(|(to, _)| self.may_dial(to) && !backoff.is_held_back(at.now, to, true));

        // Among silent members, prefer those whose last dial has not failed. After a mass failure, one of them may
        // still run.
        let is_silent = |question: &VerifyReason| matches!(question, VerifyReason::Silence);
        if in_question.iter().any(|(to, question)| is_silent(question) && backoff.failures(to) == 0) {
            in_question.retain(|(to, question)| !is_silent(question) || backoff.failures(to) == 0);
        }
        random.keep(&mut in_question, MAX_VERIFICATION_DIALS);

        // Only a few of the nodes with the same question ask it, so that a large cluster does not dial one node all
        // at once.
        in_question.retain(|(_, question)| match question {
            VerifyReason::Claim => random.chance(VERIFYING_NODES, live + 1),
            // Only nodes that the member has answered ask this. They are about as many as have answered this node, and
            // invented members do not add to that number.
            VerifyReason::Silence => {
                let answered = members.with_liveness(Liveness::Live).filter(|(_, peer)| peer.has_proved_itself());
                random.chance(VERIFYING_NODES, answered.count())
            }
            // A farewell may be forged for a single node.
            VerifyReason::Farewell => true,
        });
        in_question.into_iter().map(|(to, _)| to).collect()
    }
}

/// Returns `targets` without duplicates, and without the unproven addresses that exceed the allowance. Seeds need no
/// allowance.
fn within_allowance(targets: &[&Address], seeds: &[&Address], backoff: &Backoff, stats: &mut Stats) -> Vec<Address> {
    let mut allowance = backoff.allowance();
    let mut allowed = Vec::new();
    for (position, &target) in targets.iter().enumerate() {
        if targets[..position].contains(&target) {
            continue;
        }
        if backoff.is_proven(target) || seeds.contains(&target) {
            allowed.push(target.clone());
        } else if allowance > 0 {
            allowance -= 1;
            allowed.push(target.clone());
        } else {
            stats.dials_deferred += 1;
        }
    }
    allowed
}

/// Returns how many partners a round dials: `gossip_count`, or up to `MAX_FANOUT_WHILE_UNANSWERED` while exchanges hang
/// or live members refuse.
fn partner_count(members: &Members, hanging: usize, at: Moment, config: &Config) -> usize {
    if config.gossip_count >= MAX_FANOUT_WHILE_UNANSWERED {
        return config.gossip_count;
    }
    let refusals = members.with_liveness(Liveness::Live).filter_map(|(_, peer)| peer.refused_at());
    let recent = refusals.filter(|then| at.now < *then + config.gossip_interval * REFUSAL_ROUNDS).count();
    (1 + hanging + recent).clamp(config.gossip_count, MAX_FANOUT_WHILE_UNANSWERED)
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
    pub(crate) detector: PhiDetector,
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
