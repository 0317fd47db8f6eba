//! `lookups`: the cost of lookups, of idle readers and of waits.

use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::{Args, ValueEnum};
use tidings_bench::lookups::{self, Idle, Library, Speed, Timing, Usage};
use tidings_sim::internal::parse_duration;

#[derive(Args, Debug)]
pub(crate) struct LookupsArgs {
    /// The tables to print.
    #[arg(long, value_delimiter = ',', default_value = "reads,idle,waits")]
    only: Vec<Table>,

    /// The systems to read from.
    #[arg(long, value_delimiter = ',', default_value = "tidings,chitchat,kinship")]
    systems: Vec<Library>,

    /// The cluster sizes for reads.
    #[arg(long, value_delimiter = ',', default_value = "100,1000")]
    nodes: Vec<usize>,

    /// The numbers of threads that read at once.
    #[arg(long, value_delimiter = ',', default_value = "1,2")]
    threads: Vec<usize>,

    /// The processor time for which each thread repeats each lookup.
    #[arg(long = "for", value_name = "TIME", default_value = "200ms", value_parser = parse_duration)]
    time: Duration,

    /// The cluster size for idle readers.
    #[arg(long, default_value_t = 500)]
    writers: usize,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Table {
    /// Lookups on one and more threads.
    Reads,
    /// A node of tidings with readers of keys that nobody writes.
    Idle,
    /// Waits for copies in tidings.
    Waits,
}

pub(crate) fn run(args: &LookupsArgs) -> Result<()> {
    println!("Each member writes once a second. Clocks and networks are simulated; threads and their times are real.");
    for table in &args.only {
        println!();
        match table {
            Table::Reads => reads(args)?,
            Table::Idle => idle(args.writers)?,
            Table::Waits => waits()?,
        }
    }
    Ok(())
}

fn reads(args: &LookupsArgs) -> Result<()> {
    let threads = cell(&args.threads, usize::to_string);
    println!(
        "| members | system | lookup | CPU µs, {threads} threads | lookups/s, wall clock | times the first | writes/s, wall clock |"
    );
    println!("|---|---|---|---|---|---|---|");

    for &members in &args.nodes {
        for &library in &args.systems {
            let system = format!("{library:?}").to_lowercase();
            let reads = lookups::reads(library, members, &args.threads, args.time)
                .with_context(|| format!("{members} members of {system}"))?;

            for Timing { lookup, speeds } in &reads.timings {
                let cpu = cell(speeds, |Speed { cpu_us, .. }| format!("{cpu_us:.3}"));
                let rates = cell(speeds, |Speed { per_second, .. }| format!("{per_second:.0}"));
                let scaling = cell(speeds, |speed| format!("{:.2}", speed.per_second / speeds[0].per_second));
                let writes = reads.writes_per_second;
                println!("| {members} | {system} | {lookup} | {cpu} | {rates} | {scaling} | {writes:.0} |");
            }
        }
    }
    Ok(())
}

fn idle(writers: usize) -> Result<()> {
    let costs = lookups::idle_readers(writers)?;

    println!("| 20 idle readers, among {writers} writers | % of a core | times the node alone |");
    println!("|---|---|---|");
    for Idle { readers, cpu } in &costs {
        println!("| {readers} | {:.2} | {:.2} |", cpu.as_secs_f64() * 100.0, cpu.div_duration_f64(costs[0].cpu));
    }
    Ok(())
}

fn waits() -> Result<()> {
    const MEMBERS: usize = 100;

    println!("| waits for copies, among {MEMBERS} writers | polls | times the first | CPU µs a wait |");
    println!("|---|---|---|---|");
    let mut first = None;
    for waits in [70, 700] {
        let Usage { cpu, polls } = lookups::waits_for_copies(MEMBERS, waits)?;
        let ratio = polls as f64 / *first.get_or_insert(polls) as f64;
        println!("| {waits} | {polls} | {ratio:.1} | {} |", (cpu / waits).as_micros());
    }
    Ok(())
}

fn cell<T>(values: &[T], show: impl Fn(&T) -> String) -> String {
    values.iter().map(show).collect::<Vec<_>>().join(" / ")
}
