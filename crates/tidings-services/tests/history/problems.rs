//! The list of present problems, and the lines that it gives the log.

use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, UNIX_EPOCH};

use tidings_driver::core::internal::Carriers;
use tidings_driver::core::{Instant, Lifetime, Node};
use tidings_driver::{Address, Config, NodeId};
use tidings_services::internal::Warning;
use tidings_services::internal::problems::{Line, OutageLog, Problems, Severity, Sources, Verdict};
use tidings_sim::runtime::{Runtime, Simulated};

use crate::site::{HOSTS, IDS, OBSERVER, Site};

#[track_caller]
pub(crate) fn lists(site: &Site, texts: &[&str]) -> Problems {
    let problems = Problems::of_node(&site.catalogue(), &site.history());
    let listed: Vec<_> = problems.present.iter().map(|problem| &problem.text).collect();
    assert_eq!(listed, texts);
    assert_eq!(problems.verdict, if texts.is_empty() { Verdict::Ok } else { Verdict::Problems });
    problems
}

#[track_caller]
pub(crate) fn stays_empty(site: &mut Site, seconds: u32) {
    for _ in 0..seconds * 4 {
        site.run(0.25);
        lists(site, &[]);
    }
}

/// Runs for so many seconds, and checks how each line of that time begins. `!` marks a warning.
#[track_caller]
fn logs(site: &mut Site, log: &mut OutageLog, seconds: u32, beginnings: &[&str]) {
    let mut lines = Vec::new();
    for _ in 0..seconds {
        site.run(1.0);
        for line in log.tick() {
            lines.push(match line {
                Line::Began(text) => format!("! {text}"),
                Line::Ended(text) => text,
            });
        }
    }
    let all_fit = lines.iter().zip(beginnings).all(|(line, beginning)| line.starts_with(beginning));
    assert!(all_fit && lines.len() == beginnings.len(), "{lines:#?}");
}

fn offer(site: &Site, host: &str, service: &str, lifetime: Lifetime) {
    site.write(host, &format!("service.{service}"), Some(&format!("{host}:25")), lifetime);
}

#[test]
fn problems_have_a_subject_a_start_and_a_cause_and_the_worst_comes_first() {
    let mut site = Site::new(1);
    offer(&site, "e", "mail", Lifetime::Forever);
    site.write("b", "agent.instance.orders/w9", Some("b:9"), Lifetime::For(Duration::from_secs(20)));
    stays_empty(&mut site, 5);

    let failed_at = site.now();
    site.probe("a", "w1", Some("HTTP 500"));
    site.write("c", "agent.failing.disk", Some("full"), Lifetime::Forever);
    site.cut("e", true);
    site.run(40.0);
    site.probe("a", "w1", Some("HTTP 503"));
    site.run(5.0);

    let expected = [
        "mail has no serving instance",
        "e is dead",
        "orders/w1 at a is failing",
        "orders/w9 at b has lapsed",
        "the check disk fails at c",
    ];
    let present = lists(&site, &expected).present;
    assert_eq!(present[0].cause.as_deref(), Some("mail at e is held (its member is dead)"));
    assert_eq!([present[1].severity, present[2].severity], [Severity::Critical, Severity::Warning]);

    let failing = &present[2];
    assert_eq!(failing.members, ["a"]);
    assert_eq!(
        [&failing.service, &failing.instance, &failing.cause].map(Option::as_deref),
        ["orders", "w1", "HTTP 503"].map(Some)
    );
    assert!(failing.at_ms.is_some_and(|at_ms| at_ms.abs_diff(failed_at) < 3_000), "{failing:?}");

    site.cut("e", false);
    site.probe("a", "w1", None);
    site.write("b", "agent.instance.orders/w9", None, Lifetime::Forever);
    site.write("c", "agent.failing.disk", None, Lifetime::Forever);
    site.run(25.0);
    lists(&site, &[]);
}

#[test]
fn start_is_a_problem_only_after_a_minute_and_a_drained_host_may_die() {
    let mut site = Site::new(2);
    site.drain("a", "w1", Some("deploy"));
    site.probe("a", "w1", Some("connection refused"));
    site.write("b", "mode", Some("maintenance"), Lifetime::Forever);
    stays_empty(&mut site, 5);

    site.cut("b", true);
    site.drain("a", "w1", None);
    site.probe("a", "w1", Some("connection refused"));
    stays_empty(&mut site, 55);
    site.run(10.0);
    lists(&site, &["orders/w1 at a is failing"]);
}

#[test]
fn agent_that_stops_cleanly_has_a_minute_to_return_with_its_service() {
    let mut site = Site::new(3);
    offer(&site, "a", "mail", Lifetime::Forever);
    site.run(5.0);

    site.sim.request_stop("a");
    stays_empty(&mut site, 55);
    site.run(10.0);
    let present = lists(&site, &["mail has no serving instance"]).present;
    assert_eq!(present[0].cause.as_deref(), Some("mail at a is held (its member has left)"));
}

#[test]
fn outage_stays_listed_when_the_agent_of_the_failing_instance_stops() {
    let mut site = Site::new(4);
    site.write("a", "agent.failing.service.mail", Some("HTTP 500"), Lifetime::Forever);
    site.run(5.0);
    let began = lists(&site, &["mail has no serving instance"]).present[0].at_ms;

    site.sim.request_stop("a");
    for _ in 0..100 {
        site.run(0.1);
        let outage = lists(&site, &["mail has no serving instance"]).present.remove(0);
        assert!(
            outage.at_ms == began && outage.cause.as_ref().is_some_and(|cause| cause.contains("HTTP 500")),
            "{outage:?}"
        );
    }
}

#[test]
fn outage_is_logged_when_it_begins_and_when_it_ends() {
    let mut site = Site::new(5);
    let mut log = OutageLog::new(site.catalogue(), site.history());
    for host in HOSTS {
        site.probe(host, IDS[0], Some("HTTP 500"));
    }
    logs(&mut site, &mut log, 5, &[]);
    lists(&site, &["5 instances of orders are failing at a, b, c, and 2 more"]);

    for host in HOSTS {
        site.probe(host, IDS[1], Some("HTTP 500"));
    }
    logs(&mut site, &mut log, 5, &["! orders has no serving instance: orders/w1 at a is failing (HTTP 500)"]);
    logs(&mut site, &mut log, 65, &[]);

    site.probe("c", "w1", None);
    logs(&mut site, &mut log, 5, &["orders serves again after 1m"]);
}

#[test]
fn logged_length_counts_from_the_start_of_the_outage_and_ignores_the_clock() {
    for step_ms in [86_400_000, -86_400_000] {
        let mut site = Site::small(1);
        offer(&site, "a", "mail", Lifetime::For(Duration::from_secs(3)));
        site.run(40.0);
        let mut log = OutageLog::new(site.catalogue(), site.history());
        logs(&mut site, &mut log, 5, &["! mail has no serving instance"]);

        let time = UNIX_EPOCH + Duration::from_millis(site.now().saturating_add_signed(step_ms));
        site.sim.set_wall_clock(OBSERVER, time);
        logs(&mut site, &mut log, 25, &[]);
        offer(&site, "a", "mail", Lifetime::Forever);
        site.run(3.0);

        // Only a host sees a clock that was set.
        let log = Arc::new(Mutex::new(log));
        let (sender, lines) = mpsc::channel();
        site.sim.host("logger", move || {
            let (log, sender) = (Arc::clone(&log), sender.clone());
            async move {
                Simulated::sleep(Duration::from_secs(1)).await;
                sender.send(log.lock().unwrap().tick()).unwrap();
            }
        });
        site.sim.set_wall_clock("logger", time + Duration::from_secs(28));
        site.run(2.0);
        let lines = lines.try_recv().unwrap();
        assert!(matches!(&lines[..], [Line::Ended(it)] if it.starts_with("mail serves again after 1m ")), "{lines:?}");
    }
}

#[test]
fn crash_loop_under_new_names_leaves_one_mark_and_siblings_one_each() {
    for (pause, remaining) in [(0.5, &["mail at p2 has crashed", "mail at p3 has crashed"][..]), (6.0, &[])] {
        let mut site = Site::small(1);
        for name in ["p1", "p2", "p3"] {
            site.start_broken_program(name, "mail");
            site.run(pause);
        }
        site.run(10.0);
        lists(&site, &["mail has no serving instance"]);

        let _repaired = site.start_program("p4", "mail");
        site.run(5.0);
        lists(&site, remaining);
    }
}

#[test]
fn drain_of_a_host_only_hides_an_earlier_outage() {
    for (seconds_to_drain, afterwards) in [(2.0, &[][..]), (10.0, &["mail has no serving instance"])] {
        let mut site = Site::small(1);
        offer(&site, "a", "mail", Lifetime::For(Duration::from_secs(5)));
        site.run(seconds_to_drain);
        site.write("a", "mode", Some("maintenance"), Lifetime::Forever);
        site.run(10.0);
        lists(&site, &[]);

        site.write("a", "mode", None, Lifetime::Forever);
        site.run(5.0);
        lists(&site, afterwards);
    }
}

#[test]
fn isolated_node_logs_one_line_for_all_services() {
    let mut site = Site::new(6);
    let mut log = OutageLog::new(site.catalogue(), site.history());
    for host in HOSTS {
        offer(&site, host, &format!("only-{host}"), Lifetime::Forever);
    }
    logs(&mut site, &mut log, 5, &[]);

    site.cut(OBSERVER, true);
    logs(&mut site, &mut log, 40, &["! this node has lost most members"]);
    site.cut(OBSERVER, false);
    logs(&mut site, &mut log, 30, &["this node is no longer cut off"]);

    site.cut("a", true);
    logs(&mut site, &mut log, 20, &["! only-a has no serving instance"]);
}

#[test]
fn advice_the_past_and_a_hiccup_do_not_count() {
    let config = Config::new(NodeId::new("one", 1, Address::new("10.0.0.1", 7000)));
    let snapshot = Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [7; 32]).unwrap().snapshot(Instant::ZERO);
    let cases = [
        ("open-to-all", None, false),
        ("throttled", Some(3_600), false),
        ("was-paused", None, false),
        ("crash-loop", None, false),
        ("crash-loop", Some(30), true),
        ("busy", Some(299), false),
        ("busy", Some(300), true),
        ("data-dir-failing", None, true),
    ];

    for (code, seconds, counts) in cases {
        for (is_current, otherwise) in [(true, Verdict::Ok), (false, Verdict::Unknown)] {
            let notices = vec![Warning::new(code, String::new(), seconds.map(Duration::from_secs), "")];
            let sources = Sources {
                snapshot: &snapshot,
                cluster: None,
                seeds: &[],
                is_current,
                catalogue: None,
                history: None,
                notices,
                now_ms: 1 << 40,
            };
            assert_eq!(Problems::of(sources).verdict, if counts { Verdict::Problems } else { otherwise }, "{code}");
        }
    }
}
