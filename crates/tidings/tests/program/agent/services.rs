//! Tests of `/v1/services`, `tidings services` and the services' metrics.

use std::net::TcpListener;

use serde_json::{Value, json};

use super::Agent;
use super::holding::stop;
use crate::support::{eventually, run};

fn backend(name: &str, observer: &Agent, more: &[&str]) -> Agent {
    let agent = Agent::joining(name, observer, &[&["--set", &format!("service.orders={name}:80")], more].concat());
    waits_for_instance(observer, name, |_| true);
    agent
}

/// Waits until the state of a member's instance of `orders` is as wanted.
fn waits_for_instance(observer: &Agent, member: &str, is_wanted: impl Fn(&Value) -> bool) {
    eventually(&format!("such an instance at {member}"), || {
        let answer = observer.call("GET", "/v1/services/orders", b"").json;
        let mut instances = answer["instances"].as_array()?.iter();
        instances.any(|instance| instance["member"] == member && is_wanted(&instance["state"])).then_some(())
    });
}

fn waits_for_state(observer: &Agent, member: &str, wanted: &str) {
    waits_for_instance(observer, member, |state| state == wanted);
}

/// Runs `tidings services`, and returns its output with single spaces.
fn printed(agent: &Agent, more: &[&str]) -> Vec<String> {
    let (code, out, err) = run(&[&["services", "--api", &agent.http()], more].concat());
    assert_eq!((code, &*err), (Some(0), ""));
    out.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).collect()
}

fn instances_metric(agent: &Agent, service: &str, state: &str) -> f64 {
    agent.metric(&format!("tidings_service_instances{{service=\"{service}\",state=\"{state}\"}}"))
}

#[test]
fn route_command_and_metrics_agree_on_each_state() {
    let observer = Agent::start("observer", &["--set", "service.orders=8080"]);
    let _serving = backend("a", &observer, &[]);
    let _drained = backend("b", &observer, &["--set", "mode=maintenance"]);
    drop(backend("c", &observer, &[]));
    stop(backend("d", &observer, &[]), &observer);

    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", silent.local_addr().unwrap());
    let check = format!(r#"{{ "service.orders" = {{ value = "e:80", http = "{url}", timeout = "100ms" }} }}"#);
    let failing = Agent::joining("e", &observer, &["--checks", &check]);
    for (member, state) in [("a", "serving"), ("b", "drained"), ("c", "dead"), ("d", "left"), ("e", "failing")] {
        waits_for_state(&observer, member, state);
    }

    let why = failing.get("/v1/keys/agent.failing.service.orders")["value"].as_str().unwrap().to_owned();
    let invalid = "the value is not HOST:PORT";
    let not_serving = json!([
        {"member": "e", "id": "default", "state": "failing", "address": null, "why": why},
        {"member": "c", "id": "default", "state": "dead", "address": "c:80", "why": null},
        {"member": "observer", "id": "default", "state": "invalid", "address": null, "why": invalid},
        {"member": "b", "id": "default", "state": "drained", "address": "b:80", "why": null},
    ]);
    let orders = json!({
        "name": "orders", "total": 4, "serving": 1, "failing": 1, "drained": 1, "dead": 1, "held": 0, "left": 1,
        "invalid": 1, "not_serving": not_serving,
    });
    assert_eq!(observer.get("/v1/services"), json!({"synced": true, "services": [orders]}));
    assert_eq!(observer.waits_for("b", "live")["drained"], true);

    let row = format!(
        "orders 1 of 4 1 1 1 0 orders at e failing ({why}), orders at c dead, orders at observer invalid ({invalid}), \
         orders at b drained, 1 has left"
    );
    assert_eq!(printed(&observer, &[]), ["SERVICE SERVING FAILING DRAINED DEAD HELD NOT SERVING", &row]);
    let instances = printed(&observer, &["ORDERS"]);
    assert_eq!(
        instances[..3],
        ["orders: 1 of 4 serving", "INSTANCE STATE ADDRESS WHY", &format!("orders at e failing - {why}")]
    );
    assert_eq!(instances[6..], ["orders at a serving a:80 -", "orders at d left d:80 -"]);

    let states = ["serving", "failing", "drained", "dead", "held"];
    assert_eq!(states.map(|state| instances_metric(&observer, "orders", state)), [1.0, 1.0, 1.0, 1.0, 0.0]);
}

#[test]
fn last_instance_is_held_unless_the_hold_is_off() {
    let holding = Agent::start("holding", &[]);
    let plain = Agent::joining("plain", &holding, &["--service-hold", "0s"]);
    let sole = backend("a", &holding, &[]);
    waits_for_state(&plain, "a", "serving");

    drop(sole);
    waits_for_state(&holding, "a", "held");
    assert_eq!(instances_metric(&holding, "orders", "held"), 1.0);
    waits_for_state(&plain, "a", "dead");
    assert_eq!(plain.metric("tidings_members_held"), 0.0);

    holding.call("POST", "/v1/nodes/a/forget", b"");
    eventually("no service", || (holding.get("/v1/services")["services"] == json!([])).then_some(()));
    holding.call("GET", "/v1/services/orders", b"").is_problem(404, "unknown-service", "\"orders\"");
}

#[test]
fn unsynced_agent_says_so() {
    let silent_seed = TcpListener::bind("127.0.0.1:0").unwrap();
    let seed = silent_seed.local_addr().unwrap().to_string();
    let agent = Agent::start("a", &["--seed", &seed, "--set", "service.orders=a:80"]);

    assert_eq!(agent.get("/v1/services")["synced"], false);
    agent.call("GET", "/v1/services/orders", b"").is_problem(503, "not-ready", "still fetching");
    let (code, _, err) = run(&["services", "--api", &agent.http()]);
    assert!(code == Some(0) && err.contains("not synced"), "{err}");
}

#[test]
fn metrics_cover_the_own_services_and_the_hundred_that_are_worst_off() {
    let healthy = (0..120).map(|number| format!("service.s{number}=a:80"));
    let pairs: Vec<_> = healthy.chain(["agent.failing.service.z\"\u{1b}[2J=refused".to_owned()]).collect();
    let host = Agent::start("a", &Vec::from_iter(pairs.iter().flat_map(|pair| ["--set", pair])));
    assert_eq!(host.get("/metrics").as_str().unwrap().matches("state=\"serving\"} 1\n").count(), 120);

    let agent = Agent::joining("b", &host, &[]);
    eventually("all services", || (agent.metric("tidings_services") == 121.0).then_some(()));
    assert_eq!(instances_metric(&agent, "z\\\"\u{1b}[2j", "failing"), 1.0);
    let metrics = agent.get("/metrics");
    assert_eq!(metrics.as_str().unwrap().matches("\ntidings_service_instances{").count(), 500);
    assert_eq!(
        printed(&agent, &[]).pop().unwrap(),
        "z\"\\u{1b}[2j 0 of 1 1 0 0 0 z\"\\u{1b}[2j at a failing (refused)"
    );
}

/// Members apply a node's writes in the order of their versions.
#[cfg(feature = "data-dir")]
#[test]
fn restarted_agent_publishes_its_mode_before_its_services() {
    for lifetime in ["", "?ttl_s=3600"] {
        let directory = tempfile::tempdir().unwrap();
        let flags = ["--data-dir", directory.path().to_str().unwrap(), "--set", "service.orders=a:80"];
        let agent = Agent::start("a", &flags);
        agent.set("service.mail", "a:25");
        agent.set(&format!("mode{lifetime}"), "maintenance");
        drop(agent);

        let keys = Agent::start("a", &flags).get("/v1/keys");
        let version = |key: &str| keys[key]["version"].as_u64().unwrap();
        assert!(version("mode") < version("service.orders").min(version("service.mail")), "{lifetime}: {keys}");
    }
}

#[cfg(feature = "data-dir")]
#[test]
fn agent_that_restarts_while_cut_off_does_not_deny_a_service() {
    let directory = tempfile::tempdir().unwrap();
    let flags = ["--data-dir", directory.path().to_str().unwrap(), "--remember-services=false"];
    let observer = Agent::start("observer", &flags);
    let backends = ["a", "b", "c"].map(|name| backend(name, &observer, &[]));
    eventually("three remembered members", || {
        let members = std::fs::read_to_string(directory.path().join("members")).ok()?;
        backends.iter().all(|agent| members.contains(crate::support::field(&agent.ready, "address"))).then_some(())
    });
    drop((observer, backends));

    // With one new member, it becomes synced.
    let other = Agent::start("other", &[]);
    let observer = Agent::joining("observer", &other, &flags);
    eventually("a synced agent", || (observer.get("/v1/members")["synced"] == true).then_some(()));
    assert_eq!(observer.get("/v1/services"), json!({"synced": false, "services": []}));
    observer.call("GET", "/v1/services/orders", b"").is_problem(503, "not-ready", "keep the previous list");
}
