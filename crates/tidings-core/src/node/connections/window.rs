//! Limits the dials that wait for their answers at one time, once a link seems full. On a healthy link, answers make room
//! at once.

use alloc::vec::Vec;
use core::time::Duration;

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

/// A handshake *hangs* if a dial has no answer after this long, nor after `HANDSHAKE_ROUND_TRIPS` of the member's shortest
/// round trips. An answer normally takes three.
const HANDSHAKE_TIME: Duration = Duration::from_millis(500);
const HANDSHAKE_ROUND_TRIPS: u32 = 4;

impl Node {
    /// Returns whether the window applies, and has no room for another dial.
    ///
    /// Protocol: `dial-window`.
    pub(super) fn is_window_full(&self, now: Instant) -> bool {
        let Some(counted) = self.tidings.as_ref().and_then(|tidings| tidings.detection.window(now)) else {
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
        if let (Some(member), Some(tidings)) = (probe.and_then(|(purpose, _)| purpose.dialled()), &mut self.tidings) {
            tidings.detection.congestion.note_accepted_probe(now, member);
        }
    }

    /// Throttles this node if its handshakes hang, or its window is full.
    pub(super) fn note_hanging_dials(&mut self, now: Instant) {
        let (has_hanging_handshakes, is_window_full) = (self.has_hanging_handshakes(now), self.is_window_full(now));
        let Some(tidings) = &mut self.tidings else { return };
        if has_hanging_handshakes {
            tidings.detection.congestion.note_hanging_handshakes(now);
        } else if is_window_full {
            tidings.detection.congestion.note_full_window(now);
        }
    }

    /// Returns whether the handshakes with two members hang. A full link lets the short
    /// segments of TCP's own handshake through, and drops the long ones that follow. Heavy packet loss has the same effect,
    /// and so has this node's own lateness.
    ///
    /// Protocol: `hanging-handshakes`.
    fn has_hanging_handshakes(&self, now: Instant) -> bool {
        let mut hanging = self.exchanges.unanswered().filter(|exchange| self.is_hanging_handshake(now, exchange));
        self.knowledge.pacer.handshake != Handshake::None
            && hanging.next().is_some_and(|first| hanging.any(|other| other.to != first.to))
            && !self.loses_much()
            && !self.knowledge.pacer.is_busy(now)
    }

    fn is_hanging_handshake(&self, now: Instant, exchange: &Unanswered<'_>) -> bool {
        let waited = now.saturating_duration_since(exchange.carried_since);
        let is_far =
            |peer: &Peer| peer.round_trip().is_some() && waited < peer.base_round_trip() * HANDSHAKE_ROUND_TRIPS;
        // The kernel of a frozen process accepts connections too, long after the verdict. But verdicts say little while
        // others prove false, as after a cut. Unknown addresses count, because the storm of a mass restart goes to them.
        let trusts_verdicts =
            self.tidings.as_ref().is_none_or(|it| !it.detection.congestion.has_recent_refutation(now));
        let is_explained = |peer: &Peer| (trusts_verdicts && peer.liveness() != Liveness::Live) || is_far(peer);
        exchange.is_established
            && waited >= HANDSHAKE_TIME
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
            Purpose::Probe(member) => !tidings.detection.doubts.is_undecided(member),
            purpose => !(purpose.may_share_connection() && purpose.dialled().is_some_and(is_regular)),
        }
    }
}
