//! A node that lacks processor time or file descriptors. Each test blocks the only thread of its node's runtime.
//!
//! Run them one at a time. The log tests of tidings-tokio cover the end of the busy state in virtual time, because on a
//! loaded machine a real node stays busy.

use std::fs::File;
use std::future::poll_fn;
use std::io::Write;
use std::net::{TcpStream, UdpSocket};
use std::process::Command;
use std::task::Poll;
use std::time::{Duration, Instant};
use std::{env, iter, thread};

use tidings_conformance::key::{KeyFile, OLD};
use tidings_conformance::wait::{PATIENCE, until};
use tidings_tokio::{Builder, Cluster, ExchangeOutcome, Outcome, RecentExchange, Tokio, Transport};
use tokio::runtime::Runtime;

/// Long enough to make a node busy.
const STALL: Duration = Duration::from_millis(400);

fn node(name: &str) -> Builder {
    tidings_conformance::real_node(name).gossip_interval(Duration::from_millis(100))
}

/// A node on its own runtime, which keeps running while the test blocks its thread.
struct Peer {
    cluster: Cluster,
    runtime: Option<Runtime>,
}

impl Peer {
    async fn joining(builder: Builder, other: &Cluster) -> Peer {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let started = runtime.spawn(builder.seed(other.local_addr()).start()).await;
        let cluster = started.expect("no panic").expect("a free port");
        until::<Tokio>("both are live", || cluster.is_live(&other.id()) && other.is_live(&cluster.id())).await;
        Peer { cluster, runtime: Some(runtime) }
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[tokio::test(flavor = "current_thread")]
async fn blocked_node_is_busy_locally_and_at_its_peer() {
    let blocked = node("blocked").start().await.unwrap();
    let peer = Peer::joining(node("peer"), &blocked).await;
    let at_peer = || peer.cluster.member("blocked").unwrap().busy_for;
    thread::sleep(STALL);
    until::<Tokio>("the node is busy", || blocked.busy_for().is_some()).await;
    until::<Tokio>("the peer sees the node as busy", || at_peer().is_some()).await;
    for busy_for in [blocked.busy_for(), blocked.member("blocked").unwrap().busy_for, at_peer()] {
        assert!(busy_for >= Some(STALL / 2), "busy_for counts from the start of the stall: {busy_for:?}");
    }
    assert!(blocked.stats().core.timers_late > 0);
}

#[tokio::test(flavor = "current_thread")]
async fn datagrams_that_wait_are_read_before_overdue_timers_run() {
    let blocked = node("blocked").transport(Transport::Udp).start().await.unwrap();
    until::<Tokio>("the first round has run", || blocked.stats().core.rounds > 0).await;
    let (before, sender) = (blocked.stats().core.rounds, UdpSocket::bind("127.0.0.1:0").unwrap());
    for _ in 0..5 {
        sender.send_to(b"x", blocked.local_addr()).unwrap();
    }
    thread::sleep(STALL);
    // This task is always ready, so it reads the counters whenever the node's task yields.
    let after_round = poll_fn(move |context| {
        context.waker().wake_by_ref();
        Some(blocked.stats().core).filter(|stats| stats.rounds > before).map_or(Poll::Pending, Poll::Ready)
    });
    let stats = tokio::spawn(after_round).await.unwrap();
    assert!(stats.datagrams_received >= 5, "{stats:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn a_connection_is_cancelled_when_the_late_datagram_is_answered() {
    let key = KeyFile::new(&[OLD]);
    let keyed = |name| node(name).key_file(key.path()).transport(Transport::Udp);
    let blocked = keyed("blocked").start().await.unwrap();
    let peer = Peer::joining(keyed("peer"), &blocked).await;
    let stats = || peer.cluster.stats();
    until::<Tokio>("datagrams carry exchanges", || stats().core.datagrams_received > 20).await;
    // Only a connection that is cut during its handshake has sent no bytes of a packet.
    let is_cancelled = |it: &RecentExchange| it.outcome == ExchangeOutcome::Cancelled && it.bytes_sent == 0;
    let begin = Instant::now();
    while !peer.cluster.recent_exchanges().iter().any(is_cancelled) {
        let opened = stats().core.connections_opened;
        while stats().core.connections_opened == opened {
            assert!(begin.elapsed() < PATIENCE, "no connection is cancelled: {:#?}", stats());
            thread::sleep(Duration::from_millis(20));
        }
        thread::sleep(Duration::from_millis(50));
        tokio::time::sleep(STALL).await;
    }
}

#[tokio::test(flavor = "current_thread")]
async fn busy_node_skips_handshakes_with_departed_diallers() {
    let key = KeyFile::new(&[OLD]);
    let blocked = node("blocked").key_file(key.path()).start().await.unwrap();
    until::<Tokio>("the first round has run", || blocked.stats().core.rounds > 0).await;
    // A node that began the handshake would refuse these bytes.
    let [gone, _waiting] = [(); 2].map(|()| {
        let mut stream = TcpStream::connect(blocked.local_addr()).unwrap();
        stream.write_all(&[0; 64]).unwrap();
        stream
    });
    drop(gone);
    thread::sleep(STALL);
    until::<Tokio>("both connections have ended", || blocked.stats().driver.accepted_outcomes.total() >= 2).await;
    let outcomes = blocked.stats().driver.accepted_outcomes;
    assert_eq!((outcomes.cancelled, outcomes.key_refused), (1, 1), "{outcomes:?}");
}

/// Re-runs itself in a child process with a low descriptor limit, so that other tests are not affected.
#[cfg(unix)]
#[tokio::test(flavor = "current_thread")]
async fn dial_without_file_descriptors_counts_as_not_opened() {
    const IS_LIMITED: &str = "TIDINGS_TEST_FEW_DESCRIPTORS";
    if env::var_os(IS_LIMITED).is_none() {
        let mut again = Command::new("sh");
        again.args(["-c", "ulimit -n 64 && exec \"$@\"", "sh"]).arg(env::current_exe().unwrap());
        let output =
            again.arg("dial_without_file_descriptors_counts_as_not_opened").env(IS_LIMITED, "1").output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && printed.contains("1 passed"), "{printed}");
        return;
    }
    let lacking = node("lacking").start().await.unwrap();
    let other = node("other").start().await.unwrap();
    let _all: Vec<File> = iter::from_fn(|| File::open("/dev/null").ok()).take(64).collect();
    for host in ["127.0.0.1", "localhost"] {
        let error = lacking.join([(host, other.local_addr().port())]).await.unwrap_err();
        let failure = lacking.recent_exchanges().pop().and_then(|exchange| exchange.failure);
        assert_eq!(failure, Some(Outcome::NotOpened), "{host}: {error}");
    }
}
