//! Builds the agents of the released versions and prints their paths, for scripts that mix versions.

use std::io::Write as _;

use anyhow::Result;
use tidings_harness::Release;

/// Prints one path for each release, the oldest first. Fails if a commit is missing from the clone or does not build.
pub fn run() -> Result<()> {
    for release in Release::all() {
        writeln!(std::io::stdout(), "{}", release.program()?.path().display())?;
    }
    Ok(())
}
