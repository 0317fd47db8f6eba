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
use crate::state::LEFT_KEY;
use crate::suspicion::{Accuser, Cases};
use crate::time::{Instant, LastSeen, Moment};
use crate::wire::tidings::{Entry, Named, NodeHash, Refusing, Report, Status, hash_of};

pub(crate) use exchange::Step;
use one_way::OneWay;
use pace::Pace;
use refusals::Refusals;
use rumours::{Rumours, Topic};
use service::Service;
use short::Lacking;
use table::{Counted, FADE, Life, Table};
use throttle::Throttle;

/// The least that `max_payload_size` may be: the usual message, a Syn before it where it is not known who is there, and
/// room for key-values beside it.
pub(crate) const SMALLEST_PAYLOAD: usize = 4_096;

/// What this dialect keeps in mind beside what the node knows.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Tidings {
    own: NodeHash,
    table: Table,
    rumours: Rumours,
    cases: Cases,
    refusals: Refusals,
    pace: Pace,
    /// The own key-values up to this version, and the tombstones up to that one, were told.
    told_own: (u64, u64),
    /// From where on the table of others is still to be fetched; `None`: it was.
    cursor: Option<NodeHash>,
    /// The live nodes that are said to have written more than this node has of them, and since when nothing of it has come.
    lacking: BTreeMap<NodeHash, Lacking>,
    /// The nodes whose key-values have no room here: until when nobody is to send them, and up to which version.
    without_room: BTreeMap<NodeHash, (Instant, u64)>,
    /// In how many rounds nobody has shown another fingerprint than this node's.
    agreed: u8,
    throttle: Throttle,
    /// Which node is to be looked at next.
    swept: usize,
    /// The probes that may still be sent, and when the second ends that they are for.
    probes_left: u32,
    probes_until: Instant,
    /// What may be sent to those who join or are behind, until the next round.
    service: Service,
    is_isolated: bool,
    one_way: OneWay,
    /// How many exchanges, for rounds and news, nobody answered. Each answer halves it.
    unanswered: u8,
    /// What came of probes for others, who could not be dialled: told when they dial.
    undelivered: VecDeque<Undelivered>,
    /// This process was stopped for a whole grace period from then on: whoever was not heard of since may be forgotten
    /// elsewhere, and is not told of.
    stopped_at: Option<Instant>,
    /// The runs whose places others have taken: they are told of as dead for a while.
    obituaries: BTreeMap<NodeHash, Obituary>,
    moved: Option<Moved>,
    dials: VecDeque<Dial>,
}

/// This node has a new id, and with it another place in the order of hashes.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Moved {
    /// The watcher of the former id. Its port may refuse now, so that member has to hear of the new one.
    watcher: Option<NodeId>,
    /// Until then, that member is called in each round, and every exchange introduces the new id.
    until: Instant,
}

/// A run that ended here because another one of its name answers at its address.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Obituary {
    id: NodeId,
    run: Run,
    incarnation: u64,
    /// When the other one was met.
    at: Instant,
}

/// What came of a probe for somebody who could not be dialled.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Undelivered {
    to: NodeHash,
    target: NodeHash,
    is_alive: bool,
    at: Instant,
}

/// An exchange that is to be opened.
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
    /// What speaks for it being that node.
    pub(crate) proof: Proof,
    /// It lived then or later, but for `slack`.
    pub(crate) lived: Instant,
    pub(crate) slack: Duration,
    /// What it says was so at `lived` or later, but for this.
    pub(crate) transit: Duration,
    /// Whose ports refuse connections, by what it says.
    pub(crate) refusing: Refusing<'a>,
}

impl Sender<'_> {
    /// Whether it has proved that it is that node.
    fn is_proved(&self) -> bool {
        Word::Own(self.proof).is_proved()
    }

    fn seen(&self) -> LastSeen {
        LastSeen::reported(self.lived, self.slack)
    }

    /// The instant that is `age_ms` before the message was written, or earlier.
    fn instant(&self, age_ms: u64) -> LastSeen {
        let age = Duration::from_millis(age_ms).saturating_add(self.transit);
        LastSeen::reported(self.lived, age)
    }
}

/// An age as it is told: rounded up.
fn millis(age: Duration) -> u64 {
    u64::try_from(age.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

impl Tidings {
    pub(crate) fn new(knowledge: &Knowledge) -> Tidings {
        let own = hash_of(&knowledge.cluster_id, &knowledge.config.node_id);
        let mut tidings = Tidings { own, cursor: Some(NodeHash(0)), ..Tidings::default() };
        tidings.count_own(knowledge);
        tidings
    }

    /// The same where the members are known already, and were told of in the other dialect.
    pub(crate) fn resume(knowledge: &Knowledge, at: Moment) -> Tidings {
        let mut tidings = Tidings::new(knowledge);
        for (id, _) in knowledge.members.iter() {
            tidings.look_at(knowledge, at, id);
        }
        if tidings.table.live() > 1 {
            tidings.cursor = None;
        }
        tidings.throttle.hurry(at.now);
        tidings
    }

    /// The next exchange to open.
    pub(crate) fn next_dial(&mut self) -> Option<Dial> {
        self.dials.pop_front()
    }

    /// When there is something to do, besides the rounds.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        [self.throttle.due(), self.cases.next_due(), self.refusals.next_due(), self.table.next_due()]
            .into_iter()
            .flatten()
            .min()
    }

    /// The node of this hash, this one too.
    pub(crate) fn id_of<'a>(&'a self, knowledge: &'a Knowledge, hash: NodeHash) -> Option<&'a NodeId> {
        if hash == self.own { Some(&knowledge.config.node_id) } else { self.table.id_of(hash) }
    }

    /// The member of this hash.
    fn peer<'a>(&self, knowledge: &'a Knowledge, hash: NodeHash) -> Option<&'a Peer> {
        knowledge.members.get(self.table.id_of(hash)?)
    }

    /// The counter of the last message that a run of a node has sent here; `None`: it has sent none.
    pub(crate) fn last_counter(&self, knowledge: &Knowledge, hash: NodeHash, run: Run) -> Option<u64> {
        let peer = self.peer(knowledge, hash)?;
        let counter = peer.pulse.heartbeat();
        (peer.run() == Some(run) && counter > 0).then_some(counter)
    }

    /// The node that is dialled for this purpose, if it is known which.
    pub(crate) fn dialled<'a>(&self, knowledge: &'a Knowledge, purpose: Purpose) -> Option<(&'a NodeId, &'a Peer)> {
        knowledge.members.get_full(self.table.id_of(purpose.dialled()?)?)
    }

    /// Whether the others have had the time to hear of this node's id.
    pub(crate) fn is_known(&self) -> bool {
        self.has_joined() && self.moved.is_none()
    }

    /// Whether this node has fetched the list of members.
    fn has_joined(&self) -> bool {
        self.cursor.is_none()
    }

    // ---- the table ----

    /// Brings the table up to date with what is known: with this node's own state, and with all members that may have changed.
    /// `is_news`: whoever is a member now and was none before has taken another's place, and others are told of it.
    pub(crate) fn follow(&mut self, knowledge: &mut Knowledge, at: Moment, is_news: bool) {
        self.follow_own(knowledge, at);
        for id in knowledge.members.take_changed() {
            if self.look_at(knowledge, at, &id) && is_news {
                self.spread(at, hash_of(&knowledge.cluster_id, &id), Topic::Member);
            }
        }
    }

    fn count_own(&mut self, knowledge: &Knowledge) {
        let state = knowledge.own.state();
        let counted = Counted {
            run: knowledge.run,
            incarnation: knowledge.own.incarnation,
            life: if state.get(LEFT_KEY).is_some() { Life::Left } else { Life::Live },
            complete_version: state.max_version(),
            last_gc_version: state.last_gc_version(),
        };
        self.table.put(self.own, &knowledge.config.node_id, Some(counted));
    }

    /// This node has another id from now on, since it advertises another address.
    pub(crate) fn moved(&mut self, knowledge: &Knowledge, at: Moment) {
        let until = at.now + knowledge.config.detection.suspicion_time;
        self.moved = Some(Moved { watcher: self.watcher(knowledge), until });
        self.table.remove(self.own);
        self.rumours.remove(self.own);
        self.own = hash_of(&knowledge.cluster_id, &knowledge.config.node_id);
        self.count_own(knowledge);
        self.spread(at, self.own, Topic::Member);
    }

    /// Something may have changed about a node. True: it is a member, and was none when it was last looked at.
    fn look_at(&mut self, knowledge: &Knowledge, at: Moment, id: &NodeId) -> bool {
        let hash = hash_of(&knowledge.cluster_id, id);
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
                let is_told = was_known && !self.cases.is_lone(hash.0);
                self.lacking.remove(&hash);
                self.without_room.remove(&hash);
                self.table.remove(hash);
                self.cases.forget(hash.0);
                self.one_way.forget(hash);
                self.refusals.forget(hash);
                if let Some(former) = knowledge.members.former(id).filter(|_| is_told) {
                    self.tell_of_replaced(at, hash, id, former);
                }
                // That its place is taken is told on.
                if !self.obituaries.contains_key(&hash) {
                    self.rumours.remove(hash);
                }
                false
            }
        }
    }

    /// What `invariants` holds against the table.
    pub(crate) fn check(&self, knowledge: &Knowledge) -> Result<(), &'static str> {
        let is_known = |id: &NodeId| *id == knowledge.config.node_id || knowledge.members.get(id).is_some();
        if !self.table.ids().all(is_known) {
            return Err("it has a node that is no member");
        }
        // What a live member counts for does not depend on the time.
        let at = Moment { now: Instant::ZERO, active: Instant::ZERO };
        let is_up_to_date =
            |(id, peer): (&NodeId, &Peer)| self.table.has(hash_of(&knowledge.cluster_id, id), self.counted(at, peer));
        let mut live = knowledge.members.with_liveness(Liveness::Live);
        if live.all(is_up_to_date) { Ok(()) } else { Err("it says of a live member what is not so") }
    }

    /// Whether a node was last heard of before this process was stopped for so long that it may have ended since.
    fn is_out_of_date(&self, peer: &Peer) -> bool {
        self.stopped_at.is_some_and(|stopped_at| peer.pulse.last_seen() <= LastSeen::at(stopped_at))
    }

    /// What a node counts for; `None`: nothing, and it is not told of.
    fn counted(&self, at: Moment, peer: &Peer) -> Option<Counted> {
        let life = match peer.liveness() {
            Liveness::Live | Liveness::Suspect if self.is_out_of_date(peer) => return None,
            Liveness::Live | Liveness::Suspect => Life::Live,
            // That it has left stands among its key-values, and all who have them count it no more.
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

    /// What is told of a node.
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
        let accusation = peer.account().standing().filter(|_| peer.was_live() && !self.cases.is_lone(hash.0));
        let ages = accusation.map(|accusation| {
            // A silence that began after the failure would make a newer accusation of it, which a refutation misses.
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

    /// Another process that runs under the name of `id`: either of them is told of the other.
    fn namesake_of(&self, knowledge: &Knowledge, at: Moment, id: &NodeId) -> Option<Entry> {
        let holder = knowledge.members.holder(id.name())?;
        let challenger = knowledge.members.get(holder)?.challenger();
        if holder != id || challenger.is_some_and(|challenger| challenger.id() == id) {
            return self.entry(knowledge, at, hash_of(&knowledge.cluster_id, holder), true);
        }
        let challenger = challenger?;
        let run = challenger.run()?;
        let status = Status::Live { seen_ms: millis(challenger.pulse().silence(at.now)) };
        let (node, max_version) = (Named::Id(challenger.id().clone()), challenger.heard_version());
        Some(Entry { node, run, incarnation: 0, status, max_version, last_gc_version: 0 })
    }

    /// Who has taken the place of a run that is told of as replaced, or is about to take that of one that does not answer:
    /// the same process under its next address, say. Whoever did not know it would find the other one dead.
    fn successor_of(&self, knowledge: &Knowledge, at: Moment, hash: NodeHash) -> Option<Entry> {
        if let Some(Obituary { id, .. }) = self.obituaries.get(&hash) {
            return self.namesake_of(knowledge, at, id);
        }
        let accused = self.table.id_of(hash).filter(|_| self.cases.is_suspected(hash.0))?;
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

    /// Follows a member's account. `by`: who accuses it now.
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
            self.cases.forget(hash.0);
        } else if self.cases.follow(at.now, hash.0, account, by, &knowledge.config) {
            self.spread(at, hash, Topic::Silence);
        }
        if !self.cases.is_suspected(hash.0) {
            self.refusals.forget(hash);
        }
    }

    /// Passes news of a node on soon.
    fn spread(&mut self, at: Moment, hash: NodeHash, topic: Topic) {
        self.rumours.add(hash, topic);
        self.throttle.hurry(at.now);
    }

    /// This node's own key-values may have changed.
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

    /// Whether there is something to say that the opening of an exchange cannot carry, and that follows the answer.
    pub(crate) fn has_more(&self, purpose: Purpose) -> bool {
        use Purpose::{Deliver, Fetch, Keep, Probe, Relay};
        let is_followed = !matches!(purpose, Probe(_) | Relay { .. } | Deliver(_) | Fetch(_) | Keep(_));
        is_followed && (self.rumours.aged() > 0 || self.cases.suspects_len() > 0)
    }

    /// A report as it is sent.
    fn report_of(target: NodeHash, is_alive: bool, at: Instant, now: Instant) -> Report {
        use crate::wire::tidings::ProbeOutcome;
        let age_ms = millis(now.saturating_duration_since(at));
        let outcome = if is_alive { ProbeOutcome::Alive { age_ms } } else { ProbeOutcome::Failed { age_ms } };
        Report { target, outcome }
    }
}

#[cfg(test)]
mod tests;
