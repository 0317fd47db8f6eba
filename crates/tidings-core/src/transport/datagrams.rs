//! The exchanges that datagrams carry.

mod parts;
mod proof;
mod questions;
pub(crate) mod unheard;

use alloc::collections::VecDeque;
use core::fmt;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use bytes::Bytes;
use litemap::LiteMap;

use crate::basics::id::{Address, NodeId};
use crate::basics::rng::Random;
use crate::basics::time::{Instant, Timers};
use crate::exchange::{ExchangeId, Next, Outcome, Transmit, Via};
use crate::pacer::Carrier;
use crate::wire::datagram::{Addressee, Body, HEADER, TOKEN, encode};
use crate::wire::tidings::{CLOCK_LEN, NodeHash, Origin, with_clock};
use parts::Parts;
use proof::Proofs;
use questions::Questions;
pub(crate) use unheard::Miss;
use unheard::Unheard;

/// A datagram to send, from [`poll_datagram`](crate::internal::NodeIo::poll_datagram).
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Datagram {
    /// Where to send it.
    pub to: Recipient,
    /// What to send, without encryption.
    pub payload: Bytes,
}

/// The recipient of a [`Datagram`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub enum Recipient {
    /// The address that a node advertises. If its host is a name, resolve it.
    Node(Address),
    /// The source of a datagram that this one answers.
    Source(SocketAddr),
}

impl Recipient {
    /// The recipient's socket address, or `None` if its host is a name.
    #[must_use]
    pub fn to_socket_addr(&self) -> Option<SocketAddr> {
        match self {
            Recipient::Node(address) => address.to_socket_addr(),
            Recipient::Source(address) => Some(*address),
        }
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Recipient::Node(address) => address.fmt(f),
            Recipient::Source(address) => address.fmt(f),
        }
    }
}

/// An ended exchange that ran entirely in datagrams, from [`poll_carried`](crate::internal::NodeIo::poll_carried).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Carried {
    /// The exchange and the node's role in it.
    pub via: Via,
    /// Where the peer is.
    pub address: Recipient,
    /// The peer, if it identified itself.
    pub peer: Option<NodeId>,
    /// When the exchange began.
    pub began: Instant,
    /// How it ended.
    pub outcome: Outcome,
    /// The number of bytes sent in datagrams, without encryption.
    pub sent: u64,
    /// The number of bytes received in datagrams, without encryption.
    pub received: u64,
}

/// A node reads one datagram in this time on average, so that a flood takes only part of the processor time.
pub const DATAGRAM_INTERVAL: Duration = Duration::from_micros(100);

/// The maximum number of ended exchanges waiting to be drained. Beyond it, the oldest are dropped.
const MAX_ENDED: usize = 256;

/// The least time that a question is taken to have been in transit. A connection proves that the peer was alive when it
/// was established; a datagram only proves that the sender was alive when it sent it.
pub(crate) const TRANSIT: Duration = Duration::from_secs(1);

/// A question of up to this many bytes is sent whole even if a token is needed: the headers cost about as much.
const SHORT_QUESTION: usize = 256;

/// An exchange that datagrams carry.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Open {
    /// The number that the dialler gave the exchange.
    number: u32,
    began: Instant,
    sent: u64,
    received: u64,
    side: Side,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
enum Side {
    /// This node opened the exchange with the member `reader`. `transmit` is kept for the fallback to a connection.
    Dialled { transmit: Transmit, reader: NodeHash, has_proved: bool, has_strayed: bool },
    /// A peer opened the exchange. `held` is an answer that is too long for a datagram and waits for a connection.
    Accepted { from: SocketAddr, held: Option<(Bytes, Next)> },
}

/// An exchange that moves to a connection.
pub(crate) struct Handover {
    pub(crate) number: u32,
    pub(crate) transmit: Transmit,
}

/// A question whose datagram got no answer, and that was repeated over a connection.
pub(crate) struct Repeated {
    pub(crate) to: Address,
    pub(crate) reader: NodeHash,
    /// Whether the datagram reached another node, or came back.
    pub(crate) has_strayed: bool,
}

/// The exchange that a peer's datagram answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answered {
    InDatagrams(ExchangeId),
    /// The question is being repeated over a connection.
    Late(ExchangeId),
}

/// The exchanges that run in datagrams, and the datagrams to send.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Datagrams {
    /// The maximum size of a datagram that the caller sends. 0 turns datagrams off.
    max_bytes: usize,
    waiting: VecDeque<Datagram>,
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    open: LiteMap<ExchangeId, Open>,
    /// Dialled exchanges, by the number that this node gave them.
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    dialled: LiteMap<u32, ExchangeId>,
    /// Accepted exchanges, by the number that the peer gave them and its IP address.
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    accepted: LiteMap<(u32, IpAddr), ExchangeId>,
    /// When each unanswered question falls back to a connection.
    silent: Timers<ExchangeId>,
    /// The exchanges that fell back to a connection, and whose answer may still arrive in a datagram.
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    redialled: LiteMap<ExchangeId, Open>,
    unheard: Unheard,
    proofs: Proofs,
    questions: Questions,
    pub(crate) parts: Parts,
    random: Random,
    #[cfg_attr(feature = "record", serde(skip))]
    ended: VecDeque<Carried>,
}

impl Datagrams {
    pub(crate) fn new(mut random: Random) -> Datagrams {
        Datagrams {
            max_bytes: 0,
            waiting: VecDeque::new(),
            open: LiteMap::new(),
            dialled: LiteMap::new(),
            accepted: LiteMap::new(),
            silent: Timers::default(),
            redialled: LiteMap::new(),
            unheard: Unheard::default(),
            proofs: Proofs::new(&mut random),
            questions: Questions::default(),
            parts: Parts::default(),
            random,
            ended: VecDeque::new(),
        }
    }

    pub(crate) fn set_max_bytes(&mut self, max_bytes: usize) {
        self.max_bytes = max_bytes;
    }

    pub(crate) fn is_used(&self) -> bool {
        self.max_bytes > 0
    }

    /// Returns what carries most exchanges.
    pub(crate) fn usual_carrier(&self) -> Carrier {
        if self.is_used() { Carrier::Datagrams } else { Carrier::Connection }
    }

    /// Returns whether `packet` fits in a datagram. Leaves room for the clock and a token, which a question may need.
    fn fits(&self, packet: &[u8]) -> bool {
        HEADER + TOKEN + CLOCK_LEN + packet.len() <= self.max_bytes
    }

    /// Returns the undrained datagrams.
    #[cfg(feature = "record")]
    pub(crate) fn waiting(&self) -> &VecDeque<Datagram> {
        &self.waiting
    }

    pub(crate) fn next(&mut self) -> Option<Datagram> {
        self.waiting.pop_front()
    }

    pub(crate) fn next_ended(&mut self) -> Option<Carried> {
        self.ended.pop_front()
    }

    // ---- exchanges that this node opens ----

    /// Returns whether to try a datagram for the node at `to`.
    pub(crate) fn may_reach(&self, now: Instant, to: &Address) -> bool {
        self.is_used() && self.unheard.may_answer(now, to)
    }

    /// Returns whether there are signs of a firewall that may drop datagrams to `to`.
    pub(crate) fn may_be_blocked(&self, now: Instant, to: &Address) -> bool {
        self.unheard.may_be_blocked(now, to)
    }

    /// Opens an exchange with a datagram. Without an answer by `silent_at`, if set, it falls back to a connection. Returns
    /// `transmit` as the error if its packet is too long. With `needs_token`, a long packet waits for the reader's token.
    ///
    /// Protocol: `token-first`.
    pub(crate) fn ask(
        &mut self,
        now: Instant,
        transmit: Transmit,
        reader: NodeHash,
        needs_token: bool,
        silent_at: Option<Instant>,
    ) -> Result<(), Transmit> {
        if !self.fits(&transmit.packet) {
            return Err(transmit);
        }

        let mut number = self.random.number();
        let exchange = transmit.exchange;
        while self.dialled.contains_key(&number) {
            number = number.wrapping_add(1);
        }
        self.dialled.insert(number, exchange);
        if let Some(silent_at) = silent_at {
            self.silent.set(exchange, silent_at);
        }

        let is_long = transmit.packet.len() > SHORT_QUESTION;
        let origin = if needs_token && is_long { Origin::of(&transmit.packet) } else { None };
        let side = Side::Dialled { transmit, reader, has_proved: false, has_strayed: false };
        self.open.insert(exchange, Open { number, began: now, sent: 0, received: 0, side });
        match origin {
            // Under a wrong hash, the reader only answers with a token.
            Some(origin) => self.send_question(now, exchange, NodeHash(!reader.0).into(), Some(origin.bare_packet())),
            None => self.send_question(now, exchange, reader.into(), None),
        }
        Ok(())
    }

    /// Resends a question with the token that the peer demands. Does so only once, as a peer demands no second token.
    pub(crate) fn prove(&mut self, now: Instant, number: u32, token: u64, is_fresh: impl Fn(ExchangeId) -> bool) {
        let Some(exchange) = self.dialled.get(&number).copied().filter(|exchange| is_fresh(*exchange)) else { return };
        if let Some(Open { began, side: Side::Dialled { has_proved: has_proved @ false, .. }, .. }) =
            self.open.get_mut(&exchange)
        {
            *has_proved = true;
            // The answer takes another round trip.
            if let Some(silent_at) = self.silent.get(&exchange) {
                self.silent.set(exchange, silent_at + now.saturating_duration_since(*began));
            }
            self.send_question(now, exchange, Addressee::Token(token), None);
        }
    }

    /// Sends an exchange's opening packet, or `stand_in` in its place.
    fn send_question(&mut self, now: Instant, exchange: ExchangeId, to: Addressee, stand_in: Option<Bytes>) {
        if let Some(Open { number, sent, side: Side::Dialled { transmit, .. }, .. }) = self.open.get_mut(&exchange) {
            let packet = with_clock(stand_in.as_ref().unwrap_or(&transmit.packet), now);
            let payload = encode(*number, &Body::Question { to, packet: &packet });
            *sent = sent.saturating_add(payload.len() as u64);
            self.waiting.push_back(Datagram { to: Recipient::Node(transmit.to.clone()), payload });
        }
    }

    /// Returns the exchange that this node opened with this number.
    pub(crate) fn dialled(&self, number: u32) -> Option<Answered> {
        let exchange = *self.dialled.get(&number)?;
        let is_late = self.redialled.contains_key(&exchange);
        Some(if is_late { Answered::Late(exchange) } else { Answered::InDatagrams(exchange) })
    }

    /// Records that `sender` has written in the exchange that this node opened with this number. Returns the exchange if
    /// `sender` is the member that was asked.
    ///
    /// Otherwise the question is repeated over a connection at once. Only that tells whether another node has the
    /// member's address now, or merely gets its datagrams.
    ///
    /// Protocol: `stray-answer`.
    pub(crate) fn answered(&mut self, now: Instant, number: u32, sender: NodeHash) -> Option<Answered> {
        let exchange = *self.dialled.get(&number)?;
        let open = self.open.get_mut(&exchange).or(self.redialled.get_mut(&exchange))?;
        let Side::Dialled { transmit, reader, has_strayed, .. } = &mut open.side else { return None };
        if sender == *reader {
            self.unheard.answered(&transmit.to);
            self.silent.cancel(&exchange);
            return self.dialled(number);
        }
        *has_strayed = true;
        if self.carry(exchange) {
            self.silent.set(exchange, now);
        }
        None
    }

    /// Gives all questions `time` more before they fall back, because this node ran late by that much.
    pub(crate) fn postpone(&mut self, time: Duration) {
        self.silent.postpone(time);
    }

    /// Returns when the next unanswered question falls back to a connection.
    pub(crate) fn next_silent_at(&self) -> Option<Instant> {
        self.silent.next()
    }

    pub(crate) fn pop_silent(&mut self, now: Instant) -> Option<ExchangeId> {
        self.silent.pop(now).map(|(_, exchange)| exchange)
    }

    /// Records that a question is repeated over the connection `connection`, and returns what to send there. A late
    /// answer in a datagram is still recognised.
    pub(crate) fn redial(&mut self, exchange: ExchangeId, connection: ExchangeId) -> Option<Transmit> {
        let open = self.remove(exchange)?;
        let Side::Dialled { transmit, .. } = &open.side else { return None };
        let transmit = Transmit { exchange: connection, ..transmit.clone() };
        self.dialled.insert(open.number, connection);
        self.redialled.insert(connection, open);
        Some(transmit)
    }

    /// Continues the exchange of `connection` in datagrams, under the id `exchange`.
    pub(crate) fn take_back(&mut self, connection: ExchangeId, exchange: ExchangeId) {
        if let Some(open) = self.redialled.remove(&connection) {
            self.dialled.insert(open.number, exchange);
            self.open.insert(exchange, open);
        }
    }

    /// Stops waiting for a datagram that answers the question repeated on `connection`. Returns the question if such a
    /// datagram was still awaited.
    pub(crate) fn leave_to(&mut self, connection: ExchangeId) -> Option<Repeated> {
        let Open { number, side, .. } = self.redialled.remove(&connection)?;
        self.dialled.remove(&number);
        let Side::Dialled { transmit, reader, has_strayed, .. } = side else { return None };
        Some(Repeated { to: transmit.to, reader, has_strayed })
    }

    /// Records that the node at `to` has answered over a connection, after it had not answered a datagram.
    pub(crate) fn missed(&mut self, now: Instant, to: Address, miss: Miss) {
        self.unheard.missed(now, to, miss);
    }

    /// Stops using datagrams for an exchange. If this node dialled it, returns what is needed to open a connection.
    pub(crate) fn give_up(&mut self, exchange: ExchangeId) -> Option<Handover> {
        match self.remove(exchange)? {
            Open { number, side: Side::Dialled { transmit, .. }, .. } => Some(Handover { number, transmit }),
            Open { side: Side::Accepted { .. }, .. } => None,
        }
    }

    // ---- exchanges that peers open ----

    /// Returns how long ago, at most, a question was sent. Returns `None` unless its source is proved: by `token` if
    /// there is one, and otherwise by an earlier token.
    ///
    /// Protocol: `token-clock`.
    pub(crate) fn age(&self, now: Instant, from: SocketAddr, origin: Origin, token: Option<u64>) -> Option<Duration> {
        let Some(token) = token else { return self.proofs.age(now, from, origin.run, origin.clock_ms?) };
        Some(now.saturating_duration_since(self.proofs.issued_at(now, from.ip(), token)?))
    }

    /// Counts `from` as proved and reads the sender's clock to date its later questions, if `token` is valid. The
    /// question must be no replay.
    pub(crate) fn prove_address(&mut self, now: Instant, from: SocketAddr, origin: Origin, token: u64) {
        if let Some((issued_at, clock_ms)) = self.proofs.issued_at(now, from.ip(), token).zip(origin.clock_ms) {
            self.proofs.note(from, origin.run, clock_ms, issued_at);
        }
    }

    /// Records an opening message, however it came. One on a connection may repeat a question that is still under way.
    pub(crate) fn note_opening(&mut self, now: Instant, sender: NodeHash, counter: u64) {
        if self.is_used() {
            self.questions.note(now, sender, counter);
        }
    }

    /// Returns whether this node remembers that it has accepted this question.
    pub(crate) fn has_accepted(&self, question: Origin) -> bool {
        self.questions.contains(question)
    }

    /// Returns whether this node would remember a question of this [`age`](Datagrams::age), had it accepted it.
    pub(crate) fn would_remember(&self, now: Instant, age: Duration) -> bool {
        self.questions.are_complete_since(now - age)
    }

    /// Sends the sender a token, which it must return to prove its address.
    pub(crate) fn challenge(&mut self, now: Instant, from: SocketAddr, number: u32) {
        let token = self.proofs.token(now, from.ip());
        let payload = encode(number, &Body::Prove(token));
        self.waiting.push_back(Datagram { to: Recipient::Source(from), payload });
    }

    /// Records an exchange that a peer has opened.
    pub(crate) fn accept(&mut self, now: Instant, exchange: ExchangeId, from: SocketAddr, number: u32) {
        self.accepted.insert((number, from.ip()), exchange);
        let side = Side::Accepted { from, held: None };
        self.open.insert(exchange, Open { number, began: now, sent: 0, received: 0, side });
    }

    /// Returns the exchange that a peer at `ip` opened with this number.
    pub(crate) fn accepted(&self, number: u32, ip: IpAddr) -> Option<ExchangeId> {
        self.accepted.get(&(number, ip)).copied()
    }

    /// Returns how long the exchange's opening datagram may have been in transit. Zero for a connection.
    ///
    /// Protocol: `question-transit`.
    pub(crate) fn transit(&self, exchange: ExchangeId) -> Duration {
        if self.carry(exchange) { TRANSIT } else { Duration::ZERO }
    }

    /// Removes an accepted exchange that the peer continues over a connection, and returns its id and any held answer.
    /// Matches by number only, because the connection may come from another address of the peer's host.
    pub(crate) fn hand_over(&mut self, number: u32) -> Option<(ExchangeId, Option<(Bytes, Next)>)> {
        let (_, &exchange) = self.accepted.iter().find(|((other, _), _)| *other == number)?;
        match self.remove(exchange)?.side {
            Side::Accepted { held, .. } => Some((exchange, held)),
            Side::Dialled { .. } => None,
        }
    }

    // ---- both ----

    /// Returns whether an exchange currently runs in datagrams.
    pub(crate) fn carry(&self, exchange: ExchangeId) -> bool {
        self.open.contains_key(&exchange)
    }

    /// Returns what currently carries an exchange.
    pub(crate) fn carrier(&self, exchange: ExchangeId) -> Carrier {
        if self.carry(exchange) { Carrier::Datagrams } else { Carrier::Connection }
    }

    /// Counts the bytes of a datagram received for an exchange.
    pub(crate) fn received(&mut self, exchange: ExchangeId, bytes: usize) {
        if let Some(open) = self.open.get_mut(&exchange) {
            open.received = open.received.saturating_add(bytes as u64);
        }
    }

    /// Sends this node's next packet. Returns `false` if it is too long, so that the exchange needs a connection. An
    /// acceptor then holds the packet, and asks the dialler to connect; a dialler sends nothing.
    pub(crate) fn send_packet(&mut self, exchange: ExchangeId, packet: &Bytes, next: Next) -> bool {
        let fits = self.fits(packet);
        let Some(Open { number, sent, side, .. }) = self.open.get_mut(&exchange) else { return false };
        let (to, body) = match side {
            Side::Dialled { .. } if !fits => return false,
            Side::Dialled { transmit, .. } => (Recipient::Node(transmit.to.clone()), Body::More(packet)),
            Side::Accepted { from, .. } if fits => (Recipient::Source(*from), Body::Answer(packet)),
            Side::Accepted { from, held } => {
                *held = Some((packet.clone(), next));
                (Recipient::Source(*from), Body::Connect)
            }
        };

        let payload = encode(*number, &body);
        *sent = sent.saturating_add(payload.len() as u64);
        self.waiting.push_back(Datagram { to, payload });
        fits
    }

    /// Cleans up after an exchange, whether it ended in datagrams or on a connection.
    pub(crate) fn close(&mut self, exchange: ExchangeId, peer: Option<&NodeId>, outcome: Outcome) {
        self.leave_to(exchange);
        let Some(Open { began, sent, received, side, .. }) = self.remove(exchange) else { return };
        let (via, address) = match side {
            Side::Dialled { transmit, .. } => (Via::Dialled(exchange), Recipient::Node(transmit.to)),
            Side::Accepted { from, .. } => (Via::Accepted(exchange), Recipient::Source(from)),
        };
        if self.ended.len() >= MAX_ENDED {
            self.ended.pop_front();
        }
        self.ended.push_back(Carried { via, address, peer: peer.cloned(), began, outcome, sent, received });
    }

    fn remove(&mut self, exchange: ExchangeId) -> Option<Open> {
        self.silent.cancel(&exchange);
        let open = self.open.remove(&exchange)?;
        match &open.side {
            Side::Dialled { .. } => drop(self.dialled.remove(&open.number)),
            Side::Accepted { from, .. } => drop(self.accepted.remove(&(open.number, from.ip()))),
        }
        Some(open)
    }

    /// Checks that the indexes match the open exchanges, for `invariants`. `is_open` tells whether the node still has
    /// an exchange.
    pub(crate) fn check(&self, is_open: impl Fn(ExchangeId) -> bool) -> Result<(), &'static str> {
        let all_are_indexed = self.open.iter().all(|(exchange, open)| match &open.side {
            Side::Dialled { .. } => self.dialled.get(&open.number) == Some(exchange),
            Side::Accepted { from, .. } => self.accepted.get(&(open.number, from.ip())) == Some(exchange),
        });
        if !all_are_indexed || self.dialled.len() + self.accepted.len() != self.open.len() + self.redialled.len() {
            return Err("the indexes by datagram number do not match the exchanges");
        }
        if !self.open.keys().chain(self.redialled.keys()).all(|exchange| is_open(*exchange)) {
            return Err("a closed exchange is still registered for datagrams");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exchange::{Exchanges, Purpose, Timing};
    use crate::testing::{NOW, config, random};

    #[test]
    fn open_exchanges_get_distinct_numbers_despite_random_collisions() {
        let (timeouts, to) = (config("me").exchange_timeouts, Address::new("peer", 7_000));
        let (mut exchanges, mut datagrams) = (Exchanges::default(), Datagrams::new(random(1)));
        datagrams.set_max_bytes(1_200);
        let opened = [(); 2].map(|()| {
            let timing = Timing { now: NOW, active: NOW, timeouts: &timeouts };
            let exchange = exchanges.dial(timing, to.clone(), Purpose::Try, false);
            let (to, packet, connect_timeout) = (to.clone(), Bytes::from_static(b"packet"), timeouts.connect);
            datagrams.random = random(2);
            let transmit = Transmit { exchange, to, tls_name: None, packet, connect_timeout };
            assert!(datagrams.ask(NOW, transmit, NodeHash(0), false, Some(NOW)).is_ok());
            exchange
        });
        let numbers = opened.map(|exchange| datagrams.open[&exchange].number);
        assert_eq!(
            numbers.map(|number| datagrams.dialled(number)),
            opened.map(|exchange| Some(Answered::InDatagrams(exchange)))
        );
    }
}
