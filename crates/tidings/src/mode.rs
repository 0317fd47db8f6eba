//! Notices a `mode` that was meant to drain its host, and does not.

use tidings_services::internal::keys::{MAINTENANCE, MODE_KEY};

const MAX_TYPOS: usize = 3;

/// Returns a warning if `mode` is a near miss of `maintenance`.
pub(crate) fn misspelt_drain(mode: &str) -> Option<String> {
    let word = mode.trim().to_ascii_lowercase();
    let is_near = word == "maint" || strsim::levenshtein(&word, MAINTENANCE) <= MAX_TYPOS;
    (is_near && mode != MAINTENANCE).then(|| format!("the {MODE_KEY} {mode:?} drains nothing, unlike {MAINTENANCE:?}"))
}
