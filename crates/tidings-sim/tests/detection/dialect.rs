//! The dialect of tidings nodes: its traffic, and how quickly and accurately it detects deaths.

use std::time::Duration;

use crate::common::{cluster, set};
use tidings_core::{Dialect, EventKind, Instant};
use tidings_sim::{Fault, FaultKind, Generation, Hosts, Latency, LinkConfig, Report, Scenario, Setup, Who, World, run};

fn scenario(nodes: usize, secs: u64) -> Scenario {
    let mut scenario = Scenario::default();
    scenario.nodes = nodes;
    scenario.duration = Duration::from_secs(secs);
    scenario
}

fn fault(at: u64, who: Vec<usize>, kind: FaultKind) -> Fault {
    let (stagger, every) = (Duration::ZERO, Duration::ZERO);
    Fault { at: Duration::from_secs(at), who: Who::Nodes(who), stagger, times: 0, every, kind }
}

fn clean_run(scenario: &Scenario) -> Report {
    let report = run(scenario).expect("a valid scenario");
    assert!(report.violations.is_empty(), "{:?}", report.violations);
    report
}

#[test]
fn idle_traffic_per_node_is_independent_of_cluster_size() {
    let rate = |nodes| {
        let report = clean_run(&scenario(nodes, 40));
        assert!(report.rounds_to_converge.is_some_and(|rounds| rounds < 10.0), "{nodes}: {report:?}");
        report.quiet_bytes_per_node_per_s
    };
    let (few, many) = (rate(8), rate(40));
    assert!(few < 300.0 && many < few * 1.15, "{few} {many}");
}

/// An owner collects its tombstones without a new write, and all other nodes must still learn of the collection.
#[test]
fn a_cluster_is_quiet_again_when_tombstones_were_collected() {
    let nodes = 5;
    let mut world = cluster(1, nodes, |config| {
        config.dialect = Some(Dialect::Tidings);
        config.marked_for_deletion_grace_period = Duration::from_secs(30);
    });
    for index in 0..nodes {
        set(&mut world, index, "starting", "yes");
        assert!(world.delete(index, "starting").is_some());
    }
    world.run_until(world.now() + Duration::from_secs(90));
    for owner in 0..nodes {
        let id = world.node(owner).expect("a running node").id().clone();
        let seen: Vec<(u64, u64)> = (0..nodes)
            .filter_map(|index| world.node(index)?.node_state(&id))
            .map(|state| (state.max_version(), state.last_gc_version()))
            .collect();
        assert!(seen[0].1 > 0 && seen.iter().all(|versions| *versions == seen[0]), "{seen:?}");
    }
    for index in 0..nodes {
        set(&mut world, index, "started", "yes");
    }
    world.run_until(world.now() + Duration::from_secs(10));
    for index in 0..nodes {
        assert_eq!(world.node(index).and_then(|node| node.unconfirmed_for(world.local_now(index))), None);
    }
}

#[test]
fn vanished_hosts_are_dead_everywhere_within_seven_seconds() {
    for (nodes, who) in [(2, vec![1]), (3, vec![2]), (10, vec![3, 4, 5]), (30, vec![1, 7, 9])] {
        let mut scenario = scenario(nodes, 70);
        scenario.faults = vec![fault(30, who.clone(), FaultKind::Crash { power: true })];
        let report = clean_run(&scenario);
        let detection = report.detection_s;
        assert_eq!(detection.count, (nodes - who.len()) * who.len(), "{nodes}: {detection:?}");
        assert!(detection.max < 7.0, "{nodes}: {detection:?}");
        assert_eq!((report.false_positives, report.revived), (0, 0), "{nodes}");
    }
}

#[test]
fn packet_loss_causes_no_false_deaths() {
    for (nodes, loss) in [(5, 0.5), (12, 0.3)] {
        let mut scenario = scenario(nodes, 50);
        scenario.link.loss = loss;
        let report = clean_run(&scenario);
        assert_eq!(report.false_positives, 0, "{nodes} nodes, loss {loss}");
    }
}

#[test]
#[ignore = "takes a minute"]
fn keys_replicate_under_fifty_percent_loss() {
    // Ideal hosts never send a lost packet again, and a joiner does not redial a seed while its connection is open. So a
    // run takes 23 rounds on average there, and 11 with TCP's retransmissions.
    for (hosts, most) in [(None, 30.0), (Some(Hosts::default()), 15.0)] {
        let mut setup = Setup::from(scenario(20, 60));
        setup.scenario.link.loss = 0.5;
        setup.hosts = hosts;
        let rounds = (1..=4).map(|seed| {
            setup.scenario.seed = seed;
            let report = setup.run().expect("a valid scenario");
            assert!(report.violations.is_empty(), "{:?}", report.violations);
            report.rounds_to_converge.unwrap_or(60.0)
        });
        let mean = rounds.sum::<f64>() / 4.0;
        assert!(mean < most, "{mean} rounds on {:?}", setup.hosts);
    }
}

#[test]
fn crash_is_detected_under_fifty_percent_loss() {
    let mut scenario = scenario(12, 80);
    scenario.link.loss = 0.5;
    scenario.faults = vec![fault(40, vec![4], FaultKind::Crash { power: true })];
    let report = clean_run(&scenario);
    assert_eq!((report.detection_s.count, report.false_positives), (11, 0));
    assert!(report.detection_s.max < 12.0, "{:?}", report.detection_s);
}

#[test]
fn pause_shorter_than_suspicion_time_causes_no_death() {
    let mut scenario = scenario(12, 70);
    let pause = FaultKind::Pause { duration: Duration::from_millis(2_500) };
    scenario.faults = (0..4).map(|time| fault(20 + 10 * time, vec![1, 2], pause.clone())).collect();
    assert_eq!(clean_run(&scenario).false_positives, 0);
}

#[test]
fn write_reaches_all_members_promptly() {
    let mut scenario = scenario(30, 60);
    scenario.workload.writes_per_s = 0.5;
    let spread = clean_run(&scenario).key_propagation_s;
    assert!(spread.count > 400 && spread.max < 2.5, "{spread:?}");
}

#[test]
fn partitioned_halves_merge_after_healing() {
    let mut scenario = scenario(16, 100);
    let half = (8..16).collect();
    scenario.faults = vec![fault(30, half, FaultKind::Partition { duration: Duration::from_secs(20) })];
    scenario.heal = true;
    let report = clean_run(&scenario);
    assert!(report.rounds_to_heal.is_some_and(|rounds| rounds <= 10.0), "{:?}", report.rounds_to_heal);
}

#[test]
fn restarted_node_replaces_its_former_run_everywhere() {
    let mut scenario = scenario(12, 45);
    let down = Duration::from_millis(300);
    scenario.faults = vec![fault(30, vec![3], FaultKind::Restart { down, generation: Generation::New })];
    scenario.heal = true;
    let report = clean_run(&scenario);
    assert!(report.rounds_to_heal.is_some_and(|rounds| rounds <= 3.0), "{:?}", report.rounds_to_heal);
    assert_eq!(report.revived, 0);
}

#[test]
fn all_members_see_a_leaver_as_left() {
    let mut scenario = scenario(10, 60);
    scenario.faults = vec![fault(30, vec![4], FaultKind::Leave {})];
    scenario.heal = true;
    let report = clean_run(&scenario);
    assert_eq!(
        (report.false_positives, report.detection_s.count),
        (0, 0),
        "a node that left must not be declared dead"
    );
}

#[test]
fn isolated_node_reports_isolation_and_accuses_nobody() {
    let mut world = World::new(1, LinkConfig::default());
    let scenario = scenario(8, 60);
    for index in 0..8 {
        world.add(scenario.config(index, 1)).expect("a valid config");
    }
    world.run_until(Instant::from_secs(20));
    world.take_events();
    world.network().set_deaf(3, true);
    world.run_until(Instant::from_secs(40));
    let news = world.take_events();
    let told = |kind: fn(&EventKind) -> bool| -> Vec<usize> {
        news.iter().filter(|(_, event)| kind(&event.kind)).map(|(node, _)| *node).collect()
    };
    assert_eq!(told(|kind| matches!(kind, EventKind::Isolated { .. })), [3]);
    // Node 3 and the others eventually declare each other dead, but the others never suspect one another.
    let third = world.node(3).expect("a running node").id().clone();
    let suspected = news.iter().filter(|(node, event)| {
        *node != 3 && matches!(&event.kind, EventKind::NodeSuspected { node, .. } if *node != third)
    });
    assert_eq!(suspected.count(), 0);
}

#[test]
fn timeouts_adapt_to_slow_links() {
    let mut scenario = scenario(10, 90);
    scenario.link.latency = Latency { min: Duration::from_millis(200), max: Duration::from_millis(250), tail: 0.0 };
    scenario.link.loss = 0.1;
    scenario.faults = vec![fault(50, vec![2], FaultKind::Crash { power: true })];
    let report = clean_run(&scenario);
    assert_eq!((report.detection_s.count, report.false_positives), (9, 0));
    assert!(report.detection_s.max < 9.0, "{:?}", report.detection_s);
}

#[test]
fn outbound_only_nodes_are_cheap_and_their_crashes_detected() {
    for seed in 1..=4 {
        let mut scenario = scenario(8, 120);
        scenario.seed = seed;
        scenario.faults = vec![
            Fault { at: Duration::from_millis(1), ..fault(0, vec![2, 3, 4], FaultKind::Undialable {}) },
            fault(80, vec![3], FaultKind::Crash { power: true }),
        ];
        let report = clean_run(&scenario);
        // Three exchanges per round, with their answers, account for six of a node's packets.
        assert!(report.messages_per_node_per_s < 22.0, "seed {seed}: {}", report.messages_per_node_per_s);
        assert_eq!(report.detection_s.count, 7, "seed {seed}: {report:?}");
        assert!(report.detection_s.max < 40.0, "seed {seed}: {:?}", report.detection_s);
    }
}

/// Of seven nodes, only the seed can be dialled. Crashes each of the others in a run of its own, at the second `at`.
fn assert_crashes_behind_firewalls_are_seen(at: u64, further: &[Fault]) {
    for crashed in 1..=6 {
        let mut scenario = scenario(7, at + 60);
        scenario.seed = 7;
        scenario.seeds = 1;
        let wall = Fault { at: Duration::from_millis(1), ..fault(0, (1..=6).collect(), FaultKind::Undialable {}) };
        scenario.faults = [&[wall], further, &[fault(at, vec![crashed], FaultKind::Crash { power: false })]].concat();
        let report = clean_run(&scenario);
        assert_eq!((report.detection_s.count, report.false_positives), (6, 0), "node {crashed}");
        assert!(report.detection_s.max < 40.0, "node {crashed}: {:?}", report.detection_s);
    }
}

/// The seed cannot ask any helper, and the crashed member has not dialled the seed regularly yet.
#[test]
fn early_crash_is_detected_with_only_the_seed_diallable() {
    assert_crashes_behind_firewalls_are_seen(6, &[]);
}

/// The crashed member dialled only the seed, and the restarted seed has no record of those dials.
#[test]
fn crash_is_detected_while_the_sole_diallable_node_restarts() {
    let restart = FaultKind::Restart { down: Duration::from_secs(1), generation: Generation::New };
    assert_crashes_behind_firewalls_are_seen(40, &[fault(40, vec![0], restart)]);
}
