//! One `tidings agent` on one host, and its HTTP API.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use tidings_harness::{Api, Program, Running, STATE_DIRECTORY, http_client};

use crate::linux::network::Host;
use crate::linux::view::View;

/// How long an agent may take to answer a request.
const HTTP_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the command `tidings agent` on this host. The agent needs neither a key nor a token, because nobody else can
/// reach the hosts.
pub(crate) fn command(program: &Program, host: &Host) -> Command {
    let mut command = host.namespace().command(program.path());
    command.arg("agent").env("TIDINGS_HTTP_ALLOW_ANONYMOUS", "true");
    command.env("TIDINGS_ALLOW_PLAINTEXT", "true").env("TIDINGS_CLUSTER_ID", "default-cluster");
    command.env(STATE_DIRECTORY, host.state_directory());
    command
}

/// Starts the host's agent with `flags` added to the usual ones, and waits until it listens. The agent publishes
/// one key, `host`, with the host's name.
pub(crate) fn start(
    program: &Program,
    host: &Host,
    seeds: &[String],
    gossip_interval: Duration,
    flags: &[String],
) -> Result<Running> {
    let name = host.name();
    let mut command = command(program, host);
    command.args(["--name", name, "--set", &format!("host={name}")]);
    if let Some(file) = host.settings() {
        command.arg("--config").arg(file);
    } else {
        // As variables, so that `flags` can override them.
        command.env("TIDINGS_LISTEN", host.listen_address()).env("TIDINGS_ADVERTISE", host.gossip_address());
        command.args(seeds.iter().flat_map(|seed| ["--seed", seed]));
    }
    command.args(["--http", &host.http_address()]);
    command.args(["--gossip-interval", &format!("{}ms", gossip_interval.as_millis())]);
    command.args(flags);
    // At level `info` the log records even brief deaths. A separate process group keeps Ctrl-C from reaching the agent.
    command.env("RUST_LOG", "info").process_group(0);
    Running::start(&mut command, "event=ready").with_context(|| format!("the agent of {name}"))
}

/// Fetches the cluster state as the host's agent sees it.
pub(crate) fn view(host: &Host) -> Result<View> {
    let answer = with_api(host, |api| api.call("GET", "/v1/state", ""))?;
    serde_json::from_str(&answer)
        .with_context(|| format!("{} returned a state that cannot be parsed: {answer}", host.name()))
}

/// Returns how many members the host's agent lists as dead. This costs the agent far less than a [`view`].
pub(crate) fn dead_count(host: &Host) -> Result<usize> {
    let answer = with_api(host, |api| api.get("/v1/members?state=dead"))?;
    Ok(answer["members"].as_array().with_context(|| format!("{} lists no members: {answer}", host.name()))?.len())
}

/// Returns when the host's agent has declared which member dead, since its start. Its log cannot tell, because that sums up
/// frequent lines. Fails if the agent has dropped the event of a death.
pub(crate) fn deaths(host: &Host) -> Result<Vec<(SystemTime, String)>> {
    #[derive(serde::Deserialize)]
    struct Death {
        at_ms: u64,
        name: String,
    }
    with_api(host, |api| {
        // The stream has no end.
        let count: usize = api.metric(r#"tidings_events_total{kind="member-dead"}"#)?;
        let stream = http_client(HTTP_TIMEOUT).get(api.url("/v1/events?after=0")).call()?.into_body().into_reader();
        let mut lines = BufReader::new(stream).lines();

        let (mut deaths, mut kind) = (Vec::new(), String::new());
        while deaths.len() < count {
            let line = lines.next().and_then(Result::ok).with_context(|| {
                format!("the agent still keeps only {} of its {count} deaths; use fewer hosts", deaths.len())
            })?;
            match line.split_once(": ") {
                Some(("event", name)) => name.clone_into(&mut kind),
                Some(("data", data)) if kind == "member-dead" => {
                    let Death { at_ms, name } = serde_json::from_str(data)?;
                    deaths.push((SystemTime::UNIX_EPOCH + Duration::from_millis(at_ms), name));
                }
                _ => {}
            }
        }
        Ok(deaths)
    })
}

/// Returns the name and address of each member that the host's agent lists as live or suspect.
pub(crate) fn listed(host: &Host) -> Result<BTreeSet<(String, String)>> {
    #[derive(serde::Deserialize)]
    struct Members {
        members: Vec<Member>,
    }
    #[derive(serde::Deserialize)]
    struct Member {
        name: String,
        address: String,
    }
    let answer = with_api(host, |api| api.call("GET", "/v1/members?state=live,suspect", ""))?;
    let members: Members = serde_json::from_str(&answer)?;
    Ok(members.members.into_iter().map(|member| (member.name, member.address)).collect())
}

/// Reads one metric of the host's agent. `sample` is the metric's name, with its labels if it has any.
pub(crate) fn metric(host: &Host, sample: &str) -> Result<f64> {
    with_api(host, |api| api.metric(sample))
}

/// Returns the code and text of each warning that the host's agent gives.
pub(crate) fn notices(host: &Host) -> Result<Vec<(String, String)>> {
    #[derive(serde::Deserialize)]
    struct Members {
        warnings: Vec<Notice>,
    }
    #[derive(serde::Deserialize)]
    struct Notice {
        code: String,
        text: String,
    }
    let members: Members = serde_json::from_str(&with_api(host, |api| api.call("GET", "/v1/members", ""))?)?;
    Ok(members.warnings.into_iter().map(|notice| (notice.code, notice.text)).collect())
}

/// Returns why the host's agent is not ready, or `None` if it is ready.
pub(crate) fn unready(host: &Host) -> Result<Option<String>> {
    let (status, text) = with_api(host, |api| api.request("GET", "/readyz", ""))?;
    Ok(if status == 200 { None } else { Some(text) })
}

/// Returns whether the host's agent says that it is synced.
pub(crate) fn is_synced(host: &Host) -> Result<bool> {
    Ok(with_api(host, |api| api.request("GET", "/readyz?synced", ""))?.0 == 200)
}

/// Sets a key on the host's agent.
pub(crate) fn set(host: &Host, key: &str, value: &str) -> Result<()> {
    with_api(host, |api| api.set(key, value))
}

/// Deletes a key of the host's agent.
pub(crate) fn delete(host: &Host, key: &str) -> Result<()> {
    with_api(host, |api| api.delete(key))
}

/// Calls the agent's API from inside the host, since it serves only on loopback.
pub(crate) fn with_api<T: Send>(host: &Host, call: impl FnOnce(&Api) -> Result<T> + Send) -> Result<T> {
    let api = Api::new(format!("http://{}", host.http_address()), HTTP_TIMEOUT);
    host.namespace().enter(|| call(&api)).with_context(|| format!("on {}", host.name()))
}
