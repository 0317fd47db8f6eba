//! Tests of what an agent with default settings remembers, and of what it must not.
#![cfg(feature = "data-dir")]

use std::fs::{self, File};
use std::io::BufRead;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, SystemTime};

use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_harness::STATE_DIRECTORY;

use super::Agent;
use super::data_dir::values;
use crate::support::tidings::{Ended, with_input};
use crate::support::{cluster_id, command, eventually, field, own_address};

/// A user's home on a host with a fixed gossip address.
struct Host {
    name: &'static str,
    home: TempDir,
    address: String,
}

impl Host {
    fn new(name: &'static str) -> Host {
        Host { name, home: tempfile::tempdir().unwrap(), address: own_address() }
    }

    fn env(&self) -> [(&str, &str); 2] {
        [("HOME", self.home.path().to_str().unwrap()), (STATE_DIRECTORY, "")]
    }

    fn start(&self, more: &[&str]) -> Agent {
        self.start_as(self.name, &[&["--listen", &self.address], more].concat())
    }

    /// Starts an agent in the same home, by default at another port.
    fn start_as(&self, name: &str, more: &[&str]) -> Agent {
        Agent::start_with(name, &[&["--http-allow-anonymous", "--shared"], more].concat(), &self.env())
    }

    fn directory(&self) -> PathBuf {
        self.home.path().join(format!(".local/state/tidings/cluster={}/name={}", cluster_id(), self.name))
    }

    fn waits_for_file(&self, name: &str, words: &str) {
        let has_words = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).find(words);
        eventually(&format!("{words} in {name}"), || has_words(fs::read(self.directory().join(name)).ok()?));
    }
}

fn age(directory: &Path, days: u64) {
    for file in fs::read_dir(directory).unwrap() {
        File::open(file.unwrap().path())
            .unwrap()
            .set_modified(SystemTime::now() - Duration::from_hours(24 * days))
            .unwrap();
    }
}

/// Runs an agent that is expected to refuse.
fn refusal(name: &str, env: &[(&str, &str)]) -> Ended {
    let flags = ["agent", "--name", name, "--cluster-id", &cluster_id(), "--listen", "127.0.0.1:0"];
    with_input(command(&flags, env), b"")
}

/// Returns the problems and notes of `tidings status`.
fn problems(agent: &Agent) -> Vec<Value> {
    let list: Value = serde_json::from_str(&agent.run(&["status", "--json"]).out).unwrap();
    list["present"].as_array().unwrap().clone()
}

fn problem(agent: &Agent, code: &str) -> Option<Value> {
    problems(agent).into_iter().find(|problem| problem["code"] == code)
}

#[test]
fn three_agents_keep_all_that_they_confirmed_through_restarts_without_a_pause() {
    let hosts = ["a", "b", "c"].map(Host::new);
    // As in Getting started, the first has no seed.
    let start = |index: usize| hosts[index].start(&["--seed", &hosts[0].address][..2 * index.min(1)]);
    let mut agents = [0, 1, 2].map(|index| Some(start(index).opened()));

    // An empty order kills all at once.
    for (round, order) in [&[0, 1, 2][..], &[], &[2, 1, 0], &[], &[1, 0, 2]].into_iter().enumerate() {
        for (agent, host) in agents.iter().flatten().zip(&hosts) {
            agent.set("round", &round.to_string());
            agent.set(&format!("agent.instance.orders/r{round}"), "127.0.0.1:80");
            assert_eq!(agent.run(&["drain", "orders", &format!("r{round}"), "--force"]).code, Some(0));
            agent.share(host.name, &round.to_string());
        }

        if order.is_empty() {
            agents.iter().flatten().for_each(|agent| agent.process.signal(Signal::KILL));
            drop(agents);
            agents = [0, 1, 2].map(|index| Some(start(index)));
        }
        for &index in order {
            agents[index].take().unwrap().stop();
            agents[index] = Some(start(index));
        }

        let shared = Value::from_iter(hosts.iter().map(|host| (host.name, round.to_string())));
        agents = agents.map(|agent| agent.map(Agent::opened));
        for agent in agents.iter().flatten() {
            assert_eq!(values(agent)["round"], round.to_string());
            eventually("all shared keys", || (agent.shared() == shared).then_some(()));
            eventually("all drained instances", || {
                let service = agent.call("GET", "/v1/services/orders", b"").json;
                let drained = service["instances"].as_array()?.iter().filter(|it| it["state"] == "drained");
                (drained.count() == 3 * (round + 1)).then_some(())
            });
        }
    }
}

#[test]
fn dead_member_is_a_problem_after_any_restart_until_it_is_forgotten() {
    let hosts = ["a", "b"].map(Host::new);
    let start = |host: &Host| host.start(&["--seed", &hosts[0].address, "--seed", &hosts[1].address]);
    let [a, b] = hosts.each_ref().map(start);
    let dead = Agent::joining("db", &a, &["--set", "service.db=127.0.0.1:5432"]);
    hosts.iter().for_each(|host| host.waits_for_file("history.sqlite", "present/db"));
    drop(dead);
    for agent in [&a, &b] {
        eventually("the death", || problem(agent, "member-dead"));
    }

    a.stop();
    let a = start(&hosts[0]);
    let listed = a.waits_for("db", "dead");
    assert!(listed.to_string().contains("refus"), "{listed}");
    let mut events =
        a.send("GET /v1/events?since_s=60&member=db HTTP/1.1\r\nHost: localhost\r\n\r\n").lines().map(Result::unwrap);
    let event = events.find(|line| line.starts_with("data:") && line.contains("\"db\"")).unwrap();
    assert!(event.contains("\"fetched\":true"), "{event}");

    // Now nobody has the member to hand on.
    [a, b].into_iter().for_each(Agent::stop);
    let agents = hosts.each_ref().map(start);
    for agent in &agents {
        assert_eq!(eventually("the stored death", || problem(agent, "member-dead"))["members"], json!(["db"]));
        assert!(agent.run(&["members", "--state", "dead"]).out.contains("refus"));
        assert_eq!(agent.metric("tidings_members{state=\"dead\"}"), 1.0);
    }

    agents[0].run(&["forget", "--everywhere", "db"]).done();
    for agent in &agents {
        eventually("a good status", || (agent.run(&["status"]).code == Some(0)).then_some(()));
    }
}

/// Earlier versions store a member's address in one file, and its name and death in another.
#[test]
fn death_without_a_stored_id_is_one_missing_member() {
    let host = Host::new("first");
    let first = host.start(&[]);
    let dead = Agent::joining("db", &first, &[]);
    let address = field(&dead.ready, "address").to_owned();
    host.waits_for_file("members", &address);
    host.waits_for_file("history.sqlite", "present/db");
    drop(dead);
    eventually("the death", || problem(&first, "member-dead"));
    first.stop();
    fs::remove_file(host.directory().join("members.last")).unwrap();

    let first = host.start(&[]);
    let has_both = |it: &Value| ["db", &address].iter().all(|word| it["text"].as_str().unwrap().contains(word));
    let missing = eventually("the name and the address", || problem(&first, "member-missing").filter(has_both));
    assert_eq!(missing["members"], json!(["db"]));
    assert_eq!(missing["text"], format!("db is missing, and no member answers at {address}"));

    for command in missing["advice"].as_str().unwrap().lines().filter_map(|line| line.strip_prefix("tidings ")) {
        first.run(&Vec::from_iter(command.split(' '))).done();
    }
    eventually("a good status", || (first.run(&["status"]).code == Some(0)).then_some(()));
}

#[test]
fn agent_that_misses_a_member_confirms_nothing_until_it_is_forgotten() {
    let [host, other] = ["first", "peer"].map(Host::new);
    let first = host.start(&[]);
    let peer = other.start(&["--seed", &host.address]);
    host.waits_for_file("members.last", "peer");
    drop((first, peer));

    // Another cluster's agent answers there, so the first need not wait for a minute, and has no sign of a kill either.
    let _stranger = other.start(&["--cluster-id", "other"]);
    let first = host.start(&[]).opened();
    let calls = [&["broadcast", "x"][..], &["query", "x", "--wait", "100ms"], &["drain", "--force"]];
    for (call, words) in calls.into_iter().zip(["may be cut off", "may be cut off", "no other member has confirmed"]) {
        let refused = first.run(call);
        assert!(refused.code != Some(0) && refused.err.contains(words), "{call:?}: {}", refused.err);
    }

    first.run(&["forget", "peer"]).done();
    for call in [calls[0], calls[2]] {
        first.run(call).done();
    }
}

#[test]
fn yesterdays_members_on_this_machine_are_not_missed_but_todays_are() {
    let host = Host::new("first");
    let first = host.start(&[]);
    first.set("kept", "x");
    let peer = Agent::joining("peer", &first, &[]);
    host.waits_for_file("members", field(&peer.ready, "address"));
    host.waits_for_file("history.sqlite", "present/peer");
    drop((first, peer));

    let status = |agent: &Agent| agent.call("GET", "/v1/services/orders", b"").status;
    let first = host.start(&[]).opened();
    assert_eq!(status(&first), 503);
    drop(first);

    age(&host.directory(), 1);
    let first = host.start(&[]);
    eventually("a definite answer", || (status(&first) != 503).then_some(()));
    eventually("a good status", || (first.run(&["status"]).code == Some(0)).then_some(()));
    assert_eq!((&first.get("/v1/history")["lost_members"], &values(&first)["kept"]), (&json!(0), &json!("x")));
}

#[test]
fn flag_of_a_lone_agent_is_set_aside_in_a_cluster_but_begins_an_empty_map() {
    for cluster_has_flag in [true, false] {
        let production = Agent::sharing("production", &[]);
        if cluster_has_flag {
            production.share("flag", "production");
        }
        let host = Host::new("laptop");
        host.start(&[]).opened().share("flag", "laptop");

        let joined = host.start(&["--seed", field(&production.ready, "address")]).opened();
        if cluster_has_flag {
            eventually("the problem", || problem(&joined, "shared-foreign"));
            assert_eq!([joined.shared(), production.shared()], [0, 1].map(|_| json!({"flag": "production"})));
        } else {
            eventually("the flag", || (production.shared()["flag"] == "laptop").then_some(()));
        }
    }
}

#[test]
fn second_agent_of_a_name_is_told_of_its_namesake_and_others_start() {
    let host = Host::new("one");
    let first = host.start(&[]);
    first.set("mine", "x");
    refusal("one", &host.env()).failed(1, &["another process runs under this node's name, \"one\"", "--name"]);

    for (name, id) in [("One", &*cluster_id()), ("../name=one", &cluster_id()), ("one", "../other")] {
        let other = Agent::start_with(name, &["--cluster-id", id, "--http-allow-anonymous"], &host.env());
        assert_eq!(values(&other)["mine"], Value::Null);
    }
    assert_eq!(fs::read_dir(host.home.path().join(".local/state")).unwrap().count(), 1);
}

#[test]
fn new_cluster_id_names_what_the_former_one_has_stored() {
    let host = Host::new("one");
    let former = cluster_id() + "-former";
    let agent = host.start(&["--cluster-id", &former]).opened();
    agent.share("flag", "on");
    agent.set("role", "web");
    agent.run(&["drain"]).done();

    // As long as it runs, it is a namesake in another cluster.
    let flags = ["--cluster-id", "unrelated", "--shared", "--http-allow-anonymous"];
    let unrelated = Agent::start_with("one", &flags, &host.env()).opened();
    assert_eq!((unrelated.shared(), problem(&unrelated, "keys-left-behind")), (json!({}), None));
    agent.stop();

    let agent = host.start(&[]);
    agent.call("GET", "/v1/shared/flag", b"").is_problem(503, "not-ready", "tidings status");
    assert!(problem(&agent, "shared-lost").unwrap()["text"].as_str().unwrap().contains(&former));
    assert!(eventually("the notice", || agent.notice("keys-left-behind")).contains(&former));
    assert_eq!(values(&agent)["mode"], "maintenance");
    assert_eq!(agent.set_aside(), ["own role=web", "shared flag=on"]);
    agent.run(&["recover", "--restore"]).done();
    agent.stop();

    let agent = host.start(&[]).opened();
    let keys = values(&agent);
    assert_eq!(
        (agent.shared(), &keys["mode"], &keys["role"]),
        (json!({"flag": "on"}), &json!("maintenance"), &json!("web"))
    );
    eventually("a good status", || (agent.run(&["status"]).code == Some(0)).then_some(()));
}

#[test]
fn rolled_back_cluster_id_holds_the_map_and_names_the_newer_directory() {
    let host = Host::new("one");
    let agent = host.start(&[]).opened();
    agent.share("flag", "old");
    agent.share("gone", "x");
    agent.run(&["drain"]).done();
    agent.stop();

    let newer = cluster_id() + "-newer";
    let agent = host.start(&["--cluster-id", &newer]);
    assert_eq!(values(&agent)["mode"], "maintenance");
    agent.run(&["recover", "--restore"]).done();
    agent.run(&["undrain"]).done();
    let agent = agent.opened();
    agent.share("flag", "new");
    agent.unshare("gone");
    agent.stop();

    let agent = host.start(&[]);
    assert!(agent.notice("keys-left-behind").unwrap().contains("is drained, but was not"));
    agent.stop();
    // A restart must not end the problem.
    let agent = host.start(&[]);
    agent.call("GET", "/v1/shared/flag?stale", b"").is_problem(503, "not-ready", "tidings status");
    assert_eq!(agent.set_aside(), ["shared flag=new", "shared gone=(deleted)"]);
    agent.follow(&agent.status_with(&format!("cluster={newer}/name=one")), "--restore", &[]);
    assert_eq!(agent.opened().shared(), json!({"flag": "new"}));
}

#[test]
fn recreated_container_holds_its_map_and_names_the_former_directory_and_its_drain() {
    let host = Host::new("first");
    let agent = host.start(&[]).opened();
    agent.share("flag", "on");
    agent.run(&["drain"]).done();
    agent.stop();

    let start = || host.start_as("second", &["--listen", &host.address]);
    let agent = start();
    agent.call("GET", "/v1/shared/flag", b"").is_problem(503, "not-ready", "tidings status");
    let status = agent.status_with("with a drain");
    assert_eq!(status.matches(host.directory().to_str().unwrap()).count(), 2, "{status}");
    agent.follow(&status, "--restore", &[]);
    agent.stop();

    let agent = start().opened();
    assert_eq!((agent.shared(), &values(&agent)["mode"]), (json!({"flag": "on"}), &json!("maintenance")));
    eventually("a good status", || (agent.run(&["status"]).code == Some(0)).then_some(()));
    assert!(host.directory().join("keys.sqlite").exists());
}

#[test]
fn new_agent_neither_takes_nor_reports_the_directory_of_a_stopped_one() {
    let host = Host::new("web-1");
    let seed = ["--seed", &host.address];
    let first = host.start(&[]).opened();
    for (name, is_killed) in [("web-2", false), ("web-3", true), ("web-4", false)] {
        let agent = host.start_as(name, &seed).opened();
        assert_eq!((agent.set_aside(), &values(&agent)["role"]), (vec![], &Value::Null));
        assert!(problems(&agent).iter().all(|it| !it["advice"].as_str().unwrap().contains("recover")));

        agent.set("role", name);
        agent.share(&format!("{name}?copies=1&timeout_s=60"), "x");
        agent.run(&["drain"]).done();
        if is_killed { drop(agent) } else { agent.stop() }
    }

    // Their runs have overlapped, so the first agent's later writes are not those of a successor.
    let (address, second) = (own_address(), host.start_as("web-2", &seed).opened());
    assert_eq!(values(&second)["role"], "web-2");
    second.stop();
    first.share("later", "x");
    first.stop();
    assert_eq!(host.start_as("web-2", &["--listen", &address]).opened().set_aside(), [""; 0]);
}

#[test]
#[cfg(feature = "key")]
fn directory_of_another_cluster_is_ignored() {
    let (host, keys) = (Host::new("one"), tempfile::tempdir().unwrap());
    let start = |name: &str| {
        let key = format!("{}/{name}", keys.path().display());
        assert_eq!(crate::support::run(&["keygen", &key]).0, Some(0));
        let seed = Agent::sharing("seed", &["--key-file", &key]);
        (host.start_as(name, &["--key-file", &key, "--seed", field(&seed.ready, "address")]).opened(), seed)
    };
    let (agent, _seed) = start("one");
    agent.set("role", "web");
    agent.share("flag", "on");
    agent.stop();

    let (agent, _seed) = start("two");
    assert_eq!((agent.shared(), agent.set_aside()), (json!({}), vec![]));
}

#[test]
fn directory_without_keys_of_its_own_goes_after_a_week() {
    let host = Host::new("unused");
    let directory = |name: &str| host.directory().with_file_name(format!("name={name}"));
    let peer = Agent::sharing("peer", &[]);
    peer.share("flag", "on");
    let seed = ["--seed", field(&peer.ready, "address")];

    let names = ["empty", "recent", "keys", "backup", "running"];
    let [empty, recent, keys, backup, _running] = names.map(|name| host.start_as(name, &seed).opened());
    keys.set("role", "web");
    [empty, keys, backup, recent].into_iter().for_each(Agent::stop);
    fs::write(directory("backup").join("keys.bak"), "").unwrap();
    let lone = host.start_as("lone", &[]);
    lone.run(&["recover", "--discard"]).done();
    let lone = lone.opened();
    lone.share("only-here", "x");
    lone.stop();
    for name in ["empty", "keys", "backup", "running", "lone"] {
        age(&directory(name), 8);
    }
    age(&directory("recent"), 6);

    drop(host.start_as("new", &seed));
    let kept = ["empty", "recent", "keys", "backup", "running", "lone"].map(|name| directory(name).exists());
    assert_eq!(kept, [false, true, true, true, true, true]);
}

#[test]
fn directory_of_the_service_manager_comes_before_the_home() {
    let (host, provided) = (Host::new("one"), tempfile::tempdir().unwrap());
    let list = format!("{}:/dev/null", provided.path().display());
    Agent::start_with("one", &["--http-allow-anonymous"], &[host.env()[0], (STATE_DIRECTORY, &list)]).set("k", "v");

    assert!(provided.path().join(format!("cluster={}/name=one/keys.sqlite", cluster_id())).exists());
    assert_eq!(fs::read_dir(&host.home).unwrap().count(), 0);
}

#[test]
fn agent_without_a_writable_directory_starts_only_with_none_and_says_so() {
    let env = [(STATE_DIRECTORY, "")];
    refusal("one", &env).failed(1, &["data_dir /dev/null/", "data_dir = \"none\""]);

    let agent = Agent::start_with("one", &["--data-dir", "none"], &env);
    assert_eq!(problem(&agent, "no-data-dir").unwrap()["severity"], "note");
    eventually("a good status", || (agent.run(&["status"]).code == Some(0)).then_some(()));
    assert!(!Path::new("none").exists());
    assert_eq!(problem(&Agent::start("two", &[]), "no-data-dir"), None);
}

#[test]
#[ignore = "runs alone"]
fn backup_under_another_name_does_not_join_its_original() {
    let host = Host::new("original");
    let directory = host.directory();
    let original = host.start(&["--data-dir", directory.to_str().unwrap()]).opened();
    original.share("flag", "production");
    let peer = Agent::joining("peer", &original, &["--set", "service.orders=127.0.0.1:80"]);
    for (file, words) in [("members", "127.0.0.1"), ("history.sqlite", "original"), ("services.json", "orders")] {
        host.waits_for_file(file, words);
    }
    original.stop();

    // The last is the same node, which has only lost its keys.
    for (name, has_keys) in [("drill", true), ("drill", false), ("original", false)] {
        let copy = tempfile::tempdir().unwrap();
        for file in fs::read_dir(&directory).unwrap().map(Result::unwrap) {
            if has_keys || file.file_name() != "keys.sqlite" {
                fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
            }
        }

        let start = || Agent::sharing(name, &["--data-dir", copy.path().to_str().unwrap()]);
        if name == "original" {
            start().waits_for("peer", "live");
            continue;
        }
        for _ in 0..2 {
            let drill = start();
            assert_eq!(drill.shared()["flag"], "production");
            thread::sleep(Duration::from_millis(500));
            peer.call("GET", "/v1/nodes/drill/keys", b"").is_problem(404, "unknown-node", "drill");
            assert_eq!(drill.get("/v1/services")["services"], json!([]));
            drill.stop();
        }
    }
}
