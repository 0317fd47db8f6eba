//! Tells whether a member is on another host, where its loopback addresses are out of this node's reach.
//!
//! A member shares this host if it is this node, or gossips on loopback or on one of this host's addresses. In doubt it
//! is taken to, since a wrong guess would withhold a service that works.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use event_listener::Event;
use tidings_driver::{Address, AnyCluster, Member, Runtime};

use crate::keys::is_loopback;
use crate::keys::offers::{Claim, instance_offers};

/// The most host names that are looked up.
const MAX_NAMES: usize = 4_096;
/// How often this host's addresses are read again, and the names looked up again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the lists are updated while many names still wait for their lookup.
const BATCH_TIME: Duration = Duration::from_secs(1);

const OUT_OF_REACH: &str = "it is a loopback address of another host; publish one that other hosts can call";

/// Knows which members share this host. It holds no handle to the node, so a group's condition may keep it.
pub struct Locality {
    own_name: String,
    hosts: Mutex<Hosts>,
    has_new_name: Event,
}

#[derive(Default)]
struct Hosts {
    /// What this node advertises.
    own: String,
    /// Empty if the runtime cannot tell.
    own_ips: Vec<IpAddr>,
    /// The last addresses of the host names at which members with loopback addresses gossip.
    names: BTreeMap<String, Vec<IpAddr>>,
    to_look_up: Vec<String>,
}

impl Locality {
    /// Knows this host's present addresses. Only the locality of a catalogue looks up host names.
    pub fn new<R: Runtime>(cluster: &AnyCluster) -> Locality {
        let locality =
            Locality { own_name: cluster.name().to_owned(), hosts: Mutex::default(), has_new_name: Event::new() };
        locality.read_own_host::<R>(cluster);
        locality
    }

    /// Returns what a member says about its instances, as far as that holds for this node.
    pub(crate) fn offers<'a>(&self, member: &'a Member, only: Option<&str>) -> BTreeMap<(String, &'a str), Claim<'a>> {
        let mut offers = instance_offers(member, only);
        for offer in offers.values_mut() {
            if matches!(offer, Claim::Address(address) if !self.can_call(member, address)) {
                *offer = Claim::Invalid(OUT_OF_REACH);
            }
        }
        offers
    }

    /// Returns whether an address that `member` publishes leads to that member from here.
    pub fn can_call(&self, member: &Member, address: &Address) -> bool {
        let gossip = member.address();
        !is_loopback(address) || member.name() == self.own_name || is_loopback(gossip) || !self.is_other_host(gossip)
    }

    fn is_other_host(&self, gossip: &Address) -> bool {
        let hosts = &mut *self.lock();
        if gossip.host().eq_ignore_ascii_case(&hosts.own) {
            return false;
        }
        if let Some(socket) = gossip.to_socket_addr() {
            return hosts.are_foreign(&[socket.ip()]);
        }
        if let Some(ips) = hosts.names.get(gossip.host()) {
            return hosts.are_foreign(ips);
        }

        if hosts.names.len() < MAX_NAMES {
            hosts.names.insert(gossip.host().to_owned(), Vec::new());
            hosts.to_look_up.push(gossip.host().to_owned());
            self.has_new_name.notify(1);
        }
        false
    }

    /// Looks up names and follows this host's addresses for ever. Calls `apply` when a verdict may have changed.
    pub(crate) async fn keep_current<R: Runtime, F: Future<Output = ()>>(
        &self,
        cluster: &AnyCluster,
        apply: impl Fn() -> F,
    ) {
        let mut next_refresh = R::now() + REFRESH_INTERVAL;
        loop {
            let has_new_name = self.has_new_name.listen();
            let mut has_changed = false;
            let batch_end = R::now() + BATCH_TIME;
            while R::now() < batch_end {
                let Some(name) = self.lock().to_look_up.pop() else { break };
                has_changed |= self.look_up::<R>(name).await;
            }

            let is_idle = self.lock().to_look_up.is_empty();
            if is_idle
                && !has_changed
                && R::timeout(next_refresh.saturating_duration_since(R::now()), has_new_name).await.is_none()
            {
                has_changed = self.read_own_host::<R>(cluster);
                self.renew_names(cluster);
                next_refresh = R::now() + REFRESH_INTERVAL;
            }
            if has_changed {
                apply().await;
            }
        }
    }

    /// Returns whether the verdict has changed. A lookup that fails leaves the last one.
    async fn look_up<R: Runtime>(&self, name: String) -> bool {
        let Some(Ok(found)) = R::timeout(LOOKUP_TIMEOUT, R::resolve(&name, 0)).await else { return false };
        let ips: Vec<_> = found.iter().map(|socket| socket.ip()).collect();

        let mut hosts = self.lock();
        let is_foreign = hosts.are_foreign(&ips);
        let last = hosts.names.insert(name, ips).unwrap_or_default();
        is_foreign != hosts.are_foreign(&last)
    }

    /// Returns whether this host's addresses have changed.
    fn read_own_host<R: Runtime>(&self, cluster: &AnyCluster) -> bool {
        let own = cluster.id().gossip_advertise_addr().host().to_owned();
        let interfaces = R::interfaces().unwrap_or_default();
        let ips: Vec<_> = interfaces.into_iter().map(|(_, ip)| ip.to_canonical()).collect();

        let mut hosts = self.lock();
        let has_changed = hosts.own != own || hosts.own_ips != ips;
        hosts.own = own;
        hosts.own_ips = ips;
        has_changed
    }

    /// Drops the names that no member has any more, and queues the others.
    fn renew_names(&self, cluster: &AnyCluster) {
        if self.lock().names.is_empty() {
            return;
        }
        let snapshot = cluster.snapshot();
        let in_use: BTreeSet<_> = snapshot.members.iter().map(|member| member.address().host()).collect();

        let hosts = &mut *self.lock();
        hosts.names.retain(|name, _| in_use.contains(&**name));
        hosts.to_look_up = hosts.names.keys().cloned().collect();
    }

    fn lock(&self) -> MutexGuard<'_, Hosts> {
        self.hosts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Hosts {
    fn are_foreign(&self, ips: &[IpAddr]) -> bool {
        // Behind NAT, the advertised address is on no interface.
        let is_own = |ip: IpAddr| ip.is_loopback() || self.own_ips.contains(&ip) || self.own.parse() == Ok(ip);
        !self.own_ips.is_empty() && !ips.is_empty() && !ips.iter().any(|ip| is_own(ip.to_canonical()))
    }
}

/// Returns the services in which a member has an instance with a loopback address.
pub(crate) fn loopback_services(member: &Member) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for ((name, _), offer) in instance_offers(member, None) {
        if matches!(&offer, Claim::Address(address) if is_loopback(address)) {
            names.insert(name);
        }
    }
    names
}
