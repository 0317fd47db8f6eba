//! Tests of filters, of `synced`, and of the targets for Prometheus.

use std::net::TcpListener;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::Agent;
use crate::support::{eventually, run};

fn names(list: &Value) -> String {
    let mut names: Vec<_> = list.as_array().unwrap().iter().map(|member| member["name"].as_str().unwrap()).collect();
    names.sort_unstable();
    names.concat()
}

#[test]
fn routes_and_commands_agree_on_each_filter() {
    let a = Agent::start("a", &["--set", "role=web"]);
    let mut b = Agent::joining("b", &a, &["--set", "role=x!=y", "--set", "disk=ssd"]);
    let _c = Agent::joining("c", &a, &[]);
    a.waits_for_member("b", |b| b["keys"] == 2);
    a.waits_for("c", "live");
    let command = |words: &[&str]| run(&[words, &["--api", &a.http()]].concat());
    let listed = |words: &[&str]| names(&serde_json::from_str::<Value>(&command(words).1).unwrap()[words[0]]);
    for (filter, chosen) in [("role", "ab"), ("!role", "c"), ("role=web", "a"), ("role!=web", "bc"), ("role=x!=y", "b")]
    {
        assert_eq!(names(&a.get(&format!("/v1/members?having={filter}"))["members"]), chosen, "{filter}");
        assert_eq!(listed(&["members", "--json", filter]), chosen, "{filter}");
        assert_eq!(listed(&["owners", "k", "--json", "--count", "9", "--having", filter]), chosen, "{filter}");
    }
    assert_eq!(listed(&["members", "--json", "role != web", "role"]), "b");
    assert_eq!(a.get("/v1/members?common=5")["common_keys"], json!(["role", "disk"]));
    assert_eq!(command(&["get", "b", "disk"]), (Some(0), "ssd".into(), String::new()));

    b.process.signal(Signal::TERM);
    b.process.wait();
    a.waits_for("b", "left");
    assert_eq!(names(&a.get("/v1/members?having=role&state=dead,left")["members"]), "b");
    assert_eq!(names(&a.get("/v1/owners/k?state=left")["owners"]), "");
    a.call("GET", "/v1/members?state=alive", b"").is_problem(400, "bad-query", "live, suspect");
    let (code, out, err) = command(&["get", "b", "disk"]);
    assert!(code == Some(0) && out == "ssd" && err.contains("b is not live (left)"), "{out} {err}");
}

#[test]
fn answers_say_whether_the_node_is_synced() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let lonely = Agent::start("lonely", &["--transport", "tcp", "--seed", &silent.local_addr().unwrap().to_string()]);
    let first = Agent::start("first", &[]);
    for path in ["/v1/members", "/v1/state", "/v1/owners/k"] {
        assert_eq!([&lonely, &first].map(|agent| agent.get(path)["synced"].clone()), [false, true], "{path}");
    }
    for path in ["/v1/prometheus/metrics", "/v1/members?hold_s=60", "/v1/events?hold_s=60"] {
        lonely.call("GET", path, b"").is_problem(503, "not-ready", "try again");
    }
    let (_, out, err) = run(&["members", "--api", &lonely.http()]);
    assert!(!out.contains("synced") && err.contains("the agent is not synced"), "{out} {err}");
}

#[test]
fn agent_that_has_not_joined_denies_no_member_or_key() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let seed = silent.local_addr().unwrap().to_string();
    let lonely = Agent::start("lonely", &["--transport", "tcp", "--seed", &seed, "--set", "role=web"]);
    let first = Agent::start("first", &[]);

    let requests = [("GET", "keys"), ("GET", "keys/role"), ("POST", "send"), ("POST", "forget")];
    for (method, path) in requests.map(|(method, end)| (method, format!("/v1/nodes/db/{end}"))) {
        lonely.call(method, &path, b"").is_problem(503, "not-ready", "try again");
        first.call(method, &path, b"").is_problem(404, "unknown-node", "db");
    }
    lonely.run(&["key", "zone"]).failed(1, &["not synced"]);
    lonely.run(&["broadcast", "hello"]).failed(1, &["503 not-ready"]);
    assert!(lonely.run(&["keys"]).err.contains("not synced"));
    assert_eq!(first.call("POST", "/v1/broadcast", b"hello").status, 202);
    assert_eq!(first.run(&["key", "zone"]).code, Some(0));

    // It knows its own keys.
    assert!(lonely.run(&["key", "role"]).out.contains("web"));
    assert_eq!(lonely.get("/v1/nodes/lonely/keys")["role"]["value"], "web");
    lonely.call("GET", "/v1/nodes/lonely/keys/zone", b"").is_problem(404, "unknown-key", "zone");
}

#[test]
fn keys_that_a_limit_keeps_out_are_not_denied() {
    let folder = tempfile::tempdir().unwrap();
    let settings = folder.path().join("agent.toml");
    std::fs::write(&settings, "[limits]\nmax_keys_per_node = 8\n").unwrap();
    let small = Agent::start("small", &["--config", settings.to_str().unwrap()]);
    let large = Agent::joining("large", &small, &["--set", "role=web"]);
    let status = |key: &str| small.call("GET", &format!("/v1/nodes/large/keys/{key}"), b"").status;
    eventually("the first keys", || (status("role") == 200 && status("k19") == 404).then_some(()));

    (0..20).for_each(|number| large.set(&format!("k{number}"), "v"));
    eventually("the limit", || (status("k19") == 503).then_some(()));
    small.call("GET", "/v1/nodes/large/keys", b"").is_problem(503, "not-ready", "max_keys_per_node");
    assert_eq!(status("role"), 200);
}

#[test]
fn agent_that_may_be_cut_off_refuses_broadcasts_and_queries() {
    // A killed member's port shows that the network works.
    for (signal, statuses) in [(Signal::STOP, [503, 503]), (Signal::KILL, [202, 200])] {
        let one = Agent::start("one", &[]);
        let two = Agent::joining("two", &one, &[]);
        let send = || ["/v1/broadcast", "/v1/query?wait_s=0.01"].map(|path| one.call("POST", path, b"hello").status);
        one.waits_for("two", "live");
        assert_eq!(send(), [202, 200]);

        two.process.signal(signal);
        one.waits_for("two", "dead");
        eventually(&format!("{statuses:?}"), || (send() == statuses).then_some(()));
        assert_eq!(one.call("POST", "/v1/nodes/two/forget", b"").status, 200);
        assert_eq!(send(), [202, 200]);
    }
}

#[test]
fn filters_can_name_keys_with_an_exclamation_mark() {
    let a = Agent::start("a", &["--set", "!x=1", "--set", "y!=2", "--set", "x=1", "--set", "y=2"]);
    let listed = |words: &[&str]| {
        let (_, out, err) = run(&[words, &["--json", "--api", &a.http()]].concat());
        names(&serde_json::from_str::<Value>(&out).expect(&err)[words[0]])
    };

    let matching = ["=!x", "!x=1", "y!", "=y!=2", "y!!=3"].map(|filter| (filter, "a"));
    let others = ["!x", "!!x", "=!y", "y!=2", "=y!=3", "y!!=2"].map(|filter| (filter, ""));
    for (filter, chosen) in matching.into_iter().chain(others) {
        assert_eq!(names(&a.get(&format!("/v1/members?having={filter}"))["members"]), chosen, "{filter}");
        assert_eq!(listed(&["members", filter]), chosen, "{filter}");
        assert_eq!(listed(&["owners", "k", "--having", filter]), chosen, "{filter}");
    }
}

#[test]
fn prometheus_gets_the_valid_addresses_of_live_members() {
    let a = Agent::start("a", &["--set", "metrics=h:1, [::1]:2,h/x:3,u@h:4,h,h:0", "--set", "my.zone=eu"]);
    let b = Agent::joining("b", &a, &["--set", "metrics=h:5"]);
    let of_a = json!({"targets": ["h:1", "[::1]:2"], "labels": {"__meta_tidings_name": "a", "__meta_tidings_key_my_zone": "eu"}});
    let of_b = json!({"targets": ["h:5"], "labels": {"__meta_tidings_name": "b"}});
    let targets = |query: &str| a.get(&format!("/v1/prometheus/metrics?show=my.zone{query}"));
    eventually("both members", || (targets("") == json!([of_a, of_b])).then_some(()));
    assert_eq!(targets("&having=!my.zone"), json!([of_b]));
    b.process.signal(Signal::TERM);
    a.waits_for("b", "left");
    assert_eq!(targets(""), json!([of_a]));
    assert_eq!(targets("&state=left"), json!([of_b]));
}

#[test]
fn ipv4_mapped_dial_rule_allows_its_ipv4_addresses() {
    let a = Agent::start("a", &[]);
    Agent::joining("b", &a, &["--dial-allowed", "::ffff:127.0.0.0/104"]).waits_for("a", "live");
}
