//! After a restart, the list of problems and the list of members agree on who is dead, and why.

use std::collections::BTreeMap;

use tidings_driver::Liveness;
use tidings_services::internal::problems::{Verdict, why_in_state};

use crate::problems::lists;
use crate::site::{OBSERVER, Site, panic_with};

fn restart_observer(site: &mut Site) {
    site.stop(OBSERVER);
    site.sim.restart(OBSERVER);
    site.run(30.0);
}

/// Returns why each member is dead, and checks that the problems say the same.
#[track_caller]
fn dead(site: &Site) -> BTreeMap<String, String> {
    let snapshot = site.observer().snapshot();
    let dead = snapshot.members.iter().filter(|member| member.liveness == Liveness::Dead);
    let dead = BTreeMap::from_iter(
        dead.map(|it| (it.name().to_owned(), why_in_state(it, &snapshot.self_id).unwrap_or_default())),
    );

    let mut named = Vec::new();
    for problem in site.problems().present.into_iter().filter(|problem| problem.code == "member-dead") {
        for name in problem.members {
            let cause = problem.cause.as_deref().unwrap_or_default();
            assert!(dead.get(&name).is_some_and(|why| cause.contains(why)), "{name}: {cause}, but {dead:?}");
            named.push(name);
        }
    }
    named.sort();
    assert!(named.iter().eq(dead.keys()), "{named:?}, but {dead:?}");
    dead
}

#[test]
fn killed_members_stay_dead_for_the_same_reason() {
    for killed in [&["a"][..], &["a", "b", "seed"]] {
        let mut site = Site::small(1);
        killed.iter().for_each(|host| site.sim.crash(host));
        site.run(30.0);
        let before = dead(&site);
        assert_eq!(Vec::from_iter(before.values()), vec!["connection refused: no process"; killed.len()]);

        for _ in 0..2 {
            restart_observer(&mut site);
            assert_eq!(dead(&site), before);
        }
        assert_eq!(site.reported().len(), killed.len(), "an old death is no event");

        killed.iter().for_each(|host| site.sim.restart(host));
        site.run(30.0);
        assert_eq!((dead(&site).len(), site.observer().live_nodes().len()), (0, 4));
    }
}

#[test]
fn member_with_drained_instances_stays_dead_when_its_last_witness_has_left() {
    let mut site = Site::small(1);
    ["w1", "w2"].iter().for_each(|id| site.drain("a", id, Some("deploy")));
    site.run(3.0);
    site.sim.crash("a");
    site.run(30.0);
    site.stop("b");
    site.stop(OBSERVER);
    ["seed", "b", OBSERVER].iter().for_each(|host| site.sim.restart(host));
    site.run(30.0);
    assert_eq!(Vec::from_iter(dead(&site).keys()), ["a"]);

    site.forget("a");
    restart_observer(&mut site);
    assert_eq!((dead(&site).len(), site.problems().verdict), (0, Verdict::Ok), "{:?}", site.problems());
}

#[test]
fn node_that_lists_no_ended_members_names_the_missing_ones_until_they_are_forgotten() {
    let mut site = Site::small(2);
    site.sim.crash("a");
    site.run(30.0);
    restart_observer(&mut site);
    assert!(dead(&site).is_empty());
    let problem = lists(&site, &["a is missing at a:7000"]).present.remove(0);

    assert_eq!(site.follow(&problem), 1);
    restart_observer(&mut site);
    lists(&site, &[]);
}

#[test]
fn death_that_only_the_history_has_stored_is_a_missing_member() {
    let mut site = Site::small(2);
    site.sim.crash("a");
    site.run(30.0);
    site.stop(OBSERVER);
    site.remove_member_ids();
    site.sim.restart(OBSERVER);
    site.run(30.0);
    lists(&site, &["a is missing"]);

    site.forget("a");
    lists(&site, &[]);
}

#[test]
fn newcomer_reports_the_crashed_offer_of_a_program_that_has_left() {
    const DOWN: &[&str] = &["mail has no serving instance"];
    // The successor may be absent, serve, or have been retired.
    for (has_crashed, successor, texts) in [(true, 0, DOWN), (true, 1, &[]), (true, 2, &[]), (false, 0, &[])] {
        let mut site = Site::small(1);
        site.stop(OBSERVER);
        let offer = site.start_program("mail-1", "mail");
        site.run(15.0);
        if has_crashed {
            panic_with(offer)
        } else {
            drop(offer)
        }
        site.stop("mail-1");
        site.run(5.0);
        let mut offer = (successor > 0).then(|| site.start_program("mail-2", "mail"));
        site.run(15.0);
        if offer.take_if(|_| successor == 2).is_some() {
            site.stop("mail-2");
        }

        site.sim.restart(OBSERVER);
        site.run(30.0);
        lists(&site, texts);
    }
}

#[test]
fn death_keeps_its_time_and_its_cause_after_a_restart_behind_a_cut() {
    let mut site = Site::small(1);
    site.sim.crash("a");
    site.run(30.0);
    let time_of_death = |site: &Site| {
        let mut problems = site.problems().present.into_iter();
        problems.find(|it| it.code == "member-dead" && it.members == ["a"]).expect("the death is a problem").at_ms
    };
    let before = (time_of_death(&site), dead(&site).remove("a"));

    site.stop(OBSERVER);
    site.cut(OBSERVER, true);
    // The node gives up its members after a minute, and only then does the history begin to watch.
    for _ in 0..2 {
        site.sim.restart(OBSERVER);
        for seconds in [20.0, 60.0] {
            site.run(seconds);
            assert_eq!((time_of_death(&site), dead(&site).remove("a")), before);
        }
        site.stop(OBSERVER);
    }
}

#[test]
fn wait_for_members_that_have_retired_ends_when_they_are_forgotten() {
    // With the seed 2, the observer does not fetch them, and has only their addresses.
    for (seed, names) in [(1, ["a", "b"]), (2, ["a:7000", "b:7000"])] {
        let mut site = Site::with_hosts(seed, &["a", "b", "c"]);
        [OBSERVER, "a", "b", "c"].iter().for_each(|host| site.stop(host));
        site.sim.restart(OBSERVER);
        site.run(25.0);
        for name in names {
            assert!(is_waiting(&site), "before {name}");
            site.forget(name);
            site.run(0.1);
        }
        assert!(!is_waiting(&site));
    }
}

fn is_waiting(site: &Site) -> bool {
    site.problems().present.iter().any(|problem| problem.code == "members-missing")
}

#[test]
fn wait_for_the_members_ends_as_soon_as_they_are_forgotten() {
    // The node first dials them all for a minute, and then only a few at a time.
    for uptime in [20.0, 80.0] {
        let mut site = Site::small(1);
        site.stop(OBSERVER);
        site.cut(OBSERVER, true);
        site.sim.restart(OBSERVER);
        site.run(uptime);

        for (name, still_waits) in [("a", true), ("b", true), ("seed", false)] {
            site.forget(name);
            site.run(0.1);
            assert_eq!(is_waiting(&site), still_waits, "{name} after {uptime} s");
        }
    }
}
