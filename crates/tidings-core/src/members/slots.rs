//! Assigns the limited slots of the member table.
//!
//! A faulty peer can report any number of members that do not exist. So most slots are for nodes that have been live
//! here, and few for those that are known only second-hand.
//!
//! Protocol: `member-slots`.

use alloc::vec::Vec;

use crate::basics::compact;
use crate::config::Config;
use crate::members::{Env, Members, NodeReport, Peer, Provenance};
use crate::status::event::EventKind;

/// Nodes that were never live here get at most one in this many slots.
const UNPROVEN_ONE_IN: usize = 4;

/// The lower bound of that quota, unless `max_nodes` is smaller.
const MIN_UNPROVEN: usize = 64;

/// When all slots are taken, up to one in this many is freed.
const FREED_ONE_IN: usize = 16;

/// How long a departed node keeps its slot when slots run out, in multiples of `max_interval`.
const DEPARTED_INTERVALS: u32 = 3;

impl Members {
    /// Reserves memory for this many unknown nodes, or for as many of them as would get a slot.
    pub(crate) fn expect(&mut self, strangers: usize, config: &Config) {
        let free = config.limits.max_nodes.saturating_sub(self.peers.len());
        let unproven = max_unproven(config).saturating_sub(self.unproven.len());
        let slots = strangers.min(free).min(unproven);
        self.peers.reserve(slots);
        self.unproven.reserve(slots);
    }

    /// Gives an unknown node a slot, evicting an unproven node if none is free. Returns `None` if it gets no slot.
    pub(super) fn take_slot(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>) -> Option<usize> {
        let spoke = matches!(report.provenance, Provenance::Own(_));
        let has_free_slot =
            self.peers.len() < env.config.limits.max_nodes && self.unproven.len() < max_unproven(env.config);
        let position = if has_free_slot { self.peers.len() } else { self.vacate_slot(env, spoke)? };

        let report = &report.with_at_least(self.ended.heartbeat_of(report));
        let id = report.id.clone();
        let mut peer = Peer::new(env, report, self.no_state.clone());
        // If this id was forgotten, the node is either a new run or the same one returning.
        if self.ended.is_forgotten(&id) {
            match self.ended.readmit(&id, peer.run()) {
                Some(predecessor) => peer.cold_mut().predecessor = Some(predecessor),
                None => peer.cold_mut().has_returned = true,
            }
        }
        peer.spoke = spoke;

        self.unproven.insert(env.source, spoke, position);
        if has_free_slot {
            self.push(env, id, peer);
        } else if let Some((old_id, old)) = self.replace(env, position, id, peer) {
            let has_returned = old.cold().is_some_and(|cold| cold.has_returned);
            if (old.keys_reported || has_returned || old.predecessor().is_some()) && self.ended.has_capacity(env) {
                self.ended.forget(env, old_id.clone(), &old);
            } else {
                self.ended.discard_predecessor(&old);
            }
            if old.keys_reported {
                env.emit(EventKind::NodeForgotten { node: old_id });
            }
        }

        self.note(env, position);
        Some(position)
    }

    /// Returns whether half of all slots, and half of those for nodes that were never live here, are free.
    pub(super) fn has_spare_slots(&self, config: &Config) -> bool {
        self.peers.len() < config.limits.max_nodes / 2 && self.unproven.len() < max_unproven(config) / 2
    }

    /// Picks a node to evict, takes it out of `unproven`, and returns its position, which the caller must fill.
    ///
    /// A host that has reported fewer unproven nodes than another takes a slot from that one, so no host can fill all
    /// slots. If no host has clearly more, the oldest node is the candidate. A newcomer that `spoke` itself evicts it
    /// if it was known only by second-hand reports or for longer than `max_interval`; any other newcomer only if both
    /// hold.
    fn vacate_slot(&mut self, env: &Env<'_>, spoke: bool) -> Option<usize> {
        let position = match self.unproven.first_of_larger(env.source) {
            Some(position) => position,
            None => {
                let first = self.unproven.first_beside(env.source)?;
                let (_, peer) = self.peers.at(first)?;
                let had_its_time = env.detector.is_long_after(peer.pulse.first_heard(), env.active);
                let gives_way = if spoke { !peer.spoke || had_its_time } else { !peer.spoke && had_its_time };
                if !gives_way {
                    return None;
                }
                first
            }
        };

        self.unproven.remove(position);
        if position < self.peers.len() { Some(position) } else { None }
    }

    /// If all slots are taken, forgets some of the nodes that ended longest ago.
    pub(super) fn free_slots(&mut self, env: &mut Env<'_>) {
        self.is_crowded = false;
        if self.peers.len() < env.config.limits.max_nodes {
            return;
        }
        let least = env.config.max_interval() * DEPARTED_INTERVALS;
        let departed = self.peers.iter().filter(|(_, peer)| peer.has_ended());
        let silences = departed.map(|(id, peer)| (peer.gone_for(env.now), id)).filter(|(silence, _)| *silence >= least);
        let mut silences: Vec<_> = silences.map(|(silence, id)| (silence, id.clone())).collect();
        compact::sort_by(&mut silences, |a, b| b.cmp(a));
        let wanted = env.config.limits.max_nodes.div_ceil(FREED_ONE_IN);
        for (_, id) in silences.into_iter().take(wanted) {
            self.forget(env, &id);
        }
    }
}

/// Returns how many nodes that were never live here may be known at once.
fn max_unproven(config: &Config) -> usize {
    let max = config.limits.max_nodes;
    (max / UNPROVEN_ONE_IN).max(MIN_UNPROVEN.min(max))
}
