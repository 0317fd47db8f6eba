//! Compares the member tables of two nodes: finds what differs, gives what is missing, and serves nodes that join.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use crate::basics::compact;
use crate::basics::id::NodeId;
use crate::basics::time::Moment;
use crate::config::Config;
use crate::dialect::tidings::Tidings;
use crate::dialect::tidings::membership::entries::{by_hash, known_of, says_the_same};
use crate::dialect::tidings::membership::sizes::{ENVELOPE, RANGE_LEN, TABLE_PIECE, USUAL_MESSAGE, accepts, range_len};
use crate::dialect::tidings::membership::table::FADE_TIME;
use crate::dialect::tidings::membership::{Sender, is_wanted};
use crate::dialect::tidings::news::Origin;
use crate::dialect::tidings::replication::{MAX_INVITED, SHORT_PIECE};
use crate::dialect::tidings::view::NEVER;
use crate::exchange::{Priority, Purpose};
use crate::knowledge::Knowledge;
use crate::pacer::Dial;
use crate::reconcile::Known;
use crate::wire::tidings::{BUCKETS, Entry, Message, NodeHash, Range, Status, entry_len};

use super::hear::Heard;

/// A node that differs from its peer in more buckets than this is far behind.
const FAR_BEHIND_BUCKETS: usize = 24;

/// A node that wants more members than this is far behind too.
const FAR_BEHIND_WANTS: usize = 64;

/// An entry that names its node by hash takes fewer bytes than this, unless its versions are huge.
const HASHED_ENTRY_LEN: usize = 40;

/// The most members to examine for a message with ranges, beyond the number that it lists. A single range may cover the
/// whole table.
const MAX_COMPARED: usize = 1_024;

/// The number of other members that a joining node is referred to when this round's budget for tables is used up.
const TABLE_REFERRALS: usize = 2;

impl Tidings {
    /// Adds this node's entries in the differing buckets to `more`, as many as fit, starting at a random bucket.
    pub(super) fn show_differing(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        reader: NodeHash,
        mut buckets: Vec<usize>,
        more: &mut Message,
    ) {
        // When many members vanish at once, tables differ until every node has heard of them all. That news is already
        // spreading, so this node is not far behind.
        let is_far = buckets.len() > FAR_BEHIND_BUCKETS && self.news.rumours.aged() < FAR_BEHIND_BUCKETS;
        let mut room =
            if is_far { TABLE_PIECE.min(knowledge.config.max_payload_size / 2) } else { USUAL_MESSAGE - ENVELOPE };

        let first = knowledge.random.index(buckets.len());
        buckets.rotate_left(first);
        if knowledge.own.has_left() {
            compact::sort_by_key(&mut buckets, |bucket| *bucket != self.membership.own.bucket());
        }
        // A node that is far behind asks several peers at once, each for a different part.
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

        // The answer to a node that seems far behind may be as long as a table piece.
        if !accepts(&knowledge.config, TABLE_PIECE) {
            more.ranges.truncate(FAR_BEHIND_BUCKETS);
        }
    }

    /// Returns the ranges that list a bucket's entries. If the bucket does not fit, they cover a random part, so that
    /// every entry is shown eventually. The result is empty if not even one entry fits.
    ///
    /// Protocol: `partial-bucket`.
    fn parts_of(
        &self,
        knowledge: &mut Knowledge,
        at: Moment,
        reader: NodeHash,
        bucket: usize,
        room: usize,
    ) -> Vec<Range> {
        let (first, last) = NodeHash::range_of(bucket);
        let mut all = Vec::new();
        for (hash, _) in self.membership.table.counted(first, last) {
            let Some(mut entry) = self.view().entry(knowledge, at, hash, false) else { continue };
            // Claim to hold declined versions, so that peers do not send them. Only the owner has to know that they did
            // not arrive.
            if hash != reader
                && let Some(declined) = self.membership.declined_version(knowledge, at, hash)
            {
                entry.max_version = declined;
            }
            all.push((hash, entry));
        }

        let whole = fitting(&all, first, last, room);
        if whole.to == last {
            return vec![whole];
        }

        // A leaving node starts with its own entry, because it has no later chance to show it.
        let start = match all.iter().position(|(hash, _)| *hash == self.membership.own) {
            Some(own) if knowledge.own.has_left() => own,
            _ => knowledge.random.index(all.len()),
        };
        let (before, behind) = all.split_at(start);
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

    /// Compares the sender's ranges with this node's table. Fills `more` with what the sender lacks and what this node
    /// wants.
    pub(super) fn compare(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
        more: &mut Message,
    ) {
        let is_far = message.ranges.len() > FAR_BEHIND_BUCKETS;
        let mut room =
            if is_far { TABLE_PIECE.min(knowledge.config.max_payload_size / 3) } else { USUAL_MESSAGE - ENVELOPE };
        let mut heard = Heard::default();
        let mut sender_lacks: Vec<(NodeHash, Known)> = Vec::new();
        let shown = message.ranges.iter().map(|range| range.entries.len()).sum::<usize>();
        let mut left = shown + MAX_COMPARED;

        for range in &message.ranges {
            let theirs = by_hash(&range.entries);
            let wanted_before = heard.wants.len();
            for entry in theirs.values() {
                self.hear_entry(knowledge, at, from, entry, Origin::Asked, &mut heard);
            }
            let wanted: BTreeSet<NodeHash> = compact::collect(heard.wants.iter().skip(wanted_before).copied());

            // Sorted by hash, for the binary search below.
            let own: Vec<NodeHash> =
                self.membership.table.counted(range.from, range.to).map(|(hash, _)| hash).take(left).collect();
            left -= own.len();
            knowledge.stats.work.visit(own.len() + theirs.len());
            // Include dead members that have faded from the fingerprint here, if the sender still lists them.
            let faded = theirs
                .keys()
                .filter(|hash| own.binary_search(hash).is_err() && self.membership.id_of(knowledge, **hash).is_some());
            for hash in own.iter().copied().chain(faded.copied()) {
                let entry_of_theirs = theirs.get(&hash);
                if entry_of_theirs.is_none() && self.membership.may_have_missed_end(knowledge, at.now, hash) {
                    continue;
                }

                let Some(ours) = self.view().entry(knowledge, at, hash, entry_of_theirs.is_none()) else {
                    // This node may not speak of the member. Ask for it as for an unknown one, so that the sender checks it.
                    let is_listed_live =
                        entry_of_theirs.is_some_and(|theirs| matches!(theirs.status, Status::Live { .. }));
                    if is_listed_live && !wanted.contains(&hash) {
                        heard.wants.push(hash);
                    }
                    continue;
                };

                let differs = entry_of_theirs.is_none_or(|theirs| !says_the_same(theirs, &ours));
                let known = entry_of_theirs.copied().map(known_of).unwrap_or_default();
                let is_ahead =
                    ours.max_version > known.complete_version || ours.last_gc_version > known.last_gc_version;
                if ours.max_version > 0 && hash != from.hash && is_ahead {
                    sender_lacks.push((hash, known));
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
        if !accepts(&knowledge.config, TABLE_PIECE) {
            heard.wants.truncate(FAR_BEHIND_WANTS - MAX_INVITED);
        }
        more.wants = heard.wants;
        more.delta = self.replicator(knowledge, at).keys_of(from, &sender_lacks);
    }

    /// Fills `more` with the entries and key-values that the sender asked for. May also dial one member that the sender
    /// does not know.
    pub(in super::super) fn give(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
        more: &mut Message,
    ) {
        let mut room = if message.wants.len() > FAR_BEHIND_WANTS { TABLE_PIECE } else { USUAL_MESSAGE - ENVELOPE };
        let shown = by_hash(&message.rumours);
        for hash in &message.wants {
            let theirs = shown.get(hash);
            if theirs.is_none() && self.membership.may_have_missed_end(knowledge, at.now, *hash) {
                continue;
            }
            let Some(ours) = self.view().entry(knowledge, at, *hash, theirs.is_none()) else { continue };
            let len = entry_len(&ours);
            if len <= room {
                room -= len;
                more.rumours.push(ours);
            }
        }

        more.delta = self.replicator(knowledge, at).wanted(from, message);
        let unknown = message.wants.iter().copied().filter(|hash| !shown.contains_key(hash));
        self.dial_one_successor(knowledge, at, unknown.clone());
        self.dial_one_unlisted(knowledge, at, unknown);
    }

    /// If this node is busy or throttled, dials the likely successor of one member that a peer does not know. One answer
    /// replaces the member. A verdict on it would take many probes, and dials for repair would hardly get their turn.
    ///
    /// Protocol: `missed-restart`.
    fn dial_one_successor(&self, knowledge: &mut Knowledge, at: Moment, unknown: impl Iterator<Item = NodeHash>) {
        if !knowledge.policy(at.now).saves_dials() {
            return;
        }

        let successors: Vec<_> = unknown
            .filter_map(|hash| self.membership.table.id_of(hash))
            .filter_map(|id| knowledge.members.get(id)?.likely_successor(id))
            .filter(|successor| successor.is_worth_asking(at.active, knowledge.config.max_interval()))
            .collect();
        if !successors.is_empty() {
            let successor = successors[knowledge.random.index(successors.len())];
            knowledge.pacer.want(at.now, Dial::to(successor.id(), Purpose::Try).with(Priority::Members));
        }
    }

    /// Dials one long-silent member among those whose run a peer does not know. The peer may just be new. But the
    /// member may also have moved or restarted without this node noticing, and then no other node watches that run.
    /// If another id claims its name, that is likely, so any silence suffices.
    ///
    /// Protocol: `unlisted-member`.
    pub(super) fn dial_one_unlisted(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        unknown: impl Iterator<Item = NodeHash>,
    ) {
        let mut silent: Vec<(NodeHash, &NodeId)> = Vec::new();
        for hash in unknown {
            if self.detector.trusts(hash)
                && let Some(id) = self.membership.table.id_of(hash)
                && let Some(peer) = knowledge.members.get(id)
                && (peer.silence(at.now) > FADE_TIME || peer.claimant().is_some_and(|claimant| claimant.id() != id))
                && is_wanted(&knowledge.config, id, peer)
            {
                silent.push((hash, id));
            }
        }

        if !silent.is_empty() {
            let (hash, id) = silent[knowledge.random.index(silent.len())];
            knowledge.pacer.want(at.now, Dial::to(id, Purpose::Round(hash)).with(Priority::Repair));
        }
    }

    /// Adds a table piece for a joining node to `message`. If this round's budget is used up, refers the node
    /// to other members instead.
    ///
    /// Protocol: `join-budget`.
    pub(super) fn serve_table(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        cursor: NodeHash,
        message: &mut Message,
    ) {
        let served = self.replication.budget.for_table(from.source);
        let longest = TABLE_PIECE.min(knowledge.config.max_payload_size / 2).min(served);
        let mut piece = longest;
        if from.versions.short_table {
            piece = piece.min(SHORT_PIECE);
        }

        let last = NodeHash(u64::MAX);
        let mut taken = 0;
        for (hash, _) in self.membership.table.counted(cursor, last) {
            let entries = self.view().table_entries(knowledge, at, hash);
            let len: usize = entries.iter().flatten().map(entry_len).sum();
            // A member whose id exceeds a short piece gets one to itself.
            if taken + len > if taken == 0 { longest } else { piece } {
                message.next = Some(hash);
                break;
            }
            taken += len;
            message.rumours.extend(entries.into_iter().flatten());
        }
        self.replication.budget.charge(from.source, taken);

        if message.rumours.is_empty() && message.next.is_some() {
            message.next = Some(cursor);
            for _ in 0..TABLE_REFERRALS {
                let drawn = self.view().draw_live(knowledge, at.now, &[], NEVER);
                let entry = drawn.and_then(|(hash, _)| self.view().entry(knowledge, at, hash, true));
                message.rumours.extend(entry);
            }
        }
    }
}

/// Returns whether this node accepts the ranges with which a peer that knows so many `members` may reply to its sums.
/// Those cover up to half of the buckets. If not, this node compares tables only in the exchanges that it opens.
pub(super) fn accepts_ranges_of(config: &Config, members: u32) -> bool {
    let entries = usize::try_from(members / 2).unwrap_or(usize::MAX).saturating_mul(HASHED_ENTRY_LEN);
    accepts(config, entries.saturating_add(BUCKETS / 2 * RANGE_LEN).min(TABLE_PIECE))
}

/// Returns a range with as many of `nodes` as fit in `room`. It ends before the first node that does not fit.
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
