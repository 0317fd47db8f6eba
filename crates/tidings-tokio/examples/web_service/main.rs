//! Web servers that divide shards among themselves, and redistribute them when a server stops.
//!
//! `service.rs` is the service, generic over the runtime. Here it runs on tokio; `simulated.rs` is its test in virtual
//! time: `cargo test -p tidings-tokio --example web_service`.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

mod service;
#[cfg(test)]
mod simulated;

use std::error::Error;
use std::time::Duration;

use service::{SHARDS, Service};
use tidings_tokio::Tokio;
use tokio::time::sleep;

const ADDRESSES: [&str; 3] = ["127.0.0.1:7301", "127.0.0.1:7302", "127.0.0.1:7303"];

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut servers = Vec::new();
    for (address, name) in ADDRESSES.into_iter().zip(["web-1", "web-2", "web-3"]) {
        let server = Service::<Tokio>::start(name, address, &ADDRESSES).await?;
        let running = server.clone();
        tokio::spawn(async move {
            if let Err(error) = running.run().await {
                println!("{error}");
            }
        });
        servers.push(server);
    }

    sleep(Duration::from_secs(5)).await;
    show(&servers);
    if let Some(server) = servers.pop() {
        println!("web-3 stops: {:?}", server.stop().await);
    }
    sleep(Duration::from_secs(8)).await;
    show(&servers);
    for server in servers {
        server.stop().await;
    }
    Ok(())
}

fn show(servers: &[Service<Tokio>]) {
    for server in servers {
        println!("{} live, serving {:?}", server.live().len(), server.shards().collect::<Vec<_>>());
    }
    println!("shard {} is at {:?}", SHARDS - 1, servers.first().and_then(|server| server.url(SHARDS - 1)));
}
