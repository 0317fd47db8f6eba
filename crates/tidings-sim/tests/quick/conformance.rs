//! The driver's conformance suite on the simulated runtime, without the scenarios that need real sockets or threads.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tidings_sim::runtime::{Sim, Simulated};

/// The time limit of a scenario. No single wait in a scenario exceeds a minute.
const LIMIT: Duration = Duration::from_secs(600);

fn block_on(scenario: impl Future<Output = ()> + 'static) {
    play(Sim::new(1), scenario);
}

/// Runs a scenario under a lock, because concurrent runs of one scenario would share its host names and files.
pub(super) fn play(mut sim: Sim, scenario: impl Future<Output = ()> + 'static) {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    sim.block_on(LIMIT, scenario);
    // Drop the remaining tasks while the lock is still held.
    drop(sim);
}

tidings_conformance::simulated_tests!(Simulated, block_on);
