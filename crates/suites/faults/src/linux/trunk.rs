//! A slow link between two sites, which all their hosts share.

use std::fmt::Write as _;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::linux::fault::nft;
use crate::linux::network::Network;
use crate::linux::tool;

/// The ports at the two ends of the link.
pub(crate) const ENDS: [&str; 2] = ["trunk-near", "trunk-far"];

/// Moves half of the hosts to a second bridge, behind a link with this rate and queue in each direction.
pub(crate) fn install(network: &Network, kbits: u32, queue_ms: u32) -> Result<()> {
    pin_neighbours(network)?;

    let switch = network.switch();
    let [near, far] = ENDS;
    let mut commands = format!(
        "link add site type bridge mcast_snooping 0\nlink set site up\nlink add {near} type veth peer name {far}\n\
         link set {near} master lan up\nlink set {far} master site up\n"
    );
    for host in &network.hosts()[network.hosts().len() / 2..] {
        writeln!(commands, "link set {} master site", host.name())?;
    }
    switch.ip(&commands)?;

    let mut rules =
        "add table bridge trunk\nadd chain bridge trunk count { type filter hook forward priority 0; }\n".to_owned();
    for end in ENDS {
        let limit = format!("qdisc add dev {end} root tbf rate {kbits}kbit burst 1600 latency {queue_ms}ms");
        tool::run(switch.command(tool::command("tc").get_program()).args(limit.split(' ')), "")?;
        writeln!(
            rules,
            "add counter bridge trunk {end}\nadd rule bridge trunk count oifname {end} counter name {end}"
        )?;
    }
    tool::run(switch.command(nft()).args(["-f", "-"]), &rules).map(drop)
}

/// Tells each host the hardware addresses of all, since ARP does not cross a routed link.
fn pin_neighbours(network: &Network) -> Result<()> {
    let mut commands = String::new();
    for host in network.hosts() {
        let hardware = tool::run(host.namespace().command("cat").arg("/sys/class/net/eth0/address"), "")?;
        writeln!(commands, "neigh replace {} lladdr {} dev eth0 nud permanent", host.address(), hardware.trim())?;
    }
    network.hosts().iter().try_for_each(|host| host.namespace().ip(&commands))
}

/// Returns the bytes of the IP packets that were offered to both ends so far, including those that the link dropped.
pub(crate) fn offered_bytes(network: &Network) -> Result<u64> {
    let listed = tool::run(network.switch().command(nft()).args("-j list counters table bridge trunk".split(' ')), "")?;
    let listed: Value = serde_json::from_str(&listed)?;
    let entries = listed["nftables"].as_array().with_context(|| format!("nft lists no counters: {listed}"))?;
    Ok(entries.iter().filter_map(|entry| entry["counter"]["bytes"].as_u64()).sum())
}
