//! Dials a list of addresses until a member answers, for `Cluster::join` and the remembered members.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use tidings_core::internal::Deadline;
use tidings_core::{Address, DialError, NodeId, Outcome};

use crate::node::Shared;
use crate::node::control::Control;
use crate::runtime::deadline::next;

/// An address at which no member answered.
pub(crate) struct FailedDial {
    pub(crate) address: Address,
    pub(crate) outcome: Outcome,
    pub(crate) reason: String,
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
                    let outcome = if error == DialError::Busy { Outcome::NotOpened } else { Outcome::Skipped };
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
        None if shared.lifecycle.stopped.is_raised() => (Outcome::Cancelled, "this node was shut down".to_owned()),
        None => (Outcome::TimedOut, Outcome::TimedOut.to_string()),
    };
    // A node that has left supersedes all dials that hang.
    let was_displaced = exchange.abort().is_some_and(|abort| abort.deadline == Deadline::Superseded)
        && !shared.lifecycle.leaving.is_raised();
    Err(FailedDial { address, outcome, reason, was_displaced })
}
