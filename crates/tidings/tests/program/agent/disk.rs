//! Tests of files that are replaced or removed while the agent runs, and of a disk that fails or is slow.
#![cfg(feature = "data-dir")]

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::Agent;
use super::data_dir::{Directory, FULL, values};
use crate::support::{Running, eventually, http_client};

/// Returns the own keys that the tests set, and the shared keys.
fn state(agent: &Agent) -> [Value; 2] {
    let mut own = values(agent);
    own.as_object_mut().unwrap().retain(|key, _| !key.starts_with("cluster."));
    [own, agent.shared()]
}

#[test]
fn file_that_is_replaced_or_removed_loses_nothing() {
    type Disturb = fn(&Path, &Path);
    let disturbances: [(&str, Disturb); 4] = [
        ("mv", |file, old| fs::rename(old, file).unwrap()),
        ("cp", |file, old| _ = fs::copy(old, file).unwrap()),
        ("rm", |file, _| fs::remove_file(file).unwrap()),
        ("rm -r", |file, _| fs::rename(file.parent().unwrap(), file.parent().unwrap().with_extension("gone")).unwrap()),
    ];
    for ((how, disturb), name) in disturbances.into_iter().flat_map(|it| [(it, "keys.sqlite"), (it, "shared.sqlite")]) {
        let folder = tempfile::tempdir().unwrap();
        let (directory, old) = (folder.path().join("data"), folder.path().join("old"));
        let start = || Agent::sharing("one", &["--data-dir", directory.to_str().unwrap()]);
        let mut agent = start();

        // The first round ends with further writes and a kill, and the second with a clean stop.
        for (round, writes_again) in [(1, true), (2, false)] {
            agent.set("gone", "x");
            agent.share("gone", "x");
            let backup = rusqlite::Connection::open(directory.join(name)).unwrap();
            backup.execute("VACUUM INTO ?1", [old.to_str()]).unwrap();
            let theirs = fs::read(&old).unwrap();
            assert_eq!(agent.call("DELETE", "/v1/keys/gone", b"").status, 200);
            agent.unshare("gone");
            agent.set("round", &round.to_string());
            agent.share("round", &round.to_string());

            thread::sleep(Duration::from_millis(300));
            let _ = fs::remove_dir_all(directory.with_extension("gone"));
            disturb(&directory.join(name), &old);
            if writes_again {
                agent.run(&["drain"]).done();
                agent.share("later", "x");
                drop(agent);
            } else {
                agent.stop();
            }

            agent = start();
            let round = round.to_string();
            let expected = [json!({"mode": "maintenance", "round": round}), json!({"later": "x", "round": round})];
            assert_eq!((state(&agent), agent.set_aside()), (expected, vec![]), "{how} {name}, round {round}");
            let kept = fs::read(directory.join(format!("{name}.replaced-{round}"))).ok();
            assert!(kept == (!how.starts_with("rm")).then_some(theirs), "{how} {name}, round {round}");
            let _ = fs::remove_file(&old);
        }
    }
}

#[test]
fn idle_agent_restores_its_removed_directory_and_locks_it() {
    let directory = Directory::new();
    let agent = directory.sharing(&[]);
    agent.set("role", "web");
    agent.share("flag", "on");
    for name in ["lock", "keys.sqlite", "shared.sqlite"] {
        fs::remove_file(directory.store().with_file_name(name)).unwrap();
    }

    eventually("both files", || (directory.store().exists() && directory.map_file().exists()).then_some(()));
    directory.refuses(&["--name", "one"], 1, &["in use"]);
    assert_eq!(agent.notice("data-dir-failing"), None);
    drop(agent);
    assert_eq!(state(&directory.sharing(&[])), [json!({"role": "web"}), json!({"flag": "on"})]);
}

#[test]
fn backup_in_place_of_a_deleted_map_is_read() {
    for is_in_use in [false, true] {
        let directory = Directory::new();
        let agent = directory.sharing(&[]);
        agent.share("flag", "on");
        agent.stop();
        let backup = directory.map_file().with_extension("backup");
        fs::rename(directory.map_file(), &backup).unwrap();

        let agent = directory.sharing(&[]);
        eventually("the new file", || directory.map_file().exists().then_some(()));
        if is_in_use {
            agent.share("other", "x");
        }
        fs::rename(backup, directory.map_file()).unwrap();
        if is_in_use {
            eventually("the listed key", || (agent.set_aside() == ["shared flag=on"]).then_some(()));
            agent.run(&["recover", "--restore"]).done();
        }
        eventually("the key", || (agent.shared()["flag"] == "on").then_some(()));
        agent.stop();
        assert_eq!(directory.sharing(&[]).shared()["flag"], "on");
    }
}

#[test]
fn repeated_drain_is_not_confirmed_while_a_refused_undrain_may_be_on_the_disk() {
    let directory = Directory::new();
    directory.agent(&[]).run(&["drain"]).done();

    let agent = directory.limited_agent(FULL, &[]);
    assert_eq!(agent.call("PUT", "/v1/drain", b"").status, 200);
    agent.call("DELETE", "/v1/drain", b"").is_problem(507, "not-stored", "unchanged");
    agent.call("PUT", "/v1/drain", b"").is_problem(507, "not-stored", "unchanged");
}

#[test]
fn renewal_does_not_overtake_a_deletion_that_waits_for_the_disk() {
    let directory = Directory::new();
    let agent = directory.agent(&[]);
    let url = format!("{}/v1/keys/lease?ttl_s=600", agent.api());
    let renew = || assert_eq!(http_client().put(&url).send("x").unwrap().status(), 200);
    renew();

    let blocker = directory.connect();
    blocker.execute_batch("BEGIN IMMEDIATE").unwrap();
    let mut deletion = agent.send("DELETE /v1/keys/lease HTTP/1.1\r\nhost: localhost\r\n\r\n");
    eventually("the waiting commit", || (agent.metric("tidings_data_dir_write_seconds") > 0.3).then_some(()));
    thread::scope(|scope| {
        scope.spawn(renew);
        thread::sleep(Duration::from_millis(100));
        drop(blocker);
    });
    super::head(&mut deletion);

    drop(agent);
    assert_eq!(values(&directory.agent(&[])), json!({"lease": "x"}));
}

#[test]
fn writes_that_share_a_commit_stay_within_the_limits() {
    let directory = Directory::new();
    let flags = ["--limits-max-keys-per-node", "20"];
    let agent = directory.agent(&flags);
    let api = &agent.api();
    let statuses: Vec<_> = thread::scope(|scope| {
        let set = |key| http_client().put(format!("{api}/v1/keys/k{key}")).send("x").unwrap().status();
        let callers = Vec::from_iter((0..40).map(|key| scope.spawn(move || set(key))));
        callers.into_iter().map(|caller| caller.join().unwrap()).collect()
    });
    let confirmed = Value::from_iter((0..40).filter(|key| statuses[*key] == 200).map(|key| (format!("k{key}"), "x")));
    assert!((10..=20).contains(&confirmed.as_object().unwrap().len()), "{statuses:?}");

    drop(agent);
    assert_eq!(values(&directory.agent(&flags)), confirmed);
}

impl Directory {
    /// Starts the agent under strace, which applies `fault` to the calls on the two databases. Returns the file with its output.
    fn with_fault(&self, calls: &str, fault: &str) -> (Agent, tempfile::NamedTempFile) {
        let trace = tempfile::NamedTempFile::new().unwrap();
        let agent = Agent::start_by("one", &["--data-dir", self.path(), "--shared"], |args| {
            let mut strace = Command::new("strace");
            // With -D, the agent is the child that the test kills.
            strace.args([
                "-D",
                "-f",
                "--seccomp-bpf",
                "-e",
                &format!("trace={calls}"),
                "-e",
                &format!("inject={calls}:{fault}"),
            ]);
            for name in ["keys.sqlite", "keys.sqlite-journal", "shared.sqlite", "shared.sqlite-journal", ""] {
                strace.arg("-P").arg(format!("{}/{name}", self.path()).trim_end_matches('/'));
            }
            strace.arg("-o").arg(trace.path()).arg(env!("CARGO_BIN_EXE_tidings")).args(args);
            strace.stdout(Stdio::piped()).stderr(Stdio::piped());
            Running::spawn(strace)
        });
        (agent.opened(), trace)
    }
}

/// strace counts the calls of each thread, so each round strikes both databases.
#[test]
#[ignore = "needs strace; `.ci/run disk-faults` runs it"]
fn strace_error_at_each_write_and_fsync_leaves_the_last_confirmed_state() {
    for (calls, then_drains) in [("fsync", true), ("fsync", false), ("pwrite64", true), ("ftruncate", false)] {
        for turn in 1.. {
            let directory = Directory::new();
            let agent = directory.sharing(&[]);
            agent.run(&["drain"]).done();
            agent.share("flag", "old");
            agent.stop();

            let (agent, trace) = directory.with_fault(calls, &format!("error=EIO:when={turn}"));
            let mut is_drained = agent.call("DELETE", "/v1/drain", b"").status != 200;
            if then_drains {
                // Only the repetition of a refused change is of interest.
                is_drained = is_drained && agent.call("PUT", "/v1/drain", b"").status == 200;
            }
            let is_shared = agent.call("PUT", "/v1/shared/flag", b"new").status == 200;
            assert_eq!(values(&agent)["mode"] == "maintenance", is_drained, "{calls} {turn}");
            let has_struck = fs::read_to_string(trace.path()).unwrap().contains("INJECTED");
            drop(agent);

            let [own, shared] = state(&directory.sharing(&[]));
            assert_eq!(own["mode"] == "maintenance", is_drained, "{calls} {turn}");
            // A shared write stands even if the disk has refused it.
            assert!(shared["flag"] == "new" || (!is_shared && shared["flag"] == "old"), "{calls} {turn}: {shared}");
            if !has_struck {
                assert!(turn > 2, "{calls} is never called");
                break;
            }
        }
    }
}

#[test]
#[ignore = "needs strace; `.ci/run disk-faults` runs it"]
fn strace_slow_disk_serves_32_callers_ten_times_as_fast_as_one() {
    let directory = Directory::new();
    let (agent, _trace) = directory.with_fault("fsync", "delay_exit=5000");
    let http = agent.http();
    let writes_in_3_s = |callers: usize, kind: &str, keys: usize| {
        let (count, end) = (AtomicU32::new(0), Instant::now() + Duration::from_secs(3));
        let call = |caller: usize| {
            // An unoptimised HTTP client would take more processor time than the agent.
            let mut stream = TcpStream::connect(&http).unwrap();
            let head = format!("PUT /v1/{kind}/k{} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 12", caller % keys);
            for turn in (0..).take_while(|_| Instant::now() < end) {
                stream.write_all(format!("{head}\r\n\r\n{callers:02}{caller:02}{turn:08}").as_bytes()).unwrap();
                let mut answer = [0; 1_024];
                let length = stream.read(&mut answer).unwrap();
                assert!(answer.starts_with(b"HTTP/1.1 200"), "{}", answer[..length].escape_ascii());
                count.fetch_add(1, Ordering::Relaxed);
            }
        };
        thread::scope(|scope| (0..callers).for_each(|caller| _ = scope.spawn(move || call(caller))));
        count.into_inner()
    };

    for (kind, keys) in [("keys", 32), ("keys", 1), ("shared", 32)] {
        let [one, many] = [1, 32].map(|callers| writes_in_3_s(callers, kind, keys));
        eprintln!("{keys} {kind}: one caller makes {} writes a second, and 32 make {}", one / 3, many / 3);
        assert!(many >= 10 * one, "{keys} {kind}: {one} and {many} writes");
    }
}

#[test]
#[ignore = "needs strace; `.ci/run disk-faults` runs it"]
fn strace_hung_disk_delays_no_gossip_and_no_renewal() {
    let directory = Directory::new();
    let renew = |agent: &Agent| assert_eq!(agent.call("PUT", "/v1/keys/lease?ttl_s=600", b"x").status, 200);
    renew(&directory.sharing(&[]));

    let (agent, _trace) = directory.with_fault("fsync", "delay_enter=30000000");
    let began = Instant::now();
    let _waiting = ["keys", "shared"]
        .map(|kind| agent.send(&format!("PUT /v1/{kind}/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n")));
    let peer = Agent::joining("peer", &agent, &["--shared"]).opened();
    peer.share("flag?copies=1", "on");
    renew(&agent);

    eventually("the notice", || agent.notice("data-dir-slow"));
    assert_eq!((agent.shared(), &values(&agent)["k"]), (json!({"flag": "on", "k": ""}), &Value::Null));
    peer.waits_for("one", "live");
    assert!(began.elapsed() < Duration::from_secs(15), "{:?}", began.elapsed());
}

/// The process itself ends only once strace lets go of its threads, as with a disk that cannot be interrupted.
#[test]
#[ignore = "needs strace; `.ci/run disk-faults` runs it"]
fn strace_hung_disk_delays_neither_the_goodbye_nor_the_end_of_the_api() {
    let directory = Directory::new();
    directory.sharing(&[]).stop();
    let (agent, _trace) = directory.with_fault("fsync", "delay_enter=40000000");
    let began = Instant::now();
    let peer = Agent::joining("peer", &agent, &["--shared"]).opened();
    peer.share("flag?copies=1", "on");

    agent.process.signal(Signal::TERM);
    peer.waits_for("one", "left");
    eventually("the end of the API", || TcpStream::connect(agent.http()).err());
    assert!(began.elapsed() < Duration::from_secs(25), "{:?}", began.elapsed());
}
