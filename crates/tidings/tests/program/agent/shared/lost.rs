//! Tests of shared keys that an agent has lost or set aside, and of the advice that it prints.
#![cfg(feature = "data-dir")]

use std::fs;

use rustix::process::Signal;
use serde_json::json;
use tidings_services::internal::now_ms;

use super::restarts::join;
use crate::agent::Agent;
use crate::agent::data_dir::Directory;
use crate::support::{cluster_id, eventually, field, run};

impl Agent {
    #[track_caller]
    fn assert_refuses_shared_keys(&self) {
        let requests = ["GET /v1/shared/flag", "GET /v1/shared?stale", "PUT /v1/shared/flag", "GET /readyz"];
        for (method, path) in requests.map(|request| request.split_once(' ').unwrap()) {
            self.call(method, path, b"").is_problem(503, "not-ready", "tidings status");
        }
    }
}

fn with_flag() -> Directory {
    let directory = Directory::new();
    directory.sharing(&[]).share("flag", "on");
    directory
}

fn cut_short(directory: &Directory) {
    fs::OpenOptions::new().write(true).open(directory.map_file()).unwrap().set_len(3_000).unwrap();
}

fn give_later_format(directory: &Directory) {
    directory.connect_to_map().pragma_update(None, "user_version", 99).unwrap();
}

/// Even root cannot open a broken link.
fn make_unopenable(directory: &Directory) {
    fs::remove_file(directory.map_file()).unwrap();
    std::os::unix::fs::symlink("missing", directory.map_file()).unwrap();
}

#[test]
fn unreadable_only_copy_is_refused_until_the_operator_accepts_the_loss() {
    for (spoil, kept_as) in [
        (cut_short as fn(&Directory), "sqlite.damaged"),
        (give_later_format, "sqlite.unreadable-1"),
        (make_unopenable, "sqlite.unreadable-1"),
    ] {
        let directory = with_flag();
        spoil(&directory);
        let spoilt = fs::read(directory.map_file()).ok();

        // A restart must not end the problem.
        let first = directory.agent(&["--shared"]);
        first.assert_refuses_shared_keys();
        first.stop();
        let agent = directory.agent(&["--shared"]);
        let status = agent.status_with("shared.sqlite");
        assert!(status.contains("critical"), "{status}");
        let (code, _, err) = run(&["recover", "--restore", "--api", &agent.http()]);
        assert!(code == Some(1) && err.contains("backup"), "{err}");
        agent.assert_refuses_shared_keys();

        agent.follow(&status, "--discard", &[]);
        let agent = agent.opened();
        agent.share("new", "1");
        assert_eq!((agent.notice("shared-lost"), agent.notice("data-dir-failing")), (None, None));
        drop(agent);
        assert_eq!(directory.sharing(&[]).shared(), json!({"new": "1"}));
        assert!(fs::read(directory.map_file().with_extension(kept_as)).ok() == spoilt);
    }
}

#[test]
fn backup_that_replaces_a_damaged_file_is_served_without_a_restart() {
    let directory = with_flag();
    let backup = directory.map_file().with_extension("backup");
    fs::copy(directory.map_file(), &backup).unwrap();
    cut_short(&directory);

    let agent = directory.agent(&["--shared"]);
    let newcomer = Agent::joining("newcomer", &agent, &["--shared"]);
    agent.waits_for("newcomer", "live");
    agent.assert_refuses_shared_keys();
    fs::rename(backup, directory.map_file()).unwrap();
    let agents = [agent, newcomer].map(Agent::opened);
    assert_eq!(agents.each_ref().map(Agent::shared), [json!({"flag": "on"}), json!({"flag": "on"})]);
}

#[test]
fn healthy_peer_replaces_an_unreadable_copy() {
    let peer = Agent::sharing("peer", &[]);
    peer.share("flag", "on");
    for spoil in [cut_short, give_later_format] {
        let directory = Directory::new();
        let agent = join(&directory, &peer, &["--shared"]);
        agent.share("flag", "on");
        agent.stop();
        spoil(&directory);

        let agent = join(&directory, &peer, &["--shared"]);
        assert_eq!((agent.shared(), agent.notice("shared-lost")), (json!({"flag": "on"}), None));
        agent.stop();
    }
}

#[test]
fn keys_of_a_former_cluster_id_are_carried_over_or_dropped() {
    for (choice, expected) in [("--restore", json!({"flag": "on"})), ("--discard", json!({}))] {
        let directory = Directory::new();
        let (former, present) = (cluster_id() + "-former", cluster_id());
        let agent = directory.sharing(&["--cluster-id", &former]);
        agent.share("flag", "on");
        assert_eq!(run(&["drain", "--api", &agent.http()]).0, Some(0));
        agent.stop();

        directory.agent(&["--shared", "--cluster-id", &present]).stop();
        let agent = directory.agent(&["--shared", "--cluster-id", &present]);
        agent.assert_refuses_shared_keys();
        assert_eq!(agent.call("GET", "/v1/keys/mode", b"").status, 200, "the drain stands");
        let status = agent.status_with(&former);

        agent.follow(&status, choice, &[]);
        assert_eq!(agent.opened().shared(), expected);
        let agent = directory.sharing(&["--cluster-id", &present]);
        assert_eq!((agent.shared(), agent.notice("shared-set-aside")), (expected, None));
    }
}

#[test]
fn keys_that_one_agent_has_carried_over_end_the_problem_at_the_others() {
    let (first, second) = (with_flag(), Directory::new());
    fs::copy(first.map_file(), second.map_file()).unwrap();
    let id = cluster_id() + "-new";
    let one = first.agent(&["--shared", "--cluster-id", &id]);
    let flags = ["--shared", "--cluster-id", &id, "--data-dir", second.path(), "--seed", field(&one.ready, "address")];
    let two = Agent::start("two", &flags);
    two.waits_for("one", "live");
    two.assert_refuses_shared_keys();

    one.follow(&one.status_with("--restore"), "--restore", &[]);
    let two = two.opened();
    assert_eq!(two.shared(), json!({"flag": "on"}));
    eventually("the end of the notice", || two.notice("shared-set-aside").is_none().then_some(()));
}

/// Replaces the stored entries by as many deletions as the map keeps, and `flag`. That is quicker than to ask for each.
fn store_flood(directory: &Directory) {
    let mut file = directory.connect_to_map();
    let rows = file.transaction().unwrap();
    let cluster: String = rows.query_row("SELECT cluster_id FROM entries", [], |row| row.get(0)).unwrap();
    rows.execute("DELETE FROM entries WHERE key != 'flag'", []).unwrap();

    let stamp = now_ms() + 1;
    for key in (0..4_096).map(|number| format!("job/{number}")) {
        let text = |text: &str| [&(text.len() as u64).to_le_bytes(), text.as_bytes()].concat();
        let columns = [text(&cluster), text(&key), u64::MAX.to_le_bytes().to_vec(), text(&stamp.to_string())];
        let checksum = xxhash_rust::xxh3::xxh3_64(&columns.concat()).cast_signed();
        let row = (&cluster, &key, stamp.cast_signed(), checksum);
        rows.execute("INSERT INTO entries VALUES (?1, ?2, NULL, ?3, ?4)", row).unwrap();
    }
    rows.commit().unwrap();
}

#[test]
fn host_with_old_data_revives_nothing_and_its_own_value_can_be_restored() {
    let (old, current) = (with_flag(), Directory::new());
    let agent = old.sharing(&[]);
    agent.share("admins/eve", "yes");
    agent.share("only-here", "kept");
    agent.stop();
    fs::copy(old.map_file(), current.map_file()).unwrap();
    store_flood(&current);
    let peer = Agent::sharing("peer", &["--data-dir", current.path()]);

    // The answer to a write shows that the file has been stored.
    let returned = join(&old, &peer, &["--shared"]);
    assert_eq!(returned.shared(), json!({"flag": "on"}));
    returned.share("flag", "on");
    drop(returned);

    let returned = join(&old, &peer, &["--shared"]);
    let status = returned.status_with("set aside");
    let listing = format!("recover --api={}", status.split("--api=").nth(1).unwrap().lines().next().unwrap());
    let listed = returned.follow(&status, &listing, &[]);
    assert!(listed.contains("admins/eve") && listed.contains("only-here") && !listed.contains("flag"), "{listed}");
    let (code, _, err) = run(&["recover", "--restore", "only-here", "typo", "--api", &returned.http()]);
    assert!(code == Some(1) && err.contains("\"typo\""), "{err}");

    returned.follow(&status, &listing, &["--restore", "only-here"]);
    returned.follow(&status, "--discard", &[]);
    eventually("the restored value", || (peer.shared()["only-here"] == "kept").then_some(()));
    assert_eq!(peer.shared(), json!({"flag": "on", "only-here": "kept"}));
    assert_eq!(returned.get("/v1/recovery"), json!({"unreadable": null, "values": []}));
}

#[test]
fn write_without_a_disk_needs_a_second_member_unless_the_agent_is_alone() {
    for flags in [&["--shared"][..], &[]] {
        let one = Agent::sharing("one", &["--data-dir", "none"]);
        one.share("flag", "alone");
        let two = Agent::joining("two", &one, flags).opened();
        one.waits_for("two", "live");
        one.share("flag", "together");

        two.process.signal(Signal::STOP);
        let (code, _, err) = run(&["shared", "set", "flag", "cut off", "--api", &one.http()]);
        assert!(code == Some(1) && err.contains("the write stands"), "{code:?} {err}");
    }
}
