//! Says what the outcome of each exchange means for its peer.

use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::Instant;
use crate::dialect::tidings::membership::Sender;
use crate::exchange::{Outcome, Pending, Priority, Purpose};
use crate::members::Peer;
use crate::pacer::{Carrier, Dial};
use crate::wire::tidings::NodeHash;

use super::case::{BATCH, Step};
use super::doubt::Input;
use super::probing::MASS_FAILURE_MIN;
use super::relay::{MAX_UNDELIVERED, Undelivered};
use super::{Prober, congestion};

/// Unanswered news also opens a case once one in this many members does not answer.
const MASS_FAILURE_ONE_IN: usize = 8;

/// Joins that are still news explain why a node lacks up to one in this many members.
const NEWCOMERS_ONE_IN: usize = 8;

/// A new node has this many rounds to get the table. That suffices on a link that merely loses a third of its packets.
const ROUNDS_TO_JOIN: u64 = 10;

/// For this many rounds, a node may have known nothing but a full link. The limit bounds the harm on a link that is merely
/// long and lossy.
const ROUNDS_AS_NEWCOMER: u64 = 180;

/// A shorter round trip than this has no room for a queue.
const NEARBY: Duration = Duration::from_millis(50);

/// Distance seldom explains a longer round trip than this.
const FARTHEST: Duration = Duration::from_millis(300);

impl Prober<'_> {
    /// Handles an exchange that a live member has opened.
    pub(crate) fn called(&mut self, by: NodeHash) {
        self.detection.one_way.called(self.at.now, by, self.knowledge.config.gossip_interval);
        self.detection.reach.hear_peer();
        // A call right after a hangup may be the member's last message.
        self.detection.hangup.take_if(|hangup| hangup.member == by && self.at.now > hangup.at + BATCH);
    }

    /// Handles a message from a member that counts `listed` live members. Throttles this node if a storm seems to crowd it
    /// out: it loses much, and cannot get the table.
    ///
    /// A node that starts behind a full link has no other evidence. It has seen no calm times, and hears no refutations.
    ///
    /// Protocol: `crowded-out`.
    pub(crate) fn hear_member_count(&mut self, listed: usize) {
        if !(ROUNDS_TO_JOIN..ROUNDS_AS_NEWCOMER).contains(&self.knowledge.rounds) || !self.detection.links.loses_much()
        {
            return;
        }

        let expected = listed.min(self.knowledge.config.limits.max_nodes);
        let lacks_members = expected - expected / NEWCOMERS_ONE_IN > self.knowledge.members.len() + 1;
        if lacks_members || !self.view().has_table(self.knowledge, self.at.now) {
            self.detection.congestion.note_crowding_out(self.at.now);
        }
    }

    /// Records that a member has answered this node, or done what it was asked.
    pub(super) fn note_answer(&mut self, by: NodeHash) {
        self.detection.links.answered(self.at.now, by);
        self.detection.doubts.apply(by, Input::Case(Step::Answered));
    }

    /// Handles an answer in an exchange that this node opened. `pending` is set for the first answer.
    ///
    /// Protocol: `wrong-answerer`.
    pub(crate) fn answered(&mut self, pending: Option<Pending>, from: Sender<'_>, carrier: Carrier) {
        let by = from.hash;
        self.note_answer(by);
        self.renew_deadline(by);
        self.detection.one_way.answered(by);
        self.detection.reach.hear_peer();

        let Some(Pending { purpose, sent, carried_since, is_late }) = pending else { return };
        // The delay of a busy member says nothing about the links, or about other members.
        // Nor does the time that a piece of a transfer takes.
        if from.extras.busy_for.is_none() && !matches!(purpose, Purpose::Transfer(_)) {
            let round_trips = match carrier {
                Carrier::Datagrams => &mut self.detection.in_datagrams,
                Carrier::Connection => &mut self.detection.over_connections,
                Carrier::Reused => &mut self.detection.over_reused,
            };
            let round_trip = self.at.now.saturating_duration_since(carried_since);
            round_trips.took(round_trip);
            if carrier != Carrier::Connection {
                self.detection.has_reused_last = carrier == Carrier::Reused;
            }
            self.note_round_trip(by, carrier, round_trip);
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
                let was_counted = matches!(purpose, Purpose::Round(_)) && !self.pace(Some(by)).expects_lateness;
                self.detection.links.discount(u8::from(was_counted));
            }
            _ if is_late => {}
            // A different node answered at the address: the member has ended, or another run of its name is about to
            // replace it.
            Purpose::Round(hash) if hash != by => self.open_case(hash, sent, false),
            Purpose::Probe(hash) if hash != by => self.count_failure(hash, sent, None),
            Purpose::Round(_) => {
                self.detection.unanswered /= 2;
                self.detection.links.exchange_succeeded();
            }
            Purpose::News(_) => self.detection.unanswered /= 2,
            _ => {}
        }
    }

    /// Looks for a queue in the round trip of an answer. Skips new connections, whose handshakes add round trips. Also
    /// skips the answer if either side is short of processor time, which explains any delay.
    pub(super) fn note_round_trip(&mut self, by: NodeHash, carrier: Carrier, round_trip: Duration) {
        let Some(peer) = self.peer(by) else { return };
        let is_excused = self.pace(None).is_cpu_starved || self.detection.busy.is_spared(self.at.now, by);
        if carrier == Carrier::Connection || is_excused {
            return;
        }

        let is_datagram = carrier == Carrier::Datagrams;
        let hides_queue = is_datagram && self.hides_queue(peer, round_trip);
        let answer = congestion::Answer { round_trip, base: peer.base_round_trip(), is_datagram, hides_queue };
        if self.detection.congestion.note_answer(self.at.now, answer) {
            self.knowledge.pacer.allowance.cut_for_congestion(self.at.now);
        }
    }

    /// Returns whether even the shortest round trip to `peer` seems to include a queue. One that was there when this node
    /// started looks like distance, so it takes severe loss to reveal it, or heavy loss and a false accusation.
    ///
    /// Protocol: `hidden-queue`.
    fn hides_queue(&self, peer: &Peer, round_trip: Duration) -> bool {
        // The first question to a member takes two round trips, for the token.
        let shortest =
            if peer.round_trip().is_some() { round_trip.min(peer.base_round_trip()) } else { round_trip / 2 };
        let links = &self.detection.links;
        let is_storm = links.loses_much() && self.detection.congestion.has_recent_refutation(self.at.now);
        self.knowledge.rounds < ROUNDS_AS_NEWCOMER
            && ((is_storm && shortest > NEARBY) || (links.loses_severely() && shortest > FARTHEST))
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
        if sent < self.detection.woke_at || matches!(outcome, Some(Outcome::NotOpened | Outcome::Cancelled)) {
            // A node that is cut off still counts the failure in its sample of reach. If only answers counted, those
            // from its own side of the cut would make it seem connected again.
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
                // A node at its connection limit closes all probes of a moment, so together they count as one failure.
                // They do count, because a proxy does the same when the node behind it has crashed.
                let is_repeat = self.detection.doubts.case(hash).is_some_and(|case| case.has_failure_at(sent));
                if is_repeat && outcome == Some(Outcome::Failed) {
                    return self.accuse_if_complete(hash);
                }
                self.count_failure(hash, sent, None);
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
        if self.detection.doubts.contains(hash) || self.detection.one_way.is_unreachable(hash) {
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
        let is_counted =
            outcome.is_none_or(|outcome| outcome.shows_loss().is_some()) && !self.pace(Some(hash)).expects_lateness;
        let was_successor = self.view().successor(self.knowledge).is_some_and(|(successor, _)| successor == hash);
        self.open_case(hash, sent, is_counted);
        if self.is_refused_by(hash) {
            self.call_orphan(hash);
        }

        // Try the following member at once. If several neighbours end together, each would otherwise take another round
        // to be missed.
        if was_successor
            && self.detection.doubts.contains(hash)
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
        let missed = self.detection.doubts.undecided_len();
        missed >= MASS_FAILURE_MIN && missed * MASS_FAILURE_ONE_IN >= self.membership.table.live()
    }

    /// Takes `failures` out of the failure ratio if the member has never answered: they say nothing about the network.
    pub(super) fn discount(&mut self, id: &NodeId, failures: u8) {
        if self.knowledge.members.get(id).is_some_and(|peer| !peer.has_proved_itself()) {
            self.detection.links.discount(failures);
        }
    }
}
