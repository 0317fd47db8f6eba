//! Pulls what does not fit in datagrams: piece after piece over one connection, and each owner from one peer at a time.

use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::time::Instant;
use crate::config::Config;
use crate::exchange::Purpose;
use crate::pacer::{Bucket, Dial};
use crate::wire::aiocluster::MIN_KEY_VALUE_LEN;
use crate::wire::tidings::{Message, NodeHash, PieceSize};

use super::super::membership::{HashAndId, is_wanted};
use super::super::view::NEVER;
use super::Replicator;
use super::short::SHORT_PIECE;

/// The most transfers that this node pulls at a time. So many a round may bring nothing.
const MAX_PULLS: u32 = 3;

/// The most owners that one piece is asked for.
const MAX_OWNERS: usize = 64;

/// The most owners that a caller is asked for.
pub(in super::super) const MAX_INVITED: usize = MAX_OWNERS / 4;

/// The most lacking owners to examine at once.
const MAX_OWNERS_SCANNED: usize = 1_024;

/// The most members to examine for one piece, in search of those whose key-values nobody has shown.
const MAX_GUESSED: usize = 256;

/// The largest first piece of a transfer, whose path may be slower than the last.
const FIRST_PIECE: usize = 16 << 10;

/// A joining node pulls from one member for this long. That often brings everything, and saves two connections.
const SINGLE_PULL_TIME: Duration = Duration::from_millis(50);

/// Pieces double while they take less time than this beyond a round trip, and halve if they take four times as long.
const TARGET_PIECE_TIME: Duration = Duration::from_millis(250);

/// The wait after a transfer that brought nothing. It doubles each time, up to a round.
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);

/// How often to look whether the readers of events have made room.
const ROOM_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// While readers of events make no room, `MAX_PULLS` pieces of this size are still pulled in each round. A reader that
/// has stopped must not stop replication.
const GUARANTEED_PIECE: usize = 40 << 10;

/// The wait for a piece from a server that has stopped answering, after which other members are asked.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The wait for a piece that a caller was asked for.
const INVITATION_TIMEOUT: Duration = Duration::from_secs(3);

/// A transfer that this node pulls, or is about to.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Pull {
    /// The owners of the piece under way, each with its `complete_version` and `last_gc_version` at the request.
    owners: Vec<(NodeHash, (u64, u64))>,
    size: usize,
    key_values: Option<usize>,
    asked_at: Instant,
}

/// The transfers that this node pulls.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Transfers {
    /// By the peer that serves them.
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    pulls: LiteMap<NodeHash, Pull>,
    due: Option<Instant>,
    /// The size of a piece that the last paths carried well.
    piece: usize,
    /// Limits the transfers that bring nothing.
    fruitless: Bucket,
    /// When the last piece was asked for.
    asked_at: Instant,
    /// Until this time, a joining node runs only one pull. Set by its first.
    #[cfg_attr(feature = "record", serde(default))]
    single_until: Option<Instant>,
    /// The last caller that was asked for key-values which only it claims to have, and until when they may come.
    unproved_invitation: Option<(NodeHash, Instant)>,
}

impl Default for Transfers {
    fn default() -> Transfers {
        Transfers {
            pulls: LiteMap::new(),
            due: None,
            piece: FIRST_PIECE,
            fruitless: Bucket::default(),
            asked_at: Instant::ZERO,
            single_until: None,
            unproved_invitation: None,
        }
    }
}

impl Transfers {
    /// Has this node look for transfers to begin, at `when` or earlier.
    pub(super) fn look_at(&mut self, when: Instant) {
        self.due = Some(self.due.map_or(when, |due| due.min(when)));
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Drops the pulls whose exchanges ended without a reply being handled, as when the server spoke another dialect.
    pub(super) fn expire(&mut self, config: &Config, now: Instant) {
        self.pulls.retain(|_, pull| now < pull.asked_at + 2 * config.exchange_timeouts.total);
    }

    /// Returns how many pulls may run at a time.
    fn max_pulls(&self, now: Instant) -> usize {
        if self.single_until > Some(now) { 1 } else { MAX_PULLS as usize }
    }

    fn is_under_way(&self, owner: NodeHash) -> bool {
        self.pulls.values().any(|pull| pull.owners.iter().any(|(other, _)| *other == owner))
    }
}

impl Replicator<'_> {
    /// Queues the transfers that are due.
    ///
    /// Protocol: `three-pulls`.
    pub(in super::super) fn begin_transfers(&mut self) {
        let now = self.at.now;
        if self.replication.transfers.due.is_none_or(|due| due > now) {
            return;
        }
        self.replication.transfers.due = None;
        if !self.view.membership.has_joined() {
            return;
        }

        self.release_stalled();
        while self.replication.transfers.pulls.len() < self.replication.transfers.max_pulls(now) {
            let mut owners = self.due_owners();
            if owners.is_empty() {
                return;
            }

            let allowed_at = self.replication.transfers.fruitless.opens_at(self.knowledge.config.gossip_interval);
            let size = match self.next_size(FIRST_PIECE) {
                Some(size) if allowed_at <= now => size,
                _ => {
                    self.replication.transfers.look_at(allowed_at.max(now + ROOM_POLL_INTERVAL));
                    return;
                }
            };

            let Some((first, (server, id))) = self.first_with_server(&owners) else { return };
            owners.rotate_left(first);
            if !self.knowledge.catch_up.is_synced() {
                self.replication.transfers.single_until.get_or_insert(now + SINGLE_PULL_TIME);
            }
            self.claim(server, &owners, size);
            self.knowledge.pacer.want(now, Dial::to(&id, Purpose::Transfer(server)));
        }
        if let Some(until) = self.replication.transfers.single_until.filter(|until| *until > now) {
            self.replication.transfers.look_at(until);
        }
    }

    /// Returns the index of the first owner for which a server is free, and that server.
    fn first_with_server(&mut self, owners: &[NodeHash]) -> Option<(usize, HashAndId)> {
        for (index, owner) in owners.iter().take(MAX_OWNERS).enumerate() {
            if let Some(server) = self.server_for(*owner) {
                return Some((index, server));
            }
        }
        None
    }

    /// Lets other transfers ask for the owners that a silent server was to relay. Its exchange ends only at the deadline,
    /// which has to allow for slow links.
    ///
    /// Protocol: `stalled-server`.
    fn release_stalled(&mut self) {
        for (server, pull) in &mut self.replication.transfers.pulls {
            let is_silent = !self.view.detector.trusts(*server) || !self.view.membership.table.is_live(*server);
            if is_silent && self.at.now >= pull.asked_at + STALL_TIMEOUT {
                pull.owners.retain(|(owner, _)| owner == server);
            }
        }
    }

    /// Returns the owners that a transfer may ask for now: live ones first, then by the versions that they lack.
    fn due_owners(&mut self) -> Vec<NodeHash> {
        let membership = self.view.membership;
        let now = self.at.now;

        // Each round starts elsewhere in the order of hashes, so that all owners get their turn.
        let first = NodeHash(self.knowledge.rounds.reverse_bits());
        let lacking = self.replication.lacking.range(first..).chain(self.replication.lacking.range(..first));
        let mut owners = Vec::new();
        for (owner, lacking) in lacking.take(MAX_OWNERS_SCANNED) {
            let due = lacking.due.max(lacking.invited_until);
            if due > now {
                self.replication.transfers.look_at(due);
            } else if !self.replication.transfers.is_under_way(*owner)
                && self.still_needs(*owner)
                && membership.declined_version(self.knowledge, self.at, *owner).is_none()
                && let Some(peer) = membership.peer(self.knowledge, *owner)
            {
                owners.push((peer.has_ended(), peer.heard_version.saturating_sub(peer.complete_version), *owner));
            }
        }

        owners.sort_unstable();
        owners.into_iter().map(|(_, _, owner)| owner).collect()
    }

    /// Returns whether this node has a use for an owner's key-values. A leaving node needs only those of a member that
    /// has stopped answering: they may end in a farewell, without which it would report a death.
    fn still_needs(&self, owner: NodeHash) -> bool {
        !self.knowledge.own.has_left() || !self.view.detector.trusts(owner)
    }

    /// Returns a member that this node can dial.
    fn dialable(&self, member: NodeHash) -> Option<HashAndId> {
        let (id, peer) = self.view.membership.member(self.knowledge, member)?;
        let answers = self.view.detector.answers(member);
        if answers && is_wanted(&self.knowledge.config, id, peer) { Some((member, id.clone())) } else { None }
    }

    /// Returns the peer to ask for an owner's key-values: the one that showed them, or the owner, and after failures
    /// also any member. Returns `None` if these serve this node already.
    fn server_for(&mut self, owner: NodeHash) -> Option<HashAndId> {
        let lacking = self.replication.lacking.get(&owner)?;
        let preferred: &[NodeHash] = match lacking.failures % 3 {
            // Only the owner can settle that a key-value is too long.
            0 if !lacking.may_be_too_long => &[lacking.source, owner],
            0 | 1 => &[owner, lacking.source],
            _ => &[],
        };
        let dialable: Vec<HashAndId> = preferred.iter().filter_map(|member| self.dialable(*member)).collect();
        let serving: Vec<NodeHash> = self.replication.transfers.pulls.keys().copied().collect();
        if dialable.is_empty() {
            return self.view.draw_live(self.knowledge, self.at.now, &serving, NEVER);
        }
        dialable.into_iter().find(|(member, _)| !serving.contains(member))
    }

    /// Returns the size of the next piece: [as much as the readers of events take](Self::paced_size), and no more than
    /// this node decodes. Half a packet leaves room for the rest of the message.
    ///
    /// Protocol: `ask-within-limits`.
    fn next_size(&self, max_bytes: usize) -> Option<PieceSize> {
        let limits = &self.knowledge.config.limits.decode;
        let PieceSize { bytes, key_values } = self.paced_size(max_bytes)?;
        let bytes = bytes.min(limits.max_packet_bytes / 2);
        let fits = key_values.unwrap_or(usize::MAX).min(bytes / MIN_KEY_VALUE_LEN) <= limits.max_key_values;
        Some(PieceSize { bytes, key_values: if fits { key_values } else { Some(limits.max_key_values) } })
    }

    /// Returns the size of a piece with at most `max_bytes` bytes, and a share of the room for events. Without such
    /// room, returns `None`, except for `MAX_PULLS` pieces a round of up to `GUARANTEED_PIECE` bytes, whatever
    /// `max_bytes` is.
    ///
    /// Protocol: `subscriber-pace`.
    fn paced_size(&self, max_bytes: usize) -> Option<PieceSize> {
        let transfers = &self.replication.transfers;
        let pulls = MAX_PULLS as usize;
        let bytes = transfers.piece.min(max_bytes);
        let Some(room) = self.knowledge.event_room else {
            return Some(PieceSize { bytes, key_values: None });
        };
        if room.events >= pulls && room.bytes >= pulls * SHORT_PIECE {
            return Some(PieceSize { bytes: bytes.min(room.bytes / pulls), key_values: Some(room.events / pulls) });
        }
        if self.at.now < transfers.asked_at + self.knowledge.config.gossip_interval / MAX_PULLS {
            return None;
        }
        Some(PieceSize { bytes: transfers.piece.min(GUARANTEED_PIECE), key_values: None })
    }

    /// Reserves a share of `owners` for the next piece from `server`, and leaves the rest to transfers yet to begin.
    fn claim(&mut self, server: NodeHash, owners: &[NodeHash], PieceSize { bytes, key_values }: PieceSize) {
        debug_assert!(!self.replication.transfers.pulls.contains_key(&server), "two pieces from one server at once");
        let transfers = &self.replication.transfers;
        let free = transfers.max_pulls(self.at.now).saturating_sub(transfers.pulls.len()).max(1);
        let share = if owners.len() > MAX_OWNERS { MAX_OWNERS } else { owners.len().div_ceil(free) };
        let mut owners = owners[..share].to_vec();
        if !self.single_out(&mut owners) {
            owners.extend(self.uncopied_beside(&owners));
        }
        owners.truncate(self.knowledge.config.limits.decode.max_node_deltas);
        let owners = owners.into_iter().map(|owner| (owner, self.versions_of(owner))).collect();
        let transfers = &mut self.replication.transfers;
        transfers.asked_at = self.at.now;
        transfers.pulls.insert(server, Pull { owners, size: bytes, key_values, asked_at: self.at.now });
    }

    /// Keeps an owner whose key-values may be too long from sharing a piece. If it is the first of `owners`, leaves only
    /// that one and returns `true`.
    fn single_out(&self, owners: &mut Vec<NodeHash>) -> bool {
        let is_alone = owners.first().is_some_and(|first| self.may_be_too_long(*first));
        if is_alone {
            owners.truncate(1);
        } else {
            owners.retain(|owner| !self.may_be_too_long(*owner));
        }
        is_alone
    }

    fn may_be_too_long(&self, owner: NodeHash) -> bool {
        self.replication.lacking.get(&owner).is_some_and(|lacking| lacking.may_be_too_long)
    }

    /// Returns further members to ask for with `owners`: those of which this node holds nothing, and no peer has shown
    /// anything. When many nodes start at once, their entries spread far ahead of their key-values.
    ///
    /// Protocol: `guess-owners`.
    fn uncopied_beside(&mut self, owners: &[NodeHash]) -> Vec<NodeHash> {
        let table = &self.view.membership.table;
        // In a small cluster, one comparison shows all that is missing.
        if table.live() <= MAX_OWNERS || owners.iter().all(|owner| self.versions_of(*owner).0 > 0) {
            return Vec::new();
        }
        let from = NodeHash(self.knowledge.random.below(u64::MAX));
        let members = table.successors(from, MAX_GUESSED).map(|(hash, _)| hash);
        members.filter(|member| self.is_uncopied(*member)).take(MAX_OWNERS - owners.len()).collect()
    }

    /// Returns whether this node has neither got, heard of nor asked for any key-value of a member.
    fn is_uncopied(&self, member: NodeHash) -> bool {
        let Some(peer) = self.view.membership.peer(self.knowledge, member) else { return false };
        peer.complete_version == 0 && peer.heard_version == 0 && !self.replication.transfers.is_under_way(member)
    }

    /// Returns the `complete_version` and the `last_gc_version` of this node's replica of an owner.
    fn versions_of(&self, owner: NodeHash) -> (u64, u64) {
        let peer = self.view.membership.peer(self.knowledge, owner);
        peer.map_or((0, 0), |peer| (peer.complete_version, peer.last_gc_version))
    }

    /// Fills `message` with the request for the next piece from `server`, and returns its size.
    pub(in super::super) fn ask_for_piece(&mut self, server: NodeHash, message: &mut Message) -> Option<PieceSize> {
        let pull = self.replication.transfers.pulls.get_mut(&server)?;
        pull.asked_at = self.at.now;
        let Pull { owners, size, key_values, .. } = pull.clone();
        for (owner, _) in &owners {
            self.want(*owner, message);
        }
        Some(PieceSize { bytes: size, key_values })
    }

    /// Adds `owner` to the wants of `message`, with the versions that this node holds.
    fn want(&self, owner: NodeHash, message: &mut Message) {
        let Some(entry) = self.view.opening_entry(self.knowledge, self.at, owner) else { return };
        message.wants.push(owner);
        // The entry says "live". The versions of members that have left the fingerprint go into `Ended` instead.
        // Without an entry, the reader takes the copy for empty.
        if self.view.membership.table.is_in_fingerprint(owner)
            && (entry.max_version, entry.last_gc_version) != (0, 0)
            && !message.rumours.iter().any(|other| other.node == entry.node)
        {
            message.rumours.push(entry);
        }
    }

    /// Returns the owners that `request` wants whose copies here know of later deletions than their entries show, each with
    /// that version.
    ///
    /// Protocol: `deletions-known`.
    pub(in super::super) fn deletions_known(&self, request: &Message) -> Vec<(NodeHash, u64)> {
        let mut known = Vec::new();
        for owner in &request.wants {
            if let Some(peer) = self.view.membership.peer(self.knowledge, *owner)
                && peer.state.knows_deletions_to() > peer.state.as_of()
            {
                known.push((*owner, peer.state.knows_deletions_to()));
            }
        }
        known.dedup();
        known.truncate(MAX_OWNERS);
        known
    }

    /// Handles a reply of `server`, after its key-values were applied. `referrals` are those of a refusal. Returns whether
    /// to ask for another piece, which requires that the server `goes_on`.
    ///
    /// Protocol: `piece-size`.
    pub(in super::super) fn hear_piece(
        &mut self,
        server: NodeHash,
        referrals: Option<&[NodeHash]>,
        goes_on: bool,
    ) -> bool {
        let now = self.at.now;
        let Some(pull) = self.replication.transfers.pulls.remove(&server) else { return false };
        self.replication.transfers.look_at(now);
        if pull.owners.iter().all(|(owner, versions)| self.versions_of(*owner) == *versions) {
            self.fail(&pull, referrals, false);
            return false;
        }

        // A smaller piece would not shorten the round trip, and on a long path no piece could ever grow.
        let peer = self.view.membership.peer(self.knowledge, server).filter(|peer| peer.round_trip().is_some());
        let round_trip = peer.map_or(Duration::ZERO, |peer| peer.base_round_trip());
        let took = now.saturating_duration_since(pull.asked_at).saturating_sub(round_trip);
        let piece = &mut self.replication.transfers.piece;
        if took < TARGET_PIECE_TIME {
            *piece = (*piece).max(pull.size.saturating_mul(2)).min(self.knowledge.config.max_payload_size);
        } else if took > TARGET_PIECE_TIME * 4 {
            *piece = (pull.size / 2).max(SHORT_PIECE);
        }

        if !goes_on {
            return false;
        }
        let owners = self.due_owners();
        if owners.is_empty() {
            return false;
        }
        let Some(size) = self.next_size(usize::MAX) else { return false };
        self.claim(server, &owners, size);
        true
    }

    /// Handles a piece from `server` that has exceeded this node's packet limit. The transfer ends with its exchange.
    pub(crate) fn hear_piece_too_long(&mut self, server: NodeHash) {
        let Some(pull) = self.replication.transfers.pulls.get_mut(&server) else { return };
        let owners: Vec<NodeHash> = mem::take(&mut pull.owners).into_iter().map(|(owner, _)| owner).collect();
        self.find_too_long(&owners, Some(server));
    }

    /// Handles a caller's packet that has exceeded this node's limit. Returns whether it may be a piece that this node has
    /// invited.
    pub(crate) fn hear_call_too_long(&mut self) -> bool {
        let lacking = self.replication.lacking.iter().take(MAX_OWNERS_SCANNED);
        let invited = lacking.filter(|(_, lacking)| lacking.invited_until > self.at.now);
        let invited: Vec<NodeHash> = invited.map(|(owner, _)| *owner).collect();
        self.find_too_long(&invited, None);

        if invited.is_empty()
            && let Some((caller, until)) = self.replication.transfers.unproved_invitation.take()
            && self.at.now < until
            && let Some((id, peer)) = self.view.membership.member(self.knowledge, caller)
        {
            // The packet bears out that the caller has written something.
            let (id, next_version) = (id.clone(), peer.complete_version + 1);
            self.knowledge.members.raise_heard_version(&id, next_version);
            self.knowledge.members.note_too_long(self.at.now, &id, false);
            return true;
        }
        !invited.is_empty()
    }

    /// Narrows down which of `owners` has made a piece too long, and declines that one's key-values. A server exceeds the
    /// size of a piece only for a single key-value. The packet cannot be read, so each owner is asked for alone.
    ///
    /// Protocol: `too-long`.
    fn find_too_long(&mut self, owners: &[NodeHash], server: Option<NodeHash>) {
        let now = self.at.now;
        if let [owner] = *owners
            && (server == Some(owner) || self.may_be_too_long(owner))
            && let Some(id) = self.view.membership.table.id_of(owner)
        {
            self.knowledge.members.note_too_long(now, id, server == Some(owner));
            self.replication.lacking.remove(&owner);
            return;
        }

        for owner in owners {
            if let Some(lacking) = self.replication.lacking.get_mut(owner) {
                lacking.may_be_too_long = true;
                lacking.invited_until = now;
            }
        }
    }

    /// Handles the end of an exchange with `server`, or a dial that was not opened. What has arrived is kept.
    pub(crate) fn end_transfer(&mut self, server: NodeHash, has_timed_out: bool) {
        let transfers = &mut self.replication.transfers;
        transfers.look_at(self.at.now);
        let Some(pull) = transfers.pulls.remove(&server) else { return };
        if has_timed_out {
            transfers.piece = (pull.size / 4).max(SHORT_PIECE);
        }
        self.fail(&pull, None, true);
    }

    /// Postpones the owners of a piece that did not come. With a referral, they are due at once, from that member.
    ///
    /// Protocol: `transfer-backoff`.
    fn fail(&mut self, pull: &Pull, referrals: Option<&[NodeHash]>, is_unreached: bool) {
        let now = self.at.now;
        let round = self.knowledge.config.gossip_interval;
        self.replication.transfers.fruitless.add(now, round / MAX_PULLS, 2 * round);
        let referral = referrals.and_then(|members| members.get(self.knowledge.random.index(members.len())));

        for (owner, _) in &pull.owners {
            let Some(lacking) = self.replication.lacking.get_mut(owner) else { continue };
            lacking.is_unreached = is_unreached;
            lacking.due = now + (INITIAL_BACKOFF * (1 << lacking.failures.min(8))).min(round);
            // The count keeps turning, because it also selects the next server.
            lacking.failures = lacking.failures.checked_add(1).unwrap_or(u8::MAX - 2);
            if let Some(referral) = referral {
                lacking.source = *referral;
                lacking.failures = 0;
                lacking.due = now;
            }
        }
    }

    /// Asks a caller for a piece in its next message, if it has shown key-values that this node cannot pull. Returns the
    /// size of that piece.
    ///
    /// Protocol: `invitation`.
    pub(in super::super) fn invite(&mut self, caller: NodeHash, message: &mut Message) -> Option<PieceSize> {
        // A caller that has not proved itself is not believed about its own version, so only its key-values can show it.
        let is_unproved = message.wants.contains(&caller) && !self.replication.lacking.contains_key(&caller);
        if self.replication.lacking.is_empty() && !is_unproved {
            return None;
        }

        let now = self.at.now;
        let is_dialable = self.dialable(caller).is_some();
        let invited = self.replication.lacking.iter().take(MAX_OWNERS_SCANNED).filter(|(owner, lacking)| {
            (lacking.source == caller || **owner == caller)
                && (lacking.is_unreached || !is_dialable)
                && lacking.invited_until <= now
                && !self.replication.transfers.is_under_way(**owner)
        });
        let most = MAX_INVITED.min(self.knowledge.config.limits.decode.max_node_deltas);
        let mut invited: Vec<NodeHash> = invited.map(|(owner, _)| *owner).take(most).collect();
        if invited.is_empty() && !is_unproved {
            return None;
        }

        let size = self.next_size(GUARANTEED_PIECE)?;
        if self.single_out(&mut invited) {
            message.wants.clear();
        } else if is_unproved {
            self.replication.transfers.unproved_invitation = Some((caller, now + INVITATION_TIMEOUT));
        }
        for owner in invited {
            self.want(owner, message);
            self.replication
                .lacking
                .entry(owner)
                .and_modify(|lacking| lacking.invited_until = now + INVITATION_TIMEOUT);
        }
        Some(size)
    }
}
