//! The simulated tests that are short enough for `cargo test`, which optimises nothing.

mod cluster;
mod conformance;
mod defaults;
#[cfg(feature = "cli")]
mod limits;
mod reading;
#[cfg(feature = "cli")]
mod released;
mod stopping;

use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
