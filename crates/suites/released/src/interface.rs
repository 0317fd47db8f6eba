//! Compares the interface that scripts and dashboards rely on between a release and the current version. Additions are
//! allowed.

mod help;
mod limits;
mod metrics;
mod routes;
mod settings;

use anyhow::{Result, ensure};
use tidings_harness::{Program, Release, repository};

/// Fails with a list of everything in `release` that the current `agent` and `simulator` lack.
pub(crate) fn check(release: Release, agent: &Program, simulator: &Program) -> Result<String> {
    let old = release.program("tidings")?;
    limits::reserved_keys_yield(&old, agent)?;

    let lost = [
        help::lost_from_help(old.path(), agent.path())?,
        help::lost_from_help(release.program("tidings-sim")?.path(), simulator.path())?,
        settings::lost_settings(&old, agent)?,
        routes::lost_routes(&release.source()?, &repository())?,
        metrics::lost_metrics(&old, agent)?,
    ]
    .concat();
    ensure!(lost.is_empty(), "the released interface has changed:\n  {}", lost.join("\n  "));
    Ok("commands, flags, settings, routes and metrics are all there".to_owned())
}
