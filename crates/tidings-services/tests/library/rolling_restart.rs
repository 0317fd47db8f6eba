//! A rolling restart under steady TCP requests. Neither side retries, and the servers do not sleep.

use std::collections::BTreeSet;
use std::error::Error;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_lite::future::or;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use tidings_services::{Address, Services};
use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated, stop_requested};

use crate::MINUTE;

const SERVERS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: [&str; 2] = ["x", "y"];
const PATIENCE: Duration = Duration::from_secs(10);
/// Shorter than gossip takes, so that a server that stops too early fails some.
const BETWEEN_REQUESTS: Duration = Duration::from_millis(15);

#[derive(Default)]
struct Calls {
    /// The clients and servers that have talked since this was last cleared.
    pairs: BTreeSet<(&'static str, String)>,
    answered: usize,
    failures: Vec<String>,
}

async fn join(name: &str) -> Result<Cluster, Box<dyn Error>> {
    Ok(Cluster::builder(name).listen(format!("{name}:7000")).seeds(["a:7000", "b:7000"]).start().await?)
}

async fn server(name: &str) -> Result<(), Box<dyn Error>> {
    let node = join(name).await?;
    let listener = Simulated::bind(([0, 0, 0, 0], 8080).into()).await?;
    let offer = Services::new(&node).offer("orders", Simulated::local_addr(&listener)?)?;

    let serve = async {
        loop {
            Simulated::accept(&listener).await?.0.write_all(name.as_bytes()).await?;
        }
    };
    let drained = async {
        stop_requested().await;
        offer.drain("stopping").await;
        io::Result::Ok(())
    };
    or(serve, drained).await?;
    drop(listener);
    node.leave().await;
    Ok(())
}

async fn client(name: &'static str, calls: Arc<Mutex<Calls>>) -> Result<(), Box<dyn Error>> {
    let orders = Services::new(&join(name).await?).find("orders")?;
    while orders.load().is_empty() {
        orders.changed(&orders.load()).await;
    }

    for turn in 0.. {
        let instances = orders.load();
        let address = instances.get(turn % instances.len().max(1)).ok_or("no instance serves")?.address().clone();
        let calls = Arc::clone(&calls);
        Simulated::spawn(async move {
            let began = Simulated::now();
            let answer = Simulated::timeout(PATIENCE, call(&address)).await;
            let calls = &mut *calls.lock().unwrap();
            match answer {
                Some(Ok(server)) if !server.is_empty() => {
                    calls.pairs.insert((name, server));
                    calls.answered += 1;
                }
                failure => calls
                    .failures
                    .push(format!("{name} called {address}: {failure:?} after {:?}", Simulated::now() - began)),
            }
        });
        Simulated::sleep(BETWEEN_REQUESTS).await;
    }
    Ok(())
}

async fn call(address: &Address) -> io::Result<String> {
    let resolved = Simulated::resolve(address.host(), address.port()).await?;
    let mut answer = String::new();
    Simulated::connect(resolved[0]).await?.read_to_string(&mut answer).await?;
    Ok(answer)
}

/// Returns the run's fingerprint. The seed also chooses the latency.
fn restart_all(seed: u64, loss: f64) -> u64 {
    let mut sim = Sim::new(seed);
    sim.set_latency(Duration::from_millis(1)..=Duration::from_millis(2 + seed % 5 * 15));
    sim.set_loss(loss);

    let calls = Arc::<Mutex<Calls>>::default();
    for name in SERVERS {
        sim.host(name, move || server(name));
    }
    for name in CLIENTS {
        let calls = Arc::clone(&calls);
        sim.host(name, move || client(name, Arc::clone(&calls)));
    }
    let until_all_talk = |sim: &mut Sim| {
        calls.lock().unwrap().pairs.clear();
        sim.run_until(MINUTE, || calls.lock().unwrap().pairs.len() == SERVERS.len() * CLIENTS.len());
    };

    for name in SERVERS {
        until_all_talk(&mut sim);
        sim.request_stop(name);
        while sim.is_running(name) {
            assert!(sim.elapsed() < 5 * MINUTE, "seed {seed}: {name} does not stop");
            sim.run_for(BETWEEN_REQUESTS);
        }
        sim.restart(name);
    }
    until_all_talk(&mut sim);
    sim.run_for(PATIENCE);

    let calls = calls.lock().unwrap();
    assert!(calls.answered > 500 && calls.failures.is_empty(), "seed {seed}: {} {:?}", calls.answered, calls.failures);
    sim.fingerprint()
}

fn restart_all_twice(seeds: Range<u64>, loss: f64) {
    for seed in seeds {
        assert_eq!(restart_all(seed, loss), restart_all(seed, loss), "seed {seed} does not repeat");
    }
}

#[test]
fn fails_no_request_and_repeats_exactly() {
    restart_all_twice(0..2, 0.01);
}

/// With this seed, a drain of 2 s ends before one of the last connections arrives.
#[test]
fn connection_that_arrives_late_is_served() {
    restart_all(23, 0.02);
}

/// No packet is lost, because enough losses in a row outlast any drain.
#[test]
#[ignore = "takes minutes; `.ci/run services` runs it"]
fn holds_for_a_hundred_seeds() {
    restart_all_twice(0..100, 0.0);
}
