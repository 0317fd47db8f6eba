//! What `tidings forget` does.

use tidings_driver::internal::missing_members;
use tidings_driver::{AnyCluster, ForgetError, NodeId, WriteError};

use crate::catalogue::Catalogue;
use crate::history::History;

/// Makes a node, its catalogue and its history forget a member that is gone for good. Also releases a name that is still
/// bound to a certificate.
///
/// # Errors
///
/// Fails if the member is live, or none of them knows it. Nothing changes in that case.
pub fn forget(
    cluster: &AnyCluster,
    catalogue: Option<&Catalogue>,
    history: Option<&History>,
    name: &str,
) -> Result<(), ForgetError> {
    let member = cluster.member(name);
    let id = match &member {
        Some(member) if member.is_live() => return Err(ForgetError::Live { node: member.id.clone() }),
        Some(member) => member.id.clone(),
        None => NodeId::new(name, 0, cluster.id().gossip_advertise_addr().clone()),
    };

    let was_restored = catalogue.is_some_and(|catalogue| catalogue.forget(name));
    let was_expected = history.is_some_and(|history| history.forget(name, member.as_ref()));
    match cluster.forget(&id) {
        Err(ForgetError::Unknown { .. }) if was_restored || was_expected => Ok(()),
        result => result,
    }
}

/// Why a member was not forgotten everywhere. Nothing has changed.
#[derive(Debug)]
pub enum EverywhereError {
    /// The member is live, or unknown.
    Member(ForgetError),
    /// The request does not fit beside this node's keys, or the node is leaving.
    Key(WriteError),
}

/// Like [`forget`], and asks all other agents to end the member's alarms and holds. They release no name.
///
/// # Errors
///
/// Fails as `forget` does, and if the request cannot be published.
pub fn forget_everywhere(
    cluster: &AnyCluster,
    catalogue: Option<&Catalogue>,
    history: &History,
    name: &str,
) -> Result<(), EverywhereError> {
    let member = cluster.member(name);
    if let Some(member) = member.as_ref().filter(|member| member.is_live()) {
        return Err(EverywhereError::Member(ForgetError::Live { node: member.id.clone() }));
    }
    if !history.forget_everywhere(cluster, name, member.as_ref()).map_err(EverywhereError::Key)? {
        // Nothing can be published about a member of which only the address is known.
        let node = NodeId::new(name, 0, cluster.id().gossip_advertise_addr().clone());
        let is_missing = missing_members(cluster).iter().any(|missing| match &missing.id {
            Some(id) => id.name() == name,
            None => missing.address.to_string() == name,
        });
        if !is_missing {
            return Err(EverywhereError::Member(ForgetError::Unknown { node }));
        }
    }

    match forget(cluster, catalogue, Some(history), name) {
        Ok(()) | Err(ForgetError::Unknown { .. }) => Ok(()),
        Err(error) => Err(EverywhereError::Member(error)),
    }
}
