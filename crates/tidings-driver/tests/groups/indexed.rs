//! The groups of the agent's services, which read only the members that publish their key.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use tidings_core::Member;
use tidings_driver::Group;
use tidings_driver::internal::indexed_group;

use super::firewall::Rule;
use super::world::{HOUR, World, backends, names, serves};

fn indexed(world: &World, condition: impl Fn(&Member) -> bool + Send + Sync + 'static) -> Group {
    indexed_group(&world.node("proxy"), "service", ["service", "mode"], false, HOUR, condition)
}

#[test]
fn members_without_the_key_are_never_read() {
    let mut world = World::new("a");
    world.start_with("early", |builder| builder.key_value("service.other", "early"));
    world.run(5);

    let read = Arc::new(Mutex::new(BTreeSet::new()));
    let log = Arc::clone(&read);
    let _group = indexed(&world, move |member| {
        log.lock().expect("no panic").insert(member.name().to_owned());
        serves(member)
    });

    world.start_with("late", |builder| builder);
    world.start("b");
    world.set("early", "mode", "maintenance");
    world.run(5);
    world.kill("late");
    world.cut("proxy", Rule::Drop);
    world.run(30);
    assert_eq!(Vec::from_iter(read.lock().expect("no panic").iter()), ["a", "b", "proxy"]);
}

#[test]
fn list_equals_that_of_a_group_that_reads_everyone() {
    let mut world = World::new("a b c");
    world.start_with("d", |builder| builder);
    let plain = backends(&world.node("proxy")).hold(HOUR);
    let old = indexed(&world, serves);
    let expect = |world: &mut World, expected: &str| {
        for _ in 0..700 {
            world.sim.run_for(HOUR / 36_000);
            assert_eq!(format!("{:?}", old.load()), format!("{:?}", plain.load()));
        }
        assert_eq!([names(&old), names(&indexed(world, serves))], [expected; 2]);
    };

    world.set("d", "service", "d");
    world.set("a", "mode", "maintenance");
    expect(&mut world, "b c d");

    // Enough new keys to rebuild the index.
    for number in 0..1_200 {
        world.set(["a", "b"][number % 2], &format!("service.{number}"), "");
    }
    world.start("e");
    expect(&mut world, "b c d e");

    world.kill("b");
    world.start_with("b", |builder| builder);
    world.leave("c");
    expect(&mut world, "d e");

    world.cut("proxy", Rule::Drop);
    expect(&mut world, "d e");
    assert_eq!(old.load().held().len(), 2);
}
