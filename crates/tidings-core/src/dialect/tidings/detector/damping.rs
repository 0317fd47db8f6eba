//! Gives more time to members that were wrongly declared dead. They are slow, or hard to reach.
//!
//! Protocol: `flap-damping`.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::wire::tidings::NodeHash;

/// A verdict was false if the member is alive again within this time.
const FALSE_VERDICT_WINDOW: Duration = Duration::from_secs(10);

/// How long a member gets extra time after one false verdict. Each further one doubles that, so a single pause is soon
/// forgotten.
const FIRST_PERIOD: Duration = Duration::from_secs(30);

/// False verdicts add up until there has been none for this long. No extra time lasts longer.
const MEMORY: Duration = Duration::from_secs(300);

/// The longest suspicion, in multiples of `suspicion_time`. Only a lone accuser doubles it.
pub(super) const MAX_MULTIPLIER: u32 = 4;

/// The members with false verdicts: how many, and when they returned from the last one.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Damping(BTreeMap<NodeHash, (u32, Instant)>);

impl Damping {
    /// Records that a member that was declared dead at `verdict_at` was alive at `seen`.
    pub(super) fn returned(&mut self, member: NodeHash, verdict_at: Instant, seen: Instant) {
        if seen < verdict_at + FALSE_VERDICT_WINDOW {
            self.0.retain(|_, (_, returned_at)| seen < *returned_at + MEMORY);
            let before = self.0.get(&member).map_or(0, |(times, _)| *times);
            self.0.insert(member, (before.saturating_add(1), seen));
        }
    }

    /// Returns the length of a member's suspicion in multiples of `suspicion_time`. Each recent false verdict adds one.
    pub(super) fn multiplier(&self, now: Instant, member: NodeHash) -> u32 {
        let Some((times, returned_at)) = self.0.get(&member) else { return 1 };
        let period = FIRST_PERIOD.saturating_mul(2_u32.saturating_pow(times.saturating_sub(1))).min(MEMORY);
        if now < *returned_at + period { times.saturating_add(1).min(MAX_MULTIPLIER) } else { 1 }
    }

    pub(super) fn forget(&mut self, member: NodeHash) {
        self.0.remove(&member);
    }
}
