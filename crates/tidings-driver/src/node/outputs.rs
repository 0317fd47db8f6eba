//! Hands out what the core has produced, after each of its inputs.

use std::sync::Arc;

use tidings_core::internal::{Carried, Deadline, NodeIo, Via, shared_map};
use tidings_core::{Address, EventKind, Outcome, Recipient};
use tracing::{debug, info, warn};

use crate::node::lifecycle::Farewell;
use crate::node::seeds::DialResult;
use crate::node::{Core, Dial, Shared};
use crate::stats::history::{Direction, ExchangeOutcome, RecentExchange};

/// The outputs of the core that are logged and counted after the lock is released.
#[derive(Default)]
pub(super) struct DeferredLog {
    events: Vec<Arc<tidings_core::Event>>,
    /// Finished exchanges over UDP, each with a flag for whether the peer is a seed.
    carried: Vec<(Carried, bool)>,
}

impl Shared {
    /// Dispatches the core's outputs: packets to the outbox, aborts to their exchanges, events to the subscribers, and
    /// responses to their callers. Returns the items to log after unlocking.
    pub(super) fn drain(&self, core: &mut Core, now: tidings_core::Instant) -> DeferredLog {
        while let Some(transmit) = core.node.poll_transmit() {
            let control = core.register(transmit.exchange);
            if !core.sending {
                core.close(now, transmit.exchange, Outcome::Cancelled);
            } else if core.node.is_kept(transmit.exchange) {
                control.hand_over(transmit);
            } else {
                core.outbox.push(Dial { transmit, control });
            }
        }

        while let Some(datagram) = core.node.poll_datagram() {
            if !self.lifecycle.stopping.is_raised() {
                core.datagrams.push(datagram);
            }
        }

        while let Some(abort) = core.node.poll_abort() {
            let exchange = abort.exchange;
            let outcome = if abort.deadline == Deadline::Superseded { Outcome::Cancelled } else { Outcome::TimedOut };
            if let Some(control) = core.controls.remove(&exchange) {
                control.raise(abort);
            }
            // A dial in the outbox has no task that would report its end.
            if let Some(index) = core.outbox.iter().position(|dial| dial.transmit.exchange == exchange) {
                core.outbox.remove(index).control.end(Err((outcome, outcome.to_string())));
            }
        }

        let mut to_log = DeferredLog::default();
        while let Some(carried) = core.node.poll_carried() {
            let is_seed = matches!(&carried.address, Recipient::Node(address) if core.node.seeds().contains(address));
            to_log.carried.push((carried, is_seed));
        }

        while let Some(event) = core.node.poll_event() {
            let event = Arc::new(event);
            self.follow(core, &event, now);
            self.bus.publish(&event);
            to_log.events.push(event);
        }
        if !to_log.events.is_empty() {
            self.bus.changes.notify(usize::MAX);
        }
        self.milestones.notify(&core.node);

        while let Some(response) = core.node.poll_response() {
            core.respond(response);
        }
        if core.node.unread_messages() > 0 {
            self.arrival.notify(usize::MAX);
            if let Some(map_wake) = &self.map_wake
                && shared_map::has_message(&core.node)
            {
                map_wake.notify(1);
            }
        }

        if let Some(recording) = &self.recording {
            recording.notice(&core.node);
        }
        to_log
    }

    /// Updates the liveness and marks stale members after an event.
    fn follow(&self, core: &mut Core, event: &tidings_core::Event, now: tidings_core::Instant) {
        if event.sequence == core.last_event + 1 {
            if core.liveness.note(&event.kind, &core.node, now) {
                // A cut from the other hosts has begun or ended, so each group must decide again whom it holds.
                self.bus.observers.mark_everyone();
            }
            self.bus.observers.note(&event.kind, core.node.id());
        } else {
            // The core drops events if one input causes more than it queues.
            core.liveness.catch_up(&core.node, now);
            self.bus.observers.mark_everyone();
        }
        core.last_event = event.sequence;
        if let EventKind::NodeDied { .. } | EventKind::NodeRestarted { .. } = event.kind {
            self.streams.doubt.notify(1);
        }
    }

    pub(super) fn log(&self, to_log: &DeferredLog) {
        for (carried, is_seed) in &to_log.carried {
            note_carried(self, carried, *is_seed);
        }

        for event in &to_log.events {
            let kind = &event.kind;
            match kind {
                EventKind::KeyChanged { .. } => debug!(parent: &self.span, "{kind:#}"),
                // A separate call site, so that a log that rate-limits each call site does not drop deaths because of
                // other warnings.
                EventKind::NodeDied { .. } => warn!(parent: &self.span, "{kind:#}"),
                EventKind::NameRefused { node, other } => {
                    self.refusals.note(self.clock.system_now(), node, other);
                    warn!(parent: &self.span, "{kind:#}");
                }
                EventKind::NodeConflict { .. }
                | EventKind::OtherCluster { .. }
                | EventKind::Isolated { .. }
                | EventKind::VersionRefused { .. }
                | EventKind::DigestTruncated { .. } => warn!(parent: &self.span, "{kind:#}"),
                // The core forgets a member's former process after each restart. The join is logged already, so this
                // line would only be noise.
                EventKind::NodeForgotten { node } if self.read(|own, now| own.member(now, node.name()).is_some()) => {
                    debug!(parent: &self.span, "{kind:#}");
                }
                EventKind::LeaveFinished { notified, missing } => {
                    info!(parent: &self.span, "{kind}");
                    self.lifecycle.farewell.get_or_init(|| Farewell { notified: *notified, missing: *missing });
                    self.lifecycle.left.raise();
                }
                _ => info!(parent: &self.span, "{kind:#}"),
            }
        }
    }
}

/// Adds an exchange that ran over UDP to the counters, the history and the seed states.
fn note_carried(shared: &Shared, carried: &Carried, is_seed: bool) {
    let (direction, opened) = match carried.via {
        Via::Dialled(_) => (Direction::Dialled, &shared.counters.dialled),
        Via::Accepted(_) => (Direction::Accepted, &shared.counters.accepted),
    };
    opened.increment();

    let address = match &carried.address {
        Recipient::Node(address) => address.clone(),
        Recipient::Source(from) => Address::new(from.ip().to_string(), from.port()),
    };
    if is_seed && carried.outcome == Outcome::Done {
        shared.note_seed(&address, DialResult::Answered);
    }

    shared.history.push(RecentExchange {
        sequence: 0,
        direction,
        address,
        peer: carried.peer.clone(),
        outcome: match carried.outcome {
            Outcome::Done => ExchangeOutcome::Completed,
            Outcome::Rejected => ExchangeOutcome::Rejected,
            Outcome::TimedOut => ExchangeOutcome::TimedOut,
            Outcome::Cancelled => ExchangeOutcome::Cancelled,
            _ => ExchangeOutcome::Failed,
        },
        failure: if carried.outcome == Outcome::Done { None } else { Some(carried.outcome) },
        ended: shared.clock.system_now(),
        duration: shared.clock.now().saturating_duration_since(carried.began),
        bytes_sent: carried.sent,
        bytes_received: carried.received,
    });
}
