//! Members that keep going away are a warning, and what a deploy or a repair does is none.

use crate::problems::{lists, stays_empty};
use crate::site::Site;

/// Returns the code and the members of each problem that counts.
fn counting(site: &Site) -> Vec<String> {
    let problems = site.problems().present.into_iter().filter(|problem| problem.counts());
    problems.map(|problem| format!("{} {}", problem.code, problem.members.join(" "))).collect()
}

#[test]
fn flapping_link_is_a_warning_between_its_outages_too() {
    for seed in 0..3 {
        let mut site = Site::new(seed);
        site.flap("a");
        site.run(10.0);
        lists(&site, &[]);

        (0..4).for_each(|_| site.flap("a"));
        for _ in 0..4 {
            site.flap("a");
            assert!(counting(&site).contains(&"member-flapping a".to_owned()), "seed {seed}: {:?}", counting(&site));
        }
        site.run(130.0);
        assert_eq!(counting(&site), [""; 0], "seed {seed}");
    }
}

#[test]
fn failures_that_are_minutes_apart_are_a_warning() {
    let mut site = Site::small(1);
    let expected: [&[&str]; 4] = [&[], &[], &["crash-loop b"], &["crash-loop b", "member-flapping a"]];
    for (round, expected) in expected.into_iter().enumerate() {
        site.run(if round == 0 { 0.0 } else { 330.0 });
        site.sim.crash("b");
        site.sim.restart("b");
        site.run(15.0);
        site.cut("a", true);
        site.run(8.0);
        site.cut("a", false);
        site.run(20.0);

        let mut listed = counting(&site);
        listed.sort();
        assert_eq!(listed, expected, "round {round}");
    }
    site.run(760.0);
    assert_eq!(counting(&site), [""; 0]);
}

#[test]
fn drained_host_may_flap() {
    let mut site = Site::small(1);
    site.store("a", "mode", Some("maintenance"));
    site.run(2.0);
    for _ in 0..8 {
        site.flap("a");
        assert!(site.problems().present.iter().all(|problem| problem.code != "member-flapping"));
    }
}

#[test]
fn clean_restarts_every_few_seconds_are_a_warning() {
    let mut site = Site::small(1);
    for _ in 0..6 {
        site.restart_with_marks("a", 1.0, &[]);
        site.run(6.0);
    }
    assert_eq!(counting(&site), ["restart-loop a"]);
    site.run(65.0);
    lists(&site, &[]);
}

#[test]
fn rolling_restarts_with_a_rollback_are_no_warning() {
    let mut site = Site::small(1);
    for pause in [20, 20, 270, 20, 0] {
        for host in ["a", "b"] {
            site.restart_with_marks(host, 1.0, &[]);
            stays_empty(&mut site, 5);
        }
        site.run(pause.into());
    }
}

#[test]
fn resets_of_a_drained_or_forgotten_host_are_no_crash_loop() {
    // After no time, the new process replaces the old one before anybody has suspected that.
    for down_for in [0.0, 15.0] {
        let mut site = Site::with_hosts(1, &["a", "b", "c"]);
        site.store("a", "mode", Some("maintenance"));
        site.run(2.0);
        for host in ["a", "b", "c"].repeat(3) {
            site.sim.crash(host);
            site.run(down_for);
            site.sim.restart(host);
            site.run(3.0);
        }
        site.run(5.0);
        assert_eq!(counting(&site), ["crash-loop c", "crash-loop b"]);

        site.sim.crash("b");
        site.run(15.0);
        site.forget("b");
        assert_eq!(counting(&site), ["crash-loop c"]);

        // The resets under the drain do not count later either.
        site.store("a", "mode", None);
        site.run(2.0);
        assert_eq!(counting(&site), ["crash-loop c"]);
    }
}

#[test]
fn crashes_under_new_names_are_a_loop_unless_they_come_at_once() {
    let mut site = Site::small(1);
    let workers = |round: u32| (0..3).map(move |worker| format!("web-{round}-{worker}"));
    for round in 0..4 {
        workers(round).for_each(|name| site.start_publisher(&name, "service.web", "web:80"));
        site.run(10.0);
        let codes = Vec::from_iter(site.problems().present.into_iter().map(|problem| problem.code));
        assert_eq!(codes, &["crash-loop"][..usize::from(round == 3)], "round {round}");

        if round < 3 {
            workers(round).for_each(|name| site.sim.crash(&name));
            site.run(15.0);
        }
    }
    site.run(60.0);
    lists(&site, &[]);
}
