//! The driver's conformance suite on the simulated runtime, without the scenarios that need real sockets or threads.

use std::time::Duration;

use tidings_sim::runtime::{Sim, Simulated};

/// The time limit of a scenario. No single wait in a scenario exceeds a minute.
const LIMIT: Duration = Duration::from_secs(600);

fn block_on(scenario: impl Future<Output = ()> + 'static) {
    Sim::new(1).block_on(LIMIT, scenario);
}

tidings_conformance::simulated_tests!(Simulated, block_on);
