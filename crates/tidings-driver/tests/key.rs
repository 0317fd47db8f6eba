//! Clusters with a key.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use tempfile::TempDir;
use tidings_conformance::key::{KeyFile, NEW, OLD, STEPS};
use tidings_core::{Batch, Lifetime, SetError};
use tidings_driver::internal::notices;
use tidings_driver::{Encryption, WriteError};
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
            assert!(
                node.encryption() == Encryption::Key && stats.core.datagrams_unanswered > 0,
                "seed {seed}: {stats:?}"
            );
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

/// The ways in which a list of seeds can name the hosts.
#[derive(Clone, Copy, Debug)]
enum Seeds {
    Addresses,
    HostNames,
    OneName,
    /// Each host lists the addresses of all seeds but itself.
    OtherAddresses,
    OtherHostNames,
}

const ALL_WAYS: [Seeds; 5] =
    [Seeds::Addresses, Seeds::HostNames, Seeds::OneName, Seeds::OtherAddresses, Seeds::OtherHostNames];

/// Hosts that all have the same seeds. Those whose names begin with `stale` have another key, and those whose
/// names end with `disk` remember their members.
struct Fleet {
    sim: Sim,
    pods: Pods,
    stale_file: KeyFile,
    _current_file: KeyFile,
    _folder: TempDir,
}

impl Fleet {
    /// Only the hosts in `first` start at once. [`Sim::restart`] starts the `later` ones.
    fn new(seed: u64, way: Seeds, seeds: &[&str], first: &[&str], later: &[&str]) -> Fleet {
        let (mut sim, pods) = (Sim::new(seed), Pods::default());
        let (current_file, stale_file) = (KeyFile::new(&[NEW]), KeyFile::new(&[OLD]));
        let list = Rc::new(RefCell::new(Vec::<String>::new()));
        let folder = tempfile::tempdir().expect("a folder");
        let omits_itself = matches!(way, Seeds::OtherAddresses | Seeds::OtherHostNames);
        for name in first.iter().chain(later) {
            let omitted = seeds.iter().position(|seed| omits_itself && seed == name);
            let members = name.ends_with("disk").then(|| folder.path().join(name));
            let path = if name.starts_with("stale") { stale_file.path() } else { current_file.path() }.to_owned();
            let list = Rc::clone(&list);
            pods.start(&mut sim, name, move |builder| {
                let mut list = list.borrow().clone();
                if let Some(position) = omitted.filter(|position| *position < list.len()) {
                    list.remove(position);
                }
                let builder = builder.seeds(list).key_file(&path);
                match &members {
                    Some(file) => builder.remember_members(file),
                    None => builder,
                }
            });
            sim.crash(name);
        }

        sim.set_name("all", seeds.iter().copied());
        *list.borrow_mut() = match way {
            Seeds::Addresses | Seeds::OtherAddresses => {
                seeds.iter().map(|name| format!("{}:7000", sim.change_address(name))).collect()
            }
            Seeds::HostNames | Seeds::OtherHostNames => seeds.iter().map(|name| format!("{name}:7000")).collect(),
            Seeds::OneName => vec!["all:7000".to_owned()],
        };
        first.iter().for_each(|name| sim.restart(name));
        Fleet { sim, pods, stale_file, _current_file: current_file, _folder: folder }
    }

    #[track_caller]
    fn sync(&mut self, names: &[&str], limit: Duration) -> Duration {
        self.sim.run_until(limit, || names.iter().all(|name| self.pods.is_synced(name)))
    }

    fn is_outvoted(&self, name: &str) -> bool {
        notices(&self.pods.node(name)).iter().any(|notice| notice.topic.code == "seeds-refuse-key")
    }
}

#[test]
fn stale_minority_waits_until_it_gets_the_current_key() {
    let (healthy, stale) = (["a", "b", "c"], ["stale-1", "stale-2"]);
    for (seed, way) in (1..=10).zip(ALL_WAYS.into_iter().cycle()) {
        let seeds = if seed <= 5 { &["a", "stale-1"][..] } else { &["a", "b", "c", "stale-1", "stale-2"] };
        let mut fleet = Fleet::new(seed, way, seeds, &healthy, &stale);
        fleet.sync(&healthy, 10 * SECOND);
        stale.iter().for_each(|name| fleet.sim.restart(name));
        fleet.sim.run_for(MINUTE);

        // A restart of the healthy seed does not end the wait.
        fleet.sim.crash("a");
        fleet.sim.run_for(10 * SECOND);
        fleet.sim.restart("a");
        fleet.sim.run_for(MINUTE);
        for name in stale {
            assert_eq!(fleet.pods.node(name).live_nodes().len(), 2, "{way:?} {seeds:?}");
            assert!(!fleet.pods.is_synced(name) && fleet.is_outvoted(name), "{way:?} {seeds:?}: {name}");
        }

        fleet.stale_file.write(&[NEW]);
        for name in stale {
            fleet.pods.node(name).force_reload_key().expect("a valid file");
        }
        fleet.sync(&stale, 10 * SECOND);
        fleet.sim.run_for(10 * SECOND);
        assert!(stale.iter().all(|name| !fleet.is_outvoted(name) && fleet.pods.node(name).live_nodes().len() == 5));
    }
}

#[test]
fn stale_host_is_no_seed_just_because_another_remembers_it() {
    let (all, stale) = (["a", "b", "stale-1-disk", "stale-2-disk"], ["stale-1-disk", "stale-2-disk"]);
    let mut fleet = Fleet::new(1, Seeds::HostNames, &["a"], &[], &all);
    fleet.stale_file.write(&[NEW]);
    all.iter().for_each(|name| fleet.sim.restart(name));
    fleet.sim.run_for(30 * SECOND);

    stale.iter().for_each(|name| fleet.sim.crash(name));
    fleet.stale_file.write(&[OLD]);
    stale.iter().for_each(|name| fleet.sim.restart(name));
    fleet.sim.run_for(10 * SECOND);
    assert!(stale.iter().all(|name| fleet.is_outvoted(name)));

    // Whichever of them was dialled would now break a tie if it counted itself.
    for (name, other) in stale.iter().zip(stale.iter().rev()) {
        fleet.pods.node(name).set_seeds(["a:7000".to_owned(), format!("{other}:7000")]).expect("valid seeds");
    }
    fleet.sim.run_for(10 * SECOND);
    assert!(stale.iter().all(|name| fleet.is_outvoted(name) && !fleet.pods.is_synced(name)));
}

#[test]
fn stale_host_is_no_seed_just_because_another_has_lost_it() {
    let stale = ["stale-1", "stale-2"];
    for seed in 1..=8 {
        let mut fleet = Fleet::new(seed, Seeds::HostNames, &["a", "stale-1"], &["a", "stale-1", "stale-2"], &[]);
        fleet.sim.run_for(5 * SECOND);
        fleet.sim.partition(["stale-1"], ["stale-2"]);
        fleet.sim.run_for(20 * SECOND);
        fleet.sim.heal();
        fleet.sim.run_for(10 * SECOND);
        assert!(stale.iter().all(|name| fleet.is_outvoted(name)), "seed {seed}");
    }
}

#[test]
fn one_wrong_key_among_three_new_seeds_delays_nobody() {
    let seeds = ["a", "b", "stale"];
    let (same_list, other_seeds) = ALL_WAYS.split_at(3);
    for (seed, &way) in (1..=12).zip(same_list.iter().cycle()).chain((1..=8).zip(other_seeds.iter().cycle())) {
        let without = Fleet::new(seed, way, &seeds, &seeds[..2], &seeds[2..]).sync(&["a", "b"], 5 * SECOND);
        let mut fleet = Fleet::new(seed, way, &seeds, &seeds, &[]);
        let with = fleet.sync(&["a", "b"], 5 * SECOND);
        assert!(with <= without + SECOND, "seed {seed}, {way:?}: {with:?} against {without:?}");
        assert!(!fleet.pods.is_synced("stale"));
    }
}

#[test]
fn foreign_seed_holds_up_a_cold_start_only_while_it_is_there() {
    for (seed, way) in (1..=10).zip(ALL_WAYS.into_iter().cycle()) {
        let mut fleet = Fleet::new(seed, way, &["a", "stale"], &["a", "b", "stale"], &[]);
        fleet.sim.run_for(MINUTE);
        assert!(fleet.is_outvoted("a") && fleet.is_outvoted("b"), "{way:?}");

        if seed <= 5 {
            fleet.sim.crash("stale");
            fleet.sync(&["a", "b"], 35 * SECOND);
        } else {
            fleet.pods.node("b").set_seeds(["a:7000"]).expect("a valid seed");
            fleet.sync(&["a", "b"], 5 * SECOND);
        }
    }
}
