//! A scenario together with the hosts that it runs on: the whole content of a scenario file.

mod file;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_core::Dialect;

use crate::host_fault::HostFault;
use crate::outcome::Report;
use crate::scenario::{Scenario, ScenarioError};
use crate::simulation::{RunOptions, run_on};
use crate::text::{Who, duration, optional_duration};
use crate::uplink::Uplink;

/// A [`Scenario`] and the [`Hosts`] that it runs on.
///
/// In TOML, it is a scenario with an optional table `hosts`:
///
/// ```
/// let setup: tidings_sim::Setup = toml::from_str(r#"
///     nodes = 5
///     for = "30s"
///     protocol = { dialect = "tidings" }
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

/// Hosts that behave like Linux machines with a real agent.
///
/// Work takes processor time, TCP sends lost packets again, and encrypted connections begin with a handshake. The
/// report then has [`Report::hosts`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Hosts {
    /// Whether the cluster has a key. For TLS, set [`Scenario::tls`].
    pub key: bool,
    /// Whether nodes send datagrams. With TLS they never do.
    pub datagrams: bool,
    /// The fraction of links that drop all datagrams, 0 to 1.
    pub tcp_only_links: f64,
    /// The fraction of hosts whose UDP port leads to another host, or back to the sender, 0 to 1. Connections and answers
    /// still reach them. Healing does not end this.
    pub misdirected_hosts: f64,
    /// The probability that a datagram takes between a second and two minutes longer, 0 to 1.
    pub late_datagrams: f64,
    /// Whether nodes run many exchanges on one connection where datagrams do not carry them. By default, each
    /// has its own.
    pub reuse_connections: bool,
    /// The fraction of hosts behind a proxy that closes idle connections, 0 to 1. Healing does not end this.
    pub proxied_hosts: f64,
    /// The fraction of the other hosts behind a NAT that silently drops idle connections, 0 to 1. Healing does not end
    /// this.
    pub nat_hosts: f64,
    /// The time without a packet after which proxies and NATs end a connection. By default, a minute.
    #[serde(with = "duration")]
    pub idle_timeout: Duration,
    /// Whether the nodes write in turn, at even intervals, and always their first key. Otherwise, writer, time and key
    /// are random. [`Workload::writes_per_s`](crate::Workload::writes_per_s) sets the rate.
    pub steady_writes: bool,
    /// Changes of [`Workload::writes_per_s`](crate::Workload::writes_per_s) during the run, in the order of their times.
    #[serde(rename = "write_rate", skip_serializing_if = "Vec::is_empty")]
    pub write_rates: Vec<WriteRate>,
    /// Limits on processor time. A host without one has a core to itself.
    #[serde(rename = "quota", skip_serializing_if = "Vec::is_empty")]
    pub quotas: Vec<Quota>,
    /// A link of limited rate between a zone and the other nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uplink: Option<Uplink>,
    /// Cuts that reject, clocks that step back, and restarts at new addresses.
    #[serde(rename = "fault", skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<HostFault>,
}

/// The rate of writes from some time on.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteRate {
    /// When the rate changes.
    #[serde(with = "duration")]
    pub at: Duration,
    /// The number of writes per second in the whole cluster.
    pub writes_per_s: f64,
}

/// A limit on the processor time of a group of hosts, like that of a cgroup. Once the group has used `time`, all its
/// processes stall until the next period.
///
/// A host is under one quota at a time: a later one replaces it, and the end of either lifts it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Quota {
    /// The nodes that share the quota.
    pub who: Who,
    /// When the quota is set. By default, the nodes start under it.
    #[serde(default, with = "duration")]
    pub at: Duration,
    /// How long the quota lasts. By default, until the run ends or heals.
    #[serde(default, rename = "for", with = "optional_duration", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Duration>,
    /// The processor time in each period, at most the whole period.
    #[serde(with = "duration")]
    pub time: Duration,
    /// The length of a period, 1 ms to 1 s. By default, 100 ms.
    #[serde(default = "usual_period", with = "duration")]
    pub period: Duration,
}

fn usual_period() -> Duration {
    Duration::from_millis(100)
}

impl Default for Hosts {
    fn default() -> Hosts {
        Hosts {
            key: false,
            datagrams: true,
            tcp_only_links: 0.0,
            misdirected_hosts: 0.0,
            late_datagrams: 0.0,
            reuse_connections: false,
            proxied_hosts: 0.0,
            nat_hosts: 0.0,
            idle_timeout: Duration::from_secs(60),
            steady_writes: false,
            write_rates: Vec::new(),
            quotas: Vec::new(),
            uplink: None,
            faults: Vec::new(),
        }
    }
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

impl Hosts {
    pub(crate) fn validate(&self, scenario: &Scenario) -> Result<(), ScenarioError> {
        if self.key && scenario.tls {
            return Err(ScenarioError::new("hosts.key and tls are both true; choose one of them".to_string()));
        }
        for (name, share) in [
            ("tcp_only_links", self.tcp_only_links),
            ("misdirected_hosts", self.misdirected_hosts),
            ("late_datagrams", self.late_datagrams),
            ("proxied_hosts", self.proxied_hosts),
            ("nat_hosts", self.nat_hosts),
        ] {
            if !(0.0..=1.0).contains(&share) {
                return Err(ScenarioError::new(format!("hosts.{name} is {share}, allowed: 0 to 1")));
            }
        }
        if let Some(WriteRate { writes_per_s, .. }) =
            self.write_rates.iter().find(|rate| !(0.0..=1e6).contains(&rate.writes_per_s))
        {
            return Err(ScenarioError::new(format!("hosts.write_rate is {writes_per_s}, allowed: 0 to 1000000")));
        }
        if !self.write_rates.is_sorted_by_key(|rate| rate.at) {
            return Err(ScenarioError::new("hosts.write_rate is out of order; sort its entries by at".to_string()));
        }
        if self.idle_timeout.is_zero() {
            return Err(ScenarioError::new("hosts.idle_timeout is 0s, allowed: above 0".to_string()));
        }
        if let Some(uplink) = &self.uplink {
            uplink.validate(scenario.nodes).map_err(|error| ScenarioError::new(format!("hosts.uplink: {error}")))?;
        }
        for (number, fault) in (1..).zip(&self.faults) {
            fault.validate(scenario).map_err(|error| ScenarioError::new(format!("hosts.fault {number}: {error}")))?;
        }
        (1..).zip(&self.quotas).try_for_each(|(number, quota)| {
            quota.validate(scenario).map_err(|error| ScenarioError::new(format!("quota {number}: {error}")))
        })
    }
}

impl Quota {
    /// A quota of `time` in every 100 ms, which these nodes share for the whole run.
    #[must_use]
    pub fn new(who: Who, time: Duration) -> Quota {
        Quota { who, at: Duration::ZERO, duration: None, time, period: usual_period() }
    }

    fn validate(&self, scenario: &Scenario) -> Result<(), String> {
        let Quota { at, time, period, .. } = *self;
        if !(Duration::from_millis(1)..=Duration::from_secs(1)).contains(&period) {
            return Err(format!("period is {period:?}, allowed: 1ms to 1s"));
        }
        if !(Duration::from_micros(1)..=period).contains(&time) {
            return Err(format!("time is {time:?}, allowed: 1us to the period, which is {period:?}"));
        }
        if at >= scenario.duration {
            let end = scenario.duration;
            return Err(format!("at is {at:?}, but the run ends after {end:?}; set an earlier at or a longer for"));
        }
        self.who.check("who", scenario.nodes, false)
    }
}

#[cfg(test)]
mod tests {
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
        let scenario = crate::swarm::scenario(390);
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
