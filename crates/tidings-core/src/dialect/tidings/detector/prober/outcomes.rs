//! Says what the outcome of each exchange means.
//!
//! Every exchange tells something about its peer, and about this node's own links. An answer clears the peer, and shows
//! how long round trips take. A missing answer starts probes or adds to their evidence, unless the fault was this
//! node's.

use crate::basics::time::Instant;
use crate::dialect::tidings::membership::Sender;
use crate::exchange::{Outcome, Pending, Priority, Purpose};
use crate::health::{MemberCounts, TimedAnswer};
use crate::knowledge::Knowledge;
use crate::pacer::{Carrier, Dial};
use crate::wire::tidings::NodeHash;

use super::Prober;
use super::constants::{MASS_FAILURE_MIN, MASS_FAILURE_ONE_IN, MAX_UNDELIVERED};
use super::records::Undelivered;

impl Prober<'_> {
    /// Handles an exchange that a live member has opened.
    pub(crate) fn called(&mut self, by: NodeHash) {
        self.detector.records.one_way.called(self.at.now, by, self.knowledge.config.gossip_interval);
        self.detector.records.reach.hear_peer();
        self.detector.suspicions.note_call(self.at.now, by);
    }

    /// Handles a message from a member that counts `listed` live members.
    pub(crate) fn hear_member_count(&mut self, listed: usize) {
        let counts = MemberCounts {
            expected: listed.min(self.knowledge.config.limits.max_nodes),
            known: self.knowledge.members.len() + 1,
            has_table: self.view().has_table(self.knowledge, self.at.now),
        };
        self.knowledge.health.note_member_counts(self.at.now, self.knowledge.rounds, counts);
    }

    /// Handles an answer in an exchange that this node opened. `pending` is set for the first answer.
    ///
    /// Protocol: `wrong-answerer`.
    pub(crate) fn answered(&mut self, pending: Option<Pending>, from: Sender<'_>, carrier: Carrier) {
        let by = from.hash;
        self.note_answer(by);
        self.detector.suspicions.renew_deadline(self.at.now, &self.knowledge.config, by);
        self.detector.records.one_way.answered(by);
        self.detector.records.reach.hear_peer();

        let Some(Pending { purpose, sent, carried_since, is_late }) = pending else { return };
        // The delay of a busy member says nothing about the links, or about other members.
        // Nor does the time that a piece of a transfer takes.
        if from.extras.busy_for.is_none() && !matches!(purpose, Purpose::Transfer(_)) {
            self.time_answer(by, carrier, carried_since);
        }

        match purpose.dialled() {
            Some(hash) if hash == by => self.detector.records.reach.record(hash, true),
            Some(hash) if purpose.is_probe() => self.probe_failed(hash, sent),
            _ => {}
        }

        match purpose {
            // Another node may have the target's address by now. A late answer corrects the failure that was reported.
            Purpose::Relay { target, asked_by } if by == target || !is_late => {
                self.report(target, asked_by, by == target, from.lived);
            }
            Purpose::Round(_) | Purpose::Parcel { .. } | Purpose::News(_)
                if is_late && from.extras.busy_for.is_some() =>
            {
                let was_loss = !matches!(purpose, Purpose::News(_)) && self.policy().counts_as_loss(by);
                self.knowledge.health.note_gossip(true);
                self.knowledge.health.take_back_losses(u8::from(was_loss));
            }
            _ if is_late => {}
            // A different node answered at the address: the member has ended, or another run of its name is about to
            // replace it.
            Purpose::Round(hash) | Purpose::Parcel { to: hash, .. } if hash != by => {
                self.begin_probing(hash, sent, false)
            }
            Purpose::Probe(hash) if hash != by => self.count_failure(hash, sent, None),
            Purpose::Round(_) | Purpose::Parcel { .. } => {
                self.knowledge.health.note_gossip(true);
                self.knowledge.health.note_round_exchange(true);
            }
            Purpose::News(_) => self.knowledge.health.note_gossip(true),
            _ => {}
        }
    }

    /// Reports the round trip of a question that was `sent` on `carrier` then, and slows the pacer if local health
    /// asks.
    fn time_answer(&mut self, member: NodeHash, carrier: Carrier, sent: Instant) {
        let now = self.at.now;
        let Knowledge { health, members, pacer, rounds, .. } = &mut *self.knowledge;
        let peer = self.membership.table.id_of(member).and_then(|id| members.get(id));
        let answer = TimedAnswer { member, peer, carrier, round_trip: now.saturating_duration_since(sent) };
        if health.note_round_trip(now, *rounds, answer) {
            pacer.allowance.cut_for_congestion(now);
        }
    }

    /// Handles an exchange that this node opened and that got no answer. `outcome` is `None` if the exchange is still
    /// open but has timed out.
    ///
    /// Protocol: `local-failure`, `closed-probes`.
    pub(crate) fn failed(&mut self, pending: Pending, outcome: Option<Outcome>) {
        let Pending { purpose, sent, .. } = pending;
        if let Purpose::Deliver(to) = purpose {
            return self.knowledge.messages.outbox.exchange_over(self.at.now, to);
        }

        // This node's own faults are no evidence against a peer.
        if !self.policy().counts_silence_since(sent) || matches!(outcome, Some(Outcome::NotOpened | Outcome::Cancelled))
        {
            // A node that is cut off still counts the failure in its sample of reach. If only answers counted, those
            // from its own side of the partition would make it seem connected again.
            if let Purpose::Probe(hash) = purpose
                && self.detector.records.reach.is_minority()
            {
                self.detector.records.reach.record(hash, false);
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
        if matches!(purpose, Purpose::Round(_) | Purpose::Parcel { .. } | Purpose::News(_)) {
            self.knowledge.health.note_gossip(false);
        }

        match purpose {
            Purpose::Round(hash) | Purpose::Parcel { to: hash, .. } => self.round_failed(hash, sent, outcome),
            // When many members have vanished at once, rounds alone find too few of them.
            Purpose::News(hash) | Purpose::Ask { helper: hash, .. } if self.misses_many() => {
                self.begin_probing(hash, sent, false);
            }
            Purpose::Probe(hash) => {
                // A node at its connection limit closes all probes of a moment, so together they count as one failure.
                // They do count, because a proxy does the same when the node behind it has crashed.
                let is_repeat = self.detector.suspicions.series(hash).is_some_and(|it| it.has_failure_at(sent));
                if is_repeat && outcome == Some(Outcome::Failed) {
                    return self.accuse_if_complete(hash);
                }
                self.count_failure(hash, sent, None);
            }
            Purpose::Keep(hash) => self.confirm_hangup(hash),
            Purpose::Relay { target, asked_by } => self.report(target, asked_by, false, sent),
            Purpose::Report { to, target, is_alive, at: then } => {
                self.detector.records.undelivered.truncate(MAX_UNDELIVERED - 1);
                self.detector.records.undelivered.push_front(Undelivered { to, target, is_alive, at: then });
            }
            _ => {}
        }
    }

    /// Handles a probe that was never sent, because too many dials were waiting for their answers.
    pub(crate) fn probe_dropped(&mut self, member: NodeHash) {
        self.detector.records.reach.probe_dropped(member);
    }

    /// Handles a round's exchange or a parcel that was sent to a member at `sent`, and got no answer. Starts to probe the member if
    /// it is trusted, unless it counts as unreachable with this miss.
    fn round_failed(&mut self, hash: NodeHash, sent: Instant, outcome: Option<Outcome>) {
        // A missing answer from an unreachable member proves nothing.
        if !self.detector.answers(hash) {
            return;
        }

        if let Some(id) = self.membership.table.id_of(hash)
            && let Some(peer) = self.knowledge.members.get(id)
        {
            let interval = self.knowledge.config.gossip_interval;
            self.detector.records.one_way.unanswered(self.at.now, hash, peer.pulse.last_seen(), interval);
            if self.detector.is_unreachable(hash) {
                return self.mark_unreachable(hash, id, 1);
            }
        }

        // A refusal says nothing about packet loss.
        let is_loss =
            outcome.is_none_or(|outcome| outcome.shows_loss().is_some()) && self.policy().counts_as_loss(hash);
        let was_successor = self.view().successor(self.knowledge).is_some_and(|(successor, _)| successor == hash);
        self.begin_probing(hash, sent, is_loss);
        if self.is_refused_by(hash) {
            self.call_orphan(hash);
        }

        // Try the following member at once. If several neighbours end together, each would otherwise take another round
        // to be missed.
        if was_successor
            && !self.detector.trusts(hash)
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
        let missed = self.detector.suspicions.undecided_len();
        missed >= MASS_FAILURE_MIN && missed * MASS_FAILURE_ONE_IN >= self.membership.table.live()
    }
}
