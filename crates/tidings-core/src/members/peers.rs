//! Holds the members, and finds them by name, by id and by position.
//!
//! The methods that alter the table are private, so only [`door`] can call them.

mod door;

use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use foldhash::fast::FixedState;
use indexmap::{Equivalent, IndexMap};

use crate::basics::id::{NodeId, encoded};
use crate::members::Peer;

/// The peers and their ids. Each name has only one run here, so entries are hashed by name alone. Lookups take constant
/// time.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize), serde(from = "Saved"))]
pub(super) struct Peers {
    /// In insertion order, except where removals moved entries. The order is the same on every machine.
    #[cfg_attr(feature = "record", serde(serialize_with = "crate::members::in_order::serialize"))]
    peers: IndexMap<ByName, Peer, FixedState>,
    /// The members that may have changed, been added or been removed since `take_changed`; `None` if tracking is off.
    changed: Option<Vec<NodeId>>,
    /// The positions in `peers`, in order of name.
    #[cfg_attr(feature = "record", serde(skip))]
    sorted: Vec<u32>,
}

/// The checkpoint form of [`Peers`].
#[cfg(feature = "record")]
#[derive(serde::Deserialize)]
struct Saved {
    #[serde(with = "crate::members::in_order")]
    peers: IndexMap<ByName, Peer, FixedState>,
    changed: Option<Vec<NodeId>>,
}

#[cfg(feature = "record")]
impl From<Saved> for Peers {
    fn from(Saved { peers, changed }: Saved) -> Peers {
        let mut sorted = Vec::from_iter((0..).take(peers.len()));
        sorted.sort_unstable_by_key(|position| name_at(&peers, *position));
        Peers { peers, changed, sorted }
    }
}

fn name_at(peers: &IndexMap<ByName, Peer, FixedState>, position: u32) -> Option<&[u8]> {
    peers.get_index(position as usize).map(|(ByName(id), _)| id.name_bytes())
}

/// Records that a member may have changed.
#[inline]
fn note(changed: &mut Option<Vec<NodeId>>, id: &NodeId) {
    if let Some(changed) = changed
        && changed.last() != Some(id)
    {
        changed.push(id.clone());
    }
}

impl Peers {
    /// `hash_seed` keeps peers from choosing names that collide.
    pub(super) fn new(hash_seed: u64) -> Peers {
        Peers { peers: IndexMap::with_hasher(FixedState::with_seed(hash_seed)), changed: None, sorted: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.peers.len()
    }

    /// Reserves capacity for exactly `more` further peers.
    pub(super) fn reserve(&mut self, more: usize) {
        self.peers.reserve_exact(more);
        self.sorted.reserve_exact(more);
    }

    /// Returns the position of the current run of `name`.
    #[inline]
    pub(super) fn current_run(&self, name: &[u8]) -> Option<usize> {
        self.peers.get_index_of(&Name(name))
    }

    /// Returns the position of the peer with exactly this id.
    #[inline]
    pub(super) fn position(&self, id: &NodeId) -> Option<usize> {
        self.peers.get_index_of(&Exactly { name: id.name_bytes(), encoded: id.encoded() })
    }

    /// Like `position`, for an id that is still encoded.
    #[inline]
    pub(super) fn position_of_encoded(&self, encoded: &[u8]) -> Option<usize> {
        self.peers.get_index_of(&Exactly { name: encoded::name(encoded)?, encoded })
    }

    #[inline]
    pub(super) fn at(&self, position: usize) -> Option<(&NodeId, &Peer)> {
        self.peers.get_index(position).map(|(ByName(id), peer)| (id, peer))
    }

    #[inline]
    fn at_mut(&mut self, position: usize) -> Option<(&NodeId, &mut Peer)> {
        let (ByName(id), peer) = self.peers.get_index_mut(position)?;
        note(&mut self.changed, id);
        Some((id, peer))
    }

    pub(super) fn get(&self, id: &NodeId) -> Option<&Peer> {
        self.at(self.position(id)?).map(|(_, peer)| peer)
    }

    /// Appends a peer. No other peer may have its name.
    fn push(&mut self, id: NodeId, peer: Peer) {
        debug_assert!(self.current_run(id.name_bytes()).is_none(), "a name has one current run");
        if self.peers.len() == self.peers.capacity() {
            // The default is to double, but this table is most of a node's memory in a large cluster.
            self.reserve(self.peers.len() / 8 + 4);
        }
        note(&mut self.changed, &id);
        self.peers.insert(ByName(id), peer);
        self.sort_in(self.peers.len() - 1);
    }

    /// Puts another member at `position` and returns the old one. No other member may have the new one's name.
    fn replace(&mut self, position: usize, id: NodeId, peer: Peer) -> Option<(NodeId, Peer)> {
        note(&mut self.changed, &id);
        let old = core::mem::replace(self.peers.get_index_mut(position)?.1, peer);
        self.sort_out(position);
        let replaced = self.peers.replace_index(position, ByName(id));
        self.sort_in(position);
        debug_assert!(replaced.is_ok(), "two members with one name");
        let ByName(old_id) = replaced.ok()?;
        note(&mut self.changed, &old_id);
        Some((old_id, old))
    }

    /// Removes a peer, and moves the last one to its position.
    fn swap_remove(&mut self, position: usize) -> Option<(NodeId, Peer)> {
        let last = self.peers.len().checked_sub(1).filter(|last| position <= *last)?;
        self.sort_out(position);
        self.sort_out(last);
        let (ByName(id), peer) = self.peers.swap_remove_index(position)?;
        self.sort_in(position);
        note(&mut self.changed, &id);
        Some((id, peer))
    }

    /// Adds the peer at `position` to `sorted`, if there is one.
    fn sort_in(&mut self, position: usize) {
        if let Some((position, Err(rank))) = self.rank(position) {
            self.sorted.insert(rank, position);
        }
    }

    /// Removes the peer at `position` from `sorted`, if it is there.
    fn sort_out(&mut self, position: usize) {
        if let Some((_, Ok(rank))) = self.rank(position) {
            self.sorted.remove(rank);
        }
    }

    /// Searches `sorted` for the name of the peer at `position`.
    fn rank(&self, position: usize) -> Option<(u32, Result<usize, usize>)> {
        let position = u32::try_from(position).ok()?;
        let name = name_at(&self.peers, position)?;
        Some((position, self.sorted.binary_search_by_key(&Some(name), |other| name_at(&self.peers, *other))))
    }

    /// Returns all peers in order of name.
    pub(super) fn iter_sorted(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.sorted.iter().filter_map(|position| self.at(*position as usize))
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (&NodeId, &Peer)> {
        self.peers.iter().map(|(ByName(id), peer)| (id, peer))
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &NodeId> {
        self.peers.keys().map(|ByName(id)| id)
    }

    pub(super) fn peers(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values()
    }
}

/// An id that is hashed and compared by name only.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct ByName(NodeId);

impl Hash for ByName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        Name(self.0.name_bytes()).hash(state);
    }
}

impl PartialEq for ByName {
    fn eq(&self, other: &ByName) -> bool {
        self.0.name_bytes() == other.0.name_bytes()
    }
}

impl Eq for ByName {}

/// A lookup key for a name. Equal strings have equal bytes, so it needs no UTF-8 check.
struct Name<'a>(&'a [u8]);

impl Hash for Name<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(self.0);
    }
}

impl Equivalent<ByName> for Name<'_> {
    fn equivalent(&self, ByName(id): &ByName) -> bool {
        self.0 == id.name_bytes()
    }
}

/// A lookup key for one exact id: hashed by name, compared by the whole encoded id.
struct Exactly<'a> {
    name: &'a [u8],
    encoded: &'a [u8],
}

impl Hash for Exactly<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        Name(self.name).hash(state);
    }
}

impl Equivalent<ByName> for Exactly<'_> {
    fn equivalent(&self, ByName(id): &ByName) -> bool {
        self.encoded == id.encoded()
    }
}
