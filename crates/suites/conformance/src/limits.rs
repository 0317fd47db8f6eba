//! Limits on concurrent exchanges, and gossip while exchanges hang.

use std::future::Future;
use std::io;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tidings_driver::core::Dialect;
use tidings_driver::{Builder, Runtime};

use crate::mode::run_alone;
use crate::peer::{Peer, exchange, silent_listener};
use crate::wait::until;
use crate::{assert_no_deaths, cluster_id, is_virtual_time, node, sees, start, started, value_at};

/// A timeout that never expires during a scenario.
const FOR_EVER: Duration = Duration::from_secs(3_600);

fn patient<R: Runtime>(name: &str) -> Builder<R> {
    node(name).connect_timeout(FOR_EVER).packet_timeout(FOR_EVER).exchange_timeout(FOR_EVER)
}

/// Silent connections fill the limit on inbound exchanges. An honest peer is refused then, and served once there is
/// room again.
pub async fn inbound_exchanges_are_capped<R: Runtime>() {
    // The node runs no rounds and probes no dialects, so every exchange counted here is inbound.
    let builder = patient::<R>("victim").gossip_interval(FOR_EVER).dialect(Dialect::Aiocluster);
    let victim = start(builder.config(|config| config.limits.max_accepted_exchanges = 3)).await;
    let mut silent = Vec::new();
    for count in 1..=3 {
        silent.push(Peer::<R>::dial(victim.local_addr()).await);
        until::<R>("the exchange is open", || victim.stats().driver.exchanges_open == count).await;
    }
    assert!(!exchange::<R>(&cluster_id(), victim.local_addr()).await, "there is no room");
    let stats = victim.stats();
    assert_eq!((stats.driver.accepted, stats.driver.accept_refused), (3, 1), "{stats:?}");
    assert_eq!(stats.core.exchanges_refused, 1, "{stats:?}");

    silent.pop();
    until::<R>("there is room again", || victim.stats().driver.exchanges_open == 2).await;
    assert!(exchange::<R>(&cluster_id(), victim.local_addr()).await, "there is room for one");
    drop(silent);
    until::<R>("all are closed", || victim.stats().driver.exchanges_open == 0).await;
    let stats = victim.stats();
    assert_eq!((stats.core.exchanges_accepted, stats.core.exchanges_completed), (4, 1), "{stats:?}");
    assert_eq!((stats.core.exchanges_failed, stats.driver.failed), (3, 3), "{stats:?}");
}

/// Silent peers fill the limit on outbound exchanges, and no further one is opened.
pub async fn outbound_exchanges_are_capped<R: Runtime>() {
    // The urgent dials of a busy node displace hanging exchanges.
    run_alone();
    let silent: Vec<_> = (0..5).map(|_| silent_listener()).collect();
    let seeds = silent.iter().map(|(_, address)| address.to_string());
    let builder = patient::<R>("victim").seeds(seeds).config(|config| config.max_concurrent_gossip = 2);
    let victim = start(builder.shutdown_timeout(Duration::from_millis(50))).await;
    until::<R>("the limit has prevented exchanges", || {
        let stats = victim.stats();
        assert!(stats.driver.exchanges_open <= 2, "{stats:?}");
        stats.core.exchanges_not_opened >= 5
    })
    .await;
    assert_eq!(victim.stats().driver.dialled, 2);

    let report = victim.shutdown().await;
    assert_eq!(report.exchanges_cancelled, 2, "a shutdown cancels hanging exchanges");
    let stats = victim.stats();
    assert_eq!((stats.driver.exchanges_open, stats.driver.cancelled), (0, 2), "{stats:?}");
    assert_eq!(
        (stats.core.exchanges_opened, stats.core.exchanges_failed),
        (2, 2),
        "the core counts them as failed: {stats:?}"
    );
}

/// Updates still reach healthy peers while exchanges with silent peers hang.
pub async fn rounds_go_on_while_peers_hang<R: Runtime>() {
    let silent: Vec<_> = (0..3).map(|_| silent_listener()).collect();
    let seeds = silent.iter().map(|(_, address)| address.to_string());
    let busy = start(patient::<R>("busy").seeds(seeds).shutdown_timeout(Duration::from_millis(50))).await;
    until::<R>("a silent peer is dialled", || busy.stats().driver.exchanges_open > 0).await;

    let other = start(node::<R>("other").seed(busy.local_addr().to_string())).await;
    until::<R>("both are alive", || sees(&busy, &other) && sees(&other, &busy)).await;
    let rounds = busy.stats().core.rounds;
    for value in ["1", "2", "3"] {
        busy.set("news", value).expect("a short key");
        until::<R>("the news arrives", || value_at(&other, &busy, "news").as_deref() == Some(value)).await;
    }
    until::<R>("more rounds", || busy.stats().core.rounds > rounds + 10).await;
    let stats = busy.stats();
    assert!(stats.driver.exchanges_open > 0, "the silent peers still hang: {stats:?}");
}

/// A node serves 200 exchanges a second beside 50 silent connections. Every exchange succeeds, the number of open ones
/// stays bounded, and the node runs as many rounds as an unloaded one.
pub async fn honest_exchanges_succeed_beside_silent_connections<R: Runtime>() {
    const SILENT: usize = 50;
    // Each client runs one exchange at a time, so late exchanges do not pile up.
    const CLIENTS: usize = 20;
    const EACH: usize = 40;
    const PACE: Duration = Duration::from_millis(100);
    const ROUND: Duration = Duration::from_millis(200);
    run_alone();

    let victim = start(patient::<R>("victim").gossip_interval(ROUND)).await;
    let other = start(node::<R>("other").gossip_interval(ROUND).seed(victim.local_addr().to_string())).await;
    until::<R>("both are alive", || sees(&victim, &other) && sees(&other, &victim)).await;
    let mut silent = Vec::new();
    for _ in 0..SILENT {
        silent.push(Peer::<R>::dial(victim.local_addr()).await);
    }
    until::<R>("all are accepted", || victim.stats().driver.exchanges_open >= SILENT as u64).await;

    let rounds = || [&victim, &other].map(|node| node.stats().core.rounds);
    let before = rounds();
    let (begin, address) = (R::now(), victim.local_addr());
    let tally = Arc::new(Tally::default());
    for client in 0..CLIENTS {
        let (tally, cluster_id) = (Arc::clone(&tally), cluster_id());
        let first = begin + PACE * u32::try_from(client).expect("few") / u32::try_from(CLIENTS).expect("few");
        R::spawn(async move {
            for number in 0..EACH {
                R::sleep_until(first + PACE * u32::try_from(number).expect("few")).await;
                let counter = if exchange::<R>(&cluster_id, address).await { &tally.succeeded } else { &tally.failed };
                counter.fetch_add(1, Ordering::SeqCst);
            }
        });
    }
    // The silent connections, two exchanges per client (one open, one closing), and those between the two nodes.
    let most = (SILENT + 2 * CLIENTS + 10) as u64;
    until::<R>("all exchanges are over", || {
        let open = victim.stats().driver.exchanges_open;
        assert!(open <= most, "{open} exchanges are open");
        tally.succeeded.load(Ordering::SeqCst) + tally.failed.load(Ordering::SeqCst) == CLIENTS * EACH
    })
    .await;
    let (now, after) = (rounds(), victim.stats());
    let (busy, quiet) = (now[0] - before[0], now[1] - before[1]);

    assert_eq!(tally.failed.load(Ordering::SeqCst), 0, "{after:?}");
    assert!(after.driver.exchanges_open >= SILENT as u64, "the silent ones still hang: {after:?}");
    if is_virtual_time() {
        assert!(busy.abs_diff(quiet) <= 2 + quiet / 4, "{busy} rounds, and {quiet} of the other node");
    }
    // Only accepted exchanges are checked: dialled ones have a shorter deadline, which a busy machine may miss.
    assert_eq!((after.driver.accept_refused, after.driver.accepted_outcomes.timed_out), (0, 0), "{after:?}");
    assert_eq!(after.core.rejected.total(), 0, "{after:?}");
    assert_no_deaths([&victim, &other]);
    // The two nodes, and the stranger that all clients pose as.
    assert!(victim.snapshot().members.len() <= 3, "{:?}", victim.snapshot().members);

    drop(silent);
    until::<R>("the silent connections are closed", || victim.stats().driver.exchanges_open < 10).await;
}

#[derive(Default)]
struct Tally {
    succeeded: AtomicUsize,
    failed: AtomicUsize,
}

/// When the system cannot accept connections for a while, the node pauses instead of spinning, and accepts again.
pub async fn accepting_survives_a_lack_of_file_descriptors<R: Runtime>() {
    let begin = R::now();
    let victim = started::<Flaky<R>>("victim").await;
    assert!(exchange::<R>(&cluster_id(), victim.local_addr()).await);
    assert_eq!(victim.stats().driver.accept_errors, FAILURES as u64);
    // Pauses of 10, 20, 40, 80 and 160 ms.
    assert!(R::now() - begin >= Duration::from_millis(310), "{:?}", R::now() - begin);
}

/// Wraps `R` so that its listeners' first accepts fail, as when the process is out of file descriptors.
struct Flaky<R>(PhantomData<fn() -> R>);

struct FlakyListener<L> {
    listener: L,
    failures: AtomicUsize,
}

const FAILURES: usize = 5;
/// Too many open files, on every Unix.
const EMFILE: i32 = 24;

impl<R: Runtime> Runtime for Flaky<R> {
    type Listener = FlakyListener<R::Listener>;
    type Stream = R::Stream;

    async fn bind(address: SocketAddr) -> io::Result<Self::Listener> {
        Ok(FlakyListener { listener: R::bind(address).await?, failures: AtomicUsize::new(0) })
    }

    fn local_addr(listener: &Self::Listener) -> io::Result<SocketAddr> {
        R::local_addr(&listener.listener)
    }

    async fn accept(listener: &Self::Listener) -> io::Result<(Self::Stream, SocketAddr)> {
        if listener.failures.load(Ordering::SeqCst) < FAILURES {
            listener.failures.fetch_add(1, Ordering::SeqCst);
            return Err(io::Error::from_raw_os_error(EMFILE));
        }
        R::accept(&listener.listener).await
    }

    fn connect(address: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        R::connect(address)
    }

    fn resolve(host: &str, port: u16) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send {
        R::resolve(host, port)
    }

    fn sleep_until(deadline: Instant) -> impl Future<Output = ()> + Send {
        R::sleep_until(deadline)
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        R::spawn(task);
    }

    fn report_panic(message: &str) {
        R::report_panic(message);
    }

    fn now() -> Instant {
        R::now()
    }
}
