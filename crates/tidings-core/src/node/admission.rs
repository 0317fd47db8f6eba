//! Decides whether a peer may use the id that it claims, and what proves its identity. Shared by both dialects.

use alloc::sync::Arc;

use super::Node;
use crate::basics::id::{Address, NodeId, Run};
use crate::basics::identity::{PeerIdentity, Proof};
use crate::basics::time::Moment;
use crate::exchange::{Rejected, Via};
use crate::members::NodeReport;
use crate::status::event::EventKind;

/// The most foreign cluster ids to report to the user. Further ones cause no event.
const MAX_OTHER_CLUSTERS: usize = 64;

impl Node {
    /// Rejects a packet of another cluster. Emits `OtherCluster` once for each foreign cluster id.
    pub(super) fn reject_cluster(&mut self, cluster_id: Arc<str>, from: Option<&NodeId>) -> Rejected {
        let is_reported = *cluster_id != *self.config().cluster_id && self.other_clusters.len() < MAX_OTHER_CLUSTERS;
        if is_reported && self.other_clusters.insert(cluster_id.clone()) {
            self.knowledge.emit(EventKind::OtherCluster { cluster_id: cluster_id.clone(), from: from.cloned() });
        }
        Rejected::OtherCluster { cluster_id }
    }

    /// Checks that the peer may use `id`, and returns whether its certificate proves that id. Call this first: a peer
    /// with a false identity gets no answer.
    ///
    /// Protocol: `tls-name`.
    pub(super) fn identify(&mut self, at: Moment, id: &NodeId, peer: &PeerIdentity) -> Result<bool, Rejected> {
        self.check_claim(id, peer)?;
        let is_certified = peer.proves(id);
        if is_certified {
            self.check_name(at, id)?;
        }
        Ok(is_certified)
    }

    /// Checks `id` against the peer's certificate, if it has shown one.
    pub(super) fn check_claim(&self, id: &NodeId, peer: &PeerIdentity) -> Result<(), Rejected> {
        if let Err(held) = peer.check(id) {
            return Err(Rejected::WrongName { claimed_id: id.clone(), held: held.clone() });
        }
        if peer.proves(id) && self.knowledge.config.strict_node_names && id.tls_name() != Some(id.name()) {
            return Err(Rejected::NodeNameMismatch { claimed_id: id.clone() });
        }
        Ok(())
    }

    /// Admits the peer as `id`, and returns the proof of its identity. `dialled` is the address that this node dialled,
    /// or `None` on an accepted exchange. Rejects an answer from the wrong node for that address. If `is_certified`,
    /// binds the name to the certificate.
    pub(super) fn admit(
        &mut self,
        dialled: Option<&Address>,
        id: &NodeId,
        is_certified: bool,
    ) -> Result<Proof, Rejected> {
        if let Some(to) = dialled {
            if self.is_wrong_peer(to, id) {
                return Err(Rejected::WrongPeer { dialled: to.clone(), got: id.clone() });
            }
            self.own_addresses.reached_another(to);
            self.own_seeds.reached_another(self.now, to);
            self.note_verdict(to, to, true);
        }
        if is_certified {
            self.knowledge.members.bind(id, self.knowledge.config.limits.max_nodes);
            return Ok(Proof::Certificate);
        }
        let is_at_its_address = dialled == Some(id.gossip_advertise_addr());
        Ok(if is_at_its_address { Proof::Address } else { Proof::Presence })
    }

    /// Handles a peer that uses this node's own id: either this node has dialled itself, or another process has its id.
    pub(super) fn hear_itself(&mut self, at: Moment, via: Via, dialled: Option<&Address>, said: &NodeReport<'_>) {
        if Run::differ(said.run, Some(self.knowledge.run)) {
            let (members, mut env) = self.knowledge.members(at);
            members.hear_of_namesake(&mut env, said);
        } else if let Some(to) = dialled {
            self.reached_itself(at, via.exchange(), to);
        }
    }

    /// Checks that a peer with a valid certificate may use the node name in `claimed_id`.
    fn check_name(&mut self, at: Moment, claimed_id: &NodeId) -> Result<(), Rejected> {
        let (members, mut env) = self.knowledge.members(at);
        match members.refuses_name(&mut env, claimed_id) {
            Some(belongs_to) => Err(Rejected::NameTaken { claimed_id: claimed_id.clone(), belongs_to }),
            None => Ok(()),
        }
    }

    /// Returns whether the answer came from a different node than the member known at the dialled address. It is not
    /// wrong if no member is known there (a seed may be reached under any name), if the node advertises that address
    /// (it may have restarted), or if its name is known there. Members that were live there and no longer are do not
    /// count.
    fn is_wrong_peer(&self, dialled: &Address, got: &NodeId) -> bool {
        if got.gossip_advertise_addr() == dialled {
            return false;
        }
        let members = &self.knowledge.members;
        let is_known = members.at(dialled).any(|(_, peer)| !peer.has_ended());
        let is_named =
            members.current_run(got.name()).is_some_and(|current| current.gossip_advertise_addr() == dialled);
        is_known && !is_named
    }

    /// Marks a known node's advertised address as proven if the node dialled from that IP: the address is not invented.
    pub(super) fn learn_of_dialler(&mut self, via: Via, id: &NodeId) {
        let address = id.gossip_advertise_addr();
        let advertised = address.to_socket_addr().map(|address| address.ip());
        if advertised.is_some_and(|ip| self.exchanges.accepted_from(via) == Some(ip))
            && self.knowledge.members.has_heard_of(id)
        {
            self.backoff.note_inbound(address);
        }
    }
}
