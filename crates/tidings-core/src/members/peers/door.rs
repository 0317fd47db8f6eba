//! The only functions that alter, add or remove a member, so that no change can bypass the indexes and totals.
//!
//! They record every member that they touch. The tidings dialect takes that list, and brings its fingerprint and its
//! news up to date.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::basics::id::NodeId;
use crate::members::{Env, Members, Peer};
use crate::state::{KeyChange, NodeState};
use crate::status::snapshot::Liveness;

impl Members {
    /// Changes the member at `position`. Returns `None` if there is no such member.
    #[inline]
    pub(in crate::members) fn change<T>(
        &mut self,
        position: usize,
        change: impl FnOnce(&NodeId, &mut Peer) -> T,
    ) -> Option<T> {
        let (id, peer) = self.peers.at_mut(position)?;
        let result = change(id, peer);
        self.live.set(position, peer.liveness() == Liveness::Live);
        Some(result)
    }

    /// Like `change`, for the member `id`.
    pub(in crate::members) fn change_by_id<T>(
        &mut self,
        id: &NodeId,
        change: impl FnOnce(&mut Peer) -> T,
    ) -> Option<T> {
        self.change(self.peers.position(id)?, |_, peer| change(peer))
    }

    /// Changes the key-values of the member at `position`. Events, totals and timers follow, and so does the member's
    /// life, because a farewell is a key-value.
    pub(in crate::members) fn change_keys<T>(
        &mut self,
        env: &mut Env<'_>,
        position: usize,
        change: impl FnOnce(&mut NodeState, &mut Vec<KeyChange>) -> T,
    ) -> Option<T> {
        self.change_keys_then(env, position, change, |_| ())
    }

    /// Like `change_keys`, and runs `then` before the member's life follows.
    pub(in crate::members) fn change_keys_then<T>(
        &mut self,
        env: &mut Env<'_>,
        position: usize,
        change: impl FnOnce(&mut NodeState, &mut Vec<KeyChange>) -> T,
        then: impl FnOnce(&mut Peer),
    ) -> Option<T> {
        self.state_bytes -= self.peers.at(position)?.1.state.bytes();
        let result = self.change(position, |id, peer| {
            let mut changes = Vec::new();
            let result = change(Arc::make_mut(&mut peer.state), &mut changes);
            peer.follow_state();
            peer.keys_reported |= !changes.is_empty();
            env.emit_changes(id, changes);
            then(peer);
            result
        });
        self.track_bytes_and_expiry(env, position);
        self.refresh(env, position);
        result
    }

    /// Adds a member at the end. No other member may have its name.
    pub(in crate::members) fn push(&mut self, env: &Env<'_>, id: NodeId, peer: Peer) {
        let position = self.peers.len();
        self.addresses.insert(id.gossip_advertise_addr(), position);
        self.live.set(position, peer.liveness() == Liveness::Live);
        self.peers.push(id, peer);
        self.track_bytes_and_expiry(env, position);
    }

    /// Puts another member at `position`, and returns the old one: a run that is replaced, or a member that is evicted
    /// from a full table. No other member may have the new one's name.
    pub(in crate::members) fn replace(
        &mut self,
        env: &Env<'_>,
        position: usize,
        id: NodeId,
        peer: Peer,
    ) -> Option<(NodeId, Peer)> {
        let address = id.gossip_advertise_addr().clone();
        let is_live = peer.liveness() == Liveness::Live;
        let (old_id, old) = self.peers.replace(position, id, peer)?;
        self.live.set(position, is_live);
        self.unindex(position, &old_id, &old);
        self.addresses.insert(&address, position);
        self.track_bytes_and_expiry(env, position);
        Some((old_id, old))
    }

    /// Removes the member at `position`, and moves the last one there.
    pub(in crate::members) fn remove(&mut self, position: usize) -> Option<Peer> {
        let (id, peer) = self.peers.swap_remove(position)?;
        let last = self.peers.len();
        self.unindex(position, &id, &peer);
        self.live.swap_removed(position, last);
        self.unproven.swap_removed(position, last);
        self.listed.swap_removed(position, last);
        if let Some((moved, _)) = self.peers.at(position) {
            self.addresses.remove(moved.gossip_advertise_addr(), last);
            self.addresses.insert(moved.gossip_advertise_addr(), position);
        }
        Some(peer)
    }

    /// Adds the key-values of the member at `position` to the total, and sets the timer of the next one to expire.
    fn track_bytes_and_expiry(&mut self, env: &Env<'_>, position: usize) {
        let Some((id, peer)) = self.peers.at(position) else { return };
        self.state_bytes += peer.state.bytes();
        match peer.state.next_end(env.config.marked_for_deletion_grace_period) {
            Some(end) => self.ending.set(id.clone(), end),
            None => self.ending.cancel(id),
        }
    }

    /// Removes the member that was at `position` from the totals, timers and indexes.
    fn unindex(&mut self, position: usize, id: &NodeId, peer: &Peer) {
        self.state_bytes -= peer.state.bytes();
        self.capacity.forget(id);
        self.conflicts.remove(id);
        self.ending.cancel(id);
        self.addresses.remove(id.gossip_advertise_addr(), position);
    }

    /// Turns the list of `take_changed` on or off.
    pub(crate) fn set_change_tracking(&mut self, is_asked_for: bool) {
        self.peers.changed = if is_asked_for { Some(Vec::new()) } else { None };
    }

    /// Returns the members that may have changed, been added or been removed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<NodeId> {
        self.peers.changed.as_mut().map(core::mem::take).unwrap_or_default()
    }

    /// Lets tests set a member up.
    #[cfg(test)]
    pub(crate) fn get_mut(&mut self, id: &NodeId) -> Option<&mut Peer> {
        self.peers.at_mut(self.peers.position(id)?).map(|(_, peer)| peer)
    }
}

#[cfg(test)]
impl Peer {
    /// Lets tests set key-values up, without events, totals or timers.
    pub(crate) fn change_state<T>(&mut self, change: impl FnOnce(&mut NodeState) -> T) -> T {
        let result = change(Arc::make_mut(&mut self.state));
        self.follow_state();
        result
    }
}
