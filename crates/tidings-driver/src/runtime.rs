//! The interface between the driver and an async runtime.

pub(crate) mod backstop;
pub(crate) mod blocking;
pub(crate) mod clock;
pub(crate) mod deadline;
pub(crate) mod flaws;
pub(crate) mod host;
#[cfg(test)]
pub(crate) mod mock;
pub(crate) mod segments;
pub(crate) mod signal;
#[cfg(feature = "dnssrv")]
pub(crate) mod srv;
pub(crate) mod tally;

use std::collections::BTreeMap;
use std::future::{self, Future};
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
#[cfg(unix)]
use std::os::fd::BorrowedFd;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use futures_io::{AsyncRead, AsyncWrite};
use futures_lite::future::block_on;

use crate::runtime::deadline::{after, within};

/// A future that completes at a chosen time; see [`Runtime::timer`].
pub type Sleep = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A datagram socket of a [`Runtime`] or a [`Network`](crate::network::Network). Dropping it frees its port.
pub trait DatagramSocket: Send + Sync {
    /// Receives the next datagram into `buffer`, and returns its length and its source. One task at a time waits here.
    ///
    /// # Errors
    ///
    /// Returns the system's error.
    fn poll_receive(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>>;

    /// Sends `datagram` to `to` without waiting.
    ///
    /// # Errors
    ///
    /// Returns the system's error, for example of kind [`WouldBlock`](io::ErrorKind::WouldBlock) if its buffer is full.
    /// The datagram is lost then.
    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()>;
}

/// An async runtime: TCP, timers, name resolution and tasks, and optionally UDP, its own clocks, randomness and threads.
///
/// Each runtime crate implements this trait once, on a unit type. If you use a [`Cluster`](crate::Cluster) on a single
/// runtime, you never call it. To run a service on several runtimes, such as a real one and a simulated one for tests,
/// make it generic over this trait and use these functions to sleep, spawn and connect. All functions are called in the
/// runtime's context, except [`now`](Runtime::now), [`suspended`](Runtime::suspended) and the function that
/// [`timer`](Runtime::timer) returns. Every future may be dropped before it completes. If your runtime wraps another
/// one, forward these three, and also [`spawn_blocking`](Runtime::spawn_blocking), [`spawn_pooled`](Runtime::spawn_pooled),
/// [`bind_datagrams`](Runtime::bind_datagrams), [`connect_from`](Runtime::connect_from) and, on Unix, `stream_fd`. A
/// runtime with its own network also overrides [`interfaces`](Runtime::interfaces),
/// [`route_source`](Runtime::route_source) and [`resolve_srv`](Runtime::resolve_srv).
///
/// To implement it, start from this crate's example `own_runtime`, and test the result with
/// [`check_runtime`](crate::check_runtime).
pub trait Runtime: Send + Sync + 'static {
    /// A listening TCP socket. Dropping it frees its port.
    type Listener: Send + Sync + 'static;
    /// A TCP connection with `TCP_NODELAY` set. Dropping it closes the connection.
    ///
    /// On Linux, listeners and sockets that are about to connect should also get a `TCP_MAXSEG` of
    /// [`MAX_SEGMENT_BYTES`](tidings_core::EndpointConfig::MAX_SEGMENT_BYTES), for paths with a small MTU.
    type Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static;

    /// Whether nobody outside this process can reach the runtime's sockets, so that its nodes need no key.
    #[doc(hidden)]
    const IS_SIMULATED: bool = false;

    /// Checks that the runtime is usable in the calling context. [`Builder::start`](crate::Builder::start) calls this
    /// before it opens a socket. Default: succeeds.
    ///
    /// # Errors
    ///
    /// Returns an error if the runtime requires its context and the caller is outside it.
    fn available() -> io::Result<()> {
        Ok(())
    }

    /// Binds a listener to `address`. Port 0 lets the system choose a port.
    ///
    /// # Errors
    ///
    /// Returns the system's error, or one of kind [`Other`](io::ErrorKind::Other) if called outside the runtime.
    fn bind(address: SocketAddr) -> impl Future<Output = io::Result<Self::Listener>> + Send;

    /// The address that `listener` is bound to, with the actual port.
    ///
    /// # Errors
    ///
    /// Returns the system's error.
    fn local_addr(listener: &Self::Listener) -> io::Result<SocketAddr>;

    /// Waits for the next connection and returns it with the peer's address.
    ///
    /// # Errors
    ///
    /// Returns the system's error, which may concern this connection or the whole process, for example if it has no
    /// file descriptors left.
    fn accept(listener: &Self::Listener) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send;

    /// Connects to `address`. The caller sets the deadline.
    ///
    /// # Errors
    ///
    /// Returns the system's error.
    fn connect(address: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Connects to `address` from `source`, an address of this host with port 0. Default: an error, and nodes use
    /// [`connect`](Runtime::connect).
    ///
    /// # Errors
    ///
    /// Returns the system's error, or one of kind [`Unsupported`](io::ErrorKind::Unsupported) if the runtime cannot
    /// choose the source.
    fn connect_from(source: SocketAddr, address: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        let _ = (source, address);
        future::ready(Err(io::ErrorKind::Unsupported.into()))
    }

    /// Returns the socket of `stream`, so that the driver can set its options. Default: `None`.
    ///
    /// On Linux, the driver limits how long the kernel retransmits on a dialled connection. Without that limit, a
    /// peer may read a message minutes late, and take its reports for recent ones.
    #[cfg(unix)]
    fn stream_fd(stream: &Self::Stream) -> Option<BorrowedFd<'_>> {
        let _ = stream;
        None
    }

    /// Returns the source address, with port 0, that [`connect`](Runtime::connect) would use to reach `to`. This sends
    /// nothing and does not block. Default: looks up the system's route.
    ///
    /// # Errors
    ///
    /// Returns the system's error, for example if there is no route.
    fn route_source(to: SocketAddr) -> io::Result<SocketAddr> {
        host::route_source(to)
    }

    /// Each address of this host, with the name of its interface. Default: the system's.
    ///
    /// # Errors
    ///
    /// Returns the system's error.
    fn interfaces() -> io::Result<Vec<(String, IpAddr)>> {
        host::interfaces()
    }

    /// The entries of [`interfaces`](Runtime::interfaces) that are a poor choice to advertise. Default: the system's.
    // A method, because a simulated runtime must override it. Hidden, because the kinds of flaws may still change.
    #[doc(hidden)]
    #[must_use]
    fn address_flaws() -> BTreeMap<(String, IpAddr), flaws::AddressFlaw> {
        flaws::of_this_host()
    }

    /// Binds a UDP socket to `address`, for short packets. Default: an error, and nodes use TCP only.
    ///
    /// # Errors
    ///
    /// Returns the system's error, or one of kind [`Unsupported`](io::ErrorKind::Unsupported) if the runtime has no UDP.
    fn bind_datagrams(address: SocketAddr) -> impl Future<Output = io::Result<Box<dyn DatagramSocket>>> + Send {
        let _ = address;
        future::ready(Err(io::ErrorKind::Unsupported.into()))
    }

    /// Takes over a non-blocking listener, for [`BoundSockets`](crate::network::BoundSockets). Default: an error.
    ///
    /// # Errors
    ///
    /// Returns the system's error, or one of kind [`Unsupported`](io::ErrorKind::Unsupported) if the runtime cannot use the
    /// system's sockets.
    fn adopt_listener(listener: TcpListener) -> io::Result<Self::Listener> {
        drop(listener);
        Err(io::Error::new(io::ErrorKind::Unsupported, "this runtime cannot take over a bound socket"))
    }

    /// Like [`adopt_listener`](Runtime::adopt_listener), for a UDP socket.
    ///
    /// # Errors
    ///
    /// The same as for `adopt_listener`.
    fn adopt_datagrams(socket: UdpSocket) -> impl Future<Output = io::Result<Box<dyn DatagramSocket>>> + Send {
        drop(socket);
        future::ready(Err(io::ErrorKind::Unsupported.into()))
    }

    /// Resolves `host`, a DNS name or an IP address without brackets, to all its addresses, each with `port`.
    ///
    /// # Errors
    ///
    /// Returns the system resolver's error. For an unknown name the result may be an error or an empty list.
    fn resolve(host: &str, port: u16) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send;

    /// Like [`resolve`](Runtime::resolve), but asks only for IPv4 addresses. A node also calls this if `resolve` takes
    /// more than a second, as it does where queries for IPv6 addresses are dropped. Default: an error, and nodes wait.
    ///
    /// # Errors
    ///
    /// Returns the resolver's error, or one of kind [`Unsupported`](io::ErrorKind::Unsupported).
    fn resolve_ipv4(host: &str, port: u16) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send {
        let _ = (host, port);
        future::ready(Err(io::ErrorKind::Unsupported.into()))
    }

    /// Returns a future that resolves the SRV records of `name` to the addresses and ports of all their targets, or `None`
    /// if the runtime cannot look up such records. Nothing is sent before the future is polled. Default: asks the system's
    /// name servers if the feature `dnssrv` is on, and `None` otherwise.
    fn resolve_srv(name: &str) -> Option<impl Future<Output = io::Result<Vec<SocketAddr>>> + Send> {
        #[cfg(feature = "dnssrv")]
        {
            let name = name.to_owned();
            Some(blocking::blocking::<Self, _>(move || srv::resolve(&name)))
        }
        #[cfg(not(feature = "dnssrv"))]
        {
            let _ = name;
            None::<future::Ready<_>>
        }
    }

    /// Completes at `deadline`, to within a few milliseconds.
    fn sleep_until(deadline: Instant) -> impl Future<Output = ()> + Send;

    /// Returns a function that does the same as [`sleep_until`](Runtime::sleep_until), on any thread. A
    /// [`Cluster`](crate::Cluster) uses it, because its methods may be called outside the runtime. One task
    /// may begin to await a timer, and another may take it over. Default: `sleep_until` itself, for runtimes whose timers
    /// work everywhere.
    fn timer() -> impl Fn(Instant) -> Sleep + Send + Sync + 'static {
        |deadline| Box::pin(Self::sleep_until(deadline))
    }

    /// Runs `task` in the background. The task may be dropped when the runtime shuts down.
    fn spawn(task: impl Future<Output = ()> + Send + 'static);

    /// Runs a task that may block its thread, for example to write a file or to call the user's hooks. The task does
    /// not use the runtime's timers or sockets, and continues after the runtime shuts down. Default: a new thread.
    ///
    /// # Errors
    ///
    /// Returns the system's error if it cannot create a thread.
    fn spawn_blocking(task: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        thread::Builder::new().name("tidings-blocking".into()).spawn(|| block_on(task)).map(drop)
    }

    /// Runs short and frequent `work` that may block its thread, such as the conditions of [groups](crate::Group), on the
    /// runtime's pool of threads. A thread of the node takes over work that has not begun within 100 ms. Default:
    /// [`spawn_blocking`](Runtime::spawn_blocking), and the node keeps one thread for its further work.
    ///
    /// # Errors
    ///
    /// Returns the system's error if it cannot create a thread.
    fn spawn_pooled(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        blocking::LACKS_POOL.set(true);
        Self::spawn_blocking(async { work() })
    }

    /// Learns that a hook or a group's condition has panicked, on the thread that ran it. A runtime for tests panics here,
    /// so that the test fails; a runtime that wraps one must forward this call. Default: does nothing, and the node logs
    /// the panic and continues.
    fn report_panic(message: &str) {
        let _ = message;
    }

    /// The current time of the monotonic clock that [`sleep_until`](Runtime::sleep_until) uses. Default: the system's
    /// clock.
    #[must_use]
    #[expect(clippy::disallowed_methods, reason = "all other code goes through this method")]
    fn now() -> Instant {
        Instant::now()
    }

    /// Returns the total time that the machine has been suspended, if [`now`](Runtime::now) excludes that time. Only
    /// differences between calls matter. Default: the system's value on Linux, and zero elsewhere.
    #[must_use]
    fn suspended() -> Duration {
        clock::suspended()
    }

    /// The current wall-clock time. Default: the system's clock.
    #[must_use]
    #[expect(clippy::disallowed_methods, reason = "all other code goes through this method")]
    fn wall_clock() -> SystemTime {
        SystemTime::now()
    }

    /// Returns a new seed for a random number generator. Default: the system's random source.
    ///
    /// # Errors
    ///
    /// Returns the system's error if this process cannot use the random source.
    #[expect(clippy::disallowed_methods, reason = "all other code goes through this method")]
    fn random_seed() -> io::Result<[u8; 32]> {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed)?;
        Ok(seed)
    }

    /// Completes after `duration`.
    fn sleep(duration: Duration) -> impl Future<Output = ()> + Send
    where
        Self: Sized,
    {
        Self::sleep_until(after::<Self>(duration))
    }

    /// Returns the output of `work`, or `None` if it takes longer than `duration`. In that case `work` is dropped.
    fn timeout<T: Send>(
        duration: Duration,
        work: impl Future<Output = T> + Send,
    ) -> impl Future<Output = Option<T>> + Send
    where
        Self: Sized,
    {
        within::<Self, _>(duration, work)
    }
}
