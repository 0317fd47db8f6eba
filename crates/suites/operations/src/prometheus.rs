//! The alert rules, the scrape configuration and the dashboard, in a real Prometheus.

use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use tidings_harness::Running;
use tidings_operations::{path, read};

use crate::agent::{DEADLINE, WAIT, agent, write_token};
use crate::manual::{Section, adapted};

const PACKAGE: &str = "prometheus";
pub(crate) const TOKEN: &str = "a-token-for-these-checks";

/// Checks the alert rules, their tests and the scrape configuration with promtool.
pub(crate) fn check_files() -> Result<()> {
    let promtool = |words: &[&str], file: &str| {
        let folder = path("");
        crate::tool::run(Command::new("promtool").args(words).arg(file).current_dir(folder), PACKAGE)
    };
    promtool(&["check", "rules"], "alerts.yaml")?;
    promtool(&["test", "rules"], "alerts-test.yaml")?;
    // Check only the syntax, since the configured token file does not exist here.
    promtool(&["check", "config", "--syntax-only"], "prometheus.yaml")?;
    Ok(())
}

/// Writes two tokens. Returns the file of the one that can only read, and the flags that give an agent both.
fn write_tokens(folder: &Path) -> Result<(PathBuf, [String; 2])> {
    let (token, full_token) = (folder.join("token"), folder.join("full-token"));
    write_token(&token, TOKEN)?;
    write_token(&full_token, "a-token-that-prometheus-lacks")?;
    let flags =
        [format!("--http-token-file={}", full_token.display()), format!("--http-read-token-file={}", token.display())];
    Ok((token, flags))
}

/// Has Prometheus scrape two agents, runs every query of the dashboard, then kills one agent and waits for the alert.
pub(crate) fn scrape(program: &Path, folder: &Path) -> Result<()> {
    let (token, flags) = write_tokens(folder)?;
    let token_file = flags.each_ref().map(String::as_str);
    let one = agent(program, "one", &[&token_file[..], &["--shared"]].concat())?;
    let drained = ["--set=service.orders=10.0.0.5:8080", "--set=agent.drain.orders/*=deploy"];
    let two = agent(program, "two", &[&token_file[..], &drained, &["--seed", one.address()?]].concat())?;
    check_metrics(folder, one.http()?)?;
    let (_prometheus, url) = start(folder, &token, &[one.http()?, two.http()?])?;

    let both = || Ok(query(&url, "sum(up{job=\"tidings\"})")?.first().is_some_and(|sample| sample["value"][1] == "2"));
    WAIT.until("two agents that Prometheus reaches", both)?;
    let dashboard: Value = serde_json::from_str(&read("grafana-dashboard.json")?)?;
    let panels = dashboard["panels"].as_array().context("the dashboard has no panels")?;
    let mut asked = 0;
    for target in panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten() {
        let expr = target["expr"].as_str().context("a target without an expression")?;
        let expr = expr.replace("$__rate_interval", "10s").replace("$job", "tidings").replace("$instance", ".+");
        WAIT.until(&format!("an answer to {expr}"), || Ok(!query(&url, &expr)?.is_empty()))?;
        asked += 1;
    }
    ensure!(asked > 20, "the dashboard has only {asked} queries");

    WAIT.until("each rule evaluated", || {
        let rules = get(&url, "/api/v1/rules", &[])?;
        let rules = rules["groups"][0]["rules"].as_array().context("no rules")?.clone();
        if let Some(bad) = rules.iter().find(|rule| rule["health"] == "err") {
            bail!("a rule cannot be evaluated: {bad}");
        }
        Ok(rules.len() > 10 && rules.iter().all(|rule| rule["health"] == "ok"))
    })?;
    drop(two);
    WAIT.until("an alert for an agent that was killed", || {
        let alerts = get(&url, "/api/v1/alerts", &[])?;
        let alerts = alerts["alerts"].as_array().context("no alerts")?;
        Ok(alerts.iter().any(|alert| alert["labels"]["alertname"] == "TidingsAgentDown"))
    })
}

/// Has Prometheus discover two agents' own metrics with the manual's configuration, then kills one agent.
pub(crate) fn discover(program: &Path, folder: &Path) -> Result<()> {
    fs::create_dir(folder)?;
    let (token, [full, read_only]) = write_tokens(folder)?;
    // The targets stand for services, whose metrics need no token. So Prometheus asks a third agent.
    let asked = agent(program, "asked", &[&full, &read_only])?;
    let one = agent(program, "one", &["--set", "zone=a", "--seed", asked.address()?])?;
    let two = agent(program, "two", &["--set", "zone=b", "--seed", asked.address()?])?;
    for agent in [&one, &two] {
        agent.api.set("metrics.orders", agent.http()?)?;
    }
    let [config] = Section::read("agent.md", "Prometheus")?.files()?;
    let token = token.display().to_string();
    let changes = [("127.0.0.1:8000", asked.http()?), ("15s", "1s"), ("/etc/prometheus/tidings-token", &token)];
    let config = adapted(&config, &changes)?;
    let (_prometheus, url) = start_with(folder, &format!("global: {{scrape_interval: 1s}}\n{config}"))?;
    for target in [r#"up{node="one", zone="a"} == 1"#, r#"up{node="two", zone="b"} == 1"#] {
        WAIT.until(target, || Ok(query(&url, target)?.len() == 1))?;
    }
    drop(two);
    WAIT.until("only the target of the live member", || {
        let targets = &get(&url, "/api/v1/targets", &[])?["activeTargets"];
        Ok(targets[0]["labels"]["node"] == "one" && targets[1].is_null())
    })
}

/// Lints an agent's metrics with promtool, which reads the classic Prometheus text format.
fn check_metrics(folder: &Path, agent: &str) -> Result<()> {
    let request = ureq::get(format!("http://{agent}/metrics")).header("accept", "text/plain");
    let text = request.header("authorization", format!("Bearer {TOKEN}")).call()?.body_mut().read_to_string()?;
    let file = folder.join("metrics.txt");
    fs::write(&file, text)?;
    let said = crate::tool::run(Command::new("promtool").args(["check", "metrics"]).stdin(File::open(file)?), PACKAGE)?;
    ensure!(said.trim().is_empty(), "promtool complains about the metrics:\n{said}");
    Ok(())
}

/// Starts Prometheus with the documented configuration, changed to scrape `agents` every second. Returns its process
/// and URL.
pub(crate) fn start(folder: &Path, token: &Path, agents: &[&str]) -> Result<(Running, String)> {
    start_with_rules(folder, token, agents, &read("alerts.yaml")?)
}

/// Like [`start`], with these `rules` in place of the shipped ones.
pub(crate) fn start_with_rules(folder: &Path, token: &Path, agents: &[&str], rules: &str) -> Result<(Running, String)> {
    fs::write(folder.join("alerts.yaml"), rules)?;
    let targets = agents.iter().map(|agent| format!("{agent:?}")).collect::<Vec<_>>().join(", ");
    let changes = [
        ("15s", "1s"),
        ("/etc/prometheus/tidings-token", &token.display().to_string()),
        (r#""node1.example:8000", "node2.example:8000", "node3.example:8000""#, &targets),
    ];
    start_with(folder, &adapted(&read("prometheus.yaml")?, &changes)?)
}

/// Starts Prometheus with the configuration `text`. Returns its process and URL.
fn start_with(folder: &Path, text: &str) -> Result<(Running, String)> {
    let config = folder.join("prometheus.yaml");
    fs::write(&config, text)?;
    // If another process takes the port first, Prometheus fails to start and logs why.
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
    let log = folder.join("prometheus.log");
    let mut command = Command::new("prometheus");
    command
        .arg(format!("--config.file={}", config.display()))
        .arg(format!("--storage.tsdb.path={}", folder.join("data").display()))
        .arg(format!("--web.listen-address=127.0.0.1:{port}"))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(File::create(&log)?);
    let mut running = Running::spawn(&mut command)
        .with_context(|| format!("cannot run prometheus; on Debian, install it with 'apt-get install {PACKAGE}'"))?;
    let url = format!("http://127.0.0.1:{port}");
    let ready = || {
        if let Some(status) = running.ended()? {
            bail!("prometheus ended ({status}):\n{}", fs::read_to_string(&log)?);
        }
        Ok(ureq::get(format!("{url}/-/ready")).call().is_ok())
    };
    WAIT.until("a Prometheus that is ready", ready)?;
    Ok((running, url))
}

/// Runs a PromQL query and returns its samples.
pub(crate) fn query(url: &str, expr: &str) -> Result<Vec<Value>> {
    let data = get(url, "/api/v1/query", &[("query", expr)])?;
    data["result"].as_array().cloned().with_context(|| format!("no samples in {data}"))
}

fn get(url: &str, path: &str, query: &[(&str, &str)]) -> Result<Value> {
    let client = ureq::Agent::config_builder().http_status_as_error(false).timeout_global(Some(DEADLINE)).build();
    let request = ureq::Agent::from(client).get(format!("{url}{path}")).query_pairs(query.iter().copied());
    let answer: Value = serde_json::from_str(&request.call()?.body_mut().read_to_string()?)?;
    ensure!(answer["status"] == "success", "Prometheus answered {path} {query:?} with: {answer}");
    Ok(answer["data"].clone())
}
