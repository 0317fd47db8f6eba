//! Sends requests through HAProxy while agents, gossip and a service fail.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tidings_harness::Attempt;

use super::site::{BACKENDS, CLIENT, PROXY_PORT, STATS_PORT, Site};
use crate::agent::WAIT;
use crate::host::{END_DROPPING, dropping};
use crate::{passed, traffic};

const ALL: [usize; 4] = [BACKENDS[0], BACKENDS[1], BACKENDS[2], CLIENT];
/// For how long requests go on after a change: several of HAProxy's queries.
const AFTERWARDS: Duration = Duration::from_secs(3);
/// Longer than the 30 s for which HAProxy keeps its servers by default.
const LONG_FAULT: Duration = Duration::from_secs(40);
const MAX_TIME_TO_UNLIST: Duration = Duration::from_secs(5);

pub(super) fn check(site: &mut Site) -> Result<()> {
    drain(site)?;
    killed_service(site)?;
    restarts(site)?;
    no_gossip(site)
}

fn drain(site: &mut Site) -> Result<()> {
    none_fails(site, "a drain, and a stop of the drained service", |site| {
        site.hosts[0].run("tidings set mode maintenance")?;
        wait_until_listed(site, &all_but(site, 0))?;
        site.services[0].kill();
        thread::sleep(AFTERWARDS);

        site.restart_service(0)?;
        site.hosts[0].run("tidings delete mode").map(drop)
    })
}

pub(super) fn drain_of_all(site: &Site) -> Result<()> {
    let on_backends = |script| BACKENDS.into_iter().try_for_each(|host| site.hosts[host].run(script).map(drop));

    site.client().run("tidings set service.primary.orders 10.0.0.4:8080")?;
    on_backends("tidings set mode maintenance")?;
    wait_until_listed(site, &BTreeSet::new())?;
    on_backends("tidings delete mode")?;
    wait_until_all_serve(site)?;
    site.client().run("tidings delete service.primary.orders")?;
    passed("the last instance can be drained too, beside a service with a longer name")
}

/// The instance stays listed, since its own agent still reaches it.
pub(super) fn blocked_port(site: &mut Site) -> Result<()> {
    site.hosts[0].run(&dropping("iifname eth0 th dport 8080"))?;
    WAIT.until("a failed check of HAProxy", || Ok(stats(site, ["status"])?.iter().any(|[status]| status == "DOWN")))?;

    none_fails(site, "a firewall before one service", |site| {
        thread::sleep(AFTERWARDS);
        site.hosts[0].run(END_DROPPING).map(drop)
    })
}

fn killed_service(site: &mut Site) -> Result<()> {
    let began = Instant::now();
    site.services[1].kill();
    // Answers would prove nothing, since HAProxy also tries another server by itself.
    wait_until_listed(site, &all_but(site, 1))?;
    let took = began.elapsed();
    ensure!(took <= MAX_TIME_TO_UNLIST, "a killed service stayed listed for {took:.1?}");

    site.restart_service(1)?;
    wait_until_all_serve(site)?;
    passed(&format!("{} instances: a killed service was out in {took:.1?}", site.instances().len()))
}

fn restarts(site: &mut Site) -> Result<()> {
    for signal in [Signal::TERM, Signal::KILL] {
        for hosts in [&[CLIENT][..], &BACKENDS, &ALL] {
            let what = format!("restart of the agents {hosts:?} by {signal:?}");
            none_fails(site, &what, |site| {
                site.restart_agents(hosts, signal)?;
                site.wait_until_live(site.instances().len())
            })?;
        }
    }
    Ok(())
}

fn no_gossip(site: &mut Site) -> Result<()> {
    none_fails(site, "no gossip at the proxy, whose agent also restarts", |site| {
        let all = site.instances();
        site.client().run(&dropping("th dport 7000"))?;
        site.client().run(&dropping("th sport 7000"))?;

        // No request would fail as long as a single server is left, so look at the list too.
        site.wait_until_live(0)?;
        wait_until_listed(site, &all)?;

        site.restart_agents(&[CLIENT], Signal::KILL)?;
        thread::sleep(LONG_FAULT);
        let answer = site.client().run("dig @127.0.0.1 -p 8600 orders.service.tidings")?;
        ensure!(answer.contains(&format!("ANSWER: {},", all.len())), "the agent has lost instances:\n{answer}");
        ensure!(listed(site)? == all, "HAProxy has dropped servers");

        site.client().run(END_DROPPING)?;
        site.wait_until_live(all.len())
    })
}

/// Checks that all requests succeed during `act`, and that all instances serve afterwards.
fn none_fails(site: &mut Site, what: &str, act: impl FnOnce(&mut Site) -> Result<()> + Send) -> Result<()> {
    let what = format!("{} instances: {what}", site.instances().len());
    let (proxy, retries_before) = (site.client().ip, retries(site)?);

    let act = || {
        act(site)?;
        thread::sleep(AFTERWARDS);
        wait_until_all_serve(site)
    };
    let answers = traffic::during(|| get(proxy), act).context(what.clone())?;

    ensure!(retries(site)? == retries_before, "{what}: HAProxy had to repeat requests");
    passed(&format!("{what}: none of {} requests failed or was repeated", answers.len()))
}

pub(super) fn wait_until_all_serve(site: &Site) -> Result<()> {
    let mut silent = site.instances();
    wait_until_listed(site, &silent)?;

    WAIT.poll(|| {
        for _ in 0..site.instances().len() {
            silent.remove(&get(site.client().ip)?);
        }
        Ok(Attempt::done_if(silent.is_empty(), || format!("no request has reached {silent:?}")))
    })
}

fn wait_until_listed(site: &Site, wanted: &BTreeSet<Ipv4Addr>) -> Result<()> {
    WAIT.poll(|| {
        Ok(match listed(site) {
            Ok(listed) => Attempt::done_if(listed == *wanted, || {
                format!("HAProxy is wrong about {:?}", Vec::from_iter(listed.symmetric_difference(wanted)))
            }),
            Err(error) => Attempt::NotYet(format!("{error:#}")),
        })
    })
}

fn all_but(site: &Site, backend: usize) -> BTreeSet<Ipv4Addr> {
    site.instances().into_iter().filter(|ip| *ip != site.hosts[backend].ip).collect()
}

/// Returns the addresses of the servers that HAProxy uses.
fn listed(site: &Site) -> Result<BTreeSet<Ipv4Addr>> {
    let servers = stats(site, ["status", "addr"])?.into_iter().filter(|[status, _]| !status.starts_with("MAINT"));
    Ok(servers.filter_map(|[_, address]| address.strip_suffix(":8080")?.parse().ok()).collect())
}

/// Returns how often HAProxy has tried a request again.
fn retries(site: &Site) -> Result<u64> {
    let rows = stats(site, ["svname", "wretr", "wredis"])?;
    let [_, retried, redispatched] = rows.iter().find(|[name, ..]| name == "BACKEND").context("no backend")?;
    Ok(retried.parse::<u64>()? + redispatched.parse::<u64>()?)
}

/// Returns these columns of HAProxy's statistics, for the backend and each of its servers.
fn stats<const N: usize>(site: &Site, columns: [&str; N]) -> Result<Vec<[String; N]>> {
    let csv = traffic::get(&format!("http://{}:{STATS_PORT}/;csv", site.client().ip))?;
    let header = csv.lines().next().unwrap_or_default();

    let cell = |row: &str, column| {
        let named = header.split(',').zip(row.split(',')).find(|(name, _)| *name == column);
        named.map_or("", |(_, cell)| cell).to_owned()
    };
    let rows = csv.lines().filter(|row| row.starts_with("orders,"));
    Ok(rows.map(|row| columns.map(|column| cell(row, column))).collect())
}

/// Returns the instance that has answered.
fn get(proxy: Ipv4Addr) -> Result<Ipv4Addr> {
    Ok(traffic::get(&format!("http://{proxy}:{PROXY_PORT}/"))?.parse()?)
}
