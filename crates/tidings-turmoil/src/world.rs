//! The clocks and the randomness of the simulation on this thread.
//!
//! Each host of turmoil has a tokio clock of its own, which restarts with the host and is unknown between steps. Nodes
//! use the time of the whole simulation instead, so that a handle works everywhere.

use std::cell::RefCell;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use chacha20::ChaCha8Rng;
use chacha20::rand_core::{Rng, SeedableRng};
use tokio::runtime::Handle;

thread_local! {
    static WORLD: RefCell<World> = RefCell::new(World::new(0));
}

struct World {
    /// The instant that represents the start of the simulation.
    origin: Instant,
    /// The latest clock readings on any host, which are reused between simulation steps.
    elapsed: Duration,
    since_epoch: Duration,
    random: ChaCha8Rng,
}

impl World {
    fn new(seed: u64) -> World {
        let random = ChaCha8Rng::seed_from_u64(seed);
        World { origin: Instant::now(), elapsed: Duration::ZERO, since_epoch: Duration::ZERO, random }
    }

    fn read_clocks(&mut self) -> &World {
        if on_a_host() {
            self.elapsed = turmoil::sim_elapsed().unwrap_or(self.elapsed);
            self.since_epoch = turmoil::since_epoch().unwrap_or(self.since_epoch);
        }
        self
    }
}

pub(crate) fn reset(seed: u64) {
    WORLD.with_borrow_mut(|world| *world = World { origin: world.origin, ..World::new(seed) });
}

/// Returns whether the caller runs on a simulated host. Also requires a tokio runtime: while a crashed host's tasks are
/// dropped, turmoil has a current host, but reads the system's clock for it.
pub(crate) fn on_a_host() -> bool {
    Handle::try_current().is_ok() && turmoil::sim_elapsed().is_some()
}

pub(crate) fn now() -> Instant {
    WORLD.with_borrow_mut(|world| world.origin + world.read_clocks().elapsed)
}

pub(crate) fn wall_clock() -> SystemTime {
    WORLD.with_borrow_mut(|world| UNIX_EPOCH + world.read_clocks().since_epoch)
}

pub(crate) fn random_seed() -> [u8; 32] {
    let mut seed = [0; 32];
    WORLD.with_borrow_mut(|world| world.random.fill_bytes(&mut seed));
    seed
}
