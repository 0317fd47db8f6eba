//! The other nodes: live, dead, left, scheduled for deletion, and forgotten.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::{Address, NodeId};
use crate::basics::time::{Instant, Timers};
use crate::config::Config;
use crate::config::limits::Limits;
use crate::config::settings::ReportedSettings;
use crate::exchange::Source;
use crate::state::KeyValueUpdate;
use crate::state::NodeState;
use crate::state::{Applied, Claim, KeyChange, LEFT_KEY, RESERVED_PREFIX, ValueStatus};
use crate::status::event::{EventKind, EventQueue};
use crate::status::snapshot::Liveness;
use crate::status::stats::Stats;
use crate::suspicion::PhiDetector;

mod addresses;
mod bindings;
mod capacity;
mod claimant;
pub(crate) mod conflict;
mod contact;
mod ended;
mod fetched;
mod forget;
mod hear;
#[cfg(feature = "record")]
mod in_order;
mod leave_report;
mod listed;
mod names;
mod outage;
mod peer;
mod peers;
mod positions;
mod precedence;
mod proof;
mod pulse;
mod rank;
mod remembered;
mod report;
mod slots;
mod unproven;
mod upkeep;
mod verdict;

use addresses::Addresses;
use bindings::Bindings;
use capacity::Capacity;
pub use capacity::KeptOut;
pub(crate) use claimant::Claimant;
use ended::EndedRuns;
pub(crate) use ended::{EndedRun, RunId, UnlistedNode};
pub use forget::ForgetError;
use listed::Listed;
pub(crate) use names::VerifyReason;
use outage::Outages;
#[cfg(test)]
pub(crate) use peer::Holding;
pub(crate) use peer::Peer;
use peers::Peers;
use positions::Positions;
pub(crate) use precedence::Provenance;
pub(crate) use rank::Rank;
pub(crate) use remembered::Missing;
pub use remembered::RememberedMember;
pub(crate) use report::{NodeReport, ReportedVersions};
use unproven::Unproven;
pub(crate) use verdict::capped_incarnation;

/// The most members to examine among those that advertise one address. Any number of them may claim it.
const MAX_SCANNED_PER_ADDRESS: usize = 64;

/// The context of a change to the members: time, config, and where events and counters go. `active` is the time this
/// process has been running; see [`ActiveClock`](crate::suspicion::ActiveClock).
pub(crate) struct Env<'a> {
    pub(crate) now: Instant,
    pub(crate) active: Instant,
    pub(crate) detector: PhiDetector,
    /// Whether only nodes with the cluster's key can answer this node.
    pub(crate) has_key: bool,
    /// Whether this node must save processor time, and can afford few dials.
    pub(crate) saves_cpu: bool,
    /// The host and the node whose message causes the change. The defaults stand for this node's own findings.
    pub(crate) source: Source,
    pub(crate) speaker: Option<&'a NodeId>,
    pub(crate) config: &'a Config,
    pub(crate) events: &'a mut EventQueue,
    pub(crate) stats: &'a mut Stats,
}

impl Env<'_> {
    pub(crate) fn emit(&mut self, kind: EventKind) {
        self.events.push(kind, &self.config.limits, self.stats);
    }

    /// Emits `KeyChanged` for each change, except for the protocol's reserved keys.
    pub(crate) fn emit_changes(&mut self, node: &NodeId, changes: Vec<KeyChange>) {
        for KeyChange { key, old, new } in changes.into_iter().filter(|c| !c.key.starts_with(RESERVED_PREFIX)) {
            self.emit(EventKind::KeyChanged { node: node.clone(), key, old, new });
        }
    }
}

/// The other nodes, by id. Each name has one *current run*, which counts as the member, and at most one
/// *claimant*: another run that uses the name.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Members {
    peers: Peers,
    addresses: Addresses,
    ended: EndedRuns,
    bindings: Bindings,
    /// Another process that uses this node's own name.
    namesake: Option<Box<Claimant>>,
    /// The current runs of names that two processes use.
    conflicts: BTreeSet<NodeId>,
    /// Live peers that will time out before the next `refresh_all`, and when (in active time). A new heartbeat does not
    /// remove an entry; it stays until it is due.
    due: Timers<NodeId>,
    /// Bytes of all peers' keys and values.
    state_bytes: usize,
    capacity: Capacity,
    pub(crate) outages: Outages,
    #[cfg_attr(feature = "record", serde(default))]
    pub(crate) missing: Missing,
    /// When each peer's next key-value expires. Most peers have no entry.
    ending: Timers<NodeId>,
    /// The members that were never live here.
    unproven: Unproven,
    /// The live members. `peers::door` updates this set with every change of a member.
    live: Positions,
    /// Whether a newcomer was refused for lack of a slot since the last `free_slots`.
    is_crowded: bool,
    listed: Listed,
    /// The empty state, shared by all peers with no known key-values.
    no_state: Arc<NodeState>,
    /// The settings that a member reported last. Shared, because nearly all members have the same.
    usual_settings: Arc<ReportedSettings>,
}

impl Members {
    /// `hash_seed` keeps peers from choosing ids that collide.
    pub(crate) fn new(hash_seed: u64) -> Members {
        Members {
            peers: Peers::new(hash_seed),
            addresses: Addresses::new(hash_seed),
            ended: EndedRuns::default(),
            bindings: Bindings::default(),
            namesake: None,
            conflicts: BTreeSet::new(),
            due: Timers::default(),
            state_bytes: 0,
            capacity: Capacity::default(),
            outages: Outages::default(),
            missing: Missing::default(),
            ending: Timers::default(),
            unproven: Unproven::default(),
            live: Positions::default(),
            is_crowded: false,
            listed: Listed::default(),
            no_state: Arc::default(),
            usual_settings: Arc::default(),
        }
    }

    /// Returns whether `id` is the current run of its name or its claimant.
    pub(crate) fn has_heard_of(&self, id: &NodeId) -> bool {
        let current = self.current_run_of(id).and_then(|position| self.peers.at(position));
        current.is_some_and(|(current, peer)| current == id || peer.claimant().is_some_and(|of| of.id == *id))
    }

    pub(crate) fn get(&self, id: &NodeId) -> Option<&Peer> {
        self.peers.get(id)
    }

    /// Returns the peer and the stored copy of its id.
    pub(crate) fn get_full(&self, id: &NodeId) -> Option<(&NodeId, &Peer)> {
        self.peers.at(self.peers.position(id)?)
    }

    pub(crate) fn at_position(&self, position: usize) -> Option<(&NodeId, &Peer)> {
        self.peers.at(position)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.peers.iter()
    }

    /// All peers in order of id.
    pub(crate) fn iter_sorted(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.peers.iter_sorted()
    }

    /// Returns the peers at this address, up to `MAX_SCANNED_PER_ADDRESS`.
    pub(crate) fn at(&self, address: &Address) -> impl Iterator<Item = (&NodeId, &Peer)> {
        let found = self.addresses.at(address).filter_map(|position| self.peers.at(position));
        found.filter(move |(id, _)| id.gossip_advertise_addr() == address).take(MAX_SCANNED_PER_ADDRESS)
    }

    /// Returns the distinct addresses of the peers that match `is_wanted`.
    pub(crate) fn addresses_of(&self, is_wanted: impl Fn(&Peer) -> bool) -> Vec<&Address> {
        let is_wanted = |position: usize| self.peers.at(position).is_some_and(|(_, peer)| is_wanted(peer));
        let wanted = self.addresses.one_of_each(is_wanted).filter_map(|position| self.peers.at(position));
        wanted.map(|(id, _)| id.gossip_advertise_addr()).collect()
    }

    /// Returns the position and id of the peer with this encoded id.
    #[inline]
    pub(crate) fn by_encoded(&self, encoded: &[u8]) -> Option<(usize, &NodeId)> {
        let position = self.peers.position_of_encoded(encoded)?;
        self.peers.at(position).map(|(id, _)| (position, id))
    }

    pub(crate) fn len(&self) -> usize {
        self.peers.len()
    }

    /// Returns the number of live members.
    pub(crate) fn live_len(&self) -> usize {
        self.live.len()
    }

    /// Returns the live member at `index`, which counts up to `live_len` in no particular order.
    pub(crate) fn nth_live(&self, index: usize) -> Option<(&NodeId, &Peer)> {
        self.peers.at(self.live.get(index)?)
    }

    /// Returns how many once-live members have died since `then` and are not forgotten yet.
    pub(crate) fn lost_since(&self, then: Instant) -> usize {
        let is_lost = |peer: &Peer| peer.was_live() && peer.since() >= then;
        self.with_liveness(Liveness::Dead).filter(|(_, peer)| is_lost(peer)).count()
    }

    pub(crate) fn is_live_at(&self, position: usize) -> bool {
        self.peers.at(position).is_some_and(|(_, peer)| peer.liveness() == Liveness::Live)
    }

    /// Applies a delta to the state of the peer at `position`, within the per-peer and total limits. Returns `None` if
    /// there is no such peer. A farewell from the proved owner itself counts as confirmed.
    pub(crate) fn apply(
        &mut self,
        env: &mut Env<'_>,
        position: usize,
        claim: Claim,
        key_values: &[KeyValueUpdate],
        provenance: Provenance,
    ) -> Option<Applied> {
        let limits = &env.config.limits;
        let (_, owner) = self.peers.at(position)?;
        let taken = owner.state.bytes();
        let is_marked = owner.is_marked();
        let limits = Limits { max_state_bytes: taken.saturating_add(self.unused_bytes(limits)), ..limits.clone() };

        let now = env.now;
        let last = if provenance.is_proved() { key_values.last().map_or(0, |last| last.version) } else { 0 };
        let is_farewell = |update: &KeyValueUpdate| *update.key == *LEFT_KEY && update.status != ValueStatus::Deleted;
        self.change_keys_then(
            env,
            position,
            |state, changes| {
                let applied = state.apply(now, claim, key_values, &limits, changes);
                // An aiocluster node never shows that a copy has caught up.
                if !is_marked {
                    state.drop_superseded(now, u64::MAX, changes);
                }
                applied
            },
            |peer| {
                peer.heard_version = peer.heard_version.max(peer.complete_version).max(last);
                if provenance.is_proved() && key_values.iter().any(is_farewell) {
                    peer.confirm_farewell();
                }
            },
        )
    }

    /// Returns what is remembered of an ended run.
    pub(crate) fn ended_run(&self, run: &RunId) -> Option<&EndedRun> {
        self.ended.get(run)
    }

    /// Returns the run that the current run of `id`'s name has replaced, if that run had exactly this id.
    pub(crate) fn replaced_run(&self, id: &NodeId) -> Option<&RunId> {
        let (_, current) = self.peers.at(self.current_run_of(id)?)?;
        current.predecessor().filter(|predecessor| predecessor.id == *id)
    }

    pub(crate) fn forgotten_len(&self) -> usize {
        self.ended.forgotten_len()
    }

    pub(crate) fn with_liveness(&self, liveness: Liveness) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.peers.iter().filter(move |(_, peer)| peer.liveness() == liveness)
    }

    /// Checks internal consistency, for `invariants`.
    pub(crate) fn check(&self, own: &NodeId) -> Result<(), &'static str> {
        if self.peers.position(own).is_some() {
            return Err("this node is listed as its own peer");
        }
        if self.peers.ids().enumerate().any(|(position, id)| self.peers.position(id) != Some(position)) {
            return Err("a peer cannot be found by its id, or two peers share a name");
        }
        if self.peers.ids().any(|id| self.ended.is_forgotten(id)) {
            return Err("a node is both known and forgotten");
        }
        let is_found =
            |(position, id): (usize, &NodeId)| self.addresses.at(id.gossip_advertise_addr()).any(|at| at == position);
        if self.addresses.len() != self.peers.len() || !self.peers.ids().enumerate().all(is_found) {
            return Err("the address index does not match the peers");
        }

        for (id, peer) in self.peers.iter() {
            let kept = (peer.complete_version, peer.last_gc_version, peer.is_leaving());
            if kept != (peer.state.max_version(), peer.state.last_gc_version(), peer.state.get(LEFT_KEY).is_some()) {
                return Err("a peer's cached versions or farewell do not match its key-values");
            }
            if self.ending.get(id).is_some() != peer.state.next_end(Duration::ZERO).is_some() {
                return Err("a peer's key-values and their timer disagree on whether one will expire");
            }
            if peer.claimant().is_some_and(|claimant| claimant.id.name() != id.name()) {
                return Err("a claimant's name differs from that of the member whose name it claims");
            }
            peer.state.check()?;
        }

        let is_placed = |(position, peer): (usize, &Peer)| self.unproven.contains(position) != peer.was_live();
        if !self.unproven.is_consistent() || !self.peers.peers().enumerate().all(is_placed) {
            return Err("the set of unproven nodes does not match the nodes that were never live");
        }
        let are_live = self.live.is_consistent() && self.live.iter().all(|position| self.is_live_at(position));
        if !are_live || self.live.len() != self.with_liveness(Liveness::Live).count() {
            return Err("the set of live members is wrong");
        }

        if self.state_bytes != self.peers.peers().map(|peer| peer.state.bytes()).sum::<usize>() {
            return Err("the byte count of the key-values is wrong");
        }
        if *self.no_state != NodeState::default() {
            return Err("the shared empty state is not empty");
        }
        self.check_listed()?;
        self.ended.check(self.peers.peers().filter_map(Peer::predecessor))
    }

    /// Returns the highest counter value, so that a restore can reject one that might overflow.
    #[cfg(feature = "record")]
    pub(crate) fn highest_number(&self) -> u64 {
        let mut highest = self.ended.highest_number().max(self.unproven.highest_number()).max(self.state_bytes as u64);
        for peer in self.peers.peers() {
            highest = highest.max(peer.pulse.heartbeat()).max(peer.heard_version).max(peer.state.highest_number());
            if let Some(claimant) = peer.claimant() {
                highest = highest.max(claimant.pulse().heartbeat()).max(claimant.heard_version());
            }
        }
        highest
    }

    pub(crate) fn bindings_len(&self) -> usize {
        self.bindings.len()
    }
}

#[cfg(test)]
mod tests;
