//! `wire`: real processes of several systems, one cluster after the other.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use tidings_bench::wire::{HEADER, Inside, Member, Plan, Setup, check_machine};
use tidings_sim::internal::parse_duration;

#[derive(Args, Debug)]
pub(crate) struct WireArgs {
    /// The systems to compare.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "tidings,tidings-key,tidings-tcp,tidings-tls,chitchat,chitchat-v1,foca,kinship"
    )]
    systems: Vec<Setup>,

    /// The cluster sizes to run.
    #[arg(long, value_delimiter = ',', default_value = "10,40", value_parser = clap::value_parser!(u16).range(2..=1000))]
    nodes: Vec<u16>,

    /// How long a cluster runs before it is measured.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_duration)]
    warm_up: Duration,

    /// How long the idle cluster is measured.
    #[arg(long = "for", value_name = "TIME", default_value = "30s", value_parser = parse_duration)]
    quiet: Duration,

    /// How many nodes are killed afterwards, one after another.
    #[arg(long, value_name = "NUMBER", default_value_t = 3)]
    kills: u16,
}

/// Runs every cluster and prints each table row as it finishes. A failed cluster does not stop the others.
pub(crate) fn run(args: &WireArgs) -> anyhow::Result<()> {
    let plans = plans(args)?;
    check_machine()?;
    let mut failures = Vec::new();
    println!("{HEADER}");
    for plan in plans {
        let cluster = format!("{} nodes of {}", plan.nodes, plan.setup);
        match plan.run() {
            Ok(measured) => {
                println!("{}", measured.row(&plan));
                if measured.mistakes > 0 {
                    eprintln!("{cluster}: a running node was declared dead {} times", measured.mistakes);
                }
            }
            Err(error) => failures.push(format!("{cluster}: {error:#}")),
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("; "));
    Ok(())
}

fn plans(args: &WireArgs) -> anyhow::Result<Vec<Plan>> {
    let WireArgs { warm_up, quiet, kills, .. } = *args;
    ensure!(!quiet.is_zero(), "--for is 0s; it must be longer");
    let mut plans = Vec::new();
    for &nodes in &args.nodes {
        // At least one node must survive to see the last death.
        ensure!(kills < nodes, "--kills is {kills}, allowed for {nodes} nodes: up to {}", nodes - 1);
        let (nodes, kills) = (nodes.into(), kills.into());
        plans.extend(args.systems.iter().map(|&setup| Plan { setup, nodes, warm_up, quiet, kills }));
    }
    Ok(plans)
}

/// Runs one cluster in the current network namespace, and prints the result for the parent process.
pub(crate) fn cluster(inside: &str) -> anyhow::Result<()> {
    let inside: Inside = serde_json::from_str(inside).context("this command is internal; use `wire`")?;
    println!("{}", inside.run()?);
    Ok(())
}

/// Runs one node.
pub(crate) fn member(member: &str) -> anyhow::Result<()> {
    let member: Member = serde_json::from_str(member).context("this command is internal; use `wire`")?;
    match member.run()? {}
}
