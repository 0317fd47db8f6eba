//! Tests of hosts that are moved, renamed, cloned and restored with their data directories. Loopback addresses stand for hosts.
#![cfg(all(feature = "data-dir", feature = "key", target_os = "linux"))]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;
use std::{env, fs, thread};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::Agent;
use super::data_dir::{Directory, values};
use crate::support::{eventually, field, own_address, run};

/// A cluster of one agent, with a key of its own.
struct Site {
    name: &'static str,
    folder: TempDir,
    address: String,
    /// The number of its present key.
    key: usize,
    agent: Option<Agent>,
}

impl Site {
    fn new(name: &'static str) -> Site {
        let mut site = Site { name, folder: tempfile::tempdir().unwrap(), address: own_address(), key: 0, agent: None };
        site.change_key();
        site
    }

    fn key_file(&self) -> String {
        format!("{}/key-{}", self.folder.path().display(), self.key)
    }

    fn change_key(&mut self) {
        if let Some(agent) = self.agent.take() {
            agent.stop();
        }
        self.key += 1;
        assert_eq!(run(&["keygen", &self.key_file()]).0, Some(0));
        let data_dir = format!("{}/data", self.folder.path().display());
        let flags = ["--listen", &self.address, "--key-file", &self.key_file(), "--data-dir", &data_dir];
        self.agent = Some(Agent::sharing(self.name, &flags));
    }

    fn agent(&self) -> &Agent {
        self.agent.as_ref().unwrap()
    }

    /// Another seed that leads to the same agent.
    fn alias(&self) -> String {
        self.address.replace("127.0.0.1", "localhost")
    }

    fn join(&self, directory: &Directory, more: &[&str]) -> Agent {
        let key_file = self.key_file();
        let seed = if more.contains(&"--seed") { vec![] } else { vec!["--seed", &self.address] };
        directory.agent(&[&["--shared", "--key-file", &key_file], &seed[..], more].concat()).opened()
    }
}

fn at(host: u8) -> String {
    own_address().replace("127.0.0.1", &format!("127.0.0.{host}"))
}

fn copy_of(directory: &str) -> Directory {
    let copy = Directory::new();
    for file in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), Path::new(copy.path()).join(file.file_name())).unwrap();
    }
    copy
}

#[test]
fn host_from_staging_brings_nothing_into_production_until_the_operator_restores_it() {
    let [staging, production] = ["staging", "production"].map(Site::new);
    let directory = Directory::new();
    let agent = staging.join(&directory, &[]);
    agent.set("service.orders", "127.0.0.1:80");
    agent.set("role", "canary");
    agent.share("payments", "sandbox");
    agent.run(&["drain", "orders", "--force"]).done();
    agent.stop();

    // The first run has no shared keys, and is killed.
    drop(directory.agent(&["--key-file", &production.key_file(), "--seed", &production.address]));
    let agent = production.join(&directory, &[]);
    agent.share("seen?copies=1&timeout_s=60", "yes");
    assert_eq!(production.agent().shared(), json!({"seen": "yes"}));
    let keys = values(&agent);
    assert!(keys["role"].is_null() && keys["service.orders"].is_null() && keys["agent.drain.orders/*"] == "", "{keys}");
    assert_eq!(agent.set_aside(), ["own role=canary", "own service.orders=127.0.0.1:80", "shared payments=sandbox"]);

    agent.set("role", "web");
    let status = agent.status_with("another cluster");
    let restored = agent.follow(&status, "--restore", &[]);
    assert!(
        restored.contains("restored the shared key payments") && restored.contains("role has a later write"),
        "{restored}"
    );
    eventually("the shared key", || (production.agent().shared()["payments"] == "sandbox").then_some(()));
    assert_eq!([&values(&agent)["service.orders"], &values(&agent)["role"]], ["127.0.0.1:80", "web"]);
    drop(agent);

    let agent = production.join(&directory, &[]);
    assert_eq!(agent.set_aside(), ["own role=canary"]);
    agent.run(&["recover", "--restore", "role", "typo"]).failed(1, &["\"typo\""]);
    agent.run(&["recover", "--restore", "role"]).done();
    assert_eq!((agent.set_aside(), &values(&agent)["role"]), (vec![], &json!("canary")));
}

#[test]
fn new_key_seeds_or_port_alone_keep_all_state() {
    let mut site = Site::new("site");
    let (directory, address) = (Directory::new(), own_address());
    let agent = site.join(&directory, &["--listen", &address]);
    agent.set("service.orders", "127.0.0.1:80");
    agent.share("flag", "on");
    agent.stop();

    site.change_key();
    let alias = site.alias();
    for flags in [&["--listen", &address][..], &["--listen", &address, "--seed", &alias], &["--seed", &alias]] {
        let agent = site.join(&directory, flags);
        assert_eq!(
            (&values(&agent)["service.orders"], agent.shared()),
            (&json!("127.0.0.1:80"), json!({"flag": "on"}))
        );
        assert_eq!(agent.set_aside(), [""; 0]);
        agent.stop();
    }
}

#[test]
fn move_in_two_steps_is_a_move() {
    let [staging, production] = ["staging", "production"].map(Site::new);
    for is_key_first in [true, false] {
        let directory = Directory::new();
        let agent = staging.join(&directory, &[]);
        agent.set("role", "canary");
        agent.stop();

        let (key, seed) = if is_key_first { (&production, &staging) } else { (&staging, &production) };
        directory.agent(&["--key-file", &key.key_file(), "--seed", &seed.address]).stop();
        assert_eq!(production.join(&directory, &[]).set_aside(), ["own role=canary"]);
    }
}

#[test]
fn key_that_was_reloaded_is_no_new_one() {
    let site = Site::new("site");
    let (directory, folder) = (Directory::new(), tempfile::tempdir().unwrap());
    let key = format!("{}/key", folder.path().display());
    assert_eq!(run(&["keygen", &key]).0, Some(0));
    let agent = directory.agent(&["--key-file", &key]);
    agent.set("role", "web");
    fs::copy(site.key_file(), &key).unwrap();
    agent.run(&["reload"]).done();
    drop(agent);

    assert_eq!(values(&site.join(&directory, &[]))["role"], "web");
}

#[test]
#[cfg(feature = "tls")]
fn new_seeds_with_another_authority_are_another_cluster() {
    use tidings_conformance::certificates::{Authority, Files};

    let (ours, theirs) = (Authority::new("ours"), Authority::new("theirs"));
    for (next, expected) in [(&ours, &[][..]), (&theirs, &["own role=web"])] {
        let directory = Directory::new();
        let start = |authority: &Authority| {
            let files = Files::new(&authority.certify(&["one.example"]), &[authority]);
            let (paths, seed) = (super::tls::paths(&files), own_address());
            directory.agent(&[&super::tls::flags(&paths, "one.example")[..], &["--seed", &seed]].concat())
        };
        start(&ours).set("role", "web");
        assert_eq!(start(next).set_aside(), expected);
    }
}

#[test]
fn instance_at_the_former_host_lapses() {
    let directory = Directory::new();
    let agent = directory.agent(&["--listen", &at(2)]);
    agent.set("service.orders", "127.0.0.2:80");
    agent.set("service.mail", "127.0.0.9:25");
    agent.set("note", "127.0.0.2:80");
    drop(agent);
    assert_eq!(values(&directory.agent(&["--listen", &at(2)]))["service.orders"], "127.0.0.2:80");

    let expected =
        json!({"agent.absent": "orders/default=lapsed", "service.mail": "127.0.0.9:25", "note": "127.0.0.2:80"});
    for _ in 0..2 {
        assert_eq!(values(&directory.agent(&["--listen", &at(3)])), expected);
    }
}

#[test]
fn renamed_host_starts_drained_and_sets_its_keys_aside() {
    let directory = Directory::new();
    let agent = directory.sharing(&[]);
    agent.set("service.orders", "127.0.0.1:80");
    agent.share("flag", "on");
    agent.run(&["drain", "orders", "--force"]).done();
    agent.run(&["drain", "--reason", "new disk"]).done();
    drop(agent);

    let start = || Agent::sharing("two", &["--data-dir", directory.path()]);
    let agent = start();
    let keys = values(&agent);
    assert!(
        keys["mode"] == "maintenance" && keys["agent.drain"] == "new disk" && keys["service.orders"].is_null(),
        "{keys}"
    );
    assert_eq!(agent.shared(), json!({"flag": "on"}));
    assert_eq!(agent.set_aside(), ["own agent.drain.orders/*=", "own service.orders=127.0.0.1:80"]);

    agent.follow(&agent.status_with("former name \"one\""), "--discard", &[]);
    drop(agent);
    assert_eq!(start().set_aside(), [""; 0]);
}

#[test]
#[ignore = "runs alone"]
fn backup_of_the_first_agent_stays_apart_on_a_spare_host() {
    let directory = Directory::new();
    let original = directory.sharing(&["--listen", &at(2)]);
    original.share("flag", "on");
    // Its seed never answers again, so only the restarted agent can make the contact.
    let peer = Agent::joining("peer", &original, &[]);
    original.waits_for("peer", "live");
    original.stop();

    let backup = copy_of(directory.path());
    for _ in 0..2 {
        let drill = backup.sharing(&["--listen", &at(3)]);
        thread::sleep(Duration::from_secs(2));
        assert_eq!(
            (drill.shared(), drill.get("/v1/members")["members"].as_array().unwrap().len()),
            (json!({"flag": "on"}), 1)
        );
        drill.stop();
    }

    let returned = directory.agent(&["--listen", &at(2)]);
    peer.waits_for_member("one", |one| one["state"] == "live" && one["address"] == field(&returned.ready, "address"));
}

/// The settings of a run.
#[derive(Clone, Debug, PartialEq)]
struct Run {
    site: usize,
    key: usize,
    uses_alias: bool,
    name: String,
    host: u8,
}

/// What a directory must hold, by the table "Copies and moves".
#[derive(Clone, Debug, Default)]
struct Model {
    last: Option<Run>,
    own: BTreeMap<String, String>,
    shared: BTreeSet<String>,
    set_aside: BTreeSet<String>,
}

impl Model {
    fn start(&mut self, run: &Run, cluster_has: &Value) {
        let Some(last) = self.last.replace(run.clone()) else { return };
        let has_new_seeds = last.site != run.site || (run.uses_alias && !last.uses_alias);
        let is_other_cluster = has_new_seeds && (last.site, last.key) != (run.site, run.key);
        let is_renamed = last.name != run.name;

        if is_other_cluster || is_renamed {
            let is_kept = |key: &str| key == "mode" || (!is_renamed && key.starts_with("agent.drain."));
            let taken = self.own.extract_if(.., |key, _| !is_kept(key));
            self.set_aside.extend(taken.map(|(key, value)| format!("own {key}={value}")));
        } else if last.host != run.host {
            self.own.retain(|key, _| !key.starts_with("service."));
        }
        if is_other_cluster {
            self.set_aside.extend(std::mem::take(&mut self.shared).into_iter().map(|key| format!("shared {key}=x")));
        }

        self.shared.extend(cluster_has.as_object().unwrap().keys().cloned());
        self.shared.iter().for_each(|key| _ = self.set_aside.remove(&format!("shared {key}=x")));
    }
}

/// `MOVES_SEEDS=0..20` chooses other random seeds.
#[test]
fn random_moves_between_two_clusters_follow_the_table() {
    let seeds = env::var("MOVES_SEEDS").unwrap_or("0..1".to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    (first.parse().unwrap()..end.parse().unwrap()).for_each(move_at_random);
}

fn move_at_random(seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut sites = ["staging", "production"].map(Site::new);
    let (mut directory, mut model) = (Directory::new(), Model::default());
    let mut backups: Vec<(Directory, Model)> = Vec::new();
    let mut run = Run { site: 0, key: 1, uses_alias: false, name: "host-0".to_owned(), host: 2 };

    let mut changes = [["move", "rename", "clone", "restore", "re-key", "new seed", "new host"]; 2].concat();
    random.shuffle(&mut changes);
    for (step, first) in ["nothing"].into_iter().chain(changes.iter().copied()).enumerate() {
        let second = if step > 0 && random.bool() { changes[random.usize(..changes.len())] } else { "nothing" };
        for change in [first, second] {
            match change {
                "move" => run.site = 1 - run.site,
                "rename" => run.name = format!("host-{step}"),
                "clone" => {
                    (directory, run.name, run.host) = (copy_of(directory.path()), format!("clone-{step}"), run.host + 1)
                }
                "restore" => {
                    let (backup, state) = &backups[random.usize(..backups.len())];
                    (directory, model) = (copy_of(backup.path()), state.clone());
                }
                "re-key" => sites[run.site].change_key(),
                "new seed" => run.uses_alias ^= true,
                "new host" => run.host += 1,
                _ => {}
            }
        }
        let site = &sites[run.site];
        run.key = site.key;
        let story =
            format!("MOVES_SEEDS={seed}..{}, step {step}: {first} and {second}, {:?} to {run:?}", seed + 1, model.last);
        model.start(&run, &site.agent().shared());

        let seed = if run.uses_alias { site.alias() } else { site.address.clone() };
        let flags = [
            "--data-dir",
            directory.path(),
            "--key-file",
            &site.key_file(),
            "--seed",
            &seed,
            "--listen",
            &at(run.host),
        ];
        let agent = Agent::sharing(&run.name, &flags);
        let label = format!("{}-{step}", site.name);
        agent.share(&format!("{label}?copies=1&timeout_s=60"), "x");
        model.shared.insert(label.clone());

        let mut own: BTreeMap<String, String> = serde_json::from_value(values(&agent)).unwrap();
        own.retain(|key, _| {
            !["cluster.", "agent.absent", "agent.service.", "agent.report"].iter().any(|it| key.starts_with(it))
        });
        assert_eq!(own, model.own, "{story}");
        assert_eq!(BTreeSet::from_iter(agent.set_aside()), model.set_aside, "{story}");
        assert!(model.set_aside.is_empty() || agent.run(&["status"]).out.contains("tidings recover"), "{story}");
        assert!(site.agent().shared().as_object().unwrap().keys().eq(&model.shared), "{story}");
        assert!(
            model
                .shared
                .iter()
                .chain(model.own.keys())
                .all(|key| key.starts_with("agent.drain.") || !key.contains(sites[1 - run.site].name)),
            "{story}"
        );

        let mut writes =
            vec![(label.clone(), "x".to_owned()), (format!("service.{label}"), format!("127.0.0.{}:80", run.host))];
        writes.extend((step % 5 == 2).then(|| (format!("agent.drain.{label}/*"), "x".to_owned())));
        writes.extend((step == 8).then(|| ("mode".to_owned(), "maintenance".to_owned())));
        writes.iter().for_each(|(key, value)| agent.set(key, value));
        model.own.extend(writes);
        agent.stop();
        backups.push((copy_of(directory.path()), model.clone()));
    }
}
