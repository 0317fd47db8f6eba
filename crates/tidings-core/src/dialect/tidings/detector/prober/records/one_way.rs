//! Tracks the links that work in only one direction.
//!
//! A firewall may let a member dial out, but not be dialled. Such a member is *unreachable*: that it does not answer
//! proves nothing, but it is *overdue* if it stops calling. In each round, every node calls the next member in hash
//! order that answers, so that member notices when the calls stop. The firewall may also be this node's, which can then
//! dial no member.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::time::{Instant, LastSeen};
use crate::wire::tidings::NodeHash;

use super::super::constants::{
    CALL_BACK_ROUNDS, DEVIATIONS, INITIAL_WAIT_ROUNDS, MAX_DOUBLINGS, MAX_UNANSWERED_ROUNDS, MIN_REGULAR_CALLS,
    MIN_SILENT_ROUNDS, SMOOTHING_DIVISOR, UNREACHABLE_AFTER,
};

/// The state of the links that work in only one direction.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct OneWay {
    /// The live members that have not answered lately, or that are expected to call.
    callers: BTreeMap<NodeHash, Caller>,
    /// When a member last called, and which.
    last_call: Option<(Instant, NodeHash)>,
    /// The number of rounds that began since a peer last answered this node.
    unanswered_rounds: u8,
}

#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Caller {
    /// The number of rounds' exchanges that the member has not answered.
    failures: u8,
    first_failure: Instant,
    /// The number of the member's calls since it was first tracked or last overdue. The next fields hold the time of
    /// the last call, and the mean and deviation of the gaps.
    calls: u8,
    called_at: Instant,
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    mean: Duration,
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    deviation: Duration,
    /// Whether the member should call this node every round, whether or not it answers.
    is_expected: bool,
    /// Whether the member is reachable again. Other nodes may not know that yet, and still rely on this node to notice
    /// its end.
    has_reopened: bool,
    /// How often the member was overdue but turned out to be alive, since it last called regularly.
    false_alarms: u32,
}

impl Caller {
    fn is_unreachable(&self) -> bool {
        self.failures >= UNREACHABLE_AFTER
    }

    /// Records a call, and updates the mean and deviation of the gaps. `interval` is the length of a round.
    fn called(&mut self, now: Instant, interval: Duration) {
        let gap = now.saturating_duration_since(self.called_at);
        // Several calls in one round count as one.
        if gap * 2 < interval {
            return;
        }

        self.calls = self.calls.saturating_add(1);
        self.called_at = now;
        if self.calls <= 2 {
            self.mean = gap.min(interval * 2);
            self.deviation = interval / 2;
            return;
        }

        let off = gap.abs_diff(self.mean);
        self.mean = (self.mean * (SMOOTHING_DIVISOR - 1) + gap) / SMOOTHING_DIVISOR;
        self.deviation = (self.deviation * (SMOOTHING_DIVISOR - 1) + off) / SMOOTHING_DIVISOR;
        if self.is_regular(interval) {
            self.false_alarms = 0;
        }
    }

    /// Returns whether the member calls in every round, not just now and then.
    fn is_regular(&self, interval: Duration) -> bool {
        self.calls >= MIN_REGULAR_CALLS && self.mean <= interval * 3 / 2
    }

    /// Returns the silence after which the member is overdue.
    ///
    /// Protocol: `irregular-caller`.
    fn max_silence(&self, interval: Duration) -> Duration {
        if self.is_regular(interval) {
            (self.mean + self.deviation * DEVIATIONS).max(interval * MIN_SILENT_ROUNDS)
        } else {
            interval * INITIAL_WAIT_ROUNDS * (1 << self.false_alarms.min(MAX_DOUBLINGS))
        }
    }
}

impl OneWay {
    pub(crate) fn begin_round(&mut self) {
        self.unanswered_rounds = self.unanswered_rounds.saturating_add(1);
    }

    /// Replaces the set of members that should call this node every round.
    pub(crate) fn expect(&mut self, now: Instant, callers: &[NodeHash]) {
        self.callers.retain(|hash, caller| {
            caller.is_expected &= callers.contains(hash);
            caller.is_expected || caller.failures > 0
        });
        for hash in callers {
            let caller = self.callers.entry(*hash).or_default();
            if !caller.is_expected {
                caller.is_expected = true;
                caller.called_at = caller.called_at.max(now);
            }
        }
    }

    /// Records that a member has opened an exchange with this node.
    pub(crate) fn called(&mut self, now: Instant, by: NodeHash, interval: Duration) {
        self.last_call = Some((now, by));
        if let Some(caller) = self.callers.get_mut(&by) {
            caller.called(now, interval);
        }
    }

    /// Records that a member has answered, which ends its tracking. Only an expected caller that was unreachable stays,
    /// as reopened.
    pub(crate) fn answered(&mut self, by: NodeHash) {
        self.unanswered_rounds = 0;
        let Some(caller) = self.callers.remove(&by) else { return };
        if caller.is_expected && (caller.is_unreachable() || caller.has_reopened) {
            self.callers.insert(by, Caller { failures: 0, has_reopened: true, ..caller });
        }
    }

    /// Records that a member has not answered a round's exchange. It counts as unreachable only if it was `seen` since
    /// its first failure, or this node can dial nobody. Otherwise it may have ended, and must be probed.
    pub(crate) fn unanswered(&mut self, now: Instant, hash: NodeHash, seen: LastSeen, interval: Duration) {
        let cannot_dial_out = self.cannot_dial_out(now, interval);
        let caller = self.callers.entry(hash).or_default();
        if caller.failures == 0 {
            caller.first_failure = now;
        }
        if caller.failures < UNREACHABLE_AFTER - 1 || seen > LastSeen::at(caller.first_failure) || cannot_dial_out {
            caller.failures = caller.failures.saturating_add(1);
        }
    }

    /// Marks a live member as unreachable. Returns how many rounds' exchanges it had left unanswered.
    pub(crate) fn mark_unreachable(&mut self, hash: NodeHash) -> u8 {
        core::mem::replace(&mut self.callers.entry(hash).or_default().failures, UNREACHABLE_AFTER)
    }

    pub(crate) fn forget(&mut self, hash: NodeHash) {
        self.callers.remove(&hash);
    }

    /// Returns whether no member is tracked, in which case none is unreachable.
    pub(crate) fn is_empty(&self) -> bool {
        self.callers.is_empty()
    }

    /// Returns whether a member has left several rounds' exchanges unanswered, whether or not it is alive.
    pub(crate) fn keeps_failing(&self, hash: NodeHash) -> bool {
        self.callers.get(&hash).is_some_and(|caller| caller.failures >= UNREACHABLE_AFTER - 1)
    }

    /// Returns whether a member is alive but unreachable from this node.
    pub(crate) fn is_unreachable(&self, hash: NodeHash) -> bool {
        self.callers.get(&hash).is_some_and(Caller::is_unreachable)
    }

    /// Returns whether a member is unreachable, is expected to call in each round, and has called.
    pub(crate) fn is_expected_caller(&self, hash: NodeHash) -> bool {
        self.callers.get(&hash).is_some_and(|caller| caller.is_unreachable() && caller.is_expected && caller.calls > 0)
    }

    /// Returns whether an expected caller was unreachable and is now reachable again.
    pub(crate) fn has_reopened(&self, hash: NodeHash) -> bool {
        self.callers.get(&hash).is_some_and(|caller| caller.has_reopened)
    }

    /// Returns the unreachable members.
    pub(crate) fn unreachable(&self) -> impl Iterator<Item = NodeHash> {
        self.callers.iter().filter(|(_, caller)| caller.is_unreachable()).map(|(hash, _)| *hash)
    }

    pub(crate) fn has_unreachable(&self) -> bool {
        self.unreachable().next().is_some()
    }

    /// Returns whether a member has called lately. If so, this node is not cut off, even if its own dials go
    /// unanswered.
    pub(crate) fn is_called(&self, now: Instant, interval: Duration) -> bool {
        self.last_call.is_some_and(|(at, _)| now.saturating_duration_since(at) <= interval * MIN_SILENT_ROUNDS)
    }

    /// Returns the last caller, if this node is about to conclude that it can dial no member.
    pub(crate) fn to_call_back(&self, now: Instant, interval: Duration) -> Option<NodeHash> {
        let is_due = (CALL_BACK_ROUNDS..MAX_UNANSWERED_ROUNDS).contains(&self.unanswered_rounds);
        self.last_call.filter(|_| is_due && self.is_called(now, interval)).map(|(_, caller)| caller)
    }

    /// Returns whether peers can dial this node although it can dial none of them.
    pub(crate) fn cannot_dial_out(&self, now: Instant, interval: Duration) -> bool {
        self.unanswered_rounds >= MAX_UNANSWERED_ROUNDS && self.is_called(now, interval)
    }

    /// Returns the callers that have been silent for longer than chance explains. If this node can dial no member, only
    /// regular callers count, because it does not know which members the others can dial.
    pub(crate) fn overdue(&self, now: Instant, interval: Duration) -> Vec<Overdue> {
        let cannot_dial_out = self.cannot_dial_out(now, interval);
        let mut overdue = Vec::new();
        for (hash, caller) in &self.callers {
            let is_regular = caller.is_regular(interval);
            if cannot_dial_out && !is_regular {
                continue;
            }
            let should_call = caller.is_expected || (caller.is_unreachable() && is_regular);
            let max_silence = caller.max_silence(interval);
            let silence = now.saturating_duration_since(caller.called_at);
            if should_call && silence > max_silence {
                let is_long = is_regular || silence > max_silence * 3 / 2;
                overdue.push(Overdue { hash: *hash, called_at: caller.called_at, is_long });
            }
        }
        overdue
    }

    /// Restarts the wait for an overdue member that turned out to be alive and calling others.
    pub(crate) fn restart_wait(&mut self, now: Instant, hash: NodeHash) {
        if let Some(caller) = self.callers.get_mut(&hash) {
            caller.calls = 0;
            caller.called_at = now;
            caller.false_alarms = caller.false_alarms.saturating_add(1);
        }
    }
}

/// A member that has stopped calling.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Overdue {
    pub(crate) hash: NodeHash,
    pub(crate) called_at: Instant,
    /// Whether the silence is so long that the member has probably ended. Until then, peers may know more.
    pub(crate) is_long: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::secs;

    const SECOND: Duration = Duration::from_secs(1);
    const OTHER: NodeHash = NodeHash(7);

    /// After how many seconds of silence a node is overdue that has called at these.
    fn missed_after(links: &mut OneWay, calls: impl Iterator<Item = u64>) -> Option<u64> {
        let mut last = 0;
        for second in calls {
            links.called(secs(second), OTHER, SECOND);
            last = second;
        }
        (1..60).find(|silence| !links.overdue(secs(last + silence), SECOND).is_empty())
    }

    #[test]
    fn regular_calls_end_the_longer_wait_after_false_alarms() {
        let mut links = OneWay::default();
        links.expect(secs(0), &[OTHER]);
        (1..=10).for_each(|second| links.restart_wait(secs(second), OTHER));
        (11..50).for_each(|second| links.called(secs(second), OTHER, SECOND));

        links.restart_wait(secs(60), OTHER);
        assert_eq!([68, 69].map(|second| links.overdue(secs(second), SECOND).len()), [0, 1]);
    }

    #[test]
    fn undiallable_member_is_overdue_sooner_if_it_calls_regularly() {
        let mut links = OneWay::default();
        assert_eq!(missed_after(&mut links, 1..=40), None, "it can be dialled");
        links.mark_unreachable(OTHER);
        assert_eq!(missed_after(&mut links, 101..=140), Some(4));
        links.restart_wait(secs(200), OTHER);
        assert_eq!(links.overdue(secs(300), SECOND), [], "it calls others");
        links.expect(secs(200), &[OTHER]);
        assert_eq!((links.overdue(secs(208), SECOND).len(), links.overdue(secs(209), SECOND).len()), (0, 1));
        let is_long = |second| links.overdue(secs(second), SECOND).iter().any(|missing| missing.is_long);
        assert_eq!((is_long(212), is_long(213)), (false, true));
        links.restart_wait(secs(213), OTHER);
        assert_eq!((links.overdue(secs(229), SECOND).len(), links.overdue(secs(230), SECOND).len()), (0, 1));
        links.expect(secs(300), &[]);
        let irregular = (300..400).filter(|second| [0, 1, 5, 6].contains(&(second % 12)));
        assert_eq!(missed_after(&mut links, irregular), None, "it may call others most of the time");
        links.answered(OTHER);
        assert!(links.is_empty() && !links.is_unreachable(OTHER));
    }

    #[test]
    fn node_detects_the_direction_of_one_way_links() {
        let mut links = OneWay::default();
        (0..MAX_UNANSWERED_ROUNDS).for_each(|_| links.begin_round());
        assert!(!links.cannot_dial_out(secs(5), SECOND), "nobody calls it");
        links.called(secs(5), OTHER, SECOND);
        assert!(links.cannot_dial_out(secs(8), SECOND), "nobody answers it");
        assert!(!links.cannot_dial_out(secs(9), SECOND), "nor does anybody call any more");
        links.called(secs(9), OTHER, SECOND);
        links.answered(OTHER);
        assert!(!links.cannot_dial_out(secs(9), SECOND));
    }
}
