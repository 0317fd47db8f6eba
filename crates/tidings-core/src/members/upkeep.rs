//! Updates members as time passes: they fall silent, come back, or are forgotten.

use alloc::vec::Vec;

use crate::event::EventKind;
use crate::evidence::Evidence;
use crate::id::NodeId;
use crate::members::{Env, Members};
use crate::snapshot::Liveness;
use crate::state::LEFT_KEY;
use crate::time::Instant;

impl Members {
    /// Looks again at the node at `position`: its signs of life, and its farewell.
    pub(super) fn refresh(&mut self, env: &mut Env<'_>, position: usize) {
        let Some((_, peer)) = self.peers.at_mut(position) else { return };
        if peer.pulse.is_by_verdict() && peer.account().standing().is_none() {
            peer.pulse.set_verdict(true);
            self.end_suspicion(env, position);
        }
        let Some((_, peer)) = self.peers.at_mut(position) else { return };
        let is_alive = peer.pulse.is_alive(env);
        // Nobody has died if the node is heard of under its next id, or was restarted.
        if !is_alive && peer.liveness == Liveness::Live && peer.challenger().is_some() && self.settle(env, position) {
            return;
        }
        let Some((id, peer)) = self.peers.at_mut(position) else { return };
        // Others may say that it leaves while it does not: as long as it beats they are not believed.
        let has_left = peer.has_left && (peer.is_farewell_sure || !peer.goes_on(env));
        let liveness = match (has_left, is_alive) {
            (true, _) => Liveness::Left,
            (false, true) => Liveness::Live,
            (false, false) => Liveness::Dead,
        };
        let has_died = peer.liveness == Liveness::Live && liveness == Liveness::Dead;
        if has_died && peer.evidence().is_none() {
            let (silent_for, strength) = (peer.silence(env.now), peer.pulse.phi(env.active, &env.detector));
            peer.aside_mut().evidence = Some(Evidence::new(silent_for, self.self_id.clone(), strength));
        }
        let evidence = peer.evidence().filter(|_| has_died).cloned();
        if !is_alive {
            peer.pulse.stop();
        }
        let before = core::mem::replace(&mut peer.liveness, liveness);
        if before == liveness {
            return self.note(env, position);
        }
        peer.since = env.now;
        if liveness != Liveness::Dead {
            peer.clear_aside(|aside| aside.evidence = None);
        }
        if liveness == Liveness::Live {
            peer.forget_failure();
            if !core::mem::replace(&mut peer.announced, true) {
                self.unproven.remove(position);
            }
        }
        let node = id.clone();
        self.note(env, position);
        match (before, liveness, evidence) {
            (_, Liveness::Live, _) => env.emit(EventKind::NodeJoined { node }),
            (Liveness::Live, Liveness::Left, _) => env.emit(EventKind::NodeLeft { node }),
            (Liveness::Live, Liveness::Dead, Some(evidence)) => env.emit(EventKind::NodeDied { node, evidence }),
            _ => {}
        }
    }

    /// A node did not answer. True: it has said goodbye, or somebody in its name, and nobody doubts that any more.
    pub(crate) fn confirm_farewell(&mut self, env: &mut Env<'_>, id: &NodeId) -> bool {
        let Some(position) = self.peers.position(id) else { return false };
        let is_doubtful = self.peers.at(position).is_some_and(|(_, peer)| peer.has_doubtful_farewell());
        is_doubtful && self.change(env, position, |_, peer, _| peer.is_farewell_sure = true).is_some()
    }

    /// A node that was asked at `asked_at` has answered without its farewell: if there is one here from before, somebody else
    /// has forged it. True: there was.
    pub(crate) fn deny_farewell(&mut self, env: &mut Env<'_>, id: &NodeId, asked_at: Instant) -> bool {
        let Some(position) = self.peers.position(id) else { return false };
        let Some((_, peer)) = self.peers.at(position) else { return false };
        if peer.state.get_versioned(LEFT_KEY).is_none_or(|farewell| farewell.changed_at > asked_at) {
            return false;
        }
        let now = env.now;
        self.change(env, position, |id, peer, env| {
            peer.change_keys(env, id, |state, changes| {
                state.remove_with_change(now, LEFT_KEY, changes);
                // The owner may have written something at the version that the forged one had.
                state.distrust(now, u64::MAX, changes);
            });
        });
        true
    }

    /// Once a round: looks at every node, ends grace periods, forgets.
    pub(crate) fn refresh_all(&mut self, env: &mut Env<'_>) {
        let mut over = Vec::new();
        self.due.clear();
        env.stats.work.visit(self.peers.len());
        self.live = 0;
        for position in 0..self.peers.len() {
            over.extend(self.refresh_and_expire(env, position));
            self.watch(env, position);
            let Some((_, peer)) = self.peers.at(position) else { continue };
            self.live += usize::from(peer.liveness == Liveness::Live);
        }
        for id in &over {
            self.forget(env, id);
        }
        self.free_places(env);
        self.free_names(env);
        self.settle_namesake(env);
        self.forgotten.expire(env);
    }

    /// Looks at the `count` nodes from `from` on, ends their grace periods, and forgets. A dialect whose nodes change by what
    /// is told of them alone looks at a few each round, whatever the number of all.
    pub(crate) fn refresh_some(&mut self, env: &mut Env<'_>, from: usize, count: usize) {
        let mut over = Vec::new();
        while let Some((_, id)) = self.ending.pop(env.now) {
            if let Some(position) = self.peers.position(&id) {
                self.expire(env, position);
            }
        }
        for position in (from..self.peers.len()).take(count) {
            over.extend(self.refresh_and_expire(env, position));
        }
        for id in &over {
            self.forget(env, id);
        }
        // A look at all of many takes an hour. Whoever finds no place is not to wait for that.
        if from == 0 || self.is_crowded {
            self.free_places(env);
        }
        if from == 0 {
            self.free_names(env);
        }
        self.settle_namesake(env);
        self.forgotten.expire(env);
    }

    /// Looks at the node at `position` and its challenger, and ends what is over of its key-values. Gives it where all of it
    /// is over.
    fn refresh_and_expire(&mut self, env: &mut Env<'_>, position: usize) -> Option<NodeId> {
        self.refresh(env, position);
        self.refresh_challenger(env, position);
        self.expire(env, position);
        let (id, peer) = self.peers.at(position)?;
        peer.is_over(env).then(|| id.clone())
    }

    /// Ends the key-values of the node at `position` whose time is over.
    fn expire(&mut self, env: &mut Env<'_>, position: usize) {
        let (now, grace) = (env.now, env.config.marked_for_deletion_grace_period);
        if self.peers.at(position).is_some_and(|(_, peer)| peer.state.has_expired(now, grace)) {
            self.change(env, position, |id, peer, env| {
                peer.change_keys(env, id, |state, changes| state.expire(now, grace, changes));
            });
        }
    }

    fn refresh_challenger(&mut self, env: &mut Env<'_>, position: usize) {
        let Some((id, peer)) = self.peers.at_mut(position) else { return };
        if peer.challenger().is_none_or(|challenger| challenger.is_spent(env)) {
            if !self.conflicts.is_empty() {
                self.conflicts.remove(id);
            }
            if peer.take_challenger().is_some() {
                self.note(env, position);
            }
            return;
        }
        self.settle(env, position);
    }

    /// When the next peer will have been silent for too long, in active time, if that is before the next round.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Looks at the peers that have been silent for too long by now, unless they have beaten meanwhile.
    pub(crate) fn refresh_due(&mut self, env: &mut Env<'_>) {
        while let Some((at, id)) = self.due.pop_first() {
            if at > env.active {
                self.due.insert((at, id));
                return;
            }
            let Some(position) = self.peers.position(&id) else { continue };
            self.refresh(env, position);
            self.settle(env, position);
            self.watch(env, position);
        }
    }

    /// Has a live peer looked at again when its silence is too long, if that is before the next look at all.
    fn watch(&mut self, env: &Env<'_>, position: usize) {
        let Some((id, peer)) = self.peers.at(position) else { return };
        if peer.liveness != Liveness::Live {
            return;
        }
        let until = env.active + env.config.gossip_interval;
        let at = if peer.has_left { peer.pulse.pauses_at(env) } else { peer.pulse.suspect_at(env) };
        if let Some(at) = at.filter(|at| *at > env.active && *at < until) {
            self.due.insert((at, id.clone()));
        }
    }
}
