//! Tests of the history. The scenario `trace-morning` of tidings-faults adds cuts and a loss of power.
#![cfg(feature = "data-dir")]

use std::path::PathBuf;
use std::time::Duration;
use std::{fs, thread};

use rusqlite::Connection;
use rustix::process::Signal;
use serde_json::{Value, json};
use tidings_services::internal::parse_duration;

use super::Agent;
use super::data_dir::{Directory, FULL};
use crate::support::{eventually, own_address};

const ORDERS: [&str; 2] = ["--set", "service.orders=127.0.0.1:80"];
const FORGETFUL: [&str; 4] = ["--service-hold", "0s", "--failure-detector-dead-node-grace-period", "10s"];

fn stop(mut agent: Agent) -> String {
    agent.process.signal(Signal::TERM);
    agent.process.wait();
    agent.process.log()
}

fn file(directory: &Directory) -> PathBuf {
    directory.store().with_file_name("history.sqlite")
}

fn watching(agent: Agent) -> Agent {
    eventually("a synced history", || (agent.get("/v1/history")["synced"] == true).then_some(()));
    agent
}

/// Waits for an absence with this cause.
fn absence(agent: &Agent, member: &str, cause: &str) -> Value {
    eventually(&format!("{member} with the cause {cause}"), || {
        let history = agent.get(&format!("/v1/history?member={member}"));
        let mut absences = history["incidents"].as_array()?.iter().flat_map(|it| it["absences"].as_array().unwrap());
        absences.find(|absence| absence["cause"] == cause).cloned()
    })
}

fn join(name: &str, observer: &Agent, more: &[&str]) -> Agent {
    let agent = Agent::joining(name, observer, more);
    let run = agent.waits_for(name, "live")["run"].take();
    observer.waits_for_member(name, |member| member["run"] == run && member["state"] == "live");
    agent
}

#[test]
fn lost_service_outlasts_the_grace_period_and_a_restart_until_it_is_forgotten() {
    const METRIC: &str = r#"tidings_service_lost{service="orders"}"#;
    let directory = Directory::new();
    let one = watching(directory.agent(&FORGETFUL));
    let killed = join("killed", &one, &ORDERS);
    let retired = join("retired", &one, &["--set", "service.mail=127.0.0.1:25"]);
    retired.set("mode", "maintenance");
    stop(retired);
    drop(killed);
    eventually("the end of the grace period", || (one.get("/v1/history")["lost_members"] == 1).then_some(()));
    stop(one);

    let one = watching(directory.agent(&FORGETFUL));
    assert_eq!(absence(&one, "killed", "port-refused")["services"], json!(["orders"]));
    assert_eq!(absence(&one, "retired", "stopped")["ongoing"], true);
    assert_eq!(absence(&one, "one", "stopped")["ongoing"], false);
    assert_eq!((one.metric(METRIC), one.get("/v1/services")["services"].take()), (1.0, json!([])));

    let services = one.run(&["services"]).out;
    assert!(services.contains("orders is lost: it ended with killed") && !services.contains("mail"), "{services}");
    one.run(&["services", "orders"]).failed(1, &["orders is lost"]);
    assert!(one.run(&["members"]).out.contains("1 member died and never returned"));
    for filter in [
        &["--lost"][..],
        &["--service", "Orders"],
        &["killed", "--since", "1ms"],
        &["killed", "--since", "2020-01-01T00:00:00Z"],
    ] {
        let lines = one.run(&[&["history"], filter].concat()).done();
        assert!(lines.contains("port refused: ") && !lines.contains("stopped: "), "{lines}");
    }

    let listed =
        |flags: &[&str]| one.json(&[&["history", "killed", "--since", "1ms"], flags].concat())["incidents"].take();
    assert!(listed(&[])[0]["ongoing"] == true && listed(&["--exact"])[0]["ongoing"] == true);

    one.run(&["forget", "killed"]).done();
    assert_eq!((one.metric(METRIC), one.get("/v1/history")["lost_members"].take()), (0.0, json!(0)));
    one.call("GET", "/v1/history?since_s=soon", b"").is_problem(400, "bad-query", "since_s");
}

/// `tests/data-dirs/README.md` says how the sample was made.
#[test]
fn sample_keeps_its_absences_and_losses() {
    let directory = Directory::from_sample("1-drains");
    // Its stored instances are from the future, so they would be held.
    let one = watching(directory.agent(&["--remember-services=false"]));

    let killed = absence(&one, "killed", "port-refused");
    assert_eq!((&killed["at_ms"], &killed["services"]), (&json!(4_954_604_368_511_u64), &json!(["billing"])));
    let drained = absence(&one, "a", "drained");
    assert_eq!((&drained["instance"], &drained["length_ms"]), (&json!("w1"), &json!(3_016)));
    assert!(drained["text"].as_str().unwrap().contains("upgrade"), "{drained}");
    for (member, cause) in [("a", "joined"), ("stopped", "stopped"), ("one", "started"), ("one", "stopped")] {
        absence(&one, member, cause);
    }

    let lost = &one.get("/v1/history")["lost_services"][0];
    assert_eq!((&lost["name"], &lost["members"]), (&json!("billing"), &json!(["killed"])));
    assert!(!file(&directory).with_extension("sqlite.old").exists());
}

#[test]
fn dead_member_keeps_its_age_through_a_restart_of_the_agent() {
    let directory = Directory::new();
    let witness = Agent::start("witness", &[]);
    let flags = ["--seed", crate::support::field(&witness.ready, "address")];
    let one = watching(directory.agent(&flags));
    drop(join("killed", &one, &ORDERS));
    eventually("some age", || {
        (absence(&one, "killed", "port-refused")["length_ms"].as_u64() > Some(10_000)).then_some(())
    });
    stop(one);

    let one = watching(directory.agent(&flags));
    one.waits_for("killed", "dead");
    let table = one.run(&["members", "--state", "dead"]).out;
    let age = table.lines().find(|line| line.starts_with("killed")).and_then(|line| line.split_whitespace().nth(2));
    assert!(parse_duration(age.unwrap()).unwrap() >= Duration::from_secs(10), "{table}");
}

#[test]
fn sample_keeps_its_lapses_and_outages() {
    let directory = Directory::from_sample("1-lapses");
    let one = watching(directory.agent(&[]));

    let keys = super::data_dir::values(&one);
    assert_eq!(keys, json!({"agent.absent": "orders/blue=lapsed", "agent.instance.orders/green": "10.0.0.1:82"}));
    let own = absence(&one, "one", "lapsed");
    assert_eq!((&own["at_ms"], &own["ongoing"]), (&json!(4_952_492_922_260_u64), &json!(true)));
    let other = absence(&one, "a", "lapsed");
    assert_eq!((&other["instance"], &other["length_ms"]), (&json!("w1"), &json!(8_214)));

    let table = one.run(&["history"]).out;
    assert!(table.lines().any(|line| line.contains(" 8s ") && line.contains("mail had no serving")), "{table}");
    assert!(!file(&directory).with_extension("sqlite.old").exists());
}

#[test]
fn sample_keeps_the_reason_of_a_crash_and_all_its_other_files() {
    let directory = Directory::from_sample("1-crashes");
    let one = watching(directory.agent(&["--shared", "--service-hold", "100years"]));

    let crashed = absence(&one, "a", "lapsed");
    assert_eq!((&crashed["at_ms"], &crashed["instance"]), (&json!(4_952_566_185_712_u64), &json!("w1")));
    assert!(crashed["text"].as_str().unwrap().contains("a panic"), "{crashed}");
    assert_eq!(absence(&one, "killed", "port-refused")["services"], json!(["billing"]));
    assert!(!file(&directory).with_extension("sqlite.old").exists());

    assert_eq!(one.get("/v1/keys/zone")["value"], "north");
    assert_eq!(one.get("/v1/services/mail")["instances"][0]["address"], "10.0.0.2:25");
    eventually("readiness", || (one.call("GET", "/readyz", b"").status == 200).then_some(()));
    assert_eq!(one.get("/v1/shared/limit")["value"], "100");
}

#[test]
fn sample_keeps_who_was_drained_and_who_was_forgotten() {
    let directory = Directory::from_sample("1-forgotten");
    let one = watching(directory.agent(&["--shared"]));

    let drained = absence(&one, "drained", "port-refused");
    assert!(drained["text"].as_str().unwrap().contains("it was drained"), "{drained}");
    assert_eq!(absence(&one, "gone", "port-refused")["services"], json!(["billing"]));
    assert_eq!(absence(&one, "a", "lapsed")["at_ms"], 4_952_696_716_717_u64);
    assert_eq!(one.get("/v1/keys/zone")["value"], "north");
    eventually("readiness", || (one.call("GET", "/readyz", b"").status == 200).then_some(()));
    assert_eq!(one.get("/v1/shared/limit")["value"], "100");
    stop(one);

    let history = Connection::open(file(&directory)).unwrap();
    let stored = |key: &str| -> String {
        history.query_row("SELECT value FROM entries WHERE key = ?1", [key], |row| row.get(0)).unwrap()
    };
    assert!(stored("forgotten/gone").contains(r#""run":300807"#));
    assert!(stored("instance/0000000002").contains(r#""served_before":3"#));
    assert!(!file(&directory).with_extension("sqlite.old").exists());
}

#[test]
fn crashes_raise_a_notice_and_clean_restarts_do_not() {
    let one = watching(Agent::start("one", &[]));
    let address = own_address();
    let start = || join("two", &one, &[ORDERS, ["--listen", &address]].concat());
    for _ in 0..4 {
        stop(start());
        one.waits_for("two", "left");
    }
    assert_eq!((one.notice("crash-loop"), one.get("/v1/history")["lost_services"].take()), (None, json!([])));

    eventually("the notice", || {
        let _killed = start();
        one.notice("crash-loop").filter(|text| text.starts_with("two is in a crash loop"))
    });
    assert!(!stop(one).contains("was forgotten"));
}

#[test]
fn failing_check_is_recorded_with_its_reason() {
    let address = own_address();
    let one = Agent::start(
        "one",
        &[
            "--checks",
            &format!("{{ 'service.orders' = {{ value = '{address}', tcp = '{address}', interval = '200ms' }} }}"),
        ],
    );
    absence(&one, "one", "starting");
    eventually("a failed probe", || (one.get("/v1/services")["services"][0]["failing"] == 1).then_some(()));
    assert_eq!(one.notice("check-failing"), None);

    let service = std::net::TcpListener::bind(&address).unwrap();
    eventually("the start", || (one.get("/v1/history?since_s=0")["incidents"] == json!([])).then_some(()));
    drop(service);
    assert!(absence(&one, "one", "failing")["text"].as_str().unwrap().contains("refused"));
    assert!(one.notice("check-failing").is_some());
    eventually("the outage", || one.run(&["members"]).out.find("\n! orders has no serving instance"));
    let hint = one.run(&["history", "orders"]).err;
    assert!(hint.ends_with(" --service=orders\n"), "{hint}");

    let _service = std::net::TcpListener::bind(&address).unwrap();
    eventually("the recovery", || (absence(&one, "one", "failing")["ongoing"] == false).then_some(()));
}

#[test]
fn named_instance_is_recorded_with_its_drain_and_is_not_lost() {
    let one = watching(Agent::start("one", &FORGETFUL));
    let flags = ["--set", "agent.instance.orders/blue=127.0.0.1:80", "--set", "agent.instance.mail/a=127.0.0.1:25"];
    let two = watching(join("two", &one, &flags));
    assert_eq!(two.run(&["drain", "orders", "blue", "--reason", "deploy 7", "--force"]).code, Some(0));
    absence(&one, "two", "drained");
    let lines = one.run(&["history"]).done();
    assert!(lines.contains("orders/blue at two") && lines.contains("(deploy 7)"), "{lines}");

    stop(two);
    let lost =
        eventually("a loss", || Some(one.get("/v1/history")["lost_services"].take()).filter(|it| !it[0].is_null()));
    assert!(lost[0]["name"] == "mail" && lost[1].is_null(), "{lost}");
}

#[test]
fn file_follows_a_change_without_a_stop_and_then_rests() {
    let directory = Directory::new();
    let one = watching(directory.agent(&[]));
    stop(join("two", &one, &[]));
    let contents = || fs::read(file(&directory)).unwrap_or_default();
    eventually("the row on the disk", || String::from_utf8_lossy(&contents()).find(r#""stopped""#));

    // While a member is away, the agent notes from time to time that it is still watching.
    let _two = join("two", &one, &[]);
    eventually("a rest", || {
        let before = contents();
        one.set("load", &format!("{:?}", std::time::Instant::now()));
        thread::sleep(Duration::from_secs(4));
        (contents() == before).then_some(())
    });
    drop(one);

    let one = directory.agent(&[]);
    absence(&one, "two", "stopped");
    absence(&one, "one", "restarted");
}

#[test]
fn full_disk_damage_and_a_later_format_only_warn() {
    let directory = Directory::new();
    let survives = |agent: Agent, warning: &str| {
        let agent = watching(agent);
        absence(&agent, "one", "started");
        let log = stop(agent);
        assert!(log.lines().any(|line| line.contains("WARN") && line.contains(warning)), "{log}");
    };
    survives(directory.limited_agent(FULL, &[]), "cannot write history.sqlite");

    fs::write(file(&directory), "not a database").unwrap();
    survives(directory.agent(&[]), "it is damaged");
    assert_eq!(fs::read(file(&directory).with_extension("sqlite.old")).unwrap(), b"not a database");

    let change = |sql| Connection::open(file(&directory)).unwrap().execute_batch(sql).unwrap();
    change("UPDATE entries SET checksum = 0 WHERE key LIKE 'present/%'");
    survives(directory.agent(&[]), "wrong checksum");
    survives(directory.agent(&["--cluster-id", "other"]), "is that of another node or cluster");

    change("PRAGMA user_version = 99");
    let before = fs::read(file(&directory)).unwrap();
    survives(directory.agent(&["--cluster-id", "other"]), "format 99");
    assert!(fs::read(file(&directory)).unwrap() == before);
}
