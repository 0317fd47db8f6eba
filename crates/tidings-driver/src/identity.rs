//! The signs by which the agent tells whether stored state belongs to this node's host and cluster.

use tidings_core::Address;

use crate::encryption::Protection;
use crate::remembered::origin::Origin;

/// Where a node is, whom it dials first, and whom it accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The advertised address.
    pub address: Address,
    /// The seeds.
    pub origin: Origin,
    /// The port of the seeds that name none.
    pub seed_port: Option<u16>,
    /// The ids of the accepted keys or CAs, or `plaintext`. Empty if they are unknown.
    pub credentials: Vec<String>,
}

impl Identity {
    pub(crate) fn new(own: &Address, seeds: &[Address], seed_port: Option<u16>, protection: &Protection) -> Identity {
        let credentials = match (protection.published(), protection.tls()) {
            (Some((_, ids)), _) => ids.split(' ').map(str::to_owned).collect(),
            (None, Some(tls)) => tls.trusted_ids(),
            (None, None) => Vec::from_iter(protection.is_open().then(|| "plaintext".to_owned())),
        };
        Identity { address: own.clone(), origin: Origin::new(own, seeds), seed_port, credentials }
    }
}
