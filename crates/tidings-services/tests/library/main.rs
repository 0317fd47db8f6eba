//! Tests of the public calls, in virtual time.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod ending;
mod finding;
mod offering;
mod rolling_restart;
mod zones;

use std::time::Duration;

use tidings_driver::network::{MemoryNetwork, Network};
use tidings_services::{Instances, Service, Services};
use tidings_sim::runtime::{Builder, Cluster, Runtime, Sim, Simulated};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Runs a test whose nodes are hosts of one network.
fn simulate(test: impl AsyncFnOnce(Site) + 'static) {
    Sim::new(1).block_on(100 * MINUTE, test(Site(MemoryNetwork::new())));
}

struct Site(MemoryNetwork);

impl Site {
    fn builder(&self, name: &str) -> Builder {
        Cluster::builder(name).network(self.0.host(name)).seed(self.0.host("seed").local_addr())
    }

    /// Starts a node, and waits until it is synced. The first must be named `seed`.
    async fn start(&self, name: &str) -> (Cluster, Services) {
        synced(self.builder(name)).await
    }
}

async fn synced(builder: Builder) -> (Cluster, Services) {
    let node = builder.start().await.unwrap();
    node.wait_until_synced(MINUTE).await.unwrap();
    let services = Services::new(&node);
    (node, services)
}

fn described(instances: &Instances) -> String {
    if instances.is_inconclusive() {
        return "inconclusive".to_owned();
    }
    let held = |is_held| if is_held { " held" } else { "" };
    let each = instances.iter().map(|it| format!("{}/{} {}{}", it.member(), it.id(), it.address(), held(it.is_held())));
    Vec::from_iter(each).join(", ")
}

/// Only `changed` wakes this wait, so it also tests that no change is missed.
async fn until(service: &Service, expected: &str) {
    let listed = async {
        let mut instances = service.load();
        while described(&instances) != expected {
            instances = service.changed(&instances).await.unwrap();
        }
    };
    let is_listed = Simulated::timeout(2 * MINUTE, listed).await.is_some();
    assert!(is_listed, "no change to {expected:?}; the list is {:?}", described(&service.load()));
    assert_eq!(described(&service.load()), expected);
}
