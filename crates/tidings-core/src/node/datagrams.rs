//! Short exchanges in datagrams, without a connection.
//!
//! The node handles such an exchange like any other. If the opening datagram (the *question*) gets no answer, or a
//! packet is too long, the exchange moves to a connection.

use core::net::SocketAddr;

use super::{Node, timing};
use crate::datagrams::{Answered, Carried, Datagram, Handover};
use crate::exchange::{ExchangeId, Next, Outcome, Rejected, Reply, Transmit, Via};
use crate::identity::PeerIdentity;
use crate::pacer::Carrier;
use crate::time::{Instant, Moment};
use crate::wire::datagram::{self, Addressee, Body};
use crate::wire::tidings::peek_sender;

impl Node {
    /// Declares that the caller sends and receives datagrams of up to `max_bytes` from now on, or none if that is 0.
    /// Until then, [`Node::poll_datagram`] returns nothing.
    ///
    /// Datagrams prove nothing about a peer's identity, so don't use them in a cluster with TLS.
    pub fn set_max_datagram_bytes(&mut self, now: Instant, max_bytes: usize) {
        self.input(now, |node, _| node.datagrams.set_max_bytes(max_bytes));
    }

    /// Returns the next datagram to send. Drain it after every input and command. Datagrams may get lost, so ignore
    /// errors.
    pub fn poll_datagram(&mut self) -> Option<Datagram> {
        self.datagrams.next()
    }

    /// Returns the next exchange that ran entirely in datagrams and has ended, for logs and statistics. If this is not
    /// drained, the oldest are dropped.
    pub fn poll_carried(&mut self) -> Option<Carried> {
        self.datagrams.next_ended()
    }

    /// Handles a datagram that came from `from`. Returns why the packet in it was rejected, if it was. Log this.
    pub fn handle_datagram(&mut self, now: Instant, from: SocketAddr, datagram: &[u8]) -> Option<Rejected> {
        self.input(now, |node, at| {
            node.knowledge.stats.datagrams_received += 1;
            if !node.datagrams.is_used() {
                return None;
            }
            let Some((number, body)) = datagram::decode(datagram) else {
                node.knowledge.stats.rejected.malformed += 1;
                return None;
            };
            let (via, packet) = match body {
                Body::Question { to, packet } => (node.accept_question(at, from, number, to, packet)?, packet),
                Body::More(packet) => (Via::Accepted(node.datagrams.accepted(number, from.ip())?), packet),
                Body::Answer(packet) => match node.datagrams.answered(number)? {
                    Answered::InDatagrams(exchange) => (Via::Dialled(exchange), packet),
                    Answered::Late(connection) => (Via::Dialled(node.return_to_datagrams(at, connection)?), packet),
                },
                Body::Connect => {
                    match node.datagrams.answered(number)? {
                        Answered::InDatagrams(exchange) => node.resume(at, exchange, b""),
                        Answered::Late(connection) => drop(node.datagrams.leave_to(connection)),
                    }
                    return None;
                }
                Body::Prove(token) => {
                    node.datagrams.prove(at.now, number, token, |exchange| node.exchanges.is_fresh(exchange, at.now));
                    return None;
                }
                Body::Resume(_) | Body::End => {
                    node.knowledge.stats.rejected.malformed += 1;
                    return None;
                }
            };
            let exchange = via.exchange();
            node.datagrams.received(exchange, datagram.len());
            let Reply { packet, next, rejected } = node.handle_packet(now, via, packet, &PeerIdentity::Plaintext);
            if let Some(packet) = packet
                && !node.datagrams.go_on(exchange, &packet, next)
            {
                if let Via::Dialled(exchange) = via {
                    node.resume(at, exchange, &packet);
                }
            } else if next == Next::Close {
                let outcome = if rejected.is_some() { Outcome::Rejected } else { Outcome::Done };
                node.handle_closed(now, exchange, outcome);
            }
            rejected
        })
    }

    /// Accepts an exchange that a peer opens with a datagram, if the source address is proved and the datagram is not a
    /// replay. If either is in doubt, sends the peer a token to return.
    fn accept_question(
        &mut self,
        at: Moment,
        from: SocketAddr,
        number: u32,
        to: Addressee,
        packet: &[u8],
    ) -> Option<Via> {
        let Some((sender, run, counter)) = peek_sender(packet) else {
            self.knowledge.stats.rejected.malformed += 1;
            return None;
        };
        let last = self.tidings.as_ref()?.membership.last_counter(&self.knowledge, sender, run);
        if last.is_some_and(|last| counter <= last) || self.datagrams.accepted(number, from.ip()).is_some() {
            return None;
        }
        let is_fresh = match to {
            Addressee::Token(token) => self.datagrams.is_proved(from.ip(), Some(token)),
            // The counter rules out a replay only if this node knows an earlier counter of the sender's run, and the
            // question is addressed to this node.
            Addressee::Hash(_) => {
                let own = self.knowledge.hash_of(self.id());
                last.is_some() && to == own.into() && self.datagrams.is_proved(from.ip(), None)
            }
        };
        if !is_fresh {
            self.datagrams.challenge(at.now, from, number);
            return None;
        }
        let exchange = self.accept(at.now, from.ip().to_canonical())?;
        self.datagrams.accept(at.now, exchange, from, number);
        Some(Via::Accepted(exchange))
    }

    /// Repeats over connections the questions whose datagrams got no answer in time. Whichever answer comes first is used.
    pub(super) fn fall_back_to_connections(&mut self, at: Moment) {
        while let Some(exchange) = self.datagrams.next_silent(at.now) {
            if self.may_fall_back(at.now, exchange) {
                self.connect(at, exchange, false, |node, connection| node.datagrams.redial(exchange, connection));
            }
        }
    }

    /// Cuts a connection that repeats a question, because the answer to the datagram has arrived. Returns the id under
    /// which the exchange continues.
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
        if let Some(tidings) = &self.tidings {
            self.exchanges
                .wait_until(exchange, at.now + tidings.detection.timeout(&self.knowledge, Carrier::Connection));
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
        is_answered: bool,
        transmit: impl FnOnce(&mut Node, ExchangeId) -> Option<Transmit>,
    ) {
        let timeouts = self.tidings_timeouts().unwrap_or_else(|| self.knowledge.config.exchange_timeouts.clone());
        let timing = timing(&self.knowledge.config, at).with(&timeouts);
        if let Some((_, priority)) = self.exchanges.purpose(exchange)
            && let Some(connection) = self.exchanges.redial(timing, exchange, is_answered)
            && let Some(transmit) = transmit(self, connection)
        {
            self.request_connection(at, Transmit { connect_timeout: timeouts.connect, ..transmit }, priority);
        }
    }

    /// Handles a packet that continues, over a connection, an exchange that began in datagrams. Returns `None` for any
    /// other packet.
    pub(super) fn take_resumed(&mut self, now: Instant, via: Via, packet: &[u8], peer: &PeerIdentity) -> Option<Reply> {
        let (number, body) = datagram::decode(packet).filter(|_| self.datagrams.is_used())?;
        let rest = match (via, body) {
            (Via::Accepted(_), Body::Resume(rest)) => rest,
            (Via::Dialled(_), Body::End) => return Some(Reply { packet: None, next: Next::Close, rejected: None }),
            _ => return None,
        };
        let (begun, held) = self.datagrams.hand_over(number)?;
        self.exchanges.take_over(via.exchange(), begun);
        if rest.is_empty() {
            return held.map(|(packet, next)| Reply { packet: Some(packet), next, rejected: None });
        }
        let reply = self.handle_packet(now, via, rest, peer);
        let end = || datagram::encode(number, &Body::End);
        Some(Reply { packet: reply.packet.or_else(|| Some(end())), ..reply })
    }
}
