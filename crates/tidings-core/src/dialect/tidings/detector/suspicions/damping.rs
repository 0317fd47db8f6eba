//! Gives more time to a member that was wrongly declared dead.
//!
//! A member that returns just after its verdict is slow, or hard to reach. With the usual timeout, it would die and
//! return again and again.
//!
//! Protocol: `flap-damping`.

use alloc::collections::BTreeMap;

use crate::basics::time::Instant;
use crate::wire::tidings::NodeHash;

use super::constants::{DAMPING_MEMORY, FALSE_VERDICT_WINDOW, FIRST_DAMPING_PERIOD, MAX_SUSPICION_FACTOR};

/// The members with false verdicts: how many, and when they returned from the last one.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Damping(BTreeMap<NodeHash, (u32, Instant)>);

impl Damping {
    /// Records that a member that was declared dead at `verdict_at` was alive at `seen`.
    pub(super) fn returned(&mut self, member: NodeHash, verdict_at: Instant, seen: Instant) {
        if seen < verdict_at + FALSE_VERDICT_WINDOW {
            self.0.retain(|_, (_, returned_at)| seen < *returned_at + DAMPING_MEMORY);
            let before = self.0.get(&member).map_or(0, |(times, _)| *times);
            self.0.insert(member, (before.saturating_add(1), seen));
        }
    }

    /// Returns the length of a member's suspicion in multiples of `suspicion_time`. Each recent false verdict adds one.
    pub(super) fn multiplier(&self, now: Instant, member: NodeHash) -> u32 {
        let Some((times, returned_at)) = self.0.get(&member) else { return 1 };
        let period =
            FIRST_DAMPING_PERIOD.saturating_mul(2_u32.saturating_pow(times.saturating_sub(1))).min(DAMPING_MEMORY);
        if now < *returned_at + period { times.saturating_add(1).min(MAX_SUSPICION_FACTOR) } else { 1 }
    }

    pub(super) fn forget(&mut self, member: NodeHash) {
        self.0.remove(&member);
    }
}
