//! Finds and follows the address for which `{ip}` stands.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tidings_services::internal::Warning;
use tidings_tokio::internal::Advertise;
use tidings_tokio::{Address, Cluster, Tokio};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

use super::addresses::{Resolved, is_own};
use super::impairment::{Cause, Impairment};
use crate::agent::Settings;
use crate::agent::resolver::Resolver;

const REFRESH: Duration = Duration::from_secs(1);
/// The same while the answer comes from working name servers, to spare them.
const REFRESH_BY_DNS: Duration = Duration::from_secs(10);

/// What is known of this host's address. It is empty until the first attempt has ended.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Found {
    pub(super) ip: Option<IpAddr>,
    pub(super) impairment: Option<Impairment>,
    /// Whether the address comes from the advertised name, and is on no interface of this host.
    pub(super) is_foreign: bool,
}

impl Found {
    /// A foreign address is right behind NAT, so it is used, and does not count as an impairment.
    fn notice(&self) -> Option<Warning> {
        let ip = self.ip.filter(|_| self.is_foreign)?;
        let text = format!(
            "the advertised name resolves to {ip}, which is on no interface of this host, so checks with {{ip}} may \
             probe and publish another host"
        );
        let advice = "correct the name's record; behind NAT, set advertise to that IP address";
        Some(Warning::new("check-foreign-address", text, None, advice))
    }
}

/// Does nothing until a check needs the address.
pub(super) struct HostIp {
    finder: Finder,
    found: OnceLock<watch::Receiver<Found>>,
}

/// The settings serve until the node has started.
#[derive(Clone)]
struct Finder {
    // The driver hides this type, so rustdoc cannot link to it.
    #[doc(hidden)]
    advertise: Advertise,
    listen: SocketAddr,
    seeds: Vec<Address>,
    cluster: Arc<OnceLock<Cluster>>,
    resolver: Arc<Resolver>,
}

impl HostIp {
    pub(super) fn new(settings: &Settings, cluster: Arc<OnceLock<Cluster>>, resolver: Arc<Resolver>) -> HostIp {
        let port = settings.node.listen.port();
        let finder = Finder {
            advertise: settings
                .node
                .advertise
                .clone()
                .unwrap_or_else(|| Advertise::Address(settings.node.listen.clone())),
            listen: settings.node.listen.to_socket_addr().unwrap_or((Ipv4Addr::LOCALHOST, port).into()),
            seeds: settings.node.seeds.iter().filter_map(|seed| Address::parse_seed(seed, Some(port)).ok()).collect(),
            cluster,
            resolver,
        };
        HostIp { finder, found: OnceLock::new() }
    }

    /// Returns a receiver that wakes after the first attempt, and whenever the address changes.
    pub(super) fn subscribe(&self) -> watch::Receiver<Found> {
        let start = || {
            let (sender, receiver) = watch::channel(Found::default());
            tokio::spawn(self.finder.clone().follow(sender));
            receiver
        };
        self.found.get_or_init(start).clone()
    }

    pub(super) fn notice(&self) -> Option<Warning> {
        self.found.get()?.borrow().notice()
    }
}

impl Finder {
    async fn follow(mut self, sender: watch::Sender<Found>) {
        loop {
            if let Some(cluster) = self.cluster.get() {
                self.advertise = Advertise::Address(cluster.id().gossip_advertise_addr().clone());
                self.listen = cluster.local_addr();
                self.seeds = cluster.seeds().into_iter().map(|seed| seed.address).collect();
            }

            let Found { ip, impairment, is_foreign } = self.find().await;
            let is_name = matches!(&self.advertise, Advertise::Address(own) if own.to_socket_addr().is_none());
            let pause = if is_name && impairment.is_none() { REFRESH_BY_DNS } else { REFRESH };
            sender.send_if_modified(|found| {
                let ip = ip.or(found.ip);
                let is_news = found.ip != ip || *found == Found::default();
                let before = std::mem::replace(found, Found { ip, impairment, is_foreign }).notice();
                if let Some(notice) = found.notice().filter(|notice| Some(notice) != before.as_ref()) {
                    warn!("{}; {}", notice.text, notice.advice);
                }
                is_news
            });

            sleep(pause).await;
        }
    }

    async fn find(&self) -> Found {
        let name = match &self.advertise {
            Advertise::Address(own) => match own.to_socket_addr() {
                Some(own) => return Found { ip: Some(own.ip()), ..Found::default() },
                None => Some(self.resolver.resolve(own.host())),
            },
            _ => None,
        };
        let seeds = self.seeds.iter().filter(|seed| seed.srv_name().is_none());
        let lookups: Vec<_> = seeds.map(|seed| (self.resolver.resolve(seed.host()), seed.port())).collect();

        let mut impairment = None;
        if let Some(name) = name {
            let resolved = Resolved::new(&name.await, false);
            // Name servers rotate their answers, so the order must not decide.
            let rank =
                |ip: &IpAddr| (*ip != self.listen.ip(), ip.is_ipv4() != self.listen.is_ipv4(), !is_own(*ip), *ip);
            if let Some(ip) = resolved.all().filter(is_for_other_hosts).min_by_key(rank) {
                return Found { ip: Some(ip), impairment: resolved.impairment_at(ip), is_foreign: !is_own(ip) };
            }
            impairment = resolved.impairment;
        }

        let mut seeds = Vec::new();
        for (lookup, port) in lookups {
            let seed = lookup.await;
            let resolved = Resolved::new(&seed, false);
            seeds.extend(resolved.all().map(|ip| SocketAddr::new(ip, port)));
            // A seed that was retired hinders no check.
            impairment = impairment.or(resolved.impairment.filter(|_| seed.denied_since.is_none()));
        }
        match self.advertise.host_ip::<Tokio>(self.listen, &seeds) {
            Ok(ip) => Found { ip: Some(ip), impairment, is_foreign: false },
            Err(error) => {
                let reason = format!("this host's address is unknown ({error})");
                Found { ip: None, impairment: Some(Impairment::new(Cause::Address, reason)), is_foreign: false }
            }
        }
    }
}

/// Many hosts resolve their own name to a loopback or link-local address.
fn is_for_other_hosts(ip: &IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    }
}
