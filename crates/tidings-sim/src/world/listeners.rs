//! Which hosts are reached at each address.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidings_core::Address;

use crate::random::Random;

/// How a second process with the same address affects the first one's reachability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Listens {
    /// The second process takes over the address, and gets all new connections.
    TakesOver,
    /// Both share the address: each connection goes to one of them at random.
    Shares,
    /// The second process has its own, unadvertised address, and only dials others.
    Elsewhere,
}

/// The hosts at each address, in the order in which they were added.
#[derive(Debug, Default)]
pub(super) struct Listeners(BTreeMap<Address, Vec<(usize, Listens)>>);

impl Listeners {
    pub(super) fn add(&mut self, address: Address, host: usize, listens: Listens) {
        if listens != Listens::Elsewhere {
            self.0.entry(address).or_default().push((host, listens));
        }
    }

    /// Replaces the hosts at `address` with `to`, which share it.
    pub(super) fn route(&mut self, address: Address, to: &[usize]) {
        self.0.insert(address, to.iter().map(|host| (*host, Listens::Shares)).collect());
    }

    /// Removes a host. An address that it had taken over returns to the previous host.
    pub(super) fn remove(&mut self, host: usize) {
        self.0.retain(|_, hosts| {
            hosts.retain(|(other, _)| *other != host);
            !hosts.is_empty()
        });
    }

    /// Makes a host reachable at `address` only.
    pub(super) fn move_to(&mut self, address: Address, host: usize) {
        self.remove(host);
        self.add(address, host, Listens::TakesOver);
    }

    /// Picks the host that a connection to `address` reaches.
    pub(super) fn at(&self, address: &Address, random: &mut Random) -> Option<usize> {
        let hosts = self.0.get(address)?;
        // The candidates are the last host that took the address over, and all hosts added after it.
        let first = hosts.iter().rposition(|(_, listens)| *listens == Listens::TakesOver).unwrap_or(0);
        match hosts.get(first..)? {
            [(only, _)] => Some(*only),
            several => random.choose(several).map(|(host, _)| *host),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_can_take_over_share_and_release_an_address() {
        let (mut listeners, mut random) = (Listeners::default(), Random::from_seed(1));
        let address = Address::new("10.0.0.1", 7000);
        let mut reached = |listeners: &Listeners| {
            let mut hosts: Vec<_> = (0..20).filter_map(|_| listeners.at(&address, &mut random)).collect();
            hosts.sort_unstable();
            hosts.dedup();
            hosts
        };
        for (host, listens, expected) in [
            (0, Listens::TakesOver, vec![0]),
            (1, Listens::Elsewhere, vec![0]),
            (2, Listens::Shares, vec![0, 2]),
            (3, Listens::TakesOver, vec![3]),
        ] {
            listeners.add(address.clone(), host, listens);
            assert_eq!(reached(&listeners), expected);
        }
        listeners.remove(3);
        assert_eq!(reached(&listeners), [0, 2]);
        listeners.remove(0);
        listeners.remove(2);
        assert_eq!(reached(&listeners), [0; 0]);
    }
}
