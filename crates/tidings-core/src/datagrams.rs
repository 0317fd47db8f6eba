//! The exchanges that datagrams carry.

mod proof;
mod unheard;

use alloc::collections::{BTreeMap, VecDeque};
use core::fmt;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use core::time::Duration;

use bytes::Bytes;

use crate::exchange::{ExchangeId, Next, Outcome, Transmit, Via};
use crate::id::{Address, NodeId};
use crate::rng::Random;
use crate::time::{Instant, Timers};
use crate::wire::datagram::{Addressee, Body, HEADER, TOKEN, encode};
use crate::wire::tidings::NodeHash;
use proof::Proofs;
use unheard::Unheard;

/// A datagram to send, from [`Node::poll_datagram`](crate::Node::poll_datagram).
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

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Recipient::Node(address) => address.fmt(f),
            Recipient::Source(address) => address.fmt(f),
        }
    }
}

/// An exchange that datagrams carried to its end, from [`Node::poll_carried`](crate::Node::poll_carried).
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

/// So many ended exchanges wait to be drained. Beyond that, the oldest are dropped.
const MOST_ENDED: usize = 256;

/// No network holds a datagram back for longer. A connection shows that its peer lived when it was made; a datagram, that
/// its writer lived so long ago.
const TRANSIT: Duration = Duration::from_secs(1);

/// An exchange that datagrams carry.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Open {
    /// What its opener calls it.
    number: u32,
    began: Instant,
    sent: u64,
    received: u64,
    side: Side,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
enum Side {
    /// This node has opened it. `transmit` does so over a connection.
    Dialled { transmit: Transmit, has_proved: bool },
    /// A peer has. `held`: an answer that is too long for a datagram, and waits for a connection.
    Accepted { from: SocketAddr, held: Option<(Bytes, Next)> },
}

/// An exchange that moves to a connection.
pub(crate) struct Moved {
    pub(crate) number: u32,
    pub(crate) transmit: Transmit,
}

/// The exchanges that datagrams carry, and what is to be sent.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Datagrams {
    /// The longest that the caller sends; 0: none.
    max_bytes: usize,
    waiting: VecDeque<Datagram>,
    open: BTreeMap<ExchangeId, Open>,
    /// By the numbers that this node gave them.
    dialled: BTreeMap<u32, ExchangeId>,
    /// By the numbers that peers gave them, and where those are.
    accepted: BTreeMap<(u32, IpAddr), ExchangeId>,
    /// When an unanswered question is asked over a connection.
    silent: Timers<ExchangeId>,
    /// The questions for which that has happened: their numbers, and who was asked.
    redialled: BTreeMap<ExchangeId, (u32, Address)>,
    unheard: Unheard,
    proofs: Proofs,
    random: Random,
    #[cfg_attr(feature = "record", serde(skip))]
    ended: VecDeque<Carried>,
}

impl Datagrams {
    pub(crate) fn new(now: Instant, mut random: Random) -> Datagrams {
        Datagrams {
            max_bytes: 0,
            waiting: VecDeque::new(),
            open: BTreeMap::new(),
            dialled: BTreeMap::new(),
            accepted: BTreeMap::new(),
            silent: Timers::default(),
            redialled: BTreeMap::new(),
            unheard: Unheard::default(),
            proofs: Proofs::new(now, &mut random),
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

    /// Whether a packet of this length fits. A question may have to be asked again, with a token.
    fn fits(&self, packet: &[u8]) -> bool {
        HEADER + TOKEN + packet.len() <= self.max_bytes
    }

    /// What waits to be drained.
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

    /// Whether to ask a node in a datagram.
    pub(crate) fn may_reach(&self, now: Instant, to: &Address) -> bool {
        self.is_used() && self.unheard.may_answer(now, to)
    }

    /// Opens an exchange. If nobody answers by `silent_at`, it is to be opened over a connection. Gives `transmit` back if its
    /// packet is too long.
    pub(crate) fn ask(
        &mut self,
        now: Instant,
        transmit: Transmit,
        reader: NodeHash,
        silent_at: Instant,
    ) -> Result<(), Transmit> {
        if !self.fits(&transmit.packet) {
            return Err(transmit);
        }
        let (number, exchange) = (self.random.number(), transmit.exchange);
        self.dialled.insert(number, exchange);
        self.silent.set(exchange, silent_at);
        let side = Side::Dialled { transmit, has_proved: false };
        self.open.insert(exchange, Open { number, began: now, sent: 0, received: 0, side });
        self.send_question(exchange, reader.into());
        Ok(())
    }

    /// Asks again, with the token that the other side demands. Once: it demands no second one.
    pub(crate) fn prove(&mut self, number: u32, token: u64, is_fresh: impl Fn(ExchangeId) -> bool) {
        let Some(exchange) = self.dialled.get(&number).copied().filter(|exchange| is_fresh(*exchange)) else { return };
        if let Some(Open { side: Side::Dialled { has_proved: has_proved @ false, .. }, .. }) =
            self.open.get_mut(&exchange)
        {
            *has_proved = true;
            self.send_question(exchange, Addressee::Token(token));
        }
    }

    fn send_question(&mut self, exchange: ExchangeId, to: Addressee) {
        if let Some(Open { number, sent, side: Side::Dialled { transmit, .. }, .. }) = self.open.get_mut(&exchange) {
            let payload = encode(*number, &Body::Question { to, packet: &transmit.packet });
            *sent += payload.len() as u64;
            self.waiting.push_back(Datagram { to: Recipient::Node(transmit.to.clone()), payload });
        }
    }

    /// The question that this node has asked under this number is answered. Gives the exchange, unless a connection has been
    /// opened for it meanwhile.
    pub(crate) fn answered(&mut self, number: u32) -> Option<ExchangeId> {
        let exchange = *self.dialled.get(&number)?;
        if let Some((_, late)) = self.redialled.remove(&exchange) {
            self.unheard.answered(&late);
            self.dialled.remove(&number);
            return None;
        }
        self.silent.cancel(&exchange);
        if let Some(Open { side: Side::Dialled { transmit, .. }, .. }) = self.open.get(&exchange) {
            self.unheard.answered(&transmit.to);
        }
        Some(exchange)
    }

    /// When the next question has waited for its answer for long enough.
    pub(crate) fn next_silent_at(&self) -> Option<Instant> {
        self.silent.next()
    }

    pub(crate) fn next_silent(&mut self, now: Instant) -> Option<ExchangeId> {
        self.silent.pop(now).map(|(_, exchange)| exchange)
    }

    /// A question is asked again over this connection.
    pub(crate) fn redial(&mut self, exchange: ExchangeId, number: u32, to: Address) {
        self.dialled.insert(number, exchange);
        self.redialled.insert(exchange, (number, to));
    }

    /// It is answered there. Gives whether a datagram was not.
    pub(crate) fn answered_over_connection(&mut self, now: Instant, exchange: ExchangeId) -> bool {
        let Some((number, to)) = self.redialled.remove(&exchange) else { return false };
        self.dialled.remove(&number);
        self.unheard.missed(now, to);
        true
    }

    /// The exchange needs a connection from now on.
    pub(crate) fn give_up(&mut self, exchange: ExchangeId) -> Option<Moved> {
        match self.remove(exchange)? {
            Open { number, side: Side::Dialled { transmit, .. }, .. } => Some(Moved { number, transmit }),
            Open { side: Side::Accepted { .. }, .. } => None,
        }
    }

    // ---- exchanges that peers open ----

    /// Whether the sender is at the address that it writes from: it has said so before with a token, or does now.
    pub(crate) fn is_proved(&mut self, from: IpAddr, token: Option<u64>) -> bool {
        match token {
            Some(token) => self.proofs.check(from, token),
            None => self.proofs.is_proved(from),
        }
    }

    /// Has the sender prove it.
    pub(crate) fn challenge(&mut self, now: Instant, from: SocketAddr, number: u32) {
        let token = self.proofs.token(now, from.ip(), &mut self.random);
        let payload = encode(number, &Body::Prove(token));
        self.waiting.push_back(Datagram { to: Recipient::Source(from), payload });
    }

    /// A peer has opened an exchange.
    pub(crate) fn accept(&mut self, now: Instant, exchange: ExchangeId, from: SocketAddr, number: u32) {
        self.accepted.insert((number, from.ip()), exchange);
        let side = Side::Accepted { from, held: None };
        self.open.insert(exchange, Open { number, began: now, sent: 0, received: 0, side });
    }

    /// The exchange that somebody at `ip` has opened under this number.
    pub(crate) fn accepted(&self, number: u32, ip: IpAddr) -> Option<ExchangeId> {
        self.accepted.get(&(number, ip)).copied()
    }

    /// How long the question that opened an exchange may have been under way.
    pub(crate) fn transit(&self, exchange: ExchangeId) -> Duration {
        if self.carry(exchange) { TRANSIT } else { Duration::ZERO }
    }

    /// A peer goes on with an exchange over a connection, which may come from another address of its host. Gives the exchange
    /// that it was, and the answer that waits.
    pub(crate) fn hand_over(&mut self, number: u32) -> Option<(ExchangeId, Option<(Bytes, Next)>)> {
        let mut all = self.accepted.range((number, IpAddr::V4(Ipv4Addr::UNSPECIFIED))..);
        let exchange = all.next().filter(|((other, _), _)| *other == number).map(|(_, exchange)| *exchange)?;
        match self.remove(exchange)?.side {
            Side::Accepted { held, .. } => Some((exchange, held)),
            Side::Dialled { .. } => None,
        }
    }

    // ---- both ----

    /// Whether datagrams carry an exchange.
    pub(crate) fn carry(&self, exchange: ExchangeId) -> bool {
        self.open.contains_key(&exchange)
    }

    /// A datagram of so many bytes has come for an exchange.
    pub(crate) fn received(&mut self, exchange: ExchangeId, bytes: usize) {
        if let Some(open) = self.open.get_mut(&exchange) {
            open.received += bytes as u64;
        }
    }

    /// Sends this node's next packet. False: it is too long, and the exchange needs a connection.
    pub(crate) fn go_on(&mut self, exchange: ExchangeId, packet: &Bytes, next: Next) -> bool {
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
        *sent += payload.len() as u64;
        self.waiting.push_back(Datagram { to, payload });
        fits
    }

    /// An exchange is over, however it was carried.
    pub(crate) fn close(&mut self, exchange: ExchangeId, peer: Option<&NodeId>, outcome: Outcome) {
        if let Some((number, _)) = self.redialled.remove(&exchange) {
            self.dialled.remove(&number);
        }
        let Some(Open { began, sent, received, side, .. }) = self.remove(exchange) else { return };
        let (via, address) = match side {
            Side::Dialled { transmit, .. } => (Via::Dialled(exchange), Recipient::Node(transmit.to)),
            Side::Accepted { from, .. } => (Via::Accepted(exchange), Recipient::Source(from)),
        };
        if self.ended.len() >= MOST_ENDED {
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

    /// What `invariants` holds against them. `is_open`: whether the node has this exchange.
    pub(crate) fn check(&self, is_open: impl Fn(ExchangeId) -> bool) -> Result<(), &'static str> {
        let sides = self.open.iter().map(|(exchange, open)| match &open.side {
            Side::Dialled { .. } => self.dialled.get(&open.number) == Some(exchange),
            Side::Accepted { from, .. } => self.accepted.get(&(open.number, from.ip())) == Some(exchange),
        });
        if !sides.into_iter().all(|is_found| is_found)
            || self.dialled.len() + self.accepted.len() != self.open.len() + self.redialled.len()
        {
            return Err("datagrams are not found by their numbers");
        }
        if !self.open.keys().chain(self.redialled.keys()).all(|exchange| is_open(*exchange)) {
            return Err("datagrams carry an exchange that is over");
        }
        Ok(())
    }
}
