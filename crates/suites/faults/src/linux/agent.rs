//! One `tidings agent` on one host, and its HTTP API.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tidings_harness::{Program, Running};

use crate::linux::interrupt;
use crate::linux::network::Host;
use crate::linux::view::View;

/// How long an agent may take to answer a request.
const HTTP_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A running agent, killed on drop.
#[derive(Debug)]
pub(crate) struct Agent {
    process: Running,
    generation_id: u64,
}

impl Agent {
    /// Starts the host's agent with `flags` added to the usual ones, and waits until it listens. The agent publishes
    /// one key, `host`, with the host's name.
    pub(crate) fn start(
        program: &Program,
        host: &Host,
        seeds: &[String],
        gossip_interval: Duration,
        flags: &[String],
    ) -> Result<Agent> {
        let name = host.name();
        let mut command = host.namespace().command(program.path());
        command.args(["agent", "--name", name, "--set", &format!("host={name}")]);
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
        // At level `info` the log records every death, however brief. A separate process group keeps Ctrl-C from
        // reaching the agent.
        command.env("RUST_LOG", "info").process_group(0);
        let process = Running::start(&mut command, "event=ready").with_context(|| format!("the agent of {name}"))?;
        let generation_id = process.field("generation_id")?.parse().context("generation_id is not a number")?;
        Ok(Agent { process, generation_id })
    }

    /// Returns the agent's process id.
    pub(crate) fn process_id(&self) -> u32 {
        self.process.child().id()
    }

    /// Sends a signal to the agent's process.
    pub(crate) fn signal(&self, signal: Signal) -> Result<()> {
        kill_process(Pid::from_child(self.process.child()), signal).context("the agent has already exited")
    }

    /// Returns whether the kernel reports the agent's process as stopped.
    pub(crate) fn is_stopped(&self) -> Result<bool> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.process_id())).context("the agent has ended")?;
        // The state follows the parenthesised process name, which may contain any character.
        Ok(stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with('T')))
    }

    pub(crate) const fn generation_id(&self) -> u64 {
        self.generation_id
    }

    /// Returns the agent's log lines so far.
    pub(crate) fn log(&self) -> Vec<String> {
        self.process.log()
    }

    /// Sends SIGTERM, which makes the agent leave, and waits up to `within` for it to exit.
    pub(crate) fn leave(mut self, within: Duration) -> Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        let end = Instant::now() + within;
        loop {
            if let Some(status) = self.process.ended()? {
                return Ok(status);
            }
            ensure!(Instant::now() < end, "the agent is still running {within:?} after SIGTERM");
            interrupt::sleep(POLL_INTERVAL)?;
        }
    }
}

/// Fetches the cluster state as the host's agent sees it.
pub(crate) fn view(host: &Host) -> Result<View> {
    let answer = request(host, "GET", "/v1/state", "")?;
    serde_json::from_str(&answer)
        .with_context(|| format!("{} returned a state that cannot be parsed: {answer}", host.name()))
}

/// Reads one metric of the host's agent. `sample` is the metric's name, with its labels if it has any.
pub(crate) fn metric(host: &Host, sample: &str) -> Result<f64> {
    let metrics = request(host, "GET", "/metrics", "")?;
    let value = metrics.lines().find_map(|line| line.strip_prefix(sample)?.strip_prefix(' ')?.parse().ok());
    value.with_context(|| format!("{} has no {sample}", host.name()))
}

/// Returns the code and text of each warning that the host's agent gives about its network or settings.
pub(crate) fn notices(host: &Host) -> Result<Vec<(String, String)>> {
    #[derive(serde::Deserialize)]
    struct Members {
        notices: Vec<Notice>,
    }
    #[derive(serde::Deserialize)]
    struct Notice {
        code: String,
        text: String,
    }
    let members: Members = serde_json::from_str(&request(host, "GET", "/v1/members", "")?)?;
    Ok(members.notices.into_iter().map(|notice| (notice.code, notice.text)).collect())
}

/// Returns why the host's agent is not ready, or `None` if it is ready.
pub(crate) fn unready(host: &Host) -> Result<Option<String>> {
    Ok(Some(answer(host, "GET", "/readyz", "")?).filter(|(status, _)| *status != 200).map(|(_, text)| text))
}

/// Returns whether the host's agent says that it is synced.
pub(crate) fn is_synced(host: &Host) -> Result<bool> {
    Ok(answer(host, "GET", "/readyz?synced", "")?.0 == 200)
}

/// Sets a key on the host's agent. The key must not need percent-encoding.
pub(crate) fn set(host: &Host, key: &str, value: &str) -> Result<()> {
    request(host, "PUT", &format!("/v1/keys/{key}"), value).map(drop)
}

/// Deletes a key of the host's agent.
pub(crate) fn delete(host: &Host, key: &str) -> Result<()> {
    request(host, "DELETE", &format!("/v1/keys/{key}"), "").map(drop)
}

/// Sends an HTTP request to the host's agent and returns the body. Fails unless the status is 200.
fn request(host: &Host, method: &str, path: &str, body: &str) -> Result<String> {
    let (status, answer) = answer(host, method, path, body)?;
    ensure!(status == 200, "{method} {path} on {} was answered with {status}: {answer}", host.name());
    Ok(answer)
}

/// Sends an HTTP request from inside the host, whose agent serves only on loopback. Returns the status and body.
fn answer(host: &Host, method: &str, path: &str, body: &str) -> Result<(u16, String)> {
    host.namespace()
        .enter(|| {
            let config = ureq::Agent::config_builder().http_status_as_error(false).timeout_global(Some(HTTP_TIMEOUT));
            let client: ureq::Agent = config.build().into();
            let url = format!("http://{}{path}", host.http_address());
            let request = ureq::http::Request::builder().method(method).uri(url).body(body.to_owned())?;
            let mut response = client.run(request)?;
            let text = response.body_mut().read_to_string()?;
            Ok((response.status().as_u16(), text))
        })
        .with_context(|| format!("{method} {path} on {}", host.name()))
}
