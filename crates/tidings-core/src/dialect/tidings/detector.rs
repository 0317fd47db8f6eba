//! The failure detector of this dialect. It decides when a member is suspected, and when it is dead.
//!
//! In each round, a node calls its successor in hash order, so every member is called. With the defaults, a vanished
//! host misses a call within 1 s. That call fails after 0.5 s, and probes take another 1.5 s. The accusation then
//! reaches all nodes as news, and each makes its own verdict after 4 s of silence.
//!
//! The detector has three parts, and each calls only those below it:
//!
//! | part | takes | gives |
//! |---|---|---|
//! | [`prober`] | the outcomes of exchanges, and what peers report | dials, news, and changes of the member table |
//! | [`suspicions`] | failed probes, accusations and signs of life | each member's state, and when something is due |
//! | [`health`](crate::health), which the whole node shares | late timers, round trips, losses and refutations | what this node may do, and how long it must wait |
//!
//! The rest of the node acts on the detector through [`Prober`], and reads it through the methods of [`Detector`].
//!
//! | here | in SWIM and Lifeguard |
//! |---|---|
//! | a round's call | the periodic ping, but to a fixed member |
//! | direct and indirect probes | pings and ping-reqs, but repeated until the evidence suffices |
//! | a report of a failed probe | Lifeguard's nack |
//! | accusation, refutation, incarnation | suspect message, alive message, incarnation |
//! | verdict | the end of the suspicion timeout. No confirm message binds other nodes |
//! | local health | Lifeguard's local health multiplier |

mod prober;
mod suspicions;

use core::time::Duration;

use crate::basics::time::{Instant, LastSeen};
use crate::config::Config;
use crate::health::{AfterPause, LocalHealth, Policy};
use crate::members::Peer;
use crate::status::snapshot::Liveness;
use crate::suspicion::Accuser;
use crate::wire::tidings::NodeHash;

pub(crate) use prober::Prober;
use prober::records::Records;
use suspicions::{Surroundings, Suspicions};

/// The state of the failure detector.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Detector {
    suspicions: Suspicions,
    records: Records,
}

/// The parts of a node that [`Detector::follow`] needs beside the member's record.
pub(super) struct Context<'a> {
    pub(super) now: Instant,
    pub(super) config: &'a Config,
    pub(super) health: &'a mut LocalHealth,
    /// The number of other members that are listed as live.
    pub(super) live: usize,
}

impl Detector {
    // ---- inputs that cause no dials ----

    /// Updates a member's state from its record, and returns whether the change is news. `by` is the accuser, if a new
    /// accusation has just arrived.
    #[must_use]
    pub(super) fn follow(&mut self, node: Context<'_>, member: NodeHash, peer: &Peer, by: Option<Accuser<'_>>) -> bool {
        if peer.liveness() == Liveness::Left || peer.is_fetched() {
            self.dismiss(member);
            return false;
        }
        let Context { now, config, health, live } = node;
        let is_called = self.records.one_way().is_called(now, config.gossip_interval);
        let reaches_few = self.records.reach().is_failing();
        self.suspicions.follow(Surroundings { now, config, health, live, is_called, reaches_few }, member, peer, by)
    }

    /// Drops all evidence against a run that has ended.
    pub(super) fn dismiss(&mut self, member: NodeHash) {
        self.suspicions.dismiss(member);
        self.records.dismiss(member);
    }

    /// Drops all that is known of a run that is no member any more.
    pub(super) fn forget(&mut self, member: NodeHash) {
        self.dismiss(member);
        self.records.forget(member);
    }

    /// Handles the end of a pause of this process.
    pub(super) fn woke(&mut self, after: AfterPause) {
        self.suspicions.woke(after);
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        [self.suspicions.next_due(), self.records.next_due()].into_iter().flatten().min()
    }

    /// Checks the cached numbers and the timers, for `invariants`.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        self.suspicions.check()
    }

    // ---- the state of one member ----

    /// Returns whether a member is neither being probed, nor accused, nor dead.
    pub(crate) fn trusts(&self, member: NodeHash) -> bool {
        self.suspicions.is_trusted(member)
    }

    /// Returns whether a member is trusted, and this node can dial it.
    pub(super) fn answers(&self, member: NodeHash) -> bool {
        self.trusts(member) && !self.is_unreachable(member)
    }

    /// Returns whether a member is being probed or is accused, and has no verdict yet.
    pub(crate) fn is_undecided(&self, member: NodeHash) -> bool {
        self.suspicions.is_undecided(member)
    }

    /// Returns whether a member is accused, or soon will be.
    pub(crate) fn is_near_verdict(&self, member: NodeHash) -> bool {
        self.suspicions.is_near_verdict(member)
    }

    /// Returns whether an accusation stands against a member, with or without a verdict.
    pub(super) fn is_accused(&self, member: NodeHash) -> bool {
        self.suspicions.is_accused(member)
    }

    /// Returns whether only this node accuses a member, while no peer answers this node.
    pub(super) fn is_lone_accuser_of(&self, member: NodeHash) -> bool {
        self.suspicions.is_lone(member)
    }

    /// Returns whether this node may tell its peers of an accusation against a member.
    pub(super) fn may_spread(&self, member: NodeHash) -> bool {
        self.suspicions.may_spread(member)
    }

    pub(super) fn has_verdict(&self, member: NodeHash) -> bool {
        self.suspicions.has_verdict(member)
    }

    /// Returns whether a relayed sign of life is too old to overturn a verdict on `member`. `round` is the gossip
    /// interval.
    pub(super) fn predates_verdict(&self, member: NodeHash, seen: LastSeen, round: Duration) -> bool {
        self.suspicions.predates_verdict(member, seen, round)
    }

    /// Returns whether a member's datagrams count as signs of life only with a fresh token.
    pub(crate) fn demands_token(&self, policy: Policy<'_>, member: NodeHash) -> bool {
        self.suspicions.demands_token(policy, member)
    }

    // ---- the states of all members ----

    /// Returns the accused members, with or without a verdict.
    pub(super) fn accused(&self) -> impl Iterator<Item = NodeHash> {
        self.suspicions.accused()
    }

    /// Returns the accused members that await a verdict, the most urgent first.
    pub(super) fn suspects(&self) -> impl Iterator<Item = NodeHash> {
        self.suspicions.suspects()
    }

    pub(super) fn suspects_len(&self) -> usize {
        self.suspicions.suspects_len()
    }

    /// Returns whether no member is being probed, and none awaits a verdict.
    pub(super) fn is_idle(&self) -> bool {
        self.suspicions.undecided_len() == 0
    }

    /// Returns whether this node takes part in an early verdict, which has to reach all members at once.
    pub(super) fn has_early_verdict(&self) -> bool {
        self.suspicions.has_early_verdict()
    }

    // ---- whom this node reaches ----

    /// Returns the members that have answered lately.
    pub(super) fn answerers(&self, now: Instant) -> impl Iterator<Item = NodeHash> {
        self.records.answerers().recent(now)
    }

    /// Returns whether a member is alive, but this node cannot dial it.
    pub(super) fn is_unreachable(&self, member: NodeHash) -> bool {
        self.records.one_way().is_unreachable(member)
    }

    pub(super) fn unreachable(&self) -> impl Iterator<Item = NodeHash> {
        self.records.one_way().unreachable()
    }

    pub(super) fn has_unreachable(&self) -> bool {
        self.records.one_way().has_unreachable()
    }

    /// Returns whether any member has lately missed a dial, or is watched through its calls. If not, none is
    /// unreachable.
    pub(super) fn tracks_one_way_links(&self) -> bool {
        !self.records.one_way().is_empty()
    }

    /// Returns whether a member is unreachable, and this node would miss its calls.
    pub(super) fn is_expected_caller(&self, member: NodeHash) -> bool {
        self.records.one_way().is_expected_caller(member)
    }

    /// Returns whether peers can dial this node although it can dial none of them.
    pub(super) fn cannot_dial_out(&self, now: Instant, config: &Config) -> bool {
        self.records.one_way().cannot_dial_out(now, config.gossip_interval)
    }

    /// Returns whether no peer at all answers or calls.
    pub(crate) fn is_alone(&self) -> bool {
        self.records.reach().is_alone()
    }

    /// Returns how many of `live` members this node reaches: all, unless it is alone or in a minority.
    pub(super) fn reached(&self, live: usize) -> usize {
        self.records.reach().reached(live)
    }
}
