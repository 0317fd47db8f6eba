//! Fuzzes the simulator's scenario files.

use tidings_core::internal::Carriers;
use tidings_core::{Dialect, Instant, Node};
use tidings_sim::{Scenario, swarm};

/// How many of a scenario's node configurations are checked.
const NODES: usize = 4;

/// Parses `data` as a scenario in TOML.
///
/// # Panics
///
/// Panics if a valid scenario changes in a round trip, or its nodes cannot start.
pub fn scenario(data: &[u8]) {
    let Ok(text) = str::from_utf8(data) else { return };
    let Ok(scenario) = toml::from_str::<Scenario>(text) else { return };
    if scenario.validate().is_err() {
        return;
    }
    let written = toml::to_string(&scenario).expect("a valid scenario can be written");
    let read: Scenario = toml::from_str(&written).unwrap_or_else(|error| panic!("{error}\n{written}"));
    assert_eq!(read, scenario, "{written}");
    for index in 0..scenario.nodes.min(NODES) {
        Node::new(scenario.config(index, 1), Carriers::PLAIN_TCP, Instant::ZERO, [1; 32])
            .expect("a valid scenario has valid configs");
    }
}

/// Returns seed inputs: swarm scenarios that together have every kind of fault.
pub(crate) fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let seeds = [("swarm_0", 0), ("swarm_1", 1), ("swarm_3", 3), ("swarm_5", 5), ("swarm_6", 6), ("swarm_24", 24)];
    let text = |seed| {
        let dialect = if seed % 2 == 0 { Dialect::Tidings } else { Dialect::Aiocluster };
        toml::to_string(&swarm::Kind::Small.setup(seed, dialect).scenario).expect("a valid scenario can be written")
    };
    seeds.into_iter().map(|(name, seed)| (name, text(seed).into_bytes())).collect()
}
