//! Key-values that exceed a reader's limits.

use std::iter;

use tidings_core::{EventKind, Limits};
use tidings_driver::Subscription;
use tidings_sim::runtime::{Cluster, Sim};

use super::{MINUTE, SECOND, fill, has_all, lists_as_live, start, start_with};

fn reader_with(sim: &mut Sim, limit: fn(&mut Limits)) -> Cluster {
    start_with(sim, "a", move |builder| builder.config(move |config| limit(&mut config.limits)))
}

fn reader_with_1_mb(sim: &mut Sim) -> Cluster {
    reader_with(sim, |limits| limits.max_state_bytes = 1_000_000)
}

fn owner_of(sim: &mut Sim, name: &str, kilobytes: usize) -> Cluster {
    let owner = start(sim, name);
    fill(&owner, kilobytes / 10, 10_000);
    owner
}

fn leave(sim: &mut Sim, node: &Cluster) {
    let node = node.clone();
    let _ = sim.block_on(MINUTE, async move { node.leave().await });
}

/// Returns the names in the unread `NodeForgotten` events.
fn forgotten(events: &mut Subscription) -> Vec<String> {
    let names = iter::from_fn(|| events.try_next()).filter_map(|event| match event.expect("no event is lost").kind {
        EventKind::NodeForgotten { node } => Some(node.name().to_owned()),
        _ => None,
    });
    names.collect()
}

#[test]
fn member_that_left_makes_room_for_its_successor() {
    let mut sim = Sim::new(1);
    let reader = reader_with_1_mb(&mut sim);
    let mut events = reader.subscribe();
    let old = owner_of(&mut sim, "old", 600);
    sim.run_until(MINUTE, || has_all(&reader, &old));
    leave(&mut sim, &old);
    let new = owner_of(&mut sim, "new", 600);
    sim.run_until(10 * SECOND, || has_all(&reader, &new));
    sim.run_for(MINUTE);
    assert_eq!(forgotten(&mut events), ["old"]);
    assert!(reader.member("old").is_none());
}

#[test]
fn eviction_takes_left_then_longest_dead_members_as_needed() {
    let mut sim = Sim::new(1);
    let reader = reader_with_1_mb(&mut sim);
    let mut events = reader.subscribe();
    let owners = ["dead", "long-dead", "left"].map(|name| owner_of(&mut sim, name, 300));
    sim.run_until(MINUTE, || owners.iter().all(|owner| has_all(&reader, owner)));
    for name in ["long-dead", "dead"] {
        sim.crash(name);
        sim.run_for(20 * SECOND);
    }
    leave(&mut sim, &owners[2]);
    let new = owner_of(&mut sim, "new", 600);
    sim.run_until(10 * SECOND, || has_all(&reader, &new));
    assert_eq!(forgotten(&mut events), ["left", "long-dead"]);
    assert!(has_all(&reader, &owners[0]));
}

#[test]
fn evicted_partitioned_member_returns_with_its_keys() {
    let mut sim = Sim::new(1);
    let reader = reader_with_1_mb(&mut sim);
    let away = owner_of(&mut sim, "away", 600);
    let other = start(&mut sim, "other");
    sim.run_for(10 * SECOND);
    sim.partition(["away"], ["a", "other"]);
    fill(&other, 60, 10_000);
    sim.run_until(MINUTE, || has_all(&reader, &other));
    assert!(reader.member("away").is_none());

    sim.heal();
    sim.run_until(10 * SECOND, || lists_as_live(&reader, &away) && lists_as_live(&away, &reader));
    sim.run_for(10 * SECOND);
    assert!(has_all(&reader, &other) && !has_all(&reader, &away), "a live member gave way");
    fill(&other, 60, 10);
    sim.run_until(5 * SECOND, || has_all(&reader, &away));
}

#[test]
fn forgetting_a_member_admits_waiting_key_values_within_2_s() {
    let mut sim = Sim::new(1);
    let reader = reader_with_1_mb(&mut sim);
    let old = owner_of(&mut sim, "old", 600);
    sim.run_until(MINUTE, || has_all(&reader, &old));
    let new = owner_of(&mut sim, "new", 600);
    sim.run_for(10 * SECOND);
    leave(&mut sim, &old);
    sim.run_until(MINUTE, || !lists_as_live(&reader, &old));
    reader.forget(&old.id()).expect("the member has left");
    sim.run_until(2 * SECOND, || has_all(&reader, &new));
}

/// Checks that a reader with this limit names it, does not fetch the excess over and over, and recovers once the owner
/// has deleted it.
fn check_report_of(name: &str, limit: fn(&mut Limits)) {
    let mut sim = Sim::new(1);
    let reader = reader_with(&mut sim, limit);
    let owner =
        start_with(&mut sim, "b", |builder| builder.config(|config| config.marked_for_deletion_grace_period = SECOND));
    fill(&owner, 1, 100);
    owner.set("a long key", "v".repeat(30_000)).expect("the owner's own limits allow it");
    sim.run_for(40 * SECOND);
    let [kept_out] = &reader.kept_out()[..] else { panic!("{name}: {:?}", reader.kept_out()) };
    assert_eq!(kept_out.to_string(), format!("key-values of b exceed this node's {name}"));
    assert!(kept_out.kept_out_for > 35 * SECOND, "{kept_out:?}");
    assert_eq!(reader.missing_key_values(), None, "{name}: the network is not to blame");
    assert!(reader.stats().core.entries_skipped <= 3, "{name}: {:?}", reader.stats().core);

    owner.delete("a long key").expect("a valid key");
    sim.run_until(5 * SECOND, || has_all(&reader, &owner));
    assert_eq!(reader.kept_out(), []);
}

#[test]
fn each_limit_is_reported_by_name_until_the_key_values_fit() {
    check_report_of("limits.max_state_bytes", |limits| limits.max_state_bytes = 20_000);
    check_report_of("limits.max_state_bytes_per_node", |limits| limits.max_state_bytes_per_node = 20_000);
    check_report_of("limits.decode.max_value_bytes", |limits| limits.decode.max_value_bytes = 20_000);
    check_report_of("limits.max_keys_per_node", |limits| limits.max_keys_per_node = 1);
    check_report_of("limits.decode.max_key_bytes", |limits| limits.decode.max_key_bytes = 4);
}

#[test]
fn ended_member_is_kept_if_eviction_would_not_help() {
    let mut sim = Sim::new(1);
    let reader = reader_with(&mut sim, |limits| limits.max_state_bytes = 20_000);
    let old = owner_of(&mut sim, "old", 10);
    sim.run_until(MINUTE, || has_all(&reader, &old));
    sim.crash("old");
    fill(&start(&mut sim, "new"), 1, 30_000);
    sim.run_for(30 * SECOND);
    assert_eq!(reader.kept_out().len(), 1);
    assert!(has_all(&reader, &old));
}

#[test]
fn large_owner_keeps_later_keys_out_only_if_its_own_limit_lets_it_take_all_room() {
    for is_bounded in [true, false] {
        let mut sim = Sim::new(1);
        let limit: fn(&mut Limits) = match is_bounded {
            true => |limits| (limits.max_state_bytes, limits.max_state_bytes_per_node) = (1_000_000, 500_000),
            false => |limits| limits.max_state_bytes = 1_000_000,
        };
        let reader = reader_with(&mut sim, limit);
        let early = owner_of(&mut sim, "early", 10);
        sim.run_until(MINUTE, || has_all(&reader, &early));
        let _large = owner_of(&mut sim, "large", 2_000);
        sim.run_for(MINUTE);

        let late = owner_of(&mut sim, "late", 20);
        sim.run_for(MINUTE);
        assert_eq!((has_all(&reader, &early), has_all(&reader, &late)), (true, is_bounded));
    }
}
