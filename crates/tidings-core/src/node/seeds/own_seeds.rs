//! Finds out whether a seed leads only to this node.
//!
//! One dial that returns does not show that, because the seed may be a load balancer in front of several nodes. So the
//! node dials again, each time over a new connection.
//!
//! Protocol: `own-seed`.

use alloc::vec::Vec;
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::id::Address;
use crate::basics::time::{Instant, Moment};
use crate::exchange::{ExchangeId, Outcome, Priority, Purpose};
use crate::node::Node;
use crate::pacer::Dial;

/// A balancer that picks one of two nodes at random returns this many dials in a row less than once in a million times.
const CONCLUSIVE_RETURNS: u32 = 20;

/// The pause before the next dial. Without jitter, nodes behind a round-robin balancer could each get their own turn.
const MIN_REDIAL_DELAY: Duration = Duration::from_millis(20);
const REDIAL_JITTER: Duration = Duration::from_millis(200);

/// How long returns prove nothing after another node was found. Otherwise, a node that is refused would try until it is lucky.
const SHARED_FOR: Duration = Duration::from_secs(60);

/// Where the dials of each seed have led.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in crate::node) struct OwnSeeds {
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    seeds: LiteMap<Address, Seed>,
    /// When to dial a seed again, at most once for each.
    redials: Vec<(Instant, Address)>,
}

#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Seed {
    /// The number of dials in a row that have led back to this node.
    returns: u32,
    /// Until when the seed is taken to lead to another node too.
    shared_until: Instant,
}

impl OwnSeeds {
    /// Tracks exactly these seeds from now on.
    pub(in crate::node) fn keep(&mut self, seeds: &[Address]) {
        let former = core::mem::take(&mut self.seeds);
        for seed in seeds {
            self.seeds.insert(seed.clone(), former.get(seed).copied().unwrap_or_default());
        }
        self.redials.retain(|(_, seed)| seeds.contains(seed));
    }

    /// Records that another node has answered at `address`.
    pub(in crate::node) fn reached_another(&mut self, now: Instant, address: &Address) {
        if let Some(seed) = self.seeds.get_mut(address) {
            *seed = Seed { returns: 0, shared_until: now + SHARED_FOR };
        }
    }

    /// Records that a dial has ended without an accepted answer, and has not led to this node.
    pub(in crate::node) fn failed(&mut self, now: Instant, address: &Address, outcome: Outcome) {
        let Some(seed) = self.seeds.get_mut(address) else { return };
        match outcome {
            Outcome::Skipped | Outcome::NotOpened => {}
            Outcome::KeyRefused | Outcome::TlsRefused | Outcome::Rejected | Outcome::Done => {
                self.reached_another(now, address);
            }
            // A peer just hangs up if only one side has a key. So does a proxy, but only until it has found this node.
            Outcome::Failed if seed.returns > 0 || now < seed.shared_until => self.reached_another(now, address),
            _ => seed.returns = 0,
        }
    }

    /// Returns when to dial the next seed again.
    pub(in crate::node) fn due(&self) -> Option<Instant> {
        self.redials.iter().map(|(at, _)| *at).min()
    }
}

impl Node {
    /// Returns how many dials of `seed` in a row have led back to this node.
    pub(crate) fn returns_from(&self, seed: &Address) -> u32 {
        self.own_seeds.seeds.get(seed).map_or(0, |seed| seed.returns)
    }

    /// Handles a dial that has led back to this node. Plans another while that may show more, and otherwise backs off.
    pub(in crate::node) fn reached_itself(&mut self, at: Moment, exchange: ExchangeId, address: &Address) {
        self.exchanges.returned(exchange);

        let mut is_undecided = false;
        if let Some(seed) = self.own_seeds.seeds.get_mut(address) {
            let is_shared = at.now < seed.shared_until;
            // This node answers sooner than a slow one, which an earlier dial may have reached.
            let has_overtaken = self.exchanges.silent().any(|(other, to, _)| other < exchange && to == address);
            seed.returns = seed.returns.saturating_add(u32::from(!is_shared && !has_overtaken));
            is_undecided = if is_shared { !self.is_synced() } else { !is_alone_at(self, address) };
        }

        self.own_seeds.redials.retain(|(_, seed)| seed != address);
        if is_undecided && !self.knowledge.catch_up.is_first() {
            let delay = MIN_REDIAL_DELAY + self.knowledge.random.within(REDIAL_JITTER);
            self.own_seeds.redials.push((at.now + delay, address.clone()));
        } else {
            self.own_addresses.reached_itself(at.now, address, self.knowledge.config.gossip_interval);
        }
    }

    /// Dials the seeds whose pause is over.
    pub(in crate::node) fn redial_seeds(&mut self, at: Moment) {
        for (_, seed) in self.own_seeds.redials.extract_if(.., |(due, _)| *due <= at.now) {
            self.knowledge.pacer.want(at.now, Dial::new(seed, Purpose::Try).with(Priority::Members));
        }
    }
}

/// Whether so many dials of `seed` have led back to `node` that no other is behind it.
#[must_use]
pub fn is_alone_at(node: &Node, seed: &Address) -> bool {
    node.returns_from(seed) >= CONCLUSIVE_RETURNS
}
