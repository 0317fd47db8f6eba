//! Phi, held against the formula that the documentation gives.

use std::time::Duration;

use tidings_core::internal::{HeartbeatWindow, PhiDetector};
use tidings_core::{Address, Config, Instant, NodeId};

fn config() -> Config {
    let mut config = Config::new(NodeId::new("me", 1, Address::new("me", 7000)));
    config.failure_detector.initial_interval = Some(Duration::from_secs(4));
    config.failure_detector.prior_weight = 5.0;
    config.failure_detector.sampling_window_size = 10;
    config
}

/// After so many heartbeats, one every two seconds. Gives when the last one was.
fn beaten(heartbeats: u64, detector: &PhiDetector) -> (HeartbeatWindow, Instant) {
    let mut window = HeartbeatWindow::default();
    for number in 0..heartbeats {
        window.report_heartbeat(Instant::from_secs(100 + 2 * number), detector);
    }
    (window, Instant::from_secs(98 + 2 * heartbeats))
}

fn assert_near(phi: Option<f64>, expected: f64) {
    assert!(phi.is_some_and(|phi| (phi - expected).abs() < 1e-4 * expected), "{phi:?} instead of {expected}");
}

#[test]
fn phi_is_silence_over_prior_weighted_mean_interval() {
    let detector = PhiDetector::new(&config(), 0.0);
    let (mut window, last) = beaten(1, &detector);
    assert_eq!(window.phi(last + Duration::from_secs(60), &detector), None, "there is no interval");
    window.report_heartbeat(last + Duration::from_secs(2), &detector);
    let last = last + Duration::from_secs(2);
    // One interval of 2 s, and five of 4 s.
    assert_near(window.phi(last + Duration::from_secs(11), &detector), 11.0 / (22.0 / 6.0));
    // The window holds ten, however many there were.
    let (window, last) = beaten(500, &detector);
    assert_near(window.phi(last + Duration::from_secs(11), &detector), 11.0 / (40.0 / 15.0));
}

#[test]
fn node_becomes_suspect_at_the_predicted_instant() {
    let config = config();
    for failure_ratio in [0.0, 0.5, 1.0] {
        let detector = PhiDetector::new(&config, failure_ratio);
        let (window, last) = beaten(500, &detector);
        let patience = 1.0 + config.failure_detector.local_health_weight * failure_ratio * failure_ratio;
        let silence = config.failure_detector.phi_threshold * patience * 40.0 / 15.0;
        let foretold = window.suspect_at(&detector).expect("phi is known");
        let after = foretold.saturating_duration_since(last).as_secs_f64();
        assert!((after - silence).abs() < 1e-3, "{after} s instead of {silence}");
        assert!(!window.is_alive(foretold, &detector));
        assert!(window.is_alive(last + Duration::from_secs_f64(silence - 0.01), &detector));
    }
}

#[test]
fn detector_skips_long_gaps_and_reset_clears_it() {
    let detector = PhiDetector::new(&config(), 0.0);
    let (mut window, last) = beaten(500, &detector);
    let back = last + Duration::from_secs(3_600);
    window.report_heartbeat(back, &detector);
    assert_near(window.phi(back + Duration::from_secs(8), &detector), 8.0 / (40.0 / 15.0));
    window.reset();
    assert_eq!((window.phi(back, &detector), window.suspect_at(&detector)), (None, None));
    window.report_heartbeat(back + Duration::from_secs(1), &detector);
    assert_near(window.phi(back + Duration::from_secs(8), &detector), 7.0 / (21.0 / 6.0));
}
