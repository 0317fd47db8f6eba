//! An owner sends a long value to a reader only once, even if the reader cannot simply pull it.

use tidings_sim::runtime::{Cluster, Sim};

use super::{MINUTE, SECOND, fill, has_all, quiet_cluster, start, start_with};
use crate::with_bandwidth;

const LONG: usize = 60_000;

/// Returns how many long values fit in the bytes that a node has sent.
fn long_values_sent(node: &Cluster) -> u64 {
    node.stats().core.bytes_sent / LONG as u64
}

#[test]
fn restarted_member_sends_its_long_value_once_while_its_former_process_is_still_listed() {
    let mut sim = Sim::new(1);
    let [reader, _former] = quiet_cluster(&mut sim, ["a", "b"]);
    sim.pause("b");
    let owner = start_with(&mut sim, "c", |_| Cluster::builder("b").listen("c:7000").seed("a:7000"));
    fill(&owner, 1, LONG);
    sim.run_until(MINUTE, || has_all(&reader, &owner));
    assert_eq!(long_values_sent(&owner), 1);
}

#[test]
fn newcomer_sends_each_long_value_once_to_a_seed_whose_link_is_saturated() {
    for seed in 1..=10 {
        let mut sim = Sim::new(seed);
        // On a thinner link, the first value takes longer than the 3 s after which the seed asks again.
        sim.set_links(with_bandwidth(70_000));
        let reader = start(&mut sim, "a");
        fill(&reader, 6, LONG);
        let owner = start(&mut sim, "b");
        fill(&owner, 3, LONG);
        sim.run_until(MINUTE, || has_all(&reader, &owner) && has_all(&owner, &reader));
        sim.run_for(5 * SECOND);
        assert_eq!(long_values_sent(&owner), 3, "seed {seed}");
    }
}
