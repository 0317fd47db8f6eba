//! Runs the cases: opens them, sends their probes, and accuses.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::{Instant, LastSeen};
use crate::dialect::tidings::view::{NEVER, View};
use crate::dialect::tidings::{MemberRef, membership::HashAndId};
use crate::exchange::Purpose;
use crate::pacer::Dial;
use crate::suspicion::{Account, Accusation, Accuser};
use crate::wire::tidings::NodeHash;

use super::Prober;
use super::case::{Case, MAX_CASES_WITH_EXTRA_PROBES, Step};
use super::doubt::{Input, Role};
use super::doubts::Timer;

/// With this many members in doubt, most of those that are listed as live may have vanished too.
pub(super) const MASS_FAILURE_MIN: usize = 4;

/// A case based on refusals lasts at least two rounds. This caps that time, so that the case can complete before it is
/// given up.
const MAX_REFUSAL_WAIT: Duration = Duration::from_secs(10);

impl Prober<'_> {
    /// Returns a random live member to ask, other than those in `excluded`.
    pub(super) fn draw_helper(&mut self, excluded: &[NodeHash]) -> Option<HashAndId> {
        let view = View { membership: self.membership, detection: self.detection };
        view.draw_live(self.knowledge, self.at.now, excluded, NEVER)
    }

    /// Opens a case on a member that did not answer a message sent at `sent`, and accuses it if the evidence is
    /// complete. No case opens if the member was seen since or is accused, or if this node can dial nobody or is behind
    /// with its probes, unless the case is urgent. Nor does one open without room, unless the member's port refuses.
    /// `is_counted` says whether the failure belongs in this node's failure ratio.
    pub(crate) fn open_case(&mut self, hash: NodeHash, sent: Instant, is_counted: bool) {
        let peer = self.peer(hash);
        let Some(seen) = peer.map(|peer| peer.pulse.last_seen()) else { return };
        // If this node can dial no member, it learns of deaths from its callers instead.
        if self.detection.one_way.cannot_dial_out(self.at.now, self.knowledge.config.gossip_interval) {
            return;
        }
        if seen <= LastSeen::at(sent) {
            let port_refuses = self.is_refused_by(hash);
            let has_probes = !self.knowledge.pacer.holds_back_probes(self.at.now) || self.is_urgent(port_refuses);
            if has_probes && (port_refuses || self.detection.has_room_for_case(self.at.now)) {
                self.begin_case(hash, sent, is_counted, false);
            } else if has_probes && is_counted && !self.detection.doubts.contains(hash) {
                // Otherwise the loss would seem to have ended, and the other cases would open.
                self.detection.links.exchange_failed();
            }
            self.accuse_if_complete(hash);
        } else if is_counted {
            // The member was seen after `sent`, so the exchange was merely lost. At a slow pace, most losses are
            // noticed here, because a later call is answered before the lost one times out.
            self.detection.congestion.note_loss(self.at.now);
            self.detection.links.exchange_failed();
        }
    }

    /// Opens a case unless the member is in doubt already. The flags are those of [`Case`].
    pub(super) fn begin_case(&mut self, hash: NodeHash, sent: Instant, is_counted: bool, is_missing: bool) {
        if self.detection.doubts.contains(hash) {
            return;
        }
        if is_counted {
            self.detection.links.exchange_failed();
        }
        let case = Case::new(sent, self.detection.links.worth(), is_counted, is_missing);
        self.detection.doubts.apply(hash, Input::Missed(case));
        self.detection.doubts.set(Timer::Probe, hash, self.at.now);
    }

    /// Moves the start of an open case back to `end`, by when the member is said to have ended.
    pub(crate) fn backdate_case(&mut self, hash: NodeHash, end: Instant) {
        self.detection.doubts.apply(hash, Input::Case(Step::EndedBy(end)));
    }

    /// Adds a failed probe to a member's case. `relay` is the node that sent it, unless this node did.
    pub(super) fn count_failure(&mut self, hash: NodeHash, sent: Instant, relay: Option<NodeHash>) {
        let worth = self.detection.links.worth();
        self.detection.doubts.apply(hash, Input::Case(Step::Failed { sent, relay, worth }));
        self.accuse_if_complete(hash);
    }

    /// Accuses a member if the evidence of its case is complete.
    ///
    /// Protocol: `accusation`, `refused-case`, `unaided-case`.
    pub(super) fn accuse_if_complete(&mut self, hash: NodeHash) {
        let Some(case) = self.detection.doubts.case(hash) else { return };
        let Some((id, peer)) = self.membership.table.id_of(hash).zip(self.peer(hash)) else { return };
        let config = &self.knowledge.config;
        let live = self.membership.known_live(self.knowledge);
        let answering = self.detection.links.answerers(self.at.now).filter(|other| *other != hash).count();

        // Refusals are immediate, so they would add up before a live member has had its turn to call.
        let port_refuses = self.is_refused_by(hash);
        let is_too_soon =
            port_refuses && case.failed_at < case.start + MAX_REFUSAL_WAIT.min(config.gossip_interval * 2);
        // A watcher with enough refusals does not wait for the rest of the evidence.
        let early_verdict_at = self.early_verdict_at(hash);
        // A full window drops the requests to helpers, and the dials to many vanished hosts keep it full.
        let is_unaided = self.detection.congestion.is_throttled(self.at.now) && case.has_own_instants();
        let helpers = if is_unaided { 0 } else { answering };
        if early_verdict_at.is_none() && (is_too_soon || !case.is_complete(helpers, live, config)) {
            return;
        }

        // A lack of answers does not mean isolation if the other nodes cannot be dialled either.
        let is_called = self.detection.one_way.is_called(self.at.now, config.gossip_interval);
        let is_lone = early_verdict_at.is_none() && answering == 0 && live > 2 && !(case.is_missing && is_called);
        let (own, known) = (config.node_id.clone(), peer.account());
        let silent_since = self.silent_since(hash, case.start);
        let accusation = Some(Accusation::new(known.incarnation, silent_since, LastSeen::at(case.failed_at)));
        let by = Accuser { id: &own, strength: Some(case.strength()), is_lone, port_refuses };

        if is_lone && !is_called {
            self.detection.reach.hear_nobody(self.membership.table.live());
        }
        self.knowledge.stats.accusations += 1;
        self.hear_account(MemberRef { hash, id }, Account { accusation, ..known }, None, Some(by));
        self.detection.doubts.apply(hash, Input::CaseDropped);
        if let Some(due) = early_verdict_at {
            self.detection.doubts.apply(hash, Input::Role(Some(Role::Watcher { due })));
            self.detection.doubts.set(Timer::EarlyVerdict, hash, due);
        }
    }

    /// Returns the start of the silence of a member that did not answer a message sent at `sent`. If this node saw the
    /// member about a round before, that is the start, and peers that saw it later will say so. Otherwise the start is
    /// `sent`, because the member may have called many other nodes in between.
    fn silent_since(&self, hash: NodeHash, sent: Instant) -> LastSeen {
        let about_a_round = self.knowledge.config.gossip_interval * 3 / 2;
        let sent = LastSeen::at(sent);
        let Some(peer) = self.peer(hash) else { return sent };
        let seen = peer.pulse.last_seen();
        if seen.plus(about_a_round) >= sent { sent.min(seen) } else { sent }
    }

    /// Queues the probes that are due, directly and through other members.
    pub(crate) fn probe(&mut self) {
        while let Some((_, hash)) = self.detection.doubts.pop(Timer::Probe, self.at.now) {
            let Some(id) = self.membership.table.id_of(hash) else {
                self.detection.dismiss(hash);
                continue;
            };
            let is_slow = self.pace(Some(hash)).is_slow && !self.expects_refusal(hash);
            let (doubts, worth) = (&mut self.detection.doubts, self.detection.links.worth());
            let Some(turn) = doubts.case(hash).and_then(|case| case.turn(worth, is_slow, &self.knowledge.config))
            else {
                doubts.apply(hash, Input::CaseDropped);
                continue;
            };
            doubts.apply(hash, Input::Case(Step::Probed { per_batch: turn.per_batch }));
            doubts.set(Timer::Probe, hash, self.at.now + turn.interval);

            if turn.probes {
                self.probe_once(hash, id);
            }
            if turn.asks_helper {
                let helper = self.next_helper(hash);
                self.ask_about(hash, helper);
            }
            if turn.begins_batch {
                self.ask_watchers(hash);
                self.ask_to_confirm(hash);
            }
        }
    }

    /// Asks a member's successors in hash order. If it is unreachable but still dials out, they have heard from it.
    fn ask_watchers(&mut self, hash: NodeHash) {
        let doubts = &self.detection.doubts;
        if doubts.cases_len() <= MAX_CASES_WITH_EXTRA_PROBES
            && doubts.case(hash).is_some_and(Case::is_time_for_watchers)
        {
            for skipped in 0..=usize::from(self.detection.links.is_lossy()) {
                if let Some(successor) = self.view().answering_successor(self.knowledge, hash, skipped) {
                    self.ask_about(hash, Some(successor));
                }
            }
        }
    }

    /// Returns the members that were asked to probe `target` in its case.
    pub(super) fn helpers(&self, target: NodeHash) -> impl Iterator<Item = NodeHash> {
        self.detection.doubts.case(target).into_iter().flat_map(|case| case.helpers.iter().copied())
    }

    /// Returns a member to ask about `target`, preferably one that this case has not asked yet. Members that have answered
    /// lately come first: when most members have vanished at once, few of those listed as live can relay a probe.
    pub(super) fn next_helper(&mut self, target: NodeHash) -> Option<HashAndId> {
        let view = View { membership: self.membership, detection: self.detection };
        let asked: Vec<NodeHash> = self.helpers(target).chain([target]).collect();
        if let Some(answerer) = view.draw_answerer(self.knowledge, self.at, &asked) {
            return Some(answerer);
        }
        let asks_again = self.knowledge.random.chance(1, 2) && self.detection.doubts.undecided_len() > MASS_FAILURE_MIN;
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
            self.detection.doubts.apply(target, Input::Case(Step::Asked(helper)));
            self.want_for_case(Dial::to(&id, Purpose::Ask { helper, target }), self.has_refused_case(target));
        }
    }

    /// Queues one direct probe.
    pub(crate) fn probe_once(&mut self, hash: NodeHash, id: &NodeId) {
        let connects_at_once = self.skips_datagram(self.is_said_to_refuse(hash));
        let dial = Dial {
            expects_refusal: self.expects_refusal(hash),
            connects_at_once,
            ..Dial::to(id, Purpose::Probe(hash))
        };
        self.want_for_case(dial, self.has_refused_case(hash) || self.is_said_to_refuse(hash));
    }
}
