//! A client's preference for the instances in its own zone.

use std::sync::Arc;

use tidings_driver::{AnyCluster, Group};
use tracing::warn;

use super::service::{Instance, Instances};

/// Tells near instances from others, by a key that members publish.
pub(super) struct Zone {
    key: String,
    /// The members that have the key. It changes whenever one's zone does, including this node's.
    pub(super) members: Group,
}

impl Zone {
    pub(super) fn new(cluster: &AnyCluster, service: &str, key: String) -> Zone {
        if cluster.get(&key).is_none() {
            warn!(
                service,
                key, "this node lacks the key of its zone, so it prefers no instance until you set that key"
            );
        }

        let chosen = key.clone();
        let members = cluster.group(move |member| member.get(&chosen).is_some()).keys([&key]).ignore_other_keys();
        Zone { key, members }
    }

    /// Puts the preferred instances first, and counts them. They are the near ones, or all if none is near.
    pub(super) fn sort(&self, cluster: &AnyCluster, instances: Instances) -> (Instances, usize) {
        let own = cluster.get(&self.key);
        // The instances of a lost zone may be held. Those that still serve elsewhere are the better choice.
        let is_near = |it: &Instance| !it.is_held && own.is_some() && it.get(&self.key).as_deref() == own.as_deref();
        let (near, others): (Vec<_>, Vec<_>) = instances.iter().cloned().partition(is_near);

        match near.len() {
            0 => (instances, others.len()),
            count => (Arc::from_iter(near.into_iter().chain(others)), count),
        }
    }
}
