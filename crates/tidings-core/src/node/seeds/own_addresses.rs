//! Remembers the addresses that led back to this node, and avoids them for a while.

use alloc::vec::Vec;
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::id::Address;
use crate::basics::time::Instant;

/// The maximum number of addresses remembered. Beyond it, the one whose wait ends first is dropped.
const MAX_ADDRESSES: usize = 64;

/// The maximum number of times that the wait doubles.
const MAX_DOUBLINGS: u32 = 5;

/// The addresses at which this node has reached itself.
///
/// Such an address is not dropped for good: it may be a virtual IP of several nodes, and the only seed. So the node
/// skips it for one round, then for two, and so on up to 32, until another node answers there.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct OwnAddresses {
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    addresses: LiteMap<Address, Wait>,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Wait {
    until: Instant,
    doublings: u32,
}

impl OwnAddresses {
    /// Records that this node reached itself at `address`. Host names are ignored, because the caller chooses which of
    /// their addresses to dial.
    pub(crate) fn reached_itself(&mut self, now: Instant, address: &Address, gossip_interval: Duration) {
        if address.to_socket_addr().is_none() {
            return;
        }
        let before = self.addresses.get(address);
        let doublings = before.map_or(0, |wait| wait.doublings.saturating_add(1).min(MAX_DOUBLINGS));
        if before.is_none() && self.addresses.len() >= MAX_ADDRESSES {
            let soonest = self.addresses.iter().min_by_key(|(_, wait)| wait.until).map(|(address, _)| address.clone());
            if let Some(soonest) = soonest {
                self.addresses.remove(&soonest);
            }
        }
        // The next round is the first one that skips the address.
        let until = now + gossip_interval * (1 << doublings) + gossip_interval / 2;
        self.addresses.insert(address.clone(), Wait { until, doublings });
    }

    /// Clears the wait for `address`, because another node has answered there.
    pub(crate) fn reached_another(&mut self, address: &Address) {
        self.addresses.remove(address);
    }

    /// Returns the addresses to skip now.
    pub(crate) fn avoided(&self, now: Instant) -> Vec<Address> {
        let avoided = self.addresses.iter().filter(|(_, wait)| now < wait.until);
        avoided.map(|(address, _)| address.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;
    use alloc::vec;

    const SECOND: Duration = Duration::from_secs(1);

    fn virtual_ip() -> Address {
        Address::new("10.0.0.7", 7000)
    }

    #[test]
    fn own_address_backoff_doubles_until_another_node_answers() {
        let mut reach = OwnAddresses::default();
        let mut now = Instant::from_secs(10);
        for rounds in [1, 2, 4, 8, 16, 32, 32, 32] {
            reach.reached_itself(now, &virtual_ip(), SECOND);
            assert_eq!(reach.avoided(now + SECOND * rounds), vec![virtual_ip()]);
            now += SECOND * (rounds + 1);
            assert_eq!(reach.avoided(now), vec![]);
        }
        reach.reached_itself(now, &virtual_ip(), SECOND);
        reach.reached_another(&virtual_ip());
        assert_eq!(reach.avoided(now), vec![]);
        reach.reached_itself(now, &virtual_ip(), SECOND);
        assert_eq!(reach.avoided(now + SECOND * 2), vec![], "it begins anew");
    }

    #[test]
    fn own_address_list_is_bounded_and_excludes_host_names() {
        let mut reach = OwnAddresses::default();
        let now = Instant::from_secs(10);
        reach.reached_itself(now, &Address::new("all-nodes.example", 7000), SECOND);
        assert_eq!(reach.avoided(now), vec![]);
        for number in 0..300_u32 {
            let address = Address::new(format!("10.0.{}.{}", number / 256, number % 256), 7000);
            reach.reached_itself(now + SECOND * number / 1_000, &address, SECOND);
        }
        assert_eq!(reach.avoided(now).len(), MAX_ADDRESSES);
    }
}
