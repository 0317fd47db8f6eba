//! A path that drops long packets without an ICMP error, as overlay networks and tunnels can.

use std::net::UdpSocket;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::slow;
use crate::linux::cluster::{Cluster, Setup};
use crate::linux::encryption::Encryption;
use crate::linux::fault::Rule;
use crate::linux::network::{Addressing, GOSSIP_PORT};

const MTU: u16 = 1_280;
const HOSTS: [&str; 2] = ["host-1", "host-2"];
const JOINED: Duration = Duration::from_secs(5);
const ARRIVED: Duration = Duration::from_secs(10);

pub(super) fn two_hosts(addressing: Addressing, encryption: Encryption) -> Setup {
    Setup { hosts: 2, addressing, encryption, seed_is_up: false, ..slow::usual_interval() }
}

pub(super) fn join_and_transfer(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.kill("host-2")?;
    for name in HOSTS {
        // Otherwise the switch would see several segments as one packet.
        cluster.host(name)?.namespace().ip("link set eth0 gso_max_segs 1\n")?;
    }
    cluster.break_network("packets over 1,280 bytes vanish", &[Rule::Long { host: "host-2", bytes: MTU }])?;
    send_one_byte_too_many(cluster)?;

    for name in HOSTS {
        cluster.start_agent(name)?;
    }
    cluster.holds_live(&HOSTS, &HOSTS, JOINED)?;

    // The shorter lengths lie around the switch from datagrams to connections.
    for length in [50_000].into_iter().chain((900..=1_300).step_by(40)) {
        let value = "v".repeat(length);
        for name in HOSTS {
            cluster.set(name, "long", &value)?;
        }
        cluster.until(&format!("{length} bytes have crossed in each direction"), &HOSTS, ARRIVED, |view| {
            HOSTS.iter().all(|name| view.reads(name, "long", &value))
        })?;
    }

    let drops = cluster.heal()?;
    ensure!(drops.dropped == 1, "the agents have sent packets over {MTU} bytes: {drops}");
    cluster.nobody_was_declared_dead()
}

/// Sends the one packet that the path has to drop, to show that it does.
fn send_one_byte_too_many(cluster: &Cluster<'_>) -> Result<()> {
    let from = cluster.host("host-1")?;
    let to = cluster.host("host-2")?.address();
    let headers = if to.is_ipv4() { 28 } else { 48 };
    let payload = vec![0; usize::from(MTU) + 1 - headers];

    from.namespace().enter(|| {
        UdpSocket::bind((from.address(), 0))?.send_to(&payload, (to, GOSSIP_PORT))?;
        Ok(())
    })
}
