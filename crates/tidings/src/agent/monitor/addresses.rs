//! Which addresses a check uses for a host name whose lookups fail.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use tokio::time::Instant;

use super::impairment::{Cause, Impairment};
use crate::agent::resolver::{Failure, Host};

#[derive(Default)]
pub(super) struct Resolved {
    /// Empty if there has been no answer, or if the name does not exist.
    pub(super) addresses: Vec<IpAddr>,
    /// The last addresses of an IP version that the answer lacks. They are tried after the others.
    pub(super) fallbacks: Vec<IpAddr>,
    /// Why there is no newer answer.
    pub(super) impairment: Option<Impairment>,
}

impl Resolved {
    /// `is_down` says that the service has stopped answering at its last addresses.
    pub(super) fn new(host: &Host, is_down: bool) -> Resolved {
        let addresses = usable(host, is_down, Instant::now(), is_own);
        let impairment = host.failure.as_ref().and_then(|(failure, _)| match failure {
            Failure::Denied if addresses.is_empty() => None,
            Failure::Denied => {
                Some(Impairment::new(Cause::Dns, "the host name no longer resolves; using its last address"))
            }
            Failure::NameServers(reason) => Some(Impairment::new(Cause::Dns, reason)),
            Failure::Resources(reason) => Some(Impairment::new(Cause::Resources, reason)),
        });
        Resolved { addresses, fallbacks: fallbacks(host, is_down, Instant::now(), is_own), impairment }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().chain(&self.fallbacks).copied()
    }

    /// Returns what hinders a check that uses `ip`.
    pub(super) fn impairment_at(&self, ip: IpAddr) -> Option<Impairment> {
        let version = if ip.is_ipv4() { 4 } else { 6 };
        let reason = || format!("the host name no longer resolves for IPv{version}; using its last address");
        self.impairment.clone().or_else(|| self.fallbacks.contains(&ip).then(|| Impairment::new(Cause::Dns, reason())))
    }
}

/// Once a name and its service are both gone, another host's address may pass to a stranger. This host's cannot.
fn usable(host: &Host, is_down: bool, now: Instant, is_own: impl Fn(IpAddr) -> bool) -> Vec<IpAddr> {
    let trusts_others = host.denied_since.is_none() || (host.has_address(now) && !is_down);
    host.last_addresses.iter().copied().filter(|ip| trusts_others || is_own(*ip)).collect()
}

/// The records of one IP version may have been removed, so they are trusted like those of a name that is gone.
fn fallbacks(host: &Host, is_down: bool, now: Instant, is_own: impl Fn(IpAddr) -> bool) -> Vec<IpAddr> {
    host.missing_addresses(now)
        .filter(|(ip, is_recent)| (*is_recent && !is_down) || is_own(*ip))
        .map(|(ip, _)| ip)
        .collect()
}

/// Asks for a route, which sends nothing. Binding would not do, since `ip_nonlocal_bind` allows any address.
pub(in crate::agent) fn is_own(ip: IpAddr) -> bool {
    let any: IpAddr = if ip.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let source = |socket: UdpSocket| socket.connect((ip, 9)).and_then(|()| socket.local_addr());
    ip.is_loopback() || UdpSocket::bind((any, 0)).and_then(source).is_ok_and(|source| source.ip() == ip)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn missing_ip_version_is_kept_like_a_denied_name_until_it_returns() {
        let [own, other, new] = [1, 2, 3].map(|last| IpAddr::from([127, 0, 0, last]));
        let v6 = IpAddr::from(Ipv6Addr::LOCALHOST);
        let up_and_down = |host: &Host, now| [false, true].map(|is_down| fallbacks(host, is_down, now, |ip| ip == own));
        let mut host = Host::default();
        let now = Instant::now();
        let later = now + Duration::from_hours(1);

        host.record(Ok(vec![own, other, v6]), now);
        host.record(Ok(vec![v6]), now);
        assert_eq!(up_and_down(&host, now), [vec![own, other], vec![own]]);
        assert_eq!([own, v6].map(|ip| Resolved::new(&host, false).impairment_at(ip).is_some()), [true, false]);

        host.record(Ok(vec![v6]), later);
        assert_eq!(up_and_down(&host, later), [[own]; 2]);

        host.record(Ok(vec![new, v6]), later);
        assert!(up_and_down(&host, later).concat().is_empty());
    }

    #[test]
    fn denied_name_keeps_another_hosts_address_while_it_passes_for_an_hour() {
        let [own, other] = [1, 2].map(|last| IpAddr::from([127, 0, 0, last]));
        let up_and_down = |host: &Host, now| [false, true].map(|is_down| usable(host, is_down, now, |ip| ip == own));
        let mut host = Host::default();
        let now = Instant::now();

        host.record(Err(Failure::Denied), now);
        assert_eq!(Resolved::new(&host, false).impairment, None, "a name that never existed fails its check");

        host.record(Ok(vec![own, other]), now);
        host.record(Err(Failure::NameServers(String::new())), now);
        assert_eq!(up_and_down(&host, now), [[own, other]; 2]);

        host.record(Err(Failure::Denied), now);
        assert_eq!(up_and_down(&host, now), [vec![own, other], vec![own]]);
        assert_eq!(Resolved::new(&host, false).impairment.unwrap().cause, Cause::Dns);

        assert_eq!(up_and_down(&host, now + Duration::from_hours(1)), [[own]; 2]);
    }
}
