//! What a cut costs the members of a large cluster. The large swarm checks the guarantees themselves.

use std::time::Duration;

use tidings_sim::{LinkConfig, Setup, World};

use crate::common::returns::informed;
use crate::common::{formed, live, realistic_cluster, run_formed, secs};

#[test]
fn returning_rack_causes_few_suspicions_and_catches_up_soon() {
    let report = run_formed(
        "nodes = 200\nfor = '33s'\nheal = true\n\
                      fault = [{ kind = 'partition', at = '25s', who = '20', for = '8s' }]",
    );
    assert!(report.suspected_among_healthy < 1_000, "{}", report.suspected_among_healthy);
    assert!(report.rounds_to_heal.is_some_and(|rounds| rounds <= 5.0), "{:?}", report.rounds_to_heal);
}

/// Busy members can verify few of their verdicts, and a retrial needs an informed peer. Without
/// `tell-accusers`, over 5 % of these verdicts still stand.
#[test]
#[ignore = "takes a quarter of a minute"]
fn busy_rack_shares_the_results_of_its_probes() {
    const NODES: usize = 200;
    let rack: Vec<usize> = (1..=10).collect();
    let missing = |world: &World| rack.iter().map(|index| NODES - live(world, *index).len()).sum::<usize>();

    let (mut verdicts, mut standing) = (0, 0);
    for seed in 0..3 {
        let mut world = realistic_cluster(seed, NODES);
        (0..NODES).for_each(|index| world.add_to_packets(index, informed(false)));
        world.run_until(secs(20));
        world.network().separate(&rack, 1);
        world.run_until(secs(40));
        verdicts += missing(&world);

        // Each node gets 0.2 % of a core.
        let quota = world.add_quota(Duration::from_millis(40), Duration::from_millis(100));
        (0..NODES).for_each(|index| world.set_quota(index, Some(quota)));
        world.network().separate(&rack, 0);
        world.run_until(secs(48));
        standing += missing(&world);
    }
    assert!(standing < verdicts / 50, "{standing} of {verdicts} verdicts still stand");
}

/// Without `reach-sample`, they would have to check hundreds of members one by one.
#[test]
fn few_that_are_cut_off_from_400_report_isolation_within_12_s() {
    let report = run_formed(
        "nodes = 400\nfor = '34s'\nchecks = 'off'\nfault = [{ kind = 'partition', at = '22s', who = '4', for = '12s' }]",
    );
    assert_eq!(report.isolated, 4);
}

/// The dials to the rack keep the majority's windows full, and a node that withholds an accusation must still probe.
/// Otherwise it waits 20 s for that probe, after the 16 s that congestion may cost.
#[test]
fn vanished_hosts_are_found_within_20_s_beside_a_deaf_rack_with_tls() {
    let (majority, rack): (Vec<usize>, Vec<usize>) = (0..80).partition(|index| *index < 60);
    let mut setup = formed(&format!(
        "nodes = 80\nseeds = 3\nfor = '57s'\ntls = true\nworkload.keys = 1\nhosts.reuse_connections = true\nfault = [\n\
         {{ kind = 'cut', at = '25s', who = {majority:?}, to = {rack:?}, for = '40s' }},\n\
         {{ kind = 'crash', power = true, at = '26s', who = [11, 32, 47] }},\n\
         {{ kind = 'restart', at = '28s', who = [5, 19, 40], stagger = '1s', down = '1s' }}]"
    ));
    setup.hosts.as_mut().expect("realistic hosts").key = false;
    setup.scenario.seed = 2;
    let report = setup.run().expect("a valid scenario");
    assert_eq!(report.violations, [""; 0]);
    assert!(report.detection_s.max < 20.0, "{:?}", report.detection_s);
}

#[test]
fn pair_that_is_cut_off_reports_isolation() {
    let report =
        run_formed("nodes = 200\nfor = '45s'\nfault = [{ kind = 'partition', at = '25s', who = '2', for = '20s' }]");
    assert_eq!(report.isolated, 2);
}

#[test]
fn starved_cluster_finds_a_killed_tenth_within_20_s() {
    let mut setup: Setup = toml::from_str(include_str!("../../scenarios/quota-kill-300.toml")).expect("a scenario");
    setup.scenario.duration = setup.scenario.faults[0].at + Duration::from_secs(20);
    let report = setup.run().expect("a valid scenario");
    assert_eq!((report.detection_s.count, report.false_positives), (30 * 270, 0));
}

#[test]
fn starved_node_stays_isolated_although_its_rack_answers() {
    const RACK: [usize; 4] = [1, 2, 3, 4];
    let mut world = realistic_cluster(0, 100);
    let reach = |world: &World| world.node(1).expect("it runs").reachable_ratio();

    world.run_until(secs(20));
    let quota = world.add_quota(Duration::from_micros(100), Duration::from_millis(100));
    world.set_quota(1, Some(quota));
    world.run_until(secs(30));

    world.network().separate(&[1], 1);
    while reach(&world) >= 0.5 {
        assert!(world.now() < secs(120), "it is not isolated");
        world.run_until(world.now() + Duration::from_secs(1));
    }

    world.network().separate(&RACK, 1);
    for second in 0..120 {
        world.run_until(world.now() + Duration::from_secs(1));
        assert!(reach(&world) < 0.5, "after {second} s with its rack");
    }

    world.heal(LinkConfig::default());
    world.run_until(world.now() + Duration::from_secs(30));
    assert!(reach(&world) >= 0.5);
}
