//! Shared keys that were written outside the cluster, or deleted behind a cut, change nothing in it.

use std::time::Duration;

use tidings_driver::{SharedEntry, SharedMap, internal};
use tidings_sim::runtime::Sim;

use super::pods::Pods;
use super::{MINUTE, SECOND};

/// The time within which maps agree.
const AGREEMENT: Duration = Duration::from_secs(15);

struct Site {
    sim: Sim,
    pods: Pods,
}

impl Site {
    fn new(seed: u64) -> Site {
        Site { sim: Sim::new(seed), pods: Pods::default() }
    }

    /// Starts participants whose only seed is the first of them.
    fn cluster<const N: usize>(&mut self, names: [&str; N]) -> [SharedMap; N] {
        for name in names {
            let seed = format!("{}:7000", names[0]);
            self.pods.start(&mut self.sim, name, move |builder| builder.shared_map(true).seed(seed.as_str()));
        }
        let maps = names.map(|name| self.opened(name));
        self.sim.run_for(5 * SECOND);
        maps
    }

    /// Returns a node's map at the moment when it has opened.
    fn opened(&mut self, name: &str) -> SharedMap {
        self.sim.run_until(MINUTE, || self.pods.is_synced(name));
        let map = self.pods.node(name).shared_map().expect("it has a map");
        self.sim.run_until(MINUTE, || map.is_open());
        map
    }

    fn join(&mut self, name: &str, seed: &str) {
        self.pods.node(name).set_seeds([format!("{seed}:7000")]).expect("a valid seed");
        self.sim.run_for(AGREEMENT);
    }

    fn set(&mut self, map: &SharedMap, key: &str, value: &str) -> SharedEntry {
        let entry = map.set(key, value).expect("the write fits");
        self.sim.run_for(SECOND);
        entry
    }

    fn has_copy(&mut self, map: &SharedMap, entry: &SharedEntry) -> bool {
        let (map, entry) = (map.clone(), entry.clone());
        self.sim.block_on(MINUTE, async move { map.wait_for_copies(&entry, 1, 5 * SECOND).await.is_ok() })
    }
}

fn text(entries: &[SharedEntry]) -> String {
    let pairs = entries.iter().filter_map(|entry| Some(format!("{}={}", entry.key, entry.value.as_ref()?)));
    Vec::from_iter(pairs).join(" ")
}

#[test]
fn lone_writes_lose_to_the_clusters_values_and_can_be_restored() {
    for seed in 0..4 {
        let mut site = Site::new(seed);
        let [a, b] = site.cluster(["a", "b"]);
        let [lone] = site.cluster(["lone"]);
        site.set(&lone, "earlier", "trial");
        for (key, value) in [("earlier", "live"), ("payments", "live"), ("limit", "5"), ("same", "1"), ("gone", "1")] {
            site.set(&a, key, value);
        }
        a.delete("gone").unwrap();
        site.sim.run_for(SECOND);

        let [refused, .., merged] = [("payments", "sandbox"), ("same", "1"), ("gone", "again"), ("new", "1")]
            .map(|(key, value)| site.set(&lone, key, value));
        let deletion = lone.delete("limit").unwrap();
        assert_eq!(lone.get("payments").as_deref(), Some("sandbox"));

        site.join("lone", "a");
        assert_eq!([&refused, &deletion, &merged].map(|entry| site.has_copy(&lone, entry)), [false, false, true]);
        for map in [&a, &b, &lone] {
            assert_eq!(text(&map.list("")), "earlier=live gone=again limit=5 new=1 payments=live same=1");
        }
        assert_eq!(text(&lone.set_aside()), "earlier=trial payments=sandbox");
        assert!(internal::notices(&site.pods.node("lone")).iter().any(|it| it.topic.code == "shared-set-aside"));

        // A program writes the key again, and an agent merges what it has stored.
        lone.set("payments", "sandbox").unwrap();
        let stamp = lone.entry("earlier").unwrap().stamp + 1;
        let taken = internal::take_written_alone(&lone).into_iter();
        let restorable = Vec::from_iter(taken.map(|entry| SharedEntry::new(entry.key, entry.value, stamp)));
        internal::adopt_entries(&lone, &restorable);
        site.sim.run_for(AGREEMENT);
        assert_eq!(text(&b.list("")), "earlier=trial gone=again limit=5 new=1 payments=sandbox same=1");
    }
}

#[test]
fn default_of_a_restarted_sole_seed_replaces_nothing() {
    for (seed, has_newcomer) in (0..6).zip([false, true].into_iter().cycle()) {
        let mut site = Site::new(seed);
        let [a, b, _] = site.cluster(["a", "b", "c"]);
        site.set(&a, "level", "debug");
        site.pods.crash(&mut site.sim, "a");
        site.sim.run_for(2 * MINUTE);

        site.sim.restart("a");
        let a = site.opened("a");
        assert_eq!(a.get("level"), None);
        let default = a.set("level", "info").unwrap();
        if has_newcomer {
            site.pods.start(&mut site.sim, "d", |builder| builder.shared_map(true).seed("b:7000"));
        }
        assert!(!site.has_copy(&a, &default), "seed {seed}");

        site.sim.run_for(AGREEMENT);
        assert_eq!(
            [a.list(""), b.list(""), a.set_aside()].map(|it| text(&it)),
            ["level=debug", "level=debug", "level=info"]
        );
    }
}

#[test]
fn nodes_that_were_all_alone_keep_their_keys_and_the_last_writer_wins() {
    for (seed, joiner) in (0..6).zip([["a", "b"], ["b", "a"]].into_iter().cycle()) {
        let mut site = Site::new(seed);
        let [[a], [b]] = [["a"], ["b"]].map(|name| site.cluster(name));
        for (map, key, value) in [(&a, "a", "1"), (&b, "b", "1"), (&a, "x", "a"), (&b, "x", "b"), (&b, "y", "b")] {
            site.set(map, key, value);
        }
        site.set(&a, "y", "a");
        site.set(&b, "z", "b");
        a.delete("z").unwrap();

        site.join(joiner[0], joiner[1]);
        assert_eq!([&a, &b].map(|map| text(&map.list(""))), ["a=1 b=1 x=b y=a"; 2], "seed {seed}");
    }
}

#[test]
fn second_node_opens_with_the_keys_of_the_first_and_both_then_write_freely() {
    for seed in 0..4 {
        let mut site = Site::new(seed);
        let [first] = site.cluster(["first"]);
        site.set(&first, "flag", "on");

        let began = site.sim.elapsed();
        site.pods.start(&mut site.sim, "second", |builder| builder.shared_map(true).seed("first:7000"));
        let second = site.opened("second");
        assert_eq!(text(&second.list("")), "flag=on");
        assert!(site.sim.elapsed() - began < 2 * SECOND, "{:?}", site.sim.elapsed() - began);

        site.set(&second, "flag", "off");
        site.set(&first, "flag", "auto");
        assert_eq!((text(&second.list("")), first.set_aside()), ("flag=auto".to_owned(), Vec::new()));
    }
}

#[test]
fn node_that_has_met_its_cluster_or_restored_entries_overwrites_through_a_cut() {
    let mut site = Site::new(1);
    let [a, b] = site.cluster(["a", "b"]);
    let saved = vec![site.set(&a, "x", "old"), site.set(&a, "y", "old")];
    site.pods.start(&mut site.sim, "restored", move |builder| builder.restore_shared_map(saved.clone()));
    let restored = site.opened("restored");

    site.sim.partition(["a"], ["b"]);
    site.sim.run_for(2 * MINUTE);
    site.set(&b, "x", "new");
    site.set(&restored, "y", "new");
    site.sim.heal();
    site.join("restored", "a");
    site.sim.run_for(AGREEMENT);
    assert_eq!([&a, &b, &restored].map(|map| text(&map.list(""))), ["x=new y=new"; 3]);
}

#[test]
fn value_that_was_deleted_behind_a_cut_is_set_aside() {
    type Fault = fn(&mut Sim);
    let faults: [(Fault, usize); 3] = [
        (|sim| sim.partition(["a", "b", "c"], ["d"]), 1),
        (|sim| sim.partition(["a", "b"], ["c", "d"]), 2),
        (|sim| sim.pause("d"), 1),
    ];
    for (seed, (fault, cut_off)) in (0..).zip(faults) {
        let mut site = Site::new(seed);
        let maps = site.cluster(["a", "b", "c", "d"]);
        let [a, .., d] = &maps;
        site.set(a, "admins/eve", "1");
        site.set(a, "config", "1");
        site.sim.run_for(MINUTE);

        fault(&mut site.sim);
        site.sim.run_for(20 * SECOND);
        site.set(d, "written", "1");
        a.delete("admins/eve").unwrap();
        site.sim.run_for(SECOND);
        (0..4_100).for_each(|number| drop(a.delete(&format!("job/{number}")).unwrap()));
        site.sim.run_for(2 * MINUTE);
        assert_eq!(a.entry("admins/eve"), None);

        site.sim.heal();
        site.sim.resume("d");
        for _ in 0..900 {
            site.sim.run_for(SECOND / 10);
            assert!(a.get("admins/eve").is_none() && maps.iter().all(|map| map.get("config").is_some()), "seed {seed}");
        }
        assert_eq!(maps.each_ref().map(|map| text(&map.list(""))), ["config=1 written=1"; 4], "seed {seed}");
        for (position, map) in maps.iter().rev().enumerate() {
            assert_eq!(text(&map.set_aside()), if position < cut_off { "admins/eve=1" } else { "" }, "seed {seed}");
        }
    }
}

#[test]
fn many_deletions_on_both_sides_of_a_cut_cost_no_other_value() {
    let mut site = Site::new(1);
    let [a, b] = site.cluster(["a", "b"]);
    site.set(&a, "config", "1");
    site.sim.run_for(AGREEMENT);

    site.sim.partition(["a"], ["b"]);
    for (map, prefix) in [(&a, "a"), (&b, "b")] {
        (0..2_048).for_each(|number| drop(map.delete(&format!("{prefix}/{number}")).unwrap()));
    }
    site.sim.run_for(2 * MINUTE);
    site.sim.heal();
    site.sim.run_until(MINUTE, || a.stats().deletions == 4_096 && b.stats().deletions == 4_096);
    site.sim.run_for(AGREEMENT);
    assert_eq!(
        [a.list(""), b.list(""), a.set_aside(), b.set_aside()].map(|it| text(&it)),
        ["config=1", "config=1", "", ""]
    );
}
