//! Computes the deadline by which the agents' failure detector must declare a death.

use std::time::Duration;

use tidings_core::{Address, Config, NodeId};

/// The most rounds between two heartbeats of a healthy member. With few hosts there is more than one per round; the
/// rest is margin for a busy machine.
const ROUNDS_FOR_A_BEAT: u32 = 2;

/// Returns how long a member known for `known_for` can be silent before the default failure detector must declare it
/// dead.
///
/// The limit is the threshold times the mean heartbeat interval, which includes the initial interval as a prior. It is
/// several times longer while the observer's own exchanges hang.
pub(crate) fn longest_silence(known_for: Duration, gossip_interval: Duration) -> Duration {
    let mut config = Config::new(NodeId::new("any", 1, Address::new("any", 1)));
    config.gossip_interval = gossip_interval;
    let settings = &config.failure_detector;
    let beat = (gossip_interval * ROUNDS_FOR_A_BEAT).as_secs_f64();
    let beats = (known_for.as_secs_f64() / beat).min(settings.sampling_window_size.into());
    let prior = settings.prior_weight * config.initial_interval().as_secs_f64();
    let mean = (beats * beat + prior) / (beats + settings.prior_weight);
    Duration::from_secs_f64(settings.phi_threshold * (1.0 + settings.local_health_weight) * mean)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tolerated_silence_shrinks_with_heartbeat_history() {
        let silence = |seconds| longest_silence(Duration::from_secs(seconds), Duration::from_millis(200)).as_millis();
        // Nothing but the prior: four times 6 times 1 s.
        assert_eq!(silence(0), 24_000);
        // 25 heartbeats 0.4 s apart, and a prior worth fifty 1 s apart.
        assert_eq!(silence(10), 24_000 * 60 / 75);
        // The sampling window is full, so the prior keeps half the weight.
        assert_eq!((silence(20), silence(3_600)), (16_800, 16_800));
    }
}
