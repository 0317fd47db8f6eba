//! Hosts, each in a namespace of its own, on one switch.

use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::linux::fault::{self, Drops, Rule};
use crate::linux::name_server::{NameServer, Zone};
use crate::linux::namespace::Namespace;
use crate::linux::tool;

const GOSSIP_PORT: u16 = 7000;
const HTTP_PORT: u16 = 8000;
/// Under a name that is reserved for tests (RFC 6761).
const DOMAIN: &str = "tidings.test";

/// How hosts name each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Addressing {
    /// By IPv4 address.
    Ipv4,
    /// By IPv6 address; there is no IPv4 address on any of them, not even on loopback.
    Ipv6,
    /// By host name, which each host's /etc/hosts maps to an IPv4 address.
    Names,
    /// By the IPv4 address that each chooses, with one settings file and SRV records. Each has a second interface `eth1`,
    /// with the default route.
    Chosen,
}

/// Hosts on one switch, which is a bridge in a namespace of its own. Nothing of it is in the machine's own network.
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
    /// The file with its agent's addresses and seeds, if it has one.
    settings: Option<PathBuf>,
}

impl Network {
    /// Makes `count` hosts, named host-1, host-2, ...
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
        self.name_server = Some(NameServer::start(&self.switch, NAME_SERVER, Zone { service, targets })?);
        self.accept_only(&self.hosts.iter().map(Host::address).collect::<Vec<_>>())
    }

    /// Gives each host a firewall that drops what comes to the gossip port from any other source than these.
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

    /// All hosts, in the order of their numbers.
    pub(crate) fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// The host of this name.
    pub(crate) fn host(&self, name: &str) -> Result<&Host> {
        self.hosts.iter().find(|host| host.name == name).with_context(|| format!("there is no {name}"))
    }

    /// Pulls the host's cable out of the switch, or puts it in again.
    pub(crate) fn set_link(&self, host: &str, is_up: bool) -> Result<()> {
        let state = if is_up { "up" } else { "down" };
        self.switch.ip(&format!("link set {host} {state}\n"))
    }

    /// Lets the switch drop what the rules say, until [`heal`](Network::heal).
    pub(crate) fn break_it(&mut self, rules: &[Rule<'_>]) -> Result<()> {
        fault::install(&self.switch, rules)?;
        self.has_fault = true;
        Ok(())
    }

    /// Lets the switch forward everything again, and says what it dropped meanwhile.
    pub(crate) fn heal(&mut self) -> Result<Drops> {
        self.has_fault = false;
        fault::remove(&self.switch)
    }

    /// Whether the switch has rules to drop something.
    pub(crate) const fn has_fault(&self) -> bool {
        self.has_fault
    }

    /// Gives the host another address under its old name.
    pub(crate) fn renumber(&mut self, name: &str, address: Ipv4Addr) -> Result<()> {
        let host =
            self.hosts.iter_mut().find(|host| host.name == name).with_context(|| format!("there is no {name}"))?;
        host.namespace.ip(&format!("addr flush dev eth0\naddr add {address}/24 dev eth0\n"))?;
        host.address = address.into();
        self.write_hosts_files()
    }

    fn write_hosts_files(&self) -> Result<()> {
        let mut content = "127.0.0.1 localhost\n".to_owned();
        for host in self.hosts.iter().filter(|host| host.addressing == Addressing::Names) {
            let _ = writeln!(content, "{} {}.{DOMAIN}", host.address, host.name);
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
        // Nobody else can have the address, so it need not be probed for (nodad) before it is used.
        let addresses = match addressing {
            Addressing::Ipv4 | Addressing::Names | Addressing::Chosen => format!("addr add {address}/24 dev eth0\n"),
            Addressing::Ipv6 => format!("addr add {address}/64 dev eth0 nodad\naddr del 127.0.0.1/8 dev lo\n"),
        };
        namespace.ip(&format!("link set lo up\nlink set eth0 up\n{addresses}"))?;
        Ok(Host { name, namespace, addressing, address, settings: None })
    }

    /// Its name.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Its address on the switch.
    pub(crate) const fn address(&self) -> IpAddr {
        self.address
    }

    /// Where its programs and sockets live.
    pub(crate) const fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    /// The file that stands in for its agent's flags for addresses and seeds.
    pub(crate) fn settings(&self) -> Option<&Path> {
        self.settings.as_deref()
    }

    /// Where others reach its agent.
    pub(crate) fn gossip_address(&self) -> String {
        match self.addressing {
            Addressing::Names => format!("{}.{DOMAIN}:{GOSSIP_PORT}", self.name),
            Addressing::Ipv4 | Addressing::Ipv6 | Addressing::Chosen => self.socket_address(GOSSIP_PORT),
        }
    }

    /// Where its agent listens. One with a name listens everywhere, since its address may change.
    pub(crate) fn listen_address(&self) -> String {
        match self.addressing {
            Addressing::Names => format!("0.0.0.0:{GOSSIP_PORT}"),
            Addressing::Ipv4 | Addressing::Ipv6 | Addressing::Chosen => self.socket_address(GOSSIP_PORT),
        }
    }

    /// Where its agent serves HTTP, on loopback.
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
