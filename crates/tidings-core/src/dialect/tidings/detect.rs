//! Failure detection: handles exchanges that got no answer.

use alloc::vec::Vec;
use core::time::Duration;

use crate::exchange::{Outcome, Pending, Purpose};
use crate::id::NodeId;
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::snapshot::Liveness;
use crate::suspicion::{Account, Accusation, Accuser};
use crate::time::{Instant, LastSeen, Moment};
use crate::wire::tidings::{NodeHash, ProbeOutcome, Report};

use super::exchange::Drawn;
use super::refusals::Refusals;
use super::round::NEVER;
use super::{Dial, Sender, Tidings, Undelivered};

/// Unanswered news also opens a case once at least `MANY` members, and one in `MANY_OF` of all, do not answer.
const MANY: usize = 4;
const MANY_OF: usize = 8;

/// The period that the probe budget applies to.
const BUDGET_PERIOD: Duration = Duration::from_secs(1);

/// A case based on refusals lasts at least two rounds. This caps that time, so that the case can complete before it is
/// given up.
const LONGEST_REFUSED: Duration = Duration::from_secs(10);

/// The most undelivered probe results to keep.
const MOST_UNDELIVERED: usize = 64;

impl Tidings {
    /// Returns the current timeout for an exchange.
    pub(crate) fn timeout(&self, knowledge: &Knowledge) -> Duration {
        self.pace.timeout(knowledge.config.detection.probe_timeout)
    }

    /// Handles an answer in an exchange that this node opened. `pending` is set for the first answer.
    pub(crate) fn answered(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        pending: Option<Pending>,
        by: NodeHash,
        asked_at: Instant,
    ) {
        self.cases.answered(at.now, by);
        self.one_way.answered(by);
        self.is_isolated = false;
        let Some(pending) = pending else { return };
        self.pace.took(at.now.saturating_duration_since(pending.sent));
        match pending.purpose {
            _ if pending.is_late => {}
            // A different node answered at the address: the member has ended, or another run of its name is about to
            // replace it.
            Purpose::Round(hash) if hash != by => self.open_case(knowledge, at, hash, pending.sent, false),
            Purpose::Probe(hash) if hash != by => {
                self.cases.fail(hash, pending.sent, None);
                self.accuse_if_complete(knowledge, at, hash);
            }
            Purpose::Round(_) => {
                self.unanswered /= 2;
                self.cases.exchange_succeeded();
            }
            Purpose::News(_) => self.unanswered /= 2,
            // Another node may have the target's address by now.
            Purpose::Relay { target, asked_by } => self.report(target, asked_by, by == target, asked_at),
            _ => {}
        }
    }

    /// Handles an exchange that this node opened and that got no answer. `outcome` is `None` if the exchange is still
    /// open but has timed out.
    pub(crate) fn failed(&mut self, knowledge: &mut Knowledge, at: Moment, pending: Pending, outcome: Option<Outcome>) {
        let Pending { purpose, sent, .. } = pending;
        if let Purpose::Deliver(to) = purpose {
            return knowledge.messages.outbox.exchange_over(at.now, to);
        }
        if self.cases.is_before_pause(sent) {
            return;
        }
        if let Some(hash) = purpose.dialled()
            && let Some(id) = self.table.id_of(hash).cloned()
        {
            let (members, mut env) = knowledge.members(at);
            if members.confirm_farewell(&mut env, &id) {
                return;
            }
        }
        if let (Purpose::Probe(hash) | Purpose::Keep(hash), Some(Outcome::Refused)) = (purpose, outcome) {
            self.refused(knowledge, at, hash, sent);
        }
        if matches!(purpose, Purpose::Round(_) | Purpose::News(_)) {
            self.unanswered = self.unanswered.saturating_add(1);
        }
        match purpose {
            Purpose::Round(hash) => {
                // A missing answer from an unreachable member proves nothing.
                if self.cases.is_about(hash) || self.one_way.is_unreachable(hash) {
                    return;
                }
                if self.table.id_of(hash).is_some() {
                    self.one_way.missed(hash);
                    if self.one_way.is_unreachable(hash) {
                        let failures = self.one_way.mark_unreachable(hash);
                        let id = self.table.id_of(hash).cloned();
                        return id.iter().for_each(|id| self.discount(knowledge, id, failures.saturating_sub(1)));
                    }
                }
                // A refusal says nothing about packet loss.
                let is_counted = outcome.is_none_or(|outcome| outcome.shows_loss().is_some());
                let was_next = self.answering_successor(knowledge, self.own, 0).is_some_and(|(next, _)| next == hash);
                self.open_case(knowledge, at, hash, sent, is_counted);
                // Try the following member at once. If several neighbours end together, each would otherwise take
                // another round to be missed.
                if was_next && self.cases.is_about(hash) {
                    let next = self.answering_successor(knowledge, self.own, 0);
                    self.dials.extend(next.map(|(hash, id)| Dial::to(&id, Purpose::Round(hash))));
                }
            }
            // When many members have vanished at once, rounds alone find too few of them.
            Purpose::News(hash) | Purpose::Ask { helper: hash, .. } if self.misses_many() => {
                self.open_case(knowledge, at, hash, sent, false);
            }
            Purpose::Probe(hash) => {
                match outcome {
                    Some(Outcome::Failed) => self.cases.fail_closed_by_peer(hash, sent),
                    _ => self.cases.fail(hash, sent, None),
                }
                self.accuse_if_complete(knowledge, at, hash);
            }
            Purpose::Relay { target, asked_by } => self.report(target, asked_by, false, sent),
            Purpose::Report { to, target, is_alive, at: then } => {
                self.undelivered.truncate(MOST_UNDELIVERED - 1);
                self.undelivered.push_front(Undelivered { to, target, is_alive, at: then });
            }
            _ => {}
        }
    }

    /// Returns whether so many members do not answer that most of the cluster may have vanished.
    fn misses_many(&self) -> bool {
        let missed = self.cases.len();
        missed >= MANY && missed * MANY_OF >= self.table.live()
    }

    /// Opens a case on a member that did not answer a message sent at `sent`, unless the member was seen since. With
    /// `is_counted`, the failure counts towards this node's failure ratio.
    pub(super) fn open_case(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        hash: NodeHash,
        sent: Instant,
        is_counted: bool,
    ) {
        let peer = self.peer(knowledge, hash);
        let Some(seen) = peer.map(|peer| peer.pulse.last_seen()) else { return };
        // If this node can dial no member, it learns of deaths from its callers instead.
        if self.one_way.cannot_dial_out(at.now, knowledge.config.gossip_interval) {
            return;
        }
        if seen <= LastSeen::at(sent) {
            self.cases.open(at.now, hash, sent, is_counted, &knowledge.config);
            self.accuse_if_complete(knowledge, at, hash);
        } else if is_counted {
            self.cases.exchange_failed();
        }
    }

    /// Takes `failures` out of the failure ratio if the member has never answered: they say nothing about the network.
    pub(super) fn discount(&mut self, knowledge: &Knowledge, id: &NodeId, failures: u8) {
        if knowledge.members.get(id).is_some_and(|peer| !peer.has_proved_itself()) {
            self.cases.discount(failures);
        }
    }

    /// Removes and returns a stored probe result for the requester `to`, which was unreachable.
    pub(super) fn undelivered(&mut self, to: NodeHash, now: Instant) -> Option<Report> {
        let position = self.undelivered.iter().position(|report| report.to == to)?;
        let Undelivered { target, is_alive, at, .. } = self.undelivered.remove(position)?;
        Some(Tidings::report_of(target, is_alive, at, now))
    }

    /// Returns the number of live nodes, including this node. After a long pause, the table omits most of them until
    /// they are heard of again.
    fn known_live(&self, knowledge: &Knowledge) -> usize {
        match self.stopped_at {
            Some(_) => knowledge.members.with_liveness(Liveness::Live).count() + 1,
            None => self.table.live(),
        }
    }

    /// Returns how many live members this node reaches, and how many formerly live members have died since `then`.
    pub(crate) fn reach(&self, knowledge: &Knowledge, then: Instant) -> (usize, usize) {
        let live = self.known_live(knowledge).saturating_sub(1);
        let was_live = |hash: &NodeHash| {
            let peer = self.peer(knowledge, *hash);
            peer.is_some_and(|peer| peer.was_live() && peer.liveness() == Liveness::Dead && peer.since() >= then)
        };
        let lost = self.cases.dead().filter(was_live).count();
        // An isolated node reaches no member, even before it has made any verdict.
        if self.is_isolated { (0, live + lost) } else { (live, lost) }
    }

    /// Returns whether no peer answers this node.
    pub(crate) fn is_isolated(&self) -> bool {
        self.is_isolated
    }

    /// Handles the end of a pause of this process that began at `stopped_at`.
    pub(crate) fn woke(&mut self, knowledge: &Knowledge, at: Moment, stopped_at: Instant) {
        self.cases.wake(at.now);
        self.refusals = Refusals::default();
        if at.now >= stopped_at + knowledge.config.failure_detector.dead_node_grace_period {
            self.stopped_at = Some(stopped_at);
            for (id, _) in knowledge.members.iter() {
                self.sync_member(knowledge, at, id);
            }
        }
    }

    /// Accuses a member if the evidence of its case is complete.
    fn accuse_if_complete(&mut self, knowledge: &mut Knowledge, at: Moment, hash: NodeHash) {
        let live = self.known_live(knowledge);
        let is_called = self.one_way.is_called(at.now, knowledge.config.gossip_interval);
        let complete = self.cases.complete(at.now, hash, live, is_called, &knowledge.config);
        let port_refuses = self.is_refused_by(knowledge, hash);
        // Refusals are immediate, so they would add up before a live member has had its turn to call.
        let least =
            if port_refuses { (knowledge.config.gossip_interval * 2).min(LONGEST_REFUSED) } else { Duration::ZERO };
        let complete = complete.filter(|complete| complete.failed_at >= complete.start + least);
        let verdict_at = self.early_verdict_at(knowledge, at, hash);
        let Some(complete) = verdict_at.and_then(|_| self.cases.so_far(hash)).or(complete) else { return };
        self.is_isolated |= complete.is_lone && !is_called;
        knowledge.stats.accusations += 1;
        let Some(id) = self.table.id_of(hash).cloned() else { return };
        let own = knowledge.config.node_id.clone();
        let Some(known) = knowledge.members.get(&id).map(Peer::account) else { return };
        let silent_since = self.silent_since(knowledge, hash, complete.start);
        let failed_at = LastSeen::at(complete.failed_at);
        let accusation = Some(Accusation::new(known.incarnation, silent_since, failed_at));
        let by = Accuser { id: &own, strength: Some(complete.evidence), is_lone: complete.is_lone, port_refuses };
        self.hear_account(knowledge, at, (hash, &id), Account { accusation, ..known }, Some(by));
        self.cases.close(hash);
        verdict_at.into_iter().for_each(|due| self.await_call(hash, due));
    }

    /// Returns the start of the silence of a member that did not answer a message sent at `sent`. If this node saw the
    /// member about a round before, that is the start, and peers that saw it later will say so. Otherwise the start is
    /// `sent`, because the member may have called many other nodes in between.
    fn silent_since(&self, knowledge: &Knowledge, hash: NodeHash, sent: Instant) -> LastSeen {
        let round = knowledge.config.gossip_interval * 3 / 2;
        let seen = self.peer(knowledge, hash).map(|peer| peer.pulse.last_seen());
        let seen = seen.filter(|seen| seen.plus(round) >= LastSeen::at(sent));
        LastSeen::at(sent).min(seen.unwrap_or(LastSeen::at(sent)))
    }

    /// Sends the probes of the cases that are due, directly and through relays.
    pub(super) fn probe(&mut self, knowledge: &mut Knowledge, at: Moment) {
        while let Some(hash) = self.cases.next_batch(at.now) {
            let wanted = self.cases.probes(hash, &knowledge.config);
            let Some(id) = self.table.id_of(hash).cloned() else {
                self.cases.forget(hash);
                continue;
            };
            // A relayed probe counts only if both the request and the report arrive. On a lossy network, most of the
            // budget has to go to direct probes.
            let through_others = wanted / 3;
            for _ in 0..wanted - through_others {
                self.probe_once(knowledge, at, hash, &id);
            }
            // If the member is unreachable but still dials out, its successor in hash order has heard from it since.
            let asks_next = through_others > 0 && self.cases.is_time_for_watchers(hash);
            for number in 0..=through_others {
                // When most members have vanished at once, few of those listed as live can relay a probe.
                let helper = match number {
                    1 | 2 if asks_next => self.answering_successor(knowledge, hash, number - 1),
                    _ if number % 2 == 0 => self.draw_answerer(knowledge, at, hash),
                    _ => None,
                };
                self.ask_about(knowledge, at, hash, helper);
            }
            self.ask_to_confirm(knowledge, at, hash);
        }
    }

    /// Returns a random live member that has answered lately, other than `but`.
    fn draw_answerer(&self, knowledge: &mut Knowledge, at: Moment, but: NodeHash) -> Option<Drawn> {
        let answerers: Vec<NodeHash> = self.cases.answerers(at.now).filter(|hash| *hash != but).collect();
        let drawn = *answerers.get(knowledge.random.index(answerers.len()))?;
        self.table.id_of(drawn).filter(|_| self.table.is_live(drawn)).map(|id| (drawn, id.clone()))
    }

    /// Asks `helper`, or a random live member, to probe `target`. The answer includes what the helper knows about the
    /// target.
    pub(super) fn ask_about(&mut self, knowledge: &mut Knowledge, at: Moment, target: NodeHash, helper: Option<Drawn>) {
        if let Some((helper, id)) = helper.or_else(|| self.draw_live(knowledge, &[target], NEVER)) {
            self.spend(knowledge, at.now, Dial::to(&id, Purpose::Ask { helper, target }));
        }
    }

    /// Sends one direct probe, if the budget allows it.
    pub(super) fn probe_once(&mut self, knowledge: &Knowledge, at: Moment, hash: NodeHash, id: &NodeId) {
        self.spend(knowledge, at.now, Dial::to(id, Purpose::Probe(hash)));
    }

    /// Opens an exchange if the probe budget allows it. The budget is per second, so that short rounds do not multiply
    /// it.
    fn spend(&mut self, knowledge: &Knowledge, now: Instant, dial: Dial) {
        let budget = knowledge.config.detection.probe_budget;
        if now >= self.probes_until {
            self.probes_until = now + BUDGET_PERIOD;
            self.probes_left = budget;
        }
        // Relayed probes must leave part of the budget for this node's own cases.
        let kept = if matches!(dial.purpose, Purpose::Relay { .. }) { budget / 8 } else { 0 };
        if self.probes_left > kept {
            self.probes_left -= 1;
            self.dials.push_back(dial);
        }
    }

    /// Probes `target` on behalf of `asked_by`. Returns a report if the result is known at once.
    pub(super) fn relay(
        &mut self,
        knowledge: &Knowledge,
        at: Moment,
        target: NodeHash,
        asked_by: NodeHash,
    ) -> Option<Report> {
        if target == self.own || target == asked_by {
            return None;
        }
        let Some(id) = self.table.id_of(target).filter(|id| knowledge.members.get(id).is_some()) else {
            // A node that can dial nobody never fetches the table, but its callers have supplied it.
            let has_table = self.has_joined() || self.one_way.cannot_dial_out(at.now, knowledge.config.gossip_interval);
            // Then an unknown target is not a member, or has only just joined. It may have moved, or another run may
            // have its name. Report a failure, or a requester that missed the change would wait for one for ever.
            return has_table.then(|| Tidings::report_of(target, false, at.now, at.now));
        };
        self.spend(knowledge, at.now, Dial::to(id, Purpose::Relay { target, asked_by }));
        None
    }

    fn report(&mut self, target: NodeHash, asked_by: NodeHash, is_alive: bool, at: Instant) {
        if let Some(id) = self.table.id_of(asked_by) {
            self.dials.push_back(Dial::to(id, Purpose::Report { to: asked_by, target, is_alive, at }));
        }
    }

    /// Handles the result of a probe that the sender made for this node.
    pub(super) fn hear_report_of_probe(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        Report { target, outcome }: Report,
        has_dialled: bool,
    ) {
        let Some(id) = self.table.id_of(target).cloned() else { return };
        self.cases.answered(at.now, from.hash);
        let sent = match outcome {
            ProbeOutcome::Alive { age_ms } => {
                return self.hear_alive(knowledge, at, (target, &id), from.instant(age_ms));
            }
            // A failure dates from when the probe was sent, which was at least `age_ms` ago.
            ProbeOutcome::Failed { age_ms } => LastSeen::at(at.now).instant() - Duration::from_millis(age_ms),
        };
        if has_dialled && from.refusing.contains(target) {
            self.refusals.confirm(target, from.hash, sent);
        }
        self.cases.fail(target, sent, Some(from.hash));
        self.accuse_if_complete(knowledge, at, target);
    }

    /// Declares a member dead.
    pub(super) fn declare_dead(&mut self, knowledge: &mut Knowledge, at: Moment, id: &NodeId) {
        let (members, mut env) = knowledge.members(at);
        members.declare_dead(&mut env, id);
    }

    /// Declares dead the members that have been suspect for long enough.
    pub(super) fn judge(&mut self, knowledge: &mut Knowledge, at: Moment) {
        while let Some((hash, helpers)) = self.cases.next_last_call(at.now, self.one_way.has_unreachable()) {
            (0..helpers).for_each(|_| self.ask_about(knowledge, at, hash, None));
        }
        loop {
            let peer = |hash| knowledge.members.get(self.table.id_of(hash)?);
            let seen = |hash| Some(peer(hash)?.pulse.last_seen());
            let Some(hash) = self.cases.next_verdict(at.now, &knowledge.config, seen) else { return };
            if let Some(id) = self.table.id_of(hash).cloned() {
                self.declare_dead(knowledge, at, &id);
                self.follow(knowledge, at, true);
            }
        }
    }
}
