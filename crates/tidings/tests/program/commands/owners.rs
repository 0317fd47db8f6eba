//! Tests `tidings owners` and its route against the library's placement test vectors.

use serde_json::{Value, json};

use crate::agent::Agent;
use crate::agent::specification::check;
use crate::support::{eventually, field, http_client, run};

fn names(answer: &Value) -> Value {
    answer["owners"].as_array().unwrap().iter().map(|owner| owner["name"].clone()).collect()
}

fn get(agent: &Agent, path: &str) -> (u16, Value) {
    let mut response = http_client().get(format!("http://{}{path}", field(&agent.ready, "http"))).call().unwrap();
    let (status, body) = (response.status().as_u16(), response.body_mut().read_to_string().unwrap());
    let body = serde_json::from_str(&body).unwrap();
    check("GET", path, status, response.headers()["content-type"].to_str().unwrap(), &body);
    (status, body)
}

#[test]
fn owners_command_matches_test_vectors_and_applies_conditions() {
    let one = Agent::start("one", &["--set", "zone=a", "--set", "weight=1", "--set", "role=store"]);
    let seed = field(&one.ready, "address");
    let _two = Agent::start("two", &["--set", "zone=b", "--set", "weight=2", "--set", "role=a=b", "--seed", seed]);
    let _three = Agent::start("three", &["--set", "zone=b", "--set", "weight=3", "--seed", seed]);
    let owners = |more: &[&str]| names(&one.json(&[&["owners"], more].concat()));
    eventually("all weights", || {
        (owners(&["a", "--count=9", "--weight=weight"]) == json!(["two", "three", "one"])).then_some(())
    });

    let vectors: Vec<Value> = serde_json::from_str(include_str!("../../../../../proto/placement.json")).unwrap();
    let weights = json!({"one": 1, "two": 2, "three": 3});
    let vectors: Vec<_> = vectors.iter().filter(|vector| vector["weights"] == weights).collect();
    assert!(vectors.iter().any(|vector| vector["owners"] != vector["weighted_owners"]));
    for vector in vectors {
        let key = vector["key"].as_str().unwrap();
        assert_eq!(owners(&[key, "--count=3"]), vector["owners"], "{key:?}");
        assert_eq!(owners(&[key, "--count=3", "--weight=weight"]), vector["weighted_owners"], "{key:?}");
        assert_eq!(owners(&[key, "--count=3", "--distinct=zone"]), vector["distinct_owners"], "{key:?}");
        let both = owners(&[key, "--count=3", "--distinct=zone", "--weight=weight"]);
        assert_eq!(both, vector["distinct_weighted_owners"], "{key:?}");
    }

    eventually("the roles", || (owners(&["a", "--count=3", "--having=role"]) == json!(["two", "one"])).then_some(()));
    assert_eq!(owners(&["a"]), json!(["two"]));
    assert_eq!(owners(&["a", "--having=role=store", "--weight=weight"]), json!(["one"]));
    assert_eq!(owners(&["a", "--having=role=a=b", "--having=weight"]), json!(["two"]));
    assert_eq!(owners(&["a", "--having=role=store", "--having=weight=2"]), json!([]));
    assert_eq!(owners(&["a", "--weight=role"]), json!([]));
}

#[test]
fn owners_route_answers_as_documented_and_explains_bad_queries() {
    let one = Agent::start("one", &["--set", "grpc=10.0.0.7:50051"]);
    let address = field(&one.ready, "address");
    let owner = json!({"name": "one", "address": address, "state": "live", "values": {"grpc": "10.0.0.7:50051"}});
    assert_eq!(
        get(&one, "/v1/owners/user/42?count=2&show=grpc&show=zone"),
        (200, json!({"synced": true, "owners": [owner]}))
    );
    assert_eq!(names(&get(&one, "/v1/owners/").1), json!(["one"]));

    let table = one.run(&["owners", "user:42", "--show", "grpc,zone"]).done();
    let words: Vec<Vec<&str>> = table.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(
        words,
        [["MEMBER", "STATE", "ADDRESS", "grpc", "zone"], ["one", "live", address, "10.0.0.7:50051", "-"]]
    );

    for (query, words) in [("count=-1", "\"-1\""), ("count=1&count=2", "twice"), ("cuont=2", "?count=NUMBER")] {
        let (status, problem) = get(&one, &format!("/v1/owners/key?{query}"));
        assert!(status == 400 && problem["detail"].as_str().unwrap().contains(words), "{query}: {problem}");
    }
}

#[test]
fn member_without_a_usable_weight_or_zone_is_named_with_the_cause() {
    let one = Agent::start("one", &[]);
    let is_excluded = |parameter: &str, cause: &str| {
        let answer = one.get(&format!("/v1/owners/key?{parameter}"));
        assert_eq!((names(&answer), &answer["excluded"][0]["name"]), (json!([]), &json!("one")), "{cause}");
        assert!(answer["excluded"][0]["reason"].as_str().unwrap().contains(cause), "{answer}");
        let (code, _, err) = run(&["owners", "key", &format!("--{parameter}"), "--api", &one.http()]);
        assert!(code == Some(0) && err.contains("\"one\" owns nothing") && err.contains(cause), "{err}");
    };
    is_excluded("weight=disk", "no key \"disk\"");
    is_excluded("distinct=zone", "no key \"zone\"");
    for weight in ["100\n", " 100", "100\u{a0}"] {
        one.set("disk", weight);
        is_excluded("weight=disk", &format!("{weight:?}, which has white space"));
    }
    for weight in ["100.0", "-1", "4294967296", "\"100\"", "\u{feff}100", ""] {
        one.set("disk", weight);
        is_excluded("weight=disk", &format!("{weight:?}, which is not an integer"));
    }
    assert_eq!(
        one.get("/v1/owners/key?weight=disk&having=store"),
        json!({"synced": true, "owners": []}),
        "it is no candidate"
    );
    one.set("disk", "0");
    assert_eq!(
        one.get("/v1/owners/key?weight=disk"),
        json!({"synced": true, "owners": []}),
        "a weight of 0 is deliberate"
    );
    one.set("disk", "+007");
    assert_eq!(names(&one.get("/v1/owners/key?weight=disk")), json!(["one"]));
}
