//! The manual's recipe for nginx: a proxy and three backends, each beside an agent with default timings.

mod site;

use std::collections::BTreeSet;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use rustix::process::Signal;

use self::site::{BACKENDS, PROXY, Site, get};
use crate::agent::WAIT;
use crate::passed;

const BETWEEN_REQUESTS: Duration = Duration::from_millis(20);
/// For how long requests go on after the last change.
const AFTERWARDS: Duration = Duration::from_secs(3);

/// One request through the proxy.
struct Request {
    sent: Instant,
    /// The backend that answered.
    answer: Result<usize>,
}

pub(crate) fn check(program: &Path, folder: &Path) -> Result<()> {
    let mut site = Site::start(program, folder)?;
    served_by(&site, &BACKENDS)?;
    for signal in [Signal::TERM, Signal::KILL] {
        for hosts in [&[1][..], &[PROXY], &BACKENDS, &[PROXY, 0, 1, 2]] {
            restart(&mut site, hosts, signal, &BACKENDS)?;
        }
    }

    site.set(2, "mode", "maintenance")?;
    served_by(&site, &[0, 1])?;
    restart(&mut site, &[0, 1, 2, PROXY], Signal::KILL, &[0, 1])?;
    site.set(2, "mode", "serving")?;
    served_by(&site, &BACKENDS)?;

    fail_service(&site, Signal::STOP, Duration::from_secs(5))?;
    site.signal_service(1, Signal::CONT)?;
    served_by(&site, &BACKENDS)?;
    fail_service(&site, Signal::KILL, Duration::from_secs(3))?;
    publish_invalid_values(&site)
}

/// Waits until exactly these backends answer.
fn served_by(site: &Site, backends: &[usize]) -> Result<()> {
    WAIT.until(&format!("answers from the backends {backends:?}"), || {
        let seen: Result<BTreeSet<_>> = (0..9).map(|_| get(site.port(PROXY))).collect();
        Ok(seen.is_ok_and(|seen| seen.iter().eq(backends)))
    })
}

fn restart(site: &mut Site, hosts: &[usize], signal: Signal, serving: &[usize]) -> Result<()> {
    let requests = requests_during(site.port(PROXY), || {
        site.restart_agents(hosts, signal)?;
        site.wait_until_formed()?;
        thread::sleep(AFTERWARDS);
        served_by(site, serving)
    })?;
    let what = format!("restart of the agents {hosts:?} by {signal:?}, with the backends {serving:?} in service");
    for Request { answer, .. } in &requests {
        ensure!(answer.as_ref().is_ok_and(|backend| serving.contains(backend)), "{what}: a request got {answer:?}");
    }
    passed(&format!("{what}: none of {} requests failed", requests.len()))
}

fn fail_service(site: &Site, signal: Signal, limit: Duration) -> Result<()> {
    let began = Instant::now();
    site.signal_service(1, signal)?;
    let requests = requests_during(site.port(PROXY), || {
        thread::sleep(limit + AFTERWARDS);
        Ok(())
    })?;
    let failed: Vec<_> = requests.iter().filter(|request| request.answer.is_err()).collect();
    ensure!(failed.len() > 3, "nginx has avoided the service by itself, so this check shows nothing");
    let took = failed[failed.len() - 1].sent - began;
    ensure!(took <= limit, "after {signal:?}, the service got requests for {took:.1?}; allowed: {limit:?}");
    passed(&format!("after {signal:?}, the service was out in {took:.1?}"))
}

fn publish_invalid_values(site: &Site) -> Result<()> {
    let upstream = site.read("upstream.conf")?;
    let values = ["127.0.0.1:1; } #", "x\nx x 127.0.0.1:1", "127.0.0.1:65536", "127.0.0.256:1", "localhost:1", "*", ""];
    for value in values {
        let runs = site.read("runs")?;
        site.set(PROXY, "service.orders", value)?;
        WAIT.until("a reload", || Ok(site.read("runs")? != runs))?;
        ensure!(site.read("upstream.conf")? == upstream, "{value:?} has changed the configuration");
    }
    passed("invalid values stay out of the configuration")
}

/// Sends requests at a steady rate while `act` runs. A request that hangs does not delay the next one.
fn requests_during(port: u16, act: impl FnOnce() -> Result<()> + Send) -> Result<Vec<Request>> {
    thread::scope(|scope| {
        let acting = scope.spawn(act);
        let mut requests = Vec::new();
        while !acting.is_finished() {
            requests.push(scope.spawn(|| Request { sent: Instant::now(), answer: get(port) }));
            thread::sleep(BETWEEN_REQUESTS);
        }
        acting.join().map_err(|_| anyhow!("the scenario panicked"))??;
        requests.into_iter().map(|request| request.join().map_err(|_| anyhow!("a request panicked"))).collect()
    })
}
