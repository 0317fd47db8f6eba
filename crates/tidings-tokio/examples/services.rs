//! Service discovery: each member publishes its service and address, and looks up other services among the live
//! members.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;

use tidings_tokio::{Builder, Cluster};

/// Returns a builder for a member that publishes its service and address as key-values.
fn offers(name: &str, service: &str, address: &str) -> Builder {
    Cluster::builder(name).cluster_id("services").local().key_values([("service", service), ("address", address)])
}

/// Waits until exactly `count` live members offer `service`, and returns their addresses.
async fn find(cluster: &Cluster, service: &'static str, count: usize) -> Vec<String> {
    let mut offering = cluster.watch_members(move |member| member.get("service") == Some(service));
    while let Some(members) = offering.changed().await {
        if members.len() == count {
            return members.iter().filter_map(|member| member.get("address").map(str::to_owned)).collect();
        }
    }
    Vec::new()
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let orders1 = offers("orders-1", "orders", "10.0.0.11:8080").start().await?;
    let seed = orders1.local_addr();
    let orders2 = offers("orders-2", "orders", "10.0.0.12:8080").seed(seed).start().await?;
    let web = offers("web-1", "web", "10.0.0.21:80").seed(seed).start().await?;

    println!("orders are at {:?}", find(&web, "orders", 2).await);
    println!("the web is at {:?}", find(&orders1, "web", 1).await);

    // A member that leaves drops out of the results. After a crash, that would take a few seconds longer.
    orders2.leave().await;
    println!("orders are at {:?}", find(&web, "orders", 1).await);

    web.leave().await;
    orders1.shutdown().await;
    Ok(())
}
