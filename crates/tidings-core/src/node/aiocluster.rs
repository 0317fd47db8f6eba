//! Processes packets of the dialect `aiocluster`: identifies their senders, and creates the answers.

use core::time::Duration;

use super::Node;
use super::agreement::Claimant;
use super::tidings::Taken;
use crate::dialect::aiocluster::{self, Sender};
use crate::exchange::Rejected;
use crate::exchange::{Next, Stage, Via};
use crate::id::NodeId;
use crate::identity::{PeerIdentity, Proof};
use crate::time::Moment;
use crate::wire::aiocluster::{Digest, Message, Packet, decode_known};

impl Node {
    /// Handles one packet. Returns the answer and the exchange's next step, or the reason for the rejection and an
    /// optional answer to send anyway.
    pub(super) fn take_aiocluster(
        &mut self,
        at: Moment,
        via: Via,
        stage: Stage,
        packet: &[u8],
        peer: &PeerIdentity,
    ) -> Taken {
        let stage = match stage {
            // This node opened with both dialects (see `greet`), and the peer answered in aiocluster's.
            Stage::Message { to: Some(to), asked_at, from: None, .. } => Stage::SynAck { to, asked_at },
            stage => stage,
        };
        self.forget_answer(at, via.exchange());
        let known = |encoded: &[u8]| aiocluster::known_id(&self.knowledge.members, self.id(), encoded);
        let decoded = decode_known(packet, &self.knowledge.config.limits.decode, &known);
        let (decoded, subjects) = decoded.map_err(|error| (None, Rejected::Malformed(error)))?;
        self.knowledge.stats.work.touch(subjects.bytes());
        let Packet { cluster_id, protocol_revision, settings, dialect, message } = decoded.packet;
        let unexpected = |got| (None, Rejected::UnexpectedMessage { got });
        let got = message.kind().name();
        let is_certified = match sender_of(&message) {
            Some(claimed_id) => self.identify(at, claimed_id, peer).map_err(|rejected| (None, rejected))?,
            None => false,
        };

        if matches!((&stage, &message), (Stage::SynAck { .. }, Message::BadCluster))
            || *cluster_id != *self.config().cluster_id
        {
            let from = sender_of(&message).cloned();
            self.aiocluster.tell_other_cluster(&mut self.knowledge, &cluster_id, from);
            let answer = matches!((&stage, &message), (Stage::Syn { .. }, Message::Syn { .. }));
            let answer = answer.then(|| self.aiocluster.bad_cluster(&mut self.knowledge, at));
            return Err((answer, Rejected::OtherCluster { cluster_id }));
        }
        if sender_of(&message) == Some(self.id()) {
            if let Message::Syn { digest } | Message::SynAck { digest, .. } = &message
                && let Some(entry) = digest.entries.first()
            {
                let (written, transit, proof) = (at.now, Duration::ZERO, Proof::Presence);
                let sender = Sender { id: &entry.node_id, protocol_revision, proof, written, transit };
                let dialled = if let Stage::SynAck { to, .. } = &stage { Some(to) } else { None };
                self.hear_itself(at, dialled, &entry.report(sender));
            }
            // Answer anyway, so that the dialler learns which node it has reached.
            let answer = matches!((&stage, &message), (Stage::Syn { .. }, Message::Syn { .. }));
            let answer = answer.then(|| self.aiocluster.introduction(&mut self.knowledge, at));
            return Err((answer, Rejected::OwnPacket));
        }

        let answer = match (stage, &message) {
            (Stage::Syn { accepted_at, may_have_waited }, Message::Syn { digest }) => {
                let from = first_of(digest).ok_or_else(|| unexpected(got))?.clone();
                let proof = self.admit(None, &from, is_certified).map_err(|rejected| (None, rejected))?;
                // The Syn was written before the connection was established.
                let timeouts = &self.knowledge.config.exchange_timeouts;
                let under_way = timeouts.total.min(timeouts.connect + timeouts.packet);
                let (written, transit) = (accepted_at, under_way + may_have_waited);
                self.hear_claim(at, Claimant { id: &from, proof, written, transit }, dialect);
                if self.tidings.is_some() && dialect.is_some() {
                    // The sender has missed a change of dialect. The answer tells it so, and it dials again.
                    self.exchanges.introduce(via, &from);
                    self.exchanges.complete(via, None);
                    return Ok((Some(self.aiocluster.introduction(&mut self.knowledge, at)), Next::Close));
                }
                let sender = Sender { id: &from, protocol_revision, proof, written, transit };
                self.introduce(via, &from);
                let answer = self.aiocluster.answer_syn(&mut self.knowledge, at, digest, subjects, sender);
                self.knowledge.members.hear_settings(&from, settings, proof);
                self.learn_of_dialler(via, &from);
                self.exchanges.wait_for(via, Stage::Ack { from, protocol_revision, proof, asked_at: at.now });
                (Some(answer), Next::Read)
            }
            (Stage::SynAck { to, asked_at }, Message::SynAck { digest, delta }) => {
                let from = first_of(digest).ok_or_else(|| unexpected(got))?;
                let proof = self.admit(Some(&to), from, is_certified).map_err(|rejected| (None, rejected))?;
                self.dials.answered(&to);
                let (written, transit) = (asked_at, Duration::ZERO);
                self.hear_claim(at, Claimant { id: from, proof, written, transit }, dialect);
                if self.tidings.is_some() && dialect.is_some() {
                    self.exchanges.complete(via, None);
                    return Ok((None, Next::Close));
                }
                let sender = Sender { id: from, protocol_revision, proof, written, transit };
                self.introduce(via, from);
                let (answer, told_version) =
                    self.aiocluster.answer_syn_ack(&mut self.knowledge, at, &to, (digest, subjects), delta, sender);
                let acknowledged = told_version.map(|version| (from.clone(), version));
                self.knowledge.members.hear_settings(from, settings, proof);
                self.exchanges.complete(via, acknowledged);
                (Some(answer), Next::Close)
            }
            (Stage::Ack { from, protocol_revision, proof, asked_at }, Message::Ack { delta }) => {
                let transit = Duration::ZERO;
                let sender = Sender { id: &from, protocol_revision, proof, written: asked_at, transit };
                self.aiocluster.take_ack(&mut self.knowledge, at, delta, sender);
                self.exchanges.complete(via, None);
                (None, Next::Close)
            }
            _ => return Err(unexpected(got)),
        };
        self.knowledge.stats.packets_received.count(message.kind());
        self.knowledge.stats.entries_skipped += decoded.skipped_entries as u64;
        Ok(answer)
    }

    /// Records an accepted packet on a dialled exchange as the peer's answer, with its round-trip time.
    pub(super) fn hear_answer(&mut self, at: Moment, via: Via) {
        if let Via::Dialled(exchange) = via
            && let Some((id, round_trip)) = self.exchanges.answered(exchange, at.now)
            && self.knowledge.members.answered(&id, round_trip)
        {
            self.seed_search.end();
        }
    }

    pub(super) fn count_rejected(&mut self, rejected: &Rejected) {
        let counts = &mut self.knowledge.stats.rejected;
        *match rejected {
            Rejected::Malformed(_) => &mut counts.malformed,
            Rejected::OtherCluster { .. } => &mut counts.other_cluster,
            Rejected::UnexpectedMessage { .. } => &mut counts.unexpected_message,
            Rejected::UnknownExchange => &mut counts.unknown_exchange,
            Rejected::WrongPeer { .. } => &mut counts.wrong_peer,
            Rejected::OwnPacket => &mut counts.own_packet,
            Rejected::WrongName { .. } | Rejected::NameTaken { .. } | Rejected::NodeNameMismatch { .. } => {
                &mut counts.wrong_name
            }
        } += 1;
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
