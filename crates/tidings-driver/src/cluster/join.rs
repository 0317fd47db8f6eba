//! Joining through addresses that become known while the node runs.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use tidings_core::{Address, Deadline, DialError, NodeId, Outcome, ParseAddressError};

use super::Cluster;
use crate::builder::convert::{self, IntoAddresses};
use crate::exchange::control::Control;
use crate::node::Shared;
use crate::runtime::Runtime;
use crate::runtime::deadline::next;

/// Why [`Cluster::join`] failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JoinError {
    /// An address is invalid. Nothing was dialled.
    Address(ParseAddressError),
    /// This node has left or is shut down.
    Stopped,
    /// No member of this cluster answered.
    NoAnswer {
        /// Each address with the reason for its failure. A reason begins with the text of its [`Outcome`].
        tried: Vec<(Address, String)>,
    },
}

impl fmt::Display for JoinError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            JoinError::Address(error) => error.fmt(f),
            JoinError::Stopped => f.write_str("the node has left or is shut down; start it again first"),
            JoinError::NoAnswer { tried } if tried.is_empty() => f.write_str("there is no address to join"),
            JoinError::NoAnswer { tried } => {
                f.write_str("no member of this cluster answered: ")?;
                let mut separator = "";
                for (address, reason) in tried {
                    write!(f, "{separator}{address} ({reason})")?;
                    separator = ", ";
                }
                Ok(())
            }
        }
    }
}

impl std::error::Error for JoinError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            JoinError::Address(error) => Some(error),
            _ => None,
        }
    }
}

impl<R: Runtime> Cluster<R> {
    /// Dials all the given addresses and returns the first node that answers. That node and the members it knows
    /// appear in the snapshot soon after; use [`wait_for_members`](Cluster::wait_for_members) to wait for them.
    ///
    /// The addresses have the forms of a [`seed`](crate::Builder::seed). Each is dialled once, and no more at a time than half of
    /// [`max_concurrent_gossip`](tidings_core::Config::max_concurrent_gossip). For addresses that should be
    /// retried, use [`set_seeds`](Cluster::set_seeds).
    ///
    /// ```
    /// # use tidings_driver::{Cluster, JoinError, Runtime};
    /// # async fn example<R: Runtime>(cluster: &Cluster<R>) -> Result<(), JoinError> {
    /// let peer = cluster.join(["node1.example:7000", "10.0.0.7:7000"]).await?;
    /// println!("joined the cluster of {}", peer.name());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error if no address answers, or only nodes of other clusters do. Each dial may take up to the
    /// builder's `exchange_timeout`. The error gives the reason for each address.
    pub fn join<A>(&self, addresses: impl IntoAddresses<A>) -> impl Future<Output = Result<NodeId, JoinError>> + Send {
        join_one_of(self.shared(), convert::seeds(addresses.into_addresses(), self.shared().seed_port))
    }
}

/// Implements [`Cluster::join`].
async fn join_one_of(shared: &Shared, addresses: Result<Vec<Address>, ParseAddressError>) -> Result<NodeId, JoinError> {
    if shared.leaving.is_raised() || shared.stopping.is_raised() {
        return Err(JoinError::Stopped);
    }
    dial_all(shared, addresses.map_err(JoinError::Address)?).await.map_err(|failed| JoinError::NoAnswer {
        tried: failed.into_iter().map(|dial| (dial.address, dial.reason)).collect(),
    })
}

/// An address at which no member answered.
pub(crate) struct FailedDial {
    address: Address,
    pub(crate) outcome: Outcome,
    reason: String,
    /// The core gave the exchange's slot to a more important one.
    was_displaced: bool,
}

/// Dials each address once, and returns the first member that answers.
pub(crate) async fn dial_all(shared: &Shared, addresses: Vec<Address>) -> Result<NodeId, Vec<FailedDial>> {
    let mut waiting = VecDeque::from(addresses);
    // Leave half of the concurrent exchanges to this node's regular gossip.
    let (timeout, max_open) =
        shared.read(|node, _| (node.config().exchange_timeouts.total, node.config().max_concurrent_gossip.div_ceil(2)));

    let mut tried = Vec::new();
    let mut open = Vec::new();

    loop {
        while open.len() < max_open
            && let Some(address) = waiting.pop_front()
        {
            match shared.dial(&address) {
                Ok(exchange) => open.push(Box::pin(answer(shared, address, exchange, shared.clock.after(timeout)))),
                // Retry this address when one of the open exchanges has ended.
                Err(DialError::Busy) if !open.is_empty() => {
                    waiting.push_front(address);
                    break;
                }
                Err(error) => {
                    let outcome = if error == DialError::NotAllowed { Outcome::Skipped } else { Outcome::NotOpened };
                    tried.push(FailedDial { address, outcome, reason: error.to_string(), was_displaced: false });
                }
            }
        }

        match next(&mut open).await {
            Some(Ok(peer)) => return Ok(peer),
            // Only a shared background dial can be displaced, not one that is opened for this call.
            Some(Err(failed)) if failed.was_displaced => waiting.push_front(failed.address),
            Some(Err(failed)) => tried.push(failed),
            None => return Err(tried),
        }
    }
}

/// Waits for a dialled exchange to end. Returns the peer's id, or the address with the reason for the failure.
async fn answer(
    shared: &Shared,
    address: Address,
    exchange: Arc<Control>,
    deadline: Instant,
) -> Result<NodeId, FailedDial> {
    let (outcome, reason) = match shared.by(deadline, exchange.wait_for_end()).await {
        Some(Ok(peer)) => return Ok(peer.clone()),
        Some(Err(failure)) => failure.clone(),
        None if shared.stopped.is_raised() => (Outcome::Cancelled, "this node was shut down".to_owned()),
        None => (Outcome::TimedOut, Outcome::TimedOut.to_string()),
    };
    // A node that has left supersedes all dials that hang.
    let was_displaced =
        exchange.abort().is_some_and(|abort| abort.deadline == Deadline::Superseded) && !shared.leaving.is_raised();
    Err(FailedDial { address, outcome, reason, was_displaced })
}
