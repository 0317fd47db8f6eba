//! Tests of `tidings status`, and of the other places that show its list.

use std::net::TcpListener;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::agent::{Agent, specification};
use crate::support::tidings::{command, tidings};
use crate::support::{eventually, own_address};

/// Waits until the output of `tidings status` has `text`, and returns it.
pub(super) fn says(agent: &Agent, code: i32, text: &str) -> String {
    let ended = eventually(text, || Some(agent.run(&["status"])).filter(|ended| ended.out.contains(text)));
    assert_eq!((ended.code, &*ended.err), (Some(code), ""), "{ended:?}");
    ended.out
}

pub(super) fn check_of(address: &str) -> String {
    format!(
        "{{ 'service.orders' = {{ value = '{address}', tcp = '{address}', interval = '100ms', timeout = '30s' }} }}"
    )
}

#[test]
fn status_and_members_list_the_same_problems_with_the_worst_first() {
    let one = Agent::start("one", &[]);
    says(&one, 0, "as one sees it: nothing is wrong");
    one.set("agent.failing.disk", "full\n\u{1b}[2J");
    one.set("agent.failing.service.orders", "HTTP 500");

    let status = says(&one, 6, "\ncritical  orders has no serving instance (for ");
    let brief = one.run(&["members"]).listed();
    for text in [&status, &brief] {
        let lines: Vec<_> = text.lines().filter(|line| !line.starts_with(' ')).collect();
        assert!(lines[1].ends_with("): orders at one is failing (HTTP 500)"), "{text}");
        assert!(lines[2].contains("the check disk fails at one") && !text.contains('\u{1b}'), "{text}");
    }
    assert!(!brief.contains("! the check service.orders"), "{brief}");

    let ended = one.run(&["status", "--json"]);
    let list: Value = serde_json::from_str(&ended.out).unwrap();
    specification::is_a("Problems", &list);
    let first = &list["present"][0];
    assert_eq!(
        json!([ended.code, first["code"], first["service"], first["members"]]),
        json!([6, "service-down", "orders", ["one"]])
    );
    assert_eq!(one.get("/v1/members?problems=true")["problems"]["verdict"], "problems");
    assert_eq!(one.get("/v1/members").get("problems"), None);
    one.call("GET", "/v1/members?problems=yes", b"").is_problem(400, "bad-query", "true or false");

    let (reader, closed) = std::io::pipe().unwrap();
    drop(reader);
    assert_eq!(command(&["status", "--api", &one.api()]).stdout(closed).status().unwrap().code(), Some(6));
}

#[test]
fn status_cannot_tell_without_an_agent_that_knows() {
    tidings(&["status", "--api", &own_address()]).failed(7, &["cannot tell", "cannot reach"]);

    let mute_seed = TcpListener::bind("127.0.0.1:0").unwrap();
    let seed = mute_seed.local_addr().unwrap().to_string();
    eventually("an agent that is still joining", || {
        let ended = Agent::start("one", &["--seed", &seed, "--gossip-interval", "10s"]).run(&["status"]);
        assert_ne!(ended.code, Some(0), "{ended:?}");
        (ended.code == Some(7) && ended.out.contains("still joining")).then_some(())
    });
}

#[test]
fn other_agents_log_an_outage_which_outlasts_the_agent_of_its_instance() {
    let address = own_address();
    let worker = TcpListener::bind(&address).unwrap();
    let mut proxy = Agent::start("proxy", &[]);
    let web = Agent::joining("web", &proxy, &["--checks", &check_of(&address)]);
    web.process.logs("the check passes");

    drop(worker);
    proxy.process.logs("WARN orders has no serving instance: orders at web is failing (connection refused)");
    web.process.signal(Signal::TERM);
    proxy.waits_for("web", "left");
    assert!(proxy.run(&["status"]).out.contains("orders has no serving instance"));

    proxy.set("service.orders", &address);
    proxy.process.logs("INFO orders serves again after ");
    assert_eq!(proxy.process.log().matches("orders has no serving instance").count(), 1);
}

#[test]
fn failing_check_is_a_warning_only_outside_a_deploy() {
    let address = own_address();
    let mut one = Agent::start("one", &["--checks", &check_of(&address)]);
    let waits_for =
        |state: &str| eventually(state, || (one.get("/v1/services")["services"][0][state] == 1).then_some(()));
    let first = one.process.logs("the check fails");
    assert!(first.contains("INFO the check fails while its instance is starting"), "{first}");

    let worker = TcpListener::bind(&address).unwrap();
    waits_for("serving");
    one.run(&["drain", "orders", "default", "--force"]);
    drop(worker);
    one.process.logs("INFO the check fails while its instance is drained");
    one.run(&["undrain", "orders", "default", "--wait", "1s"]).failed(1, &["does not serve"]);

    let worker = TcpListener::bind(&address).unwrap();
    waits_for("serving");
    drop(worker);
    waits_for("failing");
    one.process.logs("WARN the check fails");
    let log = one.process.log();
    assert!(log.find("WARN the check fails") > log.rfind("the check passes"), "{log}");
}
