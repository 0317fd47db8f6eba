//! The DNS server, which answers for services and members. It never recurses.
//!
//! [`protocol`] turns a query into its response without any I/O. [`sockets`] carries both over UDP and TCP.
//!
//! Answers have the addresses of the host names that members publish. A CNAME would not do: a name can have only one,
//! and glibc does not follow it. A name from a query is never looked up.

mod metrics;
mod protocol;
mod sockets;
mod udp;

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use fastrand::Rng;
use tidings_services::internal::{Catalogue, Instances, Lookup};
use tidings_tokio::Address;
use tokio::time::{Instant, sleep};

use self::metrics::Counters;
use self::protocol::{Directory, Kind, Response, Transport, Zone};
use self::sockets::Sockets;
use super::AgentError;
use super::config::DnsSettings;
use super::resolver::{MAX_LOOKUPS, Resolver};

/// The most file descriptors that the server has open.
pub(super) const MAX_DESCRIPTORS: usize = sockets::MAX_CONNECTIONS + MAX_LOOKUPS + 3;
/// The pauses of a query that waits for the lookup of a host name, in milliseconds. Together they stay below the
/// second after which many clients ask again.
const WAIT_FOR_HOSTS_MS: [u64; 8] = [2, 5, 10, 20, 50, 100, 200, 400];
/// How often the instances are searched for new host names.
const PREPARE_INTERVAL: Duration = Duration::from_secs(5);

/// A DNS server whose sockets are open.
pub(super) struct Dns {
    sockets: Sockets,
    zone: Zone,
    resolver: Arc<Resolver>,
    /// Empty until the server runs.
    catalogue: OnceLock<Catalogue>,
    counters: Counters,
}

impl Dns {
    /// Opens the sockets, if the settings have an address. Queries queue up until [`serve`](Dns::serve) runs.
    pub(super) async fn bind(settings: &DnsSettings, resolver: Arc<Resolver>) -> Result<Option<Arc<Dns>>, AgentError> {
        let Some(address) = settings.listen else { return Ok(None) };
        let failed = |source| AgentError::Dns { address, source };

        let zone = Zone::new(settings.labels(), settings.ttl).map_err(|error| failed(std::io::Error::other(error)))?;
        let sockets = Sockets::bind(address).await.map_err(failed)?;
        Ok(Some(Arc::new(Dns { sockets, zone, resolver, catalogue: OnceLock::new(), counters: Counters::default() })))
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.sockets.address
    }

    /// Answers queries until it is dropped.
    pub(super) async fn serve(self: Arc<Self>, catalogue: Catalogue) {
        self.catalogue.get_or_init(|| catalogue.clone());
        let prepare = async {
            loop {
                sleep(PREPARE_INTERVAL).await;
                self.resolver.prepare(catalogue.host_names(), Instant::now()).await;
            }
        };
        let responder = Responder { dns: Arc::clone(&self), catalogue: catalogue.clone() };
        tokio::join!(self.sockets.serve(&responder), prepare);
    }
}

/// Answers queries from the present state of the cluster.
#[derive(Clone)]
struct Responder {
    dns: Arc<Dns>,
    catalogue: Catalogue,
}

/// The response to a query, as far as it is known at the moment.
struct Draft {
    response: Option<Response>,
    /// Whether it should wait for the lookup of a new or stale host name.
    is_incomplete: bool,
}

impl Responder {
    fn draft(&self, query: &[u8], transport: Transport) -> Draft {
        let mut view = View { responder: self, is_incomplete: false };
        let response = protocol::respond(query, transport, &self.dns.zone, &mut view, &mut Rng::new());
        Draft { response, is_incomplete: view.is_incomplete }
    }

    /// Gives the lookups that `draft` lacks a short time to finish.
    async fn complete(&self, mut draft: Draft, query: &[u8], transport: Transport) -> Draft {
        for pause in WAIT_FOR_HOSTS_MS {
            if !draft.is_incomplete {
                break;
            }
            sleep(Duration::from_millis(pause)).await;
            draft = self.draft(query, transport);
        }
        draft
    }

    /// Counts the response, and returns the bytes to send, if any.
    fn finish(&self, draft: Draft) -> Option<Vec<u8>> {
        self.dns.counters.count(draft.response.as_ref());
        draft.response.map(|response| response.bytes)
    }
}

/// What one query sees of the cluster.
struct View<'a> {
    responder: &'a Responder,
    is_incomplete: bool,
}

impl Directory for View<'_> {
    fn service(&self, name: &str) -> Lookup<Instances> {
        self.responder.catalogue.service(name)
    }

    fn member(&self, name: &str) -> Lookup<Address> {
        match self.responder.catalogue.member(name) {
            Lookup::Found(member) => Lookup::Found(member.address().clone()),
            Lookup::Unknown => Lookup::Unknown,
            Lookup::NoAnswer => Lookup::NoAnswer,
        }
    }

    fn is_parent(&self, kind: Kind, name: &str) -> bool {
        match kind {
            Kind::Service => self.responder.catalogue.has_service_below(name),
            Kind::Member => self.responder.catalogue.has_member_below(name),
        }
    }

    fn host(&mut self, name: &str) -> Option<Arc<[IpAddr]>> {
        let now = Instant::now();
        let host = self.responder.dns.resolver.published(name, now);
        self.is_incomplete |= host.is_pending(now);
        host.addresses(now)
    }
}
