//! Updates members as time passes: they fall silent, come back, or are forgotten.

use alloc::vec::Vec;

use crate::basics::id::NodeId;
use crate::basics::time::{Instant, LastSeen, Timers};
use crate::members::peer::Finding;
use crate::members::{Env, Members, Peer};
use crate::state::LEFT_KEY;
use crate::status::snapshot::Liveness;

impl Members {
    /// Re-evaluates the liveness of the node at `position` from its signs of life and its farewell, and emits events.
    pub(super) fn refresh(&mut self, env: &mut Env<'_>, position: usize) {
        // Fast path: nearly every member is live and stays so. Calling `change` would needlessly list it in
        // `take_changed`.
        if self.peers.at(position).is_some_and(|(_, peer)| peer.stays_live(env)) {
            return self.note(env, position);
        }

        let may_be_succeeded = self.change(position, |id, peer| {
            if peer.pulse.is_by_verdict() && peer.liveness_report().standing().is_none() {
                peer.conclude(env, id, Finding::Cleared);
            }
            let may_yield = !peer.is_alive(env) || peer.is_suspect_under_key(env);
            may_yield && peer.liveness() == Liveness::Live && peer.claimant().is_some()
        });
        // It is not a death if the node has moved to a new id or restarted.
        if may_be_succeeded == Some(true) && self.settle(env, position) {
            return;
        }

        let informed_at = self.outages.informed_at();
        let is_first_join = self.change(position, |id, peer| update_liveness(env, id, peer, informed_at));
        if is_first_join == Some(true) {
            self.unproven.remove(position);
        }
        self.note(env, position);
    }

    /// Confirms the doubtful farewell of a node that did not answer. Returns whether there was one.
    ///
    /// Protocol: `relayed-farewell`.
    pub(crate) fn confirm_farewell(&mut self, env: &mut Env<'_>, id: &NodeId) -> bool {
        let Some(position) = self.peers.position(id) else { return false };
        let is_doubtful = self.peers.at(position).is_some_and(|(_, peer)| peer.has_doubtful_farewell());
        if is_doubtful {
            self.change(position, |_, peer| peer.confirm_farewell());
            self.refresh(env, position);
        }
        is_doubtful
    }

    /// Handles a node that was asked at `asked_at` and answered without a farewell. A farewell stored by then is
    /// forged: it is removed, and the node's key-values are fetched anew. Returns whether there was one.
    pub(crate) fn deny_farewell(&mut self, env: &mut Env<'_>, id: &NodeId, asked_at: Instant) -> bool {
        let Some(position) = self.peers.position(id) else { return false };
        let Some((_, peer)) = self.peers.at(position) else { return false };
        if peer.state.get_versioned(LEFT_KEY).is_none_or(|farewell| farewell.changed_at > asked_at) {
            return false;
        }
        let now = env.now;
        self.change_keys(env, position, |state, changes| {
            state.remove_with_change(now, LEFT_KEY, changes);
            // The owner may have written a real key-value at the forged farewell's version.
            state.distrust(now, u64::MAX, changes);
        });
        true
    }

    /// Refreshes every member, expires key-values, and forgets members whose time is up. Called once per round.
    pub(crate) fn refresh_all(&mut self, env: &mut Env<'_>) {
        let mut over = Vec::new();
        self.due = Timers::default();
        env.stats.work.visit(self.peers.len());
        self.expire(env);

        for position in 0..self.peers.len() {
            over.extend(self.sweep(env, position));
            self.watch(env, position);
        }
        for id in &over {
            self.forget(env, id);
        }

        self.free_slots(env);
        self.free_names(env);
        self.free_bytes(env);
        self.settle_namesake(env);
        self.ended.expire(env);
    }

    /// Like `refresh_all`, for the `count` members from position `from` on. A dialect in which only messages change
    /// liveness can check a few members per round, whatever the size of the cluster.
    pub(crate) fn refresh_some(&mut self, env: &mut Env<'_>, from: usize, count: usize) {
        let mut over = Vec::new();
        self.expire(env);
        for position in (from..self.peers.len()).take(count) {
            over.extend(self.sweep(env, position));
        }
        for id in &over {
            self.forget(env, id);
        }

        // A full sweep of a large cluster takes an hour. Newcomers that were refused a slot should not wait for it.
        if from == 0 || self.is_crowded {
            self.free_slots(env);
        }
        if from == 0 {
            self.free_names(env);
        }
        self.free_bytes(env);
        self.settle_namesake(env);
        self.ended.expire(env);
    }

    /// Refreshes the node at `position` and its claimant. Returns its id if it should be forgotten.
    fn sweep(&mut self, env: &mut Env<'_>, position: usize) -> Option<NodeId> {
        self.refresh(env, position);
        self.refresh_claimant(env, position);
        let (id, peer) = self.peers.at(position)?;
        if peer.is_over(env) { Some(id.clone()) } else { None }
    }

    /// Deletes the members' key-values whose grace period is over.
    fn expire(&mut self, env: &mut Env<'_>) {
        let now = env.now;
        let grace = env.config.marked_for_deletion_grace_period;
        while let Some((_, id)) = self.ending.pop(now) {
            let Some(position) = self.peers.position(&id) else { continue };
            self.change_keys(env, position, |state, changes| state.expire(now, grace, changes));
        }
    }

    /// Weighs the claimant of the node at `position` again, or drops it if it is spent. Without a claimant, the
    /// name's conflict ends.
    fn refresh_claimant(&mut self, env: &mut Env<'_>, position: usize) {
        let Some((id, peer)) = self.peers.at(position) else { return };
        let is_spent = peer.claimant().map(|claimant| claimant.is_spent(env));
        if is_spent == Some(false) {
            self.settle(env, position);
            return;
        }
        if !self.conflicts.is_empty() {
            self.conflicts.remove(id);
        }
        if is_spent.is_some() {
            self.change(position, |_, peer| peer.take_claimant());
            self.note(env, position);
        }
    }

    /// Returns when the next peer times out (in active time), if that is before the next round.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.due.next()
    }

    /// Refreshes the peers whose timeout is due. Those with a new heartbeat stay live.
    pub(crate) fn refresh_due(&mut self, env: &mut Env<'_>) {
        while let Some((_, id)) = self.due.pop(env.active) {
            let Some(position) = self.peers.position(&id) else { continue };
            self.refresh(env, position);
            self.settle(env, position);
            self.watch(env, position);
        }
    }

    /// Schedules a refresh for when a live peer times out, if that is before the next `refresh_all`.
    fn watch(&mut self, env: &Env<'_>, position: usize) {
        let Some((id, peer)) = self.peers.at(position) else { return };
        if peer.liveness() != Liveness::Live {
            return;
        }

        let until = env.active + env.config.gossip_interval;
        let dead_at = peer.pulse.suspect_at(env);
        let at = if peer.is_leaving() {
            let left_at = peer.pulse.stops_beating_at(env).max(peer.farewell_doubted_until(env));
            left_at.min(dead_at)
        } else {
            dead_at
        };
        if let Some(at) = at.filter(|at| *at > env.active && *at < until) {
            self.due.set(id.clone(), at);
        }
    }
}

/// Concludes whether the member has left, is alive or is gone. Returns whether it has become live for the first time.
fn update_liveness(env: &mut Env<'_>, id: &NodeId, peer: &mut Peer, informed_at: Option<Instant>) -> bool {
    let is_alive = peer.is_alive(env);
    let was_live = peer.was_live();
    // A relayed farewell may be forged, so it is not believed while the node shows signs of life or is to be asked.
    let is_doubted = || peer.goes_on(env) || (is_alive && peer.farewell_doubted_until(env).is_some());
    let has_left = peer.is_leaving() && (peer.is_farewell_confirmed() || !is_doubted());
    if has_left && let Some(informed_at) = informed_at {
        peer.date_farewell(LastSeen::at(informed_at));
    }

    let finding = match (has_left, is_alive) {
        (true, _) => Finding::Left,
        (false, true) => Finding::Alive,
        (false, false) => Finding::Gone,
    };
    peer.conclude(env, id, finding);
    if !is_alive {
        peer.pulse.stop();
    }
    peer.was_live() && !was_live
}
