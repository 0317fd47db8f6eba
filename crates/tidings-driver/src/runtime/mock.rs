//! A mock runtime for unit tests, whose interfaces, routes and dial results the test sets. It opens no socket.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use futures_lite::io::Cursor;
use tidings_core::DialRule;

use crate::runtime::Runtime;
use crate::runtime::flaws::AddressFlaw;

pub(crate) struct MockRuntime;

/// The result of a mock dial. `None` means that the dial never completes.
pub(crate) type Dial = Option<Result<(), ErrorKind>>;

#[derive(Default)]
pub(crate) struct Host {
    pub(crate) interfaces: Vec<(String, IpAddr)>,
    pub(crate) flaws: BTreeMap<(String, IpAddr), AddressFlaw>,
    /// Each network with the source address of its route. The first match applies.
    pub(crate) routes: Vec<(DialRule, IpAddr)>,
    pub(crate) bound: Dial,
    pub(crate) unbound: Dial,
}

thread_local! {
    pub(crate) static HOST: RefCell<Host> = RefCell::default();
}

/// Parses `a=b c=d`.
pub(crate) fn pairs<A: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> Vec<(A, IpAddr)> {
    let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(left, ip)| (left.parse().expect("a name or network"), ip.parse().expect("an address"))).collect()
}

/// Completes a mock dial with `result`. On success, the stream contains `label`.
async fn dial(result: Dial, label: &str) -> io::Result<Cursor<Vec<u8>>> {
    match result {
        Some(result) => Ok(result.map(|()| Cursor::new(label.into()))?),
        None => pending().await,
    }
}

impl Runtime for MockRuntime {
    type Listener = ();
    type Stream = Cursor<Vec<u8>>;

    async fn bind(_: SocketAddr) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn local_addr((): &()) -> io::Result<SocketAddr> {
        Err(ErrorKind::Unsupported.into())
    }

    async fn accept((): &()) -> io::Result<(Self::Stream, SocketAddr)> {
        pending().await
    }

    async fn connect(_: SocketAddr) -> io::Result<Self::Stream> {
        dial(HOST.with_borrow(|host| host.unbound), "unbound").await
    }

    async fn connect_from(source: SocketAddr, _: SocketAddr) -> io::Result<Self::Stream> {
        dial(HOST.with_borrow(|host| host.bound), &source.to_string()).await
    }

    fn route_source(to: SocketAddr) -> io::Result<SocketAddr> {
        let source = HOST.with_borrow(|host| host.routes.iter().find(|(network, _)| network.contains(to)).cloned());
        source.map(|(_, ip)| (ip, 0).into()).ok_or_else(|| ErrorKind::NetworkUnreachable.into())
    }

    fn interfaces() -> io::Result<Vec<(String, IpAddr)>> {
        Ok(HOST.with_borrow(|host| host.interfaces.clone()))
    }

    fn address_flaws() -> BTreeMap<(String, IpAddr), AddressFlaw> {
        HOST.with_borrow(|host| host.flaws.clone())
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let ips: &[&str] = match host {
            "both.example" => &["10.1.0.9", "fd00::9"],
            "myself.example" => &["127.0.1.1"],
            _ => return Err(ErrorKind::NotFound.into()),
        };
        Ok(ips.iter().filter_map(|ip| Some(SocketAddr::new(ip.parse().ok()?, port))).collect())
    }

    async fn sleep_until(deadline: Instant) {
        smol::Timer::at(deadline).await;
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        // Run the task inline: mock lookups are ready at once, and no test then depends on thread scheduling.
        smol::block_on(task);
    }
}
