//! What scripts and dashboards rely on, asked of a released program and of today's. Additions are no fault.

mod help;
mod metrics;
mod routes;
mod settings;

use anyhow::{Result, ensure};
use tidings_harness::{Program, Release, repository};

/// Fails with a list of all that today's `agent` and `simulator` have lost of a release.
pub(crate) fn check(release: Release, agent: &Program, simulator: &Program) -> Result<String> {
    let old = release.program("tidings")?;
    let lost = [
        help::lost_from_help(old.path(), agent.path())?,
        help::lost_from_help(release.program("tidings-sim")?.path(), simulator.path())?,
        settings::lost_settings(&old, agent)?,
        routes::lost_routes(&release.source()?, &repository())?,
        metrics::lost_metrics(&old, agent)?,
    ]
    .concat();
    ensure!(lost.is_empty(), "this has changed:\n  {}", lost.join("\n  "));
    Ok("commands, flags, settings, routes and metrics are all there".to_owned())
}
