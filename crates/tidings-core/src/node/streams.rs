//! Decides who may open a stream to whom. These functions only read the node, so no stream affects gossip, and no failed
//! one counts against a member.
//!
//! Protocol: `stream-opening`.

use alloc::string::String;
use alloc::sync::Arc;

use bytes::Bytes;

use super::{DialError, Node};
use crate::basics::id::{NodeId, Run};
use crate::basics::identity::PeerIdentity;
use crate::exchange::Rejected;
use crate::status::snapshot::Liveness;
use crate::wire::tidings::stream::{Request, StreamAnswer};
use crate::wire::tidings::{Kind, Message, Packet, decode, encode};

/// The process at the other end of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamPeer {
    /// Its id when the stream was opened.
    pub id: NodeId,
    run: Run,
}

/// Why a node does not dial a member for a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotDialled {
    /// The member is not live.
    NotLive,
    /// The member is not known to run tidings.
    Aiocluster,
    /// The node may not dial the member's address.
    Excluded(DialError),
}

/// An admitted request for a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamRequest {
    /// The dialler.
    pub from: StreamPeer,
    /// The name that it asks for.
    pub name: String,
}

impl StreamPeer {
    /// Returns the process of the member `id`, if `node` may dial it. That may be `node` itself.
    ///
    /// # Errors
    /// Returns why it may not.
    pub fn to_dial(node: &Node, id: &NodeId) -> Result<StreamPeer, NotDialled> {
        if !node.is_live(id) {
            return Err(NotDialled::NotLive);
        }
        let Some(peer) = node.knowledge.members.get(id) else {
            return Ok(StreamPeer { id: id.clone(), run: node.run() });
        };
        let run = peer.run().ok_or(NotDialled::Aiocluster)?;
        match node.exclusion_of(id.gossip_advertise_addr()) {
            Some(error) => Err(NotDialled::Excluded(error)),
            None => Ok(StreamPeer { id: id.clone(), run }),
        }
    }

    /// Returns the packet with which `node` asks this process for a stream. A node without streams sees a probe. Its counter
    /// is 0, so that it does not take the number of a real message.
    #[must_use]
    pub fn request(&self, node: &Node, name: &str) -> Bytes {
        let knowledge = &node.knowledge;
        let message = Message {
            fingerprint: node.tidings.as_ref().map_or(0, |tidings| tidings.fingerprint()),
            dialect_changes: knowledge.agreement.changes(),
            ..Message::new(Kind::Probe, knowledge.hash_of(node.id()), node.run(), 0)
        };
        let request = Request {
            from: node.id().clone(),
            run: node.run(),
            to: knowledge.hash_of(&self.id),
            to_run: self.run.number(),
            name: name.into(),
        };
        request.append_to(&encode(&Packet { cluster_id: Arc::default(), message }))
    }

    /// Reads the answer to [`request`](StreamPeer::request). Returns `None` if this process has answered, and has no streams.
    ///
    /// # Errors
    /// Returns an error if the packet is malformed, or the peer's certificate is not the member's.
    pub fn read_answer(
        &self,
        node: &Node,
        packet: &[u8],
        identity: &PeerIdentity,
    ) -> Result<Option<StreamAnswer>, Rejected> {
        node.check_claim(&self.id, identity)?;
        if let Some(answer) = StreamAnswer::decode(packet).map_err(Rejected::Malformed)? {
            return Ok(Some(answer));
        }
        let message = decode(packet, &node.config().limits.decode).map_err(Rejected::Malformed)?.packet.message;
        let is_this_process = message.sender == node.knowledge.hash_of(&self.id) && message.run == self.run;
        Ok(if is_this_process { None } else { Some(StreamAnswer::OtherProcess) })
    }

    /// Returns how `node` lists this process, under any address. A suspect is live, and a process that is not listed is dead.
    #[must_use]
    pub fn liveness(&self, node: &Node) -> Liveness {
        if self.id.name() == node.id().name() {
            return if self.run == node.run() { Liveness::Live } else { Liveness::Dead };
        }
        let members = &node.knowledge.members;
        let peer = members.current_run(self.id.name()).and_then(|id| members.get(id));
        peer.filter(|peer| peer.run() == Some(self.run)).map_or(Liveness::Dead, |peer| peer.liveness())
    }
}

impl StreamRequest {
    /// Reads the request in an accepted connection's first packet. Returns `None` if it is for another process.
    ///
    /// The dialler need not be live here: a newcomer knows its peers before they know it.
    ///
    /// # Errors
    /// Returns an error if the request is malformed, or the peer may not use the id that it claims. It gets no answer then.
    pub fn admit(node: &Node, packet: &[u8], identity: &PeerIdentity) -> Result<Option<StreamRequest>, Rejected> {
        let Request { from, run, to, to_run, name } =
            Request::decode(packet, &node.config().limits.decode).map_err(Rejected::Malformed)?;
        node.check_claim(&from, identity)?;

        // An opening binds no name, so also protect the names that this node knows only from gossip, and its own.
        let members = &node.knowledge.members;
        let listed = members.current_run(from.name()).filter(|id| members.is_live(id));
        let owner = if from.name() == node.id().name() { Some(node.id()) } else { listed };
        let belongs_to = members.owner_of_name(&from).or(owner).and_then(NodeId::tls_name);
        if identity.proves(&from)
            && let Some(belongs_to) = belongs_to
            && !from.tls_name().is_some_and(|claimed| claimed.eq_ignore_ascii_case(belongs_to))
        {
            return Err(Rejected::NameTaken { claimed_id: from, belongs_to: belongs_to.into() });
        }

        // The hash covers the cluster id.
        let is_for_this_process = to == node.knowledge.hash_of(node.id()) && to_run == node.run().number();
        Ok(is_for_this_process.then_some(StreamRequest { from: StreamPeer { id: from, run }, name }))
    }
}
