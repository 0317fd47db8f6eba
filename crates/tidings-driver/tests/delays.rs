//! The conformance suite under random task delays.
//!
//! A delayed task finds several things due at once, or finds that another task has acted in the meantime.
//! `DELAY_SEED=N` tries other delays.

use std::env;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tidings_sim::runtime::{Sim, Simulated};

use super::MINUTE;

fn delayed(probability: f64, longest: Duration, scenario: impl Future<Output = ()> + 'static) {
    let mut sim = Sim::new(env::var("DELAY_SEED").map_or(1, |seed| seed.parse().expect("DELAY_SEED is a number")));
    sim.set_task_delay(probability, longest);
    play(sim, scenario);
}

/// Runs a scenario under a lock, because concurrent runs of one scenario would share its host names and files.
fn play(mut sim: Sim, scenario: impl Future<Output = ()> + 'static) {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    sim.block_on(10 * MINUTE, scenario);
    // Drop the remaining tasks while the lock is still held.
    drop(sim);
}

mod often {
    use super::{Duration, Simulated, delayed};

    fn block_on(scenario: impl Future<Output = ()> + 'static) {
        delayed(0.5, Duration::from_millis(5), scenario);
    }

    tidings_conformance::simulated_tests!(Simulated, block_on);
}

/// Delays of up to a whole gossip interval of the scenarios' nodes.
mod long {
    use super::{Duration, Simulated, delayed};

    fn block_on(scenario: impl Future<Output = ()> + 'static) {
        delayed(0.05, Duration::from_millis(50), scenario);
    }

    tidings_conformance::simulated_tests!(Simulated, block_on);
}
