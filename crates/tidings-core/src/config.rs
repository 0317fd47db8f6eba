//! A node's settings. [`Config::validate`] checks them once, at the start; no later code checks them again.

pub(crate) mod limits;
mod presets;
pub(crate) mod reach;
pub(crate) mod settings;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;

use crate::basics::error::{ConfigError, within};
use crate::basics::id::{Address, DialRule, NodeId, refused_char};
use crate::config::limits::{Limits, MAX_PAYLOAD_SIZE};
use crate::config::reach::{Reach, off_loopback};

/// The protocol settings of one [`Node`](crate::Node). [`Config::new`] sets the defaults, which are the same for an
/// [`Endpoint`](crate::Endpoint), the async drivers and the simulator.
///
/// Later versions may add settings, so start from [`Config::new`] and assign the fields:
///
/// ```
/// use tidings_core::{Address, Config, DetectionConfig, NodeId};
///
/// let mut config = Config::new(NodeId::new("one", 1, Address::new("10.0.0.1", 7001)));
/// config.cluster_id = "shop".into();
/// config.detection = DetectionConfig::wan();
/// config.detection.threshold = 10.0;
/// config.limits.max_nodes = 500;
/// assert_eq!(config.gossip_count, 3);
/// ```
///
/// Timeouts outside the protocol, such as the shutdown timeout, are settings of the driver.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(default = "Config::nameless", deny_unknown_fields)
)]
#[non_exhaustive]
pub struct Config {
    /// This node's identity. Its `generation_id` must be higher at every start of the node.
    pub node_id: NodeId,
    /// The cluster's id. Nodes with different ids never exchange data. Default: `default-cluster`.
    pub cluster_id: String,
    /// The time between two gossip rounds, 1 ms to 1 h. Default: 1 s. The first round starts at a random time within
    /// the first interval.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub gossip_interval: Duration,
    /// The number of live nodes that each round gossips with (the fanout), 1 to 64. A round may also contact a dead node and
    /// a seed, and in aiocluster's dialect up to three live nodes while exchanges hang. Default: 3.
    pub gossip_count: usize,
    /// Addresses to contact until other nodes are known, and occasionally after that. This node's own address is
    /// skipped.
    pub seeds: Vec<Address>,
    /// The networks and ports that this node dials, including for seeds and resolved host names. Nodes elsewhere can
    /// still be members if they dial this node. Default: empty, which allows all.
    pub dial_allowed: Vec<DialRule>,
    /// How long tombstones are kept, and how long values with [`Lifetime::GracePeriod`](crate::Lifetime) stay
    /// readable: 1 ms to 365 days. Default: 2 h. A node that is cut off for longer receives all key-values again.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub marked_for_deletion_grace_period: Duration,
    /// The maximum size of a packet that this node sends, in bytes without the length prefix, up to 16 MiB. The
    /// minimum is 512, or more if the node's id and cluster id are long. Default: 65,507. The limit for incoming
    /// packets is `limits.decode.max_packet_bytes`.
    pub max_payload_size: usize,
    /// The number of exchanges that this node may have open as the dialling side, 1 to 4,096. Default: 32. Up to 256 probes
    /// and messages of applications come on top.
    pub max_concurrent_gossip: usize,
    /// Timeouts of an exchange.
    pub exchange_timeouts: ExchangeTimeouts,
    /// Over TLS, whether a node's name must equal the `tls_name` in its certificate exactly. This applies to this
    /// node, too. Default: `false`, where a name belongs to the first certificate that uses it.
    pub strict_node_names: bool,
    /// When a silent node counts as dead in [`Dialect::Aiocluster`], and when dead nodes are forgotten.
    pub failure_detector: FailureDetectorConfig,
    /// The dialect that this node speaks. By default (`None`) it is [`Dialect::Tidings`], and the whole cluster
    /// switches to [`Dialect::Aiocluster`] while an aiocluster node is live. `None` and [`Dialect::Tidings`] require a
    /// `max_payload_size` of at least 4,096.
    ///
    /// With [`Dialect::Tidings`], aiocluster nodes cannot join, and neither can anyone who imitates one.
    pub dialect: Option<Dialect>,
    /// When a silent node counts as dead in [`Dialect::Tidings`].
    pub detection: DetectionConfig,
    /// Limits on memory and on input from peers.
    pub limits: Limits,
    /// Whether a killed process is declared dead sooner than a silent host, in [`Dialect::Tidings`]. For that, the node
    /// keeps an idle connection to one member, and accepts up to three. Default: `true`.
    pub detect_refusals: bool,
    /// Whether the node concludes from late timers that it is [CPU-starved](crate::Node::busy_since). Turn it off if
    /// your loop polls an endpoint at a fixed rate. Default: `true`.
    pub detect_lateness: bool,
    /// Whether the node runs many exchanges on one connection where datagrams do not carry them, as with TLS, in
    /// [`Dialect::Tidings`]. It dials up to 16 such connections, and those that it accepts take up to a quarter of the
    /// slots for accepted exchanges. Default: `true`.
    pub reuse_connections: bool,
    /// The average time between this node's offers of changed key-values while many members write steadily, in
    /// [`Dialect::Tidings`]: 10 ms to 10 s. Halving it shortens the delay of values by about a third, for up to twice the
    /// bytes. A few writes a second are passed on at once, whatever the interval. Default: 600 ms.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub replication_interval: Duration,
    /// The bytes per second that this node serves to members that join or are far behind, in [`Dialect::Tidings`]: 64 KiB
    /// to 64 GiB. Default: 64 MiB.
    pub transfer_rate: u64,
    /// The node also fetches the members that died or left within this time before its start, with their key-values, in
    /// [`Dialect::Tidings`]: up to 365 days. Default: zero, which fetches none.
    ///
    /// They arrive after the node [is synced](crate::Node::is_synced), as far as other members still list them. They are
    /// listed as dead or left, and cause `KeyChanged` but no `NodeJoined`. A node that remembers members lists those that
    /// do not answer in the same way.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub fetch_ended_within: Duration,
    /// The endpoint or the driver sets this, since only they know whether traffic is encrypted.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(crate) reach: Reach,
}

/// The messages that the nodes of a cluster use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
#[non_exhaustive]
pub enum Dialect {
    /// The protocol of Python aiocluster. Every exchange lists every node.
    Aiocluster,
    /// The protocol between tidings nodes. Exchanges carry only what is new.
    Tidings,
}

/// The failure detector of [`Dialect::Tidings`]. Use the same settings on all nodes of a cluster.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default, deny_unknown_fields))]
#[non_exhaustive]
pub struct DetectionConfig {
    /// How long a node must be silent before it is declared dead, 1 s to 1 h. Default: 4 s. A process that pauses for
    /// less time is not declared dead.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub suspicion_time: Duration,
    /// The evidence required to accuse a node, 1 to 100. Evidence is -log10 of the probability that a live node fails
    /// to answer this many independent probes. Default: 12.
    pub threshold: f64,
    /// The number of probes that a node may send per second on average, for itself and for others, 4 to 10,000. Default: 96.
    pub probe_budget: u32,
    /// An exchange that takes longer than this counts as failed, unless exchanges usually take that long: 10 ms to 60
    /// s. Default: 500 ms.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub probe_timeout: Duration,
}

impl Default for DetectionConfig {
    fn default() -> DetectionConfig {
        DetectionConfig::lan()
    }
}

impl DetectionConfig {
    /// For nodes on one machine. Detects crashes sooner.
    #[must_use]
    pub fn local() -> DetectionConfig {
        DetectionConfig {
            suspicion_time: Duration::from_secs(2),
            probe_timeout: Duration::from_millis(200),
            ..DetectionConfig::lan()
        }
    }

    /// For nodes in one data centre. The default.
    #[must_use]
    pub fn lan() -> DetectionConfig {
        DetectionConfig {
            suspicion_time: Duration::from_secs(4),
            threshold: 12.0,
            probe_budget: 96,
            probe_timeout: Duration::from_millis(500),
        }
    }

    /// For nodes that are far apart.
    #[must_use]
    pub fn wan() -> DetectionConfig {
        DetectionConfig {
            suspicion_time: Duration::from_secs(8),
            probe_timeout: Duration::from_secs(1),
            ..DetectionConfig::lan()
        }
    }

    fn validate(&self) -> Result<(), ConfigError> {
        within("detection.suspicion_time", self.suspicion_time, Duration::from_secs(1)..=HOUR)?;
        within("detection.threshold", self.threshold, 1.0..=100.0)?;
        within("detection.probe_budget", self.probe_budget, 4..=10_000)?;
        within("detection.probe_timeout", self.probe_timeout, MILLISECOND * 10..=Duration::from_secs(60))
    }
}

/// Timeouts of an exchange, 1 ms to 24 h each. When one passes, the node ends the exchange and closes its connection.
///
/// Only time during which this process runs counts. After a pause, the node still reads packets that arrived in the
/// meantime.
///
/// In [`Dialect::Tidings`], `connect` and `packet` are upper limits for the exchanges that this node opens. It expects an
/// exchange to take as long as recent ones, and at least [`DetectionConfig::probe_timeout`]. It waits for that time plus 2 s
/// for a packet, and for twice that time plus 2 s to connect. So to make it wait longer, raise `probe_timeout` too.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default, deny_unknown_fields))]
#[non_exhaustive]
pub struct ExchangeTimeouts {
    /// Reaching a peer: resolving its host, connecting, and the TLS handshake. Default: 3 s.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub connect: Duration,
    /// Each later step: sending our packet and receiving the peer's complete answer. For an accepted exchange, the
    /// first step starts when the connection is accepted, and includes the TLS handshake. While peers have
    /// half of [`Limits::max_accepted_exchanges`] open, each of their steps has a third of this time. On Linux, the
    /// drivers also end a dialled connection whose retransmissions fail for this long. Default: 3 s.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub packet: Duration,
    /// The whole exchange, in either direction. Default: 10 s.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub total: Duration,
}

impl Default for ExchangeTimeouts {
    /// aiocluster's for each step, and a little more than three of them for the whole.
    fn default() -> ExchangeTimeouts {
        let step = Duration::from_secs(3);
        ExchangeTimeouts { connect: step, packet: step, total: Duration::from_secs(10) }
    }
}

impl ExchangeTimeouts {
    fn validate(&self) -> Result<(), ConfigError> {
        within("exchange_timeouts.connect", self.connect, MILLISECOND..=DAY)?;
        within("exchange_timeouts.packet", self.packet, MILLISECOND..=DAY)?;
        within("exchange_timeouts.total", self.total, MILLISECOND..=DAY)
    }
}

/// Settings of the phi-accrual failure detector, with aiocluster's names.
///
/// The defaults differ from aiocluster's. They detect crashes sooner than [`FailureDetectorConfig::aiocluster`],
/// especially of nodes that started recently. Nodes with different settings can share a cluster.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default, deny_unknown_fields))]
#[non_exhaustive]
pub struct FailureDetectorConfig {
    /// A node is dead when phi exceeds this value: above 0, up to 1,000. Phi is the time since the last heartbeat,
    /// divided by the mean interval. Default: 6.0.
    pub phi_threshold: f64,
    /// The number of heartbeat intervals in the mean, 1 to 1,000,000. Default: 50.
    pub sampling_window_size: u32,
    /// Longer intervals are ignored, because the node was away: 1 ms to 24 h. Default (`None`): 10 s or ten gossip
    /// intervals, whichever is longer.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::optional_seconds"))]
    pub max_interval: Option<Duration>,
    /// The expected interval before any has been measured, 1 ms to 24 h. Default (`None`): 1 s or the gossip
    /// interval, whichever is longer. It does not shrink with shorter rounds, because scheduling delays and TCP
    /// retransmissions do not either. If nodes have different gossip intervals, set it to the longest.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::optional_seconds"))]
    pub initial_interval: Option<Duration>,
    /// The weight of `initial_interval` in the mean, in samples: 0 to 1,000. Default: 50.0, which is as much as a
    /// full window, so that it always makes up half of the mean.
    pub prior_weight: f64,
    /// How much more patience this node has with silent nodes while its own exchanges with live nodes fail, 0 to 100.
    /// The allowed silence grows by the factor 1 + weight × ratio², where the ratio is the fraction of exchanges that
    /// fail. Default: 3.0. A node starts with a ratio of 1, because it has not reached anyone yet.
    pub local_health_weight: f64,
    /// How long dead nodes and nodes that left are remembered, counted from their last sign of life: 1 ms to 365
    /// days. After half of that time, this node no longer mentions them to others. Default: 1 h. With aiocluster's 24
    /// h, frequent restarts fill every packet with dead nodes. One hour outlasts most partitions; after a longer one,
    /// the seeds reunite the two sides.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub dead_node_grace_period: Duration,
}

impl Default for FailureDetectorConfig {
    fn default() -> FailureDetectorConfig {
        FailureDetectorConfig {
            phi_threshold: 6.0,
            sampling_window_size: 50,
            max_interval: None,
            initial_interval: None,
            prior_weight: 50.0,
            local_health_weight: 3.0,
            dead_node_grace_period: HOUR,
        }
    }
}

impl FailureDetectorConfig {
    /// aiocluster's defaults, for mixed clusters in which all nodes should judge alike.
    #[must_use]
    pub fn aiocluster() -> FailureDetectorConfig {
        FailureDetectorConfig {
            phi_threshold: 8.0,
            sampling_window_size: 1_000,
            max_interval: Some(Duration::from_secs(10)),
            initial_interval: Some(Duration::from_secs(5)),
            prior_weight: 5.0,
            local_health_weight: 0.0,
            dead_node_grace_period: DAY,
        }
    }
}

const HOUR: Duration = Duration::from_secs(60 * 60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);
const MILLISECOND: Duration = Duration::from_millis(1);

impl fmt::Display for Dialect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Dialect::Aiocluster => "aiocluster",
            Dialect::Tidings => "tidings",
        })
    }
}

impl Config {
    /// Returns the defaults for settings that a file leaves out. Their id is invalid, so the file must name the node.
    #[cfg(feature = "serde")]
    fn nameless() -> Config {
        Config::new(NodeId::new("", 0, Address::new("", 0)))
    }

    /// The default settings for the node `node_id`.
    #[must_use]
    pub fn new(node_id: NodeId) -> Config {
        Config {
            node_id,
            cluster_id: "default-cluster".to_string(),
            gossip_interval: Duration::from_secs(1),
            gossip_count: 3,
            seeds: Vec::new(),
            marked_for_deletion_grace_period: Duration::from_secs(2 * 60 * 60),
            max_payload_size: 65_507,
            max_concurrent_gossip: 32,
            exchange_timeouts: ExchangeTimeouts::default(),
            dial_allowed: Vec::new(),
            strict_node_names: false,
            failure_detector: FailureDetectorConfig::default(),
            dialect: None,
            detection: DetectionConfig::default(),
            limits: Limits::default(),
            detect_refusals: true,
            detect_lateness: true,
            reuse_connections: true,
            replication_interval: Duration::from_millis(600),
            transfer_rate: 64 << 20,
            fetch_ended_within: Duration::ZERO,
            reach: Reach::Anywhere,
        }
    }

    /// Checks every field. `smallest_payload` is the least `max_payload_size` that the dialects can do with.
    ///
    /// # Errors
    /// The first field that is outside its range.
    pub(crate) fn check(&self, smallest_payload: usize) -> Result<(), ConfigError> {
        let max_name = self.limits.decode.max_name_bytes;
        check_name("node_id.name", self.node_id.name(), max_name)?;
        let address = self.node_id.gossip_advertise_addr();
        check_name("node_id.gossip_advertise_addr.host", address.host(), max_name)?;
        within("node_id.gossip_advertise_addr.port", address.port(), 1..=u16::MAX)?;
        if address.to_socket_addr().is_some_and(|address| address.ip().is_unspecified()) {
            let allowed = String::from("an address that other nodes can dial");
            let field = "node_id.gossip_advertise_addr.host";
            return Err(ConfigError { field, value: format!("{:?}", address.host()), allowed });
        }

        if let Some(tls_name) = self.node_id.tls_name() {
            check_name("node_id.tls_name", tls_name, max_name)?;
        }
        if self.strict_node_names && self.node_id.tls_name() != Some(self.node_id.name()) {
            let value = format!("{:?} with the tls_name {:?}", self.node_id.name(), self.node_id.tls_name());
            let allowed = String::from("the same as node_id.tls_name, because strict_node_names is set");
            return Err(ConfigError { field: "node_id.name", value, allowed });
        }

        check_name("cluster_id", &self.cluster_id, max_name)?;
        self.check_seeds(&self.seeds)?;
        within("gossip_interval", self.gossip_interval, MILLISECOND..=Duration::from_secs(3600))?;
        within("gossip_count", self.gossip_count, 1..=64)?;
        within("marked_for_deletion_grace_period", self.marked_for_deletion_grace_period, MILLISECOND..=YEAR)?;
        within("max_payload_size", self.max_payload_size, smallest_payload..=MAX_PAYLOAD_SIZE)?;
        within("max_concurrent_gossip", self.max_concurrent_gossip, 1..=4_096)?;
        within("replication_interval", self.replication_interval, MILLISECOND * 10..=Duration::from_secs(10))?;
        within("transfer_rate", self.transfer_rate, 64 << 10..=64 << 30)?;
        within("fetch_ended_within", self.fetch_ended_within, Duration::ZERO..=YEAR)?;

        self.exchange_timeouts.validate()?;
        self.failure_detector.validate()?;
        self.detection.validate()?;
        self.limits.validate(self.max_payload_size)
    }

    /// Fails at the first of `seeds` that has an invalid host or port, or that the node may not dial.
    pub(crate) fn check_seeds(&self, seeds: &[Address]) -> Result<(), ConfigError> {
        for seed in seeds {
            check_name("seeds.host", seed.host(), self.limits.decode.max_name_bytes)?;
            if seed.is_srv_with_port() {
                let allowed = String::from("dnssrv+NAME without a port, because the SRV records have the ports");
                return Err(ConfigError { field: "seeds", value: seed.to_string(), allowed });
            }
            if seed.srv_name().is_none() {
                within("seeds.port", seed.port(), 1..=u16::MAX)?;
            }
            if !self.reach.may_include(seed) {
                return Err(off_loopback("seeds", seed));
            }
            if !self.allows_dial(seed) {
                let allowed = String::from("an address that dial_allowed permits; add its network there");
                return Err(ConfigError { field: "seeds", value: seed.to_string(), allowed });
            }
        }
        Ok(())
    }

    /// Returns whether the node may dial this address. For a host name, `dial_allowed` checks only the port, and for an
    /// SRV name nothing: the caller that resolves the name has to ask [`Config::allows_dial_to`].
    pub(crate) fn allows_dial(&self, address: &Address) -> bool {
        if !self.reach.may_include(address) {
            return false;
        }
        let rules = &self.dial_allowed;
        rules.is_empty()
            || match address.to_socket_addr() {
                Some(address) => self.allows_dial_to(address),
                None => address.srv_name().is_some() || rules.iter().any(|rule| rule.contains_port(address.port())),
            }
    }

    /// Whether the node may dial this address: `dial_allowed` permits it, and it is on loopback if the node [has to stay
    /// there](crate::EndpointConfig::allow_plaintext). Drivers call this after they resolve a host name.
    #[must_use]
    pub fn allows_dial_to(&self, address: SocketAddr) -> bool {
        self.reach.includes(address.ip())
            && (self.dial_allowed.is_empty() || self.dial_allowed.iter().any(|rule| rule.contains(address)))
    }

    /// The effective `failure_detector.max_interval`.
    #[must_use]
    pub fn max_interval(&self) -> Duration {
        const MIN: Duration = Duration::from_secs(10);
        self.failure_detector.max_interval.unwrap_or_else(|| MIN.max(self.gossip_interval.saturating_mul(10)))
    }

    /// The effective `failure_detector.initial_interval`.
    #[must_use]
    pub fn initial_interval(&self) -> Duration {
        const MIN: Duration = Duration::from_secs(1);
        self.failure_detector.initial_interval.unwrap_or_else(|| MIN.max(self.gossip_interval))
    }

    /// In aiocluster's dialect: how long a node is silent, at the usual intervals, before it is taken for dead.
    pub(crate) fn shortest_suspicion(&self) -> Duration {
        let secs = self.initial_interval().as_secs_f64() * self.failure_detector.phi_threshold;
        Duration::try_from_secs_f64(secs).unwrap_or(Duration::MAX)
    }
}

impl FailureDetectorConfig {
    fn validate(&self) -> Result<(), ConfigError> {
        if !(self.phi_threshold >= f64::MIN_POSITIVE && self.phi_threshold <= 1_000.0) {
            let value = format!("{:?}", self.phi_threshold);
            let allowed = "more than 0, up to 1000".to_string();
            return Err(ConfigError { field: "failure_detector.phi_threshold", value, allowed });
        }
        within("failure_detector.sampling_window_size", self.sampling_window_size, 1..=1_000_000)?;
        for (field, value) in [
            ("failure_detector.max_interval", self.max_interval),
            ("failure_detector.initial_interval", self.initial_interval),
        ] {
            if let Some(value) = value {
                within(field, value, MILLISECOND..=DAY)?;
            }
        }
        within("failure_detector.prior_weight", self.prior_weight, 0.0..=1_000.0)?;
        within("failure_detector.local_health_weight", self.local_health_weight, 0.0..=100.0)?;
        within("failure_detector.dead_node_grace_period", self.dead_node_grace_period, MILLISECOND..=YEAR)
    }
}

/// Fails unless `value` is 1 to `max` bytes long, of characters that a name may hold.
fn check_name(field: &'static str, value: &str, max: usize) -> Result<(), ConfigError> {
    let is_of_length = (1..=max).contains(&value.len());
    let allowed = match refused_char(value) {
        None if is_of_length => return Ok(()),
        Some(character) if is_of_length => {
            let what = "without control, invisible or bidirectional formatting characters";
            format!("text {what} (it contains {character:?})")
        }
        _ => format!("text of 1 to {max} bytes"),
    };
    let value = match value.char_indices().nth(40) {
        Some((cut, _)) => format!("{:?}… ({} bytes)", &value[..cut], value.len()),
        None => format!("{value:?}"),
    };
    Err(ConfigError { field, value, allowed })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn config() -> Config {
        Config::new(NodeId::new("a", 1, Address::new("127.0.0.1", 7001)))
    }

    fn with_tls_name(tls_name: &str) -> NodeId {
        NodeId::with_tls_name("a", 1, Address::new("h", 1), Some(tls_name.into()))
    }

    #[test]
    fn dial_allowlist_admits_listed_addresses_or_all_if_empty() {
        let mut config = config();
        let (inside, outside, name) =
            (Address::new("10.0.0.1", 7000), Address::new("11.0.0.1", 7000), Address::new("node.example", 7001));
        assert!([&inside, &outside, &name].into_iter().all(|address| config.allows_dial(address)));
        config.dial_allowed = vec!["10.0.0.0/8:7000".parse().unwrap()];
        assert_eq!([&inside, &outside, &name].map(|address| config.allows_dial(address)), [true, false, false]);
        config.dial_allowed.push("10.1.0.0/16:7001".parse().unwrap());
        assert_eq!([&inside, &outside, &name].map(|address| config.allows_dial(address)), [true, false, true]);
        assert!(config.allows_dial_to(([10, 1, 0, 1], 7001).into()));
        assert!(!config.allows_dial_to(([10, 2, 0, 1], 7001).into()));
    }

    #[test]
    fn the_defaults_are_valid() {
        config().validate().unwrap();
    }

    #[test]
    fn each_bad_field_is_named_with_its_value_and_range() {
        type Break = (fn(&mut Config), &'static str, &'static str);
        let breaks: [Break; 42] = [
            (|c| c.node_id = NodeId::new("", 1, Address::new("h", 1)), "node_id.name", "\"\""),
            (|c| c.node_id = NodeId::new("a", 1, Address::new("", 1)), "node_id.gossip_advertise_addr.host", "\"\""),
            (|c| c.node_id = NodeId::new("a", 1, Address::new("h", 0)), "node_id.gossip_advertise_addr.port", "0"),
            (
                |c| c.node_id = NodeId::new("a", 1, Address::new("::", 1)),
                "node_id.gossip_advertise_addr.host",
                "\"::\"",
            ),
            (|c| c.strict_node_names = true, "node_id.name", "\"a\" with the tls_name None"),
            (|c| c.cluster_id.clear(), "cluster_id", "\"\""),
            (|c| c.cluster_id = "ü".repeat(3_000), "cluster_id", "6000 bytes"),
            (|c| c.seeds.push(Address::new("h", 0)), "seeds.port", "0"),
            (|c| c.seeds.push(Address::new("", 1)), "seeds.host", "\"\""),
            (
                |c| {
                    (c.dial_allowed, c.seeds) = (vec!["10.0.0.0/8".parse().unwrap()], vec![Address::new("11.0.0.1", 7)])
                },
                "seeds",
                "11.0.0.1:7",
            ),
            (|c| c.node_id = NodeId::new("a\nb", 1, Address::new("h", 1)), "node_id.name", r#""a\nb""#),
            (|c| c.node_id = NodeId::new("a", 1, Address::new("h\u{202e}", 1)), "addr.host", r#""h\u{202e}""#),
            (|c| c.node_id = with_tls_name("\u{200b}"), "node_id.tls_name", r#""\u{200b}""#),
            (|c| c.cluster_id = "c\u{2028}".into(), "cluster_id", r#""c\u{2028}""#),
            (|c| c.seeds.push(Address::new("s\u{1b}[2J", 1)), "seeds.host", r#""s\u{1b}[2J""#),
            (|c| c.gossip_interval = Duration::ZERO, "gossip_interval", "0ns"),
            (|c| c.gossip_count = 0, "gossip_count", "0"),
            (|c| c.marked_for_deletion_grace_period = Duration::MAX, "marked_for_deletion_grace_period", "s"),
            (|c| c.max_payload_size = 511, "max_payload_size", "511"),
            (|c| (c.cluster_id, c.max_payload_size) = ("c".repeat(900), 1_000), "max_payload_size", "1000"),
            (|c| c.limits.decode.max_packet_bytes = 65_506, "limits.decode.max_packet_bytes", "65506"),
            (|c| c.max_concurrent_gossip = 0, "max_concurrent_gossip", "0"),
            (|c| c.replication_interval = Duration::ZERO, "replication_interval", "0ns"),
            (|c| c.transfer_rate = 5, "transfer_rate", "5"),
            (|c| c.fetch_ended_within = YEAR + DAY, "fetch_ended_within", "31622400s"),
            (|c| c.exchange_timeouts.connect = Duration::ZERO, "exchange_timeouts.connect", "0ns"),
            (|c| c.exchange_timeouts.packet = Duration::from_nanos(999_999), "exchange_timeouts.packet", "999.999µs"),
            (|c| c.exchange_timeouts.total = DAY + MILLISECOND, "exchange_timeouts.total", "86400.001s"),
            (|c| c.failure_detector.phi_threshold = f64::NAN, "failure_detector.phi_threshold", "NaN"),
            (|c| c.failure_detector.sampling_window_size = 0, "failure_detector.sampling_window_size", "0"),
            (|c| c.failure_detector.prior_weight = -1.0, "failure_detector.prior_weight", "-1"),
            (|c| c.failure_detector.local_health_weight = 101.0, "failure_detector.local_health_weight", "101"),
            (|c| c.failure_detector.max_interval = Some(Duration::ZERO), "failure_detector.max_interval", "0ns"),
            (|c| c.failure_detector.initial_interval = Some(Duration::MAX), "failure_detector.initial_interval", "s"),
            (|c| c.failure_detector.dead_node_grace_period = Duration::ZERO, "dead_node_grace_period", "0ns"),
            (|c| c.detection.suspicion_time = Duration::ZERO, "detection.suspicion_time", "0ns"),
            (|c| c.detection.threshold = f64::NAN, "detection.threshold", "NaN"),
            (|c| c.detection.probe_budget = 3, "detection.probe_budget", "3"),
            (|c| c.detection.probe_timeout = Duration::MAX, "detection.probe_timeout", "s"),
            (|c| c.limits.max_nodes = 0, "limits.max_nodes", "0"),
            (|c| c.limits.max_nodes = 25_000, "limits.decode.max_digest_entries", "limits.max_nodes, which is 25000"),
            (|c| c.limits.decode.max_digest_entries = 9_999, "limits.decode.max_digest_entries", "9999"),
        ];
        for (break_it, field, value) in breaks {
            let mut config = config();
            break_it(&mut config);
            let error = config.validate().expect_err(field);
            let message = error.to_string();
            assert!(message.contains(field) && message.contains(value) && message.contains("allowed: "), "{message}");
        }
    }

    #[test]
    fn derived_intervals_scale_with_rounds_above_a_floor() {
        let mut config = config();
        let mut of = |gossip_ms| {
            config.gossip_interval = Duration::from_millis(gossip_ms);
            (config.initial_interval().as_millis(), config.max_interval().as_millis())
        };
        assert_eq!([of(200), of(1_000), of(5_000)], [(1_000, 10_000), (1_000, 10_000), (5_000, 50_000)]);
        config.failure_detector = FailureDetectorConfig::aiocluster();
        assert_eq!((config.initial_interval().as_secs(), config.max_interval().as_secs()), (5, 10));
        config.validate().unwrap();
    }
}
