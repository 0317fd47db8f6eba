//! Hosts, each in a namespace of its own, on one switch.

use std::fmt::Write as _;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use tempfile::TempDir;
use tidings_harness::{NameServer, Zone};

use crate::linux::fault::{self, Drops, Rule};
use crate::linux::namespace::Namespace;
use crate::linux::tool;

pub(crate) const GOSSIP_PORT: u16 = 7000;
const HTTP_PORT: u16 = 8000;
/// The hosts' DNS domain, under a top-level name reserved for tests (RFC 6761).
pub(crate) const DOMAIN: &str = "tidings.test";
/// With [`Addressing::Names`], this name has the addresses of all hosts.
pub(crate) const ALL_HOSTS: &str = "all-hosts.test";

/// How hosts address each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Addressing {
    /// By IPv4 address.
    Ipv4,
    /// By IPv6 address. No host has an IPv4 address, even on loopback.
    Ipv6,
    /// By host name, which each host's /etc/hosts maps to an IPv4 address.
    Names,
    /// By an IPv4 address that each agent picks itself, with one shared settings file and SRV records. Each host has a
    /// second interface, `eth1`, with the default route.
    Chosen,
}

/// Hosts on one switch, which is a bridge in its own namespace. The machine's own network is untouched.
#[derive(Debug)]
pub(crate) struct Network {
    hosts: Vec<Host>,
    switch: Namespace,
    has_fault: bool,
    name_server: Option<NameServer>,
}

/// One host: an interface `eth0` on the switch, and a loopback interface.
#[derive(Debug)]
pub(crate) struct Host {
    name: String,
    namespace: Namespace,
    addressing: Addressing,
    address: IpAddr,
    /// The settings file with the agent's addresses and seeds, if any.
    settings: Option<PathBuf>,
    /// Holds the default data directory of the host's agent.
    state: TempDir,
}

impl Network {
    /// Creates `count` hosts, named host-1, host-2, ...
    pub(crate) fn create(count: u8, addressing: Addressing) -> Result<Network> {
        let switch = Namespace::create("switch")?;
        // Without snooping, multicast (and with it IPv6's neighbour discovery) goes to all ports at once.
        switch.ip("link add lan type bridge mcast_snooping 0\nlink set lan up\n")?;
        let mut network = Network { hosts: Vec::new(), switch, has_fault: false, name_server: None };
        for number in 1..=count {
            network.hosts.push(Host::create(number, addressing, &network.switch)?);
        }
        network.write_hosts_files()?;
        if addressing == Addressing::Chosen {
            network.let_hosts_choose()?;
        }
        Ok(network)
    }

    /// Adds the second network, a name server whose SRV records lead to the first two hosts, and the settings file.
    fn let_hosts_choose(&mut self) -> Result<()> {
        const NAME_SERVER: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 253);
        self.switch
            .ip(&format!("addr add {NAME_SERVER}/24 dev lan\nlink add public type bridge\nlink set public up\n"))?;
        let service = format!("_gossip._tcp.{DOMAIN}");
        let settings = format!("listen = '0.0.0.0:{GOSSIP_PORT}'\nadvertise = 'auto'\nseeds = ['dnssrv+{service}']\n");
        let settings = self.switch.write_file("agent.toml", &settings)?;
        let mut targets = Vec::new();
        for (number, host) in (1..).zip(&mut self.hosts) {
            let (port, inside) = (format!("public-{number}"), host.namespace.name());
            self.switch.ip(&format!(
                "link add {port} type veth peer name eth1 netns {inside}\nlink set {port} master public up\n"
            ))?;
            host.namespace.ip(&format!(
                "link set eth1 up\naddr add 10.66.0.{number}/24 dev eth1\nroute add default dev eth1\n"
            ))?;
            host.namespace.write_file("resolv.conf", &format!("nameserver {NAME_SERVER}\n"))?;
            host.settings = Some(settings.clone());
            if let (IpAddr::V4(address), ..=2) = (host.address, number) {
                targets.push((format!("{}.{DOMAIN}", host.name), address, GOSSIP_PORT));
            }
        }
        self.name_server = Some(self.switch.serve_names(NAME_SERVER, Zone { service, targets, drops_aaaa: false })?);
        self.accept_only(&self.hosts.iter().map(Host::address).collect::<Vec<_>>())
    }

    /// Gives each host a firewall that drops traffic to the gossip port unless it comes from `sources`.
    pub(crate) fn accept_only(&self, sources: &[IpAddr]) -> Result<()> {
        let sources = sources.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ");
        let rules = format!(
            "flush ruleset\ntable ip firewall {{\nchain input {{\ntype filter hook input priority 0\n\
             meta l4proto {{ tcp, udp }} th dport {GOSSIP_PORT} ip saddr != {{ {sources} }} drop\n}}\n}}\n"
        );
        let nft = tool::command("nft");
        let install =
            |host: &Host| tool::run(host.namespace.command(nft.get_program()).args(["-f", "-"]), &rules).map(drop);
        self.hosts.iter().try_for_each(install)
    }

    /// Returns the namespace of the bridge `lan`, whose ports are named after the hosts.
    pub(crate) const fn switch(&self) -> &Namespace {
        &self.switch
    }

    /// All hosts, in the order of their numbers.
    pub(crate) fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    pub(crate) fn host(&self, name: &str) -> Result<&Host> {
        self.hosts.iter().find(|host| host.name == name).with_context(|| format!("there is no {name}"))
    }

    /// Brings the host's link to the switch up or down.
    pub(crate) fn set_link(&self, host: &str, is_up: bool) -> Result<()> {
        let state = if is_up { "up" } else { "down" };
        self.switch.ip(&format!("link set {host} {state}\n"))
    }

    /// Makes the switch drop the frames that match `rules`, until [`heal`](Network::heal) is called.
    pub(crate) fn break_it(&mut self, rules: &[Rule<'_>]) -> Result<()> {
        fault::install(&self.switch, rules)?;
        self.has_fault = true;
        Ok(())
    }

    /// Removes the switch's drop rules and returns how many frames they dropped.
    pub(crate) fn heal(&mut self) -> Result<Drops> {
        self.has_fault = false;
        fault::remove(&self.switch)
    }

    /// Returns whether the switch still has drop rules.
    pub(crate) const fn has_fault(&self) -> bool {
        self.has_fault
    }

    /// Gives the host another address under its old name.
    pub(crate) fn renumber(&mut self, name: &str, address: Ipv4Addr) -> Result<()> {
        let host =
            self.hosts.iter_mut().find(|host| host.name == name).with_context(|| format!("there is no {name}"))?;
        // Linux forgets even pinned neighbours when an interface loses its last address, so the new one comes first.
        // With a prefix of its own, it is no secondary address, which would be deleted with the old one.
        let old = host.address;
        host.namespace.ip(&format!(
            "addr add {address}/32 dev eth0\naddr del {old}/24 dev eth0\naddr add {address}/24 dev eth0\n\
             addr del {address}/32 dev eth0\n"
        ))?;
        host.address = address.into();
        self.write_hosts_files()
    }

    fn write_hosts_files(&self) -> Result<()> {
        let mut content = "127.0.0.1 localhost\n".to_owned();
        for host in self.hosts.iter().filter(|host| host.addressing == Addressing::Names) {
            let _ = writeln!(content, "{} {}.{DOMAIN} {ALL_HOSTS}", host.address, host.name);
        }
        let mut named = self.hosts.iter().filter(|host| host.addressing == Addressing::Names);
        named.try_for_each(|host| host.namespace.write_file("hosts", &content).map(drop))
    }
}

impl Host {
    fn create(number: u8, addressing: Addressing, switch: &Namespace) -> Result<Host> {
        let name = format!("host-{number}");
        let namespace = Namespace::create(&name)?;
        let address: IpAddr = match addressing {
            Addressing::Ipv4 | Addressing::Names | Addressing::Chosen => Ipv4Addr::new(10, 77, 0, number).into(),
            Addressing::Ipv6 => Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, number.into()).into(),
        };
        switch.ip(&format!(
            "link add {name} type veth peer name eth0 netns {}\nlink set {name} master lan up\n",
            namespace.name()
        ))?;
        // No other host can have the address, so `nodad` skips duplicate address detection.
        let addresses = match addressing {
            Addressing::Ipv4 | Addressing::Names | Addressing::Chosen => format!("addr add {address}/24 dev eth0\n"),
            Addressing::Ipv6 => format!("addr add {address}/64 dev eth0 nodad\naddr del 127.0.0.1/8 dev lo\n"),
        };
        namespace.ip(&format!("link set lo up\nlink set eth0 up\n{addresses}"))?;
        Ok(Host { name, namespace, addressing, address, settings: None, state: tempfile::tempdir()? })
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn state_directory(&self) -> &Path {
        self.state.path()
    }

    /// Gives the host an empty disk, so that its next agent remembers nothing.
    pub(crate) fn wipe(&self) -> Result<()> {
        fs::read_dir(&self.state)?.try_for_each(|entry| Ok(fs::remove_dir_all(entry?.path())?))
    }

    /// Returns the host's address on the switch.
    pub(crate) const fn address(&self) -> IpAddr {
        self.address
    }

    /// Returns the network namespace that holds the host's programs and sockets.
    pub(crate) const fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    /// Returns the settings file that replaces the agent's address and seed flags, if any.
    pub(crate) fn settings(&self) -> Option<&Path> {
        self.settings.as_deref()
    }

    /// Returns the address at which peers reach the host's agent.
    pub(crate) fn gossip_address(&self) -> String {
        match self.addressing {
            Addressing::Names => format!("{}.{DOMAIN}:{GOSSIP_PORT}", self.name),
            Addressing::Ipv4 | Addressing::Ipv6 | Addressing::Chosen => self.socket_address(GOSSIP_PORT),
        }
    }

    /// Returns the agent's listen address. A host known by name listens on all interfaces, since its address may
    /// change.
    pub(crate) fn listen_address(&self) -> String {
        match self.addressing {
            Addressing::Names => format!("0.0.0.0:{GOSSIP_PORT}"),
            Addressing::Ipv4 | Addressing::Ipv6 | Addressing::Chosen => self.socket_address(GOSSIP_PORT),
        }
    }

    /// Returns the loopback address at which the host's agent serves HTTP.
    pub(crate) fn http_address(&self) -> String {
        match self.addressing {
            Addressing::Ipv6 => format!("[::1]:{HTTP_PORT}"),
            Addressing::Ipv4 | Addressing::Names | Addressing::Chosen => format!("127.0.0.1:{HTTP_PORT}"),
        }
    }

    fn socket_address(&self, port: u16) -> String {
        SocketAddr::new(self.address, port).to_string()
    }
}
