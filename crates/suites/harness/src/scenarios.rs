//! Runs a suite's scenarios one after the other, and reports their results.

use std::fmt;
use std::io::Write as _;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::Result;
use clap::builder::{PossibleValue, PossibleValuesParser};

use crate::interrupt;

/// What the runner needs to know about a suite's scenario.
pub trait Scenario {
    /// Returns the scenario's name on the command line.
    fn name(&self) -> &'static str;

    /// Returns a one-line description of what the scenario checks.
    fn about(&self) -> &'static str;

    /// Returns how many times the scenario runs. It must pass each time.
    fn runs(&self) -> u32 {
        1
    }
}

/// How one run of a scenario ended.
#[derive(Debug)]
pub struct Outcome {
    /// Why the run failed, if it did.
    pub result: Result<()>,
    /// The lines that the report shows beside the result, such as each member's final view.
    pub details: Vec<String>,
}

impl From<Result<()>> for Outcome {
    fn from(result: Result<()>) -> Outcome {
        Outcome { result, details: Vec::new() }
    }
}

/// Returns the parser of `--scenario`, which also lists `all` in the help.
pub fn names(all: &[impl Scenario]) -> PossibleValuesParser {
    PossibleValuesParser::new(all.iter().map(|scenario| PossibleValue::new(scenario.name()).help(scenario.about())))
}

/// Plays the `chosen` scenarios, or all if none is chosen, and prints a report with `heading` above the details.
///
/// The exit code is 0 if at least one scenario ran and none failed. Fails only if the run is interrupted or the output
/// cannot be written.
pub fn run<S: Scenario>(
    all: &[S],
    chosen: &[String],
    heading: &str,
    mut play: impl FnMut(&S) -> Outcome,
) -> Result<ExitCode> {
    let mut report = Report { heading, rows: Vec::new() };
    for scenario in all {
        if chosen.is_empty() || chosen.iter().any(|name| name == scenario.name()) {
            report.rows.push(run_one(scenario, &mut play)?);
        }
    }
    writeln!(std::io::stdout(), "{report}")?;
    Ok(if report.is_success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn run_one<S: Scenario>(scenario: &S, mut play: impl FnMut(&S) -> Outcome) -> Result<Row> {
    let mut out = std::io::stdout();
    writeln!(out, "{}: {}", scenario.name(), scenario.about())?;
    let start = Instant::now();
    let mut row = Row { scenario: scenario.name(), runs: scenario.runs(), ..Row::default() };
    for run in 1..=row.runs {
        if row.runs > 1 {
            writeln!(out, "  run {run} of {}", row.runs)?;
        }
        let outcome = play(scenario);
        // An interrupted scenario does not count as failed.
        interrupt::check()?;
        row.details = outcome.details;
        match outcome.result {
            Ok(()) => row.passed_runs += 1,
            Err(error) => writeln!(out, "    FAILED: {error:#}")?,
        }
    }
    row.seconds = start.elapsed().as_secs_f64();
    writeln!(out, "    {} ({:.1} s)\n", row.result(), row.seconds)?;
    Ok(row)
}

/// The result of one scenario.
#[derive(Default)]
struct Row {
    scenario: &'static str,
    runs: u32,
    passed_runs: u32,
    /// The total duration of all runs.
    seconds: f64,
    /// The details of the last run.
    details: Vec<String>,
}

impl Row {
    const fn has_passed(&self) -> bool {
        self.runs > 0 && self.passed_runs == self.runs
    }

    /// Formats the result, with the number of passed runs if there were several.
    fn result(&self) -> String {
        let word = if self.has_passed() { "passed" } else { "FAILED" };
        if self.runs == 1 { word.to_owned() } else { format!("{word} {}/{}", self.passed_runs, self.runs) }
    }
}

/// The results of all scenarios, in the order in which they ran.
struct Report<'a> {
    heading: &'a str,
    rows: Vec<Row>,
}

impl Report<'_> {
    fn is_success(&self) -> bool {
        !self.rows.is_empty() && self.rows.iter().all(Row::has_passed)
    }
}

/// Prints a table, the names of the failed scenarios, and the totals.
impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_line(f, ["scenario", "result", "seconds", self.heading])?;
        for row in &self.rows {
            let mut details = row.details.iter().map(String::as_str);
            let seconds = format!("{:.1}", row.seconds);
            write_line(f, [row.scenario, &row.result(), &seconds, details.next().unwrap_or_default()])?;
            for detail in details {
                write_line(f, ["", "", "", detail])?;
            }
        }
        for row in self.rows.iter().filter(|row| !row.has_passed()) {
            write!(f, "\nFAILED: {}", row.scenario)?;
        }
        let passed = self.rows.iter().filter(|row| row.has_passed()).count();
        let seconds: f64 = self.rows.iter().map(|row| row.seconds).sum();
        write!(f, "\n{passed} passed, {} failed, in {seconds:.0} s", self.rows.len() - passed)
    }
}

fn write_line(f: &mut fmt::Formatter<'_>, [scenario, result, seconds, detail]: [&str; 4]) -> fmt::Result {
    let line = format!("{scenario:<20} {result:<12} {seconds:>7}  {detail}");
    writeln!(f, "{}", line.trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(runs: &[(u32, u32)]) -> Report<'static> {
        let row =
            |&(runs, passed_runs)| Row { scenario: "story", runs, passed_runs, seconds: 1.5, details: Vec::new() };
        Report { heading: "", rows: runs.iter().map(row).collect() }
    }

    #[test]
    fn report_succeeds_only_if_something_ran_and_every_run_passed() {
        assert!(report(&[(1, 1), (20, 20)]).is_success());
        assert!(!report(&[]).is_success());
        assert!(!report(&[(0, 0)]).is_success());
        assert!(!report(&[(1, 1), (1, 0)]).is_success());
        assert!(!report(&[(1, 1), (20, 19)]).is_success());
    }

    #[test]
    fn report_names_and_counts_failures() {
        let text = report(&[(1, 1), (20, 19)]).to_string();
        assert!(text.contains("story                FAILED 19/20"), "{text}");
        assert!(text.ends_with("FAILED: story\n1 passed, 1 failed, in 3 s"), "{text}");
    }

    struct Twice(&'static str);

    impl Scenario for Twice {
        fn name(&self) -> &'static str {
            self.0
        }

        fn about(&self) -> &'static str {
            "a test of the runner"
        }

        fn runs(&self) -> u32 {
            2
        }
    }

    #[test]
    fn chosen_scenarios_run_in_the_suites_order() {
        let mut played = String::new();
        let code = run(&["a", "b", "c"].map(Twice), &["c".into(), "a".into()], "", |scenario| {
            played.push_str(scenario.0);
            Outcome::from(Ok(()))
        });
        assert_eq!(played, "aacc");
        assert_eq!(code.unwrap(), ExitCode::SUCCESS);
    }
}
