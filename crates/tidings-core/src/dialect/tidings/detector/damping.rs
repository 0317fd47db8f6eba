//! Gives more time to members that were wrongly declared dead. They are slow, or hard to reach.
//!
//! Protocol: `flap-damping`.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::wire::tidings::NodeHash;

/// A verdict was false if the member is alive again within this time.
const FALSE_VERDICT_WINDOW: Duration = Duration::from_secs(10);

/// How long a member gets extra time after its last false verdict.
const PERIOD: Duration = Duration::from_secs(300);

/// The longest suspicion, in multiples of `suspicion_time`. Only a lone accuser doubles it.
pub(super) const MAX_MULTIPLIER: u32 = 4;

/// The members with false verdicts: how many, and until when they count.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Damping(BTreeMap<NodeHash, (u32, Instant)>);

impl Damping {
    /// Records that a member that was declared dead at `verdict_at` was alive at `seen`.
    pub(super) fn returned(&mut self, member: NodeHash, verdict_at: Instant, seen: Instant) {
        if seen < verdict_at + FALSE_VERDICT_WINDOW {
            let times = self.multiplier(seen, member);
            self.0.retain(|_, (_, until)| seen < *until);
            self.0.insert(member, (times, seen + PERIOD));
        }
    }

    /// Returns the length of a member's suspicion in multiples of `suspicion_time`. Each recent false verdict adds one.
    pub(super) fn multiplier(&self, now: Instant, member: NodeHash) -> u32 {
        let false_verdicts = self.0.get(&member).filter(|(_, until)| now < *until);
        false_verdicts.map_or(1, |(times, _)| times.saturating_add(1).min(MAX_MULTIPLIER))
    }

    pub(super) fn forget(&mut self, member: NodeHash) {
        self.0.remove(&member);
    }
}
