//! The command `ordinary`: compares clusters after ordinary days with their controls, on many seeds in parallel.

use std::io::{BufWriter, Write, stdout};
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::time::Instant;

use clap::Args;
use tidings_sim::internal::ordinary::{self, Farewells};

use crate::pool::Pool;
use crate::say::say;

#[derive(Args, Debug)]
pub(crate) struct OrdinaryArgs {
    /// Number of seeds.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,

    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,

    /// Run only this seed, and print a line for everything that happens.
    #[arg(long, value_name = "SEED", conflicts_with_all = ["seeds", "from"])]
    replay: Option<u64>,

    /// Number of parallel runs. By default, the number of processors.
    #[arg(long)]
    jobs: Option<usize>,
}

pub(crate) fn run(args: &OrdinaryArgs) -> ExitCode {
    let (first, count) = args.replay.map_or((args.from, args.seeds), |seed| (seed, 1));
    let trace = || args.replay.map(|_| Box::new(BufWriter::new(stdout())) as Box<dyn Write + Send>);
    let pool = Pool::new(count, args.jobs, None);

    let began = Instant::now();
    let mut failed = 0;
    let mut farewells = Farewells::default();
    pool.run(
        first..=first.saturating_add(count - 1),
        |seed| (seed, ordinary::run(seed, trace)),
        |(seed, outcome)| {
            farewells += outcome.farewells;
            if let Some(violation) = outcome.violations.first() {
                failed += 1;
                pool.bar.set_message(format!("{failed} FAILED"));
                pool.bar
                    .suspend(|| say!("seed {seed}: {violation}\n{outcome}\n  tidings-sim ordinary --replay {seed}\n"));
            } else if args.replay.is_some() {
                pool.bar.suspend(|| say!("{outcome}"));
            }
            ControlFlow::Continue(())
        },
    );

    let seconds = began.elapsed().as_secs_f64();
    say!("{count} seeds from {first} on in {seconds:.1} s on {} threads: {failed} failed\n{farewells}", pool.jobs());
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
