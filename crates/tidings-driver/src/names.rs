//! Caches the addresses of host names, rotates through them, and leaves out this node's own.

pub(crate) mod lookups;
mod restriction;

use std::io;
use std::net::{SocketAddr, SocketAddrV6};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use litemap::LiteMap;
use tidings_core::internal::compact;
use tidings_core::{Address, Config};
use tracing::debug;

use crate::error::failure::Failure;
use crate::names::lookups::Lookups;
use crate::names::restriction::Restriction;
use crate::runtime::Runtime;
use crate::runtime::clock::Clock;
use crate::runtime::deadline::by;

/// How long a dial waits for a new lookup if it has cached addresses. Many dials have to connect within 500 ms.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(100);
/// How many addresses of a name one dial tries, so that each gets enough time. The next dial starts with another one.
const MAX_ADDRESSES_PER_DIAL: usize = 8;
/// The maximum number of remembered names, and of addresses for each. Each member that advertises a name needs one.
const MAX_NAMES: usize = 4_096;
const MAX_ADDRESSES: usize = 256;
/// The maximum number of addresses at which this node was found to reach itself.
const MAX_OWN_ADDRESSES: usize = 256;
/// After this node has reached itself at an address, it skips the address for this long, and twice as long each
/// further time, up to a maximum. The address may be a virtual one that other nodes join later.
const MIN_OWN_BACKOFF: Duration = Duration::from_secs(8);
const MAX_OWN_BACKOFF: Duration = Duration::from_secs(64);

/// The cache of resolved host names, and the set of this node's own addresses.
///
/// If a name stands for several nodes, like that of a headless service, each dial uses the next one. Results are
/// cached for some time, and longer while the resolver fails, so that the cluster survives a DNS outage.
pub(crate) struct Names {
    clock: Clock,
    resolve_interval: Duration,
    /// For the addresses that host names resolve to. The core checks IP addresses itself.
    restriction: Arc<Restriction>,
    lookups: Arc<Lookups>,
    cache: Arc<Mutex<Cache>>,
    /// The interface of this node's own link-local address.
    interface: Option<u32>,
}

impl Names {
    /// Creates an empty cache. `own` holds the known addresses of this node. `first_rotation` selects the first address of
    /// a name to dial; it should differ between nodes, so that they do not all start with the same one.
    pub(crate) fn new(
        clock: Clock,
        resolve_interval: Duration,
        own: impl IntoIterator<Item = SocketAddr>,
        first_rotation: usize,
    ) -> Names {
        let mut cache = Cache { names: LiteMap::new(), own: LiteMap::new(), first_rotation };
        let own: Vec<SocketAddr> = own.into_iter().collect();
        for address in &own {
            cache.add_own(*address);
        }
        Names {
            interface: own.iter().find_map(|address| interface_of(*address)),
            clock,
            resolve_interval,
            restriction: Arc::new(Restriction::new(None)),
            lookups: Arc::default(),
            cache: Arc::new(Mutex::new(cache)),
        }
    }

    /// Only dials the resolved addresses that `config` allows.
    pub(crate) fn restricted_by(self, config: Config) -> Names {
        Names { restriction: Arc::new(Restriction::new(Some(config))), ..self }
    }

    /// The addresses to try for `to`, in order.
    pub(crate) async fn addresses<R: Runtime>(
        &self,
        to: &Address,
        deadline: Instant,
    ) -> Result<Vec<SocketAddr>, Failure> {
        // Dial an IP address without filtering. If it is this node's own, the core detects that and backs off.
        if let Some(address) = to.to_socket_addr() {
            return Ok(self.on_own_link(address));
        }

        let fresh_until = self.cache().fresh_until(to);
        if fresh_until.is_none_or(|fresh_until| fresh_until <= R::now()) {
            self.resolve::<R>(to, deadline, fresh_until.is_some()).await?;
        }

        match self.cache().next(R::now(), to) {
            addresses if addresses.is_empty() => Err(Failure::OnlyItself),
            addresses => Ok(addresses),
        }
    }

    /// Returns the destination of a datagram for `to` without waiting, or `None` if the cache has no usable address. An
    /// expired name is resolved again in the background, and its cached address is used meanwhile.
    pub(crate) fn known_address<R: Runtime>(&self, to: &Address) -> Option<SocketAddr> {
        if let Some(address) = to.to_socket_addr() {
            return self.on_own_link(address).first().copied();
        }

        let mut cache = self.cache();
        let now = R::now();
        if cache.fresh_until(to)? <= now {
            cache.trust(to, now + self.resolve_interval);
            let lookups = Arc::clone(&self.lookups);
            let learn = self.learn::<R>(to);
            let to = to.clone();
            R::spawn(async move {
                if let Err(reason) = lookups.resolve::<R, _>(&to, learn).await {
                    debug!(host = %to, %reason, "host name not resolved; using its previous addresses");
                }
            });
        }

        cache.others(now, to).first().copied()
    }

    /// Returns the variants of `address` to try. The scope id of a link-local address is only valid on the host that
    /// wrote it, so this node's own interface comes first. The original follows, in case the local user supplied it.
    fn on_own_link(&self, address: SocketAddr) -> Vec<SocketAddr> {
        match (address, self.interface) {
            (SocketAddr::V6(v6), Some(interface)) if v6.ip().is_unicast_link_local() && v6.scope_id() != interface => {
                let here = SocketAddrV6::new(*v6.ip(), v6.port(), v6.flowinfo(), interface);
                if v6.scope_id() == 0 { vec![here.into()] } else { vec![here.into(), address] }
            }
            _ => vec![address],
        }
    }

    /// Resolves `to`. A failure is not an error if addresses `are_known` from before.
    async fn resolve<R: Runtime>(&self, to: &Address, deadline: Instant, are_known: bool) -> Result<(), Failure> {
        let patience = if are_known { deadline.min(R::now() + REFRESH_TIMEOUT) } else { deadline };
        let failure = match by::<R, _>(patience, self.lookups.resolve::<R, _>(to, self.learn::<R>(to))).await {
            Some(Ok(())) => return Ok(()),
            Some(Err(failure)) => failure,
            None => Failure::LookupTimedOut,
        };

        if !are_known || matches!(failure, Failure::NotAllowed | Failure::OffLoopback) {
            return Err(failure);
        }
        debug!(host = %to, reason = %failure, "host name not resolved; using its previous addresses");
        self.cache().trust(to, R::now() + self.resolve_interval);
        Ok(())
    }

    /// Returns the callback that caches the resolver's answer for `to`. An answer that is too late for its dial serves
    /// the next one.
    fn learn<R: Runtime>(
        &self,
        to: &Address,
    ) -> impl Fn(io::Result<Vec<SocketAddr>>) -> Result<(), Failure> + Send + Sync + 'static {
        let cache = Arc::clone(&self.cache);
        let restriction = Arc::clone(&self.restriction);
        let to = to.clone();
        let resolve_interval = self.resolve_interval;
        move |resolved| {
            let mut addresses = resolved.map_err(Failure::of_lookup)?;
            if addresses.is_empty() {
                let error = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
                return Err(Failure::Unresolved(error));
            }
            restriction.retain(&to, &mut addresses)?;
            lock(&cache).learn(&to, addresses, R::now() + resolve_interval);
            Ok(())
        }
    }

    /// Returns the cached addresses of `name`, however old.
    pub(crate) fn cached(&self, name: &Address) -> Vec<SocketAddr> {
        self.cache().names.get(name).map(|name| name.addresses.clone()).unwrap_or_default()
    }

    /// Returns the cached addresses of `name` that lead only to this node.
    pub(crate) fn own_among(&self, name: &Address) -> Vec<SocketAddr> {
        let mut addresses = self.cached(name);
        let (cache, now) = (self.cache(), self.clock.system_now());
        addresses.retain(|address| cache.counts_as_own(now, *address));
        addresses
    }

    /// Caches the addresses that `name` had in an earlier run. They are expired, so they serve only until a lookup succeeds.
    pub(crate) fn restore(&self, name: &Address, mut addresses: Vec<SocketAddr>) {
        let is_allowed = !addresses.is_empty() && self.restriction.retain(name, &mut addresses).is_ok();

        let mut cache = self.cache();
        if is_allowed && !cache.names.contains_key(name) {
            cache.learn(name, addresses, self.clock.system_now());
        }
    }

    /// Counts a failed dial of `to`. Once there were enough to try all its addresses, the next dial resolves it again.
    pub(crate) fn distrust(&self, to: &Address) {
        self.cache().distrust(self.clock.system_now(), to);
    }

    /// Records that this node now advertises `new`. `old` stops counting as its own address, unless it equals
    /// `listens`, because another node may take it over.
    pub(crate) fn advertises(&self, old: &Address, new: &Address, listens: SocketAddr) {
        let mut cache = self.cache();
        if let Some(old) = old.to_socket_addr().filter(|old| canonical(*old) != canonical(listens)) {
            cache.own.remove(&canonical(old));
        }
        if let Some(new) = new.to_socket_addr() {
            cache.add_own(new);
        }
    }

    /// Returns whether `address` is one where this node listens, or that it advertises.
    pub(crate) fn is_own(&self, address: &Address) -> bool {
        let Some(address) = address.to_socket_addr() else { return false };
        matches!(self.cache().own.get(&canonical(address)), Some(OwnAddress::Always))
    }

    /// Returns whether `to` is, or resolves to, an address that is not known to lead only to this node.
    pub(crate) fn may_lead_elsewhere(&self, to: &Address) -> bool {
        let now = self.clock.system_now();
        match to.to_socket_addr() {
            Some(address) => !self.cache().counts_as_own(now, address),
            None => !self.cache().others(now, to).is_empty(),
        }
    }

    /// Records that `address` leads only to this node, so that it is skipped for a while.
    pub(crate) fn reached_itself(&self, address: SocketAddr) {
        self.cache().reached_itself(self.clock.system_now(), address);
    }

    /// Records that another node answered at `address`, so that the address is no longer skipped.
    pub(crate) fn reached_another(&self, address: SocketAddr) {
        self.cache().reached_another(address);
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        lock(&self.cache)
    }
}

fn lock(cache: &Mutex<Cache>) -> MutexGuard<'_, Cache> {
    cache.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Cache {
    names: LiteMap<Address, Name>,
    own: LiteMap<SocketAddr, OwnAddress>,
    first_rotation: usize,
}

/// One of this node's own addresses.
#[derive(Clone, Copy)]
enum OwnAddress {
    /// The node listens there, or advertises the address.
    Always,
    /// A dial to the address reached this node, so the address is skipped until `again`. `wait` is the current
    /// back-off.
    Until { again: Instant, wait: Duration },
}

struct Name {
    addresses: Vec<SocketAddr>,
    fresh_until: Instant,
    rotation: usize,
    /// The number of failed dials since the last lookup.
    failures: usize,
}

impl Cache {
    fn fresh_until(&self, name: &Address) -> Option<Instant> {
        self.names.get(name).map(|name| name.fresh_until)
    }

    /// Returns the addresses of a name to try, without this node's own, and advances the rotation. The result may be
    /// empty.
    fn next(&mut self, now: Instant, name: &Address) -> Vec<SocketAddr> {
        let addresses = self.others(now, name);
        if !addresses.is_empty()
            && let Some(name) = self.names.get_mut(name)
        {
            name.rotation = name.rotation.wrapping_add(1);
        }
        addresses
    }

    /// Like [`next`](Cache::next), without advancing the rotation.
    fn others(&self, now: Instant, name: &Address) -> Vec<SocketAddr> {
        let Some(name) = self.names.get(name) else { return Vec::new() };
        let mut addresses = name.addresses.clone();
        addresses.retain(|address| !self.counts_as_own(now, *address));
        spread(&addresses, name.rotation, MAX_ADDRESSES_PER_DIAL)
    }

    fn counts_as_own(&self, now: Instant, address: SocketAddr) -> bool {
        match self.own.get(&canonical(address)) {
            Some(OwnAddress::Always) => true,
            Some(OwnAddress::Until { again, .. }) => now < *again,
            None => false,
        }
    }

    fn learn(&mut self, name: &Address, mut addresses: Vec<SocketAddr>, fresh_until: Instant) {
        // Resolvers shuffle their answers. Sort them, so that the rotation visits every address.
        compact::sort_by(&mut addresses, Ord::cmp);
        addresses.dedup();

        if addresses.len() > MAX_ADDRESSES {
            // Each node keeps a different subset. If all kept the first addresses, no node would dial the last ones.
            addresses = spread(&addresses, self.first_rotation, MAX_ADDRESSES);
        }

        let rotation = self.names.get(name).map_or(self.first_rotation, |cached| cached.rotation);
        if self.names.len() >= MAX_NAMES && !self.names.contains_key(name) {
            let oldest = self.names.iter().min_by_key(|(_, name)| name.fresh_until).map(|(name, _)| name.clone());
            if let Some(oldest) = oldest {
                self.names.remove(&oldest);
            }
        }
        self.names.insert(name.clone(), Name { addresses, fresh_until, rotation, failures: 0 });
    }

    fn trust(&mut self, name: &Address, fresh_until: Instant) {
        if let Some(name) = self.names.get_mut(name) {
            name.fresh_until = fresh_until;
        }
    }

    fn distrust(&mut self, now: Instant, name: &Address) {
        let Some(name) = self.names.get_mut(name) else { return };
        name.failures = name.failures.saturating_add(1);
        if name.failures >= name.addresses.len().div_ceil(MAX_ADDRESSES_PER_DIAL) {
            name.fresh_until = now;
        }
    }

    fn add_own(&mut self, address: SocketAddr) {
        if self.own.len() < MAX_OWN_ADDRESSES {
            self.own.insert(canonical(address), OwnAddress::Always);
        }
    }

    fn reached_itself(&mut self, now: Instant, address: SocketAddr) {
        let address = canonical(address);
        let wait = match self.own.get(&address) {
            Some(OwnAddress::Always) => return,
            Some(OwnAddress::Until { wait, .. }) => (*wait * 2).min(MAX_OWN_BACKOFF),
            None if self.own.len() >= MAX_OWN_ADDRESSES => return,
            None => MIN_OWN_BACKOFF,
        };
        self.own.insert(address, OwnAddress::Until { again: now + wait, wait });
    }

    fn reached_another(&mut self, address: SocketAddr) {
        let address = canonical(address);
        if matches!(self.own.get(&address), Some(OwnAddress::Until { .. })) {
            self.own.remove(&address);
        }
    }
}

/// Picks up to `count` of the sorted addresses at even distances, from the one at `first` on. Neighbours often share a
/// zone, and fail together.
fn spread(addresses: &[SocketAddr], first: usize, count: usize) -> Vec<SocketAddr> {
    let len = addresses.len();
    let count = count.min(len);
    (0..count).map(|step| addresses[(first % len + step * len / count) % len]).collect()
}

/// The interface of a link-local address.
fn interface_of(address: SocketAddr) -> Option<u32> {
    match address {
        SocketAddr::V6(v6) if v6.ip().is_unicast_link_local() && v6.scope_id() != 0 => Some(v6.scope_id()),
        _ => None,
    }
}

/// Converts an IPv4-mapped IPv6 address to IPv4.
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn cache(first_rotation: usize) -> Cache {
        Cache { names: LiteMap::new(), own: LiteMap::new(), first_rotation }
    }

    fn service() -> Address {
        Address::new("nodes.example", 7000)
    }

    fn node(number: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, number], 7000))
    }

    fn firsts(cache: &mut Cache, count: usize) -> Vec<Option<SocketAddr>> {
        (0..count).map(|_| cache.next(Instant::now(), &service()).first().copied()).collect()
    }

    #[test]
    fn addresses_rotate_even_when_the_resolver_shuffles_them() {
        let mut cache = cache(4);
        let mut firsts = Vec::new();
        for shuffled in [[1, 2, 3], [3, 1, 2], [2, 3, 1]] {
            cache.learn(&service(), shuffled.map(node).to_vec(), Instant::now());
            firsts.push(cache.next(Instant::now(), &service())[0]);
        }
        assert_eq!(firsts, [node(2), node(3), node(1)], "the rotation starts at first_rotation");
    }

    #[test]
    fn successive_dials_cover_all_addresses_a_few_each() {
        let mut cache = cache(0);
        cache.learn(&service(), (1..=9).map(node).collect(), Instant::now());
        assert_eq!(cache.next(Instant::now(), &service()), [1, 2, 3, 4, 5, 6, 7, 8].map(node));
        assert_eq!(cache.next(Instant::now(), &service()), [2, 3, 4, 5, 6, 7, 8, 9].map(node));
        assert_eq!(firsts(&mut cache, 7), [3, 4, 5, 6, 7, 8, 9].map(|number| Some(node(number))));
    }

    #[test]
    fn name_is_resolved_again_once_all_its_addresses_have_failed() {
        for count in [1, 8, 9, 100, 250] {
            let mut cache = cache(7);
            let now = Instant::now();
            let mut untried: Vec<_> = (1..=count).map(node).collect();
            cache.learn(&service(), untried.clone(), now + HOUR);

            while !untried.is_empty() {
                assert_eq!(cache.fresh_until(&service()), Some(now + HOUR), "{count} addresses");
                let tried = cache.next(now, &service());
                untried.retain(|address| !tried.contains(address));
                cache.distrust(now, &service());
            }
            assert_eq!(cache.fresh_until(&service()), Some(now), "{count} addresses");
        }
    }

    #[test]
    fn own_addresses_are_skipped_in_any_notation() {
        let mut cache = cache(0);
        cache.learn(&service(), vec![node(1), "[::ffff:10.0.0.2]:7000".parse().unwrap(), node(3)], Instant::now());
        cache.add_own(node(2));
        assert_eq!(firsts(&mut cache, 4), [1, 3, 1, 3].map(|number| Some(node(number))));
        cache.add_own("[::ffff:10.0.0.1]:7000".parse().unwrap());
        cache.add_own(SocketAddr::from(([10, 0, 0, 3], 7001)));
        assert_eq!(firsts(&mut cache, 2), [Some(node(3)), Some(node(3))], "another port is another node");
        cache.add_own(node(3));
        assert_eq!(firsts(&mut cache, 1), [None]);
    }

    #[test]
    fn link_local_dial_uses_the_local_interface() {
        let names =
            |own: &str| Names::new(Clock::start(Instant::now, || Duration::ZERO), HOUR, [own.parse().unwrap()], 0);
        let dialled = |own: &str, to: &str| -> Vec<String> {
            names(own).on_own_link(to.parse().unwrap()).iter().map(SocketAddr::to_string).collect()
        };
        assert_eq!(dialled("[fe80::1%3]:1", "[fe80::2%7]:1"), ["[fe80::2%3]:1", "[fe80::2%7]:1"]);
        assert_eq!(dialled("[fe80::1%3]:1", "[fe80::2]:1"), ["[fe80::2%3]:1"]);
        assert_eq!(dialled("[fe80::1%3]:1", "[fe80::2%3]:1"), ["[fe80::2%3]:1"]);
        assert_eq!(dialled("[fe80::1%3]:1", "[2001:db8::2]:1"), ["[2001:db8::2]:1"]);
        assert_eq!(dialled("10.0.0.1:1", "[fe80::2%7]:1"), ["[fe80::2%7]:1"], "the node has no link-local address");
    }

    #[test]
    fn address_leading_to_self_is_retried_with_backoff() {
        let mut cache = cache(0);
        let mut now = Instant::now();
        cache.add_own(node(2));
        cache.learn(&service(), vec![node(1), node(2)], now + HOUR);
        for secs in [8, 16, 32, 64, 64] {
            cache.reached_itself(now, node(1));
            cache.reached_itself(now, node(2));
            assert_eq!(cache.next(now + Duration::from_secs(secs - 1), &service()), []);
            now += Duration::from_secs(secs);
            assert_eq!(cache.next(now, &service()), [node(1)], "the listening address stays excluded");
        }
        cache.reached_itself(now, node(1));
        cache.reached_another(node(1));
        assert_eq!(cache.next(now, &service()), [node(1)]);
        cache.reached_itself(now, node(1));
        assert_eq!(cache.next(now + MIN_OWN_BACKOFF, &service()), [node(1)], "the back-off starts over");
    }

    #[test]
    fn stored_resolver_results_are_bounded() {
        let mut cache = cache(0);
        let start = Instant::now();
        for number in 0..=MAX_NAMES {
            let name = Address::new(format!("node{number}.example"), 7000);
            cache.learn(&name, vec![node(1)], start + HOUR + Duration::from_nanos(number as u64));
        }
        assert_eq!(cache.names.len(), MAX_NAMES);
        assert!(cache.fresh_until(&Address::new("node0.example", 7000)).is_none(), "the oldest name is evicted");
        assert!(cache.fresh_until(&Address::new("node1.example", 7000)).is_some());

        let many = (0..=u16::try_from(MAX_ADDRESSES).unwrap()).map(|port| SocketAddr::from(([10, 0, 0, 1], port)));
        cache.learn(&service(), many.clone().collect(), start + HOUR);
        assert_eq!(cache.names[&service()].addresses.len(), MAX_ADDRESSES);
        many.for_each(|address| cache.add_own(address));
        assert_eq!(cache.own.len(), MAX_OWN_ADDRESSES);
    }
}
