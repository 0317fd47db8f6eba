//! The memory of the forgotten.

use super::*;

#[test]
fn stale_gossip_does_not_revive_a_forgotten_node() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.beat(20, 1, &[&a]);
    world.silence(UNTIL_DEAD);
    world.skip(DAY);
    world.events();
    // What it was at its end, and a later heartbeat that some other node saw of it: told over and over.
    for _ in 0..60 {
        world.second(&[(&a, 20), (&a, 25), (&a, 7)]);
    }
    assert_eq!((world.liveness(&a), world.events()), (None, vec![]));
    assert_eq!(world.stats.forgotten_ignored, 180);
    // Now and then a little later: no proof of life either.
    for heartbeat in 26..40 {
        world.second(&[(&a, heartbeat)]);
        world.silence(10);
    }
    assert_eq!(world.liveness(&a), None);
}

#[test]
fn forgotten_node_returns_with_fresh_heartbeats() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.beat(20, 1, &[&a]);
    world.silence(UNTIL_DEAD);
    world.skip(DAY);
    world.events();
    world.beat(2, 21, &[&a]);
    assert_eq!(world.liveness(&a), None);
    world.beat(1, 23, &[&a]);
    assert_eq!((world.liveness(&a), world.members.forgotten_len()), (Some(Liveness::Dead), 0));
    world.beat(2, 24, &[&a]);
    assert_eq!(world.events(), ["a-1-a:7000 joined"]);
}

#[test]
fn refused_heartbeat_jump_does_not_block_a_forgotten_node() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.beat(20, 1, &[&a]);
    world.silence(UNTIL_DEAD);
    world.skip(DAY);
    world.second(&[(&a, 20 + SECOND_HAND_STEP + 1)]);
    assert_eq!(world.stats.versions_refused, 1);
    world.beat(5, 21, &[&a]);
    assert_eq!(world.liveness(&a), Some(Liveness::Live));
}

#[test]
fn stale_packets_revive_no_predecessor_of_a_forgotten_run() {
    let (first, second) = (run(7), run(8));
    for ids in [[id("a", 1), id("a", 2)], [id("a", 1), id("a", 1)]] {
        let (mut world, [a, b]) = (World::new(), &ids);
        let told = |node: &NodeId, number, heartbeat| NodeDigest { run: Some(number), ..entry(node, heartbeat) };
        world.hear_itself(&told(a, first, 20));
        for beat in 1..=20 {
            world.second(&[]);
            world.hear_itself(&told(b, second, beat));
        }
        assert!(world.members.get(b).is_some_and(|peer| peer.run() == Some(second)), "{b} holds the name");
        world.silence(UNTIL_DEAD);
        world.skip(DAY);
        world.hear_itself(&told(a, first, 20));
        world.second(&[]);
        assert_eq!(world.members.len(), 0, "{a} came back");
        world.hear_itself(&told(b, second, 21));
        assert_eq!(world.members.len(), 1);
    }
}

#[test]
fn stale_packet_of_forgotten_run_replaces_no_silent_run() {
    let (mut world, old, new) = (World::new(), id("a", 1), id("a", 2));
    for beat in 1..=20 {
        world.second(&[]);
        world.hear_itself(&NodeDigest { run: Some(run(7)), ..entry(&old, beat) });
    }
    world.silence(UNTIL_DEAD);
    world.skip(DAY);
    world.hear_itself(&NodeDigest { run: Some(run(8)), ..entry(&new, 3) });
    world.silence(UNTIL_DEAD);
    world.hear_itself(&NodeDigest { run: Some(run(7)), ..entry(&old, 20) });
    world.second(&[]);
    assert!(world.members.get(&old).is_none() && world.members.get(&new).is_some());
}

#[test]
fn forgotten_record_lasts_while_python_peers_gossip_the_node() {
    let (mut world, a) = (World::new(), id("a", 1));
    let python = NodeDigest { run: None, ..entry(&a, 20) };
    for beat in 1..=20 {
        world.second(&[]);
        world.hear(&NodeDigest { heartbeat: beat, ..python.clone() });
    }
    world.silence(UNTIL_DEAD);
    world.skip(DAY);
    world.skip(2 * DAY - Duration::from_secs(10));
    world.hear(&python);
    assert_eq!((world.liveness(&a), world.members.forgotten_len()), (None, 1));
    world.skip(Duration::from_secs(10));
    assert_eq!(world.members.forgotten_len(), 0);
}

#[test]
fn full_member_table_admits_nobody_until_one_is_forgotten() {
    let mut world = World::new();
    world.config.limits.max_nodes = 2;
    let (a, b, c) = (id("a", 1), id("b", 1), id("c", 1));
    world.beat(5, 1, &[&a, &b, &c]);
    assert_eq!((world.members.len(), world.liveness(&c), world.stats.nodes_refused), (2, None, 5));
    for beat in 6..=6 + UNTIL_DEAD {
        world.second(&[(&a, beat)]);
    }
    world.now += DAY;
    world.second(&[(&a, 1_000)]);
    assert_eq!(world.liveness(&b), None);
    world.second(&[(&c, 6)]);
    assert!(world.liveness(&c).is_some());
}

#[test]
fn oldest_forgotten_record_is_evicted_at_the_limit() {
    let mut world = World::new();
    world.config.limits.max_forgotten_nodes = 2;
    for name in ["a", "b", "c"] {
        world.second(&[(&id(name, 1), 5)]);
    }
    world.silence(32);
    assert_eq!((world.members.len(), world.members.forgotten_len()), (0, 2));
    world.second(&[(&id("a", 1), 5)]);
    assert!(world.liveness(&id("a", 1)).is_some(), "no longer known to be forgotten");
    world.second(&[(&id("b", 1), 5), (&id("c", 1), 5)]);
    assert_eq!((world.liveness(&id("b", 1)), world.liveness(&id("c", 1))), (None, None));
}

#[test]
fn forgotten_runs_predecessor_needs_contact_or_sustained_heartbeats() {
    let (earlier, later) = (id("a", 1), id("a", 2));
    for speaks in [false, true] {
        let mut world = World::new();
        world.beat(20, 1, &[&later]);
        world.silence(UNTIL_DEAD);
        world.skip(DAY);
        // Somebody still tells of the run before it.
        world.hear(&entry(&earlier, 9));
        world.hear(&entry(&earlier, 9));
        assert_eq!(world.liveness(&earlier), None);
        if speaks {
            // A clock was set back: it is there.
            world.hear_itself(&entry(&earlier, 10));
        } else {
            // The last heartbeats of a run that was replaced come late, and in a row.
            world.beat(4, 10, &[&earlier]);
            assert_eq!(world.liveness(&earlier), None);
            world.beat(8, 14, &[&earlier]);
        }
        assert!(world.liveness(&earlier).is_some(), "speaks: {speaks}");
    }
}

#[test]
fn forgotten_node_returns_when_reported_alive_since() {
    let a = id("a", 1);
    for (silence, returns) in [(Duration::from_secs(5), true), (Duration::from_secs(200_000), false)] {
        let mut world = World::new();
        world.beat(20, 1, &[&a]);
        world.silence(UNTIL_DEAD);
        world.skip(DAY);
        let said = entry(&a, 0);
        let relay = id("relay", 1);
        let (members, mut env) = world.env();
        let report = said.report(Sender { written: env.now, ..sender(&relay, 1) });
        // As where no heartbeats are told.
        members.hear_of_stranger(&mut env, &NodeReport { silence: Some(silence), is_declared_live: true, ..report });
        assert_eq!(world.liveness(&a).is_some(), returns, "silent for {silence:?}");
    }
}

/// The clocks of the peers have not jumped, so the peers still report the node.
#[test]
fn forgotten_record_survives_a_clock_jump() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.beat(20, 1, &[&a]);
    world.silence(UNTIL_DEAD);
    world.skip(DAY);
    world.paused += DAY * 3;
    world.skip(DAY * 3);
    world.second(&[(&a, 20)]);
    assert_eq!(world.liveness(&a), None);
}

#[test]
fn a_forgotten_node_that_returns_by_second_hand_report_keeps_its_heartbeat() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.beat(20, 1, &[&a]);
    world.silence(UNTIL_DEAD);
    world.skip(DAY);
    world.is_told(&a, entry(&a, 0).run.unwrap(), 0);
    assert_eq!(world.members.get(&a).unwrap().pulse.heartbeat(), 20);
}

/// Nobody dials a forgotten node, so it could never prove that the heartbeat was forged.
#[test]
fn a_forged_heartbeat_does_not_keep_a_forgotten_node_out() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.second(&[(&a, 1 << 40)]);
    world.silence(60);
    assert_eq!((world.liveness(&a), world.members.forgotten_len()), (None, 1));
    world.hear_proved(&entry(&a, 100), Proof::Presence);
    world.beat(3, 101, &[&a]);
    assert_eq!(world.liveness(&a), Some(Liveness::Live));
}
