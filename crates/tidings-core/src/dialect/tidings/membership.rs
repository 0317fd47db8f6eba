//! The members as this dialect lists them: by hash, with their fingerprint, and with the runs that were replaced.

pub(super) mod entries;
mod sender;
pub(super) mod sizes;
pub(super) mod table;

use alloc::vec;
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::id::{NodeId, Run};
use crate::basics::time::{Instant, LastSeen, Moment, millis};
use crate::config::Config;
use crate::exchange::Purpose;
use crate::knowledge::Knowledge;
use crate::members::{Peer, RunId};
use crate::reconcile::{Budget, Delta, Known, news_of, pack, pack_whole};
use crate::status::snapshot::Liveness;
use crate::wire::aiocluster::size::Sizes;
use crate::wire::tidings::{Entry, Message, Named, NodeHash, Status};

pub(crate) use self::sender::Sender;
use self::sizes::{MAX_NEWS_DELTA_BYTES, TABLE_PIECE, accepts};
use self::table::{Counted, CountedAs, FADE_TIME, Fingerprints, Table};

/// A node is quiet after this many rounds in which no peer showed a different fingerprint.
const QUIET_ROUNDS: u8 = 3;

/// A node is up to date if this many messages in a row have shown its fingerprint.
const AGREEING_MESSAGES: u8 = 2;

/// A node is never quiet in this many first rounds, in which it measures its links.
pub(crate) const WARM_UP_ROUNDS: u64 = 20;

/// The most members to examine when searching for the next member that answers, or for this node's callers.
pub(super) const MAX_NEIGHBOURS_SCANNED: usize = 16;

/// The most runs that this node reports as replaced at one time.
const MAX_OBITUARIES: usize = 256;

/// The most members whose declined versions are counted for a comparison of fingerprints.
const MAX_DECLINED: usize = 64;

/// A node's hash and id.
pub(super) type HashAndId = (NodeHash, NodeId);

/// The table of members, and how far this node has got with it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Membership {
    /// The hash of this node's id. Cached, because nearly every entry of a message is compared with it.
    pub(super) own: NodeHash,
    pub(super) table: Table,
    /// The hash at which a joining node continues to fetch the member table. `None` once it has the whole table.
    pub(super) cursor: Option<NodeHash>,
    /// Whether a request for the table has timed out since this node began to join. The path may drop long packets.
    pub(super) wants_short_table: bool,
    /// Whether the last piece of a table was empty. The next member's id may be too long for a short piece.
    pub(super) table_is_stuck: bool,
    /// The number of rounds since a peer last showed a different fingerprint.
    pub(super) agreed: u8,
    /// The number of messages since then.
    pub(super) agreeing_messages: u8,
    /// The position in the member list at which the next sweep starts.
    pub(super) swept: usize,
    /// The start of a pause of this process that lasted a whole grace period. Members not heard of since then may be
    /// forgotten elsewhere, so this node does not mention them.
    pub(super) stopped_at: Option<Instant>,
    /// Finds by hash the young ones among the members' ended runs, which this node reports as replaced.
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    pub(super) obituaries: LiteMap<NodeHash, RunId>,
    pub(super) moved: Option<Moved>,
}

/// The state after this node has changed its id, and with it its position in hash order.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Moved {
    /// The watcher of the former id. The former port may refuse connections now, so the watcher must learn the new id.
    pub(super) watcher: Option<NodeId>,
    /// Until this time, the former watcher is called in each round, and every exchange introduces the new id.
    pub(super) until: Instant,
}

impl Membership {
    /// Returns the id for a hash, which may be this node's own.
    pub(crate) fn id_of<'a>(&'a self, knowledge: &'a Knowledge, hash: NodeHash) -> Option<&'a NodeId> {
        if hash == self.own { Some(&knowledge.config.node_id) } else { self.table.id_of(hash) }
    }

    /// Returns the member with this hash.
    pub(super) fn peer<'a>(&self, knowledge: &'a Knowledge, hash: NodeHash) -> Option<&'a Peer> {
        knowledge.members.get(self.table.id_of(hash)?)
    }

    /// Returns the member with this hash, and its id.
    pub(super) fn member<'a>(&self, knowledge: &'a Knowledge, hash: NodeHash) -> Option<(&'a NodeId, &'a Peer)> {
        knowledge.members.get_full(self.table.id_of(hash)?)
    }

    /// Returns the process that a list names by `tag`: a member, or this node.
    pub(super) fn tagged<'a>(&'a self, knowledge: &'a Knowledge, tag: u64) -> Option<(NodeHash, &'a NodeId, Run)> {
        // The upper half of a tag is that of the hash.
        let alike = self.table.rows_from(NodeHash(tag >> 32 << 32)).take_while(|(hash, _)| hash.0 >> 32 == tag >> 32);
        alike.take(MAX_NEIGHBOURS_SCANNED).find_map(|(hash, id)| {
            let run = if hash == self.own { knowledge.run } else { knowledge.members.get(id)?.run()? };
            (tag_of(hash, run) == tag).then_some((hash, id, run))
        })
    }

    /// Returns the version up to which this node declines a member's key-values, because they exceed its limits.
    pub(super) fn declined_version(&self, knowledge: &Knowledge, at: Moment, hash: NodeHash) -> Option<u64> {
        knowledge.members.declined_version(at.now, &knowledge.config, self.table.id_of(hash)?)
    }

    /// Returns the counter of the last message received from the given run of a member, or `None` if there was none.
    pub(crate) fn last_counter(&self, knowledge: &Knowledge, hash: NodeHash, run: Run) -> Option<u64> {
        let peer = self.peer(knowledge, hash)?;
        let counter = peer.pulse.heartbeat();
        if peer.run() == Some(run) && counter > 0 { Some(counter) } else { None }
    }

    /// Returns the member that is dialled for this purpose, if it is known.
    pub(crate) fn dialled<'a>(&self, knowledge: &'a Knowledge, purpose: Purpose) -> Option<(&'a NodeId, &'a Peer)> {
        self.member(knowledge, purpose.dialled()?)
    }

    /// Returns whether peers have had time to learn this node's id.
    pub(crate) fn is_known(&self) -> bool {
        self.has_joined() && self.moved.is_none()
    }

    /// Returns the hash from which an exchange for `purpose` asks for the peer's table, if it does.
    pub(crate) fn table_request(&self, purpose: Purpose) -> Option<NodeHash> {
        match purpose {
            Purpose::Recovery { from, .. } => Some(from),
            // Only a comparison shows whether the peer lacks a leaving node's last writes.
            Purpose::Farewell { .. } => None,
            _ => self.cursor.filter(|_| purpose.reconciles()),
        }
    }

    /// Returns whether this node asks for a table in short pieces: long ones may not arrive, or may exceed its limit.
    pub(super) fn needs_short_table(&self, config: &Config) -> bool {
        self.wants_short_table || (!accepts(config, TABLE_PIECE) && !self.table_is_stuck)
    }

    /// Records that a peer has accepted a connection for `purpose`, and that its next message did not arrive in time.
    /// If this node needs a table and the exchange could have brought one, it turns to short pieces.
    pub(crate) fn note_timeout(&mut self, knowledge: &Knowledge, purpose: Purpose) {
        let needs_table = !self.has_joined() || knowledge.catch_up.seeks_goal();
        if needs_table && purpose.reconciles() {
            self.wants_short_table = true;
        }
    }

    /// Returns whether this node has fetched the list of members.
    pub(crate) fn has_joined(&self) -> bool {
        self.cursor.is_none()
    }

    /// Updates this node's own part of the fingerprint.
    pub(super) fn count_own(&mut self, knowledge: &Knowledge) {
        let state = knowledge.own.state();
        let counted = Counted {
            run: knowledge.run,
            incarnation: knowledge.own.incarnation,
            counted_as: if knowledge.own.has_left() { CountedAs::Left } else { CountedAs::Live },
            complete_version: state.max_version(),
            last_gc_version: state.last_gc_version(),
        };
        self.table.put(self.own, &knowledge.config.node_id, Some(counted));
    }

    /// Returns whether a member was last heard of before a long pause of this process, and so may have ended since.
    ///
    /// Protocol: `long-pause`.
    pub(super) fn is_out_of_date(&self, peer: &Peer) -> bool {
        self.stopped_at.is_some_and(|stopped_at| peer.pulse.last_seen() <= LastSeen::at(stopped_at))
    }

    /// Returns whether a member may have ended during a recent outage of this node. A peer that does not list it would
    /// take it for a newcomer.
    ///
    /// Protocol: `no-stale-introduction`.
    pub(super) fn may_have_missed_end(&self, knowledge: &Knowledge, now: Instant, hash: NodeHash) -> bool {
        knowledge.members.outages.is_recovering()
            && self.peer(knowledge, hash).is_some_and(|peer| peer.silence(now) > FADE_TIME)
    }

    /// Returns a member's part of the fingerprint, or `None` if it has none and is left out of table comparisons.
    ///
    /// Protocol: `fade`.
    pub(super) fn counted(&self, at: Moment, peer: &Peer) -> Option<Counted> {
        let counted_as = match peer.liveness() {
            Liveness::Live | Liveness::Suspect if self.is_out_of_date(peer) => return None,
            Liveness::Live | Liveness::Suspect => CountedAs::Live,
            // The farewell is one of the member's key-values, and every node that holds it stops counting the member.
            Liveness::Left => return None,
            Liveness::Dead => {
                let silence = peer.liveness_report().standing()?.silent_since.silence(at.now);
                if !peer.was_live() || silence >= FADE_TIME {
                    return None;
                }
                CountedAs::Dead { fades_at: at.now + (FADE_TIME - silence) + Duration::from_millis(1) }
            }
        };

        Some(Counted {
            run: peer.run()?,
            incarnation: peer.incarnation,
            counted_as,
            complete_version: peer.complete_version,
            last_gc_version: peer.last_gc_version,
        })
    }

    /// Returns this node's entry about itself. With `is_in_full`, it has the id instead of the hash.
    pub(super) fn own_entry(&self, knowledge: &Knowledge, is_in_full: bool) -> Entry {
        let state = knowledge.own.state();
        Entry {
            node: if is_in_full { Named::Id(knowledge.config.node_id.clone()) } else { Named::Hash(self.own) },
            run: knowledge.run,
            incarnation: knowledge.own.incarnation,
            status: Status::Live { seen_ms: 0 },
            max_version: state.max_version(),
            last_gc_version: state.last_gc_version(),
        }
    }

    /// Starts to report the former member `id` as replaced, if it lately was. Otherwise a peer that missed the end
    /// would keep listing the run as live. Returns whether there is news.
    ///
    /// Protocol: `replacement`.
    pub(super) fn add_obituary(&mut self, knowledge: &Knowledge, now: Instant, hash: NodeHash, id: &NodeId) -> bool {
        let Some(run) = knowledge.members.replaced_run(id) else { return false };
        if self.obituaries.len() >= MAX_OBITUARIES || !is_young(knowledge, now, run) {
            return false;
        }
        self.obituaries.insert(hash, run.clone());
        true
    }

    pub(super) fn expire_obituaries(&mut self, knowledge: &Knowledge, now: Instant) {
        self.obituaries.retain(|_, run| is_young(knowledge, now, run));
    }

    /// Returns the entry that reports the node with this hash as replaced, if it lately was.
    pub(super) fn obituary(&self, knowledge: &Knowledge, now: Instant, hash: NodeHash) -> Option<Entry> {
        let run = self.obituaries.get(&hash)?;
        let ended = knowledge.members.ended_run(run)?;
        Some(Entry {
            node: Named::Hash(hash),
            run: run.run?,
            incarnation: ended.incarnation,
            status: Status::Replaced { silent_ms: millis(now.saturating_duration_since(ended.replaced_at?)) },
            max_version: 0,
            last_gc_version: 0,
        })
    }

    /// Returns the number of live nodes, including this node. After a long pause, the table omits most of them until
    /// they are heard of again.
    pub(super) fn known_live(&self, knowledge: &Knowledge) -> usize {
        match self.stopped_at {
            Some(_) => knowledge.members.live_len() + 1,
            None => self.table.live(),
        }
    }

    /// Returns whether this node calls the next member in each round. It does not while many nodes join at once: a node
    /// that knows few members would call the same one again and again.
    pub(crate) fn is_settled(&self, knowledge: &Knowledge) -> bool {
        self.agreed >= QUIET_ROUNDS || knowledge.rounds >= WARM_UP_ROUNDS
    }

    /// Returns whether all peers have lately shown the same fingerprint, so that a round needs few exchanges.
    pub(super) fn is_quiet(&self, knowledge: &Knowledge) -> bool {
        self.agreed >= QUIET_ROUNDS && knowledge.rounds >= WARM_UP_ROUNDS
    }

    /// Returns whether the latest messages show that this node has nothing to catch up on.
    pub(super) fn is_up_to_date(&self, knowledge: &Knowledge) -> bool {
        self.agrees_lately() && knowledge.rounds >= WARM_UP_ROUNDS
    }

    /// Returns whether the latest messages have shown this node's fingerprint.
    pub(super) fn agrees_lately(&self) -> bool {
        self.agreeing_messages >= AGREEING_MESSAGES
    }

    /// Returns the members whose key-values this node declines, as a peer counts them that holds those.
    pub(super) fn declined(&self, knowledge: &Knowledge, at: Moment) -> impl Iterator<Item = (NodeHash, Counted)> {
        knowledge.members.incomplete().take(MAX_DECLINED).filter_map(move |(id, heard_last_gc)| {
            let complete_version = knowledge.members.declined_version(at.now, &knowledge.config, id)?;
            let counted = self.counted(at, knowledge.members.get(id)?)?;
            let last_gc_version = counted.last_gc_version.max(heard_last_gc);
            Some((knowledge.hash_of(id), Counted { complete_version, last_gc_version, ..counted }))
        })
    }

    /// Returns the fingerprints of a peer with which a comparison would bring nothing. They are those of this node's
    /// table, unless this node declines key-values.
    ///
    /// Protocol: `declined-agrees`.
    pub(super) fn expected(&self, knowledge: &Knowledge, at: Moment) -> Fingerprints {
        self.table.fingerprints_with(self.declined(knowledge, at))
    }

    /// Returns whether the sender of `message` shows the expected fingerprint, in the scope that the exchange compares.
    pub(super) fn agrees(&self, knowledge: &Knowledge, at: Moment, from: Sender<'_>, message: &Message) -> bool {
        let expected = self.expected(knowledge, at);
        match from.versions.members {
            Some(members) => members == expected.members,
            None => message.fingerprint == expected.all || message.fingerprint == self.table.fingerprint(),
        }
    }

    /// Counts a message with the same fingerprint. One that differs resets that count, and the count of quiet rounds.
    pub(super) fn note_agreement(&mut self, knowledge: &Knowledge, at: Moment, from: Sender<'_>, message: &Message) {
        if self.agrees(knowledge, at, from, message) {
            self.agreeing_messages = self.agreeing_messages.saturating_add(1);
        } else {
            self.agreed = 0;
            self.agreeing_messages = 0;
        }
    }

    /// Returns the member that this node watches: the nearest gossip peer before it in hash order. A node that cannot
    /// detect refusals watches none.
    pub(crate) fn watched(&self, knowledge: &Knowledge) -> Option<HashAndId> {
        if !knowledge.config.detect_refusals {
            return None;
        }
        for (hash, id) in self.table.predecessors(self.own, MAX_NEIGHBOURS_SCANNED) {
            if knowledge.members.get(id).is_some_and(|peer| is_wanted(&knowledge.config, id, peer)) {
                return Some((hash, id.clone()));
            }
        }
        None
    }

    /// Checks the table against the members, for `invariants`.
    pub(crate) fn check(&self, knowledge: &Knowledge) -> Result<(), &'static str> {
        if self.own != knowledge.hash_of(&knowledge.config.node_id) {
            return Err("the cached hash of this node does not match its id");
        }
        if self.table.ids().any(|id| *id != knowledge.config.node_id && knowledge.members.get(id).is_none()) {
            return Err("the table holds a node that is not a member");
        }
        if !self.table.is_consistent() {
            return Err("the count of live nodes is wrong");
        }

        // A live member's part of the fingerprint does not depend on the time.
        let at = Moment { now: Instant::ZERO, active: Instant::ZERO };
        for (id, peer) in knowledge.members.with_liveness(Liveness::Live) {
            if !self.table.has(knowledge.hash_of(id), self.counted(at, peer)) {
                return Err("the row of a live member is out of date");
            }
        }
        Ok(())
    }

    /// Returns a delta of a node's key-values above `from`, and its length; it is empty if there are none. One of up to
    /// `MAX_NEWS_DELTA_BYTES` bytes is never cut, because key-values written in one step must arrive in one step: if it
    /// exceeds `room`, the result is `None`. A longer one is cut to `room`.
    pub(super) fn keys_above(
        &self,
        knowledge: &mut Knowledge,
        hash: NodeHash,
        from: u64,
        room: usize,
    ) -> Option<(Delta, usize)> {
        let Knowledge { config, run, own, members, random, .. } = knowledge;
        let (id, run, state) = if hash == self.own {
            (&config.node_id, Some(*run), &**own.state())
        } else {
            let Some((id, peer)) = self.table.id_of(hash).and_then(|id| members.get_full(id)) else {
                return Some((Delta::default(), 0));
            };
            (id, peer.run(), &*peer.state)
        };

        let known = Known::new(from, state.last_gc_version());
        let Some(news) = news_of(id, run, state, Some(known)) else { return Some((Delta::default(), 0)) };
        if let Some((whole, len)) = pack_whole(&news, MAX_NEWS_DELTA_BYTES, &Sizes) {
            if len > room {
                return None;
            }
            return Some((Delta { node_deltas: vec![whole] }, len));
        }

        let packed = pack(&[news], Budget::of(room), &Sizes, random);
        Some((packed.delta, packed.len))
    }
}

/// Returns whether a run of a tidings node was replaced so lately that peers may not know it yet.
fn is_young(knowledge: &Knowledge, now: Instant, run: &RunId) -> bool {
    let replaced_at = knowledge.members.ended_run(run).and_then(|ended| ended.replaced_at);
    run.run.is_some() && replaced_at.is_some_and(|at| at + FADE_TIME > now)
}

/// Returns the name of a run in lists, among nodes that may list other members. A run number takes only the lower half.
pub(super) fn tag_of(hash: NodeHash, run: Run) -> u64 {
    hash.0 ^ u64::from(run.number())
}

/// Returns whether a member is eligible as a gossip peer.
pub(super) fn is_wanted(config: &Config, id: &NodeId, peer: &Peer) -> bool {
    let speaks_this = peer.run().is_some();
    speaks_this
        && peer.liveness() == Liveness::Live
        && !peer.is_leaving()
        && config.allows_dial(id.gossip_advertise_addr())
}
