//! HAProxy and nginx without retries or checks, so that each wrong address in a list fails a request.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::path::Path;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::Signal;
use tidings_operations::read;

use super::site::{PROXY_PORT as HAPROXY_PORT, install, restart_agents, start_agent, start_proxy, start_service};
use crate::agent::{DEADLINE, WAIT};
use crate::host::{Host, dropping};
use crate::manual::adapted;
use crate::{nginx, passed, traffic};

const BACKENDS: Range<usize> = 0..8;
const SURVIVORS: [usize; 2] = [0, 1];
const PROXY: usize = 8;
/// The proxy has two neighbours, with which its agent can sync during a cut.
const HOSTS: u8 = 11;
const NGINX_PORT: u16 = 8088;

const AFTER_SCALE_DOWN: Duration = Duration::from_secs(10);
/// For how long requests go on after a restart.
const AFTERWARDS: Duration = Duration::from_secs(15);
/// A cut within a minute of a scale-down also holds the former instances.
const BEFORE_CUT: Duration = Duration::from_secs(60);

pub(crate) fn check(program: &Path, folder: &Path) -> Result<()> {
    let (mut hosts, _) = install(program, folder, HOSTS, PROXY)?;
    let mut services = hosts[BACKENDS].iter().map(start_service).collect::<Result<Vec<_>>>()?;
    let mut agents = hosts.iter().map(start_agent).collect::<Result<Vec<_>>>()?;

    let proxy = &hosts[PROXY];
    let trusting = [("retries 5", "retries 0"), ("default-server check", "default-server no-check")];
    let _haproxy = start_proxy(proxy, &adapted(&read("haproxy.cfg")?, &trusting)?)?;
    let _nginx = nginx::start_proxy(proxy, NGINX_PORT)?;
    wait_until_served_by(proxy.ip, &hosts[BACKENDS])?;

    let retired = SURVIVORS.len()..BACKENDS.end;
    agents[retired.clone()].iter().try_for_each(|agent| agent.signal(Signal::TERM))?;
    for backend in retired {
        agents[backend].wait(DEADLINE)?;
        services[backend].kill();
    }
    thread::sleep(AFTER_SCALE_DOWN);
    let scale_down =
        none_fails(&mut hosts, "the survivors' agents restart 10 s after a scale-down from eight to two", |hosts| {
            restart_agents(hosts, &mut agents, &SURVIVORS, Signal::TERM)
        });

    thread::sleep(BEFORE_CUT);
    let cut = none_fails(&mut hosts, "the proxy's agent restarts during a cut", |hosts| {
        let proxy = &hosts[PROXY];
        for backend in SURVIVORS {
            for port in ["sport", "dport"] {
                hosts[backend].run(&dropping(&format!("ip saddr >= {} th {port} 7000", proxy.ip)))?;
            }
        }
        proxy.wait_for_output("tidings services orders --json", r#""held":2"#)?;
        // The list dips while the agent finds out, and `follow` keeps whichever list it had at the restart.
        thread::sleep(AFTERWARDS);
        wait_until_served_by(proxy.ip, &hosts[..SURVIVORS.len()])?;

        [Signal::TERM, Signal::KILL].into_iter().try_for_each(|signal| {
            restart_agents(hosts, &mut agents, &[PROXY], signal)?;
            thread::sleep(AFTERWARDS);
            Ok(())
        })
    });
    match (scale_down, cut) {
        (Err(first), Err(second)) => Err(second.context(format!("{first:#}; and"))),
        (first, second) => first.and(second),
    }
}

fn none_fails(hosts: &mut [Host], what: &str, act: impl FnOnce(&mut [Host]) -> Result<()> + Send) -> Result<()> {
    let proxy = hosts[PROXY].ip;
    let through_both =
        || get(proxy, HAPROXY_PORT).context("at HAProxy").and(get(proxy, NGINX_PORT).context("at nginx"));
    let answers =
        traffic::during(through_both, || act(hosts).map(|()| thread::sleep(AFTERWARDS))).context(what.to_owned())?;

    wait_until_served_by(proxy, &hosts[..SURVIVORS.len()])?;
    passed(&format!("{what}: none of {} requests to each proxy failed", answers.len()))
}

fn wait_until_served_by(proxy: Ipv4Addr, backends: &[Host]) -> Result<()> {
    let wanted = BTreeSet::from_iter(backends.iter().map(|host| host.ip.to_string()));
    [HAPROXY_PORT, NGINX_PORT].into_iter().try_for_each(|port| {
        WAIT.until(&format!("answers from {wanted:?} on port {port}"), || {
            let seen: Result<BTreeSet<_>> = (0..2 * BACKENDS.len()).map(|_| get(proxy, port)).collect();
            Ok(seen.is_ok_and(|seen| seen == wanted))
        })
    })
}

/// Returns the address of the instance that has answered.
fn get(proxy: Ipv4Addr, port: u16) -> Result<String> {
    traffic::get(&format!("http://{proxy}:{port}/"))
}
