//! Every stop and wait keeps its bound while DNS, the disk, a hook or the runtime hangs. No hang ends during its test.

use std::future::pending;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};
use std::{io, mem, thread};

use futures_lite::future::block_on;
use tidings_conformance::real_node;
use tidings_driver::{Builder, Cluster, Runtime, Sleep};
use tidings_services::Services;
use tidings_tokio::Tokio;
use tokio::runtime::{self, Handle};

/// Each timeout of the node, and that of each wait.
const TIMEOUT: Duration = Duration::from_millis(300);
/// What a busy machine may add. A passing test does not wait for it.
const SLACK: Duration = Duration::from_secs(20);
const HOUR: Duration = Duration::from_secs(3_600);

/// The runtimes whose disk hangs.
static WITHOUT_DISK: Mutex<Vec<runtime::Id>> = Mutex::new(Vec::new());

/// Tokio with a resolver that never answers, and a disk that can hang.
struct Faulty;

impl Runtime for Faulty {
    type Listener = <Tokio as Runtime>::Listener;
    type Stream = <Tokio as Runtime>::Stream;

    async fn bind(address: SocketAddr) -> io::Result<Self::Listener> {
        Tokio::bind(address).await
    }

    fn local_addr(listener: &Self::Listener) -> io::Result<SocketAddr> {
        Tokio::local_addr(listener)
    }

    async fn accept(listener: &Self::Listener) -> io::Result<(Self::Stream, SocketAddr)> {
        Tokio::accept(listener).await
    }

    async fn connect(address: SocketAddr) -> io::Result<Self::Stream> {
        Tokio::connect(address).await
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        match host.parse() {
            Ok(ip) => Ok(vec![SocketAddr::new(ip, port)]),
            Err(_) => pending().await,
        }
    }

    async fn sleep_until(deadline: Instant) {
        Tokio::sleep_until(deadline).await;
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
        if WITHOUT_DISK.lock().expect("no holder panics").contains(&Handle::current().id()) {
            mem::forget(task);
            return Ok(());
        }
        Tokio::spawn_blocking(task)
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Hang {
    Dns,
    Disk,
    Hook,
    /// Nobody drives a runtime with a single thread.
    IdleRuntime,
    /// A task blocks the runtime's only worker.
    BlockedRuntime,
}

type Node = Cluster<Faulty>;
type Call = for<'a> fn(&'a Node, &'a Node) -> Pin<Box<dyn Future<Output = ()> + 'a>>;

/// Each call, which gets the node and its peer, with its bound in milliseconds.
const CALLS: [(&str, u64, Call); 13] = [
    ("leave", 600, |node, _| Box::pin(async { _ = node.leave().await })),
    ("shutdown", 300, |node, _| Box::pin(async { _ = node.shutdown().await })),
    ("join", 300, |node, _| Box::pin(async { _ = node.join(["hangs.invalid:7000"]).await })),
    ("wait_for_members", 300, |node, _| Box::pin(async { _ = node.wait_for_members(3, TIMEOUT).await })),
    ("wait_for_key", 300, |node, _| Box::pin(async { _ = node.wait_for_key(None, "none", TIMEOUT).await })),
    ("wait_until_synced", 300, |node, _| Box::pin(async { _ = node.wait_until_synced(TIMEOUT).await })),
    ("wait_for_copies", 300, |node, _| Box::pin(async { _ = node.wait_for_copies(write(node), 2, TIMEOUT).await })),
    ("wait_until_replicated", 300, |node, _| {
        Box::pin(async { _ = node.wait_until_replicated(write(node), TIMEOUT).await })
    }),
    ("wait_until_open", 300, |node, _| Box::pin(async { _ = map(node).wait_until_open(TIMEOUT).await })),
    ("wait_for_ended_members", 300, |node, _| Box::pin(async { _ = node.wait_for_ended_members(TIMEOUT).await })),
    ("send", 300, |node, peer| Box::pin(async { _ = node.send(&peer.id(), "hello").await })),
    ("query", 300, |node, _| Box::pin(async { _ = node.query("who?", TIMEOUT).expect("a query").all().await })),
    ("drain", 6_000, |node, _| {
        Box::pin(async { _ = Services::new(node).offer("web", "127.0.0.1:1").expect("an offer").drain("test").await })
    }),
];

fn write(node: &Node) -> u64 {
    node.set("key", "value").expect("a write");
    node.version()
}

fn map(node: &Node) -> tidings_tokio::SharedMap {
    node.shared_map().expect("a participant")
}

fn multi_thread() -> runtime::Runtime {
    runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime")
}

/// Starts a node and a peer, makes the node's surroundings hang, and returns how long `call` takes on another thread.
fn time_under(hang: Hang, call: Call) -> Duration {
    let (folder, healthy) = (tempfile::tempdir().expect("a folder"), multi_thread());
    let runtime = match hang {
        Hang::IdleRuntime => runtime::Builder::new_current_thread().enable_all().build().expect("a runtime"),
        _ => multi_thread(),
    };
    // Whoever waits for one of these channels hangs until this function returns.
    let [(_hook_hangs, in_hook), (_task_hangs, in_task)] = [(); 2].map(|()| mpsc::channel::<()>());
    let (hangs, has_begun) = mpsc::channel();

    let peer = healthy.block_on(real_node::<Faulty>("peer").local().start()).expect("the peer starts");
    let builder = real_node::<Faulty>("node").local().seed(peer.local_addr()).shared_map(true);
    let builder = builder.leave_timeout(TIMEOUT).shutdown_timeout(TIMEOUT).config(|config| {
        let timeouts = &mut config.exchange_timeouts;
        (timeouts.connect, timeouts.packet, timeouts.total) = (TIMEOUT, TIMEOUT, TIMEOUT);
    });
    let builder = match hang {
        Hang::Dns => builder.seed("hangs.invalid:7000"),
        Hang::Disk => builder.remember_members(folder.path().join("members")),
        Hang::Hook => builder.on_join(move |_| _ = in_hook.recv()),
        Hang::IdleRuntime | Hang::BlockedRuntime => builder,
    };
    let node = runtime.block_on(async {
        let node = builder.start().await.expect("the node starts");
        WITHOUT_DISK.lock().expect("no holder panics").extend((hang == Hang::Disk).then(|| Handle::current().id()));
        node.wait_for_members(2, HOUR).await.expect("the peer joins");
        node
    });
    if hang == Hang::BlockedRuntime {
        runtime.spawn(async move { _ = hangs.send(()).map(|()| in_task.recv()) });
        has_begun.recv().expect("the task runs");
    }

    let _context = runtime.enter();
    let began = Instant::now();
    block_on(call(&node, &peer));
    let took = began.elapsed();
    if !node.is_running() {
        std::net::TcpListener::bind(node.local_addr()).expect("a stop frees the port");
    }
    took
}

#[test]
fn every_call_keeps_its_bound_under_every_hang() {
    let mut cases = Vec::new();
    for hang in [Hang::Dns, Hang::Disk, Hang::Hook, Hang::IdleRuntime, Hang::BlockedRuntime] {
        // A drain takes seconds, and needs nothing but the runtime.
        for (name, bound, call) in CALLS.into_iter().filter(|(name, ..)| *name != "drain" || hang == Hang::IdleRuntime)
        {
            cases.push((format!("{name} under {hang:?}"), Duration::from_millis(bound), hang, call));
        }
    }

    // Each case has two runtimes and two nodes, and macOS allows a process only 256 open files.
    for cases in cases.chunks(3) {
        let running = Vec::from_iter(cases.iter().cloned().map(|(case, bound, hang, call)| {
            let (sender, took) = mpsc::channel();
            thread::Builder::new().name(case.clone()).spawn(move || sender.send(time_under(hang, call))).unwrap();
            (case, bound, took)
        }));
        for (case, bound, took) in running {
            let took = took.recv_timeout(2 * SLACK);
            assert!(took.is_ok_and(|took| took <= bound + SLACK), "{case}: {took:?}");
        }
    }
}

/// Starts a node whose shutdown would wait an hour for its hooks, and makes a hook call `stop`.
#[test]
fn stop_inside_a_hook_does_not_wait_for_that_hook() {
    let stops: [fn(&tidings_tokio::Cluster); 2] = [|it| _ = block_on(it.leave()), |it| _ = block_on(it.shutdown())];
    for stop in stops {
        let (runtime, (sender, in_hook), (resume, resumed)) = (multi_thread(), mpsc::channel(), mpsc::channel());
        let builder: Builder<Tokio> = real_node("node").shutdown_timeout(HOUR);
        let weak = builder.weak_handle();
        let builder = builder.on_key_change("stop", move |_, _, _, _| {
            stop(&weak.upgrade().unwrap());
            sender.send(()).unwrap();
            resumed.recv().unwrap()
        });
        let node = runtime.block_on(builder.start()).unwrap();
        node.set("stop", "now").unwrap();
        in_hook.recv_timeout(SLACK).expect("the stop returns");
        std::net::TcpListener::bind(node.local_addr()).unwrap();

        // Other callers still wait for the hook.
        let mut outside = Box::pin(node.shutdown());
        assert_eq!(block_on(futures_lite::future::poll_once(&mut outside)), None);
        resume.send(()).unwrap();
        assert_eq!(block_on(outside).tasks_unfinished, 0);
    }
}
