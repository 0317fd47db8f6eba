//! Which addresses a check uses for a host name whose lookups fail.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use tokio::time::Instant;

use super::impairment::{Cause, Impairment};
use crate::agent::resolver::{Failure, Host};

pub(super) struct Resolved {
    /// Empty if there has been no answer, or if the name does not exist.
    pub(super) addresses: Vec<IpAddr>,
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
        Resolved { addresses, impairment }
    }
}

/// Once a name and its service are both gone, another host's address may pass to a stranger. This host's cannot.
fn usable(host: &Host, is_down: bool, now: Instant, is_own: impl Fn(IpAddr) -> bool) -> Vec<IpAddr> {
    let trusts_others = host.denied_since.is_none() || (host.has_address(now) && !is_down);
    host.last_addresses.iter().copied().filter(|ip| trusts_others || is_own(*ip)).collect()
}

/// Asks for a route, which sends nothing. Binding would not do, since `ip_nonlocal_bind` allows any address.
fn is_own(ip: IpAddr) -> bool {
    let any: IpAddr = if ip.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let source = |socket: UdpSocket| socket.connect((ip, 9)).and_then(|()| socket.local_addr());
    ip.is_loopback() || UdpSocket::bind((any, 0)).and_then(source).is_ok_and(|source| source.ip() == ip)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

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

        assert_eq!(up_and_down(&host, now + Duration::from_secs(3_600)), [[own]; 2]);
    }
}
