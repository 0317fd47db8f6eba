//! Scenarios in which a host's addresses change under an agent that chooses among them.

use std::net::{IpAddr, UdpSocket};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Result, ensure};

use super::addresses::is_live_at;
use crate::linux::agent::notices;
use crate::linux::cluster::{Cluster, SOON};

const MOVER: &str = "host-3";

pub(super) fn ipv4(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.network().accept_only(&[1, 2, 3, 103].map(|last| IpAddr::from([10, 77, 0, last])))?;
    cluster.set(MOVER, "kept", "yes")?;
    let docker =
        "link del eth1\nlink add docker0 type bridge\naddr add 172.17.0.1/16 dev docker0\nlink set docker0 up\n";
    change(cluster, "has Docker's bridge, and no default route", docker)?;

    change(cluster, "loses its lease", "addr flush dev eth0\n")?;
    complains_of(cluster, Some("10.77.0.3:7000"))?;
    change(cluster, "gets another lease", "addr add 10.77.0.103/24 dev eth0\n")?;
    is_live_at(cluster, MOVER, "10.77.0.103:7000")?;
    cluster.reads(&cluster.others(&[]), MOVER, "kept", "yes")?;
    complains_of(cluster, None)?;

    cluster.leave(MOVER)?;
    change(cluster, "boots without its network", "addr flush dev eth0\n")?;
    cluster.start_agent(MOVER)?;
    complains_of(cluster, Some("172.17.0.1:7000"))?;
    change(cluster, "gets its network", "addr add 10.77.0.3/24 dev eth0\n")?;
    is_live_at(cluster, MOVER, "10.77.0.3:7000")?;

    cluster.leave(MOVER)?;
    let floating = "addr flush dev eth0\naddr add 10.77.0.200/32 dev eth0\naddr add 10.77.0.103/24 dev eth0\n\
                    addr add 10.77.0.50/24 dev eth0\n";
    change(cluster, "has two floating addresses beside its own", floating)?;
    cluster.start_agent_with(MOVER, &["--advertise", "interface:eth0"])?;
    is_live_at(cluster, MOVER, "10.77.0.103:7000")?;
    cluster.everyone_is_live()
}

/// `eth0` stands for the tunnel. The default route is on `eth1`, over which no member answers.
pub(super) fn tunnel(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.network().accept_only(&[1, 2, 3, 103].map(|last| IpAddr::from([10, 77, 0, last])))?;
    for seconds in [4, 60] {
        change(cluster, &format!("loses its tunnel for {seconds} s"), "addr flush dev eth0\n")?;
        thread::sleep(Duration::from_secs(seconds));
        complains_of(cluster, Some("10.77.0.3:7000"))?;
        change(cluster, "has its tunnel again", "addr add 10.77.0.3/24 dev eth0\n")?;
        complains_of(cluster, None)?;
        cluster.everyone_is_live()?;
        ensure!(!cluster.log_has(MOVER, "chose 10.66.0.3")?, "{MOVER} has moved to its public address");
    }

    let renamed = "addr flush dev eth0\nlink set eth0 down\nlink set eth0 name eth2\nlink set eth2 up\n\
                   addr add 10.77.0.103/24 dev eth2\n";
    change(cluster, "gets another address on another interface", renamed)?;
    let changed = Instant::now();
    is_live_at(cluster, MOVER, "10.77.0.103:7000")?;
    ensure!(changed.elapsed() < Duration::from_secs(20), "{MOVER} has moved only after {:?}", changed.elapsed());
    complains_of(cluster, None)
}

pub(super) fn ipv6(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.host(MOVER)?.namespace().enter(|| Ok(fs::write("/proc/sys/net/ipv6/conf/eth0/use_tempaddr", "2")?))?;
    let more = "addr add fd77::103/64 dev eth0 nodad mngtmpaddr\naddr add fd77::200/128 dev eth0 nodad\n";
    change(cluster, "gets a second, a temporary and a floating address", more)?;
    cluster.says("that it dials from the temporary address", MOVER, SOON, |host| {
        let socket = host.namespace().enter(|| Ok(UdpSocket::bind("[::]:0")?))?;
        socket.connect("[fd77::1]:7000")?;
        Ok(!["fd77::3", "fd77::103", "fd77::200"].contains(&&*socket.local_addr()?.ip().to_string()))
    })?;
    for advertise in ["interface:eth0", "network:fd77::/64", "auto"] {
        cluster.leave(MOVER)?;
        cluster.start_agent_with(MOVER, &["--listen", "[::]:7000", "--advertise", advertise])?;
        is_live_at(cluster, MOVER, "[fd77::3]:7000")?;
    }
    change(cluster, "has its first address withdrawn", "addr change fd77::3/64 dev eth0 nodad preferred_lft 0\n")?;
    is_live_at(cluster, MOVER, "[fd77::103]:7000")?;
    ensure!(!cluster.log_has(MOVER, "cannot dial this node")?, "{MOVER} warns although it could always be dialled");
    cluster.nobody_was_declared_dead()
}

fn change(cluster: &Cluster<'_>, what: &str, commands: &str) -> Result<()> {
    cluster.tell(format_args!("{MOVER} {what}"));
    cluster.host(MOVER)?.namespace().ip(commands)
}

/// Waits until the agent says that it cannot be dialled at `address`, or says so of none.
fn complains_of(cluster: &Cluster<'_>, address: Option<&str>) -> Result<()> {
    cluster.says(&format!("that {} is unusable", address.unwrap_or("no address")), MOVER, SOON, |host| {
        let notice = notices(host)?.into_iter().find(|(code, _)| code == "address-unusable");
        Ok(match address {
            Some(address) => notice.is_some_and(|(_, text)| text.contains(address)),
            None => notice.is_none(),
        })
    })
}
