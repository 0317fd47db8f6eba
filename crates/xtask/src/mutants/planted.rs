//! The module `mutant` of the mutated core. It decides which planted mutant is active.
//!
//! The variable `MUTANT` holds that mutant's number. If `MUTANTS_REACHED` names a file, the number of each mutant that
//! the run reaches is appended to it.

extern crate std;

use std::fs::File;
use std::io::Write;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{env, format};

static ALIVE: LazyLock<Option<usize>> = LazyLock::new(|| env::var("MUTANT").ok()?.parse().ok());
static LOG: LazyLock<Option<File>> =
    LazyLock::new(|| File::options().append(true).create(true).open(env::var_os("MUTANTS_REACHED")?).ok());
static REACHED: [AtomicBool; PLACES] = [const { AtomicBool::new(false) }; PLACES];

/// Returns whether the mutant `number` is active, and records that it was reached.
pub(crate) fn on(number: usize) -> bool {
    if let Some(mut log) = LOG.as_ref()
        && !REACHED[number].swap(true, Ordering::Relaxed)
    {
        // Use a single write, since several processes may append to the file.
        log.write_all(format!("{number}\n").as_bytes()).expect("MUTANTS_REACHED should be writable");
    }
    *ALIVE == Some(number)
}
