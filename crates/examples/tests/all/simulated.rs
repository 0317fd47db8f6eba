//! The sharded store under turmoil: tonic and the cluster in virtual time. `SEED=7` chooses another run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tidings_examples::sharded::{self, Client};
use tidings_turmoil::Cluster;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::load::Load;

const SERVERS: [&str; 4] = ["a", "b", "c", "d"];
const SEEDS: [&str; 2] = ["a:7000", "b:7000"];
/// Time allowed for the servers to copy their keys to new owners.
const SETTLE: Duration = Duration::from_secs(2);

/// Lets the test's client request drains, crashes and restarts. turmoil allows the latter two only between steps.
#[derive(Clone, Default)]
struct Control {
    stops: Rc<RefCell<BTreeMap<&'static str, oneshot::Sender<()>>>>,
    crashes: Rc<RefCell<Vec<&'static str>>>,
    /// The hosts to restart once their server has exited.
    restarts: Rc<RefCell<Vec<&'static str>>>,
}

impl Control {
    fn drain(&self, name: &str) {
        self.stops.borrow_mut().remove(name);
    }
}

async fn server(name: &'static str, stop: oneshot::Receiver<()>) -> turmoil::Result {
    let cluster = Cluster::builder(name).listen(format!("{name}:7000")).seeds(SEEDS).start().await?;
    sharded::serve(cluster, async { _ = stop.await }).await.map_err(|error| error as _)
}

/// Starts the servers, then runs `test` with a client that has discovered all of them.
fn run(test: impl AsyncFnOnce(Client, Control) + 'static) {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().expect("SEED is a number"));
    let mut builder = tidings_turmoil::simulation(seed);
    builder.simulation_duration(Duration::from_secs(300)).max_message_latency(Duration::from_millis(20));
    let (mut sim, control) = (builder.tick_duration(Duration::from_millis(2)).build(), Control::default());
    for name in SERVERS {
        let control = control.clone();
        sim.host(name, move || {
            let (sender, stop) = oneshot::channel();
            control.stops.borrow_mut().insert(name, sender);
            server(name, stop)
        });
    }
    let for_test = control.clone();
    sim.client("client", async move {
        let cluster = Cluster::builder("client").listen("client:7000").seeds(SEEDS).start().await?;
        let client = Client::new(&cluster);
        client.wait_for_servers(SERVERS.len()).await;
        test(client, for_test).await;
        Ok(())
    });
    while !sim.step().unwrap() {
        control.crashes.take().into_iter().for_each(|name| sim.crash(name));
        let (running, ended) = control.restarts.take().into_iter().partition(|name| sim.is_host_running(*name));
        control.restarts.replace(running);
        ended.into_iter().for_each(|name| sim.bounce(name));
    }
}

#[test]
fn rolling_restart_under_load_loses_no_call_or_key() {
    run(async |client, control| {
        let load = Load::start(&client).await;
        for name in SERVERS {
            control.drain(name);
            control.restarts.borrow_mut().push(name);
            client.wait_for_servers(3).await;
            client.wait_for_servers(4).await;
            sleep(SETTLE).await;
        }
        let record = load.finish().await;
        assert!(record.calls > 1_000 && record.failures.is_empty(), "{} calls: {:?}", record.calls, record.failures);
    });
}

#[test]
fn key_survives_both_owners_draining_at_once() {
    run(async |client, control| {
        let load = Load::start(&client).await;
        ["a", "b", "c"].into_iter().for_each(|name| control.drain(name));
        sleep(Duration::from_secs(10)).await;
        load.finish().await;

        let refusal = client.put("colour", "green").await.unwrap_err();
        assert!(refusal.message().starts_with("too few owners: 1 of 2"), "{refusal}");
    });
}

#[test]
fn store_recovers_calls_and_redundancy_after_each_crash() {
    // A crashed turmoil host drops packets instead of refusing them, so detection is slower than for a killed process.
    const RECOVERY: Duration = Duration::from_secs(8);
    run(async |client, control| {
        let (load, mut crashes) = (Load::start(&client).await, Vec::new());
        for name in ["a", "c"] {
            control.crashes.borrow_mut().push(name);
            crashes.push(Instant::now());
            sleep(RECOVERY + 2 * SETTLE).await;
        }
        let mut failures = load.finish().await.failures;
        assert!(!failures.is_empty());
        failures.retain(|(at, _)| !crashes.iter().any(|crash| (*crash..*crash + RECOVERY).contains(at)));
        assert_eq!(failures, []);
    });
}

#[test]
fn writes_during_a_partition_survive_its_end() {
    run(async |client, _| {
        let load = Load::start(&client).await;
        let links = || ["a", "b", "c", "client"].into_iter().map(|other| ("d", other));
        links().for_each(|(one, other)| turmoil::partition(one, other));
        client.wait_for_servers(3).await;
        sleep(Duration::from_secs(5)).await;
        links().for_each(|(one, other)| turmoil::repair(one, other));
        client.wait_for_servers(4).await;
        sleep(Duration::from_secs(5)).await;
        load.finish().await;
    });
}
