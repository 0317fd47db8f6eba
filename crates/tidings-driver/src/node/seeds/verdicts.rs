//! Tells the core which addresses of a seed's name accept this node's key, and tells operators if too few do.

use std::net::SocketAddr;

use tidings_core::Address;
use tidings_core::internal::{NodeIo, outvoting_seeds};

use crate::node::Shared;
use crate::notices::Topic;
use crate::text::some_names;

const OUTVOTED: Topic = Topic {
    code: "seeds-refuse-key",
    advice: "either side may be outdated, so compare key_file and cluster_id; on each outdated host, install the current \
             key file and run 'tidings reload --force', or correct cluster_id and restart. If such an address is not of \
             this cluster, remove it from DNS, or from seeds and run 'tidings reload --settings'",
};

impl Shared {
    /// Reports whether the node at `address`, which a dial of `to` has reached, accepts this node's key.
    pub(crate) fn note_verdict(&self, to: &Address, address: SocketAddr, accepts: bool) {
        if self.counts_verdicts_of(to) {
            self.with_node(|node, now| node.handle_seed_verdict(now, to, address, accepts));
        }
    }

    /// Reports the addresses of `to` that are this node's own, since no dial goes there.
    pub(crate) fn note_own_verdicts(&self, to: &Address) {
        if self.counts_verdicts_of(to) {
            for address in self.names.own_among(to) {
                self.with_node(|node, now| node.handle_seed_verdict(now, to, address, true));
            }
        }
    }

    /// The core needs no help with a seed that is an IP address.
    fn counts_verdicts_of(&self, to: &Address) -> bool {
        self.protection.key().is_some()
            && to.to_socket_addr().is_none()
            && self.read(|node, _| !node.is_synced() && node.seeds().contains(to))
    }

    /// Keeps the notice about seeds that refuse the key current.
    pub(crate) fn check_verdicts(&self) {
        let refusing = self.read(|node, _| Vec::from_iter(outvoting_seeds(node).iter().map(Address::to_string)));
        let problem = (!refusing.is_empty()).then(|| {
            format!(
                "this node does not begin a cluster, because at least half of the seeds that answer refuse its \
                 encryption key or cluster_id: {}",
                some_names(&refusing)
            )
        });
        self.notices.set(self.clock.system_now(), OUTVOTED, problem);
    }
}
