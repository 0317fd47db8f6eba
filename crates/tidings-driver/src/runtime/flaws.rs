//! Finds the addresses of this host that may not last, or that peers cannot reach.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv6Addr};

use if_addrs::{IfAddr, Interface};
use litemap::LiteMap;
use tidings_core::internal::compact;

/// Why an address is a poor choice to advertise, the mildest reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AddressFlaw {
    /// It was added beside the interface's own address, as floating addresses are.
    Secondary,
    /// It is a temporary IPv6 address, or one that is being withdrawn.
    Expiring,
    /// Its interface is down, or another host has the same address.
    Down,
}

// The flags `IFA_F_*` of Linux.
const TEMPORARY: u32 = 0x01;
const DUPLICATE: u32 = 0x08;
const DEPRECATED: u32 = 0x20;

/// Returns the flaws by interface and address.
pub(crate) fn of_this_host() -> BTreeMap<(String, IpAddr), AddressFlaw> {
    let mut addresses = if_addrs::get_if_addrs().unwrap_or_default();
    let mut flaws = BTreeMap::new();
    if cfg!(target_os = "linux") {
        // Unlike /proc/net, this path also exists under systemd's `ProcSubset=pid`.
        flaws.extend(fs::read_to_string("/proc/self/net/if_inet6").unwrap_or_default().lines().filter_map(flagged));
        // Linux lists the newest IPv6 address first, and the oldest IPv4 address.
        compact::sort_by_key(&mut addresses, |address| address.ip().is_ipv6());
        let ipv4 = addresses.partition_point(|address| address.ip().is_ipv4());
        addresses[ipv4..].reverse();
    }

    // An address without a subnet is compared with all that have one.
    compact::sort_by_key(&mut addresses, |address| subnet(address).is_none());
    let mut subnets = LiteMap::<_, LiteMap<IpAddr, ()>>::new();
    for address in &addresses {
        let key = (address.name.clone(), address.ip());
        if !address.is_oper_up() {
            flaws.insert(key, AddressFlaw::Down);
        } else if !flaws.contains_key(&key) && !address.is_link_local() && !address.is_loopback() {
            let earlier = subnets.entry((address.index, address.ip().is_ipv4())).or_default();
            let is_first = match subnet(address) {
                Some(subnet) => earlier.insert(subnet, ()).is_none(),
                None => earlier.is_empty(),
            };
            if !is_first {
                flaws.insert(key, AddressFlaw::Secondary);
            }
        }
    }

    flaws
}

/// Returns the first address of the subnet, or `None` for a /32 or /128.
fn subnet(address: &Interface) -> Option<IpAddr> {
    match &address.addr {
        IfAddr::V4(v4) if v4.prefixlen < 32 => Some((v4.ip & v4.netmask).into()),
        IfAddr::V6(v6) if v6.prefixlen < 128 => Some((v6.ip & v6.netmask).into()),
        _ => None,
    }
}

/// Reads a line of `if_inet6`, and returns its address if that has a flaw.
fn flagged(line: &str) -> Option<((String, IpAddr), AddressFlaw)> {
    let [ip, _index, _prefix, _scope, flags, name] = line.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    let flaw = match u32::from_str_radix(flags, 16).ok()? {
        flags if flags & DUPLICATE != 0 => AddressFlaw::Down,
        flags if flags & (TEMPORARY | DEPRECATED) != 0 => AddressFlaw::Expiring,
        _ => return None,
    };
    Some(((name.to_owned(), Ipv6Addr::from(u128::from_str_radix(ip, 16).ok()?).into()), flaw))
}
