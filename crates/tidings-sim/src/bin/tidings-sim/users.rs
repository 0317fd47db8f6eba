//! The command `users`: checks the guarantees on many seeds in parallel.

use std::ops::{ControlFlow, RangeInclusive};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use tidings_sim::internal::users::routing::{self, Score};
use tidings_sim::internal::{parse_duration, users};

use crate::pool::Pool;
use crate::say::say;
use crate::trace_hash::TraceHash;

#[derive(Args, Debug)]
pub(crate) struct UsersArgs {
    /// Number of seeds.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,

    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,

    /// Run only this seed, and print what the operator did and the programs saw.
    #[arg(long, value_name = "SEED", conflicts_with_all = ["seeds", "from"])]
    replay: Option<u64>,

    /// Number of parallel runs. By default, the number of processors.
    #[arg(long)]
    jobs: Option<usize>,

    /// Stop after this time.
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
    run_for: Option<Duration>,

    /// Continue after a seed fails.
    #[arg(long)]
    keep_going: bool,

    /// Instead, score the lists of groups against the services that really run.
    #[arg(long, conflicts_with = "keep_going")]
    routing: bool,
}

pub(crate) fn run(args: &UsersArgs) -> ExitCode {
    let first = args.replay.unwrap_or(args.from);
    let count = if args.replay.is_some() { 1 } else { args.seeds };
    let pool = Pool::new(count, args.jobs, args.run_for);
    let seeds = first..=first.saturating_add(count - 1);
    if args.routing {
        score_routing(&pool, seeds, args.replay.is_some());
        return ExitCode::SUCCESS;
    }

    let began = Instant::now();
    let mut runs = 0;
    let mut simulated = Duration::ZERO;
    let mut failed = 0;
    let mut trace = TraceHash::default();

    pool.run(
        seeds,
        |seed| (seed, users::run(seed, args.replay.is_some())),
        |(seed, outcome)| {
            runs += 1;
            simulated += outcome.elapsed;
            trace.add(seed, outcome.trace_hash);
            for line in &outcome.trace {
                pool.bar.suspend(|| say!("{line}"));
            }
            if outcome.violations.is_empty() && outcome.panic.is_none() {
                return ControlFlow::Continue(());
            }

            failed += 1;
            pool.bar.suspend(|| print_failure(seed, &outcome));
            pool.bar.set_message(format!("{failed} FAILED"));
            if args.keep_going { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        },
    );

    say!(
        "{runs} seeds from {first} on in {:.1} s on {} threads, {:.1} virtual hours: {failed} failed",
        began.elapsed().as_secs_f64(),
        pool.jobs(),
        simulated.as_secs_f64() / 3600.0,
    );
    say!("trace {trace}");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn score_routing(pool: &Pool, seeds: RangeInclusive<u64>, is_traced: bool) {
    let [mut plain, mut holding] = [Score::default(); 2];
    pool.run(seeds, routing::run, |outcome| {
        if is_traced {
            pool.bar.suspend(|| say!("{}", outcome.trace.join("\n")));
        }
        plain += outcome.plain;
        holding += outcome.holding;
        ControlFlow::Continue(())
    });

    for (title, score) in [("without a hold", plain), ("with a hold", holding)] {
        let [failed, unlisted] = [score.failed(), score.unlisted()].map(|share| 100.0 * share);
        say!("{title}: {failed:.2} % of the requests failed, {unlisted:.2} % of the capacity was unlisted");
    }
}

fn print_failure(seed: u64, outcome: &users::Outcome) {
    for (guarantee, violation) in &outcome.violations {
        say!("seed {seed} breaks {guarantee}: {violation}");
    }
    if let Some(message) = &outcome.panic {
        say!("seed {seed} panics: {message}");
    }
    say!("  tidings-sim users --replay {seed}");
}
