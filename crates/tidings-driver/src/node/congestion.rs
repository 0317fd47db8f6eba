//! Logs that the node holds back because a link seems full.

use std::time::{Duration, Instant};

use tracing::{info, warn};

use super::alarm::Alarm;

/// A node says that it is throttled once that has lasted this long. Shorter spells are part of recovering from any fault.
pub const LASTING_THROTTLE: Duration = Duration::from_secs(60);

/// What the log last said about the node's links.
#[derive(Debug, Default)]
pub(crate) struct CongestionLog {
    throttled: Alarm,
    congested: Alarm,
}

impl CongestionLog {
    pub(crate) fn note(&mut self, now: Instant, throttled_for: Option<Duration>, is_congested: bool) {
        match self.throttled.change(now, throttled_for >= Some(LASTING_THROTTLE)) {
            Some(true) => info!(
                "this node has been throttled for a minute: it gossips less to spare a link, so writes may spread slowly"
            ),
            Some(false) => info!("this node is no longer throttled"),
            None => {}
        }
        match self.congested.change(now, is_congested) {
            Some(true) => warn!(
                "this node is congested: a link to other members seems full, so it gossips less, and learns of deaths later"
            ),
            Some(false) => info!("this node is no longer congested"),
            None => {}
        }
    }
}
