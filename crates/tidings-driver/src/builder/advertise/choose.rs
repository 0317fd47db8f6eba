//! Chooses the address to advertise among those that this host has now.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tidings_core::internal::compact;

use super::Advertise;
use crate::error::advertise::AdvertiseError;
use crate::runtime::Runtime;
use crate::runtime::flaws::AddressFlaw;

/// Addresses that only a default route leads to: the former anycast address of 6to4 relays, and an IPv6 documentation
/// address. They serve to look up that route; nothing is sent to them.
const DEFAULT_ROUTE_PROBES: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 88, 99, 1)), IpAddr::V6(Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 1))];
pub(super) const CHOICE_HINT: &str = "choose one with interface:NAME, network:NETWORK or host:port";

/// An address of this host, and why it was chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Choice {
    pub(super) address: SocketAddr,
    pub(super) interface: Option<String>,
    pub(super) basis: Basis,
}

/// The reason for a choice, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Basis {
    Guess,
    DefaultRoute,
    Seeds,
    Listening,
    Setting,
}

impl Basis {
    pub(super) fn description(self) -> &'static str {
        match self {
            Basis::Guess => "the likeliest address of this host, which has no route to a seed and no default route",
            Basis::DefaultRoute => "the source address of the default route",
            Basis::Seeds => "the address from which this host reaches its seeds",
            Basis::Listening => "the only address on which this node listens",
            Basis::Setting => "the most stable address that fits",
        }
    }
}

/// What speaks against an address. The fields are compared in order, and the lowest value is the best address.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Drawbacks {
    is_link_local: bool,
    is_not_listened_on: bool,
    is_on_virtual_bridge: bool,
    is_down: bool,
    is_other_ip_version: bool,
    flaw: Option<AddressFlaw>,
}

/// The addresses of this host at one moment.
pub(super) struct Host<'a> {
    setting: &'a Advertise,
    listening: SocketAddr,
    interfaces: Vec<(String, IpAddr)>,
    flaws: BTreeMap<(String, IpAddr), AddressFlaw>,
}

impl Host<'_> {
    pub(super) fn read<R: Runtime>(setting: &Advertise, listening: SocketAddr) -> Result<Host<'_>, AdvertiseError> {
        let (interfaces, flaws) = match R::interfaces() {
            Ok(interfaces) => (interfaces, R::address_flaws()),
            // Some sandboxes forbid listing the interfaces but allow route lookups.
            Err(_) if *setting == Advertise::Auto => Default::default(),
            Err(error) => {
                let reason = format!(
                    "{setting} needs the addresses of this host, which cannot be listed ({error}); write host:port"
                );
                return Err(AdvertiseError { reason, candidates: Vec::new() });
            }
        };
        Ok(Host { setting, listening, interfaces, flaws })
    }

    /// Chooses an address. Among equally good ones of an interface, that is `current`.
    pub(super) fn choose<R: Runtime>(
        &self,
        seeds: &[SocketAddr],
        current: Option<IpAddr>,
    ) -> Result<Choice, AdvertiseError> {
        // Many hosts resolve their own name to a loopback address, which reveals nothing about the route to peers.
        let others = seeds.iter().filter(|seed| !seed.ip().is_loopback() || seed.port() != self.listening.port());
        let sources = self.sources::<R>(others.copied());
        let preferred: Vec<IpAddr> = current.into_iter().chain(sources.iter().map(SocketAddr::ip)).collect();

        let (mut address, basis) = match self.setting {
            Advertise::Interface(name) => (self.best(&preferred, |interface, _| interface == name)?, Basis::Setting),
            Advertise::Network(network) => {
                (self.best(&preferred, |_, ip| network.contains((ip, 0).into()))?, Basis::Setting)
            }
            Advertise::Auto | Advertise::Address(_) => self.auto::<R>(sources, &preferred)?,
        };

        address.set_port(self.listening.port());
        Ok(Choice { address, interface: self.entry(address.ip()).map(|(name, _)| name.clone()), basis })
    }

    pub(super) fn address_count(&self) -> usize {
        self.interfaces.len()
    }

    pub(super) fn addresses(&self) -> Vec<IpAddr> {
        self.interfaces.iter().map(|(_, ip)| *ip).collect()
    }

    /// Returns whether `to` is on another host, and this host would dial it from the address of `choice`.
    pub(super) fn dials_from<R: Runtime>(&self, choice: &Choice, to: SocketAddr) -> bool {
        self.entry(to.ip()).is_none()
            && self.sources::<R>([to].into_iter()).iter().any(|source| source.ip() == choice.address.ip())
    }

    /// Returns whether the host no longer has an address that it had.
    pub(super) fn has_lost(&self, choice: &Choice) -> bool {
        choice.interface.is_some() && !self.interfaces.is_empty() && self.entry(choice.address.ip()).is_none()
    }

    pub(super) fn is_down(&self, choice: &Choice) -> bool {
        self.entry(choice.address.ip()).is_some_and(|entry| self.flaws.get(entry) == Some(&AddressFlaw::Down))
    }

    /// Chooses the address for `auto`, given the `sources` of the routes to the seeds.
    fn auto<R: Runtime>(
        &self,
        sources: Vec<SocketAddr>,
        preferred: &[IpAddr],
    ) -> Result<(SocketAddr, Basis), AdvertiseError> {
        let ip = self.listening.ip().to_canonical();
        if !ip.is_unspecified() && !ip.is_loopback() {
            return Ok((self.listening, Basis::Listening));
        }

        let (loopback, outward): (Vec<_>, Vec<_>) = sources.into_iter().partition(|source| source.ip().is_loopback());
        if !outward.is_empty() {
            return Ok((self.one_of(outward, "this host reaches its seeds from several addresses")?, Basis::Seeds));
        }
        if ip.is_loopback() {
            return Ok((self.listening, Basis::Listening));
        }
        if let Some(source) = loopback.into_iter().find(|source| self.listens_at(source.ip())) {
            return Ok((source, Basis::Seeds));
        }

        let mut defaults =
            self.sources::<R>(DEFAULT_ROUTE_PROBES.into_iter().map(|ip| (ip, self.listening.port()).into()));
        defaults.retain(|source| self.listens_at(source.ip()));
        if !defaults.is_empty() {
            return Ok((self.one_of(defaults, "this host has several default routes")?, Basis::DefaultRoute));
        }

        Ok((self.best(preferred, |_, ip| !ip.is_loopback())?, Basis::Guess))
    }

    /// Returns the addresses from which this host reaches the `destinations`.
    fn sources<R: Runtime>(&self, destinations: impl Iterator<Item = SocketAddr>) -> Vec<SocketAddr> {
        let mut sources: Vec<_> = destinations.filter_map(|to| R::route_source(to).ok()).collect();
        for source in &mut sources {
            source.set_ip(self.stable_beside(source.ip()).unwrap_or(source.ip()));
        }
        sources
    }

    /// Returns a better address of the same interface and /64, since systems dial from their newest or temporary IPv6
    /// address.
    fn stable_beside(&self, source: IpAddr) -> Option<IpAddr> {
        let IpAddr::V6(v6) = source else { return None };
        let own = self.entry(source)?;
        let beside = self.interfaces.iter().filter(|(name, ip)| {
            *name == own.0 && matches!(ip, IpAddr::V6(other) if other.segments()[..4] == v6.segments()[..4])
        });
        beside.min_by_key(|entry| (self.flaws.get(*entry), *entry != own)).map(|(_, ip)| *ip)
    }

    /// Returns the best address for which `fits` holds. Equally good ones are an error, unless they belong to one
    /// interface: then `preferred` decides, or else their order.
    fn best(&self, preferred: &[IpAddr], fits: impl Fn(&str, IpAddr) -> bool) -> Result<SocketAddr, AdvertiseError> {
        let mut best: Vec<_> = self.interfaces.iter().filter(|(name, ip)| fits(name, *ip)).collect();
        let lowest = best.iter().map(|entry| self.rank(entry)).min();
        best.retain(|entry| Some(self.rank(entry)) == lowest);

        if best.windows(2).all(|pair| pair[0].0 == pair[1].0) {
            compact::sort_by_key(&mut best, |(_, ip)| {
                preferred.iter().position(|other| other == ip).unwrap_or(usize::MAX)
            });
            best.truncate(1);
        }

        let several = match self.setting {
            Advertise::Auto => "this host has several addresses, no route to a seed and no default route",
            _ => "addresses of several interfaces fit",
        };
        self.one_of(best.iter().map(|(_, ip)| SocketAddr::new(*ip, 0)).collect(), several)
    }

    fn rank(&self, entry: &(String, IpAddr)) -> Drawbacks {
        let (name, ip) = entry;
        let flaw = self.flaws.get(entry).copied();
        Drawbacks {
            is_link_local: is_link_local(*ip),
            is_not_listened_on: !self.listens_at(*ip),
            is_on_virtual_bridge: is_virtual_bridge(name),
            is_down: flaw == Some(AddressFlaw::Down),
            is_other_ip_version: ip.is_ipv4() != self.listening.is_ipv4(),
            flaw,
        }
    }

    /// Returns the address with its interface: the best one, if several have it.
    fn entry(&self, ip: IpAddr) -> Option<&(String, IpAddr)> {
        self.interfaces.iter().filter(|(_, own)| *own == ip).min_by_key(|entry| self.flaws.get(*entry))
    }

    /// Returns the only address in `fitting` on which the node listens, preferring the listening address's IP version.
    /// `several` explains the error if more than one remains.
    fn one_of(&self, mut fitting: Vec<SocketAddr>, several: &str) -> Result<SocketAddr, AdvertiseError> {
        compact::sort_by(&mut fitting, Ord::cmp);
        fitting.dedup();
        let (same, other): (Vec<SocketAddr>, Vec<SocketAddr>) = fitting
            .iter()
            .filter(|address| self.listens_at(address.ip()))
            .partition(|address| address.is_ipv4() == self.listening.is_ipv4());

        let setting = self.setting;
        let listening = self.listening;
        let usable = if same.is_empty() { other } else { same };

        let (reason, candidates) = match (usable.as_slice(), fitting.first()) {
            ([one], _) => return Ok(*one),
            ([], None) => (format!("no address of this host fits {setting}; {CHOICE_HINT}"), self.interfaces.clone()),
            ([], Some(first)) => {
                let any = if first.is_ipv4() { "0.0.0.0" } else { "[::]" };
                let port = listening.port();
                let reason = format!(
                    "{setting} finds no address on which this node listens, at {listening}; set listen to {any}:{port}"
                );
                (reason, self.named(&fitting))
            }
            (many, _) => (format!("{setting} is ambiguous, because {several}; {CHOICE_HINT}"), self.named(many)),
        };
        Err(AdvertiseError { reason, candidates })
    }

    fn listens_at(&self, ip: IpAddr) -> bool {
        match self.listening.ip().to_canonical() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => ip.is_ipv4(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => true,
            listening => listening == ip,
        }
    }

    fn named(&self, addresses: &[SocketAddr]) -> Vec<(String, IpAddr)> {
        let name = |ip| self.entry(ip).map_or("unknown interface", |(name, _)| name);
        addresses.iter().map(|address| (name(address.ip()).to_owned(), address.ip())).collect()
    }
}

pub(super) fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

/// Returns whether the name is one that container engines and hypervisors give to a bridge within the host.
pub(super) fn is_virtual_bridge(interface: &str) -> bool {
    let is_docker_network =
        interface.strip_prefix("br-").is_some_and(|id| id.len() == 12 && id.bytes().all(|it| it.is_ascii_hexdigit()));
    is_docker_network
        || ["docker", "podman", "cni", "virbr", "lxcbr", "lxdbr"].iter().any(|it| interface.starts_with(it))
}
