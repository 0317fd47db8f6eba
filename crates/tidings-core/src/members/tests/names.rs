//! Names that more than one process goes by.

use super::*;

#[test]
fn run_answering_at_same_address_replaces_the_current_run_immediately() {
    for generation in [2, 9] {
        let (mut world, old, new) = (World::new(), id("a", 5), id("a", generation));
        world.beat(20, 1, &[&old]);
        world.tell_state(&old, set("k", "old", 1));
        world.events();
        world.second(&[(&new, 1)]);
        assert_eq!((world.liveness(&new), world.events()), (None, vec![]), "it is second-hand");
        world.hear_itself(&entry(&new, 2));
        assert_eq!(world.events(), ["a was restarted at a:7000"]);
        assert_eq!((world.liveness(&old), world.members.get(&new).unwrap().complete_version), (None, 0));
        world.beat(2, 3, &[&new]);
        assert_eq!(world.events(), [format!("{new} joined")]);
    }
}

#[test]
fn relayed_run_replaces_a_silent_current_run() {
    let (mut world, old, new) = (World::new(), id("a", 5), id("a", 9));
    world.beat(20, 1, &[&old]);
    world.events();
    world.beat(5, 1, &[&new]);
    assert_eq!((world.liveness(&old), world.liveness(&new)), (Some(Liveness::Live), None));
    world.beat(3, 6, &[&new]);
    assert_eq!((world.liveness(&old), world.liveness(&new)), (None, Some(Liveness::Live)));
    assert_eq!(world.events(), ["a was restarted at a:7000".into(), format!("{new} joined")]);
}

#[test]
fn relayed_run_cannot_replace_a_recently_proven_current_run() {
    for proof in [Proof::Address, Proof::Certificate] {
        let (mut world, old, new) = (World::new(), id("a", 1), id("a", 2));
        // The first that is heard of the name is its latest run. Slow relays still tell of the one before.
        world.hear_proved(&entry(&new, 1), proof);
        world.beat(5, 36, &[&old]);
        assert_eq!((world.liveness(&old), world.members.get(&new).is_some()), (None, true), "{proof:?}");
        world.beat(2, 2, &[&new]);
        assert_eq!(world.events(), [format!("{new} joined")], "{proof:?}");
    }
}

#[test]
fn late_heartbeats_of_earlier_run_replace_no_dead_successor() {
    let (mut world, old, new) = (World::new(), id("a", 1), id("a", 2));
    world.beat(20, 1, &[&new]);
    world.beat(UNTIL_DEAD + 1, 1, &[&old]);
    assert_eq!((world.liveness(&old), world.liveness(&new)), (None, Some(Liveness::Dead)));
    // If they go on, it is a restart with a lower generation.
    world.beat(10, 10, &[&old]);
    assert_eq!((world.liveness(&old), world.liveness(&new)), (Some(Liveness::Live), None));
}

#[test]
fn stale_higher_generation_replaces_no_more_recently_live_run() {
    // The clock was set back before the restart, and this node hears of the new run first.
    let (mut world, old, new) = (World::new(), id("a", 9), id("a", 1));
    world.beat(20, 1, &[&new]);
    world.silence(UNTIL_DEAD + 1);
    world.events();
    for (heartbeat, silence_ms) in [(104, 25_000), (116, 22_000), (128, 20_000)] {
        world.hear(&NodeDigest { silence_ms: Some(silence_ms), ..entry(&old, heartbeat) });
        world.silence(1);
    }
    assert!(world.members.get(&new).is_some_and(|current| current.claimant().is_some()));
    assert_eq!(world.events(), NONE);
}

#[test]
fn proof_without_heartbeats_holds_a_name_only_temporarily() {
    let (mut world, old, new) = (World::new(), id("a", 1), id("a", 2));
    world.hear_proved(&entry(&new, 1), Proof::Address);
    world.beat(60, 36, &[&old]);
    assert_eq!((world.liveness(&old), world.liveness(&new)), (Some(Liveness::Live), None));
}

#[test]
fn forged_run_cannot_replace_a_heartbeating_current_run() {
    let (mut world, a, forged) = (World::new(), id("a", 1), id("a", 99));
    world.beat(120, 1, &[&a, &forged]);
    let conflict = "a-1-a:7000 and a-99-a:7000 use the same name, and both are running; stop or rename one of them";
    assert_eq!(world.events(), ["a-1-a:7000 joined", conflict]);
    assert_eq!((world.liveness(&a), world.liveness(&forged)), (Some(Liveness::Live), None));
    // Who dials in and says so is no better.
    world.hear_proved(&entry(&forged, 500), Proof::Presence);
    assert_eq!(world.liveness(&a), Some(Liveness::Live));
    assert_eq!(world.events(), NONE);
}

#[test]
fn forged_runs_of_one_name_share_one_slot() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.beat(20, 1, &[&a]);
    for generation in 2..2_000 {
        world.hear(&entry(&id("a", generation), 1));
    }
    assert_eq!((world.members.len(), world.liveness(&a)), (1, Some(Liveness::Live)));
    world.beat(60, 21, &[&a]);
    assert!(world.members.get(&a).unwrap().claimant().is_none(), "it was never seen beating");
}

#[test]
fn replaced_runs_late_packets_cause_no_conflict_or_takeover() {
    let (mut world, old, new) = (World::new(), id("a", 1), id("a", 2));
    world.beat(20, 1, &[&old]);
    world.hear_itself(&entry(&new, 1));
    world.events();
    // Slow relays bring heartbeats of the old run for a while, and the new one beats slowly.
    for beat in 0..9 {
        world.second(&[(&old, 21 + beat), (&new, 1 + beat / 4)]);
    }
    assert_eq!(world.liveness(&old), None);
    world.beat(60, 5, &[&new]);
    assert_eq!(world.liveness(&new), Some(Liveness::Live));
    assert_eq!(world.events(), ["a-2-a:7000 joined"]);
}

#[test]
fn python_relay_does_not_restore_a_replaced_run() {
    let (mut world, old, new) = (World::new(), id("a", 1), id("a", 2));
    world.beat(20, 1, &[&old]);
    world.hear_itself(&entry(&new, 1));
    world.beat(5, 2, &[&new]);
    world.silence(UNTIL_DEAD);
    for beat in 21..26 {
        let (members, mut env) = world.env();
        hear(members, &mut env, &NodeDigest { run: None, ..entry(&old, beat) }, false);
        world.silence(1);
    }
    assert_eq!((world.liveness(&old), world.liveness(&new)), (None, Some(Liveness::Dead)));
}

#[test]
fn shared_address_conflict_is_reported_once_without_flapping() {
    // A machine was cloned: the ids are the same, the runs are not.
    let a = id("a", 1);
    let of = |number, heartbeat| NodeDigest { run: Some(run(number)), ..entry(&a, heartbeat) };
    for (first, second) in [(3, 8), (8, 3)] {
        let mut world = World::new();
        for beat in 1..5 {
            world.second(&[]);
            world.hear_itself(&of(first, beat));
        }
        assert_eq!(world.events(), ["a-1-a:7000 joined"]);
        for beat in 5..60 {
            world.second(&[]);
            world.hear_itself(&of(if beat % 2 == 0 { first } else { second }, beat));
        }
        assert_eq!(world.members.get(&a).unwrap().run(), Some(run(8)), "the same one everywhere");
        let told = world.events();
        let conflict = "two processes run as a-1-a:7000; stop one, or give it another name and address";
        assert_eq!(told.iter().filter(|event| *event == conflict).count(), 1, "{told:?}");
        let turns = told.iter().filter(|event| event.contains("was restarted")).count();
        assert!(turns <= 2, "{told:?}");
    }
}

#[test]
fn new_run_of_the_same_generation_starts_fresh() {
    let (mut world, a) = (World::new(), id("a", 1));
    let of = |number, heartbeat| NodeDigest { run: Some(run(number)), max_version: 7, ..entry(&a, heartbeat) };
    for beat in 1..500 {
        world.second(&[]);
        world.hear(&of(1, beat));
    }
    world.tell_state(&a, set("k", "former", 1));
    world.hear_itself(&of(2, 1));
    assert_eq!(world.members.get(&a).unwrap().complete_version, 0);
    for beat in 2..5 {
        world.second(&[]);
        world.hear(&of(2, beat));
    }
    assert_eq!(world.liveness(&a), Some(Liveness::Live));

    // Also after it was forgotten.
    world.silence(UNTIL_DEAD);
    world.skip(DAY);
    assert_eq!(world.liveness(&a), None);
    for beat in 1..5 {
        world.second(&[]);
        world.hear(&of(3, beat));
    }
    assert_eq!(world.liveness(&a), Some(Liveness::Live));
}

#[test]
fn majority_decides_between_proven_runs_at_different_addresses() {
    let here = id("a", 1);
    let there = NodeId::new("a", 2, Address::new("elsewhere", 7000));
    let voters: Vec<NodeId> = (0..5).map(|number| id(&format!("m{number}"), 1)).collect();
    let ruling = |votes: &[bool]| {
        let mut world = World::new();
        world.beat(5, 1, &[&here]);
        for beat in 6..45 {
            world.second(&[(&here, beat), (&there, beat)]);
            world.hear_itself(&entry(&here, beat + 1_000));
            world.hear_itself(&entry(&there, beat + 1_000));
        }
        assert_eq!(world.liveness(&here), Some(Liveness::Live), "it was there first");
        for (voter, for_other) in voters.iter().zip(votes) {
            let shown = if *for_other { [&there, &here] } else { [&here, &there] };
            world.members.take_votes(voter, shown.into_iter());
        }
        world.second(&[]);
        world.liveness(&there).is_some()
    };
    assert!(!ruling(&[true, false]), "with its own, two of three are for the first");
    assert!(ruling(&[true, true]));
    assert!(ruling(&[true]), "in a tie the later run counts");
    assert!(!ruling(&[true, false, false]));
}

#[test]
fn certificate_resolves_a_run_conflict_immediately() {
    let at = |host: &str, generation| {
        NodeId::with_tls_name("a", generation, Address::new(host, 7000), Some("a.example".into()))
    };
    let (mut world, old, new) = (World::new(), at("h", 1), at("i", 2));
    world.beat(20, 1, &[&old]);
    world.hear_proved(&entry(&old, 30), Proof::Certificate);
    world.hear_proved(&entry(&new, 1), Proof::Certificate);
    assert_eq!((world.liveness(&old), world.liveness(&new)), (None, Some(Liveness::Dead)));
    // A straggler of the old one proves no more than that it was there.
    world.hear_proved(&entry(&old, 31), Proof::Certificate);
    assert!(world.liveness(&new).is_some());
}

#[test]
fn bound_name_is_refused_without_its_certificate() {
    let named = |generation, tls_name: &str| {
        NodeId::with_tls_name("a", generation, Address::new("h", 7000), Some(tls_name.into()))
    };
    let (mut world, a, evil) = (World::new(), named(1, "a.example"), named(9, "evil.example"));
    world.beat(20, 1, &[&a]);
    world.members.bind(&a, 99);
    world.events();
    world.hear_proved(&entry(&evil, 1), Proof::Certificate);
    world.beat(30, 21, &[&evil]);
    assert_eq!((world.liveness(&evil), world.stats.names_refused), (None, 31));
    let refused =
        "refused: a at h:7000 has another certificate than the owner of this name; rename it, or forget the owner";
    assert_eq!(world.events(), [refused, "a-1-h:7000 died"]);
    // Nor does it get the name when the node is forgotten, until an operator says so.
    world.skip(DAY);
    world.beat(5, 60, &[&evil]);
    assert_eq!((world.liveness(&a), world.liveness(&evil)), (None, None));
    assert_eq!(world.events(), ["a-1-h:7000 was forgotten", refused], "a day later it is told again");
    let (members, mut env) = world.env();
    assert_eq!(members.forget_for_good(&mut env, &a), Ok(()), "it is not known any more, but its name was bound");
    assert_eq!(members.forget_for_good(&mut env, &a), Err(ForgetError::Unknown { node: a.clone() }));
    world.beat(5, 70, &[&evil]);
    assert_eq!(world.liveness(&evil), Some(Liveness::Live));
}

#[test]
fn unused_name_bindings_are_evicted_at_the_limit() {
    let named =
        |name: &str, tls_name: &str| NodeId::with_tls_name(name, 1, Address::new(name, 7000), Some(tls_name.into()));
    let mut world = World::new();
    world.config.limits.max_nodes = 8;
    world.config.failure_detector.dead_node_grace_period = Duration::from_secs(60);
    let [member, forgotten, newcomer] = ["member", "forgotten", "newcomer"].map(|name| named(name, "its.example"));
    world.beat(20, 1, &[&member, &forgotten]);
    world.beat(60, 21, &[&member]);
    assert_eq!((world.members.len(), world.members.forgotten_len()), (1, 1));
    for node in [&member, &forgotten] {
        world.members.bind(node, 8);
    }
    for name in ["c", "d", "e", "f", "g", "h"] {
        world.members.bind(&named(name, "its.example"), 8);
    }
    let bound = |world: &mut World| {
        world.members.bind(&newcomer, 8);
        let (members, mut env) = world.env();
        ["member", "forgotten", "c", "newcomer"]
            .map(|name| members.refuses_name(&mut env, &named(name, "evil.example")).is_some())
    };
    assert_eq!(bound(&mut world), [true, true, true, false]);
    world.second(&[]);
    assert_eq!(bound(&mut world), [true, true, false, true]);
}

#[test]
fn duplicate_of_own_name_is_ignored_and_reported() {
    for generation in [0, 2] {
        let mut world = World::new();
        let other = id("me", generation);
        world.beat(9, 1, &[&other]);
        assert_eq!((world.liveness(&other), world.events()), (None, vec![]), "stragglers, it may be");
        world.beat(20, 10, &[&other]);
        let conflict =
            format!("me-1-me:7000 and {other} use the same name, and both are running; stop or rename one of them");
        assert_eq!(world.events(), [conflict]);
    }
}

#[test]
fn recurring_name_conflict_is_reported_again() {
    let (mut world, a, other) = (World::new(), id("a", 2), id("a", 1));
    world.beat(60, 1, &[&a, &other]);
    let conflict = "a-2-a:7000 and a-1-a:7000 use the same name, and both are running; stop or rename one of them";
    assert_eq!(world.events(), ["a-2-a:7000 joined", conflict]);
    for beat in 61..160 {
        world.second(&[(&a, beat)]);
    }
    assert_eq!(world.events(), NONE);
    world.beat(20, 200, &[&a, &other]);
    assert_eq!(world.events(), [conflict]);
}

#[test]
fn ended_name_conflict_is_not_reported_again() {
    for name in ["me", "a"] {
        let (mut world, current, other) = (World::new(), id("a", 2), id(name, 0));
        world.beat(3, 1, &[&current]);
        world.is_asked_from_now_on();
        for second in 0..90 {
            world.silence(1);
            world.is_told(&current, entry(&current, 0).run.unwrap(), 0);
            if second < 20 {
                world.is_told(&other, entry(&other, 0).run.unwrap(), 0);
            }
        }
        let conflicts = world.events().into_iter().filter(|event| event.contains("use the same name"));
        assert_eq!(conflicts.count(), 1, "{name}");
    }
}

#[test]
fn a_replaced_run_that_outlives_its_successor_is_asked_and_returns() {
    let (mut world, old, new) = (World::new(), id("a", 2), id("a", 1));
    world.beat(20, 1, &[&old]);
    world.hear_itself(&entry(&new, 1));
    world.beat(5, 2, &[&new]);
    world.silence(UNTIL_DEAD);
    world.is_asked_from_now_on();
    world.is_told(&old, entry(&old, 0).run.unwrap(), 0);
    assert_eq!(world.in_question().collect::<Vec<_>>(), [old.gossip_advertise_addr()]);
    assert_eq!(world.liveness(&old), None, "one report is not enough");
    for _ in 0..12 {
        world.silence(1);
        world.is_told(&old, entry(&old, 0).run.unwrap(), 0);
    }
    assert_eq!((world.liveness(&old), world.liveness(&new)), (Some(Liveness::Live), None));
    assert_eq!(world.members.get(&old).unwrap().pulse.heartbeat(), 20);
}

#[test]
fn undated_heartbeats_do_not_make_a_late_answer_count() {
    let (mut world, old, new) = (World::new(), id("a", 9), id("a", 1));
    let asked_at = world.now;
    world.second(&[(&new, 1)]);
    for heartbeat in 50..55 {
        let (members, mut env) = world.env();
        hear(members, &mut env, &entry(&old, heartbeat), false);
        world.silence(1);
    }
    let answer = entry(&old, 55);
    let (members, mut env) = world.env();
    let late = answer.report(Sender { proof: Proof::Address, written: asked_at, ..sender(&old, 1) });
    members.hear_of_stranger(&mut env, &late);
    assert_eq!(world.members.current_run("a"), Some(&new));
    assert_eq!(world.in_question().collect::<Vec<_>>(), [old.gossip_advertise_addr()]);
    world.hear_itself(&entry(&old, 56));
    assert_eq!(world.members.current_run("a"), Some(&old), "a fresh answer counts");
}
