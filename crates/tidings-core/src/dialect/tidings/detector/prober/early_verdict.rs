//! Dials a member whose process seems to have been killed.
//!
//! Each node keeps a connection to its predecessor in hash order, and is that member's *watcher*. When the connection
//! ends and new ones are refused, the watcher can declare the member dead within two seconds.
//! `suspicions/early_verdict.rs` has the rules; this file makes the dials that they need.

use crate::basics::time::{Instant, LastSeen};
use crate::dialect::tidings::detector::suspicions::{AfterRefusal, EarlyStep};
use crate::dialect::tidings::{MemberRef, news::Change};
use crate::exchange::{Priority, Purpose};
use crate::pacer::Dial;
use crate::status::snapshot::Liveness;
use crate::suspicion::{Accusation, LivenessReport};
use crate::wire::tidings::{NodeHash, Status};

use super::constants::{MAX_SILENT_FOR_SHORTCUTS, WITNESSES};
use super::{Prober, find};

impl Prober<'_> {
    /// Handles the end of the connection that this node has kept to a member.
    pub(crate) fn hung_up(&mut self, member: NodeHash) {
        // A member that has left is expected to end.
        if self.membership.peer(self.knowledge, member).is_some_and(|peer| peer.liveness() == Liveness::Left) {
            return;
        }
        self.note_hangup(member);
        self.begin_probing(member, self.at.now, false);
        self.call_orphan(member);
    }

    /// Handles the end of the connection that a member has kept to this node. Members close those for many reasons, so
    /// probing waits until a dial has failed.
    pub(crate) fn note_hangup(&mut self, member: NodeHash) {
        self.detector.suspicions.note_hangup(self.at.now, member);
    }

    /// Handles a failed dial: starts to probe the member if it has hung up, and is still trusted.
    pub(super) fn confirm_hangup(&mut self, member: NodeHash) {
        if self.has_hung_up(member) && self.detector.trusts(member) {
            self.begin_probing(member, self.at.now, false);
            self.call_orphan(member);
        }
    }

    /// Calls the first of this node's predecessors that is trusted, if `watcher` is among those in between. Nobody sees
    /// the hangup of a member that is killed together with its watcher.
    ///
    /// Protocol: `orphan-call`.
    pub(super) fn call_orphan(&mut self, watcher: NodeHash) {
        let mut predecessors = self.membership.table.predecessors(self.membership.own, MAX_SILENT_FOR_SHORTCUTS);
        let mut silent = predecessors.by_ref().take_while(|(hash, _)| !self.detector.trusts(*hash));
        if silent.any(|(hash, _)| hash == watcher)
            && let Some((orphan, id)) = predecessors.find(|(hash, _)| self.detector.trusts(*hash))
            && orphan != self.membership.own
        {
            let dial = Dial::to(id, Purpose::Round(orphan)).with(Priority::Vital);
            self.want(Dial { expects_refusal: true, ..dial });
        }
    }

    /// Handles a member's refusal of a dial that started at `sent`.
    pub(super) fn refused(&mut self, hash: NodeHash, sent: Instant) {
        let Some(member) = find(self.membership, self.knowledge, hash) else { return };
        match self.detector.suspicions.note_refusal(self.knowledge.policy(self.at.now), member, sent) {
            AfterRefusal::Nothing => {}
            AfterRefusal::Probe => self.confirm_hangup(hash),
            AfterRefusal::MayAccuse => self.accuse_if_complete(hash),
            AfterRefusal::Verdict => {
                self.renew_accusation(hash, sent);
                self.judge_early(hash);
            }
        }
    }

    /// Moves the accusation's last failure forward to the dial that the member refused at `sent`. The first refusals
    /// follow the member's last sign of life so closely that, after a few slow relays, that sign would seem to refute
    /// them.
    fn renew_accusation(&mut self, hash: NodeHash, sent: Instant) {
        let Some((id, peer)) = self.membership.member(self.knowledge, hash) else { return };
        let (id, known) = (id.clone(), peer.liveness_report());
        let Some(standing) = known.standing() else { return };
        let accusation = Some(Accusation::new(known.incarnation, standing.silent_since, LastSeen::at(sent)));
        self.hear_liveness(MemberRef { hash, id: &id }, LivenessReport { accusation, ..known }, None, None);
    }

    /// Handles a peer's report that a member's port refuses connections. If `status` is live, this node may stop
    /// probing the member, and mark it as unreachable. Otherwise it may become a witness, which probes the member, or a
    /// bystander. If `status` is dead, either one schedules its own verdict.
    ///
    /// Protocol: `witnesses`.
    pub(crate) fn hear_of_refusal(&mut self, MemberRef { hash, id }: MemberRef<'_>, status: Status) {
        let now = self.at.now;
        if self.detector.is_unreachable(hash) {
            return;
        }
        if let Status::Live { .. } = status {
            // The member is unreachable but calls the sender, which will notice if the calls stop.
            let has_failed = self.detector.suspicions.series(hash).is_some_and(|series| series.unanswered() > 0);
            if has_failed && !self.has_hung_up(hash) {
                self.detector.suspicions.stop_probing(hash);
                self.detector.records.one_way.mark_unreachable(hash);
            }
            return;
        }

        let (config, suspicions) = (&self.knowledge.config, &self.detector.suspicions);
        if !config.detect_refusals || !suspicions.may_hurry(now, config, hash) {
            return;
        }
        if !suspicions.has_role(hash) && suspicions.undecided_len() <= MAX_SILENT_FOR_SHORTCUTS {
            let is_witness = self.knowledge.random.chance(WITNESSES, self.membership.table.live().max(WITNESSES));
            if is_witness {
                self.probe_once(hash, id);
            }
            self.detector.suspicions.take_role(now, hash, is_witness);
        }
        if matches!(status, Status::Dead { .. })
            && let Some(member) = find(self.membership, self.knowledge, hash)
        {
            self.detector.suspicions.follow_watcher(self.knowledge.policy(now), member);
        }
    }

    /// Takes the steps of early verdicts that are due.
    pub(crate) fn judge_refusing(&mut self) {
        let membership = self.membership;
        while let Some((member, step)) =
            self.detector.suspicions.pop_early_step(self.at.now, |hash| find(membership, self.knowledge, hash))
        {
            let Some(id) = membership.table.id_of(member) else { continue };
            match step {
                EarlyStep::WatcherDials => {
                    let dial = Dial::to(id, Purpose::Keep(member)).with(Priority::Vital);
                    self.want(Dial { expects_refusal: true, ..dial });
                }
                EarlyStep::BystanderDials => {
                    let dial = Dial::to(id, Purpose::Probe(member));
                    self.want_for_probe(Dial { expects_refusal: true, connects_at_once: true, ..dial }, true);
                }
                EarlyStep::Verdict => self.judge_early(member),
            }
        }
    }

    /// Declares a suspect dead before its silence would, if that is allowed, and spreads the verdict.
    fn judge_early(&mut self, hash: NodeHash) {
        if let Some(member) = find(self.membership, self.knowledge, hash)
            && self.detector.suspicions.judge_early(self.knowledge.policy(self.at.now), member)
        {
            self.carry_out_verdict(hash);
            self.news.note(self.at, hash, Change::AccusedOrRefuted);
        }
    }
}
