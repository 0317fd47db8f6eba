//! Tracks which members are short of processor time, or *busy*. They answer late, and each further request makes that
//! worse.
//!
//! A busy member says so in each message, and the members that are not busy pass that on in their answers. Direct
//! reports alone would be too slow: before a CPU-starved process has answered each peer once, their probes would
//! overwhelm it.
//!
//! Protocol: `spare-busy`.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::basics::time::{Instant, LastSeen};
use crate::wire::tidings::{BusyMember, NodeHash};

use super::constants::{EXTRA_TIME_PERIOD, SPARE_PERIOD};

/// A member's latest known report on whether it is busy.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct BusyReport {
    /// Since when the member has been busy. `None` if it has recovered, so that older second-hand reports are ignored.
    since: Option<Instant>,
    /// When the member made the report, which may be before the start of this node's clock.
    said_at: LastSeen,
}

/// The members that have been busy lately.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct BusyMembers(BTreeMap<NodeHash, BusyReport>);

impl BusyMembers {
    /// Records a member's own report: for how long it has been busy, or `None` if it is not.
    pub(super) fn hear_own(&mut self, now: Instant, member: NodeHash, busy_for: Option<Duration>) {
        // Only the first report of a recovery is stored. Otherwise each message would renew the record, and it would
        // never expire.
        if busy_for.is_some() || self.0.get(&member).is_some_and(|report| report.since.is_some()) {
            self.0.insert(member, BusyReport { since: busy_for.map(|time| now - time), said_at: LastSeen::at(now) });
        }
    }

    /// Records a second-hand report from a message that was written no earlier than `written`.
    pub(super) fn hear_of(&mut self, written: Instant, BusyMember { member, age, busy_for }: BusyMember) {
        let said_at = LastSeen::reported(written, age);
        if self.0.get(&member).is_none_or(|known| known.said_at < said_at) {
            self.0.insert(member, BusyReport { since: Some(written - busy_for), said_at });
        }
    }

    /// Returns since when a member has been busy, if it has said so lately. It then gets no work that others can do.
    pub(super) fn since(&self, now: Instant, member: NodeHash) -> Option<Instant> {
        self.0.get(&member).filter(|report| report.said_at.silence(now) < SPARE_PERIOD)?.since
    }

    /// Returns whether any member has been busy lately, even if it has recovered.
    pub(super) fn has_any(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn is_spared(&self, now: Instant, member: NodeHash) -> bool {
        self.since(now, member).is_some()
    }

    pub(super) fn spares_more_than(&self, now: Instant, count: usize) -> bool {
        self.0.len() > count && self.0.keys().filter(|member| self.is_spared(now, **member)).nth(count).is_some()
    }

    /// Returns whether a member may still be busy, and so gets more time to answer.
    pub(super) fn may_be_busy(&self, now: Instant, member: NodeHash) -> bool {
        self.0
            .get(&member)
            .is_some_and(|report| report.since.is_some() && report.said_at.silence(now) < EXTRA_TIME_PERIOD)
    }

    /// Returns the spared members among the first `max_count` records from `first` on, wrapping around at the end.
    pub(super) fn spared(&self, now: Instant, first: NodeHash, max_count: usize) -> impl Iterator<Item = BusyMember> {
        self.0.range(first..).chain(self.0.range(..first)).take(max_count).filter_map(move |(member, report)| {
            let busy_for = now.saturating_duration_since(self.since(now, *member)?);
            Some(BusyMember { member: *member, age: report.said_at.silence(now), busy_for })
        })
    }

    /// Drops the reports that no longer have any effect.
    pub(super) fn expire(&mut self, now: Instant) {
        self.0.retain(|_, report| {
            let lifetime = if report.since.is_some() { EXTRA_TIME_PERIOD } else { SPARE_PERIOD };
            report.said_at.silence(now) < lifetime
        });
    }

    pub(super) fn forget(&mut self, member: NodeHash) {
        self.0.remove(&member);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::secs;

    const MEMBER: NodeHash = NodeHash(7);
    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn relayed_busy_reports_do_not_extend_their_time_limits() {
        let mut first = BusyMembers::default();
        let mut second = BusyMembers::default();
        first.hear_own(secs(100), MEMBER, Some(SECOND * 5));
        for now in (101..120).map(secs) {
            first.spared(now, NodeHash(9), 16).for_each(|told| second.hear_of(now, told));
            core::mem::swap(&mut first, &mut second);
        }
        for busy in [first, second] {
            assert_eq!([109, 110].map(|now| busy.since(secs(now), MEMBER)), [Some(secs(95)), None]);
            assert_eq!([129, 130].map(|now| busy.may_be_busy(secs(now), MEMBER)), [true, false]);
        }
    }

    #[test]
    fn busy_report_from_before_this_nodes_start_keeps_its_age() {
        let mut busy = BusyMembers::default();
        busy.hear_of(secs(1), BusyMember { member: MEMBER, age: SECOND * 8, busy_for: SECOND * 9 });
        assert_eq!(busy.spared(secs(2), MEMBER, 1).next().map(|told| told.age), Some(SECOND * 9));
        assert!(!busy.is_spared(secs(3), MEMBER));
        assert_eq!([22, 23].map(|now| busy.may_be_busy(secs(now), MEMBER)), [true, false]);
    }

    #[test]
    fn pause_is_forgotten_although_the_member_keeps_talking() {
        let mut busy = BusyMembers::default();
        busy.hear_own(secs(100), MEMBER, Some(SECOND));
        let is_remembered = |now: &u64| {
            busy.hear_own(secs(*now), MEMBER, None);
            busy.expire(secs(*now));
            busy.has_any()
        };
        assert_eq!((105..200).filter(is_remembered).max(), Some(114));
    }

    #[test]
    fn members_own_recovery_overrides_older_busy_reports() {
        let mut busy = BusyMembers::default();
        busy.hear_own(secs(100), MEMBER, Some(SECOND));
        busy.hear_own(secs(103), MEMBER, None);
        let told = |age| BusyMember { member: MEMBER, age: SECOND * age, busy_for: SECOND * 9 };
        busy.hear_of(secs(105), told(3));
        assert!(!busy.may_be_busy(secs(105), MEMBER));
        busy.hear_of(secs(105), told(1));
        assert!(busy.is_spared(secs(105), MEMBER));
        busy.expire(secs(134));
        assert!(!busy.has_any());
    }
}
