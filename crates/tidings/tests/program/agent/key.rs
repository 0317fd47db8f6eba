//! Agents whose cluster has a key.
#![cfg(all(unix, feature = "key"))]

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{env, fs, process};

use rustix::process::Signal;

use super::Agent;
use crate::support::{eventually, run};

/// A temporary folder for one test's key files.
struct Folder(PathBuf);

impl Folder {
    fn new(test: &str) -> Folder {
        let folder = env::temp_dir().join(format!("tidings-keygen-{test}-{}", process::id()));
        fs::create_dir_all(&folder).unwrap();
        Folder(folder)
    }

    /// Generates a key file and returns its path.
    fn key(&self, name: &str) -> String {
        let path = self.0.join(name).to_str().unwrap().to_owned();
        let (code, out, err) = run(&["keygen", &path]);
        assert_eq!((code, out.as_str(), err.as_str()), (Some(0), "", ""));
        path
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[test]
fn generated_key_file_is_private_and_never_overwrites() {
    let folder = Folder::new("new");
    let path = folder.key("key");
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let text = fs::read_to_string(&path).unwrap();
    let (code, _, err) = run(&["keygen", &path]);
    assert!(code == Some(1) && err.contains("choose another file"), "{err}");
    assert_eq!(run(&["keygen", "--if-missing", &path]).0, Some(0));
    assert_eq!(fs::read_to_string(&path).unwrap(), text);
    let other = folder.0.join("other").to_str().unwrap().to_owned();
    assert_eq!(run(&["keygen", "--if-missing", &other]).0, Some(0));
    assert_eq!(fs::read_to_string(&other).unwrap().trim().len(), 64);
    let (code, printed, _) = run(&["keygen"]);
    assert_eq!((code, printed.trim().len()), (Some(0), 64));
    assert_ne!(printed.trim(), text.trim());
}

#[test]
fn keyed_agents_form_a_cluster_and_rotate_on_sighup() {
    let folder = Folder::new("change");
    let (key, stranger) = (folder.key("key"), folder.key("stranger"));
    let mut one = Agent::start("one", &["--key-file", &key]);
    let two = Agent::joining("two", &one, &["--key-file", &key]);
    let stranger = Agent::joining("stranger", &one, &["--key-file", &stranger]);
    one.waits_for("two", "live");
    assert_eq!(one.get("/v1/stats")["encryption"], "key");
    eventually("the refusal", || (one.get("/v1/stats")["driver"]["key_refused"].as_u64()? >= 2).then_some(()));
    assert_eq!(stranger.get("/v1/members")["members"].as_array().unwrap().len(), 1);

    // First replace the only key, which would cut off the peer. Then add the new key after the old one.
    let old = fs::read_to_string(&key).unwrap();
    let new = run(&["keygen"]).1;
    let published = |agent: &Agent| agent.get("/v1/nodes/one/keys/cluster.key")["value"].clone();
    let before = published(&two);
    fs::write(&key, &new).unwrap();
    one.process.signal(Signal::HUP);
    fs::write(&key, old + &new).unwrap();
    one.process.signal(Signal::HUP);
    eventually("the new key's id at the other", || (published(&two) != before).then_some(()));
    one.process.signal(Signal::TERM);
    one.process.wait();
    let log = one.process.log();
    assert!(!log.contains(new.trim()), "the log shows a key");
    assert!(log.contains("were read again"), "{log}");
}

#[test]
fn each_step_of_a_rotation_names_the_keys_in_use() {
    let folder = Folder::new("steps");
    let key = folder.key("key");
    let agent = Agent::start("one", &["--key-file", &key]);
    let (old, new) = (fs::read_to_string(&key).unwrap(), run(&["keygen"]).1);

    for (keys, flags) in
        [(&[&*old, &*new][..], &["--settings"][..]), (&[&*new, &*old], &[]), (&[&*new], &["--settings"])]
    {
        fs::write(&key, keys.join("\n")).unwrap();
        let ids = Vec::from_iter(keys.iter().map(|key| key.parse::<tidings_tokio::core::Keys>().unwrap().ids()));
        let expected = format!("sends with {}, and accepts {}", ids[0], ids.join(", "));

        let (_, out, _) = run(&[&["reload", "--api", &agent.http()], flags].concat());
        assert!(out.trim_end().ends_with(&expected), "{out}");
        agent.process.logs(&expected);
    }
}

#[test]
fn scrape_of_the_gossip_port_is_no_wrong_key() {
    let folder = Folder::new("scrape");
    let agent = Agent::start("one", &["--key-file", &folder.key("key")]);
    super::scrape_gossip_port(&agent);
    assert_eq!(agent.get("/v1/stats")["driver"]["key_refused"], 0);

    let _keyless = Agent::joining("keyless", &agent, &[]);
    eventually("the refusal", || (agent.get("/v1/stats")["driver"]["key_refused"] != 0).then_some(()));
}

#[test]
fn world_readable_key_file_is_refused() {
    let folder = Folder::new("public");
    let key = folder.key("key");
    fs::set_permissions(Path::new(&key), fs::Permissions::from_mode(0o644)).unwrap();
    let (code, _, err) = run(&["agent", "--name", "one", "--listen", "127.0.0.1:0", "--key-file", &key]);
    assert!(code == Some(2) && err.contains("chmod 640"), "{code:?} {err}");
    for remedy in ["Docker Swarm", "defaultMode: 0440", "allow_world_readable_key"] {
        assert!(err.contains(remedy), "{err}");
    }
    let allowing = Agent::start("one", &["--key-file", &key, "--allow-world-readable-key"]);
    assert_eq!(allowing.get("/v1/stats")["encryption"], "key");
}

#[test]
fn a_secret_in_the_wrong_place_is_never_printed() {
    let folder = Folder::new("misplaced");
    let file = |name: &str, text: String| {
        fs::write(folder.0.join(name), text).unwrap();
        folder.0.join(name).to_str().unwrap().to_owned()
    };
    for secret in [run(&["keygen"]).1.trim(), "k/8CAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="] {
        let pem = format!("--tls-key=-----BEGIN PRIVATE KEY-----\n{secret}\n-----END PRIVATE KEY-----");
        let files = [
            file("key", format!("{secret}\n")),
            file("quoted", format!("key_file = '{secret}'")),
            file("unquoted", format!("\nkey_file = {secret}\n")),
            file("list", format!("key_file = ['{secret}']")),
        ];
        let flags = [
            vec!["--key-file", secret],
            vec!["--http-token-file", secret],
            vec![&pem, "--tls-certificates", secret, "--tls-authorities", secret, "--tls-name", "one"],
            vec!["--config", secret],
        ];
        for flags in flags.into_iter().chain(files.iter().map(|file| vec!["--config", file])) {
            for (command, may_pass) in [(&["agent"][..], false), (&["agent", "--print-config"], true)] {
                let (code, out, err) = run(&[command, &["--name", "one", "--listen", "127.0.0.1:0"], &flags].concat());
                assert!(code == Some(2) || may_pass, "{flags:?}: {code:?}");
                assert!(err.contains("not shown") && !(out + &err).contains(&secret[4..20]), "{flags:?}: {err}");
            }
        }
    }
}

/// Follows the steps in docs/operations.md.
#[test]
#[ignore = "runs alone"]
fn a_forced_reload_shuts_a_member_out() {
    let folder = Folder::new("force");
    let (key, kept) = (folder.key("key"), folder.key("kept"));
    let (old, new) = (fs::read_to_string(&kept).unwrap(), fs::read_to_string(&key).unwrap());
    fs::write(&key, &old).unwrap();
    let one = Agent::start("one", &["--key-file", &key]);
    let two = Agent::joining("two", &one, &["--key-file", &key]);
    let out = Agent::joining("out", &one, &["--key-file", &kept]);
    for agent in [&one, &two] {
        for name in ["one", "two", "out"] {
            agent.waits_for_member(name, |member| member["state"] == "live" && member["keys"] == 1);
        }
    }
    let reload = |agent: &Agent, flags: &[&str]| run(&[&["reload", "--api", &agent.http()], flags].concat());
    let step = |lines: [&str; 2], flags: &[&str]| {
        fs::write(&key, lines.concat()).unwrap();
        assert_eq!([&one, &two].map(|agent| reload(agent, flags).0), [Some(0); 2], "{flags:?}");
    };
    step([&old, &new], &[]);
    fs::write(&key, &new).unwrap();
    let (code, _, err) = reload(&one, &[]);
    assert!(code == Some(1) && err.contains("\"out\"") && err.contains("tidings reload --force"), "{err}");
    one.call("POST", "/v1/reload?force=perhaps", b"").is_problem(400, "bad-query", "force");
    step([&new, &old], &["--force"]);
    step([&new, ""], &["--force"]);
    one.waits_for("out", "dead");
    out.waits_for("one", "dead");
    one.waits_for("two", "live");
    assert!(one.process.logs("forced change").contains("out"));
}

/// A key left in memory could leak through a core dump or swap. The test scans its own agent's memory.
#[cfg(target_os = "linux")]
#[test]
fn the_text_of_a_key_does_not_stay_in_memory() {
    use std::os::unix::fs::FileExt;

    let folder = Folder::new("wiped");
    let key = folder.key("key");
    let secret = fs::read_to_string(&key).unwrap();
    // The allocator soon overwrites the start of a freed block, so put the key far into the file.
    fs::write(&key, format!("#{}\n{secret}", " ".repeat(60_000))).unwrap();
    let agent = Agent::start("one", &["--key-file", &key]);
    assert_eq!(agent.call("POST", "/v1/reload", b"").status, 200);
    let process = format!("/proc/{}", agent.process.child().id());
    let memory = fs::File::open(format!("{process}/mem")).unwrap();
    let mut has_path = false;
    for line in fs::read_to_string(format!("{process}/maps")).unwrap().lines().filter(|line| line.contains(" rw")) {
        let mut bounds = line.split(['-', ' ']).map(|bound| u64::from_str_radix(bound, 16).unwrap());
        let (start, end) = (bounds.next().unwrap(), bounds.next().unwrap());
        let mut bytes = vec![0; usize::try_from(end - start).unwrap()];
        // The read can fail, because a thread's stack may have been unmapped since.
        if memory.read_exact_at(&mut bytes, start).is_ok() {
            let text = String::from_utf8_lossy(&bytes);
            assert!(!text.contains(secret.trim()), "the key is in {line}");
            has_path |= text.contains(&key);
        }
    }
    assert!(has_path, "the scan should find the key file's path");
}

/// Checks the log, and the notices that `tidings members` and the web page show.
#[test]
fn unauthenticated_cluster_causes_one_warning() {
    let folder = Folder::new("open");
    let closed = folder.key("key");
    let half = folder.0.join("half").to_str().unwrap().to_owned();
    fs::write(&half, fs::read_to_string(&closed).unwrap() + "plaintext\n").unwrap();
    fs::set_permissions(&half, fs::Permissions::from_mode(0o600)).unwrap();
    for (listen, key, is_warned) in [
        ("0.0.0.0:0", None, true),
        ("0.0.0.0:0", Some(&half), true),
        ("0.0.0.0:0", Some(&closed), false),
        ("127.0.0.1:0", None, false),
    ] {
        let key = key.map(|key| ["--key-file", key]);
        let flags = ["--listen", listen, "--advertise", "127.0.0.1:0"];
        let mut open = Agent::start("open", &[&flags[..], key.as_ref().map_or(&[], |key| key)].concat());
        let members = open.get("/v1/members");
        let codes: Vec<_> = members["warnings"].as_array().unwrap().iter().map(|notice| &notice["code"]).collect();
        assert_eq!(codes.contains(&&"open-to-all".into()), is_warned, "{members}");
        open.process.signal(Signal::TERM);
        open.process.wait();
        let log = open.process.log();
        assert_eq!(log.matches("whoever reaches").count(), usize::from(is_warned), "{log}");
    }
}

#[cfg(feature = "data-dir")]
#[test]
fn neither_a_command_nor_a_stored_row_changes_the_published_key_ids() {
    let folder = Folder::new("ids");
    let data = folder.0.join("data").to_str().unwrap().to_owned();
    Agent::start("one", &["--data-dir", &data]).set("cluster.key", "secret");

    let agent = Agent::start("one", &["--data-dir", &data, "--key-file", &folder.key("key")]);
    let ids = agent.get("/v1/keys/cluster.key");
    assert_ne!(ids["value"], "secret");

    agent.call("PUT", "/v1/keys/cluster.key", b"secret").is_problem(400, "reserved-key", "key file");
    let (code, out, err) = run(&["delete", "cluster.key", "--api", &agent.http()]);
    assert!(code == Some(0) && out.is_empty() && err.contains("was not deleted"), "{out} {err}");
    assert_eq!(agent.get("/v1/keys/cluster.key"), ids);
}
