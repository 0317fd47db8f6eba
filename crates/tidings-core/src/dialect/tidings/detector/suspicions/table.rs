//! The states of all members that this node does not trust, with their timers.
//!
//! Each timer belongs to a state, and ends with it. So no timer can fire for a member that has been cleared.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::time::{Instant, Timers};
use crate::wire::tidings::NodeHash;

use super::constants::VERIFICATION_BURST;
use super::series::ProbeSeries;
use super::state::{Input, Role, State, Suspicion};

/// What is to be done about a member at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timer {
    Probe,
    Verify,
    FinalCheck,
    Verdict,
    EarlyVerdict,
}

impl Timer {
    const ALL: [Timer; 5] = [Timer::Probe, Timer::Verify, Timer::FinalCheck, Timer::Verdict, Timer::EarlyVerdict];

    /// Returns whether a member in this state can have the timer.
    fn fits(self, state: Option<&State>) -> bool {
        let suspicion = state.and_then(State::suspicion);
        match self {
            Timer::Probe => matches!(state, Some(State::Probing(_))),
            Timer::Verify => suspicion.is_some_and(Suspicion::is_unverified),
            Timer::FinalCheck => suspicion.is_some(),
            Timer::Verdict => matches!(state, Some(State::Suspect(_))),
            Timer::EarlyVerdict => suspicion.is_some_and(|suspicion| suspicion.role.is_some()),
        }
    }
}

/// One state for each member that is not trusted.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Table {
    states: BTreeMap<NodeHash, State>,
    /// Indexed by [`Timer`].
    timers: [Timers<NodeHash>; Timer::ALL.len()],
    /// The number of states that fit each timer.
    counts: [usize; Timer::ALL.len()],
    /// The earliest time for the next verifying probe.
    verifies_at: Instant,
}

impl Table {
    /// Applies an input to a member's state, and cancels the timers that no longer fit it.
    pub(super) fn apply(&mut self, member: NodeHash, input: Input) {
        let before = self.states.remove(&member);
        let fitted = Timer::ALL.map(|timer| timer.fits(before.as_ref()));
        let after = State::after(before, input);

        for (index, timer) in Timer::ALL.into_iter().enumerate() {
            let fits = timer.fits(after.as_ref());
            self.counts[index] = self.counts[index] + usize::from(fits) - usize::from(fitted[index]);
            if fitted[index] && !fits {
                self.timers[index].cancel(&member);
            }
        }
        self.states.extend(after.map(|state| (member, state)));
    }

    pub(super) fn apply_to_all(&mut self, input: impl Fn() -> Input) {
        for member in self.states.keys().copied().collect::<Vec<_>>() {
            self.apply(member, input());
        }
    }

    // ---- timers ----

    /// Sets a member's timer, unless that does not fit its state.
    pub(super) fn set(&mut self, timer: Timer, member: NodeHash, at: Instant) {
        if timer.fits(self.states.get(&member)) {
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

    pub(super) fn next_due(&self) -> Option<Instant> {
        Timer::ALL.into_iter().filter_map(|timer| self.next(timer)).min()
    }

    /// Records a verifying probe. They are `interval` apart on average.
    pub(super) fn space_verification(&mut self, now: Instant, interval: Duration) {
        self.verifies_at = self.verifies_at.max(now - VERIFICATION_BURST) + interval;
    }

    /// Returns how many members are in a state that has this timer.
    pub(super) fn count(&self, timer: Timer) -> usize {
        self.counts[timer as usize]
    }

    /// Returns the members whose timer of this kind is set, the earliest first.
    pub(super) fn waiting_for(&self, timer: Timer) -> impl Iterator<Item = NodeHash> {
        self.timers[timer as usize].iter().map(|(_, member)| *member)
    }

    // ---- states ----

    pub(super) fn get(&self, member: NodeHash) -> Option<&State> {
        self.states.get(&member)
    }

    pub(super) fn series(&self, member: NodeHash) -> Option<&ProbeSeries> {
        if let State::Probing(series) = self.get(member)? { Some(series) } else { None }
    }

    pub(super) fn suspicion(&self, member: NodeHash) -> Option<Suspicion> {
        self.get(member)?.suspicion().copied()
    }

    pub(super) fn role(&self, member: NodeHash) -> Option<Role> {
        self.suspicion(member)?.role
    }

    /// Returns when a member was declared dead, if that verdict stands.
    pub(super) fn verdict_at(&self, member: NodeHash) -> Option<Instant> {
        if let State::Dead { at, .. } = self.get(member)? { Some(*at) } else { None }
    }

    pub(super) fn suspicions(&self) -> impl Iterator<Item = (NodeHash, &Suspicion)> {
        self.states.iter().filter_map(|(member, state)| Some((*member, state.suspicion()?)))
    }

    /// Checks the invariants.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        for ((timer, timers), count) in Timer::ALL.into_iter().zip(&self.timers).zip(self.counts) {
            if timers.iter().any(|(_, member)| !timer.fits(self.states.get(member))) {
                return Err("a timer of the detector has no state");
            }
            if count != self.states.values().filter(|state| timer.fits(Some(state))).count() {
                return Err("a count of the untrusted members is wrong");
            }
            if matches!(timer, Timer::Probe | Timer::Verdict) && timers.len() != count {
                return Err("a member that is probed or suspect has no timer, and would stay so");
            }
        }
        if self.states.values().any(|state| matches!(state, State::Dead { basis: None, .. })) {
            return Err("a verdict had neither a failed probe nor a waiver");
        }
        Ok(())
    }
}
