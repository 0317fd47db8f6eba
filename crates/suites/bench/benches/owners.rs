//! Times choosing three owners for one key. Run `cargo bench --bench owners` in this folder.

use divan::Bencher;
use tidings_core::{Address, Config, Instant, Member, Node, NodeId, Snapshot};

const REPLICAS: usize = 3;

fn main() {
    divan::main();
}

/// A snapshot of this many live members, with names like those of a StatefulSet's pods.
fn cluster(members: usize) -> Snapshot {
    let id = |number| NodeId::new(format!("orders-store-{number}"), 1, Address::new("127.0.0.1", 7000));
    let node = Node::new(Config::new(id(0)), Instant::ZERO, [1; 32]).expect("the config is valid");
    let mut snapshot = node.snapshot(Instant::ZERO);
    for number in 1..members {
        let mut member = snapshot.members[0].clone();
        member.id = id(number);
        snapshot.members.push(member);
    }
    snapshot.members.sort_by(|a, b| a.id.cmp(&b.id));
    snapshot
}

fn time(bencher: Bencher<'_, '_>, members: usize, owners: for<'a> fn(&'a Snapshot, &str) -> Vec<&'a Member>) {
    let (snapshot, mut user) = (cluster(members), 0_u64);
    assert_eq!(owners(&snapshot, "user:0").len(), REPLICAS);
    let next_key = || {
        user += 1;
        format!("user:{user}")
    };
    bencher.with_inputs(next_key).bench_local_refs(|key| owners(&snapshot, key));
}

#[divan::bench(args = [20, 1000], sample_count = 2000)]
fn owners(bencher: Bencher<'_, '_>, members: usize) {
    time(bencher, members, |snapshot, key| snapshot.owners(key, REPLICAS));
}

#[divan::bench(args = [20, 1000], sample_count = 2000)]
fn owners_weighted(bencher: Bencher<'_, '_>, members: usize) {
    time(bencher, members, |snapshot, key| snapshot.owners_weighted(key, REPLICAS, |_| divan::black_box(7)));
}
