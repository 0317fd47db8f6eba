//! Runs one agent, calls its HTTP API, and checks its counters for trouble.

use std::collections::BTreeMap;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tidings_harness::{Program, Running};

/// How long an agent may take to answer or to leave. It is generous; a passing run never waits it out.
const PATIENCE: Duration = Duration::from_secs(30);
/// The exit code of an agent whose farewell reached too few members.
const TOO_FEW_TOLD: i32 = 3;
const ACCEPT: &str = "application/openmetrics-text, application/json";
/// Counters that stay at 0 as long as all agents understand each other.
const TROUBLE: [&str; 8] = [
    "/events/died",
    "/events/conflicts",
    "/events/names_refused",
    "/events/other_cluster",
    "/core/rejected/malformed",
    "/core/rejected/other_cluster",
    "/core/versions_refused",
    "/core/entries_skipped",
];

/// The key-values of a member.
pub(crate) type Keys = BTreeMap<String, String>;

/// An agent's counters since its start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Datagrams {
    /// The exchanges that the agent has opened, by datagram or connection.
    pub(crate) exchanges: u64,
    pub(crate) sent: u64,
    /// The datagrams that got no answer and were repeated over a connection.
    pub(crate) unanswered: u64,
}

/// A running agent, killed on drop.
#[derive(Debug)]
pub(crate) struct Agent {
    process: Running,
    http: String,
}

impl Agent {
    /// Starts an agent with `flags` and an HTTP API on a free port.
    pub(crate) fn start(program: &Program, flags: &[String]) -> Result<Agent> {
        let mut command = Command::new(program.path());
        command.args(["agent", "--http", "127.0.0.1:0"]).args(flags);
        command.env_remove("RUST_LOG").env_remove("TIDINGS_HTTP_TOKEN");
        let process = Running::start(&mut command, "event=ready")?;
        let http = process.field("http")?.to_owned();
        Ok(Agent { process, http })
    }

    /// Sets `key` to `value`, or deletes it if `value` is `None`.
    pub(crate) fn write(&self, key: &str, value: Option<&str>) -> Result<()> {
        let method = if value.is_some() { "PUT" } else { "DELETE" };
        self.call(method, &format!("/v1/keys/{key}"), value.unwrap_or_default()).map(drop)
    }

    /// Makes the agent reload its key file.
    pub(crate) fn reload(&self) -> Result<()> {
        self.call("POST", "/v1/reload", "").map(drop)
    }

    /// The live members, each with its key-values.
    pub(crate) fn live_members(&self) -> Result<BTreeMap<String, Keys>> {
        let state = self.get("/v1/state")?;
        let members = state["members"].as_array().context("a state without members")?;
        let live = members.iter().filter(|member| member["state"] == "live");
        live.map(|member| {
            let name = member["name"].as_str().context("a member without a name")?;
            let keys = member["keys"].as_object().context("a member without keys")?;
            let value = |(key, value): (&String, &Value)| Some((key.clone(), value["value"].as_str()?.to_owned()));
            // Skip `cluster.key`, where agents publish their key ids themselves.
            let is_set = |(key, value): &(&String, &Value)| value["status"] == "set" && *key != "cluster.key";
            Ok((name.to_owned(), keys.iter().filter(is_set).filter_map(value).collect()))
        })
        .collect()
    }

    /// Fails if the agent has declared a member dead or rejected a peer's data.
    pub(crate) fn check(&self) -> Result<()> {
        let stats = self.get("/v1/stats")?;
        for counter in TROUBLE {
            let count = stats.pointer(counter).and_then(Value::as_u64).with_context(|| format!("no {counter}"))?;
            ensure!(count == 0, "{counter} is {count}; its log ends with\n  {}", self.last_lines());
        }
        // Versions without datagrams lack this counter.
        let refused = stats["driver"]["datagrams_refused"].as_u64().unwrap_or(0);
        ensure!(refused == 0, "the agent has refused {refused} datagrams; its log ends with\n  {}", self.last_lines());
        Ok(())
    }

    /// Returns the agent's datagram counters, or `None` if its version has no datagrams.
    pub(crate) fn datagrams(&self) -> Result<Option<Datagrams>> {
        let stats = self.get("/v1/stats")?;
        let count = |counter: &str| stats.pointer(counter)?.as_u64();
        let Some(sent) = count("/driver/datagrams_sent") else { return Ok(None) };
        let exchanges = count("/core/exchanges_opened").context("no exchanges_opened")?;
        let unanswered = count("/core/datagrams_unanswered").context("no datagrams_unanswered")?;
        Ok(Some(Datagrams { exchanges, sent, unanswered }))
    }

    /// Returns the agent's metrics in the OpenMetrics format.
    pub(crate) fn metrics(&self) -> Result<String> {
        self.call("GET", "/metrics", "")
    }

    pub(crate) fn process(&self) -> &Running {
        &self.process
    }

    /// Returns the dialect that the agent currently speaks.
    pub(crate) fn dialect(&self) -> Result<String> {
        Ok(self.get("/v1/stats")?["dialect"].as_str().context("no dialect")?.to_owned())
    }

    /// Makes the agent leave with SIGTERM, and waits for it to exit.
    pub(crate) fn leave(mut self) -> Result<()> {
        kill_process(Pid::from_child(self.process.child()), Signal::TERM).context("the agent has already exited")?;
        let end = Instant::now() + PATIENCE;
        let status = loop {
            if let Some(status) = self.process.ended()? {
                break status;
            }
            ensure!(Instant::now() < end, "the agent is still running {PATIENCE:?} after SIGTERM");
            thread::sleep(Duration::from_millis(20));
        };
        // On a busy machine, the farewell may reach too few members in time. If one then declares the agent dead,
        // `check` reports that.
        let has_left = status.success() || status.code() == Some(TOO_FEW_TOLD);
        ensure!(has_left, "the agent left with {status}; its log ends with\n  {}", self.last_lines());
        Ok(())
    }

    /// Returns the last lines of the agent's log.
    pub(crate) fn last_lines(&self) -> String {
        let log = self.process.log();
        log[log.len().saturating_sub(12)..].join("\n  ")
    }

    fn get(&self, path: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.call("GET", path, "")?)?)
    }

    fn call(&self, method: &str, path: &str, body: &str) -> Result<String> {
        let call = || format!("{method} {path}");
        let config = ureq::Agent::config_builder().http_status_as_error(false).timeout_global(Some(PATIENCE));
        let client: ureq::Agent = config.build().into();
        let url = format!("http://{}{path}", self.http);
        let request =
            ureq::http::Request::builder().method(method).uri(url).header("accept", ACCEPT).body(body.to_owned())?;
        let mut response = client.run(request).with_context(call)?;
        let answer = response.body_mut().read_to_string().with_context(call)?;
        ensure!(response.status() == 200, "{} was answered with {}: {answer}", call(), response.status());
        Ok(answer)
    }
}
