//! Tests of stored shared keys that meet another cluster, or none, and of what the operator is told.
#![cfg(feature = "data-dir")]

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::path::Path;

use rustix::process::Signal;
use serde_json::json;

use crate::agent::Agent;
use crate::agent::data_dir::Directory;
use crate::support::{Running, eventually, field, run};

pub(super) fn join(directory: &Directory, seed: &Agent, more: &[&str]) -> Agent {
    directory.agent(&[&["--seed", field(&seed.ready, "address")], more].concat()).opened()
}

/// Returns the directory of an agent that has set `flag`, deleted `limit`, and left its cluster.
fn used_in_staging() -> Directory {
    let staging = Agent::sharing("staging", &[]);
    let directory = Directory::new();
    let agent = join(&directory, &staging, &["--shared"]);
    agent.share("flag", "staging");
    agent.unshare("limit");
    agent.stop();
    directory
}

#[test]
fn moved_host_sets_its_keys_aside_until_the_operator_merges_them() {
    let production = Agent::sharing("production", &[]);
    production.share("flag", "production");
    production.share("limit", "7");
    let directory = used_in_staging();

    // After this run, the seeds are no longer new.
    join(&directory, &production, &[]).stop();
    for _ in 0..2 {
        let moved = join(&directory, &production, &["--shared"]);
        assert_eq!(moved.shared(), json!({"flag": "production", "limit": "7"}));
        assert!(eventually("the notice", || moved.notice("shared-foreign")).contains("another cluster"));
        // The answer shows that the file has been replaced.
        moved.share("limit", "7");
        moved.stop();
    }
    assert_eq!(production.shared()["flag"], "production");

    let merged = join(&directory, &production, &["--shared"]);
    assert_eq!(merged.set_aside(), ["shared flag=staging"]);
    merged.follow(&merged.status_with("another cluster"), "--restore", &[]);
    eventually("the merge", || (production.shared()["flag"] == "staging").then_some(()));
    assert_eq!(merged.notice("shared-foreign"), None);
}

/// `tests/data-dirs/README.md` says how the sample was made.
#[test]
fn sample_of_a_moved_host_lists_the_keys_of_both_its_clusters() {
    let third = Agent::sharing("third", &["--cluster-id", "default-cluster"]);
    third.share("limit", "7");
    let directory = Directory::from_sample("1-moved");

    for _ in 0..2 {
        let moved = join(&directory, &third, &["--shared"]);
        moved.share("limit", "7");
        assert_eq!(
            BTreeSet::from_iter(moved.set_aside()),
            ["shared flag=first", "shared flag=second", "shared other=x"].map(String::from).into()
        );
        assert_eq!(moved.shared(), json!({"limit": "7"}));
        moved.stop();
    }
    assert!(!Path::new(directory.path()).join("shared.sqlite.foreign-1").exists());
}

#[test]
fn keys_of_a_lone_agent_lose_when_it_joins_and_can_be_restored() {
    for restarts in [false, true] {
        let production = Agent::sharing("production", &[]);
        let _peer = Agent::joining("peer", &production, &["--shared"]).opened();
        production.share("payments?copies=1", "live");
        production.share("limit?copies=1", "7");

        let directory = Directory::new();
        let mut lone = directory.agent(&["--shared"]).opened();
        lone.share("payments", "sandbox");
        lone.share("new", "1");
        lone.unshare("limit");
        if restarts {
            drop(lone);
            lone = directory.agent(&["--shared"]).opened();
        }

        assert_eq!(lone.call("POST", "/v1/join", field(&production.ready, "address").as_bytes()).status, 200);
        for agent in [&lone, &production] {
            let merged = json!({"limit": "7", "new": "1", "payments": "live"});
            eventually("the merge", || (agent.shared() == merged).then_some(()));
        }
        eventually("the notice", || lone.notice("shared-set-aside"));
        lone.run(&["recover", "--restore", "payments"]).done();
        eventually("the restored value", || (production.shared()["payments"] == "sandbox").then_some(()));
    }
}

#[test]
fn cluster_with_new_seeds_keeps_its_keys() {
    let seed = Agent::sharing("seed", &[]);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let directory = used_in_staging();

    // A run that never opens its map must leave the file alone.
    directory.agent(&["--shared", "--seed", &silent.local_addr().unwrap().to_string()]).stop();
    let mut agent = join(&directory, &seed, &["--shared"]);
    assert_eq!((agent.shared(), agent.notice("shared-foreign")), (json!({"flag": "staging"}), None));

    seed.process.logs("begins an empty shared map");
    agent.process.logs("the shared map is open");
    assert!(!agent.process.log().contains("begins an empty shared map"));
}

#[test]
fn stale_reads_answer_from_the_disk_while_the_seeds_are_away() {
    let directory = Directory::new();
    let read = |agent: &Agent, verb| run(&["shared", verb, "flag", "--stale", "--api", &agent.http()]);
    let seed = Agent::start("seed", &[]);
    let agent = join(&directory, &seed, &["--shared"]);
    agent.share("flag", "on");
    assert_eq!(read(&agent, "get").2, "");
    drop(agent);

    seed.process.signal(Signal::STOP);
    let agent = directory.agent(&["--shared", "--seed", field(&seed.ready, "address")]);
    agent.call("GET", "/v1/shared/flag?stale=false", b"").is_problem(503, "not-ready", "not open");
    agent.call("GET", "/v1/shared/other?stale", b"").is_problem(404, "unknown-shared-key", "stale copy");
    for verb in ["get", "list"] {
        let (code, out, err) = read(&agent, verb);
        assert!(code == Some(0) && out.contains("on") && err.contains("stale"), "{out}{err}");
    }
}

/// `tests/data-dirs/README.md` says how the sample was made.
#[test]
fn stored_deletions_from_the_future_raise_a_notice_and_no_stamp() {
    let directory = Directory::from_sample("1-future-deletions");
    let agent = directory.agent(&["--shared", "--cluster-id", "future-deletions"]).opened();
    let deletion = agent.call("DELETE", "/v1/shared/flag", b"").json["stamp"].as_u64().unwrap();
    assert!(deletion < 1_800_000_000_000_000, "{deletion}");
    assert!(eventually("the notice", || agent.notice("shared-future-deletion")).contains("position"));
    eventually("the deletion's age", || {
        (agent.metric("tidings_shared_oldest_deletion_age_seconds") > 0.0).then_some(())
    });
}

#[test]
fn people_read_what_happened_to_a_shared_key() {
    let agent = Agent::sharing("one", &[]);
    agent.share("flags/cut", "on");
    let delete = |key| run(&["shared", "delete", key, "--api", &agent.http()]);
    let told = ["flags/cut", "flags/cat"].map(delete).map(|(code, out, _)| (code, out.contains("no such key")));
    assert_eq!(told, [(Some(0), false), (Some(0), true)]);

    let mut watch = Running::start(&["watch", "--since", "1h", "--api", &agent.http()]);
    for change in ["one set flags/cut = on", "one deleted flags/cut"] {
        let line = watch.line("a shared write", |line| line.contains("flags/cut"));
        assert!(line.ends_with(change), "{line}");
    }
}

#[test]
fn stale_reads_fail_while_the_stored_keys_are_withheld() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let directory = used_in_staging();
    let agent = directory.agent(&["--shared", "--seed", &silent.local_addr().unwrap().to_string()]);
    for path in ["/v1/shared?stale", "/v1/shared/flag?stale"] {
        agent.call("GET", path, b"").is_problem(503, "not-ready", "not open");
    }
}

/// Restarts a cluster of two with `seed`. Returns the agent that has stored `flag`, and what must outlive it.
fn move_pair_to(seed: &Agent) -> (Agent, (Agent, Directory)) {
    let fellow = Agent::sharing("fellow", &[]);
    let address = field(&fellow.ready, "address").to_owned();
    let directory = Directory::new();
    let agent = join(&directory, &fellow, &["--shared"]);
    agent.share("flag", "new");
    agent.stop();
    fellow.stop();

    let fellow = Agent::joining("fellow", seed, &["--shared", "--listen", &address]).opened();
    seed.waits_for("fellow", "live");
    (join(&directory, seed, &["--shared"]), (fellow, directory))
}

#[test]
fn former_members_keep_their_writes_with_a_new_seed() {
    let seed = Agent::sharing("seed", &[]);
    seed.share("flag?stamp=1", "old");
    let (agent, _rest) = move_pair_to(&seed);

    // The answer shows that the agent has decided.
    agent.share("other", "1");
    assert_eq!((agent.shared(), agent.notice("shared-foreign")), (json!({"flag": "new", "other": "1"}), None));
    eventually("the merge", || (seed.shared()["flag"] == "new").then_some(()));
}

#[test]
fn hosts_that_move_together_bring_no_keys_into_a_cluster_of_their_size() {
    let seed = Agent::sharing("seed", &[]);
    seed.share("flag?stamp=1", "old");
    let _other = Agent::joining("other", &seed, &[]);
    seed.waits_for("other", "live");
    let (agent, _rest) = move_pair_to(&seed);

    eventually("the notice", || agent.notice("shared-foreign"));
    assert_eq!(agent.shared(), json!({"flag": "old"}));
}

#[test]
fn common_default_does_not_make_two_clusters_one() {
    let [staging, production] = ["staging", "production"].map(|name| Agent::sharing(name, &[]));
    let directory = Directory::new();
    let agent = join(&directory, &staging, &["--shared"]);
    agent.share("flag", "staging");
    agent.share("limit?stamp=1", "7");
    production.share("limit?stamp=1", "7");
    agent.stop();

    let moved = join(&directory, &production, &["--shared"]);
    assert_eq!(moved.shared(), json!({"limit": "7"}));
    eventually("the notice", || moved.notice("shared-foreign"));
}

#[test]
fn reloaded_seed_that_has_answered_is_not_new_at_the_next_start() {
    let peer = Agent::sharing("peer", &[]);
    let seed = Agent::joining("seed", &peer, &[]);
    let settings = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    let flags = ["--shared", "--config", settings.path().to_str().unwrap()];
    let set_seed = |seed: &str| fs::write(&settings, format!("seeds = [{seed:?}]")).unwrap();

    let directory = Directory::new();
    set_seed(field(&peer.ready, "address"));
    let agent = directory.agent(&flags).opened();
    agent.share("flag", "on");
    set_seed(&field(&seed.ready, "address").replace("127.0.0.1", "localhost"));
    assert_eq!(agent.call("POST", "/v1/reload?settings=true", b"").status, 200);
    let stored = || fs::read_to_string(Path::new(directory.path()).join("members.seeds")).ok();
    eventually("the stored seed", || stored()?.find("localhost"));
    agent.stop();
    seed.stop();

    assert_eq!(directory.agent(&flags).opened().shared(), json!({"flag": "on"}));
}
