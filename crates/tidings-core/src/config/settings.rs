//! The settings that nodes report about themselves, so that operators can spot differences.

use core::time::Duration;

use crate::config::{Config, Dialect};

/// The settings that a node reports about itself. They are informational only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ReportedSettings {
    pub(crate) gossip_interval_ms: u32,
    pub(crate) suspicion_ms: u32,
    pub(crate) grace_ms: u64,
}

impl ReportedSettings {
    /// The settings of a node with this config that speaks `dialect`, rounded down to milliseconds, but at least 1
    /// ms.
    #[must_use]
    pub fn of(config: &Config, dialect: Dialect) -> ReportedSettings {
        let suspicion = match dialect {
            Dialect::Aiocluster => config.shortest_suspicion(),
            Dialect::Tidings => config.detection.suspicion_time,
        };
        let short = |duration: Duration| u32::try_from(millis(duration)).unwrap_or(u32::MAX);
        ReportedSettings {
            gossip_interval_ms: short(config.gossip_interval),
            suspicion_ms: short(suspicion),
            grace_ms: millis(config.failure_detector.dead_node_grace_period),
        }
    }

    /// Returns `None` if no settings were reported, as with an aiocluster node.
    pub(crate) fn if_known(self) -> Option<ReportedSettings> {
        if self == ReportedSettings::default() { None } else { Some(self) }
    }

    /// The node's `gossip_interval`.
    #[must_use]
    pub fn gossip_interval(&self) -> Duration {
        Duration::from_millis(self.gossip_interval_ms.into())
    }

    /// How long the node waits, at usual heartbeat intervals and without packet loss, before it considers a silent
    /// node dead.
    #[must_use]
    pub fn suspicion_time(&self) -> Duration {
        Duration::from_millis(self.suspicion_ms.into())
    }

    /// The node's `failure_detector.dead_node_grace_period`.
    #[must_use]
    pub fn dead_node_grace_period(&self) -> Duration {
        Duration::from_millis(self.grace_ms)
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX).max(1)
}

/// The smallest and largest value of each setting among the nodes that report theirs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SettingsRange {
    /// The range of `gossip_interval`.
    pub gossip_interval: (Duration, Duration),
    /// The range of [`ReportedSettings::suspicion_time`].
    pub suspicion_time: (Duration, Duration),
    /// The range of `failure_detector.dead_node_grace_period`.
    pub dead_node_grace_period: (Duration, Duration),
}

impl SettingsRange {
    /// Returns the range of these settings, or `None` if there are none.
    pub(crate) fn of(all: impl Iterator<Item = ReportedSettings>) -> Option<SettingsRange> {
        let both = |value: Duration| (value, value);
        let ranges = all.map(|settings| SettingsRange {
            gossip_interval: both(settings.gossip_interval()),
            suspicion_time: both(settings.suspicion_time()),
            dead_node_grace_period: both(settings.dead_node_grace_period()),
        });
        ranges.reduce(|a, b| SettingsRange {
            gossip_interval: wider(a.gossip_interval, b.gossip_interval),
            suspicion_time: wider(a.suspicion_time, b.suspicion_time),
            dead_node_grace_period: wider(a.dead_node_grace_period, b.dead_node_grace_period),
        })
    }

    /// Whether any setting is more than twice as large on one node as on another.
    #[must_use]
    pub fn differs(&self) -> bool {
        let SettingsRange { gossip_interval, suspicion_time, dead_node_grace_period } = self;
        [gossip_interval, suspicion_time, dead_node_grace_period].into_iter().any(|(least, most)| *most > *least * 2)
    }
}

/// Returns the smallest range, as (least, most), that contains both ranges.
fn wider(a: (Duration, Duration), b: (Duration, Duration)) -> (Duration, Duration) {
    (a.0.min(b.0), a.1.max(b.1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::config;

    #[test]
    fn settings_range_spans_the_values_of_all_configs() {
        let mut one = config("a");
        let mut two = config("b");
        (one.gossip_interval, two.gossip_interval) = (Duration::from_millis(250), Duration::from_secs(1));
        two.failure_detector.dead_node_grace_period = Duration::from_secs(60);
        two.failure_detector.phi_threshold = 3.0;
        let (one, two) =
            (ReportedSettings::of(&one, Dialect::Aiocluster), ReportedSettings::of(&two, Dialect::Aiocluster));
        let range = SettingsRange::of([one, two].into_iter()).unwrap();
        assert_eq!(range.gossip_interval, (Duration::from_millis(250), Duration::from_secs(1)));
        assert_eq!(range.suspicion_time, (Duration::from_secs(3), Duration::from_secs(6)));
        assert_eq!(range.dead_node_grace_period, (Duration::from_secs(60), Duration::from_secs(3_600)));
        assert!(range.differs() && !SettingsRange::of([one, one].into_iter()).unwrap().differs());
        assert_eq!(SettingsRange::of(core::iter::empty()), None);
        assert_eq!((ReportedSettings::default().if_known(), one.if_known()), (None, Some(one)));
    }
}
