//! Identifies the host that a report came from.

use core::net::{IpAddr, Ipv6Addr};

use crate::basics::id::hash::Mixer;

/// Returns the network that counts as one caller: an IPv4 address itself, or the first address of its IPv6 /64 network.
///
/// Per-caller limits use it, because a host with a /64 network can connect from practically unlimited addresses.
///
/// ```
/// use std::net::IpAddr;
/// use tidings_core::internal::caller_network;
///
/// let network = |ip: &str| caller_network(ip.parse::<IpAddr>().unwrap()).to_string();
/// assert_eq!(network("2001:db8::1:2:3:4"), "2001:db8::");
/// assert_eq!(network("::ffff:10.0.0.7"), "10.0.0.7");
/// ```
#[must_use]
pub fn caller_network(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & !u128::from(u64::MAX)).into(),
        v4 => v4,
    }
}

/// The host that a message comes from, identified by its IP address. The claimed node id is ignored, because one host
/// can pose as many nodes. An IPv6 /64 network counts as one host. The value is a hash with this node's random seed, so
/// that peers cannot predict it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Source(u64);

impl Source {
    /// Returns the source for a peer that dialled this node from `ip`.
    pub(crate) fn of_ip(seed: u64, ip: IpAddr) -> Source {
        let bits = match caller_network(ip) {
            IpAddr::V4(v4) => v4.to_ipv6_mapped(),
            IpAddr::V6(v6) => v6,
        };
        Source::of(seed, &bits.octets())
    }

    /// Returns the source for a peer that answered at `host`, a name or an IP address.
    pub(crate) fn of_host(seed: u64, host: &str) -> Source {
        match host.parse() {
            Ok(ip) => Source::of_ip(seed, ip),
            Err(_) => Source::of(seed, host.as_bytes()),
        }
    }

    fn of(seed: u64, bytes: &[u8]) -> Source {
        let mut mixer = Mixer::with_seed(seed);
        mixer.bytes(bytes);
        Source(mixer.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The order of sources breaks ties in eviction.
    #[test]
    fn source_is_the_same_on_every_machine() {
        assert_eq!(Source::of_host(7, "10.0.0.1"), Source(0xd6b6_5713_5271_d3aa));
        assert_eq!(Source::of_host(7, "a.example"), Source(0xccb8_86db_c268_ad7c));
    }

    #[test]
    fn addresses_of_one_host_map_to_one_source() {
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
