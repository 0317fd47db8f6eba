//! Scenarios in which hosts use host names, IPv6 or automatically chosen addresses.

use std::net::{IpAddr, Ipv4Addr};

use anyhow::{Result, ensure};

use crate::linux::cluster::{Cluster, SOON};
use crate::linux::fault::Rule;
use crate::linux::view::Liveness;

pub(super) fn by_name(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let generation_id = cluster.generation_id("host-3")?;

    // Keep host-3 from dialling, or the others would hear from it without resolving its name again.
    cluster.break_network("host-3 can open no exchange", &[Rule::NoDialling("host-3")])?;
    cluster.renumber("host-3", Ipv4Addr::new(10, 77, 0, 203))?;
    cluster.set("host-3", "moved", "yes")?;
    cluster.reads(&cluster.others(&[]), "host-3", "moved", "yes")?;
    cluster.set("host-5", "heard", "yes")?;
    cluster.reads(&cluster.others(&[]), "host-5", "heard", "yes")?;
    cluster.heal()?;
    cluster.everyone_is_live()?;
    ensure!(cluster.generation_id("host-3")? == generation_id, "host-3 was restarted");
    Ok(())
}

pub(super) fn ipv6_only(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.set("host-2", "colour", "green")?;
    cluster.reads(&cluster.others(&[]), "host-2", "colour", "green")
}

pub(super) fn one_file(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    for name in cluster.others(&[]) {
        let address = cluster.host(name)?.gossip_address();
        is_live_at(cluster, name, &address)?;
        cluster
            .says("which address it chose", name, SOON, |_| cluster.log_has(name, &format!("auto chose {address}")))?;
    }
    // Too long for a datagram.
    let long = "x".repeat(3_000);
    cluster.set("host-4", "long", &long)?;
    cluster.until("a long value is read everywhere", &cluster.others(&[]), SOON, |view| {
        view.reads("host-4", "long", &long)
    })?;

    // Give host-4 two more addresses that its routes never pick as source. The others learn of one only if host-4's
    // dials pass their firewalls.
    let first = cluster.host("host-4")?.address();
    let [second, third] = [104, 204].map(|last| IpAddr::from([10, 77, 0, last]));
    cluster.leave("host-4")?;
    cluster
        .host("host-4")?
        .namespace()
        .ip(&format!("addr add {second}/24 dev eth0\naddr add {third}/24 dev eth0\n"))?;
    accept_host_4_from(cluster, second)?;
    let listen = format!("{second}:7000");
    cluster.start_agent_with("host-4", &["--listen", &listen, "--transport=tcp", "--dial-from-listen=false"])?;
    cluster.says("that its seed is silent", "host-4", SOON, |_| cluster.log_has("host-4", "tries): timed out"))?;
    cluster.holds_live(&["host-4"], &["host-4"], SOON)?;
    cluster.kill("host-4")?;
    cluster.start_agent_with("host-4", &["--listen", &listen, "--transport=tcp"])?;
    is_live_at(cluster, "host-4", &listen)?;

    cluster.leave("host-4")?;
    accept_host_4_from(cluster, first)?;
    let listen = format!("{third}:7000");
    cluster.start_agent_with("host-4", &["--listen", &listen, "--transport=tcp"])?;
    is_live_at(cluster, "host-4", &listen)?;
    cluster.everyone_is_live()
}

pub(super) fn is_live_at(cluster: &Cluster<'_>, name: &str, address: &str) -> Result<()> {
    cluster.until(&format!("{name} is live at {address}"), &cluster.others(&[]), SOON, |view| {
        view.member(name).is_some_and(|member| member.state == Liveness::Live && member.address == address)
    })
}

fn accept_host_4_from(cluster: &Cluster<'_>, source: IpAddr) -> Result<()> {
    let hosts = cluster.network().hosts().iter();
    let sources: Vec<_> = hosts.map(|host| if host.name() == "host-4" { source } else { host.address() }).collect();
    cluster.network().accept_only(&sources)?;
    cluster.tell(format_args!("the firewalls accept host-4 only from {source}"));
    Ok(())
}
