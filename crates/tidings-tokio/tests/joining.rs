//! Tests `join` when the core aborts its dial, in virtual time.

use std::future::pending;
use std::time::Duration;

use tidings_sim::runtime::{Builder, Cluster, Runtime, Sim, Simulated};

const MINUTE: Duration = Duration::from_secs(60);
const SECOND: Duration = Duration::from_secs(1);

fn start(sim: &mut Sim, configure: fn(Builder) -> Builder) -> Cluster {
    let builder = configure(Cluster::builder("joiner").listen("test:7000"));
    sim.block_on(MINUTE, builder.start()).expect("the node starts")
}

#[test]
fn join_succeeds_if_the_seed_dial_that_it_shares_loses_its_slot() {
    // The dials of the seeds take both slots, and the dial of "third" displaces one of them.
    for seed in ["first", "second"] {
        let mut sim = Sim::new(1);
        sim.set_latency(SECOND / 2..=SECOND / 2);
        for name in ["first", "second", "third"] {
            sim.host(name, move || async move {
                let _node =
                    Cluster::builder(name).listen(format!("{name}:7000")).start().await.expect("the node starts");
                pending::<()>().await;
            });
        }
        let node = start(&mut sim, |it| it.seed("first").seed("second").config(|it| it.max_concurrent_gossip = 2));
        sim.run_until(SECOND, || node.stats().driver.dialled == 2);

        sim.block_on(MINUTE, async move {
            let (shared, third) = tokio::join!(node.join([seed]), node.join(["third"]));
            assert_eq!(shared.expect("the seed answers").name(), seed);
            assert_eq!(third.expect("the third answers").name(), "third");
            assert!(node.stats().driver.dialled_outcomes.cancelled > 0, "no dial was displaced");
        });
    }
}

#[test]
fn join_returns_promptly_if_its_dial_times_out_before_it_starts() {
    let mut sim = Sim::new(1);
    let node = start(&mut sim, |builder| builder.connect_timeout(SECOND / 200));
    sim.set_task_delay(1.0, SECOND / 60);

    sim.block_on(MINUTE, async move {
        for _ in 0..20 {
            let began = Simulated::now();
            node.join(["test:1"]).await.expect_err("nobody listens there");
            let took = Simulated::now() - began;
            assert!(took < SECOND, "{took:?}");
        }
        assert!(node.stats().driver.dialled < 20, "all dials started in time");
    });
}
