//! What a full history costs an agent. Real outages would take days, so the rows are written into its data directory.

use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use rusqlite::Connection;
use serde_json::json;
use tidings_harness::{Program, interrupt};
use xxhash_rust::xxh3::Xxh3Default;

use super::{SETTLING, flock};

pub(super) const HEAD: &str = "| outages in the history | disk | memory | after queries |\n|---|---|---|---|";

/// Of members, and again of instances. The history keeps no more, however short their names are.
const OUTAGES: u64 = 10_000;
const MEMBERS: u64 = 1_000;
const SERVICES: u64 = 100;
const QUERIES: usize = 50;
const FILE: &str = "history.sqlite";

/// Returns a table row for an empty history, and one for a full one.
pub(super) fn rows(program: &Program) -> Result<Vec<String>> {
    let directory = tempfile::tempdir()?;
    let empty = row(program, directory.path(), 0)?;
    fill(&directory.path().join(FILE))?;
    Ok(vec![empty, row(program, directory.path(), 2 * OUTAGES)?])
}

fn row(program: &Program, directory: &Path, outages: u64) -> Result<String> {
    let agent = flock::start_agent_with_data(program, directory)?;
    interrupt::sleep(SETTLING)?;
    let at_rest = agent.process.memory()? / 1e6;

    for _ in 0..QUERIES {
        let history = agent.api.get("/v1/history?since_s=2592000")?;
        let incidents = history["incidents"].as_array().context("a history without incidents")?;
        ensure!(outages == 0 || incidents.len() >= 100, "the agent has not read its history: {history}");
    }
    let after_queries = agent.process.memory()? / 1e6;

    agent.leave(Duration::from_secs(30))?;
    let disk = fs::metadata(directory.join(FILE))?.len() as f64 / 1e6;
    Ok(format!("| {outages} | {disk:.1} MB | {at_rest:.1} MB | {after_queries:.1} MB |"))
}

/// Adds a crash and a failed check for each of the last minutes.
fn fill(path: &Path) -> Result<()> {
    let mut file = Connection::open(path)?;
    let transaction = file.transaction()?;
    let insert = |key: String, value: String| {
        transaction
            .execute("INSERT OR REPLACE INTO entries VALUES (?1, ?2, ?3)", (&key, &value, checksum(&key, &value)))
    };

    let now = UNIX_EPOCH.elapsed()?.as_secs() * 1_000;
    for number in 0..OUTAGES {
        let from = now - (OUTAGES - number) * 60_000;
        let (member, service) = (format!("host-{}", number % MEMBERS), format!("app-{}", number % SERVICES));
        let mut outage = json!({"member": member, "services": [service], "from": from, "until": from + 9_000});

        outage["cause"] = "restarted".into();
        insert(format!("member/{number}"), outage.to_string())?;
        outage["cause"] = "failing".into();
        outage["instance"] = "default".into();
        insert(format!("instance/{number}"), outage.to_string())?;
    }
    Ok(transaction.commit()?)
}

/// The checksum of the released format. The agent ignores rows with another one.
fn checksum(key: &str, value: &str) -> i64 {
    let mut hash = Xxh3Default::new();
    for text in [key, value] {
        hash.update(&(text.len() as u64).to_le_bytes());
        hash.update(text.as_bytes());
    }
    hash.digest().cast_signed()
}
