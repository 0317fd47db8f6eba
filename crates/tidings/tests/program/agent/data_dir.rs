//! Tests of `--data-dir`.
#![cfg(feature = "data-dir")]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use rusqlite::Connection;
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_services::internal::now_ms;

use super::Agent;
use crate::support::{DEADLINE, Running, cluster_id, eventually, field, http_client, run};

pub(super) const FULL: &str = "trap '' XFSZ; ulimit -f 0";
const LEASE: &str = "/v1/keys/lease?ttl_s=600";

/// A data directory, and the id of its cluster.
pub(super) struct Directory(TempDir, String);

impl Directory {
    pub(super) fn new() -> Directory {
        Directory(tempfile::tempdir().unwrap(), cluster_id())
    }

    /// Copies a folder of `tests/data-dirs`.
    pub(super) fn from_sample(name: &str) -> Directory {
        let directory = Directory(tempfile::tempdir().unwrap(), "default-cluster".to_owned());
        for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data-dirs").join(name)).unwrap() {
            let file = file.unwrap();
            fs::copy(file.path(), directory.0.path().join(file.file_name())).unwrap();
        }
        directory
    }

    pub(super) fn path(&self) -> &str {
        self.0.path().to_str().unwrap()
    }

    pub(super) fn store(&self) -> PathBuf {
        self.0.path().join("keys.sqlite")
    }

    /// Starts the agent. Dropping it sends SIGKILL.
    pub(super) fn agent(&self, more: &[&str]) -> Agent {
        Agent::start("one", &self.flags(more))
    }

    /// Starts the agent after these shell commands. A limit on the size of files stands in for a full disk, which needs
    /// root.
    pub(super) fn limited_agent(&self, limits: &str, more: &[&str]) -> Agent {
        self.undo_interrupted_commits();
        Agent::start_by("one", &self.flags(more), |args| {
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("{limits}; exec \"$@\""), "sh", env!("CARGO_BIN_EXE_tidings")]);
            shell.args(args).stdout(Stdio::piped()).stderr(Stdio::piped());
            Running::spawn(shell)
        })
    }

    /// A killed agent may have left a commit half done. To undo it, SQLite overwrites pages. A full disk allows that, but
    /// a limit on the size of files does not.
    fn undo_interrupted_commits(&self) {
        let files = fs::read_dir(self.0.path()).unwrap().map(|file| file.unwrap().path());
        for file in files.filter(|file| file.extension().is_some_and(|it| it == "sqlite")) {
            Connection::open(file).unwrap().execute_batch("BEGIN IMMEDIATE; COMMIT").unwrap();
        }
    }

    fn flags<'a>(&'a self, more: &[&'a str]) -> Vec<&'a str> {
        let mut flags = [&["--data-dir", self.path()], more].concat();
        if !more.contains(&"--cluster-id") {
            flags.extend(["--cluster-id", &self.1]);
        }
        flags
    }

    pub(super) fn connect(&self) -> Connection {
        let store = Connection::open(self.store()).unwrap();
        store.busy_timeout(DEADLINE).unwrap();
        store
    }

    fn stored_expiry(&self, key: &str) -> Option<i64> {
        self.connect().query_row("SELECT max(expires_ms) FROM keys WHERE key = ?1", [key], |row| row.get(0)).unwrap()
    }

    /// Asserts that the agent exits with `code` and says `words`, and that the store is unchanged.
    #[track_caller]
    pub(super) fn refuses(&self, more: &[&str], code: i32, words: &[&str]) {
        let before = fs::read(self.store()).unwrap();
        let (ended, _, err) = run(&[&["agent", "--listen", "127.0.0.1:0"], &self.flags(more)[..]].concat());
        assert_eq!(ended, Some(code), "{err}");
        assert!(words.iter().all(|word| err.contains(word)), "{err}");
        assert!(fs::read(self.store()).unwrap() == before);
    }
}

impl Agent {
    pub(super) fn stop(mut self) {
        self.process.signal(Signal::TERM);
        self.process.wait();
    }

    /// Returns what is set aside, as in `own role=web`.
    pub(super) fn set_aside(&self) -> Vec<String> {
        let spell = |it: &Value| {
            let kind = if it["shared"] == true { "shared" } else { "own" };
            format!("{kind} {}={}", it["key"].as_str().unwrap(), it["value"].as_str().unwrap_or("(deleted)"))
        };
        self.get("/v1/recovery")["values"].as_array().unwrap().iter().map(spell).collect()
    }

    /// Waits until `tidings status` prints `words`, and returns all that it has printed.
    pub(super) fn status_with(&self, words: &str) -> String {
        eventually(words, || {
            let (code, out, _) = run(&["status", "--api", &self.http()]);
            (code == Some(6) && out.contains(words)).then_some(out)
        })
    }

    /// Runs the command of `status` that ends in `ending`, as printed, with `more` words. Returns its output.
    #[track_caller]
    pub(super) fn follow(&self, status: &str, ending: &str, more: &[&str]) -> String {
        let mut commands = status.lines().filter_map(|line| line.trim().strip_prefix("tidings "));
        let command = commands.find(|command| command.ends_with(ending)).unwrap_or_else(|| panic!("{status}"));
        assert!(command.contains(&self.http()), "{command}");
        let (code, out, err) = run(&[&command.split(' ').collect::<Vec<_>>()[..], more].concat());
        assert_eq!(code, Some(0), "{command}: {err}");
        out
    }
}

pub(super) fn values(agent: &Agent) -> Value {
    let keys = agent.get("/v1/keys");
    keys.as_object().unwrap().iter().map(|(key, held)| (key.clone(), held["value"].clone())).collect()
}

#[test]
fn stored_changes_win_until_their_setting_is_edited() {
    let directory = Directory::new();
    let settings = ["--set", "mode=serving", "--set", "canary=yes", "--set", "zone=a"];
    let agent = directory.agent(&settings);
    for (key, value) in [("mode", "maintenance"), ("extra", "a\0ü"), ("gone", "x")] {
        agent.set(key, value);
    }
    for path in ["/v1/keys/canary", "/v1/keys/gone"] {
        assert_eq!(agent.call("DELETE", path, b"").status, 200);
    }
    agent.call("PUT", "/v1/keys/tidings.x", b"").is_problem(400, "reserved-key", "tidings.");
    drop(agent);
    assert_eq!(values(&directory.agent(&settings)), json!({"mode": "maintenance", "extra": "a\0ü", "zone": "a"}));

    let edited = ["--set", "mode=new", "--set", "canary=yes", "--set", "extra=configured"];
    assert_eq!(values(&directory.agent(&edited)), json!({"mode": "new", "extra": "configured"}));
    assert_eq!(values(&directory.agent(&settings)), json!({"mode": "serving", "zone": "a"}));
}

#[test]
#[ignore = "runs alone"]
fn lifetimes_run_on_while_the_agent_is_down() {
    let directory = Directory::new();
    let agent = directory.agent(&["--set", "short=configured"]);
    assert_eq!(agent.call("PUT", "/v1/keys/short?ttl_s=1", b"x").status, 200);
    let began = Instant::now();
    assert_eq!(agent.call("PUT", "/v1/keys/long?ttl_s=8", b"x").status, 200);
    drop(agent);
    thread::sleep(Duration::from_secs(4));
    let agent = directory.agent(&["--set", "short=configured"]);
    assert_eq!(values(&agent), json!({"long": "x"}));
    eventually("end of the key", || (values(&agent) == json!({})).then_some(()));
    assert!((7.9..12.0).contains(&began.elapsed().as_secs_f64()), "{:?}", began.elapsed());
}

#[test]
fn restarted_agent_rejoins_while_its_only_seed_is_down() {
    let directory = Directory::new();
    let seed = Agent::start("seed", &[]);
    let other = Agent::joining("other", &seed, &[]);
    let address = field(&seed.ready, "address").to_owned();
    let mut agent = directory.agent(&["--seed", &address]);
    agent.waits_for("other", "live");
    agent.process.signal(Signal::TERM);
    agent.process.wait();
    other.waits_for("one", "left");
    seed.process.signal(Signal::STOP);
    directory.agent(&["--seed", &address]).waits_for("other", "live");
}

#[test]
fn unusable_store_fails_startup_and_is_left_untouched() {
    let directory = Directory::new();
    let agent = directory.agent(&[]);
    agent.set("mode", "maintenance");
    directory.refuses(&["--name", "one"], 1, &["in use", "its own directory"]);
    drop(agent);
    directory.refuses(&["--name", "one", "--limits-decode-max-value-bytes", "8"], 2, &["data_dir", "\"mode\""]);

    let intact = fs::read(directory.store()).unwrap();
    let mut other_value = intact.clone();
    other_value[intact.windows(11).position(|bytes| bytes == b"maintenance").unwrap()] = b'M';
    for damaged in [&[][..], b"not a database", &intact[..intact.len() / 2], &other_value] {
        fs::write(directory.store(), damaged).unwrap();
        directory.refuses(&["--name", "one"], 1, &[directory.path(), "is damaged", "move it away"]);
    }
    let mut later = intact;
    // The last byte of SQLite's user_version.
    later[63] = 99;
    fs::write(directory.store(), later).unwrap();
    directory.refuses(&["--name", "one"], 1, &["format 99", "later version"]);

    fs::remove_file(directory.store()).unwrap();
    assert_eq!(values(&directory.agent(&[])), json!({}));
}

#[test]
fn write_that_cannot_be_stored_is_refused_and_never_published() {
    let directory = Directory::new();
    let agent = directory.limited_agent("trap '' XFSZ; ulimit -f 64", &[]);
    agent.set("key", "old");
    let before = agent.get("/v1/keys");
    agent.call("PUT", "/v1/keys/key", &[b'x'; 60_000]).is_problem(507, "not-stored", "free space");
    assert_eq!(agent.get("/v1/keys"), before);
    agent.set("later", "fits");
    drop(agent);
    assert_eq!(values(&directory.agent(&[])), json!({"key": "old", "later": "fits"}));
}

#[test]
#[ignore = "runs alone"]
fn full_disk_refuses_changes_but_not_renewals() {
    let directory = Directory::new();
    let short = "/v1/keys/short?ttl_s=3";
    let mut agent = directory.agent(&[]);
    agent.set("mode", "serving");
    assert_eq!(agent.call("PUT", short, b"x").status, 200);
    agent.process.signal(Signal::TERM);
    agent.process.wait();

    let agent = directory.limited_agent(FULL, &[]);
    eventually("end of the key", || values(&agent)["short"].is_null().then_some(()));
    assert_eq!(agent.call("PUT", short, b"x").json["short"]["value"], "x");
    agent.set("mode", "serving");
    for (path, value) in [(short, b"y"), ("/v1/keys/short?ttl_s=4", b"x"), ("/v1/keys/short", b"x")] {
        agent.call("PUT", path, value).is_problem(507, "not-stored", "free space");
    }
    assert!(agent.notice("data-dir-failing").is_some());
    assert!(agent.metric("tidings_data_dir_failures_total") >= 3.0);
}

#[test]
fn lease_that_a_full_disk_has_lost_returns_with_its_next_renewal() {
    let directory = Directory::new();
    let renew = |agent: &Agent| agent.call("PUT", "/v1/keys/service.orders?ttl_s=3", b"127.0.0.1:81").status;
    assert_eq!(renew(&directory.agent(&[])), 200);
    let stored = directory.stored_expiry("service.orders").unwrap();

    let agent = directory.limited_agent(FULL, &[]);
    eventually("the stored expiry", || (renew(&agent) == 200 && now_ms() > stored.unsigned_abs()).then_some(()));
    drop(agent);

    let agent = directory.limited_agent(FULL, &[]);
    assert_eq!(values(&agent), json!({"agent.absent": "orders/default=lapsed"}));
    assert_eq!(renew(&agent), 200);
    assert_eq!(values(&agent), json!({"service.orders": "127.0.0.1:81"}));
}

#[test]
fn first_start_on_a_full_disk_publishes_the_settings_and_warns() {
    let directory = Directory::new();
    let agent = directory.limited_agent(FULL, &["--set", "role=web"]);
    eventually("notice", || agent.notice("data-dir-failing"));
    agent.call("PUT", "/v1/keys/new", b"x").is_problem(507, "not-stored", "free space");
    assert_eq!(values(&agent), json!({"role": "web"}));

    drop(agent);
    directory.agent(&[]).set("new", "x");
}

#[test]
fn renewal_passes_blocked_writes_and_is_stored_later() {
    let directory = Directory::new();
    let agent = directory.agent(&[]);
    assert_eq!(agent.call("PUT", LEASE, b"x").status, 200);
    let first = directory.stored_expiry("lease").unwrap();

    // Each write now waits 2 s for the lock, so together they would take longer than a request may.
    let blocker = directory.connect();
    blocker.execute_batch("BEGIN IMMEDIATE").unwrap();
    let write = "PUT /v1/keys/other HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n";
    let _waiting: Vec<_> = (0..DEADLINE.as_secs()).map(|_| agent.send(write)).collect();
    eventually("notice", || agent.notice("data-dir-failing"));
    assert_eq!(agent.call("PUT", LEASE, b"x").status, 200);

    drop(blocker);
    eventually("new expiry", || directory.stored_expiry("lease").filter(|expiry| *expiry > first + 1_000));
    eventually("end of the notice", || agent.notice("data-dir-failing").is_none().then_some(()));
}

#[test]
fn clean_stop_stores_renewals_which_undo_no_later_change() {
    let directory = Directory::new();
    let mut agent = directory.agent(&[]);
    let renew = |key: &str| assert_eq!(agent.call("PUT", &format!("/v1/keys/{key}?ttl_s=600"), b"x").status, 200);
    ["changed", "deleted", "kept"].into_iter().for_each(renew);
    let first = directory.stored_expiry("kept").unwrap();

    thread::sleep(Duration::from_millis(300));
    renew("changed");
    agent.set("changed", "y");
    renew("deleted");
    assert_eq!(agent.call("DELETE", "/v1/keys/deleted", b"").status, 200);
    renew("kept");
    agent.process.signal(Signal::TERM);
    agent.process.wait();

    assert!(directory.stored_expiry("kept").unwrap() > first + 200);
    assert_eq!(values(&directory.agent(&[])), json!({"changed": "y", "kept": "x"}));
}

#[test]
fn expiry_is_stored_as_a_deletion_that_no_clock_can_undo() {
    let directory = Directory::new();
    let settings = ["--set", "hiding=configured"];
    let agent = directory.agent(&settings);
    for key in ["hiding", "plain"] {
        assert_eq!(agent.call("PUT", &format!("/v1/keys/{key}?ttl_s=0.5"), b"x").status, 200);
    }

    let stored = || directory.connect().query_row("SELECT count(value) FROM keys", [], |row| row.get::<_, i64>(0));
    eventually("store without values", || (stored().unwrap() == 0).then_some(()));
    drop(agent);
    assert_eq!(values(&directory.agent(&settings)), json!({}));
}

#[test]
fn renamed_or_cloned_host_takes_over_a_store_without_keys() {
    let directory = Directory::new();
    let image = Agent::start("image", &["--data-dir", directory.path(), "--cluster-id", "build"]);
    assert_eq!(image.call("PUT", "/v1/keys/expired?ttl_s=0.001", b"x").status, 200);
    drop(image);

    directory.agent(&[]).set("mode", "serving");
    assert_eq!(values(&directory.agent(&[])), json!({"mode": "serving"}));
}

#[test]
fn journal_of_a_crash_repairs_its_own_store_but_not_a_restored_backup() {
    for is_restored in [false, true] {
        let directory = Directory::new();
        let backup = directory.0.path().join("backup");
        let mut agent = directory.limited_agent("ulimit -c 0; ulimit -f 64", &[]);
        agent.set("key", "saved");
        directory.connect().execute("VACUUM INTO ?1", [backup.to_str()]).unwrap();
        agent.set("key", "later");

        // SIGXFSZ ends the agent once the commit has overwritten a part of the store.
        http_client().put(format!("http://{}/v1/keys/key", agent.http())).send(&[b'x'; 60_000]).unwrap_err();
        agent.process.wait();
        if is_restored {
            fs::copy(&backup, directory.store()).unwrap();
        }
        assert_eq!(values(&directory.agent(&[])), json!({"key": if is_restored { "saved" } else { "later" }}));
    }
}

#[test]
fn journal_of_a_crash_does_not_alter_a_store_that_was_cut_short() {
    for length in [0, 14, 5_000] {
        let directory = Directory::new();
        let mut agent = directory.limited_agent("ulimit -c 0; ulimit -f 64", &[]);
        agent.set("key", "saved");
        http_client().put(format!("http://{}/v1/keys/key", agent.http())).send(&[b'x'; 60_000]).unwrap_err();
        agent.process.wait();

        fs::write(directory.store(), &fs::read(directory.store()).unwrap()[..length]).unwrap();
        directory.refuses(&["--name", "one"], 1, &["is damaged"]);
    }
}

/// `tests/data-dirs/README.md` says how the sample was made.
#[test]
fn format_1_sample_store_loads_completely() {
    let directory = Directory::from_sample("1");
    // The agent must not dial the sample's member.
    let flags = "--dial-allowed 127.0.0.1/32:1 --set mode=serving --set canary=yes --set lease=none --set zone=b";
    let flags: Vec<_> = flags.split(' ').collect();
    let mut expected = json!({"mode": "maintenance", "zone": "b", "later": "x", "a/ü": "two\nlines\0", "empty": "", "long": "x".repeat(10_000)});
    let agent = directory.agent(&flags);
    assert_eq!(values(&agent), expected);
    agent.set("new", "1");
    drop(agent);
    expected["new"] = "1".into();
    assert_eq!(values(&directory.agent(&flags)), expected);
    assert!(!directory.0.path().join("members.damaged").exists());
}

#[test]
fn ten_kills_lose_no_acknowledged_write() {
    kill_during_writes(10);
}

#[test]
#[ignore = "takes half a minute; `.ci/run kills` runs it"]
fn two_hundred_kills_lose_no_acknowledged_write() {
    kill_during_writes(200);
}

fn kill_during_writes(kills: u64) {
    let directory = Directory::new();
    let mut writers = ["a", "b", "c"].map(|name| Writer { name, acknowledged: 0 });
    let mut agent = directory.agent(&[]);
    for kill in 0..kills {
        let http = agent.http();
        thread::scope(|scope| {
            for writer in &mut writers {
                writer.write(&http).unwrap();
                scope.spawn(|| while writer.write(&http).is_ok() {});
            }
            thread::sleep(Duration::from_micros(kill * 7_919 % 50_000));
            agent.process.signal(Signal::KILL);
        });
        agent = directory.agent(&[]);
        let values: BTreeMap<String, String> = serde_json::from_value(values(&agent)).unwrap();
        for writer in &writers {
            let mut held = values.clone();
            held.retain(|key, _| key.starts_with(writer.name));
            // The write that was under way may be stored or not.
            let allowed = [writer.acknowledged, writer.acknowledged + 1].map(|steps| writer.state_after(steps));
            assert!(allowed.contains(&held), "kill {kill}: {} after {} writes", writer.name, writer.acknowledged);
        }
    }
}

/// Sets, overwrites and deletes its own keys in a fixed sequence.
struct Writer {
    name: &'static str,
    acknowledged: usize,
}

impl Writer {
    fn step(&self, step: usize) -> (String, Option<String>) {
        let value = if step % 5 == 4 { None } else { Some(format!("{step} ").repeat(1 + step * 131 % 1_500)) };
        (format!("{}{}", self.name, step % 13), value)
    }

    fn state_after(&self, steps: usize) -> BTreeMap<String, String> {
        let last: BTreeMap<_, _> = (0..steps).map(|step| self.step(step)).collect();
        last.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
    }

    fn write(&mut self, http: &str) -> Result<(), ureq::Error> {
        let (key, value) = self.step(self.acknowledged);
        let url = format!("http://{http}/v1/keys/{key}");
        match value {
            Some(value) => assert_eq!(http_client().put(url).send(value)?.status(), 200),
            None => assert!([200, 404].contains(&http_client().delete(url).call()?.status().as_u16())),
        }
        self.acknowledged += 1;
        Ok(())
    }
}

#[test]
fn write_that_meets_a_stop_is_told_that_the_agent_is_leaving() {
    let directory = Directory::new();
    let mut agent = directory.agent(&[]);
    // A peer that does not confirm the goodbye keeps the agent leaving.
    let peer = Agent::joining("two", &agent, &[]);
    agent.waits_for("two", "live");
    peer.process.signal(Signal::STOP);

    let api = agent.api();
    let first_refusal = |writer: usize| {
        let client = http_client();
        let put = |turn: u32| client.put(format!("{api}/v1/keys/k{writer}")).send(turn.to_string());
        let mut refused = (0..).map_while(|turn| put(turn).ok()).find(|answer| answer.status() != 200)?;
        refused.body_mut().read_to_string().ok()
    };
    thread::scope(|scope| {
        let writers = Vec::from_iter((0..20).map(|writer| scope.spawn(move || first_refusal(writer))));
        eventually("a write", || (agent.call("GET", "/v1/keys/k19", b"").status == 200).then_some(()));
        agent.process.signal(Signal::TERM);
        for refusal in writers.into_iter().filter_map(|writer| writer.join().unwrap()) {
            assert!(refusal.contains(r#""status":503,"code":"leaving""#), "{refusal}");
        }
        agent.process.wait();
    });
}

#[test]
fn huge_journal_is_not_read_whole() {
    let directory = Directory::new();
    directory.agent(&[]).set("role", "web");
    directory.undo_interrupted_commits();
    let journal = fs::File::create(directory.0.path().join("keys.sqlite-journal")).unwrap();
    journal.set_len(1 << 30).unwrap();

    let agent = directory.agent(&[]);
    assert_eq!(agent.get("/v1/keys/role")["value"], "web");
    if cfg!(target_os = "linux") {
        let status = fs::read_to_string(format!("/proc/{}/status", agent.process.child().id())).unwrap();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB")).unwrap();
        assert!(peak.trim().parse::<u32>().unwrap() < 500_000, "{peak} kB");
    }
}
