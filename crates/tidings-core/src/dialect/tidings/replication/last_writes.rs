//! Compares the copies of ended members, which the fingerprint no longer covers.
//!
//! Each copy gets a number, and a new one whenever it changes. This node shows each number once to each live member.
//! Whichever of the two is behind then pulls the rest in a transfer.
//!
//! Protocol: `last-writes`.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use litemap::LiteMap;

use crate::basics::time::{Moment, millis};
use crate::dialect::tidings::Tidings;
use crate::dialect::tidings::membership::entries::by_hash;
use crate::dialect::tidings::membership::{MAX_NEIGHBOURS_SCANNED, Sender, is_wanted};
use crate::exchange::Purpose;
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::pacer::Dial;
use crate::wire::tidings::{Ended, Entry, Message, Named, NodeHash, Status, Versions};

use super::SeenIn;

/// The most copies in one question, which then fits in a datagram.
const MAX_COPIES_PER_QUESTION: usize = 24;

/// In a large cluster, a node asks once in this many rounds unless it has reason to expect a difference.
const QUIET_ROUNDS: u64 = 60;

/// With such a reason, it asks in every round until it has compared all copies with this many members.
const URGENT_MEMBERS: u8 = 8;

/// The copies to compare, and how far that has got with each live member.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct LastWrites {
    /// The owners, by the numbers of their copies.
    owners: BTreeMap<u64, NodeHash>,
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    copies: LiteMap<NodeHash, NumberedCopy>,
    next_number: u64,
    /// The first and the last number that each live member has answered.
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    compared: LiteMap<NodeHash, (u64, u64)>,
    /// How many of `URGENT_MEMBERS` remain.
    urgent: u8,
    turn: RoundRobin,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct NumberedCopy {
    number: u64,
    version: u64,
}

/// Whose turn it is to be asked.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct RoundRobin {
    /// The member that was asked last.
    pub(in super::super) member: NodeHash,
    /// Whether it has answered, and should get the next question too.
    pub(in super::super) continues: bool,
}

impl LastWrites {
    /// Numbers the copy of an ended member once it has left the fingerprint, and again when it changes. A member that
    /// returns loses its number.
    pub(in super::super) fn follow(&mut self, hash: NodeHash, peer: &Peer, is_in_fingerprint: bool) {
        if !peer.has_ended() {
            // A member that returns after so long was cut off, along with whatever its side has heard.
            if self.remove(hash) {
                self.hurry();
            }
            return;
        }

        self.compared.remove(&hash);
        let version = peer.complete_version;
        let before = self.copies.get(&hash).map(|copy| copy.version);
        if is_in_fingerprint || before == Some(version) {
            return;
        }

        // What this node gets late, others may lack too.
        if before.is_some() && !peer.is_fetched() {
            self.hurry();
        }
        self.renumber(hash, version);
    }

    /// Drops all that is recorded of a member.
    pub(in super::super) fn forget(&mut self, member: NodeHash) {
        self.remove(member);
        self.compared.remove(&member);
    }

    /// Records that copies are likely to differ.
    ///
    /// Protocol: `ended-hurry`.
    pub(in super::super) fn hurry(&mut self) {
        self.urgent = URGENT_MEMBERS;
    }

    fn renumber(&mut self, owner: NodeHash, version: u64) {
        self.remove(owner);
        self.owners.insert(self.next_number, owner);
        self.copies.insert(owner, NumberedCopy { number: self.next_number, version });
        self.next_number = self.next_number.saturating_add(1);
    }

    /// Returns whether the copy had a number.
    fn remove(&mut self, owner: NodeHash) -> bool {
        let Some(copy) = self.copies.remove(&owner) else { return false };
        self.owners.remove(&copy.number);
        true
    }

    /// Returns the next question for a member, if any. It adjoins the numbers that the member has answered, and recent
    /// ones come first.
    fn question(&self, with: NodeHash) -> Option<Purpose> {
        let mut end = self.next_number;
        if let Some((first, last)) = self.compared.get(&with) {
            let above = last.saturating_add(1);
            if let Some((last, _)) = self.owners.range(above..).take(MAX_COPIES_PER_QUESTION).last() {
                return Some(Purpose::CompareEnded { with, first: above, last: *last });
            }
            end = *first;
        }
        let (first, _) = self.owners.range(..end).rev().take(MAX_COPIES_PER_QUESTION).last()?;
        Some(Purpose::CompareEnded { with, first: *first, last: end - 1 })
    }

    /// Records that `member` has compared the copies `first..=last`. While comparing is urgent, it keeps the turn until
    /// it has compared all.
    fn note_answer(&mut self, member: NodeHash, first: u64, last: u64) {
        let compared = self.compared.entry(member).or_insert((first, last));
        *compared = (compared.0.min(first), compared.1.max(last));
        let continues = self.question(member).is_some();
        if !continues {
            self.urgent = self.urgent.saturating_sub(1);
        }
        self.turn.continues = continues && self.urgent > 0;
    }
}

impl Tidings {
    /// Queues this round's question about ended members, if one is due.
    pub(in super::super) fn ask_about_ended(&mut self, knowledge: &mut Knowledge, at: Moment) {
        // The member that showed these versions may be gone, or may have lied. Find out anew who has them.
        for owner in self.replication.drop_unserved_claims(&self.membership) {
            if let Some(copy) = self.last_writes.copies.get(&owner) {
                self.last_writes.renumber(owner, copy.version);
                self.last_writes.hurry();
            }
        }
        if self.detector.is_alone() {
            self.last_writes.hurry();
        }

        // A throttled node has one round for each kind of question.
        let spares_link = knowledge.policy(at.now).saves_bandwidth() && knowledge.rounds % QUIET_ROUNDS > 1;
        if knowledge.catch_up.seeks_goal() || knowledge.own.has_left() || spares_link {
            return;
        }
        let question = if knowledge.rounds.is_multiple_of(2) {
            self.next_comparison(knowledge).or_else(|| self.next_page(knowledge))
        } else {
            self.next_page(knowledge).or_else(|| self.next_comparison(knowledge))
        };

        if let Some(purpose) = question
            && let Some((id, _)) = self.membership.dialled(knowledge, purpose)
        {
            let dial = Dial::to(id, purpose);
            knowledge.pacer.want(at.now, dial);
        }
    }

    /// Chooses the member to compare copies with, and returns its question. A large cluster compares only once in
    /// `QUIET_ROUNDS` rounds, unless it is urgent.
    ///
    /// Protocol: `ended-interval`.
    fn next_comparison(&mut self, knowledge: &mut Knowledge) -> Option<Purpose> {
        let is_due = self.is_small() || self.last_writes.urgent > 0 || knowledge.rounds.is_multiple_of(QUIET_ROUNDS);
        if self.last_writes.owners.is_empty() || !is_due {
            return None;
        }
        let has_question = |member| self.last_writes.question(member).is_some();
        self.last_writes.turn = self.next_turn(knowledge, self.last_writes.turn, has_question)?;
        self.last_writes.question(self.last_writes.turn.member)
    }

    /// Returns whether the members are so few that this node can ask all of them in turn.
    fn is_small(&self) -> bool {
        self.membership.table.live() <= MAX_NEIGHBOURS_SCANNED
    }

    /// Chooses a member that answers this node and passes `has_question`. The search in hash order starts at the last
    /// member if its turn continues; otherwise after it, or at random in a large cluster.
    pub(in super::super) fn next_turn(
        &self,
        knowledge: &mut Knowledge,
        last: RoundRobin,
        has_question: impl Fn(NodeHash) -> bool,
    ) -> Option<RoundRobin> {
        let after = if last.continues {
            NodeHash(last.member.0.wrapping_sub(1))
        } else if self.is_small() {
            last.member
        } else {
            NodeHash(knowledge.random.below(u64::MAX))
        };
        let (member, _) = self.membership.table.successors(after, MAX_NEIGHBOURS_SCANNED).find(|(member, id)| {
            has_question(*member)
                && self.detector.answers(*member)
                && knowledge.members.get(id).is_some_and(|peer| is_wanted(&knowledge.config, id, peer))
        })?;
        Some(RoundRobin { member, continues: false })
    }

    /// Returns the question that shows the copies with the numbers `first..=last`.
    pub(in super::super) fn show_ended(&self, knowledge: &Knowledge, at: Moment, first: u64, last: u64) -> Ended {
        let owners = self.last_writes.owners.range(first..).take_while(|(number, _)| **number <= last);
        let entries = owners.filter_map(|(_, owner)| self.ended_entry(knowledge, at, *owner)).collect();
        Ended { entries, ..Ended::default() }
    }

    /// Adds to a request for a piece what this node holds of the ended members that it wants.
    pub(in super::super) fn show_wanted_ended(
        &self,
        knowledge: &Knowledge,
        at: Moment,
        request: &Message,
        versions: &mut Versions,
    ) {
        for owner in request.wants.iter().filter(|owner| !self.membership.table.is_in_fingerprint(**owner)) {
            if let Some(entry) = self.ended_entry(knowledge, at, *owner) {
                versions.ended.get_or_insert_default().entries.push(entry);
            }
        }
    }

    /// Answers a question about ended members: with a page if it has a cursor, and otherwise with the entries of the
    /// shown copies that are ahead here. Plans transfers for those that are behind.
    pub(in super::super) fn answer_about_ended(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        question: &Ended,
    ) -> Ended {
        if let Some(cursor) = question.cursor {
            return self.serve_page(knowledge, at, from, cursor, question);
        }
        let mut entries = Vec::new();
        for (owner, theirs) in by_hash(&question.entries).into_iter().take(MAX_COPIES_PER_QUESTION) {
            self.hear_of_copy(knowledge, at, from, owner, theirs);
            entries.extend(self.ended_entry(knowledge, at, owner).filter(|ours| is_ahead(ours, theirs)));
        }
        Ended { entries, ..Ended::default() }
    }

    /// Handles the answer in an exchange for `purpose`, if that was a question about ended members.
    pub(in super::super) fn hear_about_ended(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        purpose: Purpose,
    ) {
        if !self.membership.table.is_live(from.hash) {
            return;
        }
        match purpose {
            Purpose::ListEnded(member) if member == from.hash => self.hear_page(knowledge, at, from),
            Purpose::CompareEnded { with, first, last } if with == from.hash => {
                self.last_writes.note_answer(with, first, last);
                let Some(answer) = &from.versions.ended else { return };
                for (owner, theirs) in by_hash(&answer.entries) {
                    self.hear_of_copy(knowledge, at, from, owner, theirs);
                }
            }
            _ => {}
        }
    }

    /// Plans a transfer if the sender's copy of an ended member is ahead.
    pub(in super::super) fn hear_of_copy(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        owner: NodeHash,
        theirs: &Entry,
    ) {
        knowledge.stats.work.visit(1);
        if self.ended_entry(knowledge, at, owner).is_some_and(|ours| is_ahead(theirs, &ours)) {
            self.hear_version(knowledge, at, owner, theirs.max_version, from.hash, SeenIn::LongList);
        }
    }

    /// Returns the entry of a member for [`Ended`], or `None` unless the member has ended.
    ///
    /// Protocol: `ended-field`.
    pub(in super::super) fn ended_entry(&self, knowledge: &Knowledge, at: Moment, member: NodeHash) -> Option<Entry> {
        let peer = self.membership.peer(knowledge, member).filter(|peer| peer.has_ended())?;
        // Only this status has the age of the end. A farewell shows in the key-values.
        let status = Status::Dead { silent_ms: millis(peer.silence(at.now)), failed_ms: millis(peer.gone_for(at.now)) };
        Some(Entry {
            node: Named::Hash(member),
            run: peer.run()?,
            incarnation: 0,
            status,
            max_version: peer.complete_version,
            last_gc_version: peer.last_gc_version,
        })
    }
}

/// Returns whether `copy` can extend `other`. It cannot if it predates a collection that `other` has followed.
fn is_ahead(copy: &Entry, other: &Entry) -> bool {
    copy.run == other.run
        && copy.max_version > other.max_version
        && copy.max_version.max(copy.last_gc_version) >= other.last_gc_version
}
