//! A harmless change of the network leaves no trace, however long it lasts. Each test prints its figures.

#![allow(clippy::print_stdout, reason = "README.md has the figures")]

use std::ops::Range;
use std::time::Duration;

use tidings_sim::{LinkConfig, Report, Setup, World};

use crate::common::{agree, obituaries, pass, realistic_cluster_in, secs, set, time_until, total, with_latency};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a scenario's text without the trouble that it marks, and with its network as it ends up from the start.
fn control(text: &str) -> String {
    let from_start = |line: &str| {
        if line.ends_with("# onset") {
            line.replace("\"120s\"", "\"0s\"").replace("\"122300ms\"", "\"2300ms\"")
        } else {
            line.to_owned()
        }
    };
    text.lines().filter(|line| !line.ends_with("# only in the case")).map(from_start).collect::<Vec<_>>().join("\n")
}

/// The medians of a scenario in seconds, averaged over its seeds.
#[derive(Debug)]
struct Figures {
    write: f64,
    vanished: f64,
    killed: f64,
}

fn figures(text: &str, seeds: Range<u64>) -> Figures {
    let run = |text: &str| -> Vec<Report> {
        let mut setup: Setup = toml::from_str(text).expect("a scenario");
        let with_seed = |seed| {
            setup.scenario.seed = seed;
            setup.run().expect("a valid scenario")
        };
        seeds.clone().map(with_seed).collect()
    };
    let mean = |reports: &[Report], of: fn(&Report) -> f64| reports.iter().map(of).sum::<f64>() / reports.len() as f64;

    let (vanishing, killing) = (run(text), run(&text.replace("power = true", "power = false")));
    assert!(vanishing.iter().chain(&killing).all(|report| report.detection_s.count > 0));
    Figures {
        write: mean(&vanishing, |report| report.key_propagation_s.median),
        vanished: mean(&vanishing, |report| report.detection_s.median),
        killed: mean(&killing, |report| report.detection_s.median),
    }
}

#[test]
#[ignore = "takes a minute"]
fn changed_network_is_as_quick_as_one_that_was_always_so() {
    for name in ["late-jitter", "longer-route", "backup", "jitter-and-stall", "two-frozen"] {
        let path = format!("{}/scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(path).expect("a scenario's file");
        let [case, control] = [text.clone(), control(&text)].map(|text| figures(&text, 101..106));

        println!("{name}: {case:.2?}; its control: {control:.2?}");
        assert!(case.write <= control.write * 1.25 + 0.05, "{name}");
        assert!(case.vanished <= control.vanished + 1.0 && case.killed <= control.killed + 1.0, "{name}");
    }
}

fn accustomed_cluster(seed: u64, nodes: usize, link: LinkConfig) -> World {
    let mut world = realistic_cluster_in(World::new(seed, link), nodes);
    world.run_until(secs(90));
    world.take_events();
    world
}

fn throttled(world: &World) -> usize {
    let is_throttled =
        |index: &usize| world.node(*index).and_then(|it| it.throttled_since(world.local_now(*index))).is_some();
    world.running().filter(is_throttled).count()
}

/// Throttled nodes lose more exchanges, which must not keep them throttled. Lost handshakes throttle any node for a moment.
#[test]
fn jitter_with_loss_throttles_only_at_its_onset() {
    const NODES: usize = 12;
    const SECONDS: usize = 600;
    let mut poor = with_latency("1ms..120ms");
    poor.loss = 0.05;
    let throttled_share = |mut world: World| {
        pass(&mut world, SECOND * 150);
        let each_second = (0..SECONDS).map(|_| {
            pass(&mut world, SECOND);
            throttled(&world)
        });
        each_second.sum::<usize>() as f64 / (NODES * SECONDS) as f64
    };

    let mut world = accustomed_cluster(1, NODES, with_latency("1ms..2ms"));
    world.network().configure(poor);
    assert!(time_until(&mut world, SECOND * 60, |world| throttled(world) > 0).is_some(), "it may be a full link");

    let [case, control] = [world, accustomed_cluster(1, NODES, poor)].map(throttled_share);
    println!(
        "nodes are throttled for {:.1} % of the time, and in the control for {:.1} %",
        case * 100.0,
        control * 100.0
    );
    assert!(case <= control + 0.01);
}

/// A wary node turns to TCP so late that the exchange has failed by then.
#[test]
fn blocked_udp_during_jitter_kills_nobody() {
    for seed in 0..3 {
        let mut world = accustomed_cluster(seed, 12, with_latency("1ms..2ms"));
        world.network().configure(with_latency("1ms..150ms"));
        pass(&mut world, SECOND * 90);
        world.network().drop_datagrams(0.5, seed);
        pass(&mut world, SECOND * 120);
        assert_eq!(obituaries(&mut world), [], "seed {seed}");
    }
}

/// Jitter reorders questions, and each first one is repeated with a token, a round trip behind later messages.
#[test]
fn no_question_is_lost_on_a_long_link_that_loses_nothing() {
    for seed in 0..5 {
        let mut world = realistic_cluster_in(World::new(seed, with_latency("150ms..175ms")), 5);
        world.run_until(secs(30));
        let before = total(&world, |stats| stats.exchanges_failed);
        for turn in 0..60 {
            set(&mut world, turn % 5, "turn", &turn.to_string());
            pass(&mut world, SECOND);
        }
        assert_eq!(total(&world, |stats| stats.exchanges_failed) - before, 0, "seed {seed}");
        assert!(agree(&world, &[0, 1, 2, 3, 4]));
    }
}
