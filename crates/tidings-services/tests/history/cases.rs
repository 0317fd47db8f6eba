//! Days whose lines are known.

use std::time::Duration;

use serde_json::{Value, json};
use tidings_driver::core::Lifetime;

use crate::site::{HOSTS, IDS, OBSERVER, Site};

/// Returns the incidents that match, the earliest first, without those of the cluster's first seconds.
fn incidents(site: &Site, question: Value) -> Vec<Value> {
    let first = site.now() - u64::try_from(site.sim.elapsed().as_millis()).expect("a short time") + 25_000;
    let all = site.ask(question)["incidents"].as_array().cloned().unwrap_or_default();
    all.into_iter().rev().filter(|incident| incident["at_ms"].as_u64() > Some(first)).collect()
}

/// Checks that there is one line for each pattern, in which `*` stands for any text, and `!` marks trouble.
#[track_caller]
pub(crate) fn reads(site: &Site, question: Value, patterns: &[&str]) -> Vec<Value> {
    let incidents = incidents(site, question);
    let line = |it: &Value| {
        format!("{}{}", if it["routine"] == true { "" } else { "! " }, it["text"].as_str().unwrap_or_default())
    };
    let lines = Vec::from_iter(incidents.iter().map(line));
    let fits = |(line, pattern): (&String, &&str)| {
        let mut parts = pattern.split('*');
        let rest = line.strip_prefix(parts.next().unwrap_or_default());
        let rest = parts.fold(rest, |rest, part| Some(rest?.split_once(part)?.1));
        rest.is_some_and(|rest| rest.is_empty() || pattern.ends_with('*'))
    };
    assert!(lines.len() == patterns.len() && lines.iter().zip(patterns).all(fits), "{lines:#?}");
    incidents
}

pub(crate) fn seconds(value: &Value) -> u64 {
    (value.as_u64().expect("a length") + 500) / 1_000
}

fn instances() -> impl Iterator<Item = (&'static str, &'static str)> {
    HOSTS.into_iter().flat_map(|host| IDS.map(|id| (host, id)))
}

#[test]
fn each_deploy_is_one_line_and_a_bad_release_is_named() {
    let mut site = Site::new(1);
    for release in ["v1", "v2"] {
        instances().for_each(|(host, id)| site.deploy(host, id, release, 2.0));
        site.run(5.0);
    }
    site.run(85.0);
    for (host, id) in instances() {
        site.probe(host, id, Some("HTTP 500"));
        site.run(3.0);
        site.probe(host, id, None);
    }
    site.run(5.0);

    let incidents = reads(
        &site,
        json!({}),
        &[
            "orders: 10 instances on 5 hosts were drained and came back, in 30s (v1)",
            "orders: 10 instances on 5 hosts were drained and came back, in 30s (v2)",
            "! orders: 10 instances on 5 hosts failing: its check failed (HTTP 500);* the first failed 1m 5*s after its deploy (v2)",
        ],
    );
    assert_eq!(incidents[0]["absences"].as_array().map(Vec::len), Some(20));
}

#[test]
fn rolling_restart_of_the_agents_is_one_line_and_a_crash_in_its_midst_another() {
    let mut site = Site::new(2);
    for host in HOSTS.into_iter().chain([OBSERVER]) {
        if host == "c" {
            site.sim.crash(host)
        } else {
            site.sim.request_stop(host)
        }
        site.run(8.0);
        site.sim.restart(host);
        site.run(5.0);
    }
    site.run(20.0);
    reads(
        &site,
        json!({}),
        &["5 members stopped cleanly and came back, in 1m 1*s; this node was among them*", "! restarted: no goodbye*"],
    );
}

#[test]
fn restart_soon_after_a_join_has_its_own_line() {
    for host in ["a", OBSERVER] {
        let mut site = Site::small(2);
        let _offer = site.start_program("new", "mail");
        site.run(20.0);
        site.sim.request_stop(host);
        site.run(8.0);
        site.sim.restart(host);
        site.run(20.0);

        let all = site.ask(json!({}));
        let lines = all["incidents"].as_array().expect("a list");
        let with = |cause: &str| {
            let has = |line: &&Value| {
                line["absences"].as_array().is_some_and(|rows| rows.iter().any(|it| it["cause"] == cause))
            };
            lines.iter().find(has).and_then(|line| line["at_ms"].as_u64()).expect("a line")
        };
        assert!(with("stopped") >= with("joined") + 20_000, "{all:#}");
    }
}

#[test]
fn members_name_may_have_another_case_unless_a_member_has_that() {
    let mut site = Site::with_hosts(2, &["web", "WEB", "db"]);
    site.sim.crash("web");
    site.sim.crash("db");
    site.run(30.0);
    for (member, expected) in [("DB", &["! *"][..]), ("web", &["! *"]), ("WEB", &[]), ("d", &[])] {
        reads(&site, json!({"member": member}), expected);
    }
}

#[test]
fn start_that_takes_over_a_minute_is_a_failure_from_its_beginning() {
    let mut site = Site::new(3);
    site.deploy("a", "w1", "v1", 50.0);
    site.run(2.0);
    reads(&site, json!({"trouble": true}), &[]);

    site.deploy("a", "w1", "v2", 70.0);
    site.run(2.0);
    let failures = reads(&site, json!({"trouble": true}), &["! failing: its check failed (connection refused)"]);
    assert_eq!(seconds(&failures[0]["length_ms"]), 70);
}

#[test]
fn series_has_the_time_really_away_and_each_cause() {
    let mut site = Site::new(4);
    for (why, away, back) in
        [("timed out", 2.0, 60.0), ("HTTP 503", 5.0, 2.0), ("HTTP 503", 5.0, 2.0), ("HTTP 503", 5.0, 2.0)]
    {
        site.probe("a", "w1", Some(why));
        site.run(away);
        site.probe("a", "w1", None);
        site.run(back);
    }
    let series = reads(&site, json!({}), &["! failing, 4 times: its check failed (1× timed out, 3× HTTP 503)"]);
    assert_eq!((seconds(&series[0]["length_ms"]), &series[0]["total"]), (17, &json!(4)));
}

#[test]
fn rolling_failure_lasts_while_any_instance_is_away() {
    let mut site = Site::new(4);
    site.probe("a", "w1", Some("HTTP 500"));
    site.run(6.0);
    site.probe("a", "w1", None);
    site.run(10.0);
    for (host, why) in [("b", Some("HTTP 500")), ("c", Some("HTTP 500")), ("b", None), ("c", None)] {
        site.probe(host, "w1", why);
        site.run(4.0);
    }
    let line = "! orders: 3 instances on 3 hosts failing: its check failed (HTTP 500); in turn, each for at most 8s";
    assert_eq!(seconds(&reads(&site, json!({}), &[line])[0]["length_ms"]), 18);
}

#[test]
fn crash_loop_that_is_over_is_told_in_the_past_tense() {
    let mut site = Site::new(5);
    for _ in 0..3 {
        site.sim.restart("a");
        site.run(10.0);
    }
    assert!(site.history().notices()[0].text.starts_with("a is in a crash loop: 3 restarts"));
    let series = reads(&site, json!({}), &["! crash loop, 3 times*"]);
    assert!(seconds(&series[0]["length_ms"]) <= 3, "{series:?}");

    site.run(60.0);
    assert_eq!(site.history().notices()[0].text, "a was in a crash loop for 20s, 1m ago: 3 restarts without a goodbye");
}

#[test]
fn drain_of_a_service_and_a_new_registration_are_no_further_absences() {
    let mut site = Site::new(6);
    let key = "agent.instance.mail/x";
    site.write("a", key, Some("a:25"), Lifetime::Forever);
    site.run(15.0);
    for drain in ["agent.drain.mail/x", "agent.drain.mail/*"] {
        for (key, value) in [(drain, Some("")), (key, None), (key, Some("a:25")), (drain, None)] {
            site.write("a", key, value, Lifetime::Forever);
            site.run(3.0);
        }
    }
    site.write("a", key, None, Lifetime::Forever);
    site.run(15.0);

    let lines = reads(&site, json!({}), &["drained: *", "drained: *", "removed: *"]);
    assert_eq!(
        (seconds(&lines[1]["length_ms"]), &lines[2]["length_ms"], &lines[2]["ongoing"]),
        (9, &json!(null), &json!(false))
    );
    reads(&site, json!({"since_s": 10}), &[]);
}

#[test]
fn lines_end_where_the_observer_stopped_watching() {
    let mut site = Site::new(7);
    site.sim.request_stop("a");
    site.sim.request_stop("c");
    site.drain("b", "w1", Some("deploy"));
    site.run(20.0);
    site.sim.request_stop(OBSERVER);
    site.run(5.0);

    site.sim.restart("a");
    site.drain("b", "w1", None);
    site.probe("b", "w1", None);
    site.run(10.0);
    ["a", "b"].into_iter().for_each(|host| site.sim.crash(host));
    site.run(20.0);
    site.sim.restart(OBSERVER);
    site.run(30.0);

    for (member, first) in [("a", "stopped: *missed the rest"), ("b", "drained: *missed the rest")] {
        let lines = reads(&site, json!({"member": member}), &[first, "! *this node*"]);
        assert_eq!((seconds(&lines[0]["length_ms"]), &lines[1]["ongoing"]), (20, &json!(true)));
    }
    assert_eq!(reads(&site, json!({"member": "c"}), &["stopped: it shut down cleanly"])[0]["ongoing"], true);
}

#[test]
fn stop_ends_where_the_observer_stopped_watching_if_nobody_tells_it_more() {
    let mut site = Site::new(10);
    site.sim.request_stop("a");
    site.run(20.0);
    site.sim.request_stop(OBSERVER);
    site.run(90.0);
    site.sim.restart(OBSERVER);
    site.run(20.0);

    let lines = reads(&site, json!({"member": "a"}), &["stopped: *missed the rest"]);
    assert_eq!((seconds(&lines[0]["length_ms"]), &lines[0]["ongoing"]), (20, &json!(false)));
}

#[test]
fn service_without_a_serving_instance_has_its_line_until_one_serves() {
    let mut site = Site::new(8);
    let offer = |site: &Site, host: &str| site.write(host, "service.postgres", Some("db:5432"), Lifetime::Forever);
    ["a", "b"].into_iter().for_each(|host| offer(&site, host));
    site.run(15.0);
    site.sim.crash("a");
    site.run(15.0);
    site.sim.crash("b");
    site.run(40.0);

    // Nothing began or ended in the last 20 s, but all of it lasts.
    reads(&site, json!({"since_s": 20}), &["! port refused*", "! port refused*", "! had no serving instance"]);

    site.sim.restart("a");
    site.run(0.1);
    offer(&site, "a");
    site.run(20.0);
    let outage = incidents(&site, json!({"service": "postgres"})).pop().expect("an outage");
    assert!(outage["ongoing"] == false && seconds(&outage["length_ms"]).abs_diff(40) <= 2, "{outage}");
}

#[test]
fn lapse_is_trouble_and_the_last_one_loses_the_service_until_its_key_is_deleted() {
    let mut site = Site::new(9);
    let key = "agent.instance.mail/x";
    for (host, lease) in [("a", 20), ("b", 100)] {
        site.write(host, key, Some("mail:25"), Lifetime::For(Duration::from_secs(lease)));
    }
    site.run(30.0);
    reads(&site, json!({}), &["! lapsed: *"]);
    assert_eq!(site.history().losses(), []);

    site.run(75.0);
    reads(&site, json!({}), &["! lapsed: *", "! lapsed: *", "! had no serving instance"]);
    assert_eq!(site.history().losses(), [("mail".to_owned(), true)]);

    ["a", "b"].into_iter().for_each(|host| site.write(host, key, None, Lifetime::Forever));
    site.run(5.0);
    assert_eq!(site.history().losses(), []);
    reads(&site, json!({"since_s": 0}), &[]);
}

#[test]
fn late_report_explains_an_absence_at_once() {
    let mut site = Site::small(2);
    site.sim.pause("a");
    site.run(20.0);
    site.sim.resume("a");
    let resumed = site.now() / 1_000;
    site.run(100.0);
    reads(&site, json!({}), &["! *unreachable*"]);

    site.report("a", &format!("paused={resumed},20,1"));
    site.run(3.0);
    reads(&site, json!({}), &["! *paused*"]);
}
