//! Mutation testing: plants bugs in the core, and counts how many the tests of its public API catch.
//!
//! All mutants are compiled into one build, and an environment variable activates one at a time. Each is tried against
//! the tests that reach it, fastest first.

mod places;
mod plant;
mod suite;

use std::fs;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tidings_harness::{build_folder, repository};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::places::{Place, places};
pub(crate) use self::plant::Tree;
use self::suite::build;

/// The folders in the core's `src` that are mutated.
const FOLDERS: [&str; 5] = ["dialect", "members", "reconcile", "state", "suspicion"];

/// Accepted survivors, each with its [key](Place::key) and the reason why it needs no test. They are still reported.
const SURVIVORS: &str = include_str!("mutants/survivors.txt");

/// Plants bugs in the core, and counts how many the public API tests and the simulator's tests catch.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Number of mutants.
    #[arg(long, default_value_t = 150)]
    mutants: usize,

    /// Seed for choosing the mutants. The same seed chooses the same ones, except where the code has changed.
    #[arg(long, default_value_t = 1)]
    seed: u64,

    /// Run only the mutants with these numbers.
    #[arg(long, value_delimiter = ',')]
    only: Vec<usize>,

    /// Run only the tests whose target and name start with this text, such as "clusters detection".
    #[arg(long, default_value = "")]
    tests: String,

    /// Skip tests that take more than this many seconds of processor time. A survivor passes all remaining tests.
    #[arg(long, default_value_t = 1)]
    longest: u64,

    /// Number of tests that run at once. By default, the number of processors.
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
}

/// Plants the mutants, runs the tests, and prints the survivors.
#[allow(clippy::print_stdout, reason = "it is a command")]
pub fn run(args: &Args) -> Result<()> {
    let (repository, target) = (repository(), build_folder());
    let jobs = args.jobs.or_else(|| thread::available_parallelism().ok()).map_or(1, NonZero::get);

    let drawn = draw(&repository, args.seed)?;
    let (tree, mut left, not_viable) = Tree::plant(&repository, &target.join("mutants"), &drawn, args.mutants)?;
    left.retain(|number| args.only.is_empty() || args.only.contains(number));
    let count = left.len();
    println!("seed {}: {count} mutants of {} places; {not_viable} more do not compile", args.seed, drawn.len());

    let mut tests = build(&tree)?;
    tests.retain(|test| test.name.starts_with(&args.tests));
    let measured = tests.iter().map(|test| test.measure(&tree, Duration::from_secs(args.longest)));
    let mut quick: Vec<_> = measured.filter_map(Result::transpose).collect::<Result<_>>()?;
    quick.sort_by_key(|measured| measured.took);
    let total: Duration = quick.iter().map(|measured| measured.took).sum();
    println!("{} of {} tests take at most {} s, and {total:.0?} together", quick.len(), tests.len(), args.longest);

    for measured in quick {
        let those = left.iter().copied().filter(|number| measured.reaches.contains(number));
        let tried = in_parallel(jobs, those, |number| {
            let is_caught = measured.catches(number)?;
            if is_caught {
                let Place { file, line, change, .. } = &drawn[number];
                println!("{number}: {}:{line}: {change}: caught by {}", file.display(), measured.test.name);
            }
            Ok((number, is_caught))
        })?;
        left.retain(|number| !tried.contains(&(*number, true)));
    }
    println!("{} caught, {} survived", count - left.len(), left.len());
    for number in left {
        let key = drawn[number].key();
        let reason = SURVIVORS.lines().find_map(|line| line.strip_prefix(&key)?.strip_prefix(" | "));
        println!("{number}: {key} | {}", reason.unwrap_or("NEEDS A TEST, or a reason in survivors.txt"));
    }
    Ok(())
}

/// Returns all possible mutations, in an order determined by `seed`.
fn draw(repository: &Path, seed: u64) -> Result<Vec<Place>> {
    let mut files = Vec::new();
    for folder in FOLDERS {
        let folder = repository.join("crates/tidings-core/src").join(folder);
        ensure!(folder.is_dir(), "{} is not a folder; update FOLDERS in {}", folder.display(), file!());
        files.push(folder.with_extension("rs"));
        sources(&folder, &mut files)?;
    }
    files.sort();
    let mut all = Vec::new();
    for file in files {
        all.extend(places(file.strip_prefix(repository)?, &fs::read_to_string(&file)?)?);
    }
    all.sort_by_cached_key(|place| xxh3_64_with_seed(place.key().as_bytes(), seed));
    Ok(all)
}

/// Recursively appends the source files in `folder` to `files`, skipping tests.
fn sources(folder: &Path, files: &mut Vec<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        match path.is_dir() {
            true => sources(&path, files)?,
            false => files.push(path),
        }
    }
    Ok(())
}

/// Applies `work` to each item on `jobs` threads. The results are unordered.
fn in_parallel<T: Send, R: Send>(
    jobs: usize,
    items: impl Iterator<Item = T> + Send,
    work: impl Fn(T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let items = Mutex::new(items);
    let next = || items.lock().unwrap_or_else(PoisonError::into_inner).next();
    thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs)
            .map(|_| scope.spawn(|| std::iter::from_fn(next).map(&work).collect::<Result<Vec<R>>>()))
            .collect();
        let mut all = Vec::new();
        for thread in threads {
            all.extend(thread.join().ok().context("a worker thread panicked")??);
        }
        Ok(all)
    })
}
