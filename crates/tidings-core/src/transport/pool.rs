//! All connections that stay open after an exchange. Where datagrams carry no exchanges, most of them carry one after
//! another. Those of [`watch`] only show when a process ends.
//!
//! A connection keeps the id of its first exchange, and every later exchange on it runs under that id.

mod partners;
mod watch;

use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::id::{Address, NodeId};
use crate::basics::time::{Instant, Timers};
use crate::exchange::{ExchangeId, Transmit, caller_network};

pub(crate) use partners::Partners;
pub(crate) use watch::MAX_WATCH_CONNECTIONS;
use watch::Watch;

/// A connection is replaced after this time, before common firewalls forget it.
pub(crate) const RENEWAL: Duration = Duration::from_secs(200);

/// The age at which a connection that was not replaced is closed, because the peer may have vanished.
pub(crate) const LIFETIME: Duration = Duration::from_secs(400);

/// The most connections in the pool that this node has dialled. It needs one for each partner and for the next member,
/// and more while those change.
pub(crate) const MAX_DIALLED: usize = 16;

/// The most connections that one member may keep to this node. It has two while it replaces one.
const MAX_PER_MEMBER: usize = 2;

/// The pool may take one in this many slots for accepted exchanges, in all and for one caller.
pub(crate) const SLOT_SHARE_DIVISOR: usize = 4;

/// A connection that is no longer needed is closed after this many idle rounds, in case it is needed again.
const SPARE_ROUNDS: u32 = 3;

/// The connections that this node uses again, and the members to which it wants some.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Pool {
    pub(crate) partners: Partners,
    pub(crate) watch: Watch,
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    dialled: LiteMap<ExchangeId, Dialled>,
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    accepted: LiteMap<ExchangeId, Accepted>,
    /// When the exchange on a dialled connection becomes slow. Until then, other dials to its member wait for it.
    slow: Timers<ExchangeId>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Dialled {
    peer: NodeId,
    opened_at: Instant,
    /// When this node read the peer's last packet. Idle time counts from here.
    read_at: Instant,
    state: State,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
enum State {
    /// The first exchange has offered to keep the connection, and has no answer yet.
    Offered,
    /// The peer has answered, and the exchange goes on.
    Talking,
    Idle,
    /// A later exchange waits for its first answer. `fallback` opens it on a new connection instead.
    Asking {
        fallback: Transmit,
        is_sent: bool,
    },
    /// That answer is slow, so the exchange has moved to the new connection `by`. It returns if the answer still comes.
    Overtaken {
        by: ExchangeId,
    },
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Accepted {
    peer: NodeId,
    from: IpAddr,
    opened_at: Instant,
    /// When this node wrote its last packet.
    wrote_at: Instant,
    is_idle: bool,
}

/// What the pool offers to a dial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// This connection is idle.
    Reuse(ExchangeId),
    /// A new connection can be kept.
    Offer,
}

impl Pool {
    /// Returns the peer of a connection that is between two exchanges, as far as the caller knows.
    pub(crate) fn idle_peer(&self, connection: ExchangeId) -> Option<&NodeId> {
        if let Some(dialled) = self.dialled.get(&connection)
            && matches!(dialled.state, State::Idle | State::Asking { is_sent: false, .. })
        {
            return Some(&dialled.peer);
        }
        if let Some(accepted) = self.accepted.get(&connection)
            && accepted.is_idle
        {
            return Some(&accepted.peer);
        }
        self.watch.peer(connection)
    }

    /// Returns whether both sides have agreed to use this connection again.
    pub(crate) fn has(&self, connection: ExchangeId) -> bool {
        self.accepted.contains_key(&connection)
            || self.dialled.get(&connection).is_some_and(|it| !matches!(it.state, State::Offered))
    }

    /// Marks a connection as idle, because its exchange with `peer` is complete. Returns whether it is kept.
    pub(crate) fn rest(&mut self, connection: ExchangeId, peer: &NodeId) -> bool {
        if let Some(accepted) = self.accepted.get_mut(&connection).filter(|it| it.peer == *peer) {
            accepted.is_idle = true;
            return true;
        }
        let Some(dialled) = self.dialled.get_mut(&connection) else { return false };
        if !matches!(dialled.state, State::Talking) || dialled.peer != *peer {
            return false;
        }
        dialled.state = State::Idle;
        self.slow.cancel(&connection);
        true
    }

    /// Removes a reusable connection that has ended. A watcher's outlives its exchange; see [`Watch::remove`].
    pub(crate) fn remove(&mut self, connection: ExchangeId) {
        self.accepted.remove(&connection);
        self.dialled.remove(&connection);
        self.slow.cancel(&connection);
    }

    /// Returns the idle connections to close: those that are too old, those from members for which `may_call` does not
    /// hold, and those to members for which `is_wanted` does not. One that this node dialled must also have been idle
    /// for `SPARE_ROUNDS`. `round` is the gossip interval.
    ///
    /// Protocol: `renewal`.
    pub(crate) fn spare(
        &self,
        now: Instant,
        round: Duration,
        may_call: impl Fn(&NodeId) -> bool,
        is_wanted: impl Fn(&NodeId) -> bool,
    ) -> Vec<ExchangeId> {
        let dialled = self.dialled.iter().filter(|(_, it)| {
            let is_unused = matches!(it.state, State::Idle) && now >= it.read_at + round.saturating_mul(SPARE_ROUNDS);
            is_unused && !(it.is_current(now) && is_wanted(&it.peer))
        });
        let accepted = self
            .accepted
            .iter()
            .filter(|(_, it)| it.is_idle && (now >= it.opened_at + LIFETIME || !may_call(&it.peer)));
        dialled.map(|(id, _)| *id).chain(accepted.map(|(id, _)| *id)).collect()
    }

    // ---- connections that this node has dialled ----

    /// Returns how a dial to `member` can use the pool: on its idle connection or, if it has no usable one and
    /// `is_wanted` holds, on a new one. Returns `None` if its connection is in use, or no new one is to be kept.
    pub(crate) fn route(&self, now: Instant, member: &NodeId, is_wanted: impl FnOnce() -> bool) -> Option<Route> {
        let is_usable = |it: &Dialled| it.is_current(now) && !matches!(it.state, State::Overtaken { .. });
        match self.dialled.iter().find(|(_, it)| it.peer == *member && is_usable(it)) {
            Some((id, Dialled { state: State::Idle, .. })) => Some(Route::Reuse(*id)),
            Some(_) => None,
            None if self.has_room() && is_wanted() => Some(Route::Offer),
            None => None,
        }
    }

    /// Returns whether the connection to `address` carries an exchange that is likely to end soon.
    ///
    /// Protocol: `wait-for-turn`.
    pub(crate) fn is_worth_waiting(&self, address: &Address) -> bool {
        let mut in_time = self.slow.iter().filter_map(|(_, id)| self.dialled.get(id));
        in_time.any(|it| it.peer.gossip_advertise_addr() == address)
    }

    /// Records that a new connection's first exchange offers to keep it. That exchange is slow from `slow_at` on.
    pub(crate) fn offer(&mut self, now: Instant, connection: ExchangeId, peer: NodeId, slow_at: Instant) {
        self.dialled.insert(connection, Dialled { peer, opened_at: now, read_at: now, state: State::Offered });
        self.slow.set(connection, slow_at);
    }

    /// Begins an exchange on an idle connection, and returns the time since this node last read a packet from it.
    pub(crate) fn ask(
        &mut self,
        now: Instant,
        connection: ExchangeId,
        fallback: Transmit,
        slow_at: Instant,
    ) -> Duration {
        let Some(dialled) = self.dialled.get_mut(&connection) else { return Duration::ZERO };
        dialled.state = State::Asking { fallback, is_sent: false };
        self.slow.set(connection, slow_at);
        now.saturating_duration_since(dialled.read_at)
    }

    /// Records that the caller sends a connection's opening packet. Returns whether the connection is used again.
    pub(crate) fn mark_sent(&mut self, connection: ExchangeId) -> bool {
        let Some(Dialled { state: State::Asking { is_sent, .. }, .. }) = self.dialled.get_mut(&connection) else {
            return false;
        };
        *is_sent = true;
        true
    }

    /// Returns whether an exchange waits for its first answer on a connection that is used again.
    pub(crate) fn is_asking(&self, connection: ExchangeId) -> bool {
        self.fallback(connection).is_some()
    }

    /// If an exchange waits for its first answer on this reused connection, returns its peer, and what opens it on a
    /// new connection.
    pub(crate) fn fallback(&self, connection: ExchangeId) -> Option<(&NodeId, &Transmit)> {
        match self.dialled.get(&connection)? {
            Dialled { peer, state: State::Asking { fallback, .. }, .. } => Some((peer, fallback)),
            _ => None,
        }
    }

    /// Records that a connection's exchange has moved to the new connection `by`.
    pub(crate) fn overtake(&mut self, connection: ExchangeId, by: ExchangeId) {
        if let Some(dialled) = self.dialled.get_mut(&connection) {
            dialled.state = State::Overtaken { by };
        }
    }

    /// Returns the new connection to which this one's exchange has moved.
    pub(crate) fn overtaker(&self, connection: ExchangeId) -> Option<ExchangeId> {
        if let State::Overtaken { by } = self.dialled.get(&connection)?.state { Some(by) } else { None }
    }

    /// Returns the connection from which this one has taken its exchange.
    pub(crate) fn overtaken_by(&self, connection: ExchangeId) -> Option<ExchangeId> {
        self.dialled.keys().copied().find(|old| self.overtaker(*old) == Some(connection))
    }

    /// Records a packet on a dialled connection. If it is the first, `agrees` says whether the peer keeps the connection.
    /// An answer ends the need for a redial, even a late one. An idle connection has no exchange, so it stays idle.
    pub(crate) fn note_packet(&mut self, now: Instant, connection: ExchangeId, agrees: impl FnOnce() -> bool) {
        let Some(dialled) = self.dialled.get_mut(&connection) else { return };
        match dialled.state {
            State::Offered if !agrees() => self.remove(connection),
            State::Idle => {}
            _ => {
                dialled.state = State::Talking;
                dialled.read_at = now;
            }
        }
    }

    /// Returns when the next exchange becomes slow.
    pub(crate) fn next_slow_at(&self) -> Option<Instant> {
        self.slow.next()
    }

    pub(crate) fn pop_slow(&mut self, now: Instant) -> Option<ExchangeId> {
        self.slow.pop(now).map(|(_, connection)| connection)
    }

    /// Gives all exchanges `time` more before they are slow, because this node ran late by that much.
    pub(crate) fn postpone(&mut self, time: Duration) {
        self.slow.postpone(time);
    }

    // ---- connections that peers have dialled ----

    /// Returns how many accepted connections `counts` holds for: in all, and from the same caller as `from`.
    fn count(&self, from: IpAddr, counts: impl Fn(&Accepted) -> bool) -> (usize, usize) {
        let counted = || self.accepted.values().filter(|it| counts(it));
        (counted().count(), counted().filter(|it| caller_network(it.from) == caller_network(from)).count())
    }

    /// Returns the slots for accepted exchanges that idle connections hold: in all, and of the caller at `from`.
    pub(crate) fn held_slots(&self, from: IpAddr) -> (usize, usize) {
        self.count(from, |it| it.is_idle)
    }

    /// Keeps a connection that `peer` has offered, if its share of the `slots` (in all, and for one caller) allows.
    ///
    /// Protocol: `kept-slots`.
    pub(crate) fn agree(
        &mut self,
        now: Instant,
        connection: ExchangeId,
        peer: &NodeId,
        from: IpAddr,
        slots: (usize, usize),
    ) -> bool {
        let (all, of_caller) = self.count(from, |_| true);
        let agrees = all < slots.0 / SLOT_SHARE_DIVISOR && of_caller < slots.1 / SLOT_SHARE_DIVISOR;
        if agrees {
            let accepted = Accepted { peer: peer.clone(), from, opened_at: now, wrote_at: now, is_idle: false };
            self.accepted.insert(connection, accepted);
        }
        agrees
    }

    /// Returns the idle connections that a member has kept beyond its newest ones. It has probably lost them.
    pub(crate) fn surplus(&self, member: &NodeId) -> Vec<ExchangeId> {
        let newest_first = self.accepted.iter().rev().filter(|(_, it)| it.peer == *member);
        newest_first.skip(MAX_PER_MEMBER).filter(|(_, it)| it.is_idle).map(|(id, _)| *id).collect()
    }

    /// Begins an exchange on an accepted connection. Returns the peer's IP address, and when this node last wrote to it.
    pub(crate) fn resume(&mut self, connection: ExchangeId) -> Option<(IpAddr, Instant)> {
        let accepted = self.accepted.get_mut(&connection)?;
        accepted.is_idle = false;
        Some((accepted.from, accepted.wrote_at))
    }

    /// Records that this node writes a packet to an accepted connection.
    pub(crate) fn wrote(&mut self, now: Instant, connection: ExchangeId) {
        if let Some(accepted) = self.accepted.get_mut(&connection) {
            accepted.wrote_at = now;
        }
    }

    /// Returns the member that has dialled a connection.
    pub(crate) fn caller(&self, connection: ExchangeId) -> Option<&NodeId> {
        self.accepted.get(&connection).map(|it| &it.peer)
    }

    /// Returns the newest connection that `member` keeps to this node.
    pub(crate) fn newest_from(&self, member: &NodeId) -> Option<ExchangeId> {
        self.accepted.iter().rev().find(|(_, it)| it.peer == *member).map(|(id, _)| *id)
    }

    /// Returns whether members call their partners rather than random members, as far as this node can tell.
    pub(crate) fn has_regular_callers(&self) -> bool {
        self.partners.are_used() || !self.accepted.is_empty()
    }

    /// Checks that exactly the connections in use have open exchanges, and returns how many accepted ones are idle. For
    /// `invariants`.
    pub(crate) fn check(&self, is_open: impl Fn(ExchangeId) -> bool) -> Result<usize, &'static str> {
        let is_right = |(id, it): (&ExchangeId, &Dialled)| match it.state {
            State::Idle => !is_open(*id) && self.slow.get(id).is_none(),
            State::Overtaken { by } => !is_open(*id) && is_open(by),
            State::Offered | State::Talking | State::Asking { .. } => is_open(*id),
        };
        if !self.dialled.iter().all(is_right) || self.accepted.iter().any(|(id, it)| it.is_idle == is_open(*id)) {
            return Err("the connections in use do not match the open exchanges");
        }
        if self.dialled.len() > MAX_DIALLED || self.slow.iter().any(|(_, id)| !self.dialled.contains_key(id)) {
            return Err("there are too many connections, or a timer has no connection");
        }
        Ok(self.accepted.values().filter(|it| it.is_idle).count())
    }

    /// Returns whether one more dialled connection fits.
    pub(crate) fn has_room(&self) -> bool {
        self.dialled.len() < MAX_DIALLED
    }
}

impl Dialled {
    /// Returns whether new exchanges may still use the connection. Renewing it has certificates checked again.
    fn is_current(&self, now: Instant) -> bool {
        now < self.opened_at + RENEWAL
    }
}
