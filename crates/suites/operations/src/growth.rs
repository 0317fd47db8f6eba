//! Measures how the processor time of each call and route grows, at 1, 10 and 100 times a usual size.

mod agent;
mod library;

use std::io::{Write, stdout};
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use clap::Args;

/// The growth of a call's cost from which it is marked.
const MAX_GROWTH: f64 = 3.0;

#[derive(Args, Debug)]
pub(crate) struct GrowthArgs {
    /// Measure only the subjects whose titles contain this text.
    #[arg(long, value_name = "TEXT", default_value = "")]
    only: String,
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
    let subjects: [(&str, u32, Measure<'_>); 8] = [
        ("library: own keys", 900, &library::keys),
        ("library: members", 10, &library::members),
        ("library: offers", 10, &library::offers),
        ("library: shared keys", 40, &library::shared_keys),
        ("library: watchers of other shared keys", 10, &library::watchers),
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
