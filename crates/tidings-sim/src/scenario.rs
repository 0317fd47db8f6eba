//! Scenarios: complete descriptions of a run, as data.

pub(crate) mod fault;
pub(crate) mod host_fault;
pub(crate) mod hosts;
pub(crate) mod plan;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_core::{Address, Config, Dialect, Instant, Limits, NodeId};

use self::fault::{Fault, FaultKind};
use crate::net::LinkConfig;
use crate::text::{LONGEST, Who, duration, optional_duration};
use crate::world::address;

/// The limit for the sum of [`Fault::effects`].
const MAX_EFFECTS: u128 = 1_000_000;

/// A complete description of a run. The same scenario always produces the same run, byte for byte.
///
/// In TOML, missing fields default to [`Scenario::default`]:
///
/// ```
/// let scenario: tidings_sim::Scenario = toml::from_str(r#"
///     name = "three of a hundred crash"
///     nodes = 100
///     for = "120s"
///     link = { latency = "1ms..20ms", loss = 0.1 }
///     [[fault]]
///     kind = "crash"
///     at = "60s"
///     who = "3"
/// "#)?;
/// assert_eq!(scenario.faults.len(), 1);
/// # Ok::<(), toml::de::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Scenario {
    /// A description for reports.
    pub name: String,
    /// The seed of all randomness.
    pub seed: u64,
    /// The number of nodes, 1 to 100,000.
    pub nodes: usize,
    /// The number of seed nodes in each cluster, starting with its first node.
    pub seeds: usize,
    /// Whether all seeds share one address that leads to any of the nodes, like a virtual IP address.
    #[serde(skip_serializing_if = "is_false")]
    pub virtual_seed: bool,
    /// Whether the nodes know each other from the start, as in a cluster that formed long ago.
    #[serde(skip_serializing_if = "is_false")]
    pub formed: bool,
    /// The number of clusters, to which the nodes belong in turn. Use more than one to check that clusters do not
    /// mix.
    pub clusters: usize,
    /// The minimum length of the nodes' names in bytes. Longer names cost more traffic.
    #[serde(skip_serializing_if = "is_zero")]
    pub name_bytes: usize,
    /// The duration in virtual time.
    #[serde(rename = "for", with = "duration")]
    pub duration: Duration,
    /// The time over which the nodes start, evenly spread.
    #[serde(with = "duration")]
    pub boot_over: Duration,
    /// Whether all faults end after `duration`, and all nodes must then agree within a time limit.
    pub heal: bool,
    /// Whether all connections use TLS, with a certificate for every node and every stranger.
    pub tls: bool,
    /// The length of a day, to measure traffic and tables per day in [`Report::days`](crate::Report::days).
    #[serde(with = "optional_duration", skip_serializing_if = "Option::is_none")]
    pub day: Option<Duration>,
    /// How thoroughly the run is checked.
    pub checks: Checks,
    /// The nodes' settings.
    pub protocol: Protocol,
    /// The properties of the links.
    pub link: LinkConfig,
    /// The writes of the nodes' users.
    pub workload: Workload,
    /// The faults and their times.
    #[serde(rename = "fault", skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
}

fn is_zero(value: &usize) -> bool {
    *value == 0
}

fn is_none(value: &f64) -> bool {
    *value == 0.0
}

fn is_false(value: &bool) -> bool {
    !*value
}

/// How thoroughly a run is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Checks {
    /// No checks, to measure speed.
    Off,
    /// Checks some nodes at intervals, at a limited cost for any number of nodes.
    #[default]
    Sampled,
    /// Checks every node at every step.
    Full,
}

/// The settings that all nodes share. See [`Config`] for their meaning.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Protocol {
    /// `dialect`. With [`Dialect::Tidings`], the default, nodes change to aiocluster's while a guest speaks only that.
    pub dialect: Dialect,
    /// `gossip_interval`.
    #[serde(with = "duration")]
    pub interval: Duration,
    /// `gossip_count`.
    pub gossip_count: usize,
    /// `max_payload_size`. If there are several values, the nodes use them in turn.
    pub max_payload_size: Vec<usize>,
    /// `marked_for_deletion_grace_period`.
    #[serde(with = "duration")]
    pub grace: Duration,
    /// `failure_detector.dead_node_grace_period`.
    #[serde(with = "duration")]
    pub dead_grace: Duration,
    /// `limits.max_nodes`.
    pub max_nodes: usize,
    /// `failure_detector.phi_threshold`.
    pub phi_threshold: f64,
    /// `failure_detector.sampling_window_size`.
    pub sampling_window_size: u32,
    /// `failure_detector.initial_interval`. By default, it follows from the gossip interval.
    #[serde(with = "optional_duration", skip_serializing_if = "Option::is_none")]
    pub initial_interval: Option<Duration>,
    /// `failure_detector.prior_weight`.
    pub prior_weight: f64,
    /// `failure_detector.local_health_weight`.
    pub local_health_weight: f64,
    /// `failure_detector.max_interval`. By default, it follows from the gossip interval.
    #[serde(with = "optional_duration", skip_serializing_if = "Option::is_none")]
    pub max_interval: Option<Duration>,
    /// `detect_refusals`.
    pub detect_refusals: bool,
    /// `detect_lateness`.
    pub detect_lateness: bool,
    /// Whether the guests of a cluster in the dialect of tidings nodes speak only aiocluster's.
    #[serde(skip_serializing_if = "is_false")]
    pub aiocluster_guests: bool,
}

/// The writes of the nodes' users.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Workload {
    /// The number of keys per node, all set when it starts.
    pub keys: usize,
    /// The approximate size of a value in bytes.
    pub value_bytes: usize,
    /// The number of writes per second in the whole cluster.
    pub writes_per_s: f64,
    /// Whether users also delete keys and set lifetimes. Otherwise, every write sets a new value.
    pub deletes: bool,
    /// The number of messages per second that users send to one member or to all, in the dialect of tidings nodes.
    #[serde(skip_serializing_if = "is_none")]
    pub messages_per_s: f64,
}

impl Default for Scenario {
    fn default() -> Scenario {
        Scenario {
            name: String::new(),
            seed: 1,
            nodes: 10,
            seeds: 1,
            virtual_seed: false,
            formed: false,
            clusters: 1,
            name_bytes: 0,
            duration: Duration::from_secs(60),
            boot_over: Duration::ZERO,
            heal: false,
            tls: false,
            day: None,
            checks: Checks::default(),
            protocol: Protocol::default(),
            link: LinkConfig::default(),
            workload: Workload::default(),
            faults: Vec::new(),
        }
    }
}

/// Returns the settings of a node whose user changes none.
fn default_config() -> Config {
    Config::new(NodeId::new("any", 1, address(0)))
}

impl Default for Protocol {
    fn default() -> Protocol {
        let config = default_config();
        let detector = config.failure_detector;
        Protocol {
            dialect: Dialect::Tidings,
            interval: config.gossip_interval,
            gossip_count: config.gossip_count,
            max_payload_size: vec![config.max_payload_size],
            grace: config.marked_for_deletion_grace_period,
            dead_grace: detector.dead_node_grace_period,
            max_nodes: config.limits.max_nodes,
            phi_threshold: detector.phi_threshold,
            sampling_window_size: detector.sampling_window_size,
            initial_interval: detector.initial_interval,
            prior_weight: detector.prior_weight,
            local_health_weight: detector.local_health_weight,
            max_interval: detector.max_interval,
            detect_refusals: config.detect_refusals,
            detect_lateness: config.detect_lateness,
            aiocluster_guests: false,
        }
    }
}

impl Default for Workload {
    fn default() -> Workload {
        Workload { keys: 10, value_bytes: 16, writes_per_s: 0.0, deletes: false, messages_per_s: 0.0 }
    }
}

impl Workload {
    fn validate(&self) -> Result<(), ScenarioError> {
        let Limits { max_keys_per_node, max_state_bytes_per_node, .. } = Limits::default();
        let Workload { keys, value_bytes, .. } = *self;
        if keys > max_keys_per_node {
            return Err(ScenarioError(format!("workload.keys is {keys}, allowed: up to {max_keys_per_node}")));
        }
        let most = max_state_bytes_per_node / keys.max(1);
        if value_bytes > most {
            let error = format!("workload.value_bytes is {value_bytes}, allowed: up to {most} with {keys} keys");
            return Err(ScenarioError(error));
        }
        check_rate("workload.writes_per_s", self.writes_per_s)?;
        check_rate("workload.messages_per_s", self.messages_per_s)
    }
}

/// Checks a number of events per second.
fn check_rate(field: &str, rate: f64) -> Result<(), ScenarioError> {
    if rate == 0.0 || (1e-9..=1e6).contains(&rate) {
        return Ok(());
    }
    let rate = if rate.abs() < 1e-9 { format!("{rate:e}") } else { rate.to_string() };
    Err(ScenarioError(format!("{field} is {rate}, allowed: 0, or 1e-9 to 1000000")))
}

/// Why a scenario is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScenarioError(String);

impl ScenarioError {
    pub(crate) fn new(message: String) -> ScenarioError {
        ScenarioError(message)
    }
}

impl std::fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ScenarioError {}

impl Scenario {
    /// Checks the values that the types allow but a scenario does not.
    ///
    /// # Errors
    /// Returns the first setting that is out of range, in the scenario or in a node's config.
    pub fn validate(&self) -> Result<(), ScenarioError> {
        let within = |field: &str, value: String, is_within: bool, allowed: &str| {
            let error = || ScenarioError(format!("{field} is {value}, allowed: {allowed}"));
            if is_within { Ok(()) } else { Err(error()) }
        };
        within("nodes", self.nodes.to_string(), (1..=100_000).contains(&self.nodes), "1 to 100000")?;
        within("seeds", self.seeds.to_string(), (1..=self.nodes).contains(&self.seeds), "1 to the number of nodes")?;
        let clusters = self.clusters;
        within("clusters", clusters.to_string(), (1..=self.nodes).contains(&clusters), "1 to the number of nodes")?;
        let LinkConfig { loss, duplicate, reorder, .. } = self.link;
        for (field, value) in [("link.loss", loss), ("link.duplicate", duplicate), ("link.reorder", reorder)] {
            within(field, value.to_string(), (0.0..=1.0).contains(&value), "0 to 1")?;
        }
        let payload = &self.protocol.max_payload_size;
        within("protocol.max_payload_size", format!("{payload:?}"), !payload.is_empty(), "one size or more")?;
        let may_be_formed = self.protocol.dialect == Dialect::Tidings && clusters == 1 && self.boot_over.is_zero();
        within(
            "formed",
            self.formed.to_string(),
            !self.formed || may_be_formed,
            "for one cluster in the dialect tidings that starts at once",
        )?;
        within("name_bytes", self.name_bytes.to_string(), self.name_bytes <= 65_535, "up to 65535")?;
        self.workload.validate()?;
        let longest = Duration::from_secs(10 * 365 * 24 * 3600);
        within("for", format!("{:?}", self.duration), self.duration <= longest, "up to ten years")?;
        if let Some(day) = self.day {
            within("day", format!("{day:?}"), day >= Duration::from_secs(1), "1s or more")?;
        }
        for (number, fault) in (1..).zip(&self.faults) {
            let checked = fault.validate().and_then(|()| fault.can_happen(self.nodes, self.duration));
            checked.map_err(|ScenarioError(error)| ScenarioError(format!("fault {number}: {error}")))?;
        }
        self.check_totals()?;
        for index in 0..payload.len().min(self.nodes) {
            self.config(index, 1).validate().map_err(|error| ScenarioError(error.to_string()))?;
        }
        Ok(())
    }

    /// Checks the limits that apply to all faults together.
    fn check_totals(&self) -> Result<(), ScenarioError> {
        let (mut effects, mut jumps) = (0, Duration::ZERO);
        for (number, fault) in (1..).zip(&self.faults) {
            effects += fault.effects(self.nodes);
            if effects > MAX_EFFECTS {
                return Err(ScenarioError(format!(
                    "fault {number}: the faults strike a node or a link {effects} times, allowed: up to {MAX_EFFECTS}; \
                     lower times, or name fewer nodes"
                )));
            }
            if let FaultKind::ClockJump { by } = fault.kind {
                jumps = jumps.saturating_add(by.saturating_mul(fault.times.max(1)));
            }
            // At the end of an `Instant`'s range, a node's timers would all be due for ever.
            if jumps > LONGEST {
                return Err(ScenarioError(format!(
                    "fault {number}: clocks jump by {jumps:?} in all, allowed: up to 100 years; lower by or times"
                )));
            }
        }
        Ok(())
    }

    /// The config of one node.
    #[must_use]
    pub fn config(&self, index: usize, generation: u64) -> Config {
        let protocol = &self.protocol;
        let tls_name = self.tls.then(|| format!("node{index}.example"));
        let id = NodeId::with_tls_name(self.name(index), generation, address(index), tls_name);
        let mut config = Config::new(id);
        if self.clusters > 1 {
            config.cluster_id = format!("cluster{}", self.cluster_of(index));
        }
        config.seeds = if self.virtual_seed {
            vec![Scenario::virtual_address()]
        } else {
            (0..self.first_nodes()).map(address).collect()
        };
        let speaks_one = protocol.dialect == Dialect::Aiocluster || (protocol.aiocluster_guests && index >= self.nodes);
        config.dialect = speaks_one.then_some(Dialect::Aiocluster);
        config.gossip_interval = protocol.interval;
        config.gossip_count = protocol.gossip_count;
        config.max_payload_size = protocol.max_payload_size[index % protocol.max_payload_size.len()];
        // All nodes accept what any of them sends.
        let largest = protocol.max_payload_size.iter().copied().max().unwrap_or_default();
        let max_packet = &mut config.limits.decode.max_packet_bytes;
        *max_packet = largest.saturating_mul(2).max(*max_packet);
        config.marked_for_deletion_grace_period = protocol.grace;
        config.failure_detector.dead_node_grace_period = protocol.dead_grace;
        config.limits.max_nodes = protocol.max_nodes;
        config.failure_detector.phi_threshold = protocol.phi_threshold;
        config.failure_detector.sampling_window_size = protocol.sampling_window_size;
        config.failure_detector.initial_interval = protocol.initial_interval;
        config.failure_detector.prior_weight = protocol.prior_weight;
        config.failure_detector.local_health_weight = protocol.local_health_weight;
        config.failure_detector.max_interval = protocol.max_interval;
        config.detect_refusals = protocol.detect_refusals;
        config.detect_lateness = protocol.detect_lateness;
        config
    }

    /// Returns the start time of the node `index`.
    pub(crate) fn starts_at(&self, index: usize) -> Instant {
        let number = |number| u32::try_from(number).unwrap_or(u32::MAX);
        Instant::ZERO + (self.boot_over / number(self.nodes) * number(index)).min(self.duration)
    }

    pub(crate) fn name(&self, index: usize) -> String {
        let number = index.to_string();
        let len = self.name_bytes.saturating_sub(number.len());
        format!("{:-<len$}{number}", "node")
    }

    /// The same scenario with another dialect, and with packets that are large enough for it.
    #[must_use]
    pub fn speaking(mut self, dialect: Dialect) -> Scenario {
        self.protocol.dialect = dialect;
        if dialect == Dialect::Tidings {
            self.protocol.max_payload_size.iter_mut().for_each(|size| *size = (*size).max(4_096));
        }
        self
    }

    /// Removes nonexistent nodes from the faults, and then the faults that cannot happen.
    pub(crate) fn without_impossible_faults(mut self) -> Scenario {
        let Scenario { nodes, duration, faults, .. } = &mut self;
        faults.retain_mut(|fault| {
            fault.keep_nodes_below(*nodes);
            fault.can_happen(*nodes, *duration).is_ok()
        });
        self
    }

    /// The number of seed nodes in all clusters together. Nodes also dial the seeds of other clusters.
    #[must_use]
    pub(crate) fn first_nodes(&self) -> usize {
        (self.seeds * self.clusters).min(self.nodes)
    }

    /// Returns whether the links are fast, unlimited, and never lose, reorder or duplicate packets.
    pub(crate) fn is_clean(&self) -> bool {
        let LinkConfig { latency, loss, duplicate, reorder, bandwidth } = self.link;
        let is_quick = latency.max * 20 < self.protocol.interval && latency.tail == 0.0;
        is_quick && loss == 0.0 && reorder == 0.0 && duplicate == 0.0 && bandwidth == 0
    }

    /// Returns whether the time bounds of the guarantees are checked: in a formed cluster with default settings and clean
    /// links.
    pub(crate) fn has_time_bounds(&self) -> bool {
        self.protocol == Protocol::default() && self.formed && self.is_clean() && self.checks != Checks::Off
    }

    /// Whether there are nodes that nobody can dial.
    pub(crate) fn has_undialable(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.kind, FaultKind::Undialable {}))
    }

    /// Returns whether the faults are too mild to justify declaring a running node dead. They may cut a few links in a
    /// settled cluster, as long as each node still reaches half of the others. In addition, one node may pause briefly
    /// or lie about others.
    pub(crate) fn harms_nobody(&self) -> bool {
        const MOMENT: Duration = Duration::from_millis(2_500);
        let (mut cut, mut others) = (0, 0);
        for fault in &self.faults {
            let Who::Nodes(who) = &fault.who else { return false };
            match &fault.kind {
                FaultKind::Cut { to: Who::Nodes(to), .. } => cut += who.len() * to.len(),
                FaultKind::Pause { duration } if *duration <= MOMENT && fault.every >= MOMENT * 4 => {
                    others += who.len()
                }
                FaultKind::Forge { .. } => others += who.len(),
                _ => return false,
            }
            if fault.at < self.protocol.interval * 20 {
                return false;
            }
        }
        self.boot_over.is_zero() && cut <= self.nodes.saturating_sub(1) / 2 && others <= 1
    }

    /// Returns whether the only faults are graceful leaves, after the nodes have had time to find each other.
    pub(crate) fn leaves_only(&self) -> bool {
        let is_leave = |fault: &Fault| {
            matches!(fault.kind, FaultKind::Leave {}) && fault.at >= self.boot_over + self.protocol.interval * 20
        };
        !self.faults.is_empty() && self.faults.iter().all(is_leave)
    }

    /// The address of the [virtual seed](Scenario::virtual_seed).
    #[must_use]
    pub(crate) fn virtual_address() -> Address {
        Address::new("10.255.255.1", 7000)
    }

    /// The cluster that a node belongs to.
    #[must_use]
    #[doc(hidden)]
    pub fn cluster_of(&self, index: usize) -> usize {
        index % self.clusters.max(1)
    }
}
