//! Keeps a fault from harming the members that it does not touch: verifies accusations, and finds out whether this node
//! is the one that is cut off.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::config::Config;
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::pacer::Carrier;
use crate::suspicion::{Account, Accuser, ReachSample, time_to_refute};
use crate::wire::tidings::NodeHash;

use super::detection::{Detection, Refuted};
use super::membership::{HashAndId, is_wanted};
use super::news::Change;
use super::prober::Prober;
use super::view::{Among, NEVER, View};

/// Up to this many false accusations are refuted in time, and at little cost.
const FEW_ACCUSATIONS: usize = 8;

/// A busy node checks refused ports this far apart, whatever its allowance.
const URGENT_INTERVAL: Duration = Duration::from_millis(200);

/// The most accusations to examine for their accusers.
const MAX_ACCUSATIONS_SCANNED: usize = 64;

/// Accusations that are older than a refuted one by more than this have another cause.
const SAME_OUTAGE: Duration = Duration::from_secs(120);

/// A node samples its reach if half of this many next members in hash order are accused. It and the members that it
/// calls find those first.
const NEIGHBOURS: usize = 8;

/// The number of members that a sample probes in each round.
const SAMPLED_PER_ROUND: usize = 16;

/// The same for a busy node, which samples only to learn that it is no longer cut off.
const SAMPLED_WHILE_BUSY: usize = 2;

/// Among fewer live members, verdicts come as soon as a sample's result.
const MIN_SAMPLED_CLUSTER: usize = 24;

impl Detection {
    /// Plans the verification of a new suspect. `has_failed` says whether it has left this node's own dials unanswered.
    ///
    /// Protocol: `withhold-old`.
    pub(super) fn begin_verification(
        &mut self,
        config: &Config,
        now: Instant,
        hash: NodeHash,
        by: Option<Accuser<'_>>,
        has_failed: bool,
    ) {
        let Some(due) = self.suspects.verdict_due(hash) else { return };
        // Even a busy node has to check this one: its patience counts from the silence, and so is used up.
        let may_stem_from_cut =
            !has_failed && self.suspects.is_old(now, hash) && by.is_some_and(|by| !by.port_refuses && !by.is_lone);
        if now < self.withholds_until || may_stem_from_cut {
            self.unverified.withhold(now, hash, config);
        } else if !has_failed {
            // A refutation usually comes first, and spares the member a probe from every node.
            let is_among_few = self.suspects.awaiting_verdict_len() <= FEW_ACCUSATIONS;
            let probe_at = if is_among_few { now.max(due - config.detection.probe_timeout * 2) } else { now };
            self.unverified.insert(now, hash, probe_at, config);
        }
    }

    /// Returns whether so many members are in doubt that the fault is probably on this node's side.
    pub(super) fn seems_cut_off(&self, knowledge: &Knowledge, now: Instant) -> bool {
        let accused = self.suspects.failures().filter(|(_, failed_at)| failed_at.silence(now) <= SAME_OUTAGE).count();
        let trusted = knowledge.members.live_len().saturating_sub(self.undecided_len());
        self.reach.is_failing() || accused + self.cases.len() > trusted.max(1)
    }

    /// Handles the refutation of an accusation. If it was one of many, withholds those that are unverified. If this
    /// node was the one cut off, its own failed dials prove nothing either.
    ///
    /// Protocol: `withhold`, `verify-again`.
    pub(super) fn doubt_accusations(
        &mut self,
        knowledge: &Knowledge,
        now: Instant,
        hash: NodeHash,
        account: Account,
        Refuted { failed_at, was_dead }: Refuted,
    ) {
        let config = &knowledge.config;
        // Slow relays date a true accusation so early that the member's last sign of life seems to refute it. A busy node
        // cannot afford to probe all suspects for that.
        let is_convincing = was_dead || account.has_denied() || account.seen.silence(now) < time_to_refute(config);
        if !is_convincing && knowledge.pacer.is_busy(now) {
            return;
        }

        let until = now + config.detection.suspicion_time;
        if self.unverified.is_withheld(hash) {
            self.withholds_until = until;
            return;
        }

        let alike = || self.suspects.failures().filter(|(_, other)| other.plus(SAME_OUTAGE) >= failed_at);
        let accused = alike().count();
        if accused < FEW_ACCUSATIONS {
            return;
        }

        let unaccused = knowledge.members.live_len().saturating_sub(self.suspects.awaiting_verdict_len());
        let doubted: Vec<NodeHash> = if self.reach.is_failing() || accused > unaccused {
            alike().map(|(member, _)| member).collect()
        } else if !was_dead && self.busy.is_awaited(now, hash) {
            // The member was late, and its accusers were right.
            return;
        } else {
            self.unverified.members().collect()
        };

        self.withholds_until = until;
        for member in doubted {
            self.unverified.withhold(now, member, config);
        }
    }
}

impl View<'_> {
    /// Returns a live member that has accused one of the many whose verdicts this node now doubts. It was probably cut
    /// off too, and the two can share the results of their probes. Those are no news to other members.
    ///
    /// Protocol: `tell-accusers`.
    pub(super) fn draw_fellow_accuser(
        &self,
        knowledge: &mut Knowledge,
        now: Instant,
        excluded: &[NodeHash],
    ) -> Option<HashAndId> {
        let Detection { unverified, suspects, one_way, busy, .. } = self.detection;
        let mut accusers = Vec::new();
        for hash in unverified.members().take(MAX_ACCUSATIONS_SCANNED) {
            if unverified.is_withheld(hash)
                && suspects.has_verdict(hash)
                && let Some(evidence) = self.membership.peer(knowledge, hash).and_then(Peer::evidence)
                && let Some(accuser) = knowledge.members.get(&evidence.detected_by)
                && is_wanted(&knowledge.config, &evidence.detected_by, accuser)
            {
                accusers.push((knowledge.hash_of(&evidence.detected_by), evidence.detected_by.clone()));
            }
        }

        accusers.retain(|(hash, _)| {
            let answers = !self.detection.is_in_doubt(*hash) && !one_way.is_unreachable(*hash);
            let is_spared = busy.is_spared(now, *hash) && !knowledge.pacer.is_busy(now);
            answers && !is_spared && !excluded.contains(hash)
        });
        if accusers.len() < FEW_ACCUSATIONS {
            return None;
        }
        Some(accusers.swap_remove(knowledge.random.index(accusers.len())))
    }
}

impl Prober<'_> {
    /// Probes the accused members whose turn has come.
    ///
    /// Protocol: `verify`.
    pub(super) fn verify_accusations(&mut self) {
        let now = self.at.now;
        while let Some(hash) = self.detection.unverified.next_probe(now) {
            let Some(id) = self.membership.table.id_of(hash).filter(|_| self.can_verify(hash)) else {
                self.confirm_accusation(hash);
                continue;
            };
            let is_withheld = self.detection.unverified.is_withheld(hash);
            if self.detection.suspects.has_verdict(hash) && !is_withheld {
                self.detection.unverified.remove(hash);
                continue;
            }
            if self.detection.unverified.is_expired(now, hash) {
                continue;
            }
            if !is_withheld && self.may_be_late(hash) && !self.is_said_to_refuse(hash) {
                self.detection.unverified.defer(now, hash);
                continue;
            }

            // Leave a fifth of the budget to cases, and half of a limited allowance to other dials.
            let config = &self.knowledge.config;
            let interval = Duration::from_millis(1_250) / config.detection.probe_budget.max(1);
            let interval = interval.max(if self.is_urgent(self.is_said_to_refuse(hash)) {
                URGENT_INTERVAL
            } else {
                self.knowledge.pacer.pause_for(1, Carrier::Datagrams, config)
            });
            self.detection.unverified.probed(now, hash, interval);
            // After a cut, these may be all the probes that a busy node can afford.
            if self.detection.reach.is_minority() {
                self.detection.reach.probed(hash);
            }
            self.probe_once(hash, id);
        }
    }

    /// Returns whether a probe can refute an accusation.
    fn can_verify(&self, hash: NodeHash) -> bool {
        let Some((id, peer)) = self.membership.member(self.knowledge, hash) else { return false };
        self.knowledge.config.allows_dial(id.gossip_advertise_addr()) && !peer.account().is_replaced()
    }

    /// Handles a probe that the member has not answered, whoever it was for.
    pub(super) fn probe_failed(&mut self, hash: NodeHash, sent: Instant) {
        self.detection.reach.record(hash, false);
        if !self.detection.unverified.is_confirmed_by(hash, sent) {
            return;
        }

        let was_withheld = self.detection.unverified.is_withheld(hash);
        self.confirm_accusation(hash);
        // The end of a cut loads all members, so the answer may only be late.
        if was_withheld {
            self.detection.suspects.postpone(hash, self.at.now + time_to_refute(&self.knowledge.config));
        }
    }

    /// Lets an accusation take its course: it spreads, and its verdict comes when due.
    fn confirm_accusation(&mut self, hash: NodeHash) {
        let Detection { unverified, suspects, .. } = &mut *self.detection;
        if unverified.is_withheld(hash) && !suspects.has_verdict(hash) && !suspects.is_lone(hash) {
            self.news.note(self.at, hash, Change::Judged);
        }
        if unverified.holds_verdict(hash) {
            suspects.resume(hash, self.at.now);
        }
        unverified.remove(hash);
    }

    /// Notes that no peer answers or calls this node.
    pub(super) fn note_isolation(&mut self) {
        self.detection.is_isolated = true;
        if self.membership.table.live() >= MIN_SAMPLED_CLUSTER {
            self.detection.reach.assume_minority();
        }
    }

    /// Probes random members while this node may be cut off. Called once per round.
    ///
    /// Protocol: `reach-sample`.
    pub(super) fn sample_reach(&mut self) {
        let has_cause =
            self.misses_neighbours() || (self.detection.reach.is_running() && self.detection.undecided_len() > 0);
        let is_busy = self.knowledge.pacer.is_busy(self.at.now);
        if !self.detection.reach.begin_round(has_cause, is_busy) {
            return;
        }

        // Lateness on either side looks like silence. So busy nodes take part only once a minority has been shown.
        let (count, among) = match (self.detection.reach.is_minority(), is_busy) {
            (false, true) => return,
            (false, false) => (SAMPLED_PER_ROUND, Among::Idle(self.at.now)),
            (true, true) => (SAMPLED_WHILE_BUSY, Among::All),
            (true, false) => (SAMPLED_PER_ROUND, Among::All),
        };
        for _ in 0..count {
            let view = View { membership: self.membership, detection: self.detection };
            let Some((hash, id)) = view.draw(self.knowledge, &[], NEVER, among) else {
                // With nobody left to ask, the verdicts show the reach.
                if self.detection.reach.is_minority() {
                    self.detection.reach = ReachSample::default();
                }
                return;
            };
            self.detection.reach.probed(hash);
            self.probe_once(hash, &id);
        }
    }

    /// Returns whether the cluster is large, and half of the next members are suspect or lately dead.
    fn misses_neighbours(&self) -> bool {
        let table = &self.membership.table;
        let own = self.membership.own;
        if table.live() < MIN_SAMPLED_CLUSTER || self.detection.undecided_len() == 0 {
            return false;
        }
        let ring = table.counted(own, NodeHash(u64::MAX)).chain(table.counted(NodeHash(0), own));
        let neighbours = ring.filter(|(hash, _)| *hash != own).take(NEIGHBOURS);
        neighbours.filter(|(hash, _)| self.detection.suspects.is_suspected(*hash)).count() * 2 >= NEIGHBOURS
    }
}
