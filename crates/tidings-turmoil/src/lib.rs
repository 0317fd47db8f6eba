//! Runs tidings under [turmoil](https://docs.rs/turmoil), to test a tokio service and its cluster in virtual time.
//!
//! Start a [`Cluster`] in a host or a client of turmoil. It has the same methods as on any runtime, and uses turmoil's
//! clock, names, TCP and UDP. Turmoil has no interfaces, routes or SRV records, so let a node listen on its host's name.
//!
//! ```
//! use std::time::Duration;
//!
//! use tidings_turmoil::Cluster;
//!
//! let mut sim = tidings_turmoil::simulation(1).build();
//! sim.host("db", || async {
//!     let _node = Cluster::builder("db").listen("db:7000").key_value("port", 5432).start().await?;
//!     std::future::pending().await
//! });
//! sim.client("web", async {
//!     let node = Cluster::builder("web").listen("web:7000").seed("db:7000").start().await?;
//!     let (_, port) = node.wait_for_key("db", "port", Duration::from_secs(5)).await?;
//!     assert_eq!(&*port, "5432");
//!     Ok(())
//! });
//! sim.run()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A clone of a handle can also be read and written between the steps of a simulation, or on another host. Only the
//! node's own host may drop the last handle of a running node, because turmoil closes sockets on the current host.

mod datagrams;
mod world;

use std::future::{Ready, poll_fn};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::task::Waker;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures_lite::future::poll_once;
use tidings_driver::{DatagramSocket, Runtime, Sleep};
use tokio::task::coop::unconstrained;
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt};
use turmoil::net::{TcpListener, TcpStream};

/// The version of turmoil whose hosts this crate runs on.
pub use turmoil;

/// A handle to a running member of a cluster, under turmoil.
///
/// [Start here](tidings_driver::Cluster#start-here) for the ten methods that most programs need, and the others by task.
pub type Cluster = tidings_driver::Cluster<Turmoil>;

/// Configures a member and starts it.
///
/// [Start here](tidings_driver::Builder#start-here) for the ten methods that most programs need, and the others by task.
pub type Builder = tidings_driver::Builder<Turmoil>;

/// The delay before TCP first retransmits an unanswered SYN.
const SYN_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the builder of a simulation whose nodes behave the same in every run with this `seed`.
///
/// It seeds turmoil and the nodes that start on this thread from now on, and fixes the wall clock's start. Nodes also
/// run in a simulation from `turmoil::Builder::new`, but then runs differ.
///
/// It also raises `tcp_capacity`. Nodes keep dialling a host whose links are held, and turmoil panics if a release
/// delivers more dials than that at once.
#[must_use]
pub fn simulation(seed: u64) -> turmoil::Builder {
    const START: Duration = Duration::from_secs(1_800_000_000);
    world::reset(seed);
    let mut builder = turmoil::Builder::new();
    builder.rng_seed(seed).epoch(UNIX_EPOCH + START).tcp_capacity(1 << 20);
    builder
}

/// Implements the driver's [`Runtime`] under turmoil.
#[derive(Clone, Copy, Debug)]
pub struct Turmoil;

/// A listening socket of [`Turmoil`].
pub struct Listener {
    socket: TcpListener,
    /// The requested IP address, which `local_addr` reports in place of the bound wildcard.
    ip: IpAddr,
}

impl Runtime for Turmoil {
    type Listener = Listener;
    type Stream = Compat<TcpStream>;

    const IS_SIMULATED: bool = true;

    fn available() -> io::Result<()> {
        let outside = "this is not a host or a client of a turmoil simulation; start the node in one";
        world::on_a_host().then_some(()).ok_or_else(|| io::Error::other(outside))
    }

    async fn bind(address: SocketAddr) -> io::Result<Listener> {
        Turmoil::available()?;
        Ok(Listener { socket: TcpListener::bind(bindable(address)).await?, ip: address.ip() })
    }

    fn local_addr(listener: &Listener) -> io::Result<SocketAddr> {
        Ok(SocketAddr::new(listener.ip, listener.socket.local_addr()?.port()))
    }

    async fn accept(listener: &Listener) -> io::Result<(Self::Stream, SocketAddr)> {
        let (stream, peer) = listener.socket.accept().await?;
        Ok((stream.compat(), peer))
    }

    async fn connect(address: SocketAddr) -> io::Result<Self::Stream> {
        Turmoil::available()?;
        loop {
            // Turmoil reports a SYN that a partition drops as a refusal, which a node would mistake for a killed
            // process. Only that kind of refusal is immediate, so retry it as TCP would.
            let mut attempt = pin!(TcpStream::connect(address));
            let result = match unconstrained(poll_once(&mut attempt)).await {
                Some(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    tokio::time::sleep(SYN_TIMEOUT).await;
                    continue;
                }
                Some(result) => result,
                None => attempt.await,
            };
            return result.map(TcpStream::compat);
        }
    }

    fn route_source(_: SocketAddr) -> io::Result<SocketAddr> {
        Err(own_address_unknown())
    }

    fn interfaces() -> io::Result<Vec<(String, IpAddr)>> {
        Err(own_address_unknown())
    }

    fn resolve_srv(_: &str) -> Option<impl Future<Output = io::Result<Vec<SocketAddr>>> + Send> {
        None::<Ready<_>>
    }

    async fn bind_datagrams(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        Turmoil::available()?;
        datagrams::bind(bindable(address)).await
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        Turmoil::available()?;
        let ip = if host == "localhost" { Ipv4Addr::LOCALHOST.into() } else { turmoil::lookup(host) };
        Ok(vec![SocketAddr::new(ip, port)])
    }

    async fn sleep_until(deadline: Instant) {
        tokio::time::sleep(deadline.saturating_duration_since(world::now())).await;
    }

    fn timer() -> impl Fn(Instant) -> Sleep + Send + Sync + 'static {
        |deadline| {
            // A timer of tokio stops with the host that has set it. So each task that takes this one over sets its own.
            let mut running: Option<(Waker, Sleep)> = None;
            Box::pin(poll_fn(move |context| {
                running.take_if(|(task, _)| !task.will_wake(context.waker()));
                let set = || (context.waker().clone(), Box::pin(Turmoil::sleep_until(deadline)) as Sleep);
                running.get_or_insert_with(set).1.as_mut().poll(context)
            }))
        }
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(task);
    }

    fn spawn_blocking(task: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        // Another thread would race with the simulation. Blocking this one takes no virtual time.
        tokio::spawn(task);
        Ok(())
    }

    fn now() -> Instant {
        world::now()
    }

    fn suspended() -> Duration {
        Duration::ZERO
    }

    fn wall_clock() -> SystemTime {
        world::wall_clock()
    }

    fn random_seed() -> io::Result<[u8; 32]> {
        Ok(world::random_seed())
    }
}

fn own_address_unknown() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "turmoil does not expose a host's address; advertise the host's name")
}

/// Turmoil binds only loopback and wildcard addresses. A host has one address, so the wildcard stands for it.
fn bindable(address: SocketAddr) -> SocketAddr {
    match address.ip() {
        ip if ip.is_loopback() => address,
        IpAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, address.port()).into(),
        IpAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, address.port()).into(),
    }
}

impl std::fmt::Debug for Listener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Listener").field(&Turmoil::local_addr(self).ok()).finish()
    }
}
