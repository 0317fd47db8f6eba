//! The balanced client under turmoil, while its gossip is cut and its calls are not.

use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

use tidings_examples::balanced;
use tidings_services::Services;
use tidings_turmoil::Cluster;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use tonic::transport::Server;

use crate::network::{Listener, dial};

const SERVERS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const PERIOD: Duration = Duration::from_secs(20);

/// Makes calls for one period, and asserts that all succeed and that each server gets some.
async fn call_all(when: &str, greet: impl AsyncFn() -> Result<String, Status>) {
    let end = Instant::now() + PERIOD;
    let mut answered = BTreeSet::new();
    while Instant::now() < end {
        match timeout(Duration::from_secs(1), greet()).await {
            Ok(Ok(name)) => answered.insert(name),
            failure => panic!("{when}: {failure:?}"),
        };
        sleep(Duration::from_millis(50)).await;
    }
    assert!(answered.iter().eq(SERVERS), "{when}: {answered:?}");
}

#[test]
fn two_minutes_without_gossip_fail_no_call() {
    let mut builder = tidings_turmoil::simulation(1);
    builder.simulation_duration(Duration::from_secs(300)).max_message_latency(Duration::from_millis(10));
    let mut sim = builder.tick_duration(Duration::from_millis(10)).build();

    // turmoil partitions whole hosts, so each server gossips from one host and serves on another.
    for name in SERVERS {
        sim.host(format!("{name}-grpc"), move || async move {
            let incoming = Listener::bind(50051).await?.incoming();
            Ok(Server::builder().serve_with_incoming(balanced::service(name), incoming).await?)
        });
        sim.host(name, move || async move {
            let builder = Cluster::builder(name).listen(format!("{name}:7000")).seed("a:7000");
            let _offer = Services::new(&builder.start().await?).offer("greeter", format!("{name}-grpc:50051"))?;
            pending().await
        });
    }

    sim.client("client", async {
        let cluster = Cluster::builder("client").listen("client:7000").seed("a:7000").start().await?;
        let greet = balanced::client(&cluster, dial)?;
        cluster.wait_for_key(None, "service.greeter", PERIOD).await?;
        call_all("before the cut", &greet).await;

        SERVERS.into_iter().for_each(|name| turmoil::partition("client", name));
        for period in 0..6 {
            call_all(&format!("{:?} into the cut", period * PERIOD), &greet).await;
        }
        assert_eq!((cluster.live_nodes().len(), cluster.held_members().len()), (1, SERVERS.len()));

        SERVERS.into_iter().for_each(|name| turmoil::repair("client", name));
        while !cluster.held_members().is_empty() {
            call_all("after the cut", &greet).await;
        }
        assert_eq!(cluster.live_nodes().len(), 1 + SERVERS.len());
        Ok(())
    });
    sim.run().unwrap();
}
