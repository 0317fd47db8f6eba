//! A test of a [`Runtime`], for its author. Each step checks what one part of the trait promises.

mod sockets;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use futures_lite::future::{block_on, or};

use crate::cluster::Cluster;
use crate::runtime::Runtime;
use crate::runtime::signal::Signal;
use crate::transport::Transport;

const MOMENT: Duration = Duration::from_millis(20);

/// Checks that `R` does what nodes rely on: timers, tasks, threads, the resolver, TCP and, unless `transport` is
/// [`Tcp`](Transport::Tcp), UDP. Then it lets two nodes gossip. Await it inside the runtime, in a test.
///
/// It uses threads and sockets on 127.0.0.1, so it does not suit a simulated runtime. It takes under a second,
/// or a few on Windows, which is slow to refuse a connection.
///
/// # Errors
///
/// Returns the first failure, which names the methods and what they must do. A step fails if it takes longer than
/// `timeout` by the system's clock.
pub async fn check_runtime<R: Runtime>(transport: Transport, timeout: Duration) -> io::Result<()> {
    check_parts::<R>(transport, timeout).await?;
    step("two nodes", timeout, gossip::<R>(transport, timeout)).await
}

async fn check_parts<R: Runtime>(transport: Transport, timeout: Duration) -> io::Result<()> {
    step("sleep_until and timer", timeout, timers::<R>()).await?;
    step("spawn", timeout, tasks::<R>()).await?;
    step("spawn_blocking and spawn_pooled", timeout, threads::<R>(timeout / 2)).await?;
    step("resolve", timeout, sockets::names::<R>()).await?;
    step("bind, accept and connect", timeout, sockets::streams::<R>()).await?;
    if transport != Transport::Tcp {
        step("bind_datagrams", timeout, sockets::datagrams::<R>()).await?;
    }
    Ok(())
}

/// Runs `check`. A thread keeps the time, since the runtime's timers may be what fails.
async fn step(subject: &str, timeout: Duration, check: impl Future<Output = io::Result<()>>) -> io::Result<()> {
    let (_running, ended) = channel::<()>();
    let expired = on_thread(move || ended.recv_timeout(timeout))?;
    let late = async {
        expired.await;
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("a future was not woken within {timeout:?}")))
    };

    // The deadline comes first, or its wake-up would complete a future that has missed its own.
    or(late, check).await.map_err(|error| io::Error::new(error.kind(), format!("checking {subject}: {error}")))
}

/// Begins `work` on a new thread. The future returns `None` if it has panicked.
fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<impl Future<Output = Option<T>>> {
    let (reporter, result) = report();
    thread::Builder::new().spawn(move || reporter(work()))?;
    Ok(result)
}

/// Returns a function that passes a value to the future. That returns `None` if the function is dropped instead.
fn report<T: Send>() -> (impl FnOnce(T) + Send, impl Future<Output = Option<T>>) {
    struct RaiseOnDrop(Arc<Signal>);
    impl Drop for RaiseOnDrop {
        fn drop(&mut self) {
            self.0.raise();
        }
    }

    let ((sender, receiver), ended) = (channel(), Arc::new(Signal::default()));
    let guard = RaiseOnDrop(Arc::clone(&ended));
    let reporter = move |value| {
        let _guard = guard;
        // The check may have failed already.
        let _ = sender.send(value);
    };
    (reporter, async move {
        ended.wait().await;
        receiver.try_recv().ok()
    })
}

fn require(holds: bool, promise: &str) -> io::Result<()> {
    if holds { Ok(()) } else { Err(io::Error::other(promise)) }
}

async fn timers<R: Runtime>() -> io::Result<()> {
    const PRECISION: Duration = Duration::from_millis(2);
    R::available()?;
    let deadline = R::now() + MOMENT;
    R::sleep_until(deadline).await;
    require(R::now() + PRECISION >= deadline, "sleep_until must not end before its deadline, by the clock of now")?;
    R::sleep_until(deadline).await;

    let timer = R::timer();
    let slept = on_thread(move || block_on(timer(R::now() + MOMENT)))?.await;
    require(slept.is_some(), "now and the function from timer must work outside the runtime; implement timer")
}

async fn tasks<R: Runtime>() -> io::Result<()> {
    let (reporter, result) = report();
    R::spawn(async move {
        R::sleep(MOMENT).await;
        R::spawn(async move { reporter(()) });
    });
    require(result.await.is_some(), "a task must run to its end and may spawn others; detach its handle")
}

/// Work that has taken the caller's thread gives up after `patience`.
async fn threads<R: Runtime>(patience: Duration) -> io::Result<()> {
    for is_pooled in [false, true] {
        let ((release, released), (reporter, result)) = (channel(), report());
        let work = move || reporter(released.recv_timeout(patience).is_ok());
        if is_pooled { R::spawn_pooled(work) } else { R::spawn_blocking(async { work() }) }?;

        let releaser = async move {
            R::sleep(MOMENT).await;
            let _ = release.send(());
        };
        R::spawn(releaser);
        require(result.await == Some(true), "the work must run, on a thread that runs no tasks")?;
    }
    Ok(())
}

async fn gossip<R: Runtime>(transport: Transport, timeout: Duration) -> io::Result<()> {
    let node = |name| Cluster::<R>::builder(name).cluster_id("check_runtime").local().transport(transport);
    let one = node("one").start().await.map_err(io::Error::other)?;
    let two = node("two").seed(one.local_addr()).start().await.map_err(io::Error::other)?;

    // This value needs a connection, and several reads and writes.
    one.set("large", "x".repeat(50_000)).map_err(io::Error::other)?;
    two.wait_for_key("one", "large", timeout / 2).await.map_err(io::Error::other)?;
    one.leave().await;
    let has_ended = |snapshot: &tidings_core::Snapshot| snapshot.member("one").is_some_and(|one| !one.is_live());
    two.wait_for(has_ended, timeout / 2).await.map_err(io::Error::other)?;
    two.shutdown().await;
    Ok(())
}
