//! Tests of `tidings shared`.

use serde_json::{Value, json};

use super::fake::{Fake, Then, answer, events};
use super::tidings::{command, tidings, with_input};
use super::watch::next_event;
use crate::agent::Agent;
use crate::support::Running;

#[test]
fn shared_commands_set_get_list_watch_and_delete() {
    let agent = Agent::sharing("one", &[]);
    let api = agent.http();
    let shared = |words: &[&str]| tidings(&[&["shared"], words, &["--api", &api]].concat());

    assert_eq!(shared(&["set", "a/b c?", "-1", "--stamp", "7"]).done(), "set a/b c?, stamp 7\n");
    shared(&["set", "other=x"]).done();
    with_input(command(&["shared", "set", "/text/", "-", "--api", &api]), b"two\nlines\n").done();
    assert_eq!(shared(&["get", "/text/"]).done(), "two\nlines\n\n");
    assert_eq!(shared(&["get", "a/b c?", "--json"]).done(), "{\"value\":\"-1\",\"stamp\":7}\n");
    assert_eq!(shared(&["list", "a/"]).done(), "KEY     VALUE  STAMP\na/b c?  -1         7\n");
    let all: Value = serde_json::from_str(&shared(&["list", "--json"]).done()).unwrap();
    assert_eq!((&all["other"]["value"], all.as_object().unwrap().len()), (&json!("x"), 3));

    let mut watch = Running::start(&["shared", "watch", "a/", "--api", &api]);
    assert!(watch.next_line().ends_with("Z  set      a/b c? = -1"));
    assert!(shared(&["delete", "a/b c?"]).done().starts_with("deleted a/b c?, stamp "));
    assert!(watch.next_line().ends_with("Z  deleted  a/b c?"));

    shared(&["get", "a/b c?"]).failed(1, &["404", "tidings shared list"]);
    shared(&["set", "other", "y", "--stamp", "1"]).failed(1, &["stale-stamp"]);
    shared(&["set", "other"]).failed(2, &["KEY VALUE"]);
    let unconfirmed = shared(&["set", "k", "v", "--copies", "1", "--wait", "100ms"]);
    assert!(!unconfirmed.err.contains("refused"), "{unconfirmed:?}");
    unconfirmed.failed(1, &["the write stands"]);
}

#[test]
fn shared_commands_name_the_flag_that_the_agent_lacks() {
    let agent = Agent::start("one", &[]);
    for words in [&["get", "k"][..], &["set", "k", "v"], &["delete", "k"], &["list"], &["watch"]] {
        tidings(&[&["shared"], words, &["--api", &agent.http()]].concat()).failed(1, &["start it with --shared"]);
    }
}

#[test]
fn shared_watch_waits_for_the_map_and_prints_only_what_changed_while_it_was_away() {
    let set = |key: &str, stamp: u64| {
        format!("event: shared-set\ndata: {}\n\n", json!({"key": key, "value": "v", "stamp": stamp, "at_ms": 1}))
    };
    let listed = "event: shared-listed\ndata: {\"at_ms\":2}\n\n";
    let opening = r#"{"status":503,"code":"not-ready","detail":"not open yet"}"#;
    let fake = Fake::start(vec![
        (answer("503 Service Unavailable", "application/problem+json", opening), Then::Close),
        (events(&[&set("changed", 1), &set("gone", 1), &set("same", 1), listed].concat()), Then::Close),
        // A listing that breaks off says nothing about the keys that it lacks.
        (events(&set("changed", 2)), Then::Close),
        (events(&[&set("changed", 2), "event: later\ndata: {}\n\n", &set("same", 1), listed].concat()), Then::Hold),
    ]);

    let mut watch = Running::start(&["shared", "watch", "--json", "--api", &fake.url()]);
    let expected = [
        json!(["shared-set", "changed", 1]),
        json!(["shared-set", "gone", 1]),
        json!(["shared-set", "same", 1]),
        json!(["shared-listed", null, null]),
        json!(["shared-set", "changed", 2]),
        json!(["shared-deleted", "gone", null]),
        json!(["shared-listed", null, null]),
    ];
    for expected in expected {
        let event = next_event(&mut watch);
        assert_eq!(json!([event["event"], event["key"], event["stamp"]]), expected);
    }
}
