//! Looks up the service with dig, and with glibc through each resolver that has a recipe.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tidings_harness::Running;
use tidings_operations::read;

use super::site::{CLIENT, Site};
use crate::agent::WAIT;
use crate::host::Host;
use crate::passed;

const SERVICE: &str = "orders.service.tidings";

/// Beside the recipe, Unbound gets its strictest ways: it stops at an NXDOMAIN on the way to a name, and mixes the case.
const UNBOUND: &str = r#"
include: /run/recipe.conf
server:
    interface: 127.0.0.1
    username: ""
    chroot: ""
    directory: ""
    pidfile: ""
    use-syslog: no
    qname-minimisation-strict: yes
    use-caps-for-id: yes
"#;

const START_UNBOUND: &str = "exec unbound -d -c /run/unbound.conf";

const RESOLVED: &str = "
    id systemd-resolve || echo systemd-resolve:x:991:991::/:/bin/false >>/etc/passwd
    mkdir -p /run/systemd /etc/systemd/resolved.conf.d
    install -m 0644 /run/recipe.conf /etc/systemd/resolved.conf.d/tidings.conf
    exec systemd-resolved
";

pub(super) fn check(site: &Site) -> Result<()> {
    let count = site.instances().len();
    for options in ["+noedns", "+bufsize=8192", "+tcp"] {
        check_dig(site, &format!("@127.0.0.1 -p 8600 {options}"))?;
    }
    passed(&format!("{count} instances: dig finds all, over UDP and TCP"))?;

    site.client().write("/run/unbound.conf", UNBOUND)?;
    for (name, ip, script) in [
        ("dnsmasq", "127.0.0.1", "exec dnsmasq --no-daemon --no-resolv --stop-dns-rebind --conf-file=/run/recipe.conf"),
        ("unbound", "127.0.0.1", START_UNBOUND),
        ("resolved", "127.0.0.53", RESOLVED),
    ] {
        let _resolver = start(site.client(), name, ip, script)?;
        check_dig(site, &format!("@{ip}")).and_then(|()| check_glibc(site)).context(format!("through {name}"))?;
        passed(&format!("{count} instances: dig and glibc find all through {name}"))?;
    }
    Ok(())
}

/// Unbound backs off from a server that does not answer.
pub(super) fn absent_agent(site: &mut Site) -> Result<()> {
    const ABSENCE: Duration = Duration::from_secs(100);
    /// Unbound remembers the silence for 5 s, and then its own SERVFAIL for as long.
    const MAX_RECOVERY: Duration = Duration::from_secs(12);

    site.client().write("/run/unbound.conf", UNBOUND)?;
    let _unbound = start(site.client(), "unbound", "127.0.0.1", START_UNBOUND)?;
    let dig = format!("dig @127.0.0.1 +tries=1 +timeout=1 {SERVICE}");
    site.without_agent(CLIENT, |site| {
        let began = Instant::now();
        while began.elapsed() < ABSENCE {
            site.client().run(&format!("{dig} || true; sleep 0.5"))?;
        }
        Ok(())
    })?;

    let began = Instant::now();
    site.client().wait_for_output(&dig, "ANSWER: 3")?;
    let took = began.elapsed();
    ensure!(took <= MAX_RECOVERY, "Unbound avoided the agent for {took:.1?} after its return");
    passed(&format!("after {ABSENCE:?} without the agent, Unbound answered again in {took:.1?}"))
}

/// Starts a resolver with its recipe, and makes it the host's.
fn start(client: &Host, name: &str, ip: &str, script: &str) -> Result<Running> {
    client.write("/run/recipe.conf", &read(&format!("{name}.conf"))?)?;
    client.write("/etc/resolv.conf", &format!("nameserver {ip}\n"))?;
    client.run("chmod 0644 /etc/resolv.conf /etc/nsswitch.conf /etc/hosts")?;

    let resolver = client.spawn(name, script)?;
    WAIT.until(&format!("an answer from {name}"), || Ok(client.run(&format!("dig @{ip} tidings SOA")).is_ok()))?;
    Ok(resolver)
}

fn check_dig(site: &Site, server: &str) -> Result<()> {
    let dig = |question: &str| site.client().run(&format!("dig {server} {question}"));

    let found = ips(&dig(&format!("+short {SERVICE} A"))?);
    ensure!(found == site.instances(), "dig {server} finds {found:?}");

    let records = dig("+short _orders._tcp.service.tidings SRV")?;
    let targets: Vec<_> = records.lines().filter_map(|record| record.strip_prefix("1 1 8080 ")).collect();
    let found = ips(&dig(&format!("+short {}", targets.join(" ")))?);
    ensure!(found == site.instances(), "the targets of dig {server} are at {found:?}:\n{records}");

    for (question, status) in [(&*format!("{SERVICE} AAAA"), "NOERROR"), ("billing.service.tidings", "NXDOMAIN")] {
        let answer = dig(question)?;
        ensure!(answer.contains(&format!("status: {status}")) && answer.contains("ANSWER: 0"), "{answer}");
    }
    Ok(())
}

fn check_glibc(site: &Site) -> Result<()> {
    let getent = |name: &str| site.client().run(&format!("getent ahosts {name}")).map(|lines| ips(&lines));

    let found = getent(SERVICE)?;
    ensure!(found == site.instances(), "glibc finds {found:?}");

    // With the shipped unit, a member's name has dots, and its address is a host name.
    let member = &site.hosts[0];
    let found = getent(&format!("{}.node.tidings", member.name.to_uppercase()))?;
    ensure!(found == [member.ip].into(), "glibc finds {} at {found:?}", member.name);
    Ok(())
}

/// Returns the addresses with which lines begin.
fn ips(lines: &str) -> BTreeSet<Ipv4Addr> {
    lines.lines().filter_map(|line| line.split_whitespace().next()?.parse().ok()).collect()
}
