//! Discovery of a server that restarts at its old address.

use std::convert::Infallible;

use futures_lite::StreamExt;
use tidings_services::Services;
use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated};
use tidings_tower::discover_service;
use tower::discover::Change;

use crate::MINUTE;

#[test]
fn restart_inserts_an_instance_again_and_other_changes_do_not() {
    Sim::new(1).block_on(60 * MINUTE, async {
        let node = |name, port: u16| Cluster::builder(name).listen(format!("test:{port}")).seed("test:7000");
        let serve = async |name, port| node(name, port).key_value("service.orders", "test:80").start().await.unwrap();
        let client = node("client", 7000).start().await.unwrap();
        let orders = Services::new(&client).find("orders").unwrap();
        let mut discover = discover_service(orders, |_| Ok::<_, Infallible>(()));

        // tower's balancer looks only during a call, so it sees none of the lists in between.
        let mut later_changes = async || {
            Simulated::sleep(MINUTE).await;
            let mut changes = Vec::new();
            while let Some(Some(Ok(change))) = Simulated::timeout(MINUTE, discover.next()).await {
                changes.push(match change {
                    Change::Insert(key, ()) => format!("insert {key}"),
                    Change::Remove(key) => format!("remove {key}"),
                });
            }
            changes
        };
        let (a, b) = (serve("a", 7001).await, serve("b", 7002).await);
        assert_eq!(later_changes().await, ["insert a/default", "insert b/default"]);

        drop(a);
        let _a = serve("a", 7001).await;
        assert_eq!(later_changes().await, ["insert a/default"]);

        b.set("mode", "busy").unwrap();
        assert_eq!(later_changes().await, [""; 0]);
    });
}
