//! The command `life`: runs clusters for a long time and reports day by day.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::ExitCode;

use tidings_sim::{Report, Setup};

use crate::cli::{LifeArgs, scenarios};
use crate::input::read;
use crate::say::say;

pub(crate) fn run(args: &LifeArgs) -> Result<ExitCode, Box<dyn Error>> {
    let files = match &args.scenario {
        Some(file) => vec![file.clone()],
        None => scenarios(&args.scenarios, args.only.as_deref())?,
    };
    let mut is_clean = true;
    let mut reports = Vec::new();
    for file in &files {
        let mut setup: Setup = read(file)?;
        setup.scenario.checks = args.checks.unwrap_or(setup.scenario.checks);
        let report = setup.run()?;
        is_clean &= report.violations.is_empty();
        if args.json {
            reports.push(report);
        } else {
            print(file, &report);
        }
    }
    if args.json {
        say!("{}", serde_json::to_string_pretty(&reports)?);
    }
    Ok(if is_clean { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn print(file: &Path, report: &Report) {
    say!("{}", report.name);
    say!("  {}, seed {}, {:.1} hours", file.display(), report.seed, report.virtual_s / 3600.0);
    say!(
        "  {:>4} {:>8} {:>8} {:>12} {:>16} {:>8}",
        "day",
        "starts",
        "running",
        "known at most",
        "bytes/s a node",
        "events"
    );
    for day in &report.days {
        say!(
            "  {:>4} {:>8} {:>8} {:>12} {:>16.0} {:>8}",
            day.day,
            day.starts,
            day.running,
            day.most_known,
            day.bytes_per_node_per_s,
            day.events
        );
    }
    for violation in &report.violations {
        say!("  VIOLATED {violation}");
    }
    if let Some(memory) = memory_kib() {
        say!("  at most {} MB of memory so far", memory / 1024);
    }
    say!("");
}

/// Returns the peak resident memory of this process, if `/proc` reports it.
fn memory_kib() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().strip_suffix("kB")?.trim().parse().ok()
}
