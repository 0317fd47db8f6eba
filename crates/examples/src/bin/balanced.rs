//! A tonic client that balances its calls over the servers of a cluster, while servers come, leave, are killed and freeze.
//!
//! `cargo run -p tidings-examples --bin balanced` is the client. It starts each server as a process of this program.
//! `src/balanced.rs` has the balancer.
#![allow(clippy::print_stdout, reason = "it is there to be watched")]

use std::collections::BTreeSet;
use std::env;
use std::io::{self, Read, Write};
use std::process::{self, Command, Stdio};
use std::time::Duration;

use tidings_examples::balanced;
use tidings_services::Services;
use tidings_tokio::Cluster;
use tokio::io::{AsyncReadExt, stdin};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tower::BoxError;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxError> {
    match &env::args().skip(1).collect::<Vec<_>>()[..] {
        [] => client().await,
        [name, seed] => server(name, seed).await,
        _ => Err("this example takes no arguments".into()),
    }
}

async fn client() -> Result<(), BoxError> {
    let cluster = Cluster::builder("client").cluster_id("balanced").start().await?;
    let greet = &balanced::client(&cluster, balanced::dial)?;

    let seed = cluster.local_addr().to_string();
    let start = |name| Command::new(env::current_exe()?).args([name, &*seed]).stdin(Stdio::piped()).spawn();

    let (mut one, mut two) = (start("one")?, start("two")?);
    follow("one and two start", &["one", "two"], greet).await?;
    let mut three = start("three")?;
    follow("three joins", &["one", "three", "two"], greet).await?;
    drop(one.stdin.take());
    follow("one leaves", &["three", "two"], greet).await?;
    two.kill()?;
    follow("two is killed", &["three"], greet).await?;
    let four = start("four")?;
    follow("four joins", &["four", "three"], greet).await?;
    three.stdin.as_mut().ok_or("three has no input")?.write_all(b"\n")?;
    follow("three freezes", &["four"], greet).await?;
    for mut server in [one, two, three, four] {
        // A server that drains needs this thread to close its connection.
        spawn_blocking(move || server.wait()).await??;
    }
    Ok(())
}

/// Makes calls until a hundred in a row succeed and are answered by exactly the `expected` servers.
async fn follow(
    what: &str,
    expected: &[&str],
    greet: impl AsyncFn() -> Result<String, Status>,
) -> Result<(), BoxError> {
    let (start, mut failed) = (Instant::now(), 0);
    while start.elapsed() < Duration::from_secs(60) {
        let (mut names, failed_before) = (BTreeSet::new(), failed);
        for _ in 0..100 {
            match timeout(Duration::from_secs(30), greet()).await.map_err(|_| format!("{what}: a call hangs"))? {
                Ok(name) => _ = names.insert(name),
                Err(_) => failed += 1,
            }
            sleep(Duration::from_millis(2)).await;
        }
        if failed == failed_before && names.iter().eq(expected) {
            println!("{what}: calls go to {names:?}, and {failed} failed in the {:.1?} until then", start.elapsed());
            return Ok(());
        }
    }
    Err(format!("{what}: the calls do not go to {expected:?}").into())
}

/// Runs a server until its standard input closes, then drains it and leaves the cluster. Any input freezes it.
async fn server(name: &str, seed: &str) -> Result<(), BoxError> {
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into())?.with_nodelay(Some(true));
    let cluster = Cluster::builder(name).cluster_id("balanced").seed(seed).start().await?;
    let offer = Services::new(&cluster).offer("greeter", incoming.local_addr()?)?;

    let stop = CancellationToken::new();
    let overdue = async {
        if let Ok(1) = stdin().read(&mut [0]).await {
            freeze();
        }
        offer.drain("stopping").await;
        stop.cancel();
        // One open stream would keep the server running for ever.
        sleep(Duration::from_secs(10)).await;
    };
    let service = balanced::service(name);
    tokio::select! {
        result = Server::builder().serve_with_incoming_shutdown(service, incoming, stop.cancelled()) => result?,
        () = overdue => {}
    }
    cluster.leave().await;
    Ok(())
}

/// Blocks the runtime's only thread until standard input closes. Like a vanished host, it closes no connection.
fn freeze() -> ! {
    let _ = io::stdin().read_to_end(&mut Vec::new());
    process::exit(0)
}
