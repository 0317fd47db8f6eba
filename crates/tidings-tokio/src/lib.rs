//! Cluster membership by gossip, on tokio.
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
//! use tidings_tokio::Cluster;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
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
//! # }
//! ```
//!
//! Call [`Builder::start`] inside a tokio runtime, single- or multi-threaded, with its I/O and time drivers enabled
//! (`enable_all`).
//!
#![doc = tidings_driver::internal::overview!(features)]
#![cfg_attr(docsrs, feature(doc_cfg))]

mod datagrams;
mod stream;

use std::future::Future;
use std::io;
use std::net::SocketAddr;
#[cfg(unix)]
use std::os::fd::{AsFd, BorrowedFd};
use std::panic::{self, AssertUnwindSafe};
use std::thread;
use std::time::Instant;

use futures_lite::future::{FutureExt, block_on};
use tidings_driver::{DatagramSocket, Runtime, Sleep};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Handle;

pub use stream::Stream;
#[cfg(feature = "json")]
pub use tidings_driver::core::JsonError;
pub use tidings_driver::core::{
    Address, Batch, Config, ConfigError, Conflict, Contact, DetectionConfig, DialFailure, DialRule, Dialect, Event,
    EventKind, Evidence, FailureDetectorConfig, ForgetError, KeptOut, Lifetime, Limit, Limits, Liveness, MAX_COPIES,
    Member, Message, MessageError, MessageKind, NodeId, NodeState, Outcome, ReportedSettings, Run, SetError,
    SettingsRange, Snapshot, Stats, ValueStatus, VersionedValue,
};
#[doc(hidden)]
pub use tidings_driver::internal;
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

/// The types that most programs need: `use tidings_tokio::prelude::*;`.
///
/// ```
/// use tidings_tokio::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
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
/// # }
/// ```
///
/// Prefer it to `use tidings_tokio::*`, with which this crate's `core` would shadow Rust's:
///
/// ```compile_fail,E0433
/// use tidings_tokio::*;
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
    pub type BoundSockets = tidings_driver::network::BoundSockets<crate::Tokio>;
}

/// A handle to a running member of a cluster, on tokio.
///
#[doc = tidings_driver::internal::overview!(cluster)]
pub type Cluster = tidings_driver::Cluster<Tokio>;

/// Configures a member and starts it.
///
#[doc = tidings_driver::internal::overview!(builder)]
pub type Builder = tidings_driver::Builder<Tokio>;

/// A handle that does not keep its node running; see [`weak_handle`](tidings_driver::Builder::weak_handle).
pub type WeakCluster = tidings_driver::WeakCluster<Tokio>;

/// Instantiates the generic driver for this runtime in this crate. A program's dev build then links that code instead
/// of recompiling it after each change. Optimised builds share no generic code between crates, so they omit this.
#[cfg(debug_assertions)]
static _DRIVER: fn(Builder) -> internal::Life = internal::life;

/// Implements the driver's [`Runtime`] on tokio.
#[derive(Clone, Copy, Debug)]
pub struct Tokio;

/// Work for another thread. One type serves all, so that the code that runs it is compiled once.
type Work = Box<dyn FnOnce() + Send>;

impl Runtime for Tokio {
    type Listener = TcpListener;
    type Stream = Stream;

    fn available() -> io::Result<()> {
        inside_a_runtime()
    }

    async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
        inside_a_runtime()?;
        TcpListener::bind(address).await.inspect(internal::announce_segment_size)
    }

    fn local_addr(listener: &TcpListener) -> io::Result<SocketAddr> {
        listener.local_addr()
    }

    async fn accept(listener: &TcpListener) -> io::Result<(Stream, SocketAddr)> {
        let (stream, peer) = listener.accept().await?;
        Ok((prepared(stream), peer))
    }

    async fn connect(address: SocketAddr) -> io::Result<Stream> {
        dial(None, address).await
    }

    async fn connect_from(source: SocketAddr, address: SocketAddr) -> io::Result<Stream> {
        dial(Some(source), address).await
    }

    #[cfg(unix)]
    fn stream_fd(stream: &Stream) -> Option<BorrowedFd<'_>> {
        Some(stream.as_fd())
    }

    async fn bind_datagrams(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        inside_a_runtime()?;
        datagrams::bind(address).await
    }

    fn adopt_listener(listener: std::net::TcpListener) -> io::Result<TcpListener> {
        inside_a_runtime()?;
        TcpListener::from_std(listener)
    }

    async fn adopt_datagrams(socket: std::net::UdpSocket) -> io::Result<Box<dyn DatagramSocket>> {
        inside_a_runtime()?;
        datagrams::adopt(socket).await
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        inside_a_runtime()?;
        internal::resolve::<Self>(host, port).await
    }

    async fn resolve_ipv4(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        internal::resolve_ipv4::<Self>(host, port).await
    }

    async fn sleep_until(deadline: Instant) {
        tokio::time::sleep_until(deadline.into()).await;
    }

    /// Reads tokio's clock, which a test can pause.
    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn timer() -> impl Fn(Instant) -> Sleep + Send + Sync + 'static {
        let runtime = Handle::current();
        move |deadline| {
            let _context = runtime.enter();
            Box::pin(tokio::time::sleep_until(deadline.into()))
        }
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        // Boxed, so that tokio's machinery is compiled for one type of task.
        tokio::spawn(task.boxed());
    }

    fn spawn_pooled(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        // A paused clock waits for this pool. It panics if it can start no thread at all.
        let work: Work = Box::new(work);
        let spawned = panic::catch_unwind(AssertUnwindSafe(|| tokio::task::spawn_blocking(work)));
        spawned.map(drop).map_err(|_| io::Error::other("tokio cannot start a thread"))
    }

    fn spawn_blocking(task: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        // Enter the runtime on the new thread, so that hooks can spawn tasks.
        let runtime = Handle::current();
        let run: Work = Box::new(move || {
            let _context = runtime.enter();
            block_on(task);
        });
        thread::Builder::new().name("tidings-blocking".into()).spawn(run).map(drop)
    }
}

async fn dial(source: Option<SocketAddr>, address: SocketAddr) -> io::Result<Stream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    internal::announce_segment_size(&socket);
    if let Some(source) = source {
        socket.bind(source)?;
    }
    socket.connect(address).await.map(prepared)
}

/// Sets `TCP_NODELAY`, because each packet is written in one piece. If that fails, the connection is merely slower.
fn prepared(stream: TcpStream) -> Stream {
    let _ = stream.set_nodelay(true);
    Stream::from(stream)
}

/// Without a runtime, tokio's sockets and resolver panic; return an error instead.
fn inside_a_runtime() -> io::Result<()> {
    Handle::try_current().map(drop).map_err(io::Error::other)
}
