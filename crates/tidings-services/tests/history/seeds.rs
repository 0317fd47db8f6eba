//! The advice about seeds that do not answer.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tidings_services::internal::Warning;
use tidings_services::internal::problems::{Problems, Sources};
use tidings_sim::runtime::{Cluster, Sim};

const USUAL: &str = "check the firewall";

fn advice_about(seed: &'static str) -> String {
    let (mut sim, started) = (Sim::new(1), Arc::new(OnceLock::new()));
    sim.host("idle", std::future::pending::<()>);
    let slot = Arc::clone(&started);
    sim.host("a", move || {
        let slot = Arc::clone(&slot);
        async move {
            let node = Cluster::builder("a").listen("0.0.0.0:7000").advertise("a:7000").seed(seed).start().await;
            slot.get_or_init(|| node.expect("a free port").to_any());
            std::future::pending::<()>().await;
        }
    });
    sim.run_for(Duration::from_secs(30));

    let node = started.get().expect("a node");
    let mut problems = Problems::of(Sources {
        snapshot: &node.snapshot(),
        cluster: Some(node),
        seeds: &node.seeds(),
        is_current: true,
        catalogue: None,
        history: None,
        notices: vec![Warning::new("seeds-silent", "no seed answers".to_owned(), None, USUAL)],
        now_ms: 0,
    });
    problems.present.remove(0).advice
}

#[test]
fn name_that_does_not_resolve_is_not_blamed_on_the_firewall() {
    assert_eq!(advice_about("idle:7000"), USUAL);
    let advice = advice_about("nowhere:7000");
    assert!(advice.contains("check DNS") && !advice.contains("firewall"), "{advice}");
}
