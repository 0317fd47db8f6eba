//! The operator's tutorial, and then the other pages' recipes in the same cluster, with the commands that the pages show.

pub(crate) mod deploys;
mod machine;
mod recipes;
mod site;
mod steps;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;

use self::site::{HAPROXY, NGINX, Site};
use crate::{passed, traffic};

const MAX_DELAY: Duration = Duration::from_secs(2);
/// A request that takes this long has waited for the unplugged backend.
const DELAYED: Duration = Duration::from_millis(900);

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

    unplug(site, NGINX)?;
    unplug(site, HAPROXY)?;
    recipes::forget(site)?;
    passed("a member that will not come back")
}

/// Follows a recipe under requests through both proxies.
fn none_fails(site: &Site, what: &str, recipe: impl FnOnce(&Site) -> Result<()> + Send) -> Result<()> {
    let through_both = || traffic::get(&site.url(NGINX)).and(traffic::get(&site.url(HAPROXY)));
    let answers = traffic::during(through_both, || recipe(site)).context(what.to_owned())?;

    site.wait_until_all_serve(NGINX)?;
    site.wait_until_all_serve(HAPROXY)?;
    passed(&format!("{what}: none of {} requests to each proxy failed", answers.len()))
}

/// Times the requests from when a backend is unplugged until it is declared dead.
fn unplug(site: &Site, proxy: (&str, u16)) -> Result<()> {
    let (backend, url) = (&site.backends[1], site.url(proxy));
    let client = traffic::client();
    let request = || {
        let began = Instant::now();
        client.get(&url).call()?.body_mut().read_to_string()?;
        Ok(began.elapsed())
    };
    // The client keeps its connection, so that the proxy may keep one to each backend.
    (0..9).try_for_each(|_| request().map(drop))?;

    backend.set_link("down")?;
    let what = format!("an unplugged backend behind {}", proxy.0);
    let times = traffic::during(request, || site.proxy.wait_for_output("tidings services", "node2 dead"));
    let times = times.context(what.clone())?;
    backend.set_link("up")?;

    let delayed = times.iter().filter(|time| **time >= DELAYED).count();
    let slowest = times.iter().max().context("no request was made")?;
    ensure!(delayed > 0, "{what}: no request was sent to it");
    ensure!(*slowest <= MAX_DELAY, "{what}: a request took {slowest:.2?}; allowed: {MAX_DELAY:?}");
    passed(&format!("{what} delayed {delayed} of {} requests; the slowest took {slowest:.2?}", times.len()))?;

    site.wait_until_all_serve(NGINX)?;
    site.wait_until_all_serve(HAPROXY)
}
