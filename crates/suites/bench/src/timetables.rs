//! `quota`, `writes` and `costs`: real processes of many clusters side by side.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use tidings_bench::wire::quota::{Case, HEADER, Plan, QUIET_NODE, WRITERS, judge};
use tidings_bench::wire::{Setup, costs, writes};
use tidings_sim::internal::parse_duration;

/// The fraction of the machine's cores above which the nodes often wait for each other.
pub(crate) const CROWDED: f64 = 0.7;

#[derive(Args, Debug)]
pub(crate) struct QuotaArgs {
    /// The cases to run. Each is compared with the same cluster without a quota, which is added automatically.
    #[arg(long, value_delimiter = ',', default_value = "shared,eight,crawl,kill,tls")]
    cases: Vec<Case>,

    /// The systems to compare. All their cases run side by side, so choose fewer on a small machine.
    #[arg(long, value_delimiter = ',', default_value = "tidings-key,chitchat-v1,kinship")]
    systems: Vec<Setup>,

    /// How many runs, one after the other.
    #[arg(long, value_name = "NUMBER", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    runs: u16,

    /// How long the quotas last.
    #[arg(long = "for", value_name = "TIME", default_value = "60s", value_parser = span)]
    length: Duration,

    /// How long the clusters run before the quotas begin.
    #[arg(long, value_name = "TIME", default_value = "45s", value_parser = span)]
    warm_up: Duration,

    /// The number of writing nodes. The other node counts and the quotas scale with it.
    #[arg(long, default_value_t = WRITERS, value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(10..=300))]
    nodes: usize,

    /// Multiply the quotas by this factor [default: the CPU usage of a quiet node with a key on this machine, divided
    /// by 0.033 % of a core].
    #[arg(long, value_name = "FACTOR")]
    scale: Option<f64>,
}

#[derive(Args, Debug)]
pub(crate) struct WritesArgs {
    /// The cases to run. The light ones run side by side, and the others one after another.
    #[arg(long, value_delimiter = ',', default_value = "quiet,ten,seldom,greedy,patient,join,together,join-large")]
    cases: Vec<writes::Case>,

    /// The systems to compare. They run side by side.
    #[arg(long, value_delimiter = ',', default_value = "tidings-key,chitchat-v1")]
    systems: Vec<Setup>,

    /// How long each case is measured.
    #[arg(long = "for", value_name = "TIME", default_value = "25s", value_parser = span)]
    length: Duration,

    /// How long the clusters run before they are measured.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = span)]
    warm_up: Duration,
}

#[derive(Args, Debug)]
pub(crate) struct CostsArgs {
    /// The number of nodes in each full cluster.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u16).range(2..=300))]
    nodes: u16,

    /// How long the clusters run before they are measured.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = span)]
    warm_up: Duration,

    /// How long the clusters are measured.
    #[arg(long = "for", value_name = "TIME", default_value = "20s", value_parser = span)]
    length: Duration,
}

/// Prints a table for each run, and then the criteria. Fails if tidings has missed one.
pub(crate) fn quota(args: &QuotaArgs) -> Result<()> {
    let QuotaArgs { nodes, warm_up, length, scale, .. } = *args;
    if let Some(scale) = scale {
        ensure!((0.1..=100.0).contains(&scale), "--scale is {scale}; allowed: 0.1 to 100");
    }
    let plan = Plan { cases: args.cases.clone(), setups: args.systems.clone(), nodes, warm_up, length, scale };
    let cores = std::thread::available_parallelism()?.get();
    let mut runs = Vec::new();
    for number in 1..=args.runs {
        let run = plan.run()?;
        print!("Run {number}: quotas are scaled by {:.2}", run.scale);
        if scale.is_none() {
            print!(", as a quiet node with a key took {:.3} % of a core", run.scale * QUIET_NODE * 100.0);
        }
        println!(". All nodes took {:.1} of {cores} cores.", run.cores);
        if run.cores > CROWDED * cores as f64 {
            println!("The clusters have slowed each other down; choose fewer with --cases or --systems.");
        }
        println!("\n{HEADER}");
        run.figures.iter().for_each(|figures| println!("{}", figures.row()));
        println!();
        runs.push(run);
    }
    let criteria = judge(&runs);
    criteria.iter().for_each(|criterion| println!("{criterion}"));
    let missed = criteria.iter().filter(|criterion| !criterion.is_met).count();
    ensure!(missed == 0, "tidings has missed {missed} of {} criteria", criteria.len());
    Ok(())
}

pub(crate) fn writes(args: &WritesArgs) -> Result<()> {
    if let Some(setup) = args.systems.iter().find(|setup| setup.key_values().is_none()) {
        bail!("--systems has {setup}, which carries no key-values; choose among tidings and chitchat");
    }
    let plan = writes::Plan { setups: args.systems.clone(), warm_up: args.warm_up, length: args.length };
    let cases: Vec<writes::Case> = args.cases.iter().copied().collect::<BTreeSet<_>>().into_iter().collect();
    println!("{}", writes::HEADER);
    for together in cases.chunk_by(|one, other| one.goes_with(*other)) {
        plan.run(together)?.iter().for_each(|figures| println!("{figures}"));
    }
    Ok(())
}

pub(crate) fn costs(args: &CostsArgs) -> Result<()> {
    println!("{}", costs::measure(args.nodes.into(), args.warm_up, args.length)?);
    Ok(())
}

pub(crate) fn span(text: &str) -> Result<Duration> {
    let allowed = Duration::from_secs(5)..=Duration::from_secs(3_600);
    Some(parse_duration(text).map_err(anyhow::Error::msg)?)
        .filter(|time| allowed.contains(time))
        .context("allowed: 5s to 1h")
}
