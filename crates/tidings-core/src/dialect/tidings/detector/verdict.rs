//! Decides when a suspect is dead.

use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::{Instant, LastSeen};
use crate::config::Config;
use crate::members::Peer;
use crate::wire::tidings::NodeHash;

use super::damping::MAX_MULTIPLIER;
use super::doubt::{Input, OwnProbe, Role};
use super::doubts::Timer;
use super::{Detection, Prober};

/// The minimum time until a verdict, after hearing an accusation or waking from a pause.
pub(super) const MIN_TIME_TO_REFUTE: Duration = Duration::from_millis(1_500);

/// A wait that is due to the pace is reviewed this often, because it ends with its reason.
pub(super) const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

/// What entitles this node to a verdict: its own failed probe, or a waiver of that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Basis {
    FailedProbe,
    /// No probe could refute the accusation: `dial_allowed` excludes the member, or another run has replaced it.
    CannotProbe,
    /// This node has been unable to send a probe for 20 s.
    Deadline,
    /// Either side is busy, so the member gets the longest suspicion instead.
    LongSilence,
    /// The watcher and the witnesses of an early verdict were refused.
    Witnesses,
    /// This node has stalled for half a grace period.
    Stalled,
    /// The member was listed as dead before the accusation arrived.
    AlreadyDead,
}

/// Returns the minimum time from an accusation to the verdict. The news of a refutation occasionally misses a node, so
/// one of that node's regular exchanges must fit in between.
pub(super) fn time_to_refute(config: &Config) -> Duration {
    MIN_TIME_TO_REFUTE.max(config.gossip_interval * 3 / 2)
}

impl Detection {
    /// Returns when a member that has been silent `since` then has been so for long enough.
    pub(super) fn silence_ends(&self, config: &Config, now: Instant, member: NodeHash, since: LastSeen) -> Instant {
        let times = self.damping.multiplier(now, member) * if self.doubts.is_lone(member) { 2 } else { 1 };
        since.plus(config.detection.suspicion_time * times).instant()
    }
}

impl Prober<'_> {
    /// Declares dead the next member whose verdict is due. Returns whether there was one.
    ///
    /// Protocol: `verdict`.
    pub(crate) fn judge_next(&mut self) -> bool {
        let now = self.at.now;
        while let Some((due, member)) = self.detection.doubts.pop(Timer::Verdict, now) {
            let Some((peer, suspicion)) = self.peer(member).zip(self.detection.doubts.suspicion(member)) else {
                continue;
            };
            let config = &self.knowledge.config;
            let pace = self.pace(Some(member));
            let mut later = self.detection.silence_ends(config, now, member, peer.pulse.last_seen());
            later = later.max(now + self.detection.rests_until.saturating_duration_since(self.at.active));
            let slow_since = slow_since(peer).filter(|_| pace.is_slow);
            if let Some(since) = slow_since {
                let longest = since.plus(config.detection.suspicion_time * MAX_MULTIPLIER).instant();
                later = later.max(longest.min(now + REVIEW_INTERVAL));
            }
            if let OwnProbe::Pending { deadline, withheld_since } = suspicion.own_probe
                && later <= now
                && (withheld_since.is_some() || slow_since.is_none() || !pace.expects_lateness)
            {
                later = deadline;
            }

            if later <= now {
                self.judge(member, due, self.basis(member));
                return true;
            }
            self.detection.doubts.set(Timer::Verdict, member, later);
        }
        false
    }

    /// Returns what would entitle this node to a verdict now.
    pub(super) fn basis(&self, member: NodeHash) -> Option<Basis> {
        let suspicion = self.detection.doubts.suspicion(member)?;
        let is_excused = self.pace(Some(member)).expects_lateness && !self.is_said_to_refuse(member);
        match (suspicion.own_probe, suspicion.role) {
            (OwnProbe::Failed, _) => Some(Basis::FailedProbe),
            _ if !self.can_verify(member) => Some(Basis::CannotProbe),
            (OwnProbe::Pending { deadline, .. }, _) if deadline <= self.at.now => Some(Basis::Deadline),
            (OwnProbe::Pending { withheld_since: None, .. }, _) if is_excused => Some(Basis::LongSilence),
            (_, Some(Role::Bystander { .. })) => Some(Basis::Witnesses),
            (_, Some(_)) if self.is_refused_by(member) => Some(Basis::FailedProbe),
            _ => None,
        }
    }

    /// Declares a suspect dead as of `at`.
    pub(super) fn judge(&mut self, member: NodeHash, at: Instant, basis: Option<Basis>) {
        self.detection.doubts.apply(member, Input::Verdict { at, basis });
        if let Some(id) = self.membership.table.id_of(member) {
            self.declare_dead(id);
        }
    }

    pub(super) fn declare_dead(&mut self, id: &NodeId) {
        let (members, mut env) = self.knowledge.members(self.at);
        members.declare_dead(&mut env, id);
    }

    /// Asks peers about the suspects whose verdicts are near, if this node may have missed a refutation. It asks so many
    /// that one is likely to answer.
    ///
    /// Protocol: `last-call`.
    pub(crate) fn make_last_calls(&mut self) {
        while let Some((_, member)) = self.detection.doubts.pop(Timer::LastCall, self.at.now) {
            let Detection { doubts, links, one_way, .. } = &*self.detection;
            let misses_news = one_way.has_unreachable() || self.pace(None).is_frugal || links.is_lossy();
            if misses_news && doubts.verdict_at(member).is_none() {
                let helpers = (1..8).find(|asked| f64::from(*asked) * links.worth() >= 2.0).unwrap_or(8);
                (0..helpers).for_each(|_| self.ask_about(member, None));
            }
        }
    }
}

/// Returns the start of a suspect's silence, or `None` if slowness does not explain it: the suspect's port refuses
/// connections, or another run has taken its name elsewhere.
fn slow_since(peer: &Peer) -> Option<LastSeen> {
    let has_replacement = peer.account().is_replaced() && peer.challenger().is_some();
    if has_replacement || peer.evidence().is_some_and(|evidence| evidence.port_refuses) {
        return None;
    }
    Some(peer.account().standing()?.silent_since)
}
