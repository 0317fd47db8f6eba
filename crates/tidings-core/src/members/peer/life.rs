//! A member's life, and the one function that changes it.

use crate::basics::id::NodeId;
use crate::members::{Env, Peer};
use crate::status::event::EventKind;
use crate::status::snapshot::Liveness;
use crate::suspicion::evidence::{Evidence, Grounds};
use crate::suspicion::{Accusation, LivenessReport};

/// Whether a member is alive, as far as this node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Life {
    /// Not live, but without a verdict: the member is new, or its heartbeats have stopped. Signs of life make it live.
    Silent,
    Live,
    /// Accused. The member still counts as live.
    Suspect,
    /// Declared dead, but users do not know yet: a successor may take the name first, and then nobody has died.
    Condemned {
        was_suspect: bool,
    },
    /// Declared dead. The member must refute the accusation to become live again.
    Dead,
    /// The member's farewell is believed. If it proves false, a condemned member is dead.
    Left {
        is_condemned: bool,
    },
}

/// What this node has found out about a member's life.
#[derive(Clone, Debug)]
pub(in crate::members) enum Finding {
    /// A new accusation stands.
    Accused(Evidence),
    /// The member did not refute an accusation in time, or has not been heard of for too long.
    Condemned,
    /// No accusation stands: the member has refuted it or was acquitted, or heartbeats decide from now on.
    Cleared,
    /// The member shows signs of life, and has no verdict against it.
    Alive,
    /// The member shows no signs of life, or has a verdict against it.
    Gone,
    /// The member's farewell is believed.
    Left,
}

impl Life {
    /// Returns the state shown to users.
    fn shown(self) -> Liveness {
        match self {
            Life::Live | Life::Condemned { was_suspect: false } => Liveness::Live,
            Life::Suspect | Life::Condemned { was_suspect: true } => Liveness::Suspect,
            Life::Silent | Life::Dead => Liveness::Dead,
            Life::Left { .. } => Liveness::Left,
        }
    }

    pub(super) fn is_condemned(self) -> bool {
        matches!(self, Life::Condemned { .. } | Life::Dead | Life::Left { is_condemned: true })
    }

    /// Returns the state that follows from `finding`.
    pub(super) fn after(self, finding: &Finding) -> Life {
        match (finding, self) {
            (Finding::Accused(_), Life::Live) => Life::Suspect,
            (Finding::Accused(_), Life::Condemned { .. }) => Life::Condemned { was_suspect: true },
            (Finding::Condemned, Life::Live | Life::Suspect) => Life::Condemned { was_suspect: self == Life::Suspect },
            (Finding::Condemned, Life::Silent) => Life::Dead,
            (Finding::Condemned, Life::Left { .. }) => Life::Left { is_condemned: true },
            (Finding::Cleared, Life::Suspect | Life::Condemned { .. }) => Life::Live,
            (Finding::Cleared, Life::Dead) => Life::Silent,
            (Finding::Cleared, Life::Left { .. }) => Life::Left { is_condemned: false },
            (Finding::Alive, Life::Silent | Life::Left { is_condemned: false }) => Life::Live,
            (Finding::Gone, _) if self.is_condemned() => Life::Dead,
            (Finding::Gone, _) => Life::Silent,
            (Finding::Left, _) => Life::Left { is_condemned: self.is_condemned() },
            (Finding::Accused(_) | Finding::Condemned | Finding::Cleared | Finding::Alive, _) => self,
        }
    }
}

impl Peer {
    /// Applies a finding about the member `id`, and emits its event.
    pub(in crate::members) fn conclude(&mut self, env: &mut Env<'_>, id: &NodeId, finding: Finding) {
        if let Some(event) = self.transition(env, id, finding) {
            env.emit(event);
        }
    }

    /// Changes the life of the member `id`, and returns the event that tells users of it.
    fn transition(&mut self, env: &Env<'_>, id: &NodeId, finding: Finding) -> Option<EventKind> {
        let before = self.shown();
        self.life = self.life.after(&finding);

        match finding {
            Finding::Accused(evidence) => self.cold_mut().evidence = Some(evidence),
            Finding::Condemned => {
                // The silence counts from the last sign of life, or as an existing accusation states it.
                let LivenessReport { incarnation, seen, accusation, .. } = self.liveness_report();
                self.cold_mut().accusation = accusation.max(Some(Accusation::new(incarnation, seen, seen)));
                // A member without a run number is never probed, so it must not become live without heartbeats.
                if self.is_marked() {
                    self.pulse.go_by_verdicts();
                }
            }
            Finding::Cleared => {
                self.clear_cold(|cold| {
                    cold.accusation = None;
                    cold.replaced = None;
                    cold.evidence = None;
                });
            }
            Finding::Alive | Finding::Gone | Finding::Left => {}
        }

        let after = self.shown();
        if after == before {
            return None;
        }

        self.since = env.now;
        if matches!(after, Liveness::Live | Liveness::Left) {
            self.clear_cold(|cold| cold.evidence = None);
        }

        let node = id.clone();
        match (before, after) {
            (Liveness::Suspect, Liveness::Live) => Some(EventKind::NodeRecovered { node }),
            (_, Liveness::Live) => {
                self.was_live = true;
                self.forget_failure();
                Some(EventKind::NodeJoined { node })
            }
            (_, Liveness::Suspect) => Some(EventKind::NodeSuspected { node, evidence: self.evidence()?.clone() }),
            (Liveness::Dead | Liveness::Left, _) => None,
            (_, Liveness::Left) => Some(EventKind::NodeLeft { node }),
            (_, Liveness::Dead) => {
                let strength = self.pulse.phi(env.active, &env.detector);
                let own = Evidence::new(self.silence(env.now), env.config.node_id.clone(), strength);
                let own = Evidence { grounds: Grounds::Silence, ..own };
                Some(EventKind::NodeDied { node, evidence: self.cold_mut().evidence.get_or_insert(own).clone() })
            }
        }
    }

    /// Returns the state shown to users.
    pub(crate) fn shown(&self) -> Liveness {
        self.life.shown()
    }

    /// Like `shown`, but a suspect counts as live.
    pub(crate) fn liveness(&self) -> Liveness {
        match self.shown() {
            Liveness::Suspect => Liveness::Live,
            shown => shown,
        }
    }

    /// Returns whether the peer shows signs of life, and has no verdict against it.
    pub(in crate::members) fn is_alive(&self, env: &Env<'_>) -> bool {
        !self.life.is_condemned() && self.pulse.is_alive(env)
    }

    /// Returns why the peer is suspect or dead.
    pub(crate) fn evidence(&self) -> Option<&Evidence> {
        self.cold()?.evidence.as_ref()
    }

    /// Adds detail to the evidence, if there is any.
    pub(in crate::members) fn amend_evidence(&mut self, amend: impl FnOnce(&mut Evidence)) {
        if let Some(evidence) = self.cold.as_mut().and_then(|cold| cold.evidence.as_mut()) {
            amend(evidence);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(life: Life, findings: &[Finding]) -> Life {
        findings.iter().fold(life, Life::after)
    }

    #[test]
    fn only_a_refutation_revives_a_member_declared_dead() {
        for life in [Life::Silent, Life::Live, Life::Suspect, Life::Left { is_condemned: false }] {
            let dead = after(life, &[Finding::Condemned, Finding::Gone]);
            assert_eq!(after(dead, &[Finding::Alive]), Life::Dead, "{life:?}");
            assert_eq!(after(dead, &[Finding::Cleared, Finding::Alive]), Life::Live, "{life:?}");
        }
    }

    #[test]
    fn a_verdict_outlasts_a_false_farewell() {
        assert_eq!(after(Life::Dead, &[Finding::Left, Finding::Gone]), Life::Dead);
        assert_eq!(after(Life::Suspect, &[Finding::Left, Finding::Alive]), Life::Live);
    }
}
