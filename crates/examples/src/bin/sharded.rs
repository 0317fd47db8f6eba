//! A sharded key-value store with tonic; `src/sharded` has the service. In three terminals:
//!
//!     cargo run -p tidings-examples --bin sharded -- serve one 127.0.0.1:7001
//!     cargo run -p tidings-examples --bin sharded -- serve two 127.0.0.1:7002 127.0.0.1:7001
//!     cargo run -p tidings-examples --bin sharded -- client 127.0.0.1:7001
//!
//! The client reads lines: `colour green` stores a value, and `colour` prints it. Ctrl-C or SIGTERM drains a server.
//! A write needs two servers. The variable `ZONE` gives a server its zone.
#![allow(clippy::print_stdout, reason = "it says where it listens, and answers")]

use std::time::Duration;
use std::{env, io, process};

use tidings_examples::sharded::{self, Client};
use tidings_tokio::Cluster;
use tokio::io::{AsyncBufReadExt, BufReader, stdin};
use tower::BoxError;

const CLUSTER: &str = "sharded";

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match &arguments[..] {
        [role, name, listen, seeds @ ..] if role == "serve" => serve(name, listen, seeds).await,
        [role, seeds @ ..] if role == "client" && !seeds.is_empty() => client(seeds).await,
        _ => Err("usage: sharded serve NAME GOSSIP_ADDRESS [SEED]..., or sharded client SEED...".into()),
    }
}

async fn serve(name: &str, listen: &str, seeds: &[String]) -> Result<(), BoxError> {
    let stop = asked_to_stop()?;
    let cluster = Cluster::builder(name).cluster_id(CLUSTER).listen(listen).seeds(seeds).start().await?;
    if let Ok(zone) = env::var("ZONE") {
        cluster.set("zone", zone)?;
    }
    println!("event=ready gossip={}", cluster.local_addr());
    sharded::serve(cluster, stop).await
}

async fn client(seeds: &[String]) -> Result<(), BoxError> {
    let cluster =
        Cluster::builder(format!("client-{}", process::id())).cluster_id(CLUSTER).seeds(seeds).start().await?;
    cluster.wait_until_synced(Duration::from_secs(30)).await?;
    let client = Client::new(&cluster);
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let answer = match line.split_once(' ') {
            Some((key, value)) => client.put(key, value).await.map(|()| "stored".to_owned()),
            None => client.get(&line).await.map(|value| value.unwrap_or_else(|| "no value".to_owned())),
        };
        println!("{}", answer.unwrap_or_else(|status| format!("error: {}", status.message())));
    }
    cluster.leave().await;
    Ok(())
}

/// Returns a future that completes on Ctrl-C or SIGTERM.
fn asked_to_stop() -> io::Result<impl Future<Output = ()>> {
    #[cfg(unix)]
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    Ok(async move {
        #[cfg(unix)]
        tokio::select! {
            _ = tokio::signal::ctrl_c() => {}
            _ = terminate.recv() => {}
        }
        #[cfg(not(unix))]
        let _ = tokio::signal::ctrl_c().await;
    })
}
