//! The manual's recipe for nginx: a proxy and three backends, each on its own host with the shipped files.

mod requests;
mod site;

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use rustix::process::Signal;
use tidings_operations::read;

use self::requests::{all_stay_listed, get, none_fails, served_by};
pub(crate) use self::site::start_proxy;
use self::site::{BACKENDS, CHECK_FILE, CHECKED, NAME_SERVERS, NAMED, PROXY, RENEWED, Site};
use crate::agent::WAIT;
use crate::host::{DISK, END_DROPPING, at_switch, dropping};
use crate::manual::adapted;
use crate::passed;

/// How long a fault lasts: several lifetimes of the renewed key, and many rounds of the checks.
const FAULT: Duration = Duration::from_secs(15);
const ALL: [usize; 4] = [PROXY, CHECKED, NAMED, RENEWED];

#[derive(Debug, Args)]
pub(crate) struct NginxArgs {
    /// Play only this scenario. Can be repeated.
    #[arg(long)]
    scenario: Vec<Scenario>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Scenario {
    Restarts,
    FullDisk,
    SlowDisk,
    ReadOnlyDisk,
    WrongClock,
    SilentNameServer,
    Reload,
    NoGossip,
    FailingService,
    LastBackend,
    SilentBackend,
    InvalidValues,
}

pub(crate) fn check(args: &NginxArgs, program: &Path, folder: &Path) -> Result<()> {
    let site = &mut Site::start(program, folder)?;

    let scenarios = if args.scenario.is_empty() { Scenario::value_variants() } else { &args.scenario };
    for scenario in scenarios {
        served_by(site, &BACKENDS)?;
        match scenario {
            Scenario::Restarts => restarts(site),
            Scenario::FullDisk => full_disk(site),
            Scenario::SlowDisk => slow_disk(site),
            Scenario::ReadOnlyDisk => read_only_disk(site),
            Scenario::WrongClock => wrong_clock(site),
            Scenario::SilentNameServer => silent_name_server(site),
            Scenario::Reload => reload(site),
            Scenario::NoGossip => no_gossip(site),
            Scenario::FailingService => failing_service(site),
            Scenario::LastBackend => last_backend(site),
            Scenario::SilentBackend => silent_backend(site),
            Scenario::InvalidValues => invalid_values(site),
        }?;
    }
    Ok(())
}

fn restart(site: &mut Site, what: &str, hosts: &[usize], signal: Signal, meanwhile: &str) -> Result<()> {
    none_fails(site, what, &BACKENDS, |site| site.restart_agents(hosts, signal, meanwhile)).map(drop)
}

fn restarts(site: &mut Site) -> Result<()> {
    for signal in [Signal::TERM, Signal::KILL] {
        for hosts in [&[NAMED][..], &[PROXY], &BACKENDS, &ALL] {
            restart(site, &format!("restart of the agents {hosts:?} by {signal:?}"), hosts, signal, "")?;
        }
    }

    site.hosts[CHECKED].run("tidings set mode maintenance")?;
    served_by(site, &[NAMED, RENEWED])?;
    let what = "restart of all agents while a backend is drained";
    none_fails(site, what, &[NAMED, RENEWED], |site| site.restart_agents(&ALL, Signal::KILL, ""))?;
    site.hosts[CHECKED].run("tidings delete mode").map(drop)
}

fn full_disk(site: &mut Site) -> Result<()> {
    // A commit that is under way gives its space back, so fill that too.
    let fill = format!("for _ in 1 2 3; do cat /dev/zero >>{DISK}/filler || sleep 0.1; done");
    all_stay_listed(site, "full disks", |site| {
        site.on_all(&fill)?;
        thread::sleep(FAULT);
        Ok(())
    })?;
    ensure!(site.reports(RENEWED, "data-dir-failing")?, "the agent does not report its full disk");
    restart(site, "restart on full disks", &ALL, Signal::TERM, &fill)?;

    let no_inodes = format!("rm -r {DISK}/tidings; {fill}; seq -f {DISK}/filler%g 64 | xargs touch || true");
    restart(site, "first start on a full disk", &[CHECKED], Signal::TERM, &no_inodes)?;
    disks_recover(site, &format!("rm {DISK}/filler*"))
}

fn slow_disk(site: &mut Site) -> Result<()> {
    all_stay_listed(site, "an fsync of 1 s, and other writes", |site| {
        site.on_all("touch /run/slow-disk")?;
        site.hosts[RENEWED].run("for n in 1 2 3; do tidings set other $n --timeout 1m; done").map(drop)
    })?;
    ensure!(site.reports(RENEWED, "data-dir-slow")?, "the agent does not report its slow disk");

    restart(site, "restart on slow disks", &ALL, Signal::KILL, "")?;
    site.wait_until_listed("other=3", 1)?;
    disks_recover(site, "rm /run/slow-disk")
}

fn read_only_disk(site: &mut Site) -> Result<()> {
    site.on_all("tidings set stored yes")?;
    restart(site, "restart on read-only disks", &ALL, Signal::TERM, &format!("mount -o remount,ro {DISK}"))?;
    site.wait_until_listed("stored", ALL.len())?;
    disks_recover(site, &format!("mount -o remount,rw {DISK}"))
}

/// Checks that all agents report their trouble until `repair`, and that they store writes afterwards.
fn disks_recover(site: &Site, repair: &str) -> Result<()> {
    for host in ALL {
        WAIT.until("a notice", || site.reports(host, "data-dir-"))?;
    }
    site.on_all(repair)?;
    for host in ALL {
        WAIT.until("the end of the notice", || Ok(!site.reports(host, "data-dir-")?))?;
    }
    site.on_all("tidings set recovered yes; tidings delete recovered")
}

fn wrong_clock(site: &mut Site) -> Result<()> {
    site.hosts[CHECKED].run("tidings set expired yes --ttl 10s; sleep 12")?;
    none_fails(site, "restart with the clock an hour behind", &BACKENDS, |site| {
        site.restart_agents(&[CHECKED], Signal::KILL, "touch /run/clock-behind")?;
        let keys = site.hosts[CHECKED].run("tidings keys")?;
        ensure!(!keys.contains("expired"), "an expired key is back:\n{keys}");
        Ok(())
    })?;

    site.hosts[CHECKED].run("tidings set lasting yes --ttl 30m; rm /run/clock-behind")?;
    restart(site, "restart after the clock has jumped an hour ahead", &[CHECKED], Signal::TERM, "")?;
    site.hosts[CHECKED].run("tidings get lasting").map(drop)
}

fn silent_name_server(site: &mut Site) -> Result<()> {
    let silence = |ip| at_switch(&dropping(&format!("ip daddr {ip} th dport 53")));
    all_stay_listed(site, "one silent name server, then both", |_| {
        NAME_SERVERS.into_iter().try_for_each(|ip| silence(ip).map(|()| thread::sleep(2 * FAULT)))
    })?;
    at_switch(END_DROPPING)?;

    silence(NAME_SERVERS[0])?;
    restart(site, "restart with a silent name server", &[CHECKED, NAMED], Signal::TERM, "")?;
    at_switch(END_DROPPING)
}

fn reload(site: &mut Site) -> Result<()> {
    let billing = adapted(&read("orders.toml")?, &[("orders", "billing")])?;
    all_stay_listed(site, "a reload that adds a service", |site| {
        for host in BACKENDS.map(|backend| &site.hosts[backend]) {
            host.write(&CHECK_FILE.replace("orders", "billing"), &billing)?;
            host.run(&host.unit_command("tidings.service", "ExecReload")?)?;
        }
        site.wait_until_listed("service.billing", BACKENDS.len())
    })
}

fn no_gossip(site: &mut Site) -> Result<()> {
    /// The requests of about 15 s. The list may dip for a few seconds, while the agent finds out that it is cut off.
    const WINDOW: usize = 750;

    let answers = none_fails(site, "two minutes without gossip at the proxy", &BACKENDS, |site| {
        let proxy = &site.hosts[PROXY];
        proxy.run(&dropping("th dport 7000"))?;
        proxy.run(&dropping("th sport 7000"))?;
        thread::sleep(Duration::from_secs(120));
        let members = proxy.run("tidings members")?;
        ensure!(members.contains("1 live, 3 dead"), "gossip was not cut:\n{members}");

        proxy.run(END_DROPPING)?;
        site.wait_until_listed("service.orders", BACKENDS.len())
    })?;

    let gaps = BACKENDS.map(|backend| answers.split(|answer| *answer == backend).map(<[_]>::len).max().unwrap_or(0));
    ensure!(gaps.iter().all(|gap| *gap < WINDOW), "the backends were passed over for {gaps:?} requests in a row");
    passed(&format!("meanwhile, the backends were passed over for at most {gaps:?} requests in a row"))
}

fn failing_service(site: &mut Site) -> Result<()> {
    let address = format!("{}:", site.hosts[CHECKED].ip);
    for (signal, limit) in [(Signal::STOP, Duration::from_secs(5)), (Signal::KILL, Duration::from_secs(3))] {
        let began = Instant::now();
        site.services[CHECKED].signal(signal)?;
        // Answers would prove nothing, since nginx also avoids a failing backend by itself.
        WAIT.until("an upstream without the service", || Ok(!site.upstream()?.contains(&address)))?;
        let took = began.elapsed();
        ensure!(took <= limit, "after {signal:?}, the service stayed listed for {took:.1?}; allowed: {limit:?}");
        passed(&format!("after {signal:?}, the service was out in {took:.1?}"))?;

        served_by(site, &[NAMED, RENEWED])?;
        site.services[CHECKED].kill();
        site.start_service(CHECKED)?;
        served_by(site, &BACKENDS)?;
    }
    Ok(())
}

fn last_backend(site: &Site) -> Result<()> {
    let on_backends = |command| BACKENDS.into_iter().try_for_each(|backend| site.hosts[backend].run(command).map(drop));
    on_backends("tidings drain --force")?;
    WAIT.until("an upstream without a server", || Ok(site.upstream()?.contains(" down;")))?;
    WAIT.until("a refusal by nginx", || Ok(get(site.hosts[PROXY].ip).is_err()))?;

    on_backends("tidings undrain")?;
    served_by(site, &BACKENDS)?;
    passed("the last backend gets no request while it is drained")
}

/// With retries, which are off here, nginx would go on to the next backend.
fn silent_backend(site: &Site) -> Result<()> {
    site.hosts[CHECKED].run(&dropping("iifname eth0 th dport 8080"))?;
    let began = Instant::now();
    WAIT.until("a request to the silent backend", || Ok(get(site.hosts[PROXY].ip).is_err()))?;
    let took = began.elapsed();
    ensure!(took <= Duration::from_secs(5), "nginx waited {took:.1?} for a silent backend");

    site.hosts[CHECKED].run(END_DROPPING)?;
    passed(&format!("nginx gave up on a silent backend within {took:.1?}"))
}

fn invalid_values(site: &Site) -> Result<()> {
    let proxy = &site.hosts[PROXY];
    let upstream = site.upstream()?;
    let values = ["10.0.0.1:1; } #", "x\nx x 10.0.0.1:1", "10.0.0.1:65536", "10.0.0.256:1", "localhost:1", "*", ""];
    // The agent lists most of these as invalid. So each follows an address that only the script rejects.
    for value in values.into_iter().flat_map(|value| ["127.0.0.1:1", value]) {
        let written = site.upstream_written()?;
        proxy.run(&format!("tidings set service.orders '{value}'"))?;
        WAIT.until("a run of the script", || Ok(site.upstream_written()? != written))?;
        ensure!(site.upstream()? == upstream, "{value:?} has changed the configuration");
    }

    proxy.run("tidings delete service.orders")?;
    passed("invalid values stay out of the configuration")
}
