//! Checks the files in `docs/operations`: the agent accepts their settings, and the metrics that they name exist.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::support::{Running, eventually, field, run};

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operations")
}

fn read(name: &str) -> String {
    std::fs::read_to_string(folder().join(name)).unwrap()
}

/// Fetches `/metrics` from the agent that printed the line `ready`.
fn metrics_of(ready: &str) -> String {
    let url = format!("http://{}/metrics", field(ready, "http"));
    crate::support::http_client().get(url).call().unwrap().body_mut().read_to_string().unwrap()
}

/// A PromQL label matcher: name, operator and value.
type Matcher = (String, String, String);

/// Extracts the metric names in `text`, each with its label matchers.
fn named(text: &str) -> Vec<(String, Vec<Matcher>)> {
    let is_part = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    let starts = text.match_indices("tidings_").map(|(at, _)| at);
    starts
        .filter(|&at| !text[..at].ends_with(is_part))
        .map(|at| {
            let name = text[at..].split(|c| !is_part(c)).next().unwrap();
            let rest = &text[at + name.len()..];
            let selector =
                rest.strip_prefix('{').and_then(|rest| rest.split_once('}')).map_or("", |(labels, _)| labels);
            (name.to_string(), selector.split(',').filter_map(label).collect())
        })
        .collect()
}

fn label(text: &str) -> Option<Matcher> {
    let text = text.replace('\\', "");
    let (name, value) = text.trim().split_once(['=', '!'])?;
    let operator = text.trim()[name.len()..].split('"').next()?.to_string();
    Some((name.to_string(), operator, value.split('"').nth(1)?.to_string()))
}

#[test]
fn operations_files_reference_only_existing_metrics_and_labels() {
    let start = |name: &str, more: &[&str]| {
        let own =
            ["agent", "--name", name, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--gossip-interval", "100ms"];
        let mut process = Running::start(&[&own, more].concat());
        let ready = process.line("agent", |line| line.starts_with("event=ready"));
        (process, ready)
    };
    let (_one, ready) = start("one", &["--shared", "--service-hold=0s"]);
    let (_two, _) = start("two", &["--seed", field(&ready, "address"), "--set", "service.orders=two:80"]);
    let (three, _) = start("three", &["--seed", field(&ready, "address"), "--set", "service.mail=three:25"]);
    eventually("the service that gets lost", || metrics_of(&ready).find("\"mail\""));
    three.signal(rustix::process::Signal::TERM);
    let failing = ["--set=agent.failing.service.orders=down", "--seed", field(&ready, "address")];
    let (_four, _) = start("four", &failing);
    let (drained, _) = start("drained", &["--seed", field(&ready, "address"), "--set", "mode=maintenance"]);
    let is_drained = || run(&["members", "--json", "--api", field(&ready, "http")]).1.find(r#""drained":true"#);
    eventually("the drained host", is_drained);
    drained.signal(rustix::process::Signal::TERM);
    let series = ["_member_phi{", "_instances{", "_lost{", "_excused{", r#"_problems{service="orders""#];
    let is_complete = |text: &String| series.iter().all(|name| text.contains(name));
    let served = eventually("series for the member and its service", || Some(metrics_of(&ready)).filter(is_complete));

    let samples: BTreeSet<&str> = served.lines().filter(|line| !line.starts_with('#')).collect();
    let mut checked = 0;
    for file in [
        "alerts.yaml",
        "grafana-dashboard.json",
        "../operations.md",
        "../troubleshooting.md",
        "../shared-keys.md",
        "../../crates/tidings/README.md",
    ] {
        for (name, labels) in named(&read(file)) {
            if name.starts_with("tidings_data_dir_") && !cfg!(feature = "data-dir") {
                continue;
            }
            let of_name: Vec<&&str> = samples
                .iter()
                .filter(|line| line.strip_prefix(name.as_str()).is_some_and(|rest| rest.starts_with(['{', ' '])))
                .collect();
            assert!(!of_name.is_empty(), "{file} names {name}, which no agent has:\n{served}");
            // Prometheus adds the labels `job` and `instance` itself.
            for (label, operator, value) in labels.iter().filter(|(name, ..)| name != "job" && name != "instance") {
                let pattern = operator.ends_with('~') && value.contains(['.', '*', '+']);
                for value in value.split('|').filter(|_| !pattern) {
                    // A service has a series only while it has that problem, and the codes are those of all problems.
                    let of_name = match &*name {
                        "tidings_service_problems" => {
                            samples.iter().filter(|it| it.starts_with("tidings_problems{")).collect()
                        }
                        _ => of_name.clone(),
                    };
                    let wanted = format!("{label}=\"{value}\"");
                    assert!(
                        of_name.iter().any(|line| line.contains(&wanted)),
                        "{file}: no {name} has {wanted}: {of_name:#?}"
                    );
                }
            }
            checked += 1;
        }
    }
    assert!(checked > 50, "{checked}");
}

#[test]
fn names_and_labels_are_read_from_expressions() {
    let label = |name: &str, operator: &str, value: &str| (name.into(), operator.into(), value.into());
    let text = r#"rate(tidings_a_total{job="x", kind!="a", b=~\"c|d\"}[5m]) / not_tidings_b + tidings_c."#;
    let labels = vec![label("job", "=", "x"), label("kind", "!=", "a"), label("b", "=~", "c|d")];
    assert_eq!(named(text), [("tidings_a_total".to_string(), labels), ("tidings_c".to_string(), Vec::new())]);
}

/// Asserts that the agent accepts the settings `file`, and returns the output of `--print-config`.
fn printed(file: &Path, more: &[&str]) -> String {
    let (code, out, err) = run(&[&["agent", "--print-config", "--config", file.to_str().unwrap()], more].concat());
    assert_eq!(code, Some(0), "{err}");
    out
}

#[test]
fn agent_accepts_the_systemd_config_file() {
    let out = printed(&folder().join("agent.toml"), &["--name", "host", "--advertise", "host:7000"]);
    assert!(printed(&folder().join("orders.toml"), &[]).contains(r#"http = "http://{ip}:8080/health""#));
    for setting in
        ["cluster_id = \"production\"", "listen = \"0.0.0.0:7000\"", "/etc/tidings/http-token", "/etc/tidings/key\""]
    {
        assert!(out.contains(setting), "{setting}: {out}");
    }
    let unit = read("tidings.service");
    assert!(unit.contains("agent --config /etc/tidings/agent.toml --name %H --advertise %H:7000 "), "{unit}");
    assert!(unit.contains(" --data-dir %S/tidings\n") && unit.contains("\nStateDirectory=tidings\n"), "{unit}");
}

/// Returns the settings file in the Kubernetes `manifest`.
fn config_map(manifest: &str) -> String {
    let (_, block) = manifest.split_once("  agent.toml: |\n").unwrap();
    let lines = block.lines().map_while(|line| if line.is_empty() { Some("") } else { line.strip_prefix("    ") });
    lines.collect::<Vec<_>>().join("\n")
}

/// The pod's files are in a temporary directory, and its addresses on loopback.
#[test]
#[cfg(feature = "key")]
fn commands_of_the_manual_work_in_the_kubernetes_pod() {
    use crate::support::agent::Agent;
    use crate::support::tidings::with_input;
    use crate::support::{command, write_secret};

    let root = tempfile::tempdir().unwrap();
    let at = |path: &str| format!("{}/{path}", root.path().display());
    let manifest = read("kubernetes.yaml").replace("/etc/", &at("")).replace("/var/lib/", &at(""));
    let (old, new) = ("1f".repeat(16) + &"2e".repeat(16), "3d".repeat(16) + &"4c".repeat(16));
    for (name, secret) in
        [("key", &*old), ("token", "the-token-that-can-write"), ("read-token", "the-token-of-readers")]
    {
        std::fs::create_dir(at(&format!("tidings-{name}"))).unwrap();
        write_secret(at(&format!("tidings-{name}/{name}")), secret);
    }
    std::fs::write(at("agent.toml"), config_map(&manifest).replace(r#"["tidings:7000"]"#, "[]")).unwrap();

    let variables = manifest.lines().filter_map(|line| line.trim().strip_prefix("- {name: ")?.strip_suffix('}'));
    let mut env = Vec::from_iter(variables.filter_map(|pair| pair.split_once(", value: ")));
    let agent = Agent::start_with("tidings-0", &["--config", &at("agent.toml")], &env);
    let api = agent.http();
    env.push(("TIDINGS_API", &api));
    let exec = |words: &str| with_input(command(&Vec::from_iter(words.split(' ')), &env), b"").listed();

    let before = exec("get cluster.key");
    write_secret(at("tidings-key/key"), format!("{old}\n{new}"));
    for line in read("../operations.md").lines() {
        line.strip_prefix("    kubectl exec tidings-0 -- /usr/local/bin/tidings ").map(exec);
    }
    assert_eq!(exec("get cluster.key").split(' ').count(), before.split(' ').count() + 1);
}

#[test]
fn agent_accepts_the_kubernetes_manifest_config() {
    let text = config_map(&read("kubernetes.yaml"));
    let file = std::env::temp_dir().join(format!("tidings-kubernetes-{}.toml", std::process::id()));
    std::fs::write(&file, text).unwrap();
    let out = printed(&file, &["--name=tidings-0", "--advertise=10.0.0.7:7000"]);
    std::fs::remove_file(&file).unwrap();
    for setting in [
        "tidings:7000",
        "10.0.0.7:7000",
        "0.0.0.0:8000",
        "/etc/tidings-token/token",
        "/etc/tidings-read-token/read-token",
        "/etc/tidings-key/key",
        "format = \"json\"",
        "67108864",
    ] {
        assert!(out.contains(setting), "{setting}: {out}");
    }
}

#[test]
fn agent_accepts_the_compose_commands() {
    let compose = read("compose.yaml");
    let commands = compose.lines().filter_map(|line| line.trim().strip_prefix("command: "));
    let commands: Vec<Vec<String>> = commands.map(|command| serde_json::from_str(command).unwrap()).collect();
    let (agents, others): (Vec<_>, Vec<_>) = commands.into_iter().partition(|command| command[0] == "agent");
    assert_eq!((agents.len(), others.len()), (3, 1));
    // The keygen command must write the file that the agents read as their key.
    let made = &others[0][2];
    assert!(others[0][0] == "keygen" && compose.contains(&format!("TIDINGS_KEY_FILE: {made}\n")), "{others:?}");
    // The root is read-only, so the image's state directory must be a volume.
    let image = read("Dockerfile");
    let state = image.lines().find_map(|line| line.strip_prefix("ENV STATE_DIRECTORY=")).unwrap();
    assert!(compose.contains(&format!("\"state:{state}\"")), "{state}");
    for command in agents {
        let mut words: Vec<&str> = command.iter().map(String::as_str).collect();
        words.push("--print-config");
        let environment = [("TIDINGS_HTTP_TOKEN", "as-in-the-environment"), ("TIDINGS_KEY_FILE", made)];
        let mut running = Running::start_with(&words, &environment);
        let (status, out) = running.wait();
        assert!(status.success(), "{}", running.log());
        let out = out.join("\n");
        let service = words[1].strip_prefix("--name=").unwrap();
        // Each agent must advertise the name of its Compose service.
        assert!(compose.contains(&format!("\n  {service}:\n")), "{service}");
        assert!(out.contains(&format!("advertise = \"{service}:7000\"")), "{out}");
    }
}
