//! A tokio runtime that counts the connections that tidings dials. The kernel counts them only per namespace.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use anyhow::Result;
use tidings_driver::internal::AddressFlaw;
use tidings_driver::{DatagramSocket, Runtime, Sleep};
use tidings_tokio::Tokio;

use crate::wire::report::Note;
use crate::wire::trial::{Window, time_until};

static DIALLED: AtomicU64 = AtomicU64::new(0);

pub(super) struct Counting;

/// Reports how many connections this process dials during `window`.
pub(super) async fn tell_connections(window: Window) -> Result<()> {
    tokio::time::sleep(time_until(window.begin)).await;
    let before = DIALLED.load(Ordering::Relaxed);
    tokio::time::sleep(time_until(window.end)).await;
    Note::Connections(DIALLED.load(Ordering::Relaxed) - before).tell()
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide what tokio does")]
impl Runtime for Counting {
    type Listener = <Tokio as Runtime>::Listener;
    type Stream = <Tokio as Runtime>::Stream;

    fn connect(address: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        DIALLED.fetch_add(1, Ordering::Relaxed);
        Tokio::connect(address)
    }

    fn connect_from(source: SocketAddr, address: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        DIALLED.fetch_add(1, Ordering::Relaxed);
        Tokio::connect_from(source, address)
    }

    #[cfg(unix)]
    fn stream_fd(stream: &Self::Stream) -> Option<std::os::fd::BorrowedFd<'_>> {
        Tokio::stream_fd(stream)
    }

    fn route_source(to: SocketAddr) -> io::Result<SocketAddr> {
        Tokio::route_source(to)
    }

    fn interfaces() -> io::Result<Vec<(String, IpAddr)>> {
        Tokio::interfaces()
    }

    fn address_flaws() -> BTreeMap<(String, IpAddr), AddressFlaw> {
        Tokio::address_flaws()
    }

    fn adopt_listener(listener: TcpListener) -> io::Result<Self::Listener> {
        Tokio::adopt_listener(listener)
    }

    fn adopt_datagrams(socket: UdpSocket) -> impl Future<Output = io::Result<Box<dyn DatagramSocket>>> + Send {
        Tokio::adopt_datagrams(socket)
    }

    fn resolve_ipv4(host: &str, port: u16) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send {
        Tokio::resolve_ipv4(host, port)
    }

    fn resolve_srv(name: &str) -> Option<impl Future<Output = io::Result<Vec<SocketAddr>>> + Send> {
        Tokio::resolve_srv(name)
    }

    fn available() -> io::Result<()> {
        Tokio::available()
    }

    fn bind(address: SocketAddr) -> impl Future<Output = io::Result<Self::Listener>> + Send {
        Tokio::bind(address)
    }

    fn local_addr(listener: &Self::Listener) -> io::Result<SocketAddr> {
        Tokio::local_addr(listener)
    }

    fn accept(listener: &Self::Listener) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send {
        Tokio::accept(listener)
    }

    fn bind_datagrams(address: SocketAddr) -> impl Future<Output = io::Result<Box<dyn DatagramSocket>>> + Send {
        Tokio::bind_datagrams(address)
    }

    fn resolve(host: &str, port: u16) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send {
        Tokio::resolve(host, port)
    }

    fn sleep_until(deadline: Instant) -> impl Future<Output = ()> + Send {
        Tokio::sleep_until(deadline)
    }

    fn timer() -> impl Fn(Instant) -> Sleep + Send + Sync + 'static {
        Tokio::timer()
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        Tokio::spawn(task);
    }

    fn spawn_pooled(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        Tokio::spawn_pooled(work)
    }

    fn spawn_blocking(task: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        Tokio::spawn_blocking(task)
    }

    fn report_panic(message: &str) {
        Tokio::report_panic(message);
    }

    fn now() -> Instant {
        Tokio::now()
    }

    fn suspended() -> Duration {
        Tokio::suspended()
    }

    fn wall_clock() -> SystemTime {
        Tokio::wall_clock()
    }

    fn random_seed() -> io::Result<[u8; 32]> {
        Tokio::random_seed()
    }

    fn sleep(duration: Duration) -> impl Future<Output = ()> + Send {
        Tokio::sleep(duration)
    }

    fn timeout<T: Send>(
        duration: Duration,
        work: impl Future<Output = T> + Send,
    ) -> impl Future<Output = Option<T>> + Send {
        Tokio::timeout(duration, work)
    }
}
