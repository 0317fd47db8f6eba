//! Decides how long a dial waits for its answer.
//!
//! A short timeout finds a dead member soon, but fails on a slow link or with a busy member. So timeouts follow the
//! measured round trips, and grow while this node holds back.

use core::time::Duration;

use crate::basics::id::hash::NodeHash;
use crate::exchange::{Priority, Purpose};
use crate::health::constants::{
    HANDSHAKE_ROUND_TRIPS, HANDSHAKE_TIME, MIN_FALLBACK_DELAY, PATIENT_TIMEOUT_FACTOR, SLOW_TIMEOUT_FACTOR,
};
use crate::members::Peer;
use crate::pacer::{Carrier, Dial};

use super::Policy;

/// The waits of one dial, from the moment when it is opened.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waits {
    /// The wait until an unanswered question is repeated over a new connection. `None` if it is not.
    pub(crate) until_fallback: Option<Duration>,
    /// How long an exchange on a kept connection may take before this node turns to a new one.
    pub(crate) until_redial: Duration,
    /// The wait until the exchange counts as failed.
    pub(crate) until_late: Duration,
    /// Whether a datagram's answer is still read many seconds after that.
    pub(crate) reads_late_answer: bool,
}

impl Policy<'_> {
    /// Returns the time after which an exchange on `carrier` counts as failed.
    ///
    /// Protocol: `adaptive-timeout`.
    pub(crate) fn timeout(self, carrier: Carrier) -> Duration {
        let round_trips = &self.health.round_trips;
        let in_datagrams = carrier == Carrier::Datagrams && round_trips.in_datagrams.is_measured();
        let estimate = if in_datagrams { &round_trips.in_datagrams } else { &round_trips.over_connections };
        estimate.timeout(self.config.detection.probe_timeout)
    }

    /// Returns after what time a dial's handshake is overdue, if the host has accepted the connection. It is shortest
    /// for an unknown `peer`.
    pub(crate) fn handshake_timeout(self, peer: Option<&Peer>) -> Duration {
        let measured = peer.filter(|peer| peer.round_trip().is_some());
        measured.map_or(HANDSHAKE_TIME, |peer| HANDSHAKE_TIME.max(peer.base_round_trip() * HANDSHAKE_ROUND_TRIPS))
    }

    /// Returns the waits of a dial to `peer` that begins on `carrier`. `is_near_verdict` says whether a member is
    /// accused, or soon will be.
    ///
    /// Protocol: `tcp-fallback`.
    pub(crate) fn waits(
        self,
        dial: &Dial,
        peer: Option<(NodeHash, &Peer)>,
        carrier: Carrier,
        is_near_verdict: impl FnOnce(NodeHash) -> bool,
    ) -> Waits {
        let round_trips = &self.health.round_trips;
        let member = peer.map(|(hash, _)| hash);
        let holds_back = self.holds_back(member) && !dial.expects_refusal;
        let timeout = self.timeout(carrier);
        let probe_timeout = self.config.detection.probe_timeout;
        let factor = if self.is_patient(member) { PATIENT_TIMEOUT_FACTOR } else { SLOW_TIMEOUT_FACTOR };
        let slow_timeout = probe_timeout * factor;
        let until_redial = round_trips.over_reused.timeout(if holds_back { slow_timeout } else { probe_timeout / 2 });
        let waits = |until_fallback, until_late| Waits {
            until_fallback,
            until_redial,
            until_late,
            reads_late_answer: holds_back,
        };

        if carrier == Carrier::Reused {
            // The exchange fails only when the new connection has had its time too.
            let least = if holds_back { until_redial } else { probe_timeout / 2 };
            return waits(Some(until_redial), until_redial + round_trips.over_connections.timeout(least));
        }

        if holds_back {
            // A connection costs several times as much as a datagram, so few dials try one.
            let until_late = timeout.max(slow_timeout);
            let is_worth_it = match dial.purpose {
                // Only a connection shows whether just the member's UDP is blocked. A sender's messages are refused
                // until it has answered its probe, which has the priority of a relay.
                Purpose::Probe(probed) if self.is_throttled() && dial.priority != Priority::Relay => {
                    is_near_verdict(probed)
                }
                Purpose::Probe(_) => true,
                _ => dial.priority == Priority::Vital && !self.may_be_busy(member) && !self.is_throttled(),
            };
            let falls_back = carrier == Carrier::Datagrams && is_worth_it;
            return waits(falls_back.then_some(until_late * 3 / 4), until_late);
        }

        if carrier != Carrier::Datagrams || !dial.purpose.is_repeated() {
            return waits(None, timeout);
        }

        // Cap the member's last round trip: a pause may have inflated it long ago, and would still delay the fallback.
        // If that was the member's only answer, its shortest round trip is inflated too.
        let cap = |peer: &Peer| timeout.max(peer.base_round_trip().min(slow_timeout));
        let round_trip = peer.and_then(|(_, peer)| Some(peer.round_trip()?.min(cap(peer))));
        let for_any_member = round_trips.in_datagrams.timeout(MIN_FALLBACK_DELAY);
        let for_member = match round_trip {
            Some(round_trip) if !self.may_be_busy(member) => MIN_FALLBACK_DELAY.max(round_trip * 5 / 4),
            _ => for_any_member,
        };

        // Behind a queue, the last round trip says little about the next, and a needless connection lengthens the
        // queue. But a later failure would delay every verdict, which only a queue that costs exchanges is worth.
        let congestion = &self.health.congestion;
        let may_queue = self.is_throttled() || congestion.is_wary(self.now);
        let until_fallback = if may_queue { for_any_member } else { for_member };
        let for_datagram = if congestion.has_recent_loss(self.now) { until_fallback } else { for_member };
        // A connection takes twice as many round trips as the datagram before it.
        waits(Some(until_fallback), timeout.max(for_datagram * 8 / 3))
    }
}
