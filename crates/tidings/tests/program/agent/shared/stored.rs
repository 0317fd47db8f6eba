//! Tests of shared keys in the data directory.
#![cfg(feature = "data-dir")]

use std::path::PathBuf;
use std::time::Duration;
use std::{fs, thread};

use rusqlite::Connection;
use rustix::process::Signal;
use serde_json::json;

use crate::agent::Agent;
use crate::agent::data_dir::{Directory, FULL};
use crate::support::{DEADLINE, cluster_id, eventually, field, http_client, run};

impl Directory {
    pub(in crate::agent) fn sharing(&self, more: &[&str]) -> Agent {
        self.agent(&[&["--shared"], more].concat()).opened()
    }

    pub(in crate::agent) fn map_file(&self) -> PathBuf {
        self.store().with_file_name("shared.sqlite")
    }

    pub(super) fn connect_to_map(&self) -> Connection {
        let file = Connection::open(self.map_file()).unwrap();
        file.busy_timeout(DEADLINE).unwrap();
        file
    }

    fn has_stored(&self, value: &str) -> bool {
        let query = "SELECT count(*) > 0 FROM entries WHERE value = ?1";
        self.map_file().exists() && self.connect_to_map().query_row(query, [value], |row| row.get(0)).unwrap()
    }
}

#[test]
fn kills_lose_no_acknowledged_write_or_deletion() {
    let directory = Directory::new();
    let mut agent = directory.sharing(&[]);
    for kill in 0..5 {
        // Each writer counts up in a key of its own, so the commits are shared.
        let http = agent.http();
        let count = |key: &str| {
            let write =
                |n: &u64| http_client().put(format!("http://{http}/v1/shared/{key}")).send(format!("{kill} {n}"));
            (1..).take_while(|n| write(n).is_ok_and(|answer| answer.status() == 200)).last()
        };
        let acknowledged = thread::scope(|scope| {
            let writers = ["a", "b", "c"].map(|key| (key, scope.spawn(move || count(key))));
            agent.share("gone", "x");
            thread::sleep(Duration::from_millis(kill * 17));
            agent.unshare("gone");
            agent.process.signal(Signal::KILL);
            writers.map(|(key, writer)| (key, writer.join().unwrap()))
        });

        agent = directory.sharing(&[]);
        let held = agent.shared();
        assert!(held["gone"].is_null(), "kill {kill}");
        for (key, count) in acknowledged.into_iter().filter_map(|(key, count)| Some((key, count?))) {
            // The write that was under way may be stored or not.
            let allowed = [count, count + 1].map(|n| json!(format!("{kill} {n}")));
            assert!(allowed.contains(&held[key]), "kill {kill}: {key} after {count} writes: {held}");
        }
    }
}

#[test]
fn writes_of_others_are_stored_and_a_stale_disk_undoes_no_deletion() {
    let (stale, current) = (Directory::new(), Directory::new());
    let one = current.sharing(&[]);
    let start_other =
        |seed: &Agent| Agent::sharing("other", &["--data-dir", stale.path(), "--seed", field(&seed.ready, "address")]);
    let other = start_other(&one);
    one.share("gone", "x");
    eventually("the write on the other disk", || stale.has_stored("x").then_some(()));
    other.share("kept", "y");
    eventually("the write on the first disk", || current.has_stored("y").then_some(()));

    drop(other);
    one.unshare("gone");
    drop(one);
    // The agents come back at other ports.
    for directory in [&stale, &current] {
        let _ = fs::remove_file(directory.store().with_file_name("members"));
    }

    let one = current.sharing(&[]);
    assert_eq!(one.shared(), json!({"kept": "y"}));
    let other = start_other(&one);
    other.share("later?copies=1&timeout_s=60", "z");
    assert_eq!(
        [one.shared(), other.shared()],
        [json!({"kept": "y", "later": "z"}), json!({"kept": "y", "later": "z"})]
    );
}

#[test]
fn full_disk_stops_neither_the_start_nor_a_write_but_the_writer_is_told() {
    let directory = Directory::new();
    directory.sharing(&[]).share("stored", "x");

    let agent = directory.limited_agent(FULL, &["--shared", "--set", "service=up"]).opened();
    agent.call("PUT", "/v1/shared/new", b"y").is_problem(507, "not-durable", "the write stands");
    assert_eq!(agent.shared(), json!({"stored": "x", "new": "y"}));
    assert_eq!(agent.get("/v1/keys/service")["value"], "up");
    assert!(agent.get("/v1/members")["warnings"].to_string().contains("cannot store the shared keys"));
    drop(agent);

    let empty = Directory::new();
    let agent = empty.limited_agent(FULL, &["--shared"]).opened();
    agent.call("PUT", "/v1/shared/new", b"y").is_problem(507, "not-durable", "free space");
}

#[test]
fn blocked_file_delays_no_own_key_and_catches_up_by_itself() {
    let directory = Directory::new();
    let agent = directory.sharing(&[]);
    agent.share("k", "old");

    let blocker = directory.connect_to_map();
    blocker.execute_batch("BEGIN IMMEDIATE").unwrap();
    agent.call("PUT", "/v1/shared/k", b"new").is_problem(507, "not-durable", "shared.sqlite");
    agent.set("mode", "maintenance");
    assert!(agent.notice("data-dir-failing").is_some());

    drop(blocker);
    eventually("end of the notice", || agent.notice("data-dir-failing").is_none().then_some(()));
    drop(agent);
    assert_eq!(directory.sharing(&[]).shared(), json!({"k": "new"}));
}

#[test]
fn damaged_file_keeps_its_intact_rows_and_does_not_stop_the_start() {
    let directory = Directory::new();
    let agent = directory.sharing(&[]);
    agent.share("hit", "maintenance");
    agent.share("spared", "x");
    drop(agent);

    let intact = fs::read(directory.map_file()).unwrap();
    let mut other_value = intact.clone();
    other_value[intact.windows(11).position(|bytes| bytes == b"maintenance").unwrap()] = b'M';
    for (damaged, mut expected) in [(&other_value[..], json!({"spared": "x"})), (b"not a database", json!({}))] {
        fs::write(directory.map_file(), damaged).unwrap();
        let agent = directory.agent(&["--shared"]);
        assert_eq!(agent.call("POST", "/v1/recovery", br#"{"action": "discard"}"#).status, 200);
        let agent = agent.opened();
        assert_eq!(agent.shared(), expected);
        assert_eq!(agent.metric("tidings_data_dir_failures_total"), 1.0);
        agent.share("new", "y");
        agent.process.logs("shared.sqlite is damaged");
        drop(agent);

        assert!(fs::read(directory.map_file().with_extension("sqlite.damaged")).unwrap() == damaged);
        expected["new"] = "y".into();
        assert_eq!(directory.sharing(&[]).shared(), expected);
    }
}

#[test]
fn deletion_that_was_made_alone_is_not_restored_into_a_cluster() {
    let seed = Agent::sharing("seed", &[]);
    let peer = Agent::joining("peer", &seed, &["--shared"]).opened();
    peer.share("limit", "cluster");

    let directory = Directory::new();
    let lone = directory.sharing(&[]);
    assert_eq!(run(&["shared", "delete", "limit", "--api", &lone.http()]).0, Some(0));
    lone.share("trial", "lone");
    lone.stop();

    let agent = directory.sharing(&["--seed", field(&seed.ready, "address")]);
    let aside = eventually("a value that is set aside", || {
        agent.call("GET", "/v1/recovery", b"").json["values"].as_array().filter(|it| !it.is_empty()).cloned()
    });
    assert_eq!(Vec::from_iter(aside.iter().map(|it| it["key"].clone())), [json!("trial")]);
    assert_eq!(run(&["recover", "--restore", "--api", &agent.http()]).0, Some(0));
    assert_eq!(agent.shared(), json!({"limit": "cluster", "trial": "lone"}));
}

#[test]
fn unreadable_file_is_left_alone_and_merged_once_it_can_be_read() {
    let directory = Directory::new();
    let seed = Agent::start("seed", &[]);
    let flags = ["--seed", field(&seed.ready, "address")];
    directory.sharing(&flags).share("stored", "x");
    directory.connect_to_map().pragma_update(None, "user_version", 99).unwrap();
    let before = fs::read(directory.map_file()).unwrap();

    let peer = Agent::sharing("peer", &flags);
    peer.share("theirs", "z");
    let agent = directory.sharing(&flags);
    agent.call("PUT", "/v1/shared/new", b"y").is_problem(507, "not-durable", "format 99");
    assert!(fs::read(directory.map_file()).unwrap() == before);

    directory.connect_to_map().pragma_update(None, "user_version", 1).unwrap();
    eventually("the write on the disk", || directory.has_stored("y").then_some(()));
    assert_eq!(agent.shared(), json!({"stored": "x", "new": "y", "theirs": "z"}));
}

#[test]
fn stale_reads_fail_while_the_file_is_unreadable_or_damaged() {
    let directory = Directory::new();
    let seed = Agent::start("seed", &[]);
    let flags = ["--shared", "--seed", field(&seed.ready, "address")];
    directory.agent(&flags).opened().share("flag", "on");
    seed.process.signal(Signal::STOP);
    let start_refusing = || {
        let agent = directory.agent(&flags);
        for path in ["/v1/shared?stale", "/v1/shared/flag?stale"] {
            agent.call("GET", path, b"").is_problem(503, "not-ready", "not open");
        }
        agent
    };

    directory.connect_to_map().pragma_update(None, "user_version", 99).unwrap();
    let agent = start_refusing();
    directory.connect_to_map().pragma_update(None, "user_version", 1).unwrap();
    eventually("a stale answer", || {
        (agent.call("GET", "/v1/shared/flag?stale", b"").json["value"] == "on").then_some(())
    });
    drop(agent);

    fs::write(directory.map_file(), "not a database").unwrap();
    start_refusing();
}

#[test]
fn stored_keys_belong_to_their_cluster_and_not_to_their_host() {
    let directory = Directory::new();
    directory.sharing(&[]).share("k", "first");

    let peer = Agent::sharing("peer", &["--cluster-id", "other"]);
    peer.share("theirs", "z");
    let elsewhere = directory.sharing(&["--cluster-id", "other", "--seed", field(&peer.ready, "address")]);
    assert_eq!(elsewhere.shared(), json!({"theirs": "z"}));
    assert!(elsewhere.notice("shared-set-aside").unwrap().contains(&cluster_id()));
    elsewhere.share("k", "second");
    drop(elsewhere);

    drop(directory.agent(&[]));
    assert_eq!(Agent::sharing("renamed", &["--data-dir", directory.path()]).shared(), json!({"k": "first"}));
}

/// `tests/data-dirs/README.md` says how the sample was made.
#[test]
fn sample_with_shared_keys_loads_completely() {
    let directory = Directory::from_sample("1-shared");
    let mut expected = json!({"a/ü": "two\nlines\0", "empty": "", "long": "x".repeat(10_000), "position": "late"});
    let agent = directory.sharing(&[]);
    assert_eq!(agent.shared(), expected);
    assert_eq!(agent.get("/v1/shared/position")["stamp"], (1_u64 << 52) - 1);
    agent.call("PUT", "/v1/shared/gone?stamp=1", b"x").is_problem(409, "stale-stamp", "deletion");
    assert_eq!(agent.get("/v1/keys/mode")["value"], "maintenance");

    agent.share("new", "1");
    drop(agent);
    expected["new"] = "1".into();
    assert_eq!(directory.sharing(&[]).shared(), expected);
}
