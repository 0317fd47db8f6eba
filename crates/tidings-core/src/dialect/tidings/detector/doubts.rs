//! The table of the members in doubt, with its timers and invariants.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::time::{Instant, Timers};
use crate::wire::tidings::NodeHash;

use super::case::Case;
use super::doubt::{Doubt, Input, Suspicion};

/// How far verifying probes may catch up on their schedule. This bounds how many are sent at once.
const BURST: Duration = Duration::from_millis(250);

/// What is to be done about a member at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timer {
    Probe,
    Verify,
    LastCall,
    Verdict,
    EarlyVerdict,
}

impl Timer {
    const ALL: [Timer; 5] = [Timer::Probe, Timer::Verify, Timer::LastCall, Timer::Verdict, Timer::EarlyVerdict];

    /// Returns whether a member with this record can have the timer.
    fn fits(self, doubt: Option<&Doubt>) -> bool {
        let suspicion = doubt.and_then(Doubt::suspicion);
        match self {
            Timer::Probe => matches!(doubt, Some(Doubt::Probing(_))),
            Timer::Verify => suspicion.is_some_and(Suspicion::is_unverified),
            Timer::LastCall => suspicion.is_some(),
            Timer::Verdict => matches!(doubt, Some(Doubt::Accused(_))),
            Timer::EarlyVerdict => suspicion.is_some_and(|suspicion| suspicion.role.is_some()),
        }
    }
}

/// One record for each member in doubt.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Doubts {
    records: BTreeMap<NodeHash, Doubt>,
    /// Indexed by [`Timer`].
    timers: [Timers<NodeHash>; Timer::ALL.len()],
    /// The number of records that fit each timer.
    counts: [usize; Timer::ALL.len()],
    /// The earliest time for the next verifying probe.
    verifies_at: Instant,
}

impl Doubts {
    /// Applies an input to a member's record, and cancels the timers that no longer fit it.
    pub(super) fn apply(&mut self, member: NodeHash, input: Input) {
        let before = self.records.remove(&member);
        let fitted = Timer::ALL.map(|timer| timer.fits(before.as_ref()));
        let after = Doubt::after(before, input);

        for (index, timer) in Timer::ALL.into_iter().enumerate() {
            let fits = timer.fits(after.as_ref());
            self.counts[index] = self.counts[index] + usize::from(fits) - usize::from(fitted[index]);
            if fitted[index] && !fits {
                self.timers[index].cancel(&member);
            }
        }
        self.records.extend(after.map(|doubt| (member, doubt)));
    }

    pub(super) fn apply_to_all(&mut self, input: impl Fn() -> Input) {
        for member in self.records.keys().copied().collect::<Vec<_>>() {
            self.apply(member, input());
        }
    }

    // ---- timers ----

    /// Sets a member's timer, unless that does not fit its record.
    pub(super) fn set(&mut self, timer: Timer, member: NodeHash, at: Instant) {
        if timer.fits(self.records.get(&member)) {
            self.timers[timer as usize].set(member, at);
        }
    }

    /// Removes the next timer of a kind that is due, and returns its time and its member.
    pub(super) fn pop(&mut self, timer: Timer, now: Instant) -> Option<(Instant, NodeHash)> {
        if self.next(timer)? <= now { self.timers[timer as usize].pop(now) } else { None }
    }

    fn next(&self, timer: Timer) -> Option<Instant> {
        let due = self.timers[timer as usize].next()?;
        Some(if timer == Timer::Verify { due.max(self.verifies_at) } else { due })
    }

    pub(crate) fn next_due(&self) -> Option<Instant> {
        Timer::ALL.into_iter().filter_map(|timer| self.next(timer)).min()
    }

    /// Records a verifying probe. They are `interval` apart on average.
    pub(super) fn space_verification(&mut self, now: Instant, interval: Duration) {
        self.verifies_at = self.verifies_at.max(now - BURST) + interval;
    }

    // ---- one member ----

    /// Returns whether there is a case, an accusation or a verdict against a member.
    pub(crate) fn contains(&self, member: NodeHash) -> bool {
        self.records.contains_key(&member)
    }

    pub(super) fn case(&self, member: NodeHash) -> Option<&Case> {
        if let Doubt::Probing(case) = self.records.get(&member)? { Some(case) } else { None }
    }

    pub(super) fn suspicion(&self, member: NodeHash) -> Option<Suspicion> {
        self.records.get(&member)?.suspicion().copied()
    }

    /// Returns whether an accusation stands against a member, with or without a verdict.
    pub(crate) fn is_accused(&self, member: NodeHash) -> bool {
        self.suspicion(member).is_some()
    }

    /// Returns when a member was declared dead, if that verdict stands.
    pub(crate) fn verdict_at(&self, member: NodeHash) -> Option<Instant> {
        if let Doubt::Dead { at, .. } = self.records.get(&member)? { Some(*at) } else { None }
    }

    /// Returns whether there is a case or an accusation against a member, and no verdict yet.
    pub(crate) fn is_undecided(&self, member: NodeHash) -> bool {
        matches!(self.records.get(&member), Some(Doubt::Probing(_) | Doubt::Accused(_)))
    }

    pub(crate) fn is_lone(&self, member: NodeHash) -> bool {
        self.suspicion(member).is_some_and(|suspicion| suspicion.is_lone)
    }

    /// Returns whether this node may tell its peers of an accusation against a member.
    pub(crate) fn may_spread(&self, member: NodeHash) -> bool {
        self.suspicion(member).is_none_or(|suspicion| !suspicion.is_lone && !suspicion.is_withheld())
    }

    // ---- all members ----

    pub(super) fn suspicions(&self) -> impl Iterator<Item = (NodeHash, &Suspicion)> {
        self.records.iter().filter_map(|(member, doubt)| Some((*member, doubt.suspicion()?)))
    }

    /// Returns the accused members, with or without a verdict.
    pub(crate) fn accused(&self) -> impl Iterator<Item = NodeHash> {
        self.suspicions().map(|(member, _)| member)
    }

    /// Returns the accused members that await a verdict, the most urgent first.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = NodeHash> {
        self.timers[Timer::Verdict as usize].iter().map(|(_, member)| *member)
    }

    pub(crate) fn suspects_len(&self) -> usize {
        self.counts[Timer::Verdict as usize]
    }

    pub(super) fn cases_len(&self) -> usize {
        self.counts[Timer::Probe as usize]
    }

    pub(crate) fn undecided_len(&self) -> usize {
        self.cases_len() + self.suspects_len()
    }

    /// Returns whether this node takes part in an early verdict, which has to reach all members at once.
    pub(crate) fn has_early_verdict(&self) -> bool {
        self.counts[Timer::EarlyVerdict as usize] > 0
    }

    /// Checks the invariants. That no member has both a case and a suspicion follows from the type of its record.
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        for ((timer, timers), count) in Timer::ALL.into_iter().zip(&self.timers).zip(self.counts) {
            if timers.iter().any(|(_, member)| !timer.fits(self.records.get(member))) {
                return Err("a timer of the detector has no record");
            }
            if count != self.records.values().filter(|doubt| timer.fits(Some(doubt))).count() {
                return Err("a count of the members in doubt is wrong");
            }
            if matches!(timer, Timer::Probe | Timer::Verdict) && timers.len() != count {
                return Err("a case or a suspicion has no timer, and would never end");
            }
        }
        if self.records.values().any(|doubt| matches!(doubt, Doubt::Dead { basis: None, .. })) {
            return Err("a verdict had neither a failed probe nor a waiver");
        }
        Ok(())
    }
}
