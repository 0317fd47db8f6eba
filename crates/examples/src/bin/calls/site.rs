//! A host for each server and one with the clients, as network namespaces on a bridge.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use tidings_harness::Running;
use tidings_tokio::Cluster;

use crate::SERVER_NAME;
use crate::scenarios::Scenario;

pub(crate) const KINDS: [&str; 3] = ["balancer", "tonic", "grpcio"];
/// The host of the clients. Those of the servers count from 1.
pub(crate) const CLIENTS: u8 = 100;
pub(crate) const PORT: u16 = 50051;
/// Matches the packets of all nodes.
pub(crate) const GOSSIP: &[&str] = &["th dport 7000-7001", "th sport 7000-7001"];
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);
/// Stands in for /etc/hosts, within the scenario's mount namespace.
const HOSTS: &str = "/run/hosts";

pub(crate) fn ip(host: u8) -> String {
    format!("10.0.0.{host}")
}

pub(crate) fn host_name(server: u8) -> String {
    format!("server-{server}")
}

pub(crate) fn grpc_address(server: u8) -> String {
    format!("{}:{PORT}", ip(server))
}

pub(crate) async fn join(scenario: &Scenario, name: &str, host: u8, port: u16) -> Result<Cluster> {
    let seeds = scenario.servers().chain([CLIENTS]).map(|host| format!("{}:7000", ip(host)));
    // The hosts are network namespaces that nobody else can reach.
    let builder = Cluster::builder(name).cluster_id("calls").allow_plaintext(true);
    Ok(builder.listen(format!("{}:{port}", ip(host))).seeds(seeds).start().await?)
}

pub(crate) struct Site {
    pub(crate) scenario: &'static Scenario,
    servers: BTreeMap<u8, Running>,
}

impl Site {
    pub(crate) fn start(scenario: &'static Scenario) -> Result<Site> {
        shell("mount -t tmpfs tmpfs /run; ip link add hub up type bridge")?;
        if scenario.has_names {
            fs::write(
                HOSTS,
                String::from_iter(scenario.servers().map(|it| format!("{} {}\n", ip(it), host_name(it)))),
            )?;
            shell(&format!(
                "mount --bind {HOSTS} /etc/hosts
                 echo 'hosts: files' >/run/nsswitch.conf
                 mount --bind /run/nsswitch.conf /etc/nsswitch.conf"
            ))?;
        }
        for host in scenario.servers().chain([CLIENTS]) {
            let ip = ip(host);
            shell(&format!(
                "ip netns add h{host}
                 ip link add port{host} up master hub type veth peer name eth0 netns h{host}
                 ip -n h{host} address add {ip}/24 dev eth0
                 ip -n h{host} link set eth0 up
                 ip -n h{host} link set lo up"
            ))?;
        }

        let mut site = Site { scenario, servers: BTreeMap::new() };
        for server in scenario.servers() {
            site.start_server(server)?;
        }
        Ok(site)
    }

    pub(crate) fn start_server(&mut self, server: u8) -> Result<()> {
        let process = self.spawn(server, "server", &server.to_string())?;
        process.line_with("ready", PATIENCE)?;
        self.servers.insert(server, process);
        Ok(())
    }

    /// Starts the `Balancer`'s client, tonic's and grpcio's, and lets them begin together.
    pub(crate) fn start_clients(&self) -> Result<[Running; 3]> {
        let Scenario { calls, per_second, quitter, has_tls, has_retry, .. } = *self.scenario;
        let addresses = Vec::from_iter(self.scenario.servers().map(grpc_address)).join(",");
        let timeout_ms = self.scenario.deadline().as_millis().try_into()?;
        let (quit_every, patience_ms) = quitter.map_or((0, 0), |it| (it.every, it.patience_ms));
        let numbers = [timeout_ms, calls, per_second, quit_every, patience_ms, has_tls.into(), has_retry.into()];
        let mut python = on_host(CLIENTS);
        python.args(["python3", "-c", include_str!("grpcio_client.py"), &addresses, SERVER_NAME]);
        python.args(numbers.map(|it| it.to_string()));

        let clients = [
            self.spawn(CLIENTS, "client", "balancer")?,
            self.spawn(CLIENTS, "client", "tonic")?,
            Running::spawn(&mut python)?,
        ];
        for client in &clients {
            client.line_with("ready", PATIENCE)?;
        }
        // Nodes detect a kill quickly only once they have opened their watch connections.
        sleep(Duration::from_secs(8));
        for client in &clients {
            tell(client, "begin")?;
        }
        Ok(clients)
    }

    /// Returns what the running servers have printed since the last time.
    pub(crate) fn reports(&self) -> Vec<String> {
        self.servers.values().flat_map(Running::lines).collect()
    }

    pub(crate) fn tell(&self, server: u8, order: &str) -> Result<()> {
        tell(&self.servers[&server], order)
    }

    pub(crate) fn kill(&mut self, server: u8) -> Result<()> {
        self.take(server).map(drop)
    }

    pub(crate) fn stop(&mut self, server: u8) -> Result<()> {
        self.tell(server, "stop")?;
        ensure!(self.take(server)?.wait(PATIENCE)?.success(), "server {server} has failed");
        Ok(())
    }

    pub(crate) fn pause(&self, server: u8, seconds: u32) -> Result<()> {
        let process = self.servers[&server].child().id();
        shell(&format!("kill -STOP {process}; sleep {seconds}; kill -CONT {process}"))
    }

    fn take(&mut self, server: u8) -> Result<Running> {
        self.servers.remove(&server).with_context(|| format!("server {server} is not running"))
    }

    fn spawn(&self, host: u8, role: &str, which: &str) -> Result<Running> {
        Running::spawn(on_host(host).arg(env::current_exe()?).args([role, self.scenario.name, which]))
    }
}

/// Drops the packets to and from a host that satisfy one of these matches of nftables.
pub(crate) fn drop_packets(host: u8, matches: &[&str]) -> Result<()> {
    let rules = String::from_iter(matches.iter().map(|it| format!("{it} drop; ")));
    let chains =
        ["input", "output"].map(|hook| format!("chain {hook} {{ type filter hook {hook} priority 0; {rules} }}; "));
    shell(&format!("ip netns exec h{host} nft 'table ip fault {{ {} }}'", chains.concat()))
}

pub(crate) fn forget_names() -> Result<()> {
    Ok(fs::write(HOSTS, "")?)
}

pub(crate) fn heal(host: u8) -> Result<()> {
    shell(&format!("ip netns exec h{host} nft delete table ip fault"))
}

fn on_host(host: u8) -> Command {
    let mut command = Command::new("ip");
    command.args(["netns", "exec", &format!("h{host}")]).stdin(Stdio::piped()).stdout(Stdio::piped());
    command
}

fn tell(process: &Running, order: &str) -> Result<()> {
    let mut input = process.child().stdin.as_ref().context("the process has no input")?;
    Ok(input.write_all(format!("{order}\n").as_bytes())?)
}

fn shell(script: &str) -> Result<()> {
    ensure!(Command::new("sh").args(["-ec", script]).status()?.success(), "this has failed: {script}");
    Ok(())
}
