//! Which subscribers a transfer waits for.

use std::time::Duration;

use tidings_sim::runtime::{Cluster, Sim};

use super::{MINUTE, SECOND, fill, start, start_with};

/// Starts a node that is about to fetch 5,000 keys, ten times as many as its subscribers may fall behind.
fn joiner(sim: &mut Sim) -> Cluster {
    sim.set_latency(Duration::from_millis(1)..=Duration::from_millis(2));
    fill(&start(sim, "a"), 5_000, 400);
    start_with(sim, "b", |builder| builder.event_buffer(500))
}

#[test]
fn unread_subscription_delays_a_transfer_by_about_a_second() {
    let mut sim = Sim::new(1);
    let joiner = joiner(&mut sim);
    let _unread = joiner.subscribe();
    sim.run_until(MINUTE, || joiner.live_nodes().len() == 2);
    let took = sim.run_until(MINUTE, || joiner.is_synced());
    assert!(took <= 3 * SECOND / 2, "{took:?}");
}

#[test]
fn transfer_stops_waiting_for_a_subscriber_that_has_lost_events() {
    let mut sim = Sim::new(1);
    let joiner = joiner(&mut sim);
    let mut slow = joiner.subscribe();
    while !matches!(slow.try_next(), Some(Err(_))) {
        assert!(sim.elapsed() < MINUTE);
        sim.run_for(SECOND / 20);
    }
    for _ in 0..10 {
        sim.run_for(SECOND / 20);
        slow.try_next();
    }
    assert!(joiner.is_synced());
}

#[test]
fn stalled_subscriber_costs_an_active_subscriber_no_events() {
    let mut sim = Sim::new(1);
    let joiner = joiner(&mut sim);
    let _unread = joiner.subscribe();
    let mut steady = joiner.subscribe();
    while !joiner.is_synced() {
        assert!(sim.elapsed() < 10 * SECOND);
        sim.run_for(SECOND / 20);
        for _ in 0..50 {
            assert!(!matches!(steady.try_next(), Some(Err(_))), "events were lost");
        }
    }
}
