//! Declares a killed process dead sooner than a silent host.
//!
//! When a process is killed, the operating system closes its connections and refuses new ones. A firewall or a proxy
//! can do the same for a live member. But that member still calls its *watcher* in each round: the next member in hash
//! order, which keeps a connection to it.
//!
//! So only the watcher may start an early verdict, and only once for each connection that ends. It accuses the member
//! when several nodes are refused, and declares it dead if no call arrives. Other nodes follow that verdict if their
//! own dial is refused too. *Witnesses* dial at once, and *bystanders* only after the time to refute, so that a false
//! accusation costs a live member few dials. All of this only brings forward the [verdict](super::verdict) that silence
//! would bring.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::time::{Instant, LastSeen};
use crate::config::Config;
use crate::health::Policy;
use crate::wire::tidings::NodeHash;

use super::constants::{BATCH, CONFIRMATIONS};
use super::state::{Input, Role};
use super::table::Timer;
use super::{Member, Suspicions};

/// The end of the connection to the member that this node watches.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Hangup {
    member: NodeHash,
    at: Instant,
    /// The other nodes that the member has refused since.
    confirmed_by: BTreeSet<NodeHash>,
}

/// What a refused dial means for a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterRefusal {
    /// The member's connection has not ended, so a firewall may be the cause.
    Nothing,
    /// The member is trusted: its last message may have ended the earlier probes.
    Probe,
    /// The evidence may now be complete.
    MayAccuse,
    /// The watcher has waited long enough for a call.
    Verdict,
}

/// What is due in an early verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EarlyStep {
    /// The watcher dials once more, and leaves the verdict to that refusal.
    WatcherDials,
    /// A bystander has not been refused yet, and dials now.
    BystanderDials,
    Verdict,
}

impl Hangup {
    pub(super) fn member(&self) -> NodeHash {
        self.member
    }

    pub(crate) fn confirmed_by(&self) -> impl Iterator<Item = NodeHash> {
        self.confirmed_by.iter().copied()
    }

    /// The number of other nodes that should be refused too.
    pub(crate) const CONFIRMATIONS: usize = CONFIRMATIONS;
}

impl Suspicions {
    // ---- the watcher ----

    /// Records the end of the connection to the member that this node watches.
    pub(crate) fn note_hangup(&mut self, now: Instant, member: NodeHash) {
        self.hangup = Some(Hangup { member, at: now, confirmed_by: BTreeSet::new() });
    }

    /// Records that a member has opened an exchange, which ends its hangup. A call right after the hangup does not,
    /// since it may be the member's last message.
    pub(crate) fn note_call(&mut self, now: Instant, member: NodeHash) {
        self.hangup.take_if(|hangup| hangup.member == member && now > hangup.at + BATCH);
    }

    /// Returns the hangup of a member if the member has not been seen since.
    pub(crate) fn hangup(&self, member: Member<'_>) -> Option<&Hangup> {
        let is_silent = |hangup: &&Hangup| member.peer.pulse.last_seen() <= LastSeen::at(hangup.at);
        self.hangup.as_ref().filter(|hangup| hangup.member == member.hash).filter(is_silent)
    }

    /// Records that `member` refused a probe that `by` sent at `sent`. `by` dialled this node to report it, so a live
    /// `member` could call this node too.
    pub(crate) fn confirm_refusal(&mut self, member: NodeHash, by: NodeHash, sent: Instant) {
        let hangup = self.hangup.as_mut().filter(|hangup| hangup.member == member && sent >= hangup.at);
        if let Some(hangup) = hangup.filter(|hangup| hangup.confirmed_by.len() < CONFIRMATIONS) {
            hangup.confirmed_by.insert(by);
        }
    }

    /// Returns when the watcher's verdict on a member is due, or `None` if it has too few refusals to accuse. The
    /// cluster has `live` nodes, including this one.
    ///
    /// Protocol: `refusal-accusation`.
    pub(crate) fn watchers_verdict_at(&self, policy: Policy<'_>, member: Member<'_>, live: usize) -> Option<Instant> {
        let hangup = self.hangup(member)?;
        let answering = live.saturating_sub(1 + self.undecided_len());
        // In a cluster of two, nobody can confirm.
        let fewest = if live > 2 { 1 } else { 0 };
        let is_confirmed = hangup.confirmed_by.len() >= answering.clamp(fewest, CONFIRMATIONS);
        let still_refuses = member.peer.refused_at().is_some_and(|refused_at| refused_at >= hangup.at + BATCH);
        if !is_confirmed || !still_refuses {
            return None;
        }

        let round = member.round(policy.config);
        let silence = policy.time_to_refute().max(round * 3 / 2).max(policy.config.detection.suspicion_time * 3 / 8);
        Some((hangup.at + silence + policy.extra_wait_for_call()).max(policy.now + round))
    }

    /// Records that this node has accused a member as its watcher, and that the verdict is `due` then.
    pub(crate) fn become_watcher(&mut self, member: NodeHash, due: Instant) {
        self.table.apply(member, Input::Role(Some(Role::Watcher { due })));
        self.table.set(Timer::EarlyVerdict, member, due);
    }

    // ---- witnesses and bystanders ----

    pub(crate) fn has_role(&self, member: NodeHash) -> bool {
        self.table.role(member).is_some()
    }

    /// Makes this node a witness or a bystander of another node's early verdict.
    pub(crate) fn take_role(&mut self, now: Instant, member: NodeHash, is_witness: bool) {
        let role = if is_witness { Role::Witness { heard_at: now } } else { Role::Bystander { heard_at: now } };
        self.table.apply(member, Input::Role(Some(role)));
    }

    /// Sets the time at which a witness or a bystander follows the watcher's verdict on a member.
    pub(crate) fn follow_watcher(&mut self, policy: Policy<'_>, member: Member<'_>) {
        let round = member.round(policy.config);
        let due = match self.table.role(member.hash) {
            Some(Role::Witness { heard_at }) => heard_at + round.max(policy.time_to_refute() * 2 / 3),
            Some(Role::Bystander { heard_at }) => heard_at + round.max(policy.time_to_refute()),
            _ => return,
        };
        self.table.set(Timer::EarlyVerdict, member.hash, due.max(policy.now));
    }

    // ---- all roles ----

    /// Handles a member's refusal of a dial that started at `sent`. If a bystander's or the watcher's verdict was due
    /// by then, it brings that verdict. Otherwise it counts only after a hangup.
    ///
    /// Protocol: `silence-decides`.
    pub(crate) fn note_refusal(&mut self, policy: Policy<'_>, member: Member<'_>, sent: Instant) -> AfterRefusal {
        let role = self.table.role(member.hash);
        if matches!(role, Some(Role::Bystander { heard_at }) if sent >= heard_at + policy.time_to_refute()) {
            self.follow_watcher(policy, member);
        }
        match role {
            _ if self.hangup(member).is_none() => AfterRefusal::Nothing,
            Some(Role::Watcher { due }) if sent >= due => AfterRefusal::Verdict,
            _ if self.is_trusted(member.hash) => AfterRefusal::Probe,
            _ => AfterRefusal::MayAccuse,
        }
    }

    /// Returns the next step that is due in any early verdict. A witness judges only if it was refused since it heard
    /// the accusation. `find` looks a member up.
    ///
    /// Protocol: `early-verdict`.
    pub(crate) fn pop_early_step<'a>(
        &mut self,
        now: Instant,
        find: impl Fn(NodeHash) -> Option<Member<'a>>,
    ) -> Option<(NodeHash, EarlyStep)> {
        while let Some((_, member)) = self.table.pop(Timer::EarlyVerdict, now) {
            let refused_at = find(member).and_then(|member| member.peer.refused_at());
            let step = match self.table.role(member) {
                Some(Role::Watcher { .. }) => EarlyStep::WatcherDials,
                Some(Role::Witness { heard_at }) if refused_at < Some(heard_at) => continue,
                Some(Role::Bystander { .. }) if !self.may_spread(member) => continue,
                Some(Role::Bystander { heard_at }) if refused_at < Some(heard_at) => EarlyStep::BystanderDials,
                Some(_) => EarlyStep::Verdict,
                None => continue,
            };
            return Some((member, step));
        }
        None
    }

    /// Returns whether a suspect may be declared dead early: the accusation is fresh, and the suspect gets no extra
    /// time.
    pub(crate) fn may_hurry(&self, now: Instant, config: &Config, member: NodeHash) -> bool {
        let Some(suspicion) = self.table.suspicion(member) else { return false };
        let is_fresh = suspicion.failed_at.silence(now) < config.detection.suspicion_time;
        let has_extra_time = suspicion.is_lone || self.damping.multiplier(now, member) > 1;
        is_fresh && !has_extra_time && !self.has_verdict(member)
    }

    /// Makes the verdict on a suspect before its silence would, if that is allowed. Returns whether it did.
    pub(crate) fn judge_early(&mut self, policy: Policy<'_>, member: Member<'_>) -> bool {
        // A process that claims the member's name may be the same one, at another port.
        let is_allowed = member.peer.claimant().is_none() && self.may_hurry(policy.now, policy.config, member.hash);
        if is_allowed {
            self.judge(policy, member, policy.now);
        }
        is_allowed
    }

    /// Ends this node's roles after `suspicion_time`, when an ordinary verdict is due anyway.
    pub(super) fn expire_roles(&mut self, now: Instant, config: &Config) {
        let roles = self.table.suspicions().filter_map(|(member, it)| Some((member, it.role?)));
        for (member, role) in roles.collect::<Vec<_>>() {
            let (Role::Watcher { due: at } | Role::Witness { heard_at: at } | Role::Bystander { heard_at: at }) = role;
            if at + config.detection.suspicion_time <= now {
                self.table.apply(member, Input::Role(None));
            }
        }
    }
}

impl Member<'_> {
    /// Returns how long the member may take from one call to the next.
    fn round(self, config: &Config) -> Duration {
        config.gossip_interval.max(self.peer.settings().unwrap_or_default().gossip_interval())
    }
}
