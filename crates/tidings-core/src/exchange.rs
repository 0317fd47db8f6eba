//! The open exchanges, with the message that each one waits for and its deadlines.

mod deadline;
mod io;
mod outcome;
mod purpose;
mod rejected;
mod source;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;

use crate::config::ExchangeTimeouts;
use crate::id::{Address, NodeId};
use crate::identity::Proof;
use crate::time::{Instant, Timers};
use deadline::{Deadlines, Due};

pub use deadline::Deadline;
pub use io::{Abort, ExchangeId, Next, Reply, Transmit, Via};
pub use outcome::Outcome;
pub(crate) use purpose::Purpose;
pub use rejected::Rejected;
pub(crate) use source::Source;
pub use source::caller_network;

/// What an exchange waits for.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Stage {
    /// Dialled: the answer to our Syn, from `to`.
    SynAck { to: Address, asked_at: Instant },
    /// Accepted: the Syn.
    Syn { accepted_at: Instant, may_have_waited: Duration },
    /// Accepted: the Ack to our SynAck, from the node that sent the Syn.
    Ack { from: NodeId, protocol_revision: u32, proof: Proof, asked_at: Instant },
    /// In the tidings dialect: the next message of an exchange. `asked_at`: when the last one was sent, or the
    /// connection was made. `from`: who spoke on it before. `is_announced`: the dialler said that it has more to say.
    ///
    /// `acknowledged`: up to this version the other side has taken our key-values, as far as it is asked for.
    Message {
        to: Option<Address>,
        asked_at: Instant,
        from: Option<NodeId>,
        is_announced: bool,
        acknowledged: Option<u64>,
    },
    /// Nothing: only to be closed. `acknowledged`: the node that holds our key-values up to a version once the Ack is sent.
    Close { completed: bool, acknowledged: Option<(NodeId, u64)> },
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Exchange {
    stage: Stage,
    /// When it was opened, on the active clock.
    opened_at: Instant,
    /// What is under way: `Connect`, then `Packet`; and since when, on the active clock.
    step: Deadline,
    step_began_at: Instant,
    /// When all of it must be over.
    total_due: Instant,
    /// What is to be sent first is too old after this.
    stale_after: Instant,
    /// Whence it was accepted; `None`: dialled.
    accepted_from: Option<IpAddr>,
    /// What it was dialled for.
    purpose: Option<Purpose>,
    /// Whether its end says how well this node reaches others: it gossips with one that is live, as far as is known, and has
    /// not been silent for long.
    measures_reach: bool,
    /// When it was dialled.
    sent: Instant,
    wait: Wait,
    /// Where it was dialled, as long as nobody has answered there.
    unanswered: Option<Address>,
    /// When this node last had something to say on it.
    asked_at: Instant,
    /// The answer to that may be written already, and only needs a connection.
    is_answered: bool,
    /// Who speaks on it, once it has.
    peer: Option<NodeId>,
}

/// Whether the node that was dialled still has to answer, in tidings' own dialect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
enum Wait {
    /// It has answered, or its answer does not matter.
    Over,
    InTime,
    /// Its silence has had its consequences already. How late it is shows how slow the links are.
    Late,
}

/// An exchange whose first answer has come, or will not come any more.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pending {
    pub(crate) purpose: Purpose,
    pub(crate) sent: Instant,
    /// It was too late already.
    pub(crate) is_late: bool,
}

/// What an exchange was when it was closed.
#[derive(Clone, Debug)]
pub(crate) struct Closed {
    pub(crate) stage: Stage,
    pub(crate) purpose: Option<Purpose>,
    pub(crate) measures_reach: bool,
    pub(crate) unanswered: Option<Address>,
    pub(crate) pending: Option<Pending>,
}

/// The open exchanges, by id. Each stays until the caller says that it is closed, or a deadline passes.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Exchanges {
    open: BTreeMap<ExchangeId, Exchange>,
    accepted: usize,
    /// Those that were dialled and are probes.
    probes: usize,
    /// By the caller's network.
    accepted_by_ip: BTreeMap<IpAddr, usize>,
    last_id: u64,
    deadlines: Deadlines,
    /// When those that wait for their first answer have waited for too long.
    late: Timers<ExchangeId>,
    aborts: VecDeque<Abort>,
}

/// What time it is, and how long exchanges may take from now on, by the active clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience<'a> {
    pub(crate) now: Instant,
    pub(crate) active: Instant,
    pub(crate) timeouts: &'a ExchangeTimeouts,
}

impl Exchange {
    /// One that begins now, and waits for a packet.
    fn new(patience: Patience<'_>, stage: Stage) -> Exchange {
        Exchange {
            stage,
            opened_at: patience.active,
            step: Deadline::Packet,
            step_began_at: patience.active,
            total_due: patience.active + patience.timeouts.total,
            stale_after: Instant::FAR_FUTURE,
            accepted_from: None,
            purpose: None,
            measures_reach: false,
            sent: patience.now,
            wait: Wait::Over,
            unanswered: None,
            asked_at: patience.now,
            is_answered: false,
            peer: None,
        }
    }

    /// When the step that begins now must be over.
    ///
    /// While half of the places for accepted exchanges are taken, those get a third of the time. If many packets get lost, or a
    /// peer only holds connections open, most exchanges that take longer fail anyway, and keep others out.
    fn due(&self, Patience { active, timeouts, .. }: Patience<'_>) -> Due {
        let usual = if self.step == Deadline::Connect { timeouts.connect } else { timeouts.packet };
        let crowded = if self.accepted_from.is_some() { usual / 3 } else { usual };
        Due { usual: self.total_due.min(active + usual), crowded: self.total_due.min(active + crowded) }
    }
}

impl Exchanges {
    /// Opens an exchange by dialling `to`.
    pub(crate) fn dial(
        &mut self,
        patience: Patience<'_>,
        to: Address,
        purpose: Purpose,
        measures_reach: bool,
    ) -> ExchangeId {
        let exchange = Exchange {
            unanswered: Some(to.clone()),
            step: Deadline::Connect,
            stale_after: patience.now + patience.timeouts.connect,
            purpose: Some(purpose),
            measures_reach,
            ..Exchange::new(patience, Stage::SynAck { to, asked_at: patience.now })
        };
        self.insert(patience, exchange)
    }

    /// The same in the tidings dialect, for whoever is at `to`. An answer after `late_at` is late.
    pub(crate) fn dial_tidings(
        &mut self,
        patience: Patience<'_>,
        to: Address,
        (purpose, is_announced): (Purpose, bool),
        late_at: Instant,
    ) -> ExchangeId {
        let stage = Stage::Message {
            to: Some(to.clone()),
            asked_at: patience.now,
            from: None,
            is_announced,
            acknowledged: None,
        };
        let id = self.dial(patience, to, purpose, matches!(purpose, Purpose::Round(_)));
        if let Some(exchange) = self.open.get_mut(&id) {
            (exchange.stage, exchange.wait) = (stage, Wait::InTime);
            self.late.set(id, late_at);
        }
        id
    }

    /// The first answer to an exchange has come, or does not matter any more. `None`: that was so before.
    pub(crate) fn take_pending(&mut self, id: ExchangeId) -> Option<Pending> {
        let exchange = self.open.get_mut(&id).filter(|exchange| exchange.wait != Wait::Over)?;
        self.late.cancel(&id);
        let is_late = core::mem::replace(&mut exchange.wait, Wait::Over) == Wait::Late;
        Some(Pending { purpose: exchange.purpose?, sent: exchange.sent, is_late })
    }

    /// The next exchange whose first answer is late from now on.
    pub(crate) fn next_late(&mut self, now: Instant) -> Option<Pending> {
        let (_, id) = self.late.pop(now)?;
        let exchange = self.open.get_mut(&id)?;
        exchange.wait = Wait::Late;
        Some(Pending { purpose: exchange.purpose?, sent: exchange.sent, is_late: false })
    }

    /// When that is.
    pub(crate) fn next_late_at(&self) -> Option<Instant> {
        self.late.next()
    }

    /// No answer matters any more: the cluster speaks the other dialect.
    pub(crate) fn forget_pending(&mut self) {
        self.late = Timers::default();
        self.open.values_mut().for_each(|exchange| exchange.wait = Wait::Over);
    }

    /// Those that wait for their first answer, late or not.
    pub(crate) fn pending(&self) -> impl Iterator<Item = Purpose> {
        self.open.values().filter(|exchange| exchange.wait != Wait::Over).filter_map(|exchange| exchange.purpose)
    }

    /// What an open exchange was dialled for.
    pub(crate) fn purpose(&self, id: ExchangeId) -> Option<Purpose> {
        self.open.get(&id)?.purpose
    }

    /// Whether a late answer is taken all the same: it shows how slow the links are.
    pub(crate) fn is_patient(&self, id: ExchangeId) -> bool {
        let exchange = self.open.get(&id).filter(|exchange| exchange.wait != Wait::Over);
        exchange.and_then(|exchange| exchange.purpose).is_some_and(Purpose::is_patient)
    }

    /// Takes in an exchange opened by a peer, which may have waited for so long; `None`: there are too many, of all peers or
    /// of this one. The last quarter of the places is for peers that have none yet, so that a few that take all they can get
    /// keep nobody out.
    pub(crate) fn accept(
        &mut self,
        patience: Patience<'_>,
        may_have_waited: Duration,
        from: IpAddr,
        max: usize,
        max_per_ip: usize,
    ) -> Option<ExchangeId> {
        let caller = caller_network(from);
        let its_own = self.accepted_by_ip.get(&caller).copied().unwrap_or(0);
        self.deadlines.set_crowded(self.accepted >= max.div_ceil(2));
        let places = if its_own == 0 { max } else { max - max / 4 };
        if self.accepted + self.aborts.len() >= places || its_own >= max_per_ip {
            return None;
        }
        let exchange = Exchange::new(patience, Stage::Syn { accepted_at: patience.now, may_have_waited });
        Some(self.insert(patience, Exchange { accepted_from: Some(from), ..exchange }))
    }

    /// Only this and [`Exchanges::remove`] change the counts.
    fn insert(&mut self, patience: Patience<'_>, exchange: Exchange) -> ExchangeId {
        self.last_id += 1;
        let id = ExchangeId(self.last_id);
        if let Some(ip) = exchange.accepted_from {
            self.accepted += 1;
            *self.accepted_by_ip.entry(caller_network(ip)).or_default() += 1;
        }
        self.probes += usize::from(exchange.purpose.is_some_and(Purpose::is_probe));
        self.deadlines.set(id, exchange.due(patience));
        self.open.insert(id, exchange);
        id
    }

    /// The connection of a dialled exchange is made; the packets' turn has come. False: its packet is not to be sent.
    pub(crate) fn connected(&mut self, patience: Patience<'_>, id: ExchangeId) -> bool {
        let Some(exchange) = self.open.get_mut(&id).filter(|exchange| exchange.step == Deadline::Connect) else {
            return false;
        };
        // Its reader allows for as long as connecting may take. The deadline, on the active clock, leaves pauses out.
        if patience.now > exchange.stale_after {
            // That says nothing of the network.
            exchange.measures_reach = false;
            exchange.unanswered = None;
            return false;
        }
        if !exchange.is_answered {
            exchange.asked_at = patience.now;
            if let Stage::Message { asked_at, .. } = &mut exchange.stage {
                *asked_at = patience.now;
            }
        }
        self.begin_step(patience, id);
        true
    }

    /// What is not sent yet is not to be sent any more: it says of this node what is so no longer.
    pub(crate) fn make_stale(&mut self) {
        self.open.values_mut().for_each(|exchange| exchange.stale_after = Instant::ZERO);
    }

    /// The packet that an exchange has to send may be sent, or sent again, until then.
    pub(crate) fn keep_fresh(&mut self, id: ExchangeId, until: Instant) {
        self.open.get_mut(&id).into_iter().for_each(|exchange| exchange.stale_after = until);
    }

    pub(crate) fn is_fresh(&self, id: ExchangeId, now: Instant) -> bool {
        self.open.get(&id).is_some_and(|exchange| now <= exchange.stale_after)
    }

    /// The next packet, ours or the peer's, has from now on its own time.
    pub(crate) fn begin_step(&mut self, patience: Patience<'_>, id: ExchangeId) {
        if let Some(exchange) = self.open.get_mut(&id) {
            (exchange.step, exchange.step_began_at) = (Deadline::Packet, patience.active);
            self.deadlines.set(id, exchange.due(patience));
        }
    }

    /// When the next deadline passes, on the active clock.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// Lets no deadline pass before `active`.
    pub(crate) fn spare_until(&mut self, active: Instant) {
        self.deadlines.spare_until(active);
    }

    /// The exchanges whose deadline has passed; each is to be closed.
    pub(crate) fn overdue(&self, active: Instant) -> Vec<ExchangeId> {
        self.deadlines.overdue(active)
    }

    /// Has the caller cut the connection of an exchange that is about to be closed.
    pub(crate) fn abort(&mut self, id: ExchangeId) {
        if let Some((exchange, due)) = self.open.get(&id).zip(self.deadlines.of(id)) {
            let (deadline, since) = match due < exchange.total_due {
                true => (exchange.step, exchange.step_began_at),
                false => (Deadline::Total, exchange.opened_at),
            };
            let after = due.saturating_duration_since(since);
            self.aborts.push_back(Abort { exchange: id, deadline, after, peer: exchange.peer.clone() });
        }
    }

    /// The same for a connection that has outlived its exchange.
    pub(crate) fn abort_idle(&mut self, exchange: ExchangeId, after: Duration) {
        self.aborts.push_back(Abort { exchange, deadline: Deadline::Total, after, peer: None });
    }

    pub(crate) fn next_abort(&mut self) -> Option<Abort> {
        self.aborts.pop_front()
    }

    /// What waits to be drained. Until then it counts as open, in both directions, so that there are never more of both
    /// than may be open.
    pub(crate) fn aborts(&self) -> &VecDeque<Abort> {
        &self.aborts
    }

    /// The exchange that was opened last.
    #[cfg(feature = "record")]
    pub(crate) fn last_id(&self) -> ExchangeId {
        ExchangeId(self.last_id)
    }

    /// What `invariants` holds against the exchanges.
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        let mut by_ip: BTreeMap<IpAddr, usize> = BTreeMap::new();
        self.open
            .values()
            .filter_map(|exchange| exchange.accepted_from)
            .for_each(|ip| *by_ip.entry(caller_network(ip)).or_default() += 1);
        if self.accepted != by_ip.values().sum::<usize>() || self.accepted_by_ip != by_ip {
            return Err("the accepted ones are not as many as are counted");
        }
        if self.probes != self.open.values().filter(|exchange| exchange.purpose.is_some_and(Purpose::is_probe)).count()
        {
            return Err("the probes are not as many as are counted");
        }
        if self.open.last_key_value().is_some_and(|(id, _)| id.0 > self.last_id) {
            return Err("one is open that is still to come");
        }
        if !self.deadlines.are(self.open.keys().copied()) {
            return Err("the deadlines are not those of the open ones");
        }
        Ok(())
    }

    /// How many this node has open by its own dialling.
    pub(crate) fn dialled(&self) -> usize {
        self.open.len() - self.accepted
    }

    /// How many of those are probes.
    pub(crate) fn probes(&self) -> usize {
        self.probes
    }

    /// How many peers have open to this node.
    pub(crate) fn accepted(&self) -> usize {
        self.accepted
    }

    /// A dialled exchange goes on over a connection, under the id that this gives. `is_answered`: to get an answer that is written
    /// already.
    pub(crate) fn redial(&mut self, patience: Patience<'_>, id: ExchangeId, is_answered: bool) -> Option<ExchangeId> {
        let late_at = self.late.get(&id);
        let exchange = self.remove(id)?;
        let exchange = Exchange { step: Deadline::Connect, step_began_at: patience.active, is_answered, ..exchange };
        let id = self.insert(patience, exchange);
        late_at.into_iter().for_each(|late_at| self.late.set(id, late_at));
        Some(id)
    }

    /// A connection that was accepted goes on with an exchange that was, too.
    pub(crate) fn take_over(&mut self, connection: ExchangeId, begun: ExchangeId) {
        let Some(Exchange { stage, asked_at, peer, .. }) = self.remove(begun) else { return };
        if let Some(exchange) = self.open.get_mut(&connection) {
            (exchange.stage, exchange.asked_at, exchange.peer) = (stage, asked_at, peer);
        }
    }

    /// The exchange with this address that is open by our dialling, and not answered yet.
    pub(crate) fn dialling(&self, address: &Address) -> Option<ExchangeId> {
        let is_there = |stage: &Stage| match stage {
            Stage::SynAck { to, .. } | Stage::Message { to: Some(to), from: None, .. } => to == address,
            _ => false,
        };
        self.open.iter().find(|(_, exchange)| is_there(&exchange.stage)).map(|(id, _)| *id)
    }

    /// Whether there is one.
    pub(crate) fn is_dialling(&self, address: &Address) -> bool {
        self.dialling(address).is_some()
    }

    pub(crate) fn is_open(&self, id: ExchangeId) -> bool {
        self.open.contains_key(&id)
    }

    /// What the exchange waits for, if it is open and this node has that role in it. From now on it waits for
    /// nothing, until [`Exchanges::wait_for`] says otherwise.
    pub(crate) fn take_stage(&mut self, via: Via) -> Option<Stage> {
        let (id, is_dialled) = match via {
            Via::Dialled(id) => (id, true),
            Via::Accepted(id) => (id, false),
        };
        let exchange = self.open.get_mut(&id)?;
        if exchange.accepted_from.is_none() != is_dialled {
            return None;
        }
        let idle = Stage::Close { completed: false, acknowledged: None };
        Some(core::mem::replace(&mut exchange.stage, idle))
    }

    pub(crate) fn wait_for(&mut self, via: Via, stage: Stage) {
        if let Some(exchange) = self.open.get_mut(&via.exchange()) {
            exchange.stage = stage;
        }
    }

    /// All is said. `acknowledged`: the peer, and the version up to which it holds this node's key-values.
    pub(crate) fn complete(&mut self, via: Via, acknowledged: Option<(NodeId, u64)>) {
        self.wait_for(via, Stage::Close { completed: true, acknowledged });
    }

    /// The peer has said who it is.
    pub(crate) fn introduce(&mut self, via: Via, peer: &NodeId) {
        if let Some(exchange) = self.open.get_mut(&via.exchange()) {
            exchange.peer = Some(peer.clone());
        }
    }

    /// A node has answered where the exchange was dialled. Gives who that is, if it has said so, and how long it took.
    pub(crate) fn answered(&mut self, id: ExchangeId, now: Instant) -> Option<(NodeId, Duration)> {
        let exchange = self.open.get_mut(&id)?;
        exchange.unanswered = None;
        let asked_at = core::mem::replace(&mut exchange.asked_at, now);
        Some((exchange.peer.clone()?, now.saturating_duration_since(asked_at)))
    }

    /// Whence an exchange was accepted; `None`: it was dialled, or is not open.
    pub(crate) fn accepted_from(&self, via: Via) -> Option<IpAddr> {
        self.open.get(&via.exchange())?.accepted_from
    }

    /// Which host is at the other end of an exchange.
    pub(crate) fn source(&self, via: Via, seed: u64) -> Source {
        let exchange = self.open.get(&via.exchange());
        exchange.map_or(Source::default(), |exchange| match (exchange.accepted_from, &exchange.stage) {
            (Some(ip), _) => Source::of_ip(seed, ip),
            (None, Stage::SynAck { to, .. } | Stage::Message { to: Some(to), .. }) => Source::of_host(seed, to.host()),
            (None, _) => Source::default(),
        })
    }

    /// Who speaks on an open exchange, if it has said so.
    pub(crate) fn peer(&self, id: ExchangeId) -> Option<&NodeId> {
        self.open.get(&id)?.peer.as_ref()
    }

    /// Forgets an exchange and gives what it was.
    pub(crate) fn close(&mut self, id: ExchangeId) -> Option<Closed> {
        let pending = self.take_pending(id);
        let Exchange { stage, purpose, measures_reach, unanswered, .. } = self.remove(id)?;
        Some(Closed { stage, purpose, measures_reach, unanswered, pending })
    }

    fn remove(&mut self, id: ExchangeId) -> Option<Exchange> {
        let exchange = self.open.remove(&id)?;
        self.late.cancel(&id);
        self.deadlines.cancel(id);
        if let Some(ip) = exchange.accepted_from {
            self.accepted -= 1;
            let caller = caller_network(ip);
            if let Some(count) = self.accepted_by_ip.get_mut(&caller) {
                *count -= 1;
                if *count == 0 {
                    self.accepted_by_ip.remove(&caller);
                }
            }
        }
        self.probes -= usize::from(exchange.purpose.is_some_and(Purpose::is_probe));
        Some(exchange)
    }
}

#[cfg(test)]
mod tests;
