//! Without datagrams, nodes keep and reuse a few connections, even if proxies and NATs end them.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Config, Lifetime, invariants};
use tidings_sim::internal::Middlebox;
use tidings_sim::{Checks, HostReport, Hosts, LinkConfig, Quota, Scenario, Setup, Who, World};

const VICTIM: usize = 1;

/// Creates a quiet cluster that uses only TCP. `change` may alter the world and the config before each node starts.
fn settled(seed: u64, nodes: usize, change: impl Fn(usize, &mut World, &mut Config)) -> World {
    let mut world = World::new(seed, LinkConfig::default());
    world.use_realistic_hosts(false);
    world.set_max_datagram_bytes(0);
    settle(world, nodes, secs(60) + Duration::from_millis(seed * 137 % 1_000), change)
}

fn plain(_: usize, _: &mut World, _: &mut Config) {}

fn without_reuse(_: usize, _: &mut World, config: &mut Config) {
    config.reuse_connections = false;
}

/// Runs for `seconds`, and returns the elapsed seconds at each event with this code.
fn times(world: &mut World, seconds: u64, code: &str) -> Vec<f64> {
    let (from, mut times) = (world.now(), Vec::new());
    while world.step(from + Duration::from_secs(seconds)).is_some() {
        let after = world.now().saturating_duration_since(from).as_secs_f64();
        times.extend(world.take_events().iter().filter(|(_, event)| event.kind.code() == code).map(|_| after));
    }
    times
}

fn forty(tls: bool, hosts: impl FnOnce(&mut Hosts)) -> Setup {
    let mut scenario = Scenario::default();
    scenario.nodes = 40;
    scenario.tls = tls;
    scenario.checks = Checks::Off;
    let mut setup = Setup::from(scenario);
    setup.scenario.duration = Duration::from_secs(100);
    setup.scenario.workload.writes_per_s = 0.0;
    let all = setup.hosts.insert(Hosts::default());
    all.datagrams = false;
    hosts(all);
    setup
}

fn measure(setup: &Setup) -> HostReport {
    setup.run().expect("a valid scenario").hosts.expect("realistic hosts")
}

#[test]
fn quiet_nodes_send_little_and_seldom_dial() {
    for (tls, most_bytes) in [(true, 650.0), (false, 450.0)] {
        let quiet = measure(&forty(tls, |_| {})).before.expect("a run");
        assert!(quiet.wire_bytes_per_s <= most_bytes && quiet.connections_per_s <= 0.2, "TLS {tls}: {quiet:?}");
    }
}

#[test]
fn forty_nodes_with_tls_form_on_a_tenth_of_a_core() {
    let rounds = [1, 2, 3, 4, 5, 6].map(|seed| {
        let tenth = Quota::new(Who::Nodes((0..40).collect()), Duration::from_millis(10));
        let mut setup = forty(true, |hosts| hosts.quotas.push(tenth));
        setup.scenario.seed = seed;
        let report = setup.run().expect("a valid scenario");
        assert_eq!(report.hosts.expect("realistic hosts").false_deaths, tidings_sim::FalseDeaths::default());
        report.rounds_to_converge.expect("a cluster")
    });
    assert!(rounds.iter().sum::<f64>() / 6.0 <= 29.0, "{rounds:?}");
}

#[test]
fn node_keeps_six_connections_and_none_solely_for_watching() {
    let mut world = settled(1, 20, plain);
    for _ in 0..50 {
        times(&mut world, 10, "");
        // The range allows for a few connections that are being replaced.
        assert!((20 * 5..20 * 7).contains(&world.connections()), "{} at {:?}", world.connections(), world.now());
    }
}

#[test]
fn partner_rotation_eventually_dials_every_member() {
    let mut world = settled(2, 12, plain);
    let undialled = |world: &World| {
        let snapshot = world.node(3).expect("a running node").snapshot(world.local_now(3));
        snapshot.members.iter().filter(|member| member.contact.round_trip.is_none()).count()
    };
    assert!(undialled(&world) > 1);
    times(&mut world, 900, "");
    assert_eq!(undialled(&world), 1, "only the node itself");
}

#[test]
fn connection_reuse_does_not_slow_death_detection() {
    for end in [World::crash as fn(&mut World, usize), World::power_off, World::pause] {
        let mean_last = |change: fn(usize, &mut World, &mut Config)| {
            let last = |seed| {
                let mut world = settled(seed, 12, change);
                end(&mut world, VICTIM);
                let died = times(&mut world, 8, "member-dead");
                assert_eq!(died.len(), 11, "seed {seed}");
                died[10]
            };
            (0..12).map(last).sum::<f64>() / 12.0
        };
        let (with, without) = (mean_last(plain), mean_last(without_reuse));
        assert!(with <= without * 1.05, "{with:.2} s with reuse, {without:.2} s without");
    }
}

#[test]
fn connection_reuse_does_not_slow_a_single_write() {
    let mean_last = |change: fn(usize, &mut World, &mut Config)| {
        let mut world = settled(3, 40, change);
        let last = |writer| {
            world.set(writer, "key", "value", Lifetime::Forever).expect("a running node").expect("a short key");
            let arrived = times(&mut world, 8, "key-changed");
            assert!(arrived.len() >= 39, "{} readers of {writer}", arrived.len());
            arrived[arrived.len() - 1]
        };
        (0..20).map(last).sum::<f64>() / 20.0
    };
    let (with, without) = (mean_last(plain), mean_last(without_reuse));
    assert!(with <= without, "{with:.2} s with reuse, {without:.2} s without");
}

#[test]
fn connections_dropped_by_proxies_or_nats_cause_no_suspicion() {
    let (short, long) = (Duration::from_millis(500), Duration::from_secs(4));
    let all = [short, long].into_iter().flat_map(|idle| [Middlebox::Proxy { idle }, Middlebox::Nat { idle }]);
    for middlebox in all {
        let mut world = settled(4, 12, |index, world, _| world.set_middlebox(index, Some(middlebox)));
        let counts =
            |world: &World| (total(world, |stats| stats.connections_opened), total(world, |stats| stats.probes));
        let (opened, probes) = counts(&world);
        assert_eq!(times(&mut world, 120, "member-suspected"), [0.0; 0], "{middlebox:?}");
        assert!(counts(&world).0 > opened + 200, "{middlebox:?} ends no connections");
        // With the short timeout, the proxy also cuts a watcher's idle connection, which triggers probes.
        if middlebox != (Middlebox::Proxy { idle: short }) {
            assert_eq!(counts(&world).1, probes, "{middlebox:?}");
        }
    }
}

#[test]
fn kill_is_detected_early_after_all_connections_break() {
    for end in [World::break_connections as fn(&mut World, usize), World::forget_connections] {
        let mut world = settled(5, 12, plain);
        let probes = total(&world, |stats| stats.probes);
        (0..12).for_each(|index| end(&mut world, index));
        assert_eq!(times(&mut world, 30, "member-suspected"), [0.0; 0]);
        assert_eq!(total(&world, |stats| stats.probes), probes);
        world.crash(VICTIM);
        assert_eq!(times(&mut world, 3, "member-dead").len(), 11);
    }
}

#[test]
fn late_tcp_packet_does_not_revive_its_sender() {
    let mut world = settled(6, 5, plain);
    world.network().separate(&[VICTIM], 1);
    times(&mut world, 2, "");
    world.crash(VICTIM);
    assert_eq!(times(&mut world, 12, "member-dead").len(), 4);
    world.network().separate(&[VICTIM], 0);
    assert_eq!(times(&mut world, 60, "member-joined"), [0.0; 0]);
}

#[test]
fn nodes_with_and_without_connection_reuse_interoperate() {
    let mut world = settled(7, 12, |index, _, config| config.reuse_connections = index % 2 == 0);
    assert_eq!(times(&mut world, 60, "member-suspected"), [0.0; 0]);
    let reused = |index| world.node(index).expect("a running node").stats().connections_reused;
    assert!((0..12).all(|index| (reused(index) > 0) == (index % 2 == 0)));
    for victim in 0..12 {
        world.crash(victim);
        assert_eq!(times(&mut world, 3, "member-dead").len(), 11, "node {victim}");
        world.restart(victim, 2).expect("a valid config");
        times(&mut world, 30, "");
    }
}

#[test]
fn kept_connections_use_at_most_a_quarter_of_slots() {
    let mut world = settled(8, 12, |_, _, config| config.limits.max_accepted_exchanges = 8);
    let until = world.now() + Duration::from_secs(30);
    while let Some(index) = world.step(until) {
        invariants::check(world.node(index).expect("a running node")).expect("the limits hold");
    }
    // In addition to the kept connections, a watcher may need an idle one.
    assert!((12..=12 * 3 + 3).contains(&world.connections()), "{}", world.connections());
}

#[test]
fn connections_are_reused_only_when_udp_is_blocked() {
    for (dropped, is_reused) in [(0.0, false), (1.0, true)] {
        let mut world = settled(9, 12, |_, world, _| {
            world.set_max_datagram_bytes(1_160);
            world.network().drop_datagrams(dropped, 9);
        });
        times(&mut world, 300, "");
        let (reused, opened) = (total(&world, |it| it.connections_reused), total(&world, |it| it.connections_opened));
        assert!(if is_reused { reused > 2 * opened } else { reused == 0 }, "{dropped}: {reused} and {opened}");
    }
}

#[test]
fn overlapping_exchanges_wait_for_the_kept_connection() {
    for seed in 0..3 {
        let mut world = settled(seed, 6, plain);
        world.network().configure(with_latency("40ms..60ms"));
        write_steadily(&mut world, 0..6, 5);
        let before = total(&world, |stats| stats.connections_opened);
        write_steadily(&mut world, 0..6, 20);
        let opened = total(&world, |stats| stats.connections_opened) - before;
        assert!(opened <= 10, "seed {seed}: {opened} new connections");
    }
}

#[test]
fn offers_do_not_go_to_dead_partners() {
    for seed in 0..3 {
        let mut world = settled(seed, 16, plain);
        for victim in 8..16 {
            world.crash(victim);
        }
        times(&mut world, 10, "");
        let before = total(&world, |stats| stats.exchanges_failed);
        write_steadily(&mut world, 0..8, 10);
        let failed = total(&world, |stats| stats.exchanges_failed) - before;
        // Each survivor still dials one dead member a round, in case it is back.
        assert!(failed <= 120, "seed {seed}: {failed} exchanges failed");
    }
}
