//! A service's group follows its members a moment late, and longer on a busy host.

use std::sync::{Arc, Barrier};
use std::time::Duration;

use tidings_services::internal::{Catalogue, Lookup, State, survey};
use tidings_tokio::network::MemoryNetwork;
use tidings_tokio::{Cluster, Liveness, Tokio};
use tokio::time::sleep;

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn service_is_held_before_its_group_has_noticed_the_last_leave() {
    for (hold, mode, expected) in
        [(HOUR, "normal", State::Held), (HOUR, "maintenance", State::Left), (Duration::ZERO, "normal", State::Left)]
    {
        let network = MemoryNetwork::new();
        let node = |name| Cluster::builder(name).network(network.host(name));
        let proxy = node("proxy").start().await.unwrap();
        let backend = node("backend").key_value("service.orders", "backend:80").seed(proxy.local_addr());
        let backend = backend.start().await.unwrap();
        let catalogue = Catalogue::start::<Tokio>(&proxy.to_any(), hold);
        while !matches!(catalogue.service("orders"), Lookup::Found(instances) if !instances.is_empty()) {
            sleep(Duration::from_millis(10)).await;
        }

        // A condition that blocks holds up all groups.
        let barrier = Arc::new(Barrier::new(2));
        let (inside, once) = (Arc::clone(&barrier), std::sync::Once::new());
        let _slow = proxy.group(move |member| {
            member.get("slow").inspect(|_| once.call_once(|| _ = [inside.wait(), inside.wait()])).is_some()
        });
        proxy.set("slow", "yes").unwrap();
        let outside = Arc::clone(&barrier);
        tokio::task::spawn_blocking(move || outside.wait()).await.unwrap();

        backend.set("mode", mode).unwrap();
        backend.leave().await;
        while proxy.member("backend").unwrap().liveness != Liveness::Left {
            sleep(Duration::from_millis(10)).await;
        }
        let state = survey(&catalogue, Some("orders"))[0].instances[0].state;
        barrier.wait();
        assert_eq!(state, expected, "{hold:?}, {mode}");
    }
}
