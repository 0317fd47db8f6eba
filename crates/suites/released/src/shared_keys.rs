//! Checks that a released agent opens a data directory with shared keys, and runs beside a participant, that a rolling
//! upgrade loses no shared write, and that each version fetches a large map from the other.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_harness::{Agent, Program, Release, Wait};

use crate::agent::{self, PATIENCE};

const WAIT: Wait = Wait { timeout: PATIENCE, interval: Duration::from_millis(50) };
const LARGE_MAP_KEYS: usize = 1_000;

pub(crate) fn run(chosen: &[Release], new: &Program) -> Vec<(String, Result<String>)> {
    let mut outcomes = Vec::new();
    for release in chosen {
        let mut with_old = |name: &str, check: &dyn Fn(&Program) -> Result<String>| {
            outcomes.push((format!("{name} {release}"), release.program().and_then(|old| check(&old))));
        };
        with_old("a data directory with shared keys in", &|old| check(new, old));
        with_old("shared keys in an upgrade from", &|old| roll(new, old));
        with_old("a large shared map from", &|old| share_large_map(old, new));
        with_old("a large shared map to", &|old| share_large_map(new, old));
    }
    outcomes
}

/// Lets a newcomer fetch a keeper's map of several pages, and then overwrite every key.
fn share_large_map(keeper: &Program, newcomer: &Program) -> Result<String> {
    let write_all = |agent: &Agent, value: &str| -> Result<serde_json::Value> {
        let mut entries = serde_json::Map::new();
        for number in 0..LARGE_MAP_KEYS {
            let key = format!("key-{number}");
            let written = agent.api.call("PUT", &format!("/v1/shared/{key}"), &format!("{value} {number:064}"))?;
            entries.insert(key, serde_json::from_str(&written)?);
        }
        Ok(entries.into())
    };

    // Gossip carries recent writes. After a restart the keeper has none, so its map can only travel in pages.
    let directory = tempfile::tempdir()?;
    let path = directory.path().display().to_string();
    let flags = ["--cluster-id", "shared-large", "--name", "keeper", "--data-dir", &path];
    let writer = start_sharing(keeper, &flags)?;
    let first = write_all(&writer, "first")?;
    writer.leave(PATIENCE)?;
    let keeper = start_sharing(keeper, &flags)?;

    let flags = ["--cluster-id", "shared-large", "--name", "newcomer", "--seed", keeper.address()?];
    let newcomer = start_sharing(newcomer, &flags)?;
    WAIT.until("the newcomer has the keeper's map", || Ok(newcomer.api.get("/v1/shared")? == first))?;
    let fetched: usize = newcomer.api.metric("tidings_shared_entries_repaired_total")?;
    ensure!(fetched == LARGE_MAP_KEYS, "{fetched} entries came in pages");

    let second = write_all(&newcomer, "second")?;
    WAIT.until("the keeper has the newcomer's writes", || Ok(keeper.api.get("/v1/shared")? == second))?;
    for agent in [&keeper, &newcomer] {
        let rejected: u64 = agent.api.metric("tidings_shared_messages_rejected_total")?;
        ensure!(rejected == 0, "an agent rejected {rejected} messages of the map");
    }
    Ok(format!("{LARGE_MAP_KEYS} keys arrived in pages, and their new values came back"))
}

/// Replaces three agents in turn, each right after confirmed writes and deletions. While the versions are mixed, the
/// deletions exceed what the map keeps.
fn roll(new: &Program, old: &Program) -> Result<String> {
    let join = |program, number: usize, others: &[Agent]| {
        let name = format!("node-{number}");
        let mut flags = vec!["--cluster-id", "shared-upgrade", "--name", &name];
        for other in others {
            flags.extend(["--seed", other.address()?]);
        }
        start_sharing(program, &flags)
    };
    let mut agents = Vec::new();
    for number in 0..3 {
        agents.push(join(old, number, &agents)?);
    }

    let mut values = BTreeMap::new();
    for turn in 0..3 {
        for number in 0..if turn == 1 { 4_200 } else { 0 } {
            agents[number % 3].api.call("DELETE", &format!("/v1/shared/unset-{number}"), "")?;
        }
        for number in 30 * turn..30 * (turn + 1) {
            let path = |number: usize| format!("/v1/shared/{number}?copies=2&timeout_s=25");
            let written = agents[number % 3].api.call("PUT", &path(number), "value")?;
            values.insert(number.to_string(), serde_json::from_str::<serde_json::Value>(&written)?);
            if number % 2 == 1 {
                agents[number % 3].api.call("DELETE", &path(number / 2), "")?;
                values.remove(&(number / 2).to_string());
            }
        }
        if turn == 2 {
            await_equal_tables(&agents)?;
        }

        agents.remove(0).leave(PATIENCE)?;
        agents.push(join(new, turn, &agents)?);
        for agent in &agents {
            let held = agent.api.get("/v1/shared")?;
            ensure!(held == serde_json::to_value(&values)?, "after turn {turn}, an agent holds {held}");
        }
    }
    Ok("90 writes and 45 deletions were kept, and both versions agreed beyond 4,096 deletions".to_owned())
}

/// The API lists no deletions. But tables that differ are fetched at each offer, and a request for that has 2 KiB.
fn await_equal_tables(agents: &[Agent]) -> Result<()> {
    let sent = || -> Result<u64> {
        agents
            .iter()
            .map(|agent| agent.api.metric::<u64>("tidings_shared_message_bytes_total{direction=\"sent\"}"))
            .sum()
    };
    WAIT.until("a round of offers leads to no fetch", || {
        let before = sent()?;
        std::thread::sleep(Duration::from_secs(6));
        Ok((1..2_048).contains(&(sent()? - before)))
    })?;
    Ok(())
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
