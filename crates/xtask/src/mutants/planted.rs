//! Stands in the mutated core, as its module `mutant`: says which of the planted mutants is alive.
//!
//! The variable `MUTANT` has its number. Where `MUTANTS_REACHED` names a file, the numbers of those that a run comes by
//! are written there.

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

/// Whether the mutant with this number is alive.
pub(crate) fn on(number: usize) -> bool {
    if let Some(mut log) = LOG.as_ref()
        && !REACHED[number].swap(true, Ordering::Relaxed)
    {
        // In one piece, since several processes may write.
        log.write_all(format!("{number}\n").as_bytes()).expect("the file of those reached can be written");
    }
    *ALIVE == Some(number)
}
