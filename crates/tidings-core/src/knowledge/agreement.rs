//! Agreement on the cluster's dialect. All nodes switch together, without false deaths.
//!
//! aiocluster's failure detector needs a rising heartbeat from every node. So a cluster with a live aiocluster node
//! speaks aiocluster's dialect on all nodes. The nodes agree on a single number: how often the cluster has switched.
//! It starts at 0 with the tidings dialect, and after an odd number of switches the cluster speaks aiocluster's.
//! Every packet carries the number, and a node that receives a higher one follows.

use core::time::Duration;

use crate::basics::time::{Instant, LastSeen, millis};
use crate::config::Dialect;
use crate::wire::claim::DialectClaim;

/// The cluster returns to the tidings dialect when no node has needed aiocluster's for this long.
const QUIET_PERIOD: Duration = Duration::from_secs(60);

/// The minimum time between two returns to the tidings dialect.
const MIN_RETURN_INTERVAL: Duration = Duration::from_secs(300);

/// The minimum time between two dials to verify an unproved claim, such as one about the dialect.
const MIN_VERIFICATION_INTERVAL: Duration = Duration::from_millis(100);

/// The result of processing a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClaimEffect {
    /// Nothing is to be done.
    Nothing,
    /// The cluster speaks the other dialect from now on.
    Changed,
    /// The dialect may have changed, but the sender has not proved its identity. It has to be asked at its own address.
    Doubtful,
}

/// What this node knows of the dialect that the cluster speaks. Unused if the config sets a dialect.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Agreement {
    changes: u32,
    /// When a node that speaks only aiocluster's dialect was last heard of.
    aiocluster_heard: Option<LastSeen>,
    /// This node does not return to the tidings dialect before this time, unless another node does.
    stays_until: Instant,
    /// The times of this node's last two returns to the tidings dialect, latest first.
    returns: [Option<Instant>; 2],
    asked_at: Option<Instant>,
}

impl Agreement {
    /// Returns the dialect that the cluster speaks.
    pub(crate) fn dialect(&self) -> Dialect {
        if self.changes.is_multiple_of(2) { Dialect::Tidings } else { Dialect::Aiocluster }
    }

    /// Returns this node's claim about the dialect.
    pub(crate) fn claim(&self, now: Instant) -> DialectClaim {
        let silence = self.aiocluster_heard.map(|heard| heard.silence(now)).filter(|silence| *silence < QUIET_PERIOD);
        DialectClaim { changes: self.changes, aiocluster_heard_ms: silence.map(millis) }
    }

    /// Returns how often the cluster has changed its dialect.
    pub(crate) fn changes(&self) -> u32 {
        self.changes
    }

    /// Handles a peer's claim, written at `written` or up to `transit` before. Only claims from proved senders count,
    /// so that a stranger cannot choose the cluster's dialect.
    ///
    /// Protocol: `dialect-counter`.
    pub(crate) fn hear(
        &mut self,
        now: Instant,
        claim: DialectClaim,
        written: Instant,
        transit: Duration,
        is_proved: bool,
    ) -> ClaimEffect {
        let is_later = self.is_later(claim.changes);
        if !is_proved {
            return if is_later { ClaimEffect::Doubtful } else { ClaimEffect::Nothing };
        }
        if let Some(silence_ms) = claim.aiocluster_heard_ms {
            let silence = Duration::from_millis(silence_ms).saturating_add(transit);
            self.aiocluster_heard = self.aiocluster_heard.max(Some(LastSeen::reported(written, silence)));
        }
        if !is_later {
            return ClaimEffect::Nothing;
        }
        self.change_to(now, claim.changes)
    }

    /// Returns whether `changes` is ahead of this node's count. Counts wrap around.
    pub(crate) fn is_later(&self, changes: u32) -> bool {
        (1..1 << 31).contains(&changes.wrapping_sub(self.changes))
    }

    /// Adopts a peer's higher count of changes, and postpones this node's own return to the tidings dialect. Returns
    /// `Changed` only if the dialect differs afterwards.
    ///
    /// Protocol: `return-limit`.
    fn change_to(&mut self, now: Instant, changes: u32) -> ClaimEffect {
        let before = self.dialect();
        self.changes = changes;
        // Each relay adds the longest transit time to an age, so news of an aiocluster node may seem a minute old at once.
        self.stays_until = now + if changes > 1 { MIN_RETURN_INTERVAL } else { QUIET_PERIOD };

        // No death is detected while the dialect changes. So a third return within `MIN_RETURN_INTERVAL`, which may be
        // forged, is answered with another change. That keeps the cluster on the dialect that all nodes understand.
        let is_return = before == Dialect::Aiocluster && self.dialect() == Dialect::Tidings;
        if is_return && self.returns[1].is_some_and(|at| now < at + MIN_RETURN_INTERVAL) {
            self.changes = self.changes.wrapping_add(1);
        }
        if self.dialect() == Dialect::Aiocluster && self.aiocluster_heard.is_none() {
            // Assume that news of the node that needs this dialect will arrive soon.
            self.aiocluster_heard = Some(LastSeen::at(now));
        }

        if self.dialect() == before {
            return ClaimEffect::Nothing;
        }
        if is_return {
            self.returns = [Some(now), self.returns[0]];
        }
        ClaimEffect::Changed
    }

    /// Handles a sign of life from a node that speaks only aiocluster's dialect: it has proved itself, or is live by
    /// its heartbeats. Switches to that dialect at once.
    pub(crate) fn hear_aiocluster(&mut self, now: Instant) -> ClaimEffect {
        self.aiocluster_heard = Some(LastSeen::at(now));
        if self.dialect() == Dialect::Tidings {
            self.changes = self.changes.wrapping_add(1);
            return ClaimEffect::Changed;
        }
        ClaimEffect::Nothing
    }

    /// Returns to the tidings dialect if no node has needed aiocluster's for long enough. Called once per round.
    ///
    /// Protocol: `dialect-return`.
    pub(crate) fn return_if_quiet(&mut self, now: Instant) -> ClaimEffect {
        let is_quiet = self.aiocluster_heard.is_none_or(|heard| heard.silence(now) >= QUIET_PERIOD);
        if self.dialect() == Dialect::Tidings || !is_quiet || now < self.stays_until {
            return ClaimEffect::Nothing;
        }
        self.stays_until = now + MIN_RETURN_INTERVAL;
        self.returns = [Some(now), self.returns[0]];
        self.changes = self.changes.wrapping_add(1);
        ClaimEffect::Changed
    }

    /// Returns whether a peer may be asked to prove a claim now, and if so starts the wait for the next question.
    pub(crate) fn take_turn_to_ask(&mut self, now: Instant) -> bool {
        let is_due = self.asked_at.is_none_or(|at| now >= at + MIN_VERIFICATION_INTERVAL);
        if is_due {
            self.asked_at = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::secs;
    use alloc::vec::Vec;

    const NO_TRANSIT: Duration = Duration::ZERO;

    fn claim(changes: u32) -> DialectClaim {
        DialectClaim { changes, aiocluster_heard_ms: None }
    }

    #[test]
    fn dialect_reverts_a_minute_after_the_last_python_node() {
        let mut agreement = Agreement::default();
        assert_eq!(agreement.dialect(), Dialect::Tidings);
        assert_eq!(agreement.hear_aiocluster(secs(10)), ClaimEffect::Changed);
        assert_eq!(agreement.hear_aiocluster(secs(20)), ClaimEffect::Nothing);
        assert_eq!(agreement.dialect(), Dialect::Aiocluster);
        assert_eq!(agreement.return_if_quiet(secs(79)), ClaimEffect::Nothing);
        assert_eq!(agreement.return_if_quiet(secs(80)), ClaimEffect::Changed);
        assert_eq!((agreement.dialect(), agreement.changes()), (Dialect::Tidings, 2));
    }

    #[test]
    fn dialect_reverts_at_most_once_in_five_minutes() {
        let mut agreement = Agreement::default();
        let mut returns = Vec::new();
        for now in 0..1_800 {
            // Here for a second in each 100.
            if now % 100 == 0 {
                agreement.hear_aiocluster(secs(now));
            }
            if agreement.return_if_quiet(secs(now)) == ClaimEffect::Changed {
                returns.push(now);
            }
        }
        assert!(returns.len() > 3 && returns.windows(2).all(|pair| pair[1] - pair[0] >= 300), "{returns:?}");
    }

    #[test]
    fn dialect_change_holds_a_minute_regardless_of_claim_age() {
        let mut agreement = Agreement::default();
        let relayed = DialectClaim { changes: 1, aiocluster_heard_ms: Some(55_000) };
        assert_eq!(agreement.hear(secs(100), relayed, secs(100), Duration::from_secs(10), true), ClaimEffect::Changed);
        assert_eq!(agreement.return_if_quiet(secs(159)), ClaimEffect::Nothing);
        assert_eq!(agreement.return_if_quiet(secs(160)), ClaimEffect::Changed);
    }

    #[test]
    fn proven_dialect_claim_is_adopted_and_unproven_one_queried() {
        let mut agreement = Agreement::default();
        assert_eq!(agreement.hear(secs(1), claim(1), secs(1), NO_TRANSIT, false), ClaimEffect::Doubtful);
        assert_eq!(agreement.dialect(), Dialect::Tidings);
        assert_eq!(agreement.hear(secs(1), claim(1), secs(1), NO_TRANSIT, true), ClaimEffect::Changed);
        assert_eq!(agreement.hear(secs(1), claim(0), secs(1), NO_TRANSIT, true), ClaimEffect::Nothing);
        assert_eq!(agreement.dialect(), Dialect::Aiocluster);
        assert_eq!(
            agreement.hear(secs(2), claim(3), secs(2), NO_TRANSIT, true),
            ClaimEffect::Nothing,
            "it went there and back"
        );
        // No claim is the last.
        assert_eq!(agreement.hear(secs(3), claim(2 + (1 << 31)), secs(3), NO_TRANSIT, true), ClaimEffect::Changed);
        assert_eq!(agreement.hear(secs(4), claim(1), secs(4), NO_TRANSIT, true), ClaimEffect::Changed);
    }

    #[test]
    fn forged_dialect_changes_have_only_brief_effect() {
        let mut agreement = Agreement::default();
        let mut changed = Vec::new();
        for now in 1..=600 {
            let next = agreement.changes() + 1;
            if agreement.hear(secs(now), claim(next), secs(now), NO_TRANSIT, true) == ClaimEffect::Changed {
                changed.push(now);
            }
        }
        // There and back twice, and there again, in each five minutes.
        assert!((5..=12).contains(&changed.len()), "{changed:?}");
        assert!(changed.windows(2).any(|pair| pair[1] - pair[0] > 250), "{changed:?}");
        // Whoever stayed with the other dialect has a later change to tell of.
        let told = agreement.changes();
        assert_eq!(agreement.dialect(), Dialect::Aiocluster);
        agreement.hear(secs(600), claim(told + 1), secs(600), NO_TRANSIT, true);
        assert_eq!((agreement.dialect(), agreement.changes()), (Dialect::Aiocluster, told + 2));
    }

    #[test]
    fn python_node_sighting_ages_when_relayed() {
        let mut one = Agreement::default();
        one.hear_aiocluster(secs(10));
        let mut two = Agreement::default();
        let told = one.claim(secs(40));
        assert_eq!(told, DialectClaim { changes: 1, aiocluster_heard_ms: Some(30_000) });
        two.hear(secs(900), claim(1), secs(900), NO_TRANSIT, true);
        two.hear(secs(1_000), told, secs(1_000), Duration::from_secs(6), true);
        assert_eq!(two.return_if_quiet(secs(1_023)), ClaimEffect::Nothing);
        assert_eq!(two.return_if_quiet(secs(1_024)), ClaimEffect::Changed);
    }
}
