//! When other members see a batch whole.

use tidings_core::Batch;
use tidings_sim::runtime::{Cluster, Sim};

use super::{MINUTE, has_all, quiet_cluster};

/// Writes a batch of two new keys, of 5 bytes each.
fn write_pair(writer: &Cluster, number: usize, value_bytes: usize) {
    let value = "v".repeat(value_bytes);
    let batch = Batch::new().set(format!("x{number:04}"), &value).set(format!("y{number:04}"), &value);
    writer.write(batch).expect("a valid batch");
}

/// Runs until all nodes hold what the first has written. Returns whether one of them showed half of a pair meanwhile.
fn shows_half_a_pair(sim: &mut Sim, nodes: &[Cluster]) -> bool {
    let writer = &nodes[0];
    let mut is_seen = false;
    sim.run_until(MINUTE, || {
        is_seen |= nodes.iter().filter_map(|node| node.node_state(&writer.id())).any(|state| state.entries() % 2 == 1);
        nodes.iter().all(|node| has_all(node, writer))
    });
    is_seen
}

#[test]
fn batches_are_atomic_while_lag_is_within_400_bytes() {
    let mut sim = Sim::new(1);
    let nodes = quiet_cluster(&mut sim, ["a", "b", "c", "d", "e"]);
    sim.set_loss(0.2);
    let id = nodes[0].id();
    let room = 400 - id.name().len() - id.gossip_advertise_addr().host().len();
    for burst in 0..40 {
        let pairs = 1 + burst % 8;
        for pair in 0..pairs {
            write_pair(&nodes[0], 8 * burst + pair, room / (2 * pairs) - 16 - 5);
        }
        assert!(!shows_half_a_pair(&mut sim, &nodes), "burst {burst}");
    }
}

#[test]
fn lagging_member_shows_partial_batch_until_caught_up() {
    let mut sim = Sim::new(1);
    let nodes = quiet_cluster(&mut sim, ["a", "b"]);
    for number in 0..3_000 {
        write_pair(&nodes[0], number, 40 + number % 7);
    }
    assert!(shows_half_a_pair(&mut sim, &nodes));
    assert_eq!(nodes[1].node_state(&nodes[0].id()).map(|state| state.len()), Some(6_000));
}
