//! Offering and finding services from a program, on the agent's registry and catalogue.

pub(crate) mod error;
pub(crate) mod found;
pub(crate) mod node_slot;
pub(crate) mod offer;
pub(crate) mod offers;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tidings_driver::{Cluster, IntoAddress, Runtime};

use self::error::ServiceError;
use self::found::Service;
use self::offer::Offer;
use self::offers::Publisher;
use crate::catalogue::Catalogue;
use crate::keys::{DEFAULT_ID, check_id, check_name_to_find, check_name_to_offer};

/// The same as an agent's default hold.
const DEFAULT_HOLD: Duration = Duration::from_hours(1);

/// Offers and finds services through a node, together with agents and Python programs.
///
/// Clone it, and use it from any thread. It keeps its node running, and so do its offers and found services, which may
/// outlive it. All `Services` of one node share their offers.
#[derive(Clone)]
pub struct Services {
    offers: Arc<Publisher>,
    catalogue: Catalogue,
}

impl Services {
    /// Returns the services of `node`, with a [hold](Services::with_hold) of an hour, like an agent's.
    ///
    /// # Panics
    ///
    /// It spawns tasks, so on tokio it panics outside the runtime. No other method needs the runtime.
    #[must_use]
    pub fn new<R: Runtime>(node: &Cluster<R>) -> Services {
        Services::with_hold(node, DEFAULT_HOLD)
    }

    /// Like [`new`](Services::new). If all members of a found service seem to have ended, their instances stay listed
    /// for at most `hold`, since perhaps only gossip has failed. [`Group::hold`](tidings_driver::Group::hold) has the
    /// rules. Zero holds none.
    ///
    /// # Panics
    ///
    /// The same as for `new`.
    #[must_use]
    pub fn with_hold<R: Runtime>(node: &Cluster<R>, hold: Duration) -> Services {
        Services { offers: Publisher::of(node), catalogue: Catalogue::on_request(node, hold) }
    }

    /// Offers the service `name` at `address`, until the offer is dropped. Clients call at once, so listen first.
    ///
    /// The name has parts of `a-z`, `0-9`, `_` and `-`, with dots between them. An unspecified IP address, as that of a
    /// listener on `0.0.0.0`, stands for the node's advertised host, also after the node has moved. The instance has the
    /// id `default`.
    ///
    /// # Errors
    ///
    /// Fails if the name or the address is invalid, if the node offers this instance already or has set the service's
    /// keys itself, or if the node is at a limit or has stopped. Nothing has changed then.
    pub fn offer<Via>(&self, name: &str, address: impl IntoAddress<Via>) -> Result<Offer, ServiceError> {
        self.offer_instance(name, DEFAULT_ID, address)
    }

    /// Like [`offer`](Services::offer), for one of up to 64 instances of a service on this node. The `id` has 1 to 63
    /// characters of `a-z`, `0-9`, `_` and `-`.
    ///
    /// # Errors
    ///
    /// The same as for `offer`, and also if the id is invalid.
    pub fn offer_instance<Via>(
        &self,
        name: &str,
        id: &str,
        address: impl IntoAddress<Via>,
    ) -> Result<Offer, ServiceError> {
        check_name_to_offer(name).map_err(ServiceError::Name)?;
        check_id(id).map_err(ServiceError::Id)?;
        let address = address.into_address().map_err(|error| ServiceError::Address(error.to_string()))?;
        Offer::new(&self.offers, name, id, address)
    }

    /// Follows the service `name`, in any ASCII letter case, until the result is dropped. Nobody has to offer it yet.
    ///
    /// This reads all members, so call it once, and [`load`](Service::load) for each request.
    ///
    /// One `Services` follows up to 1,024 services. A further one logs a warning, and its list stays
    /// [inconclusive](crate::Instances::is_inconclusive) until up to 30 s after another has been dropped.
    ///
    /// # Errors
    ///
    /// Fails if the name, in lower case, is not one that [`offer`](Services::offer) takes.
    pub fn find(&self, name: &str) -> Result<Service, ServiceError> {
        check_name_to_find(name).map_err(ServiceError::Name)?;
        Ok(Service::new(self.catalogue.request(name)))
    }
}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Services").field("node", &self.catalogue.own_name()).finish_non_exhaustive()
    }
}
