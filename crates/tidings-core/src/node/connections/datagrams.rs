//! Short exchanges in datagrams, without a connection.
//!
//! The node handles such an exchange like any other. If the opening datagram (the *question*) gets no answer, or a
//! packet is too long, the exchange moves to a connection.

use core::net::SocketAddr;

use crate::basics::id::Address;
use crate::basics::identity::PeerIdentity;
use crate::basics::time::Moment;
use crate::config::ExchangeTimeouts;
use crate::exchange::{ExchangeId, Next, Outcome, Rejected, Reply, Transmit, Via};
use crate::node::{Node, timing};
use crate::pacer::Carrier;
use crate::transport::datagrams::{Answered, Handover, Miss, Repeated, TRANSIT};
use crate::wire::datagram::{self, Addressee, Body};
use crate::wire::tidings::Origin;

impl Node {
    /// Whether short exchanges travel in datagrams: the caller sends them, and the cluster speaks the tidings dialect.
    #[must_use]
    #[doc(hidden)]
    pub fn uses_datagrams(&self) -> bool {
        self.datagrams.is_used() && self.tidings.is_some()
    }

    /// Finds or opens the exchange that a datagram belongs to, and passes its packet on.
    pub(in crate::node) fn take_datagram(&mut self, at: Moment, from: SocketAddr, datagram: &[u8]) -> Option<Rejected> {
        self.knowledge.stats.datagrams_received += 1;

        if !self.datagrams.is_used() || !self.admits_source(from.ip()) {
            return None;
        }
        let Some((number, body)) = datagram::decode(datagram) else {
            self.knowledge.stats.rejected.malformed += 1;
            return None;
        };

        let (via, packet) = match body {
            Body::Question { to, packet } => (self.accept_question(at, from, number, to, packet)?, packet),
            Body::More(packet) => (Via::Accepted(self.datagrams.accepted(number, from.ip())?), packet),
            Body::Answer(packet) => (Via::Dialled(self.accept_answer(at, number, packet)?), packet),
            Body::Connect => {
                match self.datagrams.dialled(number)? {
                    Answered::InDatagrams(exchange) => self.resume(at, exchange, b""),
                    Answered::Late(connection) => drop(self.datagrams.leave_to(connection)),
                }
                return None;
            }
            Body::Prove(token) => {
                self.datagrams.prove(at.now, number, token, |exchange| self.exchanges.is_fresh(exchange, at.now));
                return None;
            }
            Body::Part(body) => {
                self.take_part(at, number, body);
                return None;
            }
            Body::Resume(_) | Body::End => {
                self.knowledge.stats.rejected.malformed += 1;
                return None;
            }
        };

        self.datagrams.received(via.exchange(), datagram.len());
        self.answer_datagram(at, via, packet)
    }

    /// Handles a packet that came in a datagram. If the reply does not fit in one, the exchange moves to a connection.
    fn answer_datagram(&mut self, at: Moment, via: Via, packet: &[u8]) -> Option<Rejected> {
        let exchange = via.exchange();
        let Reply { packet, next, rejected } = self.handle_packet_at(at, via, packet, &PeerIdentity::Plaintext);
        if let Via::Accepted(exchange) = via {
            self.allow_for_connecting(at, exchange);
        }

        if let Some(packet) = packet
            && !self.datagrams.send_packet(exchange, &packet, next)
        {
            if let Via::Dialled(exchange) = via {
                self.resume(at, exchange, &packet);
            }
        } else if next == Next::Close {
            let outcome = if rejected.is_some() { Outcome::Rejected } else { Outcome::Done };
            self.handle_closed_at(at, exchange, outcome);
        }
        rejected
    }

    /// Accepts an exchange that a peer opens with a datagram, if the source address is proved and the datagram is neither
    /// a replay nor too old. If any of that is in doubt, sends the peer a token to return.
    ///
    /// Protocol: `address-token`, `replayed-question`.
    fn accept_question(
        &mut self,
        at: Moment,
        from: SocketAddr,
        number: u32,
        to: Addressee,
        packet: &[u8],
    ) -> Option<Via> {
        let origin = self.origin_of(packet)?;

        let own = self.knowledge.hash_of(self.id());
        if origin.sender == own && origin.run == self.knowledge.run {
            // This node's own question has come back.
            self.datagrams.answered(at.now, number, own);
            return None;
        }

        let tidings = self.tidings.as_ref()?;
        let last = tidings.membership.last_counter(&self.knowledge, origin.sender, origin.run);
        let is_overtaken = last.is_some_and(|last| origin.counter <= last);
        let policy = self.knowledge.policy(at.now);
        let is_ignored = is_overtaken && (self.datagrams.has_accepted(origin) || !policy.answers_overtaken_questions());
        if is_ignored || self.datagrams.accepted(number, from.ip()).is_some() {
            return None;
        }

        let age = match to {
            Addressee::Token(token) => self.datagrams.age(at.now, from, origin, Some(token)),
            Addressee::Hash(_) if tidings.detector().demands_token(policy, origin.sender) => None,
            // The counter rules out a replay only if this node knows an earlier counter of the sender's run, and the
            // question is addressed to this node.
            Addressee::Hash(_) if last.is_some() && to == own.into() => self.datagrams.age(at.now, from, origin, None),
            Addressee::Hash(_) => None,
        };
        // A question that seems too old may come from a process whose clock has fallen behind. Its sender can tell.
        let waited = self.longest_wait(at);
        let age = age.filter(|age| *age <= origin.void_after + waited);
        if is_overtaken && !age.is_some_and(|age| self.datagrams.would_remember(at.now, age)) {
            return None;
        }
        if let Addressee::Token(token) = to {
            self.datagrams.prove_address(at.now, from, origin, token);
        }
        let Some(age) = age else {
            self.datagrams.challenge(at.now, from, number);
            return None;
        };

        let exchange = self.accept_after(at, from.ip().to_canonical(), waited.max(age.saturating_sub(TRANSIT)))?;
        self.datagrams.accept(at.now, exchange, from, number);
        Some(Via::Accepted(exchange))
    }

    /// Returns the exchange that an answer belongs to, if it comes from the member that this node has asked.
    fn accept_answer(&mut self, at: Moment, number: u32, packet: &[u8]) -> Option<ExchangeId> {
        // An answer to no open exchange is merely late.
        self.datagrams.dialled(number)?;
        let Origin { sender, .. } = self.origin_of(packet)?;
        match self.datagrams.answered(at.now, number, sender)? {
            Answered::InDatagrams(exchange) => Some(exchange),
            Answered::Late(connection) => self.return_to_datagrams(at, connection),
        }
    }

    /// Reads who sent a packet. If that fails, counts the packet as malformed.
    fn origin_of(&mut self, packet: &[u8]) -> Option<Origin> {
        let origin = Origin::of(packet);
        self.knowledge.stats.rejected.malformed += u64::from(origin.is_none());
        origin
    }

    /// Gives the peer of an accepted exchange the time to connect, in case it needs a connection for its next step.
    fn allow_for_connecting(&mut self, at: Moment, exchange: ExchangeId) {
        let usual = &self.knowledge.config.exchange_timeouts;
        let timeouts = ExchangeTimeouts { packet: usual.connect + usual.packet, ..usual.clone() };
        self.exchanges.begin_step(timing(&self.knowledge.config, at).with(&timeouts), exchange);
    }

    /// Handles an answer on a dialled exchange. If a connection has brought it from a member that did not answer the same
    /// question in a datagram, datagrams may not reach that member.
    pub(in crate::node) fn note_unanswered_datagram(&mut self, at: Moment, exchange: ExchangeId) {
        let Some(Repeated { to, reader, has_strayed }) = self.datagrams.leave_to(exchange) else { return };
        let is_reader = self.exchanges.peer(exchange).is_some_and(|id| self.knowledge.hash_of(id) == reader);
        // The peer may ignore a probe that is overtaken by the next one, so silence after a probe shows nothing.
        let is_probe = self.exchanges.purpose(exchange).is_some_and(|(purpose, _)| purpose.is_probe());
        if is_reader && (has_strayed || !is_probe) {
            self.miss_datagram(at, to, has_strayed);
        }
    }

    fn miss_datagram(&mut self, at: Moment, to: Address, has_strayed: bool) {
        let is_tolerated = self.knowledge.policy(at.now).tolerates_lost_datagrams();
        let silence = if is_tolerated { Miss::SilenceUnderLoss } else { Miss::Silence };
        self.datagrams.missed(at.now, to, if has_strayed { Miss::Stray } else { silence });
        self.knowledge.stats.datagrams_unanswered += 1;
    }

    /// Repeats over connections the questions whose datagrams got no answer in time, where `may_fall_back` allows it.
    /// Whichever answer comes first is used.
    pub(in crate::node) fn fall_back_to_connections(&mut self, at: Moment) {
        while let Some(exchange) = self.datagrams.pop_silent(at.now) {
            if self.may_fall_back(at.now, exchange) {
                self.connect(at, exchange, false, |node, connection| node.datagrams.redial(exchange, connection));
            }
        }
    }

    /// Cuts a connection that repeats a question, because the answer to the datagram has arrived. Returns the id under
    /// which the exchange continues. If it no longer waits for an answer, leaves the connection and returns `None`.
    fn return_to_datagrams(&mut self, at: Moment, connection: ExchangeId) -> Option<ExchangeId> {
        if !self.exchanges.is_unanswered(connection) {
            self.datagrams.leave_to(connection);
            return None;
        }
        self.give_up_connection(connection);
        let exchange = self.exchanges.return_to_datagrams(timing(&self.knowledge.config, at), connection)?;
        self.datagrams.take_back(connection, exchange);
        Some(exchange)
    }

    /// Continues an exchange over a connection: to send `packet`, or to fetch the peer's answer if `packet` is empty. The
    /// pacer is charged but not asked, because both sides have already done most of the work.
    fn resume(&mut self, at: Moment, exchange: ExchangeId, packet: &[u8]) {
        let Some(Handover { number, transmit }) = self.datagrams.give_up(exchange) else { return };
        self.exchanges.keep_fresh(exchange, at.now + transmit.connect_timeout);
        if self.tidings.is_some() {
            self.exchanges.wait_until(exchange, at.now + self.knowledge.policy(at.now).timeout(Carrier::Connection));
        }
        self.connect(at, exchange, packet.is_empty(), |_, exchange| {
            Some(Transmit { exchange, packet: datagram::encode(number, &Body::Resume(packet)), ..transmit })
        });
    }

    /// Opens a connection for an exchange that began in datagrams. `transmit` gets the exchange's new id, and returns what
    /// to send.
    fn connect(
        &mut self,
        at: Moment,
        exchange: ExchangeId,
        only_fetches: bool,
        transmit: impl FnOnce(&mut Node, ExchangeId) -> Option<Transmit>,
    ) {
        let timeouts = self.tidings_timeouts().unwrap_or_else(|| self.knowledge.config.exchange_timeouts.clone());
        let timing = timing(&self.knowledge.config, at).with(&timeouts);
        if let Some((_, priority)) = self.exchanges.purpose(exchange)
            && let Some(connection) = self.exchanges.redial(timing, exchange, only_fetches)
            && let Some(transmit) = transmit(self, connection)
        {
            self.request_connection(at, Transmit { connect_timeout: timeouts.connect, ..transmit }, priority);
        }
    }

    /// Handles a packet that continues, over a connection, an exchange that began in datagrams. Returns `None` for any
    /// other packet.
    ///
    /// Protocol: `resume`.
    pub(in crate::node) fn take_resumed(
        &mut self,
        at: Moment,
        via: Via,
        packet: &[u8],
        peer: &PeerIdentity,
    ) -> Option<Reply> {
        match (via, datagram::decode(packet)?) {
            (Via::Accepted(connection), (number, Body::Resume(rest))) => {
                let last = Reply { packet: None, next: Next::Close, rejected: None };
                let reply = self.take_over(at, connection, number, rest, peer).unwrap_or(last);
                let packet = reply.packet.unwrap_or_else(|| datagram::encode(number, &Body::End));
                Some(Reply { packet: Some(packet), ..reply })
            }
            (Via::Dialled(exchange), (_, Body::End)) if self.datagrams.is_used() => {
                self.hear_end(at, exchange);
                Some(Reply { packet: None, next: Next::Close, rejected: None })
            }
            _ => None,
        }
    }

    /// Continues the exchange with this number on `connection`. Returns `None` if it has expired, or began at another
    /// node or before a restart.
    fn take_over(
        &mut self,
        at: Moment,
        connection: ExchangeId,
        number: u32,
        packet: &[u8],
        peer: &PeerIdentity,
    ) -> Option<Reply> {
        let (begun, held) = self.datagrams.hand_over(number)?;
        self.exchanges.take_over(connection, begun);
        if packet.is_empty() {
            return held.map(|(packet, next)| Reply { packet: Some(packet), next, rejected: None });
        }
        Some(self.handle_packet_at(at, Via::Accepted(connection), packet, peer))
    }

    /// Handles the acceptor's word that it has nothing to send. If this node came to fetch an answer, the datagram has
    /// failed, and not the member: that answer has expired, or another node holds it.
    fn hear_end(&mut self, at: Moment, exchange: ExchangeId) {
        let Some(to) = self.exchanges.unanswered().find(|other| other.id == exchange).map(|this| this.to.clone())
        else {
            return;
        };
        self.forget_answer(at, exchange);
        self.exchanges.answered(exchange, at.now);
        self.miss_datagram(at, to, false);
    }
}
