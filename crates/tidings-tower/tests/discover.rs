//! Tests the changes that a balancer receives through tower's `Discover` trait.

use std::error::Error;
use std::future::poll_fn;
use std::pin::Pin;

use futures_lite::future::poll_once;
use tidings_services::{Instance, Services};
use tidings_tokio::Cluster;
use tower::discover::{Change, Discover};

async fn next(discover: &mut (impl Discover<Key = String, Service = u16> + Unpin)) -> String {
    match poll_once(poll_fn(|context| Pin::new(&mut *discover).poll_discover(context))).await {
        None => "nothing".to_owned(),
        Some(None) => "end".to_owned(),
        Some(Some(Err(_))) => "error".to_owned(),
        Some(Some(Ok(Change::Insert(name, port)))) => format!("insert {name} {port}"),
        Some(Some(Ok(Change::Remove(name)))) => format!("remove {name}"),
    }
}

#[tokio::test]
async fn discovery_follows_a_key_and_drops_members_with_bad_values() -> Result<(), Box<dyn Error>> {
    let node = Cluster::builder("one").cluster_id("discover").key_value("port", 1).start().await?;
    let changes = node.changes(|member| member.get("port").is_some()).keys(["port"]);
    let mut discover = tidings_tower::discover(changes, |member| member.get("port").unwrap_or_default().parse::<u16>());
    assert_eq!(next(&mut discover).await, "insert one 1");

    let steps = [
        ("load", "9", "nothing"),
        ("port", "2", "insert one 2"),
        ("port", "http", "remove one"),
        ("port", "3", "insert one 3"),
    ];
    for (key, value, expected) in steps {
        node.set(key, value)?;
        assert_eq!(next(&mut discover).await, expected, "{key}={value}");
    }
    node.delete("port")?;
    assert_eq!(next(&mut discover).await, "remove one");

    // A balancer polls again after the end.
    node.shutdown().await;
    assert_eq!([next(&mut discover).await, next(&mut discover).await], ["end"; 2]);
    Ok(())
}

#[tokio::test]
async fn discovery_follows_each_instance_of_a_service() -> Result<(), Box<dyn Error>> {
    let node = Cluster::builder("one").cluster_id("instances").start().await?;
    let services = Services::new(&node);
    let blue = services.offer_instance("orders", "blue", "localhost:1")?;
    let port = |instance: &Instance| Some(instance.address().port()).filter(|port| *port != 13).ok_or("unlucky");
    let mut discover = tidings_tower::discover_service(services.find("orders")?, port);
    assert_eq!(all(&mut discover).await, ["insert one/blue 1"]);

    let green = services.offer_instance("orders", "green", "localhost:2")?;
    assert_eq!(all(&mut discover).await, ["insert one/green 2"], "blue keeps its connection");

    blue.fail("no database");
    let _red = services.offer_instance("orders", "red", "localhost:3")?;
    assert_eq!(all(&mut discover).await, ["insert one/red 3", "remove one/blue"]);

    drop(green);
    let green = services.offer_instance("orders", "green", "localhost:4")?;
    assert_eq!(all(&mut discover).await, ["insert one/green 4"]);

    drop(green);
    let _green = services.offer_instance("orders", "green", "localhost:13")?;
    assert_eq!(all(&mut discover).await, ["remove one/green"]);

    node.shutdown().await;
    assert_eq!([next(&mut discover).await, next(&mut discover).await], ["end"; 2]);
    Ok(())
}

/// Returns the changes that are ready.
async fn all(discover: &mut (impl Discover<Key = String, Service = u16> + Unpin)) -> Vec<String> {
    let mut changes = Vec::new();
    loop {
        match next(discover).await {
            change if change == "nothing" => return changes,
            change => changes.push(change),
        }
        assert!(changes.len() < 10, "{changes:?}");
    }
}
