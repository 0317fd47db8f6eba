//! Passes each packet to its dialect, and records the result.

use core::cell::Cell;

use super::{Node, timing};
use crate::basics::id::Address;
use crate::basics::identity::PeerIdentity;
use crate::basics::time::{Instant, Moment};
use crate::config::Dialect;
use crate::config::limits::DecodeLimits;
use crate::dialect::aiocluster::known_id;
use crate::exchange::{ExchangeId, Next, Outcome, Purpose, Rejected, Reply, Source, Via};
use crate::members::Peer;
use crate::wire::DecodeError;
use crate::wire::aiocluster::{KnownIds, has_long_name};
use crate::wire::tidings::holds_message;

/// A packet, and the exchange that it arrived on.
#[derive(Clone, Copy)]
pub(super) struct Incoming<'a> {
    pub(super) via: Via,
    /// The host that the packet came from.
    pub(super) source: Source,
    /// The address that this node dialled, or `None` on an accepted exchange.
    pub(super) dialled: Option<&'a Address>,
    pub(super) packet: &'a [u8],
    pub(super) peer: &'a PeerIdentity,
}

impl Node {
    /// Like [`handle_too_long`](crate::internal::NodeIo::handle_too_long). Returns whether the packet probably held key-values that this node had asked for.
    pub(crate) fn explain_too_long(&mut self, now: Instant, exchange: ExchangeId) -> bool {
        self.input(now, |node, at| node.hear_too_long(at, exchange))
    }

    fn hear_too_long(&mut self, at: Moment, exchange: ExchangeId) -> bool {
        let purpose = self.exchanges.purpose(exchange).map(|(purpose, _)| purpose);
        let is_accepted = self.exchanges.accepted_from(Via::Accepted(exchange)).is_some();
        let Some(tidings) = &mut self.tidings else { return false };
        (purpose.is_some() || is_accepted) && tidings.hear_too_long(&mut self.knowledge, at, purpose)
    }

    /// Like [`handle_packet`](crate::internal::NodeIo::handle_packet), in the node's own time.
    pub(super) fn handle_packet_at(&mut self, at: Moment, via: Via, packet: &[u8], peer: &PeerIdentity) -> Reply {
        self.input_at(at, |node, at| {
            if let Some(reply) = node.take_resumed(at, via, packet, peer) {
                return reply;
            }
            let is_offer = node.before_packet(at, via, packet);
            let reply = node.take_packet(at, via, packet, peer).unwrap_or_else(|why| Reply::rejecting(why, None));
            if let Some(Rejected::Malformed(DecodeError::TooLong { .. })) = reply.rejected {
                node.hear_too_long(at, via.exchange());
            }
            match &reply.rejected {
                Some(rejected) => node.count_rejected(rejected),
                None => node.hear_answer(at, via),
            }
            if node.knowledge.pool.watch.peer(via.exchange()).is_none() {
                return node.after_packet(at, via, packet, is_offer, reply);
            }
            node.close(via.exchange(), Outcome::Done);
            Reply { next: if reply.rejected.is_none() { Next::Read } else { Next::Close }, ..reply }
        })
    }

    /// Restarts the exchange's packet timeout, and passes the packet to its dialect.
    fn take_packet(&mut self, at: Moment, via: Via, packet: &[u8], peer: &PeerIdentity) -> Result<Reply, Rejected> {
        self.knowledge.stats.bytes_received += packet.len() as u64;
        self.knowledge.stats.work.touch(packet.len());
        let source = self.exchanges.source(via, self.knowledge.hash_seed);
        let (stage, dialled) = self.exchanges.take_stage(via).ok_or(Rejected::UnknownExchange)?;
        self.exchanges.begin_step(timing(&self.knowledge.config, at), via.exchange());
        let incoming = Incoming { via, source, dialled: dialled.as_ref(), packet, peer };
        // A packet may hold messages of both dialects. Read the tidings one, unless `dialect` is set to aiocluster.
        match self.knowledge.config.dialect {
            Some(Dialect::Tidings) => self.take_tidings(at, incoming, stage),
            None if holds_message(packet) => self.take_tidings(at, incoming, stage),
            _ => self.take_aiocluster(at, incoming, stage),
        }
    }

    /// Runs a dialect's `decode` with this node's limits and known ids, and counts the ids that `max_name_bytes` keeps out.
    pub(super) fn decode<T>(&mut self, decode: impl FnOnce(&DecodeLimits, KnownIds<'_>) -> T) -> T {
        let limits = self.config().limits.decode.with_any_length();
        let long_names = Cell::new(0);
        let decoded = decode(&limits, &|encoded| {
            long_names.set(long_names.get() + u64::from(has_long_name(encoded, &limits)));
            known_id(&self.knowledge.members, self.id(), encoded)
        });
        self.knowledge.stats.long_names += long_names.get();
        decoded
    }

    /// Records an accepted packet on a dialled exchange as the peer's answer, with its round-trip time.
    fn hear_answer(&mut self, at: Moment, via: Via) {
        let Via::Dialled(exchange) = via else { return };
        self.note_unanswered_datagram(at, exchange);
        let purpose = self.exchanges.purpose(exchange).map(|(purpose, _)| purpose);
        let Some((id, mut round_trip)) = self.exchanges.answered(exchange, at.now) else { return };

        // A duplicated datagram may pass for the answer to a later packet, so only the time of dialling is certain.
        if let Some(dialled_at) = self.exchanges.dialled_at(exchange) {
            self.input_gaps.answer_read(dialled_at);
        }

        // The round trip decides how long a datagram may take, and one over a connection may include retransmissions
        // or a piece of a transfer.
        let has_datagrams = self.datagrams.may_reach(at.now, id.gossip_advertise_addr());
        if !self.datagrams.carry(exchange)
            && (has_datagrams || matches!(purpose, Some(Purpose::Transfer(_))))
            && let Some(last) = self.knowledge.members.get(&id).and_then(Peer::round_trip)
        {
            round_trip = round_trip.min(last);
        }

        if !self.datagrams.carry(exchange) {
            self.knowledge.members.connected(&id, at.now, None);
        }
        if self.knowledge.members.answered(&id, round_trip) {
            self.seed_search.end();
        }
    }

    fn count_rejected(&mut self, rejected: &Rejected) {
        let counts = &mut self.knowledge.stats.rejected;
        let count = match rejected {
            Rejected::Malformed(_) => &mut counts.malformed,
            Rejected::OtherCluster { .. } => &mut counts.other_cluster,
            Rejected::UnexpectedMessage { .. } => &mut counts.unexpected_message,
            Rejected::UnknownExchange => &mut counts.unknown_exchange,
            Rejected::WrongPeer { .. } => &mut counts.wrong_peer,
            Rejected::OwnPacket => &mut counts.own_packet,
            Rejected::WrongName { .. } | Rejected::NameTaken { .. } | Rejected::NodeNameMismatch { .. } => {
                &mut counts.wrong_name
            }
        };
        *count += 1;
    }
}
