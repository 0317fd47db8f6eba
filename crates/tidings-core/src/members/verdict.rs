//! Applies verdicts about liveness that do not come from heartbeats but from probes.

use crate::basics::id::NodeId;
use crate::members::peer::Finding;
use crate::members::{Env, Members};
use crate::suspicion::evidence::{Evidence, Grounds};
use crate::suspicion::{Accuser, LivenessReport};

impl Members {
    /// Returns a member's position in the table.
    pub(crate) fn position_of(&self, id: &NodeId) -> Option<usize> {
        self.peers.position(id)
    }

    /// Merges a liveness report of a member. `by` is the accuser, if this is an accusation. A live member becomes
    /// suspect only if no accusation stood before, and the new one has an accuser.
    pub(crate) fn hear_liveness(
        &mut self,
        env: &mut Env<'_>,
        id: &NodeId,
        reported: LivenessReport,
        by: Option<Accuser<'_>>,
    ) {
        let Some(position) = self.peers.position(id) else { return };
        self.change(position, |id, peer| {
            let was_accused = peer.liveness_report().standing().is_some();
            peer.merge(env, reported);
            if was_accused && by.is_some_and(|by| by.port_refuses) {
                peer.amend_evidence(|evidence| evidence.port_refuses = true);
            }

            // A replaced run is not reported as suspect. Users are told once its successor is known here, or once it is
            // declared dead.
            let liveness_report = peer.liveness_report();
            if was_accused || liveness_report.is_replaced() {
                return;
            }
            let Some(accusation) = liveness_report.standing() else { return };
            let Some(by) = by else { return };

            let silent_for = accusation.silent_since.silence(env.now);
            let (strength, grounds) = by.strength.unzip();
            let is_own = *by.id == env.config.node_id;
            let evidence = Evidence {
                silent_for,
                detected_by: by.id.clone(),
                strength,
                grounds: grounds.unwrap_or(if is_own { Grounds::Silence } else { Grounds::SecondHand }),
                port_refuses: by.port_refuses,
            };
            peer.conclude(env, id, Finding::Accused(evidence));
        });

        self.refresh(env, position);
    }

    /// Declares a member dead, because it did not refute an accusation in time or has not been heard of for too long.
    pub(crate) fn declare_dead(&mut self, env: &mut Env<'_>, id: &NodeId) {
        let Some(position) = self.peers.position(id) else { return };
        self.change(position, |id, peer| {
            peer.conclude(env, id, Finding::Condemned);
            let silent_for = peer.gone_for(env.now);
            peer.amend_evidence(|evidence| evidence.silent_for = silent_for);
        });
        self.refresh(env, position);
    }

    /// Drops the accusation of a member, and any verdict, without a sign of life.
    pub(crate) fn acquit(&mut self, env: &mut Env<'_>, id: &NodeId) {
        let Some(position) = self.peers.position(id) else { return };
        self.change(position, |id, peer| peer.conclude(env, id, Finding::Cleared));
        self.refresh(env, position);
    }

    /// Switches failure detection to heartbeats. Live members first get time to send one.
    pub(crate) fn go_by_heartbeats(&mut self, env: &mut Env<'_>) {
        for position in 0..self.peers.len() {
            self.change(position, |id, peer| {
                peer.go_by_heartbeats(env);
                peer.conclude(env, id, Finding::Cleared);
            });
            self.refresh(env, position);
        }
    }

    /// Switches failure detection to probes. Each tidings member starts with the liveness that its heartbeats showed.
    pub(crate) fn go_by_verdicts(&mut self, env: &mut Env<'_>) {
        for position in 0..self.peers.len() {
            self.change(position, |id, peer| match (peer.is_marked(), peer.is_alive(env)) {
                (true, true) => peer.pulse.go_by_verdicts(),
                (true, false) => peer.conclude(env, id, Finding::Condemned),
                (false, _) => {}
            });
        }
    }

    /// Records a member's claimed incarnation, and returns whether it rose. If `is_own_word`, the member has proved
    /// itself, and may set any value. A slightly lower one is still ignored: that message was merely delayed.
    pub(crate) fn hear_incarnation(&mut self, id: &NodeId, claimed: u64, is_own_word: bool) -> bool {
        let has_risen = self.change_by_id(id, |peer| {
            let known = peer.incarnation;
            peer.incarnation = if is_own_word && known.abs_diff(claimed) > INCARNATION_STEP {
                claimed
            } else {
                known.max(capped_incarnation(known, claimed))
            };
            peer.incarnation > known
        });
        has_risen == Some(true)
    }
}

/// The most that one claim can raise an incarnation, also at the node that it is about. So a false claim cannot exhaust
/// the numbers that the node needs to refute the next one.
const INCARNATION_STEP: u64 = 1 << 20;

/// Returns the `claimed` incarnation, capped at one step above `known`.
pub(crate) fn capped_incarnation(known: u64, claimed: u64) -> u64 {
    claimed.min(known.saturating_add(INCARNATION_STEP))
}
