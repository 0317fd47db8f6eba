//! Nodes whose life is told, as where no heartbeats are.

use super::*;
use crate::basics::id::Run;

/// What another node says: this run was seen so long ago.
fn told(id: &NodeId, run: Run, seen_ago: u64, now: Instant) -> NodeReport<'_> {
    NodeReport {
        id,
        run: Some(run),
        provenance: Provenance::Relay,
        written: now,
        silence: Some(Duration::from_secs(seen_ago)),
        allowance: Duration::ZERO,
        is_declared_live: true,
        heartbeat: 0,
        versions: ReportedVersions::default(),
    }
}

impl World {
    pub(super) fn is_told(&mut self, id: &NodeId, run: Run, seen_ago: u64) {
        let report = told(id, run, seen_ago, self.now);
        self.takes(&report);
    }

    /// The node answers where it says that it is reached.
    fn is_answered_by(&mut self, id: &NodeId, run: Run, counter: u64) {
        let report = NodeReport {
            provenance: Provenance::Own(Proof::Address),
            heartbeat: counter,
            ..told(id, run, 0, self.now)
        };
        self.takes(&report);
    }

    fn takes(&mut self, report: &NodeReport<'_>) {
        let (members, mut env) = self.env();
        match members.position_of(report.id) {
            Some(position) => members.hear_of_peer(&mut env, position, report),
            None => drop(members.hear_of_stranger(&mut env, report)),
        }
        self.members.check(&id("me", 1)).unwrap();
    }

    fn is_found_dead(&mut self, id: &NodeId) {
        let (members, mut env) = self.env();
        members.declare_dead(&mut env, id);
    }
}

fn run_of(number: u32) -> Run {
    Run::new(number).unwrap()
}

#[test]
fn stale_claimant_does_not_take_the_name_later() {
    let takes_it = |after: u64| {
        let (mut world, a, rival) = (World::new(), id("a", 5), id("a", 9));
        world.is_told(&a, run_of(1), 1);
        world.is_told(&rival, run_of(2), 0);
        world.silence(after);
        world.is_found_dead(&a);
        world.silence(1);
        world.liveness(&rival).is_some()
    };
    assert!(takes_it(3), "it was seen just now");
    assert!(!takes_it(30), "nobody has seen it since");
}

#[test]
fn relayed_run_replaces_dead_current_run_only_if_newer() {
    for (seen_ago, is_successor, takes_it) in [(4, false, false), (2, false, true), (4, true, true)] {
        let (mut world, a, other) = (World::new(), id("a", 5), id("a", 9));
        world.is_told(&a, run_of(1), 0);
        world.silence(5);
        world.is_told(&a, run_of(1), 3);
        world.is_told(&other, run_of(2), seen_ago);
        if is_successor {
            let (members, mut env) = world.env();
            let liveness_report = members.get(&a).unwrap().liveness_report();
            let accusation = Some(Accusation::new(0, liveness_report.seen, LastSeen::at(env.now)));
            members.hear_liveness(
                &mut env,
                &a,
                LivenessReport { accusation, replaced: Some(0), ..liveness_report },
                None,
            );
        }
        world.is_found_dead(&a);
        world.silence(1);
        assert_eq!(world.liveness(&other).is_some(), takes_it, "seen {seen_ago} s ago, successor: {is_successor}");
    }
}

#[test]
fn restart_during_a_local_pause_is_no_conflict() {
    for paused in [0, 20, 900] {
        let (mut world, former, restarted) = (World::new(), id("a", 5), id("a", 6));
        world.paused = Duration::from_secs(paused);
        world.is_answered_by(&former, run_of(1), 5);
        world.second(&[]);
        world.events();
        world.is_answered_by(&restarted, run_of(2), 1);
        assert_eq!(world.events(), ["a was restarted at a:7000", "a-6-a:7000 joined"], "stopped for {paused} s");
    }
}

#[test]
fn late_packets_restore_no_replaced_run_after_successor_dies() {
    let (mut world, earlier, later) = (World::new(), id("a", 5), id("a", 6));
    world.is_answered_by(&earlier, run_of(1), 5);
    world.is_answered_by(&later, run_of(2), 1);
    // This was overtaken.
    world.is_answered_by(&earlier, run_of(1), 6);
    assert_eq!(world.liveness(&later), Some(Liveness::Live));
    world.silence(1);
    world.is_told(&later, run_of(2), 0);
    world.events();
    world.silence(5);
    world.is_found_dead(&later);
    assert_eq!((world.liveness(&later), world.liveness(&earlier)), (Some(Liveness::Dead), None));
    assert_eq!(world.events(), ["a-6-a:7000 died"]);
}

#[test]
fn second_move_is_followed_while_the_first_is_pending() {
    let (mut world, first) = (World::new(), id("a", 5));
    let moved = |generation, host| NodeId::new("a", generation, Address::new(host, 7000));
    let (second, third) = (moved(6, "second"), moved(7, "third"));
    world.is_told(&first, run_of(1), 1);
    world.second(&[]);
    world.events();
    for node in [&second, &third] {
        world.is_told(node, run_of(1), 0);
    }
    world.is_found_dead(&first);
    assert_eq!((world.liveness(&second), world.liveness(&third)), (None, Some(Liveness::Live)));
    assert_eq!(world.events(), ["a moved to third:7000"]);
}

#[test]
fn moved_member_does_not_keep_the_connection_failure_of_its_old_address() {
    let mut world = World::new();
    let old = id("a", 5);
    let new = NodeId::new("a", 6, Address::new("new", 7000));
    world.is_told(&old, run_of(1), 1);
    world.second(&[]);
    world.members.connected(&old, Instant::ZERO, Some(crate::exchange::Outcome::TimedOut));
    world.is_answered_by(&new, run_of(1), 2);
    assert!(world.events().contains(&"a moved to new:7000".into()));
    assert!(world.members.get(&new).unwrap().cold().unwrap().connection_failure.is_none());
}

#[test]
fn old_second_hand_report_does_not_revive_a_forgotten_run_after_its_successor_was_forgotten_too() {
    let mut world = World::new();
    let earlier = id("a", 1);
    let later = id("a", 2);
    for (node, run) in [(&earlier, run_of(1)), (&later, run_of(2))] {
        world.is_told(node, run, 0);
        world.second(&[]);
        world.is_found_dead(node);
        while world.liveness(node).is_some() {
            world.silence(1);
        }
    }
    world.silence(2);
    world.is_told(&earlier, run_of(1), 10);
    assert_eq!(world.liveness(&earlier), None);
    world.is_told(&earlier, run_of(1), 0);
    world.second(&[]);
    assert_eq!(world.liveness(&earlier), Some(Liveness::Live), "it still runs");
}

#[test]
fn left_member_returns_only_if_seen_after_leaving() {
    let (mut world, a) = (World::new(), id("a", 5));
    world.is_told(&a, run_of(1), 0);
    world.silence(3);
    world.tell_state(&a, set(LEFT_KEY, "1", 1));
    assert_eq!(world.liveness(&a), Some(Liveness::Left));
    world.silence(1);
    world.is_told(&a, run_of(1), 1);
    world.silence(1);
    assert_eq!(world.liveness(&a), Some(Liveness::Left), "that was before");
    world.is_told(&a, run_of(1), 0);
    world.second(&[]);
    assert_eq!(world.liveness(&a), Some(Liveness::Left), "its farewell may not be over");
    world.silence(3);
    world.is_told(&a, run_of(1), 0);
    world.second(&[]);
    assert_eq!(world.liveness(&a), Some(Liveness::Live), "it goes on");
}

#[test]
fn member_forgotten_while_leaving_does_not_return() {
    let (mut world, a) = (World::new(), id("a", 5));
    world.is_told(&a, run_of(1), 0);
    world.silence(3);
    world.tell_state(&a, set(LEFT_KEY, "1", 1));
    assert_eq!(world.liveness(&a), Some(Liveness::Left));
    let (members, mut env) = world.env();
    members.forget_for_good(&mut env, &a).unwrap();
    world.silence(2);
    world.is_told(&a, run_of(1), 0);
    assert_eq!(world.liveness(&a), None, "its farewell may not be over");
    world.silence(3);
    world.is_told(&a, run_of(1), 0);
    assert!(world.liveness(&a).is_some(), "it goes on");
}

/// The tidings dialect carries no votes, so a run that waited for a majority would wait for ever.
#[test]
fn later_of_two_runs_regains_the_name_by_answering_after_a_false_death() {
    let (mut world, later) = (World::new(), id("a", 2));
    let earlier = NodeId::new("a", 1, Address::new("elsewhere", 7000));
    for counter in 1..40 {
        world.is_answered_by(&later, run_of(2), counter);
        world.is_answered_by(&earlier, run_of(1), counter);
        world.silence(1);
    }
    world.is_found_dead(&later);
    assert_eq!(world.members.current_run("a"), Some(&earlier));

    world.is_answered_by(&later, run_of(2), 41);
    assert_eq!(world.members.current_run("a"), Some(&later));
}
