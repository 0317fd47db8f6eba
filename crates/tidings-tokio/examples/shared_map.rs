//! A setting that any member may write, and that outlives its writer.
//!
//! Run it with `cargo run -p tidings-tokio --example shared_map`.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::time::Duration;

use tidings_tokio::{Cluster, SharedMap};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let builder = |name| Cluster::builder(name).cluster_id("shared-map").local();
    let reader = builder("reader").shared_map(true).start().await?;
    let printing = tokio::spawn(print_settings(reader.shared_map()?));

    let builder = builder("writer").seed(reader.local_addr());
    let node = builder.shared_map(true).start().await?;
    let map = node.shared_map()?;
    map.wait_until_open(Duration::from_secs(30)).await?;

    let written = map.set("settings/log-level", "debug")?;
    map.wait_for_copies(&written, 1, Duration::from_secs(5)).await?;
    println!("the log level is {:?}", map.get("settings/log-level"));

    node.shutdown().await;
    println!("without its writer, it is {:?}", reader.shared_map()?.get("settings/log-level"));
    reader.shutdown().await;
    Ok(printing.await?)
}

async fn print_settings(map: SharedMap) {
    let mut changes = map.changes("settings/");
    while let Some(change) = changes.next().await {
        println!("{} is now {:?}", change.key, change.value);
    }
}
