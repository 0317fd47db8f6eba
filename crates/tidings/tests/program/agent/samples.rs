//! Opens the data directories in `tests/data-dirs` and `tests/state-dirs`. The former's README says how each was made.
//! The tests of each file format check more of their contents.
#![cfg(feature = "data-dir")]

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::json;
use tidings_harness::STATE_DIRECTORY;

use super::Agent;
use super::data_dir::{Directory, values};
use crate::support::tidings::with_input;
use crate::support::{command, eventually, own_address};

/// With these, the agent reads every file of a sample, and dials none of its addresses.
const FLAGS: [&str; 6] =
    ["--shared", "--remember-services", "--service-hold", "100years", "--dial-allowed", "127.0.0.1/32:1"];
/// The seed of the samples that have remembered members. The rule allows its port but not its host, so it is not dialled.
const SEED: [&str; 4] = ["--seed", "localhost:7002", "--dial-allowed", "192.0.2.1/32:7002"];

fn names_in(folder: impl AsRef<Path>) -> impl Iterator<Item = String> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap())
}

#[test]
fn every_sample_opens_without_a_file_set_aside() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data-dirs");
    let samples: Vec<_> = names_in(&folder).filter(|name| folder.join(name).is_dir()).collect();
    assert!(samples.len() >= 10, "{samples:?}");
    for sample in samples {
        let directory = Directory::from_sample(&sample);
        let agent = directory.agent(&FLAGS);
        agent.set("new", "1");
        let aside: Vec<_> =
            names_in(directory.path()).filter(|name| name.contains(".old") || name.contains(".damaged")).collect();
        assert!(aside.is_empty(), "{sample}: {aside:?}");
    }
}

/// Checks what the agents of all complete samples have stored. `stamps` are those of the two shared keys.
fn has_everything(agent: &Agent, dead_member: &str, stamps: [u64; 2]) {
    let keys = values(agent);
    for (key, value) in [
        ("zone", "north"),
        ("a/ü", "two\nlines"),
        ("lease", "held"),
        ("agent.instance.orders/blue", "10.0.0.1:8001"),
        ("agent.instance.orders/green", "10.0.0.1:8002"),
        ("agent.drain.orders/blue", "deploy"),
    ] {
        assert_eq!(keys[key], value, "{keys}");
    }
    assert!(keys.get("gone").is_none(), "{keys}");
    assert_eq!(agent.get("/v1/services/mail")["instances"][0]["address"], "10.0.0.2:25");

    let shared = agent.get("/v1/shared?stale");
    let shared = shared.as_object().unwrap().iter().map(|(key, entry)| json!([key, entry["value"], entry["stamp"]]));
    assert_eq!(shared.collect::<Vec<_>>(), [json!(["limit", "100", stamps[0]]), json!(["theirs", "2", stamps[1]])]);

    let history = agent.get(&format!("/v1/history?member={dead_member}")).to_string();
    assert!(history.contains("port-refused"), "{history}");
}

#[test]
fn sample_with_every_kind_of_data_loads_completely() {
    let directory = Directory::from_sample("1-whole");
    let agent = directory.agent(&FLAGS);
    eventually("readiness", || (agent.call("GET", "/readyz", b"").status == 200).then_some(()));
    has_everything(&agent, "dead-3", [4_953_017_132_125, 4_953_017_132_419]);
}

#[test]
fn sample_with_all_files_loads_completely() {
    let directory = Directory::from_sample("1-all-files");
    let agent = directory.agent(&[&FLAGS[..], &SEED].concat());
    agent.process.logs("dialling remembered members");
    has_everything(&agent, "three", [4_953_167_845_039, 4_953_167_845_239]);
}

/// Copies a folder, with the permissions that the agent gave its files. Git does not keep them.
fn copy_private(from: &Path, to: &Path) {
    if from.is_dir() {
        fs::create_dir_all(to).unwrap();
        names_in(from).for_each(|name| copy_private(&from.join(&name), &to.join(&name)));
    } else {
        fs::copy(from, to).unwrap();
    }
    fs::set_permissions(to, Permissions::from_mode(if from.is_dir() { 0o700 } else { 0o600 })).unwrap();
}

#[test]
fn sample_of_a_default_directory_is_found_with_its_token() {
    let (home, http) = (tempfile::tempdir().unwrap(), own_address());
    let state = home.path().join(".local/state/tidings");
    copy_private(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/state-dirs/1"), &state);
    let token = fs::read_to_string(state.join("127.0.0.1-8000.token")).unwrap();
    for name in ["127.0.0.1-8000.token", "127.0.0.1-8000.lock"] {
        fs::rename(state.join(name), state.join(name.replace("8000", http.rsplit(':').next().unwrap()))).unwrap();
    }

    let env = [("HOME", home.path().to_str().unwrap()), (STATE_DIRECTORY, "")];
    let flags = [&FLAGS[..], &SEED, &["--cluster-id", "shop", "--http", &http]].concat();
    let mut agent = Agent::start_with("Web-1", &flags, &env);
    // Each start replaces the token.
    agent.token = Some(token.trim().to_owned());
    assert_eq!(agent.call("GET", "/v1/keys", b"").status, 401);
    let file = state.join(format!("{}.token", http.replace(':', "-")));
    agent.token = Some(fs::read_to_string(file).unwrap().trim().to_owned());
    has_everything(&agent, "three", [4_953_167_844_964, 4_953_167_845_162]);
    assert_eq!(with_input(command(&["get", "zone", "--api", &http], &env), b"").done(), "north\n");
}

#[test]
fn sample_with_keys_set_aside_and_an_unread_message_loads_completely() {
    let directory = Directory::from_sample("1-set-aside");
    let agent = directory.sharing(&[]);
    assert_eq!((&values(&agent)["role"], agent.shared()), (&json!("web"), json!({"limit": "7"})));
    assert_eq!(agent.set_aside(), ["own service.orders=10.0.0.1:80", "shared flag=staging"]);
    assert!(crate::support::Running::start(&["listen", "--api", &agent.http()]).next_line().contains("rotate logs"));
    drop(agent);

    // The record has the former host, which is all that tells this start from the last.
    let directory = Directory::from_sample("1-set-aside");
    if cfg!(target_os = "linux") {
        directory.agent(&["--listen", "127.0.0.2:0"]).process.logs("drops its members and services");
    }
}
