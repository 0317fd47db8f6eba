//! The node's part of the tidings dialect: identifies the senders of messages, and opens exchanges.

use alloc::string::String;
use core::time::Duration;

use bytes::Bytes;

use super::Node;
use super::agreement::Claimant;
use crate::agreement::DialectClaim;
use crate::config::ExchangeTimeouts;
use crate::dialect::aiocluster;
use crate::dialect::tidings::{Dial, Sender, Step};
use crate::exchange::Rejected;
use crate::exchange::{Next, Purpose, Stage, Timing, Transmit, Via};
use crate::id::{Address, NodeId};
use crate::identity::{PeerIdentity, Proof};
use crate::members::{NodeReport, Word};
use crate::snapshot::Liveness;
use crate::time::Moment;
use crate::wire::DecodeError;
use crate::wire::tidings::{Kind, Message, Named, Refusing, decode_known};

pub(super) type Taken = Result<(Option<Bytes>, Next), (Option<Bytes>, Rejected)>;

impl Node {
    /// Returns the timeouts for the steps of an exchange, or `None` if this node does not speak the tidings dialect.
    pub(super) fn tidings_timeouts(&self, is_patient: bool) -> Option<ExchangeTimeouts> {
        const LATE: Duration = Duration::from_secs(2);
        let step = self.tidings.as_ref()?.timeout(&self.knowledge);
        let configured = &self.knowledge.config.exchange_timeouts;
        // A slow node stays live through the exchanges that it opens itself, so connecting needs extra time too, not
        // only the answer.
        let (connect, packet) = if is_patient { (step * 2 + LATE, step + LATE) } else { (step, step) };
        let (connect, packet) = (connect.min(configured.connect), packet.min(configured.packet));
        Some(ExchangeTimeouts { connect, packet, total: configured.total })
    }

    /// How often this node has refuted accusations of being dead. Only in [`Dialect::Tidings`](crate::Dialect).
    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.knowledge.own.incarnation
    }

    pub(super) fn wake_tidings(&mut self, at: Moment) {
        if let Some(tidings) = &mut self.tidings {
            while let Some(pending) = self.exchanges.next_late(at.now) {
                tidings.failed(&mut self.knowledge, at, pending, None);
                // Ask another peer only after a late answer. After a refused or unopened exchange, the next one would
                // fail just as fast, in an endless loop.
                if pending.purpose.asks_for_lacking() {
                    let asking = self.exchanges.pending().filter(|purpose| purpose.asks_for_lacking());
                    tidings.ask_another(&mut self.knowledge, asking.count());
                }
            }
            tidings.wake(&mut self.knowledge, at);
        }
        self.follow_and_dial();
        if self.tidings.as_ref().is_some_and(|tidings| tidings.is_isolated() && !self.reach.is_isolated()) {
            self.look_at_reach();
        }
    }

    /// Brings the tidings dialect up to date with all changes, and opens the exchanges that it requests. Call this
    /// after every input and command that can change state.
    pub(super) fn follow_and_dial(&mut self) {
        let at = self.last_moment();
        if let Some(tidings) = &mut self.tidings {
            tidings.follow(&mut self.knowledge, at, true);
        }
        while let Some(Dial { to, purpose }) = self.tidings.as_mut().and_then(|tidings| tidings.next_dial()) {
            let is_dialled = self.open_exchange(at, to, purpose);
            if let Purpose::Deliver(to) = purpose
                && !is_dialled
            {
                self.knowledge.messages.outbox.exchange_over(at.now, to);
            }
        }
    }

    /// Returns whether a proven member is at `address`. A failure there opens a case, so the address needs no backoff.
    pub(super) fn failure_opens_case(&self, address: &Address) -> bool {
        self.tidings.is_some() && self.peer_at(address).is_some_and(|(_, peer)| peer.has_proved_itself())
    }

    /// Opens an exchange in the tidings dialect, unless too many are open.
    pub(super) fn dial_tidings(&mut self, at: Moment, to: Address, purpose: Purpose) -> bool {
        let (config, exchanges) = (&self.knowledge.config, &self.exchanges);
        let (dialled, probes) = (exchanges.dialled(), exchanges.probes());
        let is_full = if purpose.is_probe() {
            probes >= config.max_probes()
        } else {
            dialled - probes >= config.max_concurrent_gossip
        };
        if is_full || dialled + exchanges.aborts().len() >= config.max_dialled() {
            return false;
        }
        let Some(timeouts) = self.tidings_timeouts(purpose.is_patient()) else { return false };
        let chosen = self.tidings.as_ref().and_then(|tidings| tidings.dialled(&self.knowledge, purpose));
        let peer = chosen.or_else(|| self.peer_at(&to));
        let is_live = peer.is_some_and(|(_, peer)| peer.liveness() == Liveness::Live);
        let silent_after = self.datagram_patience(at.now, &to, purpose, peer.map(|(_, peer)| peer));
        let reader = peer.map(|(id, _)| self.knowledge.hash_of(id));
        let tls_name = peer.and_then(|(id, _)| id.tls_name()).map(String::from);
        let tls_name = self.knowledge.demanded(tls_name, is_live);
        // Omit this node's full id if the peer probably knows it. A peer that does not will ask for it.
        let delivers = matches!(purpose, Purpose::Deliver(_));
        let is_known = !delivers && is_live && self.tidings.as_ref().is_some_and(|tidings| tidings.is_known());
        let void_after = timeouts.connect + timeouts.packet + silent_after.unwrap_or_default();
        let timing = Timing { now: at.now, active: at.active, timeouts: &timeouts };
        let Some(tidings) = &mut self.tidings else { return false };
        let is_announced = tidings.has_more(purpose);
        let mut packet = tidings.open(&mut self.knowledge, at, purpose, is_known, void_after);
        // The peer may be a Python node, or a tidings node that currently speaks aiocluster's dialect.
        if purpose == Purpose::Try && self.knowledge.agreement.is_open() {
            packet = self.greet(at, &to, &packet);
        }
        let Some(tidings) = &mut self.tidings else { return false };
        // Allow for the fallback after an unanswered datagram: a connection takes twice as many round trips.
        let late_at = at.now + tidings.timeout(&self.knowledge).max(silent_after.unwrap_or_default() * 8 / 3);
        let exchange = self.exchanges.dial_tidings(timing, to.clone(), (purpose, is_announced), late_at);
        let transmit = Transmit { exchange, to, tls_name, packet, connect_timeout: timeouts.connect };
        self.open(at, transmit, reader.zip(silent_after));
        true
    }

    /// Handles one message. Returns the answer and the exchange's next step, or the reason for the rejection.
    pub(super) fn take_tidings(
        &mut self,
        at: Moment,
        via: Via,
        stage: Stage,
        packet: &[u8],
        peer: &PeerIdentity,
    ) -> Taken {
        let known = |encoded: &[u8]| aiocluster::known_id(&self.knowledge.members, self.id(), encoded);
        let decoded = decode_known(packet, &self.knowledge.config.limits.decode, &known);
        let decoded = decoded.map_err(|error| (None, Rejected::Malformed(error)))?;
        self.knowledge.stats.entries_skipped += decoded.skipped_entries as u64;
        let (cluster_id, message) = (decoded.packet.cluster_id, decoded.packet.message);
        if message.own.is_some() && *cluster_id != *self.config().cluster_id {
            let from = message.own.as_ref().and_then(|own| named(&own.node)).cloned();
            self.aiocluster.tell_other_cluster(&mut self.knowledge, &cluster_id, from);
            // Answer with this node's id and cluster id, so that the peer detects the mismatch too.
            let answer = matches!(stage, Stage::Syn { .. }).then(|| self.who_are_you(Kind::Answer)).flatten();
            return Err((answer, Rejected::OtherCluster { cluster_id }));
        }
        let opens = matches!(stage, Stage::Syn { .. });
        let expected = match via {
            Via::Accepted(_) if opens => matches!(message.kind, Kind::Open | Kind::Probe),
            Via::Accepted(_) => message.kind == Kind::More,
            Via::Dialled(_) => matches!(message.kind, Kind::Answer | Kind::More),
        };
        if !expected {
            return Err((None, Rejected::UnexpectedMessage { got: name_of(message.kind) }));
        }
        let sender = self.sender_of_message(&message).map_err(|error| (None, Rejected::Malformed(error)))?;
        // A sender whose name is held by another process is not in the table, but may have identified itself earlier in
        // this exchange.
        let is_sender = |id: &&NodeId| self.knowledge.hash_of(id) == message.sender;
        let met = || match &stage {
            Stage::Message { from, .. } => from.as_ref().filter(is_sender).cloned(),
            _ => None,
        };
        let Some(id) = sender.or_else(met) else {
            // Ask the unknown sender for its id. A dialler may need to ask too: a different node than the known one may
            // have answered at the address.
            let (kind, to, asked_at) = match stage {
                Stage::Syn { .. } => (Kind::Answer, None, at.now),
                Stage::Message { to: Some(to), asked_at, .. } if message.kind == Kind::Answer => {
                    (Kind::More, Some(to), asked_at)
                }
                _ => return Err((None, Rejected::Malformed(DecodeError::NoSender))),
            };
            let asked = self.who_are_you(kind);
            // Drop this message. The sender repeats its content once it has identified itself.
            let stage = Stage::Message { to, asked_at, from: None, is_announced: false, acknowledged: None };
            self.exchanges.wait_for(via, stage);
            return Ok((asked, Next::Read));
        };
        self.take_tidings_from(at, via, stage, &id, (&message, Refusing::of(packet)), peer)
    }

    fn take_tidings_from(
        &mut self,
        at: Moment,
        via: Via,
        stage: Stage,
        id: &NodeId,
        (message, refusing): (&Message, Refusing<'_>),
        peer: &PeerIdentity,
    ) -> Taken {
        let is_certified = self.identify(at, id, peer).map_err(|rejected| (None, rejected))?;
        if id == self.id() {
            return Err((self.hear_own_message(at, &stage, message), Rejected::OwnPacket));
        }
        let hash = message.sender;
        let unexpected = || (None, Rejected::UnexpectedMessage { got: name_of(message.kind) });
        let is_first = matches!(stage, Stage::Syn { .. });
        let (to, (lived, slack, transit), is_opening, is_announced, acknowledged) = match stage {
            Stage::Syn { accepted_at, may_have_waited } => {
                let transit = Duration::from_millis(message.void_after_ms.into()) + may_have_waited;
                let slack = may_have_waited + self.datagrams.transit(via.exchange());
                (None, (accepted_at, slack, transit), true, false, None)
            }
            Stage::Message { from: Some(from), .. } if from != *id => return Err(unexpected()),
            Stage::Message { to, asked_at, from, is_announced, acknowledged } => {
                let is_opening = to.is_none() && from.is_none();
                (to, (asked_at, Duration::ZERO, Duration::ZERO), is_opening, is_announced, acknowledged)
            }
            _ => return Err(unexpected()),
        };
        let proof = self.admit(to.as_ref(), id, is_certified).map_err(|rejected| (None, rejected))?;
        to.iter().for_each(|to| self.dials.answered_again(to));
        self.introduce(via, id);
        let from = Sender { id, hash, proof, lived, slack, transit, refusing };
        let claimant = Claimant { id, proof: from.proof, written: from.lived, transit: from.transit };
        let claim = DialectClaim { changes: message.dialect_changes, aiocluster_heard_ms: None };
        if self.hear_claim(at, claimant, Some(claim)) {
            self.exchanges.complete(via, None);
            return Ok((None, Next::Close));
        }
        let Some(tidings) = &mut self.tidings else { return Err((None, Rejected::UnknownExchange)) };
        let knowledge = &mut self.knowledge;
        let pending = if message.kind == Kind::Answer { self.exchanges.take_pending(via.exchange()) } else { None };
        if message.kind == Kind::Answer {
            tidings.answered(knowledge, at, pending, hash, from.lived);
        }
        let answered = pending.map(|pending| pending.purpose);
        let Step { message: answer, reads_on } = match via {
            Via::Accepted(_) if is_opening => tidings.answer(knowledge, at, from, message),
            Via::Accepted(_) => tidings.continue_accepted(knowledge, at, from, message),
            Via::Dialled(_) => tidings.continue_dialled(knowledge, at, from, message, (answered, is_announced)),
        };
        let is_kept = !reads_on && self.keep(via, id, message, answered);
        let answer = answer.map(|answer| Message { more: answer.more || is_kept, ..answer }).zip(self.tidings.as_mut());
        let answer = answer.map(|(answer, tidings)| tidings.packet(&mut self.knowledge, answer));
        if !message.messages.is_empty() || !message.broadcasts.is_empty() {
            self.let_prove_itself(at, via, id);
        }
        let acknowledged = match answered {
            // A peer that had to ask for this node's id has dropped the farewell, so its answer acknowledges nothing.
            Some(Purpose::Farewell { version }) if !message.who => Some(version),
            _ => acknowledged,
        };
        let next = if reads_on {
            // The next message may be a copy of an earlier one, so it only proves that the peer was alive when this
            // node sent its first packet.
            let asked_at = if is_first { at.now } else { from.lived };
            let from = Some(id.clone());
            self.exchanges.wait_for(via, Stage::Message { to, asked_at, from, is_announced: false, acknowledged });
            Next::Read
        } else {
            let acknowledged = acknowledged.map(|version| (id.clone(), version));
            self.exchanges.complete(via, acknowledged);
            Next::Close
        };
        Ok((answer, next))
    }

    fn who_are_you(&mut self, kind: Kind) -> Option<Bytes> {
        let tidings = self.tidings.as_mut()?;
        let message = tidings.who_are_you(&mut self.knowledge, kind);
        Some(tidings.packet(&mut self.knowledge, message))
    }

    /// Returns the sender's id, or `None` if its hash is unknown and the message does not contain the full id.
    fn sender_of_message(&self, message: &Message) -> Result<Option<NodeId>, DecodeError> {
        if let Some(id) = message.own.as_ref().and_then(|own| named(&own.node)) {
            let is_true = self.knowledge.hash_of(id) == message.sender;
            return if is_true { Ok(Some(id.clone())) } else { Err(DecodeError::NoSender) };
        }
        Ok(self.tidings.as_ref().and_then(|tidings| tidings.id_of(&self.knowledge, message.sender)).cloned())
    }

    /// Handles a message that carries this node's own id, and returns the answer.
    fn hear_own_message(&mut self, at: Moment, stage: &Stage, message: &Message) -> Option<Bytes> {
        let id = self.id().clone();
        let report = NodeReport {
            id: &id,
            run: Some(message.run),
            word: Word::Own(Proof::Presence),
            written: at.now,
            silence: Some(Duration::ZERO),
            allowance: Duration::ZERO,
            lives: None,
            heartbeat: message.counter,
            max_version: 0,
            complete_version: 0,
            last_gc_version: 0,
            released_version: None,
        };
        let dialled = if let Stage::Message { to, .. } = stage { to.as_ref() } else { None };
        self.hear_itself(at, dialled, &report);
        // Answer anyway, so that the dialler learns which node it has reached.
        matches!(stage, Stage::Syn { .. }).then(|| self.who_are_you(Kind::Answer)).flatten()
    }
}

pub(super) fn named(node: &Named) -> Option<&NodeId> {
    match node {
        Named::Id(id) => Some(id),
        Named::Hash(_) => None,
    }
}

fn name_of(kind: Kind) -> &'static str {
    match kind {
        Kind::Open => "Open",
        Kind::Probe => "Probe",
        Kind::Answer => "Answer",
        Kind::More => "More",
    }
}
