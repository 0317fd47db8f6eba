//! Counts the seeds that accept this node's encryption key, and those that refuse it.
//!
//! Hosts with an outdated key find only each other. They must not take that for a new cluster.
//!
//! Protocol: `outvoted`.

use alloc::vec::Vec;

use litemap::LiteMap;

use crate::basics::id::Address;
use crate::basics::time::Instant;
use crate::node::Node;
use crate::status::snapshot::Liveness;

/// For how many rounds a verdict counts. A seed that only restarts keeps its say, and one that is gone loses it.
const VALID_ROUNDS: u32 = 30;

/// The most verdicts that are remembered. Beyond it, the oldest is dropped.
const MAX_VERDICTS: usize = 256;

/// What the seeds of an unsynced node have lately made of its key.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in crate::node) struct Verdicts {
    list: Vec<Verdict>,
    /// This node's first contact was a dial from a node that was alone too. So it is probably that node's seed.
    pub(in crate::node) is_sought: bool,
    /// This node has dialled an address that it did not get from its seeds or peers, as with remembered members. Its
    /// peers may do the same, so their dials do not show that it is a seed.
    pub(in crate::node) dials_beyond_seeds: bool,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Verdict {
    seed: Address,
    /// One address of the seed's name, or else the seed itself.
    address: Address,
    accepts: bool,
    until: Instant,
}

impl Node {
    /// Records a verdict, unless `seed` is none or this node has found its cluster.
    pub(in crate::node) fn note_verdict(&mut self, seed: &Address, address: &Address, accepts: bool) {
        let verdicts = &mut self.verdicts.list;
        if !self.knowledge.catch_up.seeks_goal() {
            *verdicts = Vec::new();
        } else if self.seeds.contains(seed) {
            verdicts.retain(|verdict| verdict.seed != *seed || verdict.address != *address);
            if verdicts.len() >= MAX_VERDICTS {
                verdicts.remove(0);
            }
            let until = self.now + self.knowledge.config.gossip_interval * VALID_ROUNDS;
            verdicts.push(Verdict { seed: seed.clone(), address: address.clone(), accepts, until });
        }
    }

    /// Returns the addresses of seeds that refuse this node's key, or none if more accept it.
    pub(super) fn outvoted_by(&self) -> Vec<Address> {
        let current = || self.verdicts.list.iter().filter(|verdict| self.now < verdict.until);
        if current().all(|verdict| verdict.accepts) {
            return Vec::new();
        }

        // Neither this node nor a live member is dialled as a seed, so an earlier refusal there would never be corrected.
        let is_member =
            |address: &Address| self.knowledge.members.at(address).any(|(_, peer)| peer.liveness() == Liveness::Live);
        let shares_key = |address: &Address| address == self.id().gossip_advertise_addr() || is_member(address);

        let mut votes: LiteMap<&Address, bool> = LiteMap::new();
        let mut may_include_itself = false;
        for seed in &self.seeds {
            let verdicts = current().filter(|verdict| verdict.seed == *seed);
            let mut resolved = verdicts.clone().filter(|verdict| verdict.address != *seed).peekable();
            if resolved.peek().is_some() {
                for Verdict { address, accepts, .. } in resolved {
                    let accepts = *accepts || shares_key(address) || shares_key(seed);
                    votes.insert(address, accepts);
                    may_include_itself |= accepts && !is_member(address) && !is_member(seed);
                }
            } else if shares_key(seed) || self.returns_from(seed) > 0 {
                votes.insert(seed, true);
                may_include_itself |= !is_member(seed);
            } else if let Some(verdict) = verdicts.clone().next() {
                votes.insert(seed, verdict.accepts);
            }
        }

        let refusing = Vec::from_iter(votes.iter().filter(|(_, accepts)| !**accepts).map(|(at, _)| Address::clone(at)));
        // A seed counts itself, even if only the others list it.
        let is_unlisted_seed = self.verdicts.is_sought && !self.verdicts.dials_beyond_seeds && !may_include_itself;
        if votes.len() + usize::from(is_unlisted_seed) > 2 * refusing.len() { Vec::new() } else { refusing }
    }
}
