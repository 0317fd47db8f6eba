//! Tracks when this node has heard from nobody, because it was paused or cut off.

use core::time::Duration;

use crate::basics::time::Instant;
use crate::config::Config;

/// This many rounds without a message are an outage, but no less than `MIN_OUTAGE`.
const SILENT_ROUNDS: u32 = 4;
const MIN_OUTAGE: Duration = Duration::from_secs(4);

/// For how long after an outage this node may still learn of what happened during it.
const RECOVERY: Duration = Duration::from_secs(25);

/// The time of the last message in the tidings dialect, and the last outage.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Outages {
    heard_at: Option<Instant>,
    /// The start of the outage from which this node is recovering, and the end of the recovery.
    recovery: Option<(Instant, Instant)>,
}

impl Outages {
    /// Records a message from any peer.
    pub(crate) fn hear(&mut self, now: Instant, config: &Config) {
        self.recovery.take_if(|(_, until)| *until <= now);

        let shortest = MIN_OUTAGE.max(config.gossip_interval * SILENT_ROUNDS);
        if self.heard_at.is_some_and(|heard_at| heard_at + shortest < now) {
            self.recovery = self.informed_at().map(|start| (start, now + RECOVERY.max(shortest)));
        }
        self.heard_at = Some(now);
    }

    /// Returns whether this node may not yet know of all that happened during an outage.
    pub(crate) fn is_recovering(&self) -> bool {
        self.recovery.is_some()
    }

    /// Returns the time up to which this node has missed no news.
    pub(crate) fn informed_at(&self) -> Option<Instant> {
        self.recovery.map(|(start, _)| start).or(self.heard_at)
    }
}
