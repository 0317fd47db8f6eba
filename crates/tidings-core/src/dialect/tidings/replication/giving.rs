//! Packs the key-values that a peer has asked for by their owners' hashes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::basics::compact;
use crate::dialect::tidings::membership::Sender;
use crate::dialect::tidings::membership::entries::{by_hash, known_of};
use crate::dialect::tidings::membership::sizes::{ENVELOPE, MAX_NEWS_DELTA_BYTES, TABLE_PIECE, USUAL_MESSAGE};
use crate::knowledge::Knowledge;
use crate::reconcile::{Budget, Delta, Known, News, NodeDelta, draw, news_of, pack, pack_whole};
use crate::wire::aiocluster::size::Sizes;
use crate::wire::tidings::{Lists, MAX_LIST_ITEMS, Message, NodeHash, PieceSize, Update};

use super::super::membership::{Membership, tag_of};
use super::Replicator;
use super::short::SHORT_DELTA_BYTES;

/// No delta of `MAX_NEWS_DELTA_BYTES` bytes has more key-values than this.
const MAX_BATCH_KEY_VALUES: usize = MAX_NEWS_DELTA_BYTES / 6;

/// Returns what a peer whose copy is at `known` lacks of an owner's key-values.
pub(super) fn news_for<'a>(
    membership: &Membership,
    knowledge: &'a Knowledge,
    owner: NodeHash,
    known: Known,
) -> Option<News<'a>> {
    if owner == membership.own {
        return news_of(&knowledge.config.node_id, Some(knowledge.run), knowledge.own.state(), Some(known));
    }
    let (id, peer) = membership.member(knowledge, owner)?;
    news_of(id, peer.run(), &peer.state, Some(known))
}

/// Adds all key-values of an owner to `message`, if they are short, fit in `room`, and it has none of them yet. Returns
/// the bytes added.
pub(in super::super) fn add_short_state(
    membership: &Membership,
    knowledge: &Knowledge,
    owner: NodeHash,
    room: usize,
    message: &mut Message,
) -> usize {
    let Some(news) = news_for(membership, knowledge, owner, Known::default()) else { return 0 };
    let Some((delta, len)) = pack_whole(&news, room.min(MAX_NEWS_DELTA_BYTES), &Sizes) else { return 0 };
    if message.delta.node_deltas.iter().any(|other| other.node_id == delta.node_id) {
        return 0;
    }
    message.delta.node_deltas.push(delta);
    len
}

/// Returns an owner's key-values `above` a version as an update by tag, if there are any and they are short.
pub(in super::super) fn short_update(
    membership: &Membership,
    knowledge: &Knowledge,
    owner: NodeHash,
    above: u64,
) -> Option<Update> {
    let news = news_for(membership, knowledge, owner, Known::new(above, 0)).filter(|news| news.from == above)?;
    let (delta, _) = pack_whole(&news, MAX_NEWS_DELTA_BYTES, &Sizes)?;
    Some(update_of(tag_of(owner, delta.run?), delta))
}

/// Moves the short deltas of a piece into updates by tag, which do not repeat their owners' ids. In a long one, the id
/// does not matter.
pub(in super::super) fn into_updates(knowledge: &Knowledge, piece: &mut Delta) -> Lists {
    let mut lists = Lists::by_tag();
    for delta in core::mem::take(&mut piece.node_deltas) {
        match delta.run {
            Some(run) if delta.key_values.len() <= MAX_BATCH_KEY_VALUES && lists.updates.len() < MAX_LIST_ITEMS => {
                lists.updates.push(update_of(tag_of(knowledge.hash_of(&delta.node_id), run), delta));
            }
            _ => piece.node_deltas.push(delta),
        }
    }
    lists
}

pub(super) fn update_of(name: u64, delta: NodeDelta) -> Update {
    let claim = delta.claim();
    let to = claim.complete_to.unwrap_or(claim.from);
    Update { name, from: claim.from, to, as_of: claim.as_of, last_gc: claim.last_gc, key_values: delta.key_values }
}

/// Returns the owners in a message's `wants`, each once, with the versions that its sender holds.
pub(super) fn wants_of(message: &Message) -> Vec<(NodeHash, Known)> {
    let shown = by_hash(&message.rumours);
    let wants: BTreeSet<NodeHash> = compact::collect(message.wants.iter().copied());
    wants.into_iter().map(|hash| (hash, shown.get(&hash).copied().map(known_of).unwrap_or_default())).collect()
}

impl Replicator<'_> {
    /// Returns the key-values that `message` wants. See [`Replicator::keys_of`].
    pub(in super::super) fn wanted(&mut self, reader: Sender<'_>, message: &Message) -> Delta {
        self.keys_of(reader, &wants_of(message))
    }

    /// Returns key-values above the versions that `reader` holds, within this round's budget. The reader
    /// gets only short ones, unless it asks for a piece.
    pub(in super::super) fn keys_of(&mut self, reader: Sender<'_>, lacking: &[(NodeHash, Known)]) -> Delta {
        if lacking.is_empty() {
            return Delta::default();
        }
        let most = self.knowledge.config.max_payload_size;
        let room = most.saturating_sub(TABLE_PIECE.min(most / 2) + USUAL_MESSAGE);
        let room = room.min(self.replication.budget.for_keys(reader.source)).max(SHORT_DELTA_BYTES);
        let size = reader.versions.pull.map(|size| PieceSize { bytes: size.bytes.min(room), ..size });
        let (delta, len) = self.pack(reader, lacking, size);
        if len > 0 {
            self.replication.budget.charge(reader.source, len);
        }
        delta
    }

    /// Packs a piece of `size`, or only short key-values if that is `None`, and returns it with its length. Small owners
    /// come first, and whole: key-values that were written in one step must arrive in one step.
    pub(super) fn pack(
        &mut self,
        reader: Sender<'_>,
        lacking: &[(NodeHash, Known)],
        size: Option<PieceSize>,
    ) -> (Delta, usize) {
        // A single value may be as large as a packet that holds nothing else.
        let single = self.knowledge.config.max_payload_size.saturating_sub(ENVELOPE);
        let room =
            size.map_or(SHORT_DELTA_BYTES, |size| size.bytes.clamp(SHORT_DELTA_BYTES, single.max(SHORT_DELTA_BYTES)));
        // The news borrows all of `knowledge`, so draw from a copy of its generator, and store that at the end.
        let mut random = self.knowledge.random.clone();
        let (before, behind) = lacking.split_at(random.index(lacking.len()));
        let deletions_known: BTreeMap<NodeHash, u64> =
            compact::collect(reader.versions.deletions_known.iter().copied());
        let ended = reader.versions.ended.as_ref().map(|ended| by_hash(&ended.entries)).unwrap_or_default();

        let mut delta = Delta::default();
        let mut len = 0;
        let mut large = Vec::new();
        let mut left_out = 0;
        for &(owner, mut known) in behind.iter().chain(before) {
            if let Some(entry) = ended.get(&owner) {
                known = known_of(entry);
            }
            known.knows_deletions_to = deletions_known.get(&owner).copied().unwrap_or(0);
            let Some(news) = news_for(self.view.membership, self.knowledge, owner, known) else { continue };
            if room - len < MAX_NEWS_DELTA_BYTES / 8 {
                left_out += 1;
                break;
            }
            match pack_whole(&news, MAX_NEWS_DELTA_BYTES, &Sizes) {
                Some((whole, whole_len)) if whole_len <= room - len => {
                    delta.node_deltas.push(whole);
                    len += whole_len;
                }
                None if size.is_some() => large.push(news),
                _ => left_out += 1,
            }
        }

        if left_out == 0 && !large.is_empty() {
            let usual = room - len;
            let of_all = large.len();
            draw(&mut large, usual, &Sizes, &mut random);
            let packed = pack(&large, Budget { usual, single: single.saturating_sub(len) }, &Sizes, &mut random);
            left_out += packed.truncated + (of_all - large.len()) as u64;
            delta.node_deltas.extend(packed.delta.node_deltas);
            len += packed.len;
        }

        if let Some(most) = size.and_then(|size| size.key_values) {
            keep_first(&mut delta, most);
        }

        self.knowledge.random = random;
        self.knowledge.stats.deltas_truncated += left_out;
        (delta, len)
    }
}

/// Cuts a delta after about `most` key-values, and never within a batch that could arrive whole.
fn keep_first(delta: &mut Delta, most: usize) {
    let mut left = most.max(1);
    delta.node_deltas.retain_mut(|node_delta| {
        if left == 0 {
            return false;
        }
        let kept = left.max(MAX_BATCH_KEY_VALUES);
        if node_delta.key_values.len() > kept {
            node_delta.key_values.truncate(kept);
            node_delta.max_version = Some(node_delta.last_sent());
        }
        left = left.saturating_sub(node_delta.key_values.len());
        true
    });
}
