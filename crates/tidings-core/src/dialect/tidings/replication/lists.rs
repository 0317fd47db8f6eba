//! The exchange of lists: the dialler offers versions, the acceptor gives and asks, and the dialler gives.
//!
//! If the two have other members in the slice, the acceptor cannot read the offer. It then makes one of its own, which
//! names owners by their tags.

use alloc::vec;
use alloc::vec::Vec;

use crate::basics::protobuf::Fields;
use crate::dialect::tidings::membership::sizes::MAX_NEWS_DELTA_BYTES;
use crate::exchange::Purpose;
use crate::reconcile::{Known, pack_whole};
use crate::wire::aiocluster::size::Sizes;
use crate::wire::tidings::{Hint, Listed, Lists, Message, NodeHash, Offer, Slice, Update};

use super::super::view::starting_hash;
use super::Replicator;
use super::changes::{RecentChange, recent};
use super::giving::{news_for, update_of};
use super::roster::{Replica, Roster};

/// The most owners that one reply names as too long.
const MAX_LONG_OWNERS: usize = 32;

/// The bytes of lists without any items, rounded up.
const EMPTY_LISTS_LEN: usize = 24;

/// The most bytes of a version under a tag, but for versions in the millions.
const TAGGED_VERSION_LEN: usize = 11;

/// The most changes to examine for the key-values of one offer.
const MAX_CHANGES_SCANNED: usize = 32;

/// The bytes that the lists of a reply may take.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct ReplyRoom {
    /// In the packet of the reply itself.
    pub(in super::super) in_packet: usize,
    /// In each further datagram.
    pub(in super::super) in_part: usize,
    /// The number of further datagrams.
    pub(in super::super) parts: usize,
}

/// The lists of a reply, and those of its further datagrams.
#[derive(Debug)]
pub(in super::super) struct ListsReply {
    pub(in super::super) lists: Lists,
    pub(in super::super) parts: Vec<Lists>,
}

/// The bytes that are still free in a reply's packet, and in each further datagram that it may use.
struct FreeRoom {
    in_packet: usize,
    in_parts: Vec<usize>,
}

impl ListsReply {
    /// Adds an update to the first datagram that has room for it. Returns whether there was one.
    fn add_update(&mut self, roster: &Roster, update: Update, free: &mut FreeRoom) -> bool {
        let len = update.len(roster.is_by_place());
        if len <= free.in_packet {
            free.in_packet -= len;
            self.lists.updates.push(update);
            return true;
        }
        let Some(part) = free.in_parts.iter().position(|free| len <= *free) else { return false };
        while self.parts.len() <= part {
            self.parts.push(roster.lists());
        }
        free.in_parts[part] -= len;
        self.parts[part].updates.push(update);
        true
    }
}

impl Replicator<'_> {
    /// Returns the offer of an exchange that this node opens, if it makes one. Unless the exchange is a round's, counts
    /// the slice as offered. Lone changes in such an offer go into `message` as key-values.
    pub(in super::super) fn offer(&mut self, purpose: Purpose, message: &mut Message) -> Option<Lists> {
        let (to, slice, is_exact) = match purpose {
            Purpose::Offer { to, slice, .. } => (to, slice, false),
            Purpose::Round(to) => (to, self.slice_of_round(), true),
            _ => return None,
        };

        if !is_exact {
            if self.replication.changes.are_lone() {
                self.add_changes(to, message);
            }
            self.replication.changes.offered(slice);
        }

        let roster = Roster::of(&self.view.membership.table, slice);
        self.knowledge.stats.work.visit(roster.len());
        let changed = self.changed(&roster).count();
        // A place takes as many bytes as an abbreviated version.
        let offer = if is_exact || 2 * changed >= roster.len() {
            Offer::All(roster.replicas.iter().map(|replica| self.hint(replica, is_exact)).collect())
        } else {
            Offer::Changed(self.changed(&roster).map(|(place, _)| self.listed(&roster, place, false)).collect())
        };
        Some(Lists { offer: Some(offer), ..roster.lists() })
    }

    /// Returns the slice that a round compares in full: in turn one with a recent change, and each of all.
    ///
    /// Protocol: `exact-slice`.
    fn slice_of_round(&mut self) -> Slice {
        let bits = self.view.membership.table.slice_bits();
        let rounds = self.knowledge.rounds;
        // A counter with its bits reversed visits every prefix in turn, whatever their length.
        let in_turn = NodeHash((rounds / 2).reverse_bits());
        if rounds.is_multiple_of(2)
            && let Some((owner, _)) = self.replication.changes.from(in_turn).next()
        {
            return Slice::of(owner, bits);
        }
        Slice::of(in_turn, bits)
    }

    /// Adds the short key-values that this node has yet to pass on to `message`, its own first.
    ///
    /// Protocol: `lone-writes`.
    fn add_changes(&mut self, reader: NodeHash, message: &mut Message) {
        let changes = &self.replication.changes;
        let membership = self.view.membership;
        let first = starting_hash(message);
        let others = changes.from(first).filter(|(owner, _)| *owner != membership.own);
        let all = changes.get(membership.own).map(|own| (membership.own, own)).into_iter().chain(others);

        let mut room = MAX_NEWS_DELTA_BYTES.saturating_sub(message.delta.body_len());
        for (owner, change) in all.take(MAX_CHANGES_SCANNED) {
            if change.offers == 0 || owner == reader {
                continue;
            }
            let known = Known::new(change.untold, 0);
            let news = news_for(membership, self.knowledge, owner, known);
            if let Some((delta, len)) = news.and_then(|news| pack_whole(&news, room, &Sizes)) {
                message.delta.node_deltas.push(delta);
                room -= len;
            }
        }
    }

    /// Returns the places of the owners that have changed recently.
    fn changed<'a>(&'a self, roster: &'a Roster) -> impl Iterator<Item = (usize, &'a RecentChange)> {
        let replicas = roster.replicas.iter().enumerate();
        replicas.filter_map(|(place, replica)| Some((place, self.replication.changes.get(replica.hash)?)))
    }

    /// Returns the version that this node shows of an owner. It claims to hold declined versions, so that peers do not
    /// send them.
    fn shown_version(&self, replica: &Replica) -> u64 {
        let declined = self.view.membership.declined_version(self.knowledge, self.at, replica.hash);
        declined.unwrap_or(replica.version)
    }

    /// Abbreviates an owner's version, unless peers may be far from it.
    ///
    /// Protocol: `version-hints`.
    fn hint(&self, replica: &Replica, is_exact: bool) -> Hint {
        let version = self.shown_version(replica);
        if is_exact || self.replication.lacking.contains_key(&replica.hash) {
            return Hint::Exact(version);
        }
        match self.replication.changes.get(replica.hash) {
            Some(change) if version.abs_diff(change.earlier) >= Hint::NEAR => Hint::Exact(version),
            _ => Hint::low(version),
        }
    }

    /// Returns the name and the version of the owner at `place`, as a list shows them.
    fn listed(&self, roster: &Roster, place: usize, is_exact: bool) -> Listed {
        Listed { name: roster.name(place), hint: self.hint(&roster.replicas[place], is_exact) }
    }

    /// Builds the reply to the lists of `reader`. Only an acceptor may ask, or make an offer of its own.
    pub(in super::super) fn reply(
        &mut self,
        roster: &Roster,
        reader: NodeHash,
        theirs: &Lists,
        is_acceptor: bool,
        room: ReplyRoom,
    ) -> ListsReply {
        let mut reply = ListsReply { lists: roster.lists(), parts: Vec::new() };
        if !roster.can_read(theirs) {
            if is_acceptor && let Some(offer) = &theirs.offer {
                reply.lists.offer = Some(self.counter_offer(roster, offer, room));
            }
            return reply;
        }

        let held = self.held_by_peer(roster, theirs);
        let mut behind = Vec::new();
        for (place, (replica, held)) in roster.replicas.iter().zip(held).enumerate() {
            let Some(held) = held.filter(|held| *held != replica.version) else { continue };
            if held < replica.version && replica.hash != reader {
                behind.push((place, held));
            } else if is_acceptor && replica.hash != self.view.membership.own && held > self.shown_version(replica) {
                reply.lists.asks.push(self.listed(roster, place, held - replica.version >= Hint::NEAR));
            }
        }

        self.give(roster, &behind, room, &mut reply);
        reply
    }

    /// Returns, for each place, the version that the sender of `lists` probably holds, if they tell.
    fn held_by_peer(&self, roster: &Roster, lists: &Lists) -> Vec<Option<u64>> {
        let mut held = vec![None; roster.len()];
        let mut listed = &[][..];
        match &lists.offer {
            Some(Offer::All(hints)) if roster.is_by_place() => {
                for ((held, replica), hint) in held.iter_mut().zip(&roster.replicas).zip(hints) {
                    *held = Some(hint.resolve(replica.version));
                }
            }
            Some(Offer::Changed(changed)) => {
                // The peer would list an owner if it had the change that has just arrived here.
                for (place, change) in self.changed(roster) {
                    if self.at.now < change.at + recent(self.knowledge) / 2 {
                        held[place] = Some(change.earlier);
                    }
                }
                listed = changed;
            }
            _ => {}
        }

        for Listed { name, hint } in listed.iter().chain(&lists.asks) {
            if let Some((place, replica)) = roster.find(*name) {
                held[place] = Some(hint.resolve(replica.version));
            }
        }
        held
    }

    /// Returns an offer in place of the peer's, which this node cannot read. If that one was to compare the slice in
    /// full, this one has a random part of all members.
    fn counter_offer(&mut self, roster: &Roster, theirs: &Offer, room: ReplyRoom) -> Offer {
        let is_exact = matches!(theirs, Offer::All(hints) if hints.iter().all(|hint| matches!(hint, Hint::Exact(_))));
        let first = self.knowledge.random.index(roster.len());
        let places = (first..roster.len())
            .chain(0..first)
            .filter(|place| is_exact || self.replication.changes.get(roster.replicas[*place].hash).is_some());
        let max_count = room.in_packet.min(room.in_part).saturating_sub(EMPTY_LISTS_LEN) / TAGGED_VERSION_LEN;
        Offer::Changed(places.take(max_count).map(|place| self.listed(roster, place, is_exact)).collect())
    }

    /// Adds to `reply` the key-values of each place above the version beside it. Each owner's go whole or not at all, so
    /// that a batch arrives in one step.
    ///
    /// Protocol: `whole-update`.
    fn give(&mut self, roster: &Roster, behind: &[(usize, u64)], room: ReplyRoom, reply: &mut ListsReply) {
        // Some room stays free for the first owners that are too long.
        let reserved = behind.len().min(MAX_LONG_OWNERS / 4);
        let taken = reply.lists.body_len() + EMPTY_LISTS_LEN + reserved * TAGGED_VERSION_LEN;
        let mut free = FreeRoom {
            in_packet: room.in_packet.saturating_sub(taken),
            in_parts: vec![room.in_part.saturating_sub(EMPTY_LISTS_LEN); room.parts],
        };

        // A delta is longer than the update that is made of it.
        let longest_delta = 2 * room.in_part.saturating_sub(EMPTY_LISTS_LEN);
        let mut misfits = 0;
        for &(place, held) in behind {
            let name = roster.name(place);
            let replica = roster.replicas[place];
            let known = Known::new(held, 0);
            let Some(news) = news_for(self.view.membership, self.knowledge, replica.hash, known) else { continue };
            // The peer may be in the middle of a reset, which only a transfer can continue.
            let whole = if news.from == held { pack_whole(&news, longest_delta, &Sizes) } else { None };
            self.knowledge.stats.work.visit(1);
            if let Some((delta, _)) = whole {
                self.knowledge.stats.work.visit(delta.key_values.len());
                if reply.add_update(roster, update_of(name, delta), &mut free) {
                    continue;
                }
            }

            let long = Listed { name, hint: Hint::Exact(replica.version) };
            if misfits < reserved {
                reply.lists.long.push(long);
            } else if free.in_packet >= TAGGED_VERSION_LEN {
                free.in_packet -= TAGGED_VERSION_LEN;
                reply.lists.long.push(long);
            }
            misfits += 1;
            if misfits == MAX_LONG_OWNERS {
                break;
            }
        }
    }
}
