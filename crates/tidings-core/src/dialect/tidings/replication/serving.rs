//! Serves the transfers that peers pull.

use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::time::Instant;
use crate::dialect::tidings::membership::Sender;
use crate::exchange::{ExchangeId, Source};
use crate::knowledge::Knowledge;
use crate::pacer::Handshake;
use crate::reconcile::Delta;
use crate::wire::tidings::{MAX_REFERRALS, Message, NodeHash, PieceSize};

use super::budget::{HOST_SHARE_DIVISOR, SendBudget};
use super::giving::wants_of;
use super::{Replication, Replicator};

/// The most transfers that this node serves at a time.
const MAX_TRANSFERS: usize = 8;

/// A reader that asks for the next piece within this time is on a fast path.
const FAST_PATH_RTT: Duration = Duration::from_millis(100);

/// While this many bytes are under way on paths that may be slow, no further transfer begins. On a slow link, one copy
/// after the other arrives sooner than all at once, because each reader then serves others.
const MAX_BYTES_IN_FLIGHT: usize = 48 << 10;

/// A piece holds up other readers for at most this long.
const MAX_HOLD: Duration = Duration::from_secs(3);

/// A reader that has finished is recommended to others for this long.
const REFERRAL_TTL: Duration = Duration::from_secs(5);

/// A transfer that this node serves.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Slot {
    reader: NodeHash,
    host: Source,
    /// When the last piece was sent.
    sent_at: Instant,
    /// The bytes of that piece that count towards `MAX_BYTES_IN_FLIGHT`.
    slow_bytes: usize,
}

/// The transfers that this node serves, and their budget.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Serving {
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    places: LiteMap<ExchangeId, Slot>,
    /// The last readers that got all that they lacked, latest first.
    finished: VecDeque<(Instant, NodeHash)>,
    /// The number of refusals so far, by which readers are spread over the members.
    refusals: usize,
    /// This round's budget for trusted readers.
    trusted_budget: SendBudget,
}

impl Serving {
    pub(super) fn begin_round(&mut self, knowledge: &Knowledge) {
        let bytes =
            u128::from(knowledge.config.transfer_rate) * knowledge.config.gossip_interval.as_micros() / 1_000_000;
        self.trusted_budget.begin_round(usize::try_from(bytes).unwrap_or(usize::MAX).max(1));
    }

    /// Returns whether a new transfer for `host` may begin.
    ///
    /// Protocol: `transfer-slots`, `referrals`.
    fn admits(&self, now: Instant, host: Source) -> bool {
        let its_own = self.places.values().filter(|slot| slot.host == host).count();
        let is_shared = its_own < self.places.len() || self.trusted_budget.is_shared_with(host);
        let under_way = self.places.values().filter(|slot| now < slot.sent_at + MAX_HOLD);
        self.places.len() < MAX_TRANSFERS
            && (its_own < MAX_TRANSFERS / HOST_SHARE_DIVISOR || !is_shared)
            && under_way.map(|slot| slot.slow_bytes).sum::<usize>() < MAX_BYTES_IN_FLIGHT
    }

    /// Returns the members that a refused reader should ask instead, or none if it should ask this node again.
    ///
    /// On a slow link, a refusal arrives behind the long piece that caused it. The reader of that piece and this node are
    /// both free by then, so refused readers are sent to each in turn.
    ///
    /// Protocol: `referrals`, `referral-rotation`.
    fn refer(&mut self, now: Instant, reader: NodeHash) -> Vec<NodeHash> {
        let finished = self.finished.iter().filter(|(at, member)| now < *at + REFERRAL_TTL && *member != reader);
        let finished = finished.map(|(_, member)| *member);
        let Some(long) = self.places.values().find(|slot| slot.slow_bytes >= MAX_BYTES_IN_FLIGHT) else {
            return finished.collect();
        };
        self.refusals = self.refusals.wrapping_add(1);
        let members: Vec<NodeHash> = finished.chain([long.reader]).collect();
        // The turn after the last member's is this node's own.
        let turn = self.refusals % (members.len() + 1);
        match members.get(turn) {
            Some(member) => vec![*member],
            None => Vec::new(),
        }
    }
}

impl Replication {
    /// Frees the place of an exchange that has ended, if it had one.
    pub(crate) fn stop_serving(&mut self, exchange: ExchangeId) {
        self.serving.places.remove(&exchange);
    }
}

impl Replicator<'_> {
    /// Returns whether a reader has the cluster's key or a certificate, or has answered at its address.
    ///
    /// Protocol: `stranger-budget`.
    pub(in super::super) fn trusts(&self, reader: Sender<'_>) -> bool {
        self.knowledge.pacer.handshake == Handshake::Key
            || reader.is_proved()
            || self.knowledge.members.get(reader.id).is_some_and(|peer| peer.has_proved_itself())
    }

    /// Returns the next piece of a transfer. If this node cannot serve it now, returns the members to ask instead.
    pub(in super::super) fn serve(
        &mut self,
        reader: Sender<'_>,
        size: PieceSize,
        message: &Message,
    ) -> Result<Delta, Vec<NodeHash>> {
        let now = self.at.now;
        let host = reader.source;
        let is_trusted = self.trusts(reader);

        let last = self.replication.serving.places.remove(&reader.exchange);
        let is_admitted = last.is_some() || self.replication.serving.admits(now, host);
        let left = self.budget(is_trusted).for_keys(host);
        if !is_admitted || left == 0 {
            // Note that this host has asked, so that the others have to share with it.
            self.replication.serving.trusted_budget.charge(host, 0);
            self.budget(is_trusted).charge(host, 0);
            return Err(self.replication.serving.refer(now, reader.hash));
        }

        let (delta, len) =
            self.pack(reader, &wants_of(message), Some(PieceSize { bytes: size.bytes.min(left), ..size }));
        self.budget(is_trusted).charge(host, len);

        let is_fast = last.is_some_and(|last| now < last.sent_at + FAST_PATH_RTT);
        let slow_bytes = if is_fast || !is_trusted { 0 } else { len };
        let slot = Slot { reader: reader.hash, host, sent_at: now, slow_bytes };
        self.replication.serving.places.insert(reader.exchange, slot);
        Ok(delta)
    }

    /// Handles a reader's message that asks for no further piece.
    pub(in super::super) fn finish_serving(&mut self, reader: Sender<'_>) {
        let serving = &mut self.replication.serving;
        if serving.places.remove(&reader.exchange).is_some() {
            serving.finished.retain(|(_, member)| *member != reader.hash);
            serving.finished.truncate(MAX_REFERRALS - 1);
            serving.finished.push_front((self.at.now, reader.hash));
        }
    }

    fn budget(&mut self, is_trusted: bool) -> &mut SendBudget {
        if is_trusted { &mut self.replication.serving.trusted_budget } else { &mut self.replication.budget }
    }
}
