//! The detection times of the presets in aiocluster's dialect. docs/settings.md has the ranges; `--nocapture` prints
//! the measurements.

use std::time::Duration;

use crate::common::{live, time_until};
use tidings_core::{Config, Dialect, EventKind, Instant, NodeId};
use tidings_sim::{LinkConfig, World, address};

/// A preset, the links that it is meant for, and its documented range of detection times in seconds.
struct Preset {
    name: &'static str,
    apply: fn(Config) -> Config,
    latency: &'static str,
    loss: f64,
    seconds: (f64, f64),
}

const PRESETS: [Preset; 3] = [
    Preset { name: "local", apply: Config::local, latency: "0ms..1ms", loss: 0.0, seconds: (2.0, 5.0) },
    Preset { name: "lan", apply: Config::lan, latency: "1ms..5ms", loss: 0.0, seconds: (4.0, 8.0) },
    Preset { name: "wan", apply: Config::wan, latency: "30ms..150ms", loss: 0.01, seconds: (9.0, 15.0) },
];

/// The ages of the cluster at the time of the crash, in rounds.
const AGES: [(&str, u32); 2] = [("young", 10), ("settled", 60)];

/// Crashes the last of `nodes`, and returns each survivor's detection time in seconds, in ascending order.
fn detection(preset: &Preset, dialect: Dialect, nodes: usize, rounds: u32, seed: u64) -> Vec<f64> {
    let mut links = LinkConfig::default();
    links.latency = preset.latency.parse().expect("a range");
    links.loss = preset.loss;
    let mut world = World::new(seed, links);
    let mut interval = Duration::ZERO;
    for index in 0..nodes {
        let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
        (config.seeds, config.dialect) = (vec![address(0)], Some(dialect));
        config = (preset.apply)(config);
        interval = config.gossip_interval;
        world.add(config).expect("a valid config");
    }
    world.run_until(Instant::ZERO + interval * rounds);
    // Lost packets can delay a join by many rounds, and only a live member can die.
    let is_formed = |world: &World| (0..nodes).all(|index| live(world, index).len() == nodes);
    if !is_formed(&world) {
        time_until(&mut world, interval * 10, is_formed).expect("the cluster forms");
    }
    let crash = world.now();
    world.take_events();
    world.crash(nodes - 1);
    let (mut seen, mut now) = (Vec::new(), crash);
    while seen.len() < nodes - 1 && now < crash + Duration::from_secs(120) {
        now += Duration::from_millis(50);
        world.run_until(now);
        let deaths =
            world.take_events().into_iter().filter(|(_, event)| matches!(event.kind, EventKind::NodeDied { .. }));
        seen.extend(deaths.map(|_| (now.saturating_duration_since(crash)).as_secs_f64()));
    }
    assert_eq!(seen.len(), nodes - 1, "{} with {nodes} nodes, seed {seed}", preset.name);
    seen
}

#[test]
fn detection_time_matches_each_preset() {
    for preset in &PRESETS {
        for (age, rounds) in AGES {
            let mut row = format!("| `{}` | {age} |", preset.name);
            for (nodes, seeds) in [(2, 20), (3, 20), (5, 10), (20, 4)] {
                let seeds = (1..=seeds).flat_map(|seed| detection(preset, Dialect::Aiocluster, nodes, rounds, seed));
                let mut seen: Vec<f64> = seeds.collect();
                seen.sort_by(f64::total_cmp);
                let (median, last) = (seen[seen.len() / 2], seen[seen.len() - 1]);
                let (least, most) = preset.seconds;
                assert!((least..=most).contains(&median), "{row} with {nodes} nodes: {median} / {last} s");
                row += &format!(" {median:.1} / {last:.1} |");
            }
            eprintln!("{row}");
        }
    }
}
