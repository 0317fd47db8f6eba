//! Tests of `tidings agent`, through the real binary and its HTTP API.

mod checks;
mod data_dir;
mod disk;
#[cfg(feature = "dns")]
mod dns;
mod drains;
mod errors;
mod events;
mod finding;
mod generated_token;
mod hangs;
mod history;
pub(crate) mod holding;
mod instances;
mod key;
mod limits;
mod log;
mod messages;
mod metrics;
mod mistakes;
mod moves;
#[cfg(all(feature = "dns", feature = "key"))]
mod one_host;
mod page;
mod plaintext;
mod probes;
mod reach;
mod reload;
mod remembering;
mod renewal;
mod replication;
mod restoring;
mod rotation;
mod samples;
mod secrets;
mod service;
mod services;
mod settings;
mod shared;
mod slow_links;
mod tls;
mod token;
mod trouble;
mod views;

use rustix::process::Signal;
use serde_json::json;

pub(crate) use crate::support::agent::{Agent, specification};
use crate::support::agent::{head, stream};
use crate::support::{eventually, field, run};

/// Asks for the metrics at the wrong port, and waits until the agent has named that mistake.
#[cfg(any(feature = "key", feature = "tls"))]
fn scrape_gossip_port(agent: &Agent) {
    let url = format!("http://{}/metrics", field(&agent.ready, "address"));
    assert!(crate::support::http_client().get(url).call().is_err());
    agent.process.logs("the peer speaks HTTP");
    eventually("the count", || (agent.get("/v1/stats")["driver"]["frames_rejected"] == 1).then_some(()));
}

#[test]
fn a_key_set_at_one_agent_is_read_at_the_other() {
    let one = Agent::start("one", &["--cluster-id", "test", "--set", "role=web", "--set", "zone=a=b"]);
    let two = Agent::joining("two", &one, &["--cluster-id", "test"]);
    one.waits_for("two", "live");
    two.waits_for("one", "live");

    let set = one.call("PUT", "/v1/keys/a/b%20c", "grün".as_bytes());
    assert_eq!((set.status, set.content_type.as_str()), (200, "application/json"));
    assert_eq!(set.json["a/b c"]["value"], "grün");
    assert_eq!(set.json["a/b c"]["status"], "set");
    let keys = eventually("the key at the other", || {
        let keys = two.get("/v1/nodes/one/keys");
        keys.get("a/b c").is_some().then_some(keys)
    });
    assert_eq!(keys["a/b c"], set.json["a/b c"]);
    assert_eq!(keys["role"]["value"], "web");
    assert_eq!(keys["zone"]["value"], "a=b");
    assert_eq!(two.get("/v1/nodes/one/keys/a/b%20c"), set.json["a/b c"]);
    // A client can read the agent's own keys without knowing its name.
    assert_eq!(one.get("/v1/keys/a/b%20c"), set.json["a/b c"]);
    assert_eq!(one.get("/v1/keys"), keys);
    two.call("GET", "/v1/keys/a/b%20c", b"").is_problem(404, "unknown-key", "this node has no key");

    let deleted = one.call("DELETE", "/v1/keys/a/b%20c", b"");
    assert_eq!(deleted.status, 200);
    assert_eq!(deleted.json["a/b c"]["status"], "deleted");
    assert!(deleted.json["a/b c"]["version"].as_u64() > set.json["a/b c"]["version"].as_u64());
    let keys = eventually("the key's end at the other", || {
        let keys = two.get("/v1/nodes/one/keys");
        keys.get("a/b c").is_none().then_some(keys)
    });
    assert_eq!(keys.as_object().unwrap().len(), 2, "{keys}");
    two.call("GET", "/v1/nodes/one/keys/a/b%20c", b"").is_problem(404, "unknown-key", "a/b c");
    one.call("GET", "/v1/keys/a/b%20c", b"").is_problem(404, "unknown-key", "a/b c");
}

#[test]
fn members_and_state_have_their_documented_shape() {
    let one = Agent::start("one", &["--cluster-id", "shape", "--set", "k=v"]);
    let two = Agent::joining("two", &one, &["--cluster-id", "shape"]);
    let seen = two.waits_for_member("one", |one| one["keys"] == 1 && one["state"] == "live");
    let fields: Vec<&String> = seen.as_object().unwrap().keys().collect();
    let expected = [
        "address",
        "busy_for",
        "evidence",
        "failure",
        "generation_id",
        "heard_from",
        "heartbeat",
        "keys",
        "last_gc_version",
        "max_version",
        "name",
        "phi",
        "round_trip",
        "run",
        "silent_for",
        "since",
        "software",
        "state",
        "why",
    ];
    assert_eq!(fields, expected);
    assert_eq!(seen["address"], field(&one.ready, "address"));
    assert_eq!(seen["generation_id"].to_string(), field(&one.ready, "generation_id"));

    let state = two.get("/v1/state");
    assert_eq!((&state["cluster_id"], &state["self"]), (&json!("shape"), &json!("two")));
    let members = state["members"].as_array().unwrap();
    assert_eq!(members.len(), 2);
    let [seen, own] = ["one", "two"].map(|name| members.iter().find(|member| member["name"] == name).unwrap());
    assert_eq!(seen["keys"], json!({"k": {"value": "v", "version": 1, "status": "set"}}));
    assert_eq!((&own["keys"], &own["software"]), (&json!({}), &json!(env!("CARGO_PKG_VERSION"))));
    assert!(seen["phi"].is_number() && own["phi"].is_null(), "{state}");
    assert!(seen["silent_for"].is_number() && own["silent_for"].is_null(), "{state}");
    assert!(seen["run"].is_string() && own["run"].is_string() && seen["run"] != own["run"], "{state}");
}

#[test]
fn a_search_finds_each_of_its_words() {
    let ports: Vec<String> = (0..9).map(|number| format!("port{number}=510{number}")).collect();
    let sets = ports.iter().map(String::as_str).chain(["role=web"]).flat_map(|pair| ["--set", pair]);
    let one = Agent::start("one", &sets.collect::<Vec<_>>());
    let found = one.get("/v1/members?search=PORT&search=role%3Dweb")["members"][0]["values"].clone();
    assert_eq!((found.as_object().unwrap().len(), &found["role"]), (9, &json!("web")), "eight ports, and the role");
}

#[test]
fn stopped_members_age_grows_until_it_is_forgotten() {
    let one = Agent::start("one", &[]);
    let mut two = Agent::joining("two", &one, &[]);
    one.waits_for("two", "live");
    let forget = |name: &str| one.call("POST", &format!("/v1/nodes/{name}/forget"), b"");
    forget("two").is_problem(409, "still-live", "stop it first");
    forget("one").is_problem(409, "still-live", "stop it first");
    forget("nobody").is_problem(404, "unknown-node", "\"nobody\"");

    two.process.signal(Signal::TERM);
    two.process.wait();
    let seconds = |member: &serde_json::Value, field: &str| member[field].as_f64().unwrap();
    let left = one.waits_for("two", "left");
    let later = one.waits_for_member("two", |two| seconds(two, "since") > seconds(&left, "since"));
    let passed = |field: &str| seconds(&later, field) - seconds(&left, field);
    assert!((passed("silent_for") - passed("since")).abs() < 0.01, "{left} {later}");

    let answer = forget("two");
    assert_eq!((answer.status, &answer.json), (200, &json!({})));
    assert_eq!(one.get("/v1/members")["members"].as_array().unwrap().len(), 1);
    forget("two").is_problem(404, "unknown-node", "\"two\"");
}

#[test]
#[ignore = "runs alone"]
fn stopped_agent_leaves_and_returns_as_a_new_generation() {
    let stays = Agent::start("stays", &[]);
    let mut goes = Agent::joining("goes", &stays, &[]);
    stays.waits_for("goes", "live");
    // A node waits only half a second for its seed's answer before it leaves alone.
    goes.waits_for("stays", "live");
    goes.process.signal(Signal::TERM);
    let (status, _) = goes.process.wait();
    assert!(status.success(), "{status}: {}", goes.process.log());
    stays.waits_for("goes", "left");

    let again = Agent::joining("goes", &stays, &[]);
    let member = stays.waits_for("goes", "live");
    let generation = |agent: &Agent| field(&agent.ready, "generation_id").parse::<u64>().unwrap();
    assert_eq!(member["generation_id"], generation(&again));
    assert!(generation(&again) > generation(&goes));
}

#[test]
fn a_killed_agent_is_dead_and_not_left() {
    let stays = Agent::start("stays", &[]);
    let goes = Agent::joining("goes", &stays, &[]);
    // After 60 heartbeats, the mean interval is short enough to detect a death within seconds.
    stays.waits_for_member("goes", |goes| goes["state"] == "live" && goes["heartbeat"].as_u64() >= Some(60));
    drop(goes);
    stays.waits_for("goes", "dead");
}

#[test]
fn http_port_in_use_is_named_in_the_error() {
    let first = Agent::start("one", &[]);
    let taken = field(&first.ready, "http");
    let (code, _, err) = run(&["agent", "--name", "two", "--listen", "127.0.0.1:0", "--http", taken]);
    assert_eq!(code, Some(1));
    assert!(err.contains("--http") && err.contains(taken), "{err}");
}

#[test]
fn a_key_with_a_lifetime_ends_by_itself() {
    let one = Agent::start("one", &[]);
    let two = Agent::joining("two", &one, &[]);
    two.waits_for("one", "live");
    let set = one.call("PUT", "/v1/keys/short?ttl_s=600", b"x");
    assert_eq!((set.status, &set.json["short"]["status"]), (200, &json!("set")));
    assert_eq!(one.call("PUT", "/v1/keys/long?ttl_s=31536000", b"x").status, 200);
    eventually("both keys at the other", || {
        let keys = two.get("/v1/nodes/one/keys");
        (keys.get("short").is_some() && keys.get("long").is_some()).then_some(())
    });
    assert_eq!(one.call("PUT", "/v1/keys/short?ttl_s=1.5", b"x").status, 200);
    eventually("the end of the short one", || two.get("/v1/nodes/one/keys").get("short").is_none().then_some(()));
    assert_eq!(two.get("/v1/nodes/one/keys/long")["value"], "x");
}

#[test]
fn exchange_history_and_counters_show_gossip_peers() {
    let one = Agent::start("one", &[]);
    let two = Agent::joining("two", &one, &[]);
    one.waits_for("two", "live");
    two.waits_for("one", "live");
    let exchanges = eventually("exchanges of both directions", || {
        let exchanges = two.get("/v1/exchanges")["exchanges"].as_array().unwrap().clone();
        let has = |direction: &str| {
            exchanges
                .iter()
                .any(|it| it["direction"] == direction && it["outcome"] == "completed" && it["peer"] == "one")
        };
        (has("dialled") && has("accepted")).then_some(exchanges)
    });
    let numbers: Vec<u64> = exchanges.iter().map(|exchange| exchange["seq"].as_u64().unwrap()).collect();
    assert!(numbers.windows(2).all(|pair| pair[0] + 1 == pair[1]), "{numbers:?}");
    let dialled = exchanges.iter().find(|exchange| exchange["direction"] == "dialled").unwrap();
    assert_eq!(dialled["address"], field(&one.ready, "address"));
    assert!(dialled["sent"].as_u64() > Some(50) && dialled["received"].as_u64() > Some(50), "{dialled}");
    let after = numbers[numbers.len() - 1] - 1;
    let later = two.get(&format!("/v1/exchanges?after={after}"));
    assert_eq!(later["exchanges"][0]["seq"], after + 1);

    let stats = eventually("some rounds", || {
        let stats = two.get("/v1/stats");
        (stats["core"]["rounds"].as_u64() > Some(1) && stats["uptime_ms"].as_u64() > Some(100)).then_some(stats)
    });
    assert_eq!((&stats["gossip_interval_ms"], &stats["phi_threshold"]), (&json!(100), &json!(6.0)));
    assert!(stats["driver"]["dialled_outcomes"]["completed"].as_u64() >= Some(1), "{stats}");

    // A refused exchange still names the peer, which is looked up by its address.
    drop(one);
    eventually("a refused exchange", || {
        let exchanges = two.get("/v1/exchanges");
        let mut exchanges = exchanges["exchanges"].as_array().unwrap().iter();
        exchanges.any(|it| it["outcome"] == "refused" && it["peer"] == "one" && it["received"] == 0).then_some(())
    });
}

#[test]
#[ignore = "runs alone"]
fn a_leave_over_http_ends_the_agent_as_a_signal_does() {
    let stays = Agent::start("stays", &[]);
    let mut goes = Agent::joining("goes", &stays, &[]);
    stays.waits_for("goes", "live");
    goes.waits_for("stays", "live");
    assert_eq!(goes.get("/healthz"), "ok");
    let answer = goes.call("POST", "/v1/leave", b"");
    assert_eq!((answer.status, &answer.json), (202, &json!({})));
    let (status, _) = goes.process.wait();
    assert!(status.success(), "{status}: {}", goes.process.log());
    stays.waits_for("goes", "left");
}

#[test]
#[ignore = "runs alone"]
fn leaving_agent_is_unhealthy_and_refuses_writes() {
    let stays = Agent::start("stays", &[]);
    // The only peer is suspended before it can be notified, so that leaving takes a while.
    let goes = Agent::joining("goes", &stays, &["--leave-timeout", "30s", "--gossip-interval", "5s"]);
    goes.waits_for("stays", "live");
    stays.process.signal(Signal::STOP);
    goes.ends_exchanges();
    assert_eq!(goes.call("POST", "/v1/leave", b"").status, 202);
    goes.call("GET", "/healthz", b"").is_problem(503, "leaving", "leaving");
    goes.call("PUT", "/v1/keys/k", b"v").is_problem(503, "leaving", "use another");
    goes.call("DELETE", "/v1/keys/k", b"").is_problem(503, "leaving", "use another");
    assert_eq!(goes.call("POST", "/v1/leave", b"").status, 202, "a second time changes nothing");
    assert_eq!(goes.get("/v1/members")["self"], "goes", "it can still be read");
    stays.process.signal(Signal::CONT);
}

#[test]
fn synced_readiness_waits_for_the_clusters_key_values() {
    let one = Agent::start("one", &["--cluster-id", "synced", "--transfer-rate", "65536"]);
    assert_eq!(one.get("/readyz?synced"), "ok", "it has no seeds");
    for key in 0..40 {
        assert!(one.call("PUT", &format!("/v1/keys/large{key}"), &[b'x'; 10_000]).status < 300);
    }
    let two = Agent::joining("two", &one, &["--cluster-id", "synced"]);
    eventually("two is synced", || (two.call("GET", "/readyz?synced", b"").status == 200).then_some(()));
    assert_eq!(two.call("GET", "/v1/nodes/one/keys/large39", b"").status, 200);
}

#[test]
fn readiness_needs_first_contact_and_survives_isolation() {
    let one = Agent::start("one", &["--cluster-id", "ready"]);
    assert_eq!(one.get("/readyz"), "ok", "a node without seeds is ready");
    let first = Agent::start("first", &["--advertise", "localhost:1", "--seed", "localhost:1"]);
    assert_eq!(first.get("/readyz"), "ok", "its only seed is itself");
    let lonely = Agent::start("lonely", &["--cluster-id", "ready", "--seed", "127.0.0.1:1"]);
    lonely.call("GET", "/readyz", b"").is_problem(503, "not-ready", "no member has been reached yet");

    let mut two =
        Agent::joining("two", &one, &["--cluster-id", "ready", "--failure-detector-dead-node-grace-period", "60s"]);
    one.waits_for("two", "live");
    eventually("two is ready", || (two.call("GET", "/readyz", b"").status == 200).then_some(()));
    let stats = one.get("/v1/stats");
    specification::is_a("Stats", &stats);
    assert_eq!(stats["reachable_ratio"], 1.0);
    assert!(stats["core"]["dials_dropped"].is_u64(), "{stats}");
    let grace = &stats["settings"]["dead_node_grace_period"];
    assert_eq!(grace, &json!({"min_ms": 60_000, "max_ms": 3_600_000}), "{stats}");
    assert_eq!(stats["settings"]["differ"], true);

    let mut stream = stream::Stream::open(&one, "", "");
    two.process.signal(Signal::KILL);
    two.process.wait();
    let told = stream.waits_for("isolated", |data| data["reachable"] == 0 && data["known"] == 1);
    assert_eq!(told.data["name"], "one");
    assert_eq!(
        (one.get("/readyz"), one.get("/healthz")),
        (json!("ok"), json!("ok")),
        "the last remaining node stays ready"
    );
}
