//! What is believed of what is said of a node.

use super::*;

#[test]
fn relayed_heartbeat_jump_is_bounded() {
    let (mut world, a) = (World::new(), id("a", 1));
    let heartbeat = |world: &World| world.members.get(&id("a", 1)).unwrap().pulse.heartbeat();
    world.second(&[(&a, 5)]);
    world.second(&[(&a, 5 + SECOND_HAND_STEP + SECOND_HAND_STEP_PER_SEC + 1)]);
    assert_eq!((heartbeat(&world), world.stats.versions_refused), (5, 1));
    assert_eq!(world.in_question().collect::<Vec<_>>(), [a.gossip_advertise_addr()], "it is to be asked");
    world.second(&[(&a, 5 + SECOND_HAND_STEP + 2 * SECOND_HAND_STEP_PER_SEC)]);
    assert_eq!(
        (heartbeat(&world), world.stats.versions_refused),
        (5 + SECOND_HAND_STEP + 2 * SECOND_HAND_STEP_PER_SEC, 1)
    );
}

#[test]
fn owner_can_raise_and_lower_its_heartbeat() {
    let (mut world, a) = (World::new(), id("a", 1));
    let heartbeat = |world: &World| world.members.get(&id("a", 1)).unwrap().pulse.heartbeat();
    world.second(&[(&a, 5)]);
    world.hear_itself(&entry(&a, 1 << 60));
    assert_eq!(heartbeat(&world), 1 << 60);
    world.hear_itself(&entry(&a, 6));
    assert_eq!((heartbeat(&world), world.in_question().count()), (6, 0));
    // Another answer of its own, a little older, was under way.
    world.hear_itself(&entry(&a, 4));
    assert_eq!(heartbeat(&world), 6);
    // Who dials in and says that it is this node is not the node.
    world.hear_proved(&entry(&a, 1 << 60), Proof::Presence);
    assert_eq!((heartbeat(&world), world.stats.versions_refused), (6, 1));
}

#[test]
fn relayed_version_jump_is_bounded_and_owner_overrides_it() {
    let (mut world, a) = (World::new(), id("a", 1));
    let heard = |world: &World| world.members.get(&id("a", 1)).unwrap().heard_version;
    // A relay may have heard of it five seconds ago.
    let step = SECOND_HAND_STEP + 5 * SECOND_HAND_STEP_PER_SEC;
    world.hear(&NodeDigest { max_version: 100, ..entry(&a, 1) });
    world.hear(&NodeDigest { max_version: 100 + step + 1, ..entry(&a, 1) });
    assert_eq!((heard(&world), world.stats.versions_refused), (100, 1));
    world.hear(&NodeDigest { max_version: 100 + step, ..entry(&a, 1) });
    assert_eq!((heard(&world), world.stats.versions_refused), (100 + step, 1));
    world.hear(&NodeDigest { max_version: 7, ..entry(&a, 1) });
    assert_eq!(heard(&world), 100 + step, "a second-hand report never goes back");
    world.hear_itself(&NodeDigest { max_version: 7, ..entry(&a, 2) });
    assert_eq!(heard(&world), 7);
}

#[test]
fn owners_version_removes_forged_key_values_beyond_it() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.beat(5, 1, &[&a]);
    world.tell_state(&a, set("true", "1", 1));
    let far = 2 + SECOND_HAND_STEP;
    world.tell_state(&a, set("forged", "1", 2));
    let (members, mut env) = world.env();
    let claim = Claim { from: 2, complete_to: Some(far), as_of: far, last_gc: 0, marks_truncation: true };
    members
        .apply(&mut env, members.position_of(&a).unwrap(), claim, &[set("far", "1", far)], Provenance::Relay)
        .unwrap();
    world.events();
    world.hear_itself(&NodeDigest { max_version: 1, ..entry(&a, 6) });
    let state = &world.members.get(&a).unwrap().state;
    assert_eq!((state.get("true"), state.get("forged"), state.get("far")), (Some("1"), None, None));
    assert_eq!((state.max_version(), world.events().len()), (0, 2), "it is asked for anew, and two deletions are told");
}

#[test]
fn node_overrides_relayed_claims_about_its_implementation() {
    let (mut world, a) = (World::new(), id("a", 1));
    let known = |world: &World| world.members.get(&id("a", 1)).unwrap().run();
    world.hear(&entry(&a, 1));
    assert_eq!(known(&world), Some(run(1)), "a relay says that it is one of ours");
    world.hear_itself(&NodeDigest { run: None, ..entry(&a, 2) });
    assert_eq!(known(&world), None, "it is an aiocluster node");
    world.hear(&entry(&a, 3));
    assert_eq!(known(&world), None);
}

#[test]
fn unproven_caller_cannot_clear_a_probed_members_run_number() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.beat(3, 1, &[&a]);
    world.is_asked_from_now_on();
    world.hear_proved(&NodeDigest { run: None, ..entry(&a, 4) }, Proof::Presence);
    assert_eq!(world.members.get(&a).unwrap().run(), Some(run(1)));
}

#[test]
fn one_call_cannot_keep_dead_unnumbered_member_live() {
    let (mut world, a) = (World::new(), id("a", 1));
    let unmarked = |heartbeat| NodeDigest { run: None, ..entry(&a, heartbeat) };
    world.hear(&unmarked(1));
    let (members, mut env) = world.env();
    members.declare_dead(&mut env, &a);
    world.silence(20);
    world.hear_proved(&NodeDigest { silence_ms: Some(0), ..unmarked(2) }, Proof::Presence);
    world.silence(20);
    assert_ne!(world.liveness(&a), Some(Liveness::Live));
}

#[test]
fn news_of_a_collection_drops_a_fading_value_only_if_the_copy_is_not_behind() {
    for (max_version, expected) in [(2, None), (3, Some("1"))] {
        let (mut world, a) = (World::new(), id("a", 1));
        world.hear(&entry(&a, 1));
        world.tell_state(&a, crate::testing::fading("lease", "1", 1));
        world.tell_state(&a, deleted("job", 2));
        world.hear(&NodeDigest { last_gc_version: 2, max_version, ..entry(&a, 2) });
        assert_eq!(world.members.get(&a).unwrap().state.get("lease"), expected, "the sender has {max_version}");
    }
}

#[test]
fn only_trusted_senders_set_gc_and_released_versions() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.hear(&entry(&a, 1));
    world.tell_state(&a, deleted("k", 1));
    let told = NodeDigest { last_gc_version: 1, max_version: 1, released_version: Some(9), ..entry(&a, 2) };
    let (members, mut env) = world.env();
    hear(members, &mut env, &told, false);
    let peer = world.members.get(&a).unwrap();
    assert_eq!((peer.state.last_gc_version(), peer.released_version(), peer.pulse.heartbeat()), (0, None, 2));
    world.hear(&told);
    let peer = world.members.get(&a).unwrap();
    assert_eq!((peer.state.last_gc_version(), peer.released_version()), (1, Some(9)));
    world.hear(&NodeDigest { released_version: None, ..entry(&a, 1) });
    assert_eq!(world.members.get(&a).unwrap().released_version(), Some(9), "that was older");
}

#[test]
fn node_once_marked_as_tidings_stays_marked() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.hear(&NodeDigest { run: None, ..entry(&a, 1) });
    assert_eq!(world.members.get(&a).unwrap().run(), None);
    world.hear(&entry(&a, 1));
    // A Python relay drops the field.
    world.hear(&NodeDigest { run: None, ..entry(&a, 2) });
    assert_eq!(world.members.get(&a).unwrap().run(), Some(run(1)));
}

#[test]
fn previously_responsive_member_is_dialled_before_being_declared_dead() {
    let (mut world, known, relayed) = (World::new(), id("a", 1), id("b", 1));
    for beat in 1..=20 {
        world.second(&[(&relayed, beat)]);
        world.hear_itself(&entry(&known, beat));
    }
    let mut asked = 0;
    while world.liveness(&known) == Some(Liveness::Live) {
        let in_question: Vec<&Address> = world.in_question().collect();
        assert!(in_question.is_empty() || in_question == [known.gossip_advertise_addr()], "{in_question:?}");
        asked += in_question.len();
        world.second(&[]);
    }
    assert!((2..=4).contains(&asked), "in the last third of its time: {asked}");
    assert_eq!(world.in_question().count(), 0, "it is dead");
}

#[test]
fn version_jump_is_refused_for_a_known_empty_node() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.hear_itself(&entry(&a, 1));
    world.hear(&NodeDigest { max_version: 1 << 40, ..entry(&a, 2) });
    let peer = world.members.get(&a).unwrap();
    assert_eq!((peer.heard_version, world.stats.versions_refused), (0, 1));
    let (members, env) = world.env();
    assert!(!members.get(&a).unwrap().believes_delta(1 << 40, &env));
}

#[test]
fn unproven_sender_cannot_overwrite_a_proven_nodes_settings() {
    let (mut world, a) = (World::new(), id("a", 1));
    let of = |ms| ReportedSettings { gossip_interval_ms: ms, ..ReportedSettings::default() };
    let told = |world: &World| {
        world.members.get(&id("a", 1)).unwrap().settings().map_or(0, |settings| settings.gossip_interval_ms)
    };
    world.hear_proved(&entry(&a, 1), Proof::Presence);
    world.members.hear_settings(&a, of(1), Proof::Presence);
    assert_eq!(told(&world), 1);
    world.hear_itself(&entry(&a, 2));
    world.members.hear_settings(&a, of(2), Proof::Address);
    world.members.hear_settings(&a, of(3), Proof::Presence);
    assert_eq!(told(&world), 2);
}
