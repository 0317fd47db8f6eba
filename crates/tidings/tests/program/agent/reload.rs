//! Tests of `--config-dir` and `tidings reload --settings`.

use std::fs;
use std::os::unix::fs::symlink;

use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;

use super::Agent;
use super::checks::{Service, answer, is_published, waits_for_key};
use crate::support::{field, run};

/// A folder with the settings file `agent.toml` and the directory `d`.
struct Etc(TempDir);

impl Etc {
    fn new(settings: &str) -> Etc {
        let etc = Etc(tempfile::tempdir().unwrap());
        fs::create_dir(etc.path("d")).unwrap();
        etc.write("agent.toml", settings);
        etc
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().to_owned()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    fn agent(&self, more: &[&str]) -> Agent {
        Agent::start("one", &[&["--config", &self.path("agent.toml"), "--config-dir", &self.path("d")], more].concat())
    }

    #[cfg(feature = "key")]
    fn key_file(&self) -> String {
        assert_eq!(run(&["keygen", &self.path("key")]).0, Some(0));
        self.path("key")
    }
}

fn reload(agent: &Agent) -> Result<String, String> {
    match run(&["reload", "--settings", "--api", &agent.http()]) {
        (Some(0), out, _) => Ok(out),
        (Some(1), _, err) => Err(err),
        other => panic!("{other:?}"),
    }
}

fn pairs(agent: &Agent) -> String {
    let keys = agent.get("/v1/keys");
    let pairs =
        keys.as_object().unwrap().iter().map(|(key, held)| format!("{key}={}", held["value"].as_str().unwrap()));
    Vec::from_iter(pairs).join(" ")
}

#[test]
fn files_of_the_directory_add_up_and_leftovers_are_ignored() {
    let etc = Etc::new("cluster_id = 'main'\nkey_values.a = 1");
    etc.write("d/10.toml", "cluster_id = 'early'\nkey_values.b = 2");
    etc.write("elsewhere", "cluster_id = 'late'\nkey_values.c = 3");
    symlink("../elsewhere", etc.path("d/20.toml")).unwrap();
    for leftover in ["d/.#10.toml", "d/10.toml~", "d/10.toml.dpkg-old"] {
        etc.write(leftover, "not TOML");
    }

    let agent =
        Agent::without_cluster_id("one", &["--config", &etc.path("agent.toml"), "--config-dir", &etc.path("d")], &[]);
    assert_eq!(pairs(&agent), "a=1 b=2 c=3");
    assert_eq!(agent.get("/v1/state")["cluster_id"], "late");

    let (_, out, _) = run(&["agent", "--print-config", "--config-dir", &etc.path("d"), "--set", "x=y"]);
    let line = out.lines().find(|line| line.starts_with("key_values")).unwrap();
    assert!(line.contains(r#""b" = "2", "c" = "3", "x" = "y""#) && line.ends_with("20.toml, --set"), "{line}");
}

#[test]
fn reload_applies_what_it_can_and_names_the_rest() {
    let etc = Etc::new("key_values = { kept = 1, edited = 1, removed = 1 }");
    let mut agent = etc.agent(&[]);
    agent.set("kept", "api");
    let seed = Agent::start("seed", &[]);
    let service = Service::new();

    let seeds = format!("seeds = ['{}']", field(&seed.ready, "address"));
    etc.write(
        "agent.toml",
        &format!("{seeds}\ngossip_count = 7\nlog.filter = 'debug'\nkey_values = {{ kept = 1, edited = 2 }}"),
    );
    etc.write("d/web.toml", &format!("checks.web = {{ value = 'v', tcp = '{}' }}", service.address()));
    assert_eq!(
        reload(&agent).unwrap(),
        "applied: checks.web, key_values.edited, key_values.removed, seeds, log.filter\nneeds a restart: gossip_count"
    );
    waits_for_key(&agent, "web", "v");
    assert_eq!(pairs(&agent), "edited=2 kept=api web=v");
    agent.call("PUT", "/v1/keys/web", b"").is_problem(409, "checked-key", "settings");
    agent.waits_for("seed", "live");

    fs::remove_file(etc.path("d/web.toml")).unwrap();
    let answer = agent.call("POST", "/v1/reload?settings=true", b"").json;
    assert_eq!(answer, json!({"applied": ["checks.web"], "needs_restart": ["gossip_count"], "warnings": []}));
    assert_eq!(pairs(&agent), "edited=2 kept=api");
    agent.set("web", "free again");

    agent.process.signal(Signal::TERM);
    agent.process.wait();
    let log = agent.process.log();
    assert!(log.contains("/v1/keys/web") && !log.contains("/v1/keys/kept"), "requests are logged at debug: {log}");
}

#[test]
fn unchanged_check_keeps_its_count_and_its_open_probe() {
    let service = Service::new();
    let etc = Etc::new(&format!("checks = {}", service.check("timeout = '1m'")));
    let agent = etc.agent(&[]);
    answer(service.probe(), 200);
    answer(service.probe(), 500);
    let open = service.probe();

    assert!(reload(&agent).unwrap().contains("nothing to apply"));
    assert!(is_published(&agent));
    answer(open, 500);
    waits_for_key(&agent, "agent.failing.service.orders", "status 500");

    etc.write("agent.toml", "");
    reload(&agent).unwrap();
    assert_eq!(pairs(&agent), "");
}

#[test]
fn key_stays_until_the_first_result_of_its_new_or_changed_check() {
    let etc = Etc::new("key_values.service.orders = 'fixed'");
    let agent = etc.agent(&[]);
    let services = [Service::new(), Service::new(), Service::new()];
    let steps = [("fixed", "first", 200), ("first", "second", 200), ("second", "third", 500)];

    for (service, (old, new, status)) in services.iter().zip(steps) {
        let before = agent.get("/v1/keys");
        assert_eq!(before["service.orders"]["value"], old);
        etc.write("agent.toml", &format!("checks = {}", service.check("timeout = '1m'").replace("here", new)));
        reload(&agent).unwrap();

        let probe = service.probe();
        assert_eq!(agent.get("/v1/keys"), before);
        answer(probe, status);
        match status {
            200 => waits_for_key(&agent, "service.orders", new),
            _ => waits_for_key(&agent, "agent.failing.service.orders", "status 500"),
        }
    }
    assert_eq!(pairs(&agent), "agent.failing.service.orders=status 500");
}

#[test]
fn invalid_settings_change_nothing() {
    let etc = Etc::new("key_values.a = 1");
    let agent = etc.agent(&["--limits-max-keys-per-node", "2"]);
    agent.set("b", "1");
    etc.write("agent.toml", "key_values.a = 2");
    let is_refused = |cause: &str| {
        let error = reload(&agent).unwrap_err();
        assert!(error.contains("keeps its current settings") && error.contains(cause), "{cause}: {error}");
        assert_eq!(pairs(&agent), "a=1 b=1");
    };

    for (text, cause) in [
        ("[checks", "x.toml: TOML parse error"),
        ("gossip_count = 0", "x.toml: gossip_count is 0"),
        ("log.filter = 'lout'", "is not a level"),
        ("key_values.a = 3", "is also in"),
        ("key_values.c = 3", "max_keys_per_node"),
        ("checks.c = { value = 'v', tcp = '127.0.0.1:1' }", "max_keys_per_node"),
    ] {
        etc.write("d/x.toml", text);
        is_refused(cause);
    }

    fs::remove_dir_all(etc.path("d")).unwrap();
    is_refused("--config-dir is gone");
    fs::remove_file(etc.path("agent.toml")).unwrap();
    symlink("/dev/null", etc.path("agent.toml")).unwrap();
    is_refused("not a regular file");
}

#[cfg(feature = "data-dir")]
#[test]
fn restart_after_reloads_has_the_same_keys() {
    let etc = Etc::new("key_values = { a = 1, b = 1 }");
    let agent = etc.agent(&["--data-dir", &etc.path("data")]);
    agent.set("a", "overridden");
    for settings in ["key_values = { a = 2, b = 2 }", "key_values = { a = 1, b = 2 }"] {
        etc.write("agent.toml", settings);
        reload(&agent).unwrap();
    }
    agent.set("b", "api");

    drop(agent);
    assert_eq!(pairs(&etc.agent(&["--data-dir", &etc.path("data")])), "a=1 b=api");
}

#[cfg(feature = "key")]
#[test]
fn plain_reload_succeeds_and_names_what_it_has_not_applied() {
    let etc = Etc::new("");
    let agent = Agent::start("one", &["--config", &etc.path("agent.toml"), "--key-file", &etc.key_file()]);
    assert_eq!(agent.call("POST", "/v1/reload", b"").json, json!({}));

    for (settings, said) in [
        ("key_values.a = 1", "not applied without --settings: key_values.a"),
        ("gossip_count = 7", "not applied without a restart: gossip_count"),
        ("[checks", "TOML parse error"),
    ] {
        etc.write("agent.toml", settings);
        let (code, _, err) = run(&["reload", "--api", &agent.http()]);
        assert!(code == Some(0) && err.contains(said), "{code:?} {err}");
        assert_eq!(agent.get("/v1/keys").get("a"), None);
    }
}

#[cfg(feature = "key")]
#[test]
fn sighup_during_the_start_does_not_end_the_agent() {
    let etc = Etc::new("");
    let service = Service::new();
    let flags = ["--key-file", &etc.key_file(), "--checks", &service.check("timeout = '1m'")];
    let agent = Agent::start_by("one", &flags, |args| {
        let process = crate::support::Running::start(args);
        let probe = service.probe();
        process.signal(Signal::HUP);
        answer(probe, 200);
        process
    });
    waits_for_key(&agent, "service.orders", "here");
}

#[test]
fn path_that_needs_a_shell_gets_a_hint() {
    for (flag, path) in [
        ("--data-dir", "~/x"),
        ("--data-dir", "/srv/${USER}/x"),
        ("--key-file", "$HOME/x"),
        ("--http-token-file", "~/x"),
        ("--config", "~/x"),
        ("--config-dir", "~/x"),
        ("--checks", "{ k = { value = 'v', http = 'https://h', ca_file = '~/x' } }"),
    ] {
        let (_, _, err) = run(&["agent", "--print-config", flag, path]);
        assert!(err.contains("not expanded, so write the full path"), "{flag}: {err}");
    }
    assert_eq!(run(&["agent", "--print-config", "--data-dir", "/srv/x~1/c$"]).2, "");
}
