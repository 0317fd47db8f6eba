//! Whose slot among the members goes to whom.

use super::*;

fn invent(world: &mut World, count: usize) {
    (0..count).for_each(|number| world.hear_quickly(&entry(&id(&format!("invented{number}"), 1), 1)));
    world.members.check(&id("me", 1)).unwrap();
}

#[test]
fn forged_nodes_displace_no_live_or_joining_members() {
    let mut world = World::new();
    world.config.limits.max_nodes = 400;
    let (a, b, c) = (id("a", 1), id("b", 1), id("c", 1));
    world.beat(5, 1, &[&a]);
    invent(&mut world, 1_000);
    assert_eq!(
        (world.members.len(), world.stats.nodes_refused),
        (101, 900),
        "a quarter of all slots, and the one live"
    );
    // Who speaks itself has a slot at once, and who was invented has none beside it.
    world.hear_proved(&entry(&b, 1), Proof::Presence);
    assert_eq!((world.liveness(&b), world.members.len()), (Some(Liveness::Dead), 101));
    invent(&mut world, 1_000);
    assert!(world.liveness(&b).is_some() && world.liveness(&a) == Some(Liveness::Live));
    // A second-hand report has its time to become more than that, and then gives way to another one.
    world.hear(&entry(&c, 1));
    assert_eq!(world.liveness(&c), None);
    world.silence(11);
    world.hear(&entry(&c, 1));
    assert!(world.liveness(&c).is_some());
    world.beat(3, 2, &[&a, &b, &c]);
    assert_eq!((world.liveness(&b), world.liveness(&c)), (Some(Liveness::Live), Some(Liveness::Live)));
    world.silence(32);
    assert_eq!(world.members.len(), 3, "the invented ones have a short life");
}

#[test]
fn full_table_evicts_long_ended_members() {
    let mut world = World::new();
    world.config.limits.max_nodes = 64;
    let nodes: Vec<NodeId> = (0..64).map(|number| id(&format!("n{number}"), 1)).collect();
    let all: Vec<&NodeId> = nodes.iter().collect();
    world.beat(5, 1, &all);
    world.beat(15, 6, &all[1..]);
    let comer = id("comer", 1);
    world.hear_itself(&entry(&comer, 1));
    assert_eq!((world.liveness(&comer), world.members.len()), (None, 64), "all may come back yet");
    world.beat(16, 21, &all[1..]);
    assert_eq!((world.liveness(&nodes[0]), world.members.len()), (None, 63));
    world.hear_itself(&entry(&comer, 1));
    assert!(world.liveness(&comer).is_some());
}

#[test]
fn twice_evicted_member_still_blocks_its_former_run() {
    let mut world = World::new();
    world.config.limits.max_nodes = 64;
    let (old, new) = (id("a", 1), id("a", 2));
    world.hear(&entry(&new, 5));
    world.tell_state(&new, set("key", "value", 1));
    invent(&mut world, 63);
    // Whatever another host tells of takes the slot that was given first.
    world.host = "other";
    world.hear(&entry(&id("b", 1), 1));
    assert_eq!(world.liveness(&new), None);
    world.beat(3, 6, &[&new]);
    assert!(world.liveness(&new).is_some(), "it beats on");
    ["c", "d"].iter().for_each(|name| world.hear(&entry(&id(name, 1), 1)));
    for number in 0..64 {
        world.host = format!("host{number}").leak();
        world.hear(&entry(&id(&format!("c{number}"), 1), 1));
    }
    assert_eq!(world.liveness(&new), None);
    // There is a slot for a second-hand report by now.
    world.silence(11);
    let other = id("e", 1);
    [&old, &other].into_iter().for_each(|node| world.hear(&entry(node, 100)));
    assert_eq!((world.liveness(&old), world.liveness(&other)), (None, Some(Liveness::Dead)));
}

#[test]
fn update_for_a_just_evicted_node_is_ignored() {
    let mut world = World::new();
    world.config.limits.max_nodes = 64;
    invent(&mut world, 64);
    let (first, comer) = (id("invented0", 1), id("comer", 1));
    let position = world.members.by_encoded(first.encoded()).unwrap().0;
    world.hear_proved(&entry(&comer, 1), Proof::Presence);
    assert_eq!(world.members.by_encoded(comer.encoded()).unwrap().0, position);
    let said = entry(&first, 2);
    let (members, mut env) = world.env();
    let relay = id("relay", 1);
    let report = said.report(Sender { written: env.now, ..sender(&relay, 1) });
    members.hear_of_peer(&mut env, position, &report);
    world.members.check(&id("me", 1)).unwrap();
    assert_eq!(world.liveness(&first), None);
}

#[test]
fn many_generations_occupy_one_member_and_one_claimant_slot() {
    let mut world = World::new();
    for generation in 0..5_500 {
        world.hear_quickly(&NodeDigest { run: Some(run(generation + 1)), ..entry(&id("a", generation.into()), 1) });
    }
    world.members.check(&id("me", 1)).unwrap();
    let addresses = world.members.addresses.len();
    assert_eq!((world.members.len(), addresses, world.members.forgotten_len()), (1, 1, 0));
    let known = world.members.iter().filter(|(_, peer)| peer.claimant().is_some()).count();
    assert_eq!(known, 1);
}

#[test]
fn members_at_one_address_are_forgotten_in_one_round() {
    let mut world = World::new();
    let at_one_address = |number| NodeId::new(format!("n{number}"), 1, Address::new("everyone", 7000));
    (0..20_000).for_each(|number| world.hear_quickly(&entry(&at_one_address(number), 1)));
    assert_eq!(world.members.len(), 5_000);
    world.skip(DAY);
    assert_eq!((world.members.len(), world.members.addresses.len()), (0, 0));
    assert_eq!(world.members.forgotten_len(), 5_000);
}

#[test]
fn host_forging_members_cannot_fill_all_unproven_slots() {
    let mut world = World::new();
    world.config.limits.max_nodes = 400;
    world.host = "liar";
    invent(&mut world, 1_000);
    assert_eq!(world.members.len(), 100, "all slots for those that were only heard of");
    // A few that others tell of, and one that speaks itself, are taken in at once.
    world.host = "honest";
    let told: Vec<NodeId> = (0..40).map(|number| id(&format!("told{number}"), 1)).collect();
    told.iter().for_each(|node| world.hear_quickly(&entry(node, 1)));
    world.host = "itself";
    let itself = id("itself", 1);
    world.hear_proved(&entry(&itself, 1), Proof::Presence);
    assert!(told.iter().chain([&itself]).all(|node| world.liveness(node).is_some()));
    // The liar goes on, under names of its own too, and displaces nobody but its own.
    world.host = "liar";
    for number in 0..1_000 {
        let node = id(&format!("speaks{number}"), 1);
        world.hear_proved(&entry(&node, 1), Proof::Presence);
    }
    assert_eq!(world.members.len(), 100);
    assert!(told.iter().chain([&itself]).filter(|node| world.liveness(node).is_some()).count() >= 41);
    world.host = "newcomer";
    let newcomer = id("newcomer", 1);
    world.hear_proved(&entry(&newcomer, 1), Proof::Presence);
    assert!(world.liveness(&newcomer).is_some(), "among a crowd of those that spoke");
}

#[test]
fn evicted_node_with_key_events_is_reported_forgotten() {
    let mut world = World::new();
    world.config.limits.max_nodes = 64;
    let known = id("known", 1);
    world.hear(&entry(&known, 1));
    world.tell_state(&known, set("k", "v", 1));
    world.host = "liar";
    invent(&mut world, 63);
    assert!(world.events().iter().any(|event| event.contains("known")), "its key was told");
    world.host = "itself";
    world.hear_proved(&entry(&id("itself", 1), 1), Proof::Presence);
    world.host = "other";
    while world.liveness(&known).is_some() {
        world.silence(11);
        world.host = "relay";
        world.hear(&entry(&id("comer", 1), 1));
    }
    assert!(world.events().iter().any(|event| event.contains("known") && event.contains("forgotten")));
}

#[test]
fn ended_run_records_are_dropped_with_their_member() {
    let (mut world, a) = (World::new(), id("a", 1));
    (world.config.limits.max_nodes, world.config.limits.max_forgotten_nodes) = (64, 0);
    let kept = |world: &World| {
        [1, 2, 3].map(|number| world.members.ended_run(&RunId { id: a.clone(), run: Some(run(number)) }).is_some())
    };
    let later = id("a", 2);
    for (id, number) in [(&a, 1), (&a, 2), (&later, 3)] {
        world.hear_itself(&NodeDigest { run: Some(run(number)), ..entry(id, 1) });
    }
    assert_eq!(kept(&world), [false, true, false], "only the predecessor");
    (0..63).for_each(|number| world.hear_itself(&entry(&id(&format!("b{number}"), 1), 1)));
    world.host = "other";
    (0..2).for_each(|number| world.hear(&entry(&id(&format!("c{number}"), 1), 1)));
    assert_eq!((world.liveness(&later), kept(&world)), (None, [false; 3]), "there is no room to remember the evicted");
}
