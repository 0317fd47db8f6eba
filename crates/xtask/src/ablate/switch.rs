//! The module `ablation` in the copy of the core. It decides which rule is switched off.
//!
//! The variable `RULE_OFF` holds that rule's number. If `RULES_REACHED` names a file, the number of each rule that the run
//! reaches is appended to it.

extern crate std;

use std::fs::File;
use std::io::Write;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{env, format};

static OFF: LazyLock<Option<usize>> = LazyLock::new(|| env::var("RULE_OFF").ok()?.parse().ok());
static LOG: LazyLock<Option<File>> =
    LazyLock::new(|| File::options().append(true).create(true).open(env::var_os("RULES_REACHED")?).ok());
static REACHED: [AtomicBool; RULES] = [const { AtomicBool::new(false) }; RULES];

/// Returns whether the rule `number` is switched off, and records that it was reached.
pub(crate) fn is_off(number: usize) -> bool {
    if let Some(mut log) = LOG.as_ref()
        && !REACHED[number].swap(true, Ordering::Relaxed)
    {
        // Use a single write, since several processes may append to the file.
        log.write_all(format!("{number}\n").as_bytes()).expect("RULES_REACHED should be writable");
    }
    *OFF == Some(number)
}
