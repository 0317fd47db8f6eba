//! Reconciles the tables of two nodes: compares what differs, gives what is missing, and serves nodes that join.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use crate::exchange::Purpose;
use crate::id::NodeId;
use crate::knowledge::Knowledge;
use crate::reconcile::{Budget, Delta, Known, News, Packed, draw, news_of, pack, pack_whole};
use crate::state::LEFT_KEY;
use crate::time::Moment;
use crate::wire::aiocluster::size::Sizes;
use crate::wire::tidings::{Entry, Message, NodeHash, Range, Status, entry_len};

use super::exchange::{ENVELOPE, USUAL, by_hash, says_the_same};
use super::hear::Heard;
use super::round::{NEVER, is_wanted};
use super::short::{SHORT, SHORT_PART, SHORT_PIECE};
use super::table::FADE;
use super::{Dial, Sender, Tidings};

/// A piece of a table for one who joins, or is far behind.
const PIECE: usize = 24 << 10;

/// The bytes of a range, but for its entries.
const RANGE_LEN: usize = 24;

/// Who differs in more buckets than this is far behind.
const FAR_BEHIND: usize = 24;

/// Nobody else is asked for key-values while one of so many exchanges that may be open at a time is for that.
const ASKING_PART: usize = 2;

/// So many members are looked at for a message that shows ranges, beside those that it shows: a single range may hold all.
const MOST_COMPARED: usize = 1_024;

/// Where a table's service is used up, one who joins is sent so many nodes to ask instead.
const PASSED_ON_TO: usize = 2;

impl Tidings {
    /// Shows all that is known in the buckets that differ, as far as it fits, beginning at a random one.
    pub(super) fn show_differing(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        reader: NodeHash,
        sums: &[u32],
        more: &mut Message,
    ) {
        let mut buckets = self.table.differing(sums);
        // Where many vanish at once, tables differ until everybody has heard of them all, and that news is under way.
        let is_far = buckets.len() > FAR_BEHIND && self.rumours.aged() < FAR_BEHIND;
        let mut room = if is_far { PIECE.min(knowledge.config.max_payload_size / 2) } else { USUAL - ENVELOPE };
        let first = knowledge.random.index(buckets.len());
        buckets.rotate_left(first);
        if knowledge.own.state().get(LEFT_KEY).is_some() {
            buckets.sort_by_key(|bucket| *bucket != self.own.bucket());
        }
        // Who is far behind asks several at once, and each for another part.
        if is_far {
            buckets.truncate(buckets.len() / 2);
        }
        for bucket in buckets {
            let parts = self.parts_of(knowledge, at, reader, bucket, room);
            room = room.saturating_sub(parts.iter().map(range_len).sum());
            let is_full = parts.is_empty() || room < RANGE_LEN;
            more.ranges.extend(parts);
            if is_full {
                break;
            }
        }
    }

    /// The version up to which a node's key-values have no room here, or do not arrive; `None`: they have, or there are later
    /// ones, which may be small, or its farewell.
    pub(super) fn refused_version(&self, knowledge: &Knowledge, at: Moment, hash: NodeHash) -> Option<u64> {
        if self.is_given_up(knowledge, at, hash) {
            return self.peer(knowledge, hash).map(|peer| peer.heard_version);
        }
        let (_, refused) = *self.without_room.get(&hash).filter(|(until, _)| *until > at.now)?;
        let peer = self.peer(knowledge, hash)?;
        (peer.heard_version.max(peer.complete_version) <= refused).then_some(refused)
    }

    /// What is known in a bucket. Of one that does not fit, a part: each time another one, since whoever lacks what is never
    /// shown would never learn of it. Nothing: not even one node fits.
    fn parts_of(
        &self,
        knowledge: &mut Knowledge,
        at: Moment,
        reader: NodeHash,
        bucket: usize,
        room: usize,
    ) -> Vec<Range> {
        let (first, last) = NodeHash::range_of(bucket);
        let entry_of = |(hash, _)| {
            let mut entry = self.entry(knowledge, at, hash, false)?;
            // Nobody is to send what has no room here. The owner itself has to know that it did not arrive.
            if let Some(refused) = self.refused_version(knowledge, at, hash).filter(|_| hash != reader) {
                entry.max_version = refused;
            }
            Some((hash, entry))
        };
        let all: Vec<(NodeHash, Entry)> = self.table.counted(first, last).filter_map(entry_of).collect();
        let whole = fitting(&all, first, last, room);
        if whole.to == last {
            return vec![whole];
        }
        // Who leaves has no other time to show itself.
        let is_leaving = knowledge.own.state().get(LEFT_KEY).is_some();
        let own = all.iter().position(|(hash, _)| is_leaving && *hash == self.own);
        let (before, behind) = all.split_at(own.unwrap_or_else(|| knowledge.random.index(all.len())));
        let from = before.last().map_or(first, |(hash, _)| NodeHash(hash.0.saturating_add(1)));
        let behind = fitting(behind, from, last, room);
        if behind.entries.is_empty() {
            return Vec::new();
        }
        let room = room.saturating_sub(range_len(&behind));
        if behind.to < last || before.is_empty() || room < RANGE_LEN {
            return vec![behind];
        }
        vec![fitting(before, first, NodeHash(from.0 - 1), room), behind]
    }

    /// Compares what the sender has in some ranges with what is known here: tells what it lacks, and what is wanted.
    pub(super) fn compare(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
        more: &mut Message,
    ) {
        let is_far = message.ranges.len() > FAR_BEHIND;
        let mut room = if is_far { PIECE.min(knowledge.config.max_payload_size / 3) } else { USUAL - ENVELOPE };
        let mut heard = Heard::default();
        let mut lacking: Vec<(NodeHash, Option<Known>)> = Vec::new();
        let shown = message.ranges.iter().map(|range| range.entries.len()).sum::<usize>();
        let mut left = shown + MOST_COMPARED;
        for range in &message.ranges {
            let theirs = by_hash(&range.entries);
            let wanted_before = heard.wants.len();
            for entry in theirs.values() {
                self.hear_entry(knowledge, at, from, entry, false, &mut heard);
            }
            let wanted: BTreeSet<NodeHash> = heard.wants.iter().skip(wanted_before).copied().collect();
            // In order of hash.
            let own: Vec<NodeHash> =
                self.table.counted(range.from, range.to).map(|(hash, _)| hash).take(left).collect();
            left -= own.len();
            knowledge.stats.work.visit(own.len() + theirs.len());
            // Of what is dead here and has faded, one who takes it for live is told all the same.
            let faded = theirs
                .keys()
                .filter(|hash| own.binary_search(hash).is_err() && self.id_of(knowledge, **hash).is_some());
            for hash in own.iter().copied().chain(faded.copied()) {
                let entry_of_theirs = theirs.get(&hash);
                let Some(ours) = self.entry(knowledge, at, hash, entry_of_theirs.is_none()) else { continue };
                let differs = entry_of_theirs.is_none_or(|theirs| !says_the_same(theirs, &ours));
                let is_ahead = |known: &Known| {
                    ours.max_version > known.complete_version || ours.last_gc_version > known.last_gc_version
                };
                let known = entry_of_theirs.copied().map(known_of);
                if ours.max_version > 0 && hash != from.hash && known.as_ref().is_none_or(is_ahead) {
                    lacking.push((hash, known));
                }
                if differs || wanted.contains(&hash) {
                    let len = entry_len(&ours);
                    if len > room {
                        continue;
                    }
                    room -= len;
                    more.rumours.push(ours);
                }
            }
        }
        heard.wants.truncate(room / 8);
        more.wants = heard.wants;
        more.delta = self.keys_of(knowledge, lacking);
    }

    /// Asks for key-values that others have and this node lacks.
    pub(super) fn ask_for_lacking(&mut self, knowledge: &mut Knowledge, at: Moment, message: &mut Message) {
        let mut room = (USUAL - ENVELOPE) / 2;
        let first = knowledge.random.index(self.lacking.len());
        for hash in self.lacking.keys().skip(first).chain(self.lacking.keys().take(first)) {
            if self.refused_version(knowledge, at, *hash).is_some() {
                continue;
            }
            let entry = self.entry(knowledge, at, *hash, false);
            // What opens an exchange accuses nobody.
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

    /// A node that was asked has not answered in time, like `open` others whose exchanges are still open. Where many messages are lost, a round is too long to wait for the
    /// next one.
    pub(crate) fn ask_another(&mut self, knowledge: &mut Knowledge, open: usize) {
        if self.lacking.is_empty() || self.is_isolated || open >= knowledge.config.max_concurrent_gossip / ASKING_PART {
            return;
        }
        if let Some((_, id)) = self.draw_live(knowledge, &[], NEVER) {
            self.dials.push_back(Dial::to(&id, Purpose::Try));
        }
    }

    /// The key-values that the sender asked for, above what it shows to have.
    pub(super) fn wanted(&mut self, knowledge: &mut Knowledge, message: &Message) -> Delta {
        if message.wants.is_empty() {
            return Delta::default();
        }
        let shown = by_hash(&message.rumours);
        // Each node once, however often it was named.
        let wants: BTreeSet<NodeHash> = message.wants.iter().copied().collect();
        let lacking = wants.into_iter().map(|hash| (hash, shown.get(&hash).copied().map(known_of))).collect();
        self.keys_of(knowledge, lacking)
    }

    /// What the sender asked for, of those nodes.
    pub(super) fn give(&mut self, knowledge: &mut Knowledge, at: Moment, message: &Message, more: &mut Message) {
        let mut room = if message.wants.len() > 64 { PIECE } else { USUAL - ENVELOPE };
        let shown = by_hash(&message.rumours);
        for hash in &message.wants {
            let theirs = shown.get(hash);
            let Some(ours) = self.entry(knowledge, at, *hash, theirs.is_none()) else { continue };
            let len = entry_len(&ours);
            if len <= room {
                room -= len;
                more.rumours.push(ours);
            }
        }
        more.delta = self.wanted(knowledge, message);
        let unknown = message.wants.iter().copied().filter(|hash| !shown.contains_key(hash));
        self.doubt(knowledge, at, unknown);
    }

    /// A peer does not know these members. It may be new, or they may have moved or restarted unnoticed here, and then nobody
    /// else watches their old ids. So this node dials one of those that have long been silent.
    fn doubt(&mut self, knowledge: &mut Knowledge, at: Moment, unknown: impl Iterator<Item = NodeHash>) {
        let silent = unknown.filter(|hash| !self.cases.is_about(hash.0)).filter_map(|hash| {
            let (id, peer) = self.table.id_of(hash).zip(self.peer(knowledge, hash))?;
            (peer.silence(at.now) > FADE && is_wanted(&knowledge.config, id, peer)).then_some((hash, id))
        });
        let silent: Vec<(NodeHash, &NodeId)> = silent.collect();
        if !silent.is_empty() {
            let (hash, id) = silent[knowledge.random.index(silent.len())];
            self.dials.push_back(Dial::to(id, Purpose::Round(hash)));
        }
    }

    /// The key-values of these nodes above what is known of them, as far as a packet has room, and this round's service.
    fn keys_of(&mut self, knowledge: &mut Knowledge, lacking: Vec<(NodeHash, Option<Known>)>) -> Delta {
        let most = knowledge.config.max_payload_size;
        let room =
            most.saturating_sub(PIECE.min(most / 2) + USUAL).min(self.service.for_keys(knowledge.source)).max(512);
        let Knowledge { config, run, own, members, random, stats, source, .. } = knowledge;
        let mut news: Vec<News<'_>> = Vec::new();
        for (hash, known) in lacking {
            if hash == self.own {
                news.extend(news_of(&config.node_id, Some(*run), own.state(), known));
            } else if let Some((id, peer)) = self.table.id_of(hash).and_then(|id| Some((id, members.get(id)?))) {
                news.extend(news_of(id, peer.run(), &peer.state, known));
            }
        }
        // A single value may be as large as a packet that holds nothing else.
        let single = config.max_payload_size.saturating_sub(ENVELOPE);
        let of_all = news.len();
        draw(&mut news, room, &Sizes, random);
        let mut packed = pack(&news, Budget { usual: room, single: single.max(room) }, &Sizes, random);
        if packed.len > SHORT && random.chance(1, SHORT_PART) {
            // What was written in one step arrives in one step.
            let whole = news.get(random.index(news.len())).and_then(|news| pack_whole(news, SHORT, &Sizes));
            let (node_deltas, len) = whole.map_or((Vec::new(), 0), |(whole, len)| (vec![whole], len));
            packed = Packed { delta: Delta { node_deltas }, len, ..packed };
        }
        stats.deltas_truncated += packed.truncated + (of_all - news.len()) as u64;
        if of_all > 0 {
            self.service.serve(*source, packed.len);
        }
        packed.delta
    }

    /// Sends one who joins a piece of the table. Where too much was sent in this round, it is passed on to others.
    pub(super) fn serve(&mut self, knowledge: &mut Knowledge, at: Moment, cursor: NodeHash, message: &mut Message) {
        let served = self.service.for_table(knowledge.source);
        let mut piece = PIECE.min(knowledge.config.max_payload_size / 2).min(served);
        if knowledge.random.chance(1, SHORT_PART) {
            piece = piece.min(SHORT_PIECE);
        }
        let last = NodeHash(u64::MAX);
        let mut room = piece;
        for (hash, _) in self.table.counted(cursor, last) {
            let Some(entry) = self.entry(knowledge, at, hash, true) else { continue };
            let len = entry_len(&entry);
            if len > room {
                message.next = Some(hash);
                break;
            }
            room -= len;
            message.rumours.push(entry);
        }
        self.service.serve(knowledge.source, piece - room);
        if message.rumours.is_empty() && message.next.is_some() {
            message.next = Some(cursor);
            for _ in 0..PASSED_ON_TO {
                let drawn = self.draw_live(knowledge, &[], NEVER);
                let entry = drawn.and_then(|(hash, _)| self.entry(knowledge, at, hash, true));
                message.rumours.extend(entry);
            }
        }
    }
}

/// A range with as many of these nodes as fit: it ends before the first that does not.
fn fitting(nodes: &[(NodeHash, Entry)], from: NodeHash, to: NodeHash, room: usize) -> Range {
    let mut range = Range { from, to, entries: Vec::new() };
    let mut len = RANGE_LEN;
    for (hash, entry) in nodes {
        len += entry_len(entry);
        if len > room {
            range.to = NodeHash(hash.0.saturating_sub(1));
            break;
        }
        range.entries.push(entry.clone());
    }
    range
}

/// What the sender of an entry has of the node's key-values.
fn known_of(entry: &Entry) -> Known {
    Known { complete_version: entry.max_version, last_gc_version: entry.last_gc_version }
}

/// The bytes of a range.
pub(super) fn range_len(range: &Range) -> usize {
    RANGE_LEN + range.entries.iter().map(entry_len).sum::<usize>()
}
