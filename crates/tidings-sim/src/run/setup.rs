//! A scenario together with the hosts that it runs on: the whole content of a scenario file.

mod file;

use serde::Serialize;
use tidings_core::Dialect;

use super::{RunOptions, run_on};
use crate::outcome::Report;
use crate::scenario::hosts::Hosts;
use crate::scenario::{Scenario, ScenarioError};

/// A [`Scenario`] and the [`Hosts`] that it runs on.
///
/// In TOML, it is a scenario with an optional table `hosts`:
///
/// ```
/// let setup: tidings_sim::Setup = toml::from_str(r#"
///     nodes = 5
///     for = "30s"
///     [hosts]
///     key = true
///     [[hosts.quota]]
///     who = [3, 4]
///     at = "20s"
///     time = "1ms"
/// "#)?;
/// let hosts = setup.run()?.hosts.expect("the setup has hosts");
/// assert_eq!(hosts.starved, [3, 4]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Setup {
    /// The nodes, links, workload and faults.
    #[serde(flatten)]
    pub scenario: Scenario,
    /// The hosts. With `None` they are ideal: work takes no time, and a lost packet ends its exchange.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hosts: Option<Hosts>,
}

impl From<Scenario> for Setup {
    fn from(scenario: Scenario) -> Setup {
        Setup { scenario, hosts: None }
    }
}

impl Setup {
    /// Runs the scenario on the hosts.
    ///
    /// # Errors
    /// Returns an error if the setup is invalid. Violations are not errors; the report contains them.
    pub fn run(&self) -> Result<Report, ScenarioError> {
        self.run_with(RunOptions::default())
    }

    /// Like [`Setup::run`], with additional output.
    ///
    /// # Errors
    /// Returns an error if the setup is invalid.
    pub fn run_with(&self, options: RunOptions) -> Result<Report, ScenarioError> {
        run_on(&self.scenario, self.hosts.as_ref(), options)
    }

    /// Checks the values that the types allow but a setup does not.
    ///
    /// # Errors
    /// Returns the first setting that is out of range.
    pub fn validate(&self) -> Result<(), ScenarioError> {
        self.scenario.validate()?;
        self.hosts.as_ref().map_or(Ok(()), |hosts| hosts.validate(&self.scenario))
    }

    /// The same setup with another dialect; see [`Scenario::speaking`].
    #[must_use]
    pub fn speaking(self, dialect: Dialect) -> Setup {
        Setup { scenario: self.scenario.speaking(dialect), ..self }
    }

    /// Removes nonexistent nodes from the faults and quotas, and then the faults and quotas that cannot happen.
    pub(crate) fn without_the_impossible(self) -> Setup {
        let Setup { scenario, mut hosts } = self;
        if let Some(hosts) = &mut hosts {
            hosts.quotas.retain_mut(|quota| {
                quota.who.keep_below(scenario.nodes);
                quota.validate(&scenario).is_ok()
            });
            hosts.faults.retain_mut(|fault| {
                fault.who.keep_below(scenario.nodes);
                fault.validate(&scenario).is_ok()
            });
            hosts.uplink.take_if(|uplink| {
                uplink.who.keep_below(scenario.nodes);
                uplink.validate(scenario.nodes).is_err()
            });
        }
        Setup { scenario: scenario.without_impossible_faults(), hosts }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const QUOTA: &str = "[hosts]\nkey = true\n[[hosts.quota]]\nwho = [1]\nat = '5s'\nfor = '9s'\ntime = '2ms'\n";

    #[test]
    fn setup_round_trips_through_text() {
        let setup: Setup = toml::from_str(&format!("nodes = 3\n{QUOTA}[link]\nloss = 0.5")).unwrap();
        assert_eq!((setup.scenario.nodes, setup.scenario.link.loss), (3, 0.5));
        assert_eq!(setup.hosts.as_ref().unwrap().quotas[0].period, Duration::from_millis(100));
        assert_eq!(toml::from_str::<Setup>(&toml::to_string(&setup).unwrap()).unwrap(), setup);
    }

    #[test]
    fn setup_without_hosts_serializes_like_its_scenario() {
        let scenario = crate::swarm::Kind::Small.setup(390, Dialect::Aiocluster).scenario;
        assert_eq!(toml::to_string(&Setup::from(scenario.clone())), toml::to_string(&scenario));
    }

    #[test]
    fn setup_parse_error_shows_its_line() {
        for text in ["seed = 1\nhots = {}", "[hosts]\nkye = true", "seed = 1\nnodes = 'x'"] {
            let error = toml::from_str::<Setup>(text).unwrap_err().to_string();
            assert!(error.contains("line 2"), "{error}");
        }
    }

    #[test]
    fn out_of_range_setup_value_is_named() {
        for (text, named) in [
            (format!("tls = true\n{QUOTA}"), "hosts.key and tls"),
            ("hosts.tcp_only_links = 2.0".to_string(), "hosts.tcp_only_links is 2"),
            ("hosts.misdirected_hosts = -1.0".to_string(), "hosts.misdirected_hosts is -1"),
            ("hosts.late_datagrams = nan".to_string(), "hosts.late_datagrams is NaN"),
            ("hosts.write_rate = [{ at = '1s', writes_per_s = -1.0 }]".to_string(), "hosts.write_rate is -1"),
            ("hosts.nat_hosts = 1.5".to_string(), "hosts.nat_hosts is 1.5"),
            ("hosts.idle_timeout = '0s'".to_string(), "hosts.idle_timeout is 0s"),
            (QUOTA.replace("2ms", "0ms"), "quota 1: time is 0ns"),
            (QUOTA.replace("2ms", "101ms"), "quota 1: time is 101ms"),
            (format!("{QUOTA}period = '2s'"), "quota 1: period is 2s"),
            (QUOTA.replace("5s", "60s"), "quota 1: at is 60s"),
            (QUOTA.replace("[1]", "[10]"), "quota 1: who contains 10"),
        ] {
            let error = toml::from_str::<Setup>(&text).unwrap().run().unwrap_err().to_string();
            assert!(error.contains(named), "{error}");
        }
    }
}
