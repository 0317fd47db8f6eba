//! The driver's conformance suite, as on every other runtime, but for the scenarios that need sockets or threads of
//! the system's own.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tidings_sim::runtime::{Sim, Simulated};

/// The longest that a scenario waits for anything is a minute.
const LIMIT: Duration = Duration::from_secs(600);

fn block_on(scenario: impl Future<Output = ()> + 'static) {
    play(Sim::new(1), scenario);
}

/// One at a time: two runs of the same scenario would share its host names and files.
pub(super) fn play(mut sim: Sim, scenario: impl Future<Output = ()> + 'static) {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    sim.block_on(LIMIT, scenario);
    // Its remaining tasks end within the turn.
    drop(sim);
}

tidings_conformance::simulated_tests!(Simulated, block_on);
