//! Sends requests through the proxy, and judges the answers.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::site::{BACKENDS, PROXY, Site};
use crate::agent::WAIT;
use crate::{passed, traffic};

/// For how long requests go on after the last change.
const AFTERWARDS: Duration = Duration::from_secs(3);

/// Waits until exactly these backends answer.
pub(super) fn served_by(site: &Site, backends: &[usize]) -> Result<()> {
    WAIT.until(&format!("answers from the backends {backends:?}"), || {
        let seen: Result<BTreeSet<_>> = (0..9).map(|_| get(site.hosts[PROXY].ip)).collect();
        Ok(seen.is_ok_and(|seen| seen.iter().eq(backends)))
    })
}

/// Checks that the backends `serving` answer all requests during `act`, and that each of them serves afterwards.
/// Returns the backend of each request.
pub(super) fn none_fails(
    site: &mut Site,
    what: &str,
    serving: &[usize],
    act: impl FnOnce(&mut Site) -> Result<()> + Send,
) -> Result<Vec<usize>> {
    let proxy = site.hosts[PROXY].ip;
    let answers = traffic::during(
        || get(proxy),
        || {
            act(site)?;
            thread::sleep(AFTERWARDS);
            served_by(site, serving)
        },
    );

    let answers = answers.context(what.to_owned())?;
    ensure!(answers.iter().all(|backend| serving.contains(backend)), "{what}: a drained backend got a request");
    passed(&format!("{what}: none of {} requests failed", answers.len()))?;
    Ok(answers)
}

/// Also checks that the list never changes. No request would fail as long as a single backend is left.
pub(super) fn all_stay_listed(site: &mut Site, what: &str, act: impl FnOnce(&Site) -> Result<()> + Send) -> Result<()> {
    let written = site.upstream_written()?;
    let act = |site: &mut Site| {
        act(site)?;
        thread::sleep(AFTERWARDS);
        ensure!(site.upstream_written()? == written, "the list has changed; it is now {}", site.upstream()?);
        Ok(())
    };
    none_fails(site, &format!("{what}, with no change of the list"), &BACKENDS, act).map(drop)
}

/// Sends a request on a new connection, and returns the backend that answered.
pub(super) fn get(proxy: Ipv4Addr) -> Result<usize> {
    let answer = traffic::get(&format!("http://{proxy}/"))?;
    let backend = answer.strip_suffix(&format!(" {proxy}")).with_context(|| format!("a wrong Host in {answer:?}"))?;
    Ok(backend.parse()?)
}
