//! Cluster membership by gossip, on smol.
//!
//! Members gossip over UDP and TCP, detect which of them are live, and replicate each member's key-values to all others.
//! A member can also join a cluster of Python aiocluster nodes.
//!
#![doc = tidings_driver::internal::overview!(start)]
//!
//! # Example
//!
//! ```
//! use std::time::Duration;
//!
//! use tidings_smol::Cluster;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # smol::block_on(async {
//! let db = Cluster::builder("db-1").key_value("database", "10.0.0.5:5432").start().await?;
//! let web = Cluster::builder("web-1").seed(db.local_addr()).start().await?;
//!
//! // The node keeps this group current. If all its members seem gone, it keeps them for up to an hour.
//! let databases = web.group(|member| member.get("database").is_some()).hold(Duration::from_secs(3600));
//! web.wait_until_synced(Duration::from_secs(30)).await?;
//!
//! // This is cheap enough to do for each request.
//! let members = databases.load();
//! assert_eq!(members[0].get("database"), Some("10.0.0.5:5432"));
//!
//! db.leave().await;
//! web.shutdown().await;
//! # Ok(())
//! # })
//! # }
//! ```
//!
//! All tasks run on smol's global executor, which starts its own threads (`SMOL_THREADS` sets their number). So you
//! can use a [`Cluster`] from any executor whose tasks can be woken from another thread; monoio needs its feature
//! `sync` for that. In a program without an executor, call `smol::block_on` to wait for the start, for events and for the
//! leave. All other calls return at once.
//!
#![doc = tidings_driver::internal::overview!(features)]
#![cfg_attr(docsrs, feature(doc_cfg))]

mod datagrams;

use std::future::Future;
use std::io;
use std::net::SocketAddr;
#[cfg(unix)]
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Instant;

use smol::net::{TcpListener, TcpStream};
use smol::{Async, Timer};
use tidings_driver::{DatagramSocket, Runtime};

#[cfg(feature = "json")]
pub use tidings_driver::core::JsonError;
pub use tidings_driver::core::{
    Address, Batch, Config, ConfigError, Conflict, Contact, DetectionConfig, DialFailure, DialRule, Dialect, Event,
    EventKind, Evidence, FailureDetectorConfig, ForgetError, KeptOut, Lifetime, Limit, Limits, Liveness, MAX_COPIES,
    Member, Message, MessageError, MessageKind, NodeId, NodeState, Outcome, ReportedSettings, Run, SetError,
    SettingsRange, Snapshot, Stats, ValueStatus, VersionedValue,
};
pub use tidings_driver::{
    AdvertiseError, Answer, Answers, AnyCluster, Change, Changes, ClusterStats, Death, Direction, DriverStats,
    Encryption, EventStats, ExchangeOutcome, Group, Handover, HookStats, JoinError, Lagged, LeaveReport, MapHandover,
    MemberIter, MemberList, MemberStream, OutcomeCounts, Placement, PlaintextError, Rebalancer, RecentExchange, Seed,
    SeedState, SharedChange, SharedChanges, SharedEntry, SharedError, SharedLimit, SharedMap, SharedStats,
    ShutdownReport, StartError, StreamError, StreamListener, Subscription, TooFewOwners, Transfer, Transport,
    WaitError, Watch, WriteError, core,
};
#[cfg(feature = "key")]
pub use tidings_driver::{ClusterKeys, KeyError};
#[cfg(feature = "settings")]
pub use tidings_driver::{NodeSettings, SettingsError};
#[cfg(feature = "tls-no-provider")]
pub use tidings_driver::{Tls, TlsError, rustls};

/// The types that most programs need: `use tidings_smol::prelude::*;`.
///
/// ```
/// use tidings_smol::prelude::*;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # smol::block_on(async {
/// let one = Cluster::builder("one").key_value("role", "web").start().await?;
///
/// let web = one.group(|member| member.get("role") == Some("web"));
/// for member in &web.load() {
///     println!("{} at {} is {}", member.name(), member.address(), member.liveness);
/// }
/// assert!(one.is_live(&one.id()));
/// assert!(one.member("two").is_none_or(|two| !two.is_live()));
/// one.shutdown().await;
/// # Ok(())
/// # })
/// # }
/// ```
///
/// Prefer it to `use tidings_smol::*`, with which this crate's `core` would shadow Rust's:
///
/// ```compile_fail,E0433
/// use tidings_smol::*;
///
/// let second = core::time::Duration::from_secs(1);
/// ```
pub mod prelude {
    pub use tidings_driver::prelude::*;

    pub use crate::{Builder, Cluster};
}

/// Networks for [`Builder::network`]: sockets that you have bound, one in memory for tests, or your own.
pub mod network {
    pub use tidings_driver::network::{
        DatagramSocket, Destination, MemoryHost, MemoryListener, MemoryNetwork, Network, NetworkStream,
    };

    /// A [`Network`] on sockets that you have bound.
    pub type BoundSockets = tidings_driver::network::BoundSockets<crate::Smol>;
}

/// A handle to a running member of a cluster, on smol.
///
#[doc = tidings_driver::internal::overview!(cluster)]
pub type Cluster = tidings_driver::Cluster<Smol>;

/// Configures a member and starts it.
///
#[doc = tidings_driver::internal::overview!(builder)]
pub type Builder = tidings_driver::Builder<Smol>;

/// A handle that does not keep its node running; see [`weak_handle`](tidings_driver::Builder::weak_handle).
pub type WeakCluster = tidings_driver::WeakCluster<Smol>;

/// Instantiates the generic driver for this runtime in this crate. A program's dev build then links that code instead
/// of recompiling it after each change. Optimised builds share no generic code between crates, so they omit this.
#[cfg(debug_assertions)]
static _DRIVER: fn(Builder) -> tidings_driver::internal::Life = tidings_driver::internal::life;

/// Implements the driver's [`Runtime`] on smol's global executor.
#[derive(Clone, Copy, Debug)]
pub struct Smol;

impl Runtime for Smol {
    type Listener = TcpListener;
    type Stream = TcpStream;

    async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
        TcpListener::bind(address).await.inspect(tidings_driver::internal::announce_segment_size)
    }

    fn local_addr(listener: &TcpListener) -> io::Result<SocketAddr> {
        listener.local_addr()
    }

    async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = listener.accept().await?;
        Ok((prepared(stream), peer))
    }

    async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
        dial(None, address).await
    }

    async fn connect_from(source: SocketAddr, address: SocketAddr) -> io::Result<TcpStream> {
        dial(Some(source), address).await
    }

    #[cfg(unix)]
    fn stream_fd(stream: &TcpStream) -> Option<BorrowedFd<'_>> {
        Some(stream.as_fd())
    }

    async fn bind_datagrams(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        datagrams::bind(address)
    }

    fn adopt_listener(listener: std::net::TcpListener) -> io::Result<TcpListener> {
        listener.try_into()
    }

    async fn adopt_datagrams(socket: std::net::UdpSocket) -> io::Result<Box<dyn DatagramSocket>> {
        datagrams::adopt(socket)
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        tidings_driver::internal::resolve::<Self>(host, port).await
    }

    async fn resolve_ipv4(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        tidings_driver::internal::resolve_ipv4::<Self>(host, port).await
    }

    async fn sleep_until(deadline: Instant) {
        Timer::at(deadline).await;
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        smol::spawn(task).detach();
    }

    fn spawn_pooled(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        smol::unblock(work).detach();
        Ok(())
    }
}

async fn dial(source: Option<SocketAddr>, address: SocketAddr) -> io::Result<TcpStream> {
    let stream = Async::new_nonblocking(tidings_driver::internal::begin_connect(source, address)?)?;
    stream.writable().await?;
    stream.get_ref().take_error()?.map_or_else(|| Ok(prepared(stream.into())), Err)
}

/// Sets `TCP_NODELAY`, because each packet is written in one piece. If that fails, the connection is merely slower.
fn prepared(stream: TcpStream) -> TcpStream {
    let _ = stream.set_nodelay(true);
    stream
}
