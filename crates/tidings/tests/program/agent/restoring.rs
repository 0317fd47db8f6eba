//! Tests of `remember_services`.
#![cfg(feature = "data-dir")]

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::tempdir;

use super::Agent;
use crate::support::{Running, eventually, field};

const LIST: &str = "/v1/members?having=service.orders&hold_s=3600";

fn proxy(directory: &Path, more: &[&str]) -> Agent {
    Agent::start("proxy", &[&["--data-dir", directory.to_str().unwrap()], more].concat())
}

/// Stops an agent, and returns its log.
fn stop(mut agent: Agent) -> String {
    agent.process.signal(Signal::TERM);
    agent.process.wait();
    agent.process.log()
}

/// Returns the member and state of each instance of `orders`.
fn instances(agent: &Agent) -> Value {
    let answer = agent.call("GET", "/v1/services/orders", b"").json;
    answer["instances"].as_array().into_iter().flatten().map(|it| json!([it["member"], it["state"]])).collect()
}

fn waits_for(agent: &Agent, expected: &Value) {
    eventually(&expected.to_string(), || (instances(agent) == *expected).then_some(()));
}

/// Writes the file without its optional fields, with members that were last seen these numbers of seconds before.
fn write_file(directory: &Path, cluster_id: &str, downtime: u64, ages: &[(&str, u64)]) {
    let instance = |(member, age): &(&str, u64)| json!({"member": member, "gossip": "127.0.0.1:1", "address": "127.0.0.1:80", "age": {"secs": age, "nanos": 0}});
    let written_at = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() - downtime;
    let contents = json!({
        "cluster_id": cluster_id,
        "seeds": [],
        "written_at": {"secs_since_epoch": written_at, "nanos_since_epoch": 0},
        "services": {"orders": Vec::from_iter(ages.iter().map(instance))},
    });
    fs::write(directory.join("services.json"), contents.to_string()).unwrap();
}

#[test]
fn killed_agent_holds_its_last_instances_until_it_knows_better() {
    let directory = tempdir().unwrap();
    let id = ["--cluster-id", "restoring"];
    let backend =
        |name, seed: &Agent| Agent::joining(name, seed, &[id, ["--set", "service.orders=127.0.0.1:80"]].concat());
    let first = proxy(directory.path(), &id);
    let backends = ["a", "b", "c"].map(|name| backend(name, &first));
    let stored = || fs::read_to_string(directory.path().join("services.json")).ok();
    eventually("three stored instances", || stored().filter(|text| text.matches("gossip").count() == 3));
    drop((first, backends));

    let proxy = proxy(directory.path(), &id);
    assert_eq!(instances(&proxy), json!([["a", "held"], ["b", "held"], ["c", "held"]]));
    assert!(proxy.notice("instances-restored").unwrap().contains("orders"));

    assert_eq!(proxy.call("POST", "/v1/nodes/a/forget", b"").status, 200);
    let _without_service = Agent::joining("b", &proxy, &id);
    waits_for(&proxy, &json!([["c", "held"]]));

    let new = backend("new", &proxy);
    waits_for(&proxy, &json!([["new", "serving"]]));
    eventually("the end of the notice", || proxy.notice("instances-restored").is_none().then_some(()));
    new.set("mode", "maintenance");
    waits_for(&proxy, &json!([["new", "drained"]]));
}

/// `tests/data-dirs/README.md` says how the sample was made.
#[test]
fn sample_with_services_loads_completely() {
    let directory = super::data_dir::Directory::from_sample("1-services");
    let agent = directory.agent(&["--service-hold", "100years"]);
    assert_eq!(instances(&agent), json!([["a", "held"], ["b", "held"]]));
    assert_eq!(agent.get("/v1/services/mail")["instances"][0]["address"], "[::1]:25");
}

#[test]
fn hold_runs_on_through_restarts() {
    let directory = tempdir().unwrap();
    write_file(directory.path(), "ageing", 1_200, &[("new", 0), ("old", 1_200), ("over", 3_000)]);

    let first = proxy(directory.path(), &["--cluster-id", "ageing"]);
    assert_eq!(instances(&first), json!([["new", "held"], ["old", "held"]]));
    let status = |path: &str| first.call("GET", path, b"").status;
    eventually("an empty list of another service", || (status(&LIST.replace("orders", "mail")) == 200).then_some(()));
    assert_eq!([status(LIST), status("/v1/members?having=web&hold_s=60")], [503, 503]);
    stop(first);

    let second = proxy(directory.path(), &["--cluster-id", "ageing", "--service-hold", "30m"]);
    assert_eq!(instances(&second), json!([["new", "held"]]));
}

#[test]
fn file_is_ignored_in_another_cluster_and_without_the_setting() {
    let directory = tempdir().unwrap();
    write_file(directory.path(), "former", 0, &[("a", 0)]);

    assert_eq!(
        instances(&proxy(directory.path(), &["--cluster-id", "former", "--remember-services=false"])),
        json!([])
    );
    assert_eq!(instances(&proxy(directory.path(), &["--cluster-id", "latter"])), json!([]));
}

#[test]
fn damaged_or_unwritable_file_only_warns() {
    let directory = tempdir().unwrap();
    fs::write(directory.path().join("services.json"), r#"{"cluster_id":"#).unwrap();
    fs::create_dir(directory.path().join("services.json.new")).unwrap();

    let agent = proxy(directory.path(), &["--cluster-id", "damaged", "--set", "service.orders=127.0.0.1:80"]);
    waits_for(&agent, &json!([["proxy", "serving"]]));
    let log = stop(agent);
    assert!(log.contains("cannot read the last instances") && log.contains("cannot store the last instances"), "{log}");
}

#[test]
fn file_over_its_limit_only_warns() {
    let directory = tempdir().unwrap();
    write_file(directory.path(), "large", 0, &[("a", 0)]);
    let path = directory.path().join("services.json");
    fs::write(&path, fs::read_to_string(&path).unwrap() + &" ".repeat(16 << 20)).unwrap();

    let agent = proxy(directory.path(), &["--cluster-id", "large"]);
    assert_eq!(instances(&agent), json!([]));
    assert!(agent.process.logs("cannot read the last instances").contains("limit of 16 MiB"));
}

/// Returns a seed that never answers, and its address.
fn silent_seed() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// Lets `proxy` store an instance, and stops it. Returns the instance's agent.
fn stop_with_backend(proxy: Agent, directory: &Path) -> Agent {
    let backend = Agent::joining("a", &proxy, &["--set", "service.orders=127.0.0.1:80"]);
    let stored = || fs::read_to_string(directory.join("services.json")).ok();
    eventually("the stored instance", || stored()?.find("orders"));
    stop(proxy);
    backend
}

#[test]
#[cfg(feature = "dns")]
fn own_instance_is_served_beside_the_restored_ones_unless_drained() {
    let directory = tempdir().unwrap();
    let (_listener, seed) = silent_seed();
    drop(stop_with_backend(proxy(directory.path(), &["--seed", &seed]), directory.path()));

    let dns = crate::support::own_address();
    let agent = proxy(directory.path(), &["--seed", &seed, "--dns", &dns, "--set", "service.orders=127.0.0.2:80"]);
    let count_addresses = || {
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(std::time::Duration::from_secs(60))).unwrap();
        let query = b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x06orders\x07service\x07tidings\0\0\x01\0\x01";
        socket.send_to(query, field(&agent.ready, "dns")).unwrap();
        let mut answer = [0; 512];
        socket.recv(&mut answer).unwrap();
        u16::from_be_bytes([answer[6], answer[7]])
    };
    assert_eq!(count_addresses(), 2);
    agent.set("mode", "maintenance");
    assert_eq!(count_addresses(), 1);
}

#[test]
fn instance_goes_if_its_member_withdrew_it_before_leaving() {
    let directory = tempdir().unwrap();
    let seed = Agent::start("seed", &[]);
    let flags = ["--seed", field(&seed.ready, "address")];
    let backend = stop_with_backend(proxy(directory.path(), &flags), directory.path());
    waits_for(&seed, &json!([["a", "serving"]]));
    assert_eq!(backend.call("DELETE", "/v1/keys/service.orders", b"").status, 200);
    waits_for(&seed, &json!([]));
    stop(backend);
    seed.waits_for("a", "left");

    waits_for(&proxy(directory.path(), &flags), &json!([]));
}

#[test]
fn former_member_as_seed_keeps_the_instances_and_a_stranger_does_not() {
    let directory = tempdir().unwrap();
    let backend = stop_with_backend(proxy(directory.path(), &[]), directory.path());
    backend.process.stall();
    let with_seed = |seed| instances(&proxy(directory.path(), &["--seed", seed]));
    assert_eq!(with_seed(field(&backend.ready, "address")), json!([["a", "held"]]));

    let (_listener, stranger) = silent_seed();
    assert_eq!(with_seed(&stranger), json!([]));
}

#[test]
fn reloaded_seeds_keep_the_instances() {
    let directory = tempdir().unwrap();
    let settings = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    let flags = ["--config", settings.path().to_str().unwrap()];
    let first = proxy(directory.path(), &flags);

    let (_listener, seed) = silent_seed();
    fs::write(&settings, format!("seeds = [{seed:?}]")).unwrap();
    assert_eq!(first.call("POST", "/v1/reload?settings=true", b"").status, 200);
    drop(stop_with_backend(first, directory.path()));
    assert_eq!(instances(&proxy(directory.path(), &flags)), json!([["a", "held"]]));
}

#[test]
fn only_server_answers_for_itself_through_restarts_without_its_seed() {
    let directory = tempdir().unwrap();
    let seed = Agent::start("seed", &[]);
    let flags = ["--seed", field(&seed.ready, "address"), "--set", "service.orders=127.0.0.1:80"];
    let mut agent = proxy(directory.path(), &flags);
    eventually("a complete file", || {
        fs::read_to_string(directory.path().join("services.json")).ok()?.find("complete_at")
    });
    seed.process.signal(Signal::STOP);

    for _ in 0..2 {
        stop(agent);
        agent = proxy(directory.path(), &flags);
        assert_eq!(instances(&agent), json!([["proxy", "serving"]]));
        assert_eq!(agent.call("GET", "/v1/services/mail", b"").status, 503);
    }
}

#[test]
fn named_instances_are_stored_with_their_ids() {
    let directory = tempdir().unwrap();
    let first = proxy(directory.path(), &[]);
    let backend = Agent::joining("a", &first, &super::instances::TWO);
    eventually("the stored instances", || {
        fs::read_to_string(directory.path().join("services.json")).ok()?.find("green")
    });
    drop((first, backend));
    assert_eq!(
        super::instances::states(&proxy(directory.path(), &[])),
        "blue held its member is not listed, green held its member is not listed"
    );
}

#[test]
fn follower_does_not_take_a_drained_instance_back_from_an_outdated_file() {
    let directory = tempdir().unwrap();
    let first = proxy(directory.path(), &["--cluster-id", "outdated"]);
    let drained = ["--cluster-id", "outdated", "--set", "service.orders=127.0.0.1:80", "--set", "mode=maintenance"];
    let backend = Agent::joining("a", &first, &drained);
    waits_for(&first, &json!([["a", "drained"]]));

    let api = first.http();
    let mut follower =
        Running::start(&["follow", "--service", "orders", "--api", &api, "--", "sh", "-c", "echo list $(cut -f 1)"]);
    assert_eq!(follower.next_line(), "list");
    drop((first, backend));

    write_file(directory.path(), "outdated", 0, &[("a", 0), ("b", 0)]);
    let _second = proxy(directory.path(), &["--cluster-id", "outdated", "--http", &api]);
    assert_eq!(follower.next_line(), "list b");
}
