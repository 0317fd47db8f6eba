//! A night of incidents, after which `tidings history` on one healthy host must name each.

use std::net::TcpListener;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::Value;
use tidings_harness::interrupt::sleep;

use super::diagnosis::{self, OBSERVER};
use crate::linux::cluster::{Cluster, SOON, Setup};
use crate::linux::fault::Rule;
use crate::linux::{agent, tool};

/// Longer than any absence here from which a member returns.
const GRACE_PERIOD: [&str; 2] = ["--failure-detector-dead-node-grace-period", "60s"];
const ABSENCE: Duration = Duration::from_secs(20);
/// Keeps two incidents apart.
const CALM: Duration = Duration::from_secs(10);
const ZONE: [&str; 3] = ["host-4", "host-8", "host-12"];
const CHECK: &str = "{ 'service.search' = { value = 'search.example:9200', tcp = '127.0.0.1:9200' } }";

pub(super) fn setup() -> Setup {
    Setup { hosts: 13, ..diagnosis::shipped() }
}

pub(super) fn morning(cluster: &mut Cluster<'_>) -> Result<()> {
    let restart_observer = |cluster: &mut Cluster<'_>| {
        cluster.leave(OBSERVER)?;
        cluster.start_agent_with(OBSERVER, &[GRACE_PERIOD, ["--service-hold", "30s"]].concat())?;
        cluster.everyone_is_live()?;
        sleep(CALM)
    };
    cluster.everyone_is_live()?;
    restart_observer(cluster)?;

    let search = cluster.host("host-10")?.namespace().enter(|| Ok(TcpListener::bind("127.0.0.1:9200")?))?;
    deploy_and_scale_down(cluster)?;
    drop(search);
    night(cluster)?;

    for count in 0..10_000 {
        cluster.set(OBSERVER, "load", &count.to_string())?;
    }
    cluster.until("the end of the grace period", &[OBSERVER], 4 * SOON, |view| view.members.len() == 7)?;
    restart_observer(cluster)?;

    for command in [&["history"][..], &["history", "--lost"], &["services"], &["members"]] {
        let output = tool::run(&mut cluster.command(OBSERVER, command)?, "")?;
        cluster.tell(format_args!("$ tidings {}\n{output}", command.join(" ")));
    }
    names_each_cause(cluster)
}

fn start(cluster: &mut Cluster<'_>, name: &str) -> Result<()> {
    let flags = match name {
        _ if ZONE.contains(&name) => ["--set", "zone=c", "--set", "service.billing=billing.example:81"],
        "host-10" => ["--set", "zone=b", "--checks", CHECK],
        "host-13" => ["--set", "zone=b", "--set", "service.reports=reports.example:82"],
        _ => ["--set", "zone=a", "--set", "service.orders=orders.example:80"],
    };
    cluster.start_agent_with(name, &flags)
}

fn deploy_and_scale_down(cluster: &mut Cluster<'_>) -> Result<()> {
    for name in cluster.all_hosts().iter().skip(2) {
        cluster.leave(name)?;
        sleep(Duration::from_secs(1))?;
        start(cluster, name)?;
    }
    diagnosis::all_have_reported(cluster)?;
    cluster.set("host-13", "mode", "maintenance")?;
    cluster.leave("host-13")?;
    sleep(CALM)?;

    let mut notices = agent::notices(cluster.host(OBSERVER)?)?;
    // The observer has a grace period of its own.
    notices.retain(|(code, _)| code != "settings-differ");
    ensure!(notices.is_empty(), "the deploy has raised {notices:?}");
    Ok(())
}

fn night(cluster: &mut Cluster<'_>) -> Result<()> {
    let calm = |cluster: &mut Cluster<'_>| cluster.everyone_is_live().and_then(|()| sleep(CALM));

    cluster.break_network("host-9 is cut off", &[Rule::Blackhole("host-9")])?;
    sleep(ABSENCE)?;
    cluster.heal()?;
    calm(cluster)?;

    cluster.kill("host-6")?;
    calm(cluster)?;

    // Without its link, the host cannot close its connections.
    cluster.unplug("host-3")?;
    cluster.kill("host-3")?;
    sleep(ABSENCE)?;
    cluster.plug_in("host-3")?;
    start(cluster, "host-3")?;
    calm(cluster)?;

    cluster.leave("host-11")?;
    calm(cluster)?;

    cluster.signal("host-7", Signal::STOP)?;
    sleep(ABSENCE)?;
    cluster.signal("host-7", Signal::CONT)?;
    calm(cluster)?;

    for downtime in [0, 3, 1, 0, 3, 1] {
        cluster.kill("host-5")?;
        sleep(Duration::from_secs(downtime))?;
        start(cluster, "host-5")?;
        sleep(Duration::from_secs(5))?;
    }
    calm(cluster)?;

    ZONE.iter().try_for_each(|name| cluster.unplug(name).map(drop))?;
    ZONE.iter().try_for_each(|name| cluster.kill(name))?;
    calm(cluster)?;

    ensure!(cluster.log_has("host-7", "this node was paused for")?, "host-7 has not logged its pause");
    ensure!(cluster.log_has("host-1", "paused: the same process returned")?, "host-1 has not logged the cause");
    Ok(())
}

fn names_each_cause(cluster: &Cluster<'_>) -> Result<()> {
    let history: Value =
        serde_json::from_str(&tool::run(&mut cluster.command(OBSERVER, &["history", "--json"])?, "")?)?;
    let incidents = history["incidents"].as_array().context("no incidents")?;
    let has = |members: &[&str], words: &str| {
        let is_it = |it: &Value| {
            members.iter().any(|name| it["absences"][0]["member"] == *name) && it["text"].to_string().contains(words)
        };
        ensure!(incidents.iter().any(is_it), "no incident of {members:?} says {words:?}");
        Ok(())
    };

    has(&["host-10"], "failing: ")?;
    has(&["host-9"], "cut off: ")?;
    has(&["host-6"], "port refused: ")?;
    has(&["host-3"], "as after a power loss")?;
    // Clean stops that are close in time form one incident.
    let mut absences = incidents.iter().filter_map(|incident| incident["absences"].as_array()).flatten();
    let is_last_stop = |it: &Value| it["member"] == "host-11" && it["cause"] == "stopped" && it["ongoing"] == true;
    ensure!(absences.any(is_last_stop), "no absence says that host-11 has stopped: {history}");
    has(&["host-7"], "paused: ")?;
    has(&["host-5"], "crash loop, 6 times")?;
    has(&ZONE, "3 members of zone c went away together; silent: ")?;
    let troubles = incidents.iter().filter(|incident| incident["routine"] == false);
    let (outages, troubles): (Vec<_>, Vec<_>) = troubles.partition(|it| it["absences"][0]["cause"] == "unserved");
    ensure!((troubles.len(), outages.len()) == (7, 2), "expected 7 troubles, and outages of 2 services: {history}");

    let (services, members) = (&history["lost_services"], &history["lost_members"]);
    ensure!(services[0]["name"] == "billing" && services[1].is_null() && members == 4, "lost: {services}, {members}");
    Ok(())
}
