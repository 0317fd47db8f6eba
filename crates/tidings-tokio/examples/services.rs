//! Service discovery: each member publishes its service and address, and looks up other services among the live
//! members.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::time::Duration;

use tidings_tokio::{Builder, Cluster, Group};

/// Returns a builder for a member that publishes its service and address as key-values.
fn offers(name: &str, service: &str, address: &str) -> Builder {
    Cluster::builder(name).cluster_id("services").local().key_values([("service", service), ("address", address)])
}

/// Returns the members that offer `service`. If only gossip fails, the last ones stay for up to an hour.
fn offering(cluster: &Cluster, service: &'static str) -> Group {
    let group = cluster.group(move |member| member.get("service") == Some(service) && member.get("address").is_some());
    group.keys(["service", "address"]).ignore_other_keys().hold(Duration::from_secs(3600))
}

/// Waits until the group has exactly `count` members, and returns their addresses.
async fn addresses(group: &Group, count: usize) -> Result<Vec<String>, &'static str> {
    let mut members = group.load();
    while members.len() != count {
        members = group.changed(&members).await.ok_or("the node has stopped")?;
    }
    Ok(members.iter().filter_map(|member| member.get("address").map(str::to_owned)).collect())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let orders1 = offers("orders-1", "orders", "10.0.0.11:8080").start().await?;
    let seed = orders1.local_addr();
    let orders2 = offers("orders-2", "orders", "10.0.0.12:8080").seed(seed).start().await?;
    let web = offers("web-1", "web", "10.0.0.21:80").seed(seed).start().await?;

    let orders = offering(&web, "orders");
    println!("orders are at {:?}", addresses(&orders, 2).await?);
    println!("the web is at {:?}", addresses(&offering(&orders1, "web"), 1).await?);

    // A member that leaves drops out of the results. After a crash, that would take a few seconds longer.
    orders2.leave().await;
    println!("orders are at {:?}", addresses(&orders, 1).await?);

    web.leave().await;
    orders1.shutdown().await;
    Ok(())
}
