//! Configuring and starting a node.

mod addresses;
mod former;
mod hooks;
#[cfg(feature = "key")]
mod key;
mod loopback;
mod port;
mod value;

use std::fmt;
use std::io;
use std::marker::PhantomData;
use std::mem;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use tidings_core::{
    Address, Config, DetectionConfig, DialRule, Dialect, FailureDetectorConfig, Lifetime, Node, NodeId, NodeState,
    ParseAddressError,
};
use tracing::Instrument;

use crate::advertise::{self, Advertise};
use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::companions::Companions;
use crate::error::StartError;
use crate::events::Subscription;
use crate::given::{self, IntoKeyValues};
use crate::hooks::Hooks;
use crate::key::Keyring;
use crate::lookups::check_seeds;
use crate::names::Names;
use crate::port::Port;
use crate::protection::Protection;
use crate::record::{self, RecordFile};
use crate::remembered::remember;
use crate::run::{accept, run};
use crate::runtime::Runtime;
use crate::shared::{LivenessPredicate, Shared, SharedSettings, Timeouts};
use crate::source::Source;
use crate::tls::Endpoint;
use crate::transport::Transport;

use port::Bound;
pub use value::IntoValue;
pub(crate) use value::PlainValue;

const DEFAULT_LISTEN: (IpAddr, u16) = (IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
/// The timeout that aiocluster uses for its hooks.
const DEFAULT_END_TIMEOUT: Duration = Duration::from_secs(5);
/// A typical TTL in a cluster's internal DNS.
const DEFAULT_RESOLVE_INTERVAL: Duration = Duration::from_secs(30);
/// The size of aiocluster's hook queue.
const DEFAULT_EVENT_BUFFER: usize = 10_000;

/// Fits the smallest packet that every IPv6 path carries, 1,280 bytes, with the headers of IP and UDP.
const DEFAULT_DATAGRAM_BYTES: usize = 1_200;

/// What the headers of IP and UDP leave of the longest packet.
const LONGEST_DATAGRAM: usize = 65_507;
const SHORTEST_DATAGRAM: usize = 256;
const LONGEST_TIMEOUT: Duration = Duration::from_secs(86_400);
const LARGEST_EVENT_BUFFER: usize = 1 << 24;

/// The settings that `start` uses before there is a node.
struct Prepared {
    listen: Address,
    advertise: Option<Advertise>,
    seeds: Vec<Address>,
    tls: Option<Endpoint>,
}

type ChangeConfig = Box<dyn FnOnce(&mut Config) + Send>;

/// An address as the user gave it. `start` reports the error if it is invalid.
type Given = Result<Address, ParseAddressError>;

/// Configures a node and starts it. Settings default to aiocluster's values, except those of the failure detector.
#[must_use = "a builder does nothing until it is started"]
pub struct Builder<R> {
    name: String,
    listen: Given,
    advertise: Option<Given>,
    seeds: Vec<Given>,
    dials_from_listen: bool,
    remembered: Option<PathBuf>,
    hooks: Hooks,
    generation: Option<u64>,
    key_values: Vec<(String, String)>,
    changes: Vec<ChangeConfig>,
    timeouts: Timeouts,
    /// The longest of the times given by former names of `packet_timeout`.
    former_packet_timeout: Option<Duration>,
    resolve_interval: Duration,
    transport: Transport,
    max_datagram_bytes: usize,
    detects_refusals: bool,
    reuses_connections: bool,
    event_buffer: usize,
    replication_interval: Option<Duration>,
    transfer_rate: Option<u64>,
    predicate: Option<LivenessPredicate>,
    tls_name: Option<String>,
    #[cfg(feature = "tls-no-provider")]
    tls: Option<crate::Tls>,
    #[cfg(feature = "key")]
    keys: Option<crate::key::KeySource>,
    #[cfg(feature = "key")]
    allows_world_readable_key: bool,
    record: Option<record::Target>,
    runtime: PhantomData<fn() -> R>,
}

impl<R: Runtime> Builder<R> {
    pub(crate) fn new(name: String) -> Builder<R> {
        Builder {
            name,
            listen: Ok(DEFAULT_LISTEN.into()),
            advertise: None,
            seeds: Vec::new(),
            dials_from_listen: true,
            remembered: None,
            hooks: Hooks::default(),
            generation: None,
            key_values: Vec::new(),
            changes: Vec::new(),
            timeouts: Timeouts { leave: DEFAULT_END_TIMEOUT, shutdown: DEFAULT_END_TIMEOUT },
            former_packet_timeout: None,
            resolve_interval: DEFAULT_RESOLVE_INTERVAL,
            transport: Transport::default(),
            max_datagram_bytes: DEFAULT_DATAGRAM_BYTES,
            detects_refusals: true,
            reuses_connections: true,
            event_buffer: DEFAULT_EVENT_BUFFER,
            replication_interval: None,
            transfer_rate: None,
            predicate: None,
            tls_name: None,
            #[cfg(feature = "tls-no-provider")]
            tls: None,
            #[cfg(feature = "key")]
            keys: None,
            #[cfg(feature = "key")]
            allows_world_readable_key: false,
            record: None,
            runtime: PhantomData,
        }
    }

    /// Sets the cluster's id. Nodes with different ids never exchange data. Default: `default-cluster`.
    pub fn cluster_id(self, id: impl Into<String>) -> Self {
        let id = id.into();
        self.config(move |config| config.cluster_id = id)
    }

    /// Timing for nodes on one machine, and for demos and tests; see [`Config::local`]. Deaths are usually detected
    /// within 2 to 5 s.
    ///
    /// `local`, `lan` and `wan` each overwrite the [`gossip_interval`](Builder::gossip_interval), the timeouts and
    /// the failure detector; call them before you change any of these. Use the same preset on all nodes of a cluster.
    pub fn local(self) -> Self {
        self.config(|config| *config = config.clone().local())
    }

    /// Timing for nodes in one data centre; see [`Config::lan`]. Deaths are usually detected within 4 to 8 s. This is
    /// the default.
    pub fn lan(self) -> Self {
        self.config(|config| *config = config.clone().lan())
    }

    /// Timing for nodes that are far apart; see [`Config::wan`]. Deaths are usually detected within 9 to 15 s.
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

    /// Configures the phi-accrual failure detector, which decides instead while an aiocluster node is live.
    /// [`local`](Builder::local), [`lan`](Builder::lan) and [`wan`](Builder::wan) set it too.
    pub fn failure_detector(self, settings: FailureDetectorConfig) -> Self {
        self.config(move |config| config.failure_detector = settings)
    }

    /// Sets the generation, which must be higher at every start of the node. Default: the wall clock in nanoseconds
    /// since 1970, which is higher unless the clock was set back.
    pub fn generation(mut self, generation_id: u64) -> Self {
        self.generation = Some(generation_id);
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

    /// Sets several of the node's own keys before it starts to gossip. The values are of one type, as
    /// [`key_value`](Builder::key_value) takes it.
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

    /// Changes any protocol setting. Changes run at the start, in the order in which you give them. Changes to
    /// `node_id` are ignored: the other setters determine it.
    pub fn config(mut self, change: impl FnOnce(&mut Config) + Send + 'static) -> Self {
        self.changes.push(Box::new(change));
        self
    }

    /// Sets the name that the node's certificate proves: a DNS name or an IP address among its subject alternative
    /// names. Peers expect this name when they dial the node, and reject its packets if the certificate does not
    /// contain it. Without TLS the name has no effect. Default: none.
    ///
    /// aiocluster peers require the literal name in the certificate. Peers that run tidings also accept a wildcard:
    /// `*.nodes.example` matches `node1.nodes.example`.
    pub fn tls_name(mut self, name: impl Into<String>) -> Self {
        self.tls_name = Some(name.into());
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
    pub fn tls(mut self, tls: crate::Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Chooses what carries gossip. By default, short packets go over UDP, on the port of the same number as for TCP, and all
    /// else over TCP. If datagrams get no answer, for example because a firewall drops them, TCP takes their place. Nodes with
    /// different settings understand each other.
    ///
    /// With TLS, nodes use TCP only, and do not start with [`Transport::Udp`].
    pub fn transport(mut self, transport: Transport) -> Self {
        self.transport = transport;
        self
    }

    /// Sets the maximum size of a datagram, with what encryption adds and without the headers of IP and UDP. Longer packets go
    /// over TCP. Default: 1,200 bytes, which every path should carry.
    pub fn max_datagram_bytes(mut self, bytes: usize) -> Self {
        self.max_datagram_bytes = bytes;
        self
    }

    /// Sets whether a killed process is declared dead sooner than a silent host: with default settings after about 2 s
    /// instead of 4 s. For that, the node keeps an idle connection to one member, and accepts one from another. Default: on.
    pub fn detect_refusals(mut self, is_on: bool) -> Self {
        self.detects_refusals = is_on;
        self
    }

    /// Sets whether a node that cannot use datagrams, as with TLS, keeps connections to about six members and runs its
    /// exchanges on those. Otherwise each exchange has its own connection and handshake. Default: on.
    pub fn reuse_connections(mut self, is_on: bool) -> Self {
        self.reuses_connections = is_on;
        self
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
        self.resolve_interval = interval;
        self
    }

    /// Sets how many events are buffered for subscribers. A subscriber that falls further behind loses the oldest.
    /// All subscribers share one buffer, which also holds at most `limits.max_queued_event_bytes`. Default: 10,000.
    pub fn event_buffer(mut self, events: usize) -> Self {
        self.event_buffer = events;
        self
    }

    /// Trades bytes for freshness while members write steadily: the time between this node's offers of changed
    /// key-values, 10 ms to 10 s. Half the time gets values to the members about twice as fast, for up to twice the
    /// bytes. A lone write is passed on at once, whatever the interval. Default: 200 ms.
    pub fn replication_interval(mut self, interval: Duration) -> Self {
        self.replication_interval = Some(interval);
        self
    }

    /// Limits the key-values that this node serves to members that join or are far behind, in bytes per second, 64 KiB to
    /// 64 GiB. Default: 64 MiB.
    pub fn transfer_rate(mut self, bytes_per_second: u64) -> Self {
        self.transfer_rate = Some(bytes_per_second);
        self
    }

    /// Limits how long [`Cluster::leave`] spends notifying peers. Default: 5 s.
    pub fn leave_timeout(mut self, timeout: Duration) -> Self {
        self.timeouts.leave = timeout;
        self
    }

    /// Limits how long [`Cluster::shutdown`] waits for open exchanges and hooks. Default: 5 s.
    pub fn shutdown_timeout(mut self, timeout: Duration) -> Self {
        self.timeouts.shutdown = timeout;
        self
    }

    /// Filters the live nodes that [`Cluster::watch_live_nodes`] reports by their key-values, for example to those
    /// whose key `ready` is `true`. The predicate runs each time a watch is evaluated and affects nothing else.
    pub fn liveness_predicate(mut self, live: impl Fn(&NodeId, &NodeState) -> bool + Send + Sync + 'static) -> Self {
        self.predicate = Some(Box::new(live));
        self
    }

    /// Records all of the node's inputs in the file at `path`, so that its run can be replayed: see
    /// [`record`](tidings_core::record) and `tidings-sim replay`. Default: no recording.
    ///
    /// Each file starts with the node's complete state and can be replayed on its own. A full file is renamed to
    /// `path` plus `.1`, replacing the previous one, and a new file starts. A file left by an earlier run is renamed
    /// in the same way. The two files together take about `max_bytes` (at least 64 kB), or more if the node's state
    /// exceeds a quarter of that. Inputs reach the file within about 100 ms. If the process is killed, later inputs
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

    /// Checks all settings as [`start`](Builder::start) does, and reads the files of keys and certificates, but
    /// opens no socket and starts nothing. Whether the address can be listened on, and which one
    /// [`advertise`](Builder::advertise) chooses, is not known before the start.
    ///
    /// # Errors
    ///
    /// Returns the error with which `start` would refuse the settings.
    pub fn check(mut self) -> Result<(), StartError> {
        let Prepared { listen, advertise, seeds, tls } = self.prepare()?;
        let clock = Clock::start(R::now, R::suspended);
        // Port 0 stands for one that only a socket can have.
        let port = listen.port().max(1);
        let advertised = match advertise {
            None => listen,
            Some(Advertise::Address(address)) => {
                advertise::warn_of_keyword::<R>(&address);
                address
            }
            Some(_) => DEFAULT_LISTEN.into(),
        };
        self.node(advertised_address(&advertised, port)?, seeds, tls, clock).map(drop)
    }

    /// Opens the listening socket and starts the node's task on the current runtime. Also reads the TLS
    /// files and creates the recording file, with blocking I/O.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting is invalid or the address cannot be bound. Nothing is left running.
    pub async fn start(mut self) -> Result<Cluster<R>, StartError> {
        let Prepared { listen, advertise, seeds, tls } = self.prepare()?;
        R::available().map_err(StartError::Runtime)?;
        let transport = if tls.is_some() { Transport::Tcp } else { self.transport };
        let Bound { listener, local_addr, datagrams } = Bound::<R>::new(&listen, transport).await?;
        let advertised = match &advertise {
            Some(advertise) => advertise.choose::<R>(local_addr, &seeds).await.map_err(StartError::Advertise)?,
            None => listen.clone(),
        };
        let advertised = advertised_address(&advertised, local_addr.port())?;
        let clock = Clock::start(R::now, R::suspended);
        let (node, protection, seed) = self.node(advertised, seeds, tls, clock)?;

        let mut node = record::machine(node);
        node.detect_refusals(clock.now(), self.detects_refusals);
        node.reuse_connections(clock.now(), self.reuses_connections);
        node.detect_lateness(clock.now(), true);
        node.set_handshake(clock.now(), protection.handshake());
        if let Some(overhead) = protection.datagram_overhead().filter(|_| datagrams.is_some()) {
            node.set_max_datagram_bytes(clock.now(), self.max_datagram_bytes - overhead);
        }
        let record = self.record.map(|target| RecordFile::create(target, &mut node)).transpose()?;

        let config = node.config().clone();
        let is_allowed = move |address| config.allows_dial_to(address);
        let own = own_addresses(local_addr, node.id().gossip_advertise_addr());
        let settings = SharedSettings {
            local_addr,
            source: if self.dials_from_listen { Source::listening_at(local_addr) } else { Source::default() },
            seed_port: seed_port(&listen),
            timer: Box::new(R::timer()),
            names: Names::new(clock, self.resolve_interval, own, usize::from(seed[0])).allowing(is_allowed),
            timeouts: self.timeouts,
            protection,
            predicate: self.predicate,
            event_buffer: self.event_buffer,
            recording: record.as_ref().map(RecordFile::recording),
        };
        let shared = Arc::new(Shared::new(node, clock, settings));
        // Where one of the next steps fails, this is dropped, and ends what the former ones have begun.
        let port = Arc::new(Port::new(accept::<R>(Arc::clone(&shared), listener), datagrams));
        let run = run::<R>(Arc::clone(&shared), Arc::clone(&port));
        if let Some(record) = record {
            record.write_in_background::<R>(&shared)?;
        }
        if !self.hooks.is_empty() {
            let hooks = self.hooks.run(Subscription::new(&shared, None));
            Companions::spawn_blocking::<R>(&shared, hooks).map_err(StartError::Hooks)?;
        }
        if let Some(path) = self.remembered {
            Companions::spawn::<R>(&shared, remember::<R>(Arc::clone(&shared), path));
        }
        R::spawn(run.instrument(shared.span.clone()));
        shared.read(|node, _| loopback::warn(node.id().gossip_advertise_addr(), node.seeds()));
        if let Some(Advertise::Address(address)) = advertise
            && address.to_socket_addr().is_none()
            && !advertise::warn_of_keyword::<R>(&address)
        {
            R::spawn(advertise::look_up::<R>(address).instrument(shared.span.clone()));
        }
        Ok(Cluster::new(shared, port))
    }

    /// What can be said of the settings, one by one.
    fn prepare(&mut self) -> Result<Prepared, StartError> {
        self.check_driver()?;
        let named = |field| move |source| StartError::Address { field, source };
        let listen = self.listen.clone().map_err(named("listen"))?;
        let prepared = Prepared {
            advertise: self.advertise.take().map(Advertise::given).transpose()?,
            seeds: given::seeds(mem::take(&mut self.seeds), seed_port(&listen)).map_err(named("seed"))?,
            listen,
            #[cfg(feature = "tls-no-provider")]
            tls: self.tls.take().map(|tls| Endpoint::new(tls, self.tls_name.clone())).transpose()?,
            #[cfg(not(feature = "tls-no-provider"))]
            tls: None,
        };
        if prepared.tls.is_some() && self.transport == Transport::Udp {
            let source = io::Error::new(io::ErrorKind::Unsupported, "TLS encrypts connections only");
            return Err(StartError::Datagrams { address: prepared.listen, source });
        }
        Ok(prepared)
    }

    /// The node that others reach at `advertised`, with its key-values, what protects its connections, and the seed of its
    /// randomness.
    fn node(
        &mut self,
        advertised: Address,
        seeds: Vec<Address>,
        tls: Option<Endpoint>,
        clock: Clock,
    ) -> Result<(Node, Protection, [u8; 32]), StartError> {
        let generation = self.generation.map_or_else(generation_from_wall_clock::<R>, Ok)?;
        let node_id = NodeId::with_tls_name(mem::take(&mut self.name), generation, advertised, self.tls_name.take());
        let mut config = Config::new(node_id.clone());
        config.seeds = seeds;
        for change in mem::take(&mut self.changes) {
            change(&mut config);
        }
        config.node_id = node_id;
        check_seeds::<R>(&config.seeds)?;

        #[cfg(feature = "key")]
        let keys = match self.keys.take() {
            Some(_) if tls.is_some() => return Err(crate::KeyError::Tls.into()),
            Some(source) => {
                Some(Keyring::new(source, self.allows_world_readable_key, config.cluster_id.clone(), R::random_seed)?)
            }
            None => None,
        };
        #[cfg(not(feature = "key"))]
        let keys: Option<Keyring> = None;
        let protection = match (tls, keys) {
            (Some(tls), _) => Protection::Tls(Box::new(tls)),
            (None, Some(keys)) => Protection::Key(keys),
            (None, None) => Protection::None,
        };

        let seed = R::random_seed().map_err(StartError::Random)?;
        let mut node = Node::new(config, clock.now(), seed)?;
        self.replication_interval.map_or(Ok(()), |interval| node.set_replication_interval(clock.now(), interval))?;
        self.transfer_rate.map_or(Ok(()), |rate| node.set_transfer_rate(clock.now(), rate))?;
        for (key, value) in protection.published().into_iter().chain(mem::take(&mut self.key_values)) {
            if let Err(source) = node.set(clock.now(), &key, &value, Lifetime::Forever) {
                return Err(StartError::KeyValue { key, source });
            }
        }
        Ok((node, protection, seed))
    }

    fn check_driver(&self) -> Result<(), StartError> {
        let timeouts = [
            ("leave_timeout", self.timeouts.leave),
            ("shutdown_timeout", self.timeouts.shutdown),
            ("resolve_interval", self.resolve_interval),
        ];
        for (field, timeout) in timeouts {
            if timeout.is_zero() || timeout > LONGEST_TIMEOUT {
                let value = format!("{timeout:?}");
                return Err(StartError::Setting { field, value, allowed: "more than 0 s and at most one day" });
            }
        }
        if !(1..=LARGEST_EVENT_BUFFER).contains(&self.event_buffer) {
            let value = self.event_buffer.to_string();
            return Err(StartError::Setting { field: "event_buffer", value, allowed: "from 1 to 16777216 events" });
        }
        if !(SHORTEST_DATAGRAM..=LONGEST_DATAGRAM).contains(&self.max_datagram_bytes) {
            let value = self.max_datagram_bytes.to_string();
            return Err(StartError::Setting { field: "max_datagram_bytes", value, allowed: "from 256 to 65507 bytes" });
        }
        self.record.as_ref().map_or(Ok(()), record::Target::check)
    }
}

fn generation_from_wall_clock<R: Runtime>() -> Result<u64, StartError> {
    let since_1970 = R::wall_clock().duration_since(UNIX_EPOCH).map_err(|_| StartError::Clock)?;
    // A u64 of nanoseconds lasts until the year 2554.
    Ok(u64::try_from(since_1970.as_nanos()).unwrap_or(u64::MAX))
}

/// The port of seeds that have none. A port that the system chooses for this node is no seed's.
fn seed_port(listen: &Address) -> Option<u16> {
    Some(listen.port()).filter(|port| *port != 0)
}

/// The address that others dial: `address`, with the actual port in place of port 0.
fn advertised_address(address: &Address, listening_port: u16) -> Result<Address, StartError> {
    if address.to_socket_addr().is_some_and(|address| address.ip().is_unspecified()) {
        return Err(StartError::AdvertiseUnspecified { address: address.clone() });
    }
    Ok(match address.port() {
        0 => Address::new(address.host(), listening_port),
        _ => address.clone(),
    })
}

/// The addresses that are known to lead to this node. There may be more, for example if it listens on all interfaces;
/// it discovers those later.
fn own_addresses(local_addr: SocketAddr, advertised: &Address) -> impl Iterator<Item = SocketAddr> {
    let listening = Some(local_addr).filter(|address| !address.ip().is_unspecified());
    listening.into_iter().chain(advertised.to_socket_addr())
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

/// What [`life`] returns.
#[doc(hidden)]
pub type Life = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A member from its start to its end. Whoever names this function for one runtime has the driver compiled for it; nobody
/// calls it.
#[doc(hidden)]
pub fn life<R: Runtime>(builder: Builder<R>) -> Life {
    Box::pin(async {
        if let Ok(cluster) = builder.start().await {
            cluster.leave().await;
            cluster.shutdown().await;
        }
    })
}
