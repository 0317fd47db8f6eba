//! Checks that reserved keys take nothing from the limits that a user has for key-values, also at a released peer.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tidings_conformance::certificates::{Authority, Files};
use tidings_harness::{Agent, Program, Wait};

use crate::agent::{self, Keys, PATIENCE};

const WAIT: Wait = Wait { timeout: PATIENCE, interval: Duration::from_millis(50) };

/// Each of these leaves room for three of the test's key-values, but not for a reserved key beside them.
const LIMITS: [&str; 2] = ["--limits-max-keys-per-node=3", "--limits-max-state-bytes-per-node=90000"];
const VALUE_BYTES: usize = 30_000 - 1 - tidings_core::ENTRY_OVERHEAD;

/// Fills an agent of `today` up to each limit, and fails unless all key-values reach one of `released`.
pub(super) fn reserved_keys_yield(released: &Program, today: &Program) -> Result<()> {
    for limit in LIMITS {
        for dialect in ["--dialect=tidings", "--dialect=aiocluster"] {
            fill(released, today, [limit, dialect]).with_context(|| format!("with TLS, {limit} and {dialect}"))?;
        }
    }
    Ok(())
}

fn fill(released: &Program, today: &Program, settings: [&str; 2]) -> Result<()> {
    let authority = Authority::new("limits");
    let files = Files::new(&authority.certify(&["nodes.example", "127.0.0.1"]), &[&authority]);
    let writer = start(today, &files, &[&settings[..], &["--name=writer"]].concat())?;
    let reader = start(released, &files, &[&settings[..], &["--name=reader", "--seed", writer.address()?]].concat())?;

    let mut written = Keys::new();
    for key in ["a", "b", "c"] {
        let value = key.repeat(VALUE_BYTES);
        writer.api.set(key, &value)?;
        written.insert(key.to_owned(), value);

        let has_arrived = || Ok(agent::live_members(&reader)?.get("writer") == Some(&written));
        WAIT.until(&format!("the key {key} at the released agent"), has_arrived)?;
    }

    let (status, _) = writer.api.request("PUT", "/v1/keys/d", "")?;
    ensure!(status == 409, "a key over the limit got the status {status}");
    Ok(())
}

fn start(program: &Program, files: &Files, more: &[&str]) -> Result<Agent> {
    let usual = ["--listen=127.0.0.1:0", "--gossip-interval=100ms", "--tls-name=nodes.example"];
    let mut flags: Vec<String> = usual.iter().chain(more).map(|flag| flag.to_string()).collect();
    for file in ["certificates", "key", "authorities"] {
        flags.push(format!("--tls-{file}={}", files.path(&format!("{file}.pem")).display()));
    }
    agent::start(program, &flags)
}
