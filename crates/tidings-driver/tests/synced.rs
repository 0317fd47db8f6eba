//! A node says that it is synced only when it holds the key-values of the cluster that it has joined.

use std::time::Duration;

use tidings_conformance::key::OLD;
use tidings_core::Liveness;
use tidings_driver::Transport;
use tidings_sim::runtime::{Builder, Sim};

use super::pods::{Pods, names};
use super::{MINUTE, SECOND};

/// The number of keys of a slow owner. A joiner needs about six seconds for them.
const MANY: usize = 200;

fn slow_owner(builder: Builder) -> Builder {
    let builder = builder.transfer_rate(64 << 10);
    (0..MANY).fold(builder, |builder, key| builder.key_value(format!("k{key}"), "v".repeat(2_000)))
}

/// Runs until all `readers` are synced, and returns how long that took. Each must then hold `keys` keys of old members.
#[track_caller]
pub(super) fn sync(sim: &mut Sim, pods: &Pods, readers: &[impl AsRef<str>], keys: usize) -> Duration {
    let start = sim.elapsed();
    let mut waiting: Vec<&str> = readers.iter().map(AsRef::as_ref).collect();
    while !waiting.is_empty() {
        assert!(sim.elapsed() < start + 2 * MINUTE, "{waiting:?} are not synced");
        sim.run_for(Duration::from_millis(2));
        for reader in waiting.extract_if(.., |reader| pods.is_synced(reader)) {
            assert_eq!(pods.keys(reader, "old"), keys, "{reader} is synced after {:?}", sim.elapsed() - start);
        }
    }
    sim.elapsed() - start
}

/// Starts `new` nodes at once beside `old` ones, all behind one seed name. Returns when the last is synced.
fn scale_up(seed: u64, old: usize, new: usize) -> Duration {
    let mut sim = Sim::new(seed);
    let pods = Pods::default();
    let old = names("old", old);
    let new = names("new", new);
    for name in &old {
        pods.start(&mut sim, name, |builder| builder.seed("pods:7000").key_value("role", "db"));
    }
    if !old.is_empty() {
        sim.set_name("pods", old.iter().map(String::as_str));
        sim.run_for(10 * SECOND);
    }
    for name in &new {
        pods.start(&mut sim, name, |builder| builder.seed("pods:7000").key_value("role", "web"));
    }
    sim.set_name("pods", old.iter().chain(&new).map(String::as_str));
    sync(&mut sim, &pods, &new, old.len())
}

#[test]
fn newcomers_sharing_a_seed_name_sync_within_three_seconds() {
    for seed in 1..=10 {
        for (old, new) in [(3, 3), (3, 9), (1, 11)] {
            let took = scale_up(seed, old, new);
            assert!(took <= 3 * SECOND, "seed {seed}, {old} old and {new} new: {took:?}");
        }
    }
}

#[test]
#[ignore = "takes a minute; the step `swarm` runs it"]
fn none_of_300_newcomers_beside_three_old_members_is_synced_early() {
    for seed in 1..=3 {
        let took = scale_up(seed, 3, 300);
        assert!(took <= 10 * SECOND, "seed {seed}: {took:?}");
    }
}

#[test]
fn nodes_that_start_together_found_a_cluster_within_five_seconds() {
    for seed in 1..=10 {
        for count in [2, 12] {
            let took = scale_up(seed, 0, count);
            assert!(took <= 5 * SECOND, "seed {seed}, {count} nodes: {took:?}");
        }
    }
}

/// Starts twelve nodes beside a paused member. Their seeds are one name for all, or else a list.
fn start_beside_paused_seed(sim: &mut Sim, pods: &Pods, is_one_name: bool) -> Vec<String> {
    pods.start(sim, "old", |builder| builder.key_value("role", "db"));
    sim.run_for(SECOND);
    sim.pause("old");
    let new = names("new", 12);
    for name in &new {
        pods.start(sim, name, move |builder| {
            if is_one_name {
                builder.seed("pods:7000")
            } else {
                builder.seeds(["old:7000", "new-0:7000", "new-1:7000"])
            }
        });
    }
    sim.set_name("pods", new.iter().map(String::as_str).chain(["old"]));
    new
}

#[test]
fn a_hanging_seed_delays_founders_by_at_most_ten_seconds() {
    for seed in 1..=10 {
        let mut sim = Sim::new(seed);
        let pods = Pods::default();
        let new = start_beside_paused_seed(&mut sim, &pods, seed % 2 == 0);
        let took = sync(&mut sim, &pods, &new, 0);
        assert!(took <= 10 * SECOND, "seed {seed}: {took:?}");
    }
}

#[test]
fn newcomers_wait_for_a_listed_seed_that_pauses_for_four_seconds() {
    for seed in 1..=10 {
        let mut sim = Sim::new(seed);
        let pods = Pods::default();
        let new = start_beside_paused_seed(&mut sim, &pods, false);
        sim.run_for(4 * SECOND);
        sim.resume("old");
        sync(&mut sim, &pods, &new, 1);
    }
}

#[test]
fn a_seed_that_was_paused_for_a_grace_period_does_not_make_a_newcomer_synced_early() {
    let short_grace =
        |builder: Builder| builder.config(|config| config.failure_detector.dead_node_grace_period = 30 * SECOND);
    for seed in 1..=3 {
        let mut sim = Sim::new(seed);
        let pods = Pods::default();
        pods.start(&mut sim, "seed", short_grace);
        pods.start(&mut sim, "old", move |builder| short_grace(builder).seed("seed:7000").key_value("role", "db"));
        sim.run_for(10 * SECOND);
        sim.pause("seed");
        sim.run_for(40 * SECOND);
        pods.start(&mut sim, "new", move |builder| short_grace(builder).seed("seed:7000"));
        sim.run_for(SECOND);
        sim.resume("seed");
        let took = sync(&mut sim, &pods, &["new"], 1);
        assert!(took <= 5 * SECOND, "seed {seed}: {took:?}");
    }
}

/// Lets `silence` hit the member "old", and starts a newcomer as soon as the seed suspects that member.
fn join_beside_suspect(silence: impl Fn(&mut Sim)) {
    for seed in 1..=8 {
        let mut sim = Sim::new(seed);
        let pods = Pods::default();
        for name in ["seed", "other", "old"] {
            pods.start(&mut sim, name, |builder| {
                builder.listen("0.0.0.0:7000").advertise("interface:eth0").seed("seed:7000").key_value("role", "db")
            });
        }
        sim.run_for(25 * SECOND);

        silence(&mut sim);
        sim.run_until(MINUTE, || pods.node("seed").member("old").is_some_and(|old| old.liveness == Liveness::Suspect));
        pods.start(&mut sim, "new", |builder| builder.seed("seed:7000"));
        let took = sync(&mut sim, &pods, &["new"], 1);
        assert!(took <= 5 * SECOND, "seed {seed}: {took:?}");
    }
}

#[test]
fn newcomer_is_synced_with_the_keys_of_a_suspect() {
    join_beside_suspect(|sim| sim.pause("old"));
}

#[test]
fn newcomer_is_synced_with_the_keys_of_a_suspect_that_has_moved() {
    join_beside_suspect(|sim| {
        sim.change_address("old");
    });
}

/// Starts a slow owner and the node "new", and runs until that holds the first few keys.
fn begin_transfer(sim: &mut Sim) -> Pods {
    let pods = Pods::default();
    pods.start(sim, "old", slow_owner);
    sim.run_for(SECOND);
    pods.start(sim, "new", |builder| builder.seed("old:7000"));
    sim.run_until(MINUTE, || pods.keys("new", "old") > 0);
    pods
}

#[test]
fn a_seed_that_is_still_fetching_does_not_make_a_newcomer_synced() {
    for seed in 1..=5 {
        let mut sim = Sim::new(seed);
        let pods = begin_transfer(&mut sim);
        pods.start(&mut sim, "newer", |builder| builder.seed("new:7000"));
        sync(&mut sim, &pods, &["new", "newer"], MANY);
    }
}

#[test]
fn a_partition_during_a_transfer_does_not_make_a_newcomer_synced() {
    for seconds in [8, 20, 55] {
        let mut sim = Sim::new(seconds.into());
        let pods = begin_transfer(&mut sim);
        pods.start(&mut sim, "newer", |builder| builder.seed("new:7000"));
        sim.partition(["old"], ["new", "newer"]);
        sim.run_for(seconds * SECOND);
        sim.heal();
        sync(&mut sim, &pods, &["new", "newer"], MANY);
    }
}

#[test]
fn an_owner_that_pauses_during_a_transfer_is_awaited() {
    for seconds in [5, 30] {
        let mut sim = Sim::new(seconds.into());
        let pods = begin_transfer(&mut sim);
        sim.pause("old");
        sim.run_for(seconds * SECOND);
        sim.resume("old");
        sync(&mut sim, &pods, &["new"], MANY);
    }
}

#[test]
fn sync_awaits_a_dead_owner_for_one_minute() {
    let mut sim = Sim::new(1);
    let pods = begin_transfer(&mut sim);
    sim.pause("old");
    sim.run_until(MINUTE, || pods.node("new").dead_nodes().len() == 1);
    let took = sim.run_until(2 * MINUTE, || pods.is_synced("new"));
    assert!((50 * SECOND..=MINUTE + SECOND).contains(&took), "{took:?}");
}

#[test]
fn connected_nodes_sync_without_awaiting_a_killed_owner() {
    let mut sim = Sim::new(1);
    let pods = begin_transfer(&mut sim);
    pods.start(&mut sim, "newer", |builder| builder.seed("old:7000"));
    sim.run_for(2 * SECOND);
    pods.crash(&mut sim, "old");
    assert!(!pods.is_synced("new") && !pods.is_synced("newer"));
    sim.run_until(10 * SECOND, || pods.is_synced("new") && pods.is_synced("newer"));
}

#[test]
fn newcomer_syncs_without_waiting_for_its_first_round() {
    for seed in 1..=10 {
        let mut sim = Sim::new(seed);
        let pods = Pods::default();
        sim.set_latency(Duration::from_millis(1)..=Duration::from_millis(2));
        pods.start(&mut sim, "old", |builder| builder.seed("old:7000").key_value("role", "db"));
        sim.run_for(SECOND);
        pods.start(&mut sim, "new", |builder| builder.seed("old:7000"));
        let took = sync(&mut sim, &pods, &["new"], 1);
        assert!(took <= Duration::from_millis(150), "seed {seed}: {took:?}");
    }
}

#[test]
fn the_first_of_two_seeds_is_synced_once_the_second_starts() {
    let mut sim = Sim::new(1);
    let pods = Pods::default();
    pods.start(&mut sim, "one", |builder| builder.seeds(["one:7000", "two:7000"]));
    sim.run_for(2 * MINUTE);
    assert!(!pods.is_synced("one"));
    pods.start(&mut sim, "two", |builder| builder.seeds(["one:7000", "two:7000"]));
    assert!(sync(&mut sim, &pods, &["one", "two"], 0) <= 5 * SECOND);
}

#[test]
fn sole_seed_asks_remembered_members_before_it_is_synced() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut sim = Sim::new(1);
    let pods = Pods::default();
    let file = folder.path().join("members");
    pods.start(&mut sim, "seed", move |builder| builder.seed("seed:7000").remember_members(&file));
    assert!(sync(&mut sim, &pods, &["seed"], 0) < SECOND / 10, "it remembers nobody yet");
    pods.start(&mut sim, "old", |builder| builder.seed("seed:7000").key_value("role", "db"));
    sim.run_for(10 * SECOND);

    pods.crash(&mut sim, "seed");
    sim.restart("seed");
    pods.start(&mut sim, "new", |builder| builder.seed("seed:7000"));
    assert!(sync(&mut sim, &pods, &["seed", "new"], 1) <= 3 * SECOND);

    for name in ["seed", "old", "new"] {
        pods.crash(&mut sim, name);
    }
    sim.restart("seed");
    assert!(sync(&mut sim, &pods, &["seed"], 0) <= SECOND, "all that it remembers refuse");
}

#[test]
fn starved_newcomers_try_the_whole_seed_name_before_they_found_a_cluster() {
    let mut early = Vec::new();
    for (seed, turn_ms) in (1..=14).flat_map(|seed| [80, 150, 300].map(|turn_ms| (seed, turn_ms))) {
        let (mut sim, pods) = (Sim::new(seed), Pods::default());
        let hosts = [names("old", 2), names("new", 7)].concat();
        let (old, new) = hosts.split_at(2);
        // As with TLS, each exchange needs a costly handshake. A node's only key-value names its encryption key.
        let configure = |builder: Builder| {
            builder.seed("pods:7000").transport(Transport::Tcp).keys(OLD.parse().expect("a valid key"))
        };
        old.iter().for_each(|name| pods.start(&mut sim, name, configure));
        sim.set_name("pods", old.iter().map(String::as_str));
        sim.run_for(10 * SECOND);

        new.iter().for_each(|name| pods.start(&mut sim, name, configure));
        sim.set_name("pods", hosts.iter().map(String::as_str));
        sim.run_for(SECOND / 1_000);
        hosts.iter().for_each(|name| sim.pause(name));

        // The hosts take turns on one processor.
        let mut turns = hosts.iter().cycle();
        while !new.iter().all(|name| pods.is_synced(name)) {
            assert!(sim.elapsed() < 2 * MINUTE, "seed {seed}, turns of {turn_ms} ms");
            let name = turns.next().expect("the cycle is endless");
            sim.resume(name);
            sim.run_for(Duration::from_millis(turn_ms));
            sim.pause(name);
            if pods.is_synced(name) && pods.keys(name, "old") < 2 {
                early.push((seed, turn_ms));
                break;
            }
        }
    }
    assert_eq!(early, []);
}
