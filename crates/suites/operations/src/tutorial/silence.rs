//! Unplugs a backend, and times the requests that begin afterwards, until it is declared dead.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::site::{HAPROXY, NGINX, Site};
use crate::{passed, traffic};

/// A request that takes this long has waited for the unplugged backend.
const DELAYED: Duration = Duration::from_millis(900);

/// Sends requests at a steady rate, whether or not earlier ones are answered.
pub(super) fn under_load(site: &Site, proxy: (&str, u16), max_delay: Duration) -> Result<()> {
    let (client, url) = (traffic::client(), site.url(proxy));
    let request = || {
        let began = Instant::now();
        client.get(&url).call()?.body_mut().read_to_string()?;
        Ok(began.elapsed())
    };
    // The client keeps its connection, so that the proxy may keep one to each backend.
    (0..9).try_for_each(|_| request().map(drop))?;

    unplugged(site, &format!("{} under load", proxy.0), max_delay, || {
        traffic::during(request, || wait_for_death(site))?.into_iter().max().context("no request was made")
    })
}

/// With no other request in between, a proxy retries on the next server of its list.
pub(super) fn with_one_client(site: &Site, proxy: (&str, u16), max_delay: Duration) -> Result<()> {
    unplugged(site, &format!("{} with one client", proxy.0), max_delay, || {
        Ok(traffic::kept_during(&site.url(proxy), || wait_for_death(site))?.slowest)
    })
}

/// `slowest` makes the requests, and returns the longest time.
fn unplugged(
    site: &Site,
    setting: &str,
    max_delay: Duration,
    slowest: impl FnOnce() -> Result<Duration>,
) -> Result<()> {
    let what = format!("an unplugged backend behind {setting}");
    site.backends[1].set_link("down")?;
    let slowest = slowest().context(what.clone())?;
    site.backends[1].set_link("up")?;

    ensure!(slowest >= DELAYED, "{what}: no request was sent to it");
    ensure!(slowest <= max_delay, "{what}: a request took {slowest:.2?}; allowed: {max_delay:?}");
    passed(&format!("{what}: no request failed, and the slowest took {slowest:.2?}"))?;

    site.wait_on_all("tidings members", "4 live")?;
    site.wait_until_all_serve(NGINX)?;
    site.wait_until_all_serve(HAPROXY)
}

fn wait_for_death(site: &Site) -> Result<()> {
    site.proxy.wait_for_output("tidings members --state dead --json | jq '.members[].name'", site.backends[1].name)
}
