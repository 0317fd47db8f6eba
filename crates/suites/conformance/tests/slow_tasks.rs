//! A shutdown completes the recording even if some of the node's tasks run late.

use std::cell::Cell;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::task::{Poll, ready};
use std::time::{Duration, Instant};
use std::{env, fs, io, process};

use tidings_conformance::real_node;
use tidings_conformance::wait::until;
use tidings_driver::core::internal::NodeIo;
use tidings_driver::core::internal::record::{Input, Recording};
use tidings_driver::core::record::replay;
use tidings_driver::{Runtime, Transport};
use tidings_tokio::Tokio;

#[tokio::test]
async fn shutdown_records_the_close_of_kept_connections() {
    let path = recording_path("kept");
    let node = |name| real_node::<Delaying>(name).transport(Transport::Tcp);
    let first = node("first").record(&path, u64::MAX).start().await.unwrap();
    let _second = node("second").seed(first.local_addr()).start().await.unwrap();
    DELAYS_NEW_TASKS.set(true);
    until::<Tokio>("a kept connection is idle", || {
        let stats = first.stats();
        stats.core.connections_reused > 0 && stats.driver.exchanges_open == 0
    })
    .await;

    first.shutdown().await;

    let bytes = take(&path);
    let replayed = replay(&bytes).unwrap();
    let mut recording = Recording::new(&bytes).unwrap();
    while let Some(step) = recording.next_step().unwrap() {
        if let Input::Packet { via, .. } = step.input {
            assert!(!replayed.node.is_kept(via.exchange()), "{via:?} is still open when the recording ends");
        }
    }
}

#[tokio::test]
async fn shutdown_completes_the_recording_after_waiting_for_a_silent_peer() {
    let path = recording_path("silent");
    let hour = Duration::from_secs(3_600);
    DELAYS_WRITER.set(true);
    let builder = real_node::<Delaying>("first").packet_timeout(hour).exchange_timeout(hour);
    let node = builder.record(&path, u64::MAX).start().await.unwrap();
    let _silent = Tokio::connect(node.local_addr()).await.unwrap();
    until::<Tokio>("the connection is accepted", || node.stats().driver.exchanges_open == 1).await;

    let report = node.shutdown().await;

    assert_eq!(report.exchanges_cancelled, 1);
    let replayed = replay(&take(&path)).unwrap();
    assert_eq!(replayed.node.stats().exchanges_failed, 1, "the cancellation is recorded");
}

fn recording_path(name: &str) -> PathBuf {
    env::temp_dir().join(format!("tidings-slow-tasks-{name}-{}", process::id()))
}

/// Reads a file and removes it.
fn take(path: &Path) -> Vec<u8> {
    let bytes = fs::read(path).expect("the recording exists");
    fs::remove_file(path).expect("the test owns the file");
    bytes
}

thread_local! {
    static DELAYS_NEW_TASKS: Cell<bool> = const { Cell::new(false) };
    static DELAYS_WRITER: Cell<bool> = const { Cell::new(false) };
}

/// Runs `task` 20 ms after each wake-up.
fn delayed(task: impl Future<Output = ()>) -> impl Future<Output = ()> {
    let mut task = Box::pin(task);
    let mut delay = None;
    poll_fn(move |context| -> Poll<()> {
        let sleep = delay.get_or_insert_with(|| Box::pin(tokio::time::sleep(Duration::from_millis(20))));
        ready!(sleep.as_mut().poll(context));
        delay = None;
        task.as_mut().poll(context)
    })
}

fn spawn(task: impl Future<Output = ()> + Send + 'static, is_delayed: bool) {
    if is_delayed {
        Tokio::spawn(delayed(task));
    } else {
        Tokio::spawn(task);
    }
}

/// Tokio, with the delays that the test has switched on. The recording's writer runs on the test's thread too.
struct Delaying;

impl Runtime for Delaying {
    type Listener = <Tokio as Runtime>::Listener;
    type Stream = <Tokio as Runtime>::Stream;

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        spawn(task, DELAYS_NEW_TASKS.get());
    }

    fn spawn_blocking(task: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        spawn(task, DELAYS_WRITER.get());
        Ok(())
    }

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
        Tokio::resolve(host, port).await
    }

    async fn sleep_until(deadline: Instant) {
        Tokio::sleep_until(deadline).await;
    }
}
