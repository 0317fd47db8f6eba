//! Keeps track of which members to list in digests, and by which rank, so that building a packet does not visit all
//! members.

use crate::basics::id::NodeId;
use crate::basics::rng::Random;
use crate::basics::time::Instant;
use crate::members::ended::UnlistedNode;
use crate::members::positions::Positions;
use crate::members::{Claimant, Env, Members, Peer, Rank};

/// The most claimants considered for one digest. Later digests consider others.
const MAX_CLAIMANTS: usize = 256;

/// The members to list in digests, as of each one's last refresh. A change that is due only to the passing of time is
/// picked up in the next round.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Listed {
    /// The listed members, by rank.
    ranks: [Positions; Rank::COUNT],
    /// The listed members that have or had key-values.
    stateful: Positions,
    /// The members that have a claimant, listed or not.
    contested: Positions,
    /// The members that are no longer listed, but that aiocluster nodes still relay.
    still_relayed: Positions,
}

impl Listed {
    #[inline]
    fn set_rank(&mut self, position: usize, rank: Option<Rank>) {
        // Fast path: the rank rarely changes.
        if rank.is_some_and(|rank| self.ranks[rank as usize].contains(position)) {
            return;
        }
        for (number, positions) in self.ranks.iter_mut().enumerate() {
            positions.set(position, rank.is_some_and(|rank| rank as usize == number));
        }
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut Positions> {
        self.ranks.iter_mut().chain([&mut self.stateful, &mut self.contested, &mut self.still_relayed])
    }

    /// Mirrors a swap-remove in the table: the member at `position` is gone, and the one at `last` has moved there.
    pub(super) fn swap_removed(&mut self, position: usize, last: usize) {
        for positions in self.all_mut() {
            positions.swap_removed(position, last);
        }
    }

    fn contains(&self, position: usize) -> bool {
        self.ranks.iter().any(|positions| positions.contains(position))
    }
}

impl Members {
    /// Updates the rank and set memberships of the peer at `position`.
    #[inline]
    pub(super) fn note(&mut self, env: &Env<'_>, position: usize) {
        let Some((_, peer)) = self.peers.at(position) else { return };
        let rank = if peer.is_scheduled_for_deletion(env.now, env.config) { None } else { Some(peer.rank(env)) };
        let has_state = peer.complete_version > 0 || peer.last_gc_version > 0;
        self.listed.set_rank(position, rank);
        self.listed.stateful.set(position, has_state && rank.is_some());
        self.listed.contested.set(position, peer.claimant().is_some());
        self.listed.still_relayed.set(position, rank.is_none() && peer.is_relayed(env));
    }

    /// Updates the sets after an aiocluster node relayed the peer at `position`, so that an unlisted peer still gets an
    /// entry.
    pub(super) fn note_relayed(&mut self, env: &Env<'_>, position: usize) {
        if !self.listed.contains(position) {
            self.note(env, position);
        }
    }

    /// Ranks a live peer as news after a new heartbeat.
    #[inline]
    pub(super) fn note_beat(&mut self, position: usize) {
        self.listed.set_rank(position, Some(Rank::News));
    }

    /// Returns the number of members listed in digests.
    pub(crate) fn listed_len(&self) -> usize {
        self.listed.ranks.iter().map(Positions::len).sum()
    }

    /// Returns the members listed in digests.
    pub(crate) fn listed(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.listed.ranks.iter().flat_map(Positions::iter).filter_map(|position| self.peers.at(position))
    }

    /// Returns the unlisted nodes that aiocluster nodes still relay, to add to digests for them. An aiocluster node
    /// takes a node missing from a digest as unknown, and would send all its key-values each time.
    pub(crate) fn unlisted_nodes(&self) -> impl Iterator<Item = UnlistedNode<'_>> {
        let known = self.listed.still_relayed.iter().filter_map(|position| self.peers.at(position));
        let known = known.map(|(id, peer)| UnlistedNode {
            id,
            heartbeat: peer.pulse.heartbeat(),
            max_version: peer.heard_version.max(peer.complete_version),
            last_gc_version: peer.last_gc_version,
        });
        known.chain(self.ended.unlisted_nodes())
    }

    pub(crate) fn is_listed(&self, id: &NodeId) -> bool {
        self.peers.position(id).is_some_and(|position| self.listed.contains(position))
    }

    /// Returns the number of listed members with this rank.
    pub(crate) fn ranked_len(&self, rank: Rank) -> usize {
        self.listed.ranks[rank as usize].len()
    }

    /// Draws a random member of this rank, without replacement. `drawn` is the number drawn so far. Returns `None` once
    /// all are drawn.
    pub(crate) fn draw(&mut self, rank: Rank, drawn: usize, random: &mut Random) -> Option<(&NodeId, &Peer)> {
        let positions = &mut self.listed.ranks[rank as usize];
        if drawn >= positions.len() {
            return None;
        }
        let left = positions.len() - drawn;
        positions.swap(drawn, drawn + random.index(left));
        self.peers.at(positions.get(drawn)?)
    }

    /// Returns the number of listed members that may have key-values.
    pub(crate) fn stateful_len(&self) -> usize {
        self.listed.stateful.len()
    }

    /// Iterates over the listed members that may have key-values, with their positions. Starts at `index` and
    /// wraps around.
    pub(crate) fn stateful_from(&self, index: usize) -> impl Iterator<Item = (usize, &NodeId, &Peer)> {
        self.listed.stateful.iter_from(index).filter_map(|position| {
            let (id, peer) = self.peers.at(position)?;
            Some((position, id, peer))
        })
    }

    /// Returns the index at which a digest starts to consider claimants.
    pub(crate) fn claimants_begin(&self, random: &mut Random) -> usize {
        let len = self.listed.contested.len();
        if len > MAX_CLAIMANTS { random.index(len) } else { 0 }
    }

    /// Returns the claimants to list beside the current runs, since they may soon replace them. Considers at most
    /// `MAX_CLAIMANTS` members. An id appears only once in a digest, so a claimant with the current run's id is left
    /// out.
    pub(crate) fn claimants<'a>(&'a self, env: &'a Env<'_>, begin: usize) -> impl Iterator<Item = &'a Claimant> {
        let some = self.listed.contested.iter_from(begin).take(MAX_CLAIMANTS);
        let of_peers = some.filter_map(|position| {
            let (id, peer) = self.peers.at(position)?;
            Some((id, peer.claimant()?))
        });
        let own = self.namesake.as_deref().map(|namesake| (&env.config.node_id, namesake));
        let others = of_peers.chain(own).filter(|(current, claimant)| *claimant.id() != **current);
        others.map(|(_, claimant)| claimant).filter(|claimant| claimant.is_worth_spreading(env))
    }

    /// Returns the claimants that have appeared after `since` (in active time), and that may have ended before their
    /// current runs began. Considers at most `MAX_CLAIMANTS` members.
    pub(crate) fn possible_predecessors(&self, begin: usize, since: Instant) -> impl Iterator<Item = &Claimant> {
        let some = self.listed.contested.iter_from(begin).take(MAX_CLAIMANTS);
        let claimants = some.filter_map(|position| self.peers.at(position)?.1.claimant());
        claimants.filter(move |claimant| claimant.may_be_predecessor && claimant.since >= since)
    }

    /// Returns how many claimants one digest considers.
    pub(crate) fn claimants_looked_at(&self) -> usize {
        self.listed.contested.len().min(MAX_CLAIMANTS) + 1
    }

    /// Checks the consistency of the sets, for `invariants`.
    pub(super) fn check_listed(&self) -> Result<(), &'static str> {
        let Listed { ranks, stateful, contested, still_relayed } = &self.listed;
        if ranks.iter().chain([stateful, contested, still_relayed]).any(|positions| !positions.is_consistent()) {
            return Err("a set of positions is not consistent");
        }
        let of_nobody = |positions: &Positions| positions.iter().any(|position| position >= self.peers.len());
        if ranks.iter().chain([stateful, contested, still_relayed]).any(of_nobody) {
            return Err("a set holds a position at which there is no member");
        }

        for (position, peer) in self.peers.peers().enumerate() {
            if ranks.iter().filter(|positions| positions.contains(position)).count() > 1 {
                return Err("a node has two ranks");
            }
            let has_state = peer.complete_version > 0 || peer.last_gc_version > 0;
            if has_state && self.listed.contains(position) && !stateful.contains(position) {
                return Err("a listed node has key-values but is missing from the stateful set");
            }
            if still_relayed.contains(position) && self.listed.contains(position) {
                return Err("a node is both listed and unlisted");
            }
            if peer.claimant().is_some() != contested.contains(position) {
                return Err("the contested set does not match the members that have a claimant");
            }
        }
        Ok(())
    }
}
