//! Agents whose cluster has a key.
#![cfg(all(unix, feature = "key"))]

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{env, fs, process};

use rustix::process::Signal;

use super::Agent;
use crate::support::{eventually, run};

/// A folder for one test's key files.
struct Folder(PathBuf);

impl Folder {
    fn new(test: &str) -> Folder {
        let folder = env::temp_dir().join(format!("tidings-keygen-{test}-{}", process::id()));
        fs::create_dir_all(&folder).unwrap();
        Folder(folder)
    }

    /// A new key, and its path.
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
fn a_new_key_is_for_its_owner_and_replaces_none() {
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
fn agents_with_one_key_are_one_cluster_and_a_hangup_changes_it() {
    let folder = Folder::new("change");
    let (key, stranger) = (folder.key("key"), folder.key("stranger"));
    let mut one = Agent::start("one", &["--key-file", &key]);
    let two = Agent::joining("two", &one, &["--key-file", &key]);
    let stranger = Agent::joining("stranger", &one, &["--key-file", &stranger]);
    one.waits_for("two", "live");
    assert_eq!(one.get("/v1/stats")["encryption"], "key");
    eventually("the refusal", || (one.get("/v1/stats")["driver"]["key_refused"].as_u64()? >= 2).then_some(()));
    assert_eq!(stranger.get("/v1/members")["members"].as_array().unwrap().len(), 1);

    // The one key in both files is replaced at once, which would part the two.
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
fn a_key_file_for_everybody_is_refused() {
    let folder = Folder::new("public");
    let key = folder.key("key");
    fs::set_permissions(Path::new(&key), fs::Permissions::from_mode(0o644)).unwrap();
    let (code, _, err) = run(&["agent", "--name", "one", "--listen", "127.0.0.1:0", "--key-file", &key]);
    assert!(code == Some(2) && err.contains("chmod 640"), "{code:?} {err}");
}

/// In the log, in `tidings members` and on the page, which both read the warnings.
#[test]
fn who_lets_everybody_join_is_warned_once() {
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
        let codes: Vec<_> = members["notices"].as_array().unwrap().iter().map(|notice| &notice["code"]).collect();
        assert_eq!(codes.contains(&&"open-to-all".into()), is_warned, "{members}");
        open.process.signal(Signal::TERM);
        open.process.wait();
        let log = open.process.log();
        assert_eq!(log.matches("whoever reaches").count(), usize::from(is_warned), "{log}");
    }
}
