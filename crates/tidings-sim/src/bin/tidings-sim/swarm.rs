//! The command `swarm`: runs many seeds in parallel and shrinks the first failure.

use std::error::Error;
use std::ops::ControlFlow;
use std::panic;
use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use tidings_core::Dialect;
use tidings_driver::internal::command_line;
use tidings_sim::swarm::{self, Kind};
use tidings_sim::{Report, Setup};

use crate::cli::{SwarmArgs, write};
use crate::pool::Pool;
use crate::say::say;
use crate::trace_hash::TraceHash;

/// The maximum number of runs spent on shrinking a failing scenario.
const SHRINK_RUNS: usize = 400;

pub(crate) fn run(args: &SwarmArgs) -> Result<ExitCode, Box<dyn Error>> {
    check_folder(&args.save_to)?;
    check_dialect(args.kind, args.dialect)?;
    let setup = |seed| args.kind.setup(seed, args.dialect);
    let pool = Pool::new(args.seeds, args.jobs, args.run_for);
    let began = Instant::now();
    let (mut runs, mut virtual_s, mut failed) = (0, 0.0, Vec::new());
    let mut trace = TraceHash::default();
    let seeds = args.from..args.from.saturating_add(args.seeds);
    pool.run(
        seeds,
        |seed| (seed, outcome(&setup(seed))),
        |(seed, outcome)| {
            runs += 1;
            virtual_s += outcome.virtual_s;
            if let Some(hash) = outcome.trace_hash {
                trace.add(seed, hash);
            }
            let Some(why) = outcome.failure else { return ControlFlow::Continue(()) };
            failed.push((seed, why));
            pool.bar.set_message(format!("{} FAILED", failed.len()));
            if args.keep_going { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        },
    );
    failed.sort_unstable();
    say!(
        "{runs} seeds from {} on in {:.1} s on {} threads, {:.1} virtual hours: {} failed",
        args.from,
        began.elapsed().as_secs_f64(),
        pool.jobs(),
        virtual_s / 3600.0,
        failed.len()
    );
    say!("trace {trace}");
    for (seed, why) in &failed {
        say!("seed {seed}: {why}\n  {}", command(*seed, args.kind, args.dialect));
    }
    if let (Some((seed, _)), false) = (failed.first(), args.keep_going) {
        say!("shrinking the scenario ...");
        // Silence panics: each was printed when its seed ran, and shrinking may repeat it hundreds of times.
        panic::set_hook(Box::new(|_| ()));
        if let Some(smallest) = shrink(&setup(*seed)) {
            smallest.save(&args.save_to.join(format!("swarm-{seed}.toml")))?;
        }
    }
    Ok(if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The result of one run.
pub(crate) struct Outcome {
    pub(crate) virtual_s: f64,
    /// `None` if the scenario is invalid.
    pub(crate) trace_hash: Option<String>,
    pub(crate) failure: Option<String>,
}

pub(crate) fn outcome(setup: &Setup) -> Outcome {
    match swarm::run(setup) {
        Ok(Report { virtual_s, trace_hash, violations, .. }) => {
            Outcome { virtual_s, trace_hash: Some(trace_hash), failure: violations.into_iter().next() }
        }
        Err(error) => Outcome { virtual_s: 0.0, trace_hash: None, failure: Some(error.to_string()) },
    }
}

/// Returns the command line that reruns a seed with a trace.
pub(crate) fn command(seed: u64, kind: Kind, dialect: Dialect) -> String {
    format!("tidings-sim run --swarm-seed {seed} --kind {kind} --dialect {dialect} --trace")
}

/// Checks that `kind` has scenarios in this dialect.
pub(crate) fn check_dialect(kind: Kind, dialect: Dialect) -> Result<(), String> {
    match kind.speaks(dialect) {
        true => Ok(()),
        false => Err(format!("--kind {kind} has no scenarios in the dialect {dialect}; leave out --dialect")),
    }
}

/// Checks that the folder `--save-to` exists, so that the error comes before the runs.
pub(crate) fn check_folder(save_to: &Path) -> Result<(), String> {
    match save_to.is_dir() {
        true => Ok(()),
        false => Err(format!("--save-to {}: there is no such folder; create it first", save_to.display())),
    }
}

/// A shrunk failing scenario, with the report of its run.
pub(crate) struct Smallest {
    setup: Setup,
    report: Report,
}

/// Shrinks a failing scenario. Returns `None` if the scenario does not fail.
pub(crate) fn shrink(setup: &Setup) -> Option<Smallest> {
    let (setup, report) = swarm::shrink(setup, SHRINK_RUNS)?;
    Some(Smallest { setup, report })
}

impl Smallest {
    /// Writes the scenario to `file`, and prints a summary and the command that runs it.
    pub(crate) fn save(&self, file: &Path) -> Result<(), Box<dyn Error>> {
        let Smallest { setup, report } = self;
        let scenario = &setup.scenario;
        say!(
            "{} nodes, {} faults, {:.1} s: {}",
            scenario.nodes,
            scenario.faults.len(),
            report.virtual_s,
            report.violations.join("; ")
        );
        let text = toml::to_string(setup)?;
        if let Err(error) = write(file, &text) {
            say!("{text}");
            return Err(error.into());
        }
        if let Some(command) = command_line("tidings-sim run --trace", &[("scenario", &file.to_string_lossy())], &[]) {
            say!("  {command}");
        }
        Ok(())
    }
}
