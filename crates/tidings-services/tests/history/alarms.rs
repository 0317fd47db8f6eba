//! A problem's advice ends it, and what was announced is no problem. Each case has a control that must stay loud.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use tidings_driver::core::Lifetime;
use tidings_services::internal::problems::{Problems, Severity, Verdict};

use crate::cases::reads;
use crate::problems::{lists, stays_empty};
use crate::site::{IDS, OBSERVER, Site, panic_with};

const DOWN: &str = "mail has no serving instance";

/// `a` and `b` serve `mail`. Then `a` ends, and the observer may drop it, as it does after an hour.
fn with_last_host(end: fn(&mut Site), is_dropped: bool) -> Site {
    let mut site = Site::small(1);
    for host in ["a", "b"] {
        site.store(host, "service.mail", Some(&format!("{host}:25")));
    }
    site.run(3.0);
    end(&mut site);
    site.run(70.0);
    if is_dropped {
        site.drop_member("a");
        site.run(3.0);
    }
    site
}

fn earlier_ends() -> impl Iterator<Item = Site> {
    let stop: fn(&mut Site) = |site| site.stop("a");
    let kill: fn(&mut Site) = |site| site.sim.crash("a");
    [(stop, false), (stop, true), (kill, true)].into_iter().map(|(end, is_dropped)| with_last_host(end, is_dropped))
}

fn restart_observer(site: &mut Site) {
    site.stop(OBSERVER);
    site.sim.restart(OBSERVER);
    site.run(0.1);
}

#[test]
fn outage_ends_when_the_last_check_is_removed() {
    for mut site in earlier_ends() {
        site.store("b", "agent.failing.service.mail", Some("connection refused"));
        site.store("b", "service.mail", None);
        site.run(15.0);
        lists(&site, &[DOWN]);

        site.store("b", "agent.failing.service.mail", None);
        site.run(2.0);
        stays_empty(&mut site, 5);
    }
}

#[test]
fn outage_ends_at_once_when_the_last_member_is_forgotten() {
    for (mut site, is_listed) in earlier_ends().zip([true, false, true]) {
        site.store("b", "agent.drain.orders/*", Some("retired"));
        site.stop("b");
        site.run(65.0);
        if !is_listed {
            site.drop_member("b");
            site.run(5.0);
        }

        let outage = lists(&site, &[DOWN]).present.remove(0);
        assert!(outage.advice.ends_with("\ntidings forget --everywhere b"), "{outage:?}");
        site.follow(&outage);
        lists(&site, &[]);
        site.run(15.0);
        lists(&site, &[]);
    }
}

#[test]
fn outage_waits_for_the_last_server_although_a_failing_one_is_removed() {
    let mut site = Site::small(1);
    site.store("a", "service.mail", Some("a:25"));
    site.store("b", "agent.failing.service.mail", Some("connection refused"));
    site.run(5.0);
    site.stop("a");
    site.run(65.0);
    site.store("b", "agent.failing.service.mail", None);
    site.drop_member("a");
    site.run(5.0);

    let outage = lists(&site, &[DOWN]).present.remove(0);
    assert_eq!((outage.cause.as_deref(), site.follow(&outage)), (Some("it went with a"), 1));
    lists(&site, &[]);
}

#[test]
fn old_lapse_is_past_only_if_as_many_instances_serve() {
    let mut site = Site::small(1);
    for service in ["moved", "moved-late", "short"] {
        site.start_worker("a", &format!("{service}/w1"));
        site.start_worker("a", &format!("{service}/w2"));
    }
    site.run(20.0);
    for service in ["moved", "moved-late", "short"] {
        site.stop_worker("a", &format!("{service}/w1"));
    }
    site.start_worker("b", "moved/w3");
    site.run(60.0);
    site.start_worker("b", "moved-late/w3");
    restart_observer(&mut site);

    site.run(20.0);
    site.skip(3_440);
    site.run(20.0);
    let all = ["moved/w1 at a has lapsed", "moved-late/w1 at a has lapsed", "short/w1 at a has lapsed"];
    lists(&site, &all);
    site.run(130.0);
    let problems = lists(&site, &all[2..]);
    assert!(problems.earlier[0].starts_with("moved/w1 at a, moved-late/w1 at a lapsed over an hour"), "{problems:?}");

    let lapse = &problems.present[0];
    assert!(lapse.advice.ends_with("run on a:\ntidings delete agent.instance.short/w1"), "{lapse:?}");
    site.follow(lapse);

    // Neither a scale-in nor the retirement brings the old lapse back.
    for (host, instance) in [("a", "moved/w2"), ("b", "moved/w3")] {
        site.stop_worker(host, instance);
        site.write(host, &format!("agent.instance.{instance}"), None, Lifetime::Forever);
        site.run(5.0);
        lists(&site, &[]);
    }
}

#[test]
fn lapse_of_a_dropped_member_ends_if_that_returns_without_its_mark() {
    for has_mark in [false, true] {
        let mut site = Site::small(1);
        site.start_worker("a", "mail/w1");
        site.start_worker("b", "mail/w2");
        site.run(20.0);
        site.stop_worker("a", "mail/w1");
        site.run(15.0);
        site.sim.crash("a");
        site.run(15.0);
        site.drop_member("a");
        site.run(5.0);
        lists(&site, &["mail/w1 at a has lapsed"]);

        site.sim.restart("a");
        site.run(0.1);
        if has_mark {
            site.write("a", "agent.instance.mail/w1", Some("a:25"), Lifetime::For(Duration::from_millis(1)));
        }
        site.run(15.0);
        lists(&site, if has_mark { &["mail/w1 at a has lapsed"] } else { &[] });
    }
}

#[test]
fn forgotten_member_stays_excused_after_a_restart_until_it_dies_again() {
    let mut site = Site::small(1);
    site.store("a", "service.mail", Some("a:25"));
    site.run(3.0);
    for name in ["a", "b"] {
        site.sim.crash(name);
    }
    site.run(15.0);
    site.forget("a");
    let _orders = site.start_program("p1", "orders");

    restart_observer(&mut site);
    for _ in 0..200 {
        site.run(0.1);
        assert!(site.problems().present.iter().all(|problem| problem.members != ["a"] && !problem.text.contains("a,")));
    }
    lists(&site, &["b is dead"]);
    assert!(site.observer().member("a").is_none());

    site.stop(OBSERVER);
    site.sim.restart("a");
    site.run(10.0);
    site.sim.crash("a");
    site.run(15.0);
    site.sim.restart(OBSERVER);
    site.run(20.0);
    assert!(site.problems().present.iter().any(|problem| problem.text == "a is dead"), "{:?}", site.problems());
}

#[test]
fn drained_member_that_is_fetched_again_is_no_problem_before_its_keys_arrive() {
    // Only with odd seeds does the observer fetch ended members.
    let late = [1, 3, 5].map(fetch_drained_member);
    assert!(late.contains(&true), "the keys never came late");
}

/// Returns whether the member was seen without its keys.
fn fetch_drained_member(seed: u64) -> bool {
    let mut site = Site::small(seed);
    site.store("a", "mode", Some("maintenance"));
    site.run(2.0);
    for name in ["a", "b"] {
        site.sim.crash(name);
    }
    site.run(15.0);
    restart_observer(&mut site);

    let mut has_lacked_keys = false;
    for _ in 0..1_000 {
        site.run(0.005);
        let lacks_keys = |name| site.observer().member(name).is_some_and(|member| member.state.max_version() == 0);
        has_lacked_keys |= lacks_keys("a");
        let dead = site.problems().present.into_iter().filter(|problem| problem.code == "member-dead");
        let dead = Vec::from_iter(dead.flat_map(|problem| problem.members));
        // The stored record knows of the death before the node lists the member.
        assert!(dead == ["b"] || (dead.is_empty() && site.observer().member("b").is_none()), "{dead:?}");
    }
    assert!(site.observer().member("b").is_some(), "seed {seed}");
    has_lacked_keys
}

#[test]
fn drained_fleet_is_no_partition_unless_another_host_dies_or_none_answers() {
    let severity = |site: &Site| site.problems().present.iter().find(|it| it.code == "isolated").map(|it| it.severity);
    for control in [|site: &mut Site| site.sim.crash("d"), |site: &mut Site| site.cut(OBSERVER, true)] {
        let mut site = Site::new(1);
        for host in ["a", "b", "c", "e"] {
            site.store(host, "mode", Some("maintenance"));
            site.run(1.0);
            site.sim.crash(host);
        }
        site.run(20.0);
        assert_eq!((severity(&site), site.problems().verdict), (Some(Severity::Note), Verdict::Ok));
        reads(&site, json!({"member": OBSERVER}), &[]);

        control(&mut site);
        site.run(20.0);
        assert_eq!(severity(&site), Some(Severity::Critical));
        reads(&site, json!({"member": OBSERVER}), &["! isolated*"]);
    }
}

#[test]
fn members_that_retired_meanwhile_are_a_note_unless_they_died_or_no_seed_answers() {
    // With the seed 2, the observer does not fetch the members that have ended.
    for (seed, has_died, is_cut_off, severity) in [
        (1, false, false, Severity::Note),
        (2, false, false, Severity::Note),
        (1, true, false, Severity::Warning),
        (1, false, true, Severity::Warning),
    ] {
        let mut site = Site::new(seed);
        site.run(20.0);
        site.stop(OBSERVER);
        for host in ["a", "b", "c", "d"] {
            if has_died { site.sim.crash(host) } else { site.stop(host) }
        }
        site.run(20.0);
        site.cut(OBSERVER, is_cut_off);
        site.sim.restart(OBSERVER);
        site.run(25.0);

        let problems = site.problems();
        let missing = problems.present.iter().find(|problem| problem.code == "members-missing");
        assert_eq!(missing.map(|problem| problem.severity), Some(severity), "{problems:?}");
        assert_eq!(problems.verdict == Verdict::Ok, severity == Severity::Note, "{problems:?}");
    }
}

#[test]
fn advice_ends_each_fault_of_an_instance() {
    let mut site = Site::small(1);
    let [offer, _sibling] = ["p1", "p2"].map(|name| site.start_program(name, "shop"));
    site.run(5.0);
    panic_with(offer);
    site.probe("a", "w1", Some("HTTP 500"));
    site.write("b", "service.Version", Some("1.4.2"), Lifetime::Forever);
    site.run(5.0);

    let present =
        lists(&site, &["orders/w1 at a is failing", "shop at p1 has crashed", "version at b is invalid"]).present;
    assert!(present[2].cause.as_ref().is_some_and(|cause| cause.contains("service.Version")), "{present:?}");
    for problem in &present {
        assert_eq!(site.follow(problem), 1);
    }
    site.run(3.0);
    lists(&site, &[]);
}

#[test]
fn advice_has_no_command_that_would_be_refused() {
    let mut site = Site::small(1);
    site.start_publisher("program", "service.version", "1.4.2");
    site.write("a", "service.anywhere", Some("0.0.0.0:80"), Lifetime::Forever);
    site.write("b", "agent.service.listed", Some("w1=serving,b:80"), Lifetime::Forever);
    site.run(5.0);

    let texts = ["anywhere at a is invalid", "listed/w1 at b is invalid", "version at program is invalid"];
    let keys = ["service.anywhere", "agent.service.listed", "service.version"];
    for (problem, key) in lists(&site, &texts).present.iter().zip(keys) {
        assert!(problem.cause.as_ref().is_some_and(|it| it.starts_with(&format!("in the key {key},"))), "{problem:?}");
        assert_eq!(site.follow(problem), 0);
    }
}

#[test]
fn flapping_service_has_a_line_between_its_outages() {
    let mut site = Site::small(1);
    site.store("a", "service.mail", Some("a:25"));
    site.run(5.0);
    assert_eq!(lists(&site, &[]).earlier, [""; 0]);

    site.store("a", "agent.failing.service.mail", Some("HTTP 500"));
    for _ in 0..5 {
        site.store("a", "service.mail", None);
        site.run(10.0);
        site.store("a", "service.mail", Some("a:25"));
        site.run(10.0);
    }
    site.store("a", "agent.failing.service.mail", None);
    site.run(2.0);
    let earlier = lists(&site, &[]).earlier;
    assert!(
        matches!(&earlier[..], [line] if line.starts_with("mail had no serving instance 5 times, for 5")),
        "{earlier:?}"
    );
}

#[test]
fn retired_service_loses_its_checks_and_a_drained_one_is_a_note() {
    let mut site = Site::with_hosts(1, &["a"]);
    IDS.iter().for_each(|id| site.probe("a", id, Some("connection refused")));
    site.run(3.0);
    let outage = lists(&site, &["orders has no serving instance"]).present.remove(0);
    let advice = "remove its check from the settings, then run on a:\ntidings reload --settings";
    assert!(outage.advice.ends_with(advice), "{outage:?}");

    site.store("a", "agent.drain.orders/*", Some("repair"));
    site.run(3.0);
    let Problems { verdict, present, .. } = site.problems();
    let codes = Vec::from_iter(present.iter().map(|problem| &*problem.code));
    assert_eq!((verdict, codes), (Verdict::Ok, vec!["service-drained"]));

    site.store("a", "agent.drain.orders/*", None);
    site.run(65.0);
    lists(&site, &["orders has no serving instance"]);
    site.follow(&outage);
    site.run(3.0);
    lists(&site, &[]);
}

#[test]
fn lapse_stays_one_lapse_through_restarts_of_its_former_host() {
    let mut site = Site::small(1);
    for service in ["moved", "short"] {
        site.start_worker("a", &format!("{service}/w1"));
        site.start_worker("b", &format!("{service}/w2"));
    }
    site.run(20.0);
    site.stop_worker("a", "moved/w1");
    site.stop_worker("a", "short/w1");
    site.run(15.0);
    site.start_worker("b", "moved/w3");
    site.run(20.0);

    let marks = site.marks("a");
    site.restart_with_marks("a", 2.0, &marks);
    site.run(20.0);
    let all = ["moved/w1 at a has lapsed", "short/w1 at a has lapsed"];
    lists(&site, &all);
    site.skip(3_600);
    site.run(70.0);
    lists(&site, &all[1..]);

    site.restart_with_marks("a", 2.0, &marks);
    site.run(20.0);
    lists(&site, &all[1..]);
    let history = site.ask(json!({"service": "moved"})).to_string();
    assert_eq!(history.matches(r#""instance":"w1""#).count(), 1, "{history}");
}

#[test]
fn dead_member_is_no_problem_once_a_newer_one_serves_its_address() {
    let mut site = Site::small(1);
    let mut start = |name, key, address| {
        site.start_publisher(name, key, address);
        site.run(0.1);
    };
    start("same-1", "service.web", "web:80");
    start("other-1", "service.web", "web:81");
    start("local-1", "service.local", "127.0.0.1:80");
    start("plain-1", "role", "worker");
    start("sibling-1", "service.web", "web:82");
    start("sibling-2", "service.web", "web:82");
    site.run(20.0);
    for name in ["same-1", "other-1", "local-1", "plain-1", "sibling-1"] {
        site.sim.crash(name);
    }
    site.run(15.0);
    let dead = |site: &Site| {
        let problems = site.problems().present.into_iter().filter(|problem| problem.code == "member-dead");
        Vec::from_iter(BTreeSet::from_iter(problems.flat_map(|problem| problem.members)))
    };
    assert_eq!(dead(&site).len(), 5);

    site.start_publisher("same-2", "service.web", "web:80");
    site.start_publisher("other-2", "service.web", "web:83");
    site.start_publisher("local-2", "service.local", "127.0.0.1:80");
    site.start_publisher("plain-2", "role", "worker");
    site.run(5.0);
    assert_eq!(dead(&site), ["local-1", "other-1", "plain-1", "sibling-1"]);
    assert!(site.ask(json!({"member": "same-1", "trouble": true}))["incidents"][0].is_object());

    // A sibling does not become a successor by a restart.
    site.sim.crash("sibling-2");
    site.sim.restart("sibling-2");
    site.run(15.0);
    assert_eq!(dead(&site), ["local-1", "other-1", "plain-1", "sibling-1"]);

    // The successor's own end does not bring it back.
    site.sim.crash("same-2");
    site.run(15.0);
    assert_eq!(dead(&site), ["local-1", "other-1", "plain-1", "same-2", "sibling-1"]);
    restart_observer(&mut site);
    site.run(20.0);
    assert_eq!(dead(&site), ["local-1", "other-1", "plain-1", "same-2", "sibling-1"]);
}

/// The observer meets most members of a larger cluster so seldom that its last sign of one is much older than its end.
#[test]
fn member_that_came_just_before_a_death_is_no_successor() {
    let mut site = Site::small(1);
    let start = |site: &mut Site, pair: usize, role: &str| {
        site.start_publisher(&format!("{role}-{pair}"), "service.web", format!("web:{}", 80 + pair).leak());
    };
    (0..20).for_each(|pair| start(&mut site, pair, "old"));
    site.run(100.0);

    (0..4).for_each(|pair| start(&mut site, pair, "sibling"));
    site.run(9.0);
    for pair in 0..8 {
        site.sim.crash(&format!("old-{pair}"));
    }
    (4..8).for_each(|pair| start(&mut site, pair, "successor"));
    site.run(20.0);

    let problems = site.problems().present.into_iter().filter(|problem| problem.code == "member-dead");
    let dead = Vec::from_iter(BTreeSet::from_iter(problems.flat_map(|problem| problem.members)));
    assert_eq!(dead, ["old-0", "old-1", "old-2", "old-3"]);
}
