//! `members/1` has the files of `remember_members` as bcde5e7 wrote them, while `peer.example` still resolved.

use std::fs;

use tidings_sim::runtime::{Cluster, Sim};

use crate::{LIMIT, sample};

fn rejoins_with(files: &[&str]) -> bool {
    let folder = tempfile::tempdir().unwrap();
    for name in files {
        fs::write(folder.path().join(name), sample(&format!("members/1/{name}"))).unwrap();
    }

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
    assert!(rejoins_with(&["members", "members.seeds", "members.hosts"]));
    assert!(!rejoins_with(&["members", "members.seeds"]));
}
