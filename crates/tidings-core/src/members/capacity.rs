//! Key-values that exceed this node's limits: whose they are, when to ask for them again, and how to free capacity.
//!
//! Capacity is freed by forgetting whole members. A single entry that was dropped would never be sent again, and a member
//! that seems dead may only be cut off.

use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::compact;
use crate::basics::id::NodeId;
use crate::basics::time::Instant;
use crate::config::Config;
use crate::config::limits::Limits;
use crate::members::{Env, Members, Peer};
use crate::state::{Excess, Limit};
use crate::status::snapshot::Liveness;

/// The rounds after which declined key-values are requested again although nothing has changed.
const DECLINED_ROUNDS: u32 = 60;

/// Members are forgotten until one part in this many of `max_state_bytes` is free. Otherwise each piece of a transfer
/// would have to wait for capacity.
const FREED_SHARE_DIVISOR: usize = 16;

/// A live member whose key-values are incomplete on this node, because they exceed one of this node's limits.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeptOut {
    /// The member.
    pub owner: NodeId,
    /// The limit.
    pub limit: Limit,
    /// How long this has lasted.
    pub kept_out_for: Duration,
}

impl fmt::Display for KeptOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key-values of {} exceed this node's {}", self.owner.name(), self.limit)
    }
}

/// The members that wait for capacity.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Capacity {
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    shortages: LiteMap<NodeId, Shortage>,
    /// Whether this round has found too little to free. A search visits every member, so packets must not repeat it.
    is_exhausted: bool,
}

/// Why the copy of one member is incomplete.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Shortage {
    excess: Excess,
    since: Instant,
    /// When the last delta exceeded the limit.
    tried_at: Instant,
    /// The version of that delta's sender, if the delta did not advance the copy. Asking for it again would not help.
    declined: Option<u64>,
}

impl Capacity {
    pub(super) fn forget(&mut self, owner: &NodeId) {
        self.shortages.remove(owner);
    }
}

impl Members {
    /// Updates the shortage of the member `owner` after a delta, and frees capacity if that helps. `excess` is the first
    /// key-value that was left out. See [`Shortage::declined`] for `declined`.
    pub(crate) fn note_excess(
        &mut self,
        env: &mut Env<'_>,
        owner: &NodeId,
        excess: Option<Excess>,
        declined: Option<u64>,
    ) {
        let before = self.capacity.shortages.get(owner).copied();
        let Some(excess) = excess else {
            if let Some(shortage) = before
                && self.get(owner).is_some_and(|peer| peer.complete_version >= shortage.excess.version)
            {
                self.capacity.forget(owner);
            }
            return;
        };

        // A farewell in the delta may have passed the name to another run.
        if self.get(owner).is_none() {
            return;
        }

        let since = before.map_or(env.now, |shortage| shortage.since);
        self.capacity.shortages.insert(owner.clone(), Shortage { excess, since, tried_at: env.now, declined });
        if excess.limit == Limit::StateBytes && self.is_live(owner) && !self.capacity.is_exhausted {
            self.free_capacity(env, excess.growth);
        }
    }

    /// Returns the version up to which this node declines a member's key-values. Returns `None` if there is capacity again,
    /// or if later versions exist, which may be small or be the member's farewell.
    ///
    /// Protocol: `kept-out`.
    pub(crate) fn declined_version(&self, now: Instant, config: &Config, owner: &NodeId) -> Option<u64> {
        let shortage = self.capacity.shortages.get(owner)?;
        let declined = shortage.declined?;
        let peer = self.get(owner)?;
        let is_worth_asking = peer.heard_version.max(peer.complete_version) > declined
            || self.has_capacity_for(peer, shortage.excess, &config.limits)
            || now >= shortage.tried_at + config.gossip_interval * DECLINED_ROUNDS;
        if is_worth_asking { None } else { Some(declined) }
    }

    /// Returns whether a key-value of `owner` was left out, and has not arrived since.
    pub(crate) fn waits_for_capacity(&self, owner: &NodeId) -> bool {
        self.capacity.shortages.contains_key(owner)
    }

    /// See [`Node::kept_out`](crate::Node::kept_out).
    pub(crate) fn kept_out(&self, now: Instant) -> impl Iterator<Item = KeptOut> {
        self.live_shortages().map(move |(owner, shortage)| KeptOut {
            owner: owner.clone(),
            limit: shortage.excess.limit,
            kept_out_for: now.saturating_duration_since(shortage.since),
        })
    }

    /// Frees capacity for the live members that still wait for it. Called once per round.
    pub(super) fn free_bytes(&mut self, env: &mut Env<'_>) {
        self.capacity.is_exhausted = false;
        let free = self.unused_bytes(&env.config.limits);
        let excesses = self.live_shortages().map(|(_, shortage)| shortage.excess);
        let waiting = excesses.filter(|excess| excess.limit == Limit::StateBytes && excess.growth > free);
        if let Some(needed) = waiting.map(|excess| excess.growth).min() {
            self.free_capacity(env, needed);
        }
    }

    /// Returns the shortages of live members, without those at versions that the owner says it has not written.
    fn live_shortages(&self) -> impl Iterator<Item = (&NodeId, &Shortage)> {
        let is_behind = |peer: &Peer| peer.liveness() == Liveness::Live && peer.heard_version > peer.complete_version;
        self.capacity.shortages.iter().filter(move |(owner, _)| self.get(owner).is_some_and(is_behind))
    }

    /// Returns what all members together leave of `max_state_bytes`.
    pub(super) fn unused_bytes(&self, limits: &Limits) -> usize {
        limits.max_state_bytes.saturating_sub(self.state_bytes)
    }

    /// Returns whether the limit that kept `excess` out would admit it now.
    fn has_capacity_for(&self, peer: &Peer, excess: Excess, limits: &Limits) -> bool {
        match excess.limit {
            Limit::StateBytes => excess.growth <= self.unused_bytes(limits),
            Limit::StateBytesPerNode => {
                excess.growth <= limits.max_state_bytes_per_node.saturating_sub(peer.state.bytes())
            }
            Limit::KeysPerNode => peer.state.entries() < limits.max_keys_per_node,
            Limit::KeyBytes | Limit::ValueBytes => false,
        }
    }

    /// If fewer than `needed` bytes are free, forgets ended members to free that many, or a sixteenth of the limit if
    /// that is more. Forgets none if all together hold too few, and spares those that have only just ended.
    ///
    /// Protocol: `make-room`, `forget-whole`.
    fn free_capacity(&mut self, env: &mut Env<'_>, needed: usize) {
        let config = env.config;
        if needed <= self.unused_bytes(&config.limits) {
            return;
        }
        env.stats.work.visit(self.len());
        let wanted = needed.max(config.limits.max_state_bytes / FREED_SHARE_DIVISOR);
        for id in self.choose_ended(env, needed, wanted) {
            self.forget(env, &id);
            // Peers may know later signs of life than this node does. Only one from now on shows that the member is back.
            self.ended.note_end(&id, env.now);
        }
        self.capacity.is_exhausted = self.unused_bytes(&config.limits) < wanted;
    }

    /// Returns the members to forget now, so that `wanted` bytes become free: those that have left before the dead, and
    /// the longest gone first. Returns none if not even `needed` bytes would become free.
    ///
    /// Protocol: `forget-delay`, `forget-if-enough`.
    fn choose_ended(&self, env: &Env<'_>, needed: usize, wanted: usize) -> Vec<NodeId> {
        // In aiocluster's dialect, a member that is not live yet may be a newcomer.
        let has_ended = |peer: &Peer| peer.liveness() != Liveness::Live && !peer.was_never_live();
        let mut ended: Vec<_> = self.iter().filter(|(_, peer)| has_ended(peer) && peer.state.bytes() > 0).collect();
        compact::sort_by_key(&mut ended, |(_, peer)| (peer.liveness() != Liveness::Left, peer.since()));

        let mut free = self.unused_bytes(&env.config.limits);
        let mut chosen = Vec::new();
        for (id, peer) in ended {
            if free >= wanted {
                break;
            }
            free += peer.state.bytes();
            // A member that has only just ended stays until this node has passed on its farewell or verdict. Its bytes
            // already count as free, so that no other member is forgotten instead.
            if env.now >= peer.since() + env.config.longest_farewell() {
                chosen.push(id.clone());
            }
        }
        if free < needed { Vec::new() } else { chosen }
    }
}
