//! The packet engine reports a failed dial with the outcome that the driver reports.

use std::time::Duration;

use tidings_core::{Address, Config, NodeId, Outcome};
use tidings_sim::{LinkConfig, World, address};

use crate::common::certificate;

const SETTLE: Duration = Duration::from_secs(20);

/// Starts the nodes `a` and `b` with certificates. `b` advertises `advertised`.
fn pair(advertised: Address) -> World {
    let mut world = World::new(1, LinkConfig::default());
    for (name, advertised) in [("a", address(0)), ("b", advertised)] {
        let mut config = Config::new(NodeId::with_tls_name(name, 1, advertised, Some(name.to_owned())));
        config.seeds = vec![address(0)];
        let index = world.add(config).expect("a valid config");
        world.set_identity(index, certificate(name));
    }
    world.run_until(world.now() + SETTLE);
    world
}

/// Returns how the dials from `a` to `b` fail.
fn failure(mut world: World) -> Outcome {
    world.run_until(world.now() + Duration::from_secs(2));
    let member = world.node(0).expect("a runs").member(world.local_now(0), "b").expect("a lists b");
    member.contact.connection_failure.expect("a dial has failed").outcome
}

#[test]
fn host_without_a_process_refuses() {
    let mut world = pair(address(1));
    world.crash(1);
    assert_eq!(failure(world), Outcome::Refused);
}

#[test]
fn address_without_a_host_is_unreachable_or_unresolved() {
    for (advertised, outcome) in [(address(1), Outcome::Unreachable), (Address::new("b", 7000), Outcome::Unresolved)] {
        let mut world = pair(advertised.clone());
        world.power_off(1);
        world.route(advertised, &[]);
        assert_eq!(failure(world), outcome);
    }
}

#[test]
fn certificate_for_another_name_is_refused_over_tls() {
    let mut world = pair(address(1));
    world.set_identity(1, certificate("other"));
    assert_eq!(failure(world), Outcome::TlsRefused);
}
