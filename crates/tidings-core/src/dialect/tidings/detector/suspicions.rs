//! The state machine of each member that this node does not trust.
//!
//! It takes what probes and peers have shown, and the [`Policy`] of local health. It gives each member's state, and the
//! times at which something is due. It sends nothing, and changes no member: the [prober](super::prober) does that.
//!
//! | question | module |
//! |---|---|
//! | Which states are there, and what changes them? | [`state`], for all members in [`table`] |
//! | When have enough probes failed? | [`series`] adds up the evidence, and [`probing`] schedules the probes |
//! | What do accusations and refutations change? | [`accusations`] |
//! | When does this node check an accusation itself? | [`verification`] |
//! | When is a suspect dead? | [`verdict`]; [`damping`] gives more time after a false one |
//! | When is a killed process dead? | [`early_verdict`] |
//! | What becomes of the verdicts from a partition? | [`recovery`] |
//!
//! All thresholds are in [`constants`].

mod accusations;
mod constants;
mod damping;
mod early_verdict;
mod probing;
mod recovery;
mod series;
mod state;
mod table;
mod verdict;
mod verification;

use crate::basics::id::NodeId;
use crate::basics::time::Instant;
use crate::config::Config;
use crate::health::AfterPause;
#[cfg(doc)]
use crate::health::Policy;
use crate::members::Peer;
use crate::wire::tidings::NodeHash;

pub(super) use accusations::Surroundings;
pub(super) use early_verdict::{AfterRefusal, EarlyStep, Hangup};
pub(super) use probing::DueProbe;
pub(super) use series::ProbeSeries;
use state::{Input, State};
use table::{Table, Timer};
pub(super) use verification::Verification;

/// All that this node holds against members.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Suspicions {
    table: Table,
    damping: damping::Damping,
    hangup: Option<Hangup>,
    recovery: Option<recovery::Recovery>,
    /// When a refutation last showed that this node had been cut off. Its earlier verdicts say nothing about members.
    was_cut_off_at: Instant,
    /// Until this time, new accusations are withheld, because others have proved false.
    withholds_until: Instant,
    /// Until this time, a peer's report of a refusing port may replace this node's own probe, because some port has
    /// recently refused this node too.
    believes_refusals_until: Instant,
}

/// A member, with its record in the member table.
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub(super) hash: NodeHash,
    pub(super) id: &'a NodeId,
    pub(super) peer: &'a Peer,
}

impl Member<'_> {
    /// Returns whether the member refused this node's last dial, and refusals count as evidence.
    pub(super) fn has_refused(self, config: &Config) -> bool {
        config.detect_refusals && self.peer.refused_at().is_some()
    }

    /// Returns whether the accusation of the member says that its port refuses connections.
    pub(super) fn is_said_to_refuse(self) -> bool {
        self.peer.evidence().is_some_and(|evidence| evidence.port_refuses)
    }
}

impl Suspicions {
    /// Drops all that is known of a run that has ended.
    pub(super) fn dismiss(&mut self, member: NodeHash) {
        self.trust(member);
        self.damping.forget(member);
    }

    /// Returns a member to the trusted ones. If this node accused the member as its watcher, also forgets the hangup,
    /// so that one closed connection cannot cause a second early verdict.
    fn trust(&mut self, member: NodeHash) {
        if let Some(state::Role::Watcher { .. }) = self.table.role(member) {
            self.hangup.take_if(|hangup| hangup.member() == member);
        }
        self.table.apply(member, Input::Cleared);
    }

    /// Handles the end of a pause of this process.
    pub(super) fn woke(&mut self, after: AfterPause) {
        self.table.apply_to_all(|| Input::Paused(after));
        self.hangup = None;
    }

    /// Lets old state expire. Called once per round.
    pub(super) fn begin_round(&mut self, now: Instant, config: &Config) {
        // The recovery from a partition lasts while accusations keep proving false.
        self.recovery.take_if(|_| self.withholds_until <= now);
        self.expire_roles(now, config);
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.table.next_due()
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        self.table.check()
    }

    // ---- one member ----

    /// Returns whether a member is neither being probed, nor accused, nor dead.
    pub(super) fn is_trusted(&self, member: NodeHash) -> bool {
        self.table.get(member).is_none()
    }

    /// Returns a member's probes so far, if it is being probed.
    pub(super) fn series(&self, member: NodeHash) -> Option<&ProbeSeries> {
        self.table.series(member)
    }

    /// Returns whether an accusation stands against a member, with or without a verdict.
    pub(super) fn is_accused(&self, member: NodeHash) -> bool {
        self.table.suspicion(member).is_some()
    }

    pub(super) fn has_verdict(&self, member: NodeHash) -> bool {
        self.table.verdict_at(member).is_some()
    }

    /// Returns whether a member is being probed or is accused, and has no verdict yet.
    pub(super) fn is_undecided(&self, member: NodeHash) -> bool {
        matches!(self.table.get(member), Some(State::Probing(_) | State::Suspect(_)))
    }

    /// Returns whether a member is accused, or soon will be.
    pub(super) fn is_near_verdict(&self, member: NodeHash) -> bool {
        self.series(member).map_or(self.is_accused(member), ProbeSeries::keeps_failing)
    }

    /// Returns whether only this node accuses a member, while no peer answers this node.
    pub(super) fn is_lone(&self, member: NodeHash) -> bool {
        self.table.suspicion(member).is_some_and(|suspicion| suspicion.is_lone)
    }

    /// Returns whether this node may tell its peers of an accusation against a member.
    pub(super) fn may_spread(&self, member: NodeHash) -> bool {
        self.table.suspicion(member).is_none_or(|suspicion| !suspicion.is_lone && !suspicion.is_withheld())
    }

    // ---- all members ----

    /// Returns the accused members, with or without a verdict.
    pub(super) fn accused(&self) -> impl Iterator<Item = NodeHash> {
        self.table.suspicions().map(|(member, _)| member)
    }

    /// Returns the accused members that await a verdict, the most urgent first.
    pub(super) fn suspects(&self) -> impl Iterator<Item = NodeHash> {
        self.table.waiting_for(Timer::Verdict)
    }

    pub(super) fn suspects_len(&self) -> usize {
        self.table.count(Timer::Verdict)
    }

    /// Returns how many members are being probed.
    pub(super) fn probing_len(&self) -> usize {
        self.table.count(Timer::Probe)
    }

    pub(super) fn undecided_len(&self) -> usize {
        self.probing_len() + self.suspects_len()
    }

    /// Returns whether this node takes part in an early verdict, which has to reach all members at once.
    pub(super) fn has_early_verdict(&self) -> bool {
        self.table.count(Timer::EarlyVerdict) > 0
    }
}

#[cfg(test)]
mod tests;
