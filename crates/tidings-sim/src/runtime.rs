//! An async runtime for tests that runs whole services in virtual time.
//!
//! [`Simulated`] is a [`Runtime`] like tokio. It runs an unmodified [`Cluster`] with its tasks and subscriptions,
//! together with your own code. A [`Sim`] contains the hosts. Its clock jumps to the next event, so a minute takes a
//! fraction of a second. Its network delays, loses and blocks packets as you configure it. All randomness comes from
//! one seed.
//!
//! ```
//! use std::future::pending;
//! use std::time::Duration;
//!
//! use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated};
//!
//! const MINUTE: Duration = Duration::from_secs(60);
//!
//! let mut sim = Sim::new(7);
//! for name in ["web-1", "web-2", "web-3"] {
//!     // What the host runs: at once, and again after each restart. Hosts are reached by their names.
//!     sim.host(name, move || async move {
//!         let seeds = ["web-1:7000", "web-2:7000"];
//!         let _node = Cluster::builder(name).listen(format!("{name}:7000")).seeds(seeds).start().await?;
//!         pending::<Result<(), tidings_driver::StartError>>().await
//!     });
//! }
//! sim.set_loss(0.3);
//! sim.run_for(MINUTE);
//!
//! // The test may have a node of its own. Its handle answers at any time.
//! let observer = sim.block_on(MINUTE, async {
//!     Cluster::builder("observer").listen("test:7000").seed("web-1:7000").start().await.unwrap()
//! });
//! sim.run_until(MINUTE, || observer.live_nodes().len() == 4);
//! sim.crash("web-2");
//! sim.run_until(MINUTE, || observer.live_nodes().len() == 3);
//!
//! // A goodbye may take longer than a node waits for it while packets are lost. A test that waits, waits in virtual time.
//! sim.set_loss(0.0);
//! let left = sim.block_on(MINUTE, async move {
//!     Simulated::sleep(Duration::from_secs(5)).await;
//!     observer.leave().await
//! });
//! assert!(!left.timed_out);
//! ```
//!
//! [`Sim::schedule`] injects a fault later, while the test waits. [`each_seed`] runs a test on many seeds, and
//! [`Sim::print_log`] shows what the hosts did.
//!
//! # What is simulated
//!
//! - **Time**: [`Simulated::now`](Runtime::now), [`sleep`](Runtime::sleep) and [`timeout`](Runtime::timeout), and a
//!   wall clock that starts in 2026. Running code takes no time.
//! - **TCP**: data arrives completely and in order. A lost packet is sent again after 200 ms, then after twice as
//!   long, and so on, and delays everything after it. For the first packet of a connection, the initial delay is 1 s.
//!   Connections are refused if nothing listens, and hang if the host is missing or cut off. When a process crashes,
//!   its connections are reset.
//! - **UDP**: each datagram arrives on its own, late, twice or not at all.
//! - **Names**: a host's name resolves to its address, and `localhost` to the host itself. The address is that of the
//!   interface `eth0`. [`Sim::set_name`] adds a name for several hosts. There are no SRV records.
//! - **Processes**: a host runs one process. It ends with its main task, and takes all spawned tasks with it.
//! - **Panics** fail the test. That includes those of hooks and of groups' conditions, which a real node survives.
//! - **Task order**: if several tasks can run, the next one is chosen at random, so each seed tests a different
//!   order. [`Sim::set_task_delay`] also makes tasks late.
//!
//! The same seed produces the same run, byte for byte; [`Sim::fingerprint`] tells whether it did. Anything outside
//! the runtime can break this: threads, the system's clock and random source, maps with random state (`HashMap`), and
//! TLS, whose keys rustls draws itself.

pub(crate) mod blocking;
mod engine;
mod executor;
mod faults;
mod log;
mod seeds;
pub(crate) mod sim;
mod sleep;
mod socket;
mod tcp;
mod udp;

use std::collections::BTreeMap;
use std::future::{Future, Ready, poll_fn};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::task::Poll;
use std::time::{Duration, Instant, SystemTime};

pub use engine::Carrier;
#[cfg(feature = "cli")]
pub(crate) use executor::panic_message;
pub use seeds::each_seed;
pub use sim::Sim;
pub use socket::{Listener, Stream};
use tidings_driver::DatagramSocket;
pub use tidings_driver::{self as driver, Runtime};

/// A handle to a running member of a cluster, in a simulation.
pub type Cluster = tidings_driver::Cluster<Simulated>;

/// Configures a member and starts it.
pub type Builder = tidings_driver::Builder<Simulated>;

/// Waits until [`Sim::request_stop`] asks this host's process to stop. Use it where the real program waits for a signal.
///
/// The process listens from the first time that it awaits this. A request then stands for all its tasks, until it ends.
///
/// # Panics
///
/// Panics if this thread has no [`Sim`].
pub async fn stop_requested() {
    poll_fn(|cx| {
        let is_requested = engine::existing(|engine| engine.is_stop_requested(cx.waker()));
        if is_requested { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Like [`Sim::is_running`], for code that cannot borrow the [`Sim`], such as the condition of [`Sim::run_until`].
///
/// ```
/// # use std::time::Duration;
/// # use tidings_sim::runtime::{Runtime, Sim, Simulated, is_running};
/// let mut sim = Sim::new(7);
/// sim.host("job", || Simulated::sleep(Duration::from_secs(5)));
/// assert_eq!(sim.run_until(Duration::from_secs(60), || !is_running("job")), Duration::from_secs(5));
/// ```
///
/// # Panics
///
/// Panics if this thread has no [`Sim`], or if there is no such host.
#[must_use]
#[track_caller]
pub fn is_running(name: &str) -> bool {
    let host = engine::host_named(name);
    engine::existing(|engine| engine.hosts[host].is_running())
}

/// The name of the host whose code is running. For the test's own code, that is `test`.
///
/// # Panics
///
/// Panics if this thread has no [`Sim`].
#[must_use]
pub fn current_host() -> String {
    engine::existing(|engine| engine.hosts[engine.host].name.clone())
}

/// The time since the start of this thread's simulation.
pub(crate) fn elapsed() -> Duration {
    engine::existing(|engine| engine.elapsed())
}

/// Returns [`Sim::fingerprint`] of this thread's simulation, which may have ended.
pub(crate) fn fingerprint() -> u64 {
    engine::existing(|engine| engine.hash.digest())
}

/// Implements the driver's [`Runtime`] in a [`Sim`].
///
/// It works only on the thread of the `Sim`. Elsewhere, sockets return errors, and `spawn` and the clocks panic.
#[derive(Clone, Copy, Debug)]
pub struct Simulated;

impl Runtime for Simulated {
    type Listener = Listener;
    type Stream = Stream;

    const IS_SIMULATED: bool = true;

    fn available() -> io::Result<()> {
        engine::with(|_| ()).ok_or_else(engine::outside)
    }

    async fn bind(address: SocketAddr) -> io::Result<Listener> {
        Listener::bind(address)
    }

    fn local_addr(listener: &Listener) -> io::Result<SocketAddr> {
        Ok(listener.address())
    }

    async fn accept(listener: &Listener) -> io::Result<(Stream, SocketAddr)> {
        listener.accept().await
    }

    async fn connect(address: SocketAddr) -> io::Result<Stream> {
        Stream::connect(address).await
    }

    fn route_source(to: SocketAddr) -> io::Result<SocketAddr> {
        let own = engine::with(|engine| engine.own_ip()).ok_or_else(engine::outside)?;
        Ok(SocketAddr::new(if to.ip().is_loopback() { to.ip() } else { own }, 0))
    }

    fn interfaces() -> io::Result<Vec<(String, IpAddr)>> {
        let own = engine::with(|engine| engine.own_ip()).ok_or_else(engine::outside)?;
        Ok(vec![("lo".to_owned(), Ipv4Addr::LOCALHOST.into()), ("eth0".to_owned(), own)])
    }

    fn address_flaws() -> BTreeMap<(String, IpAddr), tidings_driver::internal::AddressFlaw> {
        BTreeMap::new()
    }

    async fn bind_datagrams(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        Ok(Box::new(udp::Socket::bind(address)?))
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let ips = engine::with(|engine| engine.resolve(host)).unwrap_or_else(|| Err(engine::outside()))?;
        Ok(ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
    }

    fn resolve_srv(_: &str) -> Option<impl Future<Output = io::Result<Vec<SocketAddr>>> + Send> {
        None::<Ready<_>>
    }

    fn sleep_until(deadline: Instant) -> impl Future<Output = ()> + Send {
        sleep::until(deadline)
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        engine::existing(|engine| engine.spawn(Box::pin(task)));
    }

    fn spawn_blocking(task: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        // The simulation has one thread, and blocking it takes no virtual time.
        Simulated::spawn(blocking::run(task));
        Ok(())
    }

    fn report_panic(message: &str) {
        panic!("{message}");
    }

    fn now() -> Instant {
        engine::existing(|engine| engine.now())
    }

    fn suspended() -> Duration {
        Duration::ZERO
    }

    fn wall_clock() -> SystemTime {
        engine::existing(|engine| engine.wall_clock())
    }

    fn random_seed() -> io::Result<[u8; 32]> {
        engine::with(engine::Engine::random_seed).ok_or_else(engine::outside)
    }
}
