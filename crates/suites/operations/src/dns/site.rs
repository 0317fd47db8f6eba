//! The hosts and processes of the recipes: three backends, a client with HAProxy, and a crowd of further instances.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use anyhow::Result;
use rustix::process::Signal;
use tidings_harness::{Running, Wait};
use tidings_operations::read;

use super::crowd::{self, Crowd};
use crate::agent::{DEADLINE, WAIT};
use crate::host::{CREATE_SWITCH, Host, at_switch};
use crate::manual::adapted;

pub(super) const BACKENDS: [usize; 3] = [0, 1, 2];
/// The host that looks up the service.
pub(super) const CLIENT: usize = 3;
pub(super) const PROXY_PORT: u16 = 8089;
pub(super) const STATS_PORT: u16 = 8404;

const SWITCH_IP: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 254);
/// As `RestartSec` in the systemd unit.
pub(super) const DOWNTIME: Duration = Duration::from_secs(2);

/// The service is an HAProxy too. It answers with the address at which it was called.
const SERVICE: &str = "
global
    maxconn 500
frontend orders
    mode http
    timeout client 30s
    bind :8080
    http-request return status 200 content-type text/plain lf-string %[dst]
";

pub(super) struct Site {
    pub(super) hosts: Vec<Host>,
    /// One for each backend.
    pub(super) services: Vec<Running>,
    agents: Vec<Running>,
    crowd: Crowd,
    /// The proxy, and the service of the crowd.
    _others: [Running; 2],
}

impl Site {
    pub(super) fn start(program: &Path, folder: &Path) -> Result<Site> {
        let (hosts, key_file) = install(program, folder, 4, CLIENT)?;

        // The proxy has to start before any agent does.
        let proxy = start_proxy(&hosts[CLIENT], &read("haproxy.cfg")?)?;
        fs::write(folder.join("service.cfg"), SERVICE)?;
        let crowd_service =
            Running::spawn(Command::new("haproxy").args(["-db", "-f"]).arg(folder.join("service.cfg")))?;

        Ok(Site {
            services: BACKENDS.into_iter().map(|host| start_service(&hosts[host])).collect::<Result<_>>()?,
            agents: hosts.iter().map(start_agent).collect::<Result<_>>()?,
            crowd: Crowd::new(format!("{}:7000", hosts[0].ip), key_file)?,
            hosts,
            _others: [proxy, crowd_service],
        })
    }

    pub(super) fn client(&self) -> &Host {
        &self.hosts[CLIENT]
    }

    /// Returns the address of each instance.
    pub(super) fn instances(&self) -> BTreeSet<Ipv4Addr> {
        BACKENDS.into_iter().map(|host| self.hosts[host].ip).chain(self.crowd.ips()).collect()
    }

    pub(super) fn grow_crowd(&mut self, count: usize) -> Result<()> {
        self.crowd.grow(count, "orders")
    }

    pub(super) fn restart_service(&mut self, backend: usize) -> Result<()> {
        self.services[backend] = start_service(&self.hosts[backend])?;
        Ok(())
    }

    pub(super) fn restart_agents(&mut self, hosts: &[usize], signal: Signal) -> Result<()> {
        restart_agents(&self.hosts, &mut self.agents, hosts, signal)
    }

    /// Kills an agent, and starts it again after `act`.
    pub(super) fn without_agent(&mut self, host: usize, act: impl FnOnce(&mut Site) -> Result<()>) -> Result<()> {
        self.agents[host].kill();
        act(self)?;
        self.agents[host] = start_agent(&self.hosts[host])?;
        self.client().wait_for_output("tidings services --json", r#""synced":true"#)?;
        self.wait_until_live(self.instances().len())
    }

    /// Waits until the client's agent has so many live members with the service. Held ones do not count.
    pub(super) fn wait_until_live(&self, count: usize) -> Result<()> {
        // An agent that is cut off probes only a few members at a time, so it takes minutes to find 200 of them dead.
        let wait = if count == 0 { Wait { timeout: 10 * DEADLINE, ..WAIT } } else { WAIT };
        wait.until(&format!("{count} live instances"), || {
            let Ok(list) = self.client().run("tidings members service.orders --state live,suspect --json") else {
                return Ok(false);
            };
            let list: serde_json::Value = serde_json::from_str(&list)?;
            Ok(list["synced"] == true && list["members"].as_array().map(Vec::len) == Some(count))
        })
    }
}

/// Boots `count` hosts, of which those before `client` are backends. Returns them, and the file with their key.
pub(super) fn install(program: &Path, folder: &Path, count: u8, client: usize) -> Result<(Vec<Host>, PathBuf)> {
    at_switch(&format!("{CREATE_SWITCH}; ip address add {SWITCH_IP}/24 dev switch"))?;
    let hosts = (1..=count).map(|number| Host::boot(number, program, folder)).collect::<Result<Vec<_>>>()?;

    let key_file = folder.join("key");
    crate::tool::run(Command::new(program).arg("keygen").arg(&key_file), "tidings")?;
    let key = fs::read_to_string(&key_file)?;

    let names: String = hosts.iter().map(|host| format!("{} {}\n", host.ip, host.name)).collect();
    for host in &hosts {
        host.run(&format!("ip route add {} via {SWITCH_IP}", crowd::NETWORK))?;
        host.write("/etc/hosts", &names)?;
        host.install_agent(&key)?;
    }

    for backend in &hosts[..client] {
        backend.write("/etc/tidings/agent.d/orders.toml", &read("orders.toml")?)?;
    }
    hosts[client].write("/etc/tidings/agent.d/dns.toml", &read("dns.toml")?)?;
    Ok((hosts, key_file))
}

/// Stops the `chosen` agents, starts them again, and waits until they are ready.
pub(super) fn restart_agents(hosts: &[Host], agents: &mut [Running], chosen: &[usize], signal: Signal) -> Result<()> {
    for host in chosen {
        agents[*host].signal(signal)?;
    }
    for host in chosen {
        agents[*host].wait(DEADLINE)?;
    }

    thread::sleep(DOWNTIME);
    for host in chosen {
        agents[*host] = start_agent(&hosts[*host])?;
    }
    chosen.iter().try_for_each(|host| WAIT.until("an agent", || Ok(hosts[*host].run("tidings keys").is_ok())))
}

pub(super) fn start_agent(host: &Host) -> Result<Running> {
    host.spawn("agent", &host.unit_command("tidings.service", "ExecStart")?)
}

pub(super) fn start_service(host: &Host) -> Result<Running> {
    host.write("/run/service.cfg", SERVICE)?;
    host.spawn("service", "exec haproxy -db -f /run/service.cfg")
}

pub(super) fn start_proxy(host: &Host, config: &str) -> Result<Running> {
    let stats =
        format!("global\n maxconn 500\nfrontend stats\n bind :{STATS_PORT}\n stats uri /\n stats show-legends\n");
    // Only HAProxy's package creates that user.
    host.write("/run/haproxy.cfg", &adapted(config, &[("user haproxy", ""), ("group haproxy", "")])?)?;
    host.write("/run/stats.cfg", &stats)?;

    let files = "-f /run/haproxy.cfg -f /run/stats.cfg";
    host.run(&format!("haproxy -c {files}"))?;
    host.spawn("haproxy", &format!("exec haproxy -db {files}"))
}
