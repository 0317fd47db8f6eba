//! The operator's tutorial, and then the other pages' recipes in the same cluster, with the commands that the pages show.

pub(crate) mod deploys;
mod machine;
mod recipes;
mod silence;
mod site;
mod steps;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;

use self::site::{HAPROXY, NGINX, Site};
use crate::{passed, traffic};

#[derive(Debug, Args)]
pub(crate) struct TutorialArgs {
    /// A Debian system with the packages that .ci/tools.sh lists. It is not changed.
    #[arg(long, value_name = "DIRECTORY")]
    image: PathBuf,
    /// The Python package.
    #[arg(long, value_name = "FILE")]
    wheel: PathBuf,
}

pub(crate) fn check(args: &TutorialArgs, program: &Path, folder: &Path) -> Result<()> {
    fs::copy(&args.wheel, folder.join("tidings.whl")).context("cannot read the wheel")?;
    let site = &Site::boot(&args.image, program, folder)?;
    steps::follow(site)?;
    passed("the tutorial")?;
    recipes::dns_and_haproxy(site)?;
    passed("DNS and HAProxy")?;

    none_fails(site, "the web UI, and views", recipes::web_ui_and_views)?;
    none_fails(site, "flags", recipes::flags)?;
    none_fails(site, "Python workers", recipes::python)?;
    none_fails(site, "a rolling restart", recipes::rolling_restart)?;
    none_fails(site, "a change of the key", recipes::change_key)?;
    none_fails(site, "a change of the tokens", recipes::change_tokens)?;

    silence::under_load(site, NGINX, Duration::from_secs(2))?;
    silence::under_load(site, HAPROXY, silence::HAPROXY_DELAY)?;
    recipes::forget(site)?;
    passed("a member that will not come back")
}

/// Follows a recipe under requests through both proxies, on new connections and on kept ones.
fn none_fails(site: &Site, what: &str, recipe: impl FnOnce(&Site) -> Result<()> + Send) -> Result<()> {
    let through_both = || traffic::get(&site.url(NGINX)).and(traffic::get(&site.url(HAPROXY)));
    let (mut at_nginx, mut at_haproxy) = Default::default();
    let beside_haproxy = || traffic::kept_during(&site.url(HAPROXY), || recipe(site)).map(|kept| at_haproxy = kept);
    let beside_both = || traffic::kept_during(&site.url(NGINX), beside_haproxy).map(|kept| at_nginx = kept);
    let answers = traffic::during(through_both, beside_both).context(what.to_owned())?;
    // The manual says that a reload of nginx closes idle connections.
    ensure!(at_haproxy.closed == 0, "{what}: HAProxy closed {} connections under a request", at_haproxy.closed);

    site.wait_until_all_serve(NGINX)?;
    site.wait_until_all_serve(HAPROXY)?;
    passed(&format!(
        "{what}: none of {} requests to each proxy failed; on a kept connection, HAProxy answered all {}, and nginx {} \
         while its reloads cost {}",
        answers.len(),
        at_haproxy.answers,
        at_nginx.answers,
        at_nginx.closed
    ))
}
