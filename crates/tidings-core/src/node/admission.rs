//! Who may speak on an exchange, and what speaks for it being that node. The same in both dialects.

use super::Node;
use crate::dialect::aiocluster::MOST_AT_ONE_ADDRESS;
use crate::exchange::{Rejected, Via};
use crate::id::{Address, NodeId, Run};
use crate::identity::{PeerIdentity, Proof};
use crate::members::{Peer, Report};
use crate::snapshot::Liveness;
use crate::time::Moment;

impl Node {
    /// Whether the peer may go by this id; then whether its certificate says so. First of all: to a peer that is not who it
    /// says, nothing is answered.
    pub(super) fn identify(&mut self, at: Moment, id: &NodeId, peer: &PeerIdentity) -> Result<bool, Rejected> {
        if let Err(held) = peer.check(id) {
            return Err(Rejected::WrongName { claimed_id: id.clone(), held: held.clone() });
        }
        let is_certified = peer.proves(id);
        if is_certified {
            self.check_name(at, id)?;
        }
        Ok(is_certified)
    }

    /// Lets a node speak on an exchange that was dialled at `dialled`, or accepted. Gives what speaks for it being that node.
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
            self.self_reach.reached_another(to);
        }
        if is_certified {
            self.knowledge.members.bind(id, self.knowledge.config.limits.max_nodes);
            return Ok(Proof::Certificate);
        }
        let is_at_its_address = dialled == Some(id.gossip_advertise_addr());
        Ok(if is_at_its_address { Proof::Address } else { Proof::Presence })
    }

    /// Whoever speaks goes by this node's own id: this node has dialled itself, or another process has its id.
    pub(super) fn hear_itself(&mut self, at: Moment, dialled: Option<&Address>, said: &Report<'_>) {
        if Run::differ(said.run, Some(self.knowledge.run)) {
            let (members, mut env) = self.knowledge.members(at);
            members.hear_of_namesake(&mut env, said);
        } else if let Some(to) = dialled {
            self.self_reach.reached_itself(at.now, to, self.knowledge.config.gossip_interval);
        }
    }

    /// Whether a node may go by the name that it speaks under with its certificate.
    fn check_name(&mut self, at: Moment, claimed_id: &NodeId) -> Result<(), Rejected> {
        if self.knowledge.config.strict_node_names && claimed_id.tls_name() != Some(claimed_id.name()) {
            return Err(Rejected::NodeNameMismatch { claimed_id: claimed_id.clone() });
        }
        let (members, mut env) = self.knowledge.members(at);
        match members.refuses_name(&mut env, claimed_id) {
            Some(belongs_to) => Err(Rejected::NameTaken { claimed_id: claimed_id.clone(), belongs_to }),
            None => Ok(()),
        }
    }

    /// Whether an answer comes from another node than the one known at the dialled address. Seeds may be reached by any name,
    /// a node may have been restarted at its address, and who was live there and is no more does not count.
    fn is_wrong_peer(&self, dialled: &Address, got: &NodeId) -> bool {
        if got.gossip_advertise_addr() == dialled {
            return false;
        }
        let members = &self.knowledge.members;
        let is_former = |peer: &Peer| peer.was_live() && peer.liveness() != Liveness::Live;
        let is_known = members.at(dialled).take(MOST_AT_ONE_ADDRESS).any(|(_, peer)| !is_former(peer));
        let is_named = || members.holder(got.name()).is_some_and(|holder| holder.gossip_advertise_addr() == dialled);
        is_known && !is_named()
    }

    /// A node that dials from the IP address that it advertises is there: nobody has invented it.
    pub(super) fn learn_of_dialler(&mut self, via: Via, id: &NodeId) {
        let address = id.gossip_advertise_addr();
        let advertised = address.to_socket_addr().map(|address| address.ip());
        if advertised.is_some_and(|ip| self.exchanges.accepted_from(via) == Some(ip))
            && self.knowledge.members.has_heard_of(id)
        {
            self.dials.has_dialled(address);
        }
    }

    /// This node speaks on the exchange from now on.
    pub(super) fn introduce(&mut self, via: Via, id: &NodeId) {
        self.exchanges.introduce(via, id);
        self.knowledge.speaker = Some(id.clone());
    }
}
