//! Hosts that are asked to stop.

use std::future::pending;

use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated, stop_requested};

use crate::{MINUTE, SECOND};

#[test]
fn request_reaches_one_process_which_leaves() {
    let mut sim = Sim::new(1);
    for name in ["a", "b"] {
        sim.host(name, move || async move {
            let builder = Cluster::builder(name).listen(format!("{name}:7000")).seed("test:7000");
            let node = builder.start().await.unwrap();
            stop_requested().await;
            node.leave().await;
        });
    }
    let observer = sim.block_on(MINUTE, Cluster::builder("observer").listen("test:7000").start()).unwrap();
    sim.run_for(5 * SECOND);

    sim.request_stop("a");
    sim.run_for(5 * SECOND);
    assert_eq!((sim.is_running("a"), sim.is_running("b")), (false, true));
    assert_eq!(observer.left_nodes().len(), 1);

    sim.restart("a");
    sim.run_for(5 * SECOND);
    assert_eq!(observer.live_nodes().len(), 3);
}

#[test]
fn request_kills_a_process_that_does_not_listen() {
    let mut sim = Sim::new(1);
    sim.host("a", pending::<()>);
    sim.run_for(SECOND);
    sim.request_stop("a");
    assert!(!sim.is_running("a"));
}

#[test]
fn request_between_two_waits_is_not_lost() {
    let mut sim = Sim::new(1);
    sim.host("a", || async {
        while Simulated::timeout(SECOND, stop_requested()).await.is_none() {
            Simulated::sleep(10 * SECOND).await;
        }
    });
    sim.run_for(5 * SECOND);
    sim.request_stop("a");
    sim.request_stop("a");
    sim.run_for(5 * SECOND);
    assert!(sim.is_running("a"));
    sim.run_for(2 * SECOND);
    assert!(!sim.is_running("a"));
}
