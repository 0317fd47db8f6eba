//! Tests the service in virtual time, where minutes of crashes, partitions and packet loss take only a moment.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use tidings_sim::runtime::{Sim, Simulated};

use crate::service::{SHARDS, Service};

const MINUTE: Duration = Duration::from_secs(60);
const ALL: [&str; 3] = ["web-1", "web-2", "web-3"];

/// The latest instance of each server, for the test to inspect.
#[derive(Clone, Default)]
struct Servers(Rc<RefCell<BTreeMap<&'static str, Service<Simulated>>>>);

impl Servers {
    /// Runs the server of the simulated host `name`.
    async fn run(self, name: &'static str) -> Result<(), Box<dyn Error>> {
        let server = Service::start(name, &format!("{name}:7000"), &["web-1:7000", "web-2:7000"]).await?;
        self.0.borrow_mut().insert(name, server.clone());
        Ok(server.run().await?)
    }

    fn get(&self, name: &str) -> Service<Simulated> {
        self.0.borrow()[name].clone()
    }

    /// Returns whether these servers, and no others, share the work: each shard is served once.
    fn share(&self, names: &[&str]) -> bool {
        let servers = self.0.borrow();
        let mut served: Vec<usize> =
            names.iter().filter_map(|name| servers.get(name)).flat_map(Service::shards).collect();
        served.sort_unstable();
        served.into_iter().eq(0..SHARDS)
    }
}

fn start(seed: u64) -> (Sim, Servers) {
    let (mut sim, servers) = (Sim::new(seed), Servers::default());
    for name in ALL {
        let servers = servers.clone();
        sim.host(name, move || servers.clone().run(name));
    }
    (sim, servers)
}

#[test]
fn every_shard_is_served_through_a_crash_a_partition_and_loss() {
    for seed in 0..5 {
        let (mut sim, servers) = start(seed);
        sim.set_loss(0.3);
        sim.run_until(MINUTE, || servers.share(&ALL));

        sim.crash("web-3");
        sim.run_until(MINUTE, || servers.share(&["web-1", "web-2"]));
        sim.restart("web-3");
        sim.run_until(MINUTE, || servers.share(&ALL));

        sim.partition(["web-1"], ["web-2", "web-3"]);
        sim.run_until(MINUTE, || servers.share(&["web-1"]) && servers.share(&["web-2", "web-3"]));
        sim.heal();
        sim.run_until(MINUTE, || servers.share(&ALL));
    }
}

#[test]
fn a_server_that_stops_hands_over_and_ends() {
    for seed in 0..10 {
        let (mut sim, servers) = start(seed);
        sim.run_until(MINUTE, || servers.share(&ALL));
        // Let the servers learn each other's timing, so that they confirm a leave after two or three seconds of
        // silence.
        sim.run_for(MINUTE);
        let (leaving, staying) = (servers.get("web-3"), servers.get("web-1"));
        assert_eq!(staying.url(2).as_deref(), Some("https://web-3.example"));

        let report = sim.block_on(MINUTE, async move { leaving.stop().await });
        assert!(!report.timed_out, "{report:?}");
        sim.run_until(Duration::from_secs(4), || servers.share(&["web-1", "web-2"]));
        assert_eq!(staying.url(2).as_deref(), Some("https://web-1.example"));
        assert!(!sim.is_running("web-3"), "web-3 exits after leaving");
    }
}
