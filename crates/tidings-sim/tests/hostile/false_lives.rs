//! A member that a returning rack believes can revive the dead, but not for long.

use std::time::Duration;

use tidings_core::wire::tidings::Status;

use super::liar::Claims;
use crate::common::returns::*;
use crate::common::*;

/// Lets a tenth of the members list three dead ones as live in all their packets, from before the repair on. No other
/// member says that it is informed. Returns how often the dead are revived.
fn revivals_by_liars(is_informed: bool) -> usize {
    let (dead, liars) = (50..53, NODES - NODES / 10..NODES);
    let mut world = settled();
    let victims: Vec<_> = dead.clone().filter_map(|index| world.node(index)).collect();
    // A sign of life from after the verdict would revive them without any table.
    let lies = Claims { status: Some(Status::Live { seen_ms: 600_000 }), is_informed, ..Claims::default() };
    let lies = [informed(false), lies.about(&victims)].concat();

    world.network().separate(&RACK, 1);
    dead.clone().for_each(|index| world.power_off(index));
    pass(&mut world, CUT);
    world.take_events();
    for index in 0..NODES {
        world.add_to_packets(index, if liars.contains(&index) { lies.clone() } else { informed(false) });
    }
    world.network().separate(&RACK, 0);

    pass(&mut world, Duration::from_secs(30));
    let running: Vec<usize> = world.running().collect();
    assert!(agree(&world, &running));
    let revived = revivals(&mut world, dead.clone());

    pass(&mut world, Duration::from_secs(60));
    assert_eq!(revivals(&mut world, dead), 0);
    revived
}

#[test]
fn dead_members_that_a_liar_has_revived_go_again() {
    assert_eq!(revivals_by_liars(false), 0);
    assert!(revivals_by_liars(true) > 0);
}
