//! The shared map through restarts and faults, and what it costs.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::time::Duration;

use futures_lite::StreamExt;
use futures_lite::future::poll_once;
use tidings_driver::{Batch, Dialect, SharedEntry, SharedError, SharedMap, internal};
use tidings_sim::runtime::{Builder, Carrier, Cluster, Runtime, Sim, Simulated};

use super::pods::{Pods, names};
use super::{MINUTE, SECOND};

/// The time within which tables agree after a fault.
const AGREEMENT: Duration = Duration::from_secs(15);
const TWO_DAYS: Duration = Duration::from_secs(2 * 86_400);

/// Participants that find each other by one name, and the confirmed writes that they must have.
struct Fleet {
    sim: Sim,
    pods: Pods,
    running: Vec<String>,
    confirmed: BTreeMap<String, Option<String>>,
    writes: usize,
}

#[derive(Clone, Copy, Debug)]
struct Restart {
    leaves: bool,
    keeps_name: bool,
}

const RESTARTS: [Restart; 4] = [
    Restart { leaves: false, keeps_name: true },
    Restart { leaves: false, keeps_name: false },
    Restart { leaves: true, keeps_name: true },
    Restart { leaves: true, keeps_name: false },
];

impl Fleet {
    fn new(seed: u64, size: usize) -> Fleet {
        let mut fleet = Fleet::empty(seed);
        for name in names("node", size) {
            fleet.add(&name, |builder| builder.shared_map(true));
        }
        fleet.await_open();
        fleet
    }

    fn empty(seed: u64) -> Fleet {
        Fleet { sim: Sim::new(seed), pods: Pods::default(), running: Vec::new(), confirmed: BTreeMap::new(), writes: 0 }
    }

    fn add(&mut self, name: &str, configure: impl Fn(Builder) -> Builder + 'static) {
        self.pods.start(&mut self.sim, name, move |builder| configure(builder.seed("members:7000")));
        self.running.push(name.to_owned());
        self.sim.set_name("members", self.running.iter().map(String::as_str));
    }

    fn map(&self, name: &str) -> SharedMap {
        self.pods.node(name).shared_map().expect("it has a map")
    }

    fn maps(&self) -> Vec<SharedMap> {
        self.running.iter().map(|name| self.map(name)).collect()
    }

    /// Runs until all maps are open, and not a moment longer. Returns the time that this took.
    fn await_open(&mut self) -> Duration {
        let began = self.sim.elapsed();
        for name in &self.running {
            self.sim.run_until(MINUTE, || self.pods.is_synced(name));
            let map = self.map(name);
            self.sim.run_until(MINUTE, || map.is_open());
        }
        self.sim.elapsed() - began
    }

    fn await_agreement(&mut self, limit: Duration) -> Duration {
        let (began, maps) = (self.sim.elapsed(), self.maps());
        loop {
            let first = maps[0].entries();
            if maps.iter().all(|map| map.entries() == first) {
                return self.sim.elapsed() - began;
            }
            assert!(self.sim.elapsed() < began + limit, "the tables differ after {limit:?}");
            self.sim.run_for(SECOND / 4);
        }
    }

    /// Writes or deletes a key at `writer`, and runs until the first copy is confirmed.
    fn write(&mut self, writer: &str, key: &str, value: Option<&str>) {
        let map = self.map(writer);
        let entry = value.map_or_else(|| map.delete(key), |value| map.set(key, value)).expect("a valid write");
        self.sim
            .block_on(MINUTE, async move { map.wait_for_copies(&entry, 1, MINUTE).await })
            .expect("it is confirmed");
        self.confirmed.insert(key.to_owned(), value.map(str::to_owned));
    }

    /// Sets a new key, and deletes an earlier one.
    fn churn(&mut self, writer: &str) {
        self.writes += 1;
        let number = self.writes;
        self.write(writer, &format!("key-{number}"), Some("value"));
        if number.is_multiple_of(2) {
            self.write(writer, &format!("key-{}", number / 2), None);
        }
    }

    fn assert_complete(&self, name: &str) {
        let map = self.map(name);
        for (key, value) in &self.confirmed {
            assert_eq!(map.get(key).as_deref(), value.as_deref(), "{key} at {name}");
        }
    }

    fn stop(&mut self, name: &str, leaves: bool) {
        if leaves {
            let node = self.pods.node(name);
            self.sim.block_on(MINUTE, async move { node.leave().await });
        }
        self.pods.crash(&mut self.sim, name);
    }

    /// Replaces each member right after a write of its own or of the next one, as soon as the last replacement is open.
    fn roll(&mut self, restart: Restart) {
        let old = self.running.clone();
        for (turn, name) in old.iter().enumerate() {
            self.churn(old.get(turn + turn % 2).unwrap_or(name));
            self.stop(name, restart.leaves);

            let successor = if restart.keeps_name { name.clone() } else { format!("{name}-next") };
            if restart.keeps_name {
                self.sim.restart(name);
            } else {
                self.running.retain(|running| running != name);
                self.add(&successor, |builder| builder.shared_map(true));
            }
            self.await_open();
            self.assert_complete(&successor);
        }

        self.await_agreement(AGREEMENT);
        self.assert_complete(&self.running[0]);
    }

    fn has_notice(&self, name: &str, code: &str) -> bool {
        internal::notices(&self.pods.node(name)).iter().any(|notice| notice.topic.code == code)
    }

    fn bytes_sent(&self) -> u64 {
        self.running.iter().map(|name| self.pods.node(name).stats().driver.bytes_sent).sum()
    }
}

fn roll(size: usize, seeds: u64, loss: f64) {
    for (restart, seed) in RESTARTS.into_iter().flat_map(|restart| (0..seeds).map(move |seed| (restart, seed))) {
        eprintln!("{size} members: {restart:?}");
        let mut fleet = Fleet::new(seed, size);
        fleet.sim.set_loss(loss);
        fleet.roll(restart);
        if size < 10 {
            fleet.roll(restart);
        }
    }
}

#[test]
fn rolling_restarts_of_two_and_three_lose_nothing() {
    for loss in [0.0, 0.2] {
        roll(2, 3, loss);
        roll(3, 3, loss);
    }
}

#[test]
#[ignore = "takes a minute; the step `swarm` runs it"]
fn rolling_restarts_of_24_lose_nothing() {
    roll(24, 1, 0.0);
    roll(24, 1, 0.2);
}

#[test]
fn lone_survivor_passes_on_the_whole_map() {
    let mut fleet = Fleet::new(1, 8);
    for writer in fleet.running.clone().iter().cycle().take(40) {
        fleet.churn(writer);
    }
    fleet.await_agreement(AGREEMENT);

    for name in fleet.running.split_off(1) {
        fleet.stop(&name, false);
    }
    fleet.add("heir", |builder| builder.shared_map(true));
    fleet.await_open();
    fleet.stop("node-0", false);
    fleet.assert_complete("heir");
}

#[test]
fn clock_that_is_two_days_off_loses_no_write() {
    for (is_fast, restart) in [true, false].into_iter().flat_map(|is_fast| RESTARTS.map(|restart| (is_fast, restart))) {
        let mut fleet = Fleet::new(1, 2);
        let start = Simulated::wall_clock() - fleet.sim.elapsed();
        let skewed = if is_fast { start + TWO_DAYS } else { start - TWO_DAYS };
        fleet.add("skewed", |builder| builder.shared_map(true));
        fleet.sim.set_wall_clock("skewed", skewed + fleet.sim.elapsed());
        fleet.await_open();

        for (writer, value) in [("skewed", Some("1")), ("node-0", Some("2")), ("skewed", None), ("node-1", Some("3"))] {
            // A call from the test reads the clock of the host `test`.
            fleet.sim.set_wall_clock("test", if writer == "skewed" { skewed } else { start } + fleet.sim.elapsed());
            fleet.write(writer, "contested", value);
            fleet.await_agreement(AGREEMENT);
            fleet.assert_complete("node-0");
        }
        let stamp = Duration::from_millis(fleet.map("node-0").entry("contested").unwrap().stamp);
        assert_eq!(std::time::UNIX_EPOCH + stamp > start + TWO_DAYS, is_fast);
        fleet.roll(restart);
    }
}

#[test]
fn two_or_three_tables_agree_soon_after_each_fault() {
    assert_agreement_after_faults(2);
    assert_agreement_after_faults(3);
}

#[test]
#[ignore = "takes a minute; the step `swarm` runs it"]
fn many_tables_agree_soon_after_each_fault() {
    assert_agreement_after_faults(24);
}

fn assert_agreement_after_faults(size: usize) {
    type Fault = fn(&mut Sim, &[&str], &[&str]);
    let faults: [Fault; 5] = [
        |sim, one, other| sim.partition(one.iter().copied(), other.iter().copied()),
        |sim, one, other| {
            for (position, name) in one.iter().enumerate() {
                sim.partition([*name], one[..position].iter().chain(other).copied());
            }
        },
        |sim, one, other| sim.block(Carrier::Tcp, one.iter().copied(), other.iter().copied()),
        |sim, _, other| other.iter().skip(1).for_each(|name| sim.pause(name)),
        |sim, _, _| sim.set_loss(0.6),
    ];
    for fault in faults {
        let mut fleet = Fleet::new(1, size);
        fleet.write("node-0", "doomed", Some("value"));
        fleet.await_agreement(AGREEMENT);
        let all = fleet.running.clone();
        let all: Vec<&str> = all.iter().map(String::as_str).collect();
        let (one, other) = all.split_at(size / 2);

        fault(&mut fleet.sim, one, other);
        fleet.map(one[0]).delete("doomed").expect("a valid write");
        for (writer, value) in [(one[0], "earlier"), (other[0], "later")] {
            fleet.map(writer).set("contested", value).expect("a valid write");
            fleet.map(writer).set(writer, &"v".repeat(5_000)).expect("a valid write");
            fleet.sim.run_for(SECOND);
        }
        // Outlast the writers' own keys, so that only the repair can help.
        fleet.sim.run_for(70 * SECOND);

        fleet.sim.heal();
        fleet.sim.set_loss(0.0);
        all.iter().for_each(|name| fleet.sim.resume(name));
        eprintln!("{size} members agree after {:?}", fleet.await_agreement(AGREEMENT));
        let map = fleet.map(one[0]);
        assert_eq!(
            (map.get("contested").as_deref(), map.get("doomed"), map.list("node").len()),
            (Some("later"), None, 2)
        );
    }
}

#[test]
fn broken_link_does_not_block_a_start() {
    for size in [2, 5] {
        let mut fleet = Fleet::new(1, size);
        fleet.churn("node-0");
        fleet.add("newcomer", |builder| builder.shared_map(true));
        fleet.sim.partition(["newcomer"], ["node-0"]);
        let took = fleet.await_open();
        assert!(took < 8 * SECOND, "{took:?}");
        fleet.assert_complete("newcomer");

        fleet.sim.run_for(10 * SECOND);
        let notices = internal::notices(&fleet.pods.node("newcomer"));
        assert!(notices.iter().any(|notice| notice.text.ends_with("without an answer from node-0")), "{notices:?}");
    }
}

#[test]
fn burst_of_writes_survives_the_writers_leave() {
    let mut fleet = Fleet::new(1, 2);
    let writer = fleet.map("node-0");
    (0..1_000).for_each(|number| drop(writer.set(&number.to_string(), "value").unwrap()));
    fleet.stop("node-0", true);
    fleet.sim.run_for(SECOND);
    assert_eq!(fleet.map("node-1").stats().values, 1_000);
}

#[test]
fn write_spreads_although_the_writers_own_keys_are_at_their_limit() {
    let mut fleet = Fleet::new(1, 3);
    fleet.add("full", |builder| builder.shared_map(true).config(|config| config.limits.max_keys_per_node = 1));
    fleet.await_open();
    fleet.map("full").set("key", "value").unwrap();
    fleet.await_agreement(3 * SECOND);
}

#[test]
fn published_writes_and_their_tombstones_yield_to_other_keys() {
    for (pause, is_batch) in [(Duration::ZERO, false), (10 * SECOND, true), (2 * MINUTE, false)] {
        let mut fleet = Fleet::empty(1);
        for name in ["full", "peer"] {
            fleet.add(name, |builder| builder.shared_map(true).config(|config| config.limits.max_keys_per_node = 20));
        }
        fleet.await_open();
        (0..25).for_each(|number| drop(fleet.map("full").set(&number.to_string(), "value").unwrap()));
        fleet.sim.run_for(pause);

        let full = fleet.pods.node("full");
        let written =
            if is_batch { full.write(Batch::new().set("mode", "drained")) } else { full.set("mode", "drained") };
        written.expect("the map's keys yield");
        fleet.sim.run_for(3 * SECOND);
        assert_eq!(fleet.pods.node("peer").node_state(&full.id()).unwrap().get("mode"), Some("drained"));
        assert_eq!((fleet.pods.keys("peer", "full"), fleet.map("peer").stats().values), (2, 25));
    }
}

#[test]
fn later_write_wins_although_another_key_was_deleted_in_the_future() {
    let mut fleet = Fleet::new(1, 2);
    fleet.map("node-0").set_stamped("position", "1", 1_800_000_000_000_000).unwrap();
    fleet.write("node-0", "position", None);

    fleet.sim.partition(["node-0"], ["node-1"]);
    fleet.map("node-0").delete("flag").unwrap();
    fleet.sim.run_for(Duration::from_millis(5));
    fleet.map("node-1").set("flag", "on").unwrap();
    fleet.sim.heal();
    fleet.sim.run_for(AGREEMENT);
    assert_eq!(fleet.map("node-0").get("flag").as_deref(), Some("on"));
    assert!(fleet.has_notice("node-1", "shared-future-deletion"));

    fleet.write("node-0", "position", Some("2"));
    fleet.write("node-0", "flag", None);
    fleet.sim.run_for(AGREEMENT);
    assert!(!fleet.has_notice("node-1", "shared-future-deletion"));
}

#[test]
fn write_of_a_clock_that_is_ahead_is_a_warning_until_a_correct_clock_repeats_it() {
    const CODE: &str = "shared-future-write";
    let mut fleet = Fleet::new(1, 2);
    let since_epoch = (Simulated::wall_clock() + TWO_DAYS).duration_since(std::time::UNIX_EPOCH).unwrap();
    let like_a_time = u64::try_from(since_epoch.as_millis()).unwrap();
    for position in [7, like_a_time, like_a_time + (1 << 42), 1_800_000_000_000_000] {
        fleet.map("node-0").set_stamped("position", "1", position).unwrap();
        fleet.sim.run_for(AGREEMENT);
        assert_eq!(fleet.has_notice("node-1", CODE), position == like_a_time);
    }

    // The test's own writes read the clock of its host.
    fleet.sim.set_wall_clock("test", Simulated::wall_clock() + TWO_DAYS / 2);
    for value in ["on", "off"] {
        fleet.write("node-0", "flag", Some(value));
        fleet.sim.run_for(AGREEMENT);
        assert!(fleet.has_notice("node-1", CODE));
    }

    fleet.sim.set_wall_clock("test", Simulated::wall_clock() - TWO_DAYS / 2);
    fleet.sim.run_for(AGREEMENT);
    assert!(fleet.has_notice("node-1", CODE));
    fleet.write("node-1", "flag", Some("on"));
    fleet.sim.run_for(AGREEMENT);
    assert!(!fleet.has_notice("node-0", CODE) && !fleet.has_notice("node-1", CODE));
}

#[test]
fn newcomer_that_fetches_ended_members_revives_no_value() {
    let mut fleet = Fleet::new(1, 2);
    fleet.write("node-1", "deleted", Some("value"));
    fleet.stop("node-1", true);
    fleet.running.pop();

    let map = fleet.map("node-0");
    map.delete("deleted").unwrap();
    fleet.sim.run_for(SECOND);
    (0..4_100).for_each(|number| drop(map.delete(&number.to_string()).unwrap()));
    fleet.sim.run_for(2 * MINUTE);
    assert_eq!((map.entry("deleted"), internal::oldest_deletion_age(&map).unwrap().as_secs()), (None, 120));

    fleet.add("newcomer", |builder| builder.shared_map(true).fetch_ended_within(10 * MINUTE));
    fleet.sim.run_for(MINUTE);
    assert_eq!(fleet.pods.keys("newcomer", "node-1"), 2, "the marker and the write");
    fleet.await_agreement(Duration::ZERO);
    assert_eq!(map.get("deleted"), None);
}

#[test]
fn sender_that_fills_an_inbox_holds_up_neither_broadcasts_nor_the_map() {
    let mut fleet = Fleet::new(1, 2);
    fleet.add("slow", |builder| {
        builder.shared_map(true).config(|config| config.limits.max_queued_message_bytes = 20_000)
    });
    fleet.await_open();

    let [flooder, other, slow] = ["node-0", "node-1", "slow"].map(|name| fleet.pods.node(name));
    fleet.sim.block_on(2 * MINUTE, async move {
        assert_eq!(poll_once(slow.receive()).await, None);
        while flooder.send(&slow.id(), [0; 1_000]).await.is_ok() {}
        other.broadcast("news").unwrap();

        let map = flooder.shared_map().unwrap();
        map.wait_for_copies(&map.set("key", &"v".repeat(5_000)).unwrap(), 2, 5 * SECOND).await.unwrap();
        Simulated::sleep(30 * SECOND).await;
        while poll_once(slow.receive()).await.flatten().expect("the broadcast was kept").body != "news" {}
    });
}

#[test]
fn wait_for_copies_sleeps_through_other_writes() {
    let mut fleet = Fleet::new(1, 2);
    let (map, busy) = (fleet.map("node-0"), fleet.map("node-0"));
    fleet.sim.block_on(MINUTE, async move {
        Simulated::spawn(async move {
            for number in 0..20 {
                busy.wait_for_copies(&busy.set("other", &number.to_string()).unwrap(), 1, MINUTE).await.unwrap();
            }
        });

        let entry = map.set("key", "value").unwrap();
        let mut wait = pin!(map.wait_for_copies(&entry, 2, 30 * SECOND));
        let mut polls = 0;
        let counted = poll_fn(|context| {
            polls += 1;
            wait.as_mut().poll(context)
        });
        counted.await.expect_err("there is only one other participant");
        assert_eq!((polls, map.get("other").as_deref()), (2, Some("19")));
    });
}

#[test]
fn node_goes_on_alone_without_its_seeds_and_merges_later() {
    let mut fleet = Fleet::new(1, 2);
    fleet.write("node-0", "theirs", Some("value"));
    fleet.pods.start(&mut fleet.sim, "alone", |builder| builder.shared_map(true).seed("members:7000"));
    fleet.sim.partition(["alone"], ["node-0", "node-1"]);
    fleet.sim.run_for(MINUTE);
    assert_eq!(fleet.map("alone").set("ours", "value"), Err(SharedError::NotOpen));

    let (node, map) = (fleet.pods.node("alone"), fleet.map("alone"));
    fleet.sim.block_on(MINUTE, async move {
        node.set_seeds([""; 0]).unwrap();
        map.wait_until_open(SECOND).await.unwrap();
        node.set_seeds(["members:7000"]).unwrap();
        map.set("ours", "value").unwrap();
    });
    fleet.sim.heal();
    fleet.sim.run_for(2 * MINUTE);
    assert_eq!(["alone", "node-0"].map(|name| fleet.map(name).stats().values), [2, 2]);
}

#[test]
fn map_with_the_default_cluster_id_is_warned_unless_on_loopback() {
    let mut fleet = Fleet::empty(1);
    fleet.pods.start(&mut fleet.sim, "default", |builder| builder.shared_map(true));
    fleet.pods.start(&mut fleet.sim, "named", |builder| builder.shared_map(true).cluster_id("shop"));
    fleet.pods.start(&mut fleet.sim, "local", |builder| builder.shared_map(true).listen("127.0.0.1:7000"));
    fleet.sim.run_for(SECOND / 2);
    assert_eq!(
        ["default", "named", "local"].map(|name| fleet.has_notice(name, "shared-default-id")),
        [true, false, false]
    );
}

#[test]
fn only_a_sole_seed_without_memory_is_warned() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("members");
    let (mut sim, pods) = (Sim::new(1), Pods::default());
    for name in ["sole", "joiner"] {
        pods.start(&mut sim, name, |builder| builder.shared_map(true).seed("sole:7000"));
    }
    pods.start(&mut sim, "mindful", move |builder| {
        builder.shared_map(true).seed("mindful:7000").remember_members(&file)
    });
    sim.run_for(10 * SECOND);

    let is_warned =
        |name| internal::notices(&pods.node(name)).iter().any(|notice| notice.topic.code == "shared-sole-seed");
    assert_eq!(["sole", "joiner", "mindful"].map(is_warned), [true, false, false]);
}

#[test]
fn opening_fails_beside_an_aiocluster_node() {
    let (mut sim, pods) = (Sim::new(1), Pods::default());
    pods.start(&mut sim, "old", |builder| builder.dialect(Dialect::Aiocluster));
    pods.start(&mut sim, "new", |builder| builder.shared_map(true).seed("old:7000"));
    sim.run_for(Duration::from_millis(1));

    let map = pods.node("new").shared_map().unwrap();
    let waiting = map.clone();
    let opened = sim.block_on(MINUTE, async move { waiting.wait_until_open(Duration::MAX).await });
    assert_eq!(opened, Err(SharedError::OtherDialect));
    sim.run_for(MINUTE);
    assert_eq!(map.set("key", "value"), Err(SharedError::OtherDialect));
}

#[test]
fn wait_for_the_opening_says_what_is_missing() {
    let mut sim = Sim::new(1);
    let error = sim.block_on(MINUTE, async {
        let node =
            Cluster::builder("lost").listen("test:7000").seed("test:7001").shared_map(true).start().await.unwrap();
        let map = node.shared_map().unwrap();
        assert_eq!(map.set("key", "value"), Err(SharedError::NotOpen));
        map.wait_until_open(10 * SECOND).await.unwrap_err().to_string()
    });
    assert!(error.contains("not synced") && error.contains("test:7001"), "{error}");
}

/// Measures a cluster with 1,000 values of 100 bytes.
fn assert_costs(size: usize) {
    let saved = |number| SharedEntry::new(format!("setting/{number:04}"), Some("v".repeat(100).into()), 1);
    let saved: Vec<SharedEntry> = (0..1_000).map(saved).collect();
    let start = |has_map: bool| {
        let mut fleet = Fleet::empty(1);
        for (number, name) in names("node", size).iter().enumerate() {
            let saved = if number == 0 { saved.clone() } else { Vec::new() };
            fleet.add(name, move |builder| builder.restore_shared_map(saved.clone()).shared_map(has_map));
        }
        fleet.sim.run_for(MINUTE);

        let before = fleet.bytes_sent();
        fleet.sim.run_for(MINUTE);
        let idle = (fleet.bytes_sent() - before) / 60 / size as u64;
        (fleet, idle)
    };
    let (_, without_map) = start(false);
    let (mut fleet, with_map) = start(true);
    fleet.await_agreement(Duration::ZERO);
    let map_bytes = fleet.map("node-0").stats().bytes;
    let boot = fleet.maps().iter().map(|map| map.stats().bytes_received).sum::<u64>() / size as u64;

    let mut slowest = Duration::ZERO;
    for writer in names("node", 10) {
        fleet.map(&writer).set(&writer, &"v".repeat(100)).expect("a valid write");
        let mut lacking = fleet.maps();
        slowest = slowest.max(fleet.sim.run_until(MINUTE, || {
            while lacking.pop_if(|map| map.get(&writer).is_some()).is_some() {}
            lacking.is_empty()
        }));
    }

    fleet.add("newcomer", |builder| builder.shared_map(true));
    let opening = fleet.await_open();
    fleet.sim.run_for(10 * SECOND);
    let fetched = fleet.map("newcomer").stats().bytes_received;
    fleet.await_agreement(Duration::ZERO);

    let all = fleet.running.clone();
    fleet.sim.partition([all[0].as_str()], all[1..].iter().map(String::as_str));
    fleet.map(&all[0]).set("cut off", "value").expect("a valid write");
    fleet.sim.run_for(70 * SECOND);
    fleet.sim.heal();
    let repair = fleet.await_agreement(AGREEMENT);

    eprintln!(
        "{size} participants, a map of {map_bytes} bytes: a write takes {slowest:?}, a repair {repair:?}; a newcomer opens in \
         {opening:?} and fetches {fetched} bytes, each of a cold start {boot}; idle, a node sends {with_map} bytes a \
         second, and {without_map} without the map"
    );
    assert!(slowest <= 2 * SECOND);
    assert!(fetched < map_bytes * 5 / 4 && boot < map_bytes * 3 / 2);
    assert!(with_map <= without_map + 150);
}

#[test]
fn costs_among_24_participants() {
    assert_costs(24);
}

#[test]
#[ignore = "takes two minutes; the step `swarm` runs it"]
fn costs_among_300_participants() {
    assert_costs(300);
}

#[test]
fn write_wakes_only_the_readers_of_its_prefixes() {
    let mut fleet = Fleet::new(1, 1);
    let map = fleet.maps().remove(0);
    let readers = ["", "a/", "a/é", "a/é", "b/"].map(|prefix| {
        let (mut changes, counts) = (map.changes(prefix), Arc::new([AtomicUsize::new(0), AtomicUsize::new(0)]));
        let counted = Arc::clone(&counts);
        Simulated::spawn(poll_fn(move |context| {
            counted[0].fetch_add(1, Relaxed);
            while let Poll::Ready(Some(_)) = changes.poll_next(context) {
                counted[1].fetch_add(1, Relaxed);
            }
            Poll::Pending
        }));
        counts
    });
    // The last reader of a prefix still listens after another has gone.
    drop(map.changes("a/"));
    fleet.sim.run_for(SECOND);

    for key in ["a/é1", "a/2", "c"] {
        map.set(key, "v").unwrap();
        fleet.sim.run_for(SECOND);
    }
    let polls_and_changes = readers.map(|counts| (counts[0].load(Relaxed), counts[1].load(Relaxed)));
    assert_eq!(polls_and_changes, [(4, 3), (3, 2), (2, 1), (2, 1), (1, 0)]);
}
