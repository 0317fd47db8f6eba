//! Validates a builder's settings and starts the node.

use std::io;
use std::mem;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use futures_lite::future::Boxed;
use tidings_core::internal::shared_map::MARKER_KEY;
use tidings_core::internal::{Carriers, shared_map};
use tidings_core::{Address, Config, Lifetime, Node, NodeId, SetError};
use tracing::{Instrument, warn};

use super::advertise::{self, Advertise, Follower, loopback};
use super::plaintext::Confinement;
use super::{Builder, mistakes};
use crate::cluster::Cluster;
use crate::convert;
use crate::encryption::Protection;
use crate::encryption::key::Keyring;
use crate::encryption::tls::Endpoint;
use crate::error::start::StartError;
use crate::exchange::stream;
use crate::gossip::udp_port::take_udp_port;
use crate::gossip::{accept, run};
use crate::group::task::{Groups, refresh_groups};
use crate::identity::Identity;
use crate::last_writes::hand_over;
use crate::map::{self, SharedMap};
use crate::names::Names;
use crate::names::lookups::check_seeds;
use crate::network::source::Source;
use crate::node::background::{awaited_at_shutdown, while_running};
use crate::node::streams::StreamHooks;
use crate::node::{Shared, SharedSettings, Timeouts, recording};
use crate::record::{self, RecordFile};
use crate::remembered::{Remembered, StoredMembers, remember};
use crate::runtime::Runtime;
use crate::runtime::clock::Clock;
use crate::transport::Transport;
use crate::transport::bind::Bound;
use crate::transport::port::Port;

/// The validated settings that are needed before the core's node exists.
struct Prepared {
    listen: Address,
    advertise: Option<Advertise>,
    /// Its `node_id` has a provisional address.
    config: Config,
    tls: Option<Endpoint>,
    confinement: Confinement,
}

/// A node that has its sockets, its address and its credentials, and has not spoken yet.
pub struct Unstarted<R> {
    builder: Builder<R>,
    listen: Address,
    advertise: Option<Advertise>,
    advertised: Address,
    follower: Option<Follower>,
    unheard: Option<String>,
    config: Config,
    protection: Protection,
    bound: Bound,
}

impl<R: Runtime> Unstarted<R> {
    /// Does the first half of [`Builder::start`], so that the agent can tell which stored state is this node's.
    ///
    /// # Errors
    ///
    /// Returns the error of `start`.
    pub fn bind(builder: Builder<R>) -> Boxed<Result<Unstarted<R>, StartError>> {
        Box::pin(builder.bind_sockets())
    }

    /// Returns the signs of the node's host and cluster.
    #[must_use]
    pub fn identity(&self) -> Identity {
        Identity::new(&self.advertised, &self.config.seeds, seed_port(&self.listen), &self.protection)
    }

    /// Does the second half, after `restore` has given the builder key-values, shared entries and members.
    ///
    /// # Errors
    ///
    /// Returns the error of `start`.
    pub fn start(mut self, restore: impl FnOnce(Builder<R>) -> Builder<R>) -> Boxed<Result<Cluster<R>, StartError>> {
        self.builder = restore(self.builder);
        Box::pin(Builder::spawn(self))
    }
}

impl Prepared {
    /// Checks that the node's own host names are within its reach.
    async fn check_names<R: Runtime>(&self) -> Result<(), StartError> {
        self.confinement.check_names::<R>(&self.listen, self.advertise.as_ref().and_then(Advertise::address)).await
    }
}

impl<R: Runtime> Builder<R> {
    /// Implements [`Builder::check`]. Returns the warnings.
    pub(super) fn dry_run(mut self) -> Result<Vec<String>, StartError> {
        let Prepared { listen, advertise, config, tls, confinement } = self.prepare()?;
        let mut warnings = Vec::from_iter(mistakes::in_names(&config));
        if !self.network.is_simulated() && self.network.host_ip().is_none() {
            if let Some(Advertise::Address(address)) = &advertise {
                warnings.extend(advertise::mistaken_keyword::<R>(address));
            }
            warnings.extend(mistakes::on_this_host::<R>(&listen, advertise.as_ref(), &config.seeds, confinement.reach));
        }

        // Port 0 is only replaced by binding a socket, so validate with a placeholder.
        let advertised = advertised_address(config.node_id.gossip_advertise_addr(), listen.port().max(1))?;
        let protection = self.protection(tls, &config)?;
        self.node(advertised, config, &protection, false, Clock::start(R::now, R::suspended)).map(|_| warnings)
    }

    /// Implements [`Builder::start`]. The future is boxed, because the compiler would copy its code into each codegen
    /// unit that polls it.
    pub(super) fn launch(self) -> Boxed<Result<Cluster<R>, StartError>> {
        Box::pin(async { Builder::spawn(self.bind_sockets().await?).await })
    }

    async fn bind_sockets(mut self) -> Result<Unstarted<R>, StartError> {
        let prepared = self.prepare()?;
        R::available().map_err(StartError::Runtime)?;
        prepared.check_names::<R>().await?;
        let Prepared { listen, advertise, config, tls, confinement } = prepared;
        mistakes::in_names(&config).for_each(|warning| warn!("{warning}"));
        #[cfg(feature = "key")]
        if confinement.on_loopback == Some(crate::error::plaintext::OnLoopback::UserKey) {
            use crate::encryption::key::{KeySource, UserKey};
            self.keys = Some(KeySource::User(UserKey::get::<R>().await.map_err(StartError::Random)?, self.caller));
        }

        let transport =
            if tls.is_some() || self.network.has_certificates() { Transport::Tcp } else { self.options.transport };
        let bound = Bound::new::<R>(&self.network, &listen, transport).await?;
        let local_addr = bound.local_addr;
        let (advertised, follower) = match &advertise {
            Some(advertise) => {
                let chosen = advertise.choose::<R>(local_addr, self.network.host_ip(), &config.seeds).await;
                chosen.map_err(StartError::Advertise)?
            }
            None => (listen.clone(), None),
        };
        let advertised = advertised_address(&advertised, local_addr.port())?;
        // A resolver may have changed its answer, and a custom network may bind or advertise any address.
        confinement.check("listen", &local_addr.into())?;
        confinement.check("advertise", &advertised)?;
        let unheard = loopback::unheard(&advertised, local_addr, confinement.reach);

        let protection = self.protection(tls, &config)?;
        Ok(Unstarted { builder: self, listen, advertise, advertised, follower, unheard, config, protection, bound })
    }

    async fn spawn(unstarted: Unstarted<R>) -> Result<Cluster<R>, StartError> {
        let Unstarted { mut builder, listen, advertise, advertised, follower, unheard, config, protection, bound } =
            unstarted;
        let Bound { listener, local_addr, datagrams, is_udp_taken } = bound;
        let stored = match builder.remembered.take() {
            Some(path) => Some(StoredMembers::read::<R>(path).await),
            None => None,
        };

        let clock = Clock::start(R::now, R::suspended);
        let (mut node, seed) = builder.node(advertised, config, &protection, datagrams.is_some(), clock)?;
        let judged = builder.resumption.map(|resumption| resumption.seeds);
        let mut remembered = stored.map(|stored| Remembered::new::<R>(stored, &node, seed_port(&listen), judged));
        let participation = builder.participation(&node);

        if let Some(remembered) = &mut remembered {
            remembered.tell::<R>(&mut node, clock.now());
        }
        let mut node = recording::machine(node);
        let max_datagram_bytes =
            protection.datagram_overhead().map(|overhead| builder.options.max_datagram_bytes - overhead);
        let record = builder.record.map(|target| RecordFile::create(target, &mut node)).transpose()?;

        let own = own_addresses(local_addr, node.id().gossip_advertise_addr());
        let settings = SharedSettings {
            local_addr,
            source: if builder.options.dials_from_listen {
                Source::listening_at(local_addr)
            } else {
                Source::default()
            },
            network: builder.network,
            seed_port: seed_port(&listen),
            timer: Box::new(R::timer()),
            backstop: (!R::IS_SIMULATED).then(Arc::default),
            report_panic: R::report_panic,
            names: Names::new(
                clock,
                builder.options.resolve_interval,
                own,
                u16::from_le_bytes([seed[0], seed[1]]).into(),
            )
            .restricted_by(node.config().clone()),
            timeouts: Timeouts { leave: builder.options.leave_timeout, shutdown: builder.options.shutdown_timeout },
            protection,
            event_buffer: builder.options.event_buffer,
            awaited: remembered.as_ref().map(Remembered::awaited).unwrap_or_default(),
            map_wake: participation.as_ref().map(|participation| Arc::clone(&participation.wake)),
            streams: StreamHooks::new(builder.options.max_streams, stream::dial::<R>, R::wall_clock),
            recording: record.as_ref().map(RecordFile::recording),
        };
        let shared = Arc::new(Shared::new(node, clock, settings));
        let groups = Arc::new(Groups::default());
        let map = participation.map(|participation| SharedMap::new(&shared, participation));

        // Subscribe before any connection is accepted.
        let map_task = map.clone().map(|map| map::task::run(map, remembered.is_some()));
        // If a later step fails, dropping `run` stops the tasks that the earlier steps have started.
        let port = Arc::new(Port::new(accept::<R>(Arc::clone(&shared), listener), datagrams));
        let upkeep = refresh_groups::<R>(Arc::clone(&shared), Arc::clone(&groups));
        let (writer, written_map) = (Arc::clone(&shared), map.clone());
        let last_writes = move |deadline| async move { hand_over::<R>(&writer, written_map.as_ref(), deadline).await };
        let run = run::<R, _>(Arc::clone(&shared), Arc::clone(&port), last_writes, upkeep);
        let cluster = Cluster::new(Arc::clone(&shared), Arc::clone(&port), Arc::clone(&groups), map);
        builder.weak_handle.attach(&cluster);

        if let Some(record) = record {
            record.write_in_background::<R>(&shared)?;
        }
        if !builder.hooks.is_empty() {
            let hooks = builder.hooks.subscribe(&shared);
            R::spawn_blocking(awaited_at_shutdown(&shared, &shared.lifecycle.hooks, hooks))
                .map_err(StartError::Hooks)?;
        }
        shared.expect_members(remembered.as_ref().is_some_and(Remembered::has_members));
        if let Some(remembered) = remembered {
            let remembering = remember::<R>(Arc::clone(&shared), groups, remembered);
            R::spawn(awaited_at_shutdown(&shared, &shared.lifecycle.background, remembering));
        }
        if let Some(map_task) = map_task {
            R::spawn(map_task.instrument(shared.span.clone()));
        }

        #[cfg(feature = "tls-no-provider")]
        crate::renewal::start::<R>(&shared);
        if let Some(follower) = follower {
            while_running::<R>(&shared, follower.run::<R>(Arc::clone(&shared)));
        }
        if let Some(bytes) = max_datagram_bytes.filter(|_| is_udp_taken) {
            while_running::<R>(&shared, take_udp_port::<R>(Arc::clone(&shared), port, bytes));
        }

        R::spawn(run.instrument(shared.span.clone()));

        shared.read(|node, _| loopback::warn(node.id().gossip_advertise_addr(), node.seeds()));
        if let Some(problem) = unheard {
            while_running::<R>(&shared, loopback::show_until_called::<R>(Arc::clone(&shared), problem));
        }
        if let Some(Advertise::Address(address)) = advertise
            && address.to_socket_addr().is_none()
        {
            match advertise::mistaken_keyword::<R>(&address) {
                Some(warning) => warn!("{warning}"),
                None => R::spawn(advertise::look_up::<R>(address).instrument(shared.span.clone())),
            }
        }

        Ok(cluster)
    }

    /// Validates each setting, and loads the TLS files.
    fn prepare(&mut self) -> Result<Prepared, StartError> {
        self.mistake.take().map_or(Ok(()), Err)?;
        self.options.check()?;
        self.record.as_ref().map_or(Ok(()), record::Target::check)?;
        let listen =
            self.listen.clone().transpose().map_err(|source| StartError::Address { field: "listen", source })?;
        let listen = listen.unwrap_or_else(|| self.network.local_addr().into());

        let advertise = self.advertise.take().map(Advertise::given).transpose()?;
        let seeds = convert::seeds(mem::take(&mut self.seeds), seed_port(&listen))
            .map_err(|source| StartError::Address { field: "seed", source })?;
        #[cfg(feature = "tls-no-provider")]
        let tls = self
            .tls
            .take()
            .map(|tls| {
                Endpoint::new(
                    tls.allow_world_readable_key(self.options.allows_world_readable_key),
                    self.options.tls_name.clone(),
                )
            })
            .transpose()?;
        #[cfg(not(feature = "tls-no-provider"))]
        let tls: Option<Endpoint> = None;

        let has_certificates = self.network.has_certificates();
        if has_certificates && tls.is_some() {
            let allowed = "possible on a network that has certificates itself; leave tls unset";
            return Err(StartError::Setting { field: "tls", value: "a second layer of TLS".into(), allowed });
        }
        if has_certificates && self.options.tls_name.is_none() {
            let allowed = "allowed on a network with certificates; set a name that this node's certificate contains";
            return Err(StartError::Setting { field: "tls_name", value: "a missing name".into(), allowed });
        }
        if (tls.is_some() || has_certificates) && self.options.transport == Transport::Udp {
            let source = io::Error::new(io::ErrorKind::Unsupported, "TLS encrypts connections only");
            return Err(StartError::Datagrams { address: listen, source });
        }

        let advertised = match &advertise {
            None => listen.clone(),
            Some(Advertise::Address(address)) => address.clone(),
            Some(_) => Address::new("127.0.0.1", 0),
        };
        let mut config = self.protocol(advertised, seeds)?;

        let confinement = self.confinement(&config, tls.is_some());
        let own = [("listen", &listen), ("advertise", config.node_id.gossip_advertise_addr())];
        let addresses = own.into_iter().chain(config.seeds.iter().map(|seed| ("seeds", seed)));
        // A simulation may call its hosts anything.
        if !self.network.is_simulated() {
            addresses.clone().try_for_each(|(field, address)| mistakes::check_host(field, address))?;
        }
        confinement.check_settings(addresses)?;
        confinement.reach.apply(&mut config);

        Ok(Prepared { listen, advertise, config, tls, confinement })
    }

    /// Returns the settings of the protocol, with the user's changes.
    fn protocol(&mut self, advertised: Address, seeds: Vec<Address>) -> Result<Config, StartError> {
        let generation = match self.options.generation {
            Some(generation) => generation,
            None => generation_from_wall_clock::<R>()?,
        };
        let node_id =
            NodeId::with_tls_name(mem::take(&mut self.name), generation, advertised, self.options.tls_name.take());
        let mut config = Config::new(node_id.clone());
        config.seeds.clone_from(&seeds);
        for change in mem::take(&mut self.changes) {
            change(&mut config)?;
        }
        config.node_id = node_id;
        mistakes::check_seeds_kept(&config, &seeds)?;
        check_seeds::<R>(&config.seeds)?;
        Ok(config)
    }

    /// Loads the encryption keys, and chooses how connections are protected.
    #[cfg_attr(not(feature = "key"), expect(unused_variables))]
    fn protection(&mut self, tls: Option<Endpoint>, config: &Config) -> Result<Protection, StartError> {
        #[cfg(feature = "key")]
        let keys = match self.keys.take() {
            Some(_) if tls.is_some() => return Err(crate::error::key::KeyError::Tls.into()),
            Some(source) => Some(Keyring::new(
                source,
                self.options.allows_world_readable_key,
                config.cluster_id.clone(),
                R::random_seed,
            )?),
            None => None,
        };
        #[cfg(not(feature = "key"))]
        let keys: Option<Keyring> = None;
        Ok(match (tls, keys) {
            (Some(tls), _) => Protection::Tls(Box::new(tls)),
            (None, keys) if self.network.has_certificates() => Protection::Network(keys),
            (None, Some(keys)) => Protection::Key(keys),
            (None, None) => Protection::None,
        })
    }

    /// Creates the core's node with its initial key-values. Returns it with its random seed.
    fn node(
        &mut self,
        advertised: Address,
        mut config: Config,
        protection: &Protection,
        has_datagrams: bool,
        clock: Clock,
    ) -> Result<(Node, [u8; 32]), StartError> {
        let id = &config.node_id;
        config.node_id =
            NodeId::with_tls_name(id.name(), id.generation_id(), advertised, id.tls_name().map(String::from));

        let seed = R::random_seed().map_err(StartError::Random)?;
        let overhead = protection.datagram_overhead().filter(|_| has_datagrams);
        let max_datagram_bytes = overhead.map_or(0, |overhead| self.options.max_datagram_bytes - overhead);
        let carriers = Carriers { handshake: protection.handshake(), max_datagram_bytes };
        let mut node = Node::new(config, carriers, clock.now(), seed)?;

        if let Some(saved) = &self.shared_map {
            super::map::check(&node, saved)?;
            self.key_values.push((MARKER_KEY.to_owned(), shared_map::marker(false).to_owned()));
        }

        for (key, _) in self.key_values.extract_if(.., |(key, _)| protection.reserved_key() == Some(key.as_str())) {
            warn!("an initial value is ignored: {}", SetError::ReservedKey { key });
        }
        for (key, value) in protection.published().into_iter().chain(mem::take(&mut self.key_values)) {
            if let Err(source) = node.set(clock.now(), &key, &value, Lifetime::Forever) {
                return Err(StartError::KeyValue { key, source });
            }
        }
        Ok((node, seed))
    }
}

/// Refuses what [`Builder::start`] would refuse before it opens a socket. For a caller that opens sockets of its own first.
///
/// # Errors
///
/// Returns the error of `start`.
pub async fn check_addresses<R: Runtime>(mut builder: Builder<R>) -> Result<(), StartError> {
    builder.prepare()?.check_names::<R>().await
}

/// Like [`Builder::check`], but returns its warnings instead of logging them.
///
/// # Errors
///
/// Returns the error of `check`.
pub fn check_quietly<R: Runtime>(builder: Builder<R>) -> Result<Vec<String>, StartError> {
    builder.dry_run()
}

fn generation_from_wall_clock<R: Runtime>() -> Result<u64, StartError> {
    let since_1970 = R::wall_clock().duration_since(UNIX_EPOCH).map_err(|_| StartError::Clock)?;
    // A u64 of nanoseconds lasts until the year 2554.
    Ok(u64::try_from(since_1970.as_nanos()).unwrap_or(u64::MAX))
}

/// Returns the default port for seeds: the listening port, unless the system chooses that.
fn seed_port(listen: &Address) -> Option<u16> {
    if listen.port() == 0 { None } else { Some(listen.port()) }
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
    let listening = if local_addr.ip().is_unspecified() { None } else { Some(local_addr) };
    listening.into_iter().chain(advertised.to_socket_addr())
}

/// The future that [`life`] returns.
pub type Life = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Starts a member, leaves and shuts down. Never called: a runtime crate names this function to have the generic driver
/// compiled for its runtime.
pub fn life<R: Runtime>(builder: Builder<R>) -> Life {
    Box::pin(async {
        if let Ok(cluster) = builder.start().await {
            cluster.leave().await;
            cluster.shutdown().await;
        }
    })
}
