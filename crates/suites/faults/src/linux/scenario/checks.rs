//! Scenarios with checks that depend on name servers.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_harness::{NameServer, Zone};

use crate::linux::agent;
use crate::linux::cluster::{Cluster, SOON};
use crate::linux::network::DOMAIN;
use crate::linux::view::View;

const HOST: &str = "host-2";
const OBSERVER: &str = "host-1";
const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 2);
const SILENT: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const BY_NAME: &str = "{ orders = { value = 'up', tcp = 'orders.example:8080' } }";

pub(super) fn silent_name_server(cluster: &mut Cluster<'_>) -> Result<()> {
    let (service, _name_server) = serve(cluster, &[ADDRESS])?;
    let _silent = cluster.host(HOST)?.namespace().enter(|| Ok(UdpSocket::bind((SILENT, 53))?))?;
    restart(cluster, &["--checks", BY_NAME])?;
    cluster.reads(&[OBSERVER], HOST, "orders", "up")?;

    let settings = format!("nameserver {SILENT}\nnameserver 127.0.0.1\noptions timeout:3\n");
    cluster.host(HOST)?.namespace().write_file("resolv.conf", &settings)?;
    let is_listed = |view: &View| view.reads(HOST, "orders", "up");
    cluster.hold("the service stays listed", Duration::from_secs(6), is_listed)?;
    let host = cluster.host(HOST)?;
    ensure!(agent::metric(host, r#"tidings_checks_impaired{cause="dns"}"#)? == 1.0, "the metric shows nothing");
    ensure!(agent::notices(host)?.iter().any(|(code, _)| code == "check-impaired"), "there is no notice");

    // Without a last known address, the check waits for the second name server.
    restart(cluster, &["--checks", &BY_NAME.replace("'up'", "'again'")])?;
    cluster.reads(&[OBSERVER], HOST, "orders", "again")?;

    drop(service);
    cluster.reads(&[OBSERVER], HOST, "agent.failing.orders", "connection refused")
}

pub(super) fn addresses(cluster: &mut Cluster<'_>) -> Result<()> {
    // The resolver sorts the host's own addresses first, so the silent one must be its own too.
    let _serving = serve(cluster, &[Ipv4Addr::LOCALHOST, ADDRESS])?;
    let rules = "add table ip checks; add chain ip checks in { type filter hook input priority 0; }; \
                 add rule ip checks in ip daddr 127.0.0.1 tcp dport 8080 drop";
    ensure!(cluster.host(HOST)?.namespace().command("nft").arg(rules).status()?.success(), "nft refused the rules");
    restart(cluster, &["--checks", BY_NAME])?;
    cluster.reads(&[OBSERVER], HOST, "orders", "up")?;

    restart(cluster, &["--checks", &BY_NAME.replace("orders.example", "gone.example")])?;
    cluster.reads(&[OBSERVER], HOST, "agent.failing.orders", "no connection: the host name has no address")?;

    // Debian's installer gives the host's own name the address 127.0.1.1.
    for (key, own) in [("resolved", ADDRESS), ("chosen", Ipv4Addr::new(127, 0, 1, 1))] {
        write_hosts(cluster, own, "")?;
        restart(
            cluster,
            &["--checks", &format!("{{ {key} = {{ value_template = '{{ip}}:80', tcp = '{{ip}}:8080' }} }}")],
        )?;
        cluster.reads(&[OBSERVER], HOST, key, "10.77.0.2:80")?;
    }
    Ok(())
}

pub(super) fn missing_ip_version(cluster: &mut Cluster<'_>) -> Result<()> {
    let _serving = serve(cluster, &[])?;
    write_hosts(cluster, ADDRESS, &format!("::1 orders.example\n{ADDRESS} orders.example\n"))?;
    restart(cluster, &["--checks", BY_NAME])?;
    cluster.reads(&[OBSERVER], HOST, "orders", "up")?;

    // The system's resolver gives the same answer if the name servers fail for A records.
    write_hosts(cluster, ADDRESS, "::1 orders.example\n")?;
    cluster.hold("the service stays listed", Duration::from_secs(6), |view| view.reads(HOST, "orders", "up"))?;
    has_notice(cluster, "no longer resolves for IPv4", true)
}

pub(super) fn stale_name(cluster: &mut Cluster<'_>) -> Result<()> {
    let _serving = serve(cluster, &[])?;
    let former = Ipv4Addr::new(10, 77, 0, 1);
    write_hosts(cluster, former, "")?;
    restart(cluster, &["--checks", "{ orders = { value_template = '{ip}:80', tcp = '{ip}:8080' } }"])?;
    has_notice(cluster, "10.77.0.1, which is on no interface", true)?;

    // Of an old and a new record, the host's own counts.
    write_hosts(cluster, former, &format!("{ADDRESS} {HOST}.{DOMAIN}\n"))?;
    cluster.reads(&[OBSERVER], HOST, "orders", "10.77.0.2:80")?;
    has_notice(cluster, "on no interface", false)
}

/// Makes the host resolve its own name to `own`.
fn write_hosts(cluster: &Cluster<'_>, own: Ipv4Addr, more: &str) -> Result<()> {
    let namespace = cluster.host(HOST)?.namespace();
    namespace.write_file("host.conf", "multi on\n")?;
    namespace.write_file("hosts", &format!("10.77.0.1 {OBSERVER}.{DOMAIN}\n{own} {HOST}.{DOMAIN}\n{more}")).map(drop)
}

fn has_notice(cluster: &Cluster<'_>, words: &str, is_expected: bool) -> Result<()> {
    let what = format!("{}{words:?}", if is_expected { "" } else { "nothing like " });
    cluster.says(&what, HOST, SOON, |host| {
        Ok(agent::notices(host)?.iter().any(|(_, text)| text.contains(words)) == is_expected)
    })
}

/// Starts a service, and a name server that gives its name these addresses.
fn serve(cluster: &mut Cluster<'_>, addresses: &[Ipv4Addr]) -> Result<(TcpListener, NameServer)> {
    cluster.everyone_is_live()?;
    let namespace = cluster.host(HOST)?.namespace();
    namespace.write_file("resolv.conf", "nameserver 127.0.0.1\n")?;

    let targets = addresses.iter().map(|address| ("orders.example".to_owned(), *address, 0)).collect();
    let zone = Zone { service: String::new(), targets, drops_aaaa: false };
    let service = namespace.enter(|| Ok(TcpListener::bind((ADDRESS, 8080))?))?;
    Ok((service, namespace.serve_names(Ipv4Addr::LOCALHOST, zone)?))
}

fn restart(cluster: &mut Cluster<'_>, flags: &[&str]) -> Result<()> {
    cluster.leave(HOST)?;
    cluster.start_agent_with(HOST, flags)?;
    cluster.everyone_is_live()
}
