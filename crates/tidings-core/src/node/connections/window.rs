//! Limits the dials that wait for their answers at one time, once a link seems full. On a healthy link, answers make room
//! at once.

use alloc::vec::Vec;

use crate::basics::id::Address;
use crate::basics::time::Instant;
use crate::exchange::{ExchangeId, Priority, Purpose, Unanswered};
use crate::members::Peer;
use crate::node::Node;
use crate::pacer::{Dial, Handshake};
use crate::status::snapshot::Liveness;

/// The window is full when this many members have yet to answer.
const WINDOW: u32 = 16;

/// A member counts this many times if it was dialled over a connection, whose segments the kernel keeps repeating.
const CONNECTION_WEIGHT: u32 = 4;

impl Node {
    /// Returns whether the window applies, and has no room for another dial.
    ///
    /// Protocol: `dial-window`.
    pub(super) fn is_window_full(&self, now: Instant) -> bool {
        let Some(counted) = self.knowledge.policy(now).window() else {
            return false;
        };

        let (mut members, mut used) = (Vec::new(), 0);
        self.exchanges.unanswered().filter(|exchange| counted.contains(&exchange.carried_since)).any(|exchange| {
            if !members.contains(&exchange.to) {
                members.push(exchange.to);
                used += if self.datagrams.carry(exchange.id) { 1 } else { CONNECTION_WEIGHT };
            }
            used >= WINDOW
        })
    }

    /// Records that the peer's host has accepted the connection of a dial.
    pub(in crate::node) fn note_established(&mut self, now: Instant, exchange: ExchangeId) {
        self.exchanges.established(exchange);
        let probe = self.exchanges.purpose(exchange).filter(|(purpose, _)| purpose.is_probe());
        if let Some(member) = probe.and_then(|(purpose, _)| purpose.dialled()) {
            self.knowledge.health.note_accepted_probe(now, member);
        }
    }

    /// Tells local health whether handshakes are overdue, and whether the window is full.
    pub(super) fn note_hanging_dials(&mut self, now: Instant) {
        if self.tidings.is_some() {
            let (are_overdue, is_window_full) = (self.has_overdue_handshakes(now), self.is_window_full(now));
            self.knowledge.health.note_open_dials(now, are_overdue, is_window_full);
        }
    }

    /// Returns whether the handshakes with two members are overdue. One alone may be with a paused process.
    fn has_overdue_handshakes(&self, now: Instant) -> bool {
        let mut overdue = self.exchanges.unanswered().filter(|exchange| self.is_overdue_handshake(now, exchange));
        self.knowledge.pacer.handshake != Handshake::None
            && overdue.next().is_some_and(|first| overdue.any(|other| other.to != first.to))
    }

    fn is_overdue_handshake(&self, now: Instant, exchange: &Unanswered<'_>) -> bool {
        let (policy, waited) = (self.knowledge.policy(now), now.saturating_duration_since(exchange.carried_since));
        // The kernel of a frozen process accepts connections too, long after the verdict. Unknown addresses count,
        // because the storm of a mass restart goes to them.
        let is_explained = |peer: &Peer| {
            (policy.trusts_verdicts() && peer.liveness() != Liveness::Live)
                || waited < policy.handshake_timeout(Some(peer))
        };
        exchange.is_established
            && waited >= policy.handshake_timeout(None)
            && !self.peer_at(exchange.to).is_some_and(|(_, peer)| is_explained(peer))
    }

    /// Returns whether `dial` is dropped for lack of room in the window. Its caller repeats it if it still needs it.
    pub(super) fn exceeds_window(&self, now: Instant, dial: &Dial) -> bool {
        self.is_window_full(now) && self.needs_room(now, dial)
    }

    /// Returns whether a dial may connect however full the window is. Messages may, and so may the probe by which their
    /// sender proves itself: until then, each of its attempts costs a connection too, and is refused.
    pub(super) fn passes_window(&self, to: &Address, purpose: Purpose, priority: Priority) -> bool {
        match purpose {
            Purpose::Deliver(_) | Purpose::Transfer(_) => true,
            Purpose::Probe(_) if priority == Priority::Relay => {
                self.peer_at(to).is_some_and(|(_, peer)| peer.liveness() == Liveness::Live)
            }
            _ => priority == Priority::Vital,
        }
    }

    /// Returns whether `dial` needs a new connection that this node can do without. If the window held all dials back,
    /// the dead would stay listed.
    fn needs_room(&self, now: Instant, dial: &Dial) -> bool {
        let Some(tidings) = &self.tidings else { return false };
        let is_regular = |member| tidings.view().is_regular(&self.knowledge, now, member);
        match dial.purpose {
            purpose if self.passes_window(&dial.to, purpose, dial.priority) => false,
            // Any number of seeds may be stopped, and must not keep this node from the one that answers. Nor must the
            // dials to replaced members keep it from their successors.
            Purpose::Try => tidings.membership.has_joined() && dial.priority != Priority::Members,
            _ if dial.suits_datagrams() && self.datagrams.may_reach(now, &dial.to) => false,
            Purpose::Probe(member) => !tidings.detector().is_undecided(member),
            purpose => !(purpose.may_share_connection() && purpose.dialled().is_some_and(is_regular)),
        }
    }
}
