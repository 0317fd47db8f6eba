//! The dialect `tidings`, which is only spoken between tidings nodes. The cost of a quiet cluster does not grow with
//! its size.
//!
//! ```text
//! dialler                          acceptor
//!    | -- Open: fingerprint, news ----> |
//!    | <-- Answer: the same ----------- |   and the buckets' sums, where the fingerprints differ
//!    | -- More: what differs ---------> |   only then: all that the dialler has in those buckets
//!    | <-- More: entries, key-values -- |   what the dialler lacks, and what the acceptor wants
//!    | -- More: the same -------------> |
//! ```
//!
//! Heartbeats are not relayed. Each exchange is a sign of life of both sides; if a peer does not answer, a suspicion
//! starts (see [`suspicion`](crate::suspicion)). News is passed on to three nodes at once. Its age is only updated
//! where the message's time in transit is known exactly: in answers and the messages after them, but never in the
//! message that opens an exchange.

mod detect;
mod exchange;
mod hear;
mod messages;
mod one_way;
mod pace;
mod reconcile;
mod refusals;
mod round;
mod rumours;
mod service;
mod short;
mod table;
mod throttle;

use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;

use crate::exchange::Purpose;
use crate::id::{Address, NodeId, Run};
use crate::identity::Proof;
use crate::knowledge::Knowledge;
use crate::members::{Peer, Word};
use crate::snapshot::Liveness;
use crate::suspicion::{Accuser, Cases};
use crate::time::{Instant, LastSeen, Moment, millis};
use crate::wire::tidings::{Entry, Named, NodeHash, Refusing, Report, Status};

pub(crate) use exchange::Step;
use one_way::OneWay;
use pace::Pace;
use refusals::Refusals;
use rumours::{Rumours, Topic};
use service::Service;
use short::Lacking;
use table::{Counted, FADE, Life, Table};
use throttle::Throttle;

/// The minimum `max_payload_size`: a normal message, the Syn that precedes it when the peer is unknown, and room for
/// key-values.
pub(crate) const SMALLEST_PAYLOAD: usize = 4_096;

/// The state that the tidings dialect keeps in addition to `Knowledge`.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Tidings {
    /// The hash of this node's id. Cached, because nearly every entry of a message is compared with it.
    own: NodeHash,
    table: Table,
    rumours: Rumours,
    cases: Cases,
    refusals: Refusals,
    pace: Pace,
    /// This node's `max_version` and `last_gc_version` when they were last queued as news.
    told_own: (u64, u64),
    /// The hash at which a joining node continues to fetch the member table. `None` once it has the whole table.
    cursor: Option<NodeHash>,
    /// The live members that reportedly have newer key-values than this node holds.
    lacking: BTreeMap<NodeHash, Lacking>,
    /// The members whose key-values exceed this node's limits: until when, and up to which version, this node declines
    /// them.
    without_room: BTreeMap<NodeHash, (Instant, u64)>,
    /// The number of rounds since a peer last showed a different fingerprint.
    agreed: u8,
    throttle: Throttle,
    /// The position in the member list at which the next sweep starts.
    swept: usize,
    /// The remaining probe budget, and the end of the second that it applies to.
    probes_left: u32,
    probes_until: Instant,
    /// This round's byte budget for peers that are joining or behind.
    service: Service,
    is_isolated: bool,
    one_way: OneWay,
    /// The count of unanswered round and news exchanges. Each answer halves it.
    unanswered: u8,
    /// Results of relayed probes whose requester was unreachable. They are delivered when the requester dials this
    /// node.
    undelivered: VecDeque<Undelivered>,
    /// The start of a pause of this process that lasted a whole grace period. Members not heard of since then may be
    /// forgotten elsewhere, so this node does not mention them.
    stopped_at: Option<Instant>,
    /// The runs that another run has replaced. This node reports them as replaced for a while.
    obituaries: BTreeMap<NodeHash, Obituary>,
    moved: Option<Moved>,
    dials: VecDeque<Dial>,
}

/// The state after this node has changed its id, and with it its position in hash order.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Moved {
    /// The watcher of the former id. The former port may refuse connections now, so the watcher must learn the new id.
    watcher: Option<NodeId>,
    /// Until this time, the former watcher is called in each round, and every exchange introduces the new id.
    until: Instant,
}

/// A run that has ended and been replaced by another run of the same name.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Obituary {
    id: NodeId,
    run: Run,
    incarnation: u64,
    /// When the successor was met, or when the old run last failed to answer.
    at: Instant,
}

/// The result of a relayed probe whose requester was unreachable.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Undelivered {
    to: NodeHash,
    target: NodeHash,
    is_alive: bool,
    at: Instant,
}

/// A request to open an exchange.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Dial {
    pub(crate) to: Address,
    pub(crate) purpose: Purpose,
}

impl Dial {
    fn to(member: &NodeId, purpose: Purpose) -> Dial {
        Dial { to: member.gossip_advertise_addr().clone(), purpose }
    }
}

/// The sender of a message, and when it wrote the message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sender<'a> {
    pub(crate) id: &'a NodeId,
    pub(crate) hash: NodeHash,
    /// The proof of the sender's identity.
    pub(crate) proof: Proof,
    /// The sender was alive at `lived - slack` or later.
    pub(crate) lived: Instant,
    pub(crate) slack: Duration,
    /// How long before `lived` the message may have been written. It is added to every age in the message.
    pub(crate) transit: Duration,
    /// The members whose ports refuse connections, according to the sender.
    pub(crate) refusing: Refusing<'a>,
}

impl Sender<'_> {
    /// Returns whether the sender has proved its identity.
    fn is_proved(&self) -> bool {
        Word::Own(self.proof).is_proved()
    }

    fn seen(&self) -> LastSeen {
        LastSeen::reported(self.lived, self.slack)
    }

    /// Converts an age in the message to a local instant. The result is never later than the true instant.
    fn instant(&self, age_ms: u64) -> LastSeen {
        let age = Duration::from_millis(age_ms).saturating_add(self.transit);
        LastSeen::reported(self.lived, age)
    }
}

impl Tidings {
    pub(crate) fn new(knowledge: &Knowledge) -> Tidings {
        let own = knowledge.hash_of(&knowledge.config.node_id);
        let mut tidings = Tidings { own, cursor: Some(NodeHash(0)), ..Tidings::default() };
        tidings.count_own(knowledge);
        tidings
    }

    /// Creates the state after a switch from the aiocluster dialect, in which the members are already known and have
    /// been announced.
    pub(crate) fn resume(knowledge: &Knowledge, at: Moment) -> Tidings {
        let mut tidings = Tidings::new(knowledge);
        for (id, _) in knowledge.members.iter() {
            tidings.sync_member(knowledge, at, id);
        }
        if tidings.table.live() > 1 {
            tidings.cursor = None;
        }
        tidings.throttle.hurry(at.now);
        tidings
    }

    /// Returns the next exchange to open.
    pub(crate) fn next_dial(&mut self) -> Option<Dial> {
        self.dials.pop_front()
    }

    /// Returns the next deadline, apart from rounds.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        [self.throttle.due(), self.cases.next_due(), self.refusals.next_due(), self.table.next_due()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns the id for a hash, which may be this node's own.
    pub(crate) fn id_of<'a>(&'a self, knowledge: &'a Knowledge, hash: NodeHash) -> Option<&'a NodeId> {
        if hash == self.own { Some(&knowledge.config.node_id) } else { self.table.id_of(hash) }
    }

    /// Returns the member with this hash.
    fn peer<'a>(&self, knowledge: &'a Knowledge, hash: NodeHash) -> Option<&'a Peer> {
        knowledge.members.get(self.table.id_of(hash)?)
    }

    /// Returns the counter of the last message received from the given run of a member, or `None` if there was none.
    pub(crate) fn last_counter(&self, knowledge: &Knowledge, hash: NodeHash, run: Run) -> Option<u64> {
        let peer = self.peer(knowledge, hash)?;
        let counter = peer.pulse.heartbeat();
        (peer.run() == Some(run) && counter > 0).then_some(counter)
    }

    /// Returns the member that is dialled for this purpose, if it is known.
    pub(crate) fn dialled<'a>(&self, knowledge: &'a Knowledge, purpose: Purpose) -> Option<(&'a NodeId, &'a Peer)> {
        knowledge.members.get_full(self.table.id_of(purpose.dialled()?)?)
    }

    /// Returns whether peers have had time to learn this node's id.
    pub(crate) fn is_known(&self) -> bool {
        self.has_joined() && self.moved.is_none()
    }

    /// Returns whether this node has fetched the list of members.
    fn has_joined(&self) -> bool {
        self.cursor.is_none()
    }

    // ---- the table ----

    /// Updates the table from this node's own state and from all members that may have changed. With `is_news`, members
    /// that are new to the table are spread as news: they have taken another run's place.
    pub(crate) fn follow(&mut self, knowledge: &mut Knowledge, at: Moment, is_news: bool) {
        self.follow_own(knowledge, at);
        for id in knowledge.members.take_changed() {
            if self.sync_member(knowledge, at, &id) && is_news {
                self.spread(at, knowledge.hash_of(&id), Topic::Member);
            }
        }
    }

    fn count_own(&mut self, knowledge: &Knowledge) {
        let state = knowledge.own.state();
        let counted = Counted {
            run: knowledge.run,
            incarnation: knowledge.own.incarnation,
            life: if knowledge.own.has_left() { Life::Left } else { Life::Live },
            complete_version: state.max_version(),
            last_gc_version: state.last_gc_version(),
        };
        self.table.put(self.own, &knowledge.config.node_id, Some(counted));
    }

    /// Handles a change of this node's id, caused by a new advertised address.
    pub(crate) fn moved(&mut self, knowledge: &Knowledge, at: Moment) {
        let until = at.now + knowledge.config.detection.suspicion_time;
        self.moved = Some(Moved { watcher: self.watcher(knowledge), until });
        self.table.remove(self.own);
        self.rumours.remove(self.own);
        self.own = knowledge.hash_of(&knowledge.config.node_id);
        self.count_own(knowledge);
        self.spread(at, self.own, Topic::Member);
    }

    /// Updates the table and the detection state for one node. Returns whether the node is a member that was not in the
    /// table before.
    fn sync_member(&mut self, knowledge: &Knowledge, at: Moment, id: &NodeId) -> bool {
        let hash = knowledge.hash_of(id);
        let was_known = self.table.id_of(hash).is_some();
        match knowledge.members.get(id) {
            Some(peer) => {
                self.obituaries.remove(&hash);
                self.follow_account(knowledge, at, hash, peer, None);
                let counted = self.counted(at, peer);
                self.table.put(hash, id, counted);
                if peer.liveness() != Liveness::Live || peer.heard_version <= peer.complete_version {
                    self.lacking.remove(&hash);
                }
                !was_known
            }
            None => {
                let is_told = was_known && !self.cases.is_lone(hash);
                self.lacking.remove(&hash);
                self.without_room.remove(&hash);
                self.table.remove(hash);
                self.cases.forget(hash);
                self.one_way.forget(hash);
                self.refusals.forget(hash);
                if let Some(former) = knowledge.members.former(id).filter(|_| is_told) {
                    self.tell_of_replaced(at, hash, id, former);
                }
                // Keep spreading the news that this run was replaced.
                if !self.obituaries.contains_key(&hash) {
                    self.rumours.remove(hash);
                }
                false
            }
        }
    }

    /// Checks the table against the members, for `invariants`.
    pub(crate) fn check(&self, knowledge: &Knowledge) -> Result<(), &'static str> {
        if self.own != knowledge.hash_of(&knowledge.config.node_id) {
            return Err("its own hash is not that of this node's id");
        }
        let is_known = |id: &NodeId| *id == knowledge.config.node_id || knowledge.members.get(id).is_some();
        if !self.table.ids().all(is_known) {
            return Err("it has a node that is no member");
        }
        if !self.table.is_consistent() || !self.rumours.is_consistent() {
            return Err("the live nodes or the aged rumours are not as many as are counted");
        }
        // A live member's part of the fingerprint does not depend on the time.
        let at = Moment { now: Instant::ZERO, active: Instant::ZERO };
        let is_up_to_date =
            |(id, peer): (&NodeId, &Peer)| self.table.has(knowledge.hash_of(id), self.counted(at, peer));
        let mut live = knowledge.members.with_liveness(Liveness::Live);
        if live.all(is_up_to_date) { Ok(()) } else { Err("it says of a live member what is not so") }
    }

    /// Returns whether a member was last heard of before a long pause of this process, and so may have ended since.
    fn is_out_of_date(&self, peer: &Peer) -> bool {
        self.stopped_at.is_some_and(|stopped_at| peer.pulse.last_seen() <= LastSeen::at(stopped_at))
    }

    /// Returns a member's part of the fingerprint, or `None` if it has none and is left out of table comparisons.
    fn counted(&self, at: Moment, peer: &Peer) -> Option<Counted> {
        let life = match peer.liveness() {
            Liveness::Live | Liveness::Suspect if self.is_out_of_date(peer) => return None,
            Liveness::Live | Liveness::Suspect => Life::Live,
            // The farewell is one of the member's key-values, and every node that holds it stops counting the member.
            Liveness::Left => return None,
            Liveness::Dead => {
                let accusation = peer.account().standing().filter(|_| peer.was_live())?;
                let silence = Some(accusation.silent_since.silence(at.now)).filter(|silence| *silence < FADE)?;
                Life::Dead { fades_at: at.now + (FADE - silence) + Duration::from_millis(1) }
            }
        };
        Some(Counted {
            run: peer.run()?,
            incarnation: peer.incarnation,
            life,
            complete_version: peer.complete_version,
            last_gc_version: peer.last_gc_version,
        })
    }

    /// Returns the entry that this node sends about a node, or `None` if it does not mention that node.
    fn entry(&self, knowledge: &Knowledge, at: Moment, hash: NodeHash, is_in_full: bool) -> Option<Entry> {
        if hash == self.own {
            return Some(self.own_entry(knowledge, is_in_full));
        }
        if let Some(&Obituary { run, incarnation, at: met_at, .. }) = self.obituaries.get(&hash) {
            let status = Status::Replaced { silent_ms: millis(at.now.saturating_duration_since(met_at)) };
            let node = Named::Hash(hash);
            return Some(Entry { node, run, incarnation, status, max_version: 0, last_gc_version: 0 });
        }
        let id = self.table.id_of(hash)?;
        let peer = knowledge.members.get(id)?;
        let seen_ms = millis(peer.silence(at.now));
        let accusation = peer.account().standing().filter(|_| peer.was_live() && !self.cases.is_lone(hash));
        let ages = accusation.map(|accusation| {
            // A silence that starts after the failure would read as a newer accusation, which the refutation would not
            // cover.
            let silent_since = accusation.silent_since.min(accusation.failed_at);
            (millis(silent_since.silence(at.now)), millis(accusation.failed_at.silence(at.now)))
        });
        let status = match (ages, peer.liveness()) {
            (_, Liveness::Left) => Status::Left { seen_ms },
            (Some((_, failed_ms)), _) if peer.account().is_replaced() => Status::Replaced { silent_ms: failed_ms },
            (Some((silent_ms, failed_ms)), Liveness::Dead) => Status::Dead { silent_ms, failed_ms },
            (Some((silent_ms, failed_ms)), _) => Status::Suspect { silent_ms, failed_ms },
            (None, Liveness::Dead) => return None,
            (None, _) if self.is_out_of_date(peer) => return None,
            (None, _) => Status::Live { seen_ms },
        };
        Some(Entry {
            node: if is_in_full { Named::Id(id.clone()) } else { Named::Hash(hash) },
            run: peer.run()?,
            incarnation: peer.incarnation,
            status,
            max_version: peer.complete_version,
            last_gc_version: peer.last_gc_version,
        })
    }

    /// Returns the entry of another process that uses the name of `id`: the holder for a challenger, and the challenger
    /// for the holder.
    fn namesake_of(&self, knowledge: &Knowledge, at: Moment, id: &NodeId) -> Option<Entry> {
        let holder = knowledge.members.holder(id.name())?;
        let challenger = knowledge.members.get(holder)?.challenger();
        if holder != id || challenger.is_some_and(|challenger| challenger.id() == id) {
            return self.entry(knowledge, at, knowledge.hash_of(holder), true);
        }
        let challenger = challenger?;
        let run = challenger.run()?;
        let status = Status::Live { seen_ms: millis(challenger.pulse().silence(at.now)) };
        let (node, max_version) = (Named::Id(challenger.id().clone()), challenger.heard_version());
        Some(Entry { node, run, incarnation: 0, status, max_version, last_gc_version: 0 })
    }

    /// Returns the entry of the run that has replaced this one, or is about to replace this suspect: the same process
    /// at a new address, for example. A peer that did not know the successor would declare the old run dead.
    fn successor_of(&self, knowledge: &Knowledge, at: Moment, hash: NodeHash) -> Option<Entry> {
        if let Some(Obituary { id, .. }) = self.obituaries.get(&hash) {
            return self.namesake_of(knowledge, at, id);
        }
        let accused = self.table.id_of(hash).filter(|_| self.cases.is_suspected(hash))?;
        let is_replaced = knowledge.members.get(accused)?.account().is_replaced();
        let is_later = |node: &Named| matches!(node, Named::Id(id) if id.generation_id() > accused.generation_id());
        self.namesake_of(knowledge, at, accused).filter(|entry| is_replaced || is_later(&entry.node))
    }

    fn own_entry(&self, knowledge: &Knowledge, is_in_full: bool) -> Entry {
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

    // ---- news ----

    /// Updates cases and news from a member's account. `by` is the accuser, if the account brings a new accusation.
    fn follow_account(
        &mut self,
        knowledge: &Knowledge,
        at: Moment,
        hash: NodeHash,
        peer: &Peer,
        by: Option<Accuser<'_>>,
    ) {
        let account = (&peer.account(), peer.liveness() == Liveness::Dead);
        if peer.liveness() == Liveness::Left {
            self.cases.forget(hash);
        } else if self.cases.follow(at.now, hash, account, by, &knowledge.config) {
            self.spread(at, hash, Topic::Silence);
        }
        if !self.cases.is_suspected(hash) {
            self.refusals.forget(hash);
        }
    }

    /// Queues news about a node, to be passed on soon.
    fn spread(&mut self, at: Moment, hash: NodeHash, topic: Topic) {
        self.rumours.add(hash, topic);
        self.throttle.hurry(at.now);
    }

    /// Queues news for any change of this node's own key-values.
    fn follow_own(&mut self, knowledge: &Knowledge, at: Moment) {
        let state = knowledge.own.state();
        let now = (state.max_version(), state.last_gc_version());
        let (told_to, told_gc) = core::mem::replace(&mut self.told_own, now);
        if now.0 != told_to {
            self.rumours.add_keys(self.own, told_to);
        }
        if now.1 != told_gc {
            self.rumours.add(self.own, Topic::Numbers);
        }
        if now != (told_to, told_gc) {
            self.count_own(knowledge);
            self.throttle.hurry(at.now);
        }
    }

    /// Returns whether this node has news that an opening message cannot carry, and will send it after the answer.
    pub(crate) fn has_more(&self, purpose: Purpose) -> bool {
        use Purpose::{Deliver, Fetch, Keep, Probe, Relay};
        let is_followed = !matches!(purpose, Probe(_) | Relay { .. } | Deliver(_) | Fetch(_) | Keep(_));
        is_followed && (self.rumours.aged() > 0 || self.cases.suspects_len() > 0)
    }

    /// Builds the wire form of a probe result.
    fn report_of(target: NodeHash, is_alive: bool, at: Instant, now: Instant) -> Report {
        use crate::wire::tidings::ProbeOutcome;
        let age_ms = millis(now.saturating_duration_since(at));
        let outcome = if is_alive { ProbeOutcome::Alive { age_ms } } else { ProbeOutcome::Failed { age_ms } };
        Report { target, outcome }
    }
}

#[cfg(test)]
mod tests;
