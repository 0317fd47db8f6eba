//! Measures how the processor time of each call and route grows, at 1, 10 and 100 times a usual size.

mod agent;
mod library;

use std::io::{Write, stdout};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;

/// The growth of a call's cost from which it is marked.
const MAX_GROWTH: f64 = 3.0;

#[derive(Args, Debug)]
pub(crate) struct GrowthArgs {
    /// Measure only the subjects whose titles contain this text.
    #[arg(long, value_name = "TEXT", default_value = "")]
    only: String,
    /// A Python that has the package tidings.
    #[arg(long, value_name = "FILE", default_value = "python3")]
    python: PathBuf,
}

/// The costs of some calls at one size.
#[derive(Default)]
struct Costs(Vec<(String, Duration)>);

impl Costs {
    fn add(&mut self, call: &str, cost: Duration) {
        self.0.push((call.to_owned(), cost));
    }

    /// Adds a call that has to visit all `size` items.
    fn add_for_each(&mut self, call: &str, size: u32, cost: Duration) {
        self.add(&format!("{call}, for each"), cost / size);
    }
}

type Measure<'a> = &'a dyn Fn(u32) -> Result<Costs>;

pub(crate) fn measure(args: &GrowthArgs, program: &Path, folder: &Path) -> Result<()> {
    let subjects: [(&str, u32, Measure<'_>); 12] = [
        ("library: own keys", 900, &library::keys),
        ("library: members", 10, &library::members),
        ("library: offers", 10, &library::offers),
        ("library: shared keys", 40, &library::shared_keys),
        ("library: watchers of other shared keys", 10, &library::watchers),
        ("Python: own keys", 900, &|size| in_python(&args.python, "keys", size)),
        ("Python: members", 2, &|size| in_python(&args.python, "members", size)),
        ("Python: offers", 10, &|size| in_python(&args.python, "offers", size)),
        ("Python: shared keys", 40, &|size| in_python(&args.python, "shared_keys", size)),
        ("agent: stored keys", 900, &|size| agent::keys(program, folder, size)),
        ("agent: leases", 40, &|size| agent::leases(program, folder, size)),
        ("agent: a dead host's services", 10, &|size| agent::held_services(program, folder, size)),
    ];

    let mut out = stdout();
    for (title, usual, measure) in subjects.into_iter().filter(|(title, ..)| title.contains(&args.only)) {
        let (small, middle, large) = (measure(usual)?, measure(10 * usual)?, measure(100 * usual)?);
        writeln!(out, "\n| {title}, in µs | {usual} | {} | {} | growth |", 10 * usual, 100 * usual)?;
        writeln!(out, "|---|---|---|---|---|")?;
        for (((call, small), (_, middle)), (_, large)) in small.0.iter().zip(&middle.0).zip(&large.0) {
            let growth = large.div_duration_f64(*small);
            let mark = if growth > MAX_GROWTH { "**" } else { "" };
            let [small, middle, large] = [small, middle, large].map(|cost| cost.as_secs_f64() * 1e6);
            writeln!(out, "| {call} | {small:.2} | {middle:.2} | {large:.2} | {mark}{growth:.1}{mark} |")?;
        }
    }
    Ok(())
}

/// Measures a subject of calls.py.
fn in_python(python: &Path, subject: &str, size: u32) -> Result<Costs> {
    let mut command = Command::new(python);
    command.args(["-c", include_str!("growth/calls.py"), subject, &size.to_string()]).stderr(Stdio::inherit());
    let output = command.output().with_context(|| format!("cannot run {}; pass --python", python.display()))?;
    ensure!(output.status.success(), "{} has failed to measure {subject}", python.display());

    let mut costs = Costs::default();
    for line in String::from_utf8(output.stdout)?.lines() {
        let (call, seconds) = line.split_once('\t').with_context(|| format!("{line:?} names no cost"))?;
        costs.add(call, Duration::try_from_secs_f64(seconds.parse()?)?);
    }
    Ok(costs)
}
