//! Tests specific to tokio, whose runtimes start and stop within a process, and may be absent altogether.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use futures_lite::future::block_on;
use tidings_conformance::real_node;
use tidings_tokio::{NodeId, StartError, Subscription, Tokio, WaitError, Watch};
use tokio::runtime::{Builder, Runtime};

const HOUR: Duration = Duration::from_secs(3_600);

fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime")
}

#[test]
fn outside_a_runtime_the_start_is_an_error() {
    for listen in ["127.0.0.1:0", "localhost:0"] {
        let error = block_on(real_node::<Tokio>("a").listen(listen).start()).unwrap_err();
        assert!(matches!(error, StartError::Runtime(_)), "{error}");
        let text = error.to_string();
        assert!(text.contains("Tokio 1.x runtime") && !text.contains("address"), "{text}");
    }
}

#[test]
fn a_node_ends_with_its_runtime() {
    let runtime = runtime();
    let node = runtime.block_on(real_node::<Tokio>("a").start()).unwrap();
    let mut events = node.subscribe();
    let mut watch = node.watch_live_nodes();
    runtime.shutdown_timeout(HOUR);

    // All of these calls work without the runtime, and return at once.
    assert!(!node.is_running());
    block_on(node.shutdown());
    assert_eq!(block_on(events.next()), None);
    assert_eq!(block_on(watch.changed()), None);
    assert_eq!(node.stats().driver.exchanges_open, 0);
    TcpListener::bind(node.local_addr()).unwrap();
}

#[test]
fn a_node_ends_with_a_runtime_that_never_ran_it() {
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let node = runtime.block_on(real_node::<Tokio>("a").start()).unwrap();
    drop(runtime);
    assert!(!node.is_running());
    block_on(node.shutdown());
    TcpListener::bind(node.local_addr()).unwrap();
}

#[test]
fn runtime_shutdown_closes_open_exchanges_in_the_core() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let runtime = runtime();
    let builder = real_node::<Tokio>("a").gossip_interval(Duration::from_millis(20));
    let builder = builder.packet_timeout(HOUR).exchange_timeout(HOUR).seed(silent.local_addr().unwrap().to_string());
    let node = runtime.block_on(builder.start()).unwrap();
    let begin = Instant::now();
    while node.stats().driver.exchanges_open == 0 {
        assert!(begin.elapsed() < Duration::from_secs(60), "the seed is not dialled");
        std::thread::sleep(Duration::from_millis(5));
    }
    runtime.shutdown_timeout(HOUR);
    let stats = node.stats();
    // The node may have dialled again meanwhile.
    assert_ne!(stats.core.exchanges_opened, 0);
    assert_eq!((stats.driver.exchanges_open, stats.core.exchanges_failed), (0, stats.core.exchanges_opened));
}

#[test]
fn a_handle_waits_on_threads_without_a_runtime() {
    let runtime = runtime();
    let start = |name| runtime.block_on(real_node::<Tokio>(name).start()).unwrap();
    let (one, two) = (start("a"), start("b"));
    assert_eq!(block_on(one.join([two.local_addr()])).as_ref(), Ok(&two.id()));
    assert_eq!(block_on(one.wait_for_members(2, HOUR)).map(|members| members.len()), Ok(2));
    assert!(block_on(one.wait_for_key(None, "none", Duration::from_millis(1))).is_err());
    block_on(two.leave());
    assert!(!two.is_running());
    runtime.shutdown_timeout(HOUR);
    let ended = block_on(one.wait_for_members(3, HOUR)).unwrap_err();
    assert!(matches!(ended, WaitError::Stopped { .. }), "{ended}");
}

#[test]
fn commands_need_no_runtime() {
    let runtime = runtime();
    let node = runtime.block_on(real_node::<Tokio>("a").start()).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| node.set("key", "value")).join().unwrap().unwrap();
    });
    assert_eq!(node.get("key").as_deref(), Some("value"));
    // The shutdown runs on the node's runtime, but any executor can await it.
    block_on(node.shutdown());
    TcpListener::bind(node.local_addr()).unwrap();
}

/// Checks at compile time that handles, streams and futures can move into a spawned task.
#[test]
fn handles_and_futures_can_move_between_threads() {
    fn send<T: Send>(_: &T) {}
    fn shared<T: Send + Sync + Clone + 'static>(_: &T) {}
    fn stream<T: Send + Sync + Unpin + 'static>(_: Option<&T>) {}

    send(&real_node::<Tokio>("a").config(|_| {}).start());
    let node = runtime().block_on(real_node::<Tokio>("a").start()).unwrap();
    shared(&node);
    send(&node.leave());
    send(&node.shutdown());
    stream::<Subscription>(None);
    stream::<Watch<Vec<NodeId>>>(None);
    send(&node.wait_for(|_| true, HOUR));
    send(&node.wait_for_members(1, HOUR));
    send(&node.wait_for_key(None, "key", HOUR));
    send(&node.join(["127.0.0.1:1"]));
}
