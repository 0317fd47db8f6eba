//! One instance that a program offers.

use std::fmt;
use std::net::Ipv6Addr;
use std::sync::Arc;
use std::time::Duration;

use tidings_driver::{Address, Dialect, MAX_COPIES};

use super::error::ServiceError;
use super::offers::{Key, Publisher, shortened};
use crate::registry::ending::Ending;

/// A drain counts its waits in steps of this length.
const STEP: Duration = Duration::from_secs(1);
/// How long a drain waits for members to confirm it.
const STEPS_TO_CONFIRM: u32 = 3;
/// How long it then waits for requests that are under way. A connection whose first two SYNs are lost arrives this late.
const STEPS_TO_CONNECT: u32 = 3;

/// An instance of a service that this node offers; see [`Services::offer`](crate::Services::offer).
///
/// It gets requests unless it [fails](Offer::fail) or is [drained](Offer::drain). The two are independent, so a health
/// check that recovers does not undo a drain.
///
/// Dropping the offer withdraws it. If it is dropped by a panic or while it fails, and is not drained, agents report it as
/// *lapsed* until another instance takes its place. So call `fail` before you return an error.
///
/// To stop without a failed request: await `drain`, finish the open requests, and then let the node leave.
#[must_use = "an offer is withdrawn when it is dropped"]
pub struct Offer {
    offers: Arc<Publisher>,
    key: Key,
    address: Address,
    /// Another offer may have its key by the time that it is dropped.
    has_ended: bool,
}

impl Offer {
    pub(super) fn new(offers: &Arc<Publisher>, name: &str, id: &str, address: Address) -> Result<Offer, ServiceError> {
        let key = (name.to_owned(), id.to_owned());
        // The host of a pair such as `("[::]", 80)` still has its brackets.
        let address = match address.host().strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(host) if host.parse::<Ipv6Addr>().is_ok() => Address::new(host, address.port()),
            _ => address,
        };
        offers.add(&key, address.clone())?;
        Ok(Offer { offers: Arc::clone(offers), key, address, has_ended: false })
    }

    /// The address that clients get, with the node's advertised host in place of an unspecified one.
    #[must_use]
    pub fn address(&self) -> Address {
        self.offers.on_this_host(&self.address)
    }

    /// Stops new requests until [`recover`](Offer::recover). Agents count the instance as failing, and show the first 200
    /// characters of `reason`. Each new reason causes gossip, so leave out times and counts.
    pub fn fail(&self, reason: &str) {
        self.offers.fail(&self.key, reason);
    }

    /// Ends a failure, if there is one.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped, or its other keys have left no room for the address.
    pub fn recover(&self) -> Result<(), ServiceError> {
        self.offers.recover(&self.key).map_err(ServiceError::Write)
    }

    /// Stops new requests until [`undrain`](Offer::undrain), and waits until the other members have had time to hear. Keep
    /// serving meanwhile. Agents count the instance as drained, and show the first 200 characters of `reason`.
    ///
    /// The future returns whether any member has confirmed the drain. If none has, this node is alone, cut off or has
    /// stopped, and clients that it cannot reach may [hold](crate::Services::with_hold) the instance.
    ///
    /// It waits up to 3 s for six members to confirm, or all if there are fewer. It then gives gossip and the requests
    /// under way 3 s, or 4 s from 100 members on, and a second more for each further power of ten. A node that lists no
    /// other live member does not wait. Among aiocluster nodes, these times count rounds of gossip, if those are longer
    /// than a second.
    ///
    /// The drain begins with this call, even if the future is dropped. So several offers can be drained together.
    pub fn drain(&self, reason: &str) -> impl Future<Output = bool> + Send + use<> {
        self.spread(self.offers.drain(&self.key, reason))
    }

    /// Waits until the other members have had time to hear of a `version`, and returns whether any has confirmed it.
    fn spread(&self, version: Option<u64>) -> impl Future<Output = bool> + Send + use<> {
        let offers = Arc::clone(&self.offers);
        async move {
            let cluster = &offers.cluster;
            let members = cluster.live_nodes().len();
            let Some(version) = version else { return false };
            if members <= 1 {
                return false;
            }
            let waits_for_rounds = cluster.dialect() == Dialect::Aiocluster;
            let step = if waits_for_rounds { cluster.config().gossip_interval.max(STEP) } else { STEP };

            // A member that has just died confirms nothing, so a timeout is no failure.
            let _ = cluster.wait_for_copies(version, MAX_COPIES.min(members - 1), STEPS_TO_CONFIRM * step).await;
            let is_heard = cluster.copies(version) > 0;
            tidings_driver::internal::sleep(cluster, (STEPS_TO_CONNECT + members.ilog10().saturating_sub(1)) * step)
                .await;
            is_heard || cluster.copies(version) > 0
        }
    }

    /// Ends a drain, if there is one.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped, or its other keys have left no room for the address.
    pub fn undrain(&self) -> Result<(), ServiceError> {
        self.offers.undrain(&self.key).map_err(ServiceError::Write)
    }

    /// Ends the offer on purpose, so agents report no lapse even if it fails. Unless it was drained, clients may call for a
    /// moment longer.
    pub fn withdraw(mut self) {
        self.end(&Ending::Withdrawn);
    }

    fn end(&mut self, ending: &Ending) -> Option<u64> {
        self.has_ended = true;
        self.offers.end(&self.key, ending)
    }
}

/// Ends an offer at once, as if it were dropped while it fails for `reason`. The future is like that of [`Offer::drain`].
pub fn abandon(mut offer: Offer, reason: &str) -> impl Future<Output = bool> + Send + use<> {
    let version = offer.end(&Ending::Abandoned(shortened(reason)));
    offer.spread(version)
}

impl Drop for Offer {
    fn drop(&mut self) {
        if self.has_ended {
            return;
        }
        let ending = match self.offers.failure(&self.key) {
            Some(reason) => Ending::Abandoned(reason),
            None if std::thread::panicking() => Ending::Abandoned("a panic".to_owned()),
            None => Ending::Withdrawn,
        };
        self.end(&ending);
    }
}

impl fmt::Debug for Offer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (service, id) = &self.key;
        f.debug_struct("Offer").field("service", service).field("id", id).field("address", &self.address).finish()
    }
}
