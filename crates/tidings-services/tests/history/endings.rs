//! A crash never reads like a clean stop, nor a clean stop like a crash.

use std::time::Duration;

use serde_json::json;
use tidings_driver::core::Lifetime;

use crate::cases::{reads, seconds};
use crate::site::{OBSERVER, Site, panic_with};

const OUTAGE: &str = "! had no serving instance*";

#[track_caller]
fn has_had_trouble(site: &Site, patterns: &[&str]) {
    reads(site, json!({"trouble": true}), patterns);
}

#[track_caller]
fn has_trouble_now(site: &Site, patterns: &[&str]) {
    reads(site, json!({"trouble": true, "since_s": 0}), patterns);
}

fn restart(site: &mut Site, host: &str) {
    site.sim.request_stop(host);
    site.run(2.0);
    site.sim.restart(host);
    site.run(15.0);
}

#[test]
fn workers_side_by_side_do_not_replace_each_other() {
    let mut site = Site::small(1);
    for id in 1..=4 {
        site.start_worker("a", &format!("mail/w{id}"));
    }
    site.run(5.0);
    for id in 1..=3 {
        site.stop_worker("a", &format!("mail/w{id}"));
    }
    site.run(15.0);
    has_trouble_now(&site, &["! mail: 3 instances on a lapsed*"]);

    site.start_worker("a", "mail/w5");
    site.run(3.0);
    has_trouble_now(&site, &["! mail: 2 instances on a lapsed*"]);
}

#[test]
fn drained_instance_replaces_no_other() {
    for is_drained in [false, true] {
        let mut site = Site::small(1);
        site.start_worker("a", "mail/blue");
        site.run(20.0);
        site.start_worker("a", "mail/green");
        site.write("a", "agent.drain.mail/green", is_drained.then_some(""), Lifetime::Forever);
        site.stop_worker("a", "mail/blue");
        site.run(15.0);
        has_had_trouble(&site, if is_drained { &["! lapsed*", OUTAGE] } else { &[] });
    }
}

#[test]
fn panic_of_the_last_instance_loses_the_service_even_if_its_program_leaves() {
    for time_to_leave in [0.0, 5.0] {
        let mut site = Site::small(1);
        let offer = site.start_program("mail-1", "mail");
        site.run(15.0);
        panic_with(offer);
        site.run(time_to_leave);
        site.sim.request_stop("mail-1");
        for _ in 0..5 {
            site.run(1.5);
            assert_eq!(site.history().losses(), [("mail".to_owned(), true)]);
            has_trouble_now(&site, &["! lapsed: its program gave it up after a failure (a panic)", OUTAGE]);
        }

        let _successor = site.start_program("mail-2", "mail");
        site.run(3.0);
        has_trouble_now(&site, &[]);
        assert_eq!(site.history().losses(), []);
    }
}

#[test]
fn mark_outlasts_its_member_until_one_successor_serves_or_it_is_forgotten() {
    let mut site = Site::small(1);
    let names = ["mail-1", "mail-2"];
    let offers = names.map(|name| site.start_program(name, "mail"));
    let _sibling = site.start_program("mail-3", "mail");
    site.run(15.0);
    for (name, offer) in names.into_iter().zip(offers) {
        offer.fail("a=b, 100%20");
        drop(offer);
        site.sim.request_stop(name);
        site.run(3.0);
    }
    site.drop_member("mail-2");
    site.run(3.0);
    restart(&mut site, OBSERVER);
    let _stranger = site.start_program("shop-1", "shop");
    restart(&mut site, "mail-3");
    has_trouble_now(&site, &["! mail: 2 instances on 2 hosts lapsed*(a=b, 100%20)"]);

    let _successor = site.start_program("mail-4", "mail");
    site.run(5.0);
    restart(&mut site, OBSERVER);
    has_trouble_now(&site, &["! lapsed*"]);

    site.forget("mail-2");
    site.run(70.0);
    has_trouble_now(&site, &[]);
}

#[test]
fn successor_counts_even_if_the_observer_has_missed_its_start() {
    for service in ["mail", "shop"] {
        let mut site = Site::small(1);
        let offer = site.start_program("mail-1", "mail");
        let _sibling = site.start_program("mail-2", "mail");
        site.run(5.0);
        site.sim.request_stop(OBSERVER);
        site.run(3.0);
        panic_with(offer);
        site.sim.request_stop("mail-1");
        site.run(3.0);
        let _new = site.start_program("new", service);
        site.sim.restart(OBSERVER);
        site.run(15.0);
        has_had_trouble(&site, &["! lapsed*"]);
        has_trouble_now(&site, if service == "mail" { &[] } else { &["! lapsed*"] });
    }
}

#[test]
fn mark_can_be_cleared_after_its_member_was_dropped_and_has_returned() {
    let mut site = Site::small(1);
    site.write("a", "agent.instance.orders/old", Some("a:80"), Lifetime::For(Duration::from_secs(1)));
    site.run(3.0);
    site.sim.request_stop("a");
    site.run(3.0);
    site.drop_member("a");
    site.run(3.0);
    site.sim.restart("a");
    site.run(15.0);
    has_had_trouble(&site, &["! lapsed*"]);
    has_trouble_now(&site, &[]);
}

#[test]
fn failure_goes_on_after_a_restart_of_its_agent() {
    let mut site = Site::small(1);
    site.probe("a", "w1", Some("HTTP 500"));
    site.run(5.0);
    for _ in 0..2 {
        restart(&mut site, "a");
        has_trouble_now(&site, &["! failing: its check failed (HTTP 500)"]);
    }
    site.probe("a", "w1", None);
    site.run(3.0);

    // After a reboot, a healthy instance needs time to start.
    site.sim.request_stop("a");
    site.run(2.0);
    site.set_failure("a", "w1", Some("connection refused"));
    site.sim.restart("a");
    site.run(15.0);
    has_trouble_now(&site, &[]);
}

#[test]
fn release_that_never_starts_is_a_failure_even_if_it_is_removed() {
    for passes_while_drained in [true, false] {
        let mut site = Site::small(1);
        site.set_checks("a", &["w1", "w2", "w3"]);
        site.probe("a", "w3", Some("connection refused"));
        site.run(30.0);
        site.drain("a", "w3", Some("deploy"));
        if passes_while_drained {
            site.probe("a", "w3", None);
        }
        site.run(5.0);
        site.remove_check("a", "w3");
        site.run(5.0);

        let failure = ["! failing: it never passed its check (connection refused)"];
        has_had_trouble(&site, if passes_while_drained { &[] } else { &failure });
        has_trouble_now(&site, &[]);
    }
}

#[test]
fn stop_for_good_lasts_only_if_it_has_lost_a_service() {
    let mut site = Site::small(1);
    site.write("b", "service.mail", Some("b:25"), Lifetime::Forever);
    for (host, expected) in [("a", &[][..]), ("b", &["stopped*"])] {
        site.sim.request_stop(host);
        site.run(20.0);
        site.drop_member(host);
        site.run(3.0);
        reads(&site, json!({"member": host, "since_s": 10}), expected);
        reads(&site, json!({"member": host}), &["stopped*"]);
    }
}

#[test]
fn member_is_replaced_only_by_a_new_one_with_its_service() {
    for (service, line) in [
        ("mail", "new joined; old was replaced (v2), in *"),
        ("shop", "new joined; old stopped cleanly and is still away; mail at old is still drained (v2)"),
    ] {
        let mut site = Site::small(1);
        let old = site.start_program("old", "mail");
        site.run(20.0);
        let _new = site.start_program("new", service);
        drop(old.drain("v2"));
        site.run(3.0);
        site.sim.request_stop("old");
        site.run(15.0);
        let deploy = reads(&site, json!({"since_s": 25}), &[line]);
        assert_eq!(deploy[0]["ongoing"], service == "shop");
    }
}

#[test]
fn each_reason_follows_its_own_instance() {
    let mut site = Site::small(1);
    site.drain("a", "w1", Some("new disk"));
    site.drain("b", "w1", Some("deploy"));
    site.run(3.0);
    reads(&site, json!({}), &["orders: orders/w1 at a (new disk) and orders/w1 at b (deploy) are still drained"]);
}

#[test]
fn absence_ends_where_the_observer_was_killed() {
    let mut site = Site::small(1);
    site.sim.request_stop("a");
    site.run(7.0);
    site.sim.crash(OBSERVER);
    site.run(1.0);
    site.sim.restart("a");
    site.run(40.0);
    site.sim.restart(OBSERVER);
    site.run(15.0);

    let lines = reads(&site, json!({"member": "a"}), &["stopped: *missed the rest"]);
    assert!((3..=7).contains(&seconds(&lines[0]["length_ms"])), "{lines:?}");
}

#[test]
fn drain_of_a_host_names_it_and_keeps_its_order_across_restarts() {
    let mut site = Site::small(1);
    for number in 0..8 {
        site.write("a", &format!("service.s{number}"), Some("a:80"), Lifetime::Forever);
    }
    site.run(3.0);
    site.write("a", "mode", Some("maintenance"), Lifetime::Forever);
    site.run(3.0);

    let order = |site: &Site| {
        let answer = site.ask(json!({"member": "a"}));
        let absences = answer["incidents"].as_array().unwrap().iter().flat_map(|it| it["absences"].as_array().unwrap());
        Vec::from_iter(absences.filter(|it| it["cause"] == "drained").map(|it| it["services"].to_string()))
    };
    let before = order(&site);
    restart(&mut site, OBSERVER);
    assert_eq!((order(&site), 10), (before.clone(), before.len()));

    site.sim.request_stop("a");
    site.run(3.0);
    reads(&site, json!({"member": "a"}), &["*10 instances on a are still drained*"]);
}

#[test]
fn member_came_back_only_if_the_restarted_observer_has_seen_it() {
    for (returns, line) in [
        (true, "a and observer stopped cleanly and came back*"),
        (false, "observer stopped cleanly and came back; a stopped cleanly, in *"),
    ] {
        let mut site = Site::small(2);
        for host in ["a", OBSERVER] {
            site.sim.request_stop(host);
            site.run(5.0);
        }
        if returns {
            site.sim.restart("a");
        }
        site.run(5.0);
        site.sim.restart(OBSERVER);
        site.run(20.0);
        reads(&site, json!({}), &[line]);
    }
}

#[test]
fn member_stays_replaced_after_a_restart_of_the_observer() {
    let mut site = Site::small(2);
    let _old = site.start_program("old", "mail");
    site.run(20.0);
    let _new = site.start_program("new", "mail");
    site.sim.request_stop("old");
    site.run(15.0);
    restart(&mut site, OBSERVER);
    reads(&site, json!({"since_s": 40}), &["*old was replaced*", "stopped: this node shut down cleanly*"]);
}

#[test]
fn outage_begins_with_the_stop_of_an_agent_that_returns_without_its_instance() {
    let mut site = Site::small(1);
    site.write("a", "service.mail", Some("a:25"), Lifetime::Forever);
    site.write("b", "service.mail", Some("b:25"), Lifetime::For(Duration::from_secs(3)));
    site.run(30.0);
    let stopped_at = site.now();
    site.sim.request_stop("a");
    site.run(9.0);
    site.sim.restart("a");
    site.run(15.0);

    let lines = reads(&site, json!({"trouble": true}), &["! lapsed*", OUTAGE]);
    let began = lines[1]["at_ms"].as_u64().unwrap();
    assert!((stopped_at..stopped_at + 2_000).contains(&began), "{began} {stopped_at}");
}
