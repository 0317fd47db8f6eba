//! Equips the world with a scenario's hosts, datagram paths and middleboxes.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::net::Detour;
use crate::random::Random;
use crate::scenario::Scenario;
use crate::scenario::hosts::Hosts;
use crate::world::World;
use crate::world::host::Middlebox;

/// Configures the world's hosts and datagrams. With ideal hosts, one seed in four gets links that drop datagrams.
pub(super) fn equip(world: &mut World, scenario: &Scenario, hosts: Option<&Hosts>) {
    if scenario.tls || hosts.is_some_and(|hosts| !hosts.datagrams) {
        world.set_max_datagram_bytes(0);
    }
    if let Some(hosts) = hosts {
        world.use_realistic_hosts(hosts.key);
        world.network().drop_datagrams(hosts.tcp_only_links, scenario.seed);
        world.network().delay_datagrams(hosts.late_datagrams, LATE_BY);
        misdirect(world, scenario, hosts.misdirected_hosts);
        place_middleboxes(world, scenario, hosts);
    } else if scenario.seed % 4 == 3 {
        let share = [0.1, 0.5, 1.0][usize::try_from(scenario.seed / 4 % 3).unwrap_or(0)];
        world.network().drop_datagrams(share, scenario.seed);
    }
}

fn place_middleboxes(world: &mut World, scenario: &Scenario, hosts: &Hosts) {
    let (mut random, idle) = (Random::from_seed(scenario.seed.rotate_left(12) ^ 0x1d1e), hosts.idle_timeout);
    for host in 0..scenario.nodes {
        let proxy = random.chance(hosts.proxied_hosts).then_some(Middlebox::Proxy { idle });
        world.set_middlebox(host, proxy.or(random.chance(hosts.nat_hosts).then_some(Middlebox::Nat { idle })));
    }
}

/// The delay of a late datagram. With its latency, it stays within the two minutes that RFC 8085 says to expect.
const LATE_BY: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(118);

/// Misdirects the datagrams for this fraction of the hosts: a quarter back to the sender, the rest to another host.
fn misdirect(world: &mut World, scenario: &Scenario, share: f64) {
    let mut random = Random::from_seed(scenario.seed.rotate_left(8) ^ 0xd17e);
    for host in 0..scenario.nodes {
        if random.chance(share) {
            let other = (host + 1 + random.index(scenario.nodes.max(2) - 1)) % scenario.nodes;
            let detour = if random.chance(0.25) { Detour::Back } else { Detour::To(other) };
            world.network().misdirect_datagrams(host, Some(detour));
        }
    }
}
