//! The dead go, and storms end. The recovery swarm checks the guarantees; these tests hold single faults to
//! tighter bounds, and print their figures.

#![allow(clippy::print_stdout, reason = "README.md has the figures")]

use std::ops::Range;
use std::time::Duration;

use tidings_core::EventKind;
use tidings_sim::{Report, Sample, Setup, Workload, World};

use crate::common::{agree, formed, id, live, obituaries, realistic_cluster, run_formed, secs, set, time_until, value};

fn list(nodes: Range<usize>) -> Vec<usize> {
    nodes.collect()
}

fn pass(world: &mut World, seconds: u64) {
    world.run_until(world.now() + Duration::from_secs(seconds));
}

/// Returns the time of the last sample that `is_bad`.
fn last(report: &Report, is_bad: impl Fn(&Sample) -> bool) -> f64 {
    report.samples.iter().rfind(|sample| is_bad(sample)).map_or(0.0, |sample| sample.at_s)
}

/// Runs two sites of 15 nodes for `seconds`. Their `link` is cut from 35 s to 40 s. `fault` may add another fault.
fn cut_thin_link(seed: u64, link: &str, writes_per_s: f64, fault: &str, seconds: u32) -> Report {
    let site = list(0..15);
    let mut setup = formed(&format!(
        "nodes = 30\nseed = {seed}\nfor = '{seconds}s'\nhosts.uplink = {{ who = {site:?}, {link} }}
        fault = [{{ kind = 'partition', at = '35s', who = {site:?}, for = '5s' }}, {fault}]"
    ));
    setup.scenario.workload = Workload::default();
    setup.scenario.workload.keys = 2;
    setup.scenario.workload.writes_per_s = writes_per_s;
    let report = setup.run().expect("a valid scenario");
    assert_eq!(report.violations, [""; 0]);
    report
}

/// The link carries three times the quiet traffic.
#[test]
fn thin_link_calms_down_after_a_cut_and_a_crash_is_still_found() {
    let crash = "{ kind = 'crash', power = true, at = '45s', who = [20] }";
    let report = cut_thin_link(1, "at = '25s', rate = 8000, queue = '200ms'", 0.0, crash, 140);
    let right = last(&report, |sample| sample.known_live < sample.running as f64) - 40.0;
    let found = last(&report, |sample| sample.known_wrongly > 0.0) - 45.0;
    println!("thin link: lists are wrong for {right} s, and the crash is unknown for {found} s");
    assert!(right < 30.0 && found < 25.0);
}

/// The storm starves the nodes, so they accuse few members, and hear few refutations.
#[test]
fn thin_link_calms_down_although_its_storm_makes_the_nodes_busy() {
    let site = list(0..15);
    for seed in 0..2 {
        let report = run_formed(&format!(
            "nodes = 30\nseed = {seed}\nfor = '130s'
            hosts.uplink = {{ who = {site:?}, at = '25s', rate = 8000, queue = '200ms' }}
            hosts.quota = [{{ who = 'all', at = '25s', time = '12ms' }}]
            fault = [{{ kind = 'partition', at = '45s', who = {site:?}, for = '5s' }}]"
        ));
        let late: Vec<f64> =
            report.samples.iter().filter(|it| it.at_s > 100.0).map(|it| it.bytes_per_node_per_s).collect();
        let times = late.iter().sum::<f64>() / late.len() as f64 / report.quiet_bytes_per_node_per_s;
        assert!(times < 2.0, "seed {seed}: {times:.1} times the quiet traffic");
    }
}

/// Each write fills the link for a moment. Agents write when their trouble begins, and again when it ends. A node
/// forgets a storm after two minutes, and this link has only a thirtieth of the advised rate. One run in six has a
/// few false deaths after the storm nevertheless.
#[test]
#[ignore = "takes ten seconds"]
fn writes_seldom_start_a_second_storm_within_two_minutes_of_the_first() {
    let has_late_deaths = |seed: &u64| {
        let report = cut_thin_link(*seed, "at = '25s', rate = 6000, queue = '400ms'", 0.03, "", 165);
        last(&report, |sample| sample.false_positives < report.false_positives) >= 70.0
    };
    let late: Vec<u64> = (0..10).filter(has_late_deaths).collect();
    assert!(late.len() <= 4, "seeds {late:?}");
}

/// The writes alone would overfill the link.
#[test]
fn steady_writers_recover_from_a_cut_and_slow_down_on_a_thin_link() {
    let report = cut_thin_link(1, "at = '35s', rate = 7000, queue = '400ms'", 3.0, "", 100);

    let traffic = |seconds: Range<f64>| -> f64 {
        report.samples.iter().filter(|it| seconds.contains(&it.at_s)).map(|it| it.bytes_per_node_per_s).sum()
    };
    // A node that loses packets makes offers. At their full rate, it sends 1,095 bytes a second.
    let share = traffic(80.0..100.0) / 20.0 / 1_095.0;
    let right = last(&report, |sample| sample.known_live < sample.running as f64) - 40.0;
    println!("thin link with writers: lists are wrong for {right} s, and {share:.2} of the traffic remains");
    assert!(right < 20.0 && share < 0.8);
}

#[test]
fn third_of_the_members_go_while_writers_fill_a_thin_link() {
    let crash = format!("{{ kind = 'crash', power = true, at = '70s', who = {:?} }}", list(10..20));
    let report = cut_thin_link(1, "at = '35s', rate = 5000, queue = '400ms'", 10.0, &crash, 130);

    let found = last(&report, |sample| sample.known_wrongly > 0.0) - 70.0;
    println!("ten vanish from a full link: unknown for {found} s");
    assert!((1.0..35.0).contains(&found));
}

fn deaf_member_dies_once_and_returns_when_it_hears(nodes: usize) {
    const DEAF: usize = 7;
    let mut world = realistic_cluster(1, nodes);
    world.run_until(secs(30));
    let listers = |world: &World| (0..nodes).filter(|index| live(world, *index).contains(&id(DEAF, 1))).count();

    world.network().set_deaf(DEAF, true);
    let gone = time_until(&mut world, Duration::from_secs(8), |world| listers(world) == 1).expect("it goes");
    pass(&mut world, 30);
    assert_eq!(listers(&world), 1);

    world.network().set_deaf(DEAF, false);
    let back = time_until(&mut world, Duration::from_secs(3), |world| listers(world) == nodes).expect("it returns");
    assert_eq!(obituaries(&mut world).iter().filter(|(observer, _)| *observer != DEAF).count(), nodes - 1);
    println!("deaf among {nodes}: gone after {gone:?}, back after {back:?}");
}

#[test]
fn deaf_member_among_20() {
    deaf_member_dies_once_and_returns_when_it_hears(20);
}

#[test]
#[ignore = "takes a quarter of a minute"]
fn deaf_member_among_300() {
    deaf_member_dies_once_and_returns_when_it_hears(300);
}

#[test]
fn survivors_that_keep_stalling_find_a_vanished_host() {
    for (stall, every, bound) in [(2, 6, 40.0), (4, 6, 60.0), (10, 15, 60.0)] {
        for survivors in [2, 11] {
            let (who, stagger) = (list(0..survivors), every * 1_000 / survivors);
            let report = run_formed(&format!(
                "nodes = {}\nfor = '110s'\nfault = [{{ kind = 'crash', power = true, at = '40s', who = [{survivors}] }},
                {{ kind = 'pause', at = '25s', who = {who:?}, for = '{stall}s', every = '{every}s', stagger = '{stagger}ms', times = 20 }}]",
                survivors + 1
            ));
            println!("{survivors} stall {stall} s in {every}: found after {:.1} s", report.detection_s.max);
            assert!(report.detection_s.count == survivors && report.detection_s.max < bound);
        }
    }
}

/// The probes themselves make the survivors stall.
#[test]
fn starved_survivors_find_three_killed_members() {
    let last_verdict = |seed| {
        let mut setup = formed(
            "nodes = 30\nfor = '55s'\nfault = [{ kind = 'crash', at = '35s', who = '3' }]
            hosts.quota = [{ who = 'all', at = '25s', time = '3ms' }]",
        );
        setup.scenario.seed = seed;
        let report = setup.run().expect("a valid scenario");
        assert_eq!((report.detection_s.count, report.false_positives), (27 * 3, 0));
        report.detection_s.max
    };
    let mean = (1..=24).map(last_verdict).sum::<f64>() / 24.0;
    println!("three kills among starved nodes: found after {mean:.1} s");
    // Single runs take 9 s, with a standard deviation of 1.5 s.
    assert!(mean < 9.5);
}

#[test]
fn repeated_cuts_delay_neither_isolation_nor_a_later_verdict() {
    for (nodes, rack) in [(9, 1..3), (12, 1..4), (40, 1..6)] {
        let mut world = realistic_cluster(1, nodes);
        let rack = list(rack);
        let is_isolated =
            |world: &World| rack.iter().all(|index| world.node(*index).expect("it runs").reachable_ratio() < 0.5);
        world.run_until(secs(30));
        for _ in 0..4 {
            world.network().separate(&rack, 1);
            time_until(&mut world, Duration::from_secs(15), is_isolated).expect("the rack reports isolation");
            pass(&mut world, 2);
            world.network().separate(&rack, 0);
            pass(&mut world, 12);
        }

        world.power_off(nodes - 1);
        let found = time_until(&mut world, Duration::from_secs(6), |world| agree(world, &list(0..nodes - 1)));
        assert!(found.is_some(), "among {nodes}");
    }
}

#[test]
fn one_of_a_pair_reports_each_cut_in_time() {
    let mut world = realistic_cluster(1, 2);
    world.run_until(secs(30));
    for cut in 0..5 {
        world.network().separate(&[1], 1);
        let is_isolated = |world: &World| world.node(1).expect("it runs").reachable_ratio() < 0.5;
        assert!(time_until(&mut world, Duration::from_secs(15), is_isolated).is_some(), "cut {cut}");
        world.network().separate(&[1], 0);
        pass(&mut world, 10);
    }
}

#[test]
fn clock_that_steps_back_keeps_no_killed_member_listed() {
    let report = run_formed(
        "nodes = 4\nfor = '120s'\nfault = [{ kind = 'crash', at = '90s', who = [3] }]
        hosts.fault = [{ kind = 'clock-back', at = '89s', who = [1], by = '80s' }]",
    );
    assert_eq!((report.detection_s.count, report.false_positives), (3, 0));
}

#[test]
fn cut_that_rejects_separates_a_node_until_it_ends() {
    let report =
        run_formed("nodes = 8\nfor = '60s'\nhosts.fault = [{ kind = 'reject', at = '30s', who = [5], for = '15s' }]");
    assert_eq!(report.false_positives, 7 + 7);
    assert!(last(&report, |sample| sample.known_live < 8.0) < 50.0);
}

#[test]
fn formed_cluster_survives_a_crash_at_its_start() {
    let report = run_formed("nodes = 10\nfor = '20s'\nfault = [{ kind = 'crash', at = '0s', who = [5] }]");
    assert_eq!(report.detection_s.count, 9);
}

#[test]
#[ignore = "takes a quarter of a minute"]
fn members_that_cannot_be_dialled_from_the_start_stay_live() {
    let report = run_formed("nodes = 200\nfor = '25s'\nfault = [{ kind = 'undialable', at = '0s', who = '20' }]");
    assert_eq!(report.false_positives, 0);
}

#[test]
#[ignore = "takes half a minute"]
fn restart_of_nearly_all_at_new_addresses_has_a_bounded_peak() {
    let report = run_formed(&format!(
        "nodes = 100\nseeds = 3\nfor = '55s'\nheal = true
        hosts.fault = [{{ kind = 'replace', at = '35s', who = {:?}, down = '1s' }}]",
        list(3..100)
    ));
    println!("97 of 100 restart: a peak of {:.0} bytes/s a node", report.peak_bytes_per_node_per_s);
    assert!(report.peak_bytes_per_node_per_s < 100_000.0);
}

/// The zone supplies refutations without end, so all nodes suspect congestion.
#[test]
#[ignore = "takes a minute"]
fn lossy_zone_delays_no_write_broadcast_or_verdict_beyond_its_bound() {
    let (healthy, vanishing, zone) = (0..200, 200..220, 220..300);
    let mut world = realistic_cluster(1, 300);
    world.run_until(secs(25));
    zone.for_each(|index| world.network().set_loss(index, 0.7));
    world.run_until(secs(45));

    vanishing.clone().for_each(|index| world.power_off(index));
    set(&mut world, 5, "colour", "green");
    world.broadcast(5, b"hello").expect("it runs").expect("a short message");
    pass(&mut world, 5);
    assert!(healthy.clone().all(|index| value(&world, index, &id(5, 1), "colour").is_some()));
    assert!(healthy.clone().all(|index| index == 5 || world.receive(index).is_some()));

    let lists =
        |world: &World, index| vanishing.clone().any(|gone| world.node(index).expect("it runs").is_live(&id(gone, 1)));
    let found =
        time_until(&mut world, Duration::from_secs(25), |world| !healthy.clone().any(|index| lists(world, index)));
    println!("beside a lossy zone: found after {:?}", found.expect("the dead go") + Duration::from_secs(5));
    for (observer, event) in world.take_events().into_iter().filter(|(observer, _)| healthy.contains(observer)) {
        let is_wrong = match &event.kind {
            EventKind::NodeDied { node, .. } => healthy.clone().any(|index| *node == id(index, 1)),
            kind => matches!(kind, EventKind::Isolated { .. }),
        };
        assert!(!is_wrong, "node {observer}: {}", event.kind);
    }
}

/// The stalls outlast the bound of 178 s, which the run checks.
#[test]
#[ignore = "takes ten seconds"]
fn each_restart_at_a_new_address_delays_the_dead_by_at_most_two_seconds_under_stalls() {
    let mut setup: Setup = toml::from_str(include_str!("../../scenarios/replaced-in-stalls.toml")).expect("a scenario");
    for seed in 1..=3 {
        setup.scenario.seed = seed;
        assert_eq!(setup.run().expect("a valid scenario").violations, [""; 0], "seed {seed}");
    }
}
