//! Adds heavy writes and large states.

use std::time::Duration;

use crate::random::Random;
use crate::run::setup::Setup;
use crate::scenario::hosts::WriteRate;

use super::count;

/// Adds some seconds of heavy writes to a quarter of the seeds. Also gives a quarter of the small clusters without a
/// bandwidth limit states that are large enough to need transfers.
pub(super) fn with_load(mut setup: Setup) -> Setup {
    let Setup { scenario, hosts } = &mut setup;
    let random = &mut Random::from_seed(scenario.seed.rotate_left(32) ^ 0x3e17);
    if random.chance(0.25) {
        let at = random.duration(Duration::ZERO, scenario.duration);
        let end = at + random.duration(Duration::from_secs(1), Duration::from_secs(8));
        let heavy = WriteRate { at, writes_per_s: [50.0, 200.0, 600.0][random.index(3)] };
        let usual = WriteRate { at: end, writes_per_s: scenario.workload.writes_per_s };
        hosts.get_or_insert_default().write_rates = vec![heavy, usual];
    }
    if scenario.link.bandwidth == 0 && scenario.nodes <= 12 && random.chance(0.25) {
        scenario.protocol.max_payload_size = vec![65_507];
        (scenario.workload.keys, scenario.workload.value_bytes) = match random.chance(0.5) {
            true => (count(random, &[(50, 200)]), count(random, &[(20, 200)])),
            false => (count(random, &[(1, 4)]), count(random, &[(1_000, 3_000), (3_000, 20_000)])),
        };
    }
    setup
}
