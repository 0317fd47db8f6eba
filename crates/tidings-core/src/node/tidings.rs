//! The node's part of the tidings dialect: identifies the senders of messages, and opens exchanges.

use alloc::string::String;
use core::time::Duration;

use bytes::Bytes;

use super::agreement::ClaimSender;
use super::connections::pacing::{DatagramPlan, Opening};
use super::connections::reuse::Pooled;
use super::packet::Incoming;
use super::{Node, timing};
use crate::basics::id::hash::NodeHash;
use crate::basics::id::{Address, NodeId};
use crate::basics::identity::Proof;
use crate::basics::time::{Instant, Moment};
use crate::config::ExchangeTimeouts;
use crate::dialect::tidings::{MAX_REPLY_DATAGRAMS, Opened, Progress, Sender, Step};
use crate::exchange::{Outcome, Priority, Purpose, Rejected, Reply, Stage, Timing, Transmit, Via};
use crate::members::{NodeReport, Provenance, ReportedVersions};
use crate::pacer::{Carrier, Dial};
use crate::status::snapshot::Liveness;
use crate::transport::pool::Route;
use crate::wire::DecodeError;
use crate::wire::claim::DialectClaim;
use crate::wire::tidings::{Extras, Kind, Lists, Message, Named, Packet, Versions, decode_known};

impl Node {
    /// Returns the timeouts for the steps of an exchange, or `None` if this node does not speak the tidings dialect.
    ///
    /// They outlast the time after which an exchange counts as failed. So a late handshake is not cut and repeated, and a
    /// late answer is used.
    pub(super) fn tidings_timeouts(&self) -> Option<ExchangeTimeouts> {
        const GRACE: Duration = Duration::from_secs(2);
        self.tidings.as_ref()?;
        let step = self.knowledge.policy(self.now).timeout(Carrier::Connection);
        let configured = &self.knowledge.config.exchange_timeouts;
        let connect = (step * 2 + GRACE).min(configured.connect);
        let packet = (step + GRACE).min(configured.packet);
        Some(ExchangeTimeouts { connect, packet, total: configured.total })
    }

    /// How often this node has refuted accusations of being dead. Only in [`Dialect::Tidings`](crate::Dialect).
    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.knowledge.own.incarnation
    }

    /// Reports each dial whose first answer has become late as failed, then runs the timers of the tidings dialect. A
    /// late exchange stays open, except for a transfer that is still connecting.
    pub(super) fn run_tidings_timers(&mut self, at: Moment) {
        while let Some((exchange, to, pending)) = self.exchanges.mark_next_late(at.now) {
            if !pending.purpose.is_worth_waiting() && pending.purpose.is_repeated() {
                self.miss_answer(&to, Outcome::TimedOut, self.datagrams.carrier(exchange));
            }
            let Some(tidings) = &mut self.tidings else { continue };
            tidings.prober(&mut self.knowledge, at).failed(pending, None);
            match pending.purpose {
                Purpose::Offer { .. } if self.datagrams.carry(exchange) => {
                    tidings.replication.hear_of_offer(at.now, false)
                }
                // Nothing is under way yet, so another member may be asked.
                Purpose::Transfer(_) if self.exchanges.is_connecting(exchange) => {
                    // One late connection is too little to stop asking the member, so it is only shown.
                    if let Some(id) = self.peer_at(&to).map(|(id, _)| id.clone()) {
                        self.knowledge.members.connected(&id, at.now, Some(Outcome::TimedOut));
                    }
                    self.give_up_connection(exchange);
                    self.close(exchange, Outcome::Cancelled);
                }
                _ => {}
            }
        }

        let carrier = self.usual_carrier();
        if let Some(tidings) = &mut self.tidings {
            tidings.wake(&mut self.knowledge, at, carrier);
        }
        self.follow_and_dial();
        if self.tidings.as_ref().is_some_and(|tidings| tidings.detector().is_alone() && !self.isolation.is_isolated()) {
            self.update_isolation();
        }
    }

    /// Brings the tidings dialect up to date with all changes, and opens the exchanges that it requests.
    pub(super) fn follow_and_dial(&mut self) {
        let at = self.last_moment();
        if let Some(tidings) = &mut self.tidings {
            tidings.follow(&mut self.knowledge, at);
        }
        self.follow_catch_up(at);
        self.release_dials(at);
    }

    /// Returns whether a proven member is at `address`. A failure there starts probes, so the address needs no backoff.
    pub(super) fn failure_opens_case(&self, address: &Address) -> bool {
        self.tidings.is_some() && self.peer_at(address).is_some_and(|(_, peer)| peer.has_proved_itself())
    }

    /// Opens an exchange in the tidings dialect, and builds its first packet.
    pub(super) fn dial_tidings(&mut self, at: Moment, dial: Dial) -> Option<Opening> {
        let timeouts = self.tidings_timeouts()?;
        let tidings = self.tidings.as_ref()?;
        let peer = tidings.membership.dialled(&self.knowledge, dial.purpose).or_else(|| self.peer_at(&dial.to));
        let is_live = peer.is_some_and(|(_, peer)| peer.liveness() == Liveness::Live);
        let hashed = peer.map(|(id, peer)| (self.knowledge.hash_of(id), peer));

        let suits_datagrams = dial.suits_datagrams() && self.datagrams.may_reach(at.now, &dial.to);
        let reader = if suits_datagrams { hashed } else { None };
        let member = if is_live && reader.is_none() { peer.map(|(id, _)| id) } else { None };
        let route = member.and_then(|member| self.route(at.now, &dial, member));
        let carrier = match route {
            Some(Route::Reuse(_)) => Carrier::Reused,
            _ if reader.is_some() => Carrier::Datagrams,
            _ => Carrier::Connection,
        };

        let is_near_verdict = |member| tidings.detector().is_near_verdict(member);
        let waits = self.knowledge.policy(at.now).waits(&dial, hashed, carrier, is_near_verdict);
        let patience = waits.until_redial;
        let pooled = route.zip(member).map(|(route, peer)| Pooled { route, peer: peer.clone(), patience });
        // Waiting for a datagram costs nothing, and a starved process can take many seconds to answer. A full link may
        // queue both the question and the answer, and looks merely lossy unless that answer is read.
        let packet = if waits.reads_late_answer { timeouts.total } else { timeouts.packet.saturating_mul(2) };
        let timeouts_in_datagrams = ExchangeTimeouts { packet, ..timeouts.clone() };
        let datagram = reader.map(|(reader, peer)| DatagramPlan {
            reader,
            needs_token: peer.round_trip().is_none(),
            until_fallback: waits.until_fallback,
            timeouts: timeouts_in_datagrams,
        });
        let fresh_for = timeouts.connect + waits.until_fallback.unwrap_or_default();

        let Dial { to, purpose, priority, .. } = dial;
        let opened = Opened {
            purpose,
            // A peer that does not know this node after all asks for its full id.
            is_known: is_live && tidings.membership.is_known() && !purpose.needs_introduction(),
            void_after: fresh_for + timeouts.packet,
            // Comparing tables often needs a connection, which a busy node cannot afford in every round.
            is_brief: waits.reads_late_answer && carrier == Carrier::Datagrams && priority == Priority::Vital,
            listed_since: peer.and_then(|(_, peer)| peer.listed_since()),
        };

        let stage = Stage::Message {
            asked_at: at.now,
            from: None,
            is_announced: tidings.has_more(purpose),
            acknowledged: None,
            table_request: tidings.membership.table_request(purpose),
        };
        let tls_name = peer.and_then(|(id, _)| id.tls_name()).map(String::from);
        let tls_name = self.knowledge.demanded(tls_name, is_live);

        let mut packet = self.tidings.as_mut()?.open(&mut self.knowledge, at, opened);
        // The peer may be an aiocluster node, or a tidings node that currently speaks aiocluster's dialect.
        if purpose == Purpose::Try && self.config().dialect.is_none() {
            packet = self.greet(at, &to, &packet);
        }

        let timing = Timing { now: at.now, active: at.active, timeouts: &timeouts };
        let late_at = at.now + waits.until_late;
        let exchange = self.exchanges.dial_tidings(timing, to.clone(), purpose, priority, stage, late_at);
        self.exchanges.keep_fresh(exchange, at.now + fresh_for);
        Some(Opening {
            transmit: Transmit { exchange, to, tls_name, packet, connect_timeout: timeouts.connect },
            datagram,
            pooled,
        })
    }

    /// Decodes and checks one packet of this dialect, and handles its message. If the sender is unknown, asks for its
    /// id instead.
    ///
    /// Protocol: `rejection`.
    pub(super) fn take_tidings(&mut self, at: Moment, incoming: Incoming<'_>, stage: Stage) -> Result<Reply, Rejected> {
        let decoded =
            self.decode(|limits, known| decode_known(incoming.packet, limits, known)).map_err(Rejected::Malformed)?;
        let Packet { cluster_id, message } = decoded.packet;
        let opens = matches!(stage, Stage::Syn { .. });

        if message.own.is_some() && *cluster_id != *self.config().cluster_id {
            let rejected = self.reject_cluster(cluster_id, introduced(&message));
            // Answer with this node's id and cluster id, so that the peer detects the mismatch too.
            let answer = if opens { self.who_are_you(Kind::Answer) } else { None };
            return Ok(Reply::rejecting(rejected, answer));
        }
        if self.tidings.is_none() {
            return self.take_stray_tidings(at, incoming, &message);
        }

        let (versions, skipped) =
            Versions::of(incoming.packet, &self.config().limits.decode).map_err(Rejected::Malformed)?;
        self.knowledge.stats.entries_skipped += (decoded.skipped_entries + skipped) as u64;

        let is_expected = match incoming.via {
            Via::Accepted(_) if opens => matches!(message.kind, Kind::Open | Kind::Probe),
            Via::Accepted(_) => message.kind == Kind::More,
            Via::Dialled(exchange) if self.knowledge.pool.is_asking(exchange) => message.kind == Kind::Answer,
            Via::Dialled(_) => matches!(message.kind, Kind::Answer | Kind::More),
        };
        if !is_expected {
            return Err(unexpected(message.kind));
        }
        if opens {
            self.datagrams.note_opening(at.now, message.sender, message.counter);
        }

        if let Some(id) = self.sender_of_message(&stage, &message).map_err(Rejected::Malformed)? {
            return self.take_tidings_from(at, incoming, stage, &id, &message, &versions);
        }

        // Ask the unknown sender for its id. A dialler may need to ask too: a different node than the known one may
        // have answered at the address. Drop this message; the sender repeats its content when it identifies itself.
        let (kind, asked_at) = match stage {
            Stage::Syn { .. } => (Kind::Answer, at.now),
            Stage::Message { asked_at, .. } if message.kind == Kind::Answer => (Kind::More, asked_at),
            _ => return Err(Rejected::Malformed(DecodeError::NoSender)),
        };
        let question = self.who_are_you(kind);
        Ok(self.exchanges.wait_for(incoming.via, Stage::unintroduced(asked_at), question))
    }

    /// Admits `id` as the sender of `message`, and answers it.
    fn take_tidings_from(
        &mut self,
        at: Moment,
        incoming: Incoming<'_>,
        stage: Stage,
        id: &NodeId,
        message: &Message,
        versions: &Versions,
    ) -> Result<Reply, Rejected> {
        let Incoming { via, dialled, peer, .. } = incoming;
        let is_certified = self.identify(at, id, peer)?;
        let is_first = matches!(stage, Stage::Syn { .. });
        if id == self.id() {
            self.hear_own_message(at, via, dialled, message);
            // Answer anyway, so that the dialler learns which node it has reached.
            let answer = if is_first { self.who_are_you(Kind::Answer) } else { None };
            return Ok(Reply::rejecting(Rejected::OwnPacket, answer));
        }

        let state = ExchangeState::of(&stage, id).ok_or_else(|| unexpected(message.kind))?;
        self.verdicts.is_sought |= is_first && message.known == 1 && self.knowledge.members.len() == 0;
        let proof = self.admit(dialled, id, is_certified)?;
        if let Some(to) = dialled {
            self.backoff.answered_again(to);
        }
        self.exchanges.introduce(via, id);
        let from = self.describe_sender(incoming, state, id, proof, message, versions);

        let claim = DialectClaim { changes: message.dialect_changes, aiocluster_heard_ms: None };
        if self.hear_claim(at, ClaimSender { id, proof, written: from.lived, transit: from.transit }, Some(claim)) {
            return Ok(self.exchanges.complete(via, None, None));
        }

        // The process is awake now, so a round need not wake it again. News and offers do not count the members.
        if message.kind == Kind::Open
            && message.known > 0
            && self.tidings.as_mut().is_some_and(|tidings| tidings.follow_call(&self.knowledge, at.now, from.hash))
        {
            self.next_round = self.next_round.min(at.now);
        }

        let answered = self.note_first_answer(at, from, message);
        let step = self.next_step(at, via, from, message, state, answered).ok_or(Rejected::UnknownExchange)?;
        let acknowledged = self.acknowledged_version(message, state, answered);
        self.hear_while_founding(at, from.hash, if answered == Some(Purpose::Try) { dialled } else { None });

        let reads_on = step.reads_on;
        let table_request = step.message.as_ref().and_then(|answer| answer.cursor);
        let answer = self.carry_out_step(at, incoming, from, message, answered, step);

        // A sender that shows a sum proves itself when this node pulls from it.
        if !message.messages.is_empty() || (!message.broadcasts.is_empty() && from.extras.broadcast_sum.is_none()) {
            self.let_prove_itself(at, id);
        }

        if !reads_on {
            return Ok(self.exchanges.complete(via, acknowledged.map(|version| (id.clone(), version)), answer));
        }
        // The next message may be a copy of an earlier one, so it only proves that the peer was alive when this node
        // sent its first packet.
        let asked_at = if is_first { at.now } else { state.lived };
        let stage =
            Stage::Message { asked_at, from: Some(id.clone()), is_announced: false, acknowledged, table_request };
        Ok(self.exchanges.wait_for(via, stage, answer))
    }

    /// Returns the admitted sender of `message`, with the bounds on when it wrote that.
    fn describe_sender<'a>(
        &self,
        Incoming { via, source, dialled, packet, .. }: Incoming<'a>,
        state: ExchangeState,
        id: &'a NodeId,
        proof: Proof,
        message: &Message,
        versions: &'a Versions,
    ) -> Sender<'a> {
        let exchange = via.exchange();
        // An answer was written after this node's question. An opening message may be older than its exchange.
        let (slack, transit) = match state.may_have_waited {
            Some(waited) => (
                waited + self.datagrams.transit(exchange),
                waited + Duration::from_millis(message.void_after_ms.into()),
            ),
            None => (Duration::ZERO, Duration::ZERO),
        };

        Sender {
            id,
            hash: message.sender,
            source,
            proof,
            lived: state.lived,
            slack,
            transit,
            extras: Extras::of(packet),
            versions,
            exchange,
            is_dialler: dialled.is_none(),
            datagram_room: self.datagrams.room(exchange),
        }
    }

    /// If `message` is an answer, tells failure detection and replication. Returns the purpose of the dial if that was
    /// still waiting for its first answer.
    fn note_first_answer(&mut self, at: Moment, from: Sender<'_>, message: &Message) -> Option<Purpose> {
        if message.kind != Kind::Answer {
            return None;
        }
        let tidings = self.tidings.as_mut()?;

        let pending = self.exchanges.take_pending(from.exchange);
        let is_reused = self.knowledge.pool.has(from.exchange);
        let carrier = if is_reused { Carrier::Reused } else { self.datagrams.carrier(from.exchange) };
        tidings.prober(&mut self.knowledge, at).answered(pending, from, carrier);

        let purpose = pending?.purpose;
        if matches!(purpose, Purpose::Offer { .. }) && from.datagram_room.is_some() {
            tidings.replication.hear_of_offer(at.now, true);
        }
        Some(purpose)
    }

    /// Has the dialect process `message`, and returns how the exchange continues. Returns `None` in aiocluster's
    /// dialect. `answered` is the result of [`Node::note_first_answer`].
    fn next_step(
        &mut self,
        at: Moment,
        via: Via,
        from: Sender<'_>,
        message: &Message,
        state: ExchangeState,
        answered: Option<Purpose>,
    ) -> Option<Step> {
        let tidings = self.tidings.as_mut()?;
        let knowledge = &mut self.knowledge;

        let step = match via {
            Via::Accepted(_) if state.is_opening => tidings.answer(knowledge, at, from, message),
            Via::Accepted(_) => tidings.continue_accepted(knowledge, at, from, message),
            Via::Dialled(exchange) => {
                let progress = Progress {
                    purpose: self.exchanges.purpose(exchange).map(|(purpose, _)| purpose),
                    is_first: answered.is_some(),
                    was_announced: state.was_announced,
                    table_request: state.table_request,
                };
                tidings.continue_dialled(knowledge, at, from, message, progress)
            }
        };
        Some(tidings.replicate(knowledge, at, from, message, step))
    }

    /// Returns the version of this node that the peer holds after `message`, if the exchange delivers a farewell.
    fn acknowledged_version(&self, message: &Message, state: ExchangeState, answered: Option<Purpose>) -> Option<u64> {
        let version = match answered {
            // A peer that had to ask for this node's id has dropped the farewell, so its answer acknowledges nothing.
            Some(Purpose::Farewell { version }) if !message.who => version,
            _ => state.acknowledged?,
        };
        // A peer that lacks earlier key-values may have no room for them, or the reply with them may be lost.
        Some(self.tidings.as_ref()?.own_version_held(message).unwrap_or(version))
    }

    /// Sends the further datagrams of `step`, decides whether its connection is kept, and returns its packet, if any.
    fn carry_out_step(
        &mut self,
        at: Moment,
        Incoming { via, packet, .. }: Incoming<'_>,
        from: Sender<'_>,
        message: &Message,
        answered: Option<Purpose>,
        step: Step,
    ) -> Option<Bytes> {
        self.send_parts(from.exchange, &step.parts);
        if step.versions.lists.as_ref().is_some_and(Lists::wants_reply) {
            self.datagrams.await_parts(at.now, from.exchange, from.hash, MAX_REPLY_DATAGRAMS - 1);
        }

        let is_kept = !step.reads_on && self.keep(via, from.id, message, answered);
        let answer = if let Some(mut answer) = step.message
            && let Some(tidings) = &self.tidings
        {
            answer.more |= is_kept;
            // A dialler that shows its settings wants this node's. Only an answer proves whose they are.
            if message.kind == Kind::Open && message.settings.if_known().is_some() {
                answer.settings = self.knowledge.settings();
            }
            // A watcher only asks to keep the connection.
            let answers_probe = message.kind == Kind::Probe && !message.more;
            Some(tidings.packet(&mut self.knowledge, at, answer, &step.versions, answers_probe))
        } else {
            None
        };

        if step.is_transfer {
            let piece = if from.is_dialler { answer.as_ref().map_or(0, Bytes::len) } else { packet.len() };
            self.exchanges.prolong(timing(&self.knowledge.config, at), from.exchange, piece);
        }
        answer
    }

    /// Builds a packet that introduces this node, and asks the peer for its id. Returns `None` in aiocluster's dialect.
    fn who_are_you(&mut self, kind: Kind) -> Option<Bytes> {
        let at = self.last_moment();
        let tidings = self.tidings.as_mut()?;
        let message = tidings.who_are_you(&mut self.knowledge, kind);
        Some(tidings.packet(&mut self.knowledge, at, message, &Versions::NONE, false))
    }

    /// Returns the sender's id, or `None` if its hash is unknown and the message does not contain the full id. Returns
    /// an error if that id does not match the hash.
    ///
    /// Protocol: `node-hash`.
    fn sender_of_message(&self, stage: &Stage, message: &Message) -> Result<Option<NodeId>, DecodeError> {
        let is_sender = |id: &&NodeId| self.knowledge.hash_of(id) == message.sender;
        if let Some(id) = introduced(message) {
            return if is_sender(&id) { Ok(Some(id.clone())) } else { Err(DecodeError::NoSender) };
        }
        // A sender whose name is held by another process is not in the table, but may have identified itself earlier in
        // this exchange.
        let met = if let Stage::Message { from, .. } = stage { from.as_ref() } else { None };
        let known = self.tidings.as_ref().and_then(|tidings| tidings.membership.id_of(&self.knowledge, message.sender));
        Ok(known.or_else(|| met.filter(is_sender)).cloned())
    }

    /// Handles a message that carries this node's own id.
    fn hear_own_message(&mut self, at: Moment, via: Via, dialled: Option<&Address>, message: &Message) {
        let id = self.id().clone();
        let report = NodeReport {
            id: &id,
            run: Some(message.run),
            provenance: Provenance::Own(Proof::Presence),
            written: at.now,
            silence: Some(Duration::ZERO),
            allowance: Duration::ZERO,
            is_declared_live: false,
            heartbeat: message.counter,
            versions: ReportedVersions::default(),
        };
        self.hear_itself(at, via, dialled, &report);
    }
}

/// What an exchange's [`Stage`] says about the message that has just arrived.
#[derive(Clone, Copy)]
struct ExchangeState {
    /// When the exchange was accepted, or this node sent its first packet. See [`Sender::lived`].
    lived: Instant,
    /// How long the first packet of an accepted exchange may have waited for this process. `None` for any other.
    may_have_waited: Option<Duration>,
    /// Whether the peer has not identified itself in this exchange before.
    is_opening: bool,
    /// This field and the next two are those of [`Stage::Message`].
    was_announced: bool,
    acknowledged: Option<u64>,
    table_request: Option<NodeHash>,
}

impl ExchangeState {
    /// Returns `None` unless the exchange waits for a message of this dialect, and `sender` may send it.
    fn of(stage: &Stage, sender: &NodeId) -> Option<ExchangeState> {
        match *stage {
            Stage::Syn { accepted_at, may_have_waited } => Some(ExchangeState {
                lived: accepted_at,
                may_have_waited: Some(may_have_waited),
                is_opening: true,
                was_announced: false,
                acknowledged: None,
                table_request: None,
            }),
            Stage::Message { from: Some(ref from), .. } if from != sender => None,
            Stage::Message { asked_at, ref from, is_announced, acknowledged, table_request } => Some(ExchangeState {
                lived: asked_at,
                may_have_waited: None,
                is_opening: from.is_none(),
                was_announced: is_announced,
                acknowledged,
                table_request,
            }),
            Stage::SynAck { .. } | Stage::Ack { .. } | Stage::Close { .. } => None,
        }
    }
}

/// Returns the id that the sender introduces itself with, if it does.
pub(super) fn introduced(message: &Message) -> Option<&NodeId> {
    if let Named::Id(id) = &message.own.as_ref()?.node { Some(id) } else { None }
}

fn unexpected(kind: Kind) -> Rejected {
    let got = match kind {
        Kind::Open => "Open",
        Kind::Probe => "Probe",
        Kind::Answer => "Answer",
        Kind::More => "More",
    };
    Rejected::UnexpectedMessage { got }
}
