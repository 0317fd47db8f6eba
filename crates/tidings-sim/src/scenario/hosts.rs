//! Realistic hosts, as data.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::host_fault::HostFault;
use super::{Scenario, ScenarioError, check_rate, default_config};
use crate::net::uplink::Uplink;
use crate::text::{Who, duration, optional_duration};

/// Hosts that behave like Linux machines with a real agent.
///
/// Work takes processor time, TCP sends lost packets again, and encrypted connections begin with a handshake. The
/// report then has [`Report::hosts`](crate::Report::hosts).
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
    /// Whether nodes run many exchanges on one connection where datagrams do not carry them. By default, they
    /// do, as deployed nodes do.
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
            reuse_connections: default_config().reuse_connections,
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
        self.write_rates.iter().try_for_each(|rate| check_rate("hosts.write_rate", rate.writes_per_s))?;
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

    pub(crate) fn validate(&self, scenario: &Scenario) -> Result<(), String> {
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
