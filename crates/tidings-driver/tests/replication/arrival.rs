//! Long values arrive soon after a fault, and while their owner collects tombstones.

use std::time::Duration;

use tidings_conformance::key::OLD;
use tidings_core::Outcome;
use tidings_driver::Transport;
use tidings_driver::internal::tcp_failure;
use tidings_sim::runtime::{Carrier, Sim};

use super::{MINUTE, SECOND, fill, has_all, held, lists_as_live, quiet_cluster, start, start_with};
use crate::with_bandwidth;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const FAULT_SECONDS: [u32; 7] = [1, 4, 15, 23, 45, 75, 120];

/// Lets `b` write 5 kB during a fault, and checks that all hold them within 5 s of listing each other as live again.
fn check_arrival_after(begin: impl Fn(&mut Sim), end: impl Fn(&mut Sim)) {
    for seconds in FAULT_SECONDS {
        let mut sim = Sim::new(seconds.into());
        let nodes = quiet_cluster(&mut sim, NAMES);
        let owner = &nodes[1];
        fill(owner, 1, 5_000);
        begin(&mut sim);
        sim.run_for(seconds * SECOND);
        assert!(!has_all(&nodes[3], owner), "the fault had no effect");
        end(&mut sim);
        sim.run_until(MINUTE, || nodes.iter().all(|node| lists_as_live(node, owner) && lists_as_live(owner, node)));
        let took = sim.run_until(MINUTE, || nodes.iter().all(|node| has_all(node, owner)));
        assert!(took <= 5 * SECOND, "{took:?} after a fault of {seconds} s");
    }
}

#[test]
fn long_value_arrives_within_5_s_after_tcp_was_blocked() {
    check_arrival_after(|sim| sim.block(Carrier::Tcp, NAMES, NAMES), Sim::heal);
}

#[test]
fn every_reader_of_a_long_value_reports_that_tcp_to_its_owner_is_blocked() {
    let mut sim = Sim::new(1);
    let [readers @ .., owner] = quiet_cluster(&mut sim, NAMES);
    sim.block(Carrier::Tcp, NAMES, ["d"]);
    fill(&owner, 1, 5_000);
    sim.run_for(12 * SECOND);
    for reader in &readers {
        assert_eq!(tcp_failure(reader, "d"), Some(Outcome::TimedOut), "{}", reader.name());
    }
}

#[test]
fn long_value_arrives_within_5_s_after_its_owner_was_cut_off() {
    check_arrival_after(|sim| sim.partition(["b"], ["a", "c", "d"]), Sim::heal);
}

#[test]
fn long_value_arrives_within_5_s_after_its_owner_was_paused() {
    check_arrival_after(|sim| sim.pause("b"), |sim| sim.resume("b"));
}

/// The stalls leave every node with the lowest allowance, which joins and a broadcast from each would use up.
#[test]
fn large_values_arrive_within_5_s_after_repeated_stalls() {
    const STALLED: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
    for seed in 0..3 {
        let mut sim = Sim::new(seed);
        let nodes = quiet_cluster(&mut sim, STALLED);
        for _ in 0..8 {
            sim.run_for(SECOND / 2);
            STALLED.iter().for_each(|name| sim.pause(name));
            sim.run_for(SECOND);
            STALLED.iter().for_each(|name| sim.resume(name));
        }

        for node in &nodes {
            node.broadcast("back").expect("a running node");
            fill(node, 1, 5_000);
        }
        let _newcomers = ["i", "j", "k", "l"].map(|name| start(&mut sim, name));

        let took = sim.run_until(MINUTE, || nodes.iter().all(|node| nodes.iter().all(|owner| has_all(node, owner))));
        assert!(took <= 5 * SECOND, "seed {seed}: {took:?}");
    }
}

/// Without UDP, each probe takes a handshake, and probes go before transfers.
#[test]
fn large_values_arrive_within_5_s_after_a_pause_in_which_members_crashed() {
    let names = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"];
    let (paused, crashed) = (&names[4..8], &names[8..]);
    let keys = || OLD.parse().expect("a valid key");
    for seed in 0..5 {
        let mut sim = Sim::new(seed);
        sim.set_latency(SECOND / 100..=SECOND / 50);
        let nodes = names.map(|name| start_with(&mut sim, name, move |it| it.transport(Transport::Tcp).keys(keys())));
        sim.run_for(25 * SECOND);

        paused.iter().for_each(|name| sim.pause(name));
        sim.run_for(10 * SECOND);
        crashed.iter().for_each(|name| sim.crash(name));
        paused.iter().for_each(|name| sim.resume(name));

        let nodes = &nodes[..8];
        for node in nodes {
            node.broadcast("back").expect("a running node");
            fill(node, 1, 5_000);
        }
        let took = sim.run_until(MINUTE, || nodes.iter().all(|node| nodes.iter().all(|owner| has_all(node, owner))));
        assert!(took <= 5 * SECOND, "seed {seed}: {took:?}");
    }
}

#[test]
fn long_value_arrives_within_5_s_after_reader_pause() {
    let begin = |sim: &mut Sim| {
        sim.block(Carrier::Tcp, NAMES, ["d"]);
        sim.run_for(2 * SECOND);
        sim.pause("d");
        sim.heal();
    };
    check_arrival_after(begin, |sim| sim.resume("d"));
}

/// Interrupts a joiner's transfer, and checks that it is complete within 5 s of the owner being live again.
fn check_transfer_resumes_after(begin: impl Fn(&mut Sim), end: impl Fn(&mut Sim)) {
    for seconds in FAULT_SECONDS {
        let mut sim = Sim::new(seconds.into());
        let owner = start(&mut sim, "a");
        fill(&owner, 40, 5_000);
        let joiner = start(&mut sim, "b");
        sim.run_until(MINUTE, || held(&joiner, &owner) > 0);
        begin(&mut sim);
        sim.run_for(seconds * SECOND);
        assert!(!has_all(&joiner, &owner), "the fault had no effect");
        end(&mut sim);
        sim.run_until(MINUTE, || lists_as_live(&joiner, &owner) && lists_as_live(&owner, &joiner));
        let took = sim.run_until(MINUTE, || has_all(&joiner, &owner));
        assert!(took <= 5 * SECOND, "{took:?} after a fault of {seconds} s");
    }
}

#[test]
fn transfer_resumes_within_5_s_after_the_joiner_was_paused() {
    check_transfer_resumes_after(|sim| sim.pause("b"), |sim| sim.resume("b"));
}

#[test]
fn transfer_resumes_within_5_s_after_tcp_was_blocked() {
    check_transfer_resumes_after(|sim| sim.block(Carrier::Tcp, ["a"], ["b"]), Sim::heal);
}

/// Returns how long a joiner takes to fetch 180 kB at 400 kbit/s. If the owner has deleted keys for `history` seconds,
/// one a second, it collects their tombstones at the same rate from the 20th second on.
fn time_to_sync(history: u32) -> Duration {
    let mut sim = Sim::new(1);
    sim.set_links(with_bandwidth(50_000));
    let owner = start_with(&mut sim, "a", |builder| {
        builder.config(|config| config.marked_for_deletion_grace_period = 20 * SECOND)
    });
    fill(&owner, 3, 60_000);
    for second in 0..history {
        let key = format!("job{second}");
        owner.set(&key, "running").expect("a valid key");
        owner.delete(&key).expect("a valid key");
        sim.run_for(SECOND);
    }
    let joiner = start(&mut sim, "b");
    let took = sim.run_until(MINUTE, || joiner.is_synced());
    assert_eq!(joiner.node_state(&owner.id()).map(|state| state.len()), Some(3));
    took
}

#[test]
fn collecting_tombstones_does_not_restart_a_transfer() {
    let undisturbed = time_to_sync(0);
    // The first collection comes during the transfer, or before it.
    for history in [18, 30] {
        let took = time_to_sync(history);
        assert!(took <= undisturbed + SECOND, "{took:?} against {undisturbed:?}, after {history} s of deletions");
    }
}

#[test]
fn key_deleted_and_collected_during_a_transfer_does_not_survive() {
    let mut sim = Sim::new(1);
    let owner =
        start_with(&mut sim, "a", |builder| builder.config(|config| config.marked_for_deletion_grace_period = SECOND));
    fill(&owner, 40, 5_000);
    let joiner = start(&mut sim, "b");
    sim.run_until(MINUTE, || held(&joiner, &owner) > 0);
    sim.pause("b");
    owner.delete("key0").expect("a valid key");
    sim.run_until(MINUTE, || owner.get_versioned("key0").is_none());
    sim.resume("b");
    sim.run_until(MINUTE, || has_all(&joiner, &owner));
    let copy = joiner.node_state(&owner.id()).expect("the owner is known");
    assert_eq!((copy.get("key0").is_some(), copy.len()), (false, 39));
}
