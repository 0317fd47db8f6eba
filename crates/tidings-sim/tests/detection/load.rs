//! Clusters that are short of processor time, or lose many packets, on realistic hosts.

use std::time::Duration;

use crate::common;
use tidings_core::Dialect;
use tidings_sim::{Checks, Crash, FalseDeaths, HostReport, Setup, Usage};

const SEEDS: [u64; 3] = [1, 2, 3];

fn read(name: &str, seed: u64) -> Setup {
    let file = format!("{}/scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let mut setup: Setup = toml::from_str(&std::fs::read_to_string(file).expect("a file")).expect("a scenario");
    setup.scenario.seed = seed;
    // A violation would end the run before its figures are known.
    setup.scenario.checks = Checks::Off;
    setup
}

fn measure(setup: &Setup) -> HostReport {
    let report = setup.run().expect("a valid scenario");
    assert_eq!(report.violations, [""; 0], "seed {}", setup.scenario.seed);
    report.hosts.expect("realistic hosts")
}

/// Runs the setup without its quota. Returns the baselines for the usage under the quota and after it.
fn without_quota(setup: &Setup) -> (Usage, Usage) {
    let mut free = setup.clone();
    let quota = free.hosts.as_mut().and_then(|hosts| hosts.quotas.pop()).expect("a quota");
    free.scenario.heal = false;
    free.scenario.duration = quota.at + quota.duration.expect("a quota that ends");
    let HostReport { whole, before: quiet, .. } = measure(&free);
    let (whole, quiet) = (whole.expect("a run"), quiet.expect("a run"));
    (if quota.at.is_zero() { whole } else { quiet }, quiet)
}

fn assert_recovers(report: &HostReport, quiet: &Usage, seed: u64) {
    let (after, before) = (report.after.expect("time after the quota").wire_bytes_per_s, quiet.wire_bytes_per_s);
    assert!(
        (0.75..1.25).contains(&(after / before)),
        "seed {seed}: {after:.0} bytes/s afterwards, {before:.0} without"
    );
}

fn assert_copes(name: &str) {
    let (free, quiet) = without_quota(&read(name, SEEDS[0]));
    let allowed = (2.0 * free.most_connections_per_s).max(1.0);
    for seed in SEEDS {
        let report = measure(&read(name, seed));
        assert_eq!(report.false_deaths, FalseDeaths::default(), "seed {seed}");
        let most = report.during.expect("a quota").most_connections_per_s;
        assert!(most <= allowed, "seed {seed}: a node dials {most:.2} times a second, allowed: {allowed:.2}");
        assert_recovers(&report, &quiet, seed);
    }
}

#[test]
#[ignore = "takes a minute"]
fn thirty_writers_cope_with_8_percent_of_a_core() {
    assert_copes("quota-all");
}

#[test]
fn eight_of_thirty_writers_cope_with_1_percent_of_a_core() {
    assert_copes("quota-eight");
}

#[test]
fn forty_nodes_with_tls_cope_with_starting_on_a_quarter_of_a_core() {
    assert_copes("quota-tls");
}

#[test]
#[ignore = "takes a minute"]
fn starved_nodes_cause_no_deaths_of_healthy_nodes() {
    for seed in SEEDS {
        let report = measure(&read("quota-eight-held", seed));
        let FalseDeaths { healthy_by_healthy, healthy_by_starved, .. } = report.false_deaths;
        assert_eq!((healthy_by_healthy, healthy_by_starved), (0, 0), "seed {seed}");
        assert_recovers(&report, &report.before.expect("time before the quota"), seed);
    }
}

#[test]
#[ignore = "takes a minute"]
fn kill_is_detected_in_time_beside_starved_nodes() {
    for seed in SEEDS {
        let HostReport { crashes, false_deaths, .. } = measure(&read("quota-kill", seed));
        assert_eq!(false_deaths, FalseDeaths::default(), "seed {seed}");
        assert_eq!(crashes.iter().map(|crash| crash.is_watcher_starved).collect::<Vec<_>>(), [false, true]);
        for Crash { is_watcher_starved, known_after_s, .. } in &crashes {
            let allowed = if *is_watcher_starved { 8.0 } else { 3.0 };
            assert!(known_after_s.is_some_and(|seconds| seconds <= allowed), "seed {seed}: {crashes:?}");
        }
    }
}

#[test]
fn vanished_host_is_detected_promptly_under_30_percent_loss() {
    for seed in SEEDS {
        let HostReport { crashes, false_deaths, .. } = measure(&read("loss-30-realistic", seed));
        assert_eq!(false_deaths, FalseDeaths::default(), "seed {seed}");
        let known_after = crashes[0].known_after_s.map(Duration::from_secs_f64);
        assert!(known_after.is_some_and(|after| after <= Duration::from_millis(6_500)), "seed {seed}: {known_after:?}");
    }
}

#[test]
fn rarely_scheduled_node_still_forgets_ended_members() {
    const GRACE: Duration = Duration::from_secs(60);
    for restarts in [false, true] {
        let mut world = common::cluster(1, 5, |config| {
            config.dialect = Some(Dialect::Tidings);
            config.failure_detector.dead_node_grace_period = GRACE;
        });
        let ended = world.node(4).expect("a running node").id().clone();
        world.pause(3);
        world.power_off(4);
        if restarts {
            world.restart(4, common::wall_clock(&world)).expect("a valid config");
        }
        for _ in 0..10 {
            world.run_until(world.now() + Duration::from_secs(10));
            world.resume(3);
            world.run_until(world.now() + Duration::from_millis(1));
            world.pause(3);
        }
        assert_eq!(common::liveness(&world, 3, &ended), None, "restarts: {restarts}");
    }
}
