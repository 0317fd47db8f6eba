//! The core's allocations for a packet or a round depend on the bytes received and sent, not on the size of its state.

use tidings_core::{Dialect, Lifetime, invariants};

use crate::meter::{Cost, Net};

/// An input may allocate `factor` times the bytes that it receives and sends, plus `constant` bytes.
#[derive(Clone, Copy, Debug)]
struct Bound {
    factor: usize,
    constant: usize,
}

const QUIET: Bound = Bound { factor: 4, constant: 2 << 10 };
/// One input may open three offers, and each lists the members of a slice, however large the cluster is.
const NEWS: Bound = Bound { factor: 4, constant: 32 << 10 };
/// A member or a key-value takes a dozen bytes in a packet, and hundreds once it is stored and has its event. The constant
/// is for an answer with all 500 values that is packed, and then replaced by a short one in case long packets get lost.
const DENSE: Bound = Bound { factor: 64, constant: 64 << 10 };

fn assert_within(bound: Bound, what: &str, costs: &[Cost]) {
    let excess = |cost: &Cost| cost.allocated.saturating_sub(bound.factor * (cost.received + cost.sent));
    let worst = costs.iter().max_by_key(|cost| (excess(cost), cost.allocated)).expect("some input");
    println!("{what}: {} times the bytes, and {}: {worst:?}", bound.factor, excess(worst));
    assert!(worst.allocated > 0, "the allocator does not count");
    assert!(excess(worst) <= bound.constant, "{what}: {worst:?} exceeds {bound:?}");
}

/// Makes one node write `keys` values of `length` bytes, and returns the cost of each input while they spread.
fn spread(net: &mut Net, keys: usize, length: usize) -> Vec<Cost> {
    for key in 0..keys {
        net.nodes[1].set(net.now, &format!("k{key}"), &"v".repeat(length), Lifetime::Forever).expect("it fits");
    }
    let costs = net.run(10);
    invariants::convergence(&net.nodes.iter().collect::<Vec<_>>()).expect("all nodes have the values");
    costs
}

fn assert_bounded(count: usize, dialect: Dialect) {
    let check = |bound, what, costs: Vec<Cost>| assert_within(bound, &format!("{dialect:?}, {count}, {what}"), &costs);
    let mut net = Net::new(count, dialect);
    net.run(70);
    check(QUIET, "quiet", net.run(20));
    check(NEWS, "a short value", spread(&mut net, 1, 50));

    // A long answer to a datagram is built during one input and sent during the next, which would skew both costs.
    net.stop_datagrams();
    check(NEWS, "a long value", spread(&mut net, 1, 30_000));
    check(DENSE, "500 values of one byte", spread(&mut net, 500, 1));
    net.run(70);
    check(QUIET, "quiet with 500 values", net.run(20));

    let mut net = Net::new(count, dialect);
    net.stop_datagrams();
    check(DENSE, "joining", net.run(10));
}

#[test]
fn allocation_per_input_is_bounded_with_10_members() {
    assert_bounded(10, Dialect::Tidings);
}

#[test]
fn allocation_per_input_is_bounded_with_200_members() {
    assert_bounded(200, Dialect::Tidings);
}

#[test]
fn allocation_per_input_is_bounded_in_aiocluster_dialect() {
    assert_bounded(30, Dialect::Aiocluster);
}
