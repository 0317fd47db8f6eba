//! Joining through addresses that become known while the node runs.

use std::fmt;

use tidings_core::{Address, NodeId, ParseAddressError};

use super::Cluster;
use crate::convert;
use crate::convert::IntoAddresses;
use crate::exchange::join::dial_all;
use crate::node::Shared;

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
        /// Each address with the reason for its failure. A reason begins with the text of its
        /// [`Outcome`](crate::Outcome).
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

impl<R> Cluster<R> {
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
    if shared.lifecycle.is_ending() {
        return Err(JoinError::Stopped);
    }
    dial_all(shared, addresses.map_err(JoinError::Address)?).await.map_err(|failed| JoinError::NoAnswer {
        tried: failed.into_iter().map(|dial| (dial.address, dial.reason)).collect(),
    })
}
