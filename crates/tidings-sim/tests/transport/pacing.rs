//! Which dials go first when a node is busy, its peers answer late, or its slots are in use.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Config, Dialect};
use tidings_sim::{LinkConfig, World};

const SECOND: Duration = Duration::from_secs(1);
const NODES: usize = 12;

/// A node whose timers are always this late is busy, and has the lowest allowance.
const LATE: Duration = Duration::from_millis(100);

/// Creates a quiet cluster on realistic hosts, with datagrams and a key.
fn settled(seed: u64, change: impl Fn(&mut Config)) -> World {
    let mut world = World::new(seed, LinkConfig::default());
    world.use_realistic_hosts(true);
    for index in 0..NODES {
        let mut config = config(index, 1);
        config.dialect = Some(Dialect::Tidings);
        change(&mut config);
        world.add(config).expect("a valid config");
    }
    world.run_until(secs(25));
    world.take_events();
    world
}

/// Runs for `seconds`, in each of which every one of `senders` sends a message to all other nodes.
fn send_to_all(world: &mut World, senders: &[usize], seconds: u32) {
    for _ in 0..seconds {
        for receiver in 0..NODES {
            for sender in senders.iter().filter(|sender| **sender != receiver) {
                // A full outbox or a dead receiver may refuse the message.
                let _ = world.send(*sender, &id(receiver, 1), b"hello");
            }
            while world.receive(receiver).is_some() {}
        }
        world.run_until(world.now() + SECOND);
    }
}

#[test]
fn busy_writers_offers_do_not_hold_up_its_messages() {
    for seed in 0..3 {
        let mut world = settled(seed, |_| {});
        world.delay_timers(3, LATE);
        write_steadily(&mut world, 0..NODES, 15);
        world.send(3, &id(4, 1), b"hello").expect("a running node").expect("a live member");
        write_steadily(&mut world, 0..NODES, 1);
        assert!(world.receive(4).is_some(), "seed {seed}");
    }
}

#[test]
fn busy_nodes_probes_overtake_its_waiting_messages() {
    for seed in 0..3 {
        let mut world = settled(seed, |_| {});
        let survivors: Vec<usize> = (1..NODES).collect();
        for index in &survivors {
            world.delay_timers(*index, LATE);
        }
        send_to_all(&mut world, &survivors, 15);
        let before = total(&world, |stats| stats.probes);
        world.pause(0);
        send_to_all(&mut world, &survivors, 15);
        let probes = total(&world, |stats| stats.probes) - before;
        assert!(probes >= 4, "seed {seed}: {probes} probes");
    }
}

/// Lets half of the hosts vanish while the others write. Returns how many exchanges these complete in the next 4 s, on
/// average.
fn exchanges_beside_vanished_hosts(slots: usize) -> u64 {
    const RUNS: u64 = 10;
    let mut completed = 0;
    for seed in 0..RUNS {
        let mut world = settled(seed, |config| {
            config.max_concurrent_gossip = slots;
            config.replication_interval = Duration::from_millis(200);
        });
        write_steadily(&mut world, 0..NODES / 2, 2);
        for victim in NODES / 2..NODES {
            world.power_off(victim);
        }
        let before = total(&world, |stats| stats.exchanges_completed);
        write_steadily(&mut world, 0..NODES / 2, 4);
        completed += total(&world, |stats| stats.exchanges_completed) - before;
    }
    completed / RUNS
}

#[test]
fn overdue_offers_yield_their_slots() {
    let completed = exchanges_beside_vanished_hosts(3);
    assert!(completed >= 320, "{completed} exchanges");
}

#[test]
fn call_to_the_successor_takes_the_only_slot_from_an_offer() {
    let completed = exchanges_beside_vanished_hosts(1);
    assert!(completed >= 110, "{completed} exchanges");
}

/// An accusation needs relayed probes, which would expire behind the messages.
#[test]
fn kill_is_detected_while_all_members_are_busy_sending_messages() {
    for seed in 0..3 {
        let mut world = settled(seed, |_| {});
        let survivors: Vec<usize> = (1..NODES).collect();
        for index in &survivors {
            world.delay_timers(*index, LATE);
        }
        send_to_all(&mut world, &survivors, 15);
        world.crash(0);
        send_to_all(&mut world, &survivors, 30);
        assert!(agree(&world, &survivors), "seed {seed}");
    }
}
