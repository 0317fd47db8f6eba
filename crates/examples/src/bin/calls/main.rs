//! Counts the calls that a fault costs the `Balancer`, tonic's `balance_channel` and grpcio, with real processes.
//!
//! `.ci/run calls` runs it. It needs Linux, root, iproute2, nftables, and a `python3` with grpcio. An argument selects the
//! scenarios whose names contain it. It fails if the `Balancer` misses a target.
#![allow(clippy::print_stdout, reason = "it prints a table")]

mod client;
mod scenarios;
mod server;
mod site;

use std::env;
use std::process::{self, Command};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tidings_harness::field_of;

use self::scenarios::{SCENARIOS, Scenario, Target};
use self::site::Site;

const DEADLINE: Duration = Duration::from_secs(10);
/// How late a timer may fire on a busy machine.
const LEEWAY: Duration = Duration::from_millis(250);

fn main() -> Result<()> {
    let arguments = Vec::from_iter(env::args().skip(1));
    let named = |name| SCENARIOS.iter().find(|scenario| scenario.name == name).context("no such scenario");
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [] => play_all(""),
        [filter] => play_all(filter),
        // A site changes mounts and firewalls, so only the first process of new namespaces may build one.
        ["play", scenario] if process::id() == 1 => play(named(scenario)?),
        ["server", scenario, number] => server::run(named(scenario)?, number.parse()?),
        ["client", scenario, kind] => client::run(named(scenario)?, kind),
        _ => bail!("usage: calls [PART OF A SCENARIO'S NAME]"),
    }
}

/// Gives each scenario namespaces of its own, which have no way out and take all its processes with them.
fn play_all(filter: &str) -> Result<()> {
    let chosen = Vec::from_iter(SCENARIOS.iter().filter(|scenario| scenario.name.contains(filter)));
    ensure!(!chosen.is_empty(), "no scenario's name contains {filter:?}");
    let identity = rcgen::generate_simple_self_signed(site::SERVERS.map(site::ip))?;

    println!("| scenario | calls | `Balancer` | `balance_channel` | grpcio | details of the `Balancer` |");
    println!("|---|---|---|---|---|---|");
    let mut failed = Vec::new();
    for scenario in chosen {
        let mut command = Command::new("unshare");
        command.args(["--net", "--pid", "--mount-proc", "--kill-child"]).arg(env::current_exe()?);
        command.env("CERTIFICATE", identity.cert.pem()).env("PRIVATE_KEY", identity.signing_key.serialize_pem());
        if !command.args(["play", scenario.name]).status().context("cannot run unshare")?.success() {
            failed.push(scenario.name);
        }
    }
    ensure!(failed.is_empty(), "these scenarios failed: {failed:?}");
    Ok(())
}

fn play(scenario: &'static Scenario) -> Result<()> {
    let mut site = Site::start(scenario)?;
    let clients = site.start_clients()?;
    sleep(Duration::from_secs(1));
    (scenario.fault)(&mut site)?;

    let [ours, tonic, grpcio] = clients.each_ref().map(|client| client.line_with("result", site::PATIENCE));
    let ours = ours?;
    let (failed, tonic, grpcio) = (number(&ours, "failed")?, number(&tonic?, "failed")?, number(&grpcio?, "failed")?);
    let details = ours.splitn(3, ' ').last().unwrap_or_default();
    println!("| {} | {} | {failed} | {tonic} | {grpcio} | {details} |", scenario.name, scenario.calls);

    ensure!(tonic.max(grpcio) < scenario.calls, "a client got no answer at all, so the comparison is void");
    let most = match scenario.target {
        Target::Undisturbed => {
            ensure!(number(&ours, "connects")? == 3, "the Balancer has connected again");
            0
        }
        Target::AtMost(calls) => calls,
        Target::NearGrpcio => grpcio + 3,
        Target::None => scenario.calls,
    };
    ensure!(failed <= most, "the target is at most {most} failed calls");
    let slowest = Duration::from_millis(number(&ours, "slowest_ms")?.into());
    ensure!(slowest <= DEADLINE + LEEWAY, "a call has outlasted its deadline");
    Ok(())
}

fn number(result: &str, name: &str) -> Result<u32> {
    Ok(field_of(result, name).with_context(|| format!("no {name} in {result:?}"))?.parse()?)
}
