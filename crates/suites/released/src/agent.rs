//! Starts an agent of any version, reads its view, and checks its counters for trouble.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tidings_harness::{Agent, Program};

/// How long an agent may take to answer or to leave. It is generous; a passing run never waits it out.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
/// Counters that stay at 0 as long as all agents understand each other.
const TROUBLE: [&str; 9] = [
    "/events/died",
    "/events/conflicts",
    "/events/names_refused",
    "/events/other_cluster",
    "/core/rejected/malformed",
    "/core/rejected/other_cluster",
    "/core/versions_refused",
    "/core/entries_skipped",
    "/driver/datagrams_refused",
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

/// Starts an agent with `flags` and an HTTP API on a free port. It needs no key.
pub(crate) fn start(program: &Program, flags: &[String]) -> Result<Agent> {
    let mut command = Command::new(program.path());
    command.env("TIDINGS_ALLOW_PLAINTEXT", "true");
    command.args(["agent", "--http", "127.0.0.1:0"]).args(flags);
    command.env_remove("RUST_LOG").env_remove("TIDINGS_HTTP_TOKEN");
    Agent::start(&mut command, PATIENCE)
}

/// The live members, each with its key-values.
pub(crate) fn live_members(agent: &Agent) -> Result<BTreeMap<String, Keys>> {
    let state = agent.api.get("/v1/state")?;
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
pub(crate) fn check(agent: &Agent) -> Result<()> {
    let stats = agent.api.get("/v1/stats")?;
    for counter in TROUBLE {
        let count = count(&stats, counter)?;
        ensure!(count == 0, "{counter} is {count}; its log ends with\n  {}", agent.last_lines());
    }
    Ok(())
}

/// Returns the agent's datagram counters.
pub(crate) fn datagrams(agent: &Agent) -> Result<Datagrams> {
    let stats = agent.api.get("/v1/stats")?;
    Ok(Datagrams {
        exchanges: count(&stats, "/core/exchanges_opened")?,
        sent: count(&stats, "/driver/datagrams_sent")?,
        unanswered: count(&stats, "/core/datagrams_unanswered")?,
    })
}

fn count(stats: &Value, counter: &str) -> Result<u64> {
    stats.pointer(counter).and_then(Value::as_u64).with_context(|| format!("no {counter}"))
}
