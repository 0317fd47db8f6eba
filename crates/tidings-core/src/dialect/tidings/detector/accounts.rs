//! Follows a member's [`Account`]: an accusation begins a suspicion, and a later sign of life ends it.

use core::time::Duration;

use crate::basics::time::{Instant, LastSeen};
use crate::dialect::tidings::MemberRef;
use crate::dialect::tidings::membership::Sender;
use crate::dialect::tidings::news::Change;
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::status::snapshot::Liveness;
use crate::suspicion::{Account, Accusation, Accuser};
use crate::wire::tidings::NodeHash;

use super::case::{Case, MAX_CASES_WITH_EXTRA_PROBES};
use super::doubt::{Basis, Input, OwnProbe, Role, Suspicion};
use super::doubts::Timer;
use super::verdict::{LAST_CALL_INTERVAL, time_to_refute};
use super::verification::FEW_ACCUSATIONS;
use super::{Detection, Prober};

/// An accusation is old if its last failure is longer ago than this. A node that hears it only then was paused or cut
/// off.
const MAX_ACCUSATION_AGE: Duration = Duration::from_secs(10);

/// The same at a node that has stalled since. Among nodes that keep stalling, each hop can take a whole stall. If they all
/// withheld the accusation until they could afford a probe, it would need minutes to reach everyone.
const MAX_ACCUSATION_AGE_AFTER_STALL: Duration = Duration::from_secs(30);

impl Detection {
    /// Updates a member's record from its account, and returns whether that is news. `by` is the accuser, if the account
    /// brings a new accusation.
    #[must_use]
    pub(crate) fn follow_account(
        &mut self,
        knowledge: &Knowledge,
        now: Instant,
        member: NodeHash,
        peer: &Peer,
        by: Option<Accuser<'_>>,
    ) -> bool {
        if peer.liveness() == Liveness::Left || peer.is_fetched() {
            self.dismiss(member);
            return false;
        }

        let account = peer.account();
        let case = self.doubts.case(member);
        let has_failed =
            by.is_some_and(|by| *by.id == knowledge.config.node_id || case.map_or(0, Case::unanswered) > 1);
        if case.is_some_and(|case| account.seen > LastSeen::at(case.start)) {
            self.note_loss(now, peer);
            self.doubts.apply(member, Input::CaseDropped);
        }

        match (self.doubts.suspicion(member), account.standing()) {
            (None, None) => false,
            (None, Some(accusation)) => {
                self.suspect(knowledge, now, member, accusation, by, has_failed);
                if peer.liveness() == Liveness::Dead {
                    self.doubts.apply(member, Input::Probe(OwnProbe::Skipped));
                    self.doubts.apply(member, Input::Verdict { at: now, basis: Some(Basis::AlreadyDead) });
                }
                self.doubts.may_spread(member)
            }
            (Some(known), Some(accusation)) => {
                let is_news = accusation.failed_at.is_later_than(known.failed_at);
                let failed_at = if is_news { accusation.failed_at } else { known.failed_at };
                let mut again = Suspicion { failed_at, ..known };
                // A lone accusation was not spread, so the time to refute begins only with another node's.
                if known.is_lone && by.is_some_and(|by| !by.is_lone) {
                    again = Suspicion { is_lone: false, heard_at: now, silent_since: accusation.silent_since, ..again };
                    self.doubts.set(Timer::Verdict, member, now + time_to_refute(&knowledge.config));
                }
                self.doubts.apply(member, Input::Accused(again));
                is_news && !known.is_withheld()
            }
            (Some(refuted), None) => {
                self.refute(knowledge, now, member, peer, refuted);
                true
            }
        }
    }

    /// Begins a suspicion. `has_failed` says whether the member has left this node's own probes unanswered.
    ///
    /// Protocol: `withhold-old`, `death-is-no-loss`.
    fn suspect(
        &mut self,
        knowledge: &Knowledge,
        now: Instant,
        member: NodeHash,
        accusation: Accusation,
        by: Option<Accuser<'_>>,
        has_failed: bool,
    ) {
        let config = &knowledge.config;
        // A dead member's silence says nothing about the network. If it counted, a node that sees many members vanish
        // at once would take all links for bad, and need many times the evidence.
        let is_discounted = self.doubts.case(member).is_some_and(|case| case.is_counted);
        self.links.discount(u8::from(is_discounted));

        let is_lone = by.is_some_and(|by| by.is_lone);
        let own_probe = if has_failed {
            OwnProbe::Failed { at: now, was_withheld: false }
        } else {
            OwnProbe::pending(now, None, config)
        };
        let Accusation { silent_since, failed_at, .. } = accusation;
        let suspicion =
            Suspicion { heard_at: now, silent_since, failed_at, is_lone, is_discounted, own_probe, role: None };
        self.doubts.apply(member, Input::Accused(suspicion));

        let due = self.earliest_verdict(config, now, member, suspicion);
        self.doubts.set(Timer::Verdict, member, due);
        // Plan to ask peers for a refutation just before the verdict. With many suspects, only a node that nobody dials
        // does so, because no news of a refutation would reach it.
        if self.doubts.suspects_len() <= MAX_CASES_WITH_EXTRA_PROBES
            || !self.one_way.is_called(now, config.gossip_interval)
        {
            let calls = if self.links.loses_much() { 2 } else { 1 };
            self.doubts.set(Timer::LastCall, member, due - LAST_CALL_INTERVAL * calls);
        }

        // An old accusation may stem from a partition that has healed, so even a busy node must verify it. The longer
        // suspicion is no safeguard here: it counts from the start of the silence, and may be over already.
        let is_old = failed_at.silence(now) > self.max_accusation_age(failed_at);
        let may_stem_from_cut = !has_failed && is_old && by.is_some_and(|by| !by.port_refuses && !by.is_lone);
        self.plan_verification(config, now, member, due, may_stem_from_cut);
    }

    /// Returns the age above which a new accusation is old. This node's own stall explains why a few arrive late. Many
    /// suggest a cut nevertheless.
    fn max_accusation_age(&self, failed_at: LastSeen) -> Duration {
        let is_explained =
            self.doubts.suspects_len() <= FEW_ACCUSATIONS && self.stalls.has_any_since(failed_at.instant());
        if is_explained { MAX_ACCUSATION_AGE_AFTER_STALL } else { MAX_ACCUSATION_AGE }
    }

    /// Ends the suspicion of a member that is alive, and learns from the mistake.
    fn refute(&mut self, knowledge: &Knowledge, now: Instant, member: NodeHash, peer: &Peer, refuted: Suspicion) {
        let account = peer.account();
        self.congestion.note_refutation(now, member, &self.busy);
        if !refuted.is_unverified() {
            self.note_loss(now, peer);
        }
        if refuted.is_discounted {
            self.links.exchange_failed();
        }

        // A node that is cut off declares all members dead, which says nothing about them.
        if self.seems_cut_off(knowledge, now) {
            self.reach.was_cut_off_at = now;
        }
        let verdict_at = self.doubts.verdict_at(member);
        if let Some(verdict_at) = verdict_at.filter(|at| !refuted.is_lone && *at > self.reach.was_cut_off_at) {
            self.damping.returned(member, verdict_at, account.seen.instant());
        }

        self.trust(member);
        self.doubt_accusations(knowledge, now, member, account, refuted, verdict_at.is_some());
    }

    /// Records that a live member has left an exchange unanswered. One that has never answered may be behind a firewall.
    fn note_loss(&mut self, now: Instant, peer: &Peer) {
        if peer.round_trip().is_some() {
            self.congestion.note_loss(now);
        }
    }

    /// Removes a member's record. If this node accused the member as its watcher, also forgets the hangup, so that one
    /// closed connection cannot cause a second early verdict.
    pub(super) fn trust(&mut self, member: NodeHash) {
        if let Some(Suspicion { role: Some(Role::Watcher { .. }), .. }) = self.doubts.suspicion(member) {
            self.hangup.take_if(|hangup| hangup.member == member);
        }
        self.doubts.apply(member, Input::Cleared);
    }

    /// Returns whether a relayed sign of life is too old to overturn a verdict on `member`.
    ///
    /// Each slow relay dates an accusation earlier, until the member's real last sign of life seems to refute it. But the
    /// failure came before this node heard of it, and every verdict waits at least a `round` from then.
    ///
    /// Protocol: `stay-dead`.
    pub(crate) fn predates_verdict(&self, member: NodeHash, seen: LastSeen, round: Duration) -> bool {
        self.doubts.verdict_at(member).is_some_and(|verdict_at| seen.silence(verdict_at) >= round)
    }

    /// Returns whether an accused member's questions count as signs of life only with a fresh token, which proves that
    /// the member also receives datagrams. A suspect needs no token while loss or lateness may explain its silence.
    /// Where many accusations are false, it needs none until this node's own probe has failed. A CPU-starved node never
    /// asks for one, because it would read the reply too late.
    ///
    /// Protocol: `deaf-member`.
    pub(crate) fn may_be_deaf(&self, knowledge: &Knowledge, now: Instant, member: NodeHash) -> bool {
        // If nobody answers this node, its tokens probably do not get out.
        let Some(suspicion) = self.doubts.suspicion(member).filter(|it| !it.is_lone) else { return false };
        let pace = self.pace(knowledge, now, Some(member));
        let is_dubious = suspicion.is_withheld() || (suspicion.is_unverified() && pace.is_slow);
        let is_excused = self.links.loses_much() || pace.spares_member || is_dubious;
        !pace.is_cpu_starved && (self.doubts.verdict_at(member).is_some() || !is_excused)
    }
}

impl Prober<'_> {
    /// Records that a member was alive at `seen`, according to `from`.
    pub(crate) fn hear_alive(&mut self, from: Sender<'_>, member: MemberRef<'_>, seen: LastSeen) {
        if let Some(peer) = self.knowledge.members.get(member.id) {
            let reported = Account { seen, ..peer.account() };
            self.hear_account(member, reported, Some(from), None);
        }
    }

    /// Merges an account of a member, which is this node's own unless it comes `from` a peer. `by` is the accuser, if
    /// the account brings a new accusation. Queues any news that results. A member that is now out of doubt, although
    /// this node's dials have failed, is marked as unreachable and probed once more.
    pub(crate) fn hear_account(
        &mut self,
        MemberRef { hash, id }: MemberRef<'_>,
        reported: Account,
        from: Option<Sender<'_>>,
        by: Option<Accuser<'_>>,
    ) {
        let kept_failing = self.detection.doubts.case(hash).is_some_and(Case::keeps_failing);
        let was_suspected = self.detection.doubts.is_accused(hash);

        let (members, mut env) = match from {
            Some(from) => self.knowledge.members_reported_by(self.at, from.id, from.source),
            None => self.knowledge.members(self.at),
        };
        members.hear_account(&mut env, id, reported, by);
        let Some(peer) = self.knowledge.members.get(id) else { return };

        if by.is_some()
            && let Some(accusation) = reported.accusation
            && peer.pulse.last_seen().is_later_than(accusation.failed_at)
        {
            // The accuser has to learn that the member was seen after the failure.
            self.news.note(self.at, hash, Change::Judged);
        }
        if self.detection.follow_account(self.knowledge, self.at.now, hash, peer, by) {
            self.news.note(self.at, hash, Change::Judged);
        }

        let was_shut = self.knowledge.config.detect_refusals
            && !self.detection.one_way.is_unreachable(hash)
            && peer.shut_at().is_some_and(|then| was_suspected || peer.pulse.last_seen() > LastSeen::at(then));
        if (kept_failing || was_shut) && !self.detection.doubts.contains(hash) {
            // The member is alive but unreachable, or was unreachable until now.
            let failures = self.detection.one_way.mark_unreachable(hash);
            self.discount(id, failures);
            self.probe_once(hash, id);
        }
    }

    /// Probes a member that is listed as left but still opens exchanges long afterwards. Its farewell may have been
    /// forged.
    pub(crate) fn doubt_farewell(&mut self, from: Sender<'_>) {
        if self.knowledge.members.get(from.id).is_some_and(|peer| peer.outlives_farewell(&self.knowledge.config)) {
            self.probe_once(from.hash, from.id);
        }
    }
}
