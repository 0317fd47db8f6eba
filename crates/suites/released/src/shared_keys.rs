//! Checks that a released agent opens a data directory with shared keys, and runs beside a participant.

use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_harness::{Agent, Program, Release, Wait};

use crate::agent::{self, PATIENCE};

const WAIT: Wait = Wait { timeout: PATIENCE, interval: Duration::from_millis(50) };
/// The first release whose agent has a data directory.
const FIRST_RELEASE: &str = "4f8477e";

pub(crate) fn run(new: &Program) -> Vec<(String, Result<String>)> {
    let releases = Release::all().skip_while(|release| release.to_string() != FIRST_RELEASE);
    let check = |release: Release| check(new, &release.program("tidings")?);
    releases.map(|release| (format!("a data directory with shared keys in {release}"), check(release))).collect()
}

fn check(new: &Program, old: &Program) -> Result<String> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().display().to_string();
    let one = ["--name", "one", "--data-dir", &path];

    let agent = start_sharing(new, &one)?;
    agent.api.set("mode", "new")?;
    agent.api.call("PUT", "/v1/shared/flag", "on")?;
    drop(agent);

    let released = start(old, &one)?;
    ensure!(released.api.get("/v1/keys/mode")?["value"] == "new", "the released agent lacks the stored key");
    released.api.set("mode", "old")?;

    let participant = start_sharing(new, &["--name", "two", "--seed", released.address()?])?;
    participant.api.call("PUT", "/v1/shared/other", "x")?;
    WAIT.until("both agents have the same members and keys", || {
        Ok(agent::live_members(&released)? == agent::live_members(&participant)?)
    })?;
    agent::check(&released)?;
    participant.leave(PATIENCE)?;
    released.leave(PATIENCE)?;

    let agent = start_sharing(new, &one)?;
    ensure!(agent.api.get("/v1/keys/mode")?["value"] == "old", "the released agent's write is lost");
    ensure!(agent.api.get("/v1/shared/flag")?["value"] == "on", "the shared key is lost");
    Ok("it read and changed its own keys beside a participant, and left the stored shared keys intact".to_owned())
}

fn start(program: &Program, flags: &[&str]) -> Result<Agent> {
    let flags: Vec<_> = ["--listen", "127.0.0.1:0"].iter().chain(flags).map(|flag| (*flag).to_owned()).collect();
    agent::start(program, &flags)
}

fn start_sharing(program: &Program, flags: &[&str]) -> Result<Agent> {
    let agent = start(program, &[&["--shared"], flags].concat())?;
    WAIT.until("the shared keys are open", || Ok(agent.api.request("GET", "/readyz", "")?.0 == 200))?;
    Ok(agent)
}
