//! Identifies the host that a report came from.

use core::hash::{BuildHasher, Hasher};
use core::net::IpAddr;

use foldhash::fast::FixedState;

use crate::exchange::caller_network;

/// The host that a message comes from, by its IP address: what it says it is counts for nothing here, since one host may
/// speak as many nodes. An IPv6 network that one host may have for itself counts as one. A number stands for it, which
/// nobody else can work out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Source(u64);

impl Source {
    /// Whoever has dialled this node from there.
    pub(crate) fn of_ip(seed: u64, ip: IpAddr) -> Source {
        let bits = match caller_network(ip) {
            IpAddr::V4(v4) => v4.to_ipv6_mapped(),
            IpAddr::V6(v6) => v6,
        };
        Source::of(seed, &bits.octets())
    }

    /// Whoever has answered at this host: a name or an IP address.
    pub(crate) fn of_host(seed: u64, host: &str) -> Source {
        host.parse().map_or_else(|_| Source::of(seed, host.as_bytes()), |ip| Source::of_ip(seed, ip))
    }

    fn of(seed: u64, bytes: &[u8]) -> Source {
        let mut hasher = FixedState::with_seed(seed).build_hasher();
        hasher.write(bytes);
        Source(hasher.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_the_same_source_whoever_dials() {
        let v4: IpAddr = "10.0.0.1".parse().unwrap();
        let mapped: IpAddr = "::ffff:10.0.0.1".parse().unwrap();
        assert_eq!(Source::of_ip(7, v4), Source::of_host(7, "10.0.0.1"));
        assert_eq!(Source::of_ip(7, v4), Source::of_ip(7, mapped));
        assert_ne!(Source::of_ip(7, v4), Source::of_host(7, "10.0.0.2"));
        assert_ne!(Source::of_host(7, "a.example"), Source::of_host(7, "b.example"));
        assert_ne!(Source::of_ip(7, v4), Source::of_ip(8, v4));
        assert_eq!(Source::of_host(7, "2001:db8::1"), Source::of_host(7, "2001:db8::2:3"), "of one network");
        assert_ne!(Source::of_host(7, "2001:db8::1"), Source::of_host(7, "2001:db8:1::1"));
    }
}
