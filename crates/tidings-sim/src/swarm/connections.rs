//! Adds reused connections, and middleboxes that end them.

use std::time::Duration;

use crate::random::Random;
use crate::run::setup::Setup;

/// Turns connection reuse off in one seed of eight. A third of the others have no datagrams, and half have proxies, NATs
/// or both, with an idle timeout between a third of a round and 30 rounds.
pub(super) fn with_reuse(mut setup: Setup) -> Setup {
    let random = &mut Random::from_seed(setup.scenario.seed.rotate_left(48) ^ 0x4e97);
    let round = setup.scenario.protocol.interval;
    let hosts = setup.hosts.get_or_insert_default();
    hosts.reuse_connections = !random.chance(super::SWITCHED_OFF);
    if !hosts.reuse_connections {
        return setup;
    }
    hosts.datagrams &= !random.chance(1.0 / 3.0);
    if random.chance(0.5) {
        (hosts.proxied_hosts, hosts.nat_hosts) =
            [(1.0, 0.0), (0.0, 1.0), (0.3, 0.0), (0.0, 0.3), (0.4, 0.4)][random.index(5)];
        hosts.idle_timeout = [round / 3, round * 3, round * 30][random.index(3)].max(Duration::from_secs(1) / 2);
    }
    setup
}
