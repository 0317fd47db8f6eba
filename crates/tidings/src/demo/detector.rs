//! The demo's failure detector, tuned to detect deaths within seconds.

use std::time::Duration;

use tidings_services::internal::format_duration;
use tidings_tokio::core::FailureDetectorConfig;

/// The detector's initial interval, in gossip rounds. This prior makes up half of the mean, and its default of at least
/// 1 s is too slow for the demo. With 200 ms rounds, a node is declared dead after two to three seconds of silence.
const EXPECTED_ROUNDS: u32 = 4;

/// Sets the detector's initial interval for the demo. Keep [`describe`] in step with this function.
pub(crate) fn tune(config: &mut FailureDetectorConfig, gossip_interval: Duration) {
    config.initial_interval = Some(initial_interval(gossip_interval));
}

/// Describes in one line how the demo's detector differs from the defaults.
pub(crate) fn describe(gossip_interval: Duration) -> String {
    format!("initial_interval {}", format_duration(initial_interval(gossip_interval)))
}

fn initial_interval(gossip_interval: Duration) -> Duration {
    gossip_interval.saturating_mul(EXPECTED_ROUNDS)
}
