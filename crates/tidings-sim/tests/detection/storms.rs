//! Gossip backs off when it fills a link, and a link that is merely poor does not slow detection. Each test prints its
//! figures.

#![allow(clippy::print_stdout, reason = "README.md has the figures")]

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use tidings_sim::{Report, Setup};

use crate::common::formed;

fn scenario(name: &str) -> Setup {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scenarios/{name}.toml"));
    toml::from_str(&std::fs::read_to_string(path).expect("a scenario's file")).expect("a scenario")
}

fn run(name: &str, setup: &Setup, seeds: Range<u64>) -> impl Iterator<Item = Report> {
    seeds.map(move |seed| {
        let mut setup = setup.clone();
        setup.scenario.seed = seed;
        let report = setup.run().expect("a valid scenario");
        println!(
            "{name}, seed {seed}: {} false deaths; the slowest detection takes {:.1} s, and 99 % of writes {:.1} s",
            report.false_positives, report.detection_s.max, report.key_propagation_s.p99
        );
        report
    })
}

/// Eight of 40 members are behind a link of `rate` bytes a second, and half of all members restart at new addresses.
fn deploy_with_an_edge_site(rate: u32, has_tls: bool) -> Setup {
    let (edge, restarted): (Vec<usize>, Vec<usize>) = ((32..40).collect(), (2..40).step_by(2).collect());
    let mut setup = formed(&format!(
        "nodes = 40\nseeds = 2\nfor = '70s'\nchecks = 'off'\ntls = {has_tls}\nhosts.reuse_connections = true
        hosts.uplink = {{ who = {edge:?}, at = '20s', rate = {rate}, queue = '100ms', delay = '10ms' }}
        hosts.fault = [{{ kind = 'replace', at = '25s', who = {restarted:?}, down = '5s' }}]"
    ));
    setup.scenario.workload.keys = 2;
    setup.hosts.as_mut().expect("realistic hosts").key = !has_tls;
    setup
}

#[test]
fn deploy_kills_nobody_behind_a_thin_link() {
    for (name, rate, has_tls) in [("with a key", 22_000, false), ("with TLS", 30_000, true)] {
        for report in run(name, &deploy_with_an_edge_site(rate, has_tls), 1..2) {
            assert!(report.false_positives == 0 && report.detection_s.max < 30.0);
        }
    }
}

/// In these runs, throttled nodes hear of under a quarter of the members for 4 s. If they take that for a cut, and stop
/// holding back, dozens of false deaths follow.
#[test]
fn throttled_nodes_do_not_mistake_their_own_quiet_for_a_cut() {
    let name = "edge-40-key-restart";
    for seed in [135, 141] {
        assert!(run(name, &scenario(name), seed..seed + 1).all(|report| report.false_positives == 0));
    }
}

#[test]
#[ignore = "takes a minute"]
fn deploy_among_100_kills_hardly_anybody_behind_a_thin_link() {
    for (name, most) in [("edge-100-key-restart", 10), ("edge-100-tls-restart", 100)] {
        for report in run(name, &scenario(name), 101..104) {
            assert!(report.false_positives <= most && report.detection_s.max < 30.0);
        }
    }
}

/// The restarted members join in the storm after the cut, and the link drops packets without delaying them much.
#[test]
#[ignore = "takes a quarter of a minute"]
fn calm_returns_behind_a_short_queue() {
    for report in run("short-queue", &scenario("short-queue"), 101..111) {
        assert_eq!(report.violations, [""; 0]);
    }
}

/// Nearly all members start while the link is full, so none of them has seen how quick it is otherwise.
#[test]
fn calm_returns_after_a_rolling_restart() {
    for report in run("thin-deploy", &scenario("thin-deploy"), 101..103) {
        assert_eq!(report.violations, [""; 0]);
    }
}

#[test]
fn writes_start_no_storm_on_a_thin_link() {
    for report in run("thin-writes", &scenario("thin-writes"), 3..5) {
        assert!(report.false_positives == 0 && report.key_propagation_s.p99 < 3.0);
    }
}

/// In these runs, a member is accused before any refutation has made the nodes patient, and its refutation is late.
#[test]
fn first_accusation_of_a_storm_kills_nobody() {
    let mut setup = scenario("thin-long");
    setup.scenario.duration = Duration::from_secs(100);
    for seed in [124, 128, 131] {
        assert!(run("thin-long", &setup, seed..seed + 1).all(|report| report.false_positives == 0));
    }
}

/// A node that took the queue for the usual state of its link would let the storm return.
#[test]
#[ignore = "takes a quarter of a minute"]
fn writes_start_no_storm_on_a_link_that_stays_thin() {
    for report in run("thin-long", &scenario("thin-long"), 101..106) {
        assert!(report.false_positives == 0 && report.key_propagation_s.p99 < 3.0);
    }
}

#[test]
fn past_trouble_hardly_slows_detection() {
    for name in ["thin-cut", "stalls", "late-datagrams"] {
        for report in run(name, &scenario(name), 1..2) {
            assert!(report.detection_s.count > 0 && report.detection_s.max < 9.0);
        }
    }
}

#[test]
fn jitter_and_a_vanished_rack_are_no_storm() {
    for (name, bound) in [("wifi", 7.0), ("wan", 7.0), ("rack-key", 12.0), ("rack-tls", 12.0)] {
        for report in run(name, &scenario(name), 1..2) {
            assert!(report.false_positives == 0 && report.detection_s.count > 0 && report.detection_s.max < bound);
        }
    }
}

/// The refutations keep all nodes congested, and the dials to the rack keep their windows full.
#[test]
fn liar_that_provokes_refutations_keeps_no_vanished_rack_listed() {
    let (healthy, rack): (Vec<usize>, Vec<usize>) = ((1..12).collect(), (12..20).collect());
    let mut setup = formed(&format!(
        "nodes = 20\nfor = '70s'\nchecks = 'off'\ntls = true\nhosts.reuse_connections = true
        fault = [{{ kind = 'crash', power = true, at = '30s', who = {rack:?} }},
        {{ kind = 'forge', at = '25s', who = [0], every = '500ms', times = 90, about = {healthy:?}, claim = {{ in = 'entry', status = 'suspect' }} }}]"
    ));
    setup.hosts.as_mut().expect("realistic hosts").key = false;
    for report in run("beside a liar", &setup, 1..2) {
        assert_eq!((report.false_positives, report.detection_s.count), (0, 12 * 8));
    }
}
