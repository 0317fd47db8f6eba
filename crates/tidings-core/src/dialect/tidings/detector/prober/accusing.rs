//! Starts to probe a member that has not answered, and accuses it once enough probes have failed.
//!
//! A node that no peer answers is probably cut off itself. It still accuses, so that its own list follows what it can
//! reach. But such a *lone* accusation is not passed on.

use crate::basics::time::{Instant, LastSeen};
use crate::dialect::tidings::MemberRef;
use crate::knowledge::Knowledge;
use crate::suspicion::{Accusation, Accuser, LivenessReport};
use crate::wire::tidings::NodeHash;

use super::Prober;

impl Prober<'_> {
    /// Starts to probe a trusted member that did not answer a message sent at `sent`, and accuses it if the evidence is
    /// complete. `is_loss` says whether the failure counts as packet loss.
    ///
    /// No probing starts if the member was seen since, if this node can dial nobody, or if it cannot afford the probes.
    pub(crate) fn begin_probing(&mut self, hash: NodeHash, sent: Instant, is_loss: bool) {
        let now = self.at.now;
        let Some(seen) = self.peer(hash).map(|peer| peer.pulse.last_seen()) else { return };
        // If this node can dial no member, it learns of deaths from its callers instead.
        if self.detector.cannot_dial_out(now, &self.knowledge.config) {
            return;
        }

        if seen <= LastSeen::at(sent) {
            let port_refuses = self.is_refused_by(hash);
            let has_budget = !self.knowledge.pacer.holds_back_probes(now) || self.is_urgent(port_refuses);
            let has_room = self.policy().may_probe_several() || self.detector.suspicions.probing_len() == 0;
            let Knowledge { health, config, .. } = &mut *self.knowledge;
            if has_budget && (port_refuses || has_room) {
                self.detector.suspicions.begin_probing(health, config, now, hash, sent, is_loss);
            } else if has_budget && is_loss && self.detector.trusts(hash) {
                // The failure still counts as loss. If it did not, the measured loss would fall, and local health would
                // let this node probe all silent members again.
                health.note_round_exchange(false);
            }
            self.accuse_if_complete(hash);
        } else if is_loss {
            // The member was seen after `sent`, so the exchange was merely lost. With long timeouts, most losses are
            // noticed here, because a later call is answered before the lost one times out.
            self.knowledge.health.note_lost_exchange(now);
            self.knowledge.health.note_round_exchange(false);
        }
    }

    /// Lets the failed probes of a member count from `end` on. A peer has reported that the member had left by then.
    pub(crate) fn backdate_probing(&mut self, hash: NodeHash, end: Instant) {
        self.detector.suspicions.backdate(hash, end);
    }

    /// Adds a failed probe to a member's evidence. `relay` is the node that sent it, unless this node did.
    pub(super) fn count_failure(&mut self, hash: NodeHash, sent: Instant, relay: Option<NodeHash>) {
        self.detector.suspicions.add_failure(self.knowledge.policy(self.at.now), hash, sent, relay);
        self.accuse_if_complete(hash);
    }

    /// Accuses a member that is being probed, if the evidence is complete.
    ///
    /// Protocol: `accusation`, `refused-series`, `unaided-accusation`.
    pub(super) fn accuse_if_complete(&mut self, hash: NodeHash) {
        let Some(series) = self.detector.suspicions.series(hash) else { return };
        let Some((id, member)) = self.membership.table.id_of(hash).zip(self.member(hash)) else { return };
        let (policy, config) = (self.policy(), &self.knowledge.config);
        // Unlike the table's count, this includes the members that were not heard of since a long pause.
        let live = self.membership.known_live(self.knowledge);
        let answering = self.detector.answerers(self.at.now).filter(|other| *other != hash).count();

        let port_refuses = member.has_refused(config);
        let is_too_soon = port_refuses && !series.outlasts_refusals(config);
        // The node that keeps a connection to the member, its watcher, needs no other evidence once that has ended and
        // enough nodes are refused.
        let early_verdict_at =
            self.detector.suspicions.watchers_verdict_at(policy, member, self.membership.table.live());
        let is_unaided = policy.may_accuse_unaided() && series.has_enough_own_failures();
        let helpers = if is_unaided { 0 } else { answering };
        if early_verdict_at.is_none() && (is_too_soon || !series.is_complete(helpers, live, config)) {
            return;
        }

        // If this node gets calls but no answers, the others may all be behind firewalls, like the member. It is then
        // not cut off.
        let is_called = self.detector.records.one_way.is_called(self.at.now, config.gossip_interval);
        let is_lone =
            early_verdict_at.is_none() && answering == 0 && live > 2 && !(series.is_overdue_caller() && is_called);
        let (own, known) = (config.node_id.clone(), member.peer.liveness_report());
        let silent_since = self.silent_since(member.peer.pulse.last_seen(), series.start());
        let accusation = Some(Accusation::new(known.incarnation, silent_since, LastSeen::at(series.failed_at())));
        let by = Accuser { id: &own, strength: Some(series.strength()), is_lone, port_refuses };

        if is_lone && !is_called {
            self.detector.records.reach.hear_nobody(self.membership.table.live());
        }
        self.knowledge.stats.accusations += 1;
        self.hear_liveness(MemberRef { hash, id }, LivenessReport { accusation, ..known }, None, Some(by));
        self.detector.suspicions.stop_probing(hash);
        if let Some(due) = early_verdict_at {
            self.detector.suspicions.become_watcher(hash, due);
        }
    }

    /// Returns the start of the silence of a member that did not answer a message sent at `sent`. If this node has
    /// `seen` the member about a round before, that is the start, and peers that saw it later will say so. Otherwise
    /// the start is `sent`, because the member may have called many other nodes in between.
    fn silent_since(&self, seen: LastSeen, sent: Instant) -> LastSeen {
        let about_a_round = self.knowledge.config.gossip_interval * 3 / 2;
        let sent = LastSeen::at(sent);
        if seen.plus(about_a_round) >= sent { sent.min(seen) } else { sent }
    }
}
