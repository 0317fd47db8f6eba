//! A reader reports a key as deleted only if its owner has deleted it.

use std::iter;

use tidings_core::{EventKind, Lifetime};
use tidings_sim::runtime::{Carrier, Cluster, Sim};

use super::{MINUTE, SECOND, fill, has_all, held, quiet_cluster, start_with};

fn shows(reader: &Cluster, key: &str) -> bool {
    reader.member("a").is_some_and(|owner| owner.get(key).is_some())
}

/// Heals the network, and returns the keys that `reader` reports as deleted until it has caught up.
fn deletions_while_catching_up(sim: &mut Sim, reader: &Cluster, owner: &Cluster) -> Vec<String> {
    let mut events = reader.subscribe();
    sim.heal();
    sim.run_until(MINUTE, || has_all(reader, owner));

    let deletions =
        iter::from_fn(|| events.try_next()).filter_map(|event| match event.expect("no event is lost").kind {
            EventKind::KeyChanged { key, new, .. } if !new.is_readable() => Some(key.to_string()),
            _ => None,
        });
    deletions.collect()
}

/// Returns an owner, and a reader that has got two keys ahead of a gap. Since then, one was overwritten and one deleted.
fn reader_behind_a_gap(sim: &mut Sim) -> [Cluster; 2] {
    let [owner, reader] = quiet_cluster(sim, ["a", "b"]);
    sim.block(Carrier::Tcp, ["a"], ["b"]);
    owner.set("large", "v".repeat(2_000)).expect("a valid key");
    for key in ["service", "gone"] {
        owner.set(key, "old").expect("a valid key");
    }
    sim.run_until(MINUTE, || shows(&reader, "gone"));

    sim.heal();
    fill(&owner, 20, 5_000);
    // A short value keeps the next request for short ones from reaching the end.
    owner.set("short", "v").expect("a valid key");
    owner.set("larger", "v".repeat(5_000)).expect("a valid key");
    owner.set("service", "new").expect("a valid key");
    owner.delete("gone").expect("a valid key");
    [owner, reader]
}

#[test]
fn overwritten_key_that_came_ahead_of_a_gap_is_not_deleted() {
    let mut sim = Sim::new(1);
    let [owner, reader] = reader_behind_a_gap(&mut sim);
    assert_eq!(deletions_while_catching_up(&mut sim, &reader, &owner), ["gone"]);
}

#[test]
fn overwritten_key_stays_if_its_owner_dies_during_the_transfer() {
    let mut sim = Sim::new(1);
    let [owner, reader] = reader_behind_a_gap(&mut sim);
    sim.run_until(MINUTE, || held(&reader, &owner) > 3);
    sim.crash("a");
    sim.run_for(MINUTE);
    assert!(!has_all(&reader, &owner) && shows(&reader, "service"));
}

#[test]
fn reset_in_several_pieces_deletes_only_the_deleted_key() {
    let mut sim = Sim::new(1);
    let [owner, reader] = ["a", "b"].map(|name| {
        start_with(&mut sim, name, |builder| {
            let builder = builder.key_value("service", "old").key_value("gone", "old");
            builder.config(|config| config.marked_for_deletion_grace_period = 20 * SECOND)
        })
    });
    sim.run_until(MINUTE, || has_all(&reader, &owner));

    sim.partition(["a"], ["b"]);
    owner.delete("gone").expect("a valid key");
    fill(&owner, 20, 5_000);
    owner.set("service", "new").expect("a valid key");
    sim.run_for(30 * SECOND);
    assert_eq!(deletions_while_catching_up(&mut sim, &reader, &owner), ["gone"]);
}

#[test]
fn reset_after_a_flood_of_deletions_keeps_a_value_in_its_grace_period() {
    let mut sim = Sim::new(1);
    let [owner, reader] = ["a", "b"].map(|name| {
        start_with(&mut sim, name, |builder| {
            builder.key_value("gone", "old").config(|config| config.limits.max_keys_per_node = 100)
        })
    });
    owner.set_with("lease", "held", Lifetime::GracePeriod).expect("a valid key");
    sim.run_until(MINUTE, || has_all(&reader, &owner));

    sim.partition(["a"], ["b"]);
    owner.delete("gone").expect("a valid key");
    fill(&owner, 20, 5_000);
    for number in 0..150 {
        owner.set(format!("job{number}"), "").expect("old tombstones make room");
        owner.delete(format!("job{number}")).expect("a valid key");
    }
    assert_eq!(deletions_while_catching_up(&mut sim, &reader, &owner), ["gone"]);
    assert!(shows(&reader, "lease"));
}
