//! How long a dial waits for its answer.

use core::time::Duration;

use crate::basics::time::Instant;
use crate::exchange::{Priority, Purpose};
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::pacer::{Carrier, Dial};
use crate::wire::tidings::NodeHash;

use super::{Detection, case::Case};

/// The minimum wait for the answer to a datagram before the question is repeated over a connection.
const MIN_FALLBACK_DELAY: Duration = Duration::from_millis(100);

/// At a slow pace, a dial waits this many times `probe_timeout` before it counts as failed.
const SLOW_TIMEOUT_FACTOR: u32 = 2;

/// The same at a patient node.
pub(super) const PATIENT_TIMEOUT_FACTOR: u32 = 6;

/// The most round trips that an exchange on a new connection takes, with TLS.
const ROUND_TRIPS_TO_CONNECT: u32 = 4;

/// The waits of one dial, from the moment when it is opened.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waits {
    /// The wait until an unanswered question is repeated over a new connection. `None` if it is not.
    pub(crate) until_fallback: Option<Duration>,
    /// How long an exchange on a kept connection may take before this node turns to a new one.
    pub(crate) until_redial: Duration,
    /// The wait until the exchange counts as failed.
    pub(crate) until_late: Duration,
    /// Whether the waits are longer because the pace is slow.
    pub(crate) is_slow: bool,
}

impl Detection {
    /// Returns the time after which an exchange on `carrier` counts as failed.
    ///
    /// Protocol: `adaptive-timeout`.
    pub(crate) fn timeout(&self, knowledge: &Knowledge, carrier: Carrier) -> Duration {
        let in_datagrams = carrier == Carrier::Datagrams && self.in_datagrams.is_measured();
        let round_trips = if in_datagrams { &self.in_datagrams } else { &self.over_connections };
        round_trips.timeout(knowledge.config.detection.probe_timeout)
    }

    /// Lowers the timeout for new connections towards what the round trips of datagrams or reused connections suggest,
    /// whichever answered last. A quiet node opens few connections, so the slow handshakes after a cut would otherwise
    /// delay its verdicts for minutes. Called once per round.
    ///
    /// Protocol: `adaptive-timeout`.
    pub(crate) fn fade_timeouts(&mut self, knowledge: &Knowledge) {
        let usual = if self.has_reused_last { self.over_reused } else { self.in_datagrams };
        if usual.is_measured() && !self.links.loses_much() {
            let floor = usual.timeout(Duration::ZERO) * ROUND_TRIPS_TO_CONNECT;
            self.over_connections.fade(floor.max(knowledge.config.detection.probe_timeout));
        }
    }

    /// Returns the waits of a dial to `peer` that begins on `carrier`.
    ///
    /// Protocol: `tcp-fallback`.
    pub(crate) fn waits(
        &self,
        knowledge: &Knowledge,
        now: Instant,
        dial: &Dial,
        peer: Option<(NodeHash, &Peer)>,
        carrier: Carrier,
    ) -> Waits {
        let pace = self.pace(knowledge, now, peer.map(|(hash, _)| hash));
        let is_slow = pace.is_slow && !dial.expects_refusal;
        let timeout = self.timeout(knowledge, carrier);
        let probe_timeout = knowledge.config.detection.probe_timeout;
        let slow_timeout = probe_timeout * if pace.is_patient { PATIENT_TIMEOUT_FACTOR } else { SLOW_TIMEOUT_FACTOR };
        let until_redial = self.over_reused.timeout(if is_slow { slow_timeout } else { probe_timeout / 2 });
        let waits = |until_fallback, until_late| Waits { until_fallback, until_redial, until_late, is_slow };

        if carrier == Carrier::Reused {
            // The exchange fails only when the new connection has had its time too.
            let least = if is_slow { until_redial } else { probe_timeout / 2 };
            return waits(Some(until_redial), until_redial + self.over_connections.timeout(least));
        }

        if is_slow {
            let is_throttled = self.congestion.is_throttled(now);
            // A connection costs several times as much as a datagram, so few dials try one.
            let until_late = timeout.max(slow_timeout);
            let is_worth_it = match dial.purpose {
                // A sender's messages are refused until it has answered its probe, which has the priority of a relay.
                Purpose::Probe(member) if is_throttled && dial.priority != Priority::Relay => {
                    self.is_near_verdict(member)
                }
                Purpose::Probe(_) => true,
                _ => dial.priority == Priority::Vital && !pace.spares_member && !is_throttled,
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
        let for_any_member = self.in_datagrams.timeout(MIN_FALLBACK_DELAY);
        let for_member = match round_trip {
            Some(round_trip) if !pace.spares_member => MIN_FALLBACK_DELAY.max(round_trip * 5 / 4),
            _ => for_any_member,
        };

        // Behind a queue, the last round trip says little about the next, and a needless connection lengthens the queue.
        // But a later failure would delay every verdict, which only a queue that costs exchanges is worth.
        let may_queue = self.congestion.is_throttled(now) || self.congestion.is_wary(now);
        let until_fallback = if may_queue { for_any_member } else { for_member };
        let for_datagram = if self.congestion.has_recent_loss(now) { until_fallback } else { for_member };
        // A connection takes twice as many round trips as the datagram before it.
        waits(Some(until_fallback), timeout.max(for_datagram * 8 / 3))
    }

    /// Returns whether a member is accused, or soon will be. Only a connection shows whether just its UDP is blocked.
    fn is_near_verdict(&self, member: NodeHash) -> bool {
        self.doubts.case(member).map_or(self.doubts.is_accused(member), Case::keeps_failing)
    }
}
