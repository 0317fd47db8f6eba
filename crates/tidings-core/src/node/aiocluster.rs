//! Processes packets of the dialect `aiocluster`: identifies their senders, and creates the answers.

use core::time::Duration;

use super::Node;
use super::agreement::ClaimSender;
use super::packet::Incoming;
use crate::basics::id::{Address, NodeId};
use crate::basics::identity::Proof;
use crate::basics::time::Moment;
use crate::config::settings::ReportedSettings;
use crate::dialect::aiocluster::{self, ReceivedDigest, Sender};
use crate::exchange::{Rejected, Reply, Stage, Via};
use crate::reconcile::Delta;
use crate::wire::aiocluster::{Digest, Message, Packet, decode_known};
use crate::wire::claim::DialectClaim;

/// The exchange of a Syn or SynAck, and what its packet says beside the message.
#[derive(Clone, Copy)]
struct Header {
    via: Via,
    settings: ReportedSettings,
    dialect: Option<DialectClaim>,
}

impl Node {
    /// Handles one packet of this dialect.
    pub(super) fn take_aiocluster(
        &mut self,
        at: Moment,
        incoming: Incoming<'_>,
        stage: Stage,
    ) -> Result<Reply, Rejected> {
        let Incoming { via, source, dialled, packet, peer } = incoming;
        let stage = match stage {
            // This node opened with both dialects (see `greet`), and the peer answered in aiocluster's.
            Stage::Message { asked_at, from: None, .. } if dialled.is_some() => Stage::SynAck { asked_at },
            stage => stage,
        };
        self.forget_answer(at, via.exchange());

        let decoded = self.decode(|limits, known| decode_known(packet, limits, known));
        let (decoded, subjects) = decoded.map_err(Rejected::Malformed)?;
        self.knowledge.stats.work.touch(subjects.bytes());
        let Packet { cluster_id, protocol_revision, settings, dialect, message } = decoded.packet;
        let unexpected = Rejected::UnexpectedMessage { got: message.kind().name() };
        let is_opening = matches!((&stage, &message), (Stage::Syn { .. }, Message::Syn { .. }));

        let is_certified = match sender_of(&message) {
            Some(claimed_id) => self.identify(at, claimed_id, peer)?,
            None => false,
        };

        if matches!((&stage, &message), (Stage::SynAck { .. }, Message::BadCluster))
            || *cluster_id != *self.config().cluster_id
        {
            let rejected = self.reject_cluster(cluster_id, sender_of(&message));
            let answer = if is_opening { Some(self.aiocluster.bad_cluster(&mut self.knowledge, at)) } else { None };
            return Ok(Reply::rejecting(rejected, answer));
        }
        if sender_of(&message) == Some(self.id()) {
            if let Message::Syn { digest } | Message::SynAck { digest, .. } = &message
                && let Some(entry) = digest.entries.first()
            {
                let written = at.now;
                let transit = Duration::ZERO;
                let proof = Proof::Presence;
                let sender = Sender { id: &entry.node_id, source, protocol_revision, proof, written, transit };
                self.hear_itself(at, via, dialled, &entry.report(sender));
            }
            // Answer anyway, so that the dialler learns which node it has reached.
            let answer = if is_opening { Some(self.aiocluster.introduction(&mut self.knowledge, at)) } else { None };
            return Ok(Reply::rejecting(Rejected::OwnPacket, answer));
        }

        let header = Header { via, settings, dialect };
        let reply = match (stage, &message, dialled) {
            (Stage::Syn { accepted_at, may_have_waited }, Message::Syn { digest }, _) => {
                let id = first_of(digest).ok_or(unexpected)?;
                let proof = self.admit(None, id, is_certified)?;
                // The Syn was written before the connection was established.
                let timeouts = &self.knowledge.config.exchange_timeouts;
                let transit = timeouts.total.min(timeouts.connect + timeouts.packet) + may_have_waited;
                let sender = Sender { id, source, protocol_revision, proof, written: accepted_at, transit };
                self.take_syn(at, header, sender, ReceivedDigest { digest, subjects })
            }
            (Stage::SynAck { asked_at }, Message::SynAck { digest, delta }, Some(to)) => {
                let id = first_of(digest).ok_or(unexpected)?;
                let proof = self.admit(dialled, id, is_certified)?;
                let transit = Duration::ZERO;
                let sender = Sender { id, source, protocol_revision, proof, written: asked_at, transit };
                self.take_syn_ack(at, header, sender, to, ReceivedDigest { digest, subjects }, delta)
            }
            (Stage::Ack { from, protocol_revision, proof, asked_at }, Message::Ack { delta }, _) => {
                let transit = Duration::ZERO;
                let sender = Sender { id: &from, source, protocol_revision, proof, written: asked_at, transit };
                aiocluster::apply(&mut self.knowledge, at, delta, sender);
                self.exchanges.complete(via, None, None)
            }
            _ => return Err(unexpected),
        };

        self.knowledge.stats.packets_received.count(message.kind());
        self.knowledge.stats.entries_skipped += decoded.skipped_entries as u64;
        Ok(reply)
    }

    /// Answers the Syn of an admitted peer.
    fn take_syn(&mut self, at: Moment, header: Header, sender: Sender<'_>, received: ReceivedDigest<'_>) -> Reply {
        let Header { via, settings, dialect } = header;
        let Sender { id, protocol_revision, proof, written, transit, .. } = sender;
        self.hear_claim(at, ClaimSender { id, proof, written, transit }, dialect);
        self.exchanges.introduce(via, id);
        if self.tidings.is_some() && dialect.is_some() {
            // The sender has missed a change of dialect. The answer tells it so, and it dials again.
            let answer = self.aiocluster.introduction(&mut self.knowledge, at);
            return self.exchanges.complete(via, None, Some(answer));
        }

        let answer = self.aiocluster.answer_syn(&mut self.knowledge, at, received.digest, received.subjects, sender);
        self.knowledge.members.hear_settings(id, settings, proof);
        self.learn_of_dialler(via, id);

        let stage = Stage::Ack { from: id.clone(), protocol_revision, proof, asked_at: at.now };
        self.exchanges.wait_for(via, stage, Some(answer))
    }

    /// Answers the SynAck of the admitted peer at `dialled`.
    fn take_syn_ack(
        &mut self,
        at: Moment,
        Header { via, settings, dialect }: Header,
        sender: Sender<'_>,
        dialled: &Address,
        received: ReceivedDigest<'_>,
        delta: &Delta,
    ) -> Reply {
        let Sender { id, proof, written, transit, .. } = sender;
        self.backoff.answered(dialled);
        self.hear_claim(at, ClaimSender { id, proof, written, transit }, dialect);
        if self.tidings.is_some() && dialect.is_some() {
            return self.exchanges.complete(via, None, None);
        }

        self.exchanges.introduce(via, id);
        let (answer, version) =
            self.aiocluster.answer_syn_ack(&mut self.knowledge, at, dialled, received, delta, sender);
        self.knowledge.members.hear_settings(id, settings, proof);

        let acknowledged = version.map(|version| (id.clone(), version));
        self.exchanges.complete(via, acknowledged, Some(answer))
    }
}

fn first_of(digest: &Digest) -> Option<&NodeId> {
    digest.entries.first().map(|entry| &entry.node_id)
}

/// Returns the sender's id, if this kind of message contains it.
fn sender_of(message: &Message) -> Option<&NodeId> {
    match message {
        Message::Syn { digest } | Message::SynAck { digest, .. } => first_of(digest),
        Message::Ack { .. } | Message::BadCluster => None,
    }
}
