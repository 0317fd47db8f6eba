//! The Rust code of `docs/services.md`, except for the handover. A test in `xtask` checks that both copies match.
#![allow(clippy::print_stdout, dead_code, reason = "the code only has to compile")]

use std::collections::BTreeMap;
use std::error::Error;
use std::net::TcpListener;
use std::time::Duration;

use tidings_services::Services;
use tidings_tokio::{Change, Cluster, Member};

fn connect(member: &Member) -> String {
    member.name().to_owned()
}

async fn serve_until_told_to_stop() {}

async fn stop_serving() {}

async fn offer_and_find(node: &Cluster, listener: &TcpListener, turn: usize) -> Result<(), Box<dyn Error>> {
    let services = Services::new(node);
    let offer = services.offer("orders", listener.local_addr()?)?;
    serve_until_told_to_stop().await;

    offer.drain("stopping").await; // go on serving meanwhile
    stop_serving().await;
    node.leave().await;

    let orders = services.find("orders")?;

    // For each request:
    let instances = orders.load();
    if !instances.is_empty() {
        println!("call {}", instances[turn % instances.len()].address());
    }
    Ok(())
}

/// From `docs/library.md`.
#[cfg(unix)]
async fn stop_on_a_signal(node: &Cluster, offer: &tidings_services::Offer) -> std::io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
    offer.drain("stopping").await; // go on serving meanwhile
    stop_serving().await;
    node.leave().await;
    Ok(())
}

async fn zones(node: &Cluster, services: &Services) -> Result<usize, Box<dyn Error>> {
    // Each server and each client, before it offers or finds anything:
    node.set("zone", "eu-1")?;

    // A client:
    let orders = services.find("orders")?.prefer("zone");

    let canaries = orders.load().iter().filter(|it| it.get("track").as_deref() == Some("canary")).count();

    let stores = services.find("store")?;

    // For each request:
    let placement = stores.placement(2).spread("zone");
    for owner in placement.try_owners("user:42")? {
        println!("{} has a copy, at {:?}", owner.name(), owner.get("service.store"));
    }
    Ok(canaries)
}

async fn serve(node: &Cluster, pool: &mut BTreeMap<String, String>, turn: usize) {
    let serves = |member: &Member| member.get("service.orders").is_some() && member.get("mode") != Some("maintenance");
    let hour = Duration::from_secs(3600);
    let servers = node.group(serves).keys(["service.orders", "mode"]).ignore_other_keys().hold(hour);

    // For each request:
    let members = servers.load();
    if !members.is_empty() {
        println!("call {:?}", members[turn % members.len()].get("service.orders"));
    }

    let mut changes = node.changes(serves).keys(["service.orders"]).hold(hour);
    while let Some(change) = changes.next().await {
        match change {
            Change::Added(new) | Change::Updated { new, .. } => pool.insert(new.name().to_owned(), connect(&new)),
            Change::Removed(old) => pool.remove(old.name()),
        };
    }
}
