//! Adds misdirected and late datagrams.

use crate::random::Random;
use crate::run::setup::Setup;

/// Half of the seeds get late datagrams, and a third get addresses whose datagrams reach the wrong host.
pub(super) fn with_strays(mut setup: Setup) -> Setup {
    let random = &mut Random::from_seed(setup.scenario.seed.rotate_left(40) ^ 0x57a1);
    let hosts = setup.hosts.get_or_insert_default();
    if random.chance(0.5) {
        hosts.late_datagrams = [0.01, 0.05, 0.2][random.index(3)];
    }
    if random.chance(1.0 / 3.0) {
        hosts.misdirected_hosts = [0.2, 0.5, 1.0][random.index(3)];
    }
    setup
}
