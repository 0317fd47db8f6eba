//! What nodes tell each other about whether a process is alive.
//!
//! Reports arrive late, repeatedly and in any order. So a report holds only values that grow, and two merge by taking
//! the maximum of each. An accusation stands until the merged report has a later sign of life, or a higher incarnation.

use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::LastSeen;
use crate::suspicion::evidence::Grounds;

/// Instants that differ by no more than this count as equal. An instant sent as an age comes out earlier by the time in
/// transit.
const SLACK: Duration = Duration::from_millis(60);

/// What is known of one run of a node. Nodes merge what they tell each other, so all of them end with the same liveness
/// report, in whatever order and however often they hear its parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LivenessReport {
    /// The number of the node's last refutation. Only the node itself raises it.
    pub(crate) incarnation: u64,
    /// When the node was last known to live.
    pub(crate) seen: LastSeen,
    /// The latest accusation, whether it stands or not.
    pub(crate) accusation: Option<Accusation>,
    /// The highest incarnation at which some node reported that another run has taken the node's name.
    pub(crate) replaced: Option<u64>,
}

/// A claim that a node was silent and did not answer probes. Accusations are compared by their fields, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Accusation {
    /// The accused node's incarnation. A higher one refutes this.
    incarnation: u64,
    /// When it last failed to answer. A later sign of life refutes this.
    pub(crate) failed_at: LastSeen,
    pub(crate) silent_since: LastSeen,
}

/// The node that makes an accusation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Accuser<'a> {
    pub(crate) id: &'a NodeId,
    /// How strong the evidence is and what it rests on, if it is this node's own.
    pub(crate) strength: Option<(f64, Grounds)>,
    /// Whether the accuser is this node and no peer answers it. Such an accusation is not spread.
    pub(crate) is_lone: bool,
    /// The accused node's port refuses connections.
    pub(crate) port_refuses: bool,
}

impl LivenessReport {
    pub(crate) fn merge(&mut self, reported: LivenessReport) {
        self.incarnation = self.incarnation.max(reported.incarnation);
        self.seen = self.seen.max(reported.seen);
        self.accusation = self.accusation.max(reported.accusation);
        self.replaced = self.replaced.max(reported.replaced);
    }

    /// Returns whether the run is reported as replaced, and has not refuted that.
    pub(crate) fn is_replaced(&self) -> bool {
        self.replaced >= Some(self.incarnation) && self.standing().is_some()
    }

    /// Returns whether the node itself has refuted its latest accusation. Unlike a sign of life, that rests on no age.
    pub(crate) fn has_denied(&self) -> bool {
        self.accusation.is_some_and(|accusation| accusation.incarnation < self.incarnation)
    }

    /// Returns the accusation, unless the node has refuted it.
    ///
    /// Protocol: `refutation`.
    pub(crate) fn standing(&self) -> Option<Accusation> {
        let accusation = self.accusation.filter(|accusation| accusation.incarnation >= self.incarnation)?;
        let is_refuted = self.seen.is_later_than(accusation.failed_at);
        if is_refuted {
            return None;
        }
        Some(Accusation { silent_since: accusation.silent_since.max(self.seen), ..accusation })
    }
}

impl Accusation {
    pub(crate) fn new(incarnation: u64, silent_since: LastSeen, failed_at: LastSeen) -> Accusation {
        Accusation { incarnation, failed_at: failed_at.max(silent_since), silent_since }
    }
}

impl LastSeen {
    /// Returns whether this is later than `other` by more than `SLACK`, so not just the same instant by another route.
    pub(crate) fn is_later_than(self, other: LastSeen) -> bool {
        self > other.plus(SLACK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::basics::time::Instant;
    use proptest::prelude::*;

    /// Generates few distinct instants, some within `SLACK` of each other, so that most liveness reports interact.
    fn instant() -> impl Strategy<Value = LastSeen> {
        (0..6_u64, 0..3_u64).prop_map(|(second, step)| LastSeen::at(Instant::from_millis(1_000 * second + 50 * step)))
    }

    fn liveness_report() -> impl Strategy<Value = LivenessReport> {
        let accusation = (0..3_u64, instant(), instant());
        let accusation =
            accusation.prop_map(|(incarnation, since, failed)| Accusation::new(incarnation, since, failed));
        let all = (0..3_u64, instant(), proptest::option::of(accusation), proptest::option::of(0..3_u64));
        all.prop_map(|(incarnation, seen, accusation, replaced)| {
            // Nobody accuses a node with an incarnation that it has not reached.
            let incarnation = accusation.map_or(incarnation, |of: Accusation| of.incarnation.max(incarnation));
            LivenessReport { incarnation, seen, accusation, replaced }
        })
    }

    fn merged(a: LivenessReport, b: LivenessReport) -> LivenessReport {
        let mut merged = a;
        merged.merge(b);
        merged
    }

    /// Returns the liveness report without its accusation, if that was refuted.
    fn cleared(liveness_report: LivenessReport) -> LivenessReport {
        LivenessReport {
            accusation: liveness_report.accusation.filter(|_| liveness_report.standing().is_some()),
            ..liveness_report
        }
    }

    proptest! {
        #[test]
        fn merging_reports_is_order_independent_and_idempotent(a in liveness_report(), b in liveness_report(), c in liveness_report()) {
            prop_assert_eq!(merged(a, b), merged(b, a));
            prop_assert_eq!(merged(merged(a, b), c), merged(a, merged(b, c)));
            prop_assert_eq!(merged(merged(a, b), b), merged(a, b));
            // Dropping a refuted accusation loses no information.
            prop_assert_eq!(cleared(merged(cleared(a), b)), cleared(merged(a, b)));
        }
    }

    fn at(millis: u64) -> LastSeen {
        LastSeen::at(Instant::from_millis(millis))
    }

    #[test]
    fn sign_of_life_refutes_only_earlier_failures() {
        let accusation = Some(Accusation::new(3, at(10_000), at(12_000)));
        let accused = LivenessReport { incarnation: 3, seen: at(9_000), accusation, replaced: None };
        assert_eq!(accused.standing(), accusation);
        let seen = |seen| LivenessReport { seen, ..accused }.standing().map(|accusation| accusation.silent_since);
        assert_eq!([11_000, 12_060, 12_061].map(|millis| seen(at(millis))), [Some(at(11_000)), Some(at(12_060)), None]);
        assert_eq!(LivenessReport { incarnation: 4, ..accused }.standing(), None);
    }

    #[test]
    fn replaced_flag_survives_merging_a_later_accusation() {
        let accusation = |failed_at| Some(Accusation::new(0, at(10_000), at(failed_at)));
        let known =
            LivenessReport { incarnation: 0, seen: at(9_000), accusation: accusation(10_000), replaced: Some(0) };
        let found_gone = LivenessReport { accusation: accusation(14_000), replaced: None, ..known };
        assert!(merged(known, found_gone).is_replaced() && merged(found_gone, known).is_replaced());
        let refuted = LivenessReport { incarnation: 1, accusation: None, replaced: None, ..known };
        assert!(!merged(known, refuted).is_replaced());
    }
}
