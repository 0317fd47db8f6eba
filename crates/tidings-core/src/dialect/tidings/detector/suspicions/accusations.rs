//! Moves a member into and out of the state `Suspect`.
//!
//! Nodes gossip when each member was last seen alive, and when it last failed to answer. If the failure is the later of
//! the two, an accusation stands, and the member is a suspect. A later sign of life refutes the accusation, and shows
//! that this node has misjudged something.

use core::time::Duration;

use crate::basics::time::{Instant, LastSeen};
use crate::config::Config;
use crate::health::{LocalHealth, Policy, TokenDemand};
use crate::members::Peer;
use crate::status::snapshot::Liveness;
use crate::suspicion::{Accusation, Accuser};
use crate::wire::tidings::NodeHash;

use super::Suspicions;
use super::constants::{FEW_ACCUSATIONS, MAX_ACCUSATION_AGE, MAX_ACCUSATION_AGE_AFTER_STALL};
use super::series::ProbeSeries;
use super::state::{Basis, Input, OwnProbe, Suspicion};
use super::table::Timer;
use super::verification::Refutation;

/// This node's situation, as far as an accusation or a refutation depends on it.
pub(crate) struct Surroundings<'a> {
    pub(crate) now: Instant,
    pub(crate) config: &'a Config,
    pub(crate) health: &'a mut LocalHealth,
    /// The number of other members that are listed as live.
    pub(crate) live: usize,
    /// Whether any member has opened an exchange with this node lately.
    pub(crate) is_called: bool,
    /// Whether most probes of random members fail.
    pub(crate) reaches_few: bool,
}

impl Surroundings<'_> {
    pub(super) fn policy(&self) -> Policy<'_> {
        self.health.policy(self.now, self.config)
    }

    /// Records that a live member has left an exchange unanswered. One that has never answered may be behind a
    /// firewall.
    fn note_lost_exchange(&mut self, peer: &Peer) {
        if peer.round_trip().is_some() {
            self.health.note_lost_exchange(self.now);
        }
    }
}

impl Suspicions {
    /// Updates a member's state from what is gossiped about it, and returns whether the change is news. `by` is the
    /// accuser, if a new accusation has just arrived.
    #[must_use]
    pub(crate) fn follow(
        &mut self,
        mut here: Surroundings<'_>,
        member: NodeHash,
        peer: &Peer,
        by: Option<Accuser<'_>>,
    ) -> bool {
        let reported = peer.liveness_report();
        let series = self.series(member);
        let has_failed =
            by.is_some_and(|by| *by.id == here.config.node_id || series.map_or(0, ProbeSeries::unanswered) > 1);
        if series.is_some_and(|series| reported.seen > LastSeen::at(series.start())) {
            here.note_lost_exchange(peer);
            self.stop_probing(member);
        }

        match (self.table.suspicion(member), reported.standing()) {
            (None, None) => false,
            (None, Some(accusation)) => {
                self.suspect(&mut here, member, accusation, by, has_failed);
                if peer.liveness() == Liveness::Dead {
                    self.table.apply(member, Input::OwnProbe(OwnProbe::Skipped));
                    self.table.apply(member, Input::Verdict { at: here.now, basis: Some(Basis::AlreadyDead) });
                }
                self.may_spread(member)
            }
            (Some(known), Some(accusation)) => {
                let is_news = accusation.failed_at.is_later_than(known.failed_at);
                let failed_at = if is_news { accusation.failed_at } else { known.failed_at };
                let mut again = Suspicion { failed_at, ..known };
                // A lone accusation was not spread, so the time to refute begins only with another node's.
                if known.is_lone && by.is_some_and(|by| !by.is_lone) {
                    let silent_since = accusation.silent_since;
                    again = Suspicion { is_lone: false, heard_at: here.now, silent_since, ..again };
                    self.table.set(Timer::Verdict, member, here.now + here.policy().time_to_refute());
                }
                self.table.apply(member, Input::Accused(again));
                is_news && !known.is_withheld()
            }
            (Some(refuted), None) => {
                self.refute(&mut here, member, peer, refuted);
                true
            }
        }
    }

    /// Begins a suspicion. `has_failed` says whether the member has left this node's own probes unanswered.
    ///
    /// Protocol: `withhold-old`, `death-is-no-loss`.
    fn suspect(
        &mut self,
        here: &mut Surroundings<'_>,
        member: NodeHash,
        accusation: Accusation,
        by: Option<Accuser<'_>>,
        has_failed: bool,
    ) {
        // A dead member's silence says nothing about the network. If it counted, a node that sees many members vanish
        // at once would take all links for bad, and need many times the evidence.
        let has_taken_back_loss = self.series(member).is_some_and(ProbeSeries::began_with_loss);
        here.health.take_back_losses(u8::from(has_taken_back_loss));

        let (policy, now) = (here.policy(), here.now);
        let is_lone = by.is_some_and(|by| by.is_lone);
        let own_probe = if has_failed {
            OwnProbe::Failed { at: now, was_withheld: false }
        } else {
            OwnProbe::pending(now, None, here.config)
        };
        let Accusation { silent_since, failed_at, .. } = accusation;
        let suspicion =
            Suspicion { heard_at: now, silent_since, failed_at, is_lone, has_taken_back_loss, own_probe, role: None };
        self.table.apply(member, Input::Accused(suspicion));
        let due = self.plan_verdict(policy, member, suspicion, here.is_called);

        // An old accusation may stem from a partition that has healed, so even a busy node must verify it. The longer
        // suspicion is no safeguard here: it counts from the start of the silence, and may be over already.
        let is_old = failed_at.silence(now) > self.max_accusation_age(policy, failed_at);
        let may_stem_from_partition = !has_failed && is_old && by.is_some_and(|by| !by.port_refuses && !by.is_lone);
        self.plan_verification(policy, member, due, may_stem_from_partition);
    }

    /// Returns the age above which a new accusation is old. This node's own stall explains why a few arrive late. Many
    /// suggest a partition nevertheless.
    fn max_accusation_age(&self, policy: Policy<'_>, failed_at: LastSeen) -> Duration {
        let is_explained = self.suspects_len() <= FEW_ACCUSATIONS && policy.tolerates_late_news_of(failed_at.instant());
        if is_explained { MAX_ACCUSATION_AGE_AFTER_STALL } else { MAX_ACCUSATION_AGE }
    }

    /// Ends the suspicion of a member that is alive, and learns from the mistake.
    fn refute(&mut self, here: &mut Surroundings<'_>, member: NodeHash, peer: &Peer, refuted: Suspicion) {
        let reported = peer.liveness_report();
        here.health.note_refutation(here.now, member);
        if !refuted.is_unverified() {
            here.note_lost_exchange(peer);
        }
        if refuted.has_taken_back_loss {
            here.health.note_round_exchange(false);
        }

        // A node that is cut off declares all members dead, which says nothing about them.
        if here.reaches_few || self.seems_cut_off(here.now, here.live) {
            self.was_cut_off_at = here.now;
        }
        let verdict_at = self.table.verdict_at(member);
        if let Some(verdict_at) = verdict_at.filter(|at| !refuted.is_lone && *at > self.was_cut_off_at) {
            self.damping.returned(member, verdict_at, reported.seen.instant());
        }
        self.trust(member);

        // Slow relays date a true accusation so early that the member's last sign of life seems to refute it. A busy
        // node cannot afford to probe all suspects for that.
        let (policy, was_dead) = (here.policy(), verdict_at.is_some());
        let is_convincing =
            was_dead || reported.has_denied() || reported.seen.silence(here.now) < policy.time_to_refute();
        if is_convincing || policy.may_probe_freely() {
            // A busy member really did answer late, so its accusation was no mistake.
            let was_only_late = !was_dead && policy.goes_easy_on(member);
            let refutation = Refutation { refuted, was_only_late };
            self.withhold_others(policy, refutation, here.live, here.reaches_few);
        }
    }

    /// Returns whether an accused member's questions count as signs of life only with a fresh token, which proves that
    /// the member also receives datagrams.
    ///
    /// Protocol: `deaf-member`.
    pub(crate) fn demands_token(&self, policy: Policy<'_>, member: NodeHash) -> bool {
        // If nobody answers this node, its tokens probably do not get out.
        let Some(suspicion) = self.table.suspicion(member).filter(|it| !it.is_lone) else { return false };
        match policy.token_demand(member) {
            TokenDemand::Never => false,
            _ if self.has_verdict(member) => true,
            TokenDemand::OnceDead => false,
            TokenDemand::OnceVerified => !suspicion.is_unverified(),
            TokenDemand::Always => !suspicion.is_withheld(),
        }
    }
}
