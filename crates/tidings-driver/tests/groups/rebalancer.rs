//! A `Rebalancer` with many keys: its batches, retries and repairs. `handover.rs` checks that no key is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use tidings_driver::{Placement, Rebalancer, Runtime, Transfer};
use tidings_sim::runtime::Simulated;

use super::world::{SECOND, World, backends};

/// The server `a`, in a cluster with `b`, `c` and `d`.
struct Server {
    rebalancer: Rebalancer<String>,
    keys: BTreeSet<String>,
    placement: Placement,
    now: Instant,
    world: World,
}

impl Server {
    fn new(keys: usize, batch: usize) -> Server {
        let world = World::new("a b c d");
        let (mut rebalancer, keys) =
            (Rebalancer::new(batch), BTreeSet::from_iter((0..keys).map(|key| key.to_string())));
        keys.iter().for_each(|key| rebalancer.arrived(key.clone(), true));
        let placement = backends(&world.node("a")).load().placement(2);
        Server { rebalancer, keys, placement, now: Simulated::now(), world }
    }

    fn poll(&mut self, after: Duration) -> Vec<Transfer<String>> {
        self.now += after;
        self.rebalancer.poll(self.now, &self.placement)
    }

    fn confirm(&mut self, transfer: Transfer<String>) {
        self.rebalancer.confirm(transfer, |key| assert!(self.keys.remove(key), "{key} is dropped twice"));
    }

    /// Confirms transfers until there are none, and returns what each member has got.
    fn finish(&mut self) -> BTreeMap<String, Vec<String>> {
        let mut got = BTreeMap::<_, Vec<_>>::new();
        while let transfers = self.poll(SECOND)
            && !transfers.is_empty()
        {
            for transfer in transfers {
                got.entry(transfer.recipient().name().to_owned()).or_default().extend_from_slice(transfer.keys());
                self.confirm(transfer);
            }
        }
        got.values_mut().for_each(|keys| keys.sort());
        got
    }

    fn owned_by(&self, name: &str) -> Vec<String> {
        let is_owner = |key: &&String| self.placement.owners(key).iter().any(|owner| owner.name() == name);
        self.keys.iter().filter(is_owner).cloned().collect()
    }

    fn shares(&self) -> BTreeMap<String, Vec<String>> {
        BTreeMap::from(["b", "c", "d"].map(|name| (name.to_owned(), self.owned_by(name))))
    }
}

fn recipients(transfers: &[Transfer<String>]) -> Vec<&str> {
    transfers.iter().map(|transfer| transfer.recipient().name()).collect()
}

#[test]
fn each_owner_gets_each_key_once_and_again_after_ten_minutes() {
    // More keys than one poll places.
    let mut server = Server::new(5_000, 300);
    let (shares, mine) = (server.shares(), server.owned_by("a"));
    assert_eq!(server.finish(), shares);
    assert_eq!(Vec::from_iter(server.keys.clone()), mine);
    assert_eq!(server.rebalancer.pending().len(), 0);

    server.rebalancer.arrived(mine[0].clone(), false);
    assert!(server.poll(Duration::from_mins(9)).is_empty());
    server.now += Duration::from_mins(1);
    assert_eq!(server.finish(), server.shares());
}

#[test]
fn slow_recipient_holds_up_no_other_even_across_a_repair() {
    let mut server = Server::new(100, 10);
    let (shares, mut first) = (server.shares(), server.poll(SECOND));
    assert!(recipients(&first) == ["b", "c", "d"] && first.iter().all(|transfer| transfer.keys().len() == 10));
    let _hanging = first.remove(0);
    first.into_iter().for_each(|transfer| server.confirm(transfer));

    assert_eq!(Vec::from_iter(server.finish().into_keys()), ["c", "d"]);
    assert_eq!(Vec::from_iter(server.rebalancer.pending().cloned()), shares["b"]);

    server.now += Duration::from_mins(10);
    let repaired = server.finish();
    assert_eq!(repaired["b"], shares["b"]);
    assert!(repaired["c"].iter().all(|key| !shares["b"].contains(key)));
}

#[test]
fn failed_transfer_is_followed_by_other_keys_after_a_pause() {
    let mut server = Server::new(100, 10);
    let (shares, failed) = (server.shares(), server.poll(SECOND)[0].keys().to_vec());
    assert!(server.poll(SECOND / 4).is_empty());

    let next = server.poll(SECOND / 4);
    assert!(recipients(&next) == ["b", "c", "d"] && next[0].keys().iter().all(|key| !failed.contains(key)));
    drop(next);
    assert_eq!(server.finish(), shares);
}

#[test]
fn removed_key_is_neither_sent_nor_dropped() {
    let mut server = Server::new(100, 10);
    let open = server.poll(SECOND);
    for key in std::mem::take(&mut server.keys) {
        server.rebalancer.remove(key.as_str());
    }
    open.into_iter().for_each(|transfer| server.confirm(transfer));
    assert!(server.poll(Duration::from_mins(10)).is_empty() && server.rebalancer.is_handed_over());
}

#[test]
fn key_with_too_few_owners_is_sent_and_kept() {
    let mut server = Server::new(20, 0);
    server.placement = server.placement.clone().weighted(|_| 0);
    assert!(server.finish().is_empty() && server.rebalancer.pending().len() == 20);

    server.placement = server.placement.clone().weighted(|member| (member.name() == "b").into());
    assert_eq!((server.finish()["b"].len(), server.keys.len()), (20, 20));
}

#[test]
fn only_a_server_that_has_drained_is_handed_over() {
    let mut server = Server::new(20, 10);
    server.finish();
    assert!(!server.rebalancer.is_handed_over());

    server.world.set("a", "mode", "maintenance");
    server.placement = backends(&server.world.node("a")).load().placement(2);
    let kept = server.keys.clone();
    drop(server.poll(SECOND));
    assert!(!server.rebalancer.is_handed_over());
    assert_eq!(server.finish(), server.shares());
    assert!(server.rebalancer.is_handed_over() && server.keys == kept);

    server.rebalancer.arrived(kept.into_iter().next().expect("it has keys"), false);
    assert!(!server.rebalancer.is_handed_over());
}
