//! Remembered members lead a node back to its own cluster, to all of it, and to no other.

use std::cell::Cell;
use std::fs;
use std::rc::Rc;

use tempfile::TempDir;
use tidings_sim::runtime::Sim;

use super::pods::Pods;
use super::{MINUTE, SECOND};

/// Hosts whose nodes all remember their members.
struct Site {
    sim: Sim,
    pods: Pods,
    folder: TempDir,
}

impl Site {
    fn new() -> Site {
        Site { sim: Sim::new(1), pods: Pods::default(), folder: tempfile::tempdir().expect("a folder") }
    }

    /// Starts a node, and returns the seed that its next run will have. An empty one stands for none.
    fn start(&mut self, name: &str, seed: &'static str) -> Rc<Cell<&'static str>> {
        let file = self.folder.path().join(name);
        let seed = Rc::new(Cell::new(seed));
        let next_seed = Rc::clone(&seed);
        self.pods.start(&mut self.sim, name, move |builder| {
            builder.seeds(Vec::from_iter(seed.get().split_whitespace())).remember_members(&file)
        });
        next_seed
    }

    fn restart(&mut self, name: &str) {
        self.pods.crash(&mut self.sim, name);
        self.sim.restart(name);
    }

    fn copy_files(&self, original: &str, copy: &str) {
        let files: Vec<_> = fs::read_dir(&self.folder).expect("a folder").flatten().map(|file| file.path()).collect();
        for file in files.iter().filter(|file| file.file_stem().is_some_and(|stem| stem == original)) {
            fs::copy(file, file.with_file_name(copy).with_extension(file.extension().unwrap_or_default()))
                .expect("a copy");
        }
    }

    fn leave(&mut self, name: &str) {
        let node = self.pods.node(name);
        self.sim.block_on(MINUTE, async move { node.leave().await });
    }

    /// Returns the names of the members that are live at `reader`.
    fn live(&self, reader: &str) -> String {
        let live = self.pods.node(reader).live_nodes();
        let mut names: Vec<_> = live.iter().map(|id| id.name()).collect();
        names.sort_unstable();
        names.join(" ")
    }
}

fn sole_seed_restarted_without_network() -> Site {
    let mut site = Site::new();
    site.start("seed", "seed");
    site.start("old", "seed");
    site.sim.run_for(10 * SECOND);

    site.sim.partition(["seed"], ["old"]);
    site.restart("seed");
    site
}

#[test]
fn sole_seed_waits_for_a_late_network() {
    for seconds in [5, 45] {
        let mut site = sole_seed_restarted_without_network();
        site.sim.run_for(seconds * SECOND);
        assert!(!site.pods.is_synced("seed"));

        site.sim.heal();
        site.sim.run_until(5 * SECOND, || site.pods.is_synced("seed"));
        assert_eq!(site.live("seed"), "old seed");
    }
}

#[test]
fn sole_seed_gives_up_on_silent_members_after_a_minute() {
    let mut site = sole_seed_restarted_without_network();
    let took = site.sim.run_until(2 * MINUTE, || site.pods.is_synced("seed"));
    assert!((MINUTE..MINUTE + SECOND).contains(&took), "{took:?}");
}

/// Starts the clusters of "east" and "west", with "host" in the first, and returns the next seed of that host.
fn two_clusters() -> (Site, Rc<Cell<&'static str>>) {
    let mut site = Site::new();
    site.start("east", "east");
    site.start("west", "west");
    let seed = site.start("host", "east");
    site.sim.run_for(10 * SECOND);
    (site, seed)
}

#[test]
fn host_that_left_and_got_other_seeds_does_not_merge_the_clusters() {
    for delay in [3 * SECOND / 2, 3 * MINUTE] {
        let (mut site, seed) = two_clusters();
        site.leave("host");
        seed.set("west");

        site.sim.partition(["host"], ["west"]);
        for _ in 0..2 {
            site.restart("host");
            site.sim.run_for(delay);
        }
        site.sim.heal();
        site.sim.run_for(2 * MINUTE);

        assert_eq!([site.live("east"), site.live("west")], ["east", "host west"]);
    }
}

#[test]
fn copied_files_do_not_merge_the_clusters_while_the_new_seeds_are_late() {
    let (mut site, _) = two_clusters();
    site.copy_files("host", "clone");
    site.start("clone", "west");
    site.sim.partition(["clone"], ["west"]);
    site.sim.run_for(20 * SECOND);
    site.sim.heal();
    site.sim.run_for(2 * MINUTE);

    assert_eq!([site.live("east"), site.live("west")], ["east host", "clone west"]);
}

#[test]
fn copy_without_seeds_stays_alone_and_keeps_the_members_for_its_seeds_return() {
    let (mut site, _) = two_clusters();
    site.start("peer", "east");
    site.sim.run_for(MINUTE);
    site.copy_files("host", "drill");

    let seed = site.start("drill", "");
    for _ in 0..2 {
        site.sim.run_until(SECOND, || site.pods.is_synced("drill"));
        site.sim.run_for(2 * MINUTE);
        assert_eq!([site.live("east"), site.live("drill")], ["east host peer", "drill"]);
        site.restart("drill");
    }

    site.leave("east");
    seed.set("east");
    site.restart("drill");
    site.sim.run_for(5 * SECOND);
    assert_eq!(site.live("drill"), "drill host peer");
}

#[test]
fn node_that_never_starts_with_seeds_or_is_now_the_only_seed_dials_its_members() {
    for (first_seed, next_seed) in [("", ""), ("east", "late")] {
        let (mut site, _) = two_clusters();
        let seed = site.start("late", first_seed);
        site.sim.run_for(SECOND);
        site.pods.node("late").set_seeds(["east"]).expect("a valid seed");
        site.sim.run_for(MINUTE);
        site.leave("late");

        seed.set(next_seed);
        site.restart("late");
        site.sim.run_for(5 * SECOND);
        assert_eq!(site.live("late"), "east host late", "after {first_seed:?}");
    }
}

#[test]
fn rolling_change_of_the_port_keeps_one_cluster() {
    let mut site = Site::new();
    let ports = FOUR.map(|name| {
        let (file, port) = (site.folder.path().join(name), Rc::new(Cell::new(7000)));
        let next_port = Rc::clone(&port);
        site.pods.start(&mut site.sim, name, move |builder| {
            builder.listen(format!("{name}:{}", port.get())).seeds(["a", "b"]).remember_members(&file)
        });
        next_port
    });
    site.sim.run_for(MINUTE);

    for (name, port) in FOUR.into_iter().zip(ports) {
        site.leave(name);
        port.set(7100);
        site.restart(name);
        site.sim.run_for(5 * SECOND);
        assert_eq!(site.live(name), "a b c d", "at {name}");
    }
}

#[test]
fn seed_at_another_port_of_the_same_host_may_be_another_clusters() {
    let (mut site, seed) = two_clusters();
    site.leave("host");
    seed.set("east:7100");
    site.restart("host");
    site.sim.run_for(2 * MINUTE);
    assert_eq!(site.live("host"), "host");
}

#[test]
fn last_to_leave_does_not_miss_those_that_left_before_it() {
    for (has_peer_left, is_in_doubt) in [(true, false), (false, true)] {
        let mut site = Site::new();
        site.start("first", "");
        site.start("peer", "first");
        site.sim.run_for(10 * SECOND);
        if has_peer_left {
            site.leave("peer");
        }
        site.pods.crash(&mut site.sim, "peer");
        site.sim.run_for(SECOND);
        site.leave("first");

        site.restart("first");
        site.sim.run_for(SECOND);
        let nobody = site.pods.node("first").group(|_| false).hold(60 * MINUTE);
        site.sim.run_for(20 * SECOND);
        assert_eq!(nobody.load().is_inconclusive(), is_in_doubt);
    }
}

#[test]
fn members_are_still_remembered_after_a_run_with_a_mistyped_seed() {
    let (mut site, seed) = two_clusters();
    site.start("peer", "east");
    site.sim.run_for(10 * SECOND);
    site.leave("host");
    site.leave("east");

    seed.set("eats");
    site.restart("host");
    site.sim.run_for(10 * SECOND);
    assert_eq!(site.live("host"), "host");
    site.leave("host");

    seed.set("east");
    site.restart("host");
    site.sim.run_for(3 * SECOND);
    assert_eq!(site.live("host"), "host peer");
}

const FOUR: [&str; 4] = ["a", "b", "c", "d"];

fn restarted_in_a_partition_without_a_seed() -> Site {
    let mut site = Site::new();
    for name in ["seed"].into_iter().chain(FOUR) {
        site.start(name, "seed");
    }
    site.sim.run_for(10 * SECOND);
    site.leave("seed");

    site.sim.partition(["a", "b"], ["c", "d"]);
    site.sim.run_for(70 * SECOND);
    FOUR.into_iter().for_each(|name| site.restart(name));
    site
}

#[test]
fn nodes_that_restart_after_a_partition_form_one_cluster() {
    let mut site = restarted_in_a_partition_without_a_seed();
    site.sim.heal();
    site.sim.run_until(10 * SECOND, || FOUR.iter().all(|name| site.pods.is_synced(name)));
    assert_eq!(FOUR.map(|name| site.live(name)), ["a b c d"; 4]);
}

#[test]
fn partition_that_outlasts_two_restarts_still_heals() {
    let mut site = restarted_in_a_partition_without_a_seed();
    site.sim.run_for(MINUTE);
    FOUR.into_iter().for_each(|name| site.restart(name));
    site.sim.run_for(MINUTE);

    site.sim.heal();
    site.sim.run_for(MINUTE);
    assert_eq!(FOUR.map(|name| site.live(name)), ["a b c d"; 4]);
}

#[test]
fn members_with_host_names_find_each_other_after_a_restart_without_dns() {
    const HOSTS: [&str; 3] = ["a", "b", "c"];
    let mut site = Site::new();
    for host in HOSTS {
        let file = site.folder.path().join(host);
        let name = format!("{host}.example");
        let address = format!("{name}:7000");
        site.pods.start(&mut site.sim, host, move |builder| {
            builder.advertise(address.as_str()).seed("a.example:7000").remember_members(&file)
        });
        site.sim.set_name(&name, [host]);
    }
    site.sim.run_for(MINUTE);

    for host in HOSTS {
        site.sim.set_name(&format!("{host}.example"), []);
        site.pods.crash(&mut site.sim, host);
    }
    HOSTS.into_iter().for_each(|host| site.sim.restart(host));
    site.sim.run_for(10 * SECOND);

    for host in HOSTS {
        assert_eq!(site.live(host), "a b c");
        assert!(site.pods.is_synced(host));
    }
}
