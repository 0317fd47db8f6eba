//! Failure detection: handles exchanges that got no answer.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::{Instant, LastSeen, Moment};
use crate::exchange::{Outcome, Pending, Priority, Purpose};
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::pacer::{Carrier, Dial};
use crate::suspicion::{Account, Accusation, Accuser};
use crate::wire::tidings::{NodeHash, ProbeOutcome, Report};

use super::MemberRef;
use super::detection::{Detection, Undelivered};
use super::membership::{HashAndId, Membership};
use super::news::{Change, NewsQueue};
use super::sender::Sender;
use super::view::{NEVER, View};

/// Unanswered news also opens a case once at least `MASS_FAILURE_MIN` members, and one in `MASS_FAILURE_ONE_IN` of all,
/// do not answer.
const MASS_FAILURE_MIN: usize = 4;
const MASS_FAILURE_ONE_IN: usize = 8;

/// A case based on refusals lasts at least two rounds. This caps that time, so that the case can complete before it is
/// given up.
const MAX_REFUSAL_WAIT: Duration = Duration::from_secs(10);

/// The most undelivered probe results to keep.
const MAX_UNDELIVERED: usize = 64;

/// A live member counts as unreachable once probes at this many instants have gone unanswered.
const UNREACHABLE_AFTER: u32 = 3;

/// Failure detection during one input: its state, and all that it reads and changes.
pub(crate) struct Prober<'a> {
    pub(super) detection: &'a mut Detection,
    pub(super) membership: &'a Membership,
    pub(super) news: &'a mut NewsQueue,
    pub(super) knowledge: &'a mut Knowledge,
    pub(super) at: Moment,
}

impl Prober<'_> {
    pub(super) fn view(&self) -> View<'_> {
        View { membership: self.membership, detection: self.detection }
    }

    pub(super) fn want(&mut self, dial: Dial) {
        self.knowledge.pacer.want(self.at.now, dial);
    }

    /// Returns whether a member's answers may be late because it or this node is busy.
    pub(super) fn may_be_late(&self, hash: NodeHash) -> bool {
        self.knowledge.pacer.is_busy(self.at.now) || self.detection.busy.is_awaited(self.at.now, hash)
    }

    /// Returns a random live member to ask, other than those in `excluded`.
    pub(super) fn draw_helper(&mut self, excluded: &[NodeHash]) -> Option<HashAndId> {
        let view = View { membership: self.membership, detection: self.detection };
        view.draw_live(self.knowledge, self.at.now, excluded, NEVER)
    }

    /// Handles an answer in an exchange that this node opened. `pending` is set for the first answer.
    ///
    /// Protocol: `wrong-answerer`.
    pub(crate) fn answered(&mut self, pending: Option<Pending>, from: Sender<'_>, carrier: Carrier) {
        let by = from.hash;
        self.detection.cases.answered(self.at.now, by);
        self.detection.one_way.answered(by);
        self.detection.is_isolated = false;

        let Some(Pending { purpose, sent, carried_since, is_late }) = pending else { return };
        // The delay of a busy member says nothing about the links, or about other members.
        // Nor does the time that a piece of a transfer takes.
        if from.extras.busy_for.is_none() && !matches!(purpose, Purpose::Transfer(_)) {
            let round_trips = match carrier {
                Carrier::Datagrams => &mut self.detection.in_datagrams,
                Carrier::Connection => &mut self.detection.over_connections,
                Carrier::Reused => &mut self.detection.over_reused,
            };
            round_trips.took(self.at.now.saturating_duration_since(carried_since));
            self.knowledge.pacer.answered(by, is_late);
        }

        match purpose.dialled() {
            Some(hash) if hash == by => self.detection.reach.record(hash, true),
            Some(hash) if purpose.is_probe() => self.probe_failed(hash, sent),
            _ => {}
        }

        match purpose {
            // Another node may have the target's address by now. A late answer corrects the failure that was reported.
            Purpose::Relay { target, asked_by } if by == target || !is_late => {
                self.report(target, asked_by, by == target, from.lived);
            }
            Purpose::Round(_) | Purpose::News(_) if is_late && from.extras.busy_for.is_some() => {
                self.detection.unanswered /= 2;
                let was_counted = matches!(purpose, Purpose::Round(_)) && !self.may_be_late(by);
                self.detection.cases.links.discount(u8::from(was_counted));
            }
            _ if is_late => {}
            // A different node answered at the address: the member has ended, or another run of its name is about to
            // replace it.
            Purpose::Round(hash) if hash != by => self.open_case(hash, sent, false),
            Purpose::Probe(hash) if hash != by => {
                self.detection.cases.fail(hash, sent, None);
                self.accuse_if_complete(hash);
            }
            Purpose::Round(_) => {
                self.detection.unanswered /= 2;
                self.detection.cases.links.exchange_succeeded();
            }
            Purpose::News(_) => self.detection.unanswered /= 2,
            _ => {}
        }
    }

    /// Handles an exchange that this node opened and that got no answer. `outcome` is `None` if the exchange is still
    /// open but has timed out.
    ///
    /// Protocol: `local-failure`.
    pub(crate) fn failed(&mut self, pending: Pending, outcome: Option<Outcome>) {
        let Pending { purpose, sent, .. } = pending;
        if let Purpose::Deliver(to) = purpose {
            return self.knowledge.messages.outbox.exchange_over(self.at.now, to);
        }

        // This node's own faults are no evidence against a peer.
        if self.detection.cases.links.is_before_waking(sent)
            || matches!(outcome, Some(Outcome::NotOpened | Outcome::Cancelled))
        {
            // But if only answers counted, those of its own rack would end its isolation.
            if let Purpose::Probe(hash) = purpose
                && self.detection.reach.is_minority()
            {
                self.detection.reach.record(hash, false);
            }
            return;
        }

        if let Some(hash) = purpose.dialled()
            && let Some(id) = self.membership.table.id_of(hash).cloned()
        {
            let (members, mut env) = self.knowledge.members(self.at);
            if members.confirm_farewell(&mut env, &id) {
                return;
            }
        }

        if let Purpose::Probe(hash) | Purpose::Relay { target: hash, .. } = purpose {
            self.probe_failed(hash, sent);
        }
        if let (Purpose::Probe(hash) | Purpose::Keep(hash), Some(Outcome::Refused)) = (purpose, outcome) {
            self.refused(hash, sent);
        }
        if matches!(purpose, Purpose::Round(_) | Purpose::News(_)) {
            self.detection.unanswered = self.detection.unanswered.saturating_add(1);
        }

        match purpose {
            Purpose::Round(hash) => self.round_failed(hash, sent, outcome),
            // When many members have vanished at once, rounds alone find too few of them.
            Purpose::News(hash) | Purpose::Ask { helper: hash, .. } if self.misses_many() => {
                self.open_case(hash, sent, false);
            }
            Purpose::Probe(hash) => {
                match outcome {
                    Some(Outcome::Failed) => self.detection.cases.fail_closed_by_peer(hash, sent),
                    _ => self.detection.cases.fail(hash, sent, None),
                }
                self.accuse_if_complete(hash);
            }
            Purpose::Keep(hash) => self.confirm_hangup(hash),
            Purpose::Relay { target, asked_by } => self.report(target, asked_by, false, sent),
            Purpose::Report { to, target, is_alive, at: then } => {
                self.detection.undelivered.truncate(MAX_UNDELIVERED - 1);
                self.detection.undelivered.push_front(Undelivered { to, target, is_alive, at: then });
            }
            _ => {}
        }
    }

    /// Handles a round's exchange that was sent to a member at `sent`, and got no answer. Opens a case, unless the
    /// member is in doubt already, or counts as unreachable with this miss.
    fn round_failed(&mut self, hash: NodeHash, sent: Instant, outcome: Option<Outcome>) {
        // A missing answer from an unreachable member proves nothing.
        if self.detection.is_in_doubt(hash) || self.detection.one_way.is_unreachable(hash) {
            return;
        }

        if let Some(id) = self.membership.table.id_of(hash)
            && let Some(peer) = self.knowledge.members.get(id)
        {
            self.detection.one_way.missed(
                self.at.now,
                hash,
                peer.pulse.last_seen(),
                self.knowledge.config.gossip_interval,
            );
            if self.detection.one_way.is_unreachable(hash) {
                let failures = self.detection.one_way.mark_unreachable(hash);
                self.discount(id, failures.saturating_sub(1));
                return;
            }
        }

        // Neither a refusal nor a busy member says anything about packet loss.
        let is_counted = outcome.is_none_or(|outcome| outcome.shows_loss().is_some()) && !self.may_be_late(hash);
        let was_successor = self.view().successor(self.knowledge).is_some_and(|(successor, _)| successor == hash);
        self.open_case(hash, sent, is_counted);
        if self.is_refused_by(hash) {
            self.call_orphan(hash);
        }

        // Try the following member at once. If several neighbours end together, each would otherwise take another round
        // to be missed.
        if was_successor
            && self.detection.is_in_doubt(hash)
            && let Some((next, id)) = self.view().successor(self.knowledge)
        {
            let dial = Dial::to(&id, Purpose::Round(next)).with(Priority::Vital);
            self.want(Dial { expects_refusal: self.is_refused_by(hash), ..dial });
        }
    }

    /// Returns whether so many members do not answer that most of the cluster may have vanished.
    ///
    /// Protocol: `mass-failure`.
    fn misses_many(&self) -> bool {
        let missed = self.detection.undecided_len();
        missed >= MASS_FAILURE_MIN && missed * MASS_FAILURE_ONE_IN >= self.membership.table.live()
    }

    /// Opens a case on a member that did not answer a message sent at `sent`, and accuses it if the evidence is
    /// complete. No case opens if the member was seen since or is accused, or if this node can dial nobody or is behind
    /// with its probes, unless the case is urgent. `is_counted` says whether the failure belongs in this
    /// node's failure ratio.
    pub(super) fn open_case(&mut self, hash: NodeHash, sent: Instant, is_counted: bool) {
        let peer = self.membership.peer(self.knowledge, hash);
        let Some(seen) = peer.map(|peer| peer.pulse.last_seen()) else { return };
        // If this node can dial no member, it learns of deaths from its callers instead.
        if self.detection.one_way.cannot_dial_out(self.at.now, self.knowledge.config.gossip_interval) {
            return;
        }
        if seen <= LastSeen::at(sent) {
            let has_probes =
                !self.knowledge.pacer.holds_back_probes(self.at.now) || self.is_urgent(self.is_refused_by(hash));
            if has_probes && !self.detection.suspects.is_suspected(hash) {
                self.detection.cases.open(self.at.now, hash, sent, is_counted);
            }
            self.accuse_if_complete(hash);
        } else if is_counted {
            self.detection.cases.links.exchange_failed();
        }
    }

    /// Takes `failures` out of the failure ratio if the member has never answered: they say nothing about the network.
    pub(super) fn discount(&mut self, id: &NodeId, failures: u8) {
        if self.knowledge.members.get(id).is_some_and(|peer| !peer.has_proved_itself()) {
            self.detection.cases.links.discount(failures);
        }
    }

    /// Accuses a member if the evidence of its case is complete.
    ///
    /// Protocol: `accusation`, `refused-case`.
    pub(super) fn accuse_if_complete(&mut self, hash: NodeHash) {
        let live = self.membership.known_live(self.knowledge);
        let is_called = self.detection.one_way.is_called(self.at.now, self.knowledge.config.gossip_interval);
        let complete = self.detection.cases.complete(self.at.now, hash, live, is_called, &self.knowledge.config);

        let port_refuses = self.is_refused_by(hash);
        // Refusals are immediate, so they would add up before a live member has had its turn to call.
        let min_duration = if port_refuses {
            (self.knowledge.config.gossip_interval * 2).min(MAX_REFUSAL_WAIT)
        } else {
            Duration::ZERO
        };
        let complete = complete.filter(|complete| complete.failed_at >= complete.start + min_duration);

        let verdict_at = self.early_verdict_at(hash);
        // A watcher with enough refusals does not wait for the rest of the evidence.
        let early = if verdict_at.is_some() { self.detection.cases.so_far(hash) } else { None };
        let Some(complete) = early.or(complete) else { return };

        if complete.is_lone && !is_called {
            self.note_isolation();
        }
        self.knowledge.stats.accusations += 1;

        let Some(id) = self.membership.table.id_of(hash).cloned() else { return };
        let own = self.knowledge.config.node_id.clone();
        let Some(known) = self.knowledge.members.get(&id).map(Peer::account) else { return };
        let silent_since = self.silent_since(hash, complete.start);
        let failed_at = LastSeen::at(complete.failed_at);
        let accusation = Some(Accusation::new(known.incarnation, silent_since, failed_at));
        let strength = Some((complete.evidence, complete.grounds));
        let by = Accuser { id: &own, strength, is_lone: complete.is_lone, port_refuses };
        self.hear_account(MemberRef { hash, id: &id }, Account { accusation, ..known }, None, Some(by));
        self.detection.cases.close(hash);

        if let Some(due) = verdict_at {
            self.await_call(hash, due);
        }
    }

    /// Returns the start of the silence of a member that did not answer a message sent at `sent`. If this node saw the
    /// member about a round before, that is the start, and peers that saw it later will say so. Otherwise the start is
    /// `sent`, because the member may have called many other nodes in between.
    fn silent_since(&self, hash: NodeHash, sent: Instant) -> LastSeen {
        let about_a_round = self.knowledge.config.gossip_interval * 3 / 2;
        let sent = LastSeen::at(sent);
        let Some(peer) = self.membership.peer(self.knowledge, hash) else { return sent };
        let seen = peer.pulse.last_seen();
        if seen.plus(about_a_round) >= sent { sent.min(seen) } else { sent }
    }

    /// Queues the probes that are due, directly and through other members.
    pub(super) fn probe(&mut self) {
        while let Some(hash) = self.detection.cases.next_probe(self.at.now) {
            let Some(id) = self.membership.table.id_of(hash) else {
                self.detection.dismiss(hash);
                continue;
            };
            let is_slow =
                (self.may_be_late(hash) || self.detection.is_congested(self.at.now)) && !self.expects_refusal(hash);
            let Some(plan) = self.detection.cases.plan_probe(self.at.now, hash, is_slow, &self.knowledge.config) else {
                continue;
            };

            self.probe_once(hash, id);
            if plan.asks_helper {
                let helper = self.next_helper(hash);
                self.ask_about(hash, helper);
            }
            if plan.begins_batch {
                // If the member is unreachable but still dials out, its successors in hash order have heard from it.
                for skipped in 0..plan.successors {
                    if let Some(successor) = self.view().answering_successor(self.knowledge, hash, skipped) {
                        self.ask_about(hash, Some(successor));
                    }
                }
                self.ask_to_confirm(hash);
            }
        }
    }

    /// Returns a member to ask about `target`, preferably one that this case has not asked yet. Members that have answered
    /// lately come first: when most members have vanished at once, few of those listed as live can relay a probe.
    fn next_helper(&mut self, target: NodeHash) -> Option<HashAndId> {
        let view = View { membership: self.membership, detection: self.detection };
        let asked: Vec<NodeHash> = self.detection.cases.helpers(target).chain([target]).collect();
        if let Some(answerer) = view.draw_answerer(self.knowledge, self.at, &asked) {
            return Some(answerer);
        }
        let asks_again = self.knowledge.random.chance(1, 2) && self.detection.undecided_len() > MASS_FAILURE_MIN;
        let unasked = view.draw_live(self.knowledge, self.at.now, &asked, NEVER);
        if unasked.is_some() && !asks_again {
            return unasked;
        }
        view.draw_answerer(self.knowledge, self.at, &[target])
    }

    /// Asks `helper`, or a random live member, to probe `target`. The answer includes what the helper knows about the
    /// target.
    pub(super) fn ask_about(&mut self, target: NodeHash, helper: Option<HashAndId>) {
        if let Some((helper, id)) = helper.or_else(|| self.draw_helper(&[target])) {
            self.detection.cases.asked(target, helper);
            self.want_for_case(Dial::to(&id, Purpose::Ask { helper, target }), self.has_refused_case(target));
        }
    }

    /// Queues one direct probe.
    pub(super) fn probe_once(&mut self, hash: NodeHash, id: &NodeId) {
        let dial = Dial { expects_refusal: self.expects_refusal(hash), ..Dial::to(id, Purpose::Probe(hash)) };
        self.want_for_case(dial, self.has_refused_case(hash) || self.is_said_to_refuse(hash));
    }

    /// Queues a probe of `target` on behalf of the sender, unless it is one of the two. Returns a report, of a failure,
    /// only if this node has the table and does not know `target`.
    ///
    /// Protocol: `unknown-target`.
    pub(super) fn relay(&mut self, target: NodeHash, from: Sender<'_>) -> Option<Report> {
        let asked_by = from.hash;
        if target == self.membership.own || target == asked_by {
            return None;
        }

        let Some((id, _)) = self.membership.member(self.knowledge, target) else {
            if !self.view().has_table(self.knowledge, self.at.now) {
                return None;
            }
            // An unknown target is not a member, or has only just joined. It may have moved, or another run may
            // have its name. Report a failure, or a requester that missed the change would wait for one for ever.
            return Some(Report::of(target, false, self.at.now, self.at.now));
        };

        // The answer carries the accusation, which is all that the sender needs.
        let is_settled = self.detection.suspects.is_suspected(target)
            && self.detection.may_spread(target)
            && self.expects_refusal(target);
        if is_settled && self.knowledge.pacer.is_busy(self.at.now) {
            return None;
        }

        let expects_refusal = from.extras.refusing.contains(target);
        let dial = Dial { expects_refusal, ..Dial::to(id, Purpose::Relay { target, asked_by }) };
        self.want_for_case(dial, expects_refusal);
        None
    }

    /// Queues a dial that tells `asked_by` the result of the probe that it asked for.
    fn report(&mut self, target: NodeHash, asked_by: NodeHash, is_alive: bool, at: Instant) {
        if let Some(id) = self.membership.table.id_of(asked_by) {
            let dial = Dial::to(id, Purpose::Report { to: asked_by, target, is_alive, at });
            self.want_for_case(dial, self.is_refused_by(target));
        }
    }

    /// Handles the result of a probe that the sender made for this node. If the message `is_overtaken`, it may be minutes
    /// old, so a success in it only prompts a question.
    pub(super) fn hear_report_of_probe(
        &mut self,
        from: Sender<'_>,
        Report { target, outcome }: Report,
        has_dialled: bool,
        is_overtaken: bool,
    ) {
        let Some(id) = self.membership.table.id_of(target).cloned() else { return };
        self.detection.cases.answered(self.at.now, from.hash);

        let sent = match outcome {
            ProbeOutcome::Alive { age_ms } => {
                let seen = from.instant(age_ms);
                let round = self.knowledge.config.gossip_interval;
                if !is_overtaken && !self.detection.suspects.predates_verdict(target, seen, round) {
                    self.hear_alive(from, MemberRef { hash: target, id: &id }, seen);
                }
                // The age in an opening message may be too vague to close the case. The one in an answer is exact.
                if has_dialled && self.detection.is_in_doubt(target) && !self.view().is_dead(self.knowledge, target) {
                    self.ask_about(target, Some((from.hash, from.id.clone())));
                }
                return;
            }
            // A failure dates from when the probe was sent, which was at least `age_ms` ago.
            ProbeOutcome::Failed { age_ms } => LastSeen::at(self.at.now).instant() - Duration::from_millis(age_ms),
        };

        if has_dialled && from.extras.refusing.contains(target) {
            self.detection.refusals.confirm(target, from.hash, sent);
        }
        self.detection.cases.fail(target, sent, Some(from.hash));
        self.accuse_if_complete(target);
    }

    /// Declares a member dead.
    pub(super) fn declare_dead(&mut self, id: &NodeId) {
        let (members, mut env) = self.knowledge.members(self.at);
        members.declare_dead(&mut env, id);
    }

    /// Asks peers about the suspects whose verdicts are near, in case this node has missed a refutation.
    ///
    /// Protocol: `last-call`.
    pub(super) fn make_last_calls(&mut self) {
        // Peers send a busy node no news.
        let is_left_out = self.detection.one_way.has_unreachable() || self.knowledge.pacer.is_busy(self.at.now);
        while let Some((hash, helpers)) =
            self.detection.suspects.next_last_call(&self.detection.cases.links, self.at.now, is_left_out)
        {
            for _ in 0..helpers {
                self.ask_about(hash, None);
            }
        }
    }

    /// Declares dead the next member that has been suspect for long enough. Returns whether there was one.
    ///
    /// Protocol: `busy-patience`.
    pub(super) fn judge_next(&mut self) -> bool {
        let knowledge = &*self.knowledge;
        let now = self.at.now;
        let is_congested = self.detection.is_congested(now);
        let Detection { suspects, busy, unverified, .. } = &mut *self.detection;
        let next = suspects.next_verdict(
            self.at,
            &knowledge.config,
            |hash| Some(self.membership.peer(knowledge, hash)?.pulse.last_seen()),
            |hash| {
                let is_busy = busy.is_awaited(now, hash) || knowledge.pacer.is_busy(now) || is_congested;
                if is_busy { awaited_since(self.membership.peer(knowledge, hash)?) } else { None }
            },
            |hash, has_waited| {
                unverified.hold_verdict(
                    now,
                    hash,
                    has_waited && (busy.is_awaited(now, hash) || knowledge.pacer.is_busy(now)),
                )
            },
        );

        let Some(hash) = next else {
            return false;
        };
        if let Some(id) = self.membership.table.id_of(hash) {
            self.declare_dead(id);
        }
        true
    }

    /// Records that a member was alive at `seen`, according to `from`.
    pub(super) fn hear_alive(&mut self, from: Sender<'_>, member: MemberRef<'_>, seen: LastSeen) {
        if let Some(peer) = self.knowledge.members.get(member.id) {
            let reported = Account { seen, ..peer.account() };
            self.hear_account(member, reported, Some(from), None);
        }
    }

    /// Merges an account of a member, which is this node's own unless it comes `from` a peer. `by` is the accuser, if
    /// the account brings a new accusation. Queues any news that results. A member that is now out of doubt, although
    /// this node's dials have failed, is marked as unreachable and probed once more.
    pub(super) fn hear_account(
        &mut self,
        MemberRef { hash, id }: MemberRef<'_>,
        reported: Account,
        from: Option<Sender<'_>>,
        by: Option<Accuser<'_>>,
    ) {
        let unanswered = self.detection.cases.unanswered(hash);
        let was_suspected = self.detection.suspects.is_suspected(hash);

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
        if self.detection.follow_account(self.knowledge, self.at, hash, peer, by) {
            self.news.note(self.at, hash, Change::Judged);
        }

        let was_shut = self.knowledge.detects_refusals
            && !self.detection.one_way.is_unreachable(hash)
            && peer.shut_at().is_some_and(|then| was_suspected || peer.pulse.last_seen() > LastSeen::at(then));
        if (unanswered >= UNREACHABLE_AFTER || was_shut) && !self.detection.is_in_doubt(hash) {
            // The member is alive but unreachable, or was unreachable until now.
            let failures = self.detection.one_way.mark_unreachable(hash);
            self.discount(id, failures);
            self.probe_once(hash, id);
        }
    }

    /// Probes a member that is listed as left but still opens exchanges long afterwards. Its farewell may have been
    /// forged.
    pub(super) fn doubt_farewell(&mut self, from: Sender<'_>) {
        if self.knowledge.members.get(from.id).is_some_and(|peer| peer.outlives_farewell(&self.knowledge.config)) {
            self.probe_once(from.hash, from.id);
        }
    }
}

/// Returns the start of a suspect's silence, or `None` if being busy does not explain it: the suspect's port refuses
/// connections, or another run has taken its name elsewhere.
fn awaited_since(peer: &Peer) -> Option<LastSeen> {
    let has_replacement = peer.account().is_replaced() && peer.challenger().is_some();
    if has_replacement || peer.evidence().is_some_and(|evidence| evidence.port_refuses) {
        return None;
    }
    Some(peer.account().standing()?.silent_since)
}
