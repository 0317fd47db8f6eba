//! Chooses the address to advertise among those of this host.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tidings_core::Address;
use tracing::{info, warn};

use super::{Advertise, AdvertiseError};
use crate::names::lookups::Lookups;
use crate::runtime::Runtime;
use crate::runtime::deadline::{after, by, next};
use crate::transport::connection::Failure;

/// How long a start waits for the addresses of its seeds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Addresses that only a default route leads to: the former anycast address of 6to4 relays, and an IPv6 documentation
/// address. They serve to look up that route; nothing is sent to them.
const ELSEWHERE: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 88, 99, 1)), IpAddr::V6(Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 1))];

impl Advertise {
    /// Returns the address to advertise for a node that is bound to `listening`, and logs an automatic choice.
    pub(crate) async fn choose<R: Runtime>(
        &self,
        listening: SocketAddr,
        seeds: &[Address],
    ) -> Result<Address, AdvertiseError> {
        let unlisted = |error| AdvertiseError {
            reason: format!(
                "{self} needs the addresses of this host, which cannot be listed ({error}); write host:port"
            ),
            candidates: Vec::new(),
        };
        let host = |interfaces| Host { setting: self, listening, interfaces };
        let (mut chosen, why) = match self {
            Advertise::Address(address) => return Ok(address.clone()),
            // Some sandboxes forbid listing the interfaces but allow route lookups.
            Advertise::Auto => host(R::interfaces().unwrap_or_default()).auto::<R>(seeds).await?,
            Advertise::Interface(name) => {
                let host = host(R::interfaces().map_err(unlisted)?);
                (host.one_that(|interface, _| interface == name)?, "the address of that interface")
            }
            Advertise::Network(network) => {
                let host = host(R::interfaces().map_err(unlisted)?);
                (host.one_that(|_, ip| network.contains((ip, 0).into()))?, "this host's address in that network")
            }
        };
        chosen.set_port(listening.port());
        info!("advertise: {self} chose {chosen}, {why}");
        if *self == Advertise::Auto && chosen.ip().is_loopback() {
            warn!("advertise: other hosts cannot dial {chosen}; if they should, {}", way_off_loopback(listening));
        }
        Ok(chosen.into())
    }
}

/// Returns advice for the case that `auto` chose a loopback address. If the node listens on all addresses, its seeds
/// caused that choice.
fn way_off_loopback(listening: SocketAddr) -> String {
    if listening.ip().to_canonical().is_unspecified() {
        format!("name a seed by an address other than loopback, or {WAY_OUT}")
    } else {
        format!("set listen to 0.0.0.0:{}", listening.port())
    }
}

struct Host<'a> {
    setting: &'a Advertise,
    listening: SocketAddr,
    interfaces: Vec<(String, IpAddr)>,
}

impl Host<'_> {
    /// Chooses the address for `auto`, and returns it with the reason for the choice.
    async fn auto<R: Runtime>(&self, seeds: &[Address]) -> Result<(SocketAddr, &'static str), AdvertiseError> {
        const LISTENS: &str = "the only address on which this node listens";
        const REACHES: &str = "the address from which this host reaches its seeds";

        let ip = self.listening.ip().to_canonical();
        if !ip.is_unspecified() && !ip.is_loopback() {
            return Ok((self.listening, LISTENS));
        }
        // Many hosts resolve their own name to a loopback address, which reveals nothing about the route to peers.
        let is_itself = |seed: &SocketAddr| seed.ip().is_loopback() && seed.port() == self.listening.port();
        let others = resolve::<R>(seeds).await.into_iter().filter(|seed| !is_itself(seed));
        let (loopback, outward): (Vec<_>, Vec<_>) =
            others.filter_map(|seed| R::route_source(seed).ok()).partition(|source| source.ip().is_loopback());
        if !outward.is_empty() {
            return Ok((self.one_of(outward, "this host reaches its seeds from several addresses")?, REACHES));
        }
        if ip.is_loopback() {
            return Ok((self.listening, LISTENS));
        }
        if let Some(source) = loopback.into_iter().find(|source| self.listens_at(source.ip())) {
            return Ok((source, REACHES));
        }
        let defaults = ELSEWHERE.into_iter().filter_map(|ip| R::route_source((ip, self.listening.port()).into()).ok());
        let defaults: Vec<_> = defaults.filter(|source| self.listens_at(source.ip())).collect();
        if !defaults.is_empty() {
            return Ok((
                self.one_of(defaults, "this host has several default routes")?,
                "the source address of the default route",
            ));
        }
        let only = self.one_that(|_, ip| !ip.is_loopback())?;
        Ok((only, "the only address of this host, which has no route to a seed and no default route"))
    }

    /// Returns the only interface address for which `fits` holds. Link-local addresses count only if no other one fits.
    fn one_that(&self, fits: impl Fn(&str, IpAddr) -> bool) -> Result<SocketAddr, AdvertiseError> {
        let fitting =
            self.interfaces.iter().filter(|(name, ip)| fits(name, *ip)).map(|(_, ip)| SocketAddr::new(*ip, 0));
        let (link_local, others): (Vec<_>, Vec<_>) = fitting.partition(|address| match address.ip() {
            IpAddr::V4(ip) => ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_unicast_link_local(),
        });
        let several = match self.setting {
            Advertise::Auto => "this host has several addresses, no route to a seed and no default route",
            _ => "several addresses of this host fit",
        };
        self.one_of(if others.is_empty() { link_local } else { others }, several)
    }

    /// Returns the only address in `fitting` on which the node listens, preferring the listening address's IP version.
    /// `several` explains the error if more than one remains.
    fn one_of(&self, mut fitting: Vec<SocketAddr>, several: &str) -> Result<SocketAddr, AdvertiseError> {
        fitting.sort_unstable();
        fitting.dedup();
        let (same, other): (Vec<SocketAddr>, Vec<SocketAddr>) = fitting
            .iter()
            .filter(|address| self.listens_at(address.ip()))
            .partition(|address| address.is_ipv4() == self.listening.is_ipv4());
        let (setting, listening) = (self.setting, self.listening);
        let (reason, candidates) = match (&*if same.is_empty() { other } else { same }, fitting.first()) {
            ([one], _) => return Ok(*one),
            ([], None) => (format!("no address of this host fits {setting}; {WAY_OUT}"), self.interfaces.clone()),
            ([], Some(first)) => {
                let (any, port) = (if first.is_ipv4() { "0.0.0.0" } else { "[::]" }, listening.port());
                let reason = format!(
                    "{setting} finds no address on which this node listens, at {listening}; set listen to {any}:{port}"
                );
                (reason, self.named(&fitting))
            }
            (many, _) => (format!("{setting} is ambiguous, because {several}; {WAY_OUT}"), self.named(many)),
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
        let name =
            |ip| self.interfaces.iter().find(|(_, own)| *own == ip).map_or("unknown interface", |(name, _)| name);
        addresses.iter().map(|address| (name(address.ip()).to_owned(), address.ip())).collect()
    }
}

const WAY_OUT: &str = "choose one with interface:NAME, network:NETWORK or host:port";

/// Resolves the seeds, leaving out those that fail or exceed [`LOOKUP_TIMEOUT`].
async fn resolve<R: Runtime>(seeds: &[Address]) -> Vec<SocketAddr> {
    let (lookups, deadline) = (&Arc::new(Lookups::default()), after::<R>(LOOKUP_TIMEOUT));
    let resolve = |seed| async move {
        let lookup = lookups.resolve::<R, _>(seed, |answer| answer.map_err(Failure::Unresolved));
        let reason = match by::<R, _>(deadline, lookup).await {
            Some(Ok(addresses)) => return addresses,
            Some(Err(failure)) => failure.to_string(),
            None => format!("no answer within {LOOKUP_TIMEOUT:?}"),
        };
        warn!("advertise: auto chooses without the seed {seed}, which is not resolved: {reason}");
        Vec::new()
    };
    let mut found: Vec<_> = seeds.iter().filter_map(Address::to_socket_addr).collect();
    let mut open = Vec::new();
    for seed in seeds.iter().filter(|seed| seed.to_socket_addr().is_none()) {
        open.push(Box::pin(resolve(seed)));
    }
    while let Some(addresses) = next(&mut open).await {
        found.extend(addresses);
    }
    found.iter_mut().for_each(|address| address.set_ip(address.ip().to_canonical()));
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::mock::{self, HOST, MockRuntime, pairs};

    const INTERFACES: &str =
        "lo=127.0.0.1 eth0=192.168.0.5 eth0=169.254.0.5 eth1=10.1.0.5 eth1=fd00::5 two=10.2.0.5 two=10.2.0.6";
    const ROUTES: &str =
        "127.0.0.0/8=127.0.0.1 10.1.0.0/16=10.1.0.5 fd00::/64=fd00::5 10.2.0.0/16=10.2.0.5 0.0.0.0/0=192.168.0.5";

    fn on(interfaces: &str, routes: &str) {
        HOST.set(mock::Host { interfaces: pairs(interfaces), routes: pairs(routes), ..Default::default() });
    }

    fn chosen(setting: &str, listening: &str, seeds: &str) -> Result<String, String> {
        let seeds: Vec<_> =
            seeds.split_whitespace().map(|seed| Address::parse_seed(seed, Some(7000)).unwrap()).collect();
        let (setting, listening): (Advertise, _) =
            (setting.parse().unwrap(), format!("{listening}:7000").parse().unwrap());
        let chosen = smol::block_on(setting.choose::<MockRuntime>(listening, &seeds));
        chosen.map(|address| address.to_string()).map_err(|error| error.to_string())
    }

    #[test]
    fn the_one_address_that_fits_is_chosen() {
        on(INTERFACES, ROUTES);
        for (setting, listening, seeds, expected) in [
            ("auto", "0.0.0.0", "10.1.0.9 10.1.0.5", "10.1.0.5"),
            ("auto", "0.0.0.0", "both.example unknown.example", "10.1.0.5"),
            ("auto", "[::]", "both.example", "[fd00::5]"),
            ("auto", "[::]", "10.1.0.9", "10.1.0.5"),
            ("auto", "0.0.0.0", "", "192.168.0.5"),
            ("auto", "0.0.0.0", "unknown.example", "192.168.0.5"),
            ("auto", "0.0.0.0", "myself.example", "192.168.0.5"),
            ("auto", "0.0.0.0", "127.0.0.1:7001 10.1.0.9", "10.1.0.5"),
            ("auto", "0.0.0.0", "127.0.0.1:7001", "127.0.0.1"),
            ("auto", "127.0.0.1", "", "127.0.0.1"),
            ("auto", "10.2.0.6", "10.1.0.9", "10.2.0.6"),
            ("interface:eth0", "0.0.0.0", "10.1.0.9", "192.168.0.5"),
            ("interface:eth1", "0.0.0.0", "", "10.1.0.5"),
            ("interface:eth1", "[::]", "", "[fd00::5]"),
            ("interface:two", "10.2.0.6", "", "10.2.0.6"),
            ("network:10.1.0.0/16", "[::]", "", "10.1.0.5"),
            ("network:169.254.0.0/16", "0.0.0.0", "", "169.254.0.5"),
        ] {
            assert_eq!(
                chosen(setting, listening, seeds),
                Ok(format!("{expected}:7000")),
                "{setting} {listening} {seeds}"
            );
        }
    }

    #[test]
    fn a_refusal_lists_the_candidates() {
        on(INTERFACES, ROUTES);
        for (setting, listening, seeds, cause, candidates) in [
            (
                "auto",
                "0.0.0.0",
                "10.1.0.9 10.2.0.9",
                "reaches its seeds from several",
                "10.1.0.5 (eth1), 10.2.0.5 (two)",
            ),
            ("auto", "127.0.0.1", "10.1.0.9", "set listen to 0.0.0.0:7000", "10.1.0.5 (eth1)"),
            ("auto", "0.0.0.0", "fd00::9", "set listen to [::]:7000", "fd00::5 (eth1)"),
            ("interface:two", "0.0.0.0", "", "is ambiguous", "10.2.0.5 (two), 10.2.0.6 (two)"),
            ("interface:eth0", "127.0.0.1", "", "set listen to 0.0.0.0:7000", "192.168.0.5 (eth0)"),
            ("network:10.0.0.0/8", "0.0.0.0", "", "is ambiguous", "10.1.0.5 (eth1), 10.2.0.5 (two), 10.2.0.6 (two)"),
        ] {
            let error = chosen(setting, listening, seeds).unwrap_err();
            assert!(error.contains(cause) && error.ends_with(&format!("; candidates: {candidates}")), "{error}");
        }
        for setting in ["interface:eth9", "network:172.16.0.0/12"] {
            let error = chosen(setting, "0.0.0.0", "").unwrap_err();
            assert!(error.contains(&format!("fits {setting}")) && error.contains("192.168.0.5 (eth0)"), "{error}");
        }
    }

    #[test]
    fn without_any_route_auto_takes_the_only_address() {
        on("lo=127.0.0.1 eth0=10.1.0.5", "");
        assert_eq!(chosen("auto", "0.0.0.0", "10.9.0.9").unwrap(), "10.1.0.5:7000");
        on("lo=127.0.0.1 eth0=10.1.0.5 eth1=10.2.0.5", "");
        let error = chosen("auto", "0.0.0.0", "").unwrap_err();
        assert!(error.contains("no default route") && error.ends_with("10.1.0.5 (eth0), 10.2.0.5 (eth1)"), "{error}");
    }
}
