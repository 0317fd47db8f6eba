//! The settings of a node. The `start` module turns them into a running node.

mod addresses;
pub(crate) mod advertise;
mod hooks;
#[cfg(feature = "json")]
mod json;
#[cfg(feature = "key")]
mod key;
pub(crate) mod map;
pub(crate) mod mistakes;
pub(crate) mod options;
pub(crate) mod plaintext;
#[cfg(feature = "settings")]
pub(crate) mod settings;
pub(crate) mod start;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::{
    Address, Config, ConfigError, DetectionConfig, DialRule, Dialect, FailureDetectorConfig, ParseAddressError,
    SharedEntry,
};

use self::options::Options;
use crate::cluster::Cluster;
use crate::cluster::weak::WeakCluster;
use crate::events::hooks::Hooks;
use crate::network::Network;
use crate::network::erased::AnyNetwork;
use crate::network::host::HostNetwork;
use crate::record;
use crate::runtime::Runtime;
use crate::transport::Transport;

use crate::convert::IntoKeyValues;
use crate::convert::value::IntoValue;
use crate::error::plaintext::Caller;
use crate::error::start::StartError;

type ChangeConfig = Box<dyn FnOnce(&mut Config) -> Result<(), ConfigError> + Send>;

/// An address as the user gave it. `start` reports the error if it is invalid.
type ParsedAddress = Result<Address, ParseAddressError>;

/// Configures a node and starts it. [`Cluster::builder`] returns one.
///
#[doc = crate::overviews::overview!(builder)]
#[must_use = "a builder does nothing until it is started"]
pub struct Builder<R> {
    name: String,
    network: Arc<dyn AnyNetwork>,
    /// `None`: the network's address.
    listen: Option<ParsedAddress>,
    advertise: Option<ParsedAddress>,
    seeds: Vec<ParsedAddress>,
    remembered: Option<PathBuf>,
    hooks: Hooks,
    key_values: Vec<(String, String)>,
    /// The first error of a setter, which `start` returns.
    mistake: Option<StartError>,
    changes: Vec<ChangeConfig>,
    options: Options,
    /// The entries that the shared map starts from. `None`: the node has no map.
    shared_map: Option<Vec<SharedEntry>>,
    resumption: Option<map::Resumption>,
    #[cfg(feature = "tls-no-provider")]
    tls: Option<crate::encryption::tls::Tls>,
    #[cfg(feature = "key")]
    keys: Option<crate::encryption::key::KeySource>,
    /// The id that was given last, which no change may overwrite.
    cluster_id: Option<String>,
    caller: &'static Caller,
    record: Option<record::Target>,
    weak_handle: WeakCluster<R>,
}

impl<R: Runtime> Cluster<R> {
    /// Returns a builder for a node with this name. The name must be unique in the cluster and the same at every
    /// start.
    pub fn builder(name: impl Into<String>) -> Builder<R> {
        Builder::new(name.into())
    }
}

impl<R: Runtime> Builder<R> {
    fn new(name: String) -> Builder<R> {
        Builder {
            name,
            network: Arc::new(HostNetwork::<R>::new()),
            listen: None,
            advertise: None,
            seeds: Vec::new(),
            remembered: None,
            hooks: Hooks::default(),
            key_values: Vec::new(),
            mistake: None,
            changes: Vec::new(),
            options: Options::default(),
            shared_map: None,
            resumption: None,
            #[cfg(feature = "tls-no-provider")]
            tls: None,
            #[cfg(feature = "key")]
            keys: None,
            cluster_id: None,
            caller: &Caller::RUST,
            record: None,
            weak_handle: WeakCluster::new(),
        }
    }

    /// Sets the cluster's id. Nodes with different ids never exchange data. Default: `default-cluster`.
    pub fn cluster_id(mut self, id: impl Into<String>) -> Self {
        let id = id.into();
        self.cluster_id = None;
        Builder { cluster_id: Some(id.clone()), ..self.config(move |config| config.cluster_id = id) }
    }

    /// Selects the timing for nodes on one machine, and for demos and tests; see [`Config::local`]. A member is dead
    /// after about 2 s of silence, or 2 to 5 s in aiocluster's dialect.
    ///
    /// `local`, `lan` and `wan` each overwrite the [`gossip_interval`](Builder::gossip_interval), the timeouts and
    /// the failure detector; call them before you change any of these. Use the same preset on all nodes of a cluster.
    pub fn local(self) -> Self {
        self.config(|config| *config = config.clone().local())
    }

    /// Selects the timing for nodes in one data centre; see [`Config::lan`]. A member is dead after about 4 s of
    /// silence, or 4 to 8 s in aiocluster's dialect. This is the default.
    pub fn lan(self) -> Self {
        self.config(|config| *config = config.clone().lan())
    }

    /// Selects the timing for nodes that are far apart; see [`Config::wan`]. A member is dead after about 8 s of
    /// silence, or 9 to 15 s in aiocluster's dialect.
    pub fn wan(self) -> Self {
        self.config(|config| *config = config.clone().wan())
    }

    /// Sets the time between two gossip rounds. Default: 1 s.
    pub fn gossip_interval(self, interval: Duration) -> Self {
        self.config(move |config| config.gossip_interval = interval)
    }

    /// Configures the failure detector, which probes members that do not answer. Set the same on all nodes.
    /// [`local`](Builder::local), [`lan`](Builder::lan) and [`wan`](Builder::wan) set it too.
    pub fn detection(self, settings: DetectionConfig) -> Self {
        self.config(move |config| config.detection = settings)
    }

    /// Configures the phi-accrual failure detector, which replaces the probing one while an aiocluster node is live.
    /// [`local`](Builder::local), [`lan`](Builder::lan) and [`wan`](Builder::wan) set it too.
    pub fn failure_detector(self, settings: FailureDetectorConfig) -> Self {
        self.config(move |config| config.failure_detector = settings)
    }

    /// Sets the generation, which must be higher at every start of the node. Default: the wall clock in nanoseconds
    /// since 1970, which is higher unless the clock was set back.
    pub fn generation(mut self, generation_id: u64) -> Self {
        self.options.generation = Some(generation_id);
        self
    }

    /// Sets one of the node's own keys before it starts to gossip. The value may be text, a number, a `bool` or an
    /// address.
    ///
    /// ```
    /// # use tidings_driver::{Cluster, Runtime};
    /// # fn example<R: Runtime>() {
    /// let builder = Cluster::<R>::builder("web-1").key_value("role", "web").key_value("port", 8080);
    /// # }
    /// ```
    pub fn key_value<Via>(mut self, key: impl Into<String>, value: impl IntoValue<Via>) -> Self {
        self.key_values.push((key.into(), value.into_value()));
        self
    }

    /// Sets several of the node's own keys before it starts to gossip. All values have the same type, which may be any
    /// that [`key_value`](Builder::key_value) accepts.
    ///
    /// ```
    /// # use tidings_driver::{Cluster, Runtime};
    /// # fn example<R: Runtime>() {
    /// let builder = Cluster::<R>::builder("web-1").key_values([("http-port", 8080), ("admin-port", 8081)]);
    /// # }
    /// ```
    pub fn key_values<K, V>(mut self, pairs: impl IntoKeyValues<K, V>) -> Self {
        self.key_values.extend(pairs.into_key_values());
        self
    }

    /// Changes any protocol setting. Changes run at the start, in the order in which you give them. They run
    /// before the node has its final address, and changes to `node_id` are ignored: the other setters determine it.
    ///
    /// The node does not start if a change removes a [`seed`](Builder::seed), or overwrites an earlier
    /// [`cluster_id`](Builder::cluster_id), as assigning a whole `Config` would. To read settings from a file, use
    /// `Builder::settings`.
    pub fn config(mut self, change: impl FnOnce(&mut Config) + Send + 'static) -> Self {
        let given = self.cluster_id.clone();
        self.changes.push(Box::new(move |config| {
            change(config);
            given.map_or(Ok(()), |given| mistakes::check_cluster_id(config, &given))
        }));
        self
    }

    /// Sets the name that the node's certificate proves: a DNS name or an IP address among its subject alternative
    /// names. Peers expect this name when they dial the node, and reject its packets if the certificate does not
    /// contain it. Without TLS the name has no effect. Default: none.
    ///
    /// aiocluster peers require the literal name in the certificate. Peers that run tidings also accept a wildcard:
    /// `*.nodes.example` matches `node1.nodes.example`.
    pub fn tls_name(mut self, name: impl Into<String>) -> Self {
        self.options.tls_name = Some(name.into());
        self
    }

    /// Over TLS, requires every node's name to equal its [`tls_name`](Builder::tls_name) exactly. Nodes whose names
    /// differ are rejected, and this node does not start if its own name differs. Use the same value on all nodes.
    /// Default: `false`, where a name belongs to the first certificate that uses it.
    pub fn strict_node_names(self, demand: bool) -> Self {
        self.config(move |config| config.strict_node_names = demand)
    }

    /// Restricts the networks and ports that this node dials, for example to `10.0.0.0/8:7000`; see [`DialRule`].
    /// Seeds and resolved host names are restricted too. Use it because addresses learned from other members are not
    /// verified. Default: no restriction.
    pub fn dial_allowed(self, rules: impl IntoIterator<Item = DialRule>) -> Self {
        let rules = rules.into_iter().collect();
        self.config(move |config| config.dial_allowed = rules)
    }

    /// Fixes the dialect that this node speaks. By default nodes speak [`Dialect::Tidings`], and the whole cluster
    /// switches to [`Dialect::Aiocluster`] while an aiocluster node is live.
    ///
    /// With [`Dialect::Tidings`], aiocluster nodes cannot join.
    pub fn dialect(self, dialect: Dialect) -> Self {
        self.config(move |config| config.dialect = Some(dialect))
    }

    /// Encrypts all connections and authenticates both sides. Default: no TLS.
    #[cfg(feature = "tls-no-provider")]
    pub fn tls(mut self, tls: crate::encryption::tls::Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Sets whether to accept a world-readable file with the encryption key or the private key of TLS, as Docker (mode
    /// 0444) and Kubernetes (0644) mount secrets by default. Use it where no other user shares the file system. A
    /// world-writable file is always rejected. Default: `false`.
    #[cfg(any(feature = "key", feature = "tls-no-provider"))]
    pub fn allow_world_readable_key(mut self, is_allowed: bool) -> Self {
        self.options.allows_world_readable_key = is_allowed;
        self
    }

    /// Carries the node's gossip over `network`, in place of sockets that the node binds itself; see the module
    /// [`network`](crate::network). By default, the node then listens on the network's address.
    ///
    /// An encryption key applies on every network. So does `tls`, unless the network
    /// [has certificates](Network::has_certificates) itself; the node then does not start. Without any of these, the
    /// network's addresses must be loopback addresses, or the node needs [`allow_plaintext`](Builder::allow_plaintext).
    pub fn network(mut self, network: impl Network) -> Self {
        self.network = Arc::new(network);
        self
    }

    /// Selects the transport for gossip. By default, short packets use UDP, on the same port number as TCP, and all
    /// others use TCP. If datagrams get no answer, for example because a firewall drops them, the node falls back to
    /// TCP. Nodes with different settings interoperate.
    ///
    /// With TLS, nodes use TCP only, and do not start with [`Transport::Udp`].
    pub fn transport(mut self, transport: Transport) -> Self {
        self.options.transport = transport;
        self
    }

    /// Sets the maximum size of a datagram, including the encryption overhead and excluding the IP and UDP headers.
    /// Longer packets use TCP. Default: 1,200 bytes, which every path should carry.
    pub fn max_datagram_bytes(mut self, bytes: usize) -> Self {
        self.options.max_datagram_bytes = bytes;
        self
    }

    /// Sets whether a killed process is declared dead sooner than a silent host: with default settings after about 2 s
    /// instead of 4 s. For that, the node keeps an idle connection to one member, and accepts up to three. Default: on.
    pub fn detect_refusals(self, is_on: bool) -> Self {
        self.config(move |config| config.detect_refusals = is_on)
    }

    /// Sets whether a node that cannot use datagrams, as with TLS, keeps connections to about six members and runs its
    /// exchanges on those. Otherwise each exchange has its own connection and handshake. Default: on.
    pub fn reuse_connections(self, is_on: bool) -> Self {
        self.config(move |config| config.reuse_connections = is_on)
    }

    /// Limits the time to reach a peer: resolving its host, connecting, and the TLS handshake. Tidings nodes may give up
    /// sooner: see [`ExchangeTimeouts`](tidings_core::ExchangeTimeouts). Default: 3 s.
    pub fn connect_timeout(self, timeout: Duration) -> Self {
        self.config(move |config| config.exchange_timeouts.connect = timeout)
    }

    /// Limits each step of an exchange: sending our packet and receiving the peer's next one. For an incoming
    /// connection, the first step includes the TLS handshake. Tidings nodes may give up sooner: see
    /// [`ExchangeTimeouts`](tidings_core::ExchangeTimeouts). Default: 3 s.
    pub fn packet_timeout(self, timeout: Duration) -> Self {
        self.config(move |config| config.exchange_timeouts.packet = timeout)
    }

    /// Limits the whole exchange, whichever side opened it. Default: 10 s.
    pub fn exchange_timeout(self, timeout: Duration) -> Self {
        self.config(move |config| config.exchange_timeouts.total = timeout)
    }

    /// Sets how long a host name's addresses are used before it is resolved again. A failed exchange triggers a new
    /// lookup at once. If a lookup fails, the previous addresses stay in use. Default: 30 s.
    pub fn resolve_interval(mut self, interval: Duration) -> Self {
        self.options.resolve_interval = interval;
        self
    }

    /// Sets how many events are buffered for subscribers. A subscriber that falls further behind loses the oldest.
    /// All subscribers share one buffer, which also holds at most `limits.max_queued_event_bytes`. Default: 10,000.
    pub fn event_buffer(mut self, events: usize) -> Self {
        self.options.event_buffer = events;
        self
    }

    /// Sets how many [streams](Cluster::connect) the node may have open, dialled and accepted together. Each takes a file
    /// descriptor, so leave enough for gossip. Default: half of the process's limit of open files, and at most 4,096.
    pub fn max_streams(mut self, streams: usize) -> Self {
        self.options.max_streams = Some(streams);
        self
    }

    /// Sets the average time between this node's offers of changed key-values while members write steadily, from 10 ms
    /// to 10 s. Halving it shortens the delay of values by about a third, for up to twice the traffic. A single write is
    /// passed on at once, whatever the interval. Default: 600 ms.
    pub fn replication_interval(self, interval: Duration) -> Self {
        self.config(move |config| config.replication_interval = interval)
    }

    /// Limits the rate at which this node sends key-values to members that join or are far behind, in bytes per second,
    /// from 64 KiB to 64 GiB. Default: 64 MiB.
    pub fn transfer_rate(self, bytes_per_second: u64) -> Self {
        self.config(move |config| config.transfer_rate = bytes_per_second)
    }

    /// Also fetches the members that died or left within `window` before this node's start, with their key-values. The
    /// window is at most 365 days. Default: zero, which fetches none.
    ///
    /// They arrive after the node is synced, as far as other members still list them. They are listed as dead or left, and
    /// cause `KeyChanged` but no `NodeJoined`. [`Cluster::wait_for_ended_members`] waits for them.
    pub fn fetch_ended_within(self, window: Duration) -> Self {
        self.config(move |config| config.fetch_ended_within = window)
    }

    /// Limits how long [`Cluster::leave`] spends handing the shared map over and notifying peers. Default: 5 s.
    pub fn leave_timeout(mut self, timeout: Duration) -> Self {
        self.options.leave_timeout = timeout;
        self
    }

    /// Limits how long [`Cluster::shutdown`] waits for pending writes, exchanges and hooks. Default: 5 s. A node that records its
    /// inputs cancels exchanges after four fifths of that time, and uses the rest to complete the file.
    pub fn shutdown_timeout(mut self, timeout: Duration) -> Self {
        self.options.shutdown_timeout = timeout;
        self
    }

    /// Records all of the node's inputs in the file at `path`, so that its run can be replayed: see
    /// [`record`](tidings_core::record) and `tidings-sim replay`. Default: no recording.
    ///
    /// Each file starts with the node's complete state and can be replayed on its own. A full file is renamed to
    /// `path` plus `.1`, replacing the previous one, and a new file starts. A file left by an earlier run is renamed
    /// in the same way. The two files together take about `max_bytes` (at least 64 kB), or more if the node's state
    /// exceeds an eighth of that. Inputs reach the file within about 100 ms. If the process is killed, later inputs
    /// are lost; after a power failure, so is whatever the system had not yet written to disk.
    ///
    /// **The file contains every key-value that the node sees, unencrypted**, as well as names and addresses. It
    /// never contains private keys. On Unix only its owner can read it (mode 0600).
    ///
    /// If an error such as a full disk occurs while the node runs, the recording stops and the node continues. The
    /// error is logged and counted in [`record_errors`](crate::DriverStats::record_errors).
    #[cfg(feature = "record")]
    pub fn record(mut self, path: impl Into<PathBuf>, max_bytes: u64) -> Self {
        self.record = Some(record::Target { path: path.into(), max_bytes });
        self
    }

    /// Validates all settings as [`start`](Builder::start) does, and reads the key and certificate files, but opens no
    /// socket and starts nothing. So it cannot check that the listening address is free, nor what host names resolve
    /// to.
    ///
    /// The settings may be meant for another host. So if this one lacks their address or interface, it only logs a warning.
    ///
    /// # Errors
    ///
    /// Returns the error with which `start` would refuse the settings.
    pub fn check(self) -> Result<(), StartError> {
        self.dry_run()?.iter().for_each(|warning| tracing::warn!("{warning}"));
        Ok(())
    }

    /// Opens the listening socket and starts the node's task on the current runtime. Also reads the TLS
    /// files and creates the recording file, with blocking I/O.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting is invalid, if the address cannot be bound, or if the node would leave loopback without
    /// a key, certificates or [`allow_plaintext`](Builder::allow_plaintext). Nothing is left running.
    pub async fn start(self) -> Result<Cluster<R>, StartError> {
        self.launch().await
    }
}

impl<R> fmt::Debug for Builder<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("name", &self.name)
            .field("listen", &self.listen)
            .field("advertise", &self.advertise)
            .field("seeds", &self.seeds)
            .finish_non_exhaustive()
    }
}
