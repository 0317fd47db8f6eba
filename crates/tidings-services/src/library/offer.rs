//! One instance that a program offers.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tidings_driver::{Address, Dialect, MAX_COPIES};

use super::error::ServiceError;
use super::offers::{Key, Offers};

/// A drain counts its waits in steps of this length.
const STEP: Duration = Duration::from_secs(1);
/// How long a drain waits for members to confirm it.
const STEPS_TO_CONFIRM: u32 = 3;
/// How long it then waits for requests that are under way. A connection whose first two SYNs are lost arrives this late.
const STEPS_TO_CONNECT: u32 = 3;

/// An instance of a service that this node offers; see [`Services::offer`](crate::Services::offer).
///
/// It gets requests unless it [fails](Offer::fail) or is [drained](Offer::drain). The two are independent, so a health
/// check that recovers does not undo a drain. Dropping the offer withdraws it.
///
/// To stop without a failed request: await `drain`, finish the open requests, and then let the node leave.
#[must_use = "an offer is withdrawn when it is dropped"]
pub struct Offer {
    offers: Arc<Offers>,
    key: Key,
    address: Address,
}

impl Offer {
    pub(super) fn new(offers: &Arc<Offers>, name: &str, id: &str, address: Address) -> Result<Offer, ServiceError> {
        let key = (name.to_owned(), id.to_owned());
        offers.add(&key, address.clone())?;
        Ok(Offer { offers: Arc::clone(offers), key, address })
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
    /// under way 3 s, or 4 s from 100 members on, and 5 s from 1,000. A node that lists no other live member does not
    /// wait. Among aiocluster nodes, these times count rounds of gossip, if those are longer than a second.
    ///
    /// The drain begins with this call, even if the future is dropped. So several offers can be drained together.
    pub fn drain(&self, reason: &str) -> impl Future<Output = bool> + Send + use<> {
        let (offers, version) = (Arc::clone(&self.offers), self.offers.drain(&self.key, reason));
        async move {
            let cluster = &offers.cluster;
            let members = cluster.live_nodes().len();
            let Some(version) = version.filter(|_| members > 1) else { return false };
            let waits_for_rounds = cluster.dialect() == Dialect::Aiocluster;
            let step = if waits_for_rounds { cluster.config().gossip_interval.max(STEP) } else { STEP };

            // A member that has just died confirms nothing, so a timeout is no failure.
            let _ = cluster.wait_for_copies(version, MAX_COPIES.min(members - 1), STEPS_TO_CONFIRM * step).await;
            let is_heard = cluster.copies(version) > 0;
            (offers.sleep)((STEPS_TO_CONNECT + members.ilog10().saturating_sub(1)) * step).await;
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

    /// Ends the offer, as dropping it does. Unless it was drained, clients may call for a moment longer.
    pub fn withdraw(self) {}
}

impl Drop for Offer {
    fn drop(&mut self) {
        self.offers.remove(&self.key);
    }
}

impl fmt::Debug for Offer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (service, id) = &self.key;
        f.debug_struct("Offer").field("service", service).field("id", id).field("address", &self.address).finish()
    }
}
