//! The shared map loses no value at a restart, and revives none.

use std::time::Duration;

use tidings_driver::{MapHandover, SharedEntry, SharedMap, internal};
use tidings_sim::runtime::Sim;

use super::pods::Pods;
use super::{MINUTE, SECOND, with_bandwidth};

/// Participants with the seeds `a` and `b`.
struct Site {
    sim: Sim,
    pods: Pods,
}

impl Site {
    fn new(seed: u64) -> Site {
        Site { sim: Sim::new(seed), pods: Pods::default() }
    }

    fn start(&mut self, name: &str, saved: &[SharedEntry]) {
        let saved = saved.to_vec();
        let seeds = ["a:7000", "b:7000"];
        self.pods.start(&mut self.sim, name, move |builder| builder.seeds(seeds).restore_shared_map(saved.clone()));
    }

    /// Returns a node's map at the moment when it has opened.
    fn opened(&mut self, name: &str) -> SharedMap {
        self.sim.run_until(2 * MINUTE, || self.pods.is_synced(name));
        let map = self.pods.node(name).shared_map().expect("it has a map");
        self.sim.run_until(MINUTE, || map.is_open());
        map
    }

    /// Returns how long the leave took.
    fn leave(&mut self, name: &str) -> Duration {
        let (node, began) = (self.pods.node(name), self.sim.elapsed());
        self.sim.block_on(MINUTE, async move { node.leave().await });
        self.pods.crash(&mut self.sim, name);
        self.sim.elapsed() - began
    }

    fn is_warned(&self, name: &str) -> bool {
        internal::notices(&self.pods.node(name)).iter().any(|notice| notice.topic.code == "shared-set-aside")
    }
}

fn keys(entries: &[SharedEntry]) -> Vec<&str> {
    entries.iter().map(|entry| &*entry.key).collect()
}

/// Returns a value that was written in 2023.
fn old_value(key: &str) -> SharedEntry {
    SharedEntry::new(key, Some("value".into()), 1_700_000_000_000)
}

/// Returns what a host has saved before 10,000 deletions, and what the others have saved afterwards.
fn old_and_current() -> (Vec<SharedEntry>, Vec<SharedEntry>) {
    let position = SharedEntry::new("position", Some("7".into()), 7);
    let ancient = SharedEntry::new("ancient", None, old_value("").stamp - 1);
    let mut old = vec![old_value("admins/eve"), ancient, old_value("config")];

    let mut site = Site::new(1);
    ["a", "b"].iter().for_each(|name| site.start(name, &old));
    let map = site.opened("a");
    map.delete("admins/eve").expect("the write fits");
    (0..10_000).for_each(|number| drop(map.delete(&format!("job/{number}")).expect("the write fits")));
    assert_eq!(map.entry("admins/eve"), None);

    old.extend([old_value("only-here"), position]);
    (old, map.entries())
}

#[test]
fn host_with_old_data_revives_nothing() {
    let (old, mut current) = old_and_current();
    for seed in 0..2 {
        // A key that is set again leaves room in the list of deletions.
        current.pop();
        let mut site = Site::new(seed);
        ["a", "b"].iter().for_each(|name| site.start(name, &current));
        let peer = site.opened("a");

        site.start("old", &old);
        site.start("new", &[]);
        let map = site.opened("old");
        assert_eq!(keys(&map.list("")), ["config", "position"]);
        site.sim.run_for(20 * SECOND);
        assert_eq!(keys(&peer.list("")), ["config", "position"]);
        assert!(site.is_warned("old") && !site.is_warned("a") && !site.is_warned("new"));
        assert_eq!(keys(&map.set_aside()), ["admins/eve", "only-here"]);

        map.set("only-here", "value").unwrap();
        map.delete("admins/eve").unwrap();
        site.sim.run_for(20 * SECOND);
        assert_eq!(keys(&peer.list("")), ["config", "only-here", "position"]);
        assert!(!site.is_warned("old"));
    }
}

#[test]
fn cluster_that_is_restored_from_its_disks_opens_with_all_values_and_no_deleted_one() {
    let (old, current) = old_and_current();
    for (seed, saved_at_b) in [&current[..], &[], &old[..3]].into_iter().enumerate() {
        let mut site = Site::new(seed as u64);
        for (name, saved) in [("a", &current[..]), ("b", saved_at_b), ("c", &current), ("d", &[])] {
            site.start(name, saved);
        }
        site.sim.run_for(Duration::from_millis(1));

        let maps = ["a", "b", "c", "d"].map(|name| site.pods.node(name).shared_map().unwrap());
        site.sim.run_until(10 * SECOND, || {
            assert!(maps[0].get("config").is_some(), "a restored value can be read throughout");
            for map in maps.iter().filter(|map| map.is_open()) {
                assert!(map.get("config").is_some() && map.get("admins/eve").is_none(), "{map:?}");
            }
            maps.iter().all(SharedMap::is_open)
        });
        site.sim.run_for(10 * SECOND);
        assert_eq!(["a", "b"].map(|name| site.is_warned(name)), [false, seed == 2]);
    }
}

#[test]
fn value_that_only_one_host_has_saved_spreads_after_few_deletions() {
    let mut site = Site::new(1);
    ["a", "b"].iter().for_each(|name| site.start(name, &[]));
    let peer = site.opened("a");
    (0..2_000).for_each(|number| drop(peer.delete(&number.to_string()).unwrap()));

    site.start("old", &[old_value("only-here")]);
    site.sim.run_until(MINUTE, || peer.get("only-here").is_some());
}

#[test]
fn write_behind_a_partition_outlasts_many_deletions() {
    let mut site = Site::new(1);
    ["a", "b"].iter().for_each(|name| site.start(name, &[]));
    let (a, b) = (site.opened("a"), site.opened("b"));
    site.sim.partition(["a"], ["b"]);
    b.set("written", "value").unwrap();
    site.sim.run_for(SECOND);
    (0..4_100).for_each(|number| drop(a.delete(&number.to_string()).unwrap()));

    site.sim.run_for(2 * MINUTE);
    site.sim.heal();
    site.sim.run_until(2 * MINUTE, || a.get("written").is_some());
}

#[test]
fn map_survives_a_quick_roll_that_begins_at_the_only_seed() {
    for (seed, size) in (0..6).zip([2, 3].into_iter().cycle()) {
        let mut site = Site::new(seed);
        let names = &["a", "b", "c"][..size];
        for name in names {
            site.pods.start(&mut site.sim, name, |builder| builder.shared_map(true).seed("a:7000"));
        }
        site.opened("a").set("flag", "on").unwrap();
        site.sim.run_for(2 * MINUTE);

        for name in names {
            site.leave(name);
            site.sim.restart(name);
            site.opened(name);
        }
        site.sim.run_for(20 * SECOND);
        assert!(names.iter().all(|name| site.opened(name).get("flag").is_some()), "seed {seed}");
    }
}

#[test]
fn participants_that_leave_together_hand_the_map_to_one_that_stays() {
    let mut site = Site::new(1);
    for name in ["a", "b", "c"] {
        site.pods.start(&mut site.sim, name, |builder| builder.shared_map(true).seed("a:7000"));
    }
    let map = site.opened("a");
    (0..20).for_each(|number| drop(map.set(&number.to_string(), &"v".repeat(16_000)).unwrap()));
    site.sim.run_for(2 * MINUTE);
    site.leave("a");
    site.sim.restart("a");
    let map = site.opened("a");

    let [b, c] = ["b", "c"].map(|name| site.pods.node(name));
    site.sim.block_on(MINUTE, async move { futures_lite::future::zip(b.leave(), c.leave()).await });
    assert_eq!(map.stats().values, 20);
}

#[test]
fn map_delays_a_leave_by_at_most_a_second() {
    type Fault = fn(&mut Site);
    let cases: [(Fault, Duration); 4] = [
        (|_| {}, SECOND / 4),
        (|site| _ = site.leave("b"), SECOND),
        (|site| site.sim.partition(["a"], ["b"]), SECOND),
        (
            |site| {
                site.sim.partition(["a"], ["b"]);
                site.sim.run_for(MINUTE);
            },
            SECOND,
        ),
    ];
    for (fault, allowed) in cases {
        let [with_entries, without] = [&[old_value("flag")][..], &[]].map(|saved| {
            let mut site = Site::new(1);
            ["a", "b"].iter().for_each(|name| site.start(name, saved));
            site.sim.run_for(MINUTE);
            fault(&mut site);
            site.leave("a")
        });
        assert!(with_entries <= without + allowed, "{with_entries:?} instead of {without:?}");
    }
}

#[test]
fn replacement_on_a_thin_link_gets_the_whole_map_or_keeps_it_closed() {
    for (leave_timeout, is_in_time) in [(20 * SECOND, true), (4 * SECOND, false)] {
        let mut site = Site::new(1);
        site.pods.start(&mut site.sim, "a", move |builder| builder.shared_map(true).leave_timeout(leave_timeout));
        let old = site.opened("a");
        (0..64).for_each(|number| drop(old.set(&number.to_string(), &"v".repeat(16_000)).unwrap()));
        site.sim.run_for(2 * MINUTE);

        site.sim.set_links(with_bandwidth(250_000));
        site.start("new", &[]);
        let node = site.pods.node("a");
        site.sim.run_until(MINUTE, || node.live_nodes().len() == 2);
        let report = site.sim.block_on(MINUTE, async move { node.leave().await });
        site.sim.run_for(2 * MINUTE);

        let new = site.pods.node("new").shared_map().unwrap();
        assert_eq!((new.is_open(), new.stats().values == 64), (is_in_time, is_in_time));
        assert!(!report.timed_out);
        let handover = if is_in_time { MapHandover::Complete } else { MapHandover::Unfinished };
        assert_eq!(report.shared_map, Some(handover));

        // The old one's saved entries end the wait.
        site.start("b", &old.entries());
        assert_eq!(site.opened("new").stats().values, 64);
    }
}
