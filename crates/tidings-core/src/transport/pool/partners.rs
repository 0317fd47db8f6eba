//! The few members that a node gossips with instead of random ones, so that its connections pay off.

use alloc::vec::Vec;

use crate::basics::id::hash::NodeHash;

/// The number of partners. A wave of news goes to two of them, and an accusation needs the results of four helpers.
const MAX_PARTNERS: usize = 5;

/// The oldest partner is replaced after this many rounds, so that the cluster still mixes.
const ROTATION_ROUNDS: u32 = 30;

/// This node's partners, oldest first. Each was drawn at random.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Partners {
    are_used: bool,
    /// Each partner, and the number of members among which it was drawn.
    drawn: Vec<(NodeHash, usize)>,
    rounds_unchanged: u32,
}

impl Partners {
    /// Returns the mean number of rounds until a node makes a given one of `members` its partner.
    pub(crate) fn rounds_between_calls(members: usize) -> usize {
        members.saturating_sub(MAX_PARTNERS).saturating_mul(ROTATION_ROUNDS as usize)
    }

    pub(crate) fn are_used(&self) -> bool {
        self.are_used
    }

    /// Begins a round in a cluster of `members`, and drops a partner if that is due. One that was drawn among far fewer
    /// members goes first, or the earliest members of a growing cluster would get most calls.
    ///
    /// Protocol: `partner-change`.
    pub(crate) fn begin_round(&mut self, are_used: bool, members: usize) {
        self.are_used = are_used;
        self.rounds_unchanged = self.rounds_unchanged.saturating_add(1);
        if !are_used {
            return self.drawn.clear();
        }
        let biased = self.drawn.iter().position(|(_, among)| among.saturating_mul(2) <= members);
        let oldest = if self.rounds_unchanged >= ROTATION_ROUNDS { Some(0) } else { None };
        if self.is_full()
            && let Some(position) = biased.or(oldest)
        {
            self.drawn.remove(position);
            self.rounds_unchanged = 0;
        }
    }

    fn is_full(&self) -> bool {
        self.drawn.len() >= MAX_PARTNERS
    }

    /// Makes a member that was drawn among `members` a partner, if a slot is free. Returns whether it is one now.
    pub(crate) fn adopt(&mut self, member: NodeHash, members: usize) -> bool {
        if !self.contains(member) && !self.is_full() {
            self.drawn.push((member, members));
        }
        self.contains(member)
    }

    pub(crate) fn remove(&mut self, member: NodeHash) {
        self.drawn.retain(|(partner, _)| *partner != member);
    }

    pub(crate) fn contains(&self, member: NodeHash) -> bool {
        self.iter().any(|partner| partner == member)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = NodeHash> {
        self.drawn.iter().map(|(partner, _)| *partner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `rounds` rounds among `members`, draws new members in each, and returns how many became partners.
    fn adopted(partners: &mut Partners, rounds: u64, members: usize) -> usize {
        let round = |round: u64| {
            partners.begin_round(true, members);
            (0..10)
                .filter(|draw| partners.adopt(NodeHash(members as u64 * 10_000 + round * 10 + draw), members))
                .count()
        };
        (0..rounds).map(round).sum()
    }

    #[test]
    fn partners_rotate_slowly_and_all_change_when_cluster_doubles() {
        let mut partners = Partners::default();
        assert_eq!(adopted(&mut partners, 90, 20), MAX_PARTNERS + 3);
        assert_eq!(adopted(&mut partners, 10, 39), 0);
        assert_eq!(adopted(&mut partners, 10, 40), MAX_PARTNERS);
    }
}
