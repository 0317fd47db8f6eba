//! A rack that returns takes its verdicts back at once, and revives no member that has ended.

use std::ops::Range;
use std::time::Duration;

use tidings_sim::{Setup, World};

use crate::common::returns::*;
use crate::common::*;

/// Returns for how long some list is wrong after a repair.
fn repair(world: &mut World, running: &[usize]) -> Duration {
    assert!(most_missing(world, running) > NODES / 2, "the rack has made too few verdicts");
    world.network().separate(&RACK, 0);
    time_until(world, Duration::from_secs(30), |world| agree(world, running)).expect("right lists")
}

fn all_but(ended: Range<usize>) -> Vec<usize> {
    (0..NODES).filter(|index| !ended.contains(index)).collect()
}

#[test]
fn rack_returns_at_once_only_if_its_peers_are_informed() {
    let time_to_return = |seed, is_informed: bool, keeps_connections| {
        let mut world = World::new(seed, with_latency("200us..2ms"));
        world.use_realistic_hosts(true);
        let mut world = settle(world, NODES, secs(25), |_, _, config| {
            config.reuse_connections = keeps_connections;
            config.detect_refusals = keeps_connections;
        });
        if !is_informed {
            (0..NODES).for_each(|index| world.add_to_packets(index, informed(false)));
        }
        world.network().separate(&RACK, 1);
        pass(&mut world, CUT);
        repair(&mut world, &all_but(0..0))
    };
    let mean = |is_informed| (1..=8).map(|seed| time_to_return(seed, is_informed, false)).sum::<Duration>() / 8;
    let [informed, silent] = [true, false].map(mean);
    assert!(informed * 2 < silent && silent < Duration::from_secs(5), "{informed:?}, {silent:?}");

    // With the connections that nodes keep by default, the gain is smaller: 0.33 s against 0.54 s, over seven seeds.
    assert!(time_to_return(1, true, true) < silent);
}

#[test]
fn members_that_ended_during_the_cut_stay_gone() {
    let mut world = settled();
    world.network().separate(&RACK, 1);
    world.power_off(50);
    world.leave(51);
    pass(&mut world, CUT / 2);
    world.crash(51);
    world.crash(52);
    world.crash(53);
    world.restart(53, 2).expect("a valid config");
    pass(&mut world, CUT / 2);

    world.take_events();
    world.network().separate(&RACK, 0);
    pass(&mut world, Duration::from_secs(1));
    assert!(most_missing(&world, &all_but(50..54)) == 0);
    pass(&mut world, Duration::from_secs(20));
    assert!(agree(&world, &all_but(50..53)));
    assert_eq!(revivals(&mut world, 50..54), 0);
}

#[test]
fn second_cut_in_the_middle_of_a_return_does_no_harm() {
    let mut world = settled();
    world.network().separate(&RACK, 1);
    pass(&mut world, CUT);
    world.network().separate(&RACK, 0);
    while live(&world, RACK[0]).len() < NODES / 2 {
        pass(&mut world, Duration::from_millis(1));
    }

    world.network().separate(&RACK, 1);
    pass(&mut world, CUT);
    assert!(repair(&mut world, &all_but(0..0)) <= Duration::from_secs(1));
}

/// Pauses some members while others vanish, and returns how often the vanished ones are revived afterwards.
fn revivals_by_stale_tables(paused: Range<usize>, vanished: Range<usize>, claims_to_be_informed: bool) -> usize {
    let mut world = settled();
    paused.clone().for_each(|index| world.pause(index));
    vanished.clone().for_each(|index| world.power_off(index));
    pass(&mut world, CUT);

    world.take_events();
    for index in paused {
        if claims_to_be_informed {
            world.add_to_packets(index, informed(true));
        }
        world.resume(index);
    }
    let running = all_but(vanished.clone());
    time_until(&mut world, Duration::from_secs(90), |world| agree(world, &running)).expect("the dead go");
    revivals(&mut world, vanished)
}

#[test]
fn majority_that_was_paused_is_not_believed() {
    assert_eq!(revivals_by_stale_tables(30..NODES, 27..30, false), 0);
    assert!(revivals_by_stale_tables(30..NODES, 27..30, true) > 0);
}

#[test]
fn no_table_is_believed_if_the_sample_upholds_the_verdicts() {
    assert_eq!(revivals_by_stale_tables(70..NODES, 20..70, true), 0);
}

/// Such a rack has too few verdicts to notice that it is cut off, so it does not doubt them.
#[test]
#[ignore = "takes a quarter of a minute"]
fn rack_that_was_starved_during_the_cut_probes_the_members_that_its_peers_list() {
    let setup = toml::from_str::<Setup>(include_str!("../../scenarios/starved-rack.toml")).expect("a scenario");
    let mut times = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11].map(|seed| {
        let mut setup = setup.clone();
        setup.scenario.seed = seed;
        setup.run().expect("a valid scenario").right_after_repair_s.expect("right lists")
    });
    // In about one run of eight, a single verdict lasts for 5 s.
    times.sort_by(f64::total_cmp);
    assert!(times[5] < 1.2 && times[10] < 7.0, "{times:?}");
}

#[test]
#[ignore = "takes half a minute"]
fn rack_of_a_large_cluster_returns_soon_even_on_shared_cores() {
    for (scenario, limit) in
        [(include_str!("../../scenarios/rack-500.toml"), 0.5), (include_str!("../../scenarios/burst-500.toml"), 3.0)]
    {
        let report = toml::from_str::<Setup>(scenario).expect("a scenario").run().expect("a valid scenario");
        assert!(report.right_after_repair_s.is_some_and(|time| time <= limit), "{:?}", report.right_after_repair_s);
        assert_eq!(report.false_positives_among_healthy, 0);
    }
}

/// If all nodes of the rack asked the same few members for their tables, some would get none, and probe each member.
#[test]
#[ignore = "takes a minute"]
fn rack_spreads_its_requests_for_tables() {
    let setup: Setup = toml::from_str(include_str!("../../scenarios/rack-1000.toml")).expect("a scenario");
    let time = setup.run().expect("a valid scenario").right_after_repair_s;
    assert!(time.is_some_and(|time| time <= 1.0), "{time:?}");
}

#[test]
fn report_has_the_time_to_right_lists_only_if_they_are_right() {
    let right_after = |end: &str| {
        let fault = "fault = [{ kind = 'partition', at = '5s', who = '2', for = '15s' }]";
        run_formed(&format!("nodes = 10\nfor = '{end}'\n{fault}")).right_after_repair_s
    };
    assert_eq!(right_after("20s"), None);
    assert!(right_after("30s").is_some_and(|time| 0.0 < time && time < 3.0));
}
