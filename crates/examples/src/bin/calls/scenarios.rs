//! The faults, the controls, and the targets.

use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;

use crate::server::Behaviour;
use crate::site::{CLIENTS, GOSSIP, SERVERS, Site, drop_packets, heal, ip};

pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    pub(crate) calls: u32,
    pub(crate) per_second: u32,
    /// How long a server takes to answer.
    pub(crate) work_ms: u32,
    /// With every fifth call, another caller makes one that it gives up halfway. Those are not counted.
    pub(crate) has_quitter: bool,
    pub(crate) has_tls: bool,
    pub(crate) first_server: Behaviour,
    /// Begins a second after the first call.
    pub(crate) fault: fn(&mut Site) -> Result<()>,
    pub(crate) target: Target,
}

/// How many calls the `Balancer` may lose.
pub(crate) enum Target {
    /// None, and it connects only once to each server.
    Undisturbed,
    AtMost(u32),
    NearGrpcio,
    None,
}

const USUAL: Scenario = Scenario {
    name: "",
    calls: 500,
    per_second: 100,
    work_ms: 200,
    has_quitter: false,
    has_tls: false,
    first_server: Behaviour::Serves,
    fault: |_| Ok(()),
    target: Target::None,
};
const CONTROL: Scenario = Scenario { target: Target::AtMost(0), ..USUAL };
const CALM: Scenario = Scenario { target: Target::Undisturbed, ..USUAL };
const KILLED: Scenario = Scenario { name: "killed", fault: |site| site.kill(1), target: Target::NearGrpcio, ..USUAL };
const SILENT: Scenario =
    Scenario { name: "port goes silent", calls: 1_400, fault: silence_port, target: Target::AtMost(15), ..USUAL };
const HANGS_UP: Scenario = Scenario { name: "accepts and hangs up", first_server: Behaviour::HangsUp, ..USUAL };
const LONG_POLLS: Scenario = Scenario { name: "long polls", calls: 300, per_second: 20, work_ms: 5_000, ..CALM };

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario { name: "port is closed from the start", first_server: Behaviour::Refuses, ..CONTROL },
    Scenario { name: "port closes without a drain", fault: |site| site.tell(1, "close"), ..USUAL },
    KILLED,
    Scenario { name: "killed and restarted at once", fault: |site| restart(site, &[1], 0), ..KILLED },
    Scenario { name: "host vanishes", calls: 800, fault: |_| drop_packets(1, &[""]), ..SILENT },
    SILENT,
    Scenario { name: "paused for 6 s", calls: 800, fault: |site| site.pause(1, 6), ..CONTROL },
    HANGS_UP,
    Scenario { name: "answers with errors", first_server: Behaviour::Fails, ..USUAL },
    Scenario { name: "all three are down for 4 s", calls: 800, fault: |site| restart(site, &SERVERS, 4), ..USUAL },
    Scenario { name: "control: no fault", ..CALM },
    Scenario { name: "control: rolling restart", calls: 1_600, fault: deploy, ..CONTROL },
    Scenario {
        name: "control: clients' gossip is cut",
        calls: 1_000,
        fault: |_| drop_packets(CLIENTS, GOSSIP),
        ..CONTROL
    },
    Scenario { name: "control: a server's gossip is cut", calls: 1_000, fault: |_| drop_packets(1, GOSSIP), ..CONTROL },
    Scenario { name: "control: clients' link is down for 1.5 s", fault: interrupt_link, ..CONTROL },
    Scenario { name: "control: paused for 3 s", fault: |site| site.pause(1, 3), ..CONTROL },
    Scenario { name: "control: another caller gives up", has_quitter: true, ..CONTROL },
    Scenario { name: "ten times slower", calls: 1_000, first_server: Behaviour::Dawdles, ..CALM },
    LONG_POLLS,
    Scenario {
        name: "long polls: another caller gives up",
        has_quitter: true,
        target: Target::AtMost(0),
        ..LONG_POLLS
    },
    Scenario { name: "long polls: port goes silent", fault: silence_port, target: Target::None, ..LONG_POLLS },
    Scenario { name: "two calls a second: killed", calls: 20, per_second: 2, ..KILLED },
    Scenario {
        name: "two calls a second: port goes silent",
        calls: 40,
        per_second: 2,
        target: Target::AtMost(4),
        ..SILENT
    },
    Scenario { name: "two calls a second: accepts and hangs up", calls: 20, per_second: 2, ..HANGS_UP },
    Scenario { name: "TLS: killed", has_tls: true, ..KILLED },
    Scenario { name: "TLS: port goes silent", has_tls: true, ..SILENT },
    Scenario { name: "TLS: accepts and hangs up", has_tls: true, target: Target::AtMost(0), ..HANGS_UP },
    Scenario { name: "TLS: another caller gives up", has_tls: true, has_quitter: true, ..CONTROL },
];

fn silence_port(_: &mut Site) -> Result<()> {
    drop_packets(1, &["tcp dport 50051", "tcp sport 50051"])
}

fn restart(site: &mut Site, servers: &[u8], after_seconds: u64) -> Result<()> {
    for &server in servers {
        site.kill(server)?;
    }
    sleep(Duration::from_secs(after_seconds));
    servers.iter().try_for_each(|&server| site.start_server(server))
}

fn deploy(site: &mut Site) -> Result<()> {
    for server in SERVERS {
        site.stop(server)?;
        site.start_server(server)?;
        sleep(Duration::from_secs(1));
    }
    Ok(())
}

fn interrupt_link(_: &mut Site) -> Result<()> {
    for server in SERVERS {
        drop_packets(server, &[&format!("ip saddr {}", ip(CLIENTS)), &format!("ip daddr {}", ip(CLIENTS))])?;
    }
    sleep(Duration::from_millis(1_500));
    SERVERS.into_iter().try_for_each(heal)
}
