//! Timing presets for clusters on one machine, in one data centre, or far apart.

use core::time::Duration;

use crate::config::{Config, DetectionConfig, ExchangeTimeouts, FailureDetectorConfig};

/// The settings that a preset replaces. Give all nodes of a cluster the same.
struct Preset {
    gossip_interval: Duration,
    exchange_timeouts: ExchangeTimeouts,
    phi_threshold: f64,
    initial_interval: Option<Duration>,
    detection: DetectionConfig,
}

impl Preset {
    fn lan() -> Preset {
        Preset {
            gossip_interval: Duration::from_secs(1),
            exchange_timeouts: ExchangeTimeouts::default(),
            phi_threshold: FailureDetectorConfig::default().phi_threshold,
            initial_interval: None,
            detection: DetectionConfig::lan(),
        }
    }

    /// Returns `config` with this preset's settings, and all others unchanged.
    fn of(self, config: Config) -> Config {
        let Preset { gossip_interval, exchange_timeouts, phi_threshold, initial_interval, detection } = self;
        let failure_detector = FailureDetectorConfig { phi_threshold, initial_interval, ..config.failure_detector };
        Config { gossip_interval, exchange_timeouts, failure_detector, detection, ..config }
    }
}

/// Timing presets. Each sets `gossip_interval`, `exchange_timeouts`, `detection`, `failure_detector.phi_threshold` and
/// `failure_detector.initial_interval`.
///
/// With [`Config::detect_refusals`], a killed process is dead sooner: after about 1.6 s with
/// `local`, 1.7 s with `lan` and 3.3 s with `wan`.
impl Config {
    /// For nodes on one machine, and for demos and tests. A round takes place every 200 ms, and a member is dead
    /// after a silence of 2 s (with an aiocluster node, 2 to 5 s). A process that pauses for that long is declared dead.
    #[must_use]
    pub fn local(self) -> Config {
        // The expected interval stays half of the mean: with four rounds, two to three seconds of silence are a death.
        let round = Duration::from_millis(200);
        let preset = Preset { gossip_interval: round, initial_interval: Some(round * 4), ..Preset::lan() };
        Preset { detection: DetectionConfig::local(), ..preset }.of(self)
    }

    /// For nodes in one data centre. This is the default. A round takes place every second, and a member is dead after a
    /// silence of 4 s (with an aiocluster node, 4 to 8 s).
    #[must_use]
    pub fn lan(self) -> Config {
        Preset::lan().of(self)
    }

    /// For nodes that are far apart. A round takes place every second, and a member is dead after a silence of 8 s
    /// (with an aiocluster node, 9 to 15 s), so a network outage of a few seconds causes no false alarms.
    #[must_use]
    pub fn wan(self) -> Config {
        // Enough for a connection whose first packets are lost three times.
        let step = Duration::from_secs(8);
        let exchange_timeouts = ExchangeTimeouts { connect: step, packet: step, total: step * 3 };
        Preset { exchange_timeouts, phi_threshold: 12.0, detection: DetectionConfig::wan(), ..Preset::lan() }.of(self)
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::config;

    #[test]
    fn each_preset_is_valid_and_overrides_the_others() {
        let default = config("a");
        assert_eq!(default.clone().wan().local().lan(), default);
        for config in [default.clone().local(), default.clone().wan()] {
            config.validate().unwrap();
            assert_ne!(config, default);
        }
    }
}
