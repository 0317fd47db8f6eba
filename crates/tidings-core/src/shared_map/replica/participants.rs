//! The other live members that have the map.

use alloc::vec::Vec;

use super::entry::{hash, mix};
use crate::basics::id::NodeId;

/// The number of *keepers*: the first open participants in an order on which all agree.
///
/// Writers get their copies from the keepers, and a node that opens asks all of them. So it finds every confirmed write,
/// at a cost that does not grow with the cluster.
pub(super) const KEEPERS: usize = 8;

#[derive(Clone, Debug)]
pub(super) struct Participant {
    rank: u64,
    pub(super) id: NodeId,
    pub(super) is_open: bool,
}

#[derive(Debug)]
pub(super) struct Participants {
    /// In order of rank.
    all: Vec<Participant>,
    own_rank: u64,
    random: u64,
}

impl Participants {
    pub(super) fn new(own: &NodeId) -> Participants {
        let own_rank = hash(own.name());
        Participants { all: Vec::new(), own_rank, random: own_rank ^ own.generation_id() }
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// Adds or updates a participant. Returns whether its name is new.
    pub(super) fn insert(&mut self, id: &NodeId, is_open: bool) -> bool {
        let is_new = self.remove(id.name()).is_none();
        let (Ok(position) | Err(position)) = self.position(id.name());
        self.all.insert(position, Participant { rank: hash(id.name()), id: id.clone(), is_open });
        is_new
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<Participant> {
        self.position(name).map(|position| self.all.remove(position)).ok()
    }

    pub(super) fn contains(&self, id: &NodeId) -> bool {
        self.position(id.name()).is_ok_and(|position| self.all[position].id == *id)
    }

    pub(super) fn clear(&mut self) {
        self.all.clear();
    }

    /// Returns the open participants, keepers first.
    pub(super) fn open(&self) -> impl Iterator<Item = &Participant> {
        self.all.iter().filter(|participant| participant.is_open)
    }

    /// Returns the keepers, and those that will be keepers once they are open. These may have saved tables.
    pub(super) fn keepers(&self) -> Vec<Participant> {
        let mut keepers = Vec::new();
        let mut open = 0;
        for (position, participant) in self.all.iter().enumerate() {
            if open == KEEPERS {
                break;
            }
            if participant.is_open || position < KEEPERS {
                open += usize::from(participant.is_open);
                keepers.push(participant.clone());
            }
        }
        keepers
    }

    /// Returns the open participant that follows this node in the order, which wraps around.
    pub(super) fn successor(&self) -> Option<NodeId> {
        self.open_from(self.all.partition_point(|participant| participant.rank < self.own_rank))
    }

    pub(super) fn random_open(&mut self) -> Option<NodeId> {
        let start = self.random_below(self.all.len());
        self.open_from(start)
    }

    /// Returns `true` at about `count` of all participants.
    pub(super) fn is_one_of(&mut self, count: usize) -> bool {
        self.random_below(self.all.len()) < count
    }

    fn open_from(&self, start: usize) -> Option<NodeId> {
        let (before, after) = self.all.split_at(start);
        after.iter().chain(before).find(|participant| participant.is_open).map(|participant| participant.id.clone())
    }

    fn random_below(&mut self, bound: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        usize::try_from(mix(self.random) % bound.max(1) as u64).unwrap_or(0)
    }

    fn position(&self, name: &str) -> Result<usize, usize> {
        let wanted = (hash(name), name);
        self.all.binary_search_by(|participant| (participant.rank, participant.id.name()).cmp(&wanted))
    }
}
