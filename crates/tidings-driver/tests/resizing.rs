//! Members that stop beside a silent one, and partners in a cluster that grows.

use tidings_core::Dialect;
use tidings_driver::{Direction, Transport};
use tidings_sim::runtime::{Runtime, Sim, Simulated};

use super::pods::{Pods, names};
use super::{MINUTE, SECOND};

#[test]
fn leaving_beside_a_silent_member_takes_at_most_two_seconds() {
    for seed in 0..48 {
        let mut sim = Sim::new(seed);
        let pods = Pods::default();
        let names = names("node", 6);
        let transport = if seed % 3 == 0 { Transport::Udp } else { Transport::Tcp };
        let dialect = if seed % 3 == 2 { Dialect::Aiocluster } else { Dialect::Tidings };
        for name in &names {
            pods.start(&mut sim, name, move |node| node.seed("node-0:7000").transport(transport).dialect(dialect));
        }
        sim.run_for(10 * SECOND);
        if seed % 2 == 0 {
            sim.pause("node-5");
        } else {
            sim.partition(["node-5"], names[..5].iter().map(String::as_str));
        }
        sim.run_for(SECOND * u32::try_from(seed / 6).expect("a small number") / 4);
        let start = sim.elapsed();
        let leaver = pods.node("node-1");
        let report = sim.block_on(MINUTE, async move { leaver.leave().await });
        let took = sim.elapsed() - start;
        assert!(took <= 2 * SECOND && !report.timed_out, "seed {seed}: {took:?}, {report:?}");
    }
}

#[test]
fn the_first_members_replace_their_partners_when_the_cluster_has_doubled() {
    let mut sim = Sim::new(1);
    let pods = Pods::default();
    let old = names("old", 7);
    for group in [&old, &names("new", 21)] {
        for name in group {
            pods.start(&mut sim, name, |builder| builder.seed("old-0:7000").transport(Transport::Tcp));
        }
        sim.run_for(8 * SECOND);
    }
    let grown_at = sim.block_on(SECOND, async { Simulated::now() });
    sim.run_for(4 * SECOND);
    let mut calls: Vec<_> = old.iter().flat_map(|name| pods.node(name).recent_exchanges()).collect();
    calls.retain(|call| call.direction == Direction::Dialled && call.ended > grown_at);
    let to_old = calls.iter().filter(|call| call.address.host().starts_with("old")).count();
    assert!(to_old * 2 < calls.len(), "a quarter of the members get {to_old} of {} calls", calls.len());
}
