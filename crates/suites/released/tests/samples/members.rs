//! `members/1` has the files of `remember_members` as bcde5e7 wrote them, while `peer.example` still resolved.
//! f7c3bb0 wrote `members/1-dead` after five of its six peers had been killed, and ed416ff wrote
//! `members/1-hosts-dead` after both.

use std::fs;

use tempfile::TempDir;
use tidings_driver::Runtime;
use tidings_sim::runtime::{Cluster, Sim, Simulated};

use crate::{LIMIT, samples};

/// Copies the files of a sample, except the one that ends in `without`.
fn copy(sample: &str, without: Option<&str>) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for file in fs::read_dir(samples().join("members").join(sample)).unwrap().map(Result::unwrap) {
        if without.is_none_or(|without| file.path().extension() != Some(without.as_ref())) {
            fs::copy(file.path(), folder.path().join(file.file_name())).unwrap();
        }
    }
    folder
}

fn rejoins_with(sample: &str, without: Option<&str>) -> bool {
    let folder = copy(sample, without);
    let mut sim = Sim::new(1);
    sim.host("peer", || async {
        let peer = Cluster::builder("peer").listen("peer:7000").advertise("peer.example:7000");
        peer.start().await.unwrap().wait_until_stopped().await;
    });
    let node = Cluster::builder("one").listen("test:7000").seed("peer.example:7000");
    let node = node.remember_members(folder.path().join("members"));
    sim.block_on(2 * LIMIT, async { node.start().await.unwrap().wait_for_members(2, LIMIT).await.is_ok() })
}

#[test]
fn released_hosts_file_leads_to_the_cluster_while_dns_fails() {
    for sample in ["1", "1-hosts-dead"] {
        assert!(rejoins_with(sample, None), "{sample}");
        assert!(!rejoins_with(sample, Some("hosts")), "{sample}");
    }
}

fn expects_more_members_with(sample: &str, seed: &str, without: Option<&str>) -> bool {
    let folder = copy(sample, without);
    let mut sim = Sim::new(1);
    sim.host("peer", || async {
        Cluster::builder("peer").listen("peer:7000").start().await.unwrap().wait_until_stopped().await;
    });

    let node = Cluster::builder("one").listen("test:7000").seed(seed);
    let node = node.remember_members(folder.path().join("members"));
    sim.block_on(2 * LIMIT, async {
        let node = node.start().await.unwrap();
        let nobody = node.group(|_| false).hold(10 * LIMIT);
        Simulated::sleep(LIMIT).await;
        nobody.load().is_inconclusive()
    })
}

#[test]
fn released_file_of_the_dead_keeps_a_node_from_waiting_for_them() {
    for (sample, seed) in [("1-dead", "10.0.0.2:7000"), ("1-hosts-dead", "peer.example:7000")] {
        assert!(!expects_more_members_with(sample, seed, None), "{sample}");
        assert!(expects_more_members_with(sample, seed, Some("dead")), "{sample}");
    }
}
