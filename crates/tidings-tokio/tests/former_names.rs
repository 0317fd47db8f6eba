//! Tests that programs written with deprecated names still work.
#![expect(deprecated, reason = "these tests cover the deprecated names")]

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tidings_sim::runtime::{Cluster, Sim};
use tidings_tokio::{LiveNodes, NodeId, Tls};

#[test]
fn deprecated_api_names_behave_like_their_replacements() {
    Sim::new(1).block_on(Duration::from_secs(60), async {
        let second = Duration::from_secs(1);
        let deaths = Arc::new(AtomicUsize::new(0));
        let builder =
            Cluster::builder("one").cluster_id("former-names").write_timeout(4 * second).read_timeout(2 * second);
        let told = Arc::clone(&deaths);
        let builder = builder.on_death(move |_: &NodeId| _ = told.fetch_add(1, Ordering::Relaxed));
        let one = builder.inbound_timeout(9 * second).start().await.unwrap();
        let timeouts = one.config().exchange_timeouts;
        assert_eq!(
            (timeouts.packet, timeouts.total),
            (4 * second, 9 * second),
            "the longer of the read and write timeouts applies"
        );

        let two = Cluster::builder("two").cluster_id("former-names").seed(one.local_addr()).start().await.unwrap();
        let mut live: LiveNodes = one.live_nodes_watch();
        assert_eq!(live.current(), one.live_nodes());
        while live.changed().await.unwrap().len() < 2 {}
        two.wait_for_members(2, 60 * second).await.unwrap();

        let report = two.leave().await;
        assert_eq!((report.told, report.gave_up), (report.notified, report.timed_out));
        assert_eq!(report.told, 1);
        let three = Cluster::builder("three").cluster_id("former-names").seed(one.local_addr()).start().await.unwrap();
        while live.changed().await.unwrap().len() < 2 {}
        drop(three);
        while live.changed().await.unwrap().len() > 1 {}
        one.shutdown().await;
        assert_eq!(deaths.load(Ordering::Relaxed), 1);
    });
}

#[test]
fn deprecated_tls_name_behaves_like_its_replacement() {
    let tls = || Tls::from_pem_files("node.crt", "node.key", "authorities.crt");
    assert_eq!(format!("{:?}", tls().server_only()), format!("{:?}", tls().server_auth_only()));
    assert_ne!(format!("{:?}", tls().server_only()), format!("{:?}", tls()));
}
