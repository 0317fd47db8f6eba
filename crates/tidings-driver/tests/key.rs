//! Clusters with a key.

use tidings_conformance::key::{KeyFile, OLD, STEPS};
use tidings_core::{Batch, Lifetime, SetError};
use tidings_driver::WriteError;
use tidings_sim::runtime::{Cluster, Sim};

use super::pods::Pods;
use super::{MINUTE, SECOND};

/// Starts one node per key file, each on its own host.
fn start(sim: &mut Sim, files: &[KeyFile]) -> Vec<Cluster> {
    let (pods, names) = (Pods::default(), Vec::from_iter((0..files.len()).map(|index| format!("n{index}"))));
    for (name, file) in names.iter().zip(files) {
        let path = file.path().to_owned();
        pods.start(sim, name, move |builder| builder.seed("n0:7000").key_file(&path));
    }
    sim.run_until(MINUTE, || names.iter().all(|name| pods.has_started(name)));
    names.iter().map(|name| pods.node(name)).collect()
}

/// Whether every node has every owner's value of this key.
fn agree_on(nodes: &[Cluster], key: &str) -> bool {
    let copy = |at: &Cluster, owner: &Cluster| at.node_state(&owner.id())?.get(key).map(str::to_owned);
    nodes.iter().all(|owner| nodes.iter().all(|node| copy(node, owner).as_deref() == owner.get(key).as_deref()))
}

#[test]
fn kept_encrypted_connection_detects_a_killed_process() {
    let mut sim = Sim::new(1);
    let files = [STEPS[STEPS.len() - 1]; 4].map(KeyFile::new);
    let nodes = start(&mut sim, &files);
    // The connection is renewed twice in this time.
    sim.run_for(8 * MINUTE);
    sim.crash("n3");
    sim.run_for(2 * SECOND);
    for node in &nodes[..3] {
        let killed = node.member("n3").unwrap();
        assert!(!killed.is_live() && killed.evidence.unwrap().port_refuses);
    }
}

#[test]
fn key_rotation_succeeds_during_writes_and_packet_loss() {
    for seed in 1..=2 {
        let mut sim = Sim::new(seed);
        sim.set_loss(0.1);
        let files = [STEPS[0]; 6].map(KeyFile::new);
        let nodes = start(&mut sim, &files);
        let mut written = Vec::new();
        for step in &STEPS[1..] {
            sim.run_until(MINUTE, || agree_on(&nodes, "cluster.key"));
            for (node, file) in nodes.iter().zip(&files) {
                // At each reload, one value is in flight in a datagram and one on a connection.
                for (writer, length) in [(node, 10), (&nodes[0], 2_000)] {
                    let key = format!("key-{}", written.len());
                    writer.set(&*key, "v".repeat(length)).expect("a value that fits a packet");
                    written.push(key);
                }
                sim.run_for(SECOND / 10);
                file.write(step);
                node.reload_key().expect("all nodes have completed the previous step");
                sim.run_for(2 * SECOND);
            }
        }
        sim.run_for(30 * SECOND);
        assert_eq!(written.iter().find(|key| !agree_on(&nodes, key)), None, "seed {seed}");
        for node in &nodes {
            let stats = node.stats();
            assert!(node.is_encrypted() && stats.core.datagrams_unanswered > 0, "seed {seed}: {stats:?}");
            assert_eq!((node.live_nodes().len(), stats.events.died), (nodes.len(), 0), "seed {seed}");
        }
    }
}

#[test]
fn no_write_changes_the_published_key_ids() {
    const KEY: &str = "cluster.key";
    let mut sim = Sim::new(1);
    let pods = Pods::default();
    let file = KeyFile::new(&[OLD]);
    pods.start(&mut sim, "keyed", move |builder| builder.key_file(file.path()).key_value(KEY, "secret"));
    pods.start(&mut sim, "plain", |builder| builder);
    sim.run_for(SECOND);
    let node = pods.node("keyed");
    let ids = node.get_versioned(KEY);
    assert_ne!(node.get(KEY).as_deref(), Some("secret"));

    let reserved = SetError::ReservedKey { key: KEY.into() };
    assert_eq!(node.check_set(KEY, "secret", Lifetime::Forever), Err(reserved.clone()));
    for written in [node.set(KEY, "secret"), node.write(Batch::new().set("a", 1).set(KEY, "secret"))] {
        assert_eq!(written, Err(WriteError::Refused(reserved.clone())));
    }
    assert_eq!([node.delete(KEY), node.delete_after_ttl(KEY)], [Ok(None), Ok(None)]);
    assert!(node.write(Batch::new().delete(KEY).set("b", 2)).is_ok());
    assert_eq!((node.get_versioned(KEY), node.get("a"), node.get("b")), (ids, None, Some("2".into())));

    let plain = pods.node("plain");
    assert_eq!((plain.set(KEY, "mine"), plain.delete(KEY)), (Ok(1), Ok(Some(2))));
}
