//! Sends and receives the parcels in which news travels along [the tree](crate::dialect::tidings::news::tree).
//!
//! The tree has no spare paths, so each parcel is confirmed. A member that is silent, older or overloaded does not
//! confirm, and the next member gets its branch. Whenever the tree cannot serve, the news goes on as rumours and offers.
//! A member that confirms and passes nothing on is outflanked by the next comparison of tables.
//!
//! Protocol: `news-tree`.

use alloc::vec::Vec;

use crate::basics::compact;
use crate::basics::protobuf::Fields;
use crate::basics::time::{Instant, Moment};
use crate::dialect::tidings::Tidings;
use crate::dialect::tidings::membership::sizes::{ENVELOPE, USUAL_MESSAGE};
use crate::dialect::tidings::membership::{MAX_NEIGHBOURS_SCANNED, Sender, is_wanted};
use crate::dialect::tidings::news::tree::{Depth, FRESH, Item, MAX_QUEUED, Parcel};
use crate::dialect::tidings::news::{Change, Origin};
use crate::dialect::tidings::replication::short_update;
use crate::dialect::tidings::view::subject_of;
use crate::exchange::Purpose;
use crate::knowledge::Knowledge;
use crate::pacer::{Carrier, Dial};
use crate::state::NodeState;
use crate::wire::tidings::{Entry, Lists, Message, NodeHash, Slice, Status, Update, Versions, entry_len};

/// A branch is offered to at most this many members. Rumours then take over.
const MAX_TRIES: usize = 4;

/// In a cluster of up to this many, first-hand news goes straight to every member.
const SMALL_CLUSTER: usize = 8;

/// In this many first rounds, the members of this node's branch may not have heard of it.
const UNKNOWN_ROUNDS: u64 = 2;

/// The bytes of a parcel beside its items, the envelope and the sender's introduction.
const LISTS_LEN: usize = 32;

/// An item as it is sent.
struct Packed {
    entry: Option<Entry>,
    update: Option<Update>,
}

impl Packed {
    fn len(&self) -> usize {
        self.entry.as_ref().map_or(0, entry_len) + self.update.as_ref().map_or(0, |update| update.len(false))
    }
}

impl Tidings {
    // ---- first-hand news ----

    /// Returns whether this node can reach a branch promptly.
    fn can_send_parcels(&self, knowledge: &Knowledge, now: Instant) -> bool {
        self.view().knows_order(knowledge, now) && knowledge.policy(now).may_pass_parcels_on()
    }

    /// Leaves first-hand news to the tree if the cluster seems healthy, and returns whether it did.
    fn begin_tree(&mut self, knowledge: &Knowledge, now: Instant, item: Item) -> bool {
        self.can_send_parcels(knowledge, now)
            && self.detector.is_idle()
            && knowledge.policy(now).may_rely_on_tree(self.membership.table.live())
            && self.news.tree.begin(now, item)
    }

    /// Spreads the join of a member that has just introduced itself with `message`.
    pub(super) fn spread_join(&mut self, knowledge: &Knowledge, at: Moment, member: NodeHash, message: &Message) {
        // While a cluster starts, everybody meets strangers, and would flood the quarters' first members with parcels.
        let is_rare = message.cursor.is_some() || self.membership.is_settled(knowledge);
        let takes_tree = is_rare && self.begin_tree(knowledge, at.now, Item::join(member));
        self.news.note(at, member, Change::Appeared(if takes_tree { Origin::Tree } else { Origin::Unasked }));
    }

    /// Returns whether a newcomer's first key-values go with the join that this node is about to send along the tree.
    pub(super) fn tree_carries_keys(&self, knowledge: &Knowledge, member: NodeHash) -> bool {
        self.news.tree.first_hand_of(member).is_some_and(|item| item.is_join)
            && short_update(&self.membership, knowledge, member, 0).is_some()
    }

    /// Spreads this node's writes above the version `announced`. The last may be its farewell.
    pub(in super::super) fn spread_own(&mut self, knowledge: &Knowledge, at: Moment, announced: u64) {
        let own = self.membership.own;
        let recent = self.replication.changes.earlier(own).unwrap_or(announced);
        // Offers may not have brought the earlier writes to all members yet.
        let above = if self.news.tree.own_version == announced { announced } else { recent };
        let has_left = knowledge.own.has_left();
        let is_short = || short_update(&self.membership, knowledge, own, above).is_some();
        let suits_tree = if has_left {
            is_short()
        } else {
            // Offers that have begun go on. An item that waits is measured when its parcel is due.
            self.news.tree.are_writes_sparse(at.now, &knowledge.config)
                && !self.replication.changes.is_offering(own)
                && (self.news.tree.first_hand_of(own).is_some() || is_short())
        };

        if suits_tree && self.begin_tree(knowledge, at.now, Item::writes(own, above)) {
            self.leave_own_to_tree(knowledge, at.now, announced);
        } else if has_left {
            self.news.note(at, own, Change::OwnFarewell { above: recent });
        } else {
            self.replication.changes.note(knowledge, at.now, own, announced);
        }
    }

    fn leave_own_to_tree(&mut self, knowledge: &Knowledge, now: Instant, before: u64) {
        self.news.tree.own_version = knowledge.own.state().max_version();
        self.replication.changes.note_spread(knowledge, now, self.membership.own, before);
    }

    /// Returns whether this node has left, and its farewell travels along the tree.
    pub(crate) fn tree_carries_farewell(&self, knowledge: &Knowledge) -> bool {
        knowledge.own.has_left() && self.news.tree.own_version == knowledge.own.state().max_version()
    }

    /// Returns whether this node's table keeps up with the cluster's, because the tree brings the changes.
    pub(super) fn keeps_up_by_tree(&self, now: Instant) -> bool {
        now < self.news.tree.fresh_until && self.membership.has_joined() && self.membership.agrees_lately()
    }

    // ---- sending ----

    /// Returns whether some branch still relies on this node.
    pub(crate) fn has_parcels_due(&self) -> bool {
        self.news.tree.due().is_some()
    }

    /// Sends the parcels that are due, and hands on the branches of those that were not answered in time.
    pub(super) fn send_parcels(&mut self, knowledge: &mut Knowledge, at: Moment) {
        while let Some(number) = self.news.tree.overdue(at.now) {
            self.hand_on(knowledge, at, number);
        }

        let own = self.membership.own;
        let mut tree = core::mem::take(&mut self.news.tree);
        let first_hand = tree.take_first_hand(at.now, own, self.fitting(knowledge, at));
        let relayed = tree.take_relayed(at.now, self.fitting(knowledge, at));
        self.news.tree = tree;

        if let Some(items) = first_hand {
            if items.iter().any(|item| item.member == own) {
                self.news.tree.count_write(at.now, &knowledge.config);
            }
            self.send_to_parts(knowledge, at, items, Depth::RING);
        }
        if let Some((items, depth)) = relayed {
            self.send_to_parts(knowledge, at, items, depth);
        }
    }

    /// Returns a test of whether one item after the other still fits in a parcel.
    fn fitting(&self, knowledge: &Knowledge, at: Moment) -> impl FnMut(Item) -> bool {
        let mut taken = 0;
        move |item| {
            taken += self.pack(knowledge, at, item).len();
            taken <= self.room_in_parcel(knowledge)
        }
    }

    fn room_in_parcel(&self, knowledge: &Knowledge) -> usize {
        let introduction = entry_len(&self.membership.own_entry(knowledge, true)) + knowledge.config.cluster_id.len();
        USUAL_MESSAGE.saturating_sub(ENVELOPE + LISTS_LEN + introduction)
    }

    fn pack(&self, knowledge: &Knowledge, at: Moment, Item { member, is_join, above }: Item) -> Packed {
        let entry = if is_join { self.view().entry(knowledge, at, member, true) } else { None };
        // Protocol: `no-opening-accusation`.
        let entry = entry.filter(|entry| matches!(entry.status, Status::Live { .. }));
        Packed { entry, update: short_update(&self.membership, knowledge, member, above) }
    }

    /// Sends items to the parts of this node's branch, or of the whole ring.
    fn send_to_parts(&mut self, knowledge: &mut Knowledge, at: Moment, mut items: Vec<Item>, depth: Depth) {
        let can_send = self.can_send_parcels(knowledge, at.now);
        items.retain(|item| {
            // A join can go without its key-values, which their owner then offers. A member that has left does not.
            let stays_live = || self.membership.peer(knowledge, item.member).is_none_or(|peer| !peer.is_leaving());
            let is_short = || short_update(&self.membership, knowledge, item.member, item.above).is_some();
            let is_sent = can_send && ((item.is_join && stays_live()) || is_short());
            if !is_sent {
                self.fall_back(knowledge, at, &[*item]);
            }
            is_sent
        });
        if items.is_empty() {
            return;
        }

        if depth == Depth::RING && self.membership.table.live() <= SMALL_CLUSTER {
            let members = self.membership.table.successors(self.membership.own, SMALL_CLUSTER);
            for member in members.map(|(hash, _)| hash).collect::<Vec<_>>() {
                self.offer_branch(knowledge, at, &items, member, Depth::LEAF, 0);
            }
            return;
        }
        let first = if depth == Depth::RING { Some(NodeHash(0)) } else { depth.after(self.membership.own) };
        for part in first.into_iter().flat_map(|first| depth.parts(first)) {
            self.offer_branch(knowledge, at, &items, part, depth.deeper(), 0);
        }
    }

    /// Offers a branch to its first suitable member from the hash `first` on, after so many `tries` with earlier ones.
    fn offer_branch(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        items: &[Item],
        first: NodeHash,
        depth: Depth,
        mut tries: usize,
    ) {
        let members = self.membership.table.counted(first, depth.end(first)).take(MAX_NEIGHBOURS_SCANNED + 1);
        for (passed_over, to) in members.map(|(hash, _)| hash).collect::<Vec<_>>().into_iter().enumerate() {
            if tries == MAX_TRIES || passed_over == MAX_NEIGHBOURS_SCANNED {
                return self.fall_back(knowledge, at, items);
            }
            if to == self.membership.own {
                if self.queue_for_branch(knowledge, at.now, items, depth) {
                    return;
                }
                continue;
            }

            let policy = knowledge.policy(at.now);
            let Some((id, peer)) = self.membership.member(knowledge, to) else { continue };
            if !is_wanted(&knowledge.config, id, peer) || self.detector.is_unreachable(to) || policy.spares(to) {
                continue;
            }

            // A member that may not answer gets the news, but no branch waits for it.
            let is_reliable = self.detector.trusts(to) && !peer.has_failed() && !policy.goes_easy_on(to);
            let depth = if is_reliable { depth } else { Depth::LEAF };
            let mut dial = Dial::to(id, Purpose::Parcel { to, number: 0 });
            let carrier = if knowledge.pool.partners.are_used() { Carrier::Reused } else { Carrier::Datagrams };
            let waits = policy.waits(&dial, Some((to, peer)), carrier, |_| false);
            // A first question takes further round trips, for the token or the handshake.
            let wait =
                waits.until_fallback.unwrap_or(waits.until_late) * if peer.round_trip().is_some() { 1 } else { 2 };
            let parcel = Parcel {
                items: items.to_vec(),
                to,
                depth,
                tries,
                introduces: knowledge.rounds <= UNKNOWN_ROUNDS,
                sent_at: at.now,
                hand_on_at: depth.after(to).map(|_| at.now + wait),
            };
            dial.purpose = Purpose::Parcel { to, number: self.news.tree.keep(parcel) };
            knowledge.pacer.want(at.now, dial);
            if is_reliable {
                return;
            }
            tries += 1;
        }
    }

    /// Offers a parcel's branch to the member after the one that has not taken it.
    fn hand_on(&mut self, knowledge: &mut Knowledge, at: Moment, number: u32) {
        let Some(parcel) = self.news.tree.parcels.get_mut(&number) else { return };
        if parcel.hand_on_at.take().is_some()
            && let Some(next) = parcel.depth.after(parcel.to)
        {
            let Parcel { items, depth, tries, .. } = parcel.clone();
            self.offer_branch(knowledge, at, &items, next, depth, tries + 1);
        }
    }

    /// Leaves items to rumours and offers.
    fn fall_back(&mut self, knowledge: &Knowledge, at: Moment, items: &[Item]) {
        for &Item { member, is_join, above } in items {
            let Some(state) = self.state_of(knowledge, member) else { continue };
            if is_join {
                self.news.note(at, member, Change::Appeared(Origin::Unasked));
            }
            if member == self.membership.own {
                self.news.tree.own_version = 0;
            }

            if member == self.membership.own && knowledge.own.has_left() {
                self.news.note(at, member, Change::OwnFarewell { above });
            } else if self.membership.peer(knowledge, member).is_some_and(|peer| peer.is_leaving()) {
                self.news.note(at, member, Change::Left { above });
            } else if state.max_version() > above && !(is_join && self.news.rumours.carry_keys(member)) {
                self.replication.changes.note(knowledge, at.now, member, above);
            }
        }
    }

    /// Puts a parcel into the `message` that opens its exchange.
    pub(super) fn open_parcel(
        &mut self,
        knowledge: &Knowledge,
        at: Moment,
        number: u32,
        message: &mut Message,
    ) -> Versions {
        let Some(parcel) = self.news.tree.parcels.get(&number) else { return Versions::NONE };
        if parcel.introduces {
            message.own = Some(self.membership.own_entry(knowledge, true));
        }

        // Some readers look owners up only among the first members of the slice.
        let first = parcel.items.first().map_or(parcel.to, |item| item.member);
        let differing = parcel.items.iter().fold(0, |bits, item| bits | (item.member.0 ^ first.0));
        let mut lists = Lists::new(Slice::of(first, differing.leading_zeros()), None);
        let mut left_out = Vec::new();
        for item in &parcel.items {
            let packed = self.pack(knowledge, at, *item);
            // A member may have written more since the parcel was made up.
            if message.body_len() + lists.body_len() + packed.len() <= USUAL_MESSAGE - LISTS_LEN {
                message
                    .rumours
                    .extend(packed.entry.filter(|_| item.member != self.membership.own || !parcel.introduces));
                lists.updates.extend(packed.update);
            } else {
                left_out.push(*item);
            }
        }

        let branch = Some(parcel.depth.to_wire());
        self.fall_back(knowledge, at, &left_out);
        let lists = Some(lists).filter(|lists| !lists.is_empty());
        Versions { branch, lists, ..Versions::NONE }
    }

    /// Handles what the first answer of an exchange says about the tree.
    pub(super) fn hear_confirmation(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
        purpose: Purpose,
    ) {
        let is_confirmed = from.versions.branch.is_some();
        match purpose {
            // The seed sends this node's key-values along the tree, with its join.
            Purpose::Try if is_confirmed && from.versions.your_version == knowledge.own.state().max_version() => {
                if from.versions.your_version > 0 {
                    self.leave_own_to_tree(knowledge, at.now, 0);
                }
            }
            Purpose::Parcel { to, number } if to == from.hash && is_confirmed => {
                self.news.tree.parcels.remove(&number);
            }
            Purpose::Parcel { to, number } => match self.news.tree.parcels.get_mut(&number) {
                // The member has dropped the parcel, because it does not know this node.
                Some(parcel) if to == from.hash && message.who && !parcel.introduces => {
                    parcel.introduces = true;
                    knowledge.pacer.want(at.now, Dial::to(from.id, purpose));
                }
                _ => self.hand_on(knowledge, at, number),
            },
            _ => {}
        }
    }

    // ---- receiving ----

    /// Returns whether this node leaves the news of an opening message to the tree. If not, it spreads that like any other.
    pub(super) fn follows_tree(&self, knowledge: &Knowledge, now: Instant, from: Sender<'_>) -> bool {
        let policy = knowledge.policy(now);
        // A spared member gets no parcels, and relies on the rumours in its predecessor's call.
        let serves_spared =
            || policy.spares_any() && self.view().successor(knowledge).is_some_and(|(next, _)| policy.spares(next));
        from.versions.branch.is_some()
            && !knowledge.own.has_left()
            && self.can_send_parcels(knowledge, now)
            && !serves_spared()
    }

    /// Passes on a parcel that this node has just applied. Returns whether it takes the branch, for which it must hold all
    /// of the parcel's news.
    pub(super) fn take_branch(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        parcel: &Message,
    ) -> bool {
        let Some(depth) = from.versions.branch.map(Depth::from_wire) else { return false };
        let Some(items) = self.fresh_items(knowledge, at.now, from, parcel) else { return false };
        if !items.is_empty() {
            self.news.tree.fresh_until = at.now + FRESH;
        }
        for newcomer in self.news.tree.newcomers_for(at.now, &items) {
            // It may have none of the owners' earlier key-values yet.
            let whole = |item: &Item| {
                let is_short = short_update(&self.membership, knowledge, item.member, 0).is_some();
                if is_short { Item { above: 0, ..*item } } else { *item }
            };
            let copy: Vec<Item> = items.iter().map(whole).collect();
            self.offer_branch(knowledge, at, &copy, newcomer, Depth::LEAF, 0);
        }
        let is_taken = self.queue_for_branch(knowledge, at.now, &items, depth);
        self.send_parcels(knowledge, at);
        is_taken
    }

    /// Returns the items of a parcel that are recent here too, or `None` if this node lacks some of its news.
    fn fresh_items(
        &self,
        knowledge: &Knowledge,
        now: Instant,
        from: Sender<'_>,
        parcel: &Message,
    ) -> Option<Vec<Item>> {
        let updates = from.versions.lists.as_ref().map_or(&[][..], |lists| &lists.updates);
        if parcel.rumours.len().max(updates.len()) > MAX_QUEUED {
            return None;
        }

        let mut items = Vec::new();
        for entry in parcel.own.iter().chain(&parcel.rumours) {
            let member = subject_of(knowledge, entry);
            let is_fresh = if member == self.membership.own {
                knowledge.rounds <= UNKNOWN_ROUNDS
            } else {
                let peer = self.membership.peer(knowledge, member).filter(|peer| peer.run() == Some(entry.run))?;
                peer.listed_since().is_some_and(|since| now < since + FRESH)
            };
            items.extend(is_fresh.then_some(Item::join(member)));
        }

        for update in updates {
            let (member, ..) = self.membership.tagged(knowledge, update.name)?;
            let state = self.state_of(knowledge, member).filter(|state| state.max_version() >= update.to)?;
            let last = update.key_values.last().and_then(|last| state.get_versioned(&last.key));
            if last.is_some_and(|last| now < last.changed_at + FRESH) {
                match items.iter_mut().find(|item| item.member == member) {
                    Some(item) => item.above = update.from,
                    None => items.push(Item::writes(member, update.from)),
                }
            }
        }
        compact::sort_by_key(&mut items, |item| item.member);
        items.dedup_by_key(|item| item.member);
        Some(items)
    }

    /// Queues items for the members after this node in its branch. Returns whether there was room.
    fn queue_for_branch(&mut self, knowledge: &Knowledge, now: Instant, items: &[Item], depth: Depth) -> bool {
        let own = self.membership.own;
        if depth.after(own).is_none_or(|next| self.membership.table.counted(next, depth.end(own)).next().is_none()) {
            return true;
        }
        if !self.news.tree.has_room_for(items.len()) {
            return false;
        }
        for item in items {
            let version = self.state_of(knowledge, item.member).map_or(0, NodeState::max_version);
            self.news.tree.relay(now, *item, version, depth);
        }
        true
    }

    fn state_of<'a>(&self, knowledge: &'a Knowledge, member: NodeHash) -> Option<&'a NodeState> {
        if member == self.membership.own {
            return Some(knowledge.own.state());
        }
        Some(&self.membership.peer(knowledge, member)?.state)
    }
}
