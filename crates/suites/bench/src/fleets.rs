//! `fleet`: real processes through a deploy, losses and a cut, one system after the other.

use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use tidings_bench::wire::check_machine;
use tidings_bench::wire::fleet::{Contender, Figures, Plan, table};
use tidings_sim::internal::parse_duration;

use crate::timetables::CROWDED;

const USUAL_REPLACEMENTS: u16 = 30;

#[derive(Args, Debug)]
pub(crate) struct FleetArgs {
    /// The systems to compare.
    #[arg(long, value_delimiter = ',', default_value = "tidings,kinship,serf")]
    systems: Vec<Contender>,

    /// The number of nodes.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(4..=2000))]
    nodes: u16,

    /// How many of the nodes are seeds, up to half. Each newcomer is given one of these, in turn.
    #[arg(long, value_name = "NUMBER", default_value_t = 3)]
    seeds: u16,

    /// How many processes start in a second while the fleet forms.
    #[arg(long, value_name = "NUMBER", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1000))]
    starts: u32,

    /// How many members the deploy replaces, one a second [default: 30, or half of the nodes if that is less].
    #[arg(long, value_name = "NUMBER")]
    replacements: Option<u16>,

    /// The pause after forming, after the deploy and after the first kill.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_duration)]
    pause: Duration,

    /// How long the quiet fleet and its writes are measured, and how long it is watched for ghosts at the end.
    #[arg(long = "for", value_name = "TIME", default_value = "30s", value_parser = parse_duration)]
    length: Duration,

    /// How long a rack is cut off at the end. It has one node in 25, and at least two.
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = parse_duration)]
    cut: Duration,

    /// How many times the rack is cut off.
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    cuts: u8,
}

/// Runs every fleet and prints one table. A failed fleet does not stop the others.
pub(crate) fn run(args: &FleetArgs) -> Result<()> {
    let FleetArgs { nodes, seeds, starts, pause, length, cut, cuts, .. } = *args;
    let most = nodes / 2;
    let replacements = args.replacements.unwrap_or(USUAL_REPLACEMENTS.min(most));
    ensure!(
        (1..=most).contains(&replacements),
        "--replacements is {replacements}, allowed for {nodes} nodes: 1 to {most}"
    );
    ensure!((1..=most).contains(&seeds), "--seeds is {seeds}, allowed for {nodes} nodes: 1 to {most}");
    ensure!(!length.is_zero(), "--for is 0s; it must be longer");
    args.systems.iter().try_for_each(|system| system.check())?;
    check_machine()?;

    let mut fleets = Vec::new();
    let mut failures = Vec::new();
    for &system in &args.systems {
        eprintln!("running {nodes} nodes of {system}");
        let (nodes, seeds, replacements) = (nodes.into(), seeds.into(), replacements.into());
        let plan = Plan { system, nodes, seeds, starts, pause, length, replacements, cut, cuts };
        match plan.run() {
            Ok(figures) => {
                warn_if_used_up(system, &figures);
                fleets.push(figures);
            }
            Err(error) => failures.push(format!("{system}: {error:#}")),
        }
    }
    if !fleets.is_empty() {
        println!("{}", table(&fleets));
    }
    ensure!(failures.is_empty(), "{}", failures.join("; "));
    Ok(())
}

fn warn_if_used_up(system: Contender, figures: &Figures) {
    let crowded = figures.loads().into_iter().filter(|(_, load)| *load > CROWDED);
    let phases: Vec<String> = crowded.map(|(phase, load)| format!("{phase} {:.0} %", load * 100.0)).collect();
    if !phases.is_empty() {
        eprintln!(
            "warning: the machine was used up while {system} ran ({}), so its times include waits for a processor; \
             lower --nodes, or stop other programs",
            phases.join(", ")
        );
    }
}
