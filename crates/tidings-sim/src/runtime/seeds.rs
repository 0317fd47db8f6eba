//! Runs one test on many seeds.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{ExitCode, Termination};
use std::{env, thread};

use tidings_driver::internal::shell_word;

use super::Sim;

/// The variable that names the one seed to repeat.
const VARIABLE: &str = "SIM_SEED";

/// Runs `test` in a new [`Sim`] for each of the `seeds`. A run fails if it panics or returns an error.
///
/// If the environment variable `SIM_SEED` is set, only that seed runs, and [prints its log](Sim::print_log).
///
/// ```
/// # use std::time::Duration;
/// # use tidings_sim::runtime::{Runtime, Simulated, each_seed, is_running};
/// each_seed(0..100, |sim| {
///     let work = sim.random().duration(Duration::ZERO, Duration::from_secs(5));
///     sim.host("job", move || Simulated::sleep(work));
///     sim.run_until(Duration::from_secs(6), || !is_running("job"));
/// });
/// ```
///
/// # Panics
///
/// Panics after the last run if any has failed. The message lists those seeds, and the command that repeats the first.
/// Also panics if there are no seeds, or if `SIM_SEED` is not a number.
#[track_caller]
pub fn each_seed<T: Termination>(seeds: impl IntoIterator<Item = u64>, mut test: impl FnMut(&mut Sim) -> T) {
    let chosen = chosen_seed();
    let seeds = chosen.map_or_else(|| Vec::from_iter(seeds), |seed| vec![seed]);
    assert!(!seeds.is_empty(), "seeds: there are none, so the test would not run; pass a range such as 0..100");

    let passes = |seed: &u64| {
        let run = || {
            let mut sim = Sim::new(*seed);
            if chosen.is_some() {
                sim.print_log();
            }
            // `report` prints the error, if there is one.
            let has_passed = test(&mut sim).report() == ExitCode::SUCCESS;
            if !has_passed {
                eprintln!("this was {sim}");
            }
            has_passed
        };
        // Each run has its own simulation, and a panic fails the whole test in any case.
        catch_unwind(AssertUnwindSafe(run)).unwrap_or(false)
    };
    let (passed, failed): (Vec<u64>, Vec<u64>) = seeds.into_iter().partition(passes);

    let Some(&first) = failed.first() else { return };
    assert!(chosen.is_none(), "seed {first} failed; its log is above");
    panic!(
        "{} of {} seeds failed: {failed:?}\nto repeat one with its log, run:\n    {}",
        failed.len(),
        failed.len() + passed.len(),
        command(first)
    );
}

#[track_caller]
fn chosen_seed() -> Option<u64> {
    let text = env::var_os(VARIABLE).filter(|text| !text.is_empty())?;
    let seed = text.to_str().and_then(|text| text.parse().ok());
    assert!(seed.is_some(), "{VARIABLE}: {text:?} is not a seed; write a whole number, such as 17");
    seed
}

/// Returns the command that runs the current test with `seed`. Cargo names the package, and the test harness names the
/// thread after its test.
fn command(seed: u64) -> String {
    let package = env::var("CARGO_PKG_NAME").map(|name| format!(" -p {}", shell_word(&name))).unwrap_or_default();
    let thread = thread::current();
    let test = thread.name().filter(|name| *name != "main").map(|name| format!(" --exact {}", shell_word(name)));
    format!("{VARIABLE}={seed} cargo test{package} -- --include-ignored{}", test.unwrap_or_default())
}
