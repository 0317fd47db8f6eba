//! Tests of several instances of a service on one host.

use std::fs;

use serde_json::{Value, json};

use super::Agent;
use super::drains::drain;
use super::holding::stop;
use crate::support::tidings::tidings;
use crate::support::{Running, eventually, own_address};

/// The flags of an agent with the instances blue and green.
pub(super) const TWO: [&str; 4] =
    ["--set", "agent.instance.orders/blue=127.0.0.1:81", "--set", "agent.instance.orders/green=127.0.0.1:82"];
pub(super) const PLAIN: &str = "service.orders";

/// Returns the id and state of each instance of `orders`, with any reason.
pub(super) fn states(agent: &Agent) -> String {
    let answer = agent.call("GET", "/v1/services/orders", b"").json;
    let describe = |it: &Value| {
        Vec::from_iter(["id", "state", "why"].into_iter().filter_map(|field| it[field].as_str())).join(" ")
    };
    Vec::from_iter(answer["instances"].as_array().into_iter().flatten().map(describe)).join(", ")
}

pub(super) fn waits_for(agent: &Agent, expected: &str) {
    eventually(expected, || (states(agent) == expected).then_some(()));
}

/// Returns what the members see in a key of the agent `one`.
pub(super) fn published(agent: &Agent, key: &str) -> Value {
    agent.get("/v1/nodes/one/keys")[key]["value"].clone()
}

#[test]
fn instances_from_settings_checks_and_leases_each_have_their_state() {
    let check = format!("{{ 'agent.instance.orders/red' = {{ value = 'h:1', tcp = '{}' }} }}", own_address());
    let one = Agent::start("one", &[&TWO[..], &["--checks", &check, "--set", "zone=a"]].concat());
    let reader = Agent::joining("reader", &one, &[]);
    one.set("agent.instance.orders/amber?ttl_s=600", "127.0.0.1:83");
    waits_for(&reader, "red failing connection refused, amber serving, blue serving, green serving");
    assert_eq!(published(&reader, PLAIN), "127.0.0.1:81");

    assert_eq!(reader.get("/v1/services/orders")["instances"][0]["id"], "red");
    let table = reader.run(&["services"]).listed();
    assert!(table.contains("3 of 4") && table.contains("orders/red at one failing"), "{table}");
    assert_eq!(reader.metric(r#"tidings_service_instances{service="orders",state="serving"}"#), 3.0);

    let path = "/v1/prometheus/service.orders?instances=true&show=zone";
    let last = eventually("three targets", || reader.call("GET", path, b"").json.get(2).cloned());
    assert_eq!(last["targets"], json!(["127.0.0.1:82"]));
    assert_eq!(["id", "key_zone"].map(|label| &last["labels"][format!("__meta_tidings_{label}")]), ["green", "a"]);
    reader.call("GET", &format!("{path}&having=zone"), b"").is_problem(400, "bad-query", "leave out");

    one.run(&["delete", "agent.instance.orders/blue"]).done();
    one.set("agent.instance.orders/amber?ttl_s=0.05", "127.0.0.1:83");
    waits_for(&reader, "red failing connection refused, green serving");
    assert_eq!(published(&reader, PLAIN), "127.0.0.1:82");
}

#[test]
fn plain_key_is_the_default_instance_for_its_writer() {
    let one = Agent::start("one", &["--set", "service.orders=h:80"]);
    assert_eq!(published(&one, "agent.service.orders"), Value::Null);
    one.set("agent.instance.orders/blue", "h:81");
    assert_eq!(published(&one, "agent.service.orders"), "blue=serving,h:81 default=serving,h:80");
    assert_eq!(published(&one, PLAIN), "h:80");

    let call = |method| one.call(method, "/v1/keys/service.orders", b"");
    assert_eq!(call("DELETE").json[PLAIN]["status"], "deleted");
    assert_eq!([call("GET").status, call("DELETE").status], [404, 404]);
    assert_eq!((one.get("/v1/keys").get(PLAIN), published(&one, PLAIN)), (None, json!("h:81")));

    one.run(&["delete", "agent.instance.orders/blue"]).done();
    assert_eq!([PLAIN, "agent.service.orders"].map(|key| published(&one, key)), [Value::Null, Value::Null]);
}

#[test]
fn bad_instances_are_refused_and_change_nothing() {
    let settings = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    let one =
        Agent::start("one", &["--config", settings.path().to_str().unwrap(), "--set", "agent.instance.type=large"]);
    for (instance, advice) in [
        ("orders/Blue=h:1", "a-z, 0-9"),
        ("orders/=h:1", "1 to 63"),
        ("Orders/blue=h:1", "lower case"),
        ("orders/default=h:1", "service.orders"),
        ("orders/blue=h:1 red=serving,h:2", "HOST:PORT"),
    ] {
        let pair = format!("agent.instance.{instance}");
        one.run(&["set", &pair]).failed(1, &["bad-instance", advice]);
        tidings(&["agent", "--name", "two", "--listen", &own_address(), "--set", &pair]).failed(2, &[advice]);
    }
    assert_eq!(states(&one), "");

    (0..64).for_each(|id| one.set(&format!("agent.instance.orders/{id}"), "h:1"));
    one.set("agent.instance.orders/0", "h:2");
    one.run(&["set", "service.orders=h:1"]).failed(1, &["too-many-instances", "64 are allowed"]);
    one.run(&["set", "agent.service.orders=x"]).failed(1, &["derived-key"]);
    fs::write(&settings, "checks.'agent.instance.orders/more' = { value = 'h:1', tcp = '127.0.0.1:1' }").unwrap();
    one.run(&["reload", "--settings"]).failed(1, &["64 are allowed"]);
    assert_eq!(one.get("/v1/services/orders")["total"], 64);
}

#[test]
fn doubtful_keys_are_accepted_with_a_warning_that_says_what_to_write() {
    let one = Agent::start("one", &[]);
    for (pair, effect, advice) in [
        ("agent.instance.orders/a/b=h:1", r#"registers the service "orders/a""#, "agent.instance.orders/a-b"),
        ("service.orders/blue=h:1", r#"registers the service "orders/blue""#, "agent.instance.orders/blue"),
        ("agent.instance.orders.blue=h:1", "registers no instance", "agent.instance.orders/blue"),
        ("agent.instance.orders=h:1", "registers no instance", "agent.instance.orders/ID"),
        ("service.web=8081", "an invalid instance", "10.0.0.5:8081"),
        ("agent.drain.orders=why", "drains nothing", "agent.drain.NAME/*"),
    ] {
        let set = one.run(&["set", pair]);
        assert!(set.code == Some(0) && set.err.contains(effect) && set.err.contains(advice), "{set:?}");
        one.process.logs(advice);

        let configured = tidings(&["agent", "--name", "two", "--print-config", "--set", pair]);
        assert!(configured.code == Some(0) && configured.err.contains(advice), "{configured:?}");
    }
}

#[test]
fn list_that_does_not_fit_leaves_one_instance_and_a_notice() {
    let one = Agent::start_with("one", &TWO, &[("TIDINGS_LIMITS_DECODE_MAX_VALUE_BYTES", "50")]);
    assert_eq!(states(&one), "default serving");
    assert!(one.notice("instances-unlisted").unwrap().contains("orders"));
    drain(&one, &["orders", "blue"]);
    assert_eq!(published(&one, PLAIN), "127.0.0.1:82");

    one.run(&["delete", "agent.instance.orders/blue"]).done();
    assert_eq!((&*states(&one), one.notice("instances-unlisted")), ("green serving, blue left still drained", None));
}

#[tokio::test(flavor = "multi_thread")]
async fn library_node_offers_instances_by_a_list() {
    let one = Agent::start("one", &[]);
    let builder =
        tidings_tokio::Cluster::builder("library").allow_plaintext(true).cluster_id(crate::support::cluster_id());
    let node =
        builder.seed(crate::support::field(&one.ready, "address")).key_value(PLAIN, "h:1").start().await.unwrap();

    let too_many: String = (0..65).map(|id| format!("{id}=serving,h:1 ")).collect();
    for unreadable in ["", "text", "A=serving,h:1", "a=failing a=failing", "*=serving,h:1", &too_many] {
        node.set("agent.service.orders", "a=serving,h:1 b=serving,[::1]:2,later c=drained").unwrap();
        waits_for(&one, "c drained, a serving, b serving");
        node.set("agent.service.orders", unreadable).unwrap();
        waits_for(&one, "default serving");
    }
}

#[test]
fn follower_gets_each_instance_that_serves_or_is_held() {
    let reader = Agent::start("reader", &[]);
    let follow =
        |more: &[&str]| Running::start(&[&["follow", "--service", "Orders", "--api", &reader.http()], more].concat());
    let mut follower = follow(&["--", "sh", "-c", "echo \"[$(tr '\\t\\n' ' ;')]\""]);
    assert_eq!(follower.next_line(), "[]");

    let one = Agent::joining("one", &reader, &TWO);
    assert_eq!(follower.next_line(), "[one blue 127.0.0.1:81;one green 127.0.0.1:82;]");
    drain(&one, &["orders", "green"]);
    assert_eq!(follower.next_line(), "[one blue 127.0.0.1:81;]");

    stop(one, &reader);
    waits_for(&reader, "blue held its member has left, green left");
    let document: Value = serde_json::from_str(&follow(&["--json", "--", "cat"]).next_line()).unwrap();
    assert_eq!(
        document,
        json!({"instances": [{"member": "one", "id": "blue", "address": "127.0.0.1:81", "held": true}]})
    );
}
