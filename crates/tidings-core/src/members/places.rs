//! Assigns the limited places among the members. Most are for nodes that have been live here, few for those known
//! only by hearsay.

use alloc::vec::Vec;

use crate::config::Config;
use crate::event::EventKind;
use crate::id::Run;
use crate::members::{Env, Members, Peer, Report, Word};
use crate::snapshot::Liveness;

/// One of so many places may be had by a node that was never live here.
const UNPROVEN_PART: usize = 4;

/// ... and so many at least, however few there are.
const FEWEST_UNPROVEN: usize = 64;

/// Where all places are taken, one of so many is made free.
const DEPARTED_PART: usize = 16;

/// A departed node gives up its place after so many times `max_interval`, if it is needed.
const DEPARTED_INTERVALS: u32 = 3;

impl Members {
    /// Makes room for so many strangers at once, as far as they would get places.
    pub(crate) fn expect(&mut self, strangers: usize, config: &Config) {
        let free = config.limits.max_nodes.saturating_sub(self.peers.len());
        let unproven = most_unproven(config).saturating_sub(self.unproven.len());
        let places = strangers.min(free).min(unproven);
        self.peers.reserve(places);
        self.unproven.reserve(places);
    }

    /// Gives a stranger a place, in that of an unproven node where there is none free. `None`: there is none for it.
    pub(super) fn take_place(&mut self, env: &mut Env<'_>, report: &Report<'_>) -> Option<usize> {
        let spoke = matches!(report.word, Word::Own(_));
        let has_room =
            self.peers.len() < env.config.limits.max_nodes && self.unproven.len() < most_unproven(env.config);
        let position = if has_room { self.peers.len() } else { self.place_to_give(env, spoke)? };
        let (id, mut peer) = (report.id.clone(), Peer::new(env, report, self.no_state.clone()));
        // What was known under this id before was another run, or is known again.
        match self.forgotten.remove(&id) {
            Some(former) if Run::differ(former.run, peer.run()) => peer.aside_mut().former = Some(former),
            Some(_) => peer.aside_mut().has_returned = true,
            None => {}
        }
        peer.spoke = spoke;
        self.unproven.insert(env.source, spoke, position);
        if has_room {
            self.addresses.insert(id.gossip_advertise_addr(), position);
            self.peers.push(id, peer);
        } else if let Some((old_id, old)) = self.replace(position, id, peer) {
            let has_returned = old.aside().is_some_and(|aside| aside.has_returned);
            if (old.keys_reported || has_returned || old.former().is_some()) && self.forgotten.has_room(env) {
                self.forgotten.remember(env, old_id.clone(), &old);
            }
            if old.keys_reported {
                env.emit(EventKind::NodeForgotten { node: old_id });
            }
        }
        self.note(env, position);
        Some(position)
    }

    /// The place of an unproven node, taken from it. A host that has told of fewer than another takes one of the other's; so
    /// no host fills all places. Where none has told of many more, a place is free that has had its time, or where nobody
    /// but others spoke of its node and a node that speaks itself needs it.
    fn place_to_give(&mut self, env: &Env<'_>, spoke: bool) -> Option<usize> {
        let position = match self.unproven.first_of_larger(env.source) {
            Some(position) => position,
            None => {
                let first = self.unproven.first_beside(env.source)?;
                let (_, peer) = self.peers.at(first)?;
                let had_its_time = env.detector.is_long_after(peer.pulse.first_heard(), env.active);
                let gives_way = if spoke { !peer.spoke || had_its_time } else { !peer.spoke && had_its_time };
                Some(first).filter(|_| gives_way)?
            }
        };
        self.unproven.remove(position);
        (position < self.peers.len()).then_some(position)
    }

    /// Where no place is free, the nodes that ended longest ago give up some.
    pub(super) fn free_places(&mut self, env: &mut Env<'_>) {
        self.is_crowded = false;
        if self.peers.len() < env.config.limits.max_nodes {
            return;
        }
        let least = env.config.max_interval() * DEPARTED_INTERVALS;
        let departed = self.peers.iter().filter(|(_, peer)| peer.announced && peer.liveness != Liveness::Live);
        let silences = departed.map(|(id, peer)| (peer.gone_for(env.now), id)).filter(|(silence, _)| *silence >= least);
        let mut silences: Vec<_> = silences.map(|(silence, id)| (silence, id.clone())).collect();
        silences.sort_unstable_by(|a, b| b.cmp(a));
        let wanted = env.config.limits.max_nodes.div_ceil(DEPARTED_PART);
        for (_, id) in silences.into_iter().take(wanted) {
            self.forget(env, &id);
        }
    }
}

/// How many nodes that were never live here may be known at once.
fn most_unproven(config: &Config) -> usize {
    let max = config.limits.max_nodes;
    (max / UNPROVEN_PART).max(FEWEST_UNPROVEN.min(max))
}
