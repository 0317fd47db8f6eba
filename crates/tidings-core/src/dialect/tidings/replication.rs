//! Replication: which key-values this node lacks, how it asks for them, and how it serves those who ask.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use crate::exchange::Purpose;
use crate::id::NodeId;
use crate::knowledge::Knowledge;
use crate::pacer::Dial;
use crate::reconcile::{Budget, Delta, Known, News, Packed, draw, news_of, pack, pack_whole};
use crate::snapshot::Liveness;
use crate::time::{Instant, Moment};
use crate::wire::aiocluster::size::Sizes;
use crate::wire::tidings::{Message, NodeHash, Status, entry_len};

use super::exchange::{ENVELOPE, USUAL, by_hash};
use super::membership::Membership;
use super::reconcile::{PIECE, known_of};
use super::service::Service;
use super::short::{Lacking, SHORT, SHORT_PART};
use super::view::{NEVER, View};

/// The key-values that this node waits for, and its budget for those that it serves.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Replication {
    /// The live members that reportedly have newer key-values than this node holds.
    pub(super) lacking: BTreeMap<NodeHash, Lacking>,
    /// The members whose key-values exceed this node's limits: until when, and up to which version, this node declines
    /// them.
    pub(super) without_room: BTreeMap<NodeHash, (Instant, u64)>,
    /// This round's byte budget for peers that are joining or behind.
    pub(super) service: Service,
}

impl Replication {
    /// Records that this node lacks key-values of a member, if it does. `is_sure` means that the owner itself reported
    /// the newer version.
    pub(super) fn note_lacking(
        &mut self,
        membership: &Membership,
        knowledge: &Knowledge,
        at: Moment,
        (hash, id): (NodeHash, &NodeId),
        is_sure: bool,
    ) {
        let peer = knowledge.members.get(id).filter(|peer| peer.liveness() == Liveness::Live);
        let is_behind = peer.is_some_and(|peer| peer.heard_version > peer.complete_version);
        if is_behind && self.declined_version(membership, knowledge, at, hash).is_none() {
            self.lacking.entry(hash).or_insert(Lacking { since: at.now, is_sure }).is_sure |= is_sure;
        }
    }

    /// Returns the version up to which this node declines a member's key-values, because they exceed its limits or do
    /// not arrive. Returns `None` if it declines none, or if later versions exist, which may be small or be the
    /// member's farewell.
    pub(super) fn declined_version(
        &self,
        membership: &Membership,
        knowledge: &Knowledge,
        at: Moment,
        hash: NodeHash,
    ) -> Option<u64> {
        if self.is_given_up(knowledge, at, hash) {
            return membership.peer(knowledge, hash).map(|peer| peer.heard_version);
        }
        let (_, refused) = *self.without_room.get(&hash).filter(|(until, _)| *until > at.now)?;
        let peer = membership.peer(knowledge, hash)?;
        (peer.heard_version.max(peer.complete_version) <= refused).then_some(refused)
    }

    /// Returns the live member whose newer key-values this node has awaited longest, and for how long.
    pub(crate) fn missing<'a>(&self, membership: &'a Membership, at: Moment) -> Option<(&'a NodeId, Duration)> {
        let (hash, lacking) = self.lacking.iter().min_by_key(|(_, lacking)| lacking.since)?;
        Some((membership.table.id_of(*hash)?, at.now.saturating_duration_since(lacking.since)))
    }
}

/// Replication during one input: its state, and all that it reads and changes.
pub(crate) struct Replicator<'a> {
    pub(super) replication: &'a mut Replication,
    pub(super) view: View<'a>,
    pub(super) knowledge: &'a mut Knowledge,
    pub(super) at: Moment,
}

impl Replicator<'_> {
    /// Adds requests for the key-values that this node lacks to `message`.
    pub(super) fn ask_for_lacking(&mut self, message: &mut Message) {
        let mut room = (USUAL - ENVELOPE) / 2;
        let first = self.knowledge.random.index(self.replication.lacking.len());
        for hash in self.replication.lacking.keys().skip(first).chain(self.replication.lacking.keys().take(first)) {
            if self.replication.declined_version(self.view.membership, self.knowledge, self.at, *hash).is_some() {
                continue;
            }
            let entry = self.view.entry(self.knowledge, self.at, *hash, false);
            // An opening message must not carry an accusation.
            let Some(entry) = entry.filter(|entry| matches!(entry.status, Status::Live { .. })) else { continue };
            let known = Some(entry).filter(|entry| entry.max_version > 0);
            let len = 8 + known.as_ref().map_or(0, entry_len);
            if len > room {
                break;
            }
            room -= len;
            message.wants.push(*hash);
            message.rumours.extend(known);
        }
    }

    /// Asks another peer for lacking key-values after a request has timed out. On a lossy network, waiting for the next
    /// round would take too long. A busy node waits, because its answer is probably just late.
    pub(crate) fn ask_another(&mut self) {
        let now = self.at.now;
        if self.replication.lacking.is_empty() || self.view.detection.is_isolated || self.knowledge.pacer.is_busy(now) {
            return;
        }
        if let Some((_, id)) = self.view.draw_live(self.knowledge, now, &[], NEVER) {
            self.knowledge.pacer.want(now, Dial::to(&id, Purpose::Try));
        }
    }

    /// Returns the key-values that the sender asked for, above the versions that it holds.
    pub(super) fn wanted(&mut self, message: &Message) -> Delta {
        if message.wants.is_empty() {
            return Delta::default();
        }
        let shown = by_hash(&message.rumours);
        // Serve each node once, however often the message names it.
        let wants: BTreeSet<NodeHash> = message.wants.iter().copied().collect();
        let lacking = wants.into_iter().map(|hash| (hash, shown.get(&hash).copied().map(known_of))).collect();
        self.keys_of(lacking)
    }

    /// Packs the given nodes' key-values above the versions that the peer holds, within the packet size and this
    /// round's budget.
    pub(super) fn keys_of(&mut self, lacking: Vec<(NodeHash, Option<Known>)>) -> Delta {
        let most = self.knowledge.config.max_payload_size;
        let room = most
            .saturating_sub(PIECE.min(most / 2) + USUAL)
            .min(self.replication.service.for_keys(self.knowledge.source))
            .max(512);
        let Knowledge { config, run, own, members, random, stats, source, .. } = self.knowledge;
        let mut news: Vec<News<'_>> = Vec::new();
        for (hash, known) in lacking {
            if hash == self.view.membership.own {
                news.extend(news_of(&config.node_id, Some(*run), own.state(), known));
            } else if let Some((id, peer)) =
                self.view.membership.table.id_of(hash).and_then(|id| Some((id, members.get(id)?)))
            {
                news.extend(news_of(id, peer.run(), &peer.state, known));
            }
        }
        // A single value may be as large as a packet that holds nothing else.
        let single = config.max_payload_size.saturating_sub(ENVELOPE);
        let of_all = news.len();
        draw(&mut news, room, &Sizes, random);
        let mut packed = pack(&news, Budget { usual: room, single: single.max(room) }, &Sizes, random);
        if packed.len > SHORT && random.chance(1, SHORT_PART) {
            // Send a whole delta or none: key-values written in one step must arrive in one step.
            let whole = news.get(random.index(news.len())).and_then(|news| pack_whole(news, SHORT, &Sizes));
            let (node_deltas, len) = whole.map_or((Vec::new(), 0), |(whole, len)| (vec![whole], len));
            packed = Packed { delta: Delta { node_deltas }, len, ..packed };
        }
        stats.deltas_truncated += packed.truncated + (of_all - news.len()) as u64;
        if of_all > 0 {
            self.replication.service.serve(*source, packed.len);
        }
        packed.delta
    }
}
